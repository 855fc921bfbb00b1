/* tests/unit/redis/types/zset/test_zset.c - sorted sets and geospatial commands.
 *
 * tests/compat/differential compares replies with redis-server. These tests cover what it cannot
 * see: keyspace events, the agreement of the two indexes, and the cells that a search reads. */
#include "redis/types/zset/geohash.h"
#include "tests/lib/fakes/types_world.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

enum { MEMBERS = 600, SCORES = 40, ABSENT = -1 };

#define EXPECT(line, replies) ck_assert_str_eq(world_run(world, line), replies)

TEST(scores_sort_as_numbers_and_ties_as_strings)
{
    struct world *world = world_new();

    EXPECT("ZADD z inf g -1.5 b 0 d -0 e 5e-324 f -inf a 0 c", ":7 [new][zadd]");
    EXPECT("ZRANGE z 0 -1", "*7 $1 a $1 b $1 c $1 d $1 e $1 f $1 g ");
    EXPECT("ZCOUNT z -0 0;ZCOUNT z (0 (inf;ZCOUNT z (inf inf;ZCOUNT z 1 0", ":3 :1 :0 :0 ");
    EXPECT("ZRANGE z +inf -inf BYSCORE REV LIMIT 1 2", "*2 $1 f $1 e ");
    EXPECT("ZINCRBY z -inf g;ZSCORE z g", "-ERR resulting score is not a number (NaN) $3 inf ");
    world_free(world);
}
END_TEST

TEST(only_changes_publish_events)
{
    struct world *world = world_new();

    EXPECT("ZADD z XX 1 a;EXISTS z", ":0 :0 [keymiss]");
    EXPECT("ZADD z 1 a 2 b 3 c;ZADD z 1 a;ZINCRBY z 1 c", ":3 [new][zadd]:0 $1 4 [zincr]");
    EXPECT("ZADD z 5 d x e;ZCARD z", "-ERR value is not a valid float :3 ");
    EXPECT("ZREM z x;ZPOPMIN z 0;ZREMRANGEBYSCORE z 7 8", ":0 *0 :0 ");
    EXPECT("ZUNIONSTORE z 2 z z;ZSCORE z c", ":3 [zunionstore]$1 8 ");
    EXPECT("ZRANGESTORE y z 0 0;ZDIFFSTORE y 2 z z", ":1 [new][zrangestore]:0 [del]");
    EXPECT("ZPOPMAX z;ZREMRANGEBYRANK z 0 -1", "*2 $1 c $1 8 [zpopmax]:2 [zremrangebyrank][del]");
    EXPECT("GEOADD g 1 2 a;GEORADIUS g 1 2 1 km STORE h", ":1 [new][zadd]:1 [new][georadiusstore]");
    world_free(world);
}
END_TEST

/* Run a formatted command, and require the integer reply `expected`. */
#define EXPECT_INTEGER(expected, format, ...)                                                      \
    do {                                                                                           \
        char line[128];                                                                            \
        snprintf(line, sizeof(line), format, __VA_ARGS__);                                         \
        const char *reply = world_run(world, line);                                                \
        ck_assert_msg(reply[0] == ':' && atoi(reply + 1) == (expected), "%s: %s", line, reply);    \
    } while (0)

static int model_rank(const int scores[MEMBERS], int score, int member)
{
    int rank = 0;

    for (int i = 0; i < MEMBERS; i++) {
        rank += scores[i] != ABSENT && (scores[i] < score || (scores[i] == score && i < member));
    }
    return rank;
}

