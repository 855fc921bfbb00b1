#include "node/peer/clock_skew.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/record/timestamp.h"

#include <stdlib.h>

enum {
    COMPARE_MS = 1000,
    STORE_MS = 1000, /* The stored time may be this far ahead of the confirmed time. */
    /* The monotonic clock may stop while a machine is suspended, so an old median is not used. */
    MEDIAN_TTL_MS = 60000,
};

static int64_t monotonic_ms(const struct clock_skew *skew)
{
    return (int64_t)(skew->env->now.ns / NS_PER_MS);
}

/* A skewed clock must return to half the limit, so that its state does not flap. */
static int64_t limit_ms(const struct clock_skew *skew, const struct member_clock *clock)
{
    return skew->env->options.max_clock_drift_ms / (clock->skewed ? 2 : 1);
}

/* -- The time of a step. */

/* Return whether `reported_ms` is later than `now_ms` and within the drift of two good clocks. */
static bool is_plausibly_later(const struct clock_skew *skew, int64_t reported_ms, int64_t now_ms)
{
    return reported_ms > now_ms &&
           reported_ms - skew->trusted_ms <= 2 * (int64_t)skew->env->options.max_clock_drift_ms &&
           !MUTANT(expiry_time_ignored);
}

static void advance(struct clock_skew *skew, int64_t reported_ms, uint64_t from_ns)
{
    ASSERT(from_ns <= skew->env->now.ns);
    if (is_plausibly_later(skew, reported_ms, skew->env->now.wall_ms)) {
        skew->env->now.wall_ms = skew->latest_ms = reported_ms;
        skew->latest_ns = from_ns;
    }
}

/* The latest reported time keeps advancing, or else a short TTL would last until the local clock
 * caught up. It advances at 31/32 of real time, and a time from a message only from the next turn
 * of the loop, so that two nodes cannot push each other's time forward. */
static int64_t extrapolate_ms(struct clock_skew *skew, uint64_t now_ns)
{
    ASSERT(skew->latest_ns <= now_ns);
    if (skew->latest_ns == 0 && now_ns > skew->env->now.ns) {
        skew->latest_ns = now_ns;
    }
    uint64_t passed_ns = skew->latest_ns == 0 ? 0 : now_ns - skew->latest_ns;
    return skew->latest_ms + (int64_t)(passed_ns / 32 * 31 / NS_PER_MS);
}

static bool has_median(const struct clock_skew *skew, uint64_t now_ns)
{
    return skew->median_offset_ms != 0 && now_ns < skew->compare_at_ns + MEDIAN_TTL_MS * NS_PER_MS;
}

int64_t clock_skew_now_ms(struct clock_skew *skew, const struct event *event)
{
    int64_t median_ms = skew->median_offset_ms + (int64_t)(event->now_ns / NS_PER_MS);
    bool is_skewed =
        has_median(skew, event->now_ns) &&
        llabs(event->wall_ms - median_ms) > limit_ms(skew, &skew->clocks[skew->members->self]);

    ASSERT(event->now_ns >= skew->env->now.ns);
    skew->own_ms = event->wall_ms;
    skew->trusted_ms = is_skewed && !MUTANT(expiry_by_own_clock) && !MUTANT(skewed_clock_used)
                           ? median_ms
                           : event->wall_ms;
    int64_t latest_ms = extrapolate_ms(skew, event->now_ns);
    if (is_plausibly_later(skew, latest_ms, skew->trusted_ms)) {
        return latest_ms;
    }
    skew->latest_ms = skew->trusted_ms;
    skew->latest_ns = event->now_ns;
    return skew->trusted_ms;
}

