/* quorum/vnode/summary.h - per-slot checksums and per-partition key counts, kept current by every
 * write.
 *
 * The first pass of the sweep builds them after a start. DBSIZE, partition transfer and the scrub
 * read them. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/map.h"
#include "quorum/record/key.h"

struct commit;
struct env;
struct object;
struct sweep_schedule;
struct vnodes;

/* Sums over keys of a hash of what is alive. By clocks that are apart owners differ about what has
 * a time to live, and not about the rest. */
struct content {
    uint64_t all, lasting;
};

/* Live keys of one partition. */
struct key_counts {
    uint64_t keys[QUORUM_DATABASES], expires[QUORUM_DATABASES];
    uint64_t ends_ms[QUORUM_DATABASES]; /* When those that expire do: the sum of their times. */
};

/* Checksums and key counts of the stored records. */
struct summary {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;
    struct sweep_schedule *schedule;

    /* By slot. */
    struct content *sums;
    uint64_t *written; /* The sequence of the last batch that changed the slot. */
    bool *unreliable;  /* The checksum is unreliable until the scrub has recomputed it. */

    uint64_t sums_all;  /* The total of `sums`. */
    uint64_t content;   /* The total that the disk should have; stored with every commit. */
    bool content_known; /* `content` is valid. */
    bool verified;      /* The first pass found everything that was written before the start. */

    /* By partition. */
    struct key_counts *counts;
    uint64_t (*hidden)[QUORUM_DATABASES]; /* Counted keys that a range tombstone has deleted. */

    /* The first pass after the start, which builds all of the above. */
    uint64_t began_ns;   /* 0: it has not begun. */
    uint32_t first_pass; /* The slots below this one are counted. */
    struct buf next_key; /* The keys below this one are counted; empty: see `first_pass`. */
    struct map changed;  /* Keys that changed while its scan was in flight, by hash. */
    struct arena arena;  /* The memory of `changed`. */
};

void summary_init(struct summary *summary, struct sweep_schedule *schedule);
void summary_release(struct summary *summary);
/* What summary_total said at the last commit. */
void summary_recover_total(struct summary *summary, uint64_t content);
/* A sum over the contents of all that is stored, which goes into the store with every commit: at
 * the next start it tells whether something has vanished. Return false where it is not known. */
bool summary_total(const struct summary *summary, uint64_t *content);
/* An object changed: keep counts, remember when its slot needs a look. */
void summary_on_change(struct summary *summary, struct bytes key, const struct object *before,
                       const struct object *after);
void summary_counts(const struct summary *summary, uint16_t partition, struct key_counts *out);
/* The first pass after a start has counted the keys of all slots below this one. */
uint32_t summary_counted_slots(const struct summary *summary);
/* Return true if the first pass has ended, or has run so long that DBSIZE should not wait for it.
 */
bool summary_is_usable(const struct summary *summary);
/* A clear of this database (KEY_DATABASE_ALL: of all) has come to be held: store every key of the
 * partition anew as it is seen now. */
void summary_on_range_tombstone(struct summary *summary, uint16_t partition, uint8_t database);
/* What is stored of a key is replaced by what clears have left of it: it is counted no more. */
void summary_unhide(struct summary *summary, struct bytes key, const struct object *stored,
                    const struct object *seen);
/* Return true if the partition certainly has no key of the database. */
bool summary_is_empty(const struct summary *summary, uint16_t partition, uint8_t database);
/* Record that the sweep has read the slots [slot, end) completely. */
void summary_on_swept(struct summary *summary, uint32_t slot, uint32_t end);
/* What one key adds to the sums of its slot; 0 when nothing of it is alive. */
struct content summary_checksum(struct bytes key, const struct object *object);
/* Fetch into the processor's caches what add_checksum will touch. The key was not checked yet. */
void summary_prefetch(const struct summary *summary, struct bytes key);
/* Nothing is stored in the slot of this key, and nothing has vanished from it. */
bool summary_slot_is_empty(const struct summary *summary, struct bytes key);
/* The first pass after a start has ended. */
bool summary_is_complete(const struct summary *summary);
/* Add what an object counts for. */
void key_counts_add(struct key_counts *counts, struct bytes key, const struct object *object);
void summary_set_counts(struct summary *summary, uint16_t partition,
                        const struct key_counts *counts);
/* A record is deleted that cannot be read: nobody knows what it counted for, until its partition is
 * empty. */
void summary_on_lost(struct summary *summary, struct bytes key);
/* Return true while the first pass is making progress and will verify the stored total. */
bool summary_check_pending(const struct summary *summary);
/* Record that the open batch writes to the slot of `key`. */
void summary_note_written(struct summary *summary, struct bytes key);
/* Return true if the object counts as a key for DBSIZE. */
bool summary_is_live(struct bytes key, const struct object *object);
/* Record when the first pass began. Later calls change nothing. */
void summary_begin_pass(struct summary *summary);
/* Count a record that the first pass has read; `hidden` means that a range tombstone deletes it.
 * Return false if the key changed during the scan: summary_advance counts it then. */
bool summary_count_scanned(struct summary *summary, struct bytes key, const struct object *object,
                           bool hidden);
/* End a scan of the first pass. `last` is the last key that it read, or empty if it reached the end
 * of the store. */
void summary_advance(struct summary *summary, struct bytes last);
/* Forget the keys that changed during a scan of the first pass. */
void summary_forget_changes(struct summary *summary);
/* Compare the first pass's total with the one of the last commit. Return false if they differ.
 * `unsynced` means that a power failure may have dropped commits, so a match proves nothing. */
bool summary_verify_total(struct summary *summary, bool unsynced);
/* Take the total of the slot checksums as what the disk should have. */
void summary_accept_total(struct summary *summary);
/* Stop storing a total with each commit, until summary_accept_total is called. */
void summary_forget_total(struct summary *summary);
/* Replace the checksum of a slot with one that was computed from the disk. */
void summary_set_slot(struct summary *summary, uint32_t slot, struct content content);
/* Mark the checksums of all slots of a partition as unreliable. */
void summary_invalidate(struct summary *summary, uint16_t partition);
/* Zero the checksums and counts of a partition whose keys have all been deleted. */
void summary_on_emptied(struct summary *summary, uint16_t partition);
