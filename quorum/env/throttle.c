/* quorum/env/throttle.c - limits the rate of background work by the latency of clients. */
#include "quorum/env/throttle.h"

#include "base/histogram.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/record/message.h"

static const int64_t UNIT = 1000000; /* One unit of work, as a debt. */

enum {
    LATE_TIMES = 2,       /* A request above this multiple of the baseline's p99 is late. */
    SLOW_DIVISOR = 4,     /* A mean that exceeds the baseline's by this part of it is slow. */
    SLACK_US = 400,       /* Both limits are raised by this much. */
    PERIOD_MS = 1000,     /* The baseline is updated at most this often, ... */
    PERIOD_SAMPLES = 100, /* ... and from at least this many requests. */
    HISTOGRAM_STEPS = 4,
    ANNOUNCE_MS = 1000,
    WORKING_MS = 3000,    /* A step or an announcement counts as work for this long. */
    NO_CLIENTS_MS = 1000, /* The limit ends this long after the last request, ... */
    NO_SLOW_MS = 10000,   /* ... and this long after the last slow window. */
    STEPS_PER_SECOND = 50,
    STEP_UNITS_MIN = 64,  /* Each step has a fixed cost, such as a seek and a sync. */
    STEP_UNITS_MAX = 500, /* This many keys occupy the event loop for about a millisecond. */
    CREDIT_MS = 5,        /* A stream may make up for a timer that is this late. */
};

enum {
    WINDOW_SHARE = 1000000, /* One window, as noise or allowance. */
    NOISE_WINDOWS = 64,     /* The noise is a moving average over about this many windows. */
    NOISE_TIMES = 2,        /* The allowance grows by this multiple of the noise per window. */
    ALLOWANCE_MAX = 4,
    BURST_WINDOWS = 3, /* More slow windows in a row are never noise. */
    /* Probes begin at multiples of this period, so that those of all members coincide. */
    PROBE_PERIOD_MS = 300000,
    PROBE_AFTER_WINDOWS = 600, /* Shorter work is not interrupted. */
    PROBE_WINDOWS = 60,
    PROBE_MEASURED_WINDOWS = 50, /* The windows before these let the rate fall. */
};

/* Return true if `at_ns`, which is 0 for never, lies within the last `ms` milliseconds. */
static bool is_recent(const struct env *env, uint64_t at_ns, uint64_t ms)
{
    return at_ns != 0 && env->now.ns - at_ns < ms * NS_PER_MS;
}

/* Count a member, which may be this node, as working. Windows are judged from now on. */
static void note_work(struct env *env, uint16_t member)
{
    struct throttle *throttle = &env->throttle;

    if (timer_at_ns(&throttle->timer) == UINT64_MAX) {
        throttle->window = (struct latency_sum){0};
        throttle->window_late = 0;
        throttle->window_end_ns = UINT64_MAX;
        throttle->probe_left = throttle->worked_windows = 0;
        throttle->has_reported = false;
        timer_set(env->background, &throttle->timer, env->now.ns + THROTTLE_WINDOW_MS * NS_PER_MS);
    }
    throttle->working_until_ns = env->now.ns + WORKING_MS * NS_PER_MS;
    env->members[member].working_until_ns = throttle->working_until_ns;
}

/* -- The rate of this node's work. */

/* Return the units per second that work may take now; 0: any number. */
static uint64_t current_rate(const struct env *env)
{
    const struct throttle *throttle = &env->throttle;

    if (!is_recent(env, env->last_request_ns, NO_CLIENTS_MS) &&
        !is_recent(env, throttle->slowed_ns, NO_SLOW_MS)) {
        return 0;
    }
    return MAX(throttle->rate, (uint64_t)env->config->background_min_rate);
}

/* Several members may report the same delay, so the rate halves only once per window. */
static void decrease(struct env *env)
{
    struct throttle *throttle = &env->throttle;

    throttle->slowed_ns = env->now.ns;
    if (!throttle->has_decreased) {
        throttle->has_decreased = true;
        throttle->rate /= 2;
        env->stats.background_slowdowns++;
    }
}

/* A rate that the work does not use has not been shown to be harmless, so it does not grow. */
static void end_work_window(struct env *env)
{
    struct throttle *throttle = &env->throttle;

    if (!is_recent(env, throttle->worked_ns, WORKING_MS)) {
        throttle->rate = 0; /* New work begins at the minimum. */
    } else if (env->write_stall != WRITE_STALL_NONE && current_rate(env) != 0) {
        throttle->rate /= 2; /* The store is about to refuse the writes of clients. */
    } else if (throttle->has_waited && !throttle->has_decreased) {
        throttle->rate = current_rate(env) + THROTTLE_INCREASE;
    }
    throttle->has_waited = throttle->has_decreased = false;
}

