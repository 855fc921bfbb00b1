/* tests/unit/node/io/test_released_formats.c - this build keeps the formats of every release.
 *
 * Of version 1.0 it keeps only the stored formats, and refuses the traffic.
 * Each release has a directory in tests/upgrade/golden. With RECORD_RELEASE=DIRECTORY, the program
 * instead records this build, for tests/upgrade/releases.py. It overwrites no file. */
#include "base/hash.h"
#include "base/map.h"
#include "config/parse.h"
#include "gossip/datagram.h"
#include "node/env/event.h"
#include "node/io/config_file.h"
#include "node/peer/wire.h"
#include "node/tls/psk.h"
#include "quorum/hints/hint_store.h"
#include "quorum/record/attempt.h"
#include "quorum/record/flush_record.h"
#include "quorum/record/sibling.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/vnode.h"
#include "redis/info/alerts.h"
#include "redis/rdb/file.h"
#include "redis/types/effects.h"
#include "redis/types/key_uses.h"
#include "redis/types/program.h"
#include "redis/types/tree/patch.h"
#include "ring/membership/configuration.h"
#include "ring/membership/paxos.h"
#include "ring/placement/place.h"
#include "tests/lib/fakes/wire_fake.h"
#include "tests/lib/unit.h"

#include <glob.h>

#define GOLDEN "tests/upgrade/golden/"
#define ADVICE "see docs/internals/format-changes.md"

static struct arena arena = {.block_size = 1 << 14};
static struct options options;

/* -- The files. Each line is a name, a space and hexadecimal bytes. */

/* Return a new file for the recording, or NULL if this run checks. */
static FILE *create_recording(const char *name)
{
    const char *directory = getenv("RECORD_RELEASE");

    if (directory == NULL) {
        return NULL;
    }
    FILE *file = fopen(arena_printf(&arena, "%s/%s", directory, name), "wx");
    ck_assert_ptr_nonnull(file);
    return file;
}

static void put_line(FILE *file, const char *name, struct bytes bytes)
{
    fprintf(file, "%s ", name);
    for (size_t i = 0; i < bytes.size; i++) {
        fprintf(file, "%02x", bytes.data[i]);
    }
    fputc('\n', file);
}

static glob_t recordings(const char *name)
{
    const char *pattern = arena_printf(&arena, GOLDEN "*/%s", name);
    glob_t found;

    ck_assert_msg(glob(pattern, 0, NULL, &found) == 0, "there is no %s", pattern);
    return found;
}

static struct bytes from_hex(const char *hex)
{
    size_t size = strcspn(hex, "\n") / 2;
    uint8_t *data = arena_alloc(&arena, size);

    for (size_t i = 0; i < size; i++) {
        data[i] = (uint8_t)strtoul((char[]){hex[2 * i], hex[2 * i + 1], '\0'}, NULL, 16);
    }
    return (struct bytes){data, size};
}

typedef bool line_check(const char *name, struct bytes bytes);

/* Version 2.0 has replaced the peer protocol, and later releases have only extended it. */
static bool has_this_protocol(const char *path)
{
    return strncmp(path + strlen(GOLDEN), "1.", 2) != 0;
}

/* Require that every line of the file `name` of every release passes a check: `own` for those with
 * this peer protocol, and `earlier` for the others. */
static void check_recordings(const char *name, line_check *own, line_check *earlier)
{
    glob_t found = recordings(name);
    char *line = NULL;
    size_t capacity = 0;

    for (size_t i = 0; i < found.gl_pathc; i++) {
        line_check *holds = has_this_protocol(found.gl_pathv[i]) ? own : earlier;
        FILE *file = fopen(found.gl_pathv[i], "r");
        ck_assert_ptr_nonnull(file);
        for (int number = 1; getline(&line, &capacity, file) > 0; number++) {
            char *space = strchr(line, ' ');
            ck_assert_ptr_nonnull(space);
            *space = '\0';
            ck_assert_msg(holds(line, from_hex(space + 1)),
                          "%s:%d: this build has an incompatible %s; " ADVICE, found.gl_pathv[i],
                          number, line);
        }
        fclose(file);
    }
    free(line);
    globfree(&found);
}

/* -- Frames. */

/* Return true if an encoder would leave out a field with this value. */
static bool is_default(const struct schema_field *field, const char *item)
{
    if (field->kind == SCHEMA_BYTES) {
        return ((const struct bytes *)(const void *)item)->size == 0;
    }
    if (field->kind == SCHEMA_CUSTOM) {
        return ((const struct dotset *)(const void *)item)->count == 0;
    }
    return memcmp(item, arena_alloc_zero(&arena, field->size), field->size) == 0;
}

