/* tests/unit/quorum/record/test_dotset.c - every operation on a dot set agrees with a bitmap. */
#include "quorum/record/dotset.h"

#include "base/prng.h"
#include "tests/lib/unit.h"

#include <string.h>

/* A small universe: bit actor * counters + counter - 1 is the dot (10 * (actor + 1), counter). */
struct world {
    unsigned actors, counters;
};

static const struct world small = {2, 3}, middle = {2, 5}, one = {1, 8}, large = {3, 16};

static unsigned bits_count(struct world world)
{
    return world.actors * world.counters;
}

static uint64_t sets_count(struct world world)
{
    return (uint64_t)1 << bits_count(world);
}

static struct dot dot_of(struct world world, unsigned bit)
{
    return (struct dot){10 * (bit / world.counters + 1), bit % world.counters + 1};
}

static struct dotset dotset_of(struct world world, uint64_t bits)
{
    struct dotset vector;

    dotset_init(&vector);
    for (unsigned bit = 0; bit < bits_count(world); bit++) {
        if (bits >> bit & 1) {
            (void)dotset_add(&vector, dot_of(world, bit));
        }
    }
    return vector;
}

static uint64_t bits_of(struct world world, const struct dotset *vector)
{
    uint64_t bits = 0;

    for (unsigned bit = 0; bit < bits_count(world); bit++) {
        bits |= (uint64_t)dotset_has(vector, dot_of(world, bit)) << bit;
    }
    return bits;
}

/* Return true if the intervals are sorted, disjoint and not adjacent. */
static bool is_canonical(const struct dotset *vector)
{
    bool good = true;

    for (uint32_t i = 0; i < vector->count; i++) {
        struct dotset_interval interval = vector->intervals[i];
        good = good && interval.first >= 1 && interval.first <= interval.last;
        if (i > 0) {
            struct dotset_interval before = vector->intervals[i - 1];
            good = good && (before.actor < interval.actor ||
                            (before.actor == interval.actor && before.last + 1 < interval.first));
        }
    }
    return good;
}

/* Compare all queries with the bitmap, in one ck_assert for speed. */
static void must_be(struct world world, const struct dotset *vector, uint64_t bits)
{
    struct dotset same = dotset_of(world, bits);
    bool good =
        is_canonical(vector) && bits_of(world, vector) == bits && dotset_equal(vector, &same);

    for (unsigned actor = 0; actor < world.actors; actor++) {
        uint64_t last = 0;
        for (unsigned counter = 1; counter <= world.counters; counter++) {
            if (bits >> (actor * world.counters + counter - 1) & 1) {
                last = counter;
            }
        }
        good = good && dotset_last(vector, 10 * (actor + 1)) == last;
        good = good && dotset_last(vector, 10 * (actor + 1) - 5) == 0;
    }
    dotset_release(&same);
    if (!good) {
        ck_abort_msg("the clock is not %llx", (unsigned long long)bits);
    }
}

TEST(adding_dots_agrees_with_a_bitmap_whatever_the_order)
{
    int orders = 0;

    /* Every set, and every dot added to it. */
    for (uint64_t bits = 0; bits < sets_count(middle); bits++) {
        for (unsigned bit = 0; bit < bits_count(middle); bit++) {
            struct dotset vector = dotset_of(middle, bits);
            bool fresh = dotset_add(&vector, dot_of(middle, bit));
            if (fresh == (bits >> bit & 1)) {
                ck_abort_msg("bit %u of %llx", bit, (unsigned long long)bits);
            }
            must_be(middle, &vector, bits | (uint64_t)1 << bit);
            dotset_release(&vector);
        }
    }
    /* Enumerate the permutations of six dots in the factorial number system. */
    for (unsigned order = 0; order < 720; order++) {
        unsigned left[6] = {0, 1, 2, 3, 4, 5}, digits = order;
        uint64_t bits = 0;
        struct dotset vector;
        dotset_init(&vector);
        for (unsigned base = 6; base > 0; base--) {
            unsigned at = digits % base;
            digits /= base;
            (void)dotset_add(&vector, dot_of(small, left[at]));
            bits |= (uint64_t)1 << left[at];
            memmove(&left[at], &left[at + 1], (5 - at) * sizeof(left[0]));
            must_be(small, &vector, bits);
        }
        dotset_release(&vector);
        orders++;
    }
    printf("COUNT clock_orders %d\n", orders);
}

