/* quorum/coordinator/start.h - begins a request: admission, the choice between coordinating and
 * forwarding, and the load of our own record. */
#pragma once

#include "quorum/coordinator/request.h"

struct coordinator;

/* Start an operation, which is borrowed. The waiter is called exactly once, possibly before this
 * function returns. With too many requests in flight the outcome is OUTCOME_BUSY. */
void coordinator_start(struct coordinator *coordinator, const struct op *op,
                       struct op_waiter waiter);
/* Decide who coordinates, and go on. The owners have been taken. */
void request_begin(struct coordinator *coordinator, struct request *request);
/* Load the key's record; request_on_loaded goes on, now or later. */
void request_load(struct coordinator *coordinator, struct request *request,
                  enum request_state state);
/* Nothing has been shown or written yet: start over, with the owners as they are now. */
void request_begin_again(struct coordinator *coordinator, struct request *request);
void request_on_forward(struct coordinator *coordinator, uint16_t from,
                        const struct message *message);
