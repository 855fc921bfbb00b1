/* tests/sim/sim.h - one deterministic run: virtual time, nodes, network, clients and checks.
 *
 * The simulator replaces only the I/O layer: the event loop, sockets, disk and RocksDB. Each node
 * runs its production code through node_step and exchanges encoded bytes. All randomness derives
 * from the seed, and the event queue alone determines the order of events. */
#pragma once

#include <stdio.h>

#include "base/heap.h"
#include "base/map.h"
#include "node/node.h"
#include "tests/sim/check/collections.h"
#include "tests/sim/check/convergent.h"
#include "tests/sim/check/damage.h"
#include "tests/sim/check/evictions.h"
#include "tests/sim/check/hints.h"
#include "tests/sim/check/invariants.h"
#include "tests/sim/check/transactions.h"
#include "tests/sim/faults/clone.h"
#include "tests/sim/faults/members.h"
#include "tests/sim/faults/outdated.h"
#include "tests/sim/faults/regions.h"
#include "tests/sim/faults/replica_moves.h"
#include "tests/sim/faults/swarm.h"
#include "tests/sim/marks.h"
#include "tests/sim/trace.h"
#include "tests/sim/workload.h"
#include "tests/sim/world/client.h"
#include "tests/sim/world/disk.h"
#include "tests/sim/world/net.h"
#include "tests/sim/world/node.h"

/* A callback scheduled at a virtual time. The event is embedded in the object that it concerns. */
struct sim_event {
    struct heap_item item;
    void (*run)(struct sim *sim, struct sim_event *event);
};

#define CHECK_LIST(X)                                                                              \
    X(NONE, "passed")                                                                              \
    X(LINEARIZABLE, "linearizable")                                                                \
    X(SERIALIZABLE, "strictly serializable")                                                       \
    X(SETTLING, "uncertain writes settle")                                                         \
    X(BANK, "transfers keep the total")                                                            \
    X(GAVE_UP, "checker gave up")                                                                  \
    X(UNWRITTEN_VALUE, "value never written")                                                      \
    X(CATCH_UP, "no replies while catching up")                                                    \
    X(CAUSAL, "causal siblings")                                                                   \
    X(QUORUM, "quorum keys")                                                                       \
    X(COUNTER, "increments count once")                                                            \
    X(CACHE, "no stale cache entry stays")                                                         \
    X(CHANGES, "a consumer of changes misses nothing")                                             \
    X(SCAN, "scans return the keys that exist")                                                    \
    X(UNDO, "an undo returns what the flush has deleted")                                          \
    X(BACKUP, "increments add up to a whole backup")                                               \
    X(ELEMENT_LOST, "no acknowledged element is lost")                                             \
    X(ELEMENT_RETURNS, "no removed element returns")                                               \
    X(COLLECTED, "empty collections are collected")                                                \
    X(AVAILABLE, "regions stay available")                                                         \
    X(ROUND_TRIPS, "round trips")                                                                  \
    X(REPLY, "one reply per command, in order")                                                    \
    X(DATA_LOSS, "no false report of data loss")                                                   \
    X(DOT, "dot issued twice")                                                                     \
    X(VERSION_LOST, "no version lost")                                                             \
    X(UNISSUED_DOT, "version vectors hold issued dots")                                            \
    X(TOMBSTONE, "tombstone GC is safe")                                                           \
    X(HINT, "hinted handoff")                                                                      \
    X(CONFIGURATION, "one configuration per number")                                               \
    X(CONVERGENCE, "replicas converge")                                                            \
    X(GOSSIP, "live nodes are reported alive")                                                     \
    X(SKEW, "clock skew is detected")                                                              \
    X(DUPLICATE_ID, "duplicate node ids are rejected")                                             \
    X(LIVENESS, "liveness after faults")                                                           \
    X(CLEAN, "no errors without faults")                                                           \
    X(BYSTANDER, "no errors when another node fails")                                              \
    X(EVICTION, "eviction takes only what its policy allows, and keeps the limits")                \
    X(MESSAGES, "messages arrive once and in order")                                               \
    X(USERS, "nodes serve with current users")                                                     \
    X(BACK_PRESSURE, "fills wait for their store")                                                 \
    X(FATAL, "unexpected fatal error")                                                             \
    X(BUSY_LOOP, "busy loop")                                                                      \
    X(HEDGES, "hedge budget")                                                                      \
    X(ASSERTION, "assertion or crash")                                                             \
    X(IDLE, "idle cluster does no work")                                                           \
    X(RECOVER, "forced reconfiguration")                                                           \
    X(HANG, "run timed out")                                                                       \
    X(TRANSCRIPT, "transcript differs")                                                            \
    X(DETERMINISM, "determinism")

enum check {
#define X(name, text) CHECK_##name,
    CHECK_LIST(X)
#undef X
        CHECKS_COUNT,
};

/* Return the name that a failing run prints for `check`, as a static string. */
const char *check_name(enum check check);