TEST(adding_an_interval_adds_each_of_its_dots)
{
    for (uint64_t bits = 0; bits < sets_count(one); bits++) {
        for (unsigned first = 1; first <= one.counters; first++) {
            for (unsigned last = first; last <= one.counters; last++) {
                struct dotset vector = dotset_of(one, bits);
                uint64_t added = (((uint64_t)1 << last) - 1) & ~(((uint64_t)1 << (first - 1)) - 1);
                dotset_add_interval(&vector, (struct dotset_interval){10, first, last});
                must_be(one, &vector, bits | added);
                dotset_release(&vector);
            }
        }
    }
}

TEST(removing_a_dot_keeps_all_others)
{
    for (uint64_t bits = 0; bits < sets_count(middle); bits++) {
        for (unsigned bit = 0; bit < bits_count(middle); bit++) {
            struct dotset vector = dotset_of(middle, bits);
            dotset_remove(&vector, dot_of(middle, bit));
            must_be(middle, &vector, bits & ~((uint64_t)1 << bit));
            dotset_release(&vector);
        }
    }
}

TEST(join_covers_and_missing_are_those_of_sets)
{
    for (uint64_t a = 0; a < sets_count(middle); a += 3) {
        struct dotset vector_a = dotset_of(middle, a);
        for (uint64_t b = 0; b < sets_count(middle); b += 5) {
            struct dotset vector_b = dotset_of(middle, b), joined;
            dotset_init(&joined);
            dotset_copy(&joined, &vector_a);
            dotset_join(&joined, &vector_b);
            must_be(middle, &joined, a | b);
            bool good = dotset_covers(&vector_a, &vector_b) == ((b & ~a) == 0) &&
                        dotset_equal(&vector_a, &vector_b) == (a == b) &&
                        dotset_missing_count(&vector_a, &vector_b) ==
                            (uint64_t)__builtin_popcountll(a & ~b);
            if (!good) {
                ck_abort_msg("%llx and %llx", (unsigned long long)a, (unsigned long long)b);
            }
            dotset_release(&joined);
            dotset_release(&vector_b);
        }
        dotset_release(&vector_a);
    }
}

static struct dotset join_of(const struct dotset *a, const struct dotset *b)
{
    struct dotset joined;

    dotset_init(&joined);
    dotset_copy(&joined, a);
    dotset_join(&joined, b);
    return joined;
}

TEST(join_is_idempotent_commutative_and_associative)
{
    struct dotset sets[64];
    int triples = 0;

    for (unsigned i = 0; i < 64; i++) {
        sets[i] = dotset_of(small, i);
    }
    for (unsigned a = 0; a < 64; a++) {
        struct dotset twice = join_of(&sets[a], &sets[a]);
        ck_assert(dotset_equal(&twice, &sets[a]));
        dotset_release(&twice);
        for (unsigned b = 0; b < 64; b++) {
            struct dotset ab = join_of(&sets[a], &sets[b]), ba = join_of(&sets[b], &sets[a]);
            bool good = dotset_equal(&ab, &ba);
            for (unsigned c = 0; c < 64; c++, triples++) {
                struct dotset bc = join_of(&sets[b], &sets[c]);
                struct dotset left = join_of(&ab, &sets[c]), right = join_of(&sets[a], &bc);
                good = good && dotset_equal(&left, &right);
                dotset_release(&bc);
                dotset_release(&left);
                dotset_release(&right);
            }
            ck_assert(good);
            dotset_release(&ab);
            dotset_release(&ba);
        }
    }
    for (unsigned i = 0; i < 64; i++) {
        dotset_release(&sets[i]);
    }
    printf("COUNT clock_triples %d\n", triples);
}

TEST(random_histories_agree_with_a_bitmap)
{
    enum { HISTORIES = 300, STEPS = 100 };
    struct prng prng;

    prng_init(&prng, 7);
    for (int history = 0; history < HISTORIES; history++) {
        struct dotset vector = dotset_of(large, 0);
        uint64_t bits = 0;
        for (int step = 0; step < STEPS; step++) {
            unsigned bit = (unsigned)prng_below(&prng, bits_count(large));
            if (prng_chance(&prng, 8)) {
                uint64_t more = prng_next(&prng) & prng_next(&prng) & (sets_count(large) - 1);
                struct dotset other = dotset_of(large, more);
                dotset_join(&vector, &other);
                dotset_release(&other);
                bits |= more;
            } else {
                (void)dotset_add(&vector, dot_of(large, bit));
                bits |= (uint64_t)1 << bit;
            }
            must_be(large, &vector, bits);
            if (prng_chance(&prng, 20)) {
                bits &= prng_next(&prng);
                dotset_release(&vector);
                vector = dotset_of(large, bits);
            }
        }
        dotset_release(&vector);
    }
    printf("COUNT clock_histories %d\n", HISTORIES);
}

