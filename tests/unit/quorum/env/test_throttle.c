/* tests/unit/quorum/env/test_throttle.c - background work yields to the latency of clients.
 *
 * The model has one request per millisecond, whose latency depends on the recent rate of work. */
#include "base/time_units.h"
#include "quorum/env/throttle.h"

#include "base/hash.h"
#include "quorum/env/backpressure.h"

#include "tests/lib/default_options.h"
#include "tests/unit/quorum/vnode/fixture.h"

enum { MIN_RATE = 5000, STEP_UNITS_MAX = 2000 };

struct model {
    struct fixture fixture;
    struct options config;
    struct throttle_stream stream;
    bool works;
    uint64_t latency_us;    /* Without work; 0: there are no clients. */
    uint64_t spare_rate;    /* Work above this rate makes requests ten times slower ... */
    unsigned harmed_one_in; /* ... for one request in this many. */
    unsigned stalls_one_in; /* One window in this many has a stall, whatever the work; 0: none. */
    uint64_t capacity;      /* Not 0: the clients get only the part of this that work leaves. */
    uint64_t requests, harmed;
};

static void model_init(struct model *model)
{
    *model = (struct model){.latency_us = 1000, .spare_rate = UINT64_MAX, .harmed_one_in = 1};
    fixture_init(&model->fixture, (struct dispatcher){0});
    model->config = *default_options();
    model->config.background_min_rate = MIN_RATE;
    model->fixture.env.config = &model->config;
    env_serve(&model->fixture.env);
}

static void model_release(struct model *model)
{
    timers_stop(model->fixture.env.background);
    fixture_release(&model->fixture);
}

/* Return true during a stall, which lasts for a tenth of a window that is chosen at random. */
static bool is_stalled(const struct model *model)
{
    uint64_t ms = model->fixture.env.now.ns / NS_PER_MS, window = ms / THROTTLE_WINDOW_MS;

    return model->stalls_one_in > 0 && ms % THROTTLE_WINDOW_MS < THROTTLE_WINDOW_MS / 10 &&
           hash_xxh3((struct bytes){(uint8_t *)&window, sizeof(window)}) % model->stalls_one_in ==
               0;
}

static void serve_request(struct model *model)
{
    struct env *env = &model->fixture.env;
    bool is_harmed =
        ++model->requests % model->harmed_one_in == 0 && throttle_rate(env) > model->spare_rate;
    uint64_t latency_us = model->latency_us;

    if (model->capacity > 0) {
        latency_us = latency_us * model->capacity / (model->capacity - throttle_rate(env));
    }
    model->harmed += is_harmed;
    env_note_request(env);
    throttle_on_latency(env, latency_us * (is_stalled(model) ? 30 : is_harmed ? 10 : 1));
}

/* Let time pass, and return the units of work per second. */
static uint64_t run(struct model *model, unsigned ms)
{
    struct env *env = &model->fixture.env;
    uint64_t done = 0, retry_ns;

    model->requests = model->harmed = 0;
    for (unsigned i = 0; i < ms; i++) {
        env_set_now(env, (struct now){env->now.ns + NS_PER_MS, env->now.wall_ms + 1});
        timers_run(env->timers, env->now);
        if (model->latency_us > 0) {
            serve_request(model);
        }
        if (model->works && throttle_permits(env, &model->stream, &retry_ns)) {
            uint32_t units = throttle_step_units(env, STEP_UNITS_MAX);
            throttle_begin(env, &model->stream);
            throttle_end(&model->stream, units);
            done += units;
        }
    }
    return done * 1000 / ms;
}

/* Measure the baseline, and begin to work. */
static void model_start(struct model *model)
{
    model_init(model);
    (void)run(model, 3000);
    model->works = true;
}

static void expect_minimum(uint64_t rate)
{
    ck_assert_uint_ge(rate, MIN_RATE * 95 / 100);
    ck_assert_uint_le(rate, MIN_RATE * 105 / 100);
}

static void receive(struct model *model, bool is_slow)
{
    throttle_on_message(&model->fixture.env, PEER,
                        &(struct message){.type = MESSAGE_THROTTLE, .throttle.is_slow = is_slow});
}

