#include "redis/command/result.h"

#include "base/refbuf.h"
#include "quorum/large_value.h"
#include "redis/command/admin/acl_log.h"
#include "redis/command/admin/monitor.h"
#include "redis/info/audit.h"
#include "redis/info/command_stats.h"
#include "redis/session/invocation.h"
#include "redis/session/keyspace_events.h"
#include "redis/session/large_value.h"
#include "redis/session/outcome.h"
#include "redis/types/effects.h"
#include "ring/slot.h"

/* ---- Publishing ---- */

static uint32_t publish_message(struct call *call, const struct side_effect *effect)
{
    struct publication publication = {.kind = effect->tag == 1 ? CHANNEL_SHARD : CHANNEL_NAME,
                                      .channel = effect->first,
                                      .message = effect->second};
    size_t size = effect->first.size + effect->second.size;

    if (call->session != NULL) {
        /* Small messages share a window, so their sum must not pass for a large message. */
        size_t *total = &call->session->published_size;
        *total = MAX(MAX(*total, size), MIN(*total + size, (size_t)PUBLICATION_LARGE_SIZE));
    }
    if (size > PUBLICATION_LARGE_SIZE) {
        struct buf copy;
        buf_init(&copy, effect->second.size + 1);
        buf_put_bytes(&copy, effect->second);
        publication.share = refbuf_from_buf(&copy);
        publication.message = buf_bytes(&publication.share->buf);
    }
    uint32_t receivers = pubsub_publish(call->clients, call->session, &publication);
    refbuf_release(publication.share);
    return receivers;
}

static void audit_flush(struct call *call, const struct side_effect *effect)
{
    const struct invocation in = {.clients = call->clients,
                                  .session = call->session,
                                  .command =
                                      command_find_full(&call->clients->index, effect->first),
                                  .argv = &effect->first,
                                  .argc = 1};

    if (in.session != NULL && in.command != NULL) {
        audit_log_command_in(&in, effect->tag);
    }
}

/* Publish the effects of one result. Return the number of receivers if the result belongs to a
 * PUBLISH command, and otherwise -1. */
static int64_t publish_effects(struct call *call, struct bytes effects)
{
    struct reader in = reader_of(effects);
    struct side_effect effect;
    int64_t reply = -1;

    while (effects_next(&in, &effect)) {
        if (effect.kind == EFFECT_EVENT) {
            keyspace_events_publish(call->clients, (uint32_t)effect.number, effect.first,
                                    effect.tag, effect.second);
        } else if (effect.kind == EFFECT_PUBLISH) {
            uint32_t receivers = publish_message(call, &effect);
            reply = effect.number == 1 ? receivers : reply;
        } else if (effect.kind == EFFECT_FLUSH) {
            audit_flush(call, &effect);
        }
    }
    return reply;
}

struct bytes result_publish(struct call *call, struct bytes results, struct buf *copy)
{
    struct reader in = reader_of(results);
    const uint8_t *copied = results.data; /* The results before this address are in `copy`. */
    struct program_result result;

    if (call->session != NULL) {
        call->session->published_size = 0;
    }
    for (const uint8_t *start = in.at; program_next_result(&in, &result); start = in.at) {
        int64_t receivers = publish_effects(call, result.effects);
        if (receivers >= 0) {
            const char *reply = arena_printf(&call->clients->arena, ":%u\r\n", (unsigned)receivers);
            buf_put(copy, copied, (size_t)(start - copied));
            program_add_result(copy, &(struct program_result){.reply = bytes_of(reply)});
            copied = in.at;
        }
    }
    if (copy->size == 0) {
        return results;
    }
    buf_put(copy, copied, (size_t)(in.end - copied));
    return buf_bytes(copy);
}

/* ---- Statistics ---- */

static void record_script_call(struct call *call, const struct side_effect *effect)
{
    struct clients *clients = call->clients;
    struct invocation in = {.clients = clients,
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
        monitor_feed_from(&in, (uint8_t)effect->number, "lua");
    }
}

/* Record the effects that publish nothing. Return the total size of the reply's large values. */
static uint64_t record_effects(struct call *call, struct bytes effects)
{
    struct clients *clients = call->clients;
    struct reader in = reader_of(effects);
    struct side_effect effect;
    uint64_t large_bytes = 0;

    while (effects_next(&in, &effect)) {
        clients->stats.hits += effect.kind == EFFECT_HITS ? effect.number : 0;
        clients->stats.misses += effect.kind == EFFECT_MISSES ? effect.number : 0;
        if (effect.kind == EFFECT_CALL) {
            record_script_call(call, &effect);
        } else if (effect.kind == EFFECT_DENIED && call->session != NULL) {
            acl_log_add_script(call->session, (enum acl_denial)effect.tag, effect.first);
        } else if (effect.kind == EFFECT_LARGE_VALUE) {
            large_bytes +=
                data_value_size(&(struct txn_value){.large = true, .bytes = effect.first});
        }
    }
    return large_bytes;
}

