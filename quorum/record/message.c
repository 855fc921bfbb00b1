/* quorum/record/message.c - accessors, deep copies and validation of messages. */
#include "quorum/record/message.h"

#include "quorum/record/blob_ref.h"

#include <string.h>

const struct version *message_versions(const struct message *message, uint32_t *count)
{
    switch (message->type) {
    case MESSAGE_READ_RESPONSE:
        *count = message->read_response.versions_count;
        return message->read_response.versions;
    case MESSAGE_WRITE:
        *count = message->write.versions_count;
        return message->write.versions;
    case MESSAGE_REPAIR:
        *count = message->repair.versions_count;
        return message->repair.versions;
    case MESSAGE_HINT:
        *count = message->hint.versions_count;
        return message->hint.versions;
    case MESSAGE_TXN_CALL:
        *count = message->txn_call.versions_count;
        return message->txn_call.versions;
    default:
        *count = 0;
        return NULL;
    }
}

const struct message_key *message_keys(const struct message *message, uint32_t *count)
{
    switch (message->type) {
    case MESSAGE_PULL_RESPONSE:
        *count = message->pull_response.keys_count;
        return message->pull_response.keys;
    case MESSAGE_CHUNK:
        *count = message->chunk.keys_count;
        return message->chunk.keys;
    default:
        *count = 0;
        return NULL;
    }
}

struct bytes message_blob_ref(const struct message *message)
{
    switch (message->type) {
    case MESSAGE_BLOB_REQUEST:
        return message->blob_request.ref;
    case MESSAGE_BLOB_CHUNK:
        return message->blob_chunk.ref;
    case MESSAGE_BLOB_OFFER:
        return message->blob_offer.ref;
    case MESSAGE_BLOB_OFFER_RESPONSE:
        return message->blob_offer_response.ref;
    default:
        return (struct bytes){NULL, 0};
    }
}

/* -- Copies. */

static const struct dot *copy_dots(const struct dot *from, uint32_t count, struct arena *arena)
{
    ASSERT(from != NULL || count == 0);
    return arena_copy(arena, from, count * sizeof(*from));
}

static struct version *copy_versions(const struct version *from, uint32_t count,
                                     struct arena *arena)
{
    struct version *to = arena_copy(arena, from, count * sizeof(*from));

    ASSERT(from != NULL || count == 0);
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(!from[i].payload_absent || from[i].payload.size == 0);
        to[i].payload = arena_copy_bytes(arena, from[i].payload);
    }
    return to;
}

static const struct message_key *copy_keys(const struct message_key *from, uint32_t count,
                                           struct arena *arena)
{
    struct message_key *to = arena_copy(arena, from, count * sizeof(*from));

    for (uint32_t i = 0; i < count; i++) {
        to[i].key = arena_copy_bytes(arena, from[i].key);
        to[i].versions = copy_versions(from[i].versions, from[i].versions_count, arena);
        to[i].residual = copy_dots(from[i].residual, from[i].residual_count, arena);
    }
    return to;
}

static const struct message_logged *copy_logged(const struct message_logged *from, uint32_t count,
                                                struct arena *arena)
{
    struct message_logged *to = arena_copy(arena, from, count * sizeof(*from));

    for (uint32_t i = 0; i < count; i++) {
        to[i].key = arena_copy_bytes(arena, from[i].key);
    }
    return to;
}

static const struct message_listed *copy_listed(const struct message_listed *from, uint32_t count,
                                                struct arena *arena)
{
    struct message_listed *to = arena_copy(arena, from, count * sizeof(*from));

    for (uint32_t i = 0; i < count; i++) {
        to[i].user = arena_copy_bytes(arena, from[i].user);
    }
    return to;
}

static const struct message_clock *copy_clocks(const struct message_clock *from, uint32_t count,
                                               struct arena *arena)
{
    struct message_clock *to = arena_copy(arena, from, count * sizeof(*from));

    for (uint32_t i = 0; i < count; i++) {
        struct dotset *clock = &to[i].clock;
        clock->intervals =
            arena_copy(arena, clock->intervals, clock->count * sizeof(clock->intervals[0]));
        clock->capacity = clock->count;
    }
    return to;
}

