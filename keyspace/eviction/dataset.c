/* keyspace/eviction/dataset.c - the keys and the logical size of each database, over the cluster.
 */
#include "keyspace/eviction/dataset.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/layer.h"
#include "ring/membership/configuration.h"

enum {
    CHANGED_MS = 100,  /* Without a limit, only INFO shows the sizes, so changes can wait. */
    CHECK_MS = 1000,   /* No event tells of new replicas, so they are noticed at this interval. */
    REPEAT_MS = 30000, /* An unchanged report is repeated, because a full queue drops messages. */
    MARKERS_MAX = 1 << 18, /* Further markers are not counted. */
};

static void report_within(struct dataset *dataset, uint32_t delay_ms);

/* -- Markers. */

static void set_markers(struct dataset *dataset, uint16_t member, uint8_t database, uint32_t count)
{
    uint32_t *known = &dataset->peers[member].markers_counts[database];

    dataset->totals.databases[database].markers += (uint64_t)count - *known;
    *known = count;
}

static void clear_markers_of(struct dataset *dataset, uint16_t member)
{
    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        if (dataset->peers[member].markers_counts[d] > 0) {
            set_markers(dataset, member, d, 0);
            callback_run(&dataset->on_changed, NULL);
        }
    }
}

static void forget_markers(struct dataset *dataset)
{
    map_release(&dataset->markers);
    map_init(&dataset->markers);
    for (uint32_t i = 0; i < dataset->env->options.partitions_count; i++) {
        dataset->rows[i].marked_databases = 0;
    }
    clear_markers_of(dataset, dataset->env->options.self);
    report_within(dataset, 0);
}

void dataset_note_marker(struct dataset *dataset, struct bytes key)
{
    const struct env *env = dataset->env;
    uint16_t self = env->options.self, partition = partition_of_key(env, key);
    uint8_t database = key_database(key);

    ASSERT(database < QUORUM_DATABASES);
    if (dataset->markers.count < MARKERS_MAX &&
        vnode_runs_deletes(&dataset->layer->vnodes, partition) &&
        map_set(&dataset->markers, hash_seeded(key, env->options.hash_seed), dataset) == NULL) {
        dataset->rows[partition].marked_databases |= (uint16_t)(1U << database);
        set_markers(dataset, self, database, dataset->peers[self].markers_counts[database] + 1);
        report_within(dataset, DATASET_LIMITED_MS);
    }
}

/* -- The table. */

static void set_size(struct dataset *dataset, uint16_t partition, uint8_t database,
                     struct database_size size)
{
    struct database_size *old = &dataset->rows[partition].databases[database];
    struct database_size *total = &dataset->totals.databases[database];

    if ((dataset->rows[partition].marked_databases >> database & 1) != 0 &&
        (size.keys != old->keys || size.expires != old->expires || size.bytes != old->bytes)) {
        forget_markers(dataset);
    }
    total->keys += size.keys - old->keys;
    total->expires += size.expires - old->expires;
    total->bytes += size.bytes - old->bytes;
    dataset->totals.bytes += size.bytes - old->bytes;
    if (dataset->rows[partition].is_local) {
        dataset->totals.local_bytes += size.bytes - old->bytes;
        dataset->totals.local_freed_bytes += old->bytes - MIN(size.bytes, old->bytes);
    }
    *old = size;
}

static void set_local(struct dataset *dataset, uint16_t partition, bool is_own)
{
    struct dataset_row *row = &dataset->rows[partition];

    if (row->is_local != is_own) {
        for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
            dataset->totals.local_bytes +=
                is_own ? row->databases[d].bytes : 0 - row->databases[d].bytes;
        }
    }
    row->is_local = is_own;
}

/* Return true if the replica, which may be -1 for none, is expected to have every key. */
static bool has_all_keys(const struct dataset *dataset, uint16_t partition, int replica)
{
    return replica >= 0 && !replica_is_joining(dataset->env, partition, (unsigned)replica) &&
           replica_is_current(&dataset->layer->vnodes, partition, (unsigned)replica);
}

