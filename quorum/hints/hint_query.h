/* quorum/hints/hint_query.h - asks all members whether they store hints, to end the waits of
 * vnode/hint_wait.h.
 *
 * Every member but the routers is asked, because the fallbacks of a partition change. A member
 * answers with the partitions for which it stores hints, and is asked again in each anti-entropy
 * round until it has omitted every partition that waits. A member that is down thus prolongs a
 * wait until it returns or has left the cluster.
 *
 * An answer stays true for the hints that matter, which are those from before the wait:
 *
 * - A hint from a lost store was lost with its connection, or has arrived before the query.
 * - An answer counts only if both nodes know the same newest epoch. The member then refuses the
 *   hints of earlier epochs, and this node knows of every member that can have been a fallback.
 * - A member also names the partitions that have leaving members. After that, it refuses the hints
 *   of those former replicas.
 *
 * The answers are only in memory, so a restart repeats the query. */
#pragma once

#include "quorum/env/pending.h"
#include "quorum/hints/hint_report.h"

struct hints;

/* The queries of this node. */
struct hint_query {
    struct hints *hints;
    struct pending_request request; /* In the table while some vnode waits. */
    struct hint_answers **answers; /* By partition; NULL unless the partition is being asked for. */
    struct hint_delay delay;       /* As of the last round. */
};

/* Initialize the module. `hints` must outlive it. */
void hint_query_init(struct hint_query *query, struct hints *hints);
/* Free the module's memory. */
void hint_query_release(struct hint_query *query);
/* Answer a MESSAGE_HINT_QUERY. */
void hint_query_on_request(struct hint_query *query, uint16_t from, const struct message *message);
/* Handle a MESSAGE_HINT_ANSWER, and end the waits that lacked only this answer. */
void hint_query_on_answer(struct hint_query *query, uint16_t from, const struct message *message);
