#include "keyspace/undo/kept_flushes.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "keyspace/undo/rules.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/record/flush_record.h"
#include "quorum/record/page.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/locks.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

enum {
    ENDED_MAX = 4096,     /* Far more collections than the page collector works on at once. */
    CHECK_MS = 1000,      /* Between two checks of the ages, whose limit is in whole seconds. */
    READ_LEASE_S = 600,   /* After its last read, an operator has this long to repeat an undo. */
    GATHER_MS = 200,      /* The partitions of a flush end within this time, and share one scan. */
    WORK_MAX = 2000,      /* Entries deleted between two pauses: clients wait for milliseconds. */
    PAUSE_MS = 10,        /* Longer than that work takes, so clients get most of the time. */
    PAUSE_SHORT_MS = 1,   /* While the disk is short of space, freeing it comes first. */
    SEEK_WORK = 8,        /* A scan counts as so many entries more, so that empty ones pause too. */
    GIVEN_UP_MAX = 65536, /* Limits the memory if flushes arrive faster than they are deleted. */
    DELETE_BYTES_MAX = 8 * 1024 * 1024, /* A scan loads the values, of which one may be so large. */
    REPLY_BYTES_MAX = 512 * 1024,       /* Worth a round trip, yet a small output buffer. */
    REPLY_ENTRIES_MAX = 4096,           /* Limits the time for a reply of small entries. */
    WRITTEN_COPIES = 2,                 /* A new entry is in the write-ahead log and in a table. */
    NAME_SIZE = 4, /* Of "kept", which a flush's number u64 or a partition u16 follows. */
    ALL_DATABASES = (1 << QUORUM_DATABASES) - 1,
};

struct kept_entry {
    struct kept_flush flush;
    struct list link;     /* In its partition, by arrival, or given up. */
    uint64_t sequence;    /* The batch of the last change of the state. */
    uint64_t saved_size;  /* The `stored_size` in the meta record. */
    uint64_t lock_serial; /* Locks from this one on follow the flush. 0 after a start. */
    bool may_have_entries;
};

struct kept_partition {
    struct list flushes;
    uint16_t foreign; /* Bit i: see undo_has_foreign_pages for database i. */
};

/* What the deleted descriptor of a collection has said. */
struct ended_collection {
    struct collection_id id;
    uint64_t timestamp;
    uint8_t database;
};

struct kept_scan {
    struct list link;
    struct kept_flushes *kept;
    struct callback waiter;
    uint32_t partition;
};

static void on_timer(void *context, struct timer *timer);
static struct undo_hooks hooks_of(struct kept_flushes *kept);

static struct kept_entry *entry_at(struct list *link)
{
    return CONTAINER_OF(link, struct kept_entry, link);
}

static unsigned database_bits(uint8_t database)
{
    return database == KEY_DATABASE_ALL ? ALL_DATABASES : 1U << database;
}

static bool has_foreign_pages(const struct kept_flushes *kept, uint16_t partition, uint8_t database)
{
    return (kept->partitions[partition].foreign & database_bits(database)) != 0;
}

static void wake(struct kept_flushes *kept, uint64_t delay_ms)
{
    timer_set_by(kept->env->background, &kept->timer, kept->env->now.ns + delay_ms * NS_PER_MS);
}

void kept_flushes_init(struct kept_flushes *kept, struct store *store, const struct locks *locks)
{
    uint32_t partitions_count = store->env->options.partitions_count;

    *kept = (struct kept_flushes){
        .env = store->env,
        .health = store->health,
        .locks = locks,
        .partitions = mem_alloc_zero(partitions_count, sizeof(*kept->partitions)),
        .free_bytes = UINT64_MAX,
        .timer = {.fire = on_timer, .context = kept, .rank = TIMER_RANK_SWEEP},
    };
    for (uint32_t p = 0; p < partitions_count; p++) {
        list_init(&kept->partitions[p].flushes);
    }
    list_init(&kept->given_up);
    list_init(&kept->deleting);
    list_init(&kept->scans);
    buf_init(&kept->scratch, SIZE_MAX);
    buf_init(&kept->from_key, SIZE_MAX);
    store->undo = hooks_of(kept);
}

static void entry_free(struct kept_entry *entry)
{
    list_remove(&entry->link);
    kept_flush_release(&entry->flush);
    mem_free(entry);
}

void kept_flushes_release(struct kept_flushes *kept)
{
    for (uint32_t p = 0; p < kept->env->options.partitions_count; p++) {
        LIST_FOR_SAFE (link, next, &kept->partitions[p].flushes) {
            entry_free(entry_at(link));
        }
    }
    LIST_FOR_SAFE (link, next, &kept->given_up) {
        entry_free(entry_at(link));
    }
    LIST_FOR_SAFE (link, next, &kept->deleting) {
        entry_free(entry_at(link));
    }
    LIST_FOR_SAFE (link, next, &kept->scans) {
        mem_free(CONTAINER_OF(link, struct kept_scan, link));
    }
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        mem_free(kept->written[d]);
        mem_free(kept->implied[d]);
    }
    mem_free(kept->partitions);
    mem_free(kept->ended);
    buf_release(&kept->scratch);
    buf_release(&kept->from_key);
}