static bool is_local(const struct dataset *dataset, uint16_t partition)
{
    return has_all_keys(dataset, partition, dataset->env->replicas[partition].self);
}

static void read_summary(struct dataset *dataset, uint16_t partition)
{
    struct key_counts counts;

    set_local(dataset, partition, is_local(dataset, partition));
    if (dataset->rows[partition].is_local) {
        summary_counts(&dataset->layer->summary, partition, &counts);
        for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
            set_size(dataset, partition, d,
                     (struct database_size){counts.keys[d], counts.expires[d],
                                            .bytes = counts.bytes[d]});
        }
    }
}

const struct dataset_totals *dataset_totals(struct dataset *dataset)
{
    struct dataset_totals *totals = &dataset->totals;

    for (uint16_t partition; summary_take_changed(&dataset->layer->summary, &partition);) {
        read_summary(dataset, partition);
    }
    totals->peak_bytes = MAX(totals->peak_bytes, totals->bytes);
    return totals;
}

uint64_t dataset_partition_bytes(struct dataset *dataset, uint16_t partition)
{
    uint64_t bytes = 0;

    ASSERT(partition < dataset->env->options.partitions_count);
    (void)dataset_totals(dataset); /* This reads the changes of the local replicas. */
    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        bytes += dataset->rows[partition].databases[d].bytes;
    }
    return bytes;
}

/* Take the number of keys that a member has evicted. A lower count is that of a new process. */
static void set_evicted(struct dataset *dataset, uint16_t member, uint8_t database, uint64_t count)
{
    uint64_t *known = &dataset->peers[member].evicted_counts[database];
    uint64_t growth = count - (count >= *known ? *known : 0);

    dataset->totals.evicted_count += growth;
    dataset->totals.evicted_counts[database] += growth;
    *known = count;
}

void dataset_on_message(struct dataset *dataset, uint16_t from, const struct message *message)
{
    const struct message_dataset *report = &message->dataset;

    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        set_evicted(dataset, from, d, d < report->evicted_count ? report->evicted[d] : 0);
        set_markers(dataset, from, d, d < report->markers_count ? report->markers[d] : 0);
    }
    dataset->peers[from].is_short = report->is_short;
    dataset->peers[from].evicts_for_disk = report->evicts_for_disk;
    for (uint32_t i = 0; i < report->sizes_count; i++) {
        const struct message_size *size = &report->sizes[i];
        if (size->partition >= dataset->env->options.partitions_count ||
            is_local(dataset, size->partition)) {
            continue;
        }
        if (i == 0 || size->partition != size[-1].partition) {
            set_local(dataset, size->partition, false);
            for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
                const struct database_size *old = &dataset->rows[size->partition].databases[d];
                if ((old->keys | old->expires | old->bytes) != 0) {
                    set_size(dataset, size->partition, d, (struct database_size){0});
                }
            }
        }
        set_size(dataset, size->partition, size->database,
                 (struct database_size){size->keys, size->expires, .bytes = size->bytes});
    }
    callback_run(&dataset->on_changed, NULL);
}

/* -- Reports. */

/* Append the entries of a partition. An empty one has an entry too, which clears its row. */
static void put_row(const struct dataset *dataset, uint16_t partition, struct buf *sizes)
{
    size_t start = sizes->size;

    for (uint8_t d = QUORUM_DATABASES; d-- > 0;) {
        const struct database_size *size = &dataset->rows[partition].databases[d];
        if (size->keys > 0 || (d == 0 && sizes->size == start)) {
            const struct message_size entry = {partition, d, size->keys, size->expires,
                                               size->bytes};
            buf_put(sizes, &entry, sizeof(entry));
        }
    }
}

