/* quorum/vnode/holds.h - the cursors of this node's partitions, which hold the dot log.
 *
 * A cursor (record/cursor.h) keeps the entries that it lacks in the log, as the report of a replica
 * that is down does, and within the same limit of space. It ceases to do so log-hold-max-age-s
 * after its renewal. No guarantee depends on a hold: a reader that misses an entry copies the
 * partition.
 *
 * Each cursor is copied to the meta family, in the batch of its record, so that a start finds it:
 *
 *     key:   "hold" | partition u16 | name */
#pragma once

#include "quorum/record/cursor.h"

struct vnodes;

#define HOLD_RECORD_PREFIX "hold"

struct log_hold {
    struct log_hold *next;
    struct log_cursor cursor; /* Without its position. */
    bool is_active;           /* The cursor holds the log. */
    bool is_ended;            /* See holds_end. */
    uint8_t name_size;
    uint8_t name[1 + CURSOR_NAME_MAX];
};

struct holds {
    struct log_hold **partitions; /* By partition: a list. */
    uint64_t count;               /* Of the active ones. */
};

/* Initialize the module without cursors. It observes `vnodes` from now on. */
void holds_init(struct vnodes *vnodes);
/* Free all memory. */
void holds_release(struct vnodes *vnodes);
/* Restore a cursor from its meta record, whose key is given without HOLD_RECORD_PREFIX. A malformed
 * record is ignored. */
void holds_recover(struct vnodes *vnodes, struct bytes key, struct bytes value);
/* Delete the cursors of a partition whose records are dropped, in the open batch. */
void holds_drop(struct vnodes *vnodes, uint16_t partition);
/* End the holds of a partition that have become too old. */
void holds_expire(struct vnodes *vnodes, uint16_t partition);
/* End one hold of a partition early. It begins again if its cursor is written, or at a restart. */
void holds_end(struct vnodes *vnodes, uint16_t partition, const struct log_hold *ended);

/* Return the age in ms at which a hold ends. */
int64_t holds_max_age_ms(const struct vnodes *vnodes);
/* Return the first cursor of a partition, or NULL. It is valid until a record is saved. */
const struct log_hold *holds_first(const struct vnodes *vnodes, uint16_t partition);
/* Return the cursor with this name, or NULL. */
const struct log_hold *holds_find(const struct vnodes *vnodes, uint16_t partition,
                                  struct bytes name);

/* Return the name of a cursor, borrowed from it. */
static inline struct bytes hold_name(const struct log_hold *hold)
{
    return (struct bytes){hold->name, hold->name_size};
}
