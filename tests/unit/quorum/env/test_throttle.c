/* tests/unit/quorum/env/test_throttle.c - background work keeps to its share of a node's time.
 *
 * In the model, a step waits for the disk and then occupies one iteration of the event loop. */
#include "quorum/env/throttle.h"

#include "base/time_units.h"
#include "quorum/env/backpressure.h"

#include "tests/lib/default_options.h"
#include "tests/unit/quorum/vnode/fixture.h"

enum { SHARE = 25, STREAMS_MAX = 3 };

struct model {
    struct fixture fixture;
    struct options config;
    struct throttle_stream streams[STREAMS_MAX];
    unsigned streams_count;
    bool has_clients;
    uint64_t disk_us, loop_us;   /* Of one step. */
    uint64_t steps[STREAMS_MAX]; /* In the last run. */
};

static void pass(struct model *model, uint64_t us)
{
    struct env *env = &model->fixture.env;

    env_set_now(env, (struct now){env->now.ns + us * NS_PER_US, env->now.wall_ms});
    timers_run(env->timers, env->now);
    if (model->has_clients) {
        env_note_request(env);
    }
}

static void model_init(struct model *model, bool has_clients)
{
    *model = (struct model){
        .streams_count = 1, .has_clients = has_clients, .disk_us = 400, .loop_us = 600};
    fixture_init(&model->fixture, (struct dispatcher){0});
    model->config = *default_options();
    model->config.background_share_percent = SHARE;
    model->fixture.env.config = &model->config;
    env_serve(&model->fixture.env);
    pass(model, 1000);
}

static void model_release(struct model *model)
{
    timers_stop(model->fixture.env.background);
    fixture_release(&model->fixture);
}

static void take_step(struct model *model, struct throttle_stream *stream)
{
    struct env *env = &model->fixture.env;
    uint64_t began_ns = env->now.ns;

    throttle_begin(env, stream);
    pass(model, model->disk_us);
    throttle_end(stream, THROTTLE_TURN_UNITS);
    throttle_charge(env, began_ns);
    pass(model, model->loop_us);
}

/* Let time pass, and return the percentage of it that the work has taken. The first stream that may
 * work does, and an idle node wakes once per millisecond. */
static uint64_t run(struct model *model, unsigned ms)
{
    struct env *env = &model->fixture.env;
    uint64_t end_ns = env->now.ns + ms * NS_PER_MS, worked_us = 0, retry_ns;

    memset(model->steps, 0, sizeof(model->steps));
    while (env->now.ns < end_ns) {
        unsigned i = 0;
        while (i < model->streams_count && !throttle_permits(env, &model->streams[i], &retry_ns)) {
            ck_assert_uint_gt(retry_ns, env->now.ns);
            i++;
        }
        if (i == model->streams_count) {
            pass(model, 1000);
            continue;
        }
        take_step(model, &model->streams[i]);
        model->steps[i]++;
        worked_us += model->disk_us + model->loop_us;
    }
    return worked_us / 10 / ms;
}

static void expect_share(uint64_t percent, uint64_t expected)
{
    ck_assert_uint_ge(percent, expected - 1);
    ck_assert_uint_le(percent, expected + 1);
}

static void receive(struct model *model, bool has_clients)
{
    throttle_on_message(
        &model->fixture.env, PEER,
        &(struct message){.type = MESSAGE_THROTTLE, .throttle.is_slow = has_clients});
}

TEST(work_has_no_limit_once_the_clients_have_left)
{
    struct model model;

    model_init(&model, true /* has_clients */);
    expect_share(run(&model, 1000), SHARE);
    ck_assert_uint_eq(throttle_step_units(&model.fixture.env, 2000), THROTTLE_TURN_UNITS);
    model.has_clients = false;
    (void)run(&model, 1000);
    expect_share(run(&model, 1000), 100);
    ck_assert_uint_eq(throttle_step_units(&model.fixture.env, 2000), 2000);
    model_release(&model);
}

