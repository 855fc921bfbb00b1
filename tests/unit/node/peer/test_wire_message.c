/* tests/unit/node/peer/test_wire_message.c - round trips and corruption of data messages. */
#include "node/peer/hello.h"
#include "node/peer/wire.h"

#include "tests/lib/checkers/schema_text.h"
#include "tests/lib/fakes/wire_fake.h"
#include "tests/lib/unit.h"

#include <stdlib.h>
#include <string.h>

enum { FRAME_MAX = 1 << 20 };

static void describe(const struct message *message, struct buf *out)
{
    const struct message_row *row = message_row(message->type);

    buf_init(out, SIZE_MAX);
    buf_printf(out, "%s %u %u %llu %llu %llu ", row->name, message->partition, message->question,
               (unsigned long long)message->request, (unsigned long long)message->epoch,
               (unsigned long long)message->hlc);
    schema_text_bytes(message->key, out);
    schema_text(row->schema(), (const char *)message + row->offset, out);
    buf_put_u8(out, 0);
}

static void check_equal(const struct message *a, const struct message *b)
{
    struct buf a_text, b_text;

    describe(a, &a_text);
    describe(b, &b_text);
    if (!bytes_equal(buf_bytes(&a_text), buf_bytes(&b_text))) {
        ck_abort_msg("%.900s differs from %.900s", a_text.data, b_text.data);
    }
    buf_release(&a_text);
    buf_release(&b_text);
}

static void put(struct buf *out, const struct message *message)
{
    buf_init(out, SIZE_MAX);
    wire_put_message(out, message);
}

TEST(every_field_survives_a_round_trip_and_a_copy)
{
    enum { ROUNDS = 60 };
    struct arena arena, copies;
    struct maker maker = {.arena = &arena};
    int count = 0;

    prng_init(&maker.prng, 1);
    arena_init(&arena, 1 << 14);
    arena_init(&copies, 1 << 14);
    for (int round = 0; round < ROUNDS; round++) {
        for (int type = MESSAGE_READ; type < MESSAGE_END; type++, count++) {
            struct message sent = some_message(&maker, (enum message_type)type), got;
            struct buf bytes;
            struct frame frame;
            size_t used = 0;
            put(&bytes, &sent);
            ck_assert_int_eq(wire_next(buf_bytes(&bytes), FRAME_MAX, &frame, &used), OK);
            ck_assert_uint_eq(used, bytes.size);
            ck_assert_int_eq(wire_get_message(&frame, &arena, &got), OK);
            check_equal(&sent, &got);
            struct message *copy = message_copy(&got, &copies);
            memset(bytes.data, 0xee, bytes.size); /* The copy must not point here. */
            buf_release(&bytes);
            check_equal(&sent, copy);
            arena_reset(&arena);
            arena_reset(&copies);
        }
    }
    arena_release(&arena);
    arena_release(&copies);
    printf("COUNT wire_round_trips %d\n", count);
}

/* Fields of every form, with numbers that no struct uses. The last is a list of structs. */
static const char NEWER_FIELDS[] = "\xa1\x06\x07"
                                   "\xaa\x06numbered"
                                   "\xb3\x06\x03new"
                                   "\xbc\x06\x09\x01\x00"
                                   "\xc5\x06\x02\x04\x0b\x01x\x00\x04\x00";

/* Copy one encoded value, and add NEWER_FIELDS to each struct in it. */
static void add_fields(struct reader *in, uint64_t form, struct buf *out)
{
    if (form == FORM_STRUCT) {
        for (uint64_t tag = reader_varint(in); tag != 0; tag = reader_varint(in)) {
            buf_put_varint(out, tag);
            add_fields(in, tag % (1 << SCHEMA_FORM_BITS), out);
        }
        buf_put(out, NEWER_FIELDS, sizeof(NEWER_FIELDS)); /* Its NUL ends the struct. */
        return;
    }
    if (form == FORM_FIXED) {
        buf_put_be64(out, reader_be64(in));
        return;
    }
    uint64_t count = reader_varint(in);
    buf_put_varint(out, count);
    buf_put_bytes(out, reader_bytes(in, form == FORM_BYTES ? count : 0));
    for (uint64_t i = 0; form == FORM_LIST && i < count; i++) {
        uint64_t tag = reader_varint(in);
        buf_put_varint(out, tag);
        add_fields(in, tag, out);
    }
}

