/* tests/sim/world/disk.h - the disk of a simulated machine, with slow and failing operations.
 *
 * The disk outlives the process. A killed process loses the commits that were not written. A power
 * failure also loses some or all of those that were not synced. node/env/commit_queue.h decides
 * when commits are written, synced and reported, as it does in the server. */
#pragma once

#include "node/env/event.h"
#include "tests/sim/faults/data_loss.h"

struct peer_record;
struct sim;

/* Create an empty disk. */
void disk_init(struct sim *sim, unsigned index);

/* Free a disk that has no requests in flight. */
void disk_release(struct sim *sim, unsigned index);

/* Begin the read that `effect` requests. The node later gets EVENT_DISK_READ. */
void disk_read(struct sim *sim, unsigned index, const struct effect_disk_read *effect);

/* Add a record or a deletion to the open batch. */
void disk_put(struct sim *sim, unsigned index, const struct effect_disk_put *effect);
void disk_delete(struct sim *sim, unsigned index, const struct effect_disk_delete *effect);
/* Begin the scan that `effect` requests, once all earlier changes are written. The node later
 * gets EVENT_DISK_SCAN. */
void disk_scan(struct sim *sim, unsigned index, const struct effect_disk_scan *effect);
/* Begin a drop. Some records are deleted first, as if with their files, and the others later. The
 * node then gets EVENT_DISK_DROP. */
void disk_drop(struct sim *sim, unsigned index, const struct storage_drop *drop);
/* Begin to load a piece of a fill. The node later gets EVENT_DISK_LOAD. */
void disk_load(struct sim *sim, unsigned index, const struct fill_piece *piece);
/* Queue the taking or release of a snapshot, behind the closed commits. */
void disk_snapshot(struct sim *sim, unsigned index, const struct effect_disk_snapshot *effect);
/* Queue the open batch as a commit. Return false if it was written at once and that failed; the
 * process must then exit without executing further effects. */
bool disk_commit(struct sim *sim, unsigned index, const struct effect_disk_commit *effect);
/* Lose data on the disk of a node that is down, and return the kind of loss. The kind becomes
 * DATA_LOSS_MARKER if no rollback was possible. After a rollback, `copy` holds what the node will
 * report at its next start. */
enum data_loss disk_lose_data(struct sim *sim, unsigned index, enum data_loss kind,
                              struct peer_record *copy);
/* Return the contents of the commit marker file, or NULL if the file is missing. */
const struct commit_marker *disk_marker(const struct sim *sim, unsigned index);
/* Copy the current disk contents of node `from` to node `to`. */
void disk_copy(struct sim *sim, unsigned from, unsigned to);
/* Return the shared-memory commit marker that the last process left. */
const struct last_commit *disk_shared_marker(const struct sim *sim, unsigned index);

/* Clear the shared-memory commit marker. */
void disk_clear_shared_marker(struct sim *sim, unsigned index);
/* Make the shared-memory commit marker say that the open batch has been closed. */
void disk_note_batch_closed(struct sim *sim, unsigned index);
/* Write the closed commits of a running node at once, so that its store is what a snapshot would
 * hold. Return false if the disk hangs, or if the write has failed and ended the process. */
bool disk_catch_up(struct sim *sim, unsigned index);
/* Return the memory of the closed commits that a running node has not written yet. */
uint64_t disk_queued_bytes(const struct sim *sim, unsigned index);
/* Write all closed commits at once, as a process does before it exits by itself. */
void disk_write_all(struct sim *sim, unsigned index);
/* Sync the store and note that in the commit marker, as a graceful stop does. */
void disk_close(struct sim *sim, unsigned index);
/* Reopen the store for a new process. */
void disk_start(struct sim *sim, unsigned index);
/* Make one of the next three commits or syncs of a running node fail. */
void disk_fail_write(struct sim *sim, unsigned index);

/* End all faults of the disk and complete its pending requests at once. */
void disk_end_faults(struct sim *sim, unsigned index);
/* Drop the requests and the unwritten commits of a process that has exited. With `power`, also
 * lose unsynced commits. */
void disk_node_gone(struct sim *sim, unsigned index, bool power);
