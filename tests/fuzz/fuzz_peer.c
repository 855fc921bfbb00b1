/* tests/fuzz/fuzz_peer.c - fuzzes a node's peer connection while a client sends commands.
 *
 * The node is n2 of two members, and the input plays n1. If the first byte is 0, the rest is the
 * stream of a process that is no member. If it is 1, n1 connects and then follows a script:
 *
 *     00..1f  a frame of this type: a flags byte, a two-byte size and the body
 *     20..3f  the node's client sends a command
 *     40..5f  time advances by 1 to 32 steps of 20 ms
 *     60..6f  the connection closes and n1 reconnects
 *     70..7f  a byte that selects a type from the tables of messages, and a frame as above
 *     others  raw bytes, preceded by a two-byte size
 *
 * If the first byte is 2, n1 replaces a field of its HELLO: the field's number, then any bytes.
 *
 * Properties:
 * - no message crashes the node, and every client command gets one well-formed reply, unless a
 * member stops the node by requiring a later feature level;
 * - the hybrid logical clock stays within its limit;
 * - a process that is no member changes nothing, receives at most a refusal, and uses little
 * memory;
 * - the result does not depend on how the stream is split. */
#include "base/hash.h"
#include "node/peer/wire.h"
#include "quorum/record/timestamp.h"
#include "ring/membership/feature_level.h"
#include "ring/slot.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/fuzz_node.h"
#include "tests/fuzz/fuzz_object.h"
#include "tests/fuzz/fuzz_replies.h"
#include "tests/lib/fakes/memory.h"

#include <string.h>

enum {
    MODE_STRANGER,
    MODE_MEMBER,
    MODE_HELLO,
    MODES_COUNT,
    CLIENT = 1,
    LISTENER = 2, /* A second client, subscribed to all messages. */
    PEER = 1,
    PARTITIONS = 8,
    FLAG_ANSWERS = 1,       /* The frame answers the node's last request. */
    FLAG_FUTURE = 2,        /* Its clock is an hour ahead. */
    FLAG_OTHER_EPOCH = 4,   /* Its epoch is 0 to 3 instead of the current one. */
    FLAGS_END_OF_TIME = 14, /* Its clock is about to wrap around. */
    STRANGER_MEMORY_MAX = 16 * 1024,
    ID_SIZE = 16,
};

enum mark {
    MARK_STRANGER,
    MARK_CLOSED,
    MARK_MEMBER,
    MARK_FRAME,
    MARK_ANSWER,
    MARK_REPLY,
    MARK_REFUSED
};
const char *const FUZZ_MARKS[] = {"strangers", "closed",  "members",         "frames",
                                  "answers",   "replies", "replies_refused", NULL};

/* The node, and what n1 has learned of it. */
struct scene {
    struct fuzz_node node;
    struct storage *storage;
    bool cut; /* Split all input to the node into chunks. */
    struct prng prng;
    struct buf heard;   /* Frames sent by the node. */
    struct buf pending; /* Bytes that n1 sends in its next write. */
    uint8_t bootstrap_hash[ID_SIZE], their_id[ID_SIZE], their_nonce[ID_SIZE];
    struct bytes other_field; /* The number of a HELLO field, and what replaces it. */
    uint16_t read_number;     /* Identifies the node's last query. */
    uint64_t asked;           /* Id of the node's last request. */
    uint16_t asked_partition; /* Partition of that request's key. */
    uint32_t commands;
    bool flushed; /* A flush depends on the progress of the initial key count. */
    bool hello_heard;
};

static const uint8_t OWN_ID[] = "the fuzzing node", TOKEN_KEY[] = "signs the tokens",
                     CLUSTER[] = "cluster of two..";

static const struct options *options_of(void)
{
    static struct options options;
    static bool made;

    if (!made) {
        struct buf words;
        buf_init(&words, 1024);
        fuzz_node_options(&options);
        ASSERT(options_set(&options, "node-name", "n2", &words) == OK);
        ASSERT(options_set(&options, "initial-members", "n1@h:1,n2@h:2", &words) == OK);
        ASSERT(options_set(&options, "founding-wait-ms", "0", &words) == OK);
        ASSERT(options.partitions == PARTITIONS);
        buf_release(&words);
        made = true;
    }
    return &options;
}

/* ---- Receiving ---- */

