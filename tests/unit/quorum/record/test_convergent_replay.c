/* tests/unit/quorum/record/test_convergent_replay.c - the C code matches model/convergent_model.py.
 *
 * The model prints each ranking, read and write of its schedules. The test encodes the versions
 * with code of its own, repeats the step with convergent.c, and compares the results. */
#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/record/convergent.h"
#include "quorum/record/counter.h"

#include <jansson.h>
#include <stdio.h>

#include "tests/lib/unit.h"

enum mutant mutant_on;

enum { RUNS = 60, PAYLOAD_SIZE_MAX = 1 << 14 };

static uint64_t number_at(const json_t *list, size_t index)
{
    return (uint64_t)json_integer_value(json_array_get(list, index));
}

static int64_t field(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static bool is(const json_t *object, const char *name, const char *text)
{
    const char *value = json_string_value(json_object_get(object, name));

    return value != NULL && strcmp(value, text) == 0;
}

static uint8_t type_of(const json_t *object)
{
    return is(object, "kind", "hash")   ? VALUE_HASH
           : is(object, "kind", "zset") ? VALUE_ZSET
           : is(object, "kind", "set")  ? VALUE_SET
                                        : VALUE_STRING;
}

/* The model's elements hold a number, whatever their type. */
static struct bytes value_of(uint8_t type, uint64_t number, struct arena *arena)
{
    uint8_t *score = arena_alloc(arena, ELEMENTS_SCORE_SIZE);

    elements_set_score(score, (double)number);
    return type == VALUE_ZSET ? (struct bytes){score, ELEMENTS_SCORE_SIZE}
                              : bytes_of(arena_printf(arena, "%llu", (unsigned long long)number));
}

static void put_sized(struct buf *out, struct bytes bytes)
{
    buf_put_varint(out, bytes.size);
    buf_put_bytes(out, bytes);
}

/* An entry is [name, timestamp, actor, first, is a sum, number]. */
static void put_entry(struct buf *out, const json_t *version, const json_t *entry,
                      struct arena *arena)
{
    const json_t *context = json_object_get(version, "context");
    bool is_sum = json_is_true(json_array_get(entry, 4));
    size_t writer = 0;

    while (number_at(json_array_get(context, writer), 0) != number_at(entry, 2) ||
           number_at(json_array_get(context, writer), 1) != number_at(entry, 3)) {
        ck_assert_uint_lt(++writer, json_array_size(context));
    }
    put_sized(out, bytes_of(json_string_value(json_array_get(entry, 0))));
    buf_put_varint(out, 2 * writer + is_sum);
    buf_put_varint(out, number_at(entry, 1) - number_at(entry, 3));
    put_sized(out, value_of(is_sum ? VALUE_HASH : type_of(version), number_at(entry, 5), arena));
}

static struct version version_of(const json_t *json, struct arena *arena)
{
    const json_t *dot = json_object_get(json, "dot"), *ttl = json_object_get(json, "ttl");
    const json_t *context = json_object_get(json, "context");
    const json_t *entries = json_object_get(json, "entries");
    struct version version = {.dot = {number_at(dot, 0), number_at(dot, 1)},
                              .timestamp = (uint64_t)field(json, "ts"),
                              .expiry_ms = field(json, "expiry"),
                              .kind = is(json, "kind", "string")};

    if (type_of(json) == VALUE_STRING) {
        if (is(json, "kind", "counter")) {
            version.kind = VERSION_COUNTER;
        }
        return version;
    }
    struct buf out = arena_buf(arena, PAYLOAD_SIZE_MAX);
    buf_put_u8(&out, type_of(json));
    buf_put_be64(&out, (uint64_t)field(json, "floor"));
    buf_put_be64(&out, number_at(ttl, 0));
    if (json_is_array(ttl)) {
        buf_put_be64(&out, number_at(ttl, 1));
        buf_put_be64(&out, number_at(ttl, 3));
    }
    buf_put_varint(&out, json_array_size(context));
    for (size_t i = 0; i < 3 * json_array_size(context); i++) {
        buf_put_be64(&out, number_at(json_array_get(context, i / 3), i % 3));
    }
    for (size_t i = 0; i < json_array_size(entries); i++) {
        put_entry(&out, json, json_array_get(entries, i), arena);
    }
    version.kind = VERSION_CONVERGENT;
    version.expiry_ms = (int64_t)number_at(ttl, 2);
    version.payload = buf_bytes(&out);
    version.payload_size = out.size;
    ASSERT(convergent_is_valid(&version));
    return version;
}

static struct object object_of(const json_t *list, struct arena *arena)
{
    uint32_t count = (uint32_t)json_array_size(list);
    struct object object = {.versions = ARENA_ARRAY(arena, struct version, count),
                            .versions_count = count,
                            .versions_capacity = count};

    for (uint32_t i = 0; i < count; i++) {
        object.versions[i] = version_of(json_array_get(list, i), arena);
    }
    return object;
}

/* -- The steps. Each returns true if the C code agrees with the model. */

/* The model stores a flush until it is collected. Here it is an implied tombstone. */
static bool prunes_alike(const json_t *step, struct arena *arena)
{
    const json_t *kept = json_object_get(step, "kept");
    struct object object = object_of(json_object_get(step, "versions"), arena);
    uint32_t found = 0;

    object_rank(&object, arena);
    for (size_t i = 0; i < json_array_size(kept); i++) {
        const struct version wanted = version_of(json_array_get(kept, i), arena);
        const struct version *held = object_find(&object, wanted.dot);
        if (held != NULL
                ? !bytes_equal(held->payload, wanted.payload) || held->expiry_ms != wanted.expiry_ms
                : !is(json_array_get(kept, i), "kind", "flush")) {
            return false;
        }
        found += held != NULL;
    }
    return found == object.versions_count;
}

static bool has_element(const struct version *shown, const json_t *pair, struct arena *arena)
{
    struct reader in = elements_reader(shown->payload);
    struct elements_item item;

    while (elements_next(&in, &item)) {
        if (bytes_equal(item.name, bytes_of(json_string_value(json_array_get(pair, 0))))) {
            return bytes_equal(item.value, value_of(shown->type, number_at(pair, 1), arena));
        }
    }
    return false;
}

static bool reads_alike(const json_t *step, struct arena *arena)
{
    const struct object object = object_of(json_object_get(step, "versions"), arena);
    const struct version *shown = object_shown(&object, field(step, "wall"), arena);
    const json_t *elements = json_object_get(step, "elements");
    struct elements_item item;
    size_t count = 0;

    if (convergent_needs_compaction(&object, field(step, "wall"), arena) !=
        json_is_true(json_object_get(step, "is_garbage"))) {
        return false;
    }
    if (shown == NULL || shown->type == VALUE_STRING) {
        return shown == NULL ? json_is_null(json_object_get(step, "kind"))
                             : is(step, "kind", "string");
    }
    for (struct reader in = elements_reader(shown->payload); elements_next(&in, &item); count++) {
        if (count >= json_array_size(elements) ||
            !has_element(shown, json_array_get(elements, count), arena)) {
            return false;
        }
    }
    return count == json_array_size(elements) && shown->type == type_of(step) &&
           shown->expiry_ms == field(step, "expiry");
}

/* Return a sum over the header and the bytes of a payload that ignores the order and the numbering
 * of writers and entries. */
static uint64_t fingerprint(const struct version *version)
{
    struct reader in = reader_of(version->payload);
    uint64_t sum = reader_u8(&in) + 3 * reader_be64(&in) + 5 * (uint64_t)version->expiry_ms;
    uint64_t ttl = reader_be64(&in);

    sum += ttl != 0 ? 7 * ttl + hash_xxh3(reader_bytes(&in, 16)) : 0;
    uint64_t count = reader_varint(&in), *writers = mem_alloc_zero(count + 1, sizeof(uint64_t));
    for (uint64_t i = 0; i < count; i++) {
        sum += writers[i] = hash_xxh3(reader_bytes(&in, 24));
    }
    while (reader_left(&in) > 0) {
        uint64_t hash = hash_xxh3(reader_bytes(&in, reader_varint(&in)));
        uint64_t source = reader_varint(&in);
        hash += writers[source / 2] + source % 2 + 2 * reader_varint(&in);
        sum += hash_seeded(reader_bytes(&in, reader_varint(&in)), hash);
    }
    mem_free(writers);
    return sum;
}

static bool writes_alike(const json_t *step, struct arena *arena)
{
    const struct object object = object_of(json_object_get(step, "versions"), arena);
    const json_t *json = json_object_get(step, "written");
    const struct version wanted = version_of(json, arena);
    const char *name = json_string_value(json_object_get(step, "name"));
    const struct edit_change change = {
        is(step, "verb", "increment") ? EDIT_INCREMENT
        : is(step, "verb", "remove")  ? EDIT_REMOVE
                                      : EDIT_PUT,
        {bytes_of(name != NULL ? name : ""),
         value_of(type_of(json), (uint64_t)field(step, "number"), arena)}};
    const struct edit edit = {.type = type_of(json),
                              .changes = &change,
                              .changes_count = !is(step, "verb", "expire"),
                              .replaces = is(step, "verb", "restore"),
                              .sets_expiry = is(step, "verb", "expire"),
                              .expiry_ms = field(step, "expiry")};
    struct convergent *joined = convergent_join(&object, field(step, "wall"), arena);
    uint64_t after = convergent_timestamp(joined);

    if (wanted.timestamp <= after || (!edit.replaces && after < (uint64_t)field(json, "floor"))) {
        return false;
    }
    struct version written = convergent_write(joined, &edit, wanted.dot, wanted.timestamp, arena);
    return convergent_is_valid(&written) && fingerprint(&written) == fingerprint(&wanted);
}

static bool agrees(const json_t *step, enum mutant mutant, struct arena *arena)
{
    mutant_on = mutant;
    arena_reset(arena);
    return is(step, "step", "prune")  ? prunes_alike(step, arena)
           : is(step, "step", "read") ? reads_alike(step, arena)
                                      : writes_alike(step, arena);
}

TEST(every_step_of_the_model_has_the_same_effect_here_and_kills_the_mutants)
{
    enum mutant alive[] = {
        MUTANT_convergent_removal_forgotten,    MUTANT_convergent_not_trimmed,
        MUTANT_convergent_sum_from_any_version, MUTANT_convergent_sum_new_timestamp,
        MUTANT_convergent_latest_ttl_wins,      MUTANT_convergent_ttl_series_forgotten,
        MUTANT_convergent_empty_kept,           MUTANT_convergent_floor_spares_strings,
        MUTANT_convergent_floor_not_stored,     MUTANT_convergent_write_below_floor,
        MUTANT_convergent_only_winner_stored,   MUTANT_convergent_included_version_kept,
        MUTANT_convergent_creation_keeps_ttl,   MUTANT_convergent_ttl_ends_by_wall_clock,
        MUTANT_convergent_series_begins_by_hlc, MUTANT_convergent_series_ignores_skew,
        MUTANT_convergent_counter_drops_floor};
    char command[128], *text = NULL;
    size_t capacity = 0, steps = 0;
    struct arena arena;

    (void)snprintf(command, sizeof(command), "python3 -B model/convergent_model.py --trace %d",
                   RUNS);
    FILE *trace = popen(command, "r");
    ck_assert_ptr_nonnull(trace);
    arena_init(&arena, 1 << 16);
    for (; getline(&text, &capacity, trace) > 0; steps++) {
        json_t *step = json_loads(text, 0, NULL);
        if (step == NULL || !agrees(step, MUTANT_none, &arena)) {
            ck_abort_msg("step %zu differs: %.1500s", steps, text);
        }
        for (size_t i = 0; i < ARRAY_COUNT(alive); i++) {
            if (alive[i] == MUTANT_none || !agrees(step, alive[i], &arena)) {
                alive[i] = MUTANT_none;
            }
        }
        json_decref(step);
    }
    free(text);
    arena_release(&arena);
    ck_assert_int_eq(pclose(trace), 0);
    for (size_t i = 0; i < ARRAY_COUNT(alive); i++) {
        ck_assert_msg(alive[i] == MUTANT_none, "mutant %zu has survived", i);
    }
    printf("COUNT convergent_model_steps %zu\n", steps);
}

UNIT_MAIN(every_step_of_the_model_has_the_same_effect_here_and_kills_the_mutants)
