/* quorum/env/snitch.c - replica selection by latency. */
#include "quorum/env/snitch.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/latency.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/tally.h"

/* Return the replicas in `among` that are much slower than the best for this kind of request. */
static uint32_t slow_at(const struct env *env, uint16_t partition, uint32_t among,
                        enum latency_kind kind)
{
    uint64_t now_ns = env->now.ns, best_ns = UINT64_MAX;
    uint32_t slow = 0;
    unsigned count;
    const uint16_t *replicas = replicas_of(env, partition, &count);

    ASSERT(kind < LATENCY_KINDS);
    if (MUTANT(slow_replica_selected)) {
        return 0;
    }
    for (unsigned i = 0; i < count; i++) {
        const struct latency *latency = &env->members[replicas[i]].latencies[kind];
        if (mask_has(among, i) && latency->mean_ns != 0) {
            best_ns = MIN(best_ns, latency_expected_ns(latency, now_ns));
        }
    }
    for (unsigned i = 0; i < count && best_ns != UINT64_MAX; i++) {
        const struct latency *latency = &env->members[replicas[i]].latencies[kind];
        if (mask_has(among, i) && latency_is_slow(latency_expected_ns(latency, now_ns), best_ns)) {
            mask_add(&slow, i);
        }
    }
    return slow;
}

uint32_t snitch_slow_replicas(const struct env *env, uint16_t partition, uint32_t among)
{
    int self = env->replicas[partition].self;
    uint32_t others = among, withdrawn = 0;

    if (self >= 0) {
        mask_remove(&others, (unsigned)self);
    }
    for (unsigned i = 0; i < env->replicas[partition].count; i++) {
        if (env->members[env->replicas[partition].members[i]].is_withdrawn) {
            mask_add(&withdrawn, i);
        }
    }
    uint32_t compared = others & ~withdrawn;
    return (others & withdrawn) | slow_at(env, partition, compared, LATENCY_READ) |
           slow_at(env, partition, compared, LATENCY_ACK);
}

unsigned snitch_preferred(const struct env *env, uint16_t partition, uint32_t among)
{
    enum { PERIOD_SHIFT = 24 }; /* About 17 ms. */
    const struct replica_list *replicas = &env->replicas[partition];
    uint64_t highest = 0;
    unsigned preferred = 0;

    /* Rendezvous hashing (Thaler and Ravishankar, 1998) gives all partitions the same order. */
    for (unsigned i = 0; i < replicas->count; i++) {
        const uint64_t name = env->now.ns >> PERIOD_SHIFT << 16 | replicas->members[i];
        uint64_t weight = !mask_has(among, i)
                              ? 0
                              : hash_seeded((struct bytes){(const uint8_t *)&name, sizeof(name)},
                                            env->options.hash_seed);
        if (weight > highest) {
            preferred = i;
            highest = weight;
        }
    }
    return preferred;
}

unsigned snitch_choose(const struct env *env, uint16_t partition, uint32_t able, unsigned wanted,
                       uint16_t *members)
{
    unsigned replicas_count, count = 0;
    const uint16_t *replicas = replicas_of(env, partition, &replicas_count);
    int self = env->replicas[partition].self;
    uint32_t first = self >= 0 ? able & mask_of((unsigned)self) : 0,
             slow = snitch_slow_replicas(env, partition, able);
    const uint32_t order[] = {first, able & ~slow & ~first, slow};

    for (unsigned k = 0; k < ARRAY_COUNT(order); k++) {
        for (unsigned i = 0; i < replicas_count && count < wanted; i++) {
            if (mask_has(order[k], i)) {
                members[count++] = replicas[i];
            }
        }
    }
    ASSERT(count <= replica_count(able));
    return count;
}

static bool is_recent(const struct latency *latency, uint64_t now_ns)
{
    uint64_t last_ns = MAX(latency->timed_ns, latency->received_ns);

    return last_ns != 0 && now_ns - last_ns < 2 * LATENCY_GIVE_UP_MS * NS_PER_MS;
}

/* A node may never again read from or write to a member to which it forwards. An old time of such a
 * request must then not count, or the member would be avoided for ever. */
uint32_t snitch_slow_coordinators(const struct env *env, uint16_t partition, uint32_t among)
{
    uint32_t at_results = slow_at(env, partition, among, LATENCY_RESULT);
    uint32_t at_reads = slow_at(env, partition, among, LATENCY_READ);
    uint32_t at_writes = slow_at(env, partition, among, LATENCY_ACK);
    uint32_t slow = 0;
    uint64_t now_ns = env->now.ns;
    unsigned count;
    const uint16_t *replicas = replicas_of(env, partition, &count);

    for (unsigned i = 0; i < count; i++) {
        const struct member *member = &env->members[replicas[i]];
        const struct latency *latencies = member->latencies;
        /* Only a forwarded operation can show a recovery, so one gets through now and then. */
        bool is_slow = (mask_has(at_results, i) &&
                        !latency_probe_is_due(&latencies[LATENCY_RESULT], now_ns)) ||
                       (mask_has(at_reads, i) && is_recent(&latencies[LATENCY_READ], now_ns)) ||
                       (mask_has(at_writes, i) && is_recent(&latencies[LATENCY_ACK], now_ns));
        if (is_slow || member->is_withdrawn) {
            mask_add(&slow, i);
        }
    }
    return slow & among;
}

