#include "node/env/env.h"

#include "base/hash.h"
#include "base/refbuf.h"
#include "config/replica_port.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static const char *work_of_rank(enum timer_rank rank)
{
    switch (rank) {
    case TIMER_RANK_PEERS:
        return "connections and membership";
    case TIMER_RANK_CLIENTS:
        return "waiting clients";
    case TIMER_RANK_REQUESTS:
        return "running requests and transactions";
    case TIMER_RANK_ANTI_ENTROPY:
    case TIMER_RANK_PULLS:
        return "anti-entropy";
    case TIMER_RANK_SWEEP:
        return "expiry, eviction and garbage collection";
    case TIMER_RANK_TRANSFERS:
        return "moves of partitions";
    case TIMER_RANK_HINTS:
        return "hinted handoff";
    case TIMER_RANK_SCRUB:
    case TIMER_RANK_DISK_SCAN:
        return "scrubbing";
    case TIMER_RANK_RECOVERY:
        return "the transaction log";
    default:
        return "background work";
    }
}

static void on_timer_fire(void *context, unsigned rank)
{
    struct node_env *env = context;

    step_profile_enter(env->profile, work_of_rank((enum timer_rank)rank), NULL);
}

void node_env_init(struct node_env *env, const struct options *options)
{
    ASSERT(env->state == NODE_STOPPED);
    env->options = *options;
    env->value_max = options->max_value_bytes;
    env->budget.limit = &env->options.clients_max_bytes;
    arena_init(&env->step, 256 * 1024);
    list_init(&env->retained);
    env->timers = timers_new((struct timers_options){
        .context = env, .rank = TIMER_RANK_PEERS, .on_fire = on_timer_fire});
}

static void drop_retained(struct node_env *env)
{
    while (!list_empty(&env->retained)) {
        struct list *first = env->retained.next;
        list_remove(first);
        refbuf_release(CONTAINER_OF(first, struct refbuf, link));
    }
}

void node_env_release(struct node_env *env)
{
    timers_free(env->timers);
    mem_free(env->effects);
    drop_retained(env);
    arena_release(&env->step);
}

void node_env_seed(struct node_env *env, const uint8_t seed[32])
{
    uint64_t first;

    ASSERT(seed != NULL);
    memcpy(env->seed, seed, sizeof(env->seed));
    memcpy(&first, seed, sizeof(first));
    prng_init(&env->prng, first);
}

void node_env_begin_step(struct node_env *env, struct now now)
{
    ASSERT(now.ns >= env->now.ns);
    env->now = now;
    arena_reset(&env->step);
    drop_retained(env);
    env->effects_count = 0;
    env->budget.sending = 0;
}

void node_env_move(struct node_env *env, enum node_state state)
{
    bool stops_early = env->state == NODE_BOOTSTRAPPING && state == NODE_STOPPING;

    ASSERT(state == env->state + 1 || state == NODE_STOPPED || stops_early);
    env->state = state;
}

/* -- Effects. */

struct effect *node_env_effect(struct node_env *env, enum effect_type type)
{
    ASSERT(env->effects_count <= env->effects_capacity);
    if (env->effects_count == env->effects_capacity) {
        env->effects_capacity = MAX((size_t)64, env->effects_capacity * 2);
        env->effects = mem_resize(env->effects, env->effects_capacity * sizeof(env->effects[0]));
    }
    struct effect *effect = &env->effects[env->effects_count++];
    memset(effect, 0, sizeof(*effect));
    effect->type = type;
    return effect;
}

void node_env_retain(struct node_env *env, struct refbuf *buffer)
{
    if (list_empty(&buffer->link)) {
        list_push_back(&env->retained, &refbuf_retain(buffer)->link);
    }
}

const char *node_env_copy_text(struct node_env *env, const char *text)
{
    return arena_copy(&env->step, text, strlen(text) + 1);
}

