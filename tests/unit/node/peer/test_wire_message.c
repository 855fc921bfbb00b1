/* tests/unit/node/peer/test_wire_message.c - round trips and corruption of every type of message.
 *
 * The samples are derived from the tables, so a new message or field needs no change here. */
#include "node/peer/wire.h"

#include "tests/lib/checkers/schema_text.h"
#include "tests/lib/fakes/wire_fake.h"
#include "tests/lib/unit.h"

#include <msgpack.h>
#include <string.h>

enum { FRAME_MAX = 1 << 20, TYPES_END = 256 };

#define FOR_EACH_TYPE(type)                                                                        \
    for (unsigned type = next_type(0); type < TYPES_END; type = next_type(type))

static unsigned next_type(unsigned type)
{
    do {
        type++;
    } while (type < TYPES_END && message_row(type) == NULL && control_schema(type) == NULL);
    return type;
}

/* A data message or a control message. */
struct sample {
    const struct message *message;
    const struct control *control;
};

static struct arena arena = {.block_size = 1 << 14};
static struct maker maker = {.arena = &arena};

static void begin(uint64_t seed)
{
    prng_init(&maker.prng, seed);
    arena_reset(&arena);
}

static struct sample some_sample(unsigned type)
{
    if (message_row(type) != NULL) {
        struct message message = some_message(&maker, (enum message_type)type);
        return (struct sample){.message = arena_copy(&arena, &message, sizeof(message))};
    }
    struct control control = some_control(&maker, (enum wire_type)type);
    return (struct sample){.control = arena_copy(&arena, &control, sizeof(control))};
}

static struct buf encoded(struct sample sample)
{
    struct buf out;

    buf_init(&out, SIZE_MAX);
    if (sample.message != NULL) {
        wire_put_message(&out, sample.message);
    } else {
        wire_put_control(&out, sample.control, 1);
    }
    return out;
}

static struct frame frame_of(const struct buf *bytes)
{
    struct frame frame;
    size_t used = 0;

    ck_assert_int_eq(wire_next(buf_bytes(bytes), FRAME_MAX, &frame, &used), OK);
    ck_assert_uint_eq(used, bytes->size);
    return frame;
}

/* Decode a frame, and set `out` to a copy that does not point into it. */
static enum err decode(const struct frame *frame, struct sample *out)
{
    struct message message;
    struct control control;
    struct arena scratch;
    bool is_data = message_row(frame->type) != NULL;

    arena_init(&scratch, 1024);
    enum err err = is_data ? wire_get_message(frame, &scratch, &message)
                           : wire_get_control(frame, &scratch, &control);
    *out = (struct sample){err == OK && is_data ? message_copy(&message, &arena) : NULL,
                           err == OK && !is_data ? control_copy(&control, &arena) : NULL};
    arena_release(&scratch);
    return err;
}

static const char *text_of(struct sample sample)
{
    const struct message *message = sample.message;
    const struct control *control = sample.control;
    struct buf out;

    buf_init(&out, SIZE_MAX);
    if (message != NULL) {
        const struct message_row *row = message_row(message->type);
        buf_printf(&out, "%s %u %u %llu %llu %llu ", row->name, message->partition,
                   message->read_number, (unsigned long long)message->request,
                   (unsigned long long)message->epoch, (unsigned long long)message->hlc);
        schema_text_bytes(message->key, &out);
        schema_text(row->schema(), (const char *)message + row->offset, &out);
    } else {
        buf_printf(&out, "%u %u %llu ", control->type, control->flags,
                   (unsigned long long)control->request);
        schema_text(control_schema(control->type), (const char *)control + CONTROL_BODY_OFFSET,
                    &out);
    }
    const char *text = arena_printf(&arena, "%.*s", (int)out.size, out.data);
    buf_release(&out);
    return text;
}

static void check_equal(struct sample a, struct sample b)
{
    const char *a_text = text_of(a), *b_text = text_of(b);

    ck_assert_msg(strcmp(a_text, b_text) == 0, "%.900s differs from %.900s", a_text, b_text);
}

TEST(every_field_survives_a_round_trip_and_a_copy)
{
    int count = 0;

    for (unsigned round = 0; round < 40; round++) {
        begin(round);
        FOR_EACH_TYPE (type) {
            struct sample sent = some_sample(type), got;
            struct buf bytes = encoded(sent);
            struct frame frame = frame_of(&bytes);
            ck_assert_int_eq(decode(&frame, &got), OK);
            memset(bytes.data, 0xee, bytes.size);
            check_equal(sent, got);
            buf_release(&bytes);
            count++;
        }
    }
    printf("COUNT wire_round_trips %d\n", count);
}

/* Three fields with numbers that no struct uses. The last is a list of structs. */
static const char NEWER_FIELDS[] = "\x64\x07"
                                   "\x65\xc4\x03new"
                                   "\x66\x92\x81\x01\xa1x\x80";

static int append(void *out, const char *bytes, size_t size)
{
    buf_put(out, bytes, size);
    return 0;
}