struct sim {
    struct swarm swarm;
    struct options *options; /* Default node options, built once per run. */
    struct prng prng;
    uint64_t now_ns;
    uint64_t stamp;   /* Logical clock of the histories: one tick per invocation or reply. */
    uint64_t next_id; /* The last connection id. */
    uint64_t stuck;   /* Events since virtual time last advanced. */
    struct heap queue;
    struct sim_trace trace;
    struct marks marks;
    int64_t wall_low_ms, wall_high_ms;      /* Lowest and highest wall clock error seen so far. */
    bool faults_ended;                      /* The fault phase has ended. */
    bool has_stranded;                      /* A node was cut off with its write. */
    bool is_overdue;                        /* The time limit for convergence has passed. */
    bool converged;                         /* The replicas have converged. */
    uint64_t converged_ns, converged_stamp; /* When the replicas converged. */
    bool granted; /* The last operator command of tests/sim/faults/recover.c succeeded. */
    struct sim_node nodes[SIM_NODES_MAX];
    struct sim_net net;
    struct sim_clients clients;
    struct sim_workload workload;
    struct sim_transactions transactions;
    struct sim_collections collections;
    struct sim_caches *caches;               /* NULL if the run has none. */
    struct sim_ranges *ranges;               /* NULL if the run has none. */
    struct sim_scans *scans;                 /* NULL if the run has none. */
    struct sim_messages *messages;           /* Likewise. */
    struct sim_subscriptions *subscriptions; /* Likewise. */
    struct sim_evictions *evictions;         /* Likewise. */
    struct sim_convergent *convergent;       /* Likewise. */
    struct sim_backups *backups;             /* Likewise. */
    struct sim_undo *undo;                   /* Likewise. */
    struct sim_regions *regions;             /* Likewise. */
    struct sim_hot_keys *hot_keys;           /* Likewise. */
    struct sim_users *users;                 /* Likewise. */
    struct sim_refusals *refusals;
    struct sim_excuses *excuses;
    struct sim_invariants invariants;
    struct sim_damage damage;
    struct sim_hints hints;
    struct sim_outdated outdated;
    struct {
        bool made;
        unsigned of;               /* Index of the original node. */
        uint64_t boots, committed; /* The original's counters when it was cloned. */
    } clone;
    unsigned slow_transactions; /* In a row; see tests/sim/check/latency.c. */
    unsigned data_losses;       /* Number of disks that have lost synced data. */
    /* Per partition, bit i: node i last reported its replica as damaged. */
    uint16_t damaged_last[SIM_PARTITIONS_MAX];
    struct {
        struct sim_event event;
        /* Next node to join, next node to leave, number of nodes that left. */
        unsigned next, leaver, left;
        unsigned first_leaver;
        unsigned returned;     /* The node that has left and joined again; 0 if none. */
        struct map chosen;     /* Configuration number -> nonzero hash. */
        bool leaving;          /* A leave or remove is in progress. */
        unsigned turn;         /* Index of the next cluster-wide change. */
        bool has_served;       /* Some node has served. */
        unsigned reshape_turn; /* Index of the next change that follows the upgrade. */
    } members;
    struct replica_moves *moves;
    struct sim_event fault, starvation, late_hints;
    struct {
        struct sim_event event;
        unsigned node, left; /* The flapping node, and the number of flaps that remain. */
        bool cut;            /* The node's links are currently blocked. */
    } flapping;
    /* The fault kinds enabled in this run. */
    unsigned fault_kinds[FAULTS_COUNT], fault_kinds_count;
    enum check failed;
    char detail[600];
};

/* The outcome of one run. */
struct sim_result {
    enum check failed;
    char detail[600];
    uint64_t hash, events;
    uint64_t virtual_ns;
    uint64_t ops;
    double cpu_s; /* CPU seconds used. */
};

struct sim_run_options {
    struct swarm_options swarm;
    bool trace, trace_all;
    /* Optional, for injections.h: called after the settings are drawn, before the first event, and
     * before the histories are checked. */
    void (*on_drawn)(struct swarm *swarm);
    void (*on_begun)(struct sim *sim);
    void (*on_converged)(struct sim *sim);
};

/* Run one seed and fill `result`. Add the coverage counts of the run to `marks`. */
void sim_run(const struct sim_run_options *options, struct marks *marks, struct sim_result *result);
/* Print the last `lines` trace lines of the current run, if there is one. Used by crash
 * handlers. */
void sim_print_running(FILE *out, unsigned lines);

/* Schedule or reschedule `event` at virtual time `at_ns`, which must not be in the past. */
void sim_at(struct sim *sim, struct sim_event *event, uint64_t at_ns);

/* Schedule or reschedule `event` to run `delay_ns` from now. */
void sim_after(struct sim *sim, struct sim_event *event, uint64_t delay_ns);

/* Remove `event` from the queue if it is scheduled. */
void sim_cancel(struct sim *sim, struct sim_event *event);

/* Return whether `event` is scheduled. */
bool sim_is_pending(const struct sim_event *event);
/* Record a failure of `check`. Only the first failure is kept. The run ends after the current
 * event. */
void sim_fail(struct sim *sim, enum check check, const char *format, ...) PRINTF_LIKE(3, 4);

/* Count one hit of a coverage mark. */
void sim_mark(struct sim *sim, enum mark mark);
/* Print details of a failure to stderr if tracing is on. */
void sim_explain(struct sim *sim, const char *text, size_t size);

/* Start injecting random faults (tests/sim/faults/fault.c). */
void faults_begin(struct sim *sim);
/* End the fault phase: restore the network and the disks, and start all nodes that are down. */
void faults_end(struct sim *sim);

/* Return the virtual time from which no member is paused. A pause outlasts the end of the faults.
 */
uint64_t sim_awake_ns(const struct sim *sim);
/* Return the time that a node needs to copy all records from each other replica, one chunk after
 * another. With chunks of one key, that can exceed the usual time limits. */
uint64_t sim_copying_ms(const struct sim *sim);
/* Return the number of replicas that wait for a rebuild or are being rebuilt. */
unsigned sim_damaged_replicas(const struct sim *sim);
/* Run events until virtual time `until_ns` or until the run fails. */
void sim_until(struct sim *sim, uint64_t until_ns);
