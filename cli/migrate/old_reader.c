/* cli/migrate/old_reader.c - reads the committed values of a stopped cluster of format 2 or 5. */
#include "cli/migrate/old_reader.h"

#include "base/hash.h"
#include "base/map.h"
#include "cli/migrate/old_collection.h"
#include "cli/migrate/old_record.h"
#include "client/flags.h"
#include "node/io/datadir.h"
#include "ring/slot.h"

enum { ARENA_BLOCK_SIZE = 64 * 1024, DECISIONS_SIZE_MAX = 16 << 20, DECISION_OVERHEAD = 128 };

struct known_decision {
    struct bytes key;
    struct old_decision decision;
};

struct old_reader {
    struct old_cluster *cluster;
    struct value_reader *values;
    const char *verb;
    struct converter *converter;
    struct old_cursor *cursors; /* By source. */
    bool *has_damage;           /* By source: its damage has been printed. */
    struct arena arena;         /* The memory of one key. */
    /* The intents of a large transaction are in many partitions, and share one decision. */
    struct map decisions; /* By the hash of the key. */
    struct arena decisions_arena;
    size_t decisions_size;
};

/* One key that is being read. */
struct reading {
    struct bytes key;
    struct snapshot_copies copies;
    struct arena *arena;
    struct buf large_dots; /* Those of the versions whose payloads are references. */
};

static void note_damage(struct old_reader *reader, struct snapshot_copy *copy)
{
    copy->is_failed = true;
    if (!reader->has_damage[copy->source]) {
        reader->has_damage[copy->source] = true;
        progress_clear(reader->values->progress);
        (void)flags_refuse("migrate", "%s has damaged records; using other replicas for them",
                           reader->cluster->nodes[copy->source].store->directory);
    }
}

/* Return the copies of the partition of `key`, with their records of it. */
static struct snapshot_copies fetch(struct old_reader *reader, struct bytes key,
                                    struct arena *arena)
{
    const struct snapshot_sources *sources = &reader->cluster->sources;
    struct snapshot_copies copies =
        snapshot_sources_copies(sources, slot_partition(key_slot(key), sources->partitions_count));

    for (unsigned i = 0; i < copies.count; i++) {
        struct snapshot_copy *copy = &copies.items[i];
        if (!old_store_get(reader->cluster->nodes[copy->source].store, OLD_FAMILY_DATA, key, arena,
                           &copy->record)) {
            note_damage(reader, copy);
        }
    }
    return copies;
}

/* -- Intents. */

static bool read_committed(struct old_reader *reader, struct reading *reading, struct object *out);

/* Return the decision with this key, or NULL if it is unreadable. The result is valid until the
 * next call. The highest proposal in a quorum is the one that Paxos would choose. */
static const struct old_decision *get_decision(struct old_reader *reader, struct bytes key,
                                               struct arena *arena)
{
    struct known_decision *known = map_get(&reader->decisions, hash_xxh3(key));
    struct object record;

    if (known != NULL && bytes_equal(known->key, key)) {
        return &known->decision;
    }
    struct reading reading = {.key = key, .copies = fetch(reader, key, arena), .arena = arena};
    if (!read_committed(reader, &reading, &record)) {
        return NULL;
    }
    if (reader->decisions_size > DECISIONS_SIZE_MAX) {
        map_release(&reader->decisions);
        map_init(&reader->decisions);
        arena_reset(&reader->decisions_arena);
        reader->decisions_size = 0;
    }
    const struct version *top = object_top(&record);
    const struct bytes value =
        top != NULL && top->kind == VERSION_VALUE ? top->payload : (struct bytes){0};
    reader->decisions_size += value.size + DECISION_OVERHEAD;
    known = arena_alloc(&reader->decisions_arena, sizeof(*known));
    known->key = arena_copy_bytes(&reader->decisions_arena, key);
    if (!old_decision_decode(value, &reader->decisions_arena, &known->decision)) {
        return NULL;
    }
    (void)map_set(&reader->decisions, hash_xxh3(key), known);
    return &known->decision;
}

