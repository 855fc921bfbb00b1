/* quorum/env/backpressure.c - free disk space, write stalls and client load, by which work is
 * refused or throttled. */
#include "quorum/env/backpressure.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/record/convergent.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"

enum {
    DELAYED_DIVISOR = 16, /* A delayed store admits this fraction of requests_max. */
    LASTING_LAG_S = 5,
};

static bool space_suffices(enum disk_space space, bool deletes)
{
    return space == DISK_SPACE_OK || (deletes && space != DISK_SPACE_FULL);
}

bool disk_space_at(const struct env *env, uint16_t member, bool deletes)
{
    ASSERT(member < env->options.members_count);
    return space_suffices(env->members[member].disk_space, deletes);
}

bool disk_space_here(const struct env *env, bool deletes)
{
    return disk_space_at(env, env->options.self, deletes);
}

bool disk_space_refuses(const struct env *env, const struct message *message)
{
    if (message->type == MESSAGE_WRITE || message->type == MESSAGE_HINT) {
        uint32_t count;
        const struct version *written = message_versions(message, &count);
        ASSERT(count > 0);
        if (written->kind == VERSION_CONVERGENT) {
            return !disk_space_here(env, false) && !disk_space_here(env, !convergent_adds(written));
        }
        /* The coordinator of a transaction has checked its commands, a TTL adds no data, and a
         * cursor frees the log. */
        bool small = written->kind != VERSION_VALUE || key_is_page(message->key) ||
                     written->revision > 0 || key_is_cursor(message->key);
        return !disk_space_here(env, small);
    }
    return message->type == MESSAGE_REPAIR && !disk_space_here(env, true);
}

void write_stall_set(struct env *env, enum write_stall stall)
{
    env->write_stall = stall;
}

void store_lag_set(struct env *env, bool is_behind)
{
    if (!env->store_is_behind) {
        env->store_behind_ns = env->now.ns;
    }
    env->store_is_behind = is_behind;
}

bool store_lag_is_lasting(const struct env *env)
{
    return env->store_is_behind &&
           env->now.ns - env->store_behind_ns >= LASTING_LAG_S * NS_PER_SECOND;
}

bool member_refuses_repairs(const struct env *env, uint16_t member)
{
    bool is_busy = member == env->options.self ? env->write_stall == WRITE_STALL_STOPPED
                                               : env->now.ns < env->members[member].busy_until_ns;

    return is_busy || !disk_space_at(env, member, true /* deletes */);
}

bool write_stall_refuses(const struct env *env)
{
    uint32_t delayed_max = env->config->requests_max / DELAYED_DIVISOR;

    return env->write_stall == WRITE_STALL_STOPPED ||
           (env->write_stall == WRITE_STALL_DELAYED && env->requests_in_flight > delayed_max);
}

void env_note_request(struct env *env)
{
    env->last_request_ns = env->now.ns;
}

void env_set_requests_in_flight(struct env *env, size_t count)
{
    env->requests_in_flight = count;
}
