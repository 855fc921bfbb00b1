#include "tests/sim/check/backups.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/time_units.h"
#include "keyspace/keyspace.h"
#include "keyspace/membership.h"
#include "keyspace/snapshot/reader.h"
#include "node/wiring.h"
#include "quorum/env/env.h"
#include "quorum/record/counter.h"
#include "quorum/record/key.h"
#include "ring/slot.h"
#include "tests/lib/fakes/memory.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/check/retries.h"
#include "tests/sim/sim.h"
#include "tests/sim/world/state.h"

enum { BACKUPS_MAX = 40, RETRY_MS = 250 };

/* A key of a backup. */
struct item {
    uint16_t partition;
    size_t key_size;
    struct buf bytes; /* The key, and then its record. */
};

/* What a backup would restore. */
struct image {
    uint32_t partitions_count;
    struct map items; /* By the hash of the key. */
    struct buf cursors[SIM_PARTITIONS_MAX];
    unsigned incremental_count; /* The partitions that did not come whole. */
};

struct source {
    struct storage *storage;
    struct buf records; /* An array of struct quorum_scanned. */
    struct buf replies; /* An array of struct bytes. */
    size_t received, lifetime;
    bool has_failed; /* The reader has asked for a reply beyond `lifetime`. */
};

struct sim_backups {
    struct sim_event step;
    struct prng prng;
    unsigned count;
    struct buf logs[SIM_PARTITIONS_MAX]; /* Each entry that any node has logged. */
    struct map logged;                   /* Those entries, by their hash. */
    struct image image;
    struct retries retries;

    /* The current snapshot. */
    struct sim *sim;
    struct arena arena;
    struct source sources[SIM_NODES_MAX];
    uint32_t batch_entries;
    bool has_gaps; /* The logs lack entries. */
};

void backups_on_logged(struct sim *sim, struct bytes segment)
{
    struct sim_backups *backups = sim->backups;

    for (struct reader in = reader_of(segment); backups != NULL && reader_left(&in) > 0;) {
        const uint8_t *start = in.at;
        uint16_t partition = reader_be16(&in);
        (void)reader_be64(&in);
        (void)reader_varint(&in);
        bool is_entry = reader_sized(&in).size > 0 && !in.failed;
        const struct bytes entry = {start, (size_t)(in.at - start)};
        if (is_entry && map_set(&backups->logged, hash_xxh3(entry), backups) == NULL) {
            buf_put(&backups->logs[partition], entry.data + 2, entry.size - 2);
        }
    }
}

/* -- Serving the reader. */

static void add_record(void *context, struct bytes key, struct bytes value)
{
    struct source *source = context;
    struct buf record;

    /* memory_for_each also visits the records that the disk has lost. */
    buf_init(&record, SIZE_MAX);
    if (storage_get(source->storage, STORAGE_DATA, key, STORAGE_TIER_ALL, &record) !=
        ERR_NOT_FOUND) {
        buf_put(&source->records, &(struct quorum_scanned){key, value},
                sizeof(struct quorum_scanned));
    }
    buf_release(&record);
}

