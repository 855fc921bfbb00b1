/* keyspace/eviction/eviction.c - deletes keys while the data exceeds a limit. */
#include "keyspace/eviction/eviction.h"

#include "base/time_units.h"
#include "keyspace/eviction/access.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/counter.h"
#include "quorum/vnode/layer.h"
#include "txn/commit/record.h"
#include "txn/scheduler/scheduler.h"

#include <stdlib.h>

enum {
    /* Every write changes the size, so one comparison with the limits serves those of this time. */
    CHECK_MS = 2,
    /* Nothing announces that a node can evict again after a failure, so it tries at this interval.
     */
    RETRY_MS = 100,
    /* A delete can wait until its timeout for one partition. The cycle waits only so long for it.
     */
    STRAGGLER_MS = 200,
    /* A sample of this many keys costs little more than one for a single victim. */
    SAMPLE_MIN = 16,
    /* The worst part of a sample of this size is close to the worst part of all keys. */
    SAMPLE_ACCURATE = 256,
    /* maxmemory-samples accepts any number, as in Redis, but a round keeps its sample in memory. */
    SAMPLES_PER_KEY_MAX = 64,
    /* The deletes count toward requests-max, and leave all but this part of it to the clients. */
    DELETES_DIVISOR = 8,
    /* With so many keys, or keys of this size, the fixed cost of a transaction no longer matters.
     */
    BATCH_KEYS_MAX = 64,
    BATCH_BYTES = 32 * 1024,
    /* A longer pause ends an episode. This limits the log to two lines per minute and limit, and
     * keeps the alert up for one scrape at Prometheus's default interval. */
    EPISODE_QUIET_MS = 60000,
};

/* A sampled key. */
struct candidate {
    struct bytes key;
    uint64_t score; /* The highest is evicted first. */
    uint64_t bytes;
    struct txn_stamp stamp;
    struct seen_dot *versions;
    uint32_t versions_count;
};

/* The victims of a transaction that has yet to start. */
struct batch {
    struct purge purges[BATCH_KEYS_MAX];
    struct bytes keys[BATCH_KEYS_MAX];
    struct eviction_delete *deletes; /* A list. */
    uint32_t count;
    uint64_t bytes;
};

static void wake_after(struct eviction *eviction, uint32_t delay_ms)
{
    struct env *env = eviction->env;

    timer_set_by(env->background, &eviction->timer,
                 MAX(env->now.ns + delay_ms * NS_PER_MS, eviction->resume_ns));
}

static void pause_rounds(struct eviction *eviction)
{
    eviction->resume_ns = eviction->env->now.ns + RETRY_MS * NS_PER_MS;
    timer_set(eviction->env->background, &eviction->timer, eviction->resume_ns);
}

/* Return when the evictions that other nodes have finished by now are certainly reported. */
static uint64_t reported_ns(const struct env *env)
{
    return env->now.ns + 2 * members_broadcast_interval_ns(env, DATASET_LIMITED_MS);
}

/* Return when a node whose deletes have just ended may take its next share. A replica of all data
 * sees the evictions of others without a report. It still waits for them while the excess is large,
 * because their shares are then large too. */
static uint64_t next_share_ns(struct eviction *eviction, unsigned index)
{
    const struct dataset_totals *totals = dataset_totals(eviction->dataset);
    const struct size_limit limit = size_limit_of(&eviction->limits, index);
    bool has_all_data = totals->local_bytes + DATASET_EMPTY_BYTES == totals->bytes;

    return has_all_data && rules_is_near_limit(&limit)
               ? eviction->env->now.ns + CHECK_MS * NS_PER_MS
               : reported_ns(eviction->env);
}

/* -- The log. */

static const char *name_of_limit(struct env *env, unsigned index)
{
    if (index == LIMIT_DISK) {
        return "disk-reserve";
    }
    if (index == LIMIT_CLUSTER) {
        return "maxmemory";
    }
    return arena_printf(&env->step, "db.%u.maxmemory", index);
}