/* -- One round or two. */

/* Return the response times of the writes to `member`, or NULL if they are outdated. Only commits
 * time this node's own disk, so its time lapses soon. The next commit then shows a recovery. */
static const struct latency *current_writes(const struct env *env, uint16_t member)
{
    const struct latency *writes = &env->members[member].latencies[LATENCY_ACK];
    bool is_current = member == env->options.self ? !latency_probe_is_due(writes, env->now.ns)
                                                  : is_recent(writes, env->now.ns);

    return is_current && writes->mean_ns != 0 ? writes : NULL;
}

/* Return the time by which `count` of the replicas have responded. */
static uint64_t time_of_count(const uint64_t *times_ns, unsigned replicas_count, unsigned count)
{
    uint64_t result_ns = UINT64_MAX;

    for (unsigned i = 0; i < replicas_count; i++) {
        unsigned responded = 0;
        for (unsigned k = 0; k < replicas_count; k++) {
            responded += times_ns[k] <= times_ns[i];
        }
        if (responded >= count) {
            result_ns = MIN(result_ns, times_ns[i]);
        }
    }
    return result_ns;
}

/* Both ways wait for one sync, so a replica's work counts only as far as it exceeds that of the
 * fastest one. For example, n1 has round trips of 4 ms to n2 and n3, and syncs take 2 ms. The
 * saving is 4 + 4 - 4 ms. If the syncs of n3 take 6 ms, its write counts as 4 + (6 - 2 - 1) ms, of
 * which the 1 is LATENCY_SLACK_MS, and the saving is 4 + 4 - 7 ms. */
uint64_t snitch_commit_saving_ns(const struct env *env, uint16_t partition)
{
    const struct replica_set *set = &env->replica_sets[partition].new;
    uint64_t trips_ns[REPLICA_SET_MAX], work_ns[REPLICA_SET_MAX], writes_ns[REPLICA_SET_MAX];
    uint64_t usual_ns = UINT64_MAX;

    for (unsigned i = 0; i < set->count; i++) {
        const struct latency *writes = current_writes(env, set->members[i]);
        trips_ns[i] = member_round_trip_ns(env, set->members[i]);
        work_ns[i] = 0;
        if (trips_ns[i] == UINT64_MAX) {
            return 0;
        }
        if (writes != NULL) {
            work_ns[i] = MAX(latency_expected_ns(writes, env->now.ns), trips_ns[i]) - trips_ns[i];
            usual_ns = MIN(usual_ns, work_ns[i] + LATENCY_SLACK_MS * NS_PER_MS);
        }
    }
    for (unsigned i = 0; i < set->count; i++) {
        writes_ns[i] = trips_ns[i] + work_ns[i] - MIN(work_ns[i], usual_ns);
    }
    uint64_t plain_ns =
        time_of_count(trips_ns, set->count, set->r) + time_of_count(writes_ns, set->count, set->w);
    uint64_t commit_ns = time_of_count(writes_ns, set->count, set->count);
    return plain_ns - MIN(plain_ns, commit_ns);
}

/* -- Very slow members. */

static bool is_very_slow(uint64_t own_ns, uint64_t usual_ns)
{
    return own_ns > SNITCH_VERY_SLOW_TIMES * usual_ns + SNITCH_VERY_SLOW_MS * NS_PER_MS;
}

void snitch_on_unanswered(struct env *env, uint16_t member, uint64_t id, uint64_t sent_ns)
{
    struct latency *results = &env->members[member].latencies[LATENCY_RESULT];
    uint64_t waited_ns = env->now.ns - sent_ns;

    if (waited_ns > SNITCH_VERY_SLOW_MS * NS_PER_MS &&
        waited_ns > latency_age_ns(results, env->now.ns)) {
        results->timed = id;
        results->timed_ns = sent_ns;
    }
}

/* Any coordinator may have to wait for the most distant replica, so that is the measure. */
bool snitch_coordinates_slowly(const struct env *env, uint16_t member, uint16_t partition)
{
    const struct replica_list *replicas = &env->replicas[partition];
    const struct latency *results = &env->members[member].latencies[LATENCY_RESULT];
    uint64_t longest_us = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        const struct member *other = &env->members[replicas->members[i]];
        if (replicas->members[i] != member && other->live) {
            longest_us = MAX(longest_us, other->ping_us);
        }
    }
    return is_very_slow(latency_expected_ns(results, env->now.ns), longest_us * NS_PER_US);
}

static void probe(struct env *env, uint16_t member)
{
    struct latency *probes = &env->members[member].probes;

    if (member == env->options.self || !member_is_live(env, member) ||
        !latency_probe_is_due(probes, env->now.ns)) {
        return;
    }
    if (!is_recent(probes, env->now.ns)) {
        *probes = (struct latency){0};
    }
    struct message message = {.type = MESSAGE_PROBE, .request = env_next_id(env)};
    latency_sent(probes, message.request, env->now.ns);
    send_message(env, member, &message);
}

