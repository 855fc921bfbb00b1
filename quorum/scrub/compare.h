/* quorum/scrub/compare.h - compares the slot checksums of replicas, and rebuilds a corrupt one. */
#pragma once

#include "base/base.h"
#include "quorum/env/pending.h"
#include "quorum/record/message.h"
#include "quorum/record/replicas.h"
#include "quorum/scrub/set_aside.h"

struct anti_entropy;
struct disk_scan;
struct env;
struct group_commit;
struct health;
struct message;
struct quarantine;
struct slot_difference;
struct slot_result;
struct store;
struct summary;
struct sweep;
struct sweep_schedule;
struct transfers;
struct verify_result;
struct vnode_layer;
struct vnodes;

/* This node's request for permission to rebuild a partition. */
struct rebuild_turn {
    struct pending_request request;
    uint64_t requested_ns;
    uint16_t partition;
    uint32_t granted_mask; /* Bit i: replica i has agreed. */
};

/* The result of the last comparison of one partition. */
struct comparison {
    uint64_t compared_ns;      /* When all replicas were compared with equal dot sets; 0: never. */
    uint64_t confirmed_ns;     /* When a difference was last confirmed. */
    bool identical;            /* All slots were identical. */
    bool persistent_identical; /* All slots were identical, apart from values with a TTL. */
    bool no_majority;          /* The replicas differed, and no majority agreed: verdict.h. */
    bool undecided;            /* The only two replicas differ. */
};

/* The comparison of replicas, and the decision to rebuild one. */
struct scrub {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct sweep_schedule *schedule;
    struct summary *summary;
    struct quarantine *quarantine;
    struct health *health;
    struct store *store;
    struct transfers *transfers;
    struct sweep *sweep;
    struct disk_scan *disk_scan;

    struct comparison *comparisons;      /* By partition. */
    struct slot_result *results;         /* By slot. */
    struct slot_difference *differences; /* By slot. */
    uint32_t next;                       /* The partition that is compared next. */
    uint32_t expedited_count; /* How many partitions are compared without the usual pause. */
    struct timer timer;       /* Set for time 0 until the delay after a start begins. */

    /* The comparison in progress. Masks have bit i set for replica i, this node included. */
    struct pending_request request;
    uint64_t requested_ns;
    uint64_t pause_ns; /* The next comparison begins no sooner after the request. */
    uint16_t partition;
    uint64_t digest;     /* Of our dot set when it began. */
    bool has_equal_dots; /* All responses so far have that digest. */
    int64_t latest_ms;   /* The latest wall clock of the replicas. */
    uint32_t responded_mask;
    struct message_checksums checksums[QUORUM_REPLICAS_MAX]; /* By replica. The slots are owned. */

    struct rebuild_turn turn;
    struct set_aside set_aside;
};

/* Initialize the module. All arguments must outlive it. */
void scrub_init(struct scrub *scrub, struct vnode_layer *layer, struct anti_entropy *anti_entropy,
                struct disk_scan *disk_scan);
/* Free the module's memory. */
void scrub_release(struct scrub *scrub);
/* Report the latest comparison results for slots `first` to `last` inclusive, and schedule a new
 * comparison. A later call returns the newer results. */
void scrub_verify(struct scrub *scrub, uint32_t first, uint32_t last, struct verify_result *out);
/* Compare `count` partitions from `partition` on without the usual pause, unless an earlier such
 * request is still in progress. */
void scrub_expedite(struct scrub *scrub, uint32_t partition, uint32_t count);
/* Retry the rebuilds that waited for a member. */
void scrub_on_member_live(struct scrub *scrub, uint16_t member);
/* Handle a MESSAGE_SCRUB: respond with the partition's checksums, or with REFUSE_NOT_REPLICA or
 * REFUSE_CATCHING_UP. Grant or refuse a request for permission to rebuild. */
void scrub_on_request(struct scrub *scrub, uint16_t from, const struct message *request);
/* Mark a vnode for rebuild on an operator's order, and return true. Return false if this node is
 * not a replica. On the only replica, discard the unreadable records instead, unless a leaving
 * member may still have them, and return whether any were discarded.
 *
 * While a file is corrupt or a transfer is blocked, the order only accepts the loss in the
 * partitions that the alerts name, and returns false for all others. One range of slots can thus
 * cover them. */
bool rebuild_request(struct scrub *scrub, uint16_t partition);
