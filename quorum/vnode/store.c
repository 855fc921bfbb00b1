/* quorum/vnode/store.c - loads and saves the object of a key, through the cache. */
#include "quorum/vnode/store.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/sweep_schedule.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

/* One disk read in flight, with its waiters. */
struct load {
    /* The upper half is that of the key's hash, so one map finds a load by its id and by its key.
     * The lower half is a serial number. */
    uint64_t id;
    struct load *hash_next; /* The next load with the same upper half. */
    struct load_waiter *first, **last;
    size_t waiters_count;
    struct buf metadata; /* If not empty, the payload of this metadata is being read. */
    uint32_t generation; /* Of the read, or else of the metadata. */
    size_t key_size;
    uint8_t key[];
};

/* Return the key in `store->loads` for the id of a load, or for the hash of its key. */
static uint64_t chain_of(uint64_t id_or_hash)
{
    return id_or_hash >> 32;
}

static void load_drop(struct load *load)
{
    for (struct load_waiter *waiter = load->first; waiter != NULL;) {
        struct load_waiter *next = waiter->next;
        if (waiter->message != NULL) {
            arena_release(&waiter->arena);
        }
        mem_free(waiter);
        waiter = next;
    }
    buf_release(&load->metadata);
    mem_free(load);
}

void store_release(struct store *store)
{
    MAP_FOR (i, &store->loads) {
        for (struct load *load = store->loads.slots[i].value; load != NULL;) {
            struct load *next = load->hash_next;
            load_drop(load);
            load = next;
        }
    }
    map_release(&store->loads);
    preloads_release(&store->preloads);
    cache_release(&store->cache);
    mem_free(store->generations);
    mem_free(store->partitions);
    buf_release(&store->scratch);
}

void store_init(struct store *store, struct health *health)
{
    *store = (struct store){
        .env = health->env,
        .commit = health->commit,
        .vnodes = health->vnodes,
        .summary = health->summary,
        .quarantine = health->quarantine,
        .orphans = health->orphans,
        .health = health,
    };
    cache_init(&store->cache, store->env->config->cache_bytes / 2, store->env->options.hash_seed);
    store->generations =
        mem_alloc_zero(store->env->options.partitions_count, sizeof(store->generations[0]));
    store->partitions =
        mem_alloc_zero(store->env->options.partitions_count, sizeof(store->partitions[0]));
    buf_init(&store->scratch, SIZE_MAX);
    map_init(&store->loads);
    preloads_init(&store->preloads);
}

static uint32_t generation_of(const struct store *store, struct bytes key)
{
    uint8_t database = key_database(key);

    return store->generations[partition_of_key(store->env, key)][MIN(database, KEY_DATABASE_ALL)];
}

static bool is_void(const struct store *store, struct bytes key, uint32_t generation)
{
    return generation < store->partitions[partition_of_key(store->env, key)].generation_min;
}

/* Return the cache entry of `key`, or NULL if there is none or it has been invalidated. */
static struct cache_entry *find_entry(struct store *store, struct bytes key)
{
    struct cache_entry *entry = cache_find(&store->cache, key);

    if (entry == NULL || entry->generation == generation_of(store, key)) {
        return entry;
    }
    /* Neither an absent key nor a range tombstone can bring deleted data back. */
    bool is_valid = entry->sequence > store->commit->durable || entry->record_size == 0 ||
                    key_is_range_tombstone(key);
    return is_valid && !is_void(store, key, entry->generation) ? entry : NULL;
}

static bool lacks_payload(const struct cache_entry *entry)
{
    return object_is_metadata(cache_record(entry)) && !entry->has_payload;
}

/* Like find_entry, but return NULL for metadata without its payload. */
static struct cache_entry *find_whole_entry(struct store *store, struct bytes key)
{
    struct cache_entry *entry = find_entry(store, key);

    return entry != NULL && !lacks_payload(entry) ? entry : NULL;
}

/* Return true if a caller with this need must get the payload of `metadata`. A save ends a
 * quarantine, so it must not leave a corrupt payload in place. */
static bool needs_payload(struct store *store, struct bytes key, const struct object *metadata,
                          enum load_need need)
{
    if (need == LOAD_WHOLE || metadata->versions_count > 1 ||
        quarantine_has(store->quarantine, key)) {
        return true;
    }
    return need == LOAD_TO_CHANGE &&
           (undo_is_copying(&store->undo, partition_of_key(store->env, key)) ||
            (store->entries != NULL && store->is_value_kept(store->entries, key)));
}