/* Encode `value` again, with NEWER_FIELDS added to each map in it. */
static void add_fields(msgpack_object value, struct buf *out)
{
    msgpack_packer packer = {out, append};

    if (value.type == MSGPACK_OBJECT_MAP) {
        msgpack_pack_map(&packer, value.via.map.size + 3);
        for (uint32_t i = 0; i < value.via.map.size; i++) {
            add_fields(value.via.map.ptr[i].key, out);
            add_fields(value.via.map.ptr[i].val, out);
        }
        buf_put(out, NEWER_FIELDS, sizeof(NEWER_FIELDS) - 1);
    } else if (value.type == MSGPACK_OBJECT_ARRAY) {
        msgpack_pack_array(&packer, value.via.array.size);
        for (uint32_t i = 0; i < value.via.array.size; i++) {
            add_fields(value.via.array.ptr[i], out);
        }
    } else {
        msgpack_pack_object(&packer, value);
    }
}

TEST(every_message_and_every_struct_in_it_can_gain_fields)
{
    for (unsigned round = 0; round < 10; round++) {
        begin(round);
        FOR_EACH_TYPE (type) {
            struct sample sent = some_sample(type), got;
            struct buf bytes = encoded(sent), newer;
            struct frame frame = frame_of(&bytes);
            struct reader in = reader_of(frame.body);
            buf_init(&newer, SIZE_MAX);
            if (sent.message != NULL && message_row(type)->has_key) {
                (void)reader_bytes(&in, reader_varint(&in));
            }
            size_t used = (size_t)(in.at - frame.body.data);
            buf_put(&newer, frame.body.data, used);
            msgpack_unpacked body = {0};
            ck_assert_int_eq(
                msgpack_unpack_next(&body, (const char *)frame.body.data, frame.body.size, &used),
                MSGPACK_UNPACK_SUCCESS);
            ck_assert_uint_eq(used, frame.body.size);
            add_fields(body.data, &newer);
            msgpack_unpacked_destroy(&body);
            frame.body = buf_bytes(&newer);
            ck_assert_int_eq(decode(&frame, &got), OK);
            check_equal(sent, got);
            buf_release(&bytes);
            buf_release(&newer);
        }
    }
}

/* A later release adds field 0 to a struct whose new fields must not be skipped. */
TEST(a_struct_with_field_zero_is_refused)
{
    struct frame frame = {.type = MESSAGE_REFUSE, .body = BYTES_LITERAL("\x82\x01\x01\x64\x01")};
    struct sample got;

    ck_assert_int_eq(decode(&frame, &got), OK);
    frame.body = BYTES_LITERAL("\x83\x00\x01\x01\x01\x64\x01");
    ck_assert_int_eq(decode(&frame, &got), ERR_MALFORMED);
}

TEST(a_truncated_frame_is_incomplete_and_a_truncated_body_is_malformed)
{
    FOR_EACH_TYPE (type) {
        begin(type);
        struct sample sample = some_sample(type);
        struct buf bytes = encoded(sample);
        struct frame frame;
        size_t used = 0;
        for (size_t size = 0; size < bytes.size; size++) {
            struct bytes part = {bytes.data, size};
            ck_assert_int_eq(wire_next(part, FRAME_MAX, &frame, &used), ERR_INCOMPLETE);
        }
        for (frame = frame_of(&bytes); frame.body.size > 0;) {
            frame.body.size--;
            ck_assert_int_eq(decode(&frame, &sample), ERR_MALFORMED);
        }
        buf_release(&bytes);
    }
}

TEST(a_flipped_bit_fails_the_checksum_and_cannot_crash_the_decoder)
{
    unsigned flips = 0, refused = 0;

    FOR_EACH_TYPE (type) {
        begin(type);
        struct sample sample = some_sample(type);
        struct buf bytes = encoded(sample);
        for (int i = 0; i < 1000; i++, flips++) {
            uint64_t bit = prng_below(&maker.prng, bytes.size * 8);
            struct frame frame;
            size_t used = 0;
            bytes.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
            ck_assert_int_ne(wire_next(buf_bytes(&bytes), FRAME_MAX, &frame, &used), OK);
            if (bit / 8 >= WIRE_HEADER_SIZE) { /* Decode it despite the checksum. */
                wire_end(&bytes, 0);
                frame = frame_of(&bytes);
                refused += decode(&frame, &sample) != OK;
            }
            bytes.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
            wire_end(&bytes, 0);
        }
        buf_release(&bytes);
    }
    ck_assert_uint_gt(refused, flips / 20);
    printf("COUNT wire_flips %u\nCOUNT wire_flips_refused_by_shape %u\n", flips, refused);
}

UNIT_MAIN(a_struct_with_field_zero_is_refused, every_message_and_every_struct_in_it_can_gain_fields,
          every_field_survives_a_round_trip_and_a_copy,
          a_truncated_frame_is_incomplete_and_a_truncated_body_is_malformed,
          a_flipped_bit_fails_the_checksum_and_cannot_crash_the_decoder)
