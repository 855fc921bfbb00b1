/* tests/sim/sim.h - one deterministic run: virtual time, nodes, network, clients and their history.
 *
 * Everything that production code gets from loop, client, peer, disk and RocksDB comes from here,
 * and nothing else is replaced: nodes are driven by node_step with encoded bytes only. One seeded
 * prng decides everything; order comes from the event queue alone. */
#pragma once

#include <stdio.h>

#include "base/heap.h"
#include "base/map.h"
#include "node/node.h"
#include "tests/sim/check/hints.h"
#include "tests/sim/check/invariants.h"
#include "tests/sim/faults/clone.h"
#include "tests/sim/faults/members.h"
#include "tests/sim/faults/owners.h"
#include "tests/sim/faults/swarm.h"
#include "tests/sim/marks.h"
#include "tests/sim/trace.h"
#include "tests/sim/workload.h"
#include "tests/sim/world/client.h"
#include "tests/sim/world/net.h"
#include "tests/sim/world/node.h"

/* Something that happens at a virtual time; embedded in what it happens to. */
struct sim_event {
    struct heap_item item;
    void (*run)(struct sim *sim, struct sim_event *event);
};

#define CHECK_LIST(X)                                                                              \
    X(NONE, "passed")                                                                              \
    X(LINEARIZABLE, "linearizable")                                                                \
    X(GAVE_UP, "checker gave up")                                                                  \
    X(GHOST, "value never written")                                                                \
    X(SILENCE, "who is SYNCING stays silent")                                                      \
    X(CAUSAL, "causal siblings")                                                                   \
    X(QUORUM, "quorum keys")                                                                       \
    X(COUNTER, "every increment once")                                                             \
    X(REPLY, "one reply per command, in order")                                                    \
    X(AMNESIA, "only those forget whose disk did")                                                 \
    X(DOT, "dot issued twice")                                                                     \
    X(KEPT, "nothing goes that nothing has replaced")                                              \
    X(FUTURE, "clocks know only what was written")                                                 \
    X(TOMBSTONE, "tombstones go in time")                                                          \
    X(HINT, "hints are kept")                                                                      \
    X(CONFIGURATION, "one configuration per number")                                               \
    X(CONVERGENCE, "replicas agree")                                                               \
    X(GOSSIP, "the living are known to be alive")                                                  \
    X(WALL, "who has a wrong clock is named")                                                      \
    X(TWINS, "two processes with one identity are refused")                                        \
    X(LIVENESS, "liveness after healing")                                                          \
    X(CLEAN, "nothing fails without faults")                                                       \
    X(FATAL, "node refused to go on")                                                              \
    X(BUSY_LOOP, "steps without progress of time")                                                 \
    X(HEDGES, "hedges within their budget")                                                        \
    X(ASSERTION, "assertion or crash")                                                             \
    X(QUIET, "all is quiet in the end")                                                            \
    X(RECOVER, "who is left serves what is left")                                                  \
    X(HANG, "no end")                                                                              \
    X(STORY, "a story is told otherwise")                                                          \
    X(DETERMINISM, "same seed, same events")

enum check {
#define X(name, words) CHECK_##name,
    CHECK_LIST(X)
#undef X
        CHECKS_COUNT,
};

const char *check_words(enum check check);

struct sim {
    struct swarm swarm;
    struct options *options; /* The defaults: many processes start in a run. */
    struct prng prng;
    uint64_t now_ns;
    uint64_t stamp;   /* Counts what clients see: the clock of histories. */
    uint64_t next_id; /* Of connections. */
    uint64_t stuck;   /* Events since virtual time last moved. */
    struct heap queue;
    struct trace trace;
    struct marks marks;
    int64_t wall_low_ms, wall_high_ms; /* Most that a node's wall clock was behind and ahead. */
    bool healed;                       /* Phase two has begun: no fault any more. */
    bool converged;                    /* All replicas have been found alike, then. */
    uint64_t converged_ns, converged_stamp;
    bool granted; /* What tests/sim/faults/recover.c asked for last. */
    struct sim_node nodes[SIM_NODES_MAX];
    struct sim_net net;
    struct sim_clients clients;
    struct sim_workload workload;
    struct sim_invariants invariants;
    struct sim_hints hints;
    struct {
        bool made;
        unsigned of;               /* Of this member. */
        uint64_t boots, committed; /* Of that node, then. */
    } clone;
    unsigned forgotten; /* Disks that have lost what they had synced, so far. */
    /* By partition: bit i: a record of it has rotted on the disk of node i. */
    uint16_t rotten[SIM_PARTITIONS_MAX];
    uint16_t ill[SIM_PARTITIONS_MAX]; /* The node knew it when it was last up: see forget_note. */
    bool beyond_help[SIM_PARTITIONS_MAX];
    struct {
        struct sim_event event;
        unsigned next, leaver, left; /* Who joins next, who leaves, how many have left. */
        struct map chosen;           /* Number of a configuration -> its hash, never 0. */
        bool leaving;                /* One has been asked to leave. */
        unsigned turn;               /* Of what is asked of all, after that. */
    } members;
    struct sim_owners *owners;
    struct sim_event fault;
    struct {
        struct sim_event event;
        unsigned node, left; /* Whose links come and go, and how often still. */
        bool cut;            /* They are gone now. */
    } flapping;
    unsigned fault_kinds[FAULTS_COUNT], fault_kinds_count;
    enum check failed;
    char words[600];
};

/* What a run came to. */
struct sim_result {
    enum check failed;
    char words[600];
    uint64_t hash, events;
    uint64_t virtual_ns;
    uint64_t ops;
    double cpu_s; /* Processor time that it took. */
};

struct sim_run_options {
    struct swarm_options swarm;
    bool trace, trace_all;
};

/* Run one seed from start to verdict. Adds what was reached to `marks`. */
void sim_run(const struct sim_run_options *options, struct marks *marks, struct sim_result *result);
/* Print the trace of the run that is under way, for a crash handler; does nothing without one. */
void sim_print_running(FILE *out, unsigned lines);

/* Schedule or move an event; never into the past. */
void sim_at(struct sim *sim, struct sim_event *event, uint64_t at_ns);
void sim_after(struct sim *sim, struct sim_event *event, uint64_t delay_ns);
void sim_cancel(struct sim *sim, struct sim_event *event);
bool sim_is_pending(const struct sim_event *event);
/* Note the first failure; the run ends after the event under way. */
void sim_fail(struct sim *sim, enum check check, const char *format, ...) PRINTF_LIKE(3, 4);
void sim_mark(struct sim *sim, enum mark mark);
/* More about a failure, printed while tracing. */
void sim_explain(struct sim *sim, const char *text, size_t size);

/* tests/sim/faults/fault.c: strike from time to time until healed. */
void faults_begin(struct sim *sim);
/* End every fault there is: connect, wake and restart everything, calm the clocks. */
void faults_heal(struct sim *sim);

/* Let events happen until `until_ns` or until the run fails. */
void sim_until(struct sim *sim, uint64_t until_ns);