void store_invalidate_cache(struct store *store, uint16_t partition, uint32_t databases)
{
    ASSERT(partition < store->env->options.partitions_count);
    for (unsigned i = 0; i <= KEY_DATABASE_ALL; i++) {
        store->generations[partition][i] += databases >> i & 1;
    }
}

void store_set_hidden(struct store *store, uint16_t partition, bool is_hidden)
{
    struct store_partition *state = &store->partitions[partition];

    state->is_hidden = is_hidden;
    if (MUTANT(drop_keeps_cache)) {
        return;
    }
    for (unsigned i = 0; i <= KEY_DATABASE_ALL; i++) {
        state->generation_min = MAX(state->generation_min, store->generations[partition][i] + 1);
    }
    for (unsigned i = 0; i <= KEY_DATABASE_ALL; i++) {
        store->generations[partition][i] = state->generation_min;
    }
}

bool store_is_hidden(const struct store *store, uint16_t partition)
{
    ASSERT(partition < store->env->options.partitions_count);
    return store->partitions[partition].is_hidden;
}

static struct load *load_find(struct store *store, struct bytes key, uint64_t hash)
{
    struct load *load = map_get(&store->loads, chain_of(hash));

    while (load != NULL &&
           (load->key_size != key.size || memcmp(load->key, key.data, key.size) != 0)) {
        load = load->hash_next;
    }
    return load;
}

static struct load *load_find_id(const struct store *store, uint64_t id)
{
    struct load *load = map_get(&store->loads, chain_of(id));

    while (load != NULL && load->id != id) {
        load = load->hash_next;
    }
    return load;
}

void store_prefetch(const struct store *store, uint64_t hash)
{
    cache_prefetch_slot(&store->cache, hash);
    map_prefetch(&store->loads, chain_of(hash));
}

void store_for_each_loading(const struct store *store,
                            void (*visit)(void *context, struct bytes key), void *context)
{
    MAP_FOR (i, &store->loads) {
        for (const struct load *load = store->loads.slots[i].value; load != NULL;
             load = load->hash_next) {
            visit(context, (struct bytes){load->key, load->key_size});
        }
    }
}

uint64_t store_large_bytes_read(const struct store *store)
{
    return store->large_bytes_read;
}

bool store_is_loading(struct store *store, struct bytes key)
{
    return load_find(store, key, hash_seeded(key, store->env->options.hash_seed)) != NULL;
}

/* Append a copy of `template`. Each waiter counts as a load, although the waiters of a key share
 * one read. Otherwise no limit would stop the requests for a key whose read hangs. */
static void load_add_waiter(struct store *store, struct load *load,
                            const struct load_waiter *template)
{
    struct load_waiter *waiter = mem_alloc(sizeof(*waiter));

    *waiter = *template;
    waiter->next = NULL;
    waiter->span = tracer_suspend(&store->env->tracer, "disk read");
    if (waiter->message != NULL) {
        /* The message is borrowed from a frame that does not outlive this step. */
        arena_init(&waiter->arena, 1024);
        waiter->message = message_copy(waiter->message, &waiter->arena);
    }
    ASSERT(*load->last == NULL);
    *load->last = waiter;
    load->last = &waiter->next;
    load->waiters_count++;
    store->loads_count++;
}

/* Return a batch after which the disk has every write of `key` that bypassed the cache. */
static uint64_t uncached_sequence(const struct store *store, struct bytes key)
{
    if (store->uncached_sequence <= store->commit->durable || MUTANT(read_overtakes_transfer)) {
        return 0;
    }
    return MIN(store->uncached_sequence, store->summary->written[key_slot(key)]);
}

static void load_read(struct store *store, const struct load *load)
{
    const struct quorum_io *io = &store->env->options.io;
    struct bytes key = {load->key, load->key_size};

    io->read(io->context, load->id, QUORUM_FAMILY_DATA,
             load->metadata.size > 0 ? key_of_payload(&store->env->step, key) : key);
}

/* The load keeps a copy of the metadata, which the cache may evict during the read. */
static void load_read_payload(struct store *store, struct load *load, struct bytes metadata,
                              uint32_t generation)
{
    buf_put_bytes(&load->metadata, metadata);
    load->generation = generation;
    load_read(store, load);
}