static struct buf encoded(const struct dotset *vector)
{
    struct buf buf;

    buf_init(&buf, SIZE_MAX);
    dotset_encode(vector, &buf);
    return buf;
}

TEST(equal_sets_and_only_those_have_equal_encodings_and_digests)
{
    uint64_t count = sets_count(middle);
    uint64_t *digests = mem_alloc(count * sizeof(digests[0]));

    for (uint64_t bits = 0; bits < count; bits++) {
        struct dotset vector = dotset_of(middle, bits), back;
        struct buf buf = encoded(&vector);
        struct reader in = reader_of(buf_bytes(&buf));
        dotset_init(&back);
        enum err err = dotset_decode(&back, &in, 100);
        if (err != OK || !reader_done(&in) || !dotset_equal(&vector, &back)) {
            ck_abort_msg("%llx does not come back", (unsigned long long)bits);
        }
        digests[bits] = dotset_digest(&back);
        for (uint64_t before = bits < 64 ? 0 : bits - 64; before < bits; before++) {
            if (digests[before] == digests[bits]) {
                ck_abort_msg("%llx has a digest twice", (unsigned long long)bits);
            }
        }
        dotset_release(&back);
        dotset_release(&vector);
        buf_release(&buf);
    }
    mem_free(digests);
}

TEST(every_truncation_of_an_encoding_is_refused)
{
    for (uint64_t bits = 0; bits < sets_count(middle); bits++) {
        struct dotset vector = dotset_of(middle, bits), back = dotset_of(middle, 5);
        struct buf buf = encoded(&vector);
        for (size_t size = 0; size < buf.size; size++) {
            struct reader in = reader_of((struct bytes){buf.data, size});
            if (dotset_decode(&back, &in, 100) != ERR_MALFORMED || back.count != 0) {
                ck_abort_msg("%zu bytes of %llx", size, (unsigned long long)bits);
            }
        }
        dotset_release(&back);
        dotset_release(&vector);
        buf_release(&buf);
    }
}

/* Return true unless `bytes` decodes to a set that is not canonical or encodes differently. */
static bool decodes_to_itself(struct bytes bytes)
{
    struct reader in = reader_of(bytes);
    struct dotset vector;
    bool good = true;

    dotset_init(&vector);
    if (dotset_decode(&vector, &in, 1000) == OK) {
        struct buf again = encoded(&vector);
        struct bytes read = {bytes.data, (size_t)(in.at - bytes.data)};
        good = is_canonical(&vector) && bytes_equal(buf_bytes(&again), read);
        buf_release(&again);
    } else {
        good = vector.count == 0;
    }
    dotset_release(&vector);
    return good;
}

TEST(every_changed_byte_is_refused_or_gives_another_set)
{
    int changes = 0;

    for (uint64_t bits = 0; bits < sets_count(middle); bits += 7) {
        struct dotset vector = dotset_of(middle, bits);
        struct buf buf = encoded(&vector);
        for (size_t at = 0; at < buf.size; at++) {
            uint8_t was = buf.data[at];
            for (unsigned value = 0; value < 256; value++, changes++) {
                buf.data[at] = (uint8_t)value;
                if (!decodes_to_itself(buf_bytes(&buf))) {
                    ck_abort_msg("byte %zu of %llx as %u", at, (unsigned long long)bits, value);
                }
            }
            buf.data[at] = was;
        }
        dotset_release(&vector);
        buf_release(&buf);
    }
    printf("COUNT clock_changes %d\n", changes);
}

TEST(random_bytes_are_refused_or_canonical)
{
    enum { RUNS = 100000 };
    struct prng prng;
    uint8_t data[64];

    prng_init(&prng, 11);
    for (int run = 0; run < RUNS; run++) {
        size_t size = prng_below(&prng, sizeof(data) + 1);
        /* Small numbers let the decoder get past the first fields. */
        for (size_t i = 0; i < size; i++) {
            data[i] =
                prng_chance(&prng, 3) ? (uint8_t)prng_next(&prng) : (uint8_t)prng_below(&prng, 3);
        }
        if (!decodes_to_itself((struct bytes){data, size})) {
            ck_abort_msg("run %d", run);
        }
    }
}

