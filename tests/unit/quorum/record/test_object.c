/* tests/unit/quorum/record/test_object.c - the ranking of versions, and the stored record. */
#include "quorum/record/object.h"

#include "base/hash.h"
#include "base/prng.h"
#include "quorum/record/rank.h"
#include "quorum/record/timestamp.h"
#include "tests/lib/unit.h"

#include <string.h>

static const struct bytes key = {(const uint8_t *)"stored key", 10};

/* Kinds of versions, as two bits. */
enum { PLAIN = 0, CAUSAL = 1, DELETED = 2, KINDS = 4 };

static struct version version_of(unsigned kind, uint64_t actor, uint64_t counter,
                                 uint64_t timestamp)
{
    struct version version = {
        .dot = {actor, counter},
        .timestamp = timestamp,
        .kind = kind & DELETED ? VERSION_TOMBSTONE : VERSION_VALUE,
        .flags = kind & CAUSAL,
    };

    if (!(kind & DELETED)) {
        version.payload = BYTES_LITERAL("value");
        version.payload_size = version.payload.size;
    }
    return version;
}

static struct buf encoded(const struct object *object)
{
    struct buf buf;

    buf_init(&buf, SIZE_MAX);
    if (!object_is_empty(object)) {
        object_encode(object, key, &buf);
    }
    return buf;
}

static bool version_equal(const struct version *a, const struct version *b)
{
    return dot_equal(a->dot, b->dot) && a->timestamp == b->timestamp &&
           a->expiry_ms == b->expiry_ms && a->kind == b->kind && a->flags == b->flags &&
           a->revision == b->revision && dot_equal(a->origin, b->origin) &&
           a->payload_absent == b->payload_absent && a->payload_size == b->payload_size &&
           bytes_equal(a->payload, b->payload);
}

static bool object_equal(const struct object *a, const struct object *b)
{
    bool same = a->versions_count == b->versions_count && a->residual_count == b->residual_count;

    for (uint32_t i = 0; same && i < a->versions_count; i++) {
        same = version_equal(&a->versions[i], &b->versions[i]);
    }
    for (uint32_t i = 0; same && i < a->residual_count; i++) {
        same = dot_equal(a->residual[i], b->residual[i]);
    }
    return same;
}

/* Four versions of two actors: `kinds` has two bits for each, `times` one of 1..3. */
enum { WORLD = 4, WORLD_KINDS = 256, WORLD_TIMES = 81 };

static void world_of(unsigned kinds, unsigned times, struct version versions[WORLD])
{
    for (unsigned i = 0; i < WORLD; i++) {
        versions[i] = version_of(kinds % KINDS, 1 + i % 2, 1 + i / 2, 1 + times % 3);
        kinds /= KINDS;
        times /= 3;
    }
}

/* The reference rule: causal values and the version of highest rank remain. */
static bool must_stay(const struct version versions[WORLD], unsigned index)
{
    bool top = true;

    for (unsigned i = 0; i < WORLD; i++) {
        top = top && (i == index || version_compare_rank(&versions[i], &versions[index]) < 0);
    }
    return top ||
           (versions[index].flags == VERSION_CAUSAL && versions[index].kind == VERSION_VALUE);
}

static void order_of(unsigned number, unsigned count, unsigned order[])
{
    unsigned left[8] = {0, 1, 2, 3, 4, 5, 6, 7};

    for (unsigned i = 0; i < count; i++) {
        unsigned at = number % (count - i);
        number /= count - i;
        order[i] = left[at];
        memmove(&left[at], &left[at + 1], (7 - at) * sizeof(left[0]));
    }
}