/* -- Meta records. */

static void put_description(struct kept_flushes *kept, uint64_t number, const struct bytes *value)
{
    uint8_t name[NAME_SIZE + 8] = "kept";

    be64_set(name + NAME_SIZE, number);
    group_commit_put_meta(kept->health->commit, (struct bytes){name, sizeof(name)}, value);
}

static void save(struct kept_flushes *kept, struct kept_entry *entry)
{
    buf_clear(&kept->scratch);
    kept_flush_encode(&entry->flush, &kept->scratch);
    const struct bytes value = buf_bytes(&kept->scratch);
    put_description(kept, entry->flush.number, &value);
    entry->saved_size = entry->flush.stored_size;
}

static void move(struct kept_flushes *kept, struct kept_entry *entry, enum kept_state state)
{
    ASSERT(state == KEPT_GIVEN_UP || state == entry->flush.state + 1);
    entry->flush.state = state;
    entry->sequence = kept->health->commit->sequence;
    save(kept, entry);
}

static void set_foreign(struct kept_flushes *kept, uint16_t partition, unsigned databases)
{
    uint8_t name[NAME_SIZE + 2] = "kept", value[2];

    if (kept->partitions[partition].foreign == databases) {
        return;
    }
    kept->partitions[partition].foreign = (uint16_t)databases;
    be16_set(name + NAME_SIZE, partition);
    be16_set(value, (uint16_t)databases);
    group_commit_put_meta(kept->health->commit, (struct bytes){name, sizeof(name)},
                          databases != 0 ? &(struct bytes){value, sizeof(value)} : NULL);
}

bool kept_flushes_owns_record(struct bytes name)
{
    return (name.size == NAME_SIZE + 2 || name.size == NAME_SIZE + 8) &&
           memcmp(name.data, "kept", NAME_SIZE) == 0;
}

void kept_flushes_recover(struct kept_flushes *kept, struct bytes name, struct bytes value)
{
    uint32_t partitions_count = kept->env->options.partitions_count;
    struct reader in = reader_of(value);

    ASSERT(kept_flushes_owns_record(name));
    if (name.size == NAME_SIZE + 2) {
        uint16_t partition = be16_at(name.data + NAME_SIZE);
        if (partition < partitions_count) {
            kept->partitions[partition].foreign = reader_be16(&in);
        }
        return;
    }
    struct kept_entry *entry = mem_alloc_zero(1, sizeof(*entry));
    uint64_t number = be64_at(name.data + NAME_SIZE);
    if (!kept_flush_decode(&in, &entry->flush) || entry->flush.number != number ||
        entry->flush.partition >= partitions_count) {
        entry->flush.number = number;
        entry->flush.state = KEPT_GIVEN_UP;
    } else {
        kept->number = MAX(kept->number, number);
    }
    bool is_kept = entry->flush.state != KEPT_GIVEN_UP;
    list_push_back(is_kept ? &kept->partitions[entry->flush.partition].flushes : &kept->given_up,
                   &entry->link);
    *(is_kept ? &kept->count : &kept->given_up_count) += 1;
    entry->may_have_entries = true;
    entry->saved_size = entry->flush.stored_size;
    kept->stored_size += entry->flush.stored_size;
    wake(kept, PAUSE_MS);
}

void kept_flushes_recover_clock(struct kept_flushes *kept, uint64_t hlc)
{
    kept->written_before_start = hlc;
}

/* -- Giving up. */

static void give_up(struct kept_flushes *kept, struct kept_entry *entry)
{
    ASSERT(kept->count > 0);
    kept->count--;
    if (!entry->may_have_entries) {
        put_description(kept, entry->flush.number, NULL);
        entry_free(entry);
        return;
    }
    move(kept, entry, KEPT_GIVEN_UP);
    list_remove(&entry->link);
    list_push_back(&kept->given_up, &entry->link);
    kept->given_up_count++;
    wake(kept, GATHER_MS);
}

static void give_up_partition(struct kept_flushes *kept, uint16_t partition)
{
    LIST_FOR_SAFE (link, next, &kept->partitions[partition].flushes) {
        give_up(kept, entry_at(link));
    }
}

static void give_up_all(struct kept_flushes *kept)
{
    kept->given_up_before = MAX(kept->given_up_before, kept->env->hlc + 1);
    for (uint32_t p = 0; p < kept->env->options.partitions_count; p++) {
        give_up_partition(kept, (uint16_t)p);
    }
}

static uint64_t least_free_bytes(const struct kept_flushes *kept)
{
    return undo_least_free_bytes(kept->stored_size, kept->env->config->disk_reserve_bytes,
                                 kept->env->config->write_buffer_bytes);
}