/* Remove the flag of a large value, which today's records lack, and remember its dot instead. */
static void unflag_large(struct reading *reading, struct version *version)
{
    if ((version->flags & OLD_VERSION_LARGE) != 0) {
        version->flags &= (uint8_t)~OLD_VERSION_LARGE;
        buf_put(&reading->large_dots, &version->dot, sizeof(version->dot));
    }
}

/* Apply the outcome of an intent to a record from which it has been removed. Return false if the
 * outcome is unknown. */
static bool resolve(struct old_reader *reader, struct reading *reading, const struct version *held,
                    struct object *object)
{
    struct old_intent intent;

    if (key_is_job(reading->key) || !old_intent_decode(held, reading->arena, &intent)) {
        return false; /* No decision has intents of its own. */
    }
    const struct old_decision *decision = get_decision(reader, intent.decision_key, reading->arena);
    if (decision == NULL) {
        return false;
    }
    if (old_decision_commits(decision, reading->key, held->dot)) {
        for (struct reader in = reader_of(intent.replaced); reader_left(&in) > 0;) {
            struct dot dot = {.actor = reader_be64(&in)};
            dot.counter = reader_be64(&in);
            object_drop(object, dot, reading->arena);
        }
        unflag_large(reading, &intent.version);
        (void)object_insert(object, &(struct dotset){0}, &intent.version, reading->arena);
    }
    return true;
}

/* Replace the record of a copy by one in today's form, or mark the copy as failed. */
static void translate(struct old_reader *reader, struct reading *reading,
                      struct snapshot_copy *copy)
{
    struct object old;
    bool is_changed = false;

    if (!old_record_decode(copy->record, reading->key, reading->arena, &old)) {
        note_damage(reader, copy);
        return;
    }
    struct object object = object_clone(&old, reading->arena);
    object.versions_count = 0;
    for (uint32_t i = 0; i < old.versions_count; i++) {
        struct version version = old.versions[i];
        bool is_kept = version.kind != OLD_VERSION_INTENT && version.kind != OLD_VERSION_PROMISE;
        is_changed = is_changed || !is_kept || (version.flags & OLD_VERSION_LARGE) != 0;
        if (is_kept) {
            unflag_large(reading, &version);
            object.versions[object.versions_count++] = version;
        }
    }
    for (uint32_t i = 0; i < old.versions_count && !copy->is_failed; i++) {
        copy->is_failed = old.versions[i].kind == OLD_VERSION_INTENT &&
                          !resolve(reader, reading, &old.versions[i], &object);
    }
    if (is_changed) {
        struct buf record;
        buf_init(&record, SIZE_MAX);
        if (!object_is_empty(&object)) {
            object_encode(&object, reading->key, &record);
        }
        copy->record = arena_copy_bytes(reading->arena, buf_bytes(&record));
        buf_release(&record);
    }
}

/* -- Large values. */

static bool is_large(const struct reading *reading, struct dot dot)
{
    const struct dot *dots = (const void *)reading->large_dots.data;

    for (size_t i = 0; i < reading->large_dots.size / sizeof(dot); i++) {
        if (dot_equal(dots[i], dot)) {
            return true;
        }
    }
    return false;
}

/* Replace a reference by its value. Each piece may come from any replica that has it intact. */
static bool load_large(const struct old_reader *reader, const struct reading *reading,
                       struct version *version)
{
    struct old_reference reference;

    if (!old_reference_decode(version->payload, &reference) || reference.size > UINT32_MAX) {
        return false;
    }
    struct buf value = arena_buf(reading->arena, (size_t)reference.size);
    for (unsigned turn = 0, misses = 0; value.size < reference.size; turn++) {
        if (misses == reading->copies.count) {
            return false;
        }
        size_t before = value.size;
        unsigned source = reading->copies.items[turn % reading->copies.count].source;
        old_reference_read(&reference, reader->cluster->nodes[source].store, &value);
        misses = value.size == before ? misses + 1 : 0;
    }
    version->payload = buf_bytes(&value);
    version->payload_size = value.size;
    return true;
}

