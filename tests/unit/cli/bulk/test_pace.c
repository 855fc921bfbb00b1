/* tests/unit/cli/bulk/test_pace.c - tests the pace of a bulk load, in virtual time. */
#include "cli/bulk/pace.h"

#include "tests/lib/unit.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>

enum { STEP_MS = 10, WRITE_SIZE = 1 << 19, WINDOW_WRITES = PACE_WINDOW / WRITE_SIZE };

/* A load into a cluster of n2 and n3. All but the last fields describe n3. */
struct scene {
    struct pace pace;
    uint64_t now_ms;
    const char *node, *excuse;
    uint64_t clock_ns, reached_ns;
    bool is_silent, is_busy, is_working;
    unsigned missing_count, overdue_count;
    unsigned took_ms;
    unsigned fetched_count; /* In each step. */
    bool is_n2_silent;
    uint64_t n2_reached_ns;
    char said[1024];
};

static void say(void *context, const char *text)
{
    struct scene *scene = context;
    size_t size = strlen(scene->said);

    (void)snprintf(scene->said + size, sizeof(scene->said) - size, "%s\n", text);
}

static void scene_init(struct scene *scene)
{
    *scene = (struct scene){
        .now_ms = 1000, .node = "n1", .excuse = "", .clock_ns = 1000000, .is_working = true};
    pace_init(&scene->pace, say, scene);
}

static void feed(struct scene *scene, const char *text)
{
    redisReader *reader = redisReaderCreate();
    void *reply = NULL;

    ck_assert_int_eq(redisReaderFeed(reader, text, strlen(text)), REDIS_OK);
    ck_assert_int_eq(redisReaderGetReply(reader, &reply), REDIS_OK);
    pace_on_reply(&scene->pace, reply, scene->now_ms);
    freeReplyObject(reply);
    redisReaderFree(reader);
}

/* Like a node, reply with the answer to the previous query. */
static void step(struct scene *scene)
{
    char text[256];

    scene->now_ms += STEP_MS;
    scene->clock_ns++;
    scene->missing_count -= MIN(scene->missing_count, scene->fetched_count);
    scene->overdue_count = MIN(scene->overdue_count, scene->missing_count);
    if (!pace_begin_question(&scene->pace, scene->now_ms)) {
        return;
    }
    (void)snprintf(text, sizeof(text),
                   "*4\r\n+%s\r\n:%u\r\n"
                   "*8\r\n+n2\r\n+\r\n:%u\r\n:0\r\n:0\r\n:0\r\n:0\r\n:1\r\n"
                   "*8\r\n+n3\r\n+%s\r\n:%u\r\n:%u\r\n"
                   ":%u\r\n:%u\r\n:%d\r\n:%d\r\n",
                   scene->node, (unsigned)scene->clock_ns, (unsigned)scene->n2_reached_ns,
                   scene->excuse, (unsigned)scene->reached_ns, scene->took_ms * 1000000,
                   scene->missing_count, scene->overdue_count, scene->is_busy, scene->is_working);
    feed(scene, text);
    if (!scene->is_silent) {
        scene->reached_ns = scene->clock_ns;
    }
    if (!scene->is_n2_silent) {
        scene->n2_reached_ns = scene->clock_ns;
    }
}

/* Offer one write in each step, and return how many were sent. */
static unsigned load_for(struct scene *scene, unsigned ms)
{
    unsigned count = 0;

    for (unsigned i = 0; i < ms / STEP_MS; i++) {
        if (pace_may_write(&scene->pace, 0, scene->now_ms)) {
            pace_on_written(&scene->pace, WRITE_SIZE, 0);
            count++;
        }
        step(scene);
    }
    return count;
}

static bool ends_within(struct scene *scene, unsigned ms)
{
    for (unsigned i = 0; i < ms / STEP_MS; i++) {
        if (pace_may_end(&scene->pace, scene->now_ms)) {
            return true;
        }
        step(scene);
    }
    return false;
}