/* ---- Large values ---- */

/* A reply whose placeholders are being replaced by large values. */
struct assembly {
    struct buf result;     /* A copy of the reply, followed by the effects. */
    struct buf reply;      /* The part of the final reply that is known. */
    size_t reply_size;     /* The size of the reply in `result`. */
    size_t copied;         /* The bytes of that reply that `reply` covers. */
    struct reader effects; /* The effects that have not been handled. */
};

static void free_assembly(struct call *call)
{
    struct assembly *assembly = call->state;

    buf_release(&assembly->result);
    buf_release(&assembly->reply);
}

static void fetch_next(struct call *call)
{
    struct assembly *assembly = call->state;
    const uint8_t *rest = assembly->result.data + assembly->copied;
    struct side_effect effect;

    while (effects_next(&assembly->effects, &effect)) {
        if (effect.kind != EFFECT_LARGE_VALUE) {
            continue;
        }
        buf_put(&assembly->reply, rest, (size_t)effect.number - assembly->copied);
        assembly->copied = (size_t)effect.number + strlen(EFFECT_PLACEHOLDER);
        struct blob_ref ref;
        if (blob_ref_decode(effect.first, &ref)) { /* This node may not be a replica of the key. */
            quorum_blob_fetch(clients_quorum(call->clients), call->clients->now, &ref,
                              slot_of(effect.second));
        }
        struct op_result found = {.found = true, .large = true, .value = effect.first};
        if (!large_value_takes_result(call, 0, &found)) { /* The reference has the size 0. */
            call->on_op(call, 0, &(struct op_result){.outcome = OUTCOME_UNREADABLE});
        }
        return;
    }
    struct reply reply = call_reply(call);
    buf_put_bytes(reply.buf, buf_bytes(&assembly->reply));
    buf_put(reply.buf, rest, assembly->reply_size - assembly->copied);
    call_finish(call);
}

static void reply_fetch_failure(struct call *call, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    if (call->writes) {
        reply_error(&reply,
                    "UNCERTAIN the command has been applied, but this node cannot fetch the "
                    "large value of its reply");
    } else if (!call_reply_if_refused(call, &reply)) {
        (void)outcome_check(&reply, result, false);
    }
}

static void on_fetched(struct call *call, uint32_t part, const struct op_result *result)
{
    struct assembly *assembly = call->state;

    ASSERT(part == 0);
    if (result->outcome == OUTCOME_DONE) {
        reply_bulk(&(struct reply){.buf = &assembly->reply, .resp = call->resp}, result->value);
        fetch_next(call);
        return;
    }
    reply_fetch_failure(call, result);
    call_finish(call);
}

static void assemble(struct call *call, const struct program_result *result)
{
    struct assembly *assembly = mem_alloc_zero(1, sizeof(*assembly));

    buf_init(&assembly->result, CLIENTS_BUF_SIZE_MAX);
    buf_init(&assembly->reply, CLIENTS_BUF_SIZE_MAX);
    buf_put_bytes(&assembly->result, result->reply);
    buf_put_bytes(&assembly->result, result->effects);
    assembly->reply_size = result->reply.size;
    assembly->effects = reader_of(buf_bytes(&assembly->result));
    (void)reader_bytes(&assembly->effects, assembly->reply_size);
    (void)call_set_state(call, assembly, free_assembly); /* This may invalidate `result`. */
    call->on_op = on_fetched;
    call->value_use = VALUE_WHOLE;
    fetch_next(call);
}

/* ---- Replying ---- */

void result_reply(struct call *call, const struct program_result *result)
{
    uint64_t large_bytes = record_effects(call, result->effects);
    struct bytes text = result->reply;

    call->value_bytes = MAX(call->value_bytes, (uint64_t)text.size);
    if (large_bytes > 0 && call->session != NULL && clients_quorum(call->clients) != NULL) {
        if (call_keep_bytes(call, large_bytes + text.size)) {
            assemble(call, result);
            return;
        }
        reply_fetch_failure(call, &(struct op_result){.outcome = OUTCOME_BUSY});
    } else if (text.data[0] == '-' && text.size > strlen("-\r\n")) {
        struct reply reply = call_reply(call);
        reply_error_bytes(&reply, (struct bytes){text.data + 1, text.size - strlen("-\r\n")});
    } else {
        buf_put_bytes(call_reply(call).buf, text);
    }
    call_finish(call);
}