static bool is_disk_short(const struct kept_flushes *kept)
{
    return kept->free_bytes < least_free_bytes(kept);
}

static void check_disk(struct kept_flushes *kept)
{
    if (kept->count > 0 && kept->env->serving && is_disk_short(kept)) {
        env_log(kept->env, LOG_WARNING,
                "the disk is nearly down to disk-reserve: this node gives up the flushed keys "
                "that it has kept for `ringfort undo-flush`");
        kept->env->stats.flush_undo_shortages++;
        give_up_all(kept);
    }
}

void kept_flushes_on_disk(struct kept_flushes *kept, uint64_t free_bytes)
{
    kept->free_bytes = free_bytes;
    check_disk(kept);
}

/* If the partition is full, give up one of its flushes. A flush is measured and given up in all
 * partitions, because a part of it would be of little use. */
static void make_room(struct kept_flushes *kept, uint16_t partition)
{
    uint32_t partitions_count = kept->env->options.partitions_count;
    uint64_t labels[KEPT_PER_PARTITION_MAX], sizes[KEPT_PER_PARTITION_MAX] = {0};
    unsigned count = 0;

    LIST_FOR (link, &kept->partitions[partition].flushes) {
        if (count < ARRAY_COUNT(labels)) {
            labels[count++] = entry_at(link)->flush.range.label;
        }
    }
    if (count < KEPT_PER_PARTITION_MAX) {
        return;
    }
    for (uint32_t p = 0; p < partitions_count; p++) {
        LIST_FOR (link, &kept->partitions[p].flushes) {
            const struct kept_entry *entry = entry_at(link);
            for (unsigned i = 0; i < count; i++) {
                if (entry->flush.range.label == labels[i]) {
                    sizes[i] += entry->flush.flushed_size;
                }
            }
        }
    }
    uint64_t victim = labels[undo_choose_victim(sizes)];
    for (uint32_t p = 0; p < partitions_count; p++) {
        LIST_FOR_SAFE (link, next, &kept->partitions[p].flushes) {
            if (entry_at(link)->flush.range.label == victim) {
                give_up(kept, entry_at(link));
            }
        }
    }
}

static bool is_too_old(const struct env *env, uint64_t timestamp, int64_t wall_ms)
{
    int64_t limit_ms = (int64_t)options_flush_undo_s(env->config) * 1000;

    return undo_is_too_old(wall_ms, limit_ms, env->now.wall_ms,
                           wall_clock_for_ttl_ms(env, timestamp, wall_ms + limit_ms));
}

/* Return true for a while after a KEPT_SCAN. No flush becomes too old meanwhile. */
static bool is_undo_running(const struct kept_flushes *kept)
{
    return kept->env->now.ns < kept->read_until_ns;
}

static void check_ages(struct kept_flushes *kept)
{
    kept->checked_ns = kept->env->now.ns;
    for (uint32_t p = 0; p < kept->env->options.partitions_count; p++) {
        LIST_FOR_SAFE (link, next, &kept->partitions[p].flushes) {
            struct kept_entry *entry = entry_at(link);
            if (!is_undo_running(kept) &&
                is_too_old(kept->env, entry->flush.range.timestamp, entry->flush.wall_ms)) {
                give_up(kept, entry);
            } else if (entry->saved_size != entry->flush.stored_size) {
                save(kept, entry);
            }
        }
    }
}

/* -- Deleting entries. One range covers all given-up flushes up to the next one that is kept. */

/* Choose the range with the lowest numbers, and move its flushes to `deleting`. */
static void begin_range(struct kept_flushes *kept)
{
    uint64_t first = UINT64_MAX, next_kept = UINT64_MAX;

    LIST_FOR (link, &kept->given_up) {
        first = MIN(first, entry_at(link)->flush.number);
    }
    for (uint32_t p = 0; p < kept->env->options.partitions_count; p++) {
        LIST_FOR (link, &kept->partitions[p].flushes) {
            uint64_t number = entry_at(link)->flush.number;
            if (number > first) {
                next_kept = MIN(next_kept, number);
            }
        }
    }
    kept->last_number = first;
    LIST_FOR_SAFE (link, next, &kept->given_up) {
        const struct kept_flush *flush = &entry_at(link)->flush;
        /* A damaged name can give a number above those of the flushes to come. */
        if (flush->number == first ||
            (flush->number < next_kept && flush->number <= kept->number)) {
            kept->last_number = MAX(kept->last_number, flush->number);
            kept->deleting_size += flush->stored_size;
            list_remove(link);
            list_push_back(&kept->deleting, link);
        }
    }
    buf_clear(&kept->from_key);
    buf_put_bytes(&kept->from_key, kept_entry_key(&kept->env->step, first, (struct bytes){0}));
}

static void delete_next(struct kept_flushes *kept);