TEST(a_sound_member_holds_nothing_back_even_after_a_change_of_the_node)
{
    struct scene scene;

    scene_init(&scene);
    ck_assert_uint_eq(load_for(&scene, 20000), 2000);
    scene.node = "n2";
    scene.clock_ns = scene.reached_ns = scene.n2_reached_ns = 5;
    ck_assert_uint_eq(load_for(&scene, 20000), 2000);
    ck_assert(!pace_may_end(&scene.pace, scene.now_ms));
    ck_assert(ends_within(&scene, 100));
    ck_assert_str_eq(scene.said, "");
    pace_release(&scene.pace);
}
END_TEST

TEST(a_silent_member_stops_the_load_for_ten_seconds)
{
    struct scene scene;

    scene_init(&scene);
    (void)load_for(&scene, 1000);
    scene.is_silent = true;
    ck_assert_uint_le(load_for(&scene, PACE_PATIENCE_MS - 200), WINDOW_WRITES);
    ck_assert_str_eq(
        scene.said,
        "slowing down for n3, which stores the writes more slowly than the other members\n");
    (void)load_for(&scene, 400);
    ck_assert_uint_eq(load_for(&scene, 1000), 100);
    ck_assert(strstr(scene.said, "not waiting for n3, which has made no progress") != NULL);
    scene.is_silent = false; /* It counts again as soon as it makes progress. */
    (void)load_for(&scene, 100);
    scene.is_silent = true;
    ck_assert_uint_le(load_for(&scene, 1000), WINDOW_WRITES);
    pace_release(&scene.pace);
}
END_TEST

/* Let the members answer after these delays, ten times. Return the number of writes. */
static unsigned load_with_delays(struct scene *scene, unsigned n2_ms, unsigned n3_ms)
{
    unsigned count = 0;

    for (unsigned round = 0; round < 10; round++) {
        for (unsigned ms = 0; ms < MAX(n2_ms, n3_ms) + 100; ms += STEP_MS) {
            scene->is_n2_silent = ms < n2_ms;
            scene->is_silent = ms < n3_ms;
            count += load_for(scene, STEP_MS);
        }
    }
    return count;
}

TEST(only_a_member_that_is_behind_the_others_is_named)
{
    struct scene scene;

    scene_init(&scene);
    (void)load_for(&scene, 1000);
    for (unsigned i = 0; i < 20; i++) { /* The load waits for both, and then for each in turn. */
        ck_assert_uint_lt(load_with_delays(&scene, 1000, 1200), 500);
        (void)load_with_delays(&scene, 0, 250);
        (void)load_with_delays(&scene, 250, 0);
    }
    ck_assert_str_eq(scene.said, "");
    (void)load_with_delays(&scene, 200, 1200);
    ck_assert_str_eq(
        scene.said,
        "slowing down for n3, which stores the writes more slowly than the other members\n");
    pace_release(&scene.pace);
}
END_TEST

TEST(a_member_that_is_removed_meanwhile_holds_nothing_back)
{
    struct scene scene;

    scene_init(&scene);
    (void)load_for(&scene, 1000);
    scene.is_busy = true;
    (void)load_for(&scene, 1000);
    ck_assert(!pace_may_end(&scene.pace, scene.now_ms));
    ck_assert(pace_begin_question(&scene.pace, scene.now_ms += 1000));
    feed(&scene, "*2\r\n+n1\r\n:2000000\r\n");
    ck_assert(pace_may_end(&scene.pace, scene.now_ms));
    pace_release(&scene.pace);
}
END_TEST

TEST(a_node_of_an_older_version_ends_the_pacing)
{
    struct scene scene;

    scene_init(&scene);
    scene.is_silent = true;
    feed(&scene, "-ERR wrong number of arguments for 'rf.bulkload' command\r\n");
    ck_assert_uint_eq(load_for(&scene, 1000), 100);
    ck_assert(strstr(scene.said, "the node runs a version before 3.0") != NULL);
    pace_release(&scene.pace);
}
END_TEST

TEST(the_window_shrinks_while_a_member_answers_late)
{
    for (unsigned took_ms = PACE_LATE_MS - 1; took_ms <= PACE_LATE_MS; took_ms++) {
        struct scene scene;
        scene_init(&scene);
        (void)load_for(&scene, 1000);
        scene.took_ms = took_ms;
        (void)load_for(&scene, 1000);
        ck_assert(pace_may_write(&scene.pace, 0, scene.now_ms));
        ck_assert(pace_may_write(&scene.pace, PACE_WINDOW_MIN, scene.now_ms) ==
                  (took_ms < PACE_LATE_MS));
        pace_release(&scene.pace);
    }
}
END_TEST

