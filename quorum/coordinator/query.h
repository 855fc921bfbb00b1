/* quorum/coordinator/query.h - the query phase: collects what R replicas hold of the key. */
#pragma once

#include "quorum/record/op.h"

struct coordinator;
struct message;
struct request;

void request_round_one(struct coordinator *coordinator, struct request *request,
                       const struct object *object, uint64_t sequence);
/* An owner is slow: ask the next one as well, if the budget allows; when half of the time is over
 * all others. */
void request_hedge(struct coordinator *coordinator, struct request *request);
/* The owners in `mask` are too few for R, and no other can answer: end so, or go on alone. */
void request_unanswered(struct coordinator *coordinator, struct request *request,
                        enum outcome outcome, uint32_t mask);
/* An owner will not answer: ask another, or fail when none is left. */
void request_owner_failed(struct coordinator *coordinator, struct request *request, unsigned owner,
                          enum outcome outcome);
void request_on_answer(struct coordinator *coordinator, uint16_t from,
                       const struct message *message);
