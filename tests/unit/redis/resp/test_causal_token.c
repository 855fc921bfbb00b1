/* tests/unit/redis/resp/test_causal_token.c - tokens survive a round trip, and altered tokens are
 * rejected. */
#include "redis/resp/causal_token.h"

#include "base/hash.h"
#include "base/prng.h"
#include "quorum/record/key.h"
#include "tests/lib/unit.h"

#include <string.h>

static const uint8_t CLUSTER[] = "cluster-id-16-b.";
static const uint8_t SECRET[] = "context-key-16-b";

struct fixture {
    struct arena arena;
    struct causal_token_binding binding;
    struct buf token;
    struct prng prng;
};

static void fixture_init(struct fixture *fixture)
{
    arena_init(&fixture->arena, 4096);
    fixture->binding = (struct causal_token_binding){
        .cluster_id = CLUSTER,
        .context_key = SECRET,
        .timestamp_max = UINT64_MAX,
        .key = key_encode(&fixture->arena, 0, BYTES_LITERAL("k")),
    };
    buf_init(&fixture->token, CAUSAL_TOKEN_SIZE_MAX);
    prng_init(&fixture->prng, 7);
}

static void fixture_release(struct fixture *fixture)
{
    buf_release(&fixture->token);
    arena_release(&fixture->arena);
}

/* Generate `count` distinct dots, as for a key with many siblings. */
static void random_dots(struct prng *prng, struct seen_dot *dots, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        uint64_t member = prng_chance(prng, 3) ? prng_below(prng, 4) : i;
        dots[i] = (struct seen_dot){
            .dot = {.actor = member << 44 | (member * 2654435761U & 0xfffffffff), .counter = i + 1},
            .timestamp =
                ((uint64_t)1700000000000 + prng_below(prng, 600000)) << 16 | prng_below(prng, 4),
        };
    }
}

static enum causal_token_result decode(struct fixture *fixture, struct bytes token, uint32_t *count)
{
    struct seen_dot *dots = NULL;
    return causal_token_decode(&fixture->binding, token, &fixture->arena, &dots, count);
}

TEST(every_context_survives_a_round_trip)
{
    struct fixture fixture;
    struct seen_dot dots[64];
    fixture_init(&fixture);
    for (unsigned round = 0; round < 3000; round++) {
        uint32_t count = (uint32_t)prng_below(&fixture.prng, 33);
        random_dots(&fixture.prng, dots, count);
        buf_clear(&fixture.token);
        causal_token_encode(&fixture.binding, dots, count, &fixture.arena, &fixture.token);
        struct seen_dot *back = NULL;
        uint32_t back_count = 99;
        ck_assert_int_eq(causal_token_decode(&fixture.binding, buf_bytes(&fixture.token),
                                             &fixture.arena, &back, &back_count),
                         CAUSAL_TOKEN_OK);
        ck_assert_uint_eq(back_count, count);
        for (uint32_t i = 0; i < count; i++) {
            bool found = false;
            for (uint32_t j = 0; j < count; j++) {
                found |=
                    dot_equal(back[j].dot, dots[i].dot) && back[j].timestamp == dots[i].timestamp;
            }
            ck_assert(found);
            ck_assert(i == 0 || dot_compare(back[i - 1].dot, back[i].dot) < 0);
        }
        arena_reset(&fixture.arena);
        fixture.binding.key = key_encode(&fixture.arena, 0, BYTES_LITERAL("k"));
    }
    fixture_release(&fixture);
}
END_TEST

