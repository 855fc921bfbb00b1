/* node/peer/wire.h - frames between members: typed messages to bytes and back.
 *
 *     length u32 | type u8 | version u8 | flags u16 | request u64 | partition u16 | epoch u64
 *     | hybrid clock u64 | checksum u64 | msgpack body
 *
 * Big-endian; `length` counts what follows it; the checksum is XXH3-64 over everything between it
 * and the length, and the body. Bodies are maps with small integers as keys; unknown keys are
 * skipped, so that versions N and N-1 work together. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "quorum/record/message.h"

enum {
    WIRE_VERSION = 1,
    WIRE_HEADER_SIZE = 42,
    WIRE_CLOCK_INTERVALS_MAX = 65536,
};

/* Types that are no messages of the quorum belong to the connection itself. */
enum wire_type {
    WIRE_HELLO = 1,   /* Who I am; the first frame in each direction. */
    WIRE_PROOF = 2,   /* The dialer knows the secret. */
    WIRE_REFUSED = 3, /* Why this connection ends, in words. */
    WIRE_PING = 4,
    WIRE_PONG = 5,
    WIRE_FORM = 6,            /* The cluster id and all node ids: store them. */
    WIRE_GONE = 7,            /* You are no member any more; where clients reach me. */
    WIRE_UNSUPPORTED = 8,     /* The type of request `request` is unknown here. */
    WIRE_FORGOT = 9,          /* You once told me more than your hello says. */
    WIRE_TWIN = 10,           /* Another process runs with your name and node id. */
    WIRE_CONFIGURATION = 11,  /* It was chosen. */
    WIRE_VOTE = 12,           /* A question or an answer about the next one: ring/paxos.h. */
    WIRE_RUMORS = 13,         /* Who is alive and who is not; request 1: tell me yours. */
    WIRE_PUBLISH = 14,        /* A message for whoever listens at your clients. */
    WIRE_PUBLISHED = 15,      /* Bytes of them that I have taken in, as `request`. */
    WIRE_PUBLISH_PIECE = 128, /* Of a large message; or how much of them I have taken in. */
    WIRE_LISTENERS = 129, /* How many of your clients listen to these channels? Or the answer. */
};

_Static_assert((int)WIRE_PUBLISH_PIECE >= (int)MESSAGE_END, "no message of the quorum");

struct frame {
    uint8_t type, version;
    uint16_t flags;
    uint64_t request;
    uint16_t partition;
    uint64_t epoch, hlc;
    struct bytes body;
};

/* Begin a frame at the end of `out`; write the body after it, then call wire_end with what this
 * returned. */
size_t wire_begin(struct buf *out, const struct frame *frame);
void wire_end(struct buf *out, size_t start);
/* Take the first frame of a stream. Return OK with *consumed bytes used, ERR_INCOMPLETE, or, after
 * which nothing behind can be trusted: ERR_TOO_LARGE, ERR_MALFORMED, ERR_CORRUPT, ERR_UNSUPPORTED
 * (another version). `frame->body` points into `in`. */
MUST_CHECK enum err wire_next(struct bytes in, size_t frame_size_max, struct frame *frame,
                              size_t *consumed);
