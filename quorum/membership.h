/* quorum/membership.h - tells the quorum about members, their reachability, and the replicas of
 * partitions.
 *
 * Replicas may change once quorum_serve has been called. A change is durable with the open batch,
 * and takes three steps (record/replicas.h, model/move_model.py):
 *
 *   joint epoch {old, new}      every new replica merges the old ones: quorum_joined
 *   next epoch {new, leaving}   the former replicas drain:             quorum_drained
 *   the same epoch              a drained member is removed from `leaving` */
#pragma once

#include "quorum/env/conditions.h"
#include "quorum/env/io.h"
#include "quorum/record/sync_reason.h"

struct replica_sets;
struct quorum;

/* A member's store epoch, as its hello says it; our own after a start. It is noted durably. */
void quorum_on_store_epoch(struct quorum *quorum, struct now now, uint16_t member, uint32_t epoch);
/* The highest one noted, 0 at first. */
uint32_t quorum_store_epoch(const struct quorum *quorum, uint16_t member);
enum sync_reason quorum_sync_reason(const struct quorum *quorum, uint16_t partition);
/* Before anything is loaded: the owners of a partition that has had the same ones ever since the
 * cluster was formed, though other partitions have others. `place` cannot tell that. */
void quorum_set_initial_replicas(struct quorum *quorum, uint16_t partition,
                                 const struct replica_sets *replicas);
/* Obey a chosen configuration. An older epoch than the one obeyed changes nothing; the same epoch
 * changes only `leaving`, which shrinks, and the fallbacks. After a start the quorum remembers the
 * last epoch it obeyed: call it again with what is known, in any order. The members exist. */
void quorum_set_replicas(struct quorum *quorum, struct now now, uint16_t partition,
                         const struct replica_sets *replicas);
/* The newest of any partition: who knows an older one may take former owners for today's. */
uint64_t quorum_newest_epoch(const struct quorum *quorum);
/* What is obeyed; borrowed until the next call. */
const struct replica_sets *quorum_replica_sets(const struct quorum *quorum, uint16_t partition);
/* There are more members: the indexes of those so far stay theirs for ever. */
void quorum_set_members(struct quorum *quorum, struct now now, uint16_t members_count);
/* The configured n, r and w, and how many owners the partition with most has: fewer than n while
 * there are fewer members, who has left not counted. What each set needs comes with
 * quorum_set_replicas. */
void quorum_set_replication(struct quorum *quorum, uint8_t n, uint8_t r, uint8_t w,
                            uint8_t replicas_max);
/* While paused no vnode is copied from the old owners to the new ones; all else goes on. */
void quorum_set_handoff_paused(struct quorum *quorum, bool paused);
/* In a joint epoch, at one of its new owners: what it had to join is durable here. */
bool quorum_joined(const struct quorum *quorum, uint16_t partition);
/* At a member in `leaving`: all owners hold durably what it has applied. It drops its data then. */
bool quorum_drained(const struct quorum *quorum, uint16_t partition);
/* Whether a member can be reached. `fresh`: over another connection than when it was last live, and
 * what was sent over that one may be lost. */
void quorum_on_member(struct quorum *quorum, struct now now, uint16_t member, enum reach reach,
                      bool fresh);
/* What is known of the disk of a member, this node included. Until the first call: DISK_SPACE_OK.
 */
void quorum_set_disk_space(struct quorum *quorum, uint16_t member, enum disk_space disk_space);
/* Partitions are sent or joined here, and the loop comes late to its timers: clients wait. */
bool quorum_transfers_delay_clients(const struct quorum *quorum);
/* A member stops in good order: nothing more is passed on to it. */
void quorum_set_stopping(struct quorum *quorum, uint16_t member, bool stopping);
/* A member has answered what it was asked at `asked_ns`, and said what its own monotonic clock
 * shows: so it is known how long ago it passed a write on. */
void quorum_observe_member_clock(struct quorum *quorum, struct now now, uint16_t member,
                                 uint64_t sent_ns, uint64_t clock_ns);
/* It is of an older version, and does not know a message that it was sent. */
void quorum_on_unsupported(struct quorum *quorum, uint16_t member);
bool quorum_member_live(const struct quorum *quorum, uint16_t member);
/* Effective n, r, w with the members there are. */
void quorum_effective(const struct quorum *quorum, uint8_t *n, uint8_t *r, uint8_t *w);
/* True when enough owners of the partition are live for default reads and writes. */
bool quorum_partition_reachable(const struct quorum *quorum, uint16_t partition);
/* True if this node is a replica of the partition and has not caught up: see
 * quorum/vnode/readiness.h. */
bool quorum_partition_behind(struct quorum *quorum, uint16_t partition);