TEST(every_message_and_every_struct_in_it_can_gain_fields)
{
    struct arena arena;
    struct maker maker = {.arena = &arena};

    prng_init(&maker.prng, 4);
    arena_init(&arena, 1 << 14);
    for (int round = 0; round < 10; round++) {
        for (int type = MESSAGE_READ; type < MESSAGE_END; type++) {
            struct message sent = some_message(&maker, (enum message_type)type), got;
            struct buf bytes, newer;
            struct frame frame;
            size_t used = 0;
            put(&bytes, &sent);
            ck_assert_int_eq(wire_next(buf_bytes(&bytes), FRAME_MAX, &frame, &used), OK);
            struct reader in = reader_of(frame.body);
            buf_init(&newer, SIZE_MAX);
            if (message_row(sent.type)->has_key) {
                add_fields(&in, FORM_BYTES, &newer);
            }
            add_fields(&in, FORM_STRUCT, &newer);
            ck_assert(reader_done(&in));
            frame.body = buf_bytes(&newer);
            ck_assert_int_eq(wire_get_message(&frame, &arena, &got), OK);
            check_equal(&sent, &got);
            buf_release(&bytes);
            buf_release(&newer);
        }
        arena_reset(&arena);
    }
    arena_release(&arena);
}

TEST(a_truncated_frame_is_incomplete_and_a_truncated_body_is_malformed)
{
    struct arena arena, decoded;
    struct maker maker = {.arena = &arena};
    struct frame frame;
    struct message got;
    size_t used = 0;

    prng_init(&maker.prng, 2);
    arena_init(&arena, 1 << 14);
    arena_init(&decoded, 1 << 14);
    for (int type = MESSAGE_READ; type < MESSAGE_END; type++) {
        struct message sent = some_message(&maker, (enum message_type)type);
        struct buf bytes;
        put(&bytes, &sent);
        for (size_t size = 0; size < bytes.size; size++) {
            struct bytes part = {bytes.data, size};
            ck_assert_int_eq(wire_next(part, FRAME_MAX, &frame, &used), ERR_INCOMPLETE);
        }
        ck_assert_int_eq(wire_next(buf_bytes(&bytes), FRAME_MAX, &frame, &used), OK);
        struct bytes body = frame.body;
        for (size_t size = 0; size < body.size; size++) {
            frame.body = (struct bytes){body.data, size};
            ck_assert_int_eq(wire_get_message(&frame, &decoded, &got), ERR_MALFORMED);
            arena_reset(&decoded);
        }
        buf_release(&bytes);
        arena_reset(&arena);
    }
    arena_release(&arena);
    arena_release(&decoded);
}

TEST(a_flipped_bit_fails_the_checksum_and_cannot_crash_the_decoder)
{
    enum { FLIPS = 100000 };
    struct arena arena;
    struct maker maker = {.arena = &arena};
    struct message sent, got;
    struct buf bytes;
    unsigned refused = 0;

    prng_init(&maker.prng, 3);
    arena_init(&arena, 1 << 14);
    buf_init(&bytes, SIZE_MAX);
    for (int flip = 0; flip < FLIPS; flip++) {
        struct frame frame;
        size_t used = 0;
        if (flip % 100 == 0) {
            arena_reset(&arena);
            sent = some_message(
                &maker,
                (enum message_type)(MESSAGE_READ + flip / 100 % (MESSAGE_END - MESSAGE_READ)));
            buf_release(&bytes);
            put(&bytes, &sent);
        }
        uint64_t bit = prng_below(&maker.prng, bytes.size * 8);
        uint8_t *at = &bytes.data[bit / 8], was = *at;
        *at ^= (uint8_t)(1 << bit % 8);
        ck_assert_int_ne(wire_next(buf_bytes(&bytes), FRAME_MAX, &frame, &used), OK);
        if (bit / 8 >= WIRE_HEADER_SIZE) { /* Decode it despite the checksum. */
            wire_end(&bytes, 0);
            ck_assert_int_eq(wire_next(buf_bytes(&bytes), FRAME_MAX, &frame, &used), OK);
            refused += wire_get_message(&frame, &arena, &got) != OK;
        }
        *at = was;
        wire_end(&bytes, 0);
    }
    buf_release(&bytes);
    arena_release(&arena);
    ck_assert_uint_gt(refused, FLIPS / 10);
    printf("COUNT wire_flips %d\nCOUNT wire_flips_refused_by_shape %u\n", FLIPS, refused);
}