/* The fifth event is a write that replaces and outranks the last version. */
TEST(the_order_of_inserts_and_replacements_does_not_matter)
{
    const struct version writes = version_of(CAUSAL, 3, 1, 9);
    struct dotset vector;
    struct arena arena;
    int orders = 0;

    dotset_init(&vector);
    arena_init(&arena, 4096);
    for (unsigned world = 0; world < WORLD_KINDS * WORLD_TIMES; world += 7) {
        struct version versions[WORLD];
        struct buf first = {0};
        world_of(world % WORLD_KINDS, world / WORLD_KINDS, versions);
        for (unsigned number = 0; number < 120; number++, orders++) {
            unsigned order[WORLD + 1];
            struct object object;
            object_init(&object);
            order_of(number, WORLD + 1, order);
            for (unsigned i = 0; i < WORLD + 1; i++) {
                if (order[i] < WORLD) {
                    (void)object_insert(&object, &vector, &versions[order[i]], &arena);
                } else {
                    (void)object_insert(&object, &vector, &writes, &arena);
                    object_drop(&object, versions[WORLD - 1].dot, &arena);
                }
            }
            struct buf record = encoded(&object);
            if (number == 0) {
                first = record;
                continue;
            }
            if (!bytes_equal(buf_bytes(&first), buf_bytes(&record))) {
                ck_abort_msg("world %u, order %u", world, number);
            }
            buf_release(&record);
        }
        buf_release(&first);
        arena_reset(&arena);
    }
    arena_release(&arena);
    printf("COUNT object_orders %d\n", orders);
}

TEST(only_causal_values_and_the_highest_rank_stay)
{
    struct dotset vector;
    struct arena arena;

    dotset_init(&vector);
    arena_init(&arena, 4096);
    for (unsigned world = 0; world < WORLD_KINDS * WORLD_TIMES; world++) {
        struct version versions[WORLD];
        struct object object;
        object_init(&object);
        world_of(world % WORLD_KINDS, world / WORLD_KINDS, versions);
        for (unsigned i = 0; i < WORLD; i++) {
            bool held = object_insert(&object, &vector, &versions[i], &arena);
            if (held != (object_find(&object, versions[i].dot) != NULL)) {
                ck_abort_msg("world %u", world);
            }
        }
        bool good = true;
        const struct version *top = object_top(&object);
        for (unsigned i = 0; i < WORLD; i++) {
            const struct version *held = object_find(&object, versions[i].dot);
            good = good && (held != NULL) == must_stay(versions, i);
            good = good && object_residual_has(&object, versions[i].dot) == (held == NULL);
            good = good && version_compare_rank(&versions[i], top) <= 0;
        }
        if (!good) {
            ck_abort_msg("world %u", world);
        }
        arena_reset(&arena);
    }
    arena_release(&arena);
}

TEST(a_version_that_is_known_is_not_inserted_again)
{
    struct version version = version_of(PLAIN, 1, 1, 5);
    struct dotset vector, empty;
    struct arena arena;
    struct object object;

    dotset_init(&vector);
    dotset_init(&empty);
    arena_init(&arena, 4096);
    object_init(&object);
    (void)dotset_add(&vector, version.dot);
    ck_assert(!object_insert(&object, &vector, &version, &arena));
    ck_assert(object_is_empty(&object));
    ck_assert(object_insert(&object, &empty, &version, &arena));
    ck_assert(object_insert(&object, &empty, &version, &arena)); /* Held already. */
    ck_assert_uint_eq(object.versions_count, 1);
    object_drop(&object, version.dot, &arena);
    object_drop(&object, version.dot, &arena);
    ck_assert_uint_eq(object.residual_count, 1);
    ck_assert(!object_insert(&object, &empty, &version, &arena));
    ck_assert_ptr_null(object_top(&object));
    ck_assert(object_covers(&object, &empty, version.dot));
    object_prune_residual(&object, &vector);
    ck_assert(object_is_empty(&object));
    ck_assert(!object_covers(&object, &empty, version.dot));
    dotset_release(&vector);
    arena_release(&arena);
}

