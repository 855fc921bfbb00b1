/* cli/backup/frame.c - compresses the parts of a backup as Zstandard frames (RFC 8878). */
#include "cli/backup/frame.h"

#include <zstd.h>

enum { LEVEL = 1, WINDOW_BITS_MAX = 24 };

void frame_codec_release(struct frame_codec *codec)
{
    (void)ZSTD_freeCCtx(codec->compressor);
    (void)ZSTD_freeDCtx(codec->decompressor);
    *codec = (struct frame_codec){0};
}

void frame_put(struct frame_codec *codec, struct bytes contents, struct buf *out)
{
    size_t start = out->size, room = ZSTD_compressBound(contents.size);

    if (codec->compressor == NULL) {
        codec->compressor = ZSTD_createCCtx();
    }
    ASSERT(codec->compressor != NULL);
    size_t size = ZSTD_compressCCtx(codec->compressor, buf_reserve(out, room), room, contents.data,
                                    contents.size, LEVEL);
    ASSERT(!ZSTD_isError(size));
    out->size = start + size;
}

bool frame_split(struct bytes *frames, struct bytes *frame, uint64_t *contents_size)
{
    size_t size = ZSTD_findFrameCompressedSize(frames->data, frames->size);

    *contents_size = ZSTD_getFrameContentSize(frames->data, frames->size);
    if (ZSTD_isError(size) || *contents_size == 0 || *contents_size >= ZSTD_CONTENTSIZE_ERROR) {
        return false;
    }
    *frame = (struct bytes){frames->data, size};
    *frames = (struct bytes){frames->data + size, frames->size - size};
    return true;
}

void frame_open(struct frame_codec *codec, struct bytes frame)
{
    if (codec->decompressor == NULL) {
        codec->decompressor = ZSTD_createDCtx();
    }
    ASSERT(codec->decompressor != NULL);
    (void)ZSTD_DCtx_reset(codec->decompressor, ZSTD_reset_session_only);
    (void)ZSTD_DCtx_setParameter(codec->decompressor, ZSTD_d_windowLogMax, WINDOW_BITS_MAX);
    codec->input = frame;
}

bool frame_read(struct frame_codec *codec, uint8_t *out, size_t size)
{
    ZSTD_inBuffer input = {codec->input.data, codec->input.size, 0};
    ZSTD_outBuffer output = {out, size, 0};
    size_t result = ZSTD_decompressStream(codec->decompressor, &output, &input);

    codec->input = (struct bytes){codec->input.data + input.pos, input.size - input.pos};
    return !ZSTD_isError(result) && output.pos == size;
}