static const struct message_clock *copy_clock(const struct message_clock *from, struct arena *arena)
{
    return from != NULL ? copy_clocks(from, 1, arena) : NULL;
}

static void copy_op(struct op *op, struct bytes key, struct arena *arena)
{
    op->key = key;
    op->value = arena_copy_bytes(arena, op->value);
    op->context = arena_copy(arena, op->context, op->context_count * sizeof(struct seen_dot));
}

static void copy_result(struct op_result *result, struct arena *arena)
{
    result->value = arena_copy_bytes(arena, result->value);
    result->siblings = copy_versions(result->siblings, result->siblings_count, arena);
    result->context =
        arena_copy(arena, result->context, result->context_count * sizeof(struct seen_dot));
    struct replica_view *replicas =
        arena_copy(arena, result->owners, result->owners_count * sizeof(*replicas));
    for (uint32_t i = 0; i < result->owners_count; i++) {
        replicas[i].versions =
            copy_versions(replicas[i].versions, replicas[i].versions_count, arena);
    }
    result->owners = replicas;
}

static void copy_request_body(struct message *copy, struct arena *arena)
{
    switch (copy->type) {
    case MESSAGE_READ:
        copy->read.dots = copy_dots(copy->read.dots, copy->read.dots_count, arena);
        return;
    case MESSAGE_READ_RESPONSE:
        copy->read_response.statuses = arena_copy_bytes(arena, copy->read_response.statuses);
        copy->read_response.versions =
            copy_versions(copy->read_response.versions, copy->read_response.versions_count, arena);
        copy->read_response.clock = copy_clock(copy->read_response.clock, arena);
        return;
    case MESSAGE_WRITE:
        copy->write.replaced = copy_dots(copy->write.replaced, copy->write.replaced_count, arena);
        copy->write.versions =
            copy_versions(copy->write.versions, copy->write.versions_count, arena);
        copy->write.joined = copy_dots(copy->write.joined, copy->write.joined_count, arena);
        copy->write.beside = copy_dots(copy->write.beside, copy->write.beside_count, arena);
        return;
    case MESSAGE_REPAIR:
        copy->repair.obsolete =
            copy_dots(copy->repair.obsolete, copy->repair.obsolete_count, arena);
        copy->repair.versions =
            copy_versions(copy->repair.versions, copy->repair.versions_count, arena);
        return;
    case MESSAGE_ACKS:
        copy->acks.ids = arena_copy_bytes(arena, copy->acks.ids);
        return;
    case MESSAGE_FORWARD:
        copy_op(&copy->forward.op, copy->key, arena);
        return;
    case MESSAGE_RESULT:
        copy_result(&copy->result, arena);
        return;
    case MESSAGE_TXN_CALL:
        copy->txn_call.versions =
            copy_versions(copy->txn_call.versions, copy->txn_call.versions_count, arena);
        copy->txn_call.body = arena_copy_bytes(arena, copy->txn_call.body);
        return;
    case MESSAGE_TXN_FORWARD:
    case MESSAGE_TXN_RESULT:
    case MESSAGE_TXN_RESERVE:
        copy->txn_schedule.body = arena_copy_bytes(arena, copy->txn_schedule.body);
        return;
    case MESSAGE_NOTIFY:
        copy->subscription.rank = arena_copy_bytes(arena, copy->subscription.rank);
        return;
    case MESSAGE_TXN_REPLY:
        copy->txn_reply.body = arena_copy_bytes(arena, copy->txn_reply.body);
        return;
    case MESSAGE_HINT:
        copy->hint.replaced = copy_dots(copy->hint.replaced, copy->hint.replaced_count, arena);
        copy->hint.versions = copy_versions(copy->hint.versions, copy->hint.versions_count, arena);
        copy->hint.beside = copy_dots(copy->hint.beside, copy->hint.beside_count, arena);
        return;
    default:
        return;
    }
}

