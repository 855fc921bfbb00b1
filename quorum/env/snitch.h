/* quorum/env/snitch.h - selects replicas by their measured latency, like Cassandra's dynamic
 * snitch.
 *
 * In all masks, bit i stands for replica i of the partition. */
#pragma once

#include "base/base.h"

struct env;
struct message;

/* A member is very slow if a probe takes this multiple of the best replica's time, plus this many
 * ms. To move a contended key causes conflicts, so the margin is far above the usual noise. */
enum { SNITCH_VERY_SLOW_TIMES = 4, SNITCH_VERY_SLOW_MS = 20 };

/* Return the replicas in `among` whose reads or writes are much slower than those of the best one.
 * A member that has withdrawn is always slow, and is no measure for the others. This node is never
 * slow. */
uint32_t snitch_slow_replicas(const struct env *env, uint16_t partition, uint32_t among);
/* Return snitch_slow_replicas as far as their times are recent, plus the replicas that are slow to
 * coordinate forwarded operations and are not due for a probe. */
uint32_t snitch_slow_coordinators(const struct env *env, uint16_t partition, uint32_t among);
/* Return true if `member` takes very long for forwarded operations, compared with the heartbeats of
 * the other replicas of `partition`. Unlike snitch_slow_coordinators, this needs no operation to
 * have been forwarded to those. */
bool snitch_coordinates_slowly(const struct env *env, uint16_t member, uint16_t partition);
/* Note that `member` has not answered the forwarded operation `id`, which was sent at `sent_ns`. If
 * that is long ago, it becomes the operation that is timed. A member whose disk hangs still answers
 * some operations at once, and a sample could consist of those. */
void snitch_on_unanswered(struct env *env, uint16_t member, uint64_t id, uint64_t sent_ns);
/* Return the index of the replica in `among` that a query asks first, or 0 if there is none. The
 * order of the members is random, and changes every few milliseconds. It thus spreads the load,
 * while the queries of one moment share their system calls. */
unsigned snitch_preferred(const struct env *env, uint16_t partition, uint32_t among);
/* Store up to `wanted` members from the replicas in `able`: this node first, slow ones last. Return
 * their number. */
unsigned snitch_choose(const struct env *env, uint16_t partition, uint32_t able, unsigned wanted,
                       uint16_t *members);
/* Return the time in ns by which one write to all replicas of `partition` would end sooner than a
 * query of R replicas and a write to W. Return 0 if it would not, or if a round trip is unknown. */
uint64_t snitch_commit_saving_ns(const struct env *env, uint16_t partition);

/* Send a probe to `member` and to the replicas of `partition`, except to those that have had one
 * recently. Unlike that of a transaction, its time depends on no queue, program or disk. */
void snitch_probe(struct env *env, uint16_t member, uint16_t partition);
/* Answer a MESSAGE_PROBE, or record the time of its response. */
void snitch_on_probe(struct env *env, uint16_t from, const struct message *message);
/* Return true if `member` has recently been very slow, compared with the replicas of `partition`.
 * It is then probed, which shows its recovery without risking a client's request. */
bool snitch_avoids(struct env *env, uint16_t member, uint16_t partition);
/* Return true if `member` is not live, or has left a probe unanswered for member_patience_ns, or
 * for less if a request would otherwise have no time left for a relay. The probe shows a cut link
 * long before the heartbeats do. It does not count while large messages fill the link, because it
 * may be waiting behind them. */
bool snitch_is_unresponsive(const struct env *env, uint16_t member);
/* Return the replicas in `among` that have withdrawn, or for which snitch_avoids is true. */
uint32_t snitch_avoided_replicas(struct env *env, uint16_t partition, uint32_t among);
/* Return when a request that was sent at `sent_ns` should next prompt a probe. */
uint64_t snitch_next_probe_ns(const struct env *env, uint64_t sent_ns);

/* Return the time in ns after which the response of `member` to a read is overdue: its 95th
 * percentile, or hedge-ms until that is known, and at least 1 ms. */
uint64_t snitch_hedge_delay_ns(const struct env *env, uint16_t member);
/* Credit the hedge budget (hedge.h) for a request that could be hedged. */
void snitch_on_hedgeable(struct env *env);
/* Charge the budget for a hedge of a request that has used half of its time at `half_ns`. If the
 * result is false, `retry_ns` is when to ask again, or UINT64_MAX if this node is overloaded. */
bool snitch_may_hedge(struct env *env, uint64_t half_ns, uint64_t *retry_ns);