TEST(work_gets_its_share_whatever_a_step_costs)
{
    static const uint64_t TIMES_US[] = {100, 1300, 20000};
    static const uint32_t SHARES[] = {2, 30, 60};

    for (unsigned i = 0; i < 27; i++) {
        struct model model;
        model_init(&model, true /* has_clients */);
        model.disk_us = TIMES_US[i % 3];
        model.loop_us = TIMES_US[i / 3 % 3];
        model.config.background_share_percent = SHARES[i / 9];
        (void)run(&model, 3000);
        expect_share(run(&model, 10000), SHARES[i / 9]);
        model_release(&model);
    }
}

TEST(all_streams_have_one_share_and_none_starves)
{
    struct model model;

    model_init(&model, true /* has_clients */);
    model.streams_count = STREAMS_MAX;
    expect_share(run(&model, 3000), SHARE);
    ck_assert_uint_ge(model.steps[STREAMS_MAX - 1], model.steps[0] * 9 / 10);
    model_release(&model);
}

TEST(small_steps_share_a_turn_and_their_time_counts_once)
{
    struct model model;
    struct env *env = &model.fixture.env;
    uint64_t retry_ns;
    unsigned count = 0;

    model_init(&model, true /* has_clients */);
    (void)run(&model, 1000);
    pass(&model, 10000);
    throttle_end(&model.streams[0], THROTTLE_TURN_UNITS / 4);
    for (; throttle_permits(env, &model.streams[0], &retry_ns); count++) {
        throttle_begin(env, &model.streams[0]);
    }
    ck_assert_uint_eq(count, 4);
    uint64_t began_ns = env->now.ns, before_us = env->stats.background_work_us;
    for (unsigned i = 0; i < count; i++) {
        pass(&model, 100);
        throttle_charge(env, began_ns);
        pass(&model, 100);
    }
    ck_assert_uint_eq(env->stats.background_work_us - before_us, 800);
    model_release(&model);
}

TEST(a_disk_that_has_hung_for_an_hour_does_not_stop_the_work_for_hours)
{
    struct model model;

    model_init(&model, true /* has_clients */);
    model.disk_us = 3600 * NS_PER_SECOND / NS_PER_US;
    take_step(&model, &model.streams[0]);
    model.disk_us = 400;
    (void)run(&model, 2000);
    expect_share(run(&model, 1000), SHARE);
    model_release(&model);
}

TEST(a_node_without_clients_yields_to_those_of_a_member)
{
    struct model model;

    model_init(&model, false /* has_clients */);
    expect_share(run(&model, 1000), 100);
    receive(&model, true /* has_clients */);
    ck_assert(throttle_delays_clients(&model.fixture.env));
    expect_share(run(&model, 3000), SHARE);
    expect_share(run(&model, 1000), 100);
    ck_assert(!throttle_delays_clients(&model.fixture.env));
    model_release(&model);
}

TEST(a_node_answers_a_working_member_only_while_it_has_clients)
{
    struct model model;

    model_init(&model, false /* has_clients */);
    model.fixture.env.members[PEER].live = true;
    throttle_on_small_request(&model.fixture.env);
    receive(&model, true /* has_clients */);
    ck_assert_uint_eq(model.fixture.sent_count, 0);
    receive(&model, false /* has_clients */);
    ck_assert_uint_eq(model.fixture.sent_count, 1);
    ck_assert(model.fixture.sent->throttle.is_slow);
    pass(&model, 1000000);
    receive(&model, false /* has_clients */);
    ck_assert_uint_eq(model.fixture.sent_count, 1);
    model_release(&model);
}

TEST(a_write_stall_leaves_ten_turns_per_second)
{
    struct model model;

    model_init(&model, true /* has_clients */);
    (void)run(&model, 1000);
    write_stall_set(&model.fixture.env, WRITE_STALL_DELAYED);
    (void)run(&model, 1000);
    ck_assert_uint_eq(model.steps[0], 10);
    model_release(&model);
}

UNIT_MAIN(work_has_no_limit_once_the_clients_have_left, work_gets_its_share_whatever_a_step_costs,
          all_streams_have_one_share_and_none_starves,
          small_steps_share_a_turn_and_their_time_counts_once,
          a_disk_that_has_hung_for_an_hour_does_not_stop_the_work_for_hours,
          a_node_without_clients_yields_to_those_of_a_member,
          a_node_answers_a_working_member_only_while_it_has_clients,
          a_write_stall_leaves_ten_turns_per_second)