static void copy_repair_body(struct message *copy, struct arena *arena)
{
    switch (copy->type) {
    case MESSAGE_REPORT:
        copy->report.clocks = copy_clocks(copy->report.clocks, copy->report.clocks_count, arena);
        copy->report.syncing = arena_copy_bytes(arena, copy->report.syncing);
        copy->report.digests = arena_copy_bytes(arena, copy->report.digests);
        return;
    case MESSAGE_PULL:
        copy->pull.clock = copy_clock(copy->pull.clock, arena);
        return;
    case MESSAGE_PULL_RESPONSE:
        copy->pull_response.clock = copy_clock(copy->pull_response.clock, arena);
        copy->pull_response.logged =
            copy_logged(copy->pull_response.logged, copy->pull_response.logged_count, arena);
        copy->pull_response.keys =
            copy_keys(copy->pull_response.keys, copy->pull_response.keys_count, arena);
        return;
    case MESSAGE_STORE_EPOCHS:
        copy->store_epochs.entries = arena_copy_bytes(arena, copy->store_epochs.entries);
        return;
    case MESSAGE_CHUNK_REQUEST:
        copy->chunk_request.after = arena_copy_bytes(arena, copy->chunk_request.after);
        copy->chunk_request.clock = copy_clock(copy->chunk_request.clock, arena);
        return;
    case MESSAGE_CHUNK:
        copy->chunk.last = arena_copy_bytes(arena, copy->chunk.last);
        copy->chunk.watermark = arena_copy_bytes(arena, copy->chunk.watermark);
        copy->chunk.range_tombstones = arena_copy_bytes(arena, copy->chunk.range_tombstones);
        copy->chunk.digests = arena_copy_bytes(arena, copy->chunk.digests);
        copy->chunk.clock = copy_clock(copy->chunk.clock, arena);
        copy->chunk.keys = copy_keys(copy->chunk.keys, copy->chunk.keys_count, arena);
        return;
    case MESSAGE_SCRUB_RESPONSE:
        copy->scrub_response.clock = copy_clock(copy->scrub_response.clock, arena);
        copy->scrub_response.checksums = arena_copy_bytes(arena, copy->scrub_response.checksums);
        return;
    default:
        return;
    }
}

static void copy_scan_or_blob_body(struct message *copy, struct arena *arena)
{
    switch (copy->type) {
    case MESSAGE_SCAN:
        copy->scan.after = arena_copy_bytes(arena, copy->scan.after);
        return;
    case MESSAGE_SCAN_PAGE:
        copy->scan_page.last = arena_copy_bytes(arena, copy->scan_page.last);
        copy->scan_page.listed =
            copy_listed(copy->scan_page.listed, copy->scan_page.listed_count, arena);
        return;
    case MESSAGE_COUNT:
        copy->count.partitions = arena_copy_bytes(arena, copy->count.partitions);
        return;
    case MESSAGE_COUNT_RESPONSE:
        copy->count_response.counts = arena_copy_bytes(arena, copy->count_response.counts);
        return;
    case MESSAGE_BLOB_REQUEST:
        copy->blob_request.ref = arena_copy_bytes(arena, copy->blob_request.ref);
        return;
    case MESSAGE_BLOB_CHUNK:
        copy->blob_chunk.ref = arena_copy_bytes(arena, copy->blob_chunk.ref);
        copy->blob_chunk.stored = arena_copy_bytes(arena, copy->blob_chunk.stored);
        return;
    case MESSAGE_BLOB_OFFER:
        copy->blob_offer.ref = arena_copy_bytes(arena, copy->blob_offer.ref);
        return;
    case MESSAGE_BLOB_OFFER_RESPONSE:
        copy->blob_offer_response.ref = arena_copy_bytes(arena, copy->blob_offer_response.ref);
        return;
    default:
        return;
    }
}

struct message *message_copy(const struct message *message, struct arena *arena)
{
    struct message *copy = arena_copy(arena, message, sizeof(*message));

    ASSERT(message->type >= MESSAGE_READ);
    ASSERT(message->type < MESSAGE_END);
    copy->key = arena_copy_bytes(arena, message->key);
    copy_request_body(copy, arena);
    copy_repair_body(copy, arena);
    copy_scan_or_blob_body(copy, arena);
    return copy;
}

/* -- Sizes and checks. */

