/* keyspace/eviction/eviction.h - deletes keys while the data exceeds a limit (size_limit.h).
 *
 * Each partition is evicted by the replica that runs its deletes. A node takes the part of the
 * excess that corresponds to its part of the keys, so the nodes do not evict for the same bytes. It
 * evicts about half of that, and then waits until it can have heard of the others' evictions,
 * which ends a cycle. A share of less than one key is a probability (rules.h). A node that is short
 * of disk space evicts from all its replicas.
 *
 * A round reads `maxmemory-samples` keys for each eviction (sampler.h), and deletes the worst of
 * them by the policy. The delete is conditional on the version that was sampled. In a database with
 * transactions it is a transaction that watches the key (quorum_io.purge_program). In any other it
 * is a quorum write that ranks just above that version, so a later write wins even if the quorum
 * has missed it.
 *
 * Small victims of one round share a transaction. A change of any of them fails it, as does a
 * partition without a quorum, so their number halves after a failure and grows after a success.
 *
 * The deletes compete with the requests of clients. A window limits those in flight. It halves when
 * a delete takes a good part of request-timeout-ms, and otherwise grows while it is in use.
 *
 * A node logs when it begins to evict for a limit, and when it has not done so for a minute.
 *
 * Nothing is stored: a failed eviction is not repeated, and the excess leads to another. Pure. */
#pragma once

#include "base/arena.h"
#include "config/options.h"
#include "keyspace/eviction/sampler.h"
#include "keyspace/eviction/size_limit.h"

struct coordinator;
struct txn_scheduler;

/* The struct must not move after eviction_init. */
struct eviction {
    struct env *env;
    struct vnode_layer *layer;
    struct dataset *dataset;
    struct coordinator *coordinator;
    struct txn_scheduler *scheduler;
    struct size_limits limits;
    struct sampler sampler;

    struct timer timer; /* Begins a round. */
    uint64_t resume_ns; /* No round begins earlier. */
    unsigned turn;      /* The limit that was served last. */

    /* By limit. */
    struct eviction_share {
        bool is_used_up;        /* The node evicts no more for the limit until `settled_ns`. */
        uint64_t spent_bytes;   /* What this node has evicted in this cycle. */
        uint64_t running_bytes; /* The part of that which is in flight. */
        uint64_t settled_ns;    /* The cycle ends: the size then reflects all nodes' evictions. */
        uint64_t victim_bytes;  /* The mean size of the last round's victims, or 0. */
    } shares[LIMITS_COUNT];

    /* By limit, from its first eviction until a minute after its last. */
    struct eviction_episode {
        uint64_t end_ns;    /* 0: there is none. */
        uint64_t max_bytes; /* The limit that was logged. */
        uint64_t keys_count;
    } episodes[LIMITS_COUNT];
    struct timer episodes_timer;

    /* The current round, which serves the limit `turn`. */
    struct eviction_round {
        enum eviction_policy policy;
        struct share_plan plan;
        bool *partitions;      /* By partition: it is sampled. */
        struct buf candidates; /* Each is a struct candidate. */
        struct arena arena;    /* The memory that they point to. */
    } round;

    struct eviction_delete {
        struct buf key; /* Empty if the slot is free. */
        uint64_t bytes;
        uint64_t started_ns;
        uint64_t operations_count;    /* The plain operations of this node until then. */
        struct eviction_delete *next; /* In the same transaction, or NULL. */
        uint8_t limit;
        bool fills_window; /* The window has limited its round. */
    } deletes[EVICTIONS_MAX];
    uint32_t deletes_count;
    uint32_t batch_max; /* The keys that one transaction may have. */
    struct delete_window window;
};

/* Initialize the module. All arguments must outlive it. */
void eviction_init(struct eviction *eviction, struct dataset *dataset,
                   struct coordinator *coordinator, struct txn_scheduler *scheduler);
/* Free all memory. The scheduler and the coordinator must call no waiter afterwards. */
void eviction_release(struct eviction *eviction);
/* Compare the data with the limits soon, because the options or the free space have changed. */
void eviction_wake(struct eviction *eviction);
