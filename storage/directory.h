/* storage/directory.h - creates directories durably.
 *
 * A new directory entry is durable only after its parent directory is synced. Without that sync, a
 * power failure can lose a whole store even though every write to it was synced. */
#pragma once

#include "base/base.h"

/* Call fsync(2) on the parent directory of `path`. Return 0 or an errno value. */
MUST_CHECK int directory_sync_parent(const char *path);
/* Do the same for a path that is relative to the descriptor `directory`. */
MUST_CHECK int directory_sync_parent_at(int directory, const char *path);
/* Create `path` and any missing parents with mode 0700, like mkdir -p. Sync the entry of every
 * component, including existing ones, which a crashed process may have left unsynced. Return 0 or
 * an errno value; ENOTDIR means that a component is not a directory. */
MUST_CHECK int directory_make(const char *path);
/* Delete `path` with all that it contains. Return 0, also if it does not exist, or an errno value.
 */
MUST_CHECK int directory_remove(const char *path);
