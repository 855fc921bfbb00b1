/* quorum/env/range_scan.h - reads ranges of keys from the disk, and passes each result to its
 * waiter.
 *
 * A scan sees all earlier writes, including those in the open batch, and may see later ones. What
 * it returns need not be durable yet. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct env;
struct quorum_scanned;

struct scan_range {
    struct bytes from, to; /* `from` is inclusive, `to` exclusive; an empty `to` means the end. */
    uint32_t entries_max, bytes_max;
};

/* `on_scan` is called once, in a later step, with `context` and `id`. The entries are borrowed.
 * `more` means that a limit ended the scan before the end of the range. */
struct scan_waiter {
    void (*on_scan)(void *context, uint64_t id, enum err err, const struct quorum_scanned *entries,
                    size_t count, bool more);
    void *context;
    uint64_t id;
};

/* Initialize the table of scans in flight. */
void range_scans_init(struct env *env);
/* Free the table. Waiters are dropped without a callback. */
void range_scans_release(struct env *env);
/* Read a range of the data family. The bounds are borrowed for the call. */
void range_scan(struct env *env, struct scan_waiter waiter, struct scan_range range);
/* Like range_scan, but a result with ERR_CORRUPT has the entries before the unreadable range, for
 * range_scan_take_unreadable. The other functions deliver no entries with an error. */
void range_scan_to_unreadable(struct env *env, struct scan_waiter waiter, struct scan_range range);
/* Reduce such a result to its records. Return the end of the unreadable range, after which a scan
 * can continue, or no bytes if the rest of the range is unreadable. The key has a slot, and is
 * borrowed. */
struct bytes range_scan_take_unreadable(struct env *env, const struct quorum_scanned **entries,
                                        size_t *count, bool more);
/* Like range_scan, but skip the pages of collections and large strings, except for the first page
 * in each slot. Separate payloads are omitted, so the records need object_decode_metadata. */
void range_scan_keys(struct env *env, struct scan_waiter waiter, struct scan_range range);
/* Like range_scan, but read a snapshot, and pack the records into one entry (io.scan_packed). */
void range_scan_packed(struct env *env, uint32_t snapshot, struct scan_waiter waiter,
                       struct scan_range range);
/* Read a range of another family. The bounds are borrowed for the call. */
void range_scan_family(struct env *env, int family, struct scan_waiter waiter,
                       struct scan_range range);
/* Pass the result of disk scan `id` to its waiter. An unknown id is ignored. */
void range_scan_on_result(struct env *env, uint64_t id, enum err err,
                          const struct quorum_scanned *entries, size_t count, bool more);
/* Remove the entries whose keys have no slot from the result of a scan of the data family. Only
 * damage produces such keys. The new list is in the step's arena. Return `err`, or ERR_CORRUPT if
 * no key remains after which the scan could continue. */
MUST_CHECK enum err range_scan_omit_malformed(struct env *env, enum err err,
                                              const struct quorum_scanned **entries, size_t *count,
                                              bool more);