static void load_on_durable(void *context, const struct durable_waiter *waiter)
{
    struct store *store = context;
    const struct load *load = load_find_id(store, waiter->id);

    ASSERT(load != NULL);
    load_read(store, load);
}

/* Read the record of `key`, or only its payload if the cache has the metadata in `entry`. */
static void load_start(struct store *store, struct bytes key, const struct cache_entry *entry,
                       const struct load_waiter *waiter)
{
    struct env *env = store->env;
    uint64_t hash = hash_seeded(key, env->options.hash_seed);
    struct load *load = load_find(store, key, hash);

    if (load != NULL) {
        load_add_waiter(store, load, waiter);
        return;
    }
    load = mem_alloc(sizeof(*load) + key.size);
    do { /* The serial number can wrap around while a read hangs. */
        load->id = chain_of(hash) << 32 | ++store->load_next;
    } while (load_find_id(store, load->id) != NULL);
    load->first = NULL;
    load->last = &load->first;
    load->waiters_count = 0;
    buf_init(&load->metadata, SIZE_MAX);
    load->generation = generation_of(store, key);
    load->key_size = key.size;
    memcpy(load->key, key.data, key.size);
    load->hash_next = map_set(&store->loads, chain_of(hash), load);
    env->stats.records_read++;
    load_add_waiter(store, load, waiter);
    if (entry != NULL) { /* A payload leaves the cache only when it is durable. */
        load_read_payload(store, load, cache_record(entry), entry->generation);
        return;
    }
    uint64_t sequence = uncached_sequence(store, key);
    if (sequence <= store->commit->durable) {
        load_read(store, load);
        return;
    }
    /* A read now could miss the write, or reveal it before it is durable. */
    group_commit_wait(
        store->commit, sequence,
        (struct durable_waiter){.on_durable = load_on_durable, .context = store, .id = load->id});
}

static void load_unlink(struct store *store, struct load *load)
{
    struct load *head = map_remove(&store->loads, chain_of(load->id));

    ASSERT(head != NULL);
    ASSERT(store->loads_count >= load->waiters_count);
    if (head == load) {
        head = load->hash_next;
    } else {
        struct load *at = head;
        while (at->hash_next != load) {
            at = at->hash_next;
        }
        at->hash_next = load->hash_next;
    }
    if (head != NULL) {
        (void)map_set(&store->loads, chain_of(load->id), head);
    }
    store->loads_count -= load->waiters_count;
    ASSERT(store->loads_count >= store->loads.count);
}

/* Return the time in units of about a second. */
static uint32_t coarse_time(const struct store *store)
{
    return (uint32_t)(store->env->now.ns >> 30);
}

/* A record as it is cached: whole, or as metadata with or without its payload. */
struct record {
    struct bytes bytes, payload;
    bool has_payload;
};

/* Cache a record that has just been encoded or verified. */
static struct cache_entry *put_entry(struct store *store, struct bytes key,
                                     const struct record *record, uint64_t sequence)
{
    uint64_t durable = store->commit->durable;
    struct cache_entry *entry =
        record->has_payload ? cache_put_with_payload(&store->cache, key, record->bytes,
                                                     record->payload, sequence, durable)
                            : cache_put(&store->cache, key, record->bytes, sequence, durable);

    entry->verified = coarse_time(store);
    entry->generation = generation_of(store, key);
    return entry;
}

/* Decode a cached record, without a separate payload. It may have been in memory for months, and a
 * write would give a flipped bit a valid checksum on all replicas. So the first use in each second
 * verifies the record. */
static void decode_entry(struct store *store, struct cache_entry *entry, struct bytes key,
                         struct object *object)
{
    struct bytes record = cache_record(entry);

    ASSERT(entry->key_size == key.size);
    object_init(object);
    if (record.size > 0) {
        enum err err = entry->verified == coarse_time(store)
                           ? object_decode_verified(record, &store->env->step, object)
                           : object_decode_metadata(record, key, &store->env->step, object);
        ASSERT(err == OK); /* Otherwise the memory is faulty. */
        if (!entry->has_payload) {
            entry->verified = coarse_time(store);
        }
    }
}

static struct bytes payload_of(const struct cache_entry *entry, const struct object *metadata)
{
    return cache_payload(entry, object_separate(metadata)->payload_size);
}

