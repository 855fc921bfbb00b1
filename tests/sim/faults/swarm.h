/* tests/sim/faults/swarm.h - what one run is like: shape, load, faults and limits, drawn from its
 * seed.
 *
 * Swarm testing (Groce et al., ISSTA 2012): each run switches whole fault kinds on and off, since a
 * run with everything on reaches less than many runs with different halves. */
#pragma once

#include "base/prng.h"
#include "tests/sim/faults/aim.h"

/* No single delay of network or disk is longer, so that a run ends. */
#define DELAY_MAX_NS ((uint64_t)3000 * 1000 * 1000)

enum { SIM_NODES_MAX = 12, SIM_CLIENTS_MAX = 12, SIM_KEYS_MAX = 12, SIM_PARTITIONS_MAX = 16 };

/* name, the word of --without */
#define FAULT_LIST(X)                                                                              \
    X(KILL, "kill")                                                                                \
    X(POWER, "power")                                                                              \
    X(POWER_ALL, "power-all")                                                                      \
    X(STOP, "stop")                                                                                \
    X(PAUSE, "pause")                                                                              \
    X(PARTITION, "partition")                                                                      \
    X(LINK, "link")                                                                                \
    X(RESET, "reset")                                                                              \
    X(HALF_OPEN, "half-open")                                                                      \
    X(STALL, "stall")                                                                              \
    X(LATENCY, "latency")                                                                          \
    X(CLOCK, "clock")                                                                              \
    X(DISK_SLOW, "disk-slow")                                                                      \
    X(DISK_READ, "disk-read")                                                                      \
    X(DISK_COMMIT, "disk-commit")                                                                  \
    X(CLIENT, "client")                                                                            \
    X(FORGET, "forget")                                                                            \
    X(ROT, "rot")                                                                                  \
    X(VANISH, "vanish")                                                                            \
    X(CLONE, "clone")

enum fault_kind {
#define X(name, word) FAULT_##name,
    FAULT_LIST(X)
#undef X
        FAULTS_COUNT,
};

enum key_class {
    KEY_PLAIN,   /* Linearizable commands only. */
    KEY_EXPIRY,  /* The same, some with a time to live. */
    KEY_CAUSAL,  /* RF.GET, RF.SET, RF.DEL. */
    KEY_QUORUM,  /* consistency = quorum. */
    KEY_SLOPPY,  /* The same, and fallbacks count. */
    KEY_COUNTER, /* INCRBY, beside DEL and SET. */
    KEY_CLASSES_COUNT,
};

struct shape {
    unsigned nodes, n, r, w;
};

/* Delays in ns, drawn between low and high, and `spike` times as much once in `spike_one_in`. */
struct delay {
    uint64_t low, high;
    unsigned spike, spike_one_in;
};

struct swarm {
    uint64_t seed;
    struct shape shape;
    unsigned late, leavers; /* Of these nodes: who join later, and who leave then. */
    bool leaver_dies;       /* For good, with its disk, and is removed. */
    bool leaver_replaced;   /* By the last one who joins. */
    bool at_once;           /* Several operators: who joins and who leaves does not wait. */
    unsigned partitions;
    /* Load. */
    unsigned clients_count, pipeline_max;
    unsigned keys[KEY_CLASSES_COUNT];
    unsigned once_max; /* Write-once keys. */
    unsigned ops_max;
    uint64_t load_ns;  /* Phase one ends after this. */
    uint64_t think_ns; /* Mean pause between a client's commands. */
    unsigned write_percent, delete_percent, multi_percent, odd_percent, raised_percent;
    unsigned touch_percent; /* EXPIRE and its kin, on plain keys. */
    unsigned flush_percent; /* Only with keys that are plain or expire. */
    unsigned value_big_one_in;
    unsigned context_none_percent, context_stale_percent;
    unsigned cluster_face_percent, resp3_percent;
    unsigned database;
    bool one_slot; /* All keys share one slot, so one set of owners. */
    bool locality; /* Clients prefer one node each. */
    /* Faults. */
    bool faults[FAULTS_COUNT];
    bool faults_any;
    uint64_t faults_from_ns, faults_gap_ns; /* Mean gap. */
    uint64_t outage_ns;                     /* Mean length of a fault that lasts. */
    unsigned down_max;                      /* Nodes that may be down or paused at once. */
    int64_t wall_spread_ms;                 /* Offsets lie within +- this. */
    int64_t wall_drift_ppm;
    int64_t wall_step_ms; /* Wall clocks move in steps of this. */
    int64_t clock_jump_max_ms;
    bool clocks_set; /* After healing they agree. */
    /* Surroundings. */
    struct delay net, client_net, disk_read, disk_sync;
    unsigned split_one_in; /* A delivery is cut short once in so often. */
    unsigned turn_events_max;
    uint64_t turn_ns; /* A loop's turn ends after this, at the latest. */
    unsigned disk_miss_percent;
    bool disk_late; /* Reads on a worker see what was committed while they waited. */
    bool slow_reads;
    uint64_t sync_delay_ns;
    /* Limits of the nodes. */
    uint32_t request_timeout_ms, clock_exchange_ms, hedge_ms, peer_alive_ms;
    uint32_t requests_max, siblings_max, client_pipeline_max;
    uint64_t peer_queue_max_bytes, log_partition_max_bytes, cache_bytes, hint_bytes_max;
    uint64_t large_value_bytes; /* From this size on a value is kept in pieces. */
    bool secret;
    uint64_t moves_gap_ns; /* Owners change, and nodes learn of it, after this; 0: never. */
    bool log_small;        /* The log is cut early: a full sync repairs what it no longer names. */
    uint32_t transfer_chunk_keys;
    uint32_t retire_actors; /* So many that are no more may stay in clocks; 0: all. */
};

/* What is given instead of drawn; 0 where nothing is. */
struct swarm_options {
    uint64_t seed;
    struct shape shape; /* nodes = 0: drawn. */
    enum aim aim;
    uint32_t with; /* Bit i: faults of kind i, too. */
    /* Less than what was drawn, to make a failure small. */
    uint32_t without; /* Bit i: no fault of kind i. */
    unsigned clients_max, ops_max, load_ms_max;
};

/* Draw everything from the seed, then apply what is given. */
void swarm_draw(struct swarm *swarm, const struct swarm_options *options);
const char *fault_word(enum fault_kind kind);
/* Draw one delay. */
uint64_t delay_draw(const struct delay *delay, struct prng *prng);
/* Around `mean`, never 0: half to one and a half times as a rule, now and then much less or more.
 */
uint64_t around(struct prng *prng, uint64_t mean);
bool percent(struct prng *prng, unsigned percent);
