/* cli/backup/selection.h - the part of a snapshot that is read, and the slots that can hold it. */
#pragma once

#include "ring/slot.h"

/* A zeroed selection is the whole snapshot. */
struct selection {
    bool skips_libraries;
    uint32_t skipped_databases; /* Bit i stands for database i. */
    bool skipped_slots[SLOTS_COUNT];
    const char *pattern; /* As for SCAN, or NULL. Borrowed. */
};

/* Keep only the keys that match a pattern. If it names one key, or begins with a literal text that
 * has a hash tag, only one slot remains. */
void selection_match(struct selection *selection, const char *pattern);
/* Keep only the slots in a list such as "0-255,300". Return false if the list is malformed. */
MUST_CHECK bool selection_parse_slots(struct selection *selection, const char *list);
/* Append the slots whose elements of `is_listed` are true, as such a list. */
void selection_put_slots(const bool is_listed[SLOTS_COUNT], struct buf *out);
/* Return true if a key of a client's database is selected. */
bool selection_has_key(const struct selection *selection, uint64_t database, struct bytes key);
/* Set the `count` elements of `partitions` to whether they have a selected slot. Return true if all
 * have. */
bool selection_find_partitions(const struct selection *selection, uint32_t count, bool *partitions);
