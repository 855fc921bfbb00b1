/* node/io/datadir.h - the data directory: made, opened, and put aside where it is damaged.
 *
 * Shell.
 *
 *     DATA-DIR/store                the store
 *     DATA-DIR/store/condemned      why the next start puts it aside
 *     DATA-DIR/anchor               what it must hold at least; see anchor.h
 *     DATA-DIR/spare                space for a start on a full disk; see spare.h
 *     DATA-DIR/store.damaged-TIME   a store that could not be opened; at most one is kept */
#pragma once

#include "node/io/commit_marker.h"
#include "node/io/commit_shm.h"
#include "node/io/idle_compaction.h"
#include "node/io/log.h"

struct store {
    struct log *log; /* For what fails later; borrowed for its life. */
    const struct options *options;
    struct storage *storage;
    struct anchor_file file;
    struct commit_marker commit_marker; /* What it said before the store was opened. */
    bool has_anchor;
    bool is_full;                /* It did not open for want of room: see spare_try_again. */
    bool is_short;               /* No files are merged: there is too little room for it. */
    uint64_t compactions_failed; /* For want of it, as of the last look. */
    unsigned short_looks;        /* At the disk, that found it nearly full. */
    struct merger merger;
    struct witness_page *last_commit; /* NULL: there is none. */
    struct last_commit last;          /* What it said. */
};

/* Make the directory if need be, open anchor and store. A store that is damaged is put aside for an
 * empty one when the node can fill it again: it has peers, or an operator must decide anyway.
 * Return false after words in the log. */
bool store_open(struct store *store, struct log *log, const struct options *options);
/* How much is free on the disk, about once a second: a store that found little may use more of it,
 * and one that has little left gives back what was deleted, as does one that is idle: so
 * merger_end comes before it is closed. */
void store_on_room(struct store *store, uint64_t free_bytes);
/* End the process if the open store was deleted or moved away: what is written then would be gone
 * with the process. Called now and then. */
void store_check(const struct store *store);
/* A table file of the store that is open cannot be read: the next start puts it aside, if the node
 * has peers. Return 0 or errno. */
int store_condemn(const char *data_dir, const char *why);
/* Put the closed store aside, for a reason, and open an empty one. Return false after words. */
bool store_replace(struct store *store, struct log *log, const struct options *options,
                   const char *why);