/* Add the fields that `value` has, at any depth, to `seen`. Only the first item of a list counts.
 * Return the number of new ones. */
static unsigned note_fields(struct map *seen, const struct schema *schema, const char *value)
{
    unsigned count = 0;

    for (uint32_t i = 1; i < schema->fields_end; i++) {
        const struct schema_field *field = &schema->fields[i];
        const char *item = value + field->offset;
        if (field->shape != SCHEMA_VALUE) {
            memcpy(&item, item, sizeof(item));
        }
        if (item == NULL || is_default(field, item)) {
            continue;
        }
        count += map_set(seen, (uintptr_t)field, seen) == NULL;
        if (field->kind == SCHEMA_STRUCT) {
            count += note_fields(seen, field->schema(), item);
        }
    }
    return count;
}

static void check_fields_seen(const struct map *seen, const struct schema *schema)
{
    for (uint32_t i = 1; i < schema->fields_end; i++) {
        const struct schema_field *field = &schema->fields[i];
        ck_assert_msg(field->kind == SCHEMA_UNUSED || map_get(seen, (uintptr_t)field) != NULL,
                      "no sample has the field %s of %s", field->name, schema->name);
        if (field->kind == SCHEMA_STRUCT) {
            check_fields_seen(seen, field->schema());
        }
    }
}

/* Append a random frame. Return the number of fields that it has added to `seen`. */
static unsigned put_sample(struct maker *maker, unsigned type, struct map *seen, struct buf *out)
{
    const struct message_row *row = message_row(type);

    if (row != NULL) {
        struct message message = some_message(maker, (enum message_type)type);
        wire_put_message(out, &message);
        return note_fields(seen, row->schema(), (const char *)&message + row->offset);
    }
    struct control control = some_control(maker, (enum wire_type)type);
    wire_put_control(out, &control, 1);
    return note_fields(seen, control_schema(type), (const char *)&control + CONTROL_BODY_OFFSET);
}

/* Record some samples of each type, and then those that have a field which all before them lack. */
static void record_frames(FILE *file)
{
    enum { SAMPLES_MIN = 8, TRIES = 200 };
    struct maker maker = {.arena = &arena};
    struct map seen;
    struct buf out;

    map_init(&seen);
    buf_init(&out, SIZE_MAX);
    prng_init(&maker.prng, 1);
    for (unsigned type = 0; type < 256; type++) {
        const struct message_row *row = message_row(type);
        const struct schema *schema = row != NULL ? row->schema() : control_schema(type);
        if (schema == NULL) {
            continue;
        }
        for (unsigned i = 0; i < TRIES; i++) {
            buf_clear(&out);
            if (put_sample(&maker, type, &seen, &out) > 0 || i < SAMPLES_MIN) {
                put_line(file, arena_printf(&arena, "frame-%u", type), buf_bytes(&out));
            }
        }
        check_fields_seen(&seen, schema);
    }
    buf_release(&out);
    map_release(&seen);
}

TEST(a_recording_of_this_build_would_have_every_field)
{
    FILE *file = fopen("/dev/null", "w");

    ck_assert_ptr_nonnull(file);
    record_frames(file);
    fclose(file);
}

/* A new field is absent from the frame, and is not written because it is zero. */
static bool frame_survives(const char *name, struct bytes recorded)
{
    struct buf again = arena_buf(&arena, 2 * recorded.size + 1024);
    struct frame frame;
    struct message message;
    struct control control;
    size_t used = 0;

    (void)name;
    if (wire_next(recorded, recorded.size, &frame, &used) != OK) {
        return false;
    }
    if (wire_get_message(&frame, &arena, &message) == OK) {
        wire_put_message(&again, &message);
    } else if (wire_get_control(&frame, &arena, &control) == OK) {
        wire_put_control(&again, &control, frame.hlc);
    }
    return bytes_equal(buf_bytes(&again), recorded);
}

static bool frame_is_refused(const char *name, struct bytes recorded)
{
    struct frame frame;
    size_t used = 0;

    (void)name;
    return wire_next(recorded, recorded.size, &frame, &used) == ERR_UNSUPPORTED;
}

TEST(every_recorded_frame_is_kept_or_is_refused_for_its_version)
{
    FILE *file = create_recording("frames.txt");

    if (file == NULL) {
        check_recordings("frames.txt", frame_survives, frame_is_refused);
        return;
    }
    record_frames(file);
    ck_assert_int_eq(fclose(file), 0);
}

