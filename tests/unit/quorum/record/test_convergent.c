/* tests/unit/quorum/record/test_convergent.c - what the model of convergent collections leaves out:
 * scores, the order of elements, copies of a version, and malformed payloads. */
#include "quorum/record/convergent.h"
#include "quorum/record/counter.h"

#include <math.h>

#include "tests/lib/unit.h"

static const struct dotset NONE;

/* Apply one change to a sorted set, as a write of `actor`. Return the new version. */
static struct version put(struct object *object, uint64_t actor, enum edit_kind kind,
                          const char *name, double score, struct arena *arena)
{
    uint8_t *value = arena_alloc(arena, ELEMENTS_SCORE_SIZE);
    const struct edit_change change = {kind, {bytes_of(name), {value, ELEMENTS_SCORE_SIZE}}};
    const struct edit edit = {.type = VALUE_ZSET, .changes = &change, .changes_count = 1};
    struct convergent *joined = convergent_join(object, 0, arena);
    uint64_t timestamp = convergent_timestamp(joined) + 1;

    elements_set_score(value, score);
    struct version version =
        convergent_write(joined, &edit, (struct dot){actor, timestamp}, timestamp, arena);
    ck_assert(object_insert(object, &NONE, &version, arena));
    return version;
}

static struct reader elements_of(const struct object *object, struct arena *arena)
{
    return elements_reader(object_shown(object, 0, arena)->payload);
}

TEST(an_increment_gives_exactly_its_score_whichever_actor_has_the_sums)
{
    static const double SCORES[] = {0.1,    0.30000000000000004, 1.7e308,  -1.7e308, 5e-324, 1,
                                    1e-300, 9007199254740993.0,  INFINITY, INFINITY, 0};
    struct object object = {0};
    struct elements_item item;
    struct arena arena;

    arena_init(&arena, 4096);
    for (size_t i = 0; i < ARRAY_COUNT(SCORES); i++) {
        put(&object, 1 + i % 3, EDIT_INCREMENT, "a", SCORES[i], &arena);
        struct reader in = elements_of(&object, &arena);
        ck_assert(elements_next(&in, &item));
        ck_assert_msg(elements_score(item.value) == SCORES[i], "score %zu", i);
        ck_assert_uint_eq(object.versions_count, 1);
    }
    arena_release(&arena);
}

TEST(elements_keep_the_order_of_their_insertion)
{
    struct object object = {0};
    struct elements_item item;
    struct arena arena;
    int next = 99;

    arena_init(&arena, 4096);
    for (int i = 0; i < 200; i++) { /* The second half overwrites in the opposite order. */
        put(&object, 1, EDIT_PUT, arena_printf(&arena, "%d", i < 100 ? 99 - i : i - 100), i,
            &arena);
    }
    for (struct reader in = elements_of(&object, &arena); elements_next(&in, &item); next--) {
        ck_assert(bytes_equal(item.name, bytes_of(arena_printf(&arena, "%d", next))));
        ck_assert(elements_score(item.value) == 100 + next);
    }
    ck_assert_int_eq(next, -1);
    arena_release(&arena);
}

TEST(of_two_copies_of_a_version_the_trimmed_one_stays)
{
    const struct version tombstone = {.dot = {2, 1}, .timestamp = 1, .kind = VERSION_TOMBSTONE};
    struct object stale = {0};
    struct arena arena;

    arena_init(&arena, 4096);
    put(&stale, 1, EDIT_PUT, "deleted", 1, &arena);
    const struct version whole = put(&stale, 1, EDIT_PUT, "later", 2, &arena);
    struct object trimmed = object_clone(&stale, &arena);
    ck_assert(object_insert(&trimmed, &NONE, &tombstone, &arena));
    object_remove(&trimmed, tombstone.dot);
    ck_assert(!object_same(&stale, &trimmed));

    ck_assert(object_insert(&trimmed, &NONE, &whole, &arena));
    ck_assert(object_insert(&stale, &NONE, trimmed.versions, &arena));
    ck_assert(object_same(&stale, &trimmed));
    ck_assert_uint_lt(stale.versions->payload.size, whole.payload.size);
    arena_release(&arena);
}

TEST(a_malformed_version_is_rejected)
{
    /* The type, the floor, the count and last timestamp of the writers, and the entry's writer,
     * timestamp and score. */
    static const uint8_t DAMAGE[][2] = {{0, VALUE_LIST}, {8, 1},  {17, 2},   {41, 2},
                                        {44, 2},         {45, 1}, {48, 0xff}};
    struct object object = {0};
    struct arena arena;

    arena_init(&arena, 4096);
    const struct version good = put(&object, 1, EDIT_PUT, "a", INFINITY, &arena);
    ck_assert(convergent_is_valid(&good));
    for (size_t i = 0; i < ARRAY_COUNT(DAMAGE); i++) {
        struct version bad = good;
        uint8_t *payload = arena_copy(&arena, good.payload.data, good.payload.size);
        struct buf out = arena_buf(&arena, 256);
        payload[DAMAGE[i][0]] = DAMAGE[i][1];
        bad.payload.data = payload;
        version_encode(&bad, &out);
        struct reader in = reader_of(buf_bytes(&out));
        version_decode(&in, &bad);
        ck_assert_msg(in.failed, "damage %zu", i);
    }
    arena_release(&arena);
}

UNIT_MAIN(an_increment_gives_exactly_its_score_whichever_actor_has_the_sums,
          elements_keep_the_order_of_their_insertion,
          of_two_copies_of_a_version_the_trimmed_one_stays, a_malformed_version_is_rejected)