static bool load_large_values(const struct old_reader *reader, const struct reading *reading,
                              struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        struct version *version = &object->versions[i];
        if (version->kind == VERSION_VALUE && is_large(reading, version->dot) &&
            !version_is_gone(version, reader->cluster->sources.wall_ms) &&
            !load_large(reader, reading, version)) {
            return false;
        }
    }
    /* RF.SET refuses a value of this size. Without siblings, it can be an ordinary string. */
    if (object->versions_count == 1 && object->versions[0].payload.size > VALUE_RECORD_MAX) {
        object->versions[0].flags &= (uint8_t)~VERSION_CAUSAL;
    }
    return true;
}

/* -- Keys. */

/* Set `*out` to the committed versions of the records in reading->copies. Return false if too few
 * of them are readable. */
static bool read_committed(struct old_reader *reader, struct reading *reading, struct object *out)
{
    const struct snapshot_sources *sources = &reader->cluster->sources;
    struct snapshot_copies *copies = &reading->copies;

    buf_init(&reading->large_dots, SIZE_MAX);
    for (unsigned i = 0; i < copies->count; i++) {
        if (!copies->items[i].is_failed && copies->items[i].record.size > 0) {
            translate(reader, reading, &copies->items[i]);
        }
    }
    bool is_read = snapshot_sources_merge(sources, copies, reading->key, reading->arena, out) !=
                   SNAPSHOT_MERGED_TOO_FEW;
    if (is_read) {
        snapshot_sources_apply_range_tombstones(sources, copies, reading->key, reading->arena, out);
        is_read = load_large_values(reader, reading, out);
    }
    buf_release(&reading->large_dots);
    return is_read;
}

/* An unreadable page is passed on as a missing one, for which the converter reports its key. */
static bool get_pages(void *context, const struct bytes *keys, unsigned count, struct arena *arena,
                      struct object *objects)
{
    struct old_reader *reader = context;

    for (unsigned i = 0; i < count; i++) {
        struct reading reading = {
            .key = keys[i], .copies = fetch(reader, keys[i], arena), .arena = arena};
        if (!read_committed(reader, &reading, &objects[i])) {
            object_init(&objects[i]);
        }
    }
    return true;
}

static bool take_key(struct old_reader *reader, struct reading *reading)
{
    struct key_parts parts;
    struct object object;

    if (key_is_page(reading->key) || key_is_job(reading->key) ||
        key_is_range_tombstone(reading->key)) {
        return true;
    }
    if (read_committed(reader, reading, &object)) {
        return converter_put(reader->converter, reading->key, &object);
    }
    if (key_decode(reading->key, &parts) != OK) {
        parts = (struct key_parts){.database = key_database(reading->key), .user = reading->key};
    }
    value_report("migrate", reader->values->progress, parts.database, parts.user,
                 "the key was left out, because too few replicas have it undamaged");
    reader->values->corrupt_keys++;
    return true;
}

/* -- Partitions. */

/* Return the lowest key before `end_slot` at the cursors of the copies, or no bytes. Mark the
 * copies whose cursors have failed. */
static struct bytes find_lowest(struct old_reader *reader, struct snapshot_copies *copies,
                                uint16_t end_slot)
{
    struct bytes lowest = {0};

    for (unsigned i = 0; i < copies->count; i++) {
        const struct old_cursor *cursor = &reader->cursors[copies->items[i].source];
        if (cursor->has_failed || (cursor->key.size > 0 && !key_has_slot(cursor->key))) {
            note_damage(reader, &copies->items[i]);
        } else if (cursor->key.size > 0 && key_slot(cursor->key) < end_slot &&
                   (lowest.size == 0 || bytes_compare(cursor->key, lowest) < 0)) {
            lowest = cursor->key;
        }
    }
    return lowest;
}