/* -- The encodings that travel inside frames, or that a store holds only for a moment.
 *
 * Each function encodes fixed values. The test of each module shows that its decoder reads what its
 * encoder writes. A function must not change once it is recorded: add another one. */

static const struct dot DOTS[] = {{0x101, 1}, {0x202, 300}, {0x303, 70000}};
static const uint8_t FIRST_ID[16] = "first node's id", SECOND_ID[16] = "other node's id";

static struct bytes user_key(void)
{
    return key_encode(&arena, 5, BYTES_LITERAL("{tag}key"));
}

static struct version version_of(unsigned number, uint8_t kind, uint8_t flags)
{
    return (struct version){.dot = {0x101, number},
                            .timestamp = 0x123456789abc,
                            .expiry_ms = 7258118400000,
                            .kind = kind,
                            .flags = flags,
                            .origin = DOTS[1],
                            .revision = 6,
                            .payload_size = 5,
                            .payload = BYTES_LITERAL("value")};
}

static void put_record(struct buf *out)
{
    struct version versions[] = {
        version_of(1, VERSION_TOMBSTONE, VERSION_IMPLIED),
        version_of(2, VERSION_VALUE, VERSION_CAUSAL),
        version_of(3, VERSION_VALUE, VERSION_HAS_ORIGIN | VERSION_TRANSACTIONAL),
        version_of(4, VERSION_COUNTER, VERSION_COMPACTED),
        version_of(5, VERSION_COUNTER_TTL, VERSION_HAS_ORIGIN),
        version_of(6, 4, 0), /* Release 1.0 had these two kinds. */
        version_of(7, 5, 0),
        version_of(8, VERSION_CONVERGENT, 0),
        version_of(9, VERSION_RANGE_TOMBSTONE, 0),
    };
    struct dot residual = DOTS[2];

    versions[2].type = VALUE_HASH;
    object_encode(&(struct object){.versions = versions,
                                   .versions_count = ARRAY_COUNT(versions),
                                   .residual = &residual,
                                   .residual_count = 1},
                  user_key(), out);
}

static void put_hint(struct buf *out)
{
    hint_encode(&(struct hint){.target = 1,
                               .sequence = 2,
                               .stored_ms = 3,
                               .key = user_key(),
                               .version = version_of(4, VERSION_VALUE, VERSION_CAUSAL),
                               .replaced = &DOTS[0],
                               .replaced_count = 1,
                               .joined = &DOTS[1],
                               .joined_count = 1,
                               .beside = &DOTS[2],
                               .beside_count = 1},
                out);
}

static void put_dot_sets(struct buf *out)
{
    struct actor_table table = {0};
    struct dotset set;

    dotset_init(&set);
    dotset_add_interval(&set, (struct dotset_interval){0x101, 1, 200});
    dotset_add_interval(&set, (struct dotset_interval){0x101, 300, 301});
    dotset_add_interval(&set, (struct dotset_interval){0x202, 5, 5});
    dotset_pack(&set, &table, out);
    dotset_pack(&set, &table, out);
    dotset_release(&set);
}

static void put_range_tombstone(struct buf *out)
{
    struct range_tombstone range = {
        .dot = DOTS[0], .timestamp = 2, .origin = DOTS[1], .database = 3};

    dotset_init(&range.gone);
    dotset_add_interval(&range.gone, (struct dotset_interval){0x101, 1, 200});
    range_tombstone_put(&range, out);
    dotset_release(&range.gone);
}

static void put_bulk_entry(struct buf *out)
{
    bulk_entry_put(out, &(struct bulk_entry){.database = 1,
                                             .type = VALUE_SET,
                                             .expiry_ms = 300,
                                             .name = BYTES_LITERAL("key"),
                                             .value = BYTES_LITERAL("value")});
}

/* Each flag is set in a header of its own, so that two cannot change places. */
static void put_programs(struct buf *out)
{
    const struct bytes argv[] = {BYTES_LITERAL("GET"), BYTES_LITERAL("key")};
    struct buf watches = arena_buf(&arena, 256);

    program_add_watch(&watches, &(struct program_watch){1, argv[1], {2, DOTS[1], 3, 4}});
    const struct program_header headers[] = {
        {.resp = 3, .notify_events = 5, .user = BYTES_LITERAL("app")},
        {.resp = 2, .watches = buf_bytes(&watches)},
        {.cluster_mode = true},
        {.monitored = true},
        {.restricted = true},
        {.reports_writes = true},
        {.is_tracked = true},
        {.attempt = ATTEMPT_RETRY},
    };
    for (size_t i = 0; i < ARRAY_COUNT(headers); i++) {
        struct buf program = arena_buf(&arena, 256);
        program_begin(&program, &headers[i]);
        program_add(&program, 6, argv, 2);
        program_set_fingerprint(&program, 7);
        buf_put_bytes(out, buf_bytes(&program));
    }
}