static void on_deletion_scan(void *context, uint64_t id, enum err err,
                             const struct quorum_scanned *entries, size_t count, bool more)
{
    struct kept_flushes *kept = context;
    uint64_t size = 0;

    (void)id;
    kept->is_scanning = false;
    if (err != OK) {
        vnodes_notify_scan_failed(kept->health->vnodes, err);
        wake(kept, CHECK_MS);
        return;
    }
    bool defers = group_commit_defer(kept->health->commit, true);
    for (size_t i = 0; i < count; i++) {
        group_commit_put(kept->health->commit, QUORUM_FAMILY_HINT, entries[i].key, NULL);
        size += entries[i].key.size + entries[i].value.size;
    }
    kept->work += (uint32_t)count + SEEK_WORK;
    if (more && count > 0) {
        buf_clear(&kept->from_key);
        buf_put_bytes(&kept->from_key, entries[count - 1].key);
        buf_put_u8(&kept->from_key, 0);
    } else {
        size = kept->deleting_size;
        LIST_FOR_SAFE (link, next, &kept->deleting) {
            put_description(kept, entry_at(link)->flush.number, NULL);
            entry_free(entry_at(link));
            kept->given_up_count--;
        }
    }
    (void)group_commit_defer(kept->health->commit, defers);
    size = MIN(size, kept->deleting_size);
    kept->deleting_size -= size;
    kept->stored_size -= size;
    delete_next(kept);
}

/* Start the next scan for entries to delete, or set the timer. */
static void delete_next(struct kept_flushes *kept)
{
    if (kept->is_scanning || kept->given_up_count == 0) {
        return;
    }
    if (kept->work >= WORK_MAX) {
        wake(kept, is_disk_short(kept) ? PAUSE_SHORT_MS : PAUSE_MS);
        return;
    }
    if (list_empty(&kept->deleting)) {
        begin_range(kept);
    }
    const struct bytes to =
        kept_entry_key(&kept->env->step, kept->last_number, BYTES_LITERAL("\xff"));
    kept->is_scanning = true;
    range_scan_family(kept->env, QUORUM_FAMILY_HINT,
                      (struct scan_waiter){on_deletion_scan, kept, 0},
                      (struct scan_range){buf_bytes(&kept->from_key), to, WORK_MAX - kept->work,
                                          DELETE_BYTES_MAX});
}

static void on_timer(void *context, struct timer *timer)
{
    struct kept_flushes *kept = context;
    const struct env *env = kept->env;

    ASSERT(timer == &kept->timer);
    if (env->serving && env->drain_ns == UINT64_MAX) {
        if (env->now.ns >= kept->checked_ns + CHECK_MS * NS_PER_MS) {
            check_ages(kept);
        }
        kept->work = 0;
        delete_next(kept);
    }
    if (kept->count + kept->given_up_count > 0) {
        wake(kept, CHECK_MS);
    }
}

/* -- The arrival of a flush, in order or late (rules 1 and 2 of kept_flushes.h). */

static bool overlaps(const struct range_tombstone *range, uint8_t database)
{
    return (database_bits(range->database) & database_bits(database)) != 0;
}

/* Return true if this flush of `key`, or a later one, has reached at least `state` here. */
static bool has_arrived(const struct kept_flushes *kept, struct bytes key, uint64_t timestamp,
                        enum kept_state state)
{
    uint16_t partition = partition_of_key(kept->env, key);
    uint8_t database = key_database(key);
    const struct vnode *vnode = &kept->health->vnodes->partitions[partition];

    for (uint32_t i = 0; i < vnode->range_tombstones_held; i++) {
        const struct range_tombstone *held = &vnode->range_tombstones[i];
        if (held->timestamp >= timestamp && overlaps(held, database)) {
            return true;
        }
    }
    LIST_FOR (link, &kept->partitions[partition].flushes) {
        const struct kept_flush *flush = &entry_at(link)->flush;
        if (flush->state >= state && flush->range.timestamp >= timestamp &&
            overlaps(&flush->range, database)) {
            return true;
        }
    }
    return false;
}

/* Raise the timestamp for the database and the partition of `key` in `table`. */
static void raise_timestamp(const struct env *env, uint64_t *table[QUORUM_DATABASES],
                            struct bytes key, uint64_t timestamp)
{
    uint8_t database = key_database(key);

    if (database >= QUORUM_DATABASES || key_is_range_tombstone(key)) {
        return;
    }
    if (table[database] == NULL) {
        table[database] = mem_alloc_zero(env->options.partitions_count, sizeof(uint64_t));
    }
    uint64_t *highest = &table[database][partition_of_key(env, key)];
    *highest = MAX(*highest, timestamp);
}

/* Return a timestamp of `table`, or for KEY_DATABASE_ALL the highest one of the partition. */
static uint64_t highest_timestamp(uint64_t *const table[QUORUM_DATABASES], uint8_t database,
                                  uint16_t partition)
{
    uint64_t highest = 0;

    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        if (table[d] != NULL && (database_bits(database) >> d & 1) != 0) {
            highest = MAX(highest, table[d][partition]);
        }
    }
    return highest;
}