static void log_beginning(struct eviction *eviction, const struct size_limit *limit)
{
    struct env *env = eviction->env;

    if (eviction->turn == LIMIT_DISK) {
        env_log(env, LOG_WARNING,
                "eviction begins for lack of disk space: %llu MB are free and disk-reserve is %llu "
                "MB; the keys are deleted on all nodes",
                (unsigned long long)eviction->limits.free_bytes >> 20,
                (unsigned long long)env->config->disk_reserve_bytes >> 20);
    } else {
        env_log(env, LOG_INFO, "eviction begins: the data has %llu bytes, and %s is %llu",
                (unsigned long long)limit->used_bytes, name_of_limit(env, eviction->turn),
                (unsigned long long)limit->max_bytes);
    }
}

/* Begin or prolong the episode of the limit `turn`. A limit that an operator has changed is logged
 * again, but that of the disk changes all the time. */
static void note_episode(struct eviction *eviction)
{
    struct env *env = eviction->env;
    struct eviction_episode *episode = &eviction->episodes[eviction->turn];
    const struct size_limit limit = size_limit_of(&eviction->limits, eviction->turn);
    bool is_disk = eviction->turn == LIMIT_DISK;

    if (episode->end_ns == 0 || (!is_disk && episode->max_bytes != limit.max_bytes)) {
        log_beginning(eviction, &limit);
    }
    if (episode->end_ns == 0 && is_disk) {
        dataset_set_evicts_for_disk(eviction->dataset, true);
    }
    episode->max_bytes = limit.max_bytes;
    episode->end_ns = env->now.ns + EPISODE_QUIET_MS * NS_PER_MS;
    timer_set_by(env->background, &eviction->episodes_timer, episode->end_ns);
}

static void on_episodes_timer(void *context, struct timer *timer)
{
    struct eviction *eviction = context;
    struct env *env = eviction->env;

    for (unsigned i = 0; i < LIMITS_COUNT; i++) {
        struct eviction_episode *episode = &eviction->episodes[i];
        if (episode->end_ns > env->now.ns) {
            timer_set_by(env->background, timer, episode->end_ns);
        } else if (episode->end_ns != 0) {
            env_log(env, LOG_INFO, "eviction for %s has ended: this node has evicted %llu keys",
                    name_of_limit(env, i), (unsigned long long)episode->keys_count);
            *episode = (struct eviction_episode){0};
            eviction->window.size = EVICTIONS_MIN; /* The next episode may meet another load. */
            if (i == LIMIT_DISK) {
                dataset_set_evicts_for_disk(eviction->dataset, false);
            }
        }
    }
}

/* -- Deletes. */

static uint32_t deletes_max(const struct eviction *eviction)
{
    return MIN(MAX(eviction->env->config->requests_max / DELETES_DIVISOR, 1U),
               (uint32_t)eviction->window.size);
}

/* Return a number that grows with each plain operation in which this node takes part. */
static uint64_t operations_count(const struct env *env)
{
    return env->stats.ops[OP_GET] + env->stats.ops[OP_SET] + env->stats.replica_reads +
           env->stats.replica_writes_applied;
}

static void end_delete(struct eviction *eviction, struct eviction_delete *delete,
                       enum outcome outcome, bool has_evicted)
{
    struct eviction_share *share = &eviction->shares[delete->limit];
    uint8_t database = key_database(buf_bytes(&delete->key));
    const struct delete_timing timing = {
        .started_ns = delete->started_ns,
        .ended_ns = eviction->env->now.ns,
        .request_timeout_ns = eviction->env->config->request_timeout_ms * NS_PER_MS,
        .has_evicted = has_evicted,
        .was_alone = delete->operations_count == operations_count(eviction->env),
        .fills_window = delete->fills_window};

