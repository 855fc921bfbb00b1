/* node/io/departure.h - marks the store of a node that has left, and discards it for a new join.
 *
 *     DATA-DIR/store/left        the node has left; not empty if it has handed off all partitions
 *     DATA-DIR/store/rejoin-id   the option rejoin-id of the last run in which it was a member
 *     DATA-DIR/store.left-TIME   a discarded store that may hold data that the cluster lacks
 *
 * An orchestrator restarts every process that exits, and gives a later node the volume of an
 * earlier one. The first must not bring a node back, and the second must. The option rejoin-id
 * tells the two apart. The files are inside the store, so they disappear with the obsolete data. */
#pragma once

#include "config/options.h"
#include "node/io/log.h"

enum departure {
    DEPARTURE_NONE,    /* The store has no mark, or there is no store. */
    DEPARTURE_FINAL,   /* The node has left, and stays out. */
    DEPARTURE_REJOINS, /* The node has left, and rejoin-id has changed. */
};

/* Return the state of `data_dir` for a node whose option rejoin-id is `rejoin_id`. */
enum departure departure_of(const char *data_dir, const char *rejoin_id);
/* Record rejoin-id in an open store that has none yet. A failure is ignored. */
void departure_note_start(const struct options *options);
/* Record rejoin-id, once the node knows that it is still a member. A failure is ignored. */
void departure_note_member(const struct options *options);
/* Mark the store. After a failure, the next start finds out again that the node has left. */
void departure_mark(const struct options *options, bool has_handed_off);
/* In the state DEPARTURE_REJOINS, delete the closed store if the node has handed off all its data,
 * and otherwise move it aside. Return false after logging an error. */
MUST_CHECK bool departure_discard_if_due(struct log *log, const struct options *options);