/* Return the index of the first record whose key is not below `key`. */
static size_t seek(const struct source *source, struct bytes key)
{
    const struct quorum_scanned *records = (const void *)source->records.data;
    size_t low = 0, high = source->records.size / sizeof(*records);

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (bytes_compare(records[middle].key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void put_batch(const struct sim_backups *backups, const struct source *source,
                      const struct snapshot_request *request, struct buf *out)
{
    const struct quorum_scanned *records = (const void *)source->records.data;
    struct snapshot_selection selection;
    struct snapshot_batch batch;
    bool is_complete = false;

    ASSERT(snapshot_selection_decode(request->options, &selection));
    selection.entries_max = MIN(selection.entries_max, backups->batch_entries);
    struct prefix_filter filter = prefix_filter_of(selection.prefixes);
    snapshot_batch_init(&batch, &selection, request->key);
    size_t end = seek(source, request->end);
    for (size_t i = seek(source, request->key); i < end && !is_complete; i++) {
        if (prefix_filter_test(&filter, records[i].key) == PREFIX_MATCHES) {
            is_complete = snapshot_batch_add(&batch, &records[i], 1, true /* more */);
        }
    }
    ASSERT(is_complete || snapshot_batch_add(&batch, NULL, 0, false /* more */));
    snapshot_batch_encode(&batch, out);
    snapshot_batch_release(&batch);
}

static void put_log_page(struct sim_backups *backups, const struct snapshot_request *request,
                         struct buf *out)
{
    struct reader known_in = reader_of(request->end);
    struct dotset known = {0};
    int64_t partition;

    ASSERT(bytes_to_i64(request->key, &partition));
    ASSERT(dotset_decode(&known, &known_in, UINT32_MAX) == OK);
    buf_put_be64(out, UINT64_MAX);
    for (struct reader in = reader_of(buf_bytes(&backups->logs[partition]));
         reader_left(&in) > 0;) {
        const uint8_t *start = in.at;
        struct dot dot = {.actor = reader_be64(&in)};
        dot.counter = reader_varint(&in);
        (void)reader_sized(&in);
        if (!dotset_has(&known, dot) && !(backups->has_gaps && prng_chance(&backups->prng, 2))) {
            buf_put(out, start, (size_t)(in.at - start));
        }
    }
    dotset_release(&known);
}

struct lookup {
    struct bytes key;
    struct buf *out;
};

static void put_if_found(void *context, struct bytes key, struct bytes value)
{
    const struct lookup *lookup = context;

    if (bytes_equal(key, lookup->key)) {
        buf_put_bytes(lookup->out, value);
    }
}

static void on_send(void *context, unsigned index, const struct snapshot_request *request)
{
    struct sim_backups *backups = context;
    struct buf body;

    buf_init(&body, SIZE_MAX);
    if (request->action == SNAPSHOT_SCAN) {
        put_batch(backups, &backups->sources[index], request, &body);
    } else if (request->action == SNAPSHOT_LOG) {
        put_log_page(backups, request, &body);
    } else {
        memory_for_each(backups->sim->nodes[index].storage, STORAGE_META, put_if_found,
                        &(struct lookup){request->key, &body});
    }
    const struct bytes reply = arena_copy_bytes(&backups->arena, buf_bytes(&body));
    buf_put(&backups->sources[index].replies, &reply, sizeof(reply));
    buf_release(&body);
}

static bool on_receive(void *context, unsigned index, struct arena *arena, struct bytes *body)
{
    struct source *source = &((struct sim_backups *)context)->sources[index];
    const struct bytes *replies = (const void *)source->replies.data;

    if (source->received == source->lifetime) {
        source->has_failed = true;
        return false;
    }
    ASSERT(source->received < source->replies.size / sizeof(*replies));
    *body = arena_copy_bytes(arena, replies[source->received++]);
    return true;
}

/* -- Images. */

static struct bytes key_of(const struct item *item)
{
    return (struct bytes){item->bytes.data, item->key_size};
}

static void image_init(struct image *image, uint32_t partitions_count)
{
    *image = (struct image){.partitions_count = partitions_count};
    map_init(&image->items);
    for (unsigned p = 0; p < SIM_PARTITIONS_MAX; p++) {
        buf_init(&image->cursors[p], SIZE_MAX);
    }
}

static void image_release(struct image *image)
{
    MAP_FOR (i, &image->items) {
        buf_release(&((struct item *)image->items.slots[i].value)->bytes);
        mem_free(image->items.slots[i].value);
    }
    map_release(&image->items);
    for (unsigned p = 0; p < SIM_PARTITIONS_MAX; p++) {
        buf_release(&image->cursors[p]);
    }
}

static bool image_begin(void *context, uint16_t partition, uint32_t replaced)
{
    struct image *image = context;

    image->incremental_count += replaced != SNAPSHOT_WHOLE;
    buf_clear(&image->cursors[partition]);
    MAP_FOR (i, &image->items) {
        struct item *item = image->items.slots[i].value;
        unsigned database = key_database(key_of(item));
        if (item->partition == partition &&
            (replaced == SNAPSHOT_WHOLE ||
             (database < QUORUM_DATABASES && (replaced >> database & 1) != 0))) {
            item->bytes.size = item->key_size;
        }
    }
    return true;
}

static bool image_visit(void *context, uint16_t partition, struct bytes key,
                        const struct object *object)
{
    struct image *image = context;
    struct item *item = map_get(&image->items, hash_xxh3(key));

    ASSERT(slot_partition(key_slot(key), image->partitions_count) == partition);
    if (item == NULL) {
        item = mem_alloc(sizeof(*item));
        *item = (struct item){.partition = partition, .key_size = key.size};
        buf_init(&item->bytes, SIZE_MAX);
        buf_put_bytes(&item->bytes, key);
        (void)map_set(&image->items, hash_xxh3(key), item);
    }
    item->bytes.size = item->key_size;
    if (!object_is_empty(object)) {
        object_encode(object, key, &item->bytes);
    }
    return true;
}

static bool image_end(void *context, uint16_t partition, struct bytes cursor)
{
    buf_put_bytes(&((struct image *)context)->cursors[partition], cursor);
    return true;
}

static bool image_update(struct image *image, struct snapshot_reader *reader)
{
    struct bytes cursors[SIM_PARTITIONS_MAX];

    for (unsigned p = 0; p < SIM_PARTITIONS_MAX; p++) {
        cursors[p] = buf_bytes(&image->cursors[p]);
    }
    return snapshot_reader_read(
        reader, cursors,
        (struct snapshot_changes_visitor){image_begin, image_visit, image_end, image});
}

/* -- Checks. */

/* Expiry has no dot, so values are compared at a time that no clock has exceeded. */
static int64_t latest_wall_ms(const struct sim *sim)
{
    return wall_lowest_ms(sim, sim->now_ns) - sim->wall_low_ms + sim->wall_high_ms + 1;
}

static struct object object_of(struct sim_backups *backups, const struct image *image,
                               struct bytes key)
{
    const struct item *item = map_get(&image->items, hash_xxh3(key));
    struct object object = {0};

    if (item != NULL && item->bytes.size > key.size) {
        const struct bytes record = {item->bytes.data + key.size, item->bytes.size - key.size};
        ASSERT(object_decode(record, key, &backups->arena, &object) == OK);
    }
    return object;
}

/* Return a hash of what a restore makes of a key, or 0 if the key does not exist. */
static uint64_t digest_of(struct sim_backups *backups, struct object object)
{
    int64_t wall_ms = latest_wall_ms(backups->sim);
    struct version shown;

    if (!object_visible_value(&object, wall_ms, &backups->arena, &shown)) {
        return 0;
    }
    uint64_t digest = hash_seeded(shown.payload, (uint64_t)shown.expiry_ms + shown.type);
    for (uint32_t i = 0; i < object.versions_count; i++) {
        const struct version *version = &object.versions[i];
        if (version_is_sibling(version) && !version_is_gone(version, wall_ms)) {
            digest += hash_xxh3(version->payload);
        }
    }
    return digest;
}

/* Decode a source's record of `key`, which is empty if it has none. Return false if it is corrupt.
 */
static bool read_stored(struct sim_backups *backups, unsigned node, struct bytes key,
                        struct object *object)
{
    const struct buf *all = &backups->sources[node].records;
    const struct quorum_scanned *records = (const void *)all->data;

    *object = (struct object){0};
    for (size_t i = 0; i < all->size / sizeof(*records); i++) {
        if (bytes_equal(records[i].key, key)) {
            return object_decode(records[i].value, key, &backups->arena, object) == OK;
        }
    }
    return true;
}

/* Return whether a source has a corrupt record of `key`. An earlier backup may have read a write
 * from it that was never acknowledged, and that a whole read of the other copies lacks. */
static bool is_unreadable(struct sim_backups *backups, struct bytes key)
{
    for (unsigned node = 0; node < backups->sim->swarm.shape.nodes; node++) {
        if (!read_stored(backups, node, key, &(struct object){0})) {
            return true;
        }
    }
    return false;
}

/* Note the cause of an excuse, if a transfer to `holder` that has not ended may have stored a value
 * or a tombstone of `key` which is in no source's vector. An increment finds that write once a
 * vector has it. */
static void note_transferred(struct sim_backups *backups, unsigned holder, struct bytes key)
{
    struct sim *sim = backups->sim;
    uint16_t partition = (uint16_t)invariants_partition(sim, key);
    struct object object;

    if (!read_stored(backups, holder, key, &object)) {
        return;
    }
    for (uint32_t i = 0; i < object.versions_count; i++) {
        bool is_applied = false, is_transferred = false, lacks_node = false;
        for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
            lacks_node |= backups->sources[node].records.size == 0;
            if (backups->sources[node].records.size > 0) {
                const struct keyspace *keyspace = node_keyspace(sim->nodes[node].core);
                bool has_dot =
                    dotset_has(keyspace_dotset(keyspace, partition), object.versions[i].dot);
                /* A backup does not read the former copy of a replica that is leaving. */
                bool is_replica = state_env(sim, node)->replicas[partition].self >= 0;
                is_applied |= has_dot && is_replica;
                lacks_node |= has_dot && !is_replica;
                is_transferred |= node == holder &&
                                  keyspace_transfer_reason(keyspace, partition) != TRANSFER_NONE;
            }
        }
        if (lacks_node && is_transferred && !is_applied && object.versions[i].dot.counter != 0) {
            excuses_note(sim, EXCUSE_SENDER_ABSENT, subject_of_record(sim, key), sim->now_ns,
                         sim->now_ns);
        }
    }
}

/* A write that only one replica has applied may have replaced a sibling. A read shows that sibling
 * if two holders outvote the replica, and not otherwise. Return `whole` without such siblings that
 * the backup lacks, as lacks_only_replaced in model/increment_model.py allows. */
static struct object without_replaced(struct sim_backups *backups, struct bytes key,
                                      const struct object *whole, const struct object *stored)
{
    struct sim *sim = backups->sim;
    uint16_t partition = (uint16_t)invariants_partition(sim, key);
    struct object rest = object_clone(whole, &backups->arena), copy;

    for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
        if (backups->sources[node].records.size == 0 || !read_stored(backups, node, key, &copy)) {
            continue;
        }
        const struct dotset *vector =
            keyspace_dotset(node_keyspace(sim->nodes[node].core), partition);
        for (uint32_t i = 0; i < whole->versions_count; i++) {
            struct dot dot = whole->versions[i].dot;
            /* Excuse: An incremental backup may lack a sibling that a full one has, if some replica
             * has replaced that sibling. */
            if ((whole->versions[i].flags & VERSION_CAUSAL) != 0 &&
                object_find(stored, dot) == NULL && copy.versions_count > 0 &&
                object_find(&copy, dot) == NULL && object_covers(&copy, vector, dot)) {
                object_drop(&rest, dot, &backups->arena);
            }
        }
    }
    return rest;
}

void backups_on_difference(struct sim *sim, struct subject subject, const char *what)
{
    if (!excuses_allow(
            sim, &(struct anomaly){ANOMALY_BACKUP_DIFFERS, subject, .from_ns = sim->now_ns})) {
        sim_fail(sim, CHECK_BACKUP, "%s", what);
    }
}

static void compare(struct sim_backups *backups, const struct image *whole)
{
    const struct image *images[] = {&backups->image, whole};

    for (unsigned side = 0; side < ARRAY_COUNT(images); side++) {
        MAP_FOR (i, &images[side]->items) {
            const struct bytes key = key_of(images[side]->items.slots[i].value);
            const struct object stored = object_of(backups, &backups->image, key);
            const struct object read = object_of(backups, whole, key);
            uint64_t have = digest_of(backups, stored), expected = digest_of(backups, read);
            struct key_parts parts = {0};
            /* Excuse: An incremental backup may differ from a full one in a key of which some
             * replica has a corrupt record. */
            if (have != expected && key_decode(key, &parts) == OK && !is_unreadable(backups, key) &&
                have != digest_of(backups, without_replaced(backups, key, &read, &stored)) &&
                !excuses_allow_ever(backups->sim, ANOMALY_CHANGED_RECORD | ANOMALY_DISJOINT_QUORUMS,
                                    subject_of_record(backups->sim, key))) {
                for (unsigned node = 0; node < backups->sim->swarm.shape.nodes; node++) {
                    note_transferred(backups, node, key);
                }
                const char *what = arena_printf(
                    &backups->arena,
                    "key %.*s of database %u is %s in backup %u, which differs from a whole "
                    "read, where it is %s",
                    key_is_internal(key) ? 0 : (int)parts.user.size, parts.user.data,
                    parts.database, have != 0 ? "present" : "absent", backups->count,
                    expected != 0 ? "present" : "absent");
                backups_on_difference(backups->sim, subject_of_record(backups->sim, key), what);
            }
        }
    }
}

static void check_accounts(struct sim_backups *backups)
{
    struct sim *sim = backups->sim;
    char *unbalanced = sim->transactions.unbalanced;
    int64_t total = 0;

    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        const struct object object =
            object_of(backups, &backups->image,
                      key_encode(&backups->arena, (uint8_t)key->database, bytes_of(key->name)));
        struct version shown;
        int64_t balance;
        if (key->class == KEY_ACCOUNT &&
            object_visible_value(&object, latest_wall_ms(sim), &backups->arena, &shown) &&
            bytes_to_i64(shown.payload, &balance)) {
            total += balance;
        }
    }
    if (total != 0 && unbalanced[0] == '\0') {
        (void)snprintf(unbalanced, sizeof(sim->transactions.unbalanced),
                       "backup %u had the total %" PRId64 " at %" PRIu64 " us", backups->count,
                       total, sim->now_ns / 1000);
    }
}