static void hear_hello(struct scene *scene, const struct frame *frame)
{
    struct control control;
    struct arena arena;

    arena_init(&arena, 1024);
    ASSERT(wire_get_control(frame, &arena, &control) == OK);
    memcpy(scene->bootstrap_hash, control.hello.bootstrap_hash.data, ID_SIZE);
    memcpy(scene->their_id, control.hello.node_id.data, ID_SIZE);
    memcpy(scene->their_nonce, control.hello.nonce.data, ID_SIZE);
    scene->hello_heard = true;
    arena_release(&arena);
}

/* Check that everything the node sends is well-formed. */
static void hear(struct scene *scene)
{
    struct buf *out = &scene->node.peers[PEER].out;
    struct frame frame;
    struct arena arena;
    size_t used = 0;

    arena_init(&arena, 1024);
    while (wire_next(buf_bytes(out), SIZE_MAX, &frame, &used) == OK) {
        /* Allow one second more, because the clock advances from a timestamp at the limit. */
        ASSERT(frame.hlc <=
               timestamp_limit(1750000001000 + (int64_t)(scene->node.cluster.now_ns / 1000000)));
        if (frame.type == WIRE_HELLO) {
            hear_hello(scene, &frame);
        } else if (frame.type >= MESSAGE_READ && frame.type < MESSAGE_END) {
            struct message message;
            ASSERT(wire_get_message(&frame, &arena, &message) == OK);
            if (frame.request != 0) {
                scene->asked = frame.request;
                scene->read_number = frame.flags;
                scene->asked_partition = frame.partition;
            }
            fuzz_mark(MARK_ANSWER);
        } else {
            ASSERT(wire_get_control(&frame, &arena, &(struct control){0}) == OK);
        }
        buf_put(&scene->heard, out->data, used);
        buf_consume(out, used);
        arena_reset(&arena);
    }
    ASSERT(out->size == 0);
    arena_release(&arena);
}

/* ---- Sending ---- */

static void say(struct scene *scene, struct bytes bytes)
{
    struct fuzz_node *node = &scene->node;
    struct pieces pieces;
    struct bytes piece = bytes;

    pieces_init(&pieces, bytes, prng_next(&scene->prng));
    while (scene->cut ? pieces_next(&pieces, &piece) : piece.size > 0) {
        uint8_t *exact = fuzz_exact(piece);
        fuzz_peer_bytes(node, PEER, (struct bytes){exact, piece.size});
        mem_free(exact);
        piece.size = 0;
    }
    fuzz_node_settle(node);
    hear(scene);
}

static void say_pending(struct scene *scene)
{
    struct buf said = scene->pending;

    buf_init(&scene->pending, SIZE_MAX);
    say(scene, buf_bytes(&said));
    buf_release(&said);
}

static void put_frame(struct buf *out, const struct frame *frame)
{
    size_t start = wire_begin(out, frame);

    buf_put_bytes(out, frame->body);
    wire_end(out, start);
}

static void put_ping(struct buf *out, uint16_t phase)
{
    wire_put_control(out, &(struct control){.type = WIRE_PING, .flags = phase}, 0);
}

/* Add the fields of `hello` whose numbers are from `first` to before `end` to the map in `body`. */
static void put_fields(struct buf *body, const struct control_hello *hello, uint32_t first,
                       uint32_t end)
{
    struct schema part = *control_schema(WIRE_HELLO);
    struct schema_field fields[64] = {{0}};

    ASSERT(part.fields_end <= ARRAY_COUNT(fields));
    for (uint32_t i = first; i < MIN(end, part.fields_end); i++) {
        fields[i] = part.fields[i];
    }
    part.fields = fields;
    size_t start = body->size;
    schema_write(&part, hello, body);
    body->data[0] = (uint8_t)(body->data[0] + (body->data[start] & 0x0f));
    memmove(body->data + start, body->data + start + 1, --body->size - start);
}