static void put_program_output(struct buf *out)
{
    static const enum side_effect_kind KINDS[] = {
        EFFECT_EVENT,   EFFECT_PUBLISH, EFFECT_HITS,           EFFECT_MISSES,
        EFFECT_CALL,    EFFECT_DENIED,  EFFECT_BLOCK,          EFFECT_UNDO,
        EFFECT_WRITTEN, EFFECT_FLUSH,   EFFECT_EXPIRED_FIELDS, EFFECT_TRACKED};
    struct buf effects = arena_buf(&arena, 1024);

    for (size_t i = 0; i < ARRAY_COUNT(KINDS); i++) {
        effects_add(&effects, &(struct side_effect){KINDS[i], 1, 300, BYTES_LITERAL("first"),
                                                    BYTES_LITERAL("second")});
    }
    program_output_abort(out, "ERR text");
    program_add_result(out,
                       &(struct program_result){BYTES_LITERAL("+OK\r\n"), buf_bytes(&effects)});
}

static void put_configuration(struct buf *out)
{
    struct configured_member member = {.ring = {"n1", "eu/r1", 11},
                                       .address = "host:8379",
                                       .id = "first node's id",
                                       .admitted = 12,
                                       .epoch = 13,
                                       .status = MEMBER_LEAVING,
                                       .replaces = 14,
                                       .settled = 15};
    struct configured_partition partition = {.epoch = 16,
                                             .old = {2, 1, 2, {0, 200}},
                                             .new = {3, 3, 1, {1, 2, 3}},
                                             .leaving_count = 1,
                                             .leaving = {4}};
    struct configuration configuration = {.number = 300,
                                          .cluster_id = "the cluster id",
                                          .bootstrap_hash = "bootstrap hash",
                                          .n = 7,
                                          .r = 3,
                                          .w = 5,
                                          .settled = {.n = 6, .r = 2, .w = 4},
                                          .quorum_databases = 17,
                                          .paused = true,
                                          .copies = 18,
                                          .grants = 19,
                                          .generation = 21,
                                          .closed = 20,
                                          .closed_number = 22,
                                          .members_count = 1,
                                          .partitions_count = 1,
                                          .members = &member,
                                          .partitions = &partition};

    configuration_encode(&configuration, out);
    ck_assert(!region_counts_parse(BYTES_LITERAL("eu=3,us=3,tie=1"), &configuration.regions));
    ck_assert(!region_counts_parse(BYTES_LITERAL("eu=3,us=3"), &configuration.settled.regions));
    configuration_encode(&configuration, out);
}

/* A release decodes a configuration that requires a later level, to learn that it must stop. */
static void put_feature_levels(struct buf *out)
{
    struct configured_member member = {.ring = {"n1", "", 1}};
    struct configured_partition partition = {.epoch = 1, .new.count = 1};

    configuration_encode(&(struct configuration){.number = 2,
                                                 .feature_level = 3,
                                                 .required_level = 4,
                                                 .members_count = 1,
                                                 .partitions_count = 1,
                                                 .members = &member,
                                                 .partitions = &partition},
                         out);
    buf_put_u8(out, NODE_FORMAT_FIRST);
}

static void put_ballot(struct buf *out)
{
    struct voter voter = {1, .promised = {2, 3}, .accepted = {4, 5}, arena_buf(&arena, 16)};

    buf_put_bytes(&voter.value, BYTES_LITERAL("value"));
    voter_encode(&voter, out);
}

static void put_table(const struct ring_member *members, unsigned count,
                      const struct region_counts *regions, bool uses_copysets, struct buf *out)
{
    enum { PARTITIONS = 1024 };
    struct buf table = arena_buf(&arena, PARTITIONS * CONFIGURATION_REPLICAS_MAX);
    struct place place;

    const struct place_rules rules = {.partitions_count = PARTITIONS,
                                      .n = regions->count > 0 ? region_counts_total(regions) : 3,
                                      .regions = *regions,
                                      .uses_copysets = uses_copysets};
    place_init_regions(&place, members, count, &rules, NULL);
    for (uint32_t partition = 0; partition < PARTITIONS; partition++) {
        for (unsigned i = 0; i < place_replicas_count(&place); i++) {
            buf_put_u8(&table, (uint8_t)place_replicas(&place, partition)[i]);
        }
    }
    buf_put_be64(out, hash_xxh3(buf_bytes(&table)));
    place_release(&place);
}

