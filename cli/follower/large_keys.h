/* cli/follower/large_keys.h - copies the keys that are too large to be copied in their turn.
 *
 * The keys wait in a queue. A round takes a snapshot of the source, which locks no key and has no
 * limit on size, and copies each key from it. A value is written under a temporary name and then
 * renamed, so readers of the target never see a part of it. A `quorum` database cannot rename, but
 * its values are written at once.
 *
 * The follower continues with the stream during a round. It leaves every key in the queue to this
 * module, even if the key has become small or was deleted, so two writes of a key never overlap. */
#pragma once

#include "cli/backup/cluster_snapshot.h"
#include "cli/follower/work_list.h"

struct large_keys;

/* The pointers are borrowed. */
struct large_keys_options {
    struct work_list *work_list;
    /* Not that of the work list. Its `on_tick` is also called while a value is read, and may use
     * the functions of this module other than large_keys_copy. */
    struct loader *loader;
    const char *temporary_directory;
};

/* Return an empty queue. */
struct large_keys *large_keys_new(const struct large_keys_options *options);
/* Free the queue. Its keys stay in the work list. NULL is allowed. */
void large_keys_free(struct large_keys *large);

/* Add a key to the queue and to the work list, or note that it has changed again. */
void large_keys_add(struct large_keys *large, unsigned database, struct bytes key);
/* Note that all the queue's keys in a database may have changed. */
void large_keys_invalidate(struct large_keys *large, unsigned database);
/* Return whether a key is in the queue. */
bool large_keys_has(const struct large_keys *large, unsigned database, struct bytes key);
/* Return the number of keys in the queue. */
size_t large_keys_count(const struct large_keys *large);
/* Run one round. The keys that have changed meanwhile stay in the queue, and so do those that the
 * source could not supply, after a message. Return false if the loader has stopped, as it does
 * when all rounds have failed for retry_limit_ms(). */
MUST_CHECK bool large_keys_copy(struct large_keys *large,
                                const struct cluster_snapshot_options *source);
