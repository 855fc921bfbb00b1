/* cli/follower/work_list.h - the work that a follower has acknowledged but not finished.
 *
 * The work list is a set in each database of the target, so it survives the follower and vanishes
 * with the data that it describes. An entry is added before its change is acknowledged. A database
 * without unfinished work has no such set, so a target that has caught up equals its source. */
#pragma once

#include "base/bytes.h"

struct loader;

/* The first byte of a member of the set. */
enum work_list_kind {
    WORK_LIST_STALE_KEYS = 's', /* The database may have keys that the source lacks. */
    WORK_LIST_LARGE_KEY = 'k',  /* The rest of the member is a key that must be copied. */
    WORK_LIST_SIBLINGS = 'm',   /* The rest is a key of which Redis has only one value. */
    WORK_LIST_INCOMPLETE = 'i', /* Something was left out. */
};

struct work_list_entry {
    unsigned database;
    enum work_list_kind kind;
    struct bytes key;
};

enum { WORK_LIST_NAME_MAX = 128 };

struct work_list {
    struct loader *loader;
    char key[WORK_LIST_NAME_MAX + 32];
    char temporary_key[WORK_LIST_NAME_MAX + 32]; /* Holds a large value while it is written. */
};

/* Initialize the work list of the consumer `name`. `loader` is borrowed. */
void work_list_init(struct work_list *work_list, struct loader *loader, const char *name);
/* Return whether `key` is the work list or the temporary key. */
bool work_list_owns(const struct work_list *work_list, struct bytes key);

/* After a failure, the following functions have stopped the loader. */

/* Store an entry durably. */
void work_list_add(struct work_list *work_list, struct work_list_entry entry);
/* Remove an entry, if it exists. */
void work_list_remove(struct work_list *work_list, struct work_list_entry entry);
/* Visit the entries of a database, whose keys are borrowed for the call. */
void work_list_read(struct work_list *work_list, unsigned database,
                    void (*visit)(void *context, struct work_list_entry entry), void *context);