/* The first configuration is not stored. Each start computes it from the options again, so another
 * algorithm would look for the data on the wrong nodes. */
static void put_small_tables(bool uses_copysets, struct buf *out)
{
    static const struct ring_member PLAIN[] = {
        {"n1", "", 1}, {"n2", "", 1}, {"n3", "", 1}, {"n4", "", 1}, {"n5", "", 3}};
    static const struct ring_member RACKED[] = {
        {"n1", "eu/a", 1}, {"n2", "eu/a", 2}, {"n3", "eu/b", 1}, {"n4", "eu/c", 1},
        {"n5", "us/a", 1}, {"n6", "us/b", 1}, {"n7", "us/c", 1}, {"n8", "tie", 1}};
    static const struct ring_member INSTANCES[] = {{"a", "", 1},   {"a+1", "", 1}, {"b", "", 1},
                                                   {"b+1", "", 1}, {"c", "", 1},   {"c+1", "", 1}};
    struct region_counts regions = {0};

    for (unsigned count = 1; count <= ARRAY_COUNT(PLAIN); count++) {
        put_table(PLAIN, count, &regions, uses_copysets, out);
    }
    put_table(INSTANCES, ARRAY_COUNT(INSTANCES), &regions, uses_copysets, out);
    put_table(RACKED, ARRAY_COUNT(RACKED), &regions, uses_copysets, out);
    ck_assert(!region_counts_parse(BYTES_LITERAL("eu=3,us=2,tie=1"), &regions));
    put_table(RACKED, ARRAY_COUNT(RACKED), &regions, uses_copysets, out);
}

static void put_first_placement(struct buf *out)
{
    put_small_tables(false /* uses_copysets */, out);
}

/* A cluster that is created at feature level 1 has copysets. */
static void put_first_copysets(struct buf *out)
{
    static const unsigned COUNTS[] = {6, 7, 12, 31, 100}, RACKS[] = {0, 3, 5};
    struct ring_member members[100];

    put_small_tables(true /* uses_copysets */, out);
    for (size_t r = 0; r < ARRAY_COUNT(RACKS); r++) {
        for (unsigned i = 0; i < ARRAY_COUNT(members); i++) {
            members[i] = (struct ring_member){.weight = i == 20 ? 2 : 1};
            snprintf(members[i].name, sizeof(members[i].name), "n%u", i + 1);
            if (RACKS[r] > 0) {
                snprintf(members[i].rack, sizeof(members[i].rack), "r%u", i % RACKS[r]);
            }
        }
        for (size_t c = 0; c < ARRAY_COUNT(COUNTS); c++) {
            put_table(members, COUNTS[c], &(struct region_counts){0}, true /* uses_copysets */,
                      out);
        }
    }
}

static void put_targets(struct buf *out)
{
    struct configured_member member = {.ring = {"n1", "", 1}};
    struct configured_partition partitions[] = {
        {.epoch = 1, .new.count = 1, .target.count = 1},
        {.epoch = 1, .new.count = 1, .target = {.count = 2, .members = {3, 200}}}};

    configuration_encode(&(struct configuration){.number = 2,
                                                 .feature_level = 1,
                                                 .required_level = 1,
                                                 .uses_copysets = true,
                                                 .target_digest = 300,
                                                 .members_count = 1,
                                                 .partitions_count = ARRAY_COUNT(partitions),
                                                 .members = &member,
                                                 .partitions = partitions},
                         out);
}

/* The record and the key of a separate value, and the items that write it and that keep it. */
static void put_separate_value(struct buf *out)
{
    struct attempt_item item = {.key = user_key(),
                                .reads = true,
                                .writes = true,
                                .was_live = true,
                                .version = version_of(1, VERSION_VALUE, VERSION_SEPARATE)};

    object_encode_metadata(&(struct object){.versions = &item.version, .versions_count = 1},
                           item.key, out);
    buf_put_bytes(out, key_of_payload(&arena, item.key));
    attempt_item_encode(&item, out);
    item.version.payload_absent = true;
    item.version.payload = BYTES_LITERAL("");
    attempt_item_encode(&item, out);
}

static void put_flush_record(struct buf *out)
{
    const struct flush_record record = {flush_record_label(1, 2), 3, 4, BYTES_LITERAL("bits")};

    buf_put_bytes(out, flush_record_key(&record, &arena));
    buf_put_bytes(out, flush_record_encode(&record, &arena));
}

