/* cli/follower/stale_keys.h - deletes the keys of the target that the source lacks.
 *
 * A reset of some slots does not name the keys that were deleted there. This module scans one
 * database of the target, and asks the source for each key in such slots. One pass serves all the
 * resets that precede it, and the other keys stay readable meanwhile.
 * A database whose slots were all flushed, and have got no keys since, is flushed instead. */
#pragma once

#include "cli/follower/work_list.h"
#include "quorum/record/key.h"
#include "ring/slot.h"

struct consumer;
struct large_keys;

struct stale_keys_database {
    bool is_pending;
    bool must_repeat; /* Slots were added after the pass had begun. */
    bool must_scan;   /* The slots may have keys that are not stale. */
    char cursor[32];  /* Of SCAN; empty before the pass. */
    uint8_t slots[SLOTS_COUNT / 8];
};

/* The caller sets the first three fields, which are borrowed, and zeroes the rest. */
struct stale_keys {
    struct consumer *consumer;
    struct work_list *work_list;
    struct large_keys *large;
    struct stale_keys_database databases[QUORUM_DATABASES];
};

struct stale_slots {
    uint16_t first, last;
    bool are_flushed;
};

/* Add a range of slots, and note that in the work list. */
void stale_keys_add(struct stale_keys *stale, unsigned database, struct stale_slots slots);
/* Note that a key is being written to the target. */
void stale_keys_on_write(struct stale_keys *stale, unsigned database, struct bytes key);
/* Return whether any pass is unfinished. */
bool stale_keys_are_pending(const struct stale_keys *stale);
/* Examine one page of keys, or flush a database if `may_flush` allows that. The work list's loader
 * must have no commands in flight, and has none afterwards. Return false after printing an error.
 */
MUST_CHECK bool stale_keys_step(struct stale_keys *stale, bool may_flush);