TEST(removal_leaves_no_residual_and_pruning_keeps_uncovered_dots)
{
    struct dotset vector;
    struct arena arena;
    struct object object;

    dotset_init(&vector);
    arena_init(&arena, 4096);
    for (uint64_t covered = 0; covered < 64; covered++) {
        object_init(&object);
        for (uint64_t i = 0; i < 6; i++) {
            struct version version = version_of(CAUSAL, 1 + i, 1, 9);
            (void)object_insert(&object, &vector, &version, &arena);
        }
        object_remove(&object, (struct dot){7, 1}); /* Not held: nothing happens. */
        object_remove(&object, (struct dot){3, 1});
        ck_assert_uint_eq(object.versions_count, 5);
        ck_assert_uint_eq(object.residual_count, 0);
        for (uint64_t i = 0; i < 6; i++) {
            object_drop(&object, (struct dot){6 - i, 1}, &arena);
            if (covered >> i & 1) {
                (void)dotset_add(&vector, (struct dot){1 + i, 1});
            }
        }
        ck_assert_uint_eq(object.versions_count, 0);
        object_prune_residual(&object, &vector);
        for (uint64_t i = 0; i < 6; i++) {
            bool has = object_residual_has(&object, (struct dot){1 + i, 1});
            ck_assert(has == !(covered >> i & 1));
        }
        dotset_release(&vector);
        arena_reset(&arena);
    }
    arena_release(&arena);
}

/* Only the range tombstone itself may bring its dot into a dot set. */
TEST(an_implied_tombstone_leaves_no_residual)
{
    struct version tombstone = version_of(DELETED, 1, 1, 10), write = version_of(PLAIN, 2, 1, 20);
    struct dotset none = {0};
    struct object object;
    struct arena arena;

    arena_init(&arena, 4096);
    tombstone.flags |= VERSION_IMPLIED;
    object_init(&object);
    ck_assert(object_insert(&object, &none, &tombstone, &arena));
    ck_assert(object_insert(&object, &none, &write, &arena));
    ck_assert_uint_eq(object.versions_count, 1);
    ck_assert_uint_eq(object.residual_count, 0);
    /* The tombstone returns and is outranked again. */
    ck_assert(!object_insert(&object, &none, &tombstone, &arena));
    ck_assert_uint_eq(object.residual_count, 0);

    object_init(&object);
    ck_assert(object_insert(&object, &none, &tombstone, &arena));
    object_drop(&object, tombstone.dot, &arena);
    ck_assert(object_is_empty(&object));
    arena_release(&arena);
}

TEST(an_expired_version_is_a_tombstone_with_the_same_rank)
{
    struct version version = version_of(CAUSAL, 1, 1, 5), other = version_of(CAUSAL, 2, 1, 6);
    struct dotset vector;
    struct arena arena;
    struct object object;

    dotset_init(&vector);
    arena_init(&arena, 4096);
    object_init(&object);
    version.expiry_ms = 1000;
    ck_assert(!version_is_gone(&version, 999));
    ck_assert(version_is_gone(&version, 1000));
    ck_assert(!version_is_gone(&other, INT64_MAX)); /* An expiry time of 0 means no TTL. */
    ck_assert(object_insert(&object, &vector, &version, &arena));
    ck_assert_uint_eq(object_expire(&object, 999, &arena), 0);
    struct object alone = object_clone(&object, &arena);
    ck_assert_uint_eq(object_expire(&alone, 1000, &arena), 1);
    ck_assert_uint_eq(object_expire(&alone, 1000, &arena), 0);
    ck_assert_int_eq(object.versions[0].kind, VERSION_VALUE); /* The original is unchanged. */
    struct version tombstone = version_of(CAUSAL | DELETED, 1, 1, 5);
    ck_assert(version_equal(&alone.versions[0], &tombstone));
    /* A sibling of higher rank supersedes the tombstone. */
    ck_assert(object_insert(&object, &vector, &other, &arena));
    ck_assert_uint_eq(object.versions_count, 2);
    ck_assert_uint_eq(object_expire(&object, 1000, &arena), 1);
    ck_assert_uint_eq(object.versions_count, 1);
    ck_assert(object_residual_has(&object, version.dot));
    arena_release(&arena);
}

