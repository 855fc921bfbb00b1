/* quorum/anti_entropy/exchange.h - anti-entropy: replicas exchange their durable dot sets in
 * rounds, in place of Dynamo's Merkle trees.
 *
 * Anti-entropy is the background repair of replicas that have missed writes (Dynamo, section 4.7).
 * Dynamo finds the differences with Merkle trees. Ringfort compares dot sets, as in DottedDB
 * (Goncalves et al., SRDS 2017, section 4.2): each write has a dot, so two dot sets show exactly
 * which writes a replica lacks, and the dot log maps those dots to keys.
 *
 *   exchange.h      reports the dot sets, and drives the rounds
 *   pull.h          fetches the missed writes; falls back to a partition transfer (transfer/)
 *   log_gc.h        truncates the dot log once all replicas have a write, or archives it
 *   tombstone_gc.h  removes tombstones once all replicas have them
 *   region_lag.h    measures how far the other regions are behind
 *   backlog.h       tells a bulk load how far the members are behind
 *   orphan.h        finds stored versions whose dots are in no dot set
 *
 * Equal dot sets do not prove equal data on a faulty disk: scrub/compare.h compares checksums. Read
 * repair is in coordinator/read_repair.h, and hinted handoff in round/sloppy.h and hints/. */
#pragma once

#include "base/timers.h"
#include "quorum/anti_entropy/orphan.h"
#include "quorum/anti_entropy/region_lag.h"
#include "quorum/env/throttle.h"
#include "quorum/gc/log_gc.h"
#include "quorum/gc/tombstone_gc.h"
#include "quorum/vnode/vnode.h"

struct group_commit;
struct coordinator;
struct env;
struct health;
struct message;
struct orphan_set;
struct readiness;
struct store;
struct sweep;
struct transfers;
struct vnode_layer;
struct vnodes;

/* The progress of one anti-entropy round. A busy node splits a round into steps. */
struct anti_entropy_round {
    unsigned step;        /* The next step; 0: no round is in progress. */
    uint32_t start;       /* The partition at which this round starts. */
    uint32_t next;        /* The partition at which the next round starts. */
    size_t log_left;      /* The remaining budget of log bytes. */
    uint32_t blocks_left; /* The remaining budget of archive blocks to delete. */
    uint64_t missing;     /* The writes that the visited partitions lack. */
    uint64_t overdue;     /* Those of them that count for pull_is_overdue. */
    bool is_split;        /* The round yields between its steps. */
    uint64_t sequence;    /* The open batch when the round began. */
    bool checkpointed;    /* The last checkpoint was durable when the round began. */
};

/* The garbage collection budgets of one round. */
enum {
    ROUND_SEGMENTS_MAX = 128 * 1024,       /* Dot log segments. */
    ROUND_BLOCKS_MAX = 8192,               /* Blocks of the log archive. */
    ROUND_TOMBSTONES_MAX = 8192,           /* Keys whose tombstones must stay. */
    ROUND_LOG_BYTES_MAX = 4 * 1024 * 1024, /* Bytes of dot log entries, unless memory is short. */
};

/* What one vnode lacks of the other replicas' writes. Masks have bit i set for replica i. */
struct pull_state {
    uint64_t missing_since_ns[VNODE_REPLICAS_MAX]; /* By replica; 0: nothing is missing. */
    uint64_t requested_ns;  /* When the open request was sent; 0: there is none. */
    uint32_t truncated_by;  /* The replica's log no longer has the missed writes. */
    uint32_t unverified;    /* The replica has a write's dot, but no trace of its version. */
    uint32_t doubted;       /* The replica has sent a record that may be outdated. */
    bool is_second_opinion; /* The last request was sent after that, and its response is final. */
    uint64_t merged_bytes;  /* Of the current response, with 1 KB per unit of its lookups. */
    uint64_t arrived_ns;    /* When the current response arrived; 0: it has not. */
    bool is_paused;         /* The pull is open, and its next request to `source` has to wait. */
    uint16_t source;
    struct dotset
        awaited;         /* The dots of all reports at `awaited_ns`, when the vnode lacked some. */
    uint64_t awaited_ns; /* 0: nothing is awaited. */
};

/* The anti-entropy rounds of this node. */
struct anti_entropy {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct orphan_set *orphans;
    struct health *health;
    struct store *store;
    struct readiness *readiness;
    struct coordinator *coordinator;
    struct transfers *transfers;
    struct sweep *sweep;

    struct anti_entropy_round round; /* The round in progress. */
    uint16_t *own; /* The partitions of which this node is a replica, ordered by epoch. */
    uint32_t own_count;
    uint64_t own_changes; /* env->replica_changes when they were listed. */
    struct log_gc log_gc;
    struct tombstone_pass tombstones;
    struct orphan_resolution resolution;
    struct region_lag lag;
    uint64_t next_round_ns;
    struct timer timer;
    uint8_t *eager_rounds;    /* By partition: the rounds that must still send its digests. */
    struct pull_state *pulls; /* By partition. */
    uint32_t pull_cursor;     /* The partition that is considered next. */
    uint32_t pulls_open;      /* The requests whose last response has not arrived. */
    uint32_t pulls_paused;
    uint64_t missing;              /* The writes that this node lacked in the last round. */
    uint64_t overdue;              /* Those of them that count for pull_is_overdue. */
    struct throttle_stream stream; /* Paces the pulls of a long catch-up. */
    struct timer pull_timer;       /* Fires when the throttle permits another pull. */
};

/* Initialize the module. All arguments must outlive it. */
void anti_entropy_init(struct anti_entropy *anti_entropy, struct vnode_layer *layer,
                       struct transfers *transfers, struct sweep *sweep,
                       struct coordinator *coordinator);
/* Free the module's memory. */
void anti_entropy_release(struct anti_entropy *anti_entropy);
/* Handle a MESSAGE_REPORT: record the sender's dot sets and vnode states, and check its digests.
 * Dot sets of another epoch are ignored. */
void anti_entropy_on_report(struct anti_entropy *anti_entropy, uint16_t from,
                            const struct message *message);
/* Handle a change in a member's liveness. If it has become live on a new connection, it is sent all
 * dot sets again. */
void anti_entropy_on_member(struct anti_entropy *anti_entropy, uint16_t member, bool reconnected);
/* Begin the next round at once. */
void anti_entropy_run_now(struct anti_entropy *anti_entropy);
