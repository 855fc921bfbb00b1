/* keyspace/membership.h - passes changes of members, their reachability, and the replicas of
 * partitions to the keyspace.
 *
 * Replicas may change once keyspace_serve has been called. A change is durable with the open batch,
 * and takes three steps (record/replicas.h, model/move_model.py):
 *
 *   joint epoch {old, new}      every new replica merges the old ones: keyspace_joined
 *   next epoch {new, leaving}   the former replicas drain:             keyspace_drained
 *   the same epoch              a drained member is removed from `leaving` */
#pragma once

#include "quorum/env/conditions.h"
#include "quorum/env/io.h"
#include "quorum/hints/hint_report.h"
#include "quorum/record/transfer_reason.h"

struct replica_sets;
struct keyspace;

/* Record the store epoch from a member's handshake, or this node's own after a start. The epoch is
 * durable with the open batch. See transfer/store_epoch.h. */
void keyspace_on_store_epoch(struct keyspace *keyspace, struct now now, uint16_t member,
                             uint32_t epoch);
/* Return the highest store epoch recorded for a member, initially 0. */
uint32_t keyspace_store_epoch(const struct keyspace *keyspace, uint16_t member);
/* Return why the vnode of a partition has a transfer in progress, or TRANSFER_NONE. */
enum transfer_reason keyspace_transfer_reason(const struct keyspace *keyspace, uint16_t partition);
/* After recovery and before serving, replace the replicas of the first epoch on a node without
 * data. If the node has lost its data, it rebuilds the partition if it is among `replicas`. Nothing
 * happens if the partition has a later epoch. */
void keyspace_correct_initial_replicas(struct keyspace *keyspace, struct now now,
                                       uint16_t partition, const struct replica_sets *replicas);
/* Before recovery, set the replicas of a partition that has not moved since bootstrap. Once other
 * partitions have moved, options.place cannot supply them. */
void keyspace_set_initial_replicas(struct keyspace *keyspace, uint16_t partition,
                                   const struct replica_sets *replicas);
/* Write the replicas of a partition into the open batch, if they are still those of the first
 * epoch. The replicas of later epochs are stored when they are applied. */
void keyspace_save_initial_replicas(struct keyspace *keyspace, uint16_t partition);
/* Apply a committed configuration to a partition. An older epoch is ignored; the current epoch can
 * only shrink `leaving` and change the fallbacks. The applied epoch survives a restart, so calls
 * may repeat in any order. All members in `replicas` must exist. */
void keyspace_set_replicas(struct keyspace *keyspace, struct now now, uint16_t partition,
                           const struct replica_sets *replicas);
/* Return the highest epoch of any partition. A node that knows only an older epoch may mistake
 * former replicas for current ones. */
uint64_t keyspace_newest_epoch(const struct keyspace *keyspace);
/* Return the replicas in effect for a partition, borrowed until the next call into the keyspace. */
const struct replica_sets *keyspace_replica_sets(const struct keyspace *keyspace,
                                                 uint16_t partition);
/* Raise the number of members. Existing members keep their indexes. */
void keyspace_set_members(struct keyspace *keyspace, struct now now, uint16_t members_count);
/* Record that an index belongs to the member that configuration `admitted` added. If the index had
 * another member, which must be down, that member's store epoch and acknowledgements are discarded.
 * Hints for it remain valid, because a hint may go to any replica of its key. */
void keyspace_set_admitted(struct keyspace *keyspace, struct now now, uint16_t member,
                           uint64_t admitted);
/* Record whether the operator has given up the data of a member, and whether the member has left.
 * Transactions then no longer wait for it. */
void keyspace_set_removed(struct keyspace *keyspace, uint16_t member, bool is_removed,
                          bool is_gone);
/* Record whether a member is a router, which is never asked for its hints, and whether it is
 * leaving or removed. A node that leaves accepts no further hints. */
void keyspace_set_role(struct keyspace *keyspace, uint16_t member, bool is_router, bool is_leaving);
/* Return the state of this node's hints, and of its waits for those of other members. */
struct hint_report keyspace_hint_report(const struct keyspace *keyspace);
/* Record the rack, and so the region, of each member. `racks` has an entry for every member and is
 * not retained. Until the first call, all members are in one region. */