static void put_hello(struct buf *out, struct buf *body, const struct scene *scene)
{
    struct reader other = reader_of(scene->other_field);
    uint8_t replaced = reader_u8(&other);
    const struct control_hello hello = {
        .cluster_name = BYTES_LITERAL("ringfort"),
        .bootstrap_hash = {scene->bootstrap_hash, ID_SIZE},
        .node_name = BYTES_LITERAL("n1"),
        .node_id = {OWN_ID, ID_SIZE},
        .nonce = {OWN_ID, ID_SIZE},
        .advertise = (struct bytes[ADDRESSES_COUNT]){{0}},
        .advertise_count = ADDRESSES_COUNT,
        .shards = 1,
        .run_id = 1,
        .feature_level = feature_level_supported(),
        .phase = PHASE_STORED,
        .value_max = options_of()->max_value_bytes,
        .transactional = options_transactional_databases(options_of()),
    };

    buf_put_u8(body, reader_left(&other) > 0 ? 0x81 : 0x80); /* A map of fewer than 16 fields. */
    put_fields(body, &hello, 0, replaced);
    buf_put_bytes(body, reader_bytes(&other, reader_left(&other)));
    put_fields(body, &hello, replaced + 1U, UINT32_MAX);
    put_frame(out, &(struct frame){.type = WIRE_HELLO, .body = buf_bytes(body)});
}

static void put_form(struct buf *out, const struct scene *scene)
{
    const struct control_member members[] = {{.node_id = {OWN_ID, ID_SIZE}},
                                             {.node_id = {scene->their_id, ID_SIZE}}};
    const struct control_bootstrap cluster = {.cluster_id = {CLUSTER, ID_SIZE},
                                              .bootstrap_hash = {scene->bootstrap_hash, ID_SIZE},
                                              .members = members,
                                              .members_count = ARRAY_COUNT(members),
                                              .token_key = {TOKEN_KEY, ID_SIZE},
                                              .feature_level = feature_level_supported()};

    wire_put_control(out, &(struct control){.type = WIRE_BOOTSTRAP, .bootstrap = cluster}, 0);
}

/* Take the bootstrap hash from another node's HELLO; n1 would compute it from its options. */
static void learn_genesis(struct scene *scene)
{
    struct storage *storage = memory_new();
    struct fuzz_node other;
    struct event open = {.type = EVENT_PEER_OPEN,
                         .peer_open = {.id = PEER, .member = 0, .address = "h:1"}};

    fuzz_node_start(&other, options_of(), storage, NULL, 0);
    other.peers[PEER].open = true;
    fuzz_node_deliver(&other, &open); /* The connecting side sends first. */
    scene->node.peers[PEER].out = other.peers[PEER].out;
    buf_init(&other.peers[PEER].out, SIZE_MAX);
    hear(scene);
    ASSERT(scene->hello_heard);
    fuzz_node_release(&other);
    storage_close(storage);
}

/* Send HELLO, then queue ACCEPT and the bootstrap messages for the next write. */
static void join(struct scene *scene)
{
    struct buf *out = &scene->pending, own_hello;

    buf_init(&own_hello, SIZE_MAX);
    scene->hello_heard = false;
    fuzz_peer_open(&scene->node, PEER);
    put_hello(out, &own_hello, scene);
    say_pending(scene);
    ASSERT(scene->hello_heard || scene->other_field.size > 0 || scene->node.is_too_old);
    wire_put_control(
        out, &(struct control){.type = WIRE_ACCEPT, .accept.nonce = {scene->their_nonce, ID_SIZE}},
        0);
    put_ping(out, 1);
    put_form(out, scene);
    put_ping(out, 2);
    buf_release(&own_hello);
}

/* ---- The script ---- */

/* Replace eight dd bytes in a body with the id of the last request, for acknowledgements. */
static void put_asked(uint8_t *data, size_t size, uint64_t asked)
{
    static const uint8_t MARK[8] = {0xdd, 0xdd, 0xdd, 0xdd, 0xdd, 0xdd, 0xdd, 0xdd};
    uint8_t *at = size == 0 ? NULL : memmem(data, size, MARK, sizeof(MARK));

    if (at != NULL) {
        be64_set(at, asked);
    }
}

/* Return the type with this number. Any other number selects a type too. */
static uint8_t type_of(uint8_t number)
{
    static const uint8_t TYPES[] = {
#define MESSAGE_OF(type, ...) type,
#include "quorum/record/message_table.h"
#define CONTROL_OF(type, ...) type,
#include "node/peer/control_table.h"
    };

    return memchr(TYPES, number, sizeof(TYPES)) != NULL ? number : TYPES[number % sizeof(TYPES)];
}