/* Give the object of `entry` its payload, which is verified as in decode_entry. */
static void attach_payload(struct store *store, struct cache_entry *entry, struct object *object)
{
    if (entry->verified != coarse_time(store)) {
        ASSERT(object_matches_payload(object, payload_of(entry, object)));
        entry->verified = coarse_time(store);
    }
    object_attach_payload(object, payload_of(entry, object));
}

/* Decode `entry`, which may be NULL, like store_peek_for. */
static inline bool use_entry(struct store *store, struct cache_entry *entry, struct bytes key,
                             enum load_need need, struct object *object, uint64_t *sequence)
{
    if (entry == NULL) {
        return false;
    }
    decode_entry(store, entry, key, object);
    if (object_lacks_payload(object)) {
        bool is_needed = needs_payload(store, key, object, need);
        /* A read of the payload ends by caching its copy of the metadata, which must therefore not
         * change meanwhile. */
        if (!entry->has_payload &&
            (is_needed || (store_is_loading(store, key) && !MUTANT(change_overtakes_payload)))) {
            return false;
        }
        if (is_needed) {
            attach_payload(store, entry, object);
        }
    }
    range_tombstone_apply(store->vnodes, key, object, true);
    *sequence = MAX(entry->sequence, range_tombstone_sequence(store->vnodes, key));
    ASSERT(*sequence <= store->commit->sequence);
    return true;
}

bool store_peek_for(struct store *store, struct bytes key, enum load_need need,
                    struct object *object, uint64_t *sequence)
{
    return use_entry(store, find_entry(store, key), key, need, object, sequence);
}

bool store_peek(struct store *store, struct bytes key, struct object *object, uint64_t *sequence)
{
    return store_peek_for(store, key, LOAD_WHOLE, object, sequence);
}

uint64_t store_read_sequence(struct store *store, struct bytes key, uint64_t sequence)
{
    const struct cache_entry *entry =
        sequence > store->commit->durable ? find_entry(store, key) : NULL;

    return entry != NULL && entry->is_decided ? range_tombstone_sequence(store->vnodes, key)
                                              : sequence;
}

bool store_is_stale(struct store *store, struct bytes key)
{
    struct cache_entry *entry = find_entry(store, key);
    struct object stored;

    if (store->vnodes->range_tombstones_count == 0 || entry == NULL) {
        return false;
    }
    decode_entry(store, entry, key, &stored);
    struct object visible = object_clone(&stored, &store->env->step);
    range_tombstone_apply(store->vnodes, key, &visible, false);
    return !object_same(&stored, &visible);
}

enum load_result store_load(struct store *store, struct bytes key, struct load_waiter waiter,
                            struct object *object, uint64_t *sequence)
{
    struct cache_entry *entry = find_entry(store, key);

    ASSERT(waiter.on_load != NULL);
    if (use_entry(store, entry, key, waiter.need, object, sequence)) {
        return LOAD_READY;
    }
    load_start(store, key, entry, &waiter);
    return LOAD_WAITING;
}

bool store_start_load(struct store *store, struct bytes key, const struct load_waiter *waiter)
{
    struct cache_entry *entry = find_entry(store, key);
    struct object object;
    uint64_t sequence;

    if (entry != NULL &&
        (!lacks_payload(entry) || use_entry(store, entry, key, waiter->need, &object, &sequence))) {
        return false;
    }
    load_start(store, key, entry, waiter);
    return true;
}

/* Return the approximate size of a key and its record on disk, without a separate payload. */
static uint64_t stored_size(struct bytes key, const struct object *object)
{
    enum { VERSION_SIZE = 40 };
    uint64_t size = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        size += key.size + VERSION_SIZE +
                (version_is_separate(version) ? 0 : version_payload_size(version));
    }
    return size;
}

/* Update the shrinkage of the range of a key on disk. Growth cancels it, because a range that is
 * written as much as it is deleted from is compacted anyway. */
static void count_shrinkage(struct store *store, struct bytes key, uint64_t size_before,
                            uint64_t size_after)
{
    uint64_t *bytes =
        &store->shrinkage[be16_at(key.data) / (2 * SLOTS_COUNT / QUORUM_RANGES_COUNT)];

    *bytes += size_before;
    *bytes -= MIN(size_after, *bytes);
}

/* Prepare a save while range tombstones exist, and return the stored object. The summary describes
 * the stored form of a record, which has no implied tombstones. */
