/* cli/backup/frame.c - compresses the parts of a backup as Zstandard frames (RFC 8878). */
#include "cli/backup/frame.h"

#include <zstd.h>

enum { LEVEL = 1, CONTENTS_SIZE_MAX = 1 << 30 };

void frame_codec_release(struct frame_codec *codec)
{
    (void)ZSTD_freeCCtx(codec->compressor);
    (void)ZSTD_freeDCtx(codec->decompressor);
    *codec = (struct frame_codec){0};
}

void frame_put(struct frame_codec *codec, struct bytes contents, struct buf *out)
{
    size_t start = out->size, room = ZSTD_compressBound(contents.size);

    codec->compressor = codec->compressor != NULL ? codec->compressor : ZSTD_createCCtx();
    ASSERT(codec->compressor != NULL);
    size_t size = ZSTD_compressCCtx(codec->compressor, buf_reserve(out, room), room, contents.data,
                                    contents.size, LEVEL);
    ASSERT(!ZSTD_isError(size));
    out->size = start + size;
}

bool frame_take(struct frame_codec *codec, struct bytes *frames, struct buf *out)
{
    size_t size = ZSTD_findFrameCompressedSize(frames->data, frames->size);
    unsigned long long contents_size = ZSTD_getFrameContentSize(frames->data, frames->size);

    buf_clear(out);
    if (ZSTD_isError(size) || contents_size == 0 || contents_size > CONTENTS_SIZE_MAX) {
        return false;
    }
    codec->decompressor = codec->decompressor != NULL ? codec->decompressor : ZSTD_createDCtx();
    ASSERT(codec->decompressor != NULL);
    size_t result = ZSTD_decompressDCtx(codec->decompressor, buf_reserve(out, contents_size),
                                        contents_size, frames->data, size);
    *frames = (struct bytes){frames->data + size, frames->size - size};
    return result == contents_size;
}

void frame_put_field(struct buf *out, struct bytes field)
{
    buf_put_varint(out, field.size);
    buf_put_bytes(out, field);
}

struct bytes frame_field(struct reader *in)
{
    return reader_bytes(in, (size_t)reader_varint(in));
}