TEST(no_more_intervals_than_the_limit_are_decoded)
{
    struct dotset vector = dotset_of(one, 0x55), back; /* Four intervals. */
    struct buf buf = encoded(&vector);

    dotset_init(&back);
    for (uint32_t limit = 0; limit < 6; limit++) {
        struct reader in = reader_of(buf_bytes(&buf));
        ck_assert_int_eq(dotset_decode(&back, &in, limit), limit < 4 ? ERR_MALFORMED : OK);
        ck_assert_uint_eq(back.count, limit < 4 ? 0 : 4);
    }
    dotset_release(&back);
    dotset_release(&vector);
    buf_release(&buf);
}

/* Decode a hand-written encoding of one actor with one interval. */
static enum err decode_one(struct dotset *vector, uint64_t first, uint64_t length)
{
    struct buf buf;

    buf_init(&buf, SIZE_MAX);
    buf_put_varint(&buf, 1);
    buf_put_be64(&buf, 7);
    buf_put_varint(&buf, 1);
    buf_put_varint(&buf, first - 1);
    buf_put_varint(&buf, length - 1);
    struct reader in = reader_of(buf_bytes(&buf));
    enum err err = dotset_decode(vector, &in, 10);
    buf_release(&buf);
    return err;
}

TEST(an_interval_beyond_the_maximum_counter_is_refused)
{
    struct dotset vector, other;

    dotset_init(&vector);
    dotset_init(&other);
    (void)dotset_add(&other, (struct dot){7, DOT_COUNTER_MAX - 1});
    for (uint64_t first = 1; first < 5; first++) {
        uint64_t length = DOT_COUNTER_MAX - first + 1;
        ck_assert_int_eq(decode_one(&vector, first, length + 1), ERR_MALFORMED);
        ck_assert_uint_eq(vector.count, 0);
        ck_assert_int_eq(decode_one(&vector, first, length), OK);
        ck_assert_uint_eq(dotset_last(&vector, 7), DOT_COUNTER_MAX);
        ck_assert_uint_eq(dotset_missing_count(&vector, &vector), 0);
        ck_assert_uint_eq(dotset_missing_count(&vector, &other), length - 1);
        ck_assert_uint_eq(dotset_missing_count(&other, &vector), 0);
        ck_assert(dotset_has(&vector, (struct dot){7, DOT_COUNTER_MAX}));
    }
    ck_assert_int_eq(decode_one(&vector, DOT_COUNTER_MAX, 1), OK);
    ck_assert_int_eq(decode_one(&vector, DOT_COUNTER_MAX, 2), ERR_MALFORMED);
    ck_assert_int_eq(decode_one(&vector, UINT64_MAX, 1), ERR_MALFORMED);
    dotset_release(&vector);
    dotset_release(&other);
}

/* -- Closed sets: three generations of actors with two dots each, and a distant third dot that only
 * a closed set contains. */

enum { GENERATIONS = 3, CLOSED_DOTS = 3 * GENERATIONS, CLOSED_SETS = 4 << 2 * GENERATIONS };

static struct dot closed_dot(unsigned bit)
{
    unsigned generation = bit / 3, number = bit % 3;

    return (struct dot){(uint64_t)1 << 44 | (uint64_t)generation << 32 | 7,
                        number < 2 ? number + 1 : 1000000};
}

static struct dotset closed_vector(unsigned set)
{
    struct dotset vector;

    dotset_init(&vector);
    for (unsigned i = 0; i < 2 * GENERATIONS; i++) {
        if ((set >> 2 >> i & 1) != 0) {
            (void)dotset_add(&vector, closed_dot(i / 2 * 3 + i % 2));
        }
    }
    dotset_close(&vector, set & 3);
    return vector;
}

static unsigned closed_bits(const struct dotset *vector)
{
    unsigned bits = dotset_closed(vector) << CLOSED_DOTS;

    for (unsigned bit = 0; bit < CLOSED_DOTS; bit++) {
        bits |= (unsigned)dotset_has(vector, closed_dot(bit)) << bit;
    }
    return bits;
}