TEST(thirty_two_siblings_of_as_many_actors_fit_1_kb_of_printable_text)
{
    struct fixture fixture;
    struct seen_dot dots[32];
    fixture_init(&fixture);
    for (uint32_t i = 0; i < 32; i++) {
        dots[i] = (struct seen_dot){
            .dot = {.actor = UINT64_MAX - i, .counter = (uint64_t)1 << 40},
            .timestamp = ((uint64_t)1700000000000 + (uint64_t)i * 86400000) << 16,
        };
    }
    causal_token_encode(&fixture.binding, dots, 32, &fixture.arena, &fixture.token);
    ck_assert_uint_le(fixture.token.size, 1024);
    for (size_t i = 0; i < fixture.token.size; i++) {
        uint8_t c = fixture.token.data[i];
        ck_assert((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                  c == '-' || c == '_');
    }
    fixture_release(&fixture);
}
END_TEST

TEST(an_oversized_token_keeps_its_newest_dots)
{
    struct fixture fixture;
    struct seen_dot dots[200];
    fixture_init(&fixture);
    for (uint32_t count = 30; count <= 200; count++) {
        for (uint32_t i = 0; i < count; i++) {
            dots[i] = (struct seen_dot){
                .dot = {.actor = (uint64_t)(i * 7919 % 1000 + 1) << 44, .counter = i + 1},
                .timestamp = ((uint64_t)1700000000000 + (uint64_t)(i * 7919 % count)) << 16,
            };
        }
        struct seen_dot *back = NULL;
        uint32_t back_count = 0, newer = 0;
        buf_clear(&fixture.token);
        causal_token_encode(&fixture.binding, dots, count, &fixture.arena, &fixture.token);
        ck_assert_uint_le(fixture.token.size, 1024);
        ck_assert_int_eq(causal_token_decode(&fixture.binding, buf_bytes(&fixture.token),
                                             &fixture.arena, &back, &back_count),
                         CAUSAL_TOKEN_OK);
        ck_assert_uint_ge(back_count, MIN(count, 32U));
        uint64_t oldest = UINT64_MAX;
        for (uint32_t i = 0; i < back_count; i++) {
            oldest = MIN(oldest, back[i].timestamp);
        }
        for (uint32_t i = 0; i < count; i++) {
            newer += dots[i].timestamp >= oldest;
        }
        ck_assert_uint_eq(newer, back_count); /* No newer dot was omitted. */
        arena_reset(&fixture.arena);
        fixture.binding.key = key_encode(&fixture.arena, 0, BYTES_LITERAL("k"));
    }
    fixture_release(&fixture);
}
END_TEST

/* Encode a context of `count` dots of `actors_count` actors, check that it has exactly the leading
 * dots that it claims, and return their number. */
static uint32_t covered_count(uint32_t count, uint32_t actors_count, uint64_t first_counter)
{
    struct fixture fixture;
    struct seen_dot dots[400], *back = NULL;
    uint32_t back_count = 0;
    uint64_t newest = 0;

    fixture_init(&fixture);
    for (uint32_t i = 0; i < count; i++) {
        dots[i] = (struct seen_dot){
            {UINT64_MAX - i % actors_count, first_counter + (uint64_t)i * 1000000},
            ((uint64_t)1700000000000 + prng_below(&fixture.prng, 1000000000)) << 16};
        newest = MAX(newest, dots[i].timestamp);
    }
    uint32_t covered = causal_token_encode_context(&fixture.binding, dots, count, (struct rank){0},
                                                   &fixture.arena, &fixture.token);
    ck_assert_int_eq(causal_token_decode(&fixture.binding, buf_bytes(&fixture.token),
                                         &fixture.arena, &back, &back_count),
                     CAUSAL_TOKEN_OK);
    ck_assert_uint_eq(back_count, covered);
    for (uint32_t i = 0; i < back_count; i++) {
        uint64_t index = (back[i].dot.counter - first_counter) / 1000000;
        ck_assert_uint_lt(index, covered);
        ck_assert(dot_equal(back[i].dot, dots[index].dot));
        ck_assert_uint_eq(back[i].timestamp, newest);
    }
    fixture_release(&fixture);
    return covered;
}

TEST(a_context_covers_exactly_the_leading_dots_that_it_counts)
{
    ck_assert_uint_eq(covered_count(0, 1, 1), 0);
    ck_assert_uint_eq(covered_count(128, 4, 100000000), 128);
    ck_assert_uint_eq(covered_count(32, 32, DOT_COUNTER_MAX / 2), 32);
    for (uint32_t actors_count = 1; actors_count <= 400; actors_count += 7) {
        uint32_t covered = covered_count(400, actors_count, 1);
        ck_assert_uint_ge(covered, 32);
        ck_assert_uint_lt(covered, 400);
    }
}
END_TEST

TEST(every_flipped_bit_is_detected)
{
    struct fixture fixture;
    struct seen_dot dots[5];
    fixture_init(&fixture);
    for (uint32_t size = 0; size <= 5; size++) { /* Covers all three base64 endings. */
        uint32_t count = 0;
        random_dots(&fixture.prng, dots, size);
        buf_clear(&fixture.token);
        causal_token_encode(&fixture.binding, dots, size, &fixture.arena, &fixture.token);
        for (size_t bit = 0; bit < fixture.token.size * 8; bit++) {
            fixture.token.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
            ck_assert_int_ne(decode(&fixture, buf_bytes(&fixture.token), &count), CAUSAL_TOKEN_OK);
            fixture.token.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        }
        for (size_t cut = 0; cut < fixture.token.size; cut++) {
            ck_assert_int_eq(decode(&fixture, (struct bytes){fixture.token.data, cut}, &count),
                             CAUSAL_TOKEN_MALFORMED);
        }
        ck_assert_int_eq(decode(&fixture, buf_bytes(&fixture.token), &count), CAUSAL_TOKEN_OK);
    }
    fixture_release(&fixture);
}
END_TEST

TEST(a_wrong_key_cluster_or_secret_has_its_own_error)
{
    static const uint8_t OTHER[] = "another-id-16-b.";
    struct fixture fixture;
    struct seen_dot dots[3];
    uint32_t count = 0;
    fixture_init(&fixture);
    random_dots(&fixture.prng, dots, 3);
    causal_token_encode(&fixture.binding, dots, 3, &fixture.arena, &fixture.token);
    struct bytes token = buf_bytes(&fixture.token);

    fixture.binding.key = key_encode(&fixture.arena, 0, BYTES_LITERAL("l"));
    ck_assert_int_eq(decode(&fixture, token, &count), CAUSAL_TOKEN_OTHER_KEY);
    fixture.binding.key = key_encode(&fixture.arena, 1, BYTES_LITERAL("k")); /* Another database. */
    ck_assert_int_eq(decode(&fixture, token, &count), CAUSAL_TOKEN_OTHER_KEY);
    fixture.binding.key = key_encode(&fixture.arena, 0, BYTES_LITERAL("k"));
    fixture.binding.cluster_id = OTHER;
    ck_assert_int_eq(decode(&fixture, token, &count), CAUSAL_TOKEN_OTHER_CLUSTER);
    fixture.binding.cluster_id = CLUSTER;
    fixture.binding.context_key = OTHER;
    ck_assert_int_eq(decode(&fixture, token, &count), CAUSAL_TOKEN_FORGED);
    ck_assert_int_eq(decode(&fixture, BYTES_LITERAL("hello"), &count), CAUSAL_TOKEN_MALFORMED);
    for (int a = CAUSAL_TOKEN_OK; a <= CAUSAL_TOKEN_FORGED; a++) {
        for (int b = CAUSAL_TOKEN_OK; b < a; b++) {
            ck_assert_str_ne(causal_token_error_text((enum causal_token_result)a),
                             causal_token_error_text((enum causal_token_result)b));
        }
    }
    fixture_release(&fixture);
}
END_TEST

TEST(a_dot_that_a_replica_reports_twice_is_encoded_once)
{
    const struct seen_dot twice[] = {{{3, 9}, 100}, {{4, 1}, 70}, {{3, 9}, 90}};
    struct seen_dot *dots = NULL;
    uint32_t count = 0;
    struct fixture fixture;

    fixture_init(&fixture);
    causal_token_encode(&fixture.binding, twice, 3, &fixture.arena, &fixture.token);
    ck_assert(causal_token_decode(&fixture.binding, buf_bytes(&fixture.token), &fixture.arena,
                                  &dots, &count) == CAUSAL_TOKEN_OK);
    ck_assert_uint_eq(count, 2);
    ck_assert_uint_eq(dots[0].timestamp, 100);
    buf_release(&fixture.token);
    arena_release(&fixture.arena);
}

UNIT_MAIN(a_dot_that_a_replica_reports_twice_is_encoded_once, every_context_survives_a_round_trip,
          thirty_two_siblings_of_as_many_actors_fit_1_kb_of_printable_text,
          an_oversized_token_keeps_its_newest_dots,
          a_context_covers_exactly_the_leading_dots_that_it_counts, every_flipped_bit_is_detected,
          a_wrong_key_cluster_or_secret_has_its_own_error)