/* Return a TTL update of `version` as it is replicated, without the payload. */
static struct version ttl_update_of(const struct version *version, struct dot dot)
{
    struct version update = *version;

    update.dot = dot;
    update.origin = version_origin(version);
    update.revision++;
    update.flags |= VERSION_HAS_ORIGIN;
    update.payload = (struct bytes){NULL, 0};
    update.payload_absent = true;
    return update;
}

TEST(a_ttl_update_ranks_just_above_its_origin)
{
    /* The timestamps are equal, and the dots alone would give another order. */
    struct version write = version_of(PLAIN, 5, 9, 7), other = version_of(PLAIN, 6, 1, 7);
    struct version update = ttl_update_of(&write, (struct dot){9, 1});
    struct version again = ttl_update_of(&update, (struct dot){1, 1});
    struct version rival = ttl_update_of(&update, (struct dot){1, 2});
    const struct version *order[] = {&write, &update, &again, &rival, &other};

    for (unsigned i = 0; i < ARRAY_COUNT(order); i++) {
        for (unsigned j = 0; j < ARRAY_COUNT(order); j++) {
            int rank = version_compare_rank(order[i], order[j]);
            ck_assert_int_eq((rank > 0) - (rank < 0), (i > j) - (i < j));
        }
    }
}

TEST(a_ttl_update_without_payload_needs_its_value_unless_it_is_superseded)
{
    struct version write = version_of(PLAIN, 5, 9, 7), later = version_of(PLAIN, 1, 1, 8);
    const struct version update = ttl_update_of(&write, (struct dot){9, 1});
    struct version recalled = update;
    struct dotset vector;
    struct arena arena;
    struct object object;

    dotset_init(&vector);
    arena_init(&arena, 4096);
    object_init(&object);
    ck_assert(!object_fill_payload(&object, &vector, &recalled));
    ck_assert(object_insert(&object, &vector, &write, &arena));
    ck_assert(object_fill_payload(&object, &vector, &recalled));
    ck_assert(bytes_equal(recalled.payload, write.payload));
    ck_assert(!recalled.payload_absent);
    /* The original write has expired here, so its value is gone. */
    struct object expired = object_clone(&object, &arena);
    expired.versions[0].expiry_ms = 1;
    ck_assert_uint_eq(object_expire(&expired, 1, &arena), 1);
    recalled = update;
    ck_assert(!object_fill_payload(&expired, &vector, &recalled));
    ck_assert(recalled.payload_absent);
    /* A later write supersedes the update, so no payload is needed. */
    ck_assert(object_insert(&expired, &vector, &later, &arena));
    ck_assert(object_fill_payload(&expired, &vector, &recalled));
    ck_assert(!object_insert(&expired, &vector, &recalled, &arena));
    arena_release(&arena);
}

TEST(an_updated_counter_ttl_above_a_tombstone_needs_its_payload)
{
    struct version ttl = version_of(PLAIN, 3, 1, 7), end = version_of(DELETED, 2, 1, 7);
    struct version later = version_of(DELETED, 2, 2, 8);
    struct dotset vector;
    struct arena arena;
    struct object object;

    dotset_init(&vector);
    arena_init(&arena, 4096);
    object_init(&object);
    ttl.kind = VERSION_COUNTER_TTL;
    struct version update = ttl_update_of(&ttl, (struct dot){3, 2});
    ck_assert(object_insert(&object, &vector, &end, &arena));
    /* The update would survive, so it needs the floor in its payload. */
    ck_assert(!object_fill_payload(&object, &vector, &update));
    ck_assert(object_insert(&object, &vector, &later, &arena));
    ck_assert(object_fill_payload(&object, &vector, &update));
    ck_assert(!object_insert(&object, &vector, &update, &arena));
    arena_release(&arena);
}

/* Two counter TTLs were set concurrently, and the higher one has expired and become a tombstone.
 * The lower one must end whether it arrives before or after the tombstone. */