/* -- The recorded encoding, on which nodes of other versions rely. */

static const char GOLDEN_PATH[] = "tests/upgrade/golden/frames.txt";

/* Compare a frame with the next line of the golden file, or write that line. */
static void check_golden(FILE *file, bool is_recording, int type, struct bytes frame)
{
    struct buf line;
    char *recorded = NULL;
    size_t capacity = 0;

    buf_init(&line, SIZE_MAX);
    buf_printf(&line, "%d ", type);
    for (size_t i = 0; i < frame.size; i++) {
        buf_printf(&line, "%02x", frame.data[i]);
    }
    buf_put_u8(&line, '\n');
    if (is_recording) {
        ck_assert_uint_eq(fwrite(line.data, line.size, 1, file), 1);
    } else if (getline(&recorded, &capacity, file) != (ssize_t)line.size ||
               memcmp(recorded, line.data, line.size) != 0) {
        ck_abort_msg("frame type %d differs from %s; see docs/operating/upgrade.md", type,
                     GOLDEN_PATH);
    }
    free(recorded);
    buf_release(&line);
}

static void put_hello(struct buf *out)
{
    const struct hello hello = {.cluster_name = BYTES_LITERAL("cluster"),
                                .bootstrap_hash = BYTES_LITERAL("bootstrap hash.."),
                                .cluster_id = BYTES_LITERAL("cluster id......"),
                                .node_name = BYTES_LITERAL("n1"),
                                .node_id = BYTES_LITERAL("node id........."),
                                .nonce = BYTES_LITERAL("nonce..........."),
                                .advertise = {BYTES_LITERAL("a:1"), BYTES_LITERAL("b:2")},
                                .cluster_ip = BYTES_LITERAL("10.0.0.1"),
                                .shards = 1,
                                .phase = 2,
                                .boot = 3,
                                .actor = 4,
                                .configuration = 5,
                                .transactional = 6,
                                .value_max = 7,
                                .store_epoch = 8,
                                .run_id = 9,
                                .users = 10,
                                .recovered = 11,
                                .durable = 12};

    buf_init(out, SIZE_MAX);
    size_t start = wire_begin(out, &(struct frame){.type = WIRE_HELLO});
    hello_encode(&hello, out);
    wire_end(out, start);
}

TEST(the_encoding_is_the_recorded_one)
{
    enum { SAMPLES = 4 };
    bool is_recording = getenv("RECORD_GOLDEN") != NULL;
    FILE *file = fopen(GOLDEN_PATH, is_recording ? "w" : "r");
    struct arena arena;
    struct maker maker = {.arena = &arena};
    struct buf frame;

    ck_assert_ptr_nonnull(file);
    put_hello(&frame);
    check_golden(file, is_recording, WIRE_HELLO, buf_bytes(&frame));
    buf_release(&frame);
    arena_init(&arena, 1 << 14);
    for (int type = MESSAGE_READ; type < MESSAGE_END; type++) {
        prng_init(&maker.prng, (uint64_t)type); /* A change to one type leaves the others alone. */
        for (int sample = 0; sample < SAMPLES; sample++) {
            struct message message = some_message(&maker, (enum message_type)type);
            put(&frame, &message);
            check_golden(file, is_recording, type, buf_bytes(&frame));
            buf_release(&frame);
        }
    }
    arena_release(&arena);
    ck_assert_int_eq(fclose(file), 0);
}

UNIT_MAIN(the_encoding_is_the_recorded_one, every_message_and_every_struct_in_it_can_gain_fields,
          every_field_survives_a_round_trip_and_a_copy,
          a_truncated_frame_is_incomplete_and_a_truncated_body_is_malformed,
          a_flipped_bit_fails_the_checksum_and_cannot_crash_the_decoder)