static struct object unhide(struct store *store, struct bytes key, struct object *object,
                            const struct object *before)
{
    struct object stored = store_stored_object(store, key, before);
    struct object visible = object_clone(&stored, &store->env->step);

    range_tombstone_apply(store->vnodes, key, &visible, false);
    summary_unhide(store->summary, key, &stored, &visible);
    range_tombstone_apply(store->vnodes, key, object, false);
    return stored;
}

/* Return true if `is` has taken the payload of `was`, which can stay on the disk. A payload from a
 * client or a peer has no hash yet. A version that is saved again with its payload is rewritten,
 * because that is how a rebuild repairs the disk from the cache. */
static bool keeps_payload(struct store *store, struct bytes key, const struct version *was,
                          const struct version *is)
{
    bool is_shared = was != NULL && is->payload_hash != 0 && is->payload_hash == was->payload_hash;

    ASSERT(is_shared || !is->payload_absent);
    return is->payload_absent ||
           (is_shared && !dot_equal(is->dot, was->dot) && !quarantine_has(store->quarantine, key));
}

/* Write, keep or delete the separate payload of a record that changes from `stored` to `object`.
 * Set the payload that `record` has in the cache. */
static void write_payload(struct store *store, struct bytes key, const struct object *stored,
                          struct object *object, struct record *record)
{
    const struct version *was = object_separate(stored);
    struct version *is = object_separate(object);

    if (was == NULL && is == NULL) {
        return;
    }
    if (was != NULL && store->entries != NULL) {
        store->on_value_change(store->entries, key, stored, object);
    }
    if (is != NULL && keeps_payload(store, key, was, is)) {
        const struct cache_entry *entry = find_entry(store, key);
        record->has_payload = entry != NULL && entry->has_payload;
        if (record->has_payload) {
            record->payload = payload_of(entry, stored);
        }
        return;
    }
    struct bytes payload_key = key_of_payload(&store->env->step, key);
    if (is != NULL) {
        is->payload_hash = version_payload_hash(is);
        *record = (struct record){.payload = is->payload, .has_payload = true};
    }
    if (is != NULL || !MUTANT(payload_not_deleted)) {
        group_commit_put(store->commit, QUORUM_FAMILY_DATA, payload_key,
                         is != NULL ? &is->payload : NULL);
    }
    count_shrinkage(store, payload_key, was != NULL ? version_payload_size(was) : 0,
                    record->payload.size);
}

/* Update the vnode and the meta family after the key of a range tombstone has changed to `object`.
 * `record` is its encoding, or empty if it was deleted. Return true if a range tombstone is new. */
static bool save_range_tombstone(struct store *store, struct bytes key, const struct object *object,
                                 struct bytes record)
{
    uint16_t index = partition_of_key(store->env, key);
    uint8_t name[4] = {'f', 0, 0, key_database(key)};

    ASSERT(key_is_range_tombstone(key));
    ASSERT(object_is_empty(object) == (record.size == 0));
    be16_set(name + 1, index);
    group_commit_put(store->commit, QUORUM_FAMILY_META, (struct bytes){name, sizeof(name)},
                     record.size > 0 ? &record : NULL);
    return range_tombstones_replace(store->vnodes, key, object, store->commit->sequence);
}

/* Do all of store_save except for the cache. Return the record, which is valid until the next
 * call. */
static struct record write_record(struct store *store, struct bytes key, struct object *object,
                                  const struct object *before)
{
    struct record record = {0};

    ASSERT(key_has_slot(key));
    ASSERT(object != before || object_is_empty(object));
    ASSERT(!vnode_is_filling(store->vnodes, partition_of_key(store->env, key)));
    const struct object stored =
        store->vnodes->range_tombstones_count > 0 && !key_is_range_tombstone(key)
            ? unhide(store, key, object, before)
            : *before;
    write_payload(store, key, &stored, object, &record);
    undo_on_change(&store->undo, key, &stored, object);
    summary_on_change(store->summary, key, &stored, object);
    count_shrinkage(store, key, stored_size(key, &stored), stored_size(key, object));
    vnodes_notify_change(store->vnodes, key, before, object);
    summary_note_written(store->summary, key);
    quarantine_on_saved(store->quarantine, key);
    orphan_set_note(store->orphans, key, object, NULL);
    buf_clear_shrink(&store->scratch, 1024 * 1024);
    if (!object_is_empty(object)) {
        (object_separate(object) != NULL ? object_encode_metadata : object_encode)(object, key,
                                                                                   &store->scratch);
        record.bytes = buf_bytes(&store->scratch);
    }
    /* This precedes cache_put, which may free the payloads. */
    if (key_is_range_tombstone(key)) {
        uint16_t partition = partition_of_key(store->env, key);
        if (save_range_tombstone(store, key, object, record.bytes)) {
            summary_on_range_tombstone(store->summary, partition, key_database(key));
        }
        summary_set_all_flushed(store->summary, partition, key_database(key),
                                range_tombstone_deletes_all(store->vnodes, key));
    }
    group_commit_put(store->commit, QUORUM_FAMILY_DATA, key,
                     record.bytes.size > 0 ? &record.bytes : NULL);
    return record;
}

