/* quorum/txn/call_codec.c - the bodies of MESSAGE_TXN_CALL and MESSAGE_TXN_REPLY. */
#include "quorum/txn/call_codec.h"

#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/blob_ref.h"
#include "quorum/record/key.h"

enum { CALL_LIVE = 1, CALL_BLIND = 2, CALL_SOLE = 4, CALL_FLAGS = 7 };
enum {
    REPLY_LIVE = 1,
    REPLY_LARGE = 2,
    REPLY_SIBLINGS = 4,
    REPLY_STALE = 8,
    REPLY_TOMBSTONE = 128
};
enum { REPLY_TYPE_SHIFT = 4, REPLY_TYPE_MASK = 7 };
_Static_assert((int)VALUE_TYPES_COUNT <= REPLY_TYPE_MASK + 1, "the type fits between the flags");
enum { HEAD_SIZE_MAX = 112 };

static bool has_stamp(enum txn_call_kind kind)
{
    return kind == TXN_CALL_INTEND || kind == TXN_CALL_CONFIRM || kind == TXN_CALL_VALIDATE;
}

static bool is_about_decision(enum txn_call_kind kind)
{
    return kind == TXN_CALL_INQUIRE || kind == TXN_CALL_DECIDE;
}

static bool has_dot(enum txn_call_kind kind)
{
    return kind == TXN_CALL_COMMIT || kind == TXN_CALL_ABORT;
}

static bool has_watch(enum txn_call_kind kind)
{
    return kind == TXN_CALL_VALIDATE || kind == TXN_CALL_UNWATCH;
}

/* Return a buffer in the step's arena. It never grows, so it never reallocates. */
static struct buf body_new(struct env *env, size_t capacity)
{
    return (struct buf){arena_alloc(&env->step, capacity), 0, capacity, capacity};
}

static struct version version_of(const struct txn_record *write)
{
    if (!write->live) {
        return (struct version){.dot = {0, 1}, .kind = VERSION_TOMBSTONE};
    }
    return (struct version){.dot = {0, 1},
                            .expiry_ms = write->expiry_ms,
                            .kind = VERSION_VALUE,
                            .flags = write->large ? VERSION_LARGE : 0,
                            .type = write->type,
                            .payload_size = write->value.size,
                            .payload = write->value};
}

void txn_call_send(struct env *env, uint16_t member, uint64_t id, const struct txn_call *call)
{
    const struct txn_access *access = &call->access;
    const struct version version = version_of(&access->write);
    uint64_t left_ms = (call->deadline_ns - MIN(call->deadline_ns, env->now.ns)) / 1000000;
    struct buf body = body_new(env, HEAD_SIZE_MAX);

    ASSERT(member != env->options.self);
    buf_put_u8(&body, (uint8_t)call->kind);
    buf_put_u8(&body, (uint8_t)((access->read.live ? CALL_LIVE : 0) |
                                (access->blind ? CALL_BLIND : 0) | (call->sole ? CALL_SOLE : 0)));
    buf_put_be32(&body, (uint32_t)MIN(left_ms + 1, (uint64_t)UINT32_MAX));
    if (has_stamp(call->kind)) {
        txn_stamp_encode(&access->read.stamp, &body);
    }
    if (call->kind == TXN_CALL_INTEND || is_about_decision(call->kind)) {
        decision_name_encode(&call->decision, &body);
    }
    if (has_dot(call->kind)) {
        buf_put_be64(&body, call->dot.actor);
        buf_put_be64(&body, call->dot.counter);
    }
    if (has_watch(call->kind)) {
        buf_put_be64(&body, call->watch);
    }
    struct message message = {
        .type = MESSAGE_TXN_CALL,
        .partition = partition_of_key(env, access->read.key),
        .request = id,
        .key = access->read.key,
        .txn_call = {&version, call->kind == TXN_CALL_INTEND, buf_bytes(&body),
                     wall_clock_reported_ms(env)},
    };
    send_message(env, member, &message);
}

static bool decode_write(const struct message_txn_call *body, struct txn_access *access)
{
    const struct version *version = body->versions;

    if (body->versions_count != 1 || version->kind > VERSION_VALUE || version->payload_absent) {
        return false;
    }
    access->writes = true;
    if (version->kind == VERSION_VALUE) {
        access->write = (struct txn_record){.live = true,
                                            .type = version->type,
                                            .large = (version->flags & VERSION_LARGE) != 0,
                                            .value = version->payload,
                                            .expiry_ms = version->expiry_ms};
    }
    return blob_value_is_valid(access->write.type, access->write.large, access->write.value);
}