static bool is_trusted(const struct kept_flushes *kept, uint16_t partition)
{
    const struct env *env = kept->env;
    const struct replica_set *set = placement_authoritative_set(env, partition);

    return replica_set_index(set, env->options.self) >= 0 &&
           !vnode_is_excluded(kept->health->vnodes, partition) &&
           (set->count == 1 || !health_is_unverified(kept->health, partition));
}

/* Begin to keep a flush of which `version` is the first sign, unless that is not possible. */
static struct kept_entry *begin(struct kept_flushes *kept, struct bytes key,
                                const struct version *version)
{
    struct env *env = kept->env;
    uint16_t partition = partition_of_key(env, key);
    const struct vnode *vnode = &kept->health->vnodes->partitions[partition];
    int64_t wall_ms = MAX(MIN((int64_t)(version->timestamp >> 16), env->now.wall_ms), (int64_t)0);

    if (has_arrived(kept, key, version->timestamp, KEPT_IMPLIED) ||
        version->timestamp <= highest_timestamp(kept->implied, key_database(key), partition) ||
        version->timestamp < kept->given_up_before ||
        is_too_old(env, version->timestamp, wall_ms) || !is_trusted(kept, partition) ||
        is_disk_short(kept) || kept->given_up_count > GIVEN_UP_MAX) {
        return NULL;
    }
    make_room(kept, partition);
    struct kept_entry *entry = mem_alloc_zero(1, sizeof(*entry));
    struct kept_flush *flush = &entry->flush;
    kept->number = MAX(kept->number + 1, (uint64_t)wall_ms << 16);
    *flush = (struct kept_flush){
        .number = kept->number,
        .partition = partition,
        .wall_ms = wall_ms,
        .epoch = env->replicas[partition].epoch,
        .replicas = *placement_authoritative_set(env, partition),
        .range = {.dot = version->dot,
                  .timestamp = version->timestamp,
                  .database = KEY_DATABASE_ALL},
        .earlier = mem_alloc_zero(vnode->range_tombstones_held + 1, sizeof(*flush->earlier)),
    };
    dotset_copy(&flush->vector, &vnode->vector);
    for (uint32_t i = 0; i < vnode->range_tombstones_held; i++) {
        const struct range_tombstone *held = &vnode->range_tombstones[i];
        if (held->timestamp < version->timestamp) {
            struct range_tombstone *copy = &flush->earlier[flush->earlier_count++];
            *copy = *held;
            dotset_init(&copy->gone);
            dotset_copy(&copy->gone, &held->gone);
        }
    }
    list_push_back(&kept->partitions[partition].flushes, &entry->link);
    kept->count++;
    wake(kept, CHECK_MS);
    return entry;
}

static void note_written(struct kept_flushes *kept, struct bytes key, const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        /* A transaction that follows a flush can share its timestamp. */
        const struct version *version = &object->versions[i];
        raise_timestamp(kept->env, kept->written, key,
                        version->timestamp + ((version->flags & VERSION_IMPLIED) == 0));
    }
}

static bool is_overtaken(const struct kept_flushes *kept, const struct kept_flush *flush)
{
    uint64_t highest = highest_timestamp(kept->written, flush->range.database, flush->partition);

    highest = MAX(highest, kept->written_before_start);
    return highest > flush->range.timestamp && !MUTANT(undo_ignores_overtaking);
}

/* Complete the description of a flush with its range tombstone, whose dot set it takes. */
static void describe(struct kept_flushes *kept, struct kept_entry *entry,
                     struct range_tombstone *range)
{
    struct key_counts counts;

    entry->lock_serial = kept->locks->serial + 1;
    entry->flush.range = *range;
    dotset_init(&range->gone);
    entry->flush.has_foreign_pages =
        has_foreign_pages(kept, entry->flush.partition, range->database);
    entry->flush.is_overtaken = is_overtaken(kept, &entry->flush);
    summary_counts(kept->health->summary, entry->flush.partition, &counts);
    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        if (kept_flush_covers(&entry->flush, d)) {
            entry->flush.keys_count += counts.keys[d];
            entry->flush.flushed_size += counts.bytes[d];
        }
    }
    move(kept, entry, KEPT_SWEEPING);
}

/* Return the flush that `version` completes or begins, or NULL. The sweep of a later flush that has
 * overtaken the range tombstone deletes records without entries for it. */
static struct kept_entry *take_flush(struct kept_flushes *kept, struct bytes key,
                                     const struct version *version)
{
    uint16_t partition = partition_of_key(kept->env, key);

    LIST_FOR (link, &kept->partitions[partition].flushes) {
        struct kept_entry *entry = entry_at(link);
        if (entry->flush.state != KEPT_IMPLIED ||
            entry->flush.range.timestamp != version->timestamp) {
            continue;
        }
        if (!has_arrived(kept, key, version->timestamp, KEPT_SWEEPING)) {
            return entry;
        }
        give_up(kept, entry);
        return NULL;
    }
    return begin(kept, key, version);
}

