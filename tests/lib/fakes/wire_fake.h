/* tests/lib/fakes/wire_fake.h - messages of members with every field that their type could have. */
#pragma once

#include "base/prng.h"
#include "quorum/record/blob_ref.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"
#include "quorum/record/replicas.h"

#include <string.h>

struct maker {
    struct prng prng;
    struct arena *arena;
};

static inline uint32_t some(struct maker *maker)
{
    return (uint32_t)prng_below(&maker->prng, 4);
}

static inline uint64_t number(struct maker *maker)
{
    /* The recorded frames depend on the order of the draws, so no expression makes two. */
    uint64_t bits = prng_next(&maker->prng);

    return bits >> prng_below(&maker->prng, 64);
}

static inline struct bytes some_bytes(struct maker *maker, size_t size)
{
    uint8_t *data = arena_alloc(maker->arena, size);

    for (size_t i = 0; i < size; i++) {
        data[i] = (uint8_t)prng_next(&maker->prng);
    }
    return (struct bytes){data, size};
}

static inline struct bytes some_key(struct maker *maker)
{
    uint8_t database = (uint8_t)(number(maker) % 16);

    return key_encode(maker->arena, database, some_bytes(maker, prng_below(&maker->prng, 40)));
}

static inline struct dot some_dot(struct maker *maker)
{
    return (struct dot){number(maker), 1 + number(maker) / 2};
}

static inline struct dot *some_dots(struct maker *maker, uint32_t *count)
{
    *count = some(maker);
    struct dot *dots = ARENA_ARRAY(maker->arena, struct dot, *count);
    for (uint32_t i = 0; i < *count; i++) {
        dots[i] = some_dot(maker);
    }
    return dots;
}

/* The reference of a large value. */
static inline struct bytes some_ref(struct maker *maker)
{
    struct blob_ref ref = {.size = 1 + (number(maker) >> 33),
                           .chunk_size = 1 + (uint32_t)prng_below(&maker->prng, BLOB_CHUNK_MAX)};
    uint8_t *data = arena_alloc(maker->arena, BLOB_REF_SIZE);

    be64_set(ref.id, number(maker));
    blob_ref_encode(&ref, data);
    return (struct bytes){data, BLOB_REF_SIZE};
}

static inline uint8_t some_type(struct maker *maker)
{
    return (uint8_t)prng_below(&maker->prng, VALUE_TYPES_COUNT);
}

/* `absent`: some have no payload, only its size. */
static inline struct version *some_versions(struct maker *maker, uint32_t count, bool absent)
{
    struct version *versions = ARENA_ARRAY(maker->arena, struct version, count);

    for (uint32_t i = 0; i < count; i++) {
        versions[i] = (struct version){
            .dot = some_dot(maker),
            .timestamp = number(maker),
            .expiry_ms = (int64_t)number(maker) - 1000,
            .kind = (uint8_t)prng_below(&maker->prng, 2),
            .flags = (uint8_t)prng_below(&maker->prng, 4),
            .payload_absent = absent && prng_chance(&maker->prng, 2),
            .payload_size = prng_below(&maker->prng, 300),
        };
        if (!versions[i].payload_absent) {
            versions[i].payload = some_bytes(maker, (size_t)versions[i].payload_size);
        }
        if (!versions[i].payload_absent && prng_chance(&maker->prng, 4)) {
            versions[i].flags |= VERSION_LARGE;
            versions[i].payload = some_ref(maker);
            versions[i].payload_size = BLOB_REF_SIZE;
        }
        if (versions[i].kind == VERSION_VALUE &&
            (versions[i].flags & (VERSION_CAUSAL | VERSION_LARGE)) == 0) {
            versions[i].type = some_type(maker);
        }
        if (versions[i].flags & VERSION_TTL_UPDATE) {
            versions[i].origin = some_dot(maker);
            versions[i].touches = prng_next(&maker->prng) | 1;
        }
    }
    return versions;
}

static inline struct seen_dot *some_context(struct maker *maker, uint32_t *count)
{
    *count = some(maker);
    struct seen_dot *context = ARENA_ARRAY(maker->arena, struct seen_dot, *count);
    for (uint32_t i = 0; i < *count; i++) {
        context[i] = (struct seen_dot){some_dot(maker), number(maker)};
    }
    return context;
}

static inline struct dotset some_clock(struct maker *maker)
{
    struct dotset clock, copy;

    dotset_init(&clock);
    for (uint32_t i = some(maker) * 5; i > 0; i--) {
        uint64_t first = 1 + prng_below(&maker->prng, 100);
        dotset_add_interval(&clock, (struct dotset_interval){1 + some(maker), first,
                                                             first + prng_below(&maker->prng, 9)});
    }
    copy = clock;
    copy.intervals =
        arena_copy(maker->arena, clock.intervals, clock.count * sizeof(clock.intervals[0]));
    dotset_release(&clock);
    return copy;
}