void keyspace_set_racks(struct keyspace *keyspace, const char *const *racks);
/* Apply the options n, r and w, and the largest number of replicas of any partition. That number
 * is below N while the cluster has fewer members. The quorum sizes of each replica set come with
 * keyspace_set_replicas. */
void keyspace_set_replication(struct keyspace *keyspace, uint8_t replicas_max);
/* Pause or resume the transfers from old to new replicas. Other transfers continue. */
void keyspace_set_handoff_paused(struct keyspace *keyspace, bool paused);
/* In a joint epoch, return true if this new replica has durably merged enough old replicas. */
bool keyspace_joined(const struct keyspace *keyspace, uint16_t partition);
/* On a member in `leaving`, return true once all replicas durably hold what the member has applied.
 * The member then deletes its copy. */
bool keyspace_drained(const struct keyspace *keyspace, uint16_t partition);
/* Record whether a member is reachable. `fresh` means that the connection is new, so messages sent
 * over the previous one may be lost. */
void keyspace_on_member(struct keyspace *keyspace, struct now now, uint16_t member,
                        enum reach reach, bool fresh);
/* Return true if a member and this node are replicas of a common partition. */
bool keyspace_is_partner(struct keyspace *keyspace, uint16_t member);
/* Record the free disk space of a member, which may be this node. The default is DISK_SPACE_OK. */
void keyspace_set_disk_space(struct keyspace *keyspace, uint16_t member,
                             enum disk_space disk_space);
/* Record that `count` partitions will move to this node, besides those whose joint epoch it has
 * applied. The number decreases by itself as they begin. */
void keyspace_expect_partitions(struct keyspace *keyspace, uint32_t count);
/* Return the seconds until this node's current and expected incoming transfers have ended: 0 if
 * there is none, or ETA_UNKNOWN. */
uint32_t keyspace_transfers_eta_s(const struct keyspace *keyspace);
/* Record whether a member is shutting down gracefully. No request is forwarded to such a member. */
void keyspace_set_stopping(struct keyspace *keyspace, uint16_t member, bool stopping);
/* Record whether a member, which may be this node, has given up its clients because of its disk.
 * Other replicas then coordinate in its place. It still counts in quorums. */
void keyspace_set_withdrawn(struct keyspace *keyspace, uint16_t member, bool is_withdrawn);
/* Record that a member answered a probe sent at `sent_ns` with the monotonic time `clock_ns`. The
 * offset bounds the age of the writes that the member forwards. */
void keyspace_observe_member_clock(struct keyspace *keyspace, struct now now, uint16_t member,
                                   uint64_t sent_ns, uint64_t clock_ns);
/* Set `n`, `r` and `w` to the values in effect with the current number of members. */
void keyspace_effective(const struct keyspace *keyspace, uint8_t *n, uint8_t *r, uint8_t *w);
/* Return true if enough replicas of a partition are live for default reads and writes. */
bool keyspace_partition_reachable(const struct keyspace *keyspace, uint16_t partition);
/* Return true if the partition is reachable, or has a regional quorum that some database uses. */
bool keyspace_partition_served(const struct keyspace *keyspace, uint16_t partition);
/* Return how many members could acknowledge a write to a partition now: its live replicas and, for
 * a `sloppy` write that one of those can coordinate, the live fallbacks in place of the others. */
unsigned keyspace_partition_writers(const struct keyspace *keyspace, uint16_t partition,
                                    bool sloppy);
/* Return the number of a partition's complete replicas in this node's region. */
unsigned keyspace_partition_local_count(const struct keyspace *keyspace, uint16_t partition);
/* Return true if this node is a replica of a partition and has not caught up
 * (vnode/readiness.h). */
bool keyspace_partition_behind(struct keyspace *keyspace, uint16_t partition);
/* Return true if damage on some replica may keep the partition from ever catching up. */
bool keyspace_partition_damaged(const struct keyspace *keyspace, uint16_t partition);
/* Return a number that increases whenever a partition may have got other replicas, lost its quorum
 * or fallen behind. It need not increase when a partition recovers. */
uint64_t keyspace_status_changes(const struct keyspace *keyspace);
/* Return the number of vnodes that are being rebuilt after a data loss. */
uint32_t keyspace_lost_data_count(const struct keyspace *keyspace);