uint64_t message_keys_bytes(const struct message *message)
{
    uint32_t count;
    const struct message_key *keys = message_keys(message, &count);
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < count; i++) {
        bytes += keys[i].key.size;
        for (uint32_t j = 0; j < keys[i].versions_count; j++) {
            bytes += 40 + keys[i].versions[j].payload.size;
        }
    }
    return bytes;
}

static uint64_t max_of_versions(uint64_t max, const struct version *versions, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        max = MAX(max, versions[i].timestamp);
    }
    return max;
}

static uint64_t max_of_context(uint64_t max, const struct seen_dot *context, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        max = MAX(max, context[i].timestamp);
    }
    return max;
}

static uint64_t max_of_result(uint64_t max, const struct op_result *result)
{
    max = max_of_versions(MAX(max, result->timestamp), result->siblings, result->siblings_count);
    max = max_of_context(max, result->context, result->context_count);
    for (uint32_t i = 0; i < result->owners_count; i++) {
        max = max_of_versions(max, result->owners[i].versions, result->owners[i].versions_count);
    }
    return max;
}

uint64_t message_timestamp_max(const struct message *message)
{
    uint32_t versions_count, keys_count;
    const struct version *versions = message_versions(message, &versions_count);
    const struct message_key *keys = message_keys(message, &keys_count);
    uint64_t max = max_of_versions(message->hlc, versions, versions_count);

    for (uint32_t i = 0; i < keys_count; i++) {
        max = max_of_versions(max, keys[i].versions, keys[i].versions_count);
    }
    if (message->type == MESSAGE_CHUNK && message->chunk.watermark.size >= sizeof(uint64_t)) {
        return MAX(max, be64_at(message->chunk.watermark.data));
    }
    if (message->type == MESSAGE_FORWARD) {
        const struct op *op = &message->forward.op;
        return max_of_context(max, op->context, op->context_count);
    }
    return message->type == MESSAGE_RESULT ? max_of_result(max, &message->result) : max;
}

static bool have_payloads(const struct version *versions, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (versions[i].payload_absent) {
            return false;
        }
    }
    return true;
}

static bool keys_have_payloads(const struct message_key *keys, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (!have_payloads(keys[i].versions, keys[i].versions_count)) {
            return false;
        }
    }
    return true;
}

/* The new version may omit its payload if it is a TTL update, because the receiver may hold the
 * value. The versions that accompany it always have theirs. */
static bool write_is_complete(const struct message_write *write)
{
    if (write->versions_count == 0) {
        return false;
    }
    bool is_ttl_update = (write->versions[0].flags & VERSION_TTL_UPDATE) != 0;
    return (is_ttl_update || have_payloads(write->versions, 1)) &&
           have_payloads(write->versions + 1, write->versions_count - 1);
}

bool message_is_complete(const struct message *message)
{
    bool keyed = message->key.size > 0;

    switch (message->type) {
    case MESSAGE_READ:
    case MESSAGE_FORWARD:
    case MESSAGE_TXN_CALL:
    case MESSAGE_RESULT:
    case MESSAGE_SUBSCRIBE:
    case MESSAGE_UNSUBSCRIBE:
    case MESSAGE_NOTIFY:
        return keyed;
    case MESSAGE_WRITE:
        return keyed && write_is_complete(&message->write);
    case MESSAGE_HINT:
        return keyed && message->hint.versions_count == 1 &&
               have_payloads(message->hint.versions, 1);
    case MESSAGE_REPAIR:
        return keyed && have_payloads(message->repair.versions, message->repair.versions_count);
    case MESSAGE_PULL:
        return message->pull.clock != NULL;
    case MESSAGE_PULL_RESPONSE:
        return message->pull_response.clock != NULL &&
               keys_have_payloads(message->pull_response.keys, message->pull_response.keys_count);
    case MESSAGE_CHUNK:
        return message->chunk.clock != NULL;
    case MESSAGE_BLOB_REQUEST:
    case MESSAGE_BLOB_CHUNK:
    case MESSAGE_BLOB_OFFER:
    case MESSAGE_BLOB_OFFER_RESPONSE:
        return message_blob_ref(message).size == BLOB_REF_SIZE;
    default:
        return true;
    }
}