static void say_frame(struct scene *scene, uint8_t type, struct reader *in)
{
    uint8_t flags = reader_u8(in);
    struct bytes body = reader_bytes(in, reader_be16(in));
    uint8_t *exact = fuzz_exact(body);
    uint16_t slot = fuzz_put_keys(exact, body.size);
    put_asked(exact, body.size, scene->asked);
    uint64_t now = (1750000000000ULL + scene->node.cluster.now_ns / 1000000) << 16;
    struct frame frame = {
        .type = type,
        .flags = (flags & FLAG_ANSWERS) != 0 ? scene->read_number : flags >> 4,
        .request = (flags & FLAG_ANSWERS) != 0 ? scene->asked : flags,
        .partition =
            (flags & FLAG_ANSWERS) != 0 ? scene->asked_partition : slot_partition(slot, PARTITIONS),
        .epoch = (flags & FLAG_OTHER_EPOCH) != 0 ? flags >> 6 : 1,
        .hlc = (flags & FLAG_FUTURE) != 0 ? now + (3600000ULL << 16) : now,
        .body = {exact, body.size},
    };
    if ((flags & FLAGS_END_OF_TIME) == FLAGS_END_OF_TIME) {
        frame.hlc = UINT64_MAX - 1;
    }
    /* A node correctly exits after a well-formed notice that it was removed. */
    if (type != WIRE_REMOVED || body.size == 0 || memmem(exact, body.size, "n2", 2) == NULL) {
        put_frame(&scene->pending, &frame);
        fuzz_mark(MARK_FRAME);
    }
    mem_free(exact);
}

static void command(struct scene *scene, unsigned which)
{
    static const char *const COMMANDS[] = {
        "GET key",
        "SET key value",
        "DEL key",
        "SET other value",
        "RF.GET key",
        "RF.SET key v",
        "RF.DEL key",
        "RF.EXPLAIN key",
        "SCAN 0",
        "DBSIZE",
        "KEYS *",
        "MSET key 1 a 2",
        "MGET key a other",
        "EXISTS key a",
        "TTL key",
        "STRLEN key",
        "FLUSHALL",
        "SET key v EX 1",
        "SET key v GET",
        "WAIT 1 10",
        "RF.WITH R 1 GET key",
        "RF.WITH CONSISTENCY quorum SET key x",
    };
    const char *text = COMMANDS[which % ARRAY_COUNT(COMMANDS)];
    struct buf line;

    buf_init(&line, 128);
    buf_printf(&line, "%s\r\n", text);
    fuzz_client_bytes(&scene->node, CLIENT, buf_bytes(&line));
    fuzz_node_settle(&scene->node);
    hear(scene);
    scene->commands++;
    scene->flushed = scene->flushed || strcmp(text, "FLUSHALL") == 0;
    buf_release(&line);
}

static void play(struct scene *scene, struct bytes script)
{
    struct reader in = reader_of(script);

    while (reader_left(&in) > 0 && !in.failed && !scene->node.is_too_old) {
        uint8_t what = reader_u8(&in);
        bool is_frame = what < 0x20 || what >> 4 == 0x7;
        if (!is_frame) {
            say_pending(scene);
        }
        if (scene->node.peers[PEER].closed || (what >= 0x60 && what < 0x70)) {
            fuzz_peer_close(&scene->node, PEER);
            fuzz_node_settle(&scene->node);
            buf_clear(&scene->pending);
            join(scene);
        }
        if (!is_frame) {
            say_pending(scene);
        }
        if (is_frame) {
            say_frame(scene, what < 0x20 ? what : type_of(reader_u8(&in)), &in);
        } else if (what < 0x40) {
            command(scene, what - 0x20U);
        } else if (what < 0x60) {
            fuzz_node_pass(&scene->node, 20 * (what - 0x3fU));
            hear(scene);
        } else if (what >= 0x80) {
            size_t size = reader_be16(&in);
            say(scene, reader_bytes(&in, MIN(size, reader_left(&in))));
        }
    }
    say_pending(scene);
}

static void scene_init(struct scene *scene, bool cut)
{
    *scene = (struct scene){.cut = cut, .storage = memory_new()};
    prng_init(&scene->prng, 7);
    buf_init(&scene->heard, SIZE_MAX);
    buf_init(&scene->pending, SIZE_MAX);
    fuzz_node_start(&scene->node, options_of(), scene->storage, NULL, 0);
    ASSERT(!scene->node.fatal);
}

static void scene_release(struct scene *scene)
{
    fuzz_node_release(&scene->node);
    storage_close(scene->storage);
    buf_release(&scene->heard);
    buf_release(&scene->pending);
}

