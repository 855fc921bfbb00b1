/* node/peer/wire.h - the framing of the peer protocol (docs/internals/peer-protocol.md).
 *
 *     length u32 | type u8 | version u8 | flags u16 | request u64 | partition u16 | epoch u64
 *     | HLC u64 | checksum u64 | body
 *
 * Integers are big-endian, and `length` counts the bytes after it. The checksum is XXH3-64 of the
 * fields from `type` to the HLC, and of the body. The body is a data message
 * (quorum/record/message.h) or a control message (control.h). Pure. */
#pragma once

#include "node/peer/control.h"
#include "quorum/record/message.h"

enum {
    WIRE_VERSION = 6,
    WIRE_HEADER_SIZE = 42,
};

static_assert((int)WIRE_PUBLISH_CHUNK >= (int)MESSAGE_END, "the type numbers must not overlap");

/* A decoded frame. */
struct frame {
    uint8_t type, version;
    uint16_t flags;
    uint64_t request;
    uint16_t partition;
    uint64_t epoch, hlc;
    struct bytes body;
};

/* Append the header of a frame and return its offset in `out`. The caller appends the body and then
 * calls wire_end. `frame->version` and `frame->body` are ignored. */
size_t wire_begin(struct buf *out, const struct frame *frame);
/* Write the length and the checksum of the frame that begins at `start` and ends with `out`. */
void wire_end(struct buf *out, size_t start);
/* Decode the first frame of `in`, whose body then points into `in`. Return OK and its size in
 * `consumed`, or ERR_INCOMPLETE. The stream is unusable after any other result: ERR_TOO_LARGE,
 * ERR_MALFORMED (too short), ERR_CORRUPT (checksum), or ERR_UNSUPPORTED (another version;
 * `frame` then has only its type and version). */
MUST_CHECK enum err wire_next(struct bytes in, size_t frame_size_max, struct frame *frame,
                              size_t *consumed);

/* Append `message` to `out` as one frame. */
void wire_put_message(struct buf *out, const struct message *message);
/* Decode the message in a frame, as message_decode does. Return
 * ERR_UNSUPPORTED if the frame's type is not a message type, or ERR_MALFORMED. */
MUST_CHECK enum err wire_get_message(const struct frame *frame, struct arena *arena,
                                     struct message *message);
/* Append `control` to `out` as one frame, with the sender's hybrid clock. */
void wire_put_control(struct buf *out, const struct control *control, uint64_t hlc);
/* Decode the control message in a frame, as control_decode does. Return ERR_UNSUPPORTED if the
 * frame's type is not that of a control message, or ERR_MALFORMED. */
MUST_CHECK enum err wire_get_control(const struct frame *frame, struct arena *arena,
                                     struct control *control);