TEST(work_without_clients_has_no_limit)
{
    struct model model;

    model_start(&model);
    model.latency_us = 0;
    (void)run(&model, 1000);
    ck_assert_uint_eq(run(&model, 1000), STEP_UNITS_MAX * 1000);
    ck_assert_uint_eq(throttle_rate(&model.fixture.env), 0);
    model_release(&model);
}

TEST(work_takes_most_of_the_spare_capacity_and_harms_few_requests)
{
    const unsigned harmed_one_in[] = {1, 20}; /* The second leaves the mean below its limit. */

    for (size_t i = 0; i < ARRAY_COUNT(harmed_one_in); i++) {
        struct model model;
        model_start(&model);
        model.spare_rate = 100000;
        model.harmed_one_in = harmed_one_in[i];
        (void)run(&model, 10000);
        uint64_t rate = run(&model, 60000);
        ck_assert_uint_gt(rate, 70000);
        ck_assert_uint_lt(rate, 100000);
        ck_assert_uint_lt(model.harmed, model.requests / 40);
        model_release(&model);
    }
}

TEST(no_latency_takes_the_guaranteed_share_away)
{
    struct model model;

    model_start(&model);
    ck_assert_uint_gt(run(&model, 10000), 10 * MIN_RATE);
    model.latency_us = 100000;
    (void)run(&model, 1000);
    expect_minimum(run(&model, 10000));
    model_release(&model);
}

TEST(the_baseline_follows_a_load_that_changes_during_the_work)
{
    struct model model;

    model_start(&model);
    model.latency_us = 5000; /* The work is not the cause. */
    expect_minimum(run(&model, 10000));
    (void)run(&model, 600000); /* Two probes. */
    ck_assert_uint_gt(run(&model, 1000), 10 * MIN_RATE);
    model.latency_us = 100; /* Even ten times this is below the earlier baseline. */
    (void)run(&model, 10000);
    model.spare_rate = 20000;
    (void)run(&model, 1000);
    ck_assert_uint_lt(run(&model, 10000), 20000);
    model_release(&model);
}

/* Begin to work on a saturated node, whose clients wait for each reply. */
static void model_start_saturated(struct model *model)
{
    model_init(model);
    model->latency_us = 10000;
    model->capacity = 200000;
    (void)run(model, 3000);
    model->works = true;
}

TEST(saturated_clients_keep_four_fifths_of_their_rate)
{
    struct model model;

    model_start_saturated(&model);
    (void)run(&model, 10000);
    uint64_t rate = run(&model, 30000);
    ck_assert_uint_lt(rate, model.capacity / 5);
    ck_assert_uint_gt(rate, model.capacity / 10);
    model_release(&model);
}

TEST(the_compactions_that_work_causes_do_not_raise_the_baseline)
{
    struct model model;

    model_start_saturated(&model);
    for (unsigned i = 0; i < 3; i++) {
        (void)run(&model, 5000);
        model.latency_us *= 4;
        (void)run(&model, 10000);
        model.latency_us /= 4;
    }
    (void)run(&model, 5000);
    ck_assert_uint_lt(run(&model, 5000), model.capacity / 5);
    model_release(&model);
}

/* Expect that work uses a good part of 100,000 spare units per second, and slows fewer windows
 * than the stalls do. */
static void expect_spare_rate(struct model *model)
{
    model->spare_rate = 100000;
    uint64_t rate = run(model, 60000);
    ck_assert_uint_gt(rate, 50000);
    ck_assert_uint_lt(rate, 100000);
    ck_assert_uint_lt(model->harmed, model->requests / model->stalls_one_in);
}

TEST(stalls_that_also_occur_without_work_do_not_slow_it)
{
    struct model model;

    model_init(&model);
    model.stalls_one_in = 10;
    (void)run(&model, 30000);
    model.works = true;
    expect_spare_rate(&model);
    model_release(&model);
}

TEST(stalls_that_begin_during_the_work_slow_it_only_for_minutes)
{
    struct model model;

    model_start(&model);
    model.stalls_one_in = 10;
    model.spare_rate = 100000;
    ck_assert_uint_lt(run(&model, 30000), 30000);
    (void)run(&model, 900000);
    expect_spare_rate(&model);
    model_release(&model);
}

