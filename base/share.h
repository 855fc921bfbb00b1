/* base/refbuf.h - an immutable, reference-counted buffer.
 *
 * A large published message goes to many subscribers and peers. Sharing one buffer stores the
 * message once and keeps the event loop from stalling on copies. The count is not atomic. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"

struct share {
    struct buf buf;
    uint32_t users;   /* Number of references. */
    struct list link; /* List link for use by one holder. */
};

/* Move the contents of `buf`, leaving it empty, into a new refbuf with one reference. */
struct share *share_of(struct buf *buf);
/* Add a reference and return `refbuf`. NULL is allowed. */
struct share *share_use(struct share *share);
/* Drop a reference, and free the buffer with the last one. NULL is allowed. */
void share_drop(struct share *share);
/* Return whether `bytes` lies within the buffer. Return false if `refbuf` is NULL. */
bool share_holds(const struct share *share, struct bytes bytes);