/* -- Taking a backup. */

/* Add a node as a source, unless it could not describe its store now. */
static void add_source(struct sim_backups *backups, struct snapshot_sources *sources,
                       unsigned index)
{
    const struct sim_node *node = &backups->sim->nodes[index];
    struct buf description;

    if (node->core == NULL || node->core->env.state != NODE_SERVING ||
        !view_cache_get(&node->core->view)->serving ||
        keyspace_batch_is_open(node->core->env.keyspace) || !disk_catch_up(backups->sim, index)) {
        return;
    }
    buf_init(&description, SIZE_MAX);
    state_describe(backups->sim, index, &description);
    if (snapshot_sources_add(sources, index, buf_bytes(&description)) == NULL) {
        memory_for_each_record(node->storage, &backups->arena, add_record,
                               &backups->sources[index]);
    }
    buf_release(&description);
}

static bool has_quorums(const struct snapshot_sources *sources)
{
    for (uint32_t p = 0; p < sources->partitions_count; p++) {
        const struct snapshot_copies copies = snapshot_sources_copies(sources, (uint16_t)p);
        if (!snapshot_sources_have_quorum(sources, &copies)) {
            return false;
        }
    }
    return sources->partitions_count > 0;
}

/* Return whether the copies of `partition` include a quorum, without the sources that have failed
 * and without those whose record of `key` is corrupt or lost. An empty key names no record. */