TEST(a_closed_set_obeys_the_set_operations)
{
    const unsigned dots = (1U << CLOSED_DOTS) - 1;

    for (unsigned i = 0; i < CLOSED_SETS * CLOSED_SETS; i++) {
        struct dotset a = closed_vector(i / CLOSED_SETS), b = closed_vector(i % CLOSED_SETS);
        unsigned in_a = closed_bits(&a), in_b = closed_bits(&b);
        struct dotset both;
        dotset_init(&both);
        dotset_copy(&both, &a);
        bool covers = (in_b & dots & ~in_a) == 0 && dotset_closed(&a) >= dotset_closed(&b);
        bool good = dotset_covers(&a, &b) == covers && dotset_equal(&a, &b) == (in_a == in_b) &&
                    (dotset_missing_count(&b, &a) == 0) == covers;
        dotset_intersect(&both, &b);
        good = good && (closed_bits(&both) & dots) == (in_a & in_b & dots) &&
               dotset_closed(&both) == MIN(dotset_closed(&a), dotset_closed(&b)) &&
               is_canonical(&both);
        dotset_join(&both, &a);
        good = good && dotset_equal(&both, &a);
        dotset_join(&both, &b);
        good = good && (closed_bits(&both) & dots) == ((in_a | in_b) & dots) && is_canonical(&both);
        dotset_copy(&both, &a);
        dotset_subtract(&both, &b);
        unsigned listed = dotset_closed(&a) == 0 ? dots : closed_bits(&both);
        good = good && closed_bits(&both) == (in_a & ~in_b & dots & listed) && is_canonical(&both);
        if (!good) {
            ck_abort_msg("sets %u and %u", i / CLOSED_SETS, i % CLOSED_SETS);
        }
        dotset_release(&a);
        dotset_release(&b);
        dotset_release(&both);
    }
}

TEST(a_closed_set_survives_encoding)
{
    for (unsigned set = 0; set < CLOSED_SETS; set++) {
        struct dotset vector = closed_vector(set), read;
        struct buf buf;
        buf_init(&buf, SIZE_MAX);
        dotset_init(&read);
        dotset_encode(&vector, &buf);
        struct reader in = reader_of(buf_bytes(&buf));
        ck_assert_int_eq(dotset_decode(&read, &in, 100), OK);
        ck_assert(reader_done(&in) && dotset_equal(&vector, &read));
        for (unsigned bit = 0; bit < CLOSED_DOTS; bit++) {
            bool had = dotset_has(&read, closed_dot(bit));
            ck_assert(dotset_add(&read, closed_dot(bit)) == !had);
        }
        dotset_release(&vector);
        dotset_release(&read);
        buf_release(&buf);
    }
}

TEST(a_dot_of_the_reserved_actor_closes_nothing)
{
    static const struct dot DOTS[] = {{0, 1}, {0, ACTOR_GENERATION_MAX + 1}};
    struct dotset set;

    dotset_init(&set);
    for (size_t i = 0; i < ARRAY_COUNT(DOTS); i++) {
        ck_assert(!dotset_add(&set, DOTS[i]));
        ck_assert(dotset_has(&set, DOTS[i]));
        ck_assert_uint_eq(dotset_closed(&set), 0);
    }
    dotset_release(&set);
}
END_TEST

/* There are more actors than the table holds. */
TEST(packed_sets_share_their_actors)
{
    struct actor_table written = {0}, read = {0}, empty = {0};
    struct dotset set = {0}, decoded = {0};
    struct buf buf;

    buf_init(&buf, SIZE_MAX);
    for (uint64_t actor = 1; actor <= 200; actor++) {
        (void)dotset_add(&set, (struct dot){actor << 40, actor});
    }
    dotset_pack(&set, &written, &buf);
    size_t first_size = buf.size;
    dotset_pack(&set, &written, &buf);
    ck_assert_uint_eq(buf.size - first_size, first_size - 8 * ARRAY_COUNT(written.actors));
    struct reader in = reader_of(buf_bytes(&buf));
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(dotset_unpack(&decoded, &read, &in, 200), OK);
        ck_assert(dotset_equal(&decoded, &set));
    }
    ck_assert(reader_done(&in));
    in = reader_of((struct bytes){buf.data + first_size, buf.size - first_size});
    ck_assert_int_eq(dotset_unpack(&decoded, &empty, &in, 200), ERR_MALFORMED);
    dotset_release(&set);
    dotset_release(&decoded);
    buf_release(&buf);
}

UNIT_MAIN(packed_sets_share_their_actors, a_dot_of_the_reserved_actor_closes_nothing,
          a_closed_set_obeys_the_set_operations, a_closed_set_survives_encoding,
          adding_dots_agrees_with_a_bitmap_whatever_the_order,
          adding_an_interval_adds_each_of_its_dots, removing_a_dot_keeps_all_others,
          join_covers_and_missing_are_those_of_sets, join_is_idempotent_commutative_and_associative,
          random_histories_agree_with_a_bitmap,
          equal_sets_and_only_those_have_equal_encodings_and_digests,
          every_truncation_of_an_encoding_is_refused,
          every_changed_byte_is_refused_or_gives_another_set, random_bytes_are_refused_or_canonical,
          no_more_intervals_than_the_limit_are_decoded,
          an_interval_beyond_the_maximum_counter_is_refused)
