/* quorum/txn/participant.h - serves the calls of coordinators at a replica (rules 7 to 10, 14).
 *
 * No call waits for an intent. A call that meets one reports a conflict, so transactions cannot
 * wait for each other in a cycle. */
#pragma once

#include "quorum/txn/call.h"

struct txn_absences;
struct txn_decisions;
struct txn_ops;
struct txn_watches;

struct txn_participant {
    struct env *env;
    struct txn_ops *ops;
    struct txn_watches *watches;
    struct txn_absences *absences;
    struct txn_calls *calls;
    struct txn_decisions *decisions;
};

/* Serve `call`, which is borrowed, and answer it. `context` is the participant. */
void txn_participant_serve(void *context, struct forward_origin caller,
                           const struct txn_call *call);