TEST(the_lower_counter_ttl_ends_with_the_higher_in_any_order)
{
    struct version lower = version_of(PLAIN, 1, 1, 7), higher = version_of(PLAIN, 2, 1, 7);
    struct dotset vector;
    struct arena arena;

    dotset_init(&vector);
    arena_init(&arena, 4096);
    lower.kind = higher.kind = VERSION_COUNTER_TTL;
    struct version end = ttl_update_of(&higher, (struct dot){1, 2});
    end.kind = VERSION_TOMBSTONE;
    end.payload_absent = false;
    end.payload_size = 0;
    const struct version *versions[] = {&lower, &higher, &end};
    for (unsigned number = 0; number < 6; number++) {
        struct object object;
        unsigned order[3];
        object_init(&object);
        order_of(number, 3, order);
        for (unsigned i = 0; i < 3; i++) {
            (void)object_insert(&object, &vector, versions[order[i]], &arena);
            if (order[i] == 2) {
                object_drop(&object, higher.dot, &arena);
            }
        }
        ck_assert_uint_eq(object.versions_count, 1);
        ck_assert(dot_equal(object.versions[0].dot, end.dot));
    }
    arena_release(&arena);
}

/* Return an object with `versions` siblings, `residual` dots and payloads of various sizes. */
static struct object some_object(struct prng *prng, unsigned versions, unsigned residual,
                                 struct arena *arena)
{
    struct object object;
    struct dotset vector;

    object_init(&object);
    dotset_init(&vector);
    for (unsigned i = 0; i < versions; i++) {
        struct version version =
            version_of(CAUSAL, prng_next(prng), prng_next(prng) >> prng_below(prng, 64) | 1, i);
        version.expiry_ms = (int64_t)prng_next(prng);
        version.timestamp = prng_next(prng) & TIMESTAMP_MAX;
        if (prng_chance(prng, 3)) {
            version.flags |= VERSION_HAS_ORIGIN;
            version.revision = prng_next(prng) | 1;
            version.origin = (struct dot){prng_next(prng), prng_next(prng) >> 20 | 1};
        }
        version.payload.size = version.payload_size = prng_below(prng, 300);
        version.payload.data = arena_alloc_zero(arena, version.payload.size);
        (void)object_insert(&object, &vector, &version, arena);
    }
    for (unsigned i = 0; i < residual; i++) {
        object_drop(&object, (struct dot){prng_next(prng), prng_next(prng) | 1}, arena);
    }
    return object;
}

TEST(a_record_survives_encoding_and_every_flipped_bit_is_refused)
{
    struct arena arena;
    struct prng prng;
    long flips = 0;

    arena_init(&arena, 4096);
    prng_init(&prng, 3);
    for (unsigned shape = 1; shape < 25; shape++) {
        struct object object = some_object(&prng, shape % 5, shape / 5, &arena), back;
        struct buf record = encoded(&object);
        struct bytes other = BYTES_LITERAL("stored kez");
        ck_assert_int_eq(object_decode(buf_bytes(&record), key, &arena, &back), OK);
        ck_assert(object_equal(&object, &back));
        ck_assert_int_eq(object_decode(buf_bytes(&record), other, &arena, &back), ERR_CORRUPT);
        for (size_t bit = 0; bit < record.size * 8; bit++, flips++) {
            record.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
            enum err err = object_decode(buf_bytes(&record), key, &arena, &back);
            if (err != (bit < 8 ? ERR_UNSUPPORTED : ERR_CORRUPT)) {
                ck_abort_msg("bit %zu of shape %u: %s", bit, shape, err_text(err));
            }
            record.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        }
        for (size_t size = 0; size < record.size; size++) {
            struct bytes part = {record.data, size};
            if (object_decode(part, key, &arena, &back) == OK) {
                ck_abort_msg("%zu bytes of shape %u", size, shape);
            }
        }
        buf_release(&record);
        arena_reset(&arena);
    }
    arena_release(&arena);
    printf("COUNT object_flips %ld\n", flips);
}