    buf_clear_shrink(&delete->key, 1024);
    rules_adjust_window(&eviction->window, &timing);
    eviction->deletes_count--;
    share->running_bytes -= delete->bytes;
    if (share->running_bytes == 0) {
        share->settled_ns = next_share_ns(eviction, delete->limit);
    }
    if (has_evicted) {
        eviction->env->stats.keys_evicted++;
        eviction->episodes[delete->limit].keys_count++;
        dataset_count_eviction(eviction->dataset, database);
    } else {
        eviction->env->stats.evictions_failed++;
    }
    if (outcome == OUTCOME_DONE) {
        wake_after(eviction, 0);
    } else {
        pause_rounds(eviction);
    }
}

static void on_committed(void *context, uint64_t index, const void *answer)
{
    const struct txn_result *result = answer;
    struct eviction *eviction = context;
    const struct quorum_io *io = &eviction->env->options.io;
    uint32_t count = 0, evicted_count = 0;

    if (result->outcome == OUTCOME_DONE) {
        evicted_count = io->purged(io->context, result).evicted_count;
    }
    for (struct eviction_delete *delete = &eviction->deletes[index]; delete != NULL;
         delete = delete->next) {
        end_delete(eviction, delete, result->outcome, count++ < evicted_count);
    }
    if (evicted_count == 0) {
        eviction->batch_max = MAX(MIN(eviction->batch_max, count / 2), 1U);
    } else if (count >= eviction->batch_max) {
        eviction->batch_max = MIN(count + 1 + count / 4, (uint32_t)BATCH_KEYS_MAX);
    }
}

static void on_written(void *context, uint64_t index, const void *answer)
{
    const struct op_result *result = answer;
    struct eviction *eviction = context;
    struct eviction_delete *delete = &eviction->deletes[index];
    const struct quorum_io *io = &eviction->env->options.io;
    bool has_evicted = result->outcome == OUTCOME_DONE && result->removed > 0;

    if (has_evicted) {
        io->removed(io->context, buf_bytes(&delete->key), PURGE_EVICTED_KEY);
    }
    end_delete(eviction, delete, result->outcome, has_evicted);
}

/* Start the transaction of a batch that has any victims, and empty the batch. */
static void start_transaction(struct eviction *eviction, struct batch *batch)
{
    const struct quorum_io *io = &eviction->env->options.io;
    struct buf program;

    if (batch->count == 0) {
        return;
    }
    buf_init(&program, SIZE_MAX);
    io->purge_program(io->context, batch->purges, &program);
    const struct txn_request request = {.program = buf_bytes(&program),
                                        .keys = batch->keys,
                                        .keys_count = batch->count,
                                        .timeout_ms = EVICTION_TIMEOUT_MS};
    uint64_t index = (uint64_t)(batch->deletes - eviction->deletes);
    txn_scheduler_start(eviction->scheduler, &request,
                        (struct callback){on_committed, eviction, index});
    buf_release(&program);
    *batch = (struct batch){0};
}

static void add_to_batch(struct eviction *eviction, struct batch *batch,
                         const struct candidate *victim, struct eviction_delete *delete)
{
    if (batch->count >= eviction->batch_max || batch->bytes + victim->bytes > BATCH_BYTES) {
        start_transaction(eviction, batch);
    }
    struct purge *purge = &batch->purges[batch->count];
    *purge = (struct purge){PURGE_EVICTED_KEY, victim->key, .stamp = &victim->stamp};
    if (batch->count > 0) {
        batch->purges[batch->count - 1].next = purge;
    }
    batch->keys[batch->count++] = victim->key;
    batch->bytes += victim->bytes;
    delete->next = batch->deletes;
    batch->deletes = delete;
}

/* Return R for the query of a delete: the default if that meets every acknowledged write of the
 * database, and otherwise all replicas that are ready. */
