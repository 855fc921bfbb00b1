/* quorum/env/read_targets.h - which replicas a read asks, and when it asks further ones.
 *
 * A read asks only as many replicas as its quorum needs, and *hedges* by asking one more if a
 * response is overdue (hedge.h). The query of a plain operation (round/round.h) and the check of a
 * transaction that only reads (txn/commit/read_quorum.h) both follow these rules.
 *
 * The caller sends the requests, times them as LATENCY_READ, and runs the timer. Masks are replica
 * masks (record/tally.h). */
#pragma once

#include "quorum/record/tally.h"

struct env;

/* Where the replicas of one partition stand in a read. */
struct read_targets {
    uint16_t partition;
    struct tally need;
    uint32_t usable;  /* These can be asked, or have been. */
    uint32_t chosen;  /* These have responded, or still can. */
    uint32_t awaited; /* These have been asked, and have yet to respond. */
    uint32_t avoided; /* These count as slow, whatever their response times are. */
};

struct read_choice {
    uint32_t added; /* The replicas to ask now. */
    uint32_t slow;  /* The usable replicas that are asked only for lack of others. */
};

/* Choose further replicas, until each set has `extra` more than it needs. This node's region comes
 * first. The replicas that are avoided or slow for their distance come late, and those of an
 * awaited region last. */
struct read_choice read_targets_choose(const struct env *env, const struct read_targets *targets,
                                       unsigned extra);
/* Return the mask of at most one replica in `slow` that the caller must ask as well. Slow replicas
 * are avoided, so only such an extra request detects their recovery. */
uint32_t read_targets_probe(struct env *env, uint16_t partition, uint32_t slow);

/* Return when to hedge a read that has just been sent, and has used half of its time at `half_ns`.
 * `delay_ns` is the longest snitch_hedge_delay_ns of the replicas that it has asked. */
uint64_t read_targets_hedge_ns(const struct env *env, uint64_t delay_ns, uint64_t half_ns);
/* Hedge a read whose time `*hedge_ns` has come, and set that to the time of its next hedge, or to
 * UINT64_MAX. Return the `extra` for read_targets_choose, or 0 if the budget allows no hedge. */
unsigned read_targets_hedge(struct env *env, uint64_t half_ns, uint64_t *hedge_ns);