TEST(both_indexes_follow_a_model_across_pages)
{
    struct world *world = world_new();
    int scores[MEMBERS];
    struct prng prng;

    prng_init(&prng, 7);
    for (int i = 0; i < MEMBERS; i++) {
        scores[i] = ABSENT;
    }
    for (int step = 1; step <= 3 * MEMBERS; step++) {
        int member = (int)prng_below(&prng, MEMBERS), score = (int)prng_below(&prng, SCORES);
        int below = model_rank(scores, score, 0), equal = model_rank(scores, score + 1, 0) - below;
        if (step % 200 == 0) {
            EXPECT_INTEGER(equal, "ZREMRANGEBYSCORE z %d %d", score, score);
            for (int i = 0; i < MEMBERS; i++) {
                if (scores[i] == score) {
                    scores[i] = ABSENT;
                }
            }
        } else if (step % 5 == 0) {
            EXPECT_INTEGER(below, "ZCOUNT z -inf (%d", score);
            EXPECT_INTEGER(scores[member] != ABSENT, "ZREM z %060d", member);
            scores[member] = ABSENT;
        } else {
            EXPECT_INTEGER(scores[member] == ABSENT, "ZADD z %d %060d", score, member);
            scores[member] = score;
            EXPECT_INTEGER(model_rank(scores, score, member), "ZRANK z %060d", member);
        }
    }
    EXPECT_INTEGER(model_rank(scores, SCORES, 0), "ZINTERCARD %d z z", 2);
    world_free(world);
}
END_TEST

static double uniform(struct prng *prng, double max)
{
    return ((double)prng_below(prng, 2000001) / 1000000 - 1) * max;
}

TEST(a_few_small_cells_cover_every_point_of_a_circle)
{
    struct prng prng;
    unsigned inside_count = 0;

    prng_init(&prng, 1);
    for (int i = 0; i < 20000; i++) {
        struct geo_area area = {.shape = GEO_CIRCLE,
                                .center = {uniform(&prng, 180), uniform(&prng, 80)},
                                .radius = exp2(10 + uniform(&prng, 8)),
                                .unit_m = 1};
        double degrees = area.radius / 111000, distance;
        struct geo_point point = {
            remainder(area.center.longitude + uniform(&prng, 3 * degrees), 360),
            area.center.latitude + uniform(&prng, degrees)};
        double score = geohash_encode(point);
        struct geohash_range cells[GEOHASH_COVER_MAX];
        unsigned count = geohash_cover(&area, cells), holders = 0;
        for (unsigned j = 0; j < count; j++) {
            holders += cells[j].min <= score && score < cells[j].end;
        }
        /* The side of a cell is in steps of a score, of which the equator has 2^26. */
        ck_assert(sqrt(cells[0].end - cells[0].min) * 0.6 < 32 * area.radius);
        ck_assert(geohash_distance(point, geohash_decode(score)) < 0.4);
        if (geohash_contains(&area, geohash_decode(score), &distance)) {
            ck_assert_uint_eq(holders, 1);
            inside_count++;
        }
    }
    ck_assert_uint_gt(inside_count, 5000);
}
END_TEST

TEST(any_score_is_a_valid_position)
{
    static const double SCORES_OF_ZADD[] = {-INFINITY, -1e300, -1, 0.5, 0x1p53, 0x1p63, INFINITY};

    for (size_t i = 0; i < ARRAY_COUNT(SCORES_OF_ZADD); i++) {
        ck_assert(geohash_is_valid(geohash_decode(SCORES_OF_ZADD[i])));
    }
}
END_TEST

TEST(the_cells_cover_every_point_of_a_polygon_also_around_a_pole)
{
    struct prng prng;
    unsigned inside_count = 0;

    prng_init(&prng, 1);
    for (int i = 0; i < 20000; i++) {
        double width = 180 * exp2(-fabs(uniform(&prng, 8))), height = 4, distance;
        struct geo_point middle = {uniform(&prng, 180 - width), i % 2 ? 81 : uniform(&prng, 81)};
        struct geo_point points[5];
        for (size_t j = 0; j < ARRAY_COUNT(points); j++) {
            points[j] = (struct geo_point){middle.longitude + uniform(&prng, width),
                                           middle.latitude + uniform(&prng, height)};
        }
        struct geo_area area = geohash_polygon(points + 1, ARRAY_COUNT(points) - 1);
        double score = geohash_encode(points[0]);
        struct geohash_range cells[GEOHASH_COVER_MAX];
        unsigned count = geohash_cover(&area, cells), holders = 0;
        for (unsigned j = 0; j < count; j++) {
            holders += cells[j].min <= score && score < cells[j].end;
        }
        if (geohash_contains(&area, geohash_decode(score), &distance)) {
            ck_assert_uint_eq(holders, 1);
            inside_count++;
        }
    }
    ck_assert_uint_gt(inside_count, 1000);
}
END_TEST

