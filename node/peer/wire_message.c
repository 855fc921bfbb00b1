/* node/peer/wire_message.c - bodies of data messages. See docs/internals/peer-protocol.md. */
#include "node/peer/wire.h"

#include "node/peer/wire_parts.h"
#include "quorum/record/key.h"

/* Keys of a body's map. Never reused for anything else. */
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
    FIELD_PIECE = 28,
    FIELD_BESIDE = 29,
    FIELD_STAMP = 30,
};

/* -- Writing. */

static void put_clocks(struct buf *out, const struct message *message)
{
    struct buf encoded;

    buf_init(&encoded, SIZE_MAX);
    pack_array(out, message->clocks_count * 2);
    for (uint32_t i = 0; i < message->clocks_count; i++) {
        buf_clear(&encoded);
        clock_encode(&message->clocks[i].clock, &encoded);
        pack_u64(out, message->clocks[i].partition);
        pack_bin(out, buf_bytes(&encoded));
    }
    buf_release(&encoded);
}

static void put_logged(struct buf *out, const struct message *message)
{
    pack_array(out, message->logged_count * 3);
    for (uint32_t i = 0; i < message->logged_count; i++) {
        pack_u64(out, message->logged[i].dot.actor);
        pack_u64(out, message->logged[i].dot.counter);
        pack_bin(out, message->logged[i].key);
    }
}

static void put_keys(struct buf *out, const struct message *message)
{
    pack_array(out, message->keys_count * 3);
    for (uint32_t i = 0; i < message->keys_count; i++) {
        const struct message_key *key = &message->keys[i];
        pack_bin(out, key->key);
        wire_put_versions(out, key->versions, key->versions_count);
        wire_put_dots(out, key->residual, key->residual_count);
    }
}

static void put_listed(struct buf *out, const struct message *message)
{
    pack_array(out, message->listed_count * 3);
    for (uint32_t i = 0; i < message->listed_count; i++) {
        pack_bin(out, message->listed[i].user);
        pack_u64(out, message->listed[i].position);
        pack_bool(out, message->listed[i].live);
    }
}

/* Bit i: field i is written. What is empty or zero is left out and means just that. */
static uint32_t fields_of(const struct message *message)
{
    uint32_t fields = 0;

    fields |= (uint32_t)(message->key.size > 0) << FIELD_KEY;
    fields |= (uint32_t)(message->dots_count > 0) << FIELD_DOTS;
    fields |= (uint32_t)message->payloads << FIELD_PAYLOADS;
    fields |= (uint32_t)(message->statuses.size > 0) << FIELD_STATUSES;
    fields |= (uint32_t)(message->versions_count > 0) << FIELD_VERSIONS;
    fields |= (uint32_t)(message->acks.size > 0) << FIELD_ACKS;
    fields |= (uint32_t)(message->reason != 0) << FIELD_REASON;
    fields |= (uint32_t)(message->clocks_count > 0) << FIELD_CLOCKS;
    fields |= (uint32_t)(message->logged_count > 0) << FIELD_LOGGED;
    fields |= (uint32_t)(message->keys_count > 0) << FIELD_KEYS;
    fields |= (uint32_t)message->complete << FIELD_COMPLETE;
    fields |= (uint32_t)message->truncated << FIELD_TRUNCATED;
    fields |= (uint32_t)(message->type == MESSAGE_FORWARD) << FIELD_OP;
    fields |= (uint32_t)(message->type == MESSAGE_RESULT) << FIELD_RESULT;
    fields |= (uint32_t)(message->position > 0) << FIELD_POSITION;
    fields |= (uint32_t)(message->position_end > 0) << FIELD_POSITION_END;
    fields |= (uint32_t)(message->count_max > 0) << FIELD_COUNT_MAX;
    fields |= (uint32_t)(message->database > 0) << FIELD_DATABASE;
    fields |= (uint32_t)(message->listed_count > 0) << FIELD_LISTED;
    fields |= (uint32_t)(message->partitions.size > 0) << FIELD_PARTITIONS;
    fields |= (uint32_t)(message->counts.size > 0) << FIELD_COUNTS;
    fields |= (uint32_t)(message->epochs.size > 0) << FIELD_EPOCHS;
    fields |= (uint32_t)(message->digests.size > 0) << FIELD_DIGESTS;
    fields |= (uint32_t)(message->store_epoch > 0) << FIELD_STORE_EPOCH;
    fields |= (uint32_t)(message->target > 0) << FIELD_TARGET;
    fields |= (uint32_t)(message->joined_count > 0) << FIELD_JOINED;
    fields |= (uint32_t)(message->blob.size > 0) << FIELD_BLOB;
    fields |= (uint32_t)(message->piece.size > 0) << FIELD_PIECE;
    fields |= (uint32_t)(message->beside_count > 0) << FIELD_BESIDE;
    fields |= (uint32_t)(message->type == MESSAGE_FORWARD && message->op.stamp > 0) << FIELD_STAMP;
    return fields;
}

