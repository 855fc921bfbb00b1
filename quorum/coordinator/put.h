/* quorum/coordinator/put.h - applies a write or a read repair to our own replica, and prepares its
 * message. */
#pragma once

#include "base/base.h"

struct coordinator;
struct merged;
struct object;
struct request;

/* Write at the coordinator: apply to our own copy, prepare the delta. `merged` is NULL for one
 * round. */
void put_write(struct coordinator *coordinator, struct request *request,
               const struct object *before, const struct merged *merged);
/* A causal write would leave more siblings than allowed. */
bool put_too_many_siblings(const struct coordinator *coordinator, const struct request *request,
                           const struct object *object);
/* Read repair at the coordinator: our own copy first; prepare the message. Return the sequence that
 * must be durable before anyone else may see it. */
uint64_t put_back(struct coordinator *coordinator, struct request *request,
                  const struct object *before, uint64_t sequence, const struct merged *merged);