/* The expected replies are those of Valkey 9.1. */
TEST(newer_options_give_their_replies)
{
    struct world *world = world_new();

    world_run(world, "ZADD z 1 a 2.5 b;GEOADD g 13.361389 38.115556 in 15.087269 37.502669 out");
    EXPECT("ZRANK z b WITHSCORE;ZREVRANK z b withscore;ZRANK z c WITHSCORE",
           "*2 :1 $3 2.5 *2 :0 $3 2.5 *-1 ");
    EXPECT("ZSCAN z 0 NOSCORES MATCH b", "*2 $1 0 *1 $1 b ");
    EXPECT("ZSCAN z 0 NOVALUES", "-ERR NOVALUES option can only be used in HSCAN ");
    EXPECT("HSET h f v;HSCAN h 0 NOVALUES", ":1 [new][hset]*2 $1 0 *1 $1 f ");
    EXPECT("GEOSEARCH g BYPOLYGON 3 12 37 16 37 14 40 WITHDIST COUNT 1",
           "*1 *2 $2 in $10 57112.6019 ");
    EXPECT("GEOSEARCH g BYPOLYGON 5 12 37 16 37 14 37.2 16 40 12 40", "*1 $2 in ");
    EXPECT("GEOSEARCH g BYPOLYGON 4 12 37 16 37 14 40",
           "-ERR GEOSEARCH BYPOLYGON must have at least 3 vertices ");
    world_free(world);
}
END_TEST

/* Rounding the unscaled distance would give 15614619.0035. The reply is that of Redis 7.0. */
TEST(a_distance_is_rounded_after_scaling)
{
    struct world *world = world_new();

    world_run(world, "GEOADD g 7 -55 a -164 16 b");
    EXPECT("GEODIST g a b", "$13 15614619.0036 ");
    world_free(world);
}
END_TEST

/* The texts are those of Valkey 9.1. */
TEST(a_score_has_the_fewest_digits_that_identify_it)
{
    static const char *const TEXTS[] = {"0.1",
                                        "-0",
                                        "-inf",
                                        "5e-324",
                                        "1.5e-7",
                                        "0.00001",
                                        "1.234e-4",
                                        "0.001234567",
                                        "-1234.5678901",
                                        "1.23456789012e+4",
                                        "0.30000000000000004",
                                        "100000000000000000",
                                        "4.7e+18",
                                        "1e+20",
                                        "12345678901234568000000",
                                        "-1.7976931348623157e+308"};
    char text[REPLY_DOUBLE_SIZE];
    struct prng prng;

    for (size_t i = 0; i < ARRAY_COUNT(TEXTS); i++) {
        ck_assert_str_eq(reply_format_double(strtod(TEXTS[i], NULL), text), TEXTS[i]);
    }
    prng_init(&prng, 1);
    for (int i = 0; i < 5000; i++) {
        double value = ldexp(uniform(&prng, 1), (int)uniform(&prng, i % 2 ? 90 : 1020));
        ck_assert(strtod(reply_format_double(value, text), NULL) == value);
    }
}
END_TEST

UNIT_MAIN(scores_sort_as_numbers_and_ties_as_strings, only_changes_publish_events,
          both_indexes_follow_a_model_across_pages, a_few_small_cells_cover_every_point_of_a_circle,
          any_score_is_a_valid_position,
          the_cells_cover_every_point_of_a_polygon_also_around_a_pole,
          newer_options_give_their_replies, a_distance_is_rounded_after_scaling,
          a_score_has_the_fewest_digits_that_identify_it)