void node_env_scan(struct node_env *env, uint64_t id, const struct storage_range *range)
{
    static const uint8_t PAYLOADS[] = {STORAGE_PAYLOAD_BIT, 0};
    struct storage_range *copy = arena_copy(&env->step, range, sizeof(*range));
    const struct bytes end = {PAYLOADS, sizeof(PAYLOADS)};
    /* The separate payloads follow the last slot, and are no records. */
    bool passes_end =
        range->family == STORAGE_DATA && (range->to.size == 0 || bytes_compare(range->to, end) > 0);

    copy->from = arena_copy_bytes(&env->step, range->from);
    copy->to = passes_end ? end : arena_copy_bytes(&env->step, range->to);
    copy->prefixes = arena_copy_bytes(&env->step, range->prefixes);
    step_profile_suspend(env->profile, 2 * id + 1); /* Reads have the even numbers. */
    node_env_effect(env, EFFECT_DISK_SCAN)->disk_scan = (struct effect_disk_scan){id, copy};
}

void node_env_put_meta(struct node_env *env, struct bytes name, const void *data, size_t size)
{
    struct bytes value = {data, size};

    ASSERT(name.size > 0);
    keyspace_put_meta(env->keyspace, name, &value);
    keyspace_require_sync(env->keyspace); /* Votes, configurations and users are never lost. */
}

void node_env_put_meta_u64(struct node_env *env, struct bytes name, uint64_t value)
{
    uint8_t bytes[8];

    be64_set(bytes, value);
    node_env_put_meta(env, name, bytes, sizeof(bytes));
}

/* -- Logging. */

static const char *format_text(struct node_env *env, const char *format, va_list arguments)
{
    char text[1024];

    (void)vsnprintf(text, sizeof(text), format, arguments);
    return node_env_copy_text(env, text);
}

static void add_log(struct node_env *env, enum log_level level, bool is_change, const char *text)
{
    node_env_effect(env, EFFECT_LOG)->log =
        (struct effect_log){.level = level, .is_state_change = is_change, .text = text};
    if (is_change) {
        event_log_add(&env->events, env->now.wall_ms, level == LOG_AUDIT ? LOG_INFO : level, text);
    }
}

void node_env_log(struct node_env *env, enum log_level level, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    add_log(env, level, false /* is_change */, format_text(env, format, arguments));
    va_end(arguments);
}

void node_env_log_change(struct node_env *env, enum log_level level, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    add_log(env, level, true /* is_change */, format_text(env, format, arguments));
    va_end(arguments);
}

void node_env_fatal(struct node_env *env, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    node_env_effect(env, EFFECT_FATAL)->fatal.text = format_text(env, format, arguments);
    va_end(arguments);
    node_env_move(env, NODE_STOPPED);
}

/* -- Randomness and addresses. */

void node_env_random(struct node_env *env, void *out, size_t size)
{
    uint8_t *bytes = out;

    for (size_t i = 0; i < size; i++) {
        bytes[i] = (uint8_t)(prng_next(&env->prng) >> 32);
    }
}

void node_env_random_secure(struct node_env *env, uint8_t *out, size_t size)
{
    uint8_t block[32];

    for (size_t at = 0; at < size; at += sizeof(block)) {
        char counter[40];
        snprintf(counter, sizeof(counter), "client random %llu",
                 (unsigned long long)env->secure_blocks++);
        hash_hmac_sha256((struct bytes){env->seed, sizeof(env->seed)}, bytes_of(counter), block);
        memcpy(out + at, block, MIN(sizeof(block), size - at));
    }
}

const char *node_env_address(const struct node_env *env, enum node_address which)
{
    const struct options *options = &env->options;
    const char *listen[] = {options->client_listen, options->cluster_listen, options->peer_listen,
                            options->sentinel_listen, options->replica_listen};
    const char *advertise[] = {options->advertise_client, options->advertise_cluster,
                               options->advertise_peer, options->advertise_sentinel,
                               options->advertise_replica};

    ASSERT(which < ADDRESSES_COUNT);
    if (which == ADDRESS_REPLICA && !replica_port_is_set(options)) {
        return "";
    }
    return advertise[which][0] != '\0' ? advertise[which] : listen[which];
}