static uint8_t replicas_to_query(const struct eviction *eviction, uint16_t partition,
                                 uint8_t database)
{
    const struct env *env = eviction->env;
    const struct replica_list *replicas = &env->replicas[partition];
    unsigned w = env->config->databases[database].w;
    uint32_t ready = 0;

    if (env->r + (w != 0 ? w : env->w) > env->n &&
        !options_database_sloppy(env->config, database) &&
        !options_database_regional(env->config, database)) {
        return 0;
    }
    for (unsigned i = 0; i < replicas->count; i++) {
        if (replica_is_ready(&eviction->layer->vnodes, partition, i)) {
            mask_add(&ready, i);
        }
    }
    return (uint8_t)MIN(replica_count(ready & replicas->new),
                        replica_count(ready & (replicas->old != 0 ? replicas->old : ready)));
}

/* Start the delete of a key in a database without transactions. A region that is cut off has no
 * quorum but still accepts writes to its regional databases, so it evicts those by itself. */
static void start_write(struct eviction *eviction, const struct candidate *victim, uint32_t index)
{
    uint16_t partition = partition_of_key(eviction->env, victim->key);
    uint8_t database = key_database(victim->key);
    bool is_regional = options_database_regional(eviction->env->config, database) &&
                       !vnode_has_quorum(&eviction->layer->vnodes, partition);
    const struct op op = {.kind = OP_DELETE_EXPIRED,
                          .evicts = true,
                          .regional = is_regional,
                          .r = is_regional ? 0 : replicas_to_query(eviction, partition, database),
                          .timeout_ms = EVICTION_TIMEOUT_MS,
                          .key = victim->key,
                          .context = victim->versions,
                          .context_count = victim->versions_count};

    coordinator_start(eviction->coordinator, &op, (struct callback){on_written, eviction, index});
}

/* Start to delete a key or add it to `batch`, unless its delete is in progress. A slot must be
 * free. */
static void start_delete(struct eviction *eviction, struct batch *batch,
                         const struct candidate *victim)
{
    struct eviction_share *share = &eviction->shares[eviction->turn];
    uint32_t index = EVICTIONS_MAX;

    for (uint32_t i = EVICTIONS_MAX; i-- > 0;) {
        if (bytes_equal(buf_bytes(&eviction->deletes[i].key), victim->key)) {
            return;
        }
        if (eviction->deletes[i].key.size == 0) {
            index = i;
        }
    }
    ASSERT(index < EVICTIONS_MAX);
    buf_put_bytes(&eviction->deletes[index].key, victim->key);
    eviction->deletes[index].bytes = victim->bytes;
    eviction->deletes[index].limit = (uint8_t)eviction->turn;
    eviction->deletes[index].started_ns = eviction->env->now.ns;
    eviction->deletes[index].operations_count = operations_count(eviction->env);
    eviction->deletes[index].fills_window = eviction->round.plan.fills_window;
    eviction->deletes_count++;
    note_episode(eviction);
    share->spent_bytes += victim->bytes;
    share->running_bytes += victim->bytes;
    share->settled_ns = reported_ns(eviction->env) + STRAGGLER_MS * NS_PER_MS;
    if (options_has_transactions(eviction->env->config, key_database(victim->key))) {
        add_to_batch(eviction, batch, victim, &eviction->deletes[index]);
    } else {
        start_write(eviction, victim, index);
    }
}

/* -- Choosing the victims. */

static uint64_t score_of(struct eviction *eviction, struct bytes key, const struct object *object)
{
    enum { IDLE_BITS = 48 }; /* LFU ranks by the frequency, and among equals by the idle time. */
    struct env *env = eviction->env;
    enum eviction_policy policy = eviction->round.policy;

    if (policy == POLICY_VOLATILE_TTL) {
        const struct version *shown = object_shown(object, env->now.wall_ms, &env->step);
        return UINT64_MAX - (uint64_t)object_expiry(object, shown);
    }
    if (!policy_tracks_use(policy)) {
        return prng_next(&env->prng);
    }
    struct key_access access = access_of(eviction->layer->access, key, object_written_ms(object));
    uint64_t idle_ms = (uint64_t)(env->now.wall_ms - access.used_ms) % (1ULL << IDLE_BITS);
    uint64_t rarity = policy_is_lfu(policy) ? UINT8_MAX - access.frequency : 0;
    return rarity << IDLE_BITS | idle_ms;
}

