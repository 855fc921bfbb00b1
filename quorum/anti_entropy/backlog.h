/* quorum/anti_entropy/backlog.h - asks the members how far they are behind with their writes.
 *
 * A write is acknowledged by W replicas, so a client that writes as fast as it can runs at their
 * speed. The queues of a slower replica fill, it refuses writes, and anti-entropy has to repair it.
 * A bulk load avoids that by asking for the backlog of all members (cli/bulk/pace.h).
 *
 * A member answers a query once all that it has applied is durable, so the answer confirms that it
 * has reached the time of the query. That leaves out the batches that still wait for a link's
 * window or for their reads; the answer says if the latter are many, and what else keeps the member
 * from taking more. No request waits for any of this. */
#pragma once

#include "base/base.h"

struct anti_entropy;
struct bulk_writes;
struct message;

/* The last answer of one member. */
struct backlog_answer {
    uint64_t reached_ns;    /* When this node sent the query; 0: there is no answer. */
    uint64_t took_ns;       /* From the query to the answer. */
    uint64_t missing_count; /* The writes that it lacks, including those that are in flight. */
    uint64_t overdue_count; /* Those of them that it has lacked for seconds: pull.h. */
    bool is_busy;           /* Its store is behind or stalled, or many batches wait for reads. */
    bool is_working;        /* A compaction is running, or its store is not behind. */
};

struct backlog {
    const struct anti_entropy *anti_entropy;
    const struct bulk_writes *bulk_writes;
    bool is_compacting;
    struct backlog_member *members; /* By index; NULL until the first query. Owned. */
};

/* Initialize the module. The arguments must outlive it. */
void backlog_init(struct backlog *backlog, const struct anti_entropy *anti_entropy,
                  const struct bulk_writes *bulk_writes);
/* Free the answers. */
void backlog_release(struct backlog *backlog);
/* Record whether the local store is running a compaction. */
void backlog_set_compacting(struct backlog *backlog, bool is_compacting);
/* Send a query to `member`, which may be this node, unless a recent one is unanswered. Return the
 * member's last answer. */
struct backlog_answer backlog_ask(struct backlog *backlog, uint16_t member);
/* Answer a MESSAGE_BACKLOG_QUERY, once the writes so far are durable. */
void backlog_on_query(struct backlog *backlog, uint16_t from, const struct message *message);
/* Record a MESSAGE_BACKLOG_ANSWER. */
void backlog_on_answer(struct backlog *backlog, uint16_t from, const struct message *message);
