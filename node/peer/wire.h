/* node/peer/wire.h - the framing of the peer protocol (docs/internals/peer-protocol.md).
 *
 *     length u32 | type u8 | version u8 | flags u16 | request u64 | partition u16 | epoch u64
 *     | HLC u64 | checksum u64 | body
 *
 * Integers are big-endian, and `length` counts the bytes after it. The checksum is XXH3-64 of the
 * fields from `type` to the HLC, and of the body. Most bodies are MessagePack maps with integer
 * keys. Unknown keys are skipped, so that consecutive versions can work together. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "quorum/record/message.h"

enum {
    WIRE_VERSION = 2,
    WIRE_HEADER_SIZE = 42,
};

/* The types of control frames. The numbers from 16 to 127 belong to enum message_type. */
enum wire_type {
    WIRE_HELLO = 1,   /* The sender's identity; the first frame in each direction. */
    WIRE_ACCEPT = 2,  /* The dialer accepts the HELLO whose nonce is the body. */
    WIRE_REFUSED = 3, /* The reason for closing the connection, as text. */
    WIRE_PING = 4,
    WIRE_PONG = 5,
    WIRE_BOOTSTRAP = 6,       /* The cluster id and all node ids, which the receiver stores. */
    WIRE_REMOVED = 7,         /* The receiver is no longer a member. */
    WIRE_UNSUPPORTED = 8,     /* The sender does not know the type of request `request`. */
    WIRE_ROLLBACK = 9,        /* The receiver has started from an old copy of its data. */
    WIRE_DUPLICATE = 10,      /* Another process uses the receiver's name and node id. */
    WIRE_CONFIGURATION = 11,  /* A chosen configuration, or a request for one if empty. */
    WIRE_PAXOS = 12,          /* A Paxos message about the next configuration. */
    WIRE_GOSSIP_STATE = 13,   /* The gossip state of all members. */
    WIRE_PUBLISH = 14,        /* A pub/sub message. */
    WIRE_PUBLISH_ACK = 15,    /* `request` is the total of pub/sub bytes received. */
    WIRE_PUBLISH_CHUNK = 128, /* A chunk of a large pub/sub message, or its acknowledgment. */
    WIRE_SUBSCRIBERS = 129,   /* A request for subscriber counts, or the response. */
    WIRE_USERS = 130,    /* The sender's stored version of the users, and possibly their catalog. */
    WIRE_ACTIVITY = 140, /* A request for a report of recent activity, or the report. */
};

_Static_assert((int)WIRE_PUBLISH_CHUNK >= (int)MESSAGE_END, "the type numbers must not overlap");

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
