/* quorum/recovery.h - restores the quorum from the disk before it serves, and declares data loss.
 */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/env/io.h"

struct quorum;

/* Recovery, before anything else: checkpoints of clocks (meta family), then segments of the log. */
MUST_CHECK enum err quorum_recover_checkpoint(struct quorum *quorum, uint16_t partition,
                                              struct bytes value);
MUST_CHECK enum err quorum_recover_log(struct quorum *quorum, struct bytes key, struct bytes value);
/* One entry of the hint family. What is damaged is dropped with words: repair takes over. */
void quorum_recover_hint(struct quorum *quorum, struct bytes key, struct bytes value);
/* What the meta family holds under "e" and a member, under "s" and a partition (be16 each). */
MUST_CHECK enum err quorum_recover_store_epoch(struct quorum *quorum, uint16_t member,
                                               struct bytes value);
MUST_CHECK enum err quorum_recover_transfer(struct quorum *quorum, uint16_t partition,
                                            struct bytes value);
/* The same under "l" and a partition. */
MUST_CHECK enum err quorum_recover_health(struct quorum *quorum, uint16_t partition,
                                          struct bytes value);
/* The same under "o" and a partition: before any segment of the log. */
MUST_CHECK enum err quorum_recover_handoff(struct quorum *quorum, uint16_t index,
                                           struct bytes value);
/* The same under "b" and the id of a large value. */
MUST_CHECK enum err quorum_recover_blob(struct quorum *quorum, struct bytes name,
                                        struct bytes value);
/* The number of the last commit that was recovered: sequences go on behind it. */
void quorum_recover_sequence(struct quorum *quorum, uint64_t last);
/* What quorum_checksum said at the last commit. */
void quorum_recover_checksum(struct quorum *quorum, uint64_t checksum);
/* The last commits may not have been synced when the machine failed: some may be missing while
 * later ones are there. */
void quorum_recover_unsynced(struct quorum *quorum);
/* A sum over the contents of all that is stored, which goes into the store with every commit: at
 * the next start it tells whether something has vanished. Return false where it is not known. */
bool quorum_checksum(const struct quorum *quorum, uint64_t *checksum);
/* Who issues dots from now on, and a hybrid timestamp at or above all that went before. The actor
 * must be durable before the first operation. */
void quorum_set_identity(struct quorum *quorum, uint64_t actor, uint64_t hlc);
/* This node cannot prove its memory: all its vnodes are SYNCING until each has joined the full
 * states of enough other owners, which note `epoch` (above every epoch this member ever had)
 * before. What is stored stays and is joined with; the clocks begin empty. After recovery, or while
 * serving: open requests end. The caller gives a new actor (quorum_set_identity) before the next
 * operation. */
void quorum_on_data_loss(struct quorum *quorum, struct now now, uint32_t epoch);
/* An operator takes what is stored for the truth: no vnode is amnesiac any more. */
void quorum_accept_loss(struct quorum *quorum, struct now now);
/* Some vnode still is. */
bool quorum_has_lost_data(const struct quorum *quorum);
/* What the meta family holds under "f", a partition (be16) and a database. */
MUST_CHECK enum err quorum_recover_range_tombstone(struct quorum *quorum, uint16_t partition,
                                                   uint8_t database, struct bytes record);
/* Restore the GC watermark of a partition, stored under "w". Return ERR_MALFORMED if it is invalid.
 */
MUST_CHECK enum err quorum_recover_watermark(struct quorum *quorum, uint16_t partition,
                                             struct bytes value);
