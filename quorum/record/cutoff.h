/* quorum/record/cutoff.h - the time after which no write of a client that has left may begin.
 *
 * A client that closes its connection may write the same keys again a few seconds later, and its
 * earlier writes must not undo that (guarantee 16). A write can wait in many places, but it cannot
 * overwrite anything until it has a rank. One rule therefore covers all waits: after the cut-off of
 * its client, no node gives a write a rank, and no node prepares or proposes its transaction.
 *
 * Another node does not learn that the client has left. A request that is forwarded to it therefore
 * has a term, which ends at the cut-off that the client would have if it left at that moment.
 *
 * A client that has turned its replies off and closed in good order cannot have timed out. Its
 * cut-off counts from the end of its last command, so a command learns it only when it has come.
 *
 * For example, the request timeout is one second, and a client of n1 sends a large SET and leaves
 * at 12:00:00. The SET can get its rank until 12:00:03. If its upload ends later, it fails with
 * OUTCOME_CLIENT_LEFT. model/upload_model.py is the specification. */
#pragma once

#include "base/time_units.h"

#include <stddef.h>
#include <stdint.h>

/* The time from the close to the cut-off is the request timeout plus this margin: three seconds by
 * default. Guarantee 16 protects a write that begins six seconds after the close. The three seconds
 * in between are needed because a transaction can get a rank that is up to RANK_HORIZON_MS older
 * than its node's clock, and because the clocks of two nodes can differ. */
enum { CUTOFF_MARGIN_MS = 2000 };

/* The cut-off of one command. It belongs to the caller of an operation or a transaction, and must
 * stay valid until the result has been delivered. */
struct cutoff {
    /* The caller sets these. If a transaction is in flight, it then calls keyspace_on_cutoff. */
    uint64_t at_ns; /* Monotonic; UINT64_MAX while the client is there. It only moves earlier. */
    bool wants_replies;  /* The client may have closed only its sending side. */
    uint64_t pending_ns; /* 0, or the cut-off that comes unless another command ends before it. */

    /* The keyspace sets these. */
    bool has_upload; /* An operation has begun to upload its value, which can outlast `at_ns`. */
    uint64_t job_id; /* The job that has the transaction, or 0. */
};

/* How a client has left. */
struct hang_up {
    uint64_t age_ns;    /* How long ago. */
    uint64_t silent_ns; /* For how long it had sent nothing by then. */
    bool is_reset; /* No reply reaches it. Otherwise it may have closed only its sending side. */
};

/* Return the cut-off of a client that has left at the monotonic time `left_ns`. */
static inline uint64_t cutoff_after_ns(uint64_t left_ns, uint32_t request_timeout_ms)
{
    return left_ns + ((uint64_t)CUTOFF_MARGIN_MS + request_timeout_ms) * NS_PER_MS;
}

/* Return the latest end of the term of a request that has `cutoff`, which may be NULL. */
static inline uint64_t cutoff_term_end_ns(const struct cutoff *cutoff)
{
    if (cutoff == NULL) {
        return UINT64_MAX;
    }
    return cutoff->pending_ns != 0 ? cutoff->pending_ns : cutoff->at_ns;
}

/* Return true if `cutoff` has passed at `now_ns`. NULL stands for work that has no client. */
static inline bool cutoff_has_passed(const struct cutoff *cutoff, uint64_t now_ns)
{
    return cutoff != NULL && now_ns >= cutoff->at_ns;
}
