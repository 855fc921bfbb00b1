#include "redis/command/result.h"

#include "redis/command/admin/acl_log.h"
#include "redis/command/admin/monitor.h"
#include "redis/info/command_stats.h"
#include "redis/pubsub/keyspace_events.h"
#include "redis/pubsub/pubsub.h"
#include "redis/session/invocation.h"
#include "redis/session/maxmemory.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/tracking/tracking.h"
#include "redis/types/cache_effects.h"
#include "redis/types/effects.h"
#include "redis/types/key_uses.h"
#include "ring/membership/feature_level.h"

/* ---- Publishing ---- */

static uint64_t publish_message(struct publisher *publisher, const struct side_effect *effect)
{
    const struct publication message = {.kind = effect->tag == 1 ? CHANNEL_SHARD : CHANNEL_NAME,
                                        .channel = effect->first,
                                        .message = effect->second};
    size_t size = effect->first.size + effect->second.size;

    if (publisher->session != NULL) {
        /* Small messages share a window, so their sum must not pass for a large message. */
        size_t *total = &publisher->session->published_size;
        *total = MAX(MAX(*total, size), MIN(*total + size, (size_t)PUBLICATION_LARGE_SIZE));
    }
    pubsub_add(publisher, &message);
    uint64_t elsewhere = pubsub_count_elsewhere(publisher, &message);
    if (effect->number != 1) { /* A script has had its count. */
        return 0;
    }
    return elsewhere + pubsub_count_receivers(publisher->clients, message.kind, message.channel,
                                              true /* is_local */);
}

/* Publish the effects of one result. Return the number of receivers if the result belongs to a
 * PUBLISH command, and otherwise -1. */
static int64_t publish_effects(struct publisher *publisher, struct bytes effects)
{
    struct reader in = reader_of(effects);
    struct side_effect effect;
    int64_t reply = -1;

    while (effects_next(&in, &effect)) {
        if (effect.kind == EFFECT_EVENT) {
            keyspace_events_publish(publisher, (uint32_t)effect.number, effect.first, effect.tag,
                                    effect.second);
        } else if (effect.kind == EFFECT_PUBLISH) {
            uint64_t receivers = publish_message(publisher, &effect);
            if (effect.number == 1) {
                reply = (int64_t)receivers;
            }
        }
    }
    return reply;
}

bool result_has_messages(struct bytes results)
{
    struct program_result result;
    struct side_effect effect;

    for (struct reader in = reader_of(results); program_next_result(&in, &result);) {
        for (struct reader effects = reader_of(result.effects); effects_next(&effects, &effect);) {
            if (effect.kind == EFFECT_EVENT || effect.kind == EFFECT_PUBLISH) {
                return true;
            }
        }
    }
    return false;
}

struct bytes result_publish(struct publisher *publisher, struct bytes results, struct buf *copy)
{
    struct reader in = reader_of(results);
    const uint8_t *copied = results.data; /* The results before this address are in `copy`. */
    struct program_result result;

    if (publisher->session != NULL) {
        publisher->session->published_size = 0;
    }
    for (const uint8_t *start = in.at; program_next_result(&in, &result); start = in.at) {
        int64_t receivers = publish_effects(publisher, result.effects);
        if (receivers >= 0) {
            const char *reply =
                arena_printf(&publisher->clients->arena, ":%u\r\n", (unsigned)receivers);
            buf_put(copy, copied, (size_t)(start - copied));
            program_add_result(copy, &(struct program_result){.reply = bytes_of(reply)});
            copied = in.at;
        }
    }
    pubsub_end(publisher);
    if (copy->size == 0) {
        return results;
    }
    buf_put(copy, copied, (size_t)(in.end - copied));
    return buf_bytes(copy);
}

/* ---- Client-side caching ---- */

/* A replayed result is that of an earlier time. Unless a program was alone, a key that it has used
 * may have been written by another one. */
static void track(struct call *call, const struct side_effect *effect,
                  const struct txn_result *outcome)
{
    if (effect->tag == CACHE_USE_READ || effect->tag == CACHE_USE_READ_WRITE) {
        tracking_on_read(call,
                         &(struct tracked_read){
                             .key = effect->first,
                             .state = cache_effects_state(effect),
                             .expiry_ms = (int64_t)effect->number,
                             .is_unusable = effect->tag != CACHE_USE_READ || outcome->replayed,
                         });
    } else if (!outcome->replayed) {
        bool overwrites = effect->tag == CACHE_USE_OVERWRITTEN && outcome->is_alone;
        tracking_on_write(call, &(struct tracked_write){.key = effect->first,
                                                        .overwrites = overwrites,
                                                        .is_alone = outcome->is_alone,
                                                        .before = cache_effects_state(effect)});
    }
}

