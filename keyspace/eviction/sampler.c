/* keyspace/eviction/sampler.c - reads a sample of the local keys of some databases, for eviction.
 */
#include "keyspace/eviction/sampler.h"

#include "keyspace/eviction/marker.h"
#include "keyspace/eviction/size_limit.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/record/counter.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/range_tombstone.h"

enum {
    /* The scans of a sample share the disk with the clients, so only this many are in flight. */
    SCANS_MAX = 16,
    /* Neighbouring keys can be alike, so a sample comes from at least so many places, and takes at
     * most so many keys from each, unless it is large enough to come from SCANS_MAX places anyway.
     */
    PLACES_MIN = 4,
    NEIGHBOURS_MAX = 16,
    /* A scan is short beside the keys of other databases, and grows among tombstones. */
    SCAN_ENTRIES_MIN = 2,
    SCAN_ENTRIES_MAX = 128,
    SCAN_BYTES_MAX = 256 * 1024, /* A scan returns the values too, which may be large. */
    /* With more keys than this for each one with a TTL, a scan of the records is mostly wasted. */
    RARE = 16,
    /* The index of live keys costs each new key a write. It starts only when a scan has met this
     * many tombstones, and this many for each key. */
    TOMBSTONES_MIN = 32,
    TOMBSTONES_PER_KEY = 7,
    /* The keys that may be evicted can be rare, so the work of a sample is limited. Its unit is one
     * small record. A seek counts as several, and a large record as one more for each WORK_BYTES.
     */
    WORK_PER_KEY = 64,
    WORK_MIN = 1024,
    WORK_OF_SEEK = 4,
    WORK_BYTES = 4096,
};

/* How much of a cursor's keys the index of live keys has. Each end of a turn through the records
 * leads to the next stage, except from the first. */
enum indexed { INDEXED_NONE, INDEXED_PART_TURN, INDEXED_WHOLE_TURN, INDEXED_ALL };

struct sample_cursor {
    /* As key_position. One outside the partition stands for its beginning. */
    uint64_t position;
    uint64_t live_position; /* In the index of live keys. */
    uint8_t indexed;        /* enum indexed. */
    bool reads_live;        /* The next scan is one of that index. */
    bool is_busy;
};

struct sample_source {
    uint32_t cursor;     /* partition * QUORUM_DATABASES + database. */
    uint64_t weight_end; /* The keys of this source and of all before it. */
};

static void advance(struct sampler *sampler);

static bool has_database(const struct sample_request *request, unsigned database)
{
    return database < QUORUM_DATABASES && (request->databases >> database & 1) != 0;
}

static void offer(struct sampler *sampler, struct bytes key, const struct object *object)
{
    struct env *env = sampler->env;
    const struct version *shown = object_shown(object, env->now.wall_ms, &env->step);

    if (shown == NULL) {
        return;
    }
    bool has_ttl = object_expiry(object, shown) != 0;
    if (!has_ttl && marker_matches(key, shown)) {
        dataset_note_marker(sampler->dataset, key);
    } else if (has_ttl || !sampler->is_volatile) {
        sampler->found_count++;
        sampler->events.on_key(sampler->events.context, key, object);
    }
}

static void end_read(struct sampler *sampler)
{
    ASSERT(sampler->reads_count > 0);
    sampler->reads_count--;
    advance(sampler);
}

/* -- Keys that an index names. */

static void offer_cached(struct sampler *sampler, struct bytes key)
{
    struct object object;
    uint64_t sequence;

    if (!store_peek_for(&sampler->layer->store, key, LOAD_METADATA, &object, &sequence)) {
        return;
    }
    if (!sampler->uses_expiries && object_is_deleted(&object)) {
        live_index_remove(&sampler->live, key);
    }
    offer(sampler, key, &object);
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    (void)waiter, (void)err; /* A record that cannot be read is not in the cache. */
    offer_cached(context, key);
    end_read(context);
}

