#include "base/refbuf.h"

struct refbuf *refbuf_from_buf(struct buf *buf)
{
    struct refbuf *refbuf = mem_alloc_zero(1, sizeof(*refbuf));

    refbuf->buf = *buf;
    refbuf->references = 1;
    list_init(&refbuf->link);
    buf_init(buf, buf->size_max);
    return refbuf;
}

struct refbuf *refbuf_retain(struct refbuf *refbuf)
{
    if (refbuf != NULL) {
        ASSERT(refbuf->references > 0);
        refbuf->references++;
    }
    return refbuf;
}

void refbuf_release(struct refbuf *refbuf)
{
    if (refbuf == NULL) {
        return;
    }
    ASSERT(refbuf->references > 0);
    if (--refbuf->references == 0) {
        buf_release(&refbuf->buf);
        mem_free(refbuf);
    }
}

bool refbuf_contains(const struct refbuf *refbuf, struct bytes bytes)
{
    return refbuf != NULL && bytes.data >= refbuf->buf.data &&
           bytes.data + bytes.size <= refbuf->buf.data + refbuf->buf.size;
}