TEST(long_work_does_not_get_used_to_the_delay_that_it_causes)
{
    struct model model;

    model_start(&model);
    model.spare_rate = 20000;
    (void)run(&model, 900000);
    ck_assert_uint_lt(run(&model, 60000), 20000);
    ck_assert_uint_lt(model.harmed, model.requests / 8);
    model_release(&model);
}

TEST(a_small_change_in_a_few_requests_does_not_slow_the_work)
{
    struct model model;

    model_start(&model);
    model.latency_us = 0;
    for (unsigned i = 0; i < 300; i++) { /* Too few to measure a new baseline during a probe. */
        env_note_request(&model.fixture.env);
        throttle_on_latency(&model.fixture.env, 1800);
        (void)run(&model, THROTTLE_WINDOW_MS);
    }
    ck_assert_uint_gt(throttle_rate(&model.fixture.env), 10 * MIN_RATE);
    model_release(&model);
}

TEST(a_rate_that_is_not_used_does_not_grow)
{
    struct model model;

    model_start(&model);
    model.works = false;
    for (unsigned i = 0; i < 50; i++) {
        throttle_begin(&model.fixture.env, &model.stream);
        (void)run(&model, 100);
    }
    ck_assert_uint_eq(throttle_rate(&model.fixture.env), MIN_RATE);
    model_release(&model);
}

TEST(a_node_without_clients_yields_to_those_of_a_member)
{
    struct model model;

    model_init(&model);
    model.latency_us = 0;
    model.works = true;
    (void)run(&model, 2500);
    ck_assert_uint_eq(model.fixture.sent_count, 3); /* One announcement per second. */
    receive(&model, true /* is_slow */);
    (void)run(&model, 5000);
    uint64_t rate = throttle_rate(&model.fixture.env);
    ck_assert_uint_gt(rate, 4 * MIN_RATE);
    receive(&model, true /* is_slow */);
    receive(&model, true /* is_slow */);
    ck_assert_uint_eq(throttle_rate(&model.fixture.env), rate / 2);
    model_release(&model);
}

TEST(slow_clients_are_reported_only_to_members_that_work)
{
    struct model model;

    model_init(&model);
    (void)run(&model, 3000);
    receive(&model, false /* is_slow */);
    (void)run(&model, 500);
    ck_assert_uint_eq(model.fixture.sent_count, 0);
    model.latency_us *= 3;
    (void)run(&model, 500);
    ck_assert_uint_eq(model.fixture.sent_count, 500 / THROTTLE_WINDOW_MS);
    ck_assert(model.fixture.sent->throttle.is_slow);
    (void)run(&model, 3000);
    model.fixture.sent_count = 0;
    model.latency_us *= 3;
    (void)run(&model, 500);
    ck_assert_uint_eq(model.fixture.sent_count, 0);
    model_release(&model);
}

TEST(a_write_stall_lowers_the_rate)
{
    struct model model;

    model_start(&model);
    (void)run(&model, 5000);
    write_stall_set(&model.fixture.env, WRITE_STALL_DELAYED);
    (void)run(&model, 1000);
    expect_minimum(run(&model, 5000));
    model_release(&model);
}

UNIT_MAIN(work_without_clients_has_no_limit,
          work_takes_most_of_the_spare_capacity_and_harms_few_requests,
          no_latency_takes_the_guaranteed_share_away,
          the_baseline_follows_a_load_that_changes_during_the_work,
          saturated_clients_keep_four_fifths_of_their_rate,
          the_compactions_that_work_causes_do_not_raise_the_baseline,
          stalls_that_also_occur_without_work_do_not_slow_it,
          stalls_that_begin_during_the_work_slow_it_only_for_minutes,
          long_work_does_not_get_used_to_the_delay_that_it_causes,
          a_small_change_in_a_few_requests_does_not_slow_the_work,
          a_rate_that_is_not_used_does_not_grow, a_node_without_clients_yields_to_those_of_a_member,
          slow_clients_are_reported_only_to_members_that_work, a_write_stall_lowers_the_rate)