static void read_key(struct sampler *sampler, struct bytes key)
{
    const struct load_waiter waiter = {
        .on_load = on_load, .context = sampler, .need = LOAD_METADATA};

    sampler->work += WORK_OF_SEEK;
    sampler->env->stats.eviction_records_read++;
    if (store_start_load(&sampler->layer->store, key, &waiter)) {
        sampler->reads_count++;
    } else {
        offer_cached(sampler, key);
    }
}

/* -- Scans at a cursor. */

static uint32_t neighbours_of(const struct sampler *sampler)
{
    uint32_t count = sampler->request.count;

    if (count / SCANS_MAX > NEIGHBOURS_MAX) {
        return MIN(count / SCANS_MAX, (uint32_t)SCAN_ENTRIES_MAX);
    }
    return MIN(MAX(count / PLACES_MIN, 1U), (uint32_t)NEIGHBOURS_MAX);
}

/* Handle one record of a scan for `database`, and move the cursor past it. Return true if the
 * record is that of a deleted key. */
static bool read_record(struct sampler *sampler, struct sample_cursor *cursor, uint8_t database,
                        const struct quorum_scanned *entry)
{
    struct key_parts parts;
    struct object object;

    if (key_database(entry->key) != database) {
        cursor->position = (uint64_t)(key_slot(entry->key) + (key_database(entry->key) > database))
                           << 32;
        return false;
    }
    cursor->position = key_position(entry->key) + 1;
    if (key_decode(entry->key, &parts) != OK || parts.tag != KEY_TAG_STRING ||
        object_decode_metadata(entry->value, entry->key, &sampler->env->step, &object) != OK) {
        return false;
    }
    range_tombstone_apply(&sampler->layer->vnodes, entry->key, &object, true /* implied */);
    if (object_is_deleted(&object)) {
        return true;
    }
    if (cursor->indexed != INDEXED_NONE) {
        live_index_add(&sampler->live, entry->key);
    }
    offer(sampler, entry->key, &object);
    return false;
}

/* Return true if the position is in the partition of the cursor with this index. */
static bool is_inside(const struct sampler *sampler, uint64_t index, uint64_t position)
{
    uint32_t first, end;

    partition_slots(sampler->env, (uint16_t)(index / QUORUM_DATABASES), &first, &end);
    return position >> 32 >= first && position >> 32 < end;
}

/* Advance the stage of a cursor whose scan has used `used_count` records. */
static void update_indexed(struct sampler *sampler, uint64_t index, uint32_t used_count,
                           uint32_t tombstones_count)
{
    struct sample_cursor *cursor = &sampler->cursors[index];

    if (cursor->indexed != INDEXED_NONE) {
        if (!is_inside(sampler, index, cursor->position)) {
            cursor->indexed++;
        }
    } else if (tombstones_count >= TOMBSTONES_MIN &&
               tombstones_count >= TOMBSTONES_PER_KEY * (used_count - tombstones_count) &&
               live_index_start(&sampler->live, (uint16_t)(index / QUORUM_DATABASES),
                                index % QUORUM_DATABASES)) {
        cursor->indexed = INDEXED_PART_TURN;
    }
}