static void announce_work(struct env *env)
{
    env->throttle.announced_ns = env->now.ns;
    for (uint16_t i = 0; i < env->options.members_count; i++) {
        if (i != env->options.self && member_is_live(env, i)) {
            send_message(env, i, &(struct message){.type = MESSAGE_THROTTLE});
        }
    }
}

/* Work that waits counts too: a large step may have to wait for many seconds. */
static void note_own_work(struct env *env)
{
    env->throttle.worked_ns = env->now.ns;
    note_work(env, env->options.self);
    if (!is_recent(env, env->throttle.announced_ns, ANNOUNCE_MS)) {
        announce_work(env);
    }
}

bool throttle_permits(struct env *env, struct throttle_stream *stream, uint64_t *retry_ns)
{
    int64_t rate = (int64_t)current_rate(env);
    /* The limit keeps the product from overflowing. A stream that waits asks more often. */
    int64_t elapsed_us = (int64_t)MIN((env->now.ns - stream->paid_ns) / 1000, 100 * NS_PER_MS);

    stream->paid_ns = env->now.ns;
    stream->debt = rate == 0 ? 0 : MAX(stream->debt - elapsed_us * rate, -rate * CREDIT_MS * 1000);
    if (stream->debt <= 0) {
        return true;
    }
    uint64_t wait_us = (uint64_t)(stream->debt / rate) + 1;
    *retry_ns = env->now.ns + MIN(wait_us * 1000, THROTTLE_WINDOW_MS * NS_PER_MS);
    env->throttle.has_waited = true;
    note_own_work(env);
    return false;
}

void throttle_begin(struct env *env, struct throttle_stream *stream)
{
    stream->debt += (int64_t)stream->units * UNIT;
    note_own_work(env);
}

bool throttle_delays_clients(struct env *env)
{
    note_own_work(env);
    return is_recent(env, env->throttle.slowed_ns, NO_SLOW_MS);
}

void throttle_end(struct throttle_stream *stream, uint64_t units)
{
    units = MIN(units, (uint64_t)UINT32_MAX); /* The size may come from a peer. */
    stream->debt += ((int64_t)units - (int64_t)stream->units) * UNIT;
    stream->units = units;
}

uint32_t throttle_step_units(const struct env *env, uint32_t units_max)
{
    uint64_t rate = current_rate(env);
    uint64_t units = MAX(rate / STEPS_PER_SECOND, (uint64_t)STEP_UNITS_MIN);

    return rate == 0 ? units_max : (uint32_t)MIN(units, MIN(units_max, (uint32_t)STEP_UNITS_MAX));
}

uint32_t throttle_step_lookups(const struct env *env, uint32_t keys_max)
{
    return MIN(throttle_step_units(env, UINT32_MAX) / THROTTLE_LOOKUP_UNITS, keys_max);
}

uint64_t throttle_rate(const struct env *env)
{
    return is_recent(env, env->throttle.worked_ns, WORKING_MS) ? current_rate(env) : 0;
}

void throttle_on_message(struct env *env, uint16_t from, const struct message *message)
{
    if (!message->throttle.is_slow) {
        note_work(env, from);
    } else if (is_recent(env, env->throttle.worked_ns, WORKING_MS)) {
        decrease(env);
    }
}

/* -- The latency of this node's clients. */

/* Return a baseline moved toward the latency of the last period. */
static uint64_t follow(uint64_t baseline_us, uint64_t measured_us, bool may_rise)
{
    measured_us = MAX(measured_us, (uint64_t)1);
    if (baseline_us == 0) {
        return measured_us;
    }
    if (measured_us < baseline_us) {
        return MIN(baseline_us - (baseline_us - measured_us) / 8, measured_us * 3 / 2);
    }
    return may_rise ? MIN(baseline_us + baseline_us / 4 + 1, measured_us) : baseline_us;
}

static void end_period(struct env *env)
{
    struct throttle *throttle = &env->throttle;
    bool may_rise = !throttle->period_had_work;

    throttle->mean_us =
        follow(throttle->mean_us, throttle->period.total_us / throttle->period.count, may_rise);
    throttle->p99_us =
        follow(throttle->p99_us, histogram_percentile(throttle->histogram, 99), may_rise);
    histogram_clear(throttle->histogram);
    throttle->period = (struct latency_sum){0};
    throttle->period_had_work = false;
}

static bool window_is_slow(const struct throttle *throttle)
{
    uint64_t count = throttle->window.count;

    if (throttle->mean_us == 0) {
        /* The work pauses for the first baseline, if that takes no longer than one period. */
        return count * PERIOD_MS >= (uint64_t)PERIOD_SAMPLES * THROTTLE_WINDOW_MS;
    }
    uint64_t slow_us = throttle->mean_us + throttle->mean_us / SLOW_DIVISOR + SLACK_US;
    /* A single late request is to be expected in any window, and decides the mean of a few. */
    return throttle->window.total_us > count * slow_us + throttle->p99_us ||
           throttle->window_late > 1 + count / 100;
}

