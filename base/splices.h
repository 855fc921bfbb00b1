/* base/splices.h - shared bytes that belong at given offsets of a buffer, and are not copied there.
 *
 * A copy of a large argument or reply would hold up the event loop. The buffer gets only the bytes
 * around it, and the list keeps a reference to its memory. A zeroed list is empty. */
#pragma once

#include "base/arena.h"
#include "base/refbuf.h"

struct splice {
    size_t offset;
    struct refbuf *share; /* Contains `bytes`. */
    struct bytes bytes;
};

struct splices {
    struct splice *items; /* By ascending offset. */
    uint32_t count, capacity;
    size_t size; /* The bytes of all items. */
};

/* Append a splice, and retain its buffer. */
void splices_add(struct splices *splices, struct splice splice);
/* Release all buffers, and leave the list empty. */
void splices_release(struct splices *splices);
/* Return `bytes` with the splices inserted. The result is in `arena` unless there are none. */
struct bytes splices_join(const struct splices *splices, struct bytes bytes, struct arena *arena);
