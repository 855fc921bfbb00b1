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

struct group_commit;
struct env;
struct object;
struct sweep_schedule;
struct version;
struct vnodes;

/* An order-independent checksum: the sum of the hashes of values and counters. `lasting` omits the
 * versions with a TTL, on which replicas with different wall clocks may disagree. It also omits
 * decisions: a late ballot stays on a replica that has collected the decision's tombstone, and not
 * on the others. The remaining fields serve partition transfers. */
struct content {
    uint64_t all, lasting;
    uint64_t tombstones; /* The sum of the hashes of tombstones. */
    uint64_t residual;   /* The sum of the hashes of the keys that have residual dots. */
    uint64_t cost;       /* The sum of version_cost. */
};

/* The digests of a slot without a reliable checksum, and of a slot without versions. */
enum { DIGEST_UNKNOWN = 0, DIGEST_EMPTY = 2 };
/* Copying a version takes about as long as copying this many more bytes. */
enum { VERSION_COST = 1024 };

/* Live keys of one partition. */
struct key_counts {
    uint64_t keys[QUORUM_DATABASES], expires[QUORUM_DATABASES];
    uint64_t ends_ms[QUORUM_DATABASES]; /* The sum of the expiry times, for the mean TTL. */
};

/* Checksums and key counts of the stored records. */
struct summary {
    struct env *env;
    struct group_commit *commit;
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

/* Initialize with no slot counted. */
void summary_init(struct summary *summary, struct sweep_schedule *schedule);
/* Free all memory. */
void summary_release(struct summary *summary);
/* Restore the total checksum that the last commit stored. */
void summary_recover_total(struct summary *summary, uint64_t content);
/* Get the checksum of all records. Each commit stores it, so that the next start can detect lost
 * records. Return false if it is unknown. */
bool summary_total(const struct summary *summary, uint64_t *content);
/* Update the checksums, the counts and the sweep schedule for a changed record. */
void summary_on_change(struct summary *summary, struct bytes key, const struct object *before,
                       const struct object *after);
/* Get the key counts of a partition, without the keys that range tombstones have deleted. */
void summary_counts(const struct summary *summary, uint16_t partition, struct key_counts *out);
/* Return the number of slots, from slot 0, that the first pass has counted. */
uint32_t summary_counted_slots(const struct summary *summary);
/* Return true if the first pass has ended, or has run so long that DBSIZE should not wait for it.
 */
bool summary_is_usable(const struct summary *summary);
/* Hide the counted keys of `database` (or KEY_DATABASE_ALL) after a new range tombstone, and
 * schedule the partition for the sweep. */
void summary_on_range_tombstone(struct summary *summary, uint16_t partition, uint8_t database);
/* Stop counting a key as hidden, because its `stored` form is being replaced. `visible` is that
 * form with the range tombstones applied. */
void summary_unhide(struct summary *summary, struct bytes key, const struct object *stored,
                    const struct object *visible);
/* Return true if the partition certainly has no key of the database. */
bool summary_is_empty(const struct summary *summary, uint16_t partition, uint8_t database);
/* Record that all flushed records of a partition are rewritten, so that its range tombstones can
 * be collected. */
void summary_on_swept(struct summary *summary, uint16_t partition);
/* Return a record's contribution to the checksum of its slot. */
struct content summary_checksum(struct bytes key, const struct object *object);
/* Add `content` to `sum` if `sign` is 1, and subtract it if `sign` is -1. */
void content_add(struct content *sum, struct content content, int sign);
/* Return the work of copying a version, in bytes: its value, even a large one, and VERSION_COST. */
uint64_t version_cost(const struct version *version);
/* Return a hash of all stored versions of a counted slot, including tombstones, or DIGEST_EMPTY or
 * DIGEST_UNKNOWN. */
uint64_t summary_slot_digest(const struct summary *summary, uint32_t slot);
/* Return a hash of the stored versions of a slot, without tombstones. Return 0 if there are none,
 * if the hash is unknown, or if a change of the slot is not durable yet. Reads trust the
 * result (replica/digest_read.h), so it must never include a write that a crash has undone. */
uint64_t summary_durable_digest(const struct summary *summary, uint32_t slot);
/* Return true if a record of the slot may have residual dots. */
bool summary_slot_has_residual(const struct summary *summary, uint32_t slot);
/* Return the sum of version_cost over a slot. It is approximate after a corruption. */
uint64_t summary_slot_cost(const struct summary *summary, uint32_t slot);
/* Prefetch the checksum of the key's slot into the CPU cache. The key need not be valid. */
void summary_prefetch(const struct summary *summary, struct bytes key);
/* Return true if the key's slot has no values and is known not to have lost any. */
bool summary_slot_is_empty(const struct summary *summary, struct bytes key);
/* Return true if the first pass after the start has ended. */
bool summary_is_complete(const struct summary *summary);
/* Add one record to `counts`. */
void key_counts_add(struct key_counts *counts, struct bytes key, const struct object *object);
/* Replace the counts of a partition with ones that were computed from the disk. */
void summary_set_counts(struct summary *summary, uint16_t partition,
                        const struct key_counts *counts);
/* Record that an unreadable record was replaced, which makes its slot's checksum unreliable and the
 * total unknown. */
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
