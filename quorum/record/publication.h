/* quorum/record/publication.h - the place of a transaction's messages in the order of its keys.
 *
 * The pub/sub messages and keyspace events of one program are a *publication*. It has an id, and
 * names the publications that it follows. model/message_order_model.py is the specification. Pure.
 */
#pragma once

#include "base/bytes.h"

enum {
    /* A publication is awaited at least so long, because its sender may be down only briefly. */
    PUBLICATION_WAIT_MS = 1000,
    /* This covers that wait, and the time that a message spends in the network. */
    PUBLICATION_RECENT_MS = 2 * PUBLICATION_WAIT_MS,
    PUBLICATION_FOLLOWS_MAX = 4096,
    PUBLICATIONS_RECENT = 128 * 1024, /* A node remembers at least so many. */
};

struct publication_order {
    uint64_t id; /* 0: there is no publication, or nothing needs to follow it. */
    const uint64_t *follows;
    uint32_t follows_count;
};

/* Return the id that `member` makes from a reading of its hybrid clock. Later ids are higher, until
 * they wrap around after four years. */
static inline uint64_t publication_id(uint16_t member, uint64_t hlc)
{
    return hlc << 11 | member;
}

/* Return an id that no member makes, for the unknown predecessors of `id`. */
static inline uint64_t publication_unknown(uint64_t id)
{
    return id | 0x7ff;
}
