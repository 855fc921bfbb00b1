/* quorum/record/cursor.h - how far a backup or a consumer of changes has read one partition.
 *
 * A cursor is a dot set, and is therefore valid on every replica. It is stored as a causal value
 * under key_of_cursor, in the partition that it describes. Of several siblings, the one with the
 * highest sequence counts, so a delayed write cannot move a cursor back.
 *
 *     cursor   format u8 = 1 | sequence u64 | renewed i64 | phase u8 | reason u8 | databases u16
 *              | member u16 | varint block | varint length, position | dot set
 *
 * model/changes_model.py is the specification. Pure. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"

struct version;

enum {
    CURSOR_NAME_MAX = 128,
    CURSORS_MAX = 64,            /* The names of one kind in a cluster. */
    CURSOR_INTERVALS_MAX = 4096, /* Of the dot set. */
    CURSOR_ALL_DATABASES = 0xffff,
};

/* The start of the name of a consumer that only shows whether a client has written since it was
 * created (cli/follower/cut_over.h). */
#define CURSOR_CUT_OVER_PREFIX "ringfort:cut-over:"

/* The first byte of the name in the key of a cursor. */
enum cursor_kind { CURSOR_OF_BACKUP = 'b', CURSOR_OF_CONSUMER = 'c' };

/*                 no log has some dot
 *         +--------------------------------------------+
 *         v                                            |
 *     STARTING ---> RESETTING ---> LISTING ---> FOLLOWING
 *                       ^                              |
 *                       +------------------------------+
 *                          the log has a flush
 *
 * A consumer that wants no existing keys goes from STARTING to FOLLOWING. A backup is always
 * FOLLOWING. Each phase is stored before the consumer is told anything of it. */
enum cursor_phase {
    CURSOR_FOLLOWING, /* The consumer has the effect of every write in `dots`. */
    CURSOR_STARTING,  /* `dots` is empty, and will be the version vector of a replica. */
    CURSOR_RESETTING, /* The consumer must be told that its copy of `databases` is void. */
    CURSOR_LISTING,   /* The keys of `databases` from `position` on must be sent. */
};

/* Why databases are sent whole. */
enum reset_reason { RESET_NEW, RESET_FLUSH, RESET_BEHIND };

struct log_cursor {
    uint64_t sequence;  /* Higher than that of the cursor that it replaces. */
    int64_t renewed_ms; /* Unix ms. The cursor needs no older entry of the log. */
    enum cursor_phase phase;
    enum reset_reason reason;
    uint16_t databases;    /* Bit i: database i is sent whole. */
    uint16_t member;       /* With `block`, a hint: the member whose log was read last. */
    uint64_t block;        /* The position in that log: see struct log_query. */
    struct bytes position; /* A lower bound for stored keys; borrowed. */
    struct dotset dots;    /* Owned. */
};

/* Asks for the next entries of this node's dot log that `dots` lacks. */
struct log_query {
    uint16_t partition;
    const struct dotset *dots;
    uint64_t position; /* 0, or that of an earlier page whose dots were added to `dots`. */
};

/* The result, which is borrowed for the duration of the callback. It may have no entries. */
struct log_page {
    struct bytes entries; /* For log_archive_next. The vnode has applied all of them. */
    uint64_t position;
    bool is_last; /* The log has no further entry at this instant. */
};

/* Append the encoding of a cursor. */
void log_cursor_encode(const struct log_cursor *cursor, struct buf *out);
/* Decode a cursor, whose position then points into `encoded`. Return false if it is malformed, and
 * leave `*out` unchanged. Otherwise the caller releases `out->dots`. */
MUST_CHECK bool log_cursor_decode(struct bytes encoded, struct log_cursor *out);
/* Return the encoded cursor with the highest sequence among the versions of a record, borrowed from
 * them. The result is empty if there is none. */
struct bytes log_cursor_newest(const struct version *versions, uint32_t count);
/* Return the sequence of a cursor that is created or reset at the hybrid time `hlc`. It is above
 * that of any ordinary successor of `sequence`, whose write may still be in flight. */
uint64_t log_cursor_skip(uint64_t sequence, uint64_t hlc);
