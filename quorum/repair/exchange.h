/* quorum/repair/exchange.h - anti-entropy: replicas exchange their durable dot sets in rounds. */
#pragma once

#include "quorum/vnode/vnode.h"

struct commit;
struct coordinator;
struct env;
struct health;
struct message;
struct orphan_scan;
struct orphan_set;
struct readiness;
struct store;
struct sweep;
struct transfers;
struct vnode_layer;
struct vnodes;

/* One that is under way: see repair/exchange.c. */
struct anti_entropy_round {
    unsigned step;   /* 0: none is. */
    uint64_t at_ns;  /* When this step comes. */
    uint32_t start;  /* The partition that it begins with, */
    uint32_t next;   /* and the next one. */
    size_t log_left; /* What it may still look at: bytes, */
    uint32_t tombstones_left;
    bool is_split;     /* It is not done all at once. */
    uint64_t sequence; /* When it began. */
    bool checkpointed; /* The last checkpoint is durable. */
};

enum {
    ROUND_SEGMENTS_MAX = 128 * 1024,       /* Looked at in one exchange. */
    ROUND_TOMBSTONES_MAX = 8192,           /* Keys looked at in one exchange, */
    ROUND_LOG_BYTES_MAX = 4 * 1024 * 1024, /* and bytes of log entries. */
};

/* What one vnode lacks of the other replicas' writes. Masks have bit i set for replica i. */
struct pull_state {
    uint64_t missing_since_ns[VNODE_REPLICAS_MAX]; /* By replica; 0: nothing is lacking. */
    uint64_t requested_ns; /* When the open request was sent; 0: there is none. */
    uint32_t truncated_by; /* The replica's log no longer has what we lack. */
    uint32_t unverified;   /* The replica shows nothing of a write, and nothing explains that. */
};

/* The anti-entropy rounds of this node. */
struct anti_entropy {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;
    struct orphan_set *orphans;
    struct health *health;
    struct store *store;
    struct readiness *readiness;
    struct coordinator *coordinator;
    struct transfers *transfers;
    struct sweep *sweep;
    struct orphan_scan *orphan_scan;

    struct anti_entropy_round round; /* The round in progress. */
    uint64_t next_round_ns;
    uint32_t replicas_changed; /* The round in which some partition last got new replicas. */
    struct pull_state *pulls;  /* By partition. */
    uint32_t pull_cursor;      /* The partition that is considered next. */
    uint32_t pulls_open;       /* The requests whose last response has not arrived. */
};

/* Initialize the module. All arguments must outlive it. */
void anti_entropy_init(struct anti_entropy *anti_entropy, struct vnode_layer *layer,
                       struct transfers *transfers, struct sweep *sweep,
                       struct orphan_scan *orphan_scan);
void anti_entropy_release(struct anti_entropy *anti_entropy);
void anti_entropy_on_report(struct anti_entropy *anti_entropy, uint16_t from,
                            const struct message *message);
void anti_entropy_on_member(struct anti_entropy *anti_entropy, uint16_t member, bool live);
/* The deadline and the body of this module's task (env/timers.h). */
uint64_t anti_entropy_deadline_ns(const void *context);
/* All at once holds up small requests for a millisecond, where there are many partitions and they
 * are written to. Else it is short, and an idle node wakes up once. */
void anti_entropy_on_timer(void *context);
/* Begin the next round at once. */
void anti_entropy_run_now(struct anti_entropy *anti_entropy);