/* Take the records of `key` from the cursors that are at it, and move those on. */
static struct reading take_records(struct old_reader *reader, const struct snapshot_copies *copies,
                                   struct bytes key)
{
    struct reading reading = {
        .key = arena_copy_bytes(&reader->arena, key), .copies = *copies, .arena = &reader->arena};

    for (unsigned i = 0; i < copies->count; i++) {
        struct old_cursor *cursor = &reader->cursors[copies->items[i].source];
        if (bytes_equal(cursor->key, reading.key)) {
            reading.copies.items[i].record = arena_copy_bytes(&reader->arena, cursor->value);
            old_cursor_next(cursor);
        }
    }
    return reading;
}

static bool read_partition(struct old_reader *reader, uint16_t partition)
{
    const struct snapshot_sources *sources = &reader->cluster->sources;
    struct snapshot_copies copies = snapshot_sources_copies(sources, partition);
    uint16_t first_slot = slot_partition_first(partition, sources->partitions_count);
    uint16_t end_slot = slot_partition_first(partition + 1U, sources->partitions_count);

    for (unsigned i = 0; i < copies.count; i++) {
        (void)old_cursor_seek_slots(&reader->cursors[copies.items[i].source], first_slot, end_slot);
    }
    for (;;) {
        const struct bytes key = find_lowest(reader, &copies, end_slot);
        /* Only a quorum proves that no other key comes first. */
        if (!snapshot_sources_have_quorum(sources, &copies) && reader->cluster->salvages) {
            old_cluster_salvage(reader->cluster, partition);
        } else if (!snapshot_sources_have_quorum(sources, &copies)) {
            return flags_refuse("migrate",
                                "too few replicas of partition %u have undamaged files. Give the "
                                "directories of all members; `--salvage` takes what remains",
                                partition);
        }
        if (key.size == 0) {
            return true;
        }
        arena_reset(&reader->arena);
        struct reading reading = take_records(reader, &copies, key);
        if (!take_key(reader, &reading)) {
            return false;
        }
        progress_update(reader->values->progress, reader->verb, reader->values->keys,
                        key_slot(reading.key), SLOTS_COUNT);
    }
}

bool old_reader_read(struct old_cluster *cluster, const char *verb, struct value_reader *values)
{
    struct old_reader reader = {.cluster = cluster, .values = values, .verb = verb};
    bool is_ok = true;

    struct converter_options options = {.subcommand = "migrate",
                                        .pages = {get_pages, &reader},
                                        .wall_ms = cluster->sources.wall_ms,
                                        .reader = values};
    if (cluster->nodes[0].store->format == DATADIR_FORMAT_BEFORE_1_0) {
        options.put_key = old_collection_put_key;
    }
    reader.converter = converter_new(&options);
    reader.cursors = mem_alloc_zero(cluster->count, sizeof(*reader.cursors));
    reader.has_damage = mem_alloc_zero(cluster->count, sizeof(*reader.has_damage));
    for (unsigned i = 0; i < cluster->count; i++) {
        old_cursor_init(&reader.cursors[i], cluster->nodes[i].store, OLD_FAMILY_DATA);
    }
    arena_init(&reader.arena, ARENA_BLOCK_SIZE);
    arena_init(&reader.decisions_arena, ARENA_BLOCK_SIZE);
    map_init(&reader.decisions);
    progress_begin(values->progress);
    for (uint32_t p = 0; p < cluster->sources.partitions_count && is_ok; p++) {
        is_ok = read_partition(&reader, (uint16_t)p);
    }
    progress_clear(values->progress);
    map_release(&reader.decisions);
    arena_release(&reader.decisions_arena);
    arena_release(&reader.arena);
    for (unsigned i = 0; i < cluster->count; i++) {
        old_cursor_release(&reader.cursors[i]);
    }
    mem_free(reader.has_damage);
    mem_free(reader.cursors);
    converter_free(reader.converter);
    return is_ok;
}