static void on_records(void *context, uint64_t id, enum err err,
                       const struct quorum_scanned *entries, size_t count, bool more)
{
    struct sampler *sampler = context;
    struct sample_cursor *cursor = &sampler->cursors[id];
    uint8_t database = id % QUORUM_DATABASES;
    uint32_t enough_count = sampler->found_count + neighbours_of(sampler);
    uint32_t used = 0, tombstones_count = 0;
    uint32_t *scan_max = &sampler->scan_max[database];
    bool has_own = false;

    cursor->is_busy = false;
    if (range_scan_omit_malformed(sampler->env, err, &entries, &count, more) != OK) {
        cursor->position += 1ULL << 32; /* Skip the unreadable slot, which the scrub repairs. */
        end_read(sampler);
        return;
    }
    sampler->env->stats.eviction_records_read += count;
    for (size_t i = 0; i < count; i++) {
        sampler->work += 1 + entries[i].value.size / WORK_BYTES;
        if (sampler->found_count < enough_count) {
            has_own |= key_database(entries[i].key) == database;
            tombstones_count += read_record(sampler, cursor, database, &entries[i]);
            used++;
        }
    }
    if (!more && used == count) {
        cursor->position = UINT64_MAX;
    }
    update_indexed(sampler, id, used, tombstones_count);
    cursor->reads_live = cursor->indexed == INDEXED_ALL ||
                         (cursor->indexed != INDEXED_NONE && sampler->found_count < enough_count);
    /* If a scan found too few keys among its database's records, tombstones were in the way, and
     * the next is longer. If it met only other databases, a longer one would read more of those. */
    if (sampler->found_count == enough_count) {
        *scan_max = used;
    } else if (more) {
        *scan_max = has_own ? MIN(2 * MAX(*scan_max, 1U), (uint32_t)SCAN_ENTRIES_MAX) : 0;
    }
    end_read(sampler);
}

static void on_live_entries(void *context, uint64_t id, enum err err,
                            const struct quorum_scanned *entries, size_t count, bool more)
{
    struct sampler *sampler = context;
    struct sample_cursor *cursor = &sampler->cursors[id];
    struct due_entry entry;

    if (err != OK) {
        count = 0;
    }
    sampler->work += count;
    sampler->env->stats.eviction_records_read += count;
    cursor->is_busy = false;
    cursor->live_position = UINT64_MAX;
    if (err != OK) { /* The index cannot be read, so the cursor returns to the records. */
        cursor->indexed = INDEXED_NONE;
    }
    cursor->reads_live = cursor->indexed == INDEXED_ALL;
    for (size_t i = 0; i < count; i++) {
        if (due_index_decode(entries[i].key, &entry) &&
            key_database(entry.key) == id % QUORUM_DATABASES) {
            cursor->live_position = more ? key_position(entry.key) + 1 : UINT64_MAX;
            read_key(sampler, entry.key);
        }
    }
    end_read(sampler);
}

