/* cli/backup/frame.h - compresses the parts of a backup as Zstandard frames (RFC 8878). */
#pragma once

#include "base/bytes.h"

/* The state that calls share. It starts zeroed. */
struct frame_codec {
    struct ZSTD_CCtx_s *compressor;
    struct ZSTD_DCtx_s *decompressor;
    struct bytes input; /* The rest of the frame that is being read. */
};

/* Free the state. */
void frame_codec_release(struct frame_codec *codec);
/* Append a frame with `contents`. */
void frame_put(struct frame_codec *codec, struct bytes contents, struct buf *out);
/* Move the first frame from `*frames` to `*frame`, and set `*contents_size` to the size that it
 * claims for its contents. Return false if it is malformed or empty. */
MUST_CHECK bool frame_split(struct bytes *frames, struct bytes *frame, uint64_t *contents_size);
/* Begin to decompress a frame, which is borrowed. */
void frame_open(struct frame_codec *codec, struct bytes frame);
/* Write the next `size` bytes of its contents to `out`. Return false if the frame is malformed. */
MUST_CHECK bool frame_read(struct frame_codec *codec, uint8_t *out, size_t size);