static void on_key(void *context, struct bytes key, const struct object *object)
{
    struct eviction *eviction = context;
    struct env *env = eviction->env;
    struct arena *arena = &eviction->round.arena;
    struct candidate candidate = {
        .key = arena_copy_bytes(arena, key),
        .score = score_of(eviction, key, object),
        .bytes = object_logical_size(key, object),
        .stamp = txn_record_of(key, object, env->now.wall_ms, &env->step).stamp,
        .versions = ARENA_ARRAY(arena, struct seen_dot, object->versions_count),
        .versions_count = object->versions_count,
    };

    for (uint32_t i = 0; i < object->versions_count; i++) {
        candidate.versions[i] = (struct seen_dot){.dot = object->versions[i].dot};
    }
    buf_put(&eviction->round.candidates, &candidate, sizeof(candidate));
}

static int compare_candidates(const void *left, const void *right)
{
    const struct candidate *a = left, *b = right;

    return a->score != b->score ? (a->score < b->score) - (a->score > b->score)
                                : bytes_compare(a->key, b->key);
}

static uint32_t samples_of(const struct eviction *eviction)
{
    enum eviction_policy policy = eviction->round.policy;
    bool is_random = policy == POLICY_VOLATILE_RANDOM || policy == POLICY_ALLKEYS_RANDOM;

    return is_random ? 1
                     : MIN(eviction->env->config->maxmemory_samples, (uint32_t)SAMPLES_PER_KEY_MAX);
}

/* Return false if the limit or the policy has changed while the sample was read, so that the key
 * must stay. */
static bool is_still_wanted(struct eviction *eviction, const struct candidate *victim)
{
    uint8_t database = key_database(victim->key);

    return (size_limit_of(&eviction->limits, eviction->turn).databases >> database & 1) != 0 &&
           (options_policy(eviction->env->config, database) == eviction->round.policy);
}

static void on_sampled(void *context)
{
    struct eviction *eviction = context;
    struct eviction_round *round = &eviction->round;
    struct eviction_share *share = &eviction->shares[eviction->turn];
    struct candidate *candidates = (void *)round->candidates.data;
    size_t count = round->candidates.size / sizeof(*candidates);
    /* Among tombstones a sample ends short, and is costly to read. Up to half of its keys are
     * evicted then, and not only one in maxmemory-samples. */
    size_t victims_count =
        MIN(MAX(count / MIN(samples_of(eviction), 2U), (size_t)1), round->plan.victims_max);

    if (count == 0) {
        pause_rounds(eviction);
        return;
    }
    qsort(candidates, count, sizeof(*candidates), compare_candidates);
    struct batch batch = {0};
    uint64_t victims_bytes = 0;
    for (size_t i = 0; i < victims_count && is_still_wanted(eviction, &candidates[i]); i++) {
        victims_bytes += candidates[i].bytes;
        share->victim_bytes = victims_bytes / (i + 1);
        if (i > 0 && share->spent_bytes + candidates[i].bytes > round->plan.share_bytes) {
            share->spent_bytes = MAX(share->spent_bytes, round->plan.share_bytes);
            break;
        }
        start_delete(eviction, &batch, &candidates[i]);
    }
    start_transaction(eviction, &batch);
    wake_after(eviction, 0);
}

/* -- Rounds. */

/* Mark the partitions in which this node evicts for a limit. Return false if it has missed writes,
 * so that its figures may be wrong. */
static bool choose_partitions(struct eviction *eviction, unsigned limit)
{
    struct vnode_layer *layer = eviction->layer;

    for (uint32_t i = 0; i < eviction->env->options.partitions_count; i++) {
        uint16_t partition = (uint16_t)i;
        bool is_served = eviction->dataset->rows[partition].is_local &&
                         vnode_is_served(&layer->vnodes, partition);
        if (is_served && readiness_is_behind(&layer->readiness, partition)) {
            return false;
        }
        eviction->round.partitions[partition] =
            is_served && (limit == LIMIT_DISK || vnode_runs_deletes(&layer->vnodes, partition));
    }
    return true;
}

