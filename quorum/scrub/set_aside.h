/* quorum/scrub/set_aside.h - decides when a store with a corrupt file may be replaced by an empty
 * one.
 *
 * RocksDB can neither repair nor compact such a file, so the whole store must be rebuilt. Until
 * then it keeps serving, because it may hold the last readable copy of other records. It is set
 * aside only if two conditions hold (model/set_aside_model.py):
 *
 *   1. Every other replica of every partition is live, and none is being rebuilt or about to be.
 *      Those of this node's partitions can store writes and reach each other.
 *   2. For each slot in which this node has records, some other replica has applied all of this
 *      node's writes to the partition, and has read the slot from its disk since it was
 *      first asked.
 *
 * The node asks the other replicas of all partitions, in rounds:
 *
 *     IDLE --> SURVEY --> FINAL --> DECIDED
 *       ^________|__________|   a condition does not hold
 *
 * The final round repeats the survey, and also excludes other nodes as the rebuild of one vnode
 * does (model/rebuild_lock_model.py). A node that must keep its store never reaches that round, and
 * so does not hold back one that may go. The decision is not stored, so a restart decides again.
 *
 * The store may later be deleted for its space, but only while the other replicas still have what
 * they had in the final round. The *proof* is therefore a digest of the replicas of this node's
 * partitions and of their store epochs, which is kept with the store (node/io/datadir.h). For
 * example, n3 sets its store aside, and n1 then loses its disk. The store epoch of n1 rises, so
 * the digest never equals the proof again, and the store stays.
 *
 * If a drop can delete the file, condition 2 is asked only of the partitions that the file spans,
 * and only those are dropped and rebuilt (transfer/rebuild.h). The node then restarts with the same
 * store, which forgets the damage and resumes the compactions. A drop leaves no old copy, so it is
 * used only where the store would get a proof. */
#pragma once

#include "quorum/env/pending.h"

struct disk_scan;
struct message;
struct message_scrub_response;
struct set_aside_partition;
struct transfers;
struct vnode_layer;

enum set_aside_state { SET_ASIDE_IDLE, SET_ASIDE_SURVEY, SET_ASIDE_FINAL, SET_ASIDE_DECIDED };

/* A range of partitions. The end is exclusive. */
struct set_aside_scope {
    uint32_t first, end;
};

struct set_aside {
    struct env *env;
    struct vnode_layer *layer;
    struct transfers *transfers;
    struct disk_scan *disk_scan;

    enum set_aside_state state;
    struct timer timer;      /* Begins the next round, or ends one that gets no responses. */
    uint64_t asked_ns;       /* When the first round began; 0: there was none. */
    uint64_t short_since_ns; /* Since when only condition 2 has failed; 0: that is not so. */
    struct set_aside_partition *partitions; /* By partition; NULL until a file is corrupt. */
    struct set_aside_scope file;            /* See set_aside_locate. */
    struct set_aside_scope dropped;         /* What the rounds are for. Empty: the whole store. */

    /* The current round. */
    struct pending_request request;
    uint32_t next;          /* The partition that is asked about next. */
    uint32_t awaited_count; /* The responses in flight. */
    uint64_t digest;        /* Of the replicas, when the round began. */
    bool *has_copy;         /* By slot: a replica meets condition 2. */
};

/* Initialize the module. All arguments must outlive it. */
void set_aside_init(struct set_aside *aside, struct transfers *transfers,
                    struct disk_scan *disk_scan);
/* Free the module's memory. */
void set_aside_release(struct set_aside *aside);
/* Record the slots whose drop would delete the corrupt file. An `end_slot` of 0 means none. */
void set_aside_locate(struct set_aside *aside, uint32_t first_slot, uint32_t end_slot);
/* Begin to work towards io.discard_store, if a file is corrupt and that has not begun yet. */
void set_aside_check(struct set_aside *aside);
/* Handle the MESSAGE_SCRUB with which `from` asks to rebuild a vnode or its store. Return false if
 * the request must be refused, because this node goes first or needs `from` for its quorums.
 * Otherwise add to `response` what this node can read, in the step's arena. */
bool set_aside_on_request(struct set_aside *aside, uint16_t from, const struct message *request,
                          struct message_scrub_response *response);
/* Return true if the store stays because acknowledged writes of this partition could be lost. */
bool set_aside_is_blocked_by(const struct set_aside *aside, uint16_t partition);
/* On an operator's order, waive condition 2 for a partition that blocks the store. Return false,
 * and do nothing, for any other partition. */
bool set_aside_accept_loss(struct set_aside *aside, uint16_t partition);
/* Return the proof for the store, once io.discard_store is called. Return 0 if there is none,
 * because an operator has waived condition 2, or the node has data of a partition that has moved.
 */
uint64_t set_aside_proof(const struct set_aside *aside);
/* Return the present digest of the replicas, to compare with a proof. Return 0 if a replica could
 * have lost data without this node's knowledge: it is down or removed, or has sent no report. */
uint64_t set_aside_current_digest(const struct set_aside *aside);
/* Return true if another replica of this node's partitions reports that its copy is being rebuilt
 * or has an unreadable range. Neither need raise its store epoch. */
bool set_aside_sees_damage(const struct set_aside *aside);