/* Run the script, let every timeout expire, and check the client's replies. */
static void play_member(struct scene *scene, struct bytes script,
                        const struct scene *bootstrap_hash)
{
    const struct fuzz_stream *client = &scene->node.clients[CLIENT];

    memcpy(scene->bootstrap_hash, bootstrap_hash->bootstrap_hash, ID_SIZE);
    join(scene);
    fuzz_mark(MARK_MEMBER);
    fuzz_client_open(&scene->node, CLIENT, LISTENER_STANDALONE);
    fuzz_client_open(&scene->node, LISTENER, LISTENER_STANDALONE);
    fuzz_client_bytes(&scene->node, LISTENER, BYTES_LITERAL("PSUBSCRIBE *\r\n"));
    play(scene, script);
    /* Commands on one key run in turn, and each may wait for a silent member until its deadline. */
    for (unsigned i = 0; i < 40 + 3 * scene->commands; i++) {
        fuzz_node_pass(&scene->node, 500);
    }
    if (scene->node.is_too_old) {
        return;
    }
    ASSERT(!scene->node.fatal);
    ASSERT(!client->closed);
    ASSERT(replies_count(buf_bytes(&client->out)) == (int64_t)scene->commands);
    if (scene->commands > 0) {
        fuzz_mark(replies_have_error(buf_bytes(&client->out)) ? MARK_REFUSED : MARK_REPLY);
    }
}

static void check_member(struct bytes script, struct bytes other_field)
{
    static struct scene bootstrap_hash;
    static bool learned;
    struct scene whole, cut;

    if (!learned) {
        scene_init(&bootstrap_hash, false);
        learn_genesis(&bootstrap_hash);
        learned = true;
    }
    scene_init(&whole, false);
    whole.other_field = other_field;
    play_member(&whole, script, &bootstrap_hash);
    if (other_field.size == 0 && hash_xxh3(script) % 4 == 0 && !whole.flushed &&
        !whole.node.is_too_old) {
        scene_init(&cut, true);
        play_member(&cut, script, &bootstrap_hash);
        ASSERT(bytes_equal(buf_bytes(&whole.heard), buf_bytes(&cut.heard)));
        ASSERT(bytes_equal(buf_bytes(&whole.node.clients[CLIENT].out),
                           buf_bytes(&cut.node.clients[CLIENT].out)));
        ASSERT(bytes_equal(buf_bytes(&whole.node.clients[LISTENER].out),
                           buf_bytes(&cut.node.clients[LISTENER].out)));
        scene_release(&cut);
    }
    scene_release(&whole);
}

/* Check that a process that is no member changes nothing. */
static void check_unauthenticated(struct bytes stream)
{
    struct scene scene;
    struct pieces pieces;
    struct bytes piece;

    scene_init(&scene, true);
    uint64_t bytes = memory_bytes(scene.storage, STORAGE_META);
    size_t before = mem_used();
    fuzz_peer_open(&scene.node, PEER);
    pieces_init(&pieces, stream, 1);
    while (pieces_next(&pieces, &piece)) {
        fuzz_peer_bytes(&scene.node, PEER, piece);
    }
    struct bytes told = buf_bytes(&scene.node.peers[PEER].out);
    struct frame refusal;
    size_t used = 0;
    if (told.size > 0) {
        ASSERT(wire_next(told, SIZE_MAX, &refusal, &used) == OK);
        ASSERT(used == told.size);
        ASSERT(refusal.type == WIRE_REFUSED);
    }
    buf_release(&scene.node.peers[PEER].out);
    ASSERT(mem_used() <= before + STRANGER_MEMORY_MAX);
    fuzz_node_pass(&scene.node, 3000);
    fuzz_mark(MARK_STRANGER);
    ASSERT(!scene.node.fatal);
    if (stream.size > 0 && scene.node.peers[PEER].closed) {
        fuzz_mark(MARK_CLOSED);
    }
    ASSERT(scene.node.peers[PEER].closed); /* The handshake timeout has expired. */
    ASSERT(memory_bytes(scene.storage, STORAGE_META) == bytes);
    ASSERT(memory_keys(scene.storage, STORAGE_DATA) == 0);
    scene_release(&scene);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = {data, size};
    unsigned mode = fuzz_mode(&input, MODES_COUNT);

    if (mode == MODE_MEMBER) {
        check_member(input, (struct bytes){NULL, 0});
    } else if (mode == MODE_HELLO) {
        check_member(BYTES_LITERAL("\x21\x40\x20"), input); /* SET, 20 ms, GET. */
    } else {
        check_unauthenticated(input);
    }
    return 0;
}