/* The keys of a round, over the whole cluster. */
struct group {
    uint16_t databases;
    uint64_t evictable_count;
    double mean_bytes; /* Of a key. */
};

/* Scores of different policies cannot be compared, so a round takes those of `databases` that have
 * one policy. That policy is drawn in proportion to the keys. */
static struct group choose_group(struct eviction *eviction, uint16_t databases)
{
    struct env *env = eviction->env;
    const struct database_size *sizes = dataset_totals(eviction->dataset)->databases;
    uint64_t counts[QUORUM_DATABASES], seen_count = 0, keys = 0, bytes = 0;
    struct group group = {0};

    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        counts[d] = (databases >> d & 1) != 0 ? size_limit_evictable(env, d, &sizes[d]) : 0;
        seen_count += counts[d];
        if (counts[d] > 0 && prng_below(&env->prng, seen_count) < counts[d]) {
            eviction->round.policy = options_policy(env->config, d);
        }
    }
    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        if (counts[d] > 0 && options_policy(env->config, d) == eviction->round.policy) {
            group.databases |= (uint16_t)(1U << d);
            group.evictable_count += counts[d];
            keys += sizes[d].keys;
            bytes += sizes[d].bytes;
        }
    }
    ASSERT(group.databases != 0);
    group.mean_bytes = MAX((double)bytes / (double)MAX(keys, (uint64_t)1), 1.0);
    return group;
}

/* Return the size of the round's sample, given the part of all keys that has to be evicted. If a
 * third of the keys must go, for example, then so must the worst third of a large sample, and three
 * keys for each victim are enough. */
static uint32_t sample_count(const struct eviction *eviction, double excess_part)
{
    uint32_t victims_count = eviction->round.plan.victims_max;

    if (samples_of(eviction) == 1) {
        return victims_count;
    }
    uint32_t usual = MAX(victims_count * samples_of(eviction), (uint32_t)SAMPLE_MIN);
    double enough = MAX(victims_count / MIN(excess_part, 0.5), (double)SAMPLE_ACCURATE);
    return (uint32_t)MIN((double)usual, enough);
}

/* Begin a round for the limit `turn`, which is exceeded. If this node cannot evict, or has used up
 * its share, set the timer and return false. */
static bool begin_round(struct eviction *eviction, const struct size_limit *limit)
{
    struct env *env = eviction->env;
    struct eviction_round *round = &eviction->round;
    struct eviction_share *share = &eviction->shares[eviction->turn];
    const struct group group = choose_group(eviction, limit->databases);
    struct sample_request request = {group.databases, round->partitions, 0};

    if (!choose_partitions(eviction, eviction->turn)) {
        pause_rounds(eviction);
        return false;
    }
    uint64_t own_count = sampler_count(&eviction->sampler, &request);
    struct share_input node = {(double)own_count / (double)group.evictable_count, group.mean_bytes,
                               share->spent_bytes, deletes_max(eviction) - eviction->deletes_count};
    /* The victims can be far smaller than the mean, as when tiny old keys make room for a few large
     * values. Rounds that were planned by the mean would then evict only a few keys each. */
    if (share->victim_bytes > 0 && (double)share->victim_bytes < node.mean_bytes / 2) {
        node.mean_bytes = (double)share->victim_bytes;
        node.room_count = (uint32_t)MIN(node.room_count, own_count / samples_of(eviction) + 1);
    }
    /* For the disk, a node evicts from all its replicas, and so may the N - 1 others of each. */
    if (eviction->turn == LIMIT_DISK && own_count > 0) {
        node.part = 1.0 / env->n;
    }
    round->plan = rules_plan_share(limit, &node);
    share->is_used_up = round->plan.verdict == SHARE_USED_UP;
    if (round->plan.verdict == SHARE_BY_CHANCE) {
        share->is_used_up = prng_double(&env->prng) >= round->plan.chance;
    }
    if (share->is_used_up) {
        if (share->settled_ns <= env->now.ns) {
            share->settled_ns = reported_ns(env);
        }
        timer_set_by(env->background, &eviction->timer, share->settled_ns);
        return false;
    }
    double excess_count = (double)(limit->used_bytes - limit->max_bytes) / node.mean_bytes;
    request.count = sample_count(eviction, excess_count / (double)group.evictable_count);
    buf_clear(&round->candidates);
    arena_reset(&round->arena);
    sampler_start(&eviction->sampler, &request);
    return true;
}