TEST(an_excused_member_is_named_once_and_not_awaited)
{
    struct scene scene;

    scene_init(&scene);
    scene.is_silent = true;
    scene.excuse = "is down";
    ck_assert_uint_eq(load_for(&scene, 20000), 2000);
    ck_assert(ends_within(&scene, 100));
    ck_assert_str_eq(scene.said, "not waiting for n3, which is down\n");
    pace_release(&scene.pace);
}
END_TEST

TEST(a_store_that_is_behind_gets_a_trickle_while_it_compacts)
{
    struct scene scene;

    scene_init(&scene);
    (void)load_for(&scene, 1000);
    scene.is_busy = true;
    unsigned count = load_for(&scene, 4 * PACE_TRICKLE_MS - 100);
    ck_assert_uint_ge(count, 4 * PACE_TRICKLE / WRITE_SIZE - 1);
    ck_assert_uint_le(count, 4 * PACE_TRICKLE / WRITE_SIZE + 1);
    ck_assert(!ends_within(&scene, 3 * PACE_PATIENCE_MS));
    ck_assert_str_eq(scene.said, "slowing down for n3, which has a store that is behind\n");
    scene.is_working = false;
    ck_assert(!ends_within(&scene, PACE_PATIENCE_MS - 200));
    ck_assert(ends_within(&scene, 400));
    pace_release(&scene.pace);
}
END_TEST

TEST(the_wait_after_the_last_write_is_limited)
{
    struct scene scene;

    scene_init(&scene);
    (void)load_for(&scene, 1000);
    scene.is_busy = true;
    ck_assert(!ends_within(&scene, PACE_END_MS - 100));
    ck_assert(ends_within(&scene, 200));
    ck_assert(strstr(scene.said, "not waiting any longer for n3") != NULL);
    pace_release(&scene.pace);
}
END_TEST

TEST(only_the_writes_that_this_load_has_left_behind_count)
{
    struct scene scene;

    scene_init(&scene);
    scene.missing_count = scene.overdue_count = 50000;
    ck_assert_uint_eq(load_for(&scene, 1000), 100);
    scene.missing_count = scene.overdue_count = 50999;
    ck_assert_uint_eq(load_for(&scene, 1000), 100);
    scene.missing_count = scene.overdue_count = 53000;
    scene.fetched_count = 1;
    ck_assert_uint_le(load_for(&scene, 1000), WINDOW_WRITES + 1);
    ck_assert(!ends_within(&scene, 18000));
    ck_assert(ends_within(&scene, 2000));
    pace_release(&scene.pace);
}
END_TEST

TEST(a_live_or_refused_load_never_waits)
{
    for (int is_live = 0; is_live < 2; is_live++) {
        struct scene scene;
        scene_init(&scene);
        scene.is_silent = true;
        ck_assert_uint_le(load_for(&scene, 1000), WINDOW_WRITES);
        if (is_live) {
            pace_turn_off(&scene.pace);
        } else {
            feed(&scene, "-NOPERM no\r\n");
        }
        ck_assert_uint_eq(load_for(&scene, 1000), 100);
        ck_assert(pace_may_end(&scene.pace, scene.now_ms));
        ck_assert((strstr(scene.said, "NOPERM") == NULL) == is_live);
        pace_release(&scene.pace);
    }
}
END_TEST

UNIT_MAIN(a_sound_member_holds_nothing_back_even_after_a_change_of_the_node,
          a_silent_member_stops_the_load_for_ten_seconds,
          only_a_member_that_is_behind_the_others_is_named,
          a_member_that_is_removed_meanwhile_holds_nothing_back,
          a_node_of_an_older_version_ends_the_pacing,
          the_window_shrinks_while_a_member_answers_late,
          an_excused_member_is_named_once_and_not_awaited,
          a_store_that_is_behind_gets_a_trickle_while_it_compacts,
          the_wait_after_the_last_write_is_limited,
          only_the_writes_that_this_load_has_left_behind_count, a_live_or_refused_load_never_waits)