/* An attempt that blocks has no reply to cache. Its EFFECT_BLOCK precedes its EFFECT_TRACKED. */
void result_track(struct call *call, struct bytes results, const struct txn_result *outcome)
{
    struct reader in = reader_of(results);
    struct program_result result;
    struct side_effect effect;

    tracking_on_attempt(call, false /* waits */);
    tracking_poll(call->clients);
    while (call->session != NULL && call->session->tracking.client != NULL &&
           program_next_result(&in, &result)) {
        for (struct reader effects = reader_of(result.effects); effects_next(&effects, &effect);) {
            if (effect.kind == EFFECT_BLOCK) {
                tracking_on_attempt(call, true /* waits */);
                return;
            }
            if (effect.kind == EFFECT_TRACKED) {
                track(call, &effect, outcome);
            }
        }
    }
}

/* ---- Eviction ---- */

static void record_use(struct call *call, struct key_use use, const struct bytes *keys)
{
    bool has_read = call->path == PATH_READ || call->path == PATH_COLLECTION_READ;

    if (!has_read || use.position != key_position(keys[0])) {
        operation_record_use(call, use);
    }
}

void result_record_uses(struct call *call, struct bytes results, const struct bytes *keys,
                        uint32_t assumed_count)
{
    struct program_result last = {.effects = {NULL, 0}};
    struct side_effect effect, hits = {.kind = EFFECT_HITS};
    struct key_use use;

    for (struct reader in = reader_of(results); program_next_result(&in, &last);) {
    }
    for (struct reader in = reader_of(last.effects); effects_next(&in, &effect);) {
        if (effect.kind == EFFECT_HITS) {
            hits = effect;
        }
    }
    for (struct reader in = reader_of(hits.first); key_uses_next(&in, &use);) {
        record_use(call, use, keys);
    }
    /* The program may have run on a node of version 2.0, which reports no uses. */
    if (hits.first.size == 0 && assumed_count > 0 &&
        clients_view(call->clients)->agreed->feature_level < FEATURE_LEVEL_2_1) {
        for (uint32_t i = 0; i < assumed_count; i++) {
            record_use(call, key_uses_make(keys[i], KEY_USE_ACCESS), keys);
        }
    }
    if (hits.second.size > 0) {
        struct reader freed = reader_of(hits.second);
        maxmemory_on_freed(call, reader_varint(&freed));
    }
}

/* ---- Statistics ---- */

static void record_script_call(struct call *call, const struct side_effect *effect)
{
    struct clients *clients = call->clients;
    struct invocation in = {.clients = clients,
                            .session = call->session,
                            .command = command_find_full(&clients->index, effect->first)};

    if (in.command == NULL) {
        return;
    }
    if (effect->tag == EFFECT_CALL_REJECTED) {
        command_stats_add_rejected(clients, in.command);
        return;
    }
    clients->stats.commands++;
    command_stats_add(clients, in.command, 0, effect->tag == EFFECT_CALL_FAILED);
    if (effect->second.size > 0) {
        in.argv = command_args_unpack(&clients->arena, effect->second, &in.argc);
        monitor_feed_from_script(&in, (uint8_t)effect->number, effect->tag != EFFECT_CALL_FAILED);
    }
}

/* Record the effects that publish nothing. */
static void record_effects(struct call *call, struct bytes effects)
{
    struct clients *clients = call->clients;
    struct reader in = reader_of(effects);
    struct side_effect effect;

    while (effects_next(&in, &effect)) {
        clients->stats.hits += effect.kind == EFFECT_HITS ? effect.number : 0;
        clients->stats.misses += effect.kind == EFFECT_MISSES ? effect.number : 0;
        clients->stats.expired_fields += effect.kind == EFFECT_EXPIRED_FIELDS ? effect.number : 0;
        if (effect.kind == EFFECT_CALL) {
            record_script_call(call, &effect);
        } else if (effect.kind == EFFECT_DENIED && call->session != NULL) {
            acl_log_add_script(call->session, (enum acl_denial)effect.tag, effect.first);
        }
    }
}

/* ---- Replying ---- */

void result_reply(struct call *call, const struct program_result *result)
{
    struct bytes text = result->reply;

    record_effects(call, result->effects);
    call->has_script_reply = call->command != NULL && call->command->traits.transaction.script;
    call->value_bytes = MAX(call->value_bytes, (uint64_t)text.size);
    if (text.data[0] == '-' && text.size > strlen("-\r\n")) {
        struct reply reply = call_reply(call);
        reply_error_bytes(&reply, (struct bytes){text.data + 1, text.size - strlen("-\r\n")});
    } else {
        call_reply_encoded(call, text);
    }
    call_finish(call);
}
