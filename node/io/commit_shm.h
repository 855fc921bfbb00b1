/* node/io/commit_shm.h - the last commit, in shared memory that survives a crash of the process.
 *
 * Each data directory has one page in /dev/shm, which a reboot discards. It names two commits:
 *
 *   - The last closed commit is noted before any message that depends on it is sent. A store that
 *     opens at exactly this commit has every dot that another node may have seen.
 *   - The last written commit is noted before it is reported as durable. A store that has this
 *     commit has every write that the node has acknowledged. */
#pragma once

#include "node/env/event.h"

struct commit_shm;

/* Map the page of `directory`, which the caller must have locked, and store its content in `found`
 * (zero for a new page). Return NULL if shared memory is unavailable; the node works without it. */
struct commit_shm *commit_shm_open(const char *directory, struct last_commit *found);
/* Record the last closed commit, from one thread at a time. Does nothing if `page` is NULL. */
void commit_shm_note_closed(struct commit_shm *page, struct commit_id id);
/* Do the same for the last written commit. The two calls may overlap. */
void commit_shm_note_written(struct commit_shm *page, struct commit_id id);
/* Delete and free the page after a graceful shutdown. Does nothing if `page` is NULL. */
void commit_shm_close(struct commit_shm *page);