static uint32_t pick_cursor(struct sampler *sampler)
{
    const struct sample_source *sources = (const void *)sampler->sources.data;
    size_t low = 0, high = sampler->sources.size / sizeof(*sources) - 1;
    uint64_t weight = prng_below(&sampler->env->prng, sources[high].weight_end);

    while (low < high) {
        size_t middle = (low + high) / 2;
        if (sources[middle].weight_end > weight) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return sources[low].cursor;
}

/* Start a scan at a random cursor. Return false if that one is in use. */
static bool scan_cursor(struct sampler *sampler)
{
    struct env *env = sampler->env;
    uint32_t index = pick_cursor(sampler), first, end;
    struct sample_cursor *cursor = &sampler->cursors[index];
    uint8_t database = index % QUORUM_DATABASES, from[KEY_PREFIX_SIZE] = {[2] = database};

    if (cursor->is_busy) {
        return false;
    }
    partition_slots(env, (uint16_t)(index / QUORUM_DATABASES), &first, &end);
    uint64_t *position = cursor->reads_live ? &cursor->live_position : &cursor->position;
    if (!is_inside(sampler, index, *position)) {
        *position = (uint64_t)first << 32;
    }
    be16_set(from, (uint16_t)(*position >> 32));
    be32_set(from + 3, (uint32_t)*position);
    cursor->is_busy = true;
    sampler->reads_count++;
    sampler->work += WORK_OF_SEEK;
    struct scan_range range = {
        {from, sizeof(from)}, key_at_slot(&env->step, end), neighbours_of(sampler), SCAN_BYTES_MAX};
    if (cursor->reads_live) {
        live_index_scan(&sampler->live, database,
                        (struct scan_waiter){on_live_entries, sampler, index}, range);
    } else {
        range.entries_max = MAX(sampler->scan_max[database], (uint32_t)SCAN_ENTRIES_MIN);
        range_scan_keys(env, (struct scan_waiter){on_records, sampler, index}, range);
    }
    return true;
}

/* -- Scans of the expiry times. */

static void read_due_entry(struct sampler *sampler, struct bytes stored)
{
    struct due_entry entry;

    if (due_index_decode(stored, &entry) &&
        has_database(&sampler->request, key_database(entry.key)) &&
        sampler->request.partitions[partition_of_key(sampler->env, entry.key)]) {
        read_key(sampler, entry.key);
    }
}

static void on_due_entries(void *context, uint64_t id, enum err err,
                           const struct quorum_scanned *entries, size_t count, bool more)
{
    struct sampler *sampler = context;
    struct buf *cursor = &sampler->due_cursors[sampler->database];
    size_t used = 0;

    (void)id;
    if (err != OK) {
        count = 0;
    }
    sampler->work += count;
    sampler->env->stats.eviction_records_read += count;
    /* Each read in flight may yield a key. reads_count also includes this scan, hence the <=. */
    while (used < count && sampler->found_count + sampler->reads_count <= sampler->request.count) {
        read_due_entry(sampler, entries[used++].key);
    }
    buf_clear(cursor);
    if (used > 0 && (more || used < count)) { /* A zero byte gives the next possible key. */
        buf_put_bytes(cursor, entries[used - 1].key);
        buf_put_u8(cursor, 0);
    } else {
        sampler->turns_left--;
    }
    end_read(sampler);
}

static void scan_expiries(struct sampler *sampler)
{
    struct env *env = sampler->env;
    struct due_index *index = &sampler->layer->due;
    struct bytes from = buf_bytes(&sampler->due_cursors[sampler->database]);
    int64_t first_ms = MIN(due_index_cursor(index, DUE_EXPIRY), DUE_TIME_MAX);
    const struct bytes to = arena_copy_bytes(
        &env->step, due_index_encode(index, (struct due_entry){.queue = DUE_EXPIRY + 1}));

    if (from.size == 0) {
        from = due_index_encode(index, (struct due_entry){.queue = DUE_EXPIRY, .time = first_ms});
    }
    sampler->reads_count++;
    sampler->work += WORK_OF_SEEK;
    range_scan_family(env, QUORUM_FAMILY_DUE, (struct scan_waiter){on_due_entries, sampler, 0},
                      (struct scan_range){from, to, SCAN_ENTRIES_MAX, SCAN_BYTES_MAX});
}

/* -- A sample. */

static bool wants_more(const struct sampler *sampler)
{
    uint64_t work_max = MAX((uint64_t)sampler->request.count * WORK_PER_KEY, (uint64_t)WORK_MIN);

    return sampler->found_count + sampler->reads_count * neighbours_of(sampler) <
               sampler->request.count &&
           sampler->work < work_max && sampler->turns_left > 0;
}

static void advance(struct sampler *sampler)
{
    if (!sampler->uses_expiries) {
        while (sampler->reads_count < SCANS_MAX && wants_more(sampler) && scan_cursor(sampler)) {
        }
    } else if (sampler->reads_count == 0 && wants_more(sampler)) {
        scan_expiries(sampler);
    }
    if (sampler->reads_count > 0) {
        return;
    }
    /* Under volatile-ttl, the keys that expire first are evicted, so each sample starts over. */
    if (sampler->found_count > 0 &&
        options_policy(sampler->env->config, sampler->database) == POLICY_VOLATILE_TTL) {
        buf_clear(&sampler->due_cursors[sampler->database]);
    }
    sampler->events.on_end(sampler->events.context);
}

/* Return the keys that a request could find, and append their sources unless `sources` is NULL. */
static uint64_t list_sources(const struct sampler *sampler, const struct sample_request *request,
                             struct buf *sources)
{
    const struct dataset_row *rows = sampler->dataset->rows;
    uint64_t total = 0;

    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        if (!has_database(request, d)) {
            continue;
        }
        for (uint32_t p = 0; p < sampler->env->options.partitions_count; p++) {
            uint64_t count = request->partitions[p]
                                 ? size_limit_evictable(sampler->env, d, &rows[p].databases[d])
                                 : 0;
            total += count;
            if (count > 0 && sources != NULL) {
                const struct sample_source source = {p * QUORUM_DATABASES + d, total};
                buf_put(sources, &source, sizeof(source));
            }
        }
    }
    return total;
}