void store_save(struct store *store, struct bytes key, struct object *object,
                const struct object *before)
{
    const struct record record = write_record(store, key, object, before);

    (void)put_entry(store, key, &record, store->commit->sequence);
}

void store_save_committed(struct store *store, struct bytes key, struct object *object,
                          const struct object *before)
{
    const struct cache_entry *entry = find_entry(store, key);
    bool is_decided = entry != NULL && (entry->sequence <= store->commit->durable ||
                                        entry->is_decided || MUTANT(unsynced_copy_read));
    const struct record record = write_record(store, key, object, before);

    put_entry(store, key, &record, store->commit->sequence)->is_decided = is_decided;
}

/* Return true if a range tombstone applies to `key`. A save then needs the stored form of the
 * record, which only the cache has. */
static bool is_flushed(const struct store *store, struct bytes key)
{
    uint64_t arrived;

    return store->vnodes->range_tombstones_count > 0 &&
           range_tombstone_covers(store->vnodes, key, &arrived);
}

bool store_may_bypass_cache(struct store *store, struct bytes key)
{
    return !is_flushed(store, key) && !key_is_range_tombstone(key) &&
           (store->loads_count == 0 || !store_is_loading(store, key) ||
            MUTANT(transfer_overtakes_read)) &&
           find_entry(store, key) == NULL;
}

void store_save_uncached(struct store *store, struct bytes key, struct object *object,
                         const struct object *before)
{
    ASSERT(!is_flushed(store, key));
    ASSERT(!key_is_range_tombstone(key));
    store->uncached_sequence = store->commit->sequence;
    (void)write_record(store, key, object, before);
}

void store_on_loaded(struct store *store, struct bytes key, const struct object *object)
{
    const struct object none = {0};

    undo_on_change(&store->undo, key, &none, object);
    sweep_schedule_on_change(store->summary->schedule, key, &none, object);
    vnodes_notify_change(store->vnodes, key, &none, object);
}

void store_on_filled(struct store *store, struct bytes key, struct bytes record)
{
    const struct vnode *vnode = &store->vnodes->partitions[partition_of_key(store->env, key)];
    struct object object;
    enum err err = object_decode_verified(record, &store->env->step, &object);

    ASSERT(err == OK);
    store_on_loaded(store, key, &object);
    orphan_set_note(store->orphans, key, &object, &vnode->vector);
    if (key_is_range_tombstone(key) && !object_is_empty(&object)) {
        (void)save_range_tombstone(store, key, &object, record);
    }
}

/* Cache the record that a load has read, or go on to read its payload. */
static enum err load_on_record(struct store *store, struct load *load, struct bytes record)
{
    struct bytes key = {load->key, load->key_size};
    struct object object;
    enum err err = object_decode_metadata(record, key, &store->env->step, &object);

    if (err != OK) {
        return err;
    }
    for (const struct load_waiter *waiter = load->first;
         waiter != NULL && object_is_metadata(record); waiter = waiter->next) {
        if (needs_payload(store, key, &object, waiter->need)) {
            load_read_payload(store, load, record, generation_of(store, key));
            return OK;
        }
    }
    (void)put_entry(store, key, &(struct record){.bytes = record}, 0);
    return OK;
}

/* Cache the payload that a load has read, with its metadata. */
static enum err load_on_payload(struct store *store, const struct load *load, struct bytes payload)
{
    const struct record record = {buf_bytes(&load->metadata), payload, true /* has_payload */};
    struct bytes key = {load->key, load->key_size};
    struct object object;