/* A malformed record with a valid checksum must be refused or be safe to read. */
TEST(a_malformed_record_with_a_valid_checksum_is_safe)
{
    enum { RUNS = 20000 };
    struct arena arena;
    struct prng prng;

    arena_init(&arena, 4096);
    prng_init(&prng, 5);
    for (int run = 0; run < RUNS; run++) {
        struct object object = some_object(&prng, (unsigned)prng_below(&prng, 4), 1, &arena), back;
        struct buf record = encoded(&object);
        size_t size =
            record.size - (prng_chance(&prng, 2) ? prng_below(&prng, record.size - 9) : 0);
        for (int change = 0; change < 3; change++) {
            record.data[9 + prng_below(&prng, record.size - 9)] = (uint8_t)prng_next(&prng);
        }
        be64_set(record.data + 1, hash_xxh3_2(key, (struct bytes){record.data + 9, size - 9}));
        enum err err = object_decode((struct bytes){record.data, size}, key, &arena, &back);
        ck_assert(err == OK || err == ERR_MALFORMED);
        for (uint32_t i = 0; err == OK && i < back.versions_count; i++) {
            ck_assert_uint_eq(back.versions[i].payload.size, back.versions[i].payload_size);
            /* The sanitizer checks the payload's bounds. */
            (void)hash_xxh3(back.versions[i].payload);
        }
        buf_release(&record);
        arena_reset(&arena);
    }
    arena_release(&arena);
}

TEST(the_extension_of_a_record_is_ignored_but_enters_the_checksum)
{
    struct arena arena;
    struct prng prng;

    arena_init(&arena, 4096);
    prng_init(&prng, 3);
    struct object object = some_object(&prng, 2, 1, &arena), back;
    struct buf record = encoded(&object);
    buf_put_bytes(&record, BYTES_LITERAL("a newer field"));
    ck_assert_int_eq(object_decode(buf_bytes(&record), key, &arena, &back), ERR_CORRUPT);
    be64_set(record.data + 1, hash_xxh3_2(key, (struct bytes){record.data + 9, record.size - 9}));
    ck_assert_int_eq(object_decode(buf_bytes(&record), key, &arena, &back), OK);
    ck_assert(object_equal(&object, &back));
    buf_release(&record);
    arena_release(&arena);
}

TEST(a_record_with_a_timestamp_beyond_the_maximum_is_malformed)
{
    struct arena arena;
    struct prng prng;

    arena_init(&arena, 4096);
    prng_init(&prng, 3);
    struct object object = some_object(&prng, 1, 0, &arena), back;
    object.versions[0].timestamp = TIMESTAMP_MAX + 1;
    struct buf record = encoded(&object);
    ck_assert_int_eq(object_decode(buf_bytes(&record), key, &arena, &back), ERR_MALFORMED);
    buf_release(&record);
    arena_release(&arena);
}

TEST(kinds_and_flags_must_be_known_and_only_a_plain_value_has_a_type)
{
    static const struct {
        uint8_t kind, flags, type;
        enum err result;
    } CASES[] = {
        {VERSION_VALUE, 0, VALUE_STREAM, OK},
        {VERSION_VALUE, 0, VALUE_TYPES_COUNT, ERR_MALFORMED},
        {VERSION_VALUE, VERSION_CAUSAL, VALUE_HASH, ERR_MALFORMED},
        {VERSION_COUNTER, 0, VALUE_HASH, ERR_MALFORMED},
        {VERSION_TOMBSTONE, 0, VALUE_HASH, ERR_MALFORMED},
        {VERSION_TTL_MARK + 1, 0, VALUE_STRING, ERR_MALFORMED},
        {VERSION_VALUE, VERSION_SEPARATE, VALUE_STRING, OK},
        {VERSION_VALUE, VERSION_SEPARATE, VALUE_LIST, ERR_MALFORMED},
        {VERSION_VALUE, VERSION_SEPARATE | VERSION_CAUSAL, VALUE_STRING, ERR_MALFORMED},
        {VERSION_VALUE, 0x04, VALUE_STRING, ERR_MALFORMED},
    };
    struct arena arena;

    arena_init(&arena, 4096);
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct version version = {.dot = {1, 1},
                                  .expiry_ms = 5,
                                  .kind = CASES[i].kind,
                                  .flags = CASES[i].flags,
                                  .type = CASES[i].type};
        struct object object = {.versions = &version, .versions_count = 1}, back;
        struct buf record = encoded(&object);
        ck_assert_int_eq(object_decode(buf_bytes(&record), key, &arena, &back), CASES[i].result);
        if (CASES[i].result == OK) {
            ck_assert_int_eq(back.versions[0].type, CASES[i].type);
            ck_assert_uint_eq(object_expire(&back, 5, &arena), 1);
            ck_assert(!version_is_head(&back.versions[0]));
        }
        buf_release(&record);
    }
    arena_release(&arena);
}