/* End the window, and return true if it was slow and is not taken for noise. `is_undisturbed` means
 * that there was no work, or the minimum. */
static bool judge_window(struct throttle *throttle, bool is_undisturbed)
{
    if (throttle->window.count == 0) {
        return false;
    }
    bool is_slow = window_is_slow(throttle);
    throttle->window = (struct latency_sum){0};
    throttle->window_late = 0;
    throttle->slow_in_row = is_slow ? MIN(throttle->slow_in_row, (uint32_t)BURST_WINDOWS) + 1 : 0;
    bool is_burst = is_slow && throttle->slow_in_row <= BURST_WINDOWS && throttle->mean_us != 0;
    if (is_undisturbed) {
        throttle->noise =
            (throttle->noise * (NOISE_WINDOWS - 1) + (is_burst ? WINDOW_SHARE : 0)) / NOISE_WINDOWS;
    }
    throttle->allowance = MIN(throttle->allowance + NOISE_TIMES * throttle->noise,
                              (uint32_t)ALLOWANCE_MAX * WINDOW_SHARE);
    if (is_burst && throttle->allowance >= WINDOW_SHARE) {
        throttle->allowance -= WINDOW_SHARE;
        return false;
    }
    return is_slow;
}

void throttle_on_latency(struct env *env, uint64_t took_us)
{
    struct throttle *throttle = &env->throttle;

    if (env->now.ns >= throttle->window_end_ns) {
        (void)judge_window(throttle, true /* is_undisturbed */);
        throttle->window_end_ns = env->now.ns + THROTTLE_WINDOW_MS * NS_PER_MS;
    }
    if (throttle->period.count == 0) {
        throttle->period_end_ns = env->now.ns + PERIOD_MS * NS_PER_MS;
    }
    throttle->window.count++;
    throttle->window.total_us += took_us;
    throttle->window_late += took_us > LATE_TIMES * throttle->p99_us + SLACK_US;
    throttle->period.count++;
    throttle->period.total_us += took_us;
    histogram_add(throttle->histogram, took_us);
    if (env->now.ns >= throttle->period_end_ns && throttle->period.count >= PERIOD_SAMPLES) {
        end_period(env);
    }
}

static void report_slow(struct env *env)
{
    for (uint16_t i = 0; i < env->options.members_count; i++) {
        if (env->now.ns >= env->members[i].working_until_ns) {
            continue;
        }
        if (i == env->options.self) {
            decrease(env);
        } else if (member_is_live(env, i)) {
            send_message(env, i,
                         &(struct message){.type = MESSAGE_THROTTLE, .throttle.is_slow = true});
        }
    }
}

/* Count a window with work. Begin a probe if it is time, and slow windows have limited the work. */
static void schedule_probe(struct env *env, bool is_slow)
{
    struct throttle *throttle = &env->throttle;
    int64_t period = env->now.wall_ms / PROBE_PERIOD_MS;

    throttle->worked_windows++;
    throttle->has_reported = throttle->has_reported || is_slow;
    if (period != throttle->probe_period && throttle->has_reported &&
        throttle->worked_windows >= PROBE_AFTER_WINDOWS) {
        throttle->probe_left = PROBE_WINDOWS;
        throttle->worked_windows = 0;
        throttle->has_reported = false;
    }
    throttle->probe_period = period;
}

static void end_window(void *context, struct timer *timer)
{
    struct env *env = context;
    struct throttle *throttle = &env->throttle;
    bool is_probing = throttle->probe_left > 0;
    bool is_undisturbed = is_probing && throttle->probe_left <= PROBE_MEASURED_WINDOWS;

    throttle->period_had_work |= throttle->window.count > 0 && !is_undisturbed;
    bool is_slow = judge_window(throttle, is_undisturbed);
    if (is_slow || is_probing) {
        report_slow(env);
    }
    if (is_probing) {
        throttle->probe_left--;
    } else {
        schedule_probe(env, is_slow);
    }
    end_work_window(env);
    if (env->now.ns < throttle->working_until_ns) {
        timer_set(env->background, timer, env->now.ns + THROTTLE_WINDOW_MS * NS_PER_MS);
    } else {
        throttle->window_end_ns = env->now.ns + THROTTLE_WINDOW_MS * NS_PER_MS;
    }
}

void throttle_init(struct env *env)
{
    env->throttle = (struct throttle){
        .timer = {.fire = end_window, .context = env, .rank = TIMER_RANK_THROTTLE},
        .histogram = histogram_new(HISTOGRAM_STEPS),
    };
}

void throttle_release(struct env *env)
{
    mem_free(env->throttle.histogram);
}
