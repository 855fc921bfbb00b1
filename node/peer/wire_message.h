/* node/peer/wire_message.h - encodes and decodes the messages of the quorum as frames.
 *
 * The frame header (wire.h) carries the fields that all messages share. The body is a msgpack map
 * with small integer keys: fields that are zero or empty are omitted, and unknown keys are skipped.
 * docs/internals/peer-protocol.md lists the fields. Pure. */
#pragma once

#include "node/peer/wire.h"
#include "quorum/record/message.h"

/* Append `message` to `out` as one frame. */
void wire_put_message(struct buf *out, const struct message *message);
/* Decode the message in a frame. Arrays are allocated from `arena`; bytes point into the frame.
 * Return ERR_UNSUPPORTED if the frame's type is not a message type, or ERR_MALFORMED if the body is
 * invalid or incomplete. */
MUST_CHECK enum err wire_get_message(const struct frame *frame, struct arena *arena,
                                     struct message *message);
