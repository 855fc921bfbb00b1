/* node/peer/wire_message.c - encodes and decodes the bodies of data messages. */
#include "node/peer/wire_message.h"

#include "node/peer/wire_parts.h"
#include "quorum/record/key.h"

#include <stddef.h>
#include <string.h>

/* The keys of a body's map. The numbers are on the wire. */
enum field {
    FIELD_KEY = 1,
    FIELD_DOTS = 2,
    FIELD_PAYLOADS = 3,
    FIELD_STATUSES = 4,
    FIELD_VERSIONS = 5,
    FIELD_ACKS = 6,
    FIELD_REASON = 7,
    FIELD_CLOCKS = 8,
    FIELD_LOGGED = 9,
    FIELD_KEYS = 10,
    FIELD_COMPLETE = 11,
    FIELD_TRUNCATED = 12,
    FIELD_OP = 13,
    FIELD_RESULT = 14,
    FIELD_POSITION = 15,
    FIELD_POSITION_END = 16,
    FIELD_COUNT_MAX = 17,
    FIELD_DATABASE = 18,
    FIELD_LISTED = 19,
    FIELD_PARTITIONS = 20,
    FIELD_COUNTS = 21,
    FIELD_EPOCHS = 22,
    FIELD_STORE_EPOCH = 23,
    FIELD_DIGESTS = 24,
    FIELD_TARGET = 25,
    FIELD_JOINED = 26,
    FIELD_BLOB = 27,
    FIELD_CHUNK = 28,
    FIELD_BESIDE = 29,
};

/* Where one field of a body is stored in struct message. The field determines the C type. */
struct binding {
    uint8_t field;         /* enum field; 0 ends a list of bindings. */
    uint16_t offset;       /* Of the value, or of the pointer to an array. */
    uint16_t count_offset; /* Of the length of an array; 0 for any other value. */
};

enum { FIELDS_MAX = 7 };