uint64_t sampler_count(const struct sampler *sampler, const struct sample_request *request)
{
    return list_sources(sampler, request, NULL);
}

/* Return true if the `wanted_count` keys with a TTL are cheaper to find in the due index. */
static bool prefers_expiries(const struct sampler *sampler, uint64_t wanted_count)
{
    const struct dataset_row *rows = sampler->dataset->rows;
    uint64_t records_count = 0, entries_count = 0;

    for (uint32_t p = 0; p < sampler->env->options.partitions_count; p++) {
        if (!rows[p].is_local) {
            continue;
        }
        for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
            bool is_read = sampler->request.partitions[p] && has_database(&sampler->request, d) &&
                           rows[p].databases[d].expires > 0;
            records_count += is_read ? rows[p].databases[d].keys : 0;
            entries_count += rows[p].databases[d].expires;
        }
    }
    return records_count > RARE * wanted_count && entries_count < records_count;
}

/* Allocate the cursors, or return them to the records if the index of live keys has stopped. */
static void prepare_cursors(struct sampler *sampler)
{
    size_t count = (size_t)sampler->env->options.partitions_count * QUORUM_DATABASES;

    if (sampler->cursors == NULL) {
        sampler->cursors = mem_alloc_zero(count, sizeof(struct sample_cursor));
    }
    if (sampler->live_stops_count != live_index_stops_count(&sampler->live)) {
        sampler->live_stops_count = live_index_stops_count(&sampler->live);
        for (size_t i = 0; i < count; i++) {
            sampler->cursors[i] = (struct sample_cursor){.position = sampler->cursors[i].position};
        }
    }
}

void sampler_start(struct sampler *sampler, const struct sample_request *request)
{
    const struct env *env = sampler->env;

    ASSERT(!sampler_is_busy(sampler));
    ASSERT(request->count > 0);
    prepare_cursors(sampler);
    buf_clear(&sampler->sources);
    uint64_t count = list_sources(sampler, request, &sampler->sources);
    ASSERT(count > 0);
    sampler->request = *request;
    sampler->database = (uint8_t)__builtin_ctz(request->databases);
    sampler->is_volatile = policy_is_volatile(options_policy(env->config, sampler->database));
    sampler->uses_expiries = sampler->is_volatile && prefers_expiries(sampler, count);
    sampler->turns_left = 1 + (sampler->due_cursors[sampler->database].size > 0);
    sampler->found_count = 0;
    sampler->work = 0;
    advance(sampler);
}

bool sampler_is_busy(const struct sampler *sampler)
{
    return sampler->reads_count > 0;
}

void sampler_init(struct sampler *sampler, struct dataset *dataset, struct sampler_events events)
{
    *sampler = (struct sampler){
        .env = dataset->env, .layer = dataset->layer, .dataset = dataset, .events = events};
    live_index_init(&sampler->live, dataset);
    buf_init(&sampler->sources, SIZE_MAX);
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        buf_init(&sampler->due_cursors[d], SIZE_MAX);
    }
}

void sampler_release(struct sampler *sampler)
{
    mem_free(sampler->cursors);
    buf_release(&sampler->sources);
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        buf_release(&sampler->due_cursors[d]);
    }
}