void snitch_probe(struct env *env, uint16_t member, uint16_t partition)
{
    const struct replica_list *replicas = &env->replicas[partition];

    probe(env, member);
    for (unsigned i = 0; i < replicas->count; i++) {
        probe(env, replicas->members[i]);
    }
}

void snitch_on_probe(struct env *env, uint16_t from, const struct message *message)
{
    if (message->probe.is_response) {
        latency_received(&env->members[from].probes, message->request, env->now.ns);
    } else {
        send_message(env, from,
                     &(struct message){.type = MESSAGE_PROBE,
                                       .request = message->request,
                                       .probe.is_response = true});
    }
}

/* Return the mask of the replicas with which `member` is compared. If every commit has to leave
 * this region, a member of another region is not slow merely because it is distant. Otherwise each
 * region would insist on its own coordinator for a hot key, and these would keep conflicting. */
static uint32_t comparable_replicas(const struct env *env, uint16_t member, uint16_t partition)
{
    const struct replica_list *replicas = &env->replicas[partition];
    const struct tally quorum = tally_of_r_and_w(replicas, &env->replica_sets[partition]);

    if (env->members[member].is_remote && !tally_is_met(quorum, replicas->local)) {
        return ~replicas->local;
    }
    return UINT32_MAX;
}

bool snitch_avoids(struct env *env, uint16_t member, uint16_t partition)
{
    const struct replica_list *replicas = &env->replicas[partition];
    uint64_t now_ns = env->now.ns;
    uint64_t own_ns = latency_expected_ns(&env->members[member].probes, now_ns), best_ns = own_ns;

    if (own_ns <= SNITCH_VERY_SLOW_MS * NS_PER_MS ||
        !is_recent(&env->members[member].probes, now_ns) || MUTANT(slow_coordinator_selected)) {
        return false;
    }
    uint32_t comparable = comparable_replicas(env, member, partition);
    for (unsigned i = 0; i < replicas->count; i++) {
        const struct member *other = &env->members[replicas->members[i]];
        if (mask_has(comparable, i) && other->live && other->probes.received_ns != 0 &&
            is_recent(&other->probes, now_ns)) {
            best_ns = MIN(best_ns, latency_expected_ns(&other->probes, now_ns));
        }
    }
    snitch_probe(env, member, partition);
    return is_very_slow(own_ns, best_ns);
}

bool snitch_is_unresponsive(const struct env *env, uint16_t member)
{
    enum { PATIENCE_MIN_MS = 100, TIMEOUT_DIVISOR = 3 };
    const struct quorum_io *io = &env->options.io;
    /* Between distant regions, the usual patience would leave a request no time for a relay. */
    uint64_t most_ms = PATIENCE_MIN_MS + env->config->request_timeout_ms / TIMEOUT_DIVISOR;

    if (!member_is_live(env, member)) {
        return true;
    }
    return latency_age_ns(&env->members[member].probes, env->now.ns) >=
               MIN(member_patience_ns(env, member), most_ms * NS_PER_MS) &&
           (io->link_room == NULL || io->link_room(io->context, member) > 0);
}

uint32_t snitch_avoided_replicas(struct env *env, uint16_t partition, uint32_t among)
{
    const struct replica_list *replicas = &env->replicas[partition];
    uint32_t avoided = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        uint16_t member = replicas->members[i];
        if (mask_has(among, i) &&
            (env->members[member].is_withdrawn || snitch_avoids(env, member, partition))) {
            mask_add(&avoided, i);
        }
    }
    return avoided;
}

uint64_t snitch_next_probe_ns(const struct env *env, uint64_t sent_ns)
{
    return env->now.ns + MAX(env->now.ns - sent_ns, SNITCH_VERY_SLOW_MS * NS_PER_MS);
}

/* -- Hedged requests. */

uint64_t snitch_hedge_delay_ns(const struct env *env, uint16_t member)
{
    ASSERT(member != QUORUM_MEMBER_NONE);
    uint64_t p95_ns = hedge_p95_ns(&env->members[member].times);
    return MAX(p95_ns != 0 ? p95_ns : env->config->hedge_ms * NS_PER_MS, NS_PER_MS);
}

void snitch_on_hedgeable(struct env *env)
{
    env->stats.hedgeable_requests++;
    hedge_earn(&env->hedges);
}

bool snitch_may_hedge(struct env *env, uint64_t half_ns, uint64_t *retry_ns)
{
    bool overload = env->requests_in_flight > env->config->requests_max / 2;
    bool affordable = !overload && hedge_take(&env->hedges);
    /* After half of its timeout a request is likely to fail, so it may exceed the budget. */
    bool late = !overload && !affordable && env->now.ns >= half_ns;

    if (!affordable && !late && !MUTANT(hedge_unbounded)) {
        env->stats.hedges_denied++;
        *retry_ns =
            overload ? UINT64_MAX : env->now.ns + MAX(env->config->hedge_ms * NS_PER_MS, NS_PER_MS);
        return false;
    }
    env->stats.hedges_sent += !late;
    env->stats.hedges_late += late;
    return true;
}
