/* cli/backup/frame.h - compresses the parts of a backup as Zstandard frames (RFC 8878). */
#pragma once

#include "base/bytes.h"

/* The state that calls share. It starts zeroed. */
struct frame_codec {
    struct ZSTD_CCtx_s *compressor;
    struct ZSTD_DCtx_s *decompressor;
};

/* Free the state. */
void frame_codec_release(struct frame_codec *codec);
/* Append a frame with `contents`. */
void frame_put(struct frame_codec *codec, struct bytes contents, struct buf *out);
/* Remove the first frame from `*frames`, and replace `out` by its contents. Return false if it is
 * malformed, or has more than 1 GB. */
MUST_CHECK bool frame_take(struct frame_codec *codec, struct bytes *frames, struct buf *out);

/* Append a varint size and the bytes. */
void frame_put_field(struct buf *out, struct bytes field);
/* Read such a field, which points into the input. */
struct bytes frame_field(struct reader *in);