static inline struct op some_op(struct maker *maker)
{
    struct op op = {
        .kind = (enum op_kind)prng_below(&maker->prng, OP_EXPLAIN + 1),
        .one_round = prng_chance(&maker->prng, 2),
        .sloppy = prng_chance(&maker->prng, 2),
        .keep_expiry = prng_chance(&maker->prng, 2),
        .want_old = prng_chance(&maker->prng, 2),
        .string_only = prng_chance(&maker->prng, 2),
        .r = (uint8_t)prng_below(&maker->prng, REPLICA_SET_MAX + 1),
        .w = (uint8_t)prng_below(&maker->prng, REPLICA_SET_MAX + 1),
        .timeout_ms = (uint32_t)prng_below(&maker->prng, 60001),
        .expiry_ms = (int64_t)number(maker) - 1000,
        .value = some_bytes(maker, prng_below(&maker->prng, 300)),
    };

    op.context = some_context(maker, &op.context_count);
    op.large = prng_chance(&maker->prng, 4);
    op.value = op.large ? some_ref(maker) : op.value;
    op.waited_ms = prng_chance(&maker->prng, 4) ? op.timeout_ms : 0; /* No more is told. */
    return op;
}

static inline struct op_result some_result(struct maker *maker)
{
    struct op_result result = {
        .outcome = (enum outcome)prng_below(&maker->prng, OUTCOME_WRONG_TYPE + 1),
        .found = prng_chance(&maker->prng, 2),
        .needed = (uint8_t)some(maker),
        .got = (uint8_t)some(maker),
        .fallbacks = (uint8_t)some(maker),
        .waited_ms = (uint32_t)prng_below(&maker->prng, 60001),
        .removed = some(maker),
        .expiry_ms = (int64_t)number(maker) - 1000,
        .timestamp = number(maker),
        .dot = {number(maker), number(maker)},
        .value = some_bytes(maker, prng_below(&maker->prng, 300)),
        .siblings_count = some(maker),
        .owners_count = some(maker),
    };

    result.large = prng_chance(&maker->prng, 4);
    result.type = result.large ? VALUE_STRING : some_type(maker);
    result.value = result.large ? some_ref(maker) : result.value;
    result.siblings = some_versions(maker, result.siblings_count, false);
    result.context = some_context(maker, &result.context_count);
    struct replica_view *owners =
        ARENA_ARRAY(maker->arena, struct replica_view, result.owners_count);
    for (uint32_t i = 0; i < result.owners_count; i++) {
        owners[i] = (struct replica_view){.member = (uint16_t)number(maker),
                                          .live = prng_chance(&maker->prng, 2),
                                          .answered = prng_chance(&maker->prng, 2),
                                          .unreadable = prng_chance(&maker->prng, 2),
                                          .versions_count = some(maker)};
        owners[i].versions = some_versions(maker, owners[i].versions_count, true);
    }
    result.owners = owners;
    return result;
}

static inline struct message_clock *some_clocks(struct maker *maker, uint32_t count)
{
    struct message_clock *clocks = ARENA_ARRAY(maker->arena, struct message_clock, count);

    for (uint32_t i = 0; i < count; i++) {
        clocks[i] = (struct message_clock){(uint16_t)number(maker), some_clock(maker)};
    }
    return clocks;
}

static inline struct message_logged *some_logged(struct maker *maker, uint32_t *count)
{
    *count = some(maker);
    struct message_logged *logged = ARENA_ARRAY(maker->arena, struct message_logged, *count);

    for (uint32_t i = 0; i < *count; i++) {
        logged[i] = (struct message_logged){some_dot(maker), some_key(maker)};
    }
    return logged;
}

static inline struct message_key *some_keys(struct maker *maker, uint32_t *count)
{
    *count = some(maker);
    struct message_key *keys = ARENA_ARRAY(maker->arena, struct message_key, *count);

    for (uint32_t i = 0; i < *count; i++) {
        keys[i] = (struct message_key){.key = some_key(maker), .versions_count = some(maker)};
        keys[i].versions = some_versions(maker, keys[i].versions_count, false);
        keys[i].residual = some_dots(maker, &keys[i].residual_count);
    }
    return keys;
}

