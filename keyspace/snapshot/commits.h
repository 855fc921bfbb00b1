/* keyspace/snapshot/commits.h - decides the attempts that have locks in a cluster snapshot, and
 * holds the writes of those that have committed.
 *
 * A transaction can be acknowledged while its writes are only in the logs of its voters. The
 * records alone would then lack it, or have a part of it. The reader therefore decides attempts and
 * applies their writes (rules 3 and 4 of model/snapshot_model.py). Each attempt is decided once,
 * from the descriptions of all sources, so a source that fails later changes no outcome. A write is
 * in memory once, however many sources have it locked. Pure. */
#pragma once

#include "keyspace/snapshot/sources.h"

/* A committed write that one source has locked. */
struct snapshot_write {
    const struct attempt_item *item;
    unsigned source;
};

struct snapshot_commits {
    struct buf writes;  /* An array of struct snapshot_write, sorted by key. */
    struct arena arena; /* The memory of the items. */
};

/* Visits each written key of a range once and in order. */
struct snapshot_commits_cursor {
    const struct snapshot_commits *commits;
    size_t index;
    struct bytes key, end; /* The key is `end` if there are no more. */
};

/* Decide the attempts, and read the committed writes from the logs of the sources. A source that
 * fails, or whose log is incomplete or malformed, is excluded (snapshot_sources_exclude). */
void snapshot_commits_load(struct snapshot_commits *commits, struct snapshot_sources *sources,
                           struct snapshot_io io);
/* Free all memory. */
void snapshot_commits_release(struct snapshot_commits *commits);
/* Set `locked` in each of the copies to its write of `key`, which belongs to `commits`. */
void snapshot_commits_find(const struct snapshot_commits *commits, struct bytes key,
                           struct snapshot_copies *copies);
/* Return a cursor at the first key in [from, end). The cursor borrows `end`. */
struct snapshot_commits_cursor snapshot_commits_seek(const struct snapshot_commits *commits,
                                                     struct bytes from, struct bytes end);
/* Move a cursor to the next key. */
void snapshot_commits_advance(struct snapshot_commits_cursor *cursor);