/* Return the wall-clock time that a message tells, or 0. */
static uint64_t wall_ms_of(const struct message *message)
{
    switch (message->type) {
    case MESSAGE_READ:
        return message->read.wall_ms;
    case MESSAGE_READ_RESPONSE:
        return message->read_response.wall_ms;
    case MESSAGE_RELAY:
        return message->relay.wall_ms;
    case MESSAGE_RESULT:
        return message->result.wall_ms;
    case MESSAGE_TXN_PREPARE:
        return message->txn_prepare.wall_ms;
    case MESSAGE_TXN_VOTE:
        return message->txn_vote.wall_ms;
    case MESSAGE_TXN_LEARN:
        return message->txn_learn.wall_ms;
    case MESSAGE_TXN_READ:
        return message->txn_read.wall_ms;
    case MESSAGE_TXN_RECORD:
        return message->txn_record.wall_ms;
    case MESSAGE_TXN_PROMISE:
        return message->txn_promise.wall_ms;
    case MESSAGE_TXN_ACCEPT:
        return message->txn_accept.wall_ms;
    default:
        return 0;
    }
}

void clock_skew_on_message(struct clock_skew *skew, const struct message *message)
{
    uint64_t wall_ms = wall_ms_of(message);

    if (wall_ms != 0) {
        advance(skew, (int64_t)MIN(wall_ms, (uint64_t)INT64_MAX / 4), 0);
    }
}

/* -- The confirmed time. */

void clock_skew_load(struct clock_skew *skew, struct bytes record)
{
    uint64_t stored_ms = record.size == sizeof(uint64_t) ? be64_at(record.data) : 0;

    skew->has_record = true;
    skew->stored_ms = stored_ms <= INT64_MAX / 4 ? stored_ms : 0;
}

void clock_skew_start(struct clock_skew *skew, uint64_t hlc_bound)
{
    keyspace_start_wall_clock(skew->env->keyspace, skew->env->now,
                              (int64_t)(skew->has_record ? skew->stored_ms : hlc_bound >> 16));
    clock_skew_store(skew);
}

uint64_t clock_skew_confirmed_ms(const struct clock_skew *skew)
{
    int64_t confirmed_ms = keyspace_confirmed_time_ms(skew->env->keyspace, skew->env->now);

    return (uint64_t)MIN(MAX(confirmed_ms, (int64_t)0), INT64_MAX / 4);
}

void clock_skew_store(struct clock_skew *skew)
{
    skew->has_record = true;
    skew->stored_ms = clock_skew_confirmed_ms(skew);
    node_env_put_meta_u64(skew->env, BYTES_LITERAL(CLOCK_SKEW_RECORD), skew->stored_ms);
}

/* An old record only delays removal, but one that is ahead must not outlast a crash. */
static void observe(struct clock_skew *skew, int64_t common_ms)
{
    keyspace_observe_wall_clock(skew->env->keyspace, skew->env->now, common_ms);
    if (skew->env->state == NODE_SERVING &&
        clock_skew_confirmed_ms(skew) + STORE_MS < skew->stored_ms) {
        clock_skew_store(skew);
    }
}

/* -- Comparing clocks. */

static bool is_known(const struct clock_skew *skew, uint16_t member)
{
    ASSERT(member < skew->members->count);
    return member == skew->members->self ||
           (skew->clocks[member].known && skew->links->peers[member].connection != NULL);
}