/* Return a number that changes whenever `report` must be sent to `member` again. */
static uint64_t digest_of(const struct dataset *dataset, uint16_t member,
                          const struct message_dataset *report)
{
    const struct env *env = dataset->env;
    uint64_t digest = env->members[member].live_since_ns + 4 * dataset->evicted_count +
                      2ULL * report->evicts_for_disk + report->is_short +
                      env->now.ns / (REPEAT_MS * NS_PER_MS);

    for (uint32_t i = 0; i < report->sizes_count; i++) {
        const struct message_size *size = &report->sizes[i];
        const uint64_t words[] = {(uint64_t)size->partition << 8 | size->database, size->keys,
                                  size->expires, size->bytes};
        digest = hash_seeded((struct bytes){(const uint8_t *)words, sizeof(words)}, digest);
    }
    for (uint32_t d = 0; d < report->markers_count; d++) {
        digest = hash_seeded(
            (struct bytes){(const uint8_t *)&report->markers[d], sizeof(report->markers[d])},
            digest);
    }
    return digest;
}

/* Return the number of databases up to the last one from which this node has evicted. */
static uint32_t count_evicting_databases(const struct dataset *dataset)
{
    const uint64_t *counts = dataset->peers[dataset->env->options.self].evicted_counts;
    uint32_t count = dataset->evicted_count > 0 ? QUORUM_DATABASES : 0;

    while (count > 0 && counts[count - 1] == 0) {
        count--;
    }
    return count;
}

/* Report on those of `partitions` that the member cannot count by itself. */
static void report_to(struct dataset *dataset, uint16_t member, const uint16_t *partitions,
                      uint32_t count)
{
    struct buf sizes;

    buf_init(&sizes, SIZE_MAX);
    for (uint32_t i = 0; i < count; i++) {
        int replica = replica_index(dataset->env, partitions[i], member);
        if (!has_all_keys(dataset, partitions[i], replica)) {
            put_row(dataset, partitions[i], &sizes);
        }
    }
    struct message message = {
        .type = MESSAGE_DATASET,
        .dataset = {.sizes = (const void *)sizes.data,
                    .sizes_count = (uint32_t)(sizes.size / sizeof(struct message_size)),
                    .evicted = dataset->peers[dataset->env->options.self].evicted_counts,
                    .evicted_count = count_evicting_databases(dataset),
                    .markers = dataset->peers[dataset->env->options.self].markers_counts,
                    .markers_count = dataset->markers.count > 0 ? QUORUM_DATABASES : 0,
                    .is_short = dataset_is_short(dataset, dataset->env->options.self),
                    .evicts_for_disk =
                        dataset_evicts_for_disk(dataset, dataset->env->options.self)}};
    uint64_t digest = digest_of(dataset, member, &message.dataset);
    if ((sizes.size > 0 || options_any_evicts(dataset->env->config) ||
         dataset->evicted_count > 0) &&
        digest != dataset->peers[member].sent_digest) {
        send_message(dataset->env, member, &message);
    }
    dataset->has_receivers |= sizes.size > 0;
    dataset->peers[member].sent_digest = digest;
    buf_release(&sizes);
}

/* Without limits and eviction, a member gets a report at once only if it is a partner or has just
 * become live. The others together get one per CHANGED_MS on average, however many they are. */
static void send_reports(struct dataset *dataset, const uint16_t *partitions, uint32_t count)
{
    struct env *env = dataset->env;
    uint64_t interval_ns = CHANGED_MS * NS_PER_MS * env->options.members_count;
    bool to_all = options_any_maxmemory(env->config) || options_any_evicts(env->config) ||
                  env->now.ns >= dataset->reported_ns + interval_ns;

    if (to_all) {
        dataset->has_receivers = false;
        dataset->reported_ns = env->now.ns;
    }
    members_find_sharing(env);
    for (uint16_t i = 0; i < env->options.members_count; i++) {
        const struct member *member = &env->members[i];
        if (i != env->options.self && member->live &&
            (to_all || member->shares_partition || member->live_since_ns >= dataset->reported_ns)) {
            report_to(dataset, i, partitions, count);
        } else if (i != env->options.self && !member->live) {
            clear_markers_of(dataset, i); /* Another replica counts them now. */
        }
    }
}