static void on_range_tombstone(struct kept_flushes *kept, struct bytes key,
                               const struct version *version)
{
    uint16_t partition = partition_of_key(kept->env, key);
    const struct vnode *vnode = &kept->health->vnodes->partitions[partition];
    struct range_tombstone range;

    if (range_tombstone_find(vnode, version->dot) != NULL ||
        !range_tombstone_decode(version, key_database(key), &range)) {
        return;
    }
    struct kept_entry *entry = range.label != 0 ? take_flush(kept, key, version) : NULL;
    if (entry != NULL) {
        describe(kept, entry, &range);
    }
    set_foreign(kept, partition,
                kept->partitions[partition].foreign & ~database_bits(range.database));
    dotset_release(&range.gone);
}

static void on_versions(struct kept_flushes *kept, struct bytes key, const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_RANGE_TOMBSTONE && key_is_range_tombstone(key)) {
            on_range_tombstone(kept, key, version);
        } else if ((version->flags & VERSION_IMPLIED) != 0 && !key_is_internal(key) &&
                   !MUTANT(undo_ignores_implied)) {
            struct kept_entry *entry = begin(kept, key, version);
            if (entry != NULL) {
                save(kept, entry);
            }
            raise_timestamp(kept->env, kept->implied, key, version->timestamp);
        }
    }
}

static bool keeps_flush(const struct kept_flushes *kept, uint16_t partition)
{
    return !list_empty(&kept->partitions[partition].flushes);
}

static bool is_copying(const struct kept_flushes *kept, uint16_t partition)
{
    LIST_FOR (link, &kept->partitions[partition].flushes) {
        if (entry_at(link)->flush.state != KEPT_COMPLETE) {
            return !MUTANT(undo_lacks_payload);
        }
    }
    return false;
}

static void on_swept(struct kept_flushes *kept, uint16_t partition)
{
    LIST_FOR (link, &kept->partitions[partition].flushes) {
        if (entry_at(link)->flush.state == KEPT_SWEEPING) {
            move(kept, entry_at(link), KEPT_COMPLETE);
        }
    }
}

/* -- Entries. */

/* If `object` is NULL or lacks its payload, the entry gets an empty record, which a reader takes
 * for a corrupt one. */
static void set_aside(struct kept_flushes *kept, struct kept_entry *entry, struct bytes key,
                      const struct object *object)
{
    struct buf name = arena_buf(&kept->env->step, key.size + KEPT_SUFFIX_SIZE);

    buf_clear(&kept->scratch);
    if (object != NULL && !object_lacks_payload(object)) {
        object_encode(object, key, &kept->scratch);
    }
    const struct bytes record = buf_bytes(&kept->scratch);
    buf_put_bytes(&name, key);
    buf_put_be64(&name, record.size > 0 ? hash_xxh3(object_header(record)) : 0);
    const struct bytes full =
        kept_entry_key(&kept->env->step, entry->flush.number, buf_bytes(&name));
    group_commit_put(kept->health->commit, QUORUM_FAMILY_HINT, full, &record);
    entry->may_have_entries = true;
    entry->flush.stored_size += full.size + record.size;
    kept->stored_size += full.size + record.size;
    /* A sweep can copy more than the margin between two measurements of the disk. */
    kept->free_bytes -= MIN(WRITTEN_COPIES * (uint64_t)(full.size + record.size), kept->free_bytes);
    buf_clear_shrink(&kept->scratch, REPLY_BYTES_MAX);
}

static void on_key_change(struct kept_flushes *kept, struct bytes key, const struct object *stored,
                          const struct object *after)
{
    LIST_FOR (link, &kept->partitions[partition_of_key(kept->env, key)].flushes) {
        if (undo_needs_entry(&entry_at(link)->flush, key, stored, after, &kept->env->step)) {
            set_aside(kept, entry_at(link), key, stored);
        }
    }
    check_disk(kept);
}

static void on_lost(struct kept_flushes *kept, struct bytes key)
{
    LIST_FOR (link, &kept->partitions[partition_of_key(kept->env, key)].flushes) {
        const struct kept_flush *flush = &entry_at(link)->flush;
        if (flush->state != KEPT_COMPLETE && key.size > KEY_PREFIX_SIZE &&
            !key_is_range_tombstone(key) && kept_flush_covers(flush, key_database(key)) &&
            !MUTANT(undo_forgets_unreadable)) {
            set_aside(kept, entry_at(link), key, NULL);
        }
    }
}

/* Add an entry to the first flush of each of `databases` that follows `timestamp`. */
static void set_aside_after(struct kept_flushes *kept, struct bytes key,
                            const struct object *object, unsigned databases, uint64_t timestamp)
{
    LIST_FOR (link, &kept->partitions[partition_of_key(kept->env, key)].flushes) {
        const struct kept_flush *flush = &entry_at(link)->flush;
        unsigned flushed = database_bits(flush->range.database);
        if (flush->range.timestamp >= timestamp && (databases & flushed) != 0) {
            set_aside(kept, entry_at(link), key, object);
            databases &= flush->state == KEPT_IMPLIED ? databases : ~flushed;
        }
    }
    check_disk(kept);
}

