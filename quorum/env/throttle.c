/* quorum/env/throttle.c - limits background work to a share of a node's time. */
#include "quorum/env/throttle.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/record/message.h"

enum {
    CLIENTS_MS = 1000,  /* A node has clients for this long after a request, and asks as often. */
    REPORT_MS = 3000,   /* Another member's report of clients holds for this long. */
    TURN_STEPS_MAX = 8, /* Even an empty step has a cost, such as a seek and a message. */
    /* A pause makes up for this part of the debt. A step's time is known only later, when several
     * others may have begun, and the pauses between those should be even. */
    DEBT_DIVISOR = 4,
    TURN_MS_MAX = 100, /* A longer turn means that the process or its disk was suspended. */
    TIMER_LATE_MS = 1, /* A pause is shortened by up to this much if the last one ended late. */
};

/* -- Whether there are clients. */

/* Return true if `at_ns`, which is 0 for never, lies within the last `ms` milliseconds. */
static bool is_recent(const struct env *env, uint64_t at_ns, uint64_t ms)
{
    return at_ns != 0 && env->now.ns - at_ns < ms * NS_PER_MS;
}

static void announce_work(struct env *env)
{
    if (is_recent(env, env->throttle.announced_ns, CLIENTS_MS)) {
        return;
    }
    env->throttle.announced_ns = env->now.ns;
    for (uint16_t i = 0; i < env->options.members_count; i++) {
        if (i != env->options.self && member_is_live(env, i)) {
            send_message(env, i, &(struct message){.type = MESSAGE_THROTTLE});
        }
    }
}

void throttle_on_small_request(struct env *env)
{
    env->throttle.own_client_ns = env->now.ns;
}

void throttle_on_message(struct env *env, uint16_t from, const struct message *message)
{
    if (message->throttle.is_slow) {
        env->throttle.member_client_ns = env->now.ns;
    } else if (is_recent(env, env->throttle.own_client_ns, CLIENTS_MS) &&
               member_is_live(env, from)) {
        send_message(env, from,
                     &(struct message){.type = MESSAGE_THROTTLE, .throttle.is_slow = true});
    }
}

bool throttle_is_active(const struct env *env)
{
    return is_recent(env, env->last_request_ns, CLIENTS_MS) ||
           is_recent(env, env->throttle.member_client_ns, REPORT_MS);
}

bool throttle_delays_clients(struct env *env)
{
    announce_work(env);
    return is_recent(env, env->throttle.own_client_ns, CLIENTS_MS) ||
           is_recent(env, env->throttle.member_client_ns, REPORT_MS);
}

/* -- The time of the work. */

static void count_work(struct env *env, uint64_t since_ns)
{
    struct throttle *throttle = &env->throttle;
    uint64_t took_ns = env->now.ns - MIN(MAX(since_ns, throttle->counted_ns), env->now.ns);

    throttle->counted_ns = env->now.ns;
    throttle->debt_ns = MIN(throttle->debt_ns + took_ns, TURN_MS_MAX * NS_PER_MS * DEBT_DIVISOR);
    env->stats.background_work_us += took_ns / NS_PER_US;
}

static void on_next_iteration(void *context, struct timer *timer)
{
    struct env *env = context;

    (void)timer;
    count_work(env, env->throttle.counted_ns);
}

/* All events of one iteration have the same time, so only the next one shows how long it took. */
void throttle_charge(struct env *env, uint64_t since_ns)
{
    struct throttle *throttle = &env->throttle;

    if (!throttle_is_active(env)) {
        return;
    }
    bool is_counting = timer_at_ns(&throttle->timer) != UINT64_MAX;
    count_work(env, is_counting ? throttle->counted_ns : since_ns);
    timer_set(env->background, &throttle->timer, env->now.ns + 1);
}

void throttle_init(struct env *env)
{
    env->throttle = (struct throttle){
        .timer = {.fire = on_next_iteration, .context = env, .rank = TIMER_RANK_THROTTLE},
    };
}

/* -- Turns and pauses. */

/* The pause follows those of the other streams, so each of them has a turn before this one. */
static void end_turn(struct env *env, struct throttle_stream *stream)
{
    struct throttle *throttle = &env->throttle;
    uint64_t turn_ns = throttle->debt_ns / DEBT_DIVISOR;
    uint64_t earliest_ns = env->now.ns - MIN(env->now.ns, TIMER_LATE_MS * NS_PER_MS);

    throttle->debt_ns -= turn_ns;
    throttle->resume_ns = MAX(throttle->resume_ns, earliest_ns) +
                          turn_ns * 100 / env->config->background_share_percent;
    stream->resume_ns = throttle->resume_ns;
    stream->turn_units = 0;
    /* The time of compactions is not counted. If they are behind, the store is about to refuse the
     * writes of clients. */
    if (env->write_stall != WRITE_STALL_NONE) {
        stream->resume_ns = MAX(stream->resume_ns, env->now.ns + TURN_MS_MAX * NS_PER_MS);
    }
    env->stats.background_slowdowns += stream->resume_ns > env->now.ns;
}

bool throttle_permits(struct env *env, struct throttle_stream *stream, uint64_t *retry_ns)
{
    if (env->now.ns >= stream->resume_ns || !throttle_is_active(env)) {
        return true;
    }
    /* The pause ends early if the clients leave. */
    *retry_ns = MIN(stream->resume_ns, env->now.ns + TURN_MS_MAX * NS_PER_MS);
    announce_work(env);
    return false;
}

void throttle_begin(struct env *env, struct throttle_stream *stream)
{
    uint32_t units = MAX(stream->step_units, (uint32_t)THROTTLE_TURN_UNITS / TURN_STEPS_MAX);

    announce_work(env);
    if (!throttle_is_active(env)) {
        return;
    }
    stream->turn_units += units;
    if (stream->turn_units + units > THROTTLE_TURN_UNITS) { /* Another such step does not fit. */
        end_turn(env, stream);
    }
}

void throttle_end(struct throttle_stream *stream, uint64_t units)
{
    stream->step_units = (uint32_t)MIN(units, (uint64_t)THROTTLE_TURN_UNITS);
}

uint32_t throttle_step_units(const struct env *env, uint32_t units_max)
{
    return throttle_is_active(env) ? MIN(units_max, (uint32_t)THROTTLE_TURN_UNITS) : units_max;
}

uint32_t throttle_step_lookups(const struct env *env, uint32_t keys_max)
{
    uint32_t keys = throttle_step_units(env, UINT32_MAX) / THROTTLE_LOOKUP_UNITS;

    return MIN(keys, keys_max);
}