static void put_key_uses(struct buf *out)
{
    static const uint8_t KINDS[] = {KEY_USE_ACCESS, KEY_USE_TOUCH, KEY_USE_REPLACE, KEY_USE_FORGET,
                                    KEY_USE_RESTORE};
    struct buf uses = arena_buf(&arena, 256);
    struct data_context context = {.scratch = &arena, .uses = &uses};

    for (size_t i = 0; i < ARRAY_COUNT(KINDS); i++) {
        key_uses_add(&context, (struct key_use){300 + i, 1, 2, 3, KINDS[i]});
    }
    buf_put_bytes(out, key_uses_encode(&context));
}

/* A report of activity has one bit for each kind. */
static void put_alert_kinds(struct buf *out)
{
    for (unsigned kind = 0; kind <= ALERT_DISK_EVICTION; kind++) {
        buf_printf(out, "%s ", alerts_kind_name(kind));
    }
}

static void put_alert_kinds_2_2(struct buf *out)
{
    for (unsigned kind = ALERT_DISK_EVICTION + 1; kind <= ALERT_WRONG_SECRET; kind++) {
        buf_printf(out, "%s ", alerts_kind_name(kind));
    }
}

static void put_later_effects(struct buf *out)
{
    effects_add(out, &(struct side_effect){.kind = EFFECT_TIME, .number = 300});
    effects_add(out, &(struct side_effect){.kind = EFFECT_BLOCK_CONDITION,
                                           .number = 400,
                                           .first = BYTES_LITERAL("condition")});
}

/* The header of a program has one bit for each class of keyspace events. */
static void put_event_classes(struct buf *out)
{
    for (uint32_t bit = 1; bit <= NOTIFY_TYPE_CHANGED; bit *= 2) {
        buf_printf(out, "%s ", parse_format_notify_events(bit, &arena));
    }
}

static void put_alert_kinds_3_0(struct buf *out)
{
    for (unsigned kind = ALERT_WRONG_SECRET + 1; kind <= ALERT_HINTS_FULL; kind++) {
        buf_printf(out, "%s ", alerts_kind_name(kind));
    }
}

/* A record with a floor, a floor of zero, a first rank and a mark, and the items that write the
 * last two. */
static void put_bases_and_marks(struct buf *out)
{
    const struct rank rank = {0x123456789000, DOTS[2], 7};
    struct version versions[] = {
        version_of(1, VERSION_VALUE, VERSION_CAUSAL | VERSION_HAS_BASE),
        version_of(2, VERSION_VALUE, VERSION_CAUSAL | VERSION_HAS_BASE),
        version_of(3, VERSION_VALUE, VERSION_HAS_ORIGIN | VERSION_TRANSACTIONAL | VERSION_HAS_BASE),
        mark_make(rank, 300),
    };

    versions[0].base = versions[2].base = rank;
    versions[3].dot = (struct dot){0x101, 4};
    object_encode(&(struct object){.versions = versions, .versions_count = ARRAY_COUNT(versions)},
                  user_key(), out);
    for (size_t i = 2; i < ARRAY_COUNT(versions); i++) {
        attempt_item_encode(&(struct attempt_item){.key = user_key(),
                                                   .reads = true,
                                                   .writes = true,
                                                   .was_live = true,
                                                   .version = versions[i]},
                            out);
    }
}

static struct bytes page_of(struct tree_node *node)
{
    tree_node_update(node);
    return tree_node_encode(node, BYTES_LITERAL(""), &arena, &(struct buf){0});
}

static struct bytes patch_of(struct bytes page, struct tree_node *node)
{
    struct buf patch = {0};

    tree_node_update(node);
    ck_assert(tree_patch_make(page, node, 512, &arena, &patch));
    return buf_bytes(&patch);
}

/* A leaf gains an element. This gives its parent's page with the patch, and the parent's patch. */
static void put_patches(struct buf *out)
{
    struct tree_child child = {.page = 1, .version = 2};
    const struct tree_entry entries[] = {
        {.key = BYTES_LITERAL("a"), .value = BYTES_LITERAL("first")},
        {.key = BYTES_LITERAL("b"), .value = BYTES_LITERAL("second")},
        {.key = BYTES_LITERAL(""), .child = &child}};
    struct tree_node *leaf = tree_node_new(&arena, 0), *parent = tree_node_new(&arena, 1);

    tree_node_splice(leaf, &arena, 0, 0, &entries[0], 1);
    tree_node_splice(parent, &arena, 0, 0, &entries[2], 1);
    struct bytes leaf_page = page_of(leaf);
    child.totals = leaf->totals;
    struct bytes parent_page = page_of(parent);
    tree_node_splice(leaf, &arena, 1, 0, &entries[1], 1);
    child.patch = patch_of(leaf_page, leaf);
    child.totals = leaf->totals;
    buf_put_bytes(out, page_of(parent));
    buf_put_bytes(out, patch_of(parent_page, parent));
}