static void on_commit(struct kept_flushes *kept, struct bytes key, const struct version *version)
{
    if (kept->count == 0 || key_is_internal(key) || MUTANT(undo_ignores_late_commit)) {
        return;
    }
    /* The version may have no dot. */
    struct version copy = *version;
    copy.dot = (struct dot){ACTOR_OF_NO_MEMBER, version->timestamp};
    set_aside_after(kept, key, &(struct object){.versions = &copy, .versions_count = 1},
                    database_bits(key_database(key)), version->timestamp);
}

/* -- Entries for the pages of collections (rules 4 and 5 of kept_flushes.h). */

static const struct version *value_of(const struct object *object)
{
    const struct version *top = object_top(object);

    return top != NULL && !version_deletes(top) ? top : NULL;
}

static struct ended_collection *ended_slot(struct kept_flushes *kept,
                                           const struct collection_id *id)
{
    if (kept->ended == NULL) {
        kept->ended = mem_alloc_zero(ENDED_MAX, sizeof(*kept->ended));
    }
    return &kept->ended[hash_xxh3((struct bytes){id->bytes, sizeof(id->bytes)}) % ENDED_MAX];
}

static void on_descriptor_change(struct kept_flushes *kept, struct bytes key,
                                 const struct collection_id *id, const struct version *was,
                                 const struct version *is)
{
    uint16_t partition = partition_of_key(kept->env, key);
    uint8_t database;
    struct bytes name;

    if (is != NULL && options_flush_undo_s(kept->env->config) > 0 &&
        page_descriptor_decode(is->payload, &database, &name) &&
        slot_partition(slot_of(name), kept->env->options.partitions_count) != partition) {
        set_foreign(kept, partition, kept->partitions[partition].foreign | 1U << database);
    } else if (is == NULL && was != NULL && kept->count > 0 &&
               page_descriptor_decode(was->payload, &database, &name)) {
        *ended_slot(kept, id) = (struct ended_collection){*id, was->timestamp, database};
    }
}

/* The page collector deletes the descriptor shortly before the pages. Without that evidence, any
 * flush since the page was written may have ended the collection. */
static void on_page_change(struct kept_flushes *kept, struct bytes key, const struct object *stored,
                           const struct object *after)
{
    const struct version *was = value_of(stored), *is = value_of(after);
    struct collection_id id;
    uint64_t number;

    if (!page_key_parse(key, &id, &number)) {
        return;
    }
    if (number == PAGE_DESCRIPTOR) {
        on_descriptor_change(kept, key, &id, was, is);
    } else if (kept->count > 0 && was != NULL && is == NULL) {
        const struct ended_collection *ended = ended_slot(kept, &id);
        bool is_known = memcmp(&ended->id, &id, sizeof(id)) == 0;
        set_aside_after(kept, key, stored, is_known ? 1U << ended->database : ALL_DATABASES,
                        is_known ? ended->timestamp : was->timestamp);
    }
}

static void on_change(struct kept_flushes *kept, struct bytes key, const struct object *stored,
                      const struct object *after)
{
    if (key.data[2] == KEY_DATABASE_PAGES) {
        on_page_change(kept, key, stored, after);
        return;
    }
    on_versions(kept, key, after);
    note_written(kept, key, after);
    if (kept->count > 0 && stored->versions_count > 0 && !key_is_range_tombstone(key)) {
        on_key_change(kept, key, stored, after);
    }
}

/* -- Requests. */

static void refuse(struct callback waiter, const char *error)
{
    callback_run(&waiter, &(struct encoded_reply){.error = error});
}

static void reply(struct callback waiter, struct buf *body)
{
    callback_run(&waiter, &(struct encoded_reply){.body = buf_bytes(body)});
    buf_release(body);
}

/* Return true if a transaction may yet commit below the flush. Its versions then get entries too
 * (rule 3 of kept_flushes.h). */
static bool awaits_commit(const struct kept_flushes *kept, struct kept_entry *entry)
{
    if (entry->lock_serial == 0) { /* The start has taken the locks again. */
        entry->lock_serial = kept->locks->serial + 1;
    }
    return locks_have_older(kept->locks, entry->flush.partition, entry->lock_serial);
}

