/* cli/backup/inventory.h - when the snapshots of a backup were taken, and what they hold.
 *
 * Once a clock has been ahead, the TIME in all later names stays ahead, because it orders the
 * layers. The time at which a snapshot was taken is therefore in its summary (manifest.h). A
 * manifest repeats the summaries of the preceding layers, so few have to be read.
 *
 * A manifest that cannot be read is reported once, and its summary is then unknown. */
#pragma once

#include "cli/backup/manifest.h"

struct inventory;

/* A complete layer. */
struct inventory_entry {
    const struct layer *layer;
    int64_t time_ms;  /* When it was taken, in Unix ms. */
    bool is_misdated; /* That time contradicts the order of the snapshots. */
};

/* Return the inventory of `layers`, which is borrowed and may be loaded again between calls. */
struct inventory *inventory_new(const struct layers *layers);
/* Free an inventory. NULL is allowed. */
void inventory_free(struct inventory *inventory);

/* Return the snapshots, oldest first. They are valid until the next call of this function, of
 * inventory_at or of inventory_first_kept. */
const struct inventory_entry *inventory_entries(struct inventory *inventory, size_t *count);
/* Return the time at which a layer was taken, in Unix ms. */
int64_t inventory_time_ms(struct inventory *inventory, const struct layer *layer);
/* Write that time to `out` like layer_format_time, for a caller without an inventory, and return
 * it. */
const char *inventory_format_time(const struct layers *layers, const struct layer *layer,
                                  char out[LAYER_TIME_SIZE]);
/* Return the snapshot that has exactly the time `at_ms`, or else the last one before that time that
 * is not misdated, or NULL. INT64_MAX selects the latest snapshot. */
const struct layer *inventory_at(struct inventory *inventory, int64_t at_ms);
/* Return the oldest snapshot that a restore to the time `from_ms` or later can need, or NULL if all
 * are later. In doubt, a snapshot counts as later. */
const struct layer *inventory_first_kept(struct inventory *inventory, int64_t from_ms);

/* Read the summaries of the snapshots from the latest one back, from at most `reads_max` manifests.
 */
void inventory_load(struct inventory *inventory, size_t reads_max);
/* Return what has been read about a layer, which is valid until the layers are loaded again. */
const struct layer_summary *inventory_summary(const struct inventory *inventory,
                                              const struct layer *layer);
/* Return the summary of a snapshot. If it has no counts, read the keys to count them; a large
 * snapshot is estimated from its first slots. It stays uncounted if they cannot be read. */
const struct layer_summary *inventory_count(struct inventory *inventory, const struct layer *layer);
/* Return true if a layer or one below it is known to be damaged, without reading anything. */
bool inventory_is_damaged(const struct inventory *inventory, const struct layer *layer);