/* The field of an exported file that has the older siblings of a key. */
static void put_exported_siblings(struct buf *out)
{
    struct buf list = arena_buf(&arena, 256);

    rdb_sibling_put(&list, (struct rdb_sibling){0, BYTES_LITERAL("oldest")});
    rdb_sibling_put(&list, (struct rdb_sibling){7258118400000, BYTES_LITERAL("newer")});
    rdb_file_put_siblings(out, buf_bytes(&list));
}

/* Nodes refuse each other, or their own data, if one of these options differs. */
static void put_shared_defaults(struct buf *out)
{
    options_init(&options);
    buf_printf(out, "%s %u %u %u %u %u %u %llu", options.cluster_name, options.partitions,
               options.n, options.r, options.w, options.weight, options_quorum_databases(&options),
               (unsigned long long)options.max_value_bytes);
}

static void put_gossip(struct buf *out)
{
    static const enum datagram_kind KINDS[] = {DATAGRAM_PING, DATAGRAM_ACK, DATAGRAM_PING_REQ,
                                               DATAGRAM_NACK, DATAGRAM_RUMORS};
    static const uint8_t STATES[] = {RUMOR_ALIVE, RUMOR_SUSPECT, RUMOR_DEAD, RUMOR_LEFT};
    const struct datagram_key key = {"the cluster id"};
    struct roster roster;

    roster_init(&roster, 2);
    ck_assert(roster_add(&roster, 0, FIRST_ID) && roster_add(&roster, 1, SECOND_ID));
    for (size_t i = 0; i < ARRAY_COUNT(KINDS); i++) {
        struct buf datagram = arena_buf(&arena, DATAGRAM_SIZE_MAX);
        datagram_begin(&datagram, &key,
                       &(struct datagram){.from = FIRST_ID,
                                          .about = SECOND_ID,
                                          .incarnation = rumor_incarnation(1, 2),
                                          .run_id = 3,
                                          .to_run_id = 4,
                                          .sequence = 5,
                                          .kind = KINDS[i],
                                          .number = 6,
                                          .address = BYTES_LITERAL("host:8379")});
        rumor_put(&datagram, &roster,
                  &(struct rumor){.incarnation = 7,
                                  .member = 1,
                                  .state = STATES[i % ARRAY_COUNT(STATES)],
                                  .accusers_count = i == 1});
        datagram_seal(&datagram, &key);
        buf_put_bytes(out, buf_bytes(&datagram));
    }
    roster_release(&roster);
}

static const struct {
    const char *name;
    void (*put)(struct buf *out);
} ENCODINGS[] = {
    {"record", put_record},
    {"hint", put_hint},
    {"dot-sets", put_dot_sets},
    {"range-tombstone", put_range_tombstone},
    {"bulk-entry", put_bulk_entry},
    {"programs", put_programs},
    {"program-output", put_program_output},
    {"configuration", put_configuration},
    {"feature-levels", put_feature_levels},
    {"ballot", put_ballot},
    {"first-placement", put_first_placement},
    {"shared-defaults", put_shared_defaults},
    {"gossip", put_gossip},
    {"first-copysets", put_first_copysets},
    {"targets", put_targets},
    {"separate-value", put_separate_value},
    {"flush-record", put_flush_record},
    {"key-uses", put_key_uses},
    {"alert-kinds", put_alert_kinds},
    {"alert-kinds-2.2", put_alert_kinds_2_2},
    {"later-effects", put_later_effects},
    {"event-classes", put_event_classes},
    {"alert-kinds-3.0", put_alert_kinds_3_0},
    {"bases-and-marks", put_bases_and_marks},
    {"patches", put_patches},
    {"exported-siblings", put_exported_siblings},
};

static struct bytes encoding(size_t index)
{
    struct buf out = arena_buf(&arena, 1 << 14);

    ENCODINGS[index].put(&out);
    return buf_bytes(&out);
}

/* An encrypted datagram has a random salt, so it is checked by decrypting it. */
#define SEALED "encrypted-datagram"

static const struct options *with_secret(void)
{
    options.secret_size = sizeof(FIRST_ID);
    memcpy(options.secret, FIRST_ID, sizeof(FIRST_ID));
    return &options;
}

