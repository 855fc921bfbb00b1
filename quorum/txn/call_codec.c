/* quorum/txn/call_codec.c - converts between a call and MESSAGE_TXN_CALL. */
#include "quorum/txn/call_codec.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/key.h"

static struct version version_of(const struct txn_record *write)
{
    if (!write->live) {
        return (struct version){.dot = {0, 1}, .kind = VERSION_TOMBSTONE};
    }
    return (struct version){.dot = {0, 1},
                            .expiry_ms = write->expiry_ms,
                            .kind = VERSION_VALUE,
                            .type = write->type,
                            .payload_size = write->value.size,
                            .payload = write->value};
}

void txn_call_send(struct env *env, uint16_t member, uint64_t id, const struct txn_call *call)
{
    const struct txn_access *access = &call->access;
    const struct version version = version_of(&access->write);
    uint64_t left_ms = (call->deadline_ns - MIN(call->deadline_ns, env->now.ns)) / NS_PER_MS;
    struct message message = {
        .type = MESSAGE_TXN_CALL,
        .partition = partition_of_key(env, access->read.key),
        .request = id,
        .key = access->read.key,
        .txn_call = {.kind = call->kind,
                     .left_ms = (uint32_t)MIN(left_ms + 1, (uint64_t)UINT32_MAX),
                     .wall_ms = wall_clock_reported_ms(env),
                     .live = access->read.live,
                     .stamp = access->read.stamp,
                     .blind = access->blind,
                     .sole = call->sole,
                     .versions = &version,
                     .versions_count = txn_call_has_value(call->kind),
                     .decision = call->decision,
                     .dot = call->dot,
                     .after = call->after,
                     .watch = call->watch,
                     .stale_ms = (uint64_t)access->stale_ms,
                     .deferred = call->deferred},
    };

    ASSERT(member != env->options.self);
    send_message(env, member, &message);
}

bool txn_call_decode(const struct message *message, uint64_t now_ns, struct txn_call *out)
{
    const struct message_txn_call *body = &message->txn_call;
    bool is_about_decision = body->kind == TXN_CALL_INQUIRE || body->kind == TXN_CALL_DECIDE;

    if (key_is_range_tombstone(message->key) ||
        key_is_decision(message->key) != is_about_decision) {
        return false;
    }
    *out = (struct txn_call){
        .kind = body->kind,
        .access = {.read = {.key = message->key, .live = body->live, .stamp = body->stamp},
                   .blind = body->blind,
                   .stale_ms = (int64_t)MIN(body->stale_ms, (uint64_t)INT64_MAX),
                   .writes = txn_call_has_value(body->kind)},
        .sole = body->sole,
        .decision = body->decision,
        .dot = body->dot,
        .after = body->after,
        .deferred = body->deferred,
        .watch = body->watch,
        .deadline_ns = now_ns + body->left_ms * NS_PER_MS,
        .wall_ms = (int64_t)MIN(body->wall_ms, (uint64_t)INT64_MAX),
    };
    if (out->access.writes && body->versions->kind == VERSION_VALUE) {
        const struct version *version = body->versions;
        out->access.write = (struct txn_record){.live = true,
                                                .type = version->type,
                                                .value = version->payload,
                                                .expiry_ms = version->expiry_ms};
    }
    return true;
}
