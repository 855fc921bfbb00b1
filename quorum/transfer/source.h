/* quorum/transfer/source.h - chooses the replicas from which a transfer copies. */
#pragma once

#include "base/base.h"

struct transfer;
struct transfers;

/* Return how many sources a transfer must merge. After data loss, that is enough to intersect every
 * past read and write quorum. 0 means that there is no other replica. */
unsigned transfer_sources_needed(const struct transfers *transfers,
                                 const struct transfer *transfer);
/* Return the candidate sources, borrowed, and set `count`. The list may include this node. */
const uint16_t *transfer_sources(const struct transfers *transfers, const struct transfer *transfer,
                                 unsigned *count);
/* Return true if the whole copy of `member` has been merged. */
bool transfer_has_merged(const struct transfer *transfer, uint16_t member);
/* Set transfer->sender. The current sender is kept if possible, and is awaited for a few seconds if
 * it is unavailable. Return false if no source can be asked now. */
bool transfer_choose_sender(struct transfers *transfers, struct transfer *transfer);
/* Forget the current sender. A transfer that needs whole copies restarts at the first key, because
 * parts of two copies do not make a whole one. */
void transfer_drop_sender(struct transfer *transfer);
/* Return true if all other replicas are live and have reported no dot that this vnode lacks. A
 * catch-up then ends even without its goal, whose dots may have been discarded by a rebuild. */
bool transfer_is_caught_up(const struct transfers *transfers, uint16_t index);
/* Record that the transfer needs nothing more from `member`. */
void transfer_add_merged(struct transfer *transfer, uint16_t member);
/* Return true if the vnode takes its earlier dot set back when the transfer ends. */
bool transfer_restores_dots(const struct transfer *transfer);
/* Return true if all sources that are still members are live. */
bool transfer_sources_are_live(const struct transfers *transfers, const struct transfer *transfer);
/* Return true if a transfer with `merges_all` has merged every source that it waits for. After an
 * accepted loss, the first call starts a limited wait for the sources that are down. */
bool transfer_has_merged_survivors(const struct transfers *transfers, struct transfer *transfer);