/* Lists, counts and full sync. */
static void put_range_field(struct buf *out, const struct message *message, enum field field)
{
    switch (field) {
    case FIELD_POSITION:
        pack_u64(out, message->position);
        return;
    case FIELD_POSITION_END:
        pack_u64(out, message->position_end);
        return;
    case FIELD_COUNT_MAX:
        pack_u64(out, message->count_max);
        return;
    case FIELD_DATABASE:
        pack_u64(out, message->database);
        return;
    case FIELD_LISTED:
        put_listed(out, message);
        return;
    case FIELD_PARTITIONS:
        pack_bin(out, message->partitions);
        return;
    case FIELD_COUNTS:
        pack_bin(out, message->counts);
        return;
    case FIELD_EPOCHS:
        pack_bin(out, message->epochs);
        return;
    case FIELD_DIGESTS:
        pack_bin(out, message->digests);
        return;
    case FIELD_STORE_EPOCH:
        pack_u64(out, message->store_epoch);
        return;
    case FIELD_TARGET:
        pack_u64(out, message->target);
        return;
    case FIELD_JOINED:
        wire_put_dots(out, message->joined, message->joined_count);
        return;
    case FIELD_BLOB:
        pack_bin(out, message->blob);
        return;
    case FIELD_PIECE:
        pack_bin(out, message->piece);
        return;
    case FIELD_BESIDE:
        wire_put_dots(out, message->beside, message->beside_count);
        return;
    case FIELD_STAMP:
        pack_u64(out, message->op.stamp);
        return;
    default:
        ASSERT(false);
    }
}

static void put_field(struct buf *out, const struct message *message, enum field field)
{
    switch (field) {
    case FIELD_KEY:
        pack_bin(out, message->key);
        return;
    case FIELD_DOTS:
        wire_put_dots(out, message->dots, message->dots_count);
        return;
    case FIELD_PAYLOADS:
        pack_bool(out, message->payloads);
        return;
    case FIELD_STATUSES:
        pack_bin(out, message->statuses);
        return;
    case FIELD_VERSIONS:
        wire_put_versions(out, message->versions, message->versions_count);
        return;
    case FIELD_ACKS:
        pack_bin(out, message->acks);
        return;
    case FIELD_REASON:
        pack_u64(out, message->reason);
        return;
    case FIELD_CLOCKS:
        put_clocks(out, message);
        return;
    case FIELD_LOGGED:
        put_logged(out, message);
        return;
    case FIELD_KEYS:
        put_keys(out, message);
        return;
    case FIELD_COMPLETE:
        pack_bool(out, message->complete);
        return;
    case FIELD_TRUNCATED:
        pack_bool(out, message->truncated);
        return;
    case FIELD_OP:
        wire_put_op(out, &message->op);
        return;
    case FIELD_RESULT:
        wire_put_result(out, &message->result);
        return;
    default:
        put_range_field(out, message, field);
        return;
    }
}

