/* tests/unit/node/peer/test_wire.c - framing and frame size limits.
 *
 * test_wire_message.c covers round trips and corrupted messages. */
#include "node/peer/wire.h"

#include "tests/lib/unit.h"

#include <string.h>

static void put_frame(struct buf *out, struct frame frame, struct bytes body)
{
    size_t start = wire_begin(out, &frame);

    buf_put_bytes(out, body);
    wire_end(out, start);
}

static const struct frame sample = {.type = WIRE_PING,
                                    .flags = 0x1234,
                                    .request = 0x0102030405060708,
                                    .partition = 0xfedc,
                                    .epoch = UINT64_MAX,
                                    .hlc = 0x1122334455667788};

TEST(frames_are_decoded_in_the_order_they_were_written)
{
    struct bytes bodies[] = {BYTES_LITERAL(""), BYTES_LITERAL("a"), BYTES_LITERAL("body")};
    struct buf stream;

    buf_init(&stream, SIZE_MAX);
    for (size_t i = 0; i < ARRAY_COUNT(bodies); i++) {
        put_frame(&stream, sample, bodies[i]);
    }
    struct bytes left = buf_bytes(&stream);
    for (size_t i = 0; i < ARRAY_COUNT(bodies); i++) {
        struct frame frame;
        size_t used = 0;
        ck_assert_int_eq(wire_next(left, 1000, &frame, &used), OK);
        ck_assert_uint_eq(used, WIRE_HEADER_SIZE + bodies[i].size);
        ck_assert_uint_eq(frame.type, sample.type);
        ck_assert_uint_eq(frame.version, WIRE_VERSION);
        ck_assert_uint_eq(frame.flags, sample.flags);
        ck_assert_uint_eq(frame.request, sample.request);
        ck_assert_uint_eq(frame.partition, sample.partition);
        ck_assert_uint_eq(frame.epoch, sample.epoch);
        ck_assert_uint_eq(frame.hlc, sample.hlc);
        ck_assert(bytes_equal(frame.body, bodies[i]));
        left = (struct bytes){left.data + used, left.size - used};
    }
    ck_assert_uint_eq(left.size, 0);
    buf_release(&stream);
}

TEST(a_frame_over_the_limit_is_rejected_before_it_has_arrived)
{
    uint8_t data[64] = {0};
    struct buf stream;
    struct frame frame;
    size_t used = 0;

    buf_init(&stream, SIZE_MAX);
    put_frame(&stream, sample, (struct bytes){data, sizeof(data)});
    struct bytes whole = buf_bytes(&stream), head = {stream.data, 4};
    ck_assert_int_eq(wire_next(whole, whole.size + 1, &frame, &used), OK);
    ck_assert_int_eq(wire_next(whole, whole.size, &frame, &used), OK);
    ck_assert_int_eq(wire_next(whole, whole.size - 1, &frame, &used), ERR_TOO_LARGE);
    ck_assert_int_eq(wire_next(head, whole.size, &frame, &used), ERR_INCOMPLETE);
    ck_assert_int_eq(wire_next(head, whole.size - 1, &frame, &used), ERR_TOO_LARGE);
    be32_set(stream.data, UINT32_MAX);
    ck_assert_int_eq(wire_next(head, SIZE_MAX, &frame, &used), ERR_INCOMPLETE);
    ck_assert_int_eq(wire_next(head, 1 << 30, &frame, &used), ERR_TOO_LARGE);
    for (uint32_t size = 0; size < WIRE_HEADER_SIZE - 4; size++) { /* Shorter than a header. */
        be32_set(stream.data, size);
        ck_assert_int_eq(wire_next(whole, 1000, &frame, &used), ERR_MALFORMED);
    }
    buf_release(&stream);
}

TEST(another_version_is_detected_before_the_frame_has_arrived)
{
    struct buf stream;
    struct frame frame;
    size_t used = 0;

    buf_init(&stream, SIZE_MAX);
    put_frame(&stream, sample, BYTES_LITERAL("body"));
    stream.data[5] = WIRE_VERSION + 1;
    for (size_t size = 0; size <= stream.size; size++) {
        enum err err = wire_next((struct bytes){stream.data, size}, 1000, &frame, &used);
        ck_assert_int_eq(err, size < 6 ? ERR_INCOMPLETE : ERR_UNSUPPORTED);
    }
    buf_release(&stream);
}

TEST(a_type_that_is_not_a_message_is_unsupported)
{
    struct arena arena;
    struct message message;

    arena_init(&arena, 4096);
    for (unsigned type = 0; type < 256; type++) {
        struct frame frame = {.type = (uint8_t)type, .body = BYTES_LITERAL("\x80")};
        enum err err = wire_get_message(&frame, &arena, &message);
        bool known = message_row(type) != NULL;
        ck_assert((err == ERR_UNSUPPORTED) == !known);
        ck_assert(!known || control_schema(type) == NULL);
    }
    arena_release(&arena);
}

UNIT_MAIN(frames_are_decoded_in_the_order_they_were_written,
          a_frame_over_the_limit_is_rejected_before_it_has_arrived,
          another_version_is_detected_before_the_frame_has_arrived,
          a_type_that_is_not_a_message_is_unsupported)