static bool is_readable(struct sim_backups *backups, const struct snapshot_sources *sources,
                        uint16_t partition, struct bytes key)
{
    struct snapshot_copies copies = snapshot_sources_copies(sources, partition);

    for (unsigned i = 0; i < copies.count; i++) {
        unsigned node = copies.items[i].source;
        struct object object;
        bool is_corrupt = !read_stored(backups, node, key, &object);
        /* Excuse: A backup may count a silently lost record like a corrupt one. It notices the loss
         * if a locked write keeps the value of that record. */
        bool is_lost = !is_corrupt && key.size > 0 && object_is_empty(&object) &&
                       mask_has(backups->sim->damage.lost_slots[key_slot(key)], node);
        copies.items[i].is_failed = backups->sources[node].has_failed || is_corrupt || is_lost;
    }
    return snapshot_sources_have_quorum(sources, &copies);
}

/* Return whether the faults of the sources explain the failure that the reader reports. */
static bool has_cause(struct sim_backups *backups, const struct snapshot_reader *reader)
{
    uint16_t partition = reader->failed_partition;

    if (reader->failure == SNAPSHOT_FAILURE_QUORUM) {
        return !is_readable(backups, reader->sources, partition, (struct bytes){NULL, 0});
    }
    for (unsigned node = 0;
         node < reader->sources->count && reader->failure == SNAPSHOT_FAILURE_CORRUPT; node++) {
        const struct buf *all = &backups->sources[node].records;
        const struct quorum_scanned *records = (const void *)all->data;
        for (size_t i = 0; i < all->size / sizeof(*records); i++) {
            if (invariants_partition(backups->sim, records[i].key) == partition &&
                !is_readable(backups, reader->sources, partition, records[i].key)) {
                return true;
            }
        }
    }
    return false;
}