static void on_timer(void *context, struct timer *timer)
{
    struct dataset *dataset = context;
    struct env *env = dataset->env;
    uint16_t *reported = ARENA_ARRAY(&env->step, uint16_t, env->options.partitions_count);
    uint32_t count = 0;
    bool is_behind = false;

    (void)dataset_totals(dataset);
    for (uint32_t i = 0; i < env->options.partitions_count; i++) {
        uint16_t partition = (uint16_t)i;
        if (dataset->rows[partition].is_local != is_local(dataset, partition)) {
            read_summary(dataset, partition);
            callback_run(&dataset->on_changed, NULL);
        }
        if (!dataset->rows[partition].is_local ||
            !vnode_runs_deletes(&dataset->layer->vnodes, partition)) {
            if (dataset->rows[partition].marked_databases != 0) {
                forget_markers(dataset);
            }
            continue;
        }
        if (readiness_is_behind(&dataset->layer->readiness, partition)) {
            is_behind = true;
        } else {
            reported[count++] = partition;
        }
    }
    send_reports(dataset, reported, count);
    timer_set(env->background, timer,
              env->now.ns + members_broadcast_interval_ns(env, is_behind ? CHANGED_MS : CHECK_MS));
}

static void report_within(struct dataset *dataset, uint32_t delay_ms)
{
    struct env *env = dataset->env;

    timer_set_by(env->background, &dataset->timer,
                 env->now.ns + members_broadcast_interval_ns(env, delay_ms));
}

static void on_changed(void *context, uint64_t token, const void *result)
{
    struct dataset *dataset = context;

    (void)token, (void)result;
    if (dataset->has_receivers) {
        report_within(dataset, options_any_maxmemory(dataset->env->config) ? DATASET_LIMITED_MS
                                                                           : CHANGED_MS);
    }
    callback_run(&dataset->on_changed, NULL);
}

void dataset_on_member_live(struct dataset *dataset)
{
    report_within(dataset, 0);
}

void dataset_watch(struct dataset *dataset, struct callback watcher)
{
    dataset->on_changed = watcher;
}

void dataset_count_eviction(struct dataset *dataset, uint8_t database)
{
    uint16_t self = dataset->env->options.self;

    ASSERT(database < QUORUM_DATABASES);
    dataset->evicted_count++;
    set_evicted(dataset, self, database, dataset->peers[self].evicted_counts[database] + 1);
    report_within(dataset, CHANGED_MS);
}

void dataset_set_short(struct dataset *dataset, bool is_short)
{
    struct dataset_peer *self = &dataset->peers[dataset->env->options.self];

    if (self->is_short != is_short) {
        self->is_short = is_short;
        report_within(dataset, 0);
    }
}

bool dataset_is_short(const struct dataset *dataset, uint16_t member)
{
    return dataset->peers[member].is_short;
}

void dataset_set_evicts_for_disk(struct dataset *dataset, bool evicts)
{
    dataset->peers[dataset->env->options.self].evicts_for_disk = evicts;
    report_within(dataset, 0);
}

bool dataset_evicts_for_disk(const struct dataset *dataset, uint16_t member)
{
    return dataset->peers[member].evicts_for_disk;
}

void dataset_init(struct dataset *dataset, struct vnode_layer *layer)
{
    struct env *env = layer->env;

    *dataset = (struct dataset){
        .env = env,
        .layer = layer,
        .rows = mem_alloc_zero(env->options.partitions_count, sizeof(struct dataset_row)),
        .totals.bytes = DATASET_EMPTY_BYTES,
        .timer = {.fire = on_timer, .context = dataset, .rank = TIMER_RANK_SWEEP},
        .peers = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(struct dataset_peer)),
    };
    map_init(&dataset->markers);
    summary_watch(&layer->summary, (struct callback){on_changed, dataset, 0});
    timer_set(env->background, &dataset->timer, 0);
}

void dataset_release(struct dataset *dataset)
{
    map_release(&dataset->markers);
    mem_free(dataset->rows);
    mem_free(dataset->peers);
}
