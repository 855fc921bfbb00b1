/* quorum/coordinator/intent_wait.h - makes reads wait for the intents of transactions.
 *
 * Rule 6 of model/txn_model.py: a read waits until the intents that its first quorum showed are
 * resolved. It then queries again and ignores newer intents, so it never starves. */
#pragma once

#include "base/base.h"

struct coordinator;
struct query_result;
struct request;

/* If the request would wait for an intent whose decision has no quorum, fail it and return true. A
 * write must call this before it stores anything. */
bool intent_wait_refuses(struct coordinator *coordinator, struct request *request,
                         const struct query_result *found, bool is_write);
/* Return false if the request may proceed. Otherwise store the merged responses in the local
 * record, and suspend the request until the intents in it are resolved. */
bool intent_wait_suspends(struct coordinator *coordinator, struct request *request,
                          const struct query_result *found);