static int compare_offsets(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

/* Return the median of the known offsets, and the lower median in `low_ms`. */
static int64_t median_offset_ms(const struct clock_skew *skew, int64_t *low_ms)
{
    int64_t *offsets = ARENA_ARRAY(&skew->env->step, int64_t, skew->members->count);
    size_t count = 0;

    for (uint16_t i = 0; i < skew->members->count; i++) {
        if (is_known(skew, i)) {
            offsets[count++] = skew->clocks[i].offset_ms;
        }
    }
    ASSERT(count > 0);
    qsort(offsets, count, sizeof(offsets[0]), compare_offsets);
    int64_t low = offsets[(count - 1) / 2];
    int64_t high = offsets[count / 2];
    *low_ms = low;
    return low + (high - low) / 2;
}

/* Return whether a majority of the known clocks, and at least two, are close to the median. */
static bool majority_agrees(const struct clock_skew *skew, int64_t median_ms)
{
    unsigned known = 0, close = 0;

    for (uint16_t i = 0; i < skew->members->count; i++) {
        if (is_known(skew, i)) {
            known++;
            close += llabs(skew->clocks[i].offset_ms - median_ms) <=
                     skew->env->options.max_clock_drift_ms;
        }
    }
    return close >= 2 && close > known / 2;
}

static void classify(struct clock_skew *skew, uint16_t member, int64_t median_ms)
{
    struct member_clock *clock = &skew->clocks[member];
    const char *name = member_table_name(skew->members, member);

    clock->ahead_ms = is_known(skew, member) ? clock->offset_ms - median_ms : 0;
    long long off_ms = llabs(clock->ahead_ms);
    bool skewed = off_ms > limit_ms(skew, clock);
    if (skewed == clock->skewed) {
        return;
    }
    clock->skewed = skewed;
    node_env_mark(skew->env, DIRTY_VIEW);
    if (skewed) {
        node_env_log(skew->env, LOG_WARNING,
                     "the wall clock of %s is %lld.%03lld s %s most others: %s; correct that clock",
                     name, off_ms / 1000, off_ms % 1000,
                     clock->ahead_ms > 0 ? "ahead of" : "behind",
                     skew->median_offset_ms != 0 ? "the node uses the cluster's time instead"
                                                 : "TTLs are inexact by that amount");
    } else {
        node_env_log(skew->env, LOG_INFO, "the wall clock of %s agrees with the others", name);
    }
}

static void compare_clocks(struct clock_skew *skew, bool knows_peer)
{
    struct node_env *env = skew->env;
    int64_t low_ms;

    skew->compare_at_ns = node_env_after_ns(env, COMPARE_MS);
    skew->clocks[skew->members->self].offset_ms = skew->own_ms - monotonic_ms(skew);
    int64_t median_ms = median_offset_ms(skew, &low_ms);
    if (majority_agrees(skew, median_ms)) {
        skew->median_offset_ms = median_ms;
    }
    if (knows_peer) {
        observe(skew, low_ms + monotonic_ms(skew));
    }
    for (uint16_t i = 0; i < skew->members->count; i++) {
        classify(skew, i, median_ms);
    }
}

/* Return the offset that is nearest to `guess_ms`, among those of a clock that has shown `wall_ms`
 * within the last `age_ms`. */
static int64_t nearest_offset_ms(const struct clock_skew *skew, int64_t guess_ms, int64_t wall_ms,
                                 uint64_t age_ms)
{
    int64_t least_ms = wall_ms - monotonic_ms(skew);

    return MIN(MAX(guess_ms, least_ms), least_ms + (int64_t)age_ms);
}

struct control_clock clock_skew_report(const struct clock_skew *skew)
{
    int64_t median_ms =
        has_median(skew, skew->env->now.ns) ? skew->median_offset_ms + monotonic_ms(skew) : 0;

    return (struct control_clock){.wall_ms = (uint64_t)MAX(skew->own_ms, (int64_t)0),
                                  .cluster_ms = (uint64_t)MAX(median_ms, (int64_t)0)};
}

/* If all clocks are known and no majority agrees, each node issues timestamps by its own clock. The
 * hybrid clock follows the latest of them now, and not when that node begins to serve. It would
 * otherwise leap while requests are in flight, and the replicas would refuse those as too old. */
static void follow_latest_clock(struct clock_skew *skew)
{
    struct node_env *env = skew->env;
    int64_t latest_ms = 0;

    for (uint16_t i = 0; i < skew->members->count; i++) {
        if (is_known(skew, i)) {
            latest_ms = MAX(latest_ms, skew->clocks[i].offset_ms + monotonic_ms(skew));
        } else if (!member_table_has_left(skew->members, i)) {
            return;
        }
    }
    if ((uint64_t)latest_ms <= timestamp_limit(env->now.wall_ms) >> 16) {
        keyspace_observe_hlc(env->keyspace, (uint64_t)latest_ms << 16);
    }
}

void clock_skew_on_handshake(struct clock_skew *skew, const struct connection *connection,
                             struct control_clock report)
{
    struct node_env *env = skew->env;
    struct member_clock *clock = &skew->clocks[connection->member];
    uint64_t age_ms = node_env_since_ms(env, connection->opened_ns);
    int64_t guess_ms = skew->trusted_ms - monotonic_ms(skew), low_ms;

    ASSERT(member_table_is_peer(skew->members, connection->member));
    if (clock->known || report.wall_ms == 0) {
        return;
    }
    clock->offset_ms = nearest_offset_ms(skew, guess_ms, (int64_t)report.wall_ms, age_ms);
    clock->known = true;
    skew->clocks[skew->members->self].offset_ms = skew->own_ms - monotonic_ms(skew);
    int64_t median_ms = median_offset_ms(skew, &low_ms);
    if (majority_agrees(skew, median_ms)) {
        skew->median_offset_ms = median_ms;
    } else if (!has_median(skew, env->now.ns) && report.cluster_ms != 0) {
        skew->median_offset_ms =
            nearest_offset_ms(skew, guess_ms, (int64_t)report.cluster_ms, age_ms);
    } else {
        if (!has_median(skew, env->now.ns)) {
            follow_latest_clock(skew);
        }
        return;
    }
    skew->compare_at_ns = env->now.ns;
    /* Waiting commands may start in this step. */
    env->now.wall_ms =
        clock_skew_now_ms(skew, &(struct event){.now_ns = env->now.ns, .wall_ms = skew->own_ms});
}

void clock_skew_on_pong(struct clock_skew *skew, uint16_t member, uint64_t sent_ns, int64_t wall_ms)
{
    struct member_clock *clock = &skew->clocks[member];
    uint32_t drift_ms = skew->env->options.max_clock_drift_ms;
    uint64_t round_trip_ms = node_env_since_ms(skew->env, sent_ns);
    bool is_contradicted =
        nearest_offset_ms(skew, clock->offset_ms, wall_ms, round_trip_ms) != clock->offset_ms;
    bool jumped = false;

    ASSERT(member_table_is_peer(skew->members, member));
    ASSERT(wall_ms >= 0);
    if (round_trip_ms <= drift_ms / 4) {
        int64_t offset_ms = wall_ms + (int64_t)(round_trip_ms / 2) - monotonic_ms(skew);
        jumped = !clock->known || llabs(offset_ms - clock->offset_ms) > drift_ms;
        clock->offset_ms = offset_ms;
        clock->known = true;
    } else if (clock->known && is_contradicted) {
        int64_t guess_ms = skew->trusted_ms - monotonic_ms(skew);
        clock->offset_ms = nearest_offset_ms(skew, guess_ms, wall_ms, round_trip_ms);
    }
    if (skew->env->now.ns >= skew->compare_at_ns || jumped) {
        compare_clocks(skew, clock->known);
    }
    /* In an idle cluster, PONG is the only source of the peers' time. */
    if (clock->known && !clock->skewed) {
        advance(skew, wall_ms, skew->env->now.ns);
    }
}

static bool is_only_member(const struct member_table *members)
{
    for (uint16_t i = 0; i < members->count; i++) {
        if (i != members->self && !member_table_has_left(members, i)) {
            return false;
        }
    }
    return true;
}

void clock_skew_on_step(struct clock_skew *skew)
{
    if (skew->env->state == NODE_SERVING && is_only_member(skew->members)) {
        observe(skew, skew->own_ms);
    }
}

void clock_skew_forget_member(struct clock_skew *skew, uint16_t member)
{
    ASSERT(member_table_is_peer(skew->members, member));
    skew->clocks[member] = (struct member_clock){0};
}