    if (object_decode_metadata(record.bytes, key, &store->env->step, &object) != OK ||
        !object_matches_payload(&object, payload)) {
        return ERR_CORRUPT;
    }
    const struct cache_entry *before = find_entry(store, key);
    bool is_decided = before != NULL && before->is_decided;
    struct cache_entry *entry = put_entry(store, key, &record, 0);
    entry->is_decided = is_decided;
    entry->generation = load->generation;
    return OK;
}

void store_on_read(struct store *store, uint64_t id, enum err err, struct bytes record)
{
    struct env *env = store->env;
    struct load *load = load_find_id(store, id);

    if (load == NULL) {
        return;
    }
    struct bytes key = {load->key, load->key_size};
    if (record.size >= STORE_LARGE_SIZE) {
        store->large_bytes_read += record.size;
    }
    if (store_is_hidden(store, partition_of_key(env, key))) {
        buf_clear(&load->metadata);
        err = ERR_NOT_FOUND;
    } else if (is_void(store, key, load->generation)) {
        buf_clear(&load->metadata);
        load->generation = generation_of(store, key);
        load_read(store, load);
        return;
    }
    if (load->metadata.size > 0) {
        if (err == OK) {
            err = load_on_payload(store, load, record);
        } else if (err == ERR_NOT_FOUND) {
            err = ERR_CORRUPT;
        }
    } else if (err == ERR_NOT_FOUND || (err != OK && MUTANT(not_found_on_error))) {
        (void)put_entry(store, key, &(struct record){0}, 0);
        err = OK;
    } else if (err == OK) {
        err = load_on_record(store, load, record);
        if (load->metadata.size > 0) {
            return;
        }
    }
    load_unlink(store, load);
    if (err != OK) {
        env->stats.corrupt_records++;
        env_log(env, LOG_ERROR, "a record of slot %u cannot be read: %s", key_slot(key),
                err_text(err));
        vnodes_notify_suspect(store->vnodes, partition_of_key(env, key));
    }
    for (struct load_waiter *waiter = load->first; waiter != NULL;) {
        struct load_waiter *next = waiter->next;
        uint64_t outer = tracer_resume(&env->tracer, waiter->span);
        waiter->on_load(waiter->context, waiter, key, err);
        tracer_leave(&env->tracer, outer);
        if (waiter->message != NULL) {
            arena_release(&waiter->arena);
        }
        mem_free(waiter);
        waiter = next;
    }
    buf_release(&load->metadata);
    mem_free(load);
}

struct object store_stored_object(struct store *store, struct bytes key,
                                  const struct object *fallback)
{
    struct cache_entry *entry = find_entry(store, key);
    struct object stored = *fallback;

    if (entry != NULL) {
        decode_entry(store, entry, key, &stored);
    }
    if (entry != NULL && entry->has_payload) { /* A caller that uses it has loaded it before. */
        object_attach_payload(&stored, payload_of(entry, &stored));
    }
    return stored;
}

void store_cache_scanned(struct store *store, struct bytes key, struct bytes record)
{
    struct record parts = {.bytes = record, .has_payload = object_is_metadata(record)};

    parts.payload = object_split(&parts.bytes);
    (void)put_entry(store, key, &parts, uncached_sequence(store, key));
}

/* Discarding quarantined records, so that their keys can be written again. */

bool store_is_unreadable(struct store *store, struct bytes key)
{
    return store->quarantine->records.count > 0 && quarantine_has(store->quarantine, key) &&
           find_whole_entry(store, key) == NULL;
}

bool store_is_unrecoverable(struct store *store, struct bytes key)
{
    return store_is_unreadable(store, key) &&
           !placement_has_other_copy(store->env, partition_of_key(store->env, key));
}

static void delete_record(struct store *store, struct bytes key)
{
    group_commit_put(store->commit, QUORUM_FAMILY_DATA, key_of_payload(&store->env->step, key),
                     NULL);
    group_commit_put(store->commit, QUORUM_FAMILY_DATA, key, NULL);
}

