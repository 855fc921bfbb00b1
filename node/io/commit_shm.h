/* node/io/commit_shm.h - the last commit, in shared memory that survives a crash of the process.
 *
 * Each data directory has one page in /dev/shm. The page is updated after every commit has reached
 * the operating system, and before any message that depends on the commit is sent. A store that
 * opens at exactly this commit has therefore lost nothing that another node or client has seen. A
 * reboot discards the page. */
#pragma once

#include "node/env/event.h"

struct commit_shm;

/* Map the page of `directory`, which the caller must have locked, and store its content in `found`
 * (zero for a new page). Return NULL if shared memory is unavailable; the node works without it. */
struct commit_shm *commit_shm_open(const char *directory, struct last_commit *found);
/* Record a commit. Does nothing if `page` is NULL. */
void commit_shm_write(struct commit_shm *page, uint64_t commit, uint64_t hash);
/* Delete and free the page after a graceful shutdown. Does nothing if `page` is NULL. */
void commit_shm_close(struct commit_shm *page);