static bool encoding_is_unchanged(const char *name, struct bytes recorded)
{
    for (size_t i = 0; i < ARRAY_COUNT(ENCODINGS); i++) {
        if (strcmp(name, ENCODINGS[i].name) == 0) {
            return bytes_equal(encoding(i), recorded);
        }
    }
    uint8_t *opened = arena_alloc(&arena, recorded.size);
    return bytes_equal(psk_open_datagram(with_secret(), recorded, opened), bytes_of(name));
}

/* Return whether the first of the recorded datagrams is accepted, at any length. */
static bool gossip_is_accepted(struct bytes recorded)
{
    const struct datagram_key key = {"the cluster id"};
    struct datagram datagram;
    bool is_accepted = false;

    for (size_t size = 0; size <= recorded.size && !is_accepted; size++) {
        is_accepted = datagram_get((struct bytes){recorded.data, size}, &key, &datagram) == OK;
    }
    return is_accepted;
}

static bool stored_encoding_is_unchanged(const char *name, struct bytes recorded)
{
    /* These are only in frames, or in a store with an open transaction. */
    static const char *const TRANSIENT[] = {"intent", "decision", "programs", "program-output"};

    if (strcmp(name, "gossip") == 0) {
        struct buf own = arena_buf(&arena, 1 << 14);
        put_gossip(&own);
        return gossip_is_accepted(buf_bytes(&own)) && !gossip_is_accepted(recorded);
    }
    if (strcmp(name, "dot-sets") == 0) { /* In 1.0, a part of a frame follows them. */
        struct buf own = arena_buf(&arena, 1 << 14);
        put_dot_sets(&own);
        recorded.size = MIN(recorded.size, own.size);
    }
    for (size_t i = 0; i < ARRAY_COUNT(TRANSIENT); i++) {
        if (strcmp(name, TRANSIENT[i]) == 0) {
            return true;
        }
    }
    return encoding_is_unchanged(name, recorded);
}

TEST(every_recorded_encoding_is_unchanged)
{
    FILE *file = create_recording("encodings.txt");
    uint8_t sealed[sizeof(SEALED) + PSK_DATAGRAM_OVERHEAD];

    if (file == NULL) {
        check_recordings("encodings.txt", encoding_is_unchanged, stored_encoding_is_unchanged);
        return;
    }
    for (size_t i = 0; i < ARRAY_COUNT(ENCODINGS); i++) {
        put_line(file, ENCODINGS[i].name, encoding(i));
    }
    put_line(file, SEALED, psk_seal_datagram(with_secret(), BYTES_LITERAL(SEALED), sealed));
    ck_assert_int_eq(fclose(file), 0);
}

/* Return whether a line sets an option that the upgrade to 3.0 tells the operator to remove. */
static bool sets_removed_option(const char *line)
{
    static const char *const REMOVED[] = {
        "background-min-rate ",       "digest-reads ",          "gossip-health-max ",
        "gossip-indirect-probes ",    "gossip-push-pull-ms ",   "gossip-retransmit-mult ",
        "gossip-suspicion-max-mult ", "gossip-suspicion-mult ", "gossip-timeout-min-ms "};

    for (size_t i = 0; i < ARRAY_COUNT(REMOVED); i++) {
        if (strncmp(line, REMOVED[i], strlen(REMOVED[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* Copy a recorded file without those lines. `path` is a template for mkstemp. */
static void copy_current_options(const char *recorded, char *path)
{
    FILE *in = fopen(recorded, "r"), *out = fdopen(mkstemp(path), "w");
    char line[1024];

    ck_assert(in != NULL && out != NULL);
    while (fgets(line, sizeof(line), in) != NULL) {
        ck_assert(sets_removed_option(line) || fputs(line, out) >= 0);
    }
    ck_assert(fclose(in) == 0 && fclose(out) == 0);
}

TEST(every_line_of_a_recorded_configuration_file_is_accepted)
{
    glob_t found = recordings("ringfort.conf");

    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct buf error = arena_buf(&arena, 4096);
        char path[] = "/tmp/ringfort-conf-XXXXXX";
        copy_current_options(found.gl_pathv[i], path);
        options_init(&options);
        enum err err = config_file_read(&options, path, &error);
        ck_assert_int_eq(remove(path), 0);
        ck_assert_msg(err == OK, "%s: %.*s; " ADVICE, found.gl_pathv[i], (int)error.size,
                      error.data);
    }
    globfree(&found);
}

UNIT_MAIN(a_recording_of_this_build_would_have_every_field,
          every_recorded_frame_is_kept_or_is_refused_for_its_version,
          every_recorded_encoding_is_unchanged,
          every_line_of_a_recorded_configuration_file_is_accepted)
