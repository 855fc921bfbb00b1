/* keyspace/snapshot/changes.h - finds what may differ in one partition between an earlier snapshot
 * and this one, and makes the cursor for the next.
 *
 * model/increment_model.py is the specification, and the rule numbers are its own.
 *
 *     cursor   format u8 = 1 | is exact u8 | vector | stored | keys, each a field
 *
 * `vector` has the writes that the earlier snapshot reflects, and `keys` the keys in which it has
 * more than those. `stored` bounds the dots of the orphans that it has looked for. The result is
 * accepted only on evidence: if anything is unaccounted for, the partition is read whole. Pure. */
#pragma once

#include "base/map.h"
#include "keyspace/snapshot/calls.h"
#include "keyspace/snapshot/commits.h"

/* As a set of databases: all keys, including pages and internal databases. */
#define SNAPSHOT_WHOLE UINT32_MAX

struct snapshot_changes {
    /* The result, once `is_listed` is true. */
    bool is_listed;
    uint32_t replaced; /* Bit i: database i is read whole. Or SNAPSHOT_WHOLE. */
    /* What to read unless that is everything, in order: keys, and slots of those databases. */
    struct bytes *prefixes;
    size_t prefixes_count;

    const struct snapshot_sources *sources;
    struct snapshot_calls *calls;
    /* All usable copies. A copy is marked as failed here once its log has ended, so that another
     * one is asked next. */
    struct snapshot_copies copies;
    struct dotset vector;  /* The union of their vectors. */
    struct dotset covered; /* The old vector, and the dots of the log entries so far. */
    struct buf found;      /* An array of struct bytes, which becomes `prefixes`. */
    struct map by_hash;    /* The keys in `found`. */
    struct arena keys, page;
    struct snapshot_call call;
    int asked;        /* The copy whose log is being read. */
    int64_t position; /* In that log. */
    /* False if `again` has overflowed, so that the next snapshot must read the partition whole. */
    bool is_exact;
    struct buf again; /* The keys of the next cursor. */
};

/* Begin to list the changes of a partition since `cursor`, which may be empty or malformed. The
 * arguments are borrowed. Unless changes->is_listed is true then, the caller alternates between
 * snapshot_changes_ask and snapshot_changes_wait, and must not move `changes`. */
void snapshot_changes_init(struct snapshot_changes *changes, const struct snapshot_sources *sources,
                           const struct snapshot_commits *commits, struct snapshot_calls *calls,
                           const struct snapshot_copies *copies, struct bytes cursor);
/* Free all memory, and discard an outstanding reply. */
void snapshot_changes_release(struct snapshot_changes *changes);
/* Request the next page of a dot log. */
void snapshot_changes_ask(struct snapshot_changes *changes);
/* Wait for that page, and add its keys. */
void snapshot_changes_wait(struct snapshot_changes *changes);
/* Return true if a member of changes->prefixes is a key, and false if it is a database's slot. */
bool snapshot_changes_is_key(struct bytes prefix);
/* Record what was read for a key. `is_partial` means that it must be read again next time. */
void snapshot_changes_note(struct snapshot_changes *changes, struct bytes key,
                           const struct object *object, bool is_partial);
/* Append the cursor for a partition that has been read to its end from `copies`. */
void snapshot_changes_put_cursor(const struct snapshot_changes *changes,
                                 const struct snapshot_copies *copies, struct buf *out);
/* Return the encoded vector of a cursor, borrowed from it. That of a malformed cursor is empty. */
struct bytes snapshot_cursor_vector(struct bytes cursor);