/* Bring an image up to date. If that fails without a cause, so does the run. */
static bool update_or_explain(struct sim_backups *backups, struct image *image,
                              struct snapshot_reader *reader)
{
    if (image_update(image, reader)) {
        return true;
    }
    if (!has_cause(backups, reader)) {
        sim_fail(backups->sim, CHECK_BACKUP,
                 "backup %u has failed for reason %d in partition %u, which has enough copies",
                 backups->count, reader->failure, reader->failed_partition);
    }
    return false;
}

static void back_up(struct sim_backups *backups, struct snapshot_sources *sources)
{
    struct prng *prng = &backups->prng;
    bool has_failure = prng_chance(prng, 8);
    struct snapshot_reader reader;
    struct image whole;

    backups->count++;
    backups->batch_entries = 1U << prng_below(prng, 8);
    backups->has_gaps = prng_chance(prng, 6);
    backups->image.incremental_count = 0;
    if (has_failure) {
        backups->sources[prng_below(prng, sources->count)].lifetime = prng_below(prng, 8);
    }
    image_init(&whole, sources->partitions_count);
    snapshot_reader_init(&reader, sources, (struct snapshot_io){backups, on_send, on_receive});
    if (update_or_explain(backups, &backups->image, &reader)) {
        check_accounts(backups);
        /* Excuse: An incremental backup during which a source fails is not compared with a full
         * one, because the other copies may lack writes that were never acknowledged. */
        if (!has_failure && update_or_explain(backups, &whole, &reader)) {
            compare(backups, &whole);
            backups->sim->marks.counts[MARK_INCREMENT_CHECKED] += backups->image.incremental_count;
        }
    }
    snapshot_reader_release(&reader);
    image_release(&whole);
}

