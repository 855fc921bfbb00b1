/* tests/lib/harnesses/flush_sources.h - runs the reader of `ringfort undo-flush` on the nodes of
 * this process. Its requests are answered at once, from their memory and their in-memory stores. */
#pragma once

#include "keyspace/undo/flush_reader.h"

struct flush_host {
    const struct node *core; /* NULL: the node does not respond. */
    const struct storage *storage;
    size_t entries_max; /* In one batch. */
    struct buf replies; /* Used by this module. Each has a size u32. */
};

/* Initialize `reader` on `count` hosts, which it borrows. It must not release any part. */
void flush_sources_open(struct flush_reader *reader, struct flush_host *hosts, unsigned count);
/* Free the memory of the reader and of its hosts. */
void flush_sources_close(struct flush_reader *reader);