static inline struct message_listed *some_listed(struct maker *maker, uint32_t *count)
{
    *count = some(maker);
    struct message_listed *listed = ARENA_ARRAY(maker->arena, struct message_listed, *count);

    for (uint32_t i = 0; i < *count; i++) {
        listed[i] =
            (struct message_listed){some_bytes(maker, prng_below(&maker->prng, 50)), number(maker),
                                    prng_chance(&maker->prng, 2), some_type(maker)};
    }
    return listed;
}

static inline void fill_body(struct maker *maker, struct message *message)
{
    switch (message->type) {
    case MESSAGE_READ:
        message->key = some_key(maker);
        message->read.dots = some_dots(maker, &message->read.dots_count);
        message->read.want_payloads = prng_chance(&maker->prng, 2);
        message->read.want_clock = prng_chance(&maker->prng, 2);
        message->read.wall_ms = number(maker);
        return;
    case MESSAGE_READ_RESPONSE:
        message->read_response.statuses = some_bytes(maker, some(maker));
        message->read_response.versions_count = some(maker);
        message->read_response.versions =
            some_versions(maker, message->read_response.versions_count, true);
        message->read_response.clock = prng_chance(&maker->prng, 2) ? some_clocks(maker, 1) : NULL;
        message->read_response.nothing_to_flush = prng_chance(&maker->prng, 2);
        message->read_response.may_lack = prng_chance(&maker->prng, 2);
        message->read_response.wall_ms = number(maker);
        return;
    case MESSAGE_WRITE:
        message->key = some_key(maker);
        message->write.replaced = some_dots(maker, &message->write.replaced_count);
        message->write.versions_count = 1;
        message->write.versions = some_versions(maker, message->write.versions_count, false);
        message->write.beside_lasting = prng_chance(&maker->prng, 2);
        message->write.joined = some_dots(maker, &message->write.joined_count);
        message->write.beside = some_dots(maker, &message->write.beside_count);
        return;
    case MESSAGE_REPAIR:
        message->key = some_key(maker);
        message->repair.obsolete = some_dots(maker, &message->repair.obsolete_count);
        message->repair.versions_count = some(maker);
        message->repair.versions = some_versions(maker, message->repair.versions_count, false);
        message->repair.loss_detected = prng_chance(&maker->prng, 2);
        message->repair.may_be_absent = prng_chance(&maker->prng, 2);
        return;
    case MESSAGE_ACKS:
        message->acks.ids = some_bytes(maker, 8 * some(maker));
        return;
    case MESSAGE_REFUSE:
        message->refusal.reason = (enum refuse_reason)some(maker);
        return;
    case MESSAGE_REPORT:
        message->report.clocks_count = some(maker);
        message->report.clocks = some_clocks(maker, message->report.clocks_count);
        message->report.syncing = some_bytes(maker, 2 * some(maker));
        message->report.digests = some_bytes(maker, 10 * some(maker));
        return;
    case MESSAGE_PULL:
        message->pull.clock = some_clocks(maker, 1);
        return;
    case MESSAGE_PULL_RESPONSE:
        message->pull_response.may_lack = prng_chance(&maker->prng, 2);
        message->pull_response.clock = some_clocks(maker, 1);
        message->pull_response.logged = some_logged(maker, &message->pull_response.logged_count);
        message->pull_response.keys = some_keys(maker, &message->pull_response.keys_count);
        message->pull_response.complete = prng_chance(&maker->prng, 2);
        message->pull_response.log_truncated = prng_chance(&maker->prng, 2);
        return;
    case MESSAGE_FORWARD:
        message->key = some_key(maker);
        message->forward.op = some_op(maker);
        message->forward.sent_ms = number(maker);
        return;
    case MESSAGE_RESULT:
        message->key = some_key(maker);
        message->result = some_result(maker);
        return;
    case MESSAGE_SCAN:
        message->scan.after = some_key(maker);
        message->scan.position = number(maker);
        message->scan.position_end = number(maker);
        message->scan.count_max = (uint32_t)prng_below(&maker->prng, 1 << 24);
        message->scan.database = (uint8_t)prng_below(&maker->prng, 16);
        return;
    case MESSAGE_SCAN_PAGE:
        message->scan_page.last = some_key(maker);
        message->scan_page.reason = (enum refuse_reason)some(maker);
        message->scan_page.position_end = number(maker);
        message->scan_page.listed = some_listed(maker, &message->scan_page.listed_count);
        return;
    case MESSAGE_COUNT:
        message->count.partitions = some_bytes(maker, 2 * some(maker));
        return;
    case MESSAGE_COUNT_RESPONSE:
        message->count_response.reason = (enum refuse_reason)some(maker);
        message->count_response.counts = some_bytes(maker, 16 * some(maker));
        return;
    case MESSAGE_STORE_EPOCHS:
        message->store_epochs.entries = some_bytes(maker, STORE_EPOCH_ENTRY_SIZE * some(maker));
        return;
    case MESSAGE_CHUNK_REQUEST:
        message->chunk_request.after = some_key(maker);
        message->chunk_request.clock = some_clocks(maker, 1);
        message->chunk_request.slot_end = (uint32_t)(number(maker) % 16385);
        message->chunk_request.drained = prng_chance(&maker->prng, 2);
        message->chunk_request.rebuilding = prng_chance(&maker->prng, 2);
        message->chunk_request.recovering = prng_chance(&maker->prng, 2);
        message->chunk_request.store_epoch = (uint32_t)number(maker);
        return;
    case MESSAGE_CHUNK:
        message->chunk.last = some_key(maker);
        message->chunk.watermark = some_bytes(maker, some(maker));
        message->chunk.digests = some_bytes(maker, some(maker));
        message->chunk.range_tombstones = some_bytes(maker, some(maker));
        message->chunk.clock = some_clocks(maker, 1);
        message->chunk.keys = some_keys(maker, &message->chunk.keys_count);
        message->chunk.complete = prng_chance(&maker->prng, 2);
        return;
    case MESSAGE_HINT:
        message->key = some_key(maker);
        message->hint.replaced = some_dots(maker, &message->hint.replaced_count);
        message->hint.versions_count = 1;
        message->hint.versions = some_versions(maker, message->hint.versions_count, false);
        message->hint.target = (uint16_t)number(maker);
        message->hint.beside = some_dots(maker, &message->hint.beside_count);
        return;
    case MESSAGE_SCRUB:
        message->scrub.wants_rebuild = prng_chance(&maker->prng, 2);
        message->scrub.no_majority = prng_chance(&maker->prng, 2);
        message->scrub.wall_ms = number(maker);
        return;
    case MESSAGE_SCRUB_RESPONSE:
        message->scrub_response.reason = (enum refuse_reason)some(maker);
        message->scrub_response.clock = prng_chance(&maker->prng, 2) ? some_clocks(maker, 1) : NULL;
        message->scrub_response.digest = number(maker);
        message->scrub_response.wall_ms = number(maker);
        message->scrub_response.checksums = some_bytes(maker, 16 * some(maker));
        return;
    case MESSAGE_BLOB_REQUEST:
        message->blob_request.reason = (enum refuse_reason)some(maker);
        message->blob_request.index = number(maker);
        message->blob_request.ref = some_ref(maker);
        return;
    case MESSAGE_BLOB_CHUNK:
        message->blob_chunk.index = number(maker);
        message->blob_chunk.ref = some_ref(maker);
        message->blob_chunk.stored = some_bytes(maker, prng_below(&maker->prng, 300));
        return;
    case MESSAGE_BLOB_OFFER:
        message->blob_offer.ref = some_ref(maker);
        return;
    case MESSAGE_BLOB_OFFER_RESPONSE:
        message->blob_offer_response.reason = (enum refuse_reason)some(maker);
        message->blob_offer_response.ref = some_ref(maker);
        return;
    case MESSAGE_TXN_CALL:
        message->key = some_key(maker);
        message->txn_call.versions_count = some(maker);
        message->txn_call.versions = some_versions(maker, message->txn_call.versions_count, false);
        message->txn_call.body = some_bytes(maker, some(maker));
        message->txn_call.wall_ms = number(maker);
        return;
    case MESSAGE_TXN_FORWARD:
    case MESSAGE_TXN_RESULT:
    case MESSAGE_TXN_RESERVE:
        message->txn_schedule.body = some_bytes(maker, some(maker));
        return;
    case MESSAGE_TXN_REPLY:
        message->txn_reply.body = some_bytes(maker, some(maker));
        return;
    case MESSAGE_NOTIFY:
        message->subscription.rank = some_bytes(maker, some(maker));
        __attribute__((fallthrough));
    case MESSAGE_SUBSCRIBE:
        message->subscription.changes = number(maker);
        __attribute__((fallthrough));
    case MESSAGE_UNSUBSCRIBE:
        message->key = some_key(maker);
        return;
    case MESSAGE_END:
        return;
    }
}

static inline struct message some_message(struct maker *maker, enum message_type type)
{
    struct message message;

    memset(&message, 0, sizeof(message));
    message.type = type;
    message.partition = (uint16_t)number(maker);
    message.request = number(maker);
    message.epoch = number(maker);
    message.question = (uint16_t)prng_below(&maker->prng, 65536);
    message.hlc = number(maker);
    fill_body(maker, &message);
    return message;
}