void wire_put_message(struct buf *out, const struct message *message)
{
    uint32_t fields = fields_of(message);
    struct frame frame = {
        .type = (uint8_t)message->type,
        .flags = message->question,
        .request = message->request,
        .partition = message->partition,
        .epoch = message->epoch,
        .hlc = message->hlc,
    };

    size_t start = wire_begin(out, &frame);
    pack_map(out, (uint32_t)__builtin_popcount(fields));
    while (fields != 0) {
        enum field field = (enum field)__builtin_ctz(fields);
        fields &= fields - 1;
        pack_u64(out, field);
        put_field(out, message, field);
    }
    wire_end(out, start);
}

/* -- Reading. Every array is checked for its shape; a wrong one fails the whole message. */

static void get_clocks(struct unpack *in, struct arena *arena, struct message *message)
{
    uint32_t count = wire_get_groups(in, 2);
    struct message_clock *clocks = ARENA_ARRAY(arena, struct message_clock, count);

    for (uint32_t i = 0; i < count && !in->failed; i++) {
        uint64_t partition = unpack_u64(in);
        struct reader reader = reader_of(unpack_bin(in));
        struct clock clock;
        clock_init(&clock);
        bool bad = partition > UINT16_MAX ||
                   clock_decode(&clock, &reader, WIRE_CLOCK_INTERVALS_MAX) != OK ||
                   !reader_done(&reader);
        clocks[i].partition = (uint16_t)partition;
        clocks[i].clock = (struct clock){
            .intervals =
                arena_copy(arena, clock.intervals, clock.count * sizeof(clock.intervals[0])),
            .count = clock.count,
            .capacity = clock.count,
        };
        clock_release(&clock);
        in->failed = in->failed || bad;
    }
    message->clocks = clocks;
    message->clocks_count = count;
}

/* A stored key that its slot and hash fit. */
static struct bytes get_key(struct unpack *in)
{
    struct bytes key = unpack_bin(in);
    struct key_parts parts;

    in->failed = in->failed || key_decode(key, &parts) != OK;
    return key;
}

static void get_logged(struct unpack *in, struct arena *arena, struct message *message)
{
    uint32_t count = wire_get_groups(in, 3);
    struct message_logged *logged = ARENA_ARRAY(arena, struct message_logged, count);

    for (uint32_t i = 0; i < count && !in->failed; i++) {
        logged[i].dot = wire_get_dot(in);
        logged[i].key = get_key(in);
    }
    message->logged = logged;
    message->logged_count = count;
}

static void get_keys(struct unpack *in, struct arena *arena, struct message *message)
{
    uint32_t count = wire_get_groups(in, 3);
    struct message_key *keys = ARENA_ARRAY(arena, struct message_key, count);

    for (uint32_t i = 0; i < count && !in->failed; i++) {
        keys[i].key = get_key(in);
        keys[i].versions = wire_get_versions(in, arena, &keys[i].versions_count);
        keys[i].residual = wire_get_dots(in, arena, &keys[i].residual_count);
    }
    message->keys = keys;
    message->keys_count = count;
}

static void get_listed(struct unpack *in, struct arena *arena, struct message *message)
{
    uint32_t count = wire_get_groups(in, 3);
    struct message_listed *listed = ARENA_ARRAY(arena, struct message_listed, count);

    for (uint32_t i = 0; i < count && !in->failed; i++) {
        listed[i].user = unpack_bin(in);
        listed[i].position = unpack_u64(in);
        listed[i].live = unpack_bool(in);
        in->failed = in->failed || listed[i].user.size > KEY_USER_MAX;
    }
    message->listed = listed;
    message->listed_count = count;
}