/* clang-format off */
#define VALUE(field, member) {field, offsetof(struct message, member), 0}
#define ARRAY(field, member) \
    {field, offsetof(struct message, member), offsetof(struct message, member##_count)}

/* The fields of each message type, in ascending order. */
static const struct binding LAYOUTS[MESSAGE_END][FIELDS_MAX] = {
    [MESSAGE_READ] = {VALUE(FIELD_KEY, key),
                      ARRAY(FIELD_DOTS, read.dots),
                      VALUE(FIELD_PAYLOADS, read.want_payloads),
                      VALUE(FIELD_COMPLETE, read.want_clock),
                      VALUE(FIELD_POSITION, read.wall_ms)},
    [MESSAGE_READ_RESPONSE] = {VALUE(FIELD_STATUSES, read_response.statuses),
                               ARRAY(FIELD_VERSIONS, read_response.versions),
                               VALUE(FIELD_CLOCKS, read_response.clock),
                               VALUE(FIELD_COMPLETE, read_response.nothing_to_flush),
                               VALUE(FIELD_TRUNCATED, read_response.may_lack),
                               VALUE(FIELD_POSITION, read_response.wall_ms)},
    [MESSAGE_WRITE] = {VALUE(FIELD_KEY, key),
                       ARRAY(FIELD_DOTS, write.replaced),
                       ARRAY(FIELD_VERSIONS, write.versions),
                       VALUE(FIELD_COMPLETE, write.beside_lasting),
                       ARRAY(FIELD_JOINED, write.joined),
                       ARRAY(FIELD_BESIDE, write.beside)},
    [MESSAGE_REPAIR] = {VALUE(FIELD_KEY, key),
                        ARRAY(FIELD_DOTS, repair.obsolete),
                        ARRAY(FIELD_VERSIONS, repair.versions),
                        VALUE(FIELD_COMPLETE, repair.loss_detected),
VALUE(FIELD_TRUNCATED, repair.may_be_absent)},
    [MESSAGE_ACKS] = {VALUE(FIELD_ACKS, acks.ids)},
    [MESSAGE_REFUSE] = {VALUE(FIELD_REASON, refusal.reason)},
    [MESSAGE_REPORT] = {ARRAY(FIELD_CLOCKS, report.clocks),
                        VALUE(FIELD_PARTITIONS, report.syncing),
                        VALUE(FIELD_DIGESTS, report.digests)},
    [MESSAGE_PULL] = {VALUE(FIELD_CLOCKS, pull.clock)},
    [MESSAGE_PULL_RESPONSE] = {VALUE(FIELD_PAYLOADS, pull_response.may_lack),
                               VALUE(FIELD_CLOCKS, pull_response.clock),
                               ARRAY(FIELD_LOGGED, pull_response.logged),
                               ARRAY(FIELD_KEYS, pull_response.keys),
                               VALUE(FIELD_COMPLETE, pull_response.complete),
                               VALUE(FIELD_TRUNCATED, pull_response.log_truncated)},
    [MESSAGE_FORWARD] = {VALUE(FIELD_KEY, key),
                         VALUE(FIELD_OP, forward.op),
                         VALUE(FIELD_POSITION, forward.sent_ms)},
    [MESSAGE_RESULT] = {VALUE(FIELD_KEY, key),
                        VALUE(FIELD_RESULT, result)},
    [MESSAGE_SCAN] = {VALUE(FIELD_KEY, scan.after),
                      VALUE(FIELD_POSITION, scan.position),
                      VALUE(FIELD_POSITION_END, scan.position_end),
                      VALUE(FIELD_COUNT_MAX, scan.count_max),
                      VALUE(FIELD_DATABASE, scan.database)},
    [MESSAGE_SCAN_PAGE] = {VALUE(FIELD_KEY, scan_page.last),
                           VALUE(FIELD_REASON, scan_page.reason),
                           VALUE(FIELD_POSITION_END, scan_page.position_end),
                           ARRAY(FIELD_LISTED, scan_page.listed)},
    [MESSAGE_COUNT] = {VALUE(FIELD_PARTITIONS, count.partitions)},
    [MESSAGE_COUNT_RESPONSE] = {VALUE(FIELD_REASON, count_response.reason),
                                VALUE(FIELD_COUNTS, count_response.counts)},
    [MESSAGE_STORE_EPOCHS] = {VALUE(FIELD_EPOCHS, store_epochs.entries)},
    [MESSAGE_CHUNK_REQUEST] = {VALUE(FIELD_PAYLOADS, chunk_request.recovering),
                               VALUE(FIELD_CLOCKS, chunk_request.clock),
                               VALUE(FIELD_COMPLETE, chunk_request.drained),
                               VALUE(FIELD_TRUNCATED, chunk_request.rebuilding),
                               VALUE(FIELD_COUNT_MAX, chunk_request.slot_end),
                               VALUE(FIELD_STORE_EPOCH, chunk_request.store_epoch),
                               VALUE(FIELD_CHUNK, chunk_request.after)},
    [MESSAGE_CHUNK] = {VALUE(FIELD_STATUSES, chunk.range_tombstones),
                       VALUE(FIELD_CLOCKS, chunk.clock),
                       ARRAY(FIELD_KEYS, chunk.keys),
                       VALUE(FIELD_COMPLETE, chunk.complete),
                       VALUE(FIELD_COUNTS, chunk.digests),
                       VALUE(FIELD_DIGESTS, chunk.watermark),
                       VALUE(FIELD_CHUNK, chunk.last)},
    [MESSAGE_HINT] = {VALUE(FIELD_KEY, key),
                      ARRAY(FIELD_DOTS, hint.replaced),
                      ARRAY(FIELD_VERSIONS, hint.versions),
                      VALUE(FIELD_TARGET, hint.target),
                      ARRAY(FIELD_BESIDE, hint.beside)},
    [MESSAGE_SCRUB] = {VALUE(FIELD_COMPLETE, scrub.wants_rebuild),
                       VALUE(FIELD_TRUNCATED, scrub.no_majority),
                       VALUE(FIELD_POSITION_END, scrub.wall_ms)},
    [MESSAGE_SCRUB_RESPONSE] = {VALUE(FIELD_REASON, scrub_response.reason),
                                VALUE(FIELD_CLOCKS, scrub_response.clock),
                                VALUE(FIELD_POSITION, scrub_response.digest),
                                VALUE(FIELD_POSITION_END, scrub_response.wall_ms),
                                VALUE(FIELD_COUNTS, scrub_response.checksums)},
    [MESSAGE_BLOB_REQUEST] = {VALUE(FIELD_REASON, blob_request.reason),
                              VALUE(FIELD_POSITION, blob_request.index),
                              VALUE(FIELD_BLOB, blob_request.ref)},
    [MESSAGE_BLOB_CHUNK] = {VALUE(FIELD_POSITION, blob_chunk.index),
                            VALUE(FIELD_BLOB, blob_chunk.ref),
                            VALUE(FIELD_CHUNK, blob_chunk.stored)},
    [MESSAGE_BLOB_OFFER] = {VALUE(FIELD_BLOB, blob_offer.ref)},
    [MESSAGE_BLOB_OFFER_RESPONSE] = {VALUE(FIELD_REASON, blob_offer_response.reason),
                                     VALUE(FIELD_BLOB, blob_offer_response.ref)},
    [MESSAGE_TXN_CALL] = {VALUE(FIELD_KEY, key),
                          ARRAY(FIELD_VERSIONS, txn_call.versions),
VALUE(FIELD_POSITION, txn_call.wall_ms),
                          VALUE(FIELD_CHUNK, txn_call.body)},
    [MESSAGE_TXN_REPLY] = {VALUE(FIELD_CHUNK, txn_reply.body)},
    [MESSAGE_TXN_FORWARD] = {VALUE(FIELD_CHUNK, txn_schedule.body)},
    [MESSAGE_TXN_RESULT] = {VALUE(FIELD_CHUNK, txn_schedule.body)},
    [MESSAGE_TXN_RESERVE] = {VALUE(FIELD_CHUNK, txn_schedule.body)},
    [MESSAGE_SUBSCRIBE] = {VALUE(FIELD_KEY, key), VALUE(FIELD_POSITION, subscription.changes)},
    [MESSAGE_UNSUBSCRIBE] = {VALUE(FIELD_KEY, key)},
    [MESSAGE_NOTIFY] = {VALUE(FIELD_KEY, key),
                        VALUE(FIELD_POSITION, subscription.changes),
                        VALUE(FIELD_CHUNK, subscription.rank)},
};
/* clang-format on */

/* -- Writing. */

static void put_clocks(struct buf *out, const struct message_clock *clocks, uint32_t count)
{
    struct buf encoded;

    buf_init(&encoded, SIZE_MAX);
    pack_array(out, count * 2);
    for (uint32_t i = 0; i < count; i++) {
        buf_clear(&encoded);
        dotset_encode(&clocks[i].clock, &encoded);
        pack_u64(out, clocks[i].partition);
        pack_bin(out, buf_bytes(&encoded));
    }
    buf_release(&encoded);
}

static void put_logged(struct buf *out, const struct message_logged *logged, uint32_t count)
{
    pack_array(out, count * 3);
    for (uint32_t i = 0; i < count; i++) {
        pack_u64(out, logged[i].dot.actor);
        pack_u64(out, logged[i].dot.counter);
        pack_bin(out, logged[i].key);
    }
}

static void put_keys(struct buf *out, const struct message_key *keys, uint32_t count)
{
    pack_array(out, count * 3);
    for (uint32_t i = 0; i < count; i++) {
        const struct message_key *key = &keys[i];
        pack_bin(out, key->key);
        wire_put_versions(out, key->versions, key->versions_count);
        wire_put_dots(out, key->residual, key->residual_count);
    }
}

static void put_listed(struct buf *out, const struct message_listed *listed, uint32_t count)
{
    pack_array(out, count * 4);
    for (uint32_t i = 0; i < count; i++) {
        pack_bin(out, listed[i].user);
        pack_u64(out, listed[i].position);
        pack_bool(out, listed[i].live);
        pack_u64(out, listed[i].type);
    }
}

static const void *value_of(const struct message *message, const struct binding *binding)
{
    ASSERT(binding->field != 0);
    ASSERT(binding->offset < sizeof(*message));
    return (const char *)message + binding->offset;
}

/* Return the length of an array. A single dot set counts as an array of one, or none if NULL. */
static uint32_t count_of(const struct message *message, const struct binding *binding)
{
    ASSERT(binding->count_offset != 0 || binding->field == FIELD_CLOCKS);
    if (binding->count_offset == 0) {
        return *(const struct message_clock *const *)value_of(message, binding) != NULL;
    }
    return *(const uint32_t *)(const void *)((const char *)message + binding->count_offset);
}

/* Return the value of an integer or boolean field. */
static uint64_t number_of_field(const void *value, enum field field)
{
    switch (field) {
    case FIELD_PAYLOADS:
    case FIELD_COMPLETE:
    case FIELD_TRUNCATED:
        return *(const bool *)value;
    case FIELD_REASON:
        return *(const enum refuse_reason *)value;
    case FIELD_DATABASE:
        return *(const uint8_t *)value;
    case FIELD_TARGET:
        return *(const uint16_t *)value;
    case FIELD_COUNT_MAX:
    case FIELD_STORE_EPOCH:
        return *(const uint32_t *)value;
    default:
        return *(const uint64_t *)value;
    }
}

/* A field that is empty, zero or false is omitted. */
static bool is_present(const struct message *message, const struct binding *binding)
{
    const void *value = value_of(message, binding);

    switch (binding->field) {
    case FIELD_OP:
    case FIELD_RESULT:
        return true;
    case FIELD_KEY:
    case FIELD_EPOCHS:
    case FIELD_STATUSES:
    case FIELD_ACKS:
    case FIELD_PARTITIONS:
    case FIELD_COUNTS:
    case FIELD_DIGESTS:
    case FIELD_BLOB:
    case FIELD_CHUNK:
        return ((const struct bytes *)value)->size > 0;
    case FIELD_DOTS:
    case FIELD_JOINED:
    case FIELD_BESIDE:
    case FIELD_VERSIONS:
    case FIELD_CLOCKS:
    case FIELD_LOGGED:
    case FIELD_KEYS:
    case FIELD_LISTED:
        return count_of(message, binding) > 0;
    default:
        return number_of_field(value, binding->field) != 0;
    }
}

static void put_field(struct buf *out, const struct message *message, const struct binding *binding)
{
    const void *value = value_of(message, binding);

    switch (binding->field) {
    case FIELD_KEY:
    case FIELD_EPOCHS:
    case FIELD_STATUSES:
    case FIELD_ACKS:
    case FIELD_PARTITIONS:
    case FIELD_COUNTS:
    case FIELD_DIGESTS:
    case FIELD_BLOB:
    case FIELD_CHUNK:
        pack_bin(out, *(const struct bytes *)value);
        return;
    case FIELD_PAYLOADS:
    case FIELD_COMPLETE:
    case FIELD_TRUNCATED:
        pack_bool(out, *(const bool *)value);
        return;
    case FIELD_DOTS:
    case FIELD_JOINED:
    case FIELD_BESIDE:
        wire_put_dots(out, *(const struct dot *const *)value, count_of(message, binding));
        return;
    case FIELD_VERSIONS:
        wire_put_versions(out, *(const struct version *const *)value, count_of(message, binding));
        return;
    case FIELD_CLOCKS:
        put_clocks(out, *(const struct message_clock *const *)value, count_of(message, binding));
        return;
    case FIELD_LOGGED:
        put_logged(out, *(const struct message_logged *const *)value, count_of(message, binding));
        return;
    case FIELD_KEYS:
        put_keys(out, *(const struct message_key *const *)value, count_of(message, binding));
        return;
    case FIELD_LISTED:
        put_listed(out, *(const struct message_listed *const *)value, count_of(message, binding));
        return;
    case FIELD_OP:
        wire_put_op(out, value);
        return;
    case FIELD_RESULT:
        wire_put_result(out, value);
        return;
    default:
        pack_u64(out, number_of_field(value, binding->field));
        return;
    }
}

void wire_put_message(struct buf *out, const struct message *message)
{
    const struct binding *bindings = LAYOUTS[message->type];
    uint32_t present = 0; /* Bit i: binding i is written. */
    struct frame frame = {
        .type = (uint8_t)message->type,
        .flags = message->question,
        .request = message->request,
        .partition = message->partition,
        .epoch = message->epoch,
        .hlc = message->hlc,
    };

    ASSERT(message->type >= MESSAGE_READ);
    ASSERT(message->type < MESSAGE_END);
    for (unsigned i = 0; i < FIELDS_MAX && bindings[i].field != 0; i++) {
        present |= (uint32_t)is_present(message, &bindings[i]) << i;
    }
    size_t start = wire_begin(out, &frame);
    pack_map(out, (uint32_t)__builtin_popcount(present));
    for (; present != 0; present &= present - 1) {
        const struct binding *binding = &bindings[__builtin_ctz(present)];
        pack_u64(out, binding->field);
        put_field(out, message, binding);
    }
    wire_end(out, start);
}

/* -- Reading. An array of the wrong shape makes the whole message malformed. */

static const struct message_clock *get_clocks(struct unpack *in, struct arena *arena,
                                              uint32_t *count_out)
{
    uint32_t count = wire_get_groups(in, 2);
    struct message_clock *clocks = ARENA_ARRAY(arena, struct message_clock, count);

    for (uint32_t i = 0; i < count && !in->failed; i++) {
        uint64_t partition = unpack_u64(in);
        struct reader reader = reader_of(unpack_bin(in));
        struct dotset clock;
        dotset_init(&clock);
        bool bad = partition > UINT16_MAX ||
                   dotset_decode(&clock, &reader, WIRE_CLOCK_INTERVALS_MAX) != OK ||
                   !reader_done(&reader);
        clocks[i].partition = (uint16_t)partition;
        clocks[i].clock = (struct dotset){
            .intervals =
                arena_copy(arena, clock.intervals, clock.count * sizeof(clock.intervals[0])),
            .count = clock.count,
            .capacity = clock.count,
        };
        dotset_release(&clock);
        in->failed = in->failed || bad;
    }
    *count_out = count;
    return clocks;
}

/* Read a stored key. Its slot and hash must match its name. */
static struct bytes get_key(struct unpack *in)
{
    struct bytes key = unpack_bin(in);
    struct key_parts parts;

    in->failed = in->failed || key_decode(key, &parts) != OK;
    return key;
}

static const struct message_logged *get_logged(struct unpack *in, struct arena *arena,
                                               uint32_t *count_out)
{
    uint32_t count = wire_get_groups(in, 3);
    struct message_logged *logged = ARENA_ARRAY(arena, struct message_logged, count);

    for (uint32_t i = 0; i < count && !in->failed; i++) {
        logged[i].dot = wire_get_dot(in);
        logged[i].key = get_key(in);
    }
    *count_out = count;
    return logged;
}

static const struct message_key *get_keys(struct unpack *in, struct arena *arena,
                                          uint32_t *count_out)
{
    uint32_t count = wire_get_groups(in, 3);
    struct message_key *keys = ARENA_ARRAY(arena, struct message_key, count);

    for (uint32_t i = 0; i < count && !in->failed; i++) {
        keys[i].key = get_key(in);
        keys[i].versions = wire_get_versions(in, arena, &keys[i].versions_count);
        keys[i].residual = wire_get_dots(in, arena, &keys[i].residual_count);
    }
    *count_out = count;
    return keys;
}

static const struct message_listed *get_listed(struct unpack *in, struct arena *arena,
                                               uint32_t *count_out)
{
    uint32_t count = wire_get_groups(in, 4);
    struct message_listed *listed = ARENA_ARRAY(arena, struct message_listed, count);

    for (uint32_t i = 0; i < count && !in->failed; i++) {
        listed[i].user = unpack_bin(in);
        listed[i].position = unpack_u64(in);
        listed[i].live = unpack_bool(in);
        uint64_t type = unpack_u64(in);
        listed[i].type = (uint8_t)type;
        in->failed = in->failed || listed[i].user.size > KEY_USER_MAX || type >= VALUE_TYPES_COUNT;
    }
    *count_out = count;
    return listed;
}

static void get_array(struct unpack *in, struct arena *arena, enum field field, void *value,
                      uint32_t *count)
{
    switch (field) {
    case FIELD_VERSIONS:
        *(const struct version **)value = wire_get_versions(in, arena, count);
        return;
    case FIELD_CLOCKS:
        *(const struct message_clock **)value = get_clocks(in, arena, count);
        return;
    case FIELD_LOGGED:
        *(const struct message_logged **)value = get_logged(in, arena, count);
        return;
    case FIELD_KEYS:
        *(const struct message_key **)value = get_keys(in, arena, count);
        return;
    case FIELD_LISTED:
        *(const struct message_listed **)value = get_listed(in, arena, count);
        return;
    default:
        ASSERT(field == FIELD_DOTS || field == FIELD_JOINED || field == FIELD_BESIDE);
        *(const struct dot **)value = wire_get_dots(in, arena, count);
        return;
    }
}

/* Read an integer field. Bits beyond the field's range are ignored. */
static void get_number(struct unpack *in, enum field field, void *value)
{
    uint64_t number = unpack_u64(in);

    switch (field) {
    case FIELD_REASON:
        *(enum refuse_reason *)value = (enum refuse_reason)(number & 0xff);
        return;
    case FIELD_DATABASE:
        *(uint8_t *)value = (uint8_t)(number & 0xf);
        return;
    case FIELD_TARGET:
        *(uint16_t *)value = (uint16_t)number;
        return;
    case FIELD_COUNT_MAX:
        *(uint32_t *)value = (uint32_t)(number & 0xffffff);
        return;
    case FIELD_STORE_EPOCH:
        *(uint32_t *)value = (uint32_t)number;
        return;
    default:
        *(uint64_t *)value = number;
        return;
    }
}

static void get_field(struct unpack *in, struct arena *arena, struct message *message,
                      const struct binding *binding)
{
    void *value = (char *)message + binding->offset;

    ASSERT(binding->offset < sizeof(*message));
    if (binding->count_offset != 0) {
        get_array(in, arena, binding->field, value,
                  (void *)((char *)message + binding->count_offset));
        return;
    }
    switch (binding->field) {
    case FIELD_KEY:
        *(struct bytes *)value = get_key(in);
        return;
    case FIELD_STATUSES:
    case FIELD_ACKS:
    case FIELD_PARTITIONS:
    case FIELD_COUNTS:
    case FIELD_DIGESTS:
    case FIELD_BLOB:
    case FIELD_CHUNK:
        *(struct bytes *)value = unpack_bin(in);
        return;
    case FIELD_EPOCHS:
        *(struct bytes *)value = unpack_bin(in);
        in->failed = in->failed || ((struct bytes *)value)->size % STORE_EPOCH_ENTRY_SIZE != 0;
        return;
    case FIELD_PAYLOADS:
    case FIELD_COMPLETE:
    case FIELD_TRUNCATED:
        *(bool *)value = unpack_bool(in);
        return;
    case FIELD_CLOCKS: {
        uint32_t count;
        const struct message_clock *clocks = get_clocks(in, arena, &count);
        *(const struct message_clock **)value = count == 1 ? clocks : NULL;
        return;
    }
    case FIELD_OP:
        wire_get_op(in, arena, value);
        return;
    case FIELD_RESULT:
        wire_get_result(in, arena, value);
        return;
    default:
        get_number(in, binding->field, value);
        return;
    }
}

/* Return NULL if messages of this type have no such field. */
static const struct binding *find_binding(enum message_type type, uint64_t field)
{
    ASSERT(type < MESSAGE_END);
    for (unsigned i = 0; i < FIELDS_MAX && LAYOUTS[type][i].field != 0; i++) {
        if (LAYOUTS[type][i].field == field) {
            return &LAYOUTS[type][i];
        }
    }
    return NULL;
}

enum err wire_get_message(const struct frame *frame, struct arena *arena, struct message *message)
{
    if (frame->type < MESSAGE_READ || frame->type >= MESSAGE_END) {
        return ERR_UNSUPPORTED;
    }
    memset(message, 0, sizeof(*message)); /* An initializer need not clear the whole union. */
    message->type = (enum message_type)frame->type;
    message->partition = frame->partition;
    message->request = frame->request;
    message->epoch = frame->epoch;
    message->hlc = frame->hlc;
    message->question = frame->flags;

    struct unpack in = unpack_of(frame->body, arena);
    uint32_t fields = unpack_map(&in);
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        const struct binding *binding = find_binding(message->type, unpack_u64(&in));
        if (binding != NULL) {
            get_field(&in, arena, message, binding);
        } else {
            unpack_skip(&in); /* A newer version may have added the field. */
        }
    }
    if (!unpack_done(&in) || !message_is_complete(message)) {
        return ERR_MALFORMED;
    }
    return OK;
}
