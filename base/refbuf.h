/* base/refbuf.h - an immutable, reference-counted buffer.
 *
 * A large request, reply or published message passes through many modules. Sharing one buffer
 * stores it once and keeps the event loop from stalling on copies. The count is not atomic. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"

/* From this size on, a request or a reply is shared instead of copied. */
enum { REFBUF_SHARED_MIN = 1024 * 1024 };

struct refbuf {
    struct buf buf;
    uint32_t references; /* Number of references. */
    struct list link;    /* List link for use by one holder. */
};

/* Move the contents of `buf`, leaving it empty, into a new refbuf with one reference. */
struct refbuf *refbuf_from_buf(struct buf *buf);
/* Add a reference and return `refbuf`. NULL is allowed. */
struct refbuf *refbuf_retain(struct refbuf *refbuf);
/* Drop a reference, and free the buffer with the last one. NULL is allowed. */
void refbuf_release(struct refbuf *refbuf);
/* Return whether `bytes` lies within the buffer. Return false if `refbuf` is NULL. */
bool refbuf_contains(const struct refbuf *refbuf, struct bytes bytes);