bool txn_call_decode(const struct message *message, uint64_t now_ns, struct txn_call *out)
{
    struct reader in = reader_of(message->txn_call.body);
    uint8_t kind = reader_u8(&in), flags = reader_u8(&in);
    struct txn_call call = {
        .kind = (enum txn_call_kind)kind,
        .access = {.read = {.key = message->key, .live = (flags & CALL_LIVE) != 0},
                   .blind = (flags & CALL_BLIND) != 0},
        .sole = (flags & CALL_SOLE) != 0,
        .deadline_ns = now_ns + reader_be32(&in) * 1000000ULL,
    };
    bool valid = kind < TXN_CALL_KINDS && flags <= CALL_FLAGS &&
                 !key_is_range_tombstone(message->key) &&
                 key_is_decision(message->key) == is_about_decision(call.kind);

    if (has_stamp(call.kind)) {
        call.access.read.stamp = txn_stamp_decode(&in);
    }
    if (call.kind == TXN_CALL_INTEND || is_about_decision(call.kind)) {
        call.decision = decision_name_decode(&in);
    }
    if (has_dot(call.kind)) {
        call.dot.actor = reader_be64(&in);
        call.dot.counter = reader_be64(&in);
        valid = valid && call.dot.counter != 0 && call.dot.counter <= DOT_COUNTER_MAX;
    }
    if (has_watch(call.kind)) {
        call.watch = reader_be64(&in);
    }
    if (!valid || !reader_done(&in) ||
        (call.kind == TXN_CALL_INTEND && !decode_write(&message->txn_call, &call.access))) {
        return false;
    }
    call.wall_ms = (int64_t)MIN(message->txn_call.wall_ms, (uint64_t)INT64_MAX);
    *out = call;
    return true;
}

void txn_reply_send(struct env *env, struct txn_caller caller, const struct txn_reply *reply)
{
    const struct txn_record *record = &reply->record;
    struct buf body = body_new(env, HEAD_SIZE_MAX + record->value.size);

    ASSERT(caller.member != env->options.self);
    buf_put_u8(&body, (uint8_t)reply->outcome);
    buf_put_u8(&body,
               (uint8_t)((record->live ? REPLY_LIVE : 0) | (record->large ? REPLY_LARGE : 0) |
                         (record->has_siblings ? REPLY_SIBLINGS : 0) |
                         (record->needs_tombstone ? REPLY_TOMBSTONE : 0) |
                         (reply->stale ? REPLY_STALE : 0) | record->type << REPLY_TYPE_SHIFT));
    buf_put_be16(&body,
                 reply->outcome == OUTCOME_BLOCKED ? reply->blocking_partition : reply->blocker);
    buf_put_be64(&body, reply->dot.actor);
    buf_put_be64(&body, reply->dot.counter);
    buf_put_be64(&body, reply->watch);
    buf_put_be32(&body, reply->disk_us);
    txn_stamp_encode(&record->stamp, &body);
    buf_put_be64(&body, (uint64_t)record->expiry_ms);
    buf_put_be64(&body, (uint64_t)record->collected_ms);
    buf_put_bytes(&body, record->value);
    struct message message = {
        .type = MESSAGE_TXN_REPLY, .request = caller.id, .txn_reply.body = buf_bytes(&body)};
    send_message(env, caller.member, &message);
}

bool txn_reply_decode(const struct message *message, struct txn_reply *out)
{
    struct reader in = reader_of(message->txn_reply.body);
    uint8_t outcome = reader_u8(&in), flags = reader_u8(&in);
    struct txn_reply reply = {
        .outcome = (enum outcome)outcome,
        .blocker = reader_be16(&in),
        .stale = (flags & REPLY_STALE) != 0,
        .record = {.live = (flags & REPLY_LIVE) != 0,
                   .type = flags >> REPLY_TYPE_SHIFT & REPLY_TYPE_MASK,
                   .needs_tombstone = (flags & REPLY_TOMBSTONE) != 0,
                   .large = (flags & REPLY_LARGE) != 0,
                   .has_siblings = (flags & REPLY_SIBLINGS) != 0},
    };

    if (outcome == OUTCOME_BLOCKED) { /* One field on the wire holds either. */
        reply.blocking_partition = reply.blocker;
        reply.blocker = QUORUM_MEMBER_NONE;
    }
    reply.dot.actor = reader_be64(&in);
    reply.dot.counter = reader_be64(&in);
    reply.watch = reader_be64(&in);
    reply.disk_us = reader_be32(&in);
    reply.record.stamp = txn_stamp_decode(&in);
    reply.record.expiry_ms = (int64_t)reader_be64(&in);
    reply.record.collected_ms = (int64_t)reader_be64(&in);
    reply.record.value = reader_bytes(&in, reader_left(&in));
    if (in.failed || outcome >= OUTCOME_END || outcome == OUTCOME_UNCERTAIN ||
        reply.dot.counter > DOT_COUNTER_MAX ||
        !blob_value_is_valid(reply.record.type, reply.record.large, reply.record.value)) {
        return false;
    }
    *out = reply;
    return true;
}