/* Return whether some node must serve its clients. After convergence, faults/recover.h may destroy
 * most members, even in a run without faults. */
static bool have_clients_quorums(struct sim *sim)
{
    const struct command command = {.kind = COMMAND_OTHER, .sent_ns = sim->now_ns};

    for (unsigned i = 0; i < sim->swarm.shape.nodes && !sim->converged; i++) {
        if (sim->nodes[i].core != NULL && refusals_are_failures(sim, i, &command)) {
            return true;
        }
    }
    return false;
}

/* Return false if the attempt has omitted a node that a real one would include: it was left out at
 * random, or has an open batch, which RF.SNAPSHOT CREATE commits. */
static bool has_asked_all(const struct sim *sim, uint64_t left_out)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        if (core != NULL && core->env.state == NODE_SERVING &&
            (i == left_out || keyspace_batch_is_open(core->env.keyspace))) {
            return false;
        }
    }
    return true;
}

static void run_step(struct sim *sim, struct sim_event *event)
{
    struct sim_backups *backups = sim->backups;
    unsigned count = sim->swarm.shape.nodes;
    uint64_t left_out = prng_below(&backups->prng, 3 * count);
    struct snapshot_sources sources;

    snapshot_sources_init(&sources, count);
    for (unsigned i = 0; i < count; i++) {
        backups->sources[i] =
            (struct source){.storage = sim->nodes[i].storage, .lifetime = SIZE_MAX};
        buf_init(&backups->sources[i].records, SIZE_MAX);
        buf_init(&backups->sources[i].replies, SIZE_MAX);
        if (i != left_out) {
            add_source(backups, &sources, i);
        }
    }
    bool is_possible = has_quorums(&sources);
    if (is_possible) {
        retries_on_progress(&backups->retries);
        back_up(backups, &sources);
    } else if (has_asked_all(sim, left_out) &&
               retries_on_failure(sim, &backups->retries, sim->now_ns, have_clients_quorums(sim))) {
        sim_fail(sim, CHECK_BACKUP,
                 "no backup has been possible for %d ms, although clients have their quorums",
                 RETRIES_MAX_MS);
    }
    for (unsigned i = 0; i < count; i++) {
        buf_release(&backups->sources[i].records);
        buf_release(&backups->sources[i].replies);
    }
    snapshot_sources_release(&sources);
    arena_release(&backups->arena);
    if (retries_are_running(&backups->retries)) {
        sim_after(sim, event, RETRY_MS * NS_PER_MS);
    } else if (backups->count < BACKUPS_MAX && !sim->converged) {
        uint64_t period_ns = sim->swarm.load_ns / (BACKUPS_MAX - BACKUPS_MAX / 4);
        sim_after(sim, event, around(&backups->prng, is_possible ? period_ns : period_ns / 4));
    }
}

