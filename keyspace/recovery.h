/* keyspace/recovery.h - restores the keyspace from the disk before it serves, and declares data
 * loss.
 *
 * The quorum_recover functions run between keyspace_new and keyspace_serve. Their arguments are
 * borrowed. Those that return an error return ERR_MALFORMED for an invalid record, or
 * ERR_UNSUPPORTED for an unknown format. Partitions and members in meta keys are be16. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/env/io.h"

struct keyspace;

/* Restore a partition's dot set from its checkpoint in the meta family. Checkpoints precede the
 * log. */
MUST_CHECK enum err keyspace_recover_checkpoint(struct keyspace *keyspace, uint16_t partition,
                                                struct bytes value);
/* Restore a partition's pinned dots, like vnode_recover_pins. */
MUST_CHECK enum err keyspace_recover_pins(struct keyspace *keyspace, struct bytes number,
                                          struct bytes value);
/* Restore the description of a partition's log archive from its record in the meta family. */
MUST_CHECK enum err keyspace_recover_log_archive(struct keyspace *keyspace, uint16_t partition,
                                                 struct bytes value);
/* Return the static key before which the segments of the log family end. A start reads no further.
 */
struct bytes keyspace_log_tail_end(void);
/* Return the static key before which the hints end in their family. A start reads no further. */
struct bytes keyspace_hints_end(void);
/* Restore a meta record about the flushes that can be undone. Return false for any other name. */
bool keyspace_recover_kept_flush(struct keyspace *keyspace, struct bytes name, struct bytes value);
/* Replay one segment of the dot log. */
MUST_CHECK enum err keyspace_recover_log(struct keyspace *keyspace, struct bytes key,
                                         struct bytes value);
/* Restore one entry of the hint family. A corrupt hint is logged and dropped; anti-entropy replaces
 * it. */
void keyspace_recover_hint(struct keyspace *keyspace, struct bytes key, struct bytes value);
/* Restore a member's store epoch (meta key "e" + member). */
MUST_CHECK enum err keyspace_recover_store_epoch(struct keyspace *keyspace, uint16_t member,
                                                 struct bytes value);
/* Restore a partition transfer in progress (meta key "s" + partition). */
MUST_CHECK enum err keyspace_recover_transfer(struct keyspace *keyspace, uint16_t partition,
                                              struct bytes value);
/* Restore a fill that a restart has interrupted. Return ERR_MALFORMED for an unknown partition. */
MUST_CHECK enum err keyspace_recover_fill(struct keyspace *keyspace, uint16_t partition);
/* Restore the mark that a partition may have lost records (meta key "l" + partition). */
MUST_CHECK enum err keyspace_recover_health(struct keyspace *keyspace, uint16_t partition,
                                            struct bytes value);
/* Restore a partition's replicas and handoff state (meta key "o" + partition), before any log
 * segment. */
MUST_CHECK enum err keyspace_recover_handoff(struct keyspace *keyspace, uint16_t index,
                                             struct bytes value);
/* Continue the batch sequence numbers after `last`, the last commit that was recovered. */
void keyspace_recover_sequence(struct keyspace *keyspace, uint64_t last);
/* Restore the cursor of a queue of the due index. */
void keyspace_recover_due(struct keyspace *keyspace, uint16_t queue, struct bytes value);
/* Restore a page of the slot checksums and key counts (meta key "i" + page). */
MUST_CHECK enum err keyspace_recover_summary(struct keyspace *keyspace, struct bytes value);
/* Replay a record of the journal (meta key "j" + index), after all pages and range tombstones. */
MUST_CHECK enum err keyspace_recover_journal(struct keyspace *keyspace, uint16_t index,
                                             struct bytes value);
/* Restore the position of the scrub (meta key "scrub"). An invalid one starts a new pass. */
void keyspace_recover_scrub(struct keyspace *keyspace, struct bytes value);
/* Restore the partial checksum that belongs to that position, which must be restored first. */
void keyspace_recover_scrub_sum(struct keyspace *keyspace, struct bytes value);
/* Restore the largest keys that the scrub has found (meta key "scrub-largest"). */
void keyspace_recover_largest(struct keyspace *keyspace, struct bytes value);
/* Restore a segment of the log of votes (meta key "t" + number u64). Segments come in order. */
MUST_CHECK enum err keyspace_recover_votes(struct keyspace *keyspace, uint64_t number,
                                           struct bytes value);
/* Restore the store epoch in which that log has begun (meta key QUORUM_VOTE_EPOCH_RECORD). */
MUST_CHECK enum err keyspace_recover_vote_epoch(struct keyspace *keyspace, struct bytes value);
/* Restore the meta record QUORUM_REBUILD_EPOCH_RECORD. A malformed one is ignored. */
void keyspace_recover_rebuild_epoch(struct keyspace *keyspace, struct bytes value);
/* After all meta records, lock the keys of the undecided transactions again. */
MUST_CHECK enum err keyspace_recover_locks(struct keyspace *keyspace);
/* Set the actor that issues dots, and an HLC timestamp at or above all earlier ones. The actor must
 * be durable before the first operation. */
void keyspace_set_identity(struct keyspace *keyspace, uint64_t actor, uint64_t hlc);
/* Declare that this node may have lost acknowledged writes, and rebuild all its vnodes. Requests in
 * flight end. data_loss_begin (transfer/data_loss.h) describes `epoch`. The caller must set a new
 * actor with keyspace_set_identity before the next operation. */
void keyspace_on_data_loss(struct keyspace *keyspace, struct now now, uint32_t epoch);
/* As keyspace_on_data_loss, if only unsynced commits can be missing. */
void keyspace_on_unsynced_loss(struct keyspace *keyspace, struct now now, uint32_t epoch);
/* Return true while vnodes are being rebuilt, if all of them lack only unsynced commits. */
bool keyspace_loss_is_unsynced(const struct keyspace *keyspace);
/* Return true if a vnode cannot be rebuilt, because too many of its other replicas are being
 * rebuilt too, after a data loss or because they are corrupt. */
bool keyspace_rebuild_is_deadlocked(const struct keyspace *keyspace);
/* Accept a loss of data on an operator's order. keyspace_has_lost_data is true until the remains of
 * the other replicas are merged; see data_loss_accept. */
void keyspace_accept_loss(struct keyspace *keyspace, struct now now);
/* Return true while any vnode is being rebuilt after a data loss. */
bool keyspace_has_lost_data(const struct keyspace *keyspace);
/* Return true if one of those partitions is not blocked by records that its sources cannot read. */
bool keyspace_rebuild_is_running(const struct keyspace *keyspace);
/* Restore a range tombstone (meta key "f" + partition + database). */
MUST_CHECK enum err keyspace_recover_range_tombstone(struct keyspace *keyspace, uint16_t partition,
                                                     uint8_t database, struct bytes record);
/* Restore a cursor from a meta record whose name is HOLD_RECORD_PREFIX and `key`. A
 * malformed one is ignored. */
void keyspace_recover_hold(struct keyspace *keyspace, struct bytes key, struct bytes value);
/* Restore the meta record "w" + partition: vnode/hint_wait.h. */
void keyspace_recover_hint_wait(struct keyspace *keyspace, uint16_t partition, struct bytes value);
/* Restore the meta record QUORUM_VOID_HINTS_RECORD: hints/hint_store.h. */
void keyspace_recover_void_hints(struct keyspace *keyspace, struct bytes value);