static void list(const struct kept_flushes *kept, uint32_t partition, struct buf *out)
{
    uint32_t partitions_count = kept->env->options.partitions_count;
    struct buf descriptions;

    buf_init(&descriptions, SIZE_MAX);
    for (; partition < partitions_count && descriptions.size < REPLY_BYTES_MAX; partition++) {
        LIST_FOR (link, &kept->partitions[partition].flushes) {
            struct kept_flush shown = entry_at(link)->flush;
            if (shown.state == KEPT_IMPLIED) {
                continue;
            }
            if (entry_at(link)->sequence > kept->health->commit->durable ||
                awaits_commit(kept, entry_at(link))) {
                shown.state = KEPT_SWEEPING; /* Entries can still be lost or added. */
            }
            kept_flush_encode(&shown, &descriptions);
        }
    }
    buf_put_be16(out, kept->env->options.self);
    buf_put_varint(out, partitions_count);
    buf_put_varint(out, MIN(partition, partitions_count));
    buf_put_varint(out, kept->free_bytes - MIN(least_free_bytes(kept), kept->free_bytes));
    buf_put_bytes(out, buf_bytes(&descriptions));
    buf_release(&descriptions);
}

void kept_flushes_visit(const struct kept_flushes *kept,
                        void (*visit)(void *context, const struct kept_flush *flush), void *context)
{
    for (uint32_t p = 0; kept->count > 0 && p < kept->env->options.partitions_count; p++) {
        LIST_FOR (link, &kept->partitions[p].flushes) {
            if (entry_at(link)->flush.state != KEPT_IMPLIED) {
                visit(context, &entry_at(link)->flush);
            }
        }
    }
}

static struct kept_entry *find(const struct kept_flushes *kept, uint32_t partition, uint64_t number)
{
    if (partition >= kept->env->options.partitions_count) {
        return NULL;
    }
    LIST_FOR (link, &kept->partitions[partition].flushes) {
        if (entry_at(link)->flush.number == number) {
            return entry_at(link);
        }
    }
    return NULL;
}

static void on_request_scan(void *context, uint64_t number, enum err err,
                            const struct quorum_scanned *entries, size_t count, bool more)
{
    struct kept_scan *scan = context;
    const struct callback waiter = scan->waiter;
    bool is_valid = number == 0 || find(scan->kept, scan->partition, number) != NULL;
    struct buf batch;

    list_remove(&scan->link);
    mem_free(scan);
    if (err != OK) {
        refuse(waiter, "ERR this node cannot read its store; see its log");
    } else if (!is_valid) {
        refuse(waiter, "ERR this node does not keep this flush, or has given it up");
    } else {
        buf_init(&batch, SIZE_MAX);
        kept_batch_encode(number, entries, count, more, &batch);
        reply(waiter, &batch);
    }
}

static void start_scan(struct kept_flushes *kept, const struct kept_request *request,
                       struct callback waiter)
{
    struct scan_range range = {request->from, request->to, REPLY_ENTRIES_MAX, REPLY_BYTES_MAX};

    if (bytes_compare(request->from, request->to) >= 0) {
        refuse(waiter, "ERR the end of the range must follow its start");
        return;
    }
    /* A client that only lists the flushes reads their records too. */
    if (request->number != 0 || request->from.size < 3 ||
        request->from.data[2] != FLUSH_RECORDS_DATABASE) {
        kept->read_until_ns =
            kept->env->now.ns +
            MIN(options_flush_undo_s(kept->env->config), (uint32_t)READ_LEASE_S) * NS_PER_MS * 1000;
    }
    if (request->number != 0) {
        range.from = kept_entry_key(&kept->env->step, request->number, request->from);
        range.to = kept_entry_key(&kept->env->step, request->number, request->to);
    }
    struct kept_scan *scan = mem_alloc(sizeof(*scan));
    *scan = (struct kept_scan){.kept = kept, .waiter = waiter, .partition = request->partition};
    list_push_back(&kept->scans, &scan->link);
    range_scan_family(kept->env, request->number != 0 ? QUORUM_FAMILY_HINT : QUORUM_FAMILY_DATA,
                      (struct scan_waiter){on_request_scan, scan, request->number}, range);
}

void kept_flushes_on_request(struct kept_flushes *kept, const struct kept_request *request,
                             struct callback waiter)
{
    struct buf body;

    if (request->action == KEPT_SCAN) {
        start_scan(kept, request, waiter);
        return;
    }
    buf_init(&body, SIZE_MAX);
    if (request->action == KEPT_LIST) {
        list(kept, request->partition, &body);
    } else {
        struct kept_entry *entry = find(kept, request->partition, request->number);
        if (request->action == KEPT_DISCARD) {
            give_up_all(kept);
        } else if (entry != NULL) {
            give_up(kept, entry);
        }
        buf_put_varint(&body, MAX(kept->stored_size, (uint64_t)kept->given_up_count));
    }
    reply(waiter, &body);
}

static struct undo_hooks hooks_of(struct kept_flushes *kept)
{
    return (struct undo_hooks){
        .kept = kept,
        .on_versions = on_versions,
        .on_change = on_change,
        .on_lost = on_lost,
        .on_commit = on_commit,
        .on_swept = on_swept,
        .on_partition_lost = give_up_partition,
        .keeps_flush = keeps_flush,
        .is_copying = is_copying,
        .has_foreign_pages = has_foreign_pages,
        .is_running = is_undo_running,
    };
}