void backups_begin(struct sim *sim)
{
    const struct swarm *swarm = &sim->swarm;
    struct prng prng;

    prng_init(&prng, swarm->seed ^ 0x4241434bULL);
    if (prng_chance(&prng, 2) && !swarm->faults_last) {
        return;
    }
    struct sim_backups *backups = sim->backups = mem_alloc_zero(1, sizeof(*backups));
    backups->sim = sim;
    backups->prng = prng;
    backups->step.run = run_step;
    for (unsigned p = 0; p < SIM_PARTITIONS_MAX; p++) {
        buf_init(&backups->logs[p], SIZE_MAX);
    }
    map_init(&backups->logged);
    image_init(&backups->image, swarm->partitions);
    arena_init(&backups->arena, 16 * 1024);
    sim_after(sim, &backups->step, 300 * NS_PER_MS);
}

bool backups_are_retried(const struct sim *sim)
{
    return sim->backups != NULL && retries_are_running(&sim->backups->retries);
}

void backups_release(struct sim *sim)
{
    struct sim_backups *backups = sim->backups;

    if (backups == NULL) {
        return;
    }
    sim_cancel(sim, &backups->step);
    for (unsigned p = 0; p < SIM_PARTITIONS_MAX; p++) {
        buf_release(&backups->logs[p]);
    }
    map_release(&backups->logged);
    image_release(&backups->image);
    mem_free(backups);
    sim->backups = NULL;
}