TEST(the_time_of_a_write_includes_the_gap_and_is_unknown_at_the_bottom)
{
    const uint64_t timestamp = 5000ULL << 16;

    ck_assert_int_eq(rank_written_ms((struct rank){timestamp, {7, 1}, 3}), 5000);
    ck_assert_int_eq(rank_written_ms((struct rank){timestamp, RANK_BOTTOM.origin, 1}), 7000);
    ck_assert_int_eq(rank_written_ms((struct rank){1, RANK_BOTTOM.origin, 1}), 0);
}

TEST(metadata_decodes_alone_and_detects_any_damage_of_its_payload)
{
    struct version versions[] = {version_of(PLAIN, 1, 1, 9), version_of(CAUSAL, 2, 1, 5)};
    struct object object = {.versions = versions, .versions_count = 2}, decoded;
    struct arena arena;
    struct buf record;

    versions[0].flags |= VERSION_SEPARATE;
    arena_init(&arena, 1024);
    buf_init(&record, SIZE_MAX);
    object_encode_metadata(&object, key, &record);
    ck_assert_int_eq(object_decode_metadata(buf_bytes(&record), key, &arena, &decoded), OK);
    ck_assert(object_lacks_payload(&decoded));
    ck_assert_uint_eq(object_logical_size(key, &decoded), object_logical_size(key, &object));
    buf_put_bytes(&record, versions[0].payload);
    ck_assert_int_eq(object_decode(buf_bytes(&record), key, &arena, &decoded), OK);
    ck_assert(object_equal(&decoded, &object));
    for (size_t bit = 0; bit < 8 * record.size; bit++) {
        ck_assert_int_ne(object_decode((struct bytes){record.data, bit / 8}, key, &arena, &decoded),
                         OK);
        record.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
        ck_assert_int_ne(object_decode(buf_bytes(&record), key, &arena, &decoded), OK);
        record.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
    buf_release(&record);
    arena_release(&arena);
}

UNIT_MAIN(metadata_decodes_alone_and_detects_any_damage_of_its_payload,
          the_time_of_a_write_includes_the_gap_and_is_unknown_at_the_bottom,
          kinds_and_flags_must_be_known_and_only_a_plain_value_has_a_type,
          the_extension_of_a_record_is_ignored_but_enters_the_checksum,
          a_record_with_a_timestamp_beyond_the_maximum_is_malformed,
          the_order_of_inserts_and_replacements_does_not_matter,
          only_causal_values_and_the_highest_rank_stay,
          a_version_that_is_known_is_not_inserted_again,
          removal_leaves_no_residual_and_pruning_keeps_uncovered_dots,
          an_implied_tombstone_leaves_no_residual,
          an_expired_version_is_a_tombstone_with_the_same_rank,
          a_ttl_update_ranks_just_above_its_origin,
          a_ttl_update_without_payload_needs_its_value_unless_it_is_superseded,
          an_updated_counter_ttl_above_a_tombstone_needs_its_payload,
          the_lower_counter_ttl_ends_with_the_higher_in_any_order,
          a_record_survives_encoding_and_every_flipped_bit_is_refused,
          a_malformed_record_with_a_valid_checksum_is_safe)