/* Lists, counts and full sync. */
static void get_range_field(struct unpack *in, struct arena *arena, struct message *message,
                            uint64_t field)
{
    switch (field) {
    case FIELD_POSITION:
        message->position = unpack_u64(in);
        return;
    case FIELD_POSITION_END:
        message->position_end = unpack_u64(in);
        return;
    case FIELD_COUNT_MAX:
        message->count_max = (uint32_t)(unpack_u64(in) & 0xffffff);
        return;
    case FIELD_DATABASE:
        message->database = (uint8_t)(unpack_u64(in) & 0xf);
        return;
    case FIELD_LISTED:
        get_listed(in, arena, message);
        return;
    case FIELD_PARTITIONS:
        message->partitions = unpack_bin(in);
        return;
    case FIELD_COUNTS:
        message->counts = unpack_bin(in);
        return;
    case FIELD_EPOCHS:
        message->epochs = unpack_bin(in);
        in->failed = in->failed || message->epochs.size % 6 != 0;
        return;
    case FIELD_DIGESTS:
        message->digests = unpack_bin(in);
        return;
    case FIELD_STORE_EPOCH:
        message->store_epoch = (uint32_t)(unpack_u64(in) & UINT32_MAX);
        return;
    case FIELD_TARGET:
        message->target = (uint16_t)(unpack_u64(in) & UINT16_MAX);
        return;
    case FIELD_JOINED:
        message->joined = wire_get_dots(in, arena, &message->joined_count);
        return;
    case FIELD_BLOB:
        message->blob = unpack_bin(in);
        return;
    case FIELD_PIECE:
        message->piece = unpack_bin(in);
        return;
    case FIELD_BESIDE:
        message->beside = wire_get_dots(in, arena, &message->beside_count);
        return;
    case FIELD_STAMP:
        message->op.stamp = unpack_u64(in);
        return;
    default:
        unpack_skip(in);
        return; /* A newer version's field. */
    }
}

static void get_field(struct unpack *in, struct arena *arena, struct message *message,
                      uint64_t field)
{
    switch (field) {
    case FIELD_KEY:
        message->key = get_key(in);
        return;
    case FIELD_DOTS:
        message->dots = wire_get_dots(in, arena, &message->dots_count);
        return;
    case FIELD_PAYLOADS:
        message->payloads = unpack_bool(in);
        return;
    case FIELD_STATUSES:
        message->statuses = unpack_bin(in);
        return;
    case FIELD_VERSIONS:
        message->versions = wire_get_versions(in, arena, &message->versions_count);
        return;
    case FIELD_ACKS:
        message->acks = unpack_bin(in);
        return;
    case FIELD_REASON:
        message->reason = (enum refuse_reason)(unpack_u64(in) & 0xff);
        return;
    case FIELD_CLOCKS:
        get_clocks(in, arena, message);
        return;
    case FIELD_LOGGED:
        get_logged(in, arena, message);
        return;
    case FIELD_KEYS:
        get_keys(in, arena, message);
        return;
    case FIELD_COMPLETE:
        message->complete = unpack_bool(in);
        return;
    case FIELD_TRUNCATED:
        message->truncated = unpack_bool(in);
        return;
    case FIELD_OP:
        wire_get_op(in, arena, &message->op);
        return;
    case FIELD_RESULT:
        wire_get_result(in, arena, &message->result);
        return;
    default:
        get_range_field(in, arena, message, field);
        return;
    }
}

enum err wire_get_message(const struct frame *frame, struct arena *arena, struct message *message)
{
    if (frame->type < MESSAGE_ASK || frame->type >= MESSAGE_END) {
        return ERR_UNSUPPORTED;
    }
    *message = (struct message){
        .type = (enum message_type)frame->type,
        .partition = frame->partition,
        .request = frame->request,
        .epoch = frame->epoch,
        .hlc = frame->hlc,
        .question = frame->flags,
    };
    struct unpack in = unpack_of(frame->body, arena);
    uint32_t fields = unpack_map(&in);
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        uint64_t field = unpack_u64(&in);
        get_field(&in, arena, message, field);
    }
    if (!unpack_done(&in) || !message_is_whole(message)) {
        return ERR_MALFORMED;
    }
    return OK;
}