/* Begin a round for the next limit that needs one. While a sample is read or more than half of the
 * window is in use, nothing begins: the end of the sample or of a delete sets the timer again. */
static void on_timer(void *context, struct timer *timer)
{
    struct eviction *eviction = context;
    struct env *env = eviction->env;

    if (sampler_is_busy(&eviction->sampler) ||
        eviction->deletes_count > deletes_max(eviction) / 2 || env->drain_ns != UINT64_MAX) {
        return;
    }
    for (unsigned i = 0; i < LIMITS_COUNT && env->now.ns >= eviction->resume_ns; i++) {
        eviction->turn = (eviction->turn + 1) % LIMITS_COUNT;
        const struct size_limit limit = size_limit_of(&eviction->limits, eviction->turn);
        struct eviction_share *share = &eviction->shares[eviction->turn];
        if (env->now.ns >= share->settled_ns) {
            share->is_used_up = false;
            share->spent_bytes = share->running_bytes;
        }
        if (limit.databases == 0) {
            continue;
        }
        if (!env->options.io.has_settings(env->options.io.context)) {
            pause_rounds(eviction);
        } else if (share->is_used_up) {
            timer_set_by(env->background, timer, share->settled_ns);
        } else if (begin_round(eviction, &limit)) {
            return;
        }
    }
    if (env->now.ns < eviction->resume_ns) {
        timer_set(env->background, timer, eviction->resume_ns);
    }
}

void eviction_wake(struct eviction *eviction)
{
    if (options_any_evicts(eviction->env->config)) {
        wake_after(eviction, CHECK_MS);
    }
}

static void on_changed(void *context, uint64_t token, const void *result)
{
    (void)token, (void)result;
    eviction_wake(context);
}

void eviction_init(struct eviction *eviction, struct dataset *dataset,
                   struct coordinator *coordinator, struct txn_scheduler *scheduler)
{
    *eviction = (struct eviction){
        .env = dataset->env,
        .layer = dataset->layer,
        .dataset = dataset,
        .coordinator = coordinator,
        .scheduler = scheduler,
        .timer = {.fire = on_timer, .context = eviction, .rank = TIMER_RANK_SWEEP},
        .episodes_timer = {.fire = on_episodes_timer,
                           .context = eviction,
                           .rank = TIMER_RANK_SWEEP},
        .batch_max = 1,
        .window = {.size = EVICTIONS_MIN, .fastest_ns = UINT64_MAX},
        .round.partitions = mem_alloc_zero(dataset->env->options.partitions_count, sizeof(bool)),
    };
    size_limits_init(&eviction->limits, dataset);
    sampler_init(&eviction->sampler, dataset,
                 (struct sampler_events){on_key, on_sampled, eviction});
    buf_init(&eviction->round.candidates, SIZE_MAX);
    arena_init(&eviction->round.arena, 4096);
    for (uint32_t i = 0; i < EVICTIONS_MAX; i++) {
        buf_init(&eviction->deletes[i].key, SIZE_MAX);
    }
    dataset_watch(dataset, (struct callback){on_changed, eviction, 0});
}

void eviction_release(struct eviction *eviction)
{
    for (uint32_t i = 0; i < EVICTIONS_MAX; i++) {
        buf_release(&eviction->deletes[i].key);
    }
    arena_release(&eviction->round.arena);
    buf_release(&eviction->round.candidates);
    sampler_release(&eviction->sampler);
    mem_free(eviction->round.partitions);
}
