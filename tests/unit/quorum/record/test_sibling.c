/* tests/unit/quorum/record/test_sibling.c - causal and plain versions in one record. */
#include "quorum/record/sibling.h"

#include "base/prng.h"
#include "quorum/record/rank.h"
#include "tests/lib/unit.h"

enum { WRITES_COUNT = 7 };

static const struct dotset NO_DOTS;

/* A version, and the dot that its write names, if any. */
struct write {
    struct version version;
    struct dot named;
};

static struct version value_at(uint64_t timestamp)
{
    return (struct version){.dot = {1, timestamp}, .timestamp = timestamp, .kind = VERSION_VALUE};
}

/* Return a write of any kind that has read one of the `count` earlier ones, or none. */
static struct write random_write(struct prng *prng, const struct write *earlier, uint32_t count)
{
    struct write write = {.version = value_at(count + 1)};
    const struct version *read = &earlier[prng_below(prng, MAX(count, 1U))].version;
    bool has_read = count > 0 && read->kind != VERSION_TTL_MARK && !prng_chance(prng, 4);

    if (has_read && read->kind == VERSION_VALUE && prng_chance(prng, 3)) { /* A TTL change. */
        if (version_is_sibling(read)) {
            write.version = mark_make(rank_of(read), count + 100);
            write.version.dot = (struct dot){1, count + 1};
        } else {
            rank_assign(&write.version, (struct rank){count + 1, RANK_BOTTOM.origin, 1});
            write.version.flags |= VERSION_HAS_BASE;
            write.version.base = version_first_rank(read);
        }
        return write;
    }
    if (prng_chance(prng, 3)) {
        write.version.kind = VERSION_TOMBSTONE;
    }
    if (!prng_chance(prng, 3)) {
        version_set_floor(&write.version, has_read ? version_floor(read) : (struct rank){0});
        write.named = has_read ? read->dot : (struct dot){0};
    }
    return write;
}

static void apply(struct object *object, const struct write *write, struct arena *arena)
{
    (void)object_insert(object, &NO_DOTS, &write->version, arena);
    if (write->named.counter != 0) {
        object_drop(object, write->named, arena);
    }
    object_prune_marks(object, &NO_DOTS);
}

static void assert_same_values(const struct object *a, const struct object *b)
{
    for (uint32_t i = 0; i < a->versions_count; i++) {
        const struct version *other = object_find(b, a->versions[i].dot);
        if (a->versions[i].kind == VERSION_VALUE) {
            ck_assert(other != NULL && other->kind == VERSION_VALUE);
            ck_assert_int_eq(other->expiry_ms, a->versions[i].expiry_ms);
        }
    }
}

TEST(the_order_and_the_repetition_of_writes_do_not_matter)
{
    struct arena arena;
    struct prng prng;

    arena_init(&arena, 4096);
    prng_init(&prng, 1);
    for (unsigned round = 0; round < 20000; round++, arena_reset(&arena)) {
        struct write writes[WRITES_COUNT] = {0};
        struct object in_order = {0}, shuffled = {0};
        for (uint32_t i = 0; i < WRITES_COUNT; i++) {
            writes[i] = random_write(&prng, writes, i);
            apply(&in_order, &writes[i], &arena);
        }
        for (uint32_t applied = 0; applied != (1U << WRITES_COUNT) - 1;) {
            uint32_t i = (uint32_t)prng_below(&prng, WRITES_COUNT);
            apply(&shuffled, &writes[i], &arena);
            applied |= 1U << i;
        }
        assert_same_values(&in_order, &shuffled);
        assert_same_values(&shuffled, &in_order);
        in_order.residual_count = shuffled.residual_count = 0; /* A dot set would take them. */
        ck_assert(object_same(&in_order, &shuffled));
    }
    arena_release(&arena);
}

TEST(a_causal_value_without_a_floor_keeps_the_rule_of_its_release)
{
    struct version versions[] = {value_at(1), value_at(2), value_at(3), value_at(4)};

    versions[1].flags = VERSION_CAUSAL;
    version_set_floor(&versions[3], rank_of(&versions[2]));
    ck_assert(version_removes(&versions[1], &versions[0]));
    ck_assert(!version_removes(&versions[2], &versions[1]));
    ck_assert(!version_removes(&versions[3], &versions[1]));
    ck_assert(version_removes(&versions[3], &versions[2]));
}

TEST(a_collection_is_no_sibling_but_still_removes_older_values)
{
    struct version older = value_at(1), head = value_at(2), newer = value_at(3);
    struct object object = {0};
    struct arena arena;

    arena_init(&arena, 4096);
    head.type = VALUE_LIST;
    version_set_floor(&older, (struct rank){0});
    version_set_floor(&newer, (struct rank){0});
    ck_assert(object_insert(&object, &NO_DOTS, &head, &arena));
    ck_assert(object_insert(&object, &NO_DOTS, &newer, &arena));
    ck_assert_uint_eq(object_find(&object, head.dot)->kind, VERSION_TOMBSTONE);
    ck_assert(!object_insert(&object, &NO_DOTS, &older, &arena));
    arena_release(&arena);
}

TEST(a_floor_survives_encoding)
{
    const struct rank floors[] = {{0}, {7, {UINT64_MAX, 5}, 2}};

    for (size_t i = 0; i < ARRAY_COUNT(floors); i++) {
        struct version version = value_at(9), decoded;
        struct buf out;
        buf_init(&out, SIZE_MAX);
        version_set_floor(&version, floors[i]);
        version_encode(&version, &out);
        struct reader in = reader_of(buf_bytes(&out));
        version_decode(&in, &decoded);
        ck_assert(reader_done(&in) && version_has_floor(&decoded));
        ck_assert_int_eq(rank_compare(decoded.base, floors[i]), 0);
        buf_release(&out);
    }
}

UNIT_MAIN(the_order_and_the_repetition_of_writes_do_not_matter,
          a_causal_value_without_a_floor_keeps_the_rule_of_its_release,
          a_collection_is_no_sibling_but_still_removes_older_values, a_floor_survives_encoding)