/* Rewrite the record from the cache, whose copy is still valid, or else delete it. */
static void rewrite_or_delete(struct store *store, struct bytes key)
{
    struct env *env = store->env;
    struct cache_entry *entry = find_whole_entry(store, key);
    struct record record = {0};

    ASSERT(key_has_slot(key));
    if (entry != NULL) {
        record.bytes = arena_copy_bytes(&env->step, cache_record(entry));
        struct object cached;
        decode_entry(store, entry, key, &cached);
        if (entry->has_payload) {
            attach_payload(store, entry, &cached);
            record.payload = payload_of(entry, &cached);
            record.has_payload = true;
            group_commit_put(store->commit, QUORUM_FAMILY_DATA, key_of_payload(&env->step, key),
                             &record.payload);
        }
        vnodes_notify_discard(store->vnodes, key, &cached);
    } else {
        vnodes_notify_discard(store->vnodes, key, NULL);
        undo_on_lost(&store->undo, key);
        summary_on_lost(store->summary, key);
        /* The scrub recomputes the checksum. */
        vnodes_notify_suspect(store->vnodes, partition_of_key(env, key));
    }
    (void)put_entry(store, key, &record, store->commit->sequence);
    if (record.bytes.size > 0) {
        group_commit_put(store->commit, QUORUM_FAMILY_DATA, key, &record.bytes);
    } else {
        delete_record(store, key);
    }
    summary_note_written(store->summary, key);
}

void store_discard(struct store *store, struct bytes key)
{
    rewrite_or_delete(store, key);
    quarantine_remove(store->quarantine, key);
}

size_t store_discard_partition(struct store *store, uint16_t partition)
{
    size_t count, discarded = 0;
    const struct bytes *keys = quarantine_keys(store->quarantine, partition, &count);

    ASSERT(partition < store->env->options.partitions_count);
    for (size_t i = 0; i < count; i++) {
        if (!store_is_loading(store, keys[i])) {
            store_discard(store, keys[i]);
            discarded++;
        }
    }
    return discarded;
}

/* Range tombstones. */

bool store_has_nothing_to_flush(const struct store *store, struct bytes key)
{
    uint16_t partition = partition_of_key(store->env, key);

    ASSERT(key_is_range_tombstone(key));
    return summary_is_empty(store->summary, partition, key_database(key)) &&
           !undo_has_foreign_pages(&store->undo, partition, key_database(key));
}

void store_drop_range_tombstones(struct store *store, uint16_t index)
{
    const struct vnode *partition = &store->vnodes->partitions[index];
    uint16_t slot = (uint16_t)slot_partition_first(index, store->env->options.partitions_count);
    struct object none;

    ASSERT(index < store->env->options.partitions_count);
    object_init(&none);
    undo_on_swept(&store->undo, index);
    while (partition->range_tombstones_held > 0) {
        uint8_t database = partition->range_tombstones[0].database;
        store_save(store, key_encode_range_tombstone(&store->env->step, database, slot), &none,
                   &none);
    }
}

bool store_restore_range_tombstone(struct store *store, struct bytes key)
{
    struct env *env = store->env;

    if (!key_is_range_tombstone(key)) {
        return false;
    }
    const struct vnode *partition = &store->vnodes->partitions[partition_of_key(env, key)];
    struct object object = {
        .versions = ARENA_ARRAY(&env->step, struct version, partition->range_tombstones_held)};

    for (uint32_t i = 0; i < partition->range_tombstones_held; i++) {
        const struct range_tombstone *range = &partition->range_tombstones[i];
        if (range->database == key_database(key)) {
            object.versions[object.versions_count++] = range_tombstone_version(range, &env->step);
        }
    }
    if (object.versions_count == 0) {
        return false;
    }
    if (summary_slot_has_residual(store->summary, key_slot(key))) {
        /* Memory has no residual dots, so the scrub must recompute the checksum. */
        summary_on_lost(store->summary, key);
        vnodes_notify_suspect(store->vnodes, partition_of_key(env, key));
    }
    const struct object before = object;
    store_save(store, key, &object, &before);
    return true;
}

enum err store_recover_range_tombstone(struct store *store, uint16_t partition, uint8_t database,
                                       struct bytes record)
{
    struct env *env = store->env;
    struct object object;

    if (partition >= env->options.partitions_count || database > KEY_DATABASE_ALL) {
        return ERR_MALFORMED;
    }
    uint32_t slot = slot_partition_first(partition, env->options.partitions_count);
    struct bytes key = key_encode_range_tombstone(&env->step, database, (uint16_t)slot);
    enum err err = object_decode_metadata(record, key, &env->step, &object);
    if (err == OK && range_tombstones_replace(store->vnodes, key, &object, 0)) {
        summary_on_range_tombstone(store->summary, partition, database);
        vnode_note_tombstone(&store->vnodes->partitions[partition], key, &object, true);
    }
    return err;
}
