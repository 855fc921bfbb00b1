/* tests/sim/check/excuses.c - the table of excuses, and the conditions of its rows. */
#include "tests/sim/check/excuses.h"

#include <string.h>

#include "base/hash.h"
#include "base/time_units.h"
#include "keyspace/membership.h"
#include "node/wiring.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "ring/slot.h"
#include "tests/sim/faults/replica_moves.h"
#include "tests/sim/sim.h"
#include "tests/sim/world/state.h"

enum {
    START_MS = 3000,                /* Without faults, a node serves by this time. */
    DRIFT_MAX_MS = 500,             /* The default of max-clock-drift-ms. */
    SKEW_MS = 1000,                 /* Closer clocks agree on expiry. */
    CONTEXT_AHEAD_MS = 3600 * 1000, /* A node accepts a context that is this far ahead. */
    SWEEP_MS = 2000,                /* A node deletes a value this soon after it may. */
    POLLING_MS = 30000,             /* The check of an idle cluster outwaits a shorter deferral. */
    COMPARISON_MS = 60000,          /* The check of convergence outwaits a smaller lead. */
    REPEATED_IN_A_ROW = 3,          /* A stale copy is too rare to delay so many transactions. */
};

struct cause {
    struct subject subject;
    uint64_t from_ns, until_ns;
};

struct causes {
    struct cause *items;
    size_t count, capacity;
};

/* What a node showed after its last step. */
struct view {
    bool is_running;
    uint64_t boots;
    uint64_t actor, generations, txn_retries;
    uint32_t cleanups, rebuilds; /* Bit masks of partitions. */
    bool has_left, is_stopping;
    /* The node's times in ms, minus the virtual time: that which hides expired values, that which
     * deletes them, and the next hybrid timestamp. */
    int64_t wall_ms, deletion_ms, hybrid_ms;
};

struct sim_excuses {
    struct causes causes[EXCUSES_COUNT];
    struct view views[SIM_NODES_MAX];
    bool is_open[EXCUSES_COUNT]; /* For the causes that concern the whole cluster. */
    /* Per partition: the nodes that have had a corrupt record, and when one first became corrupt
     * while another replica was damaged, or 0. */
    uint32_t corrupt_nodes[SIM_PARTITIONS_MAX];
    uint64_t together_ns[SIM_PARTITIONS_MAX];
    struct causes corrupt_keys;
};

/* -- Symptoms. */

static bool replies(const struct anomaly *anomaly, const char *text)
{
    return anomaly->reply->text.size >= strlen(text) &&
           memcmp(anomaly->reply->text.data, text, strlen(text)) == 0;
}

static bool is_clusterdown(const struct sim *sim, const struct anomaly *anomaly)
{
    (void)sim;
    return replies(anomaly, "CLUSTERDOWN");
}

static bool is_uncertain(const struct sim *sim, const struct anomaly *anomaly)
{
    (void)sim;
    return replies(anomaly, "UNCERTAIN");
}

static bool is_uncertain_bulk_write(const struct sim *sim, const struct anomaly *anomaly)
{
    return is_uncertain(sim, anomaly) && anomaly->command->kind == COMMAND_BULK_WRITE;
}

/* Return whether `command->keys` are indexes of the workload's keys. */
static bool has_plain_keys(const struct command *command)
{
    return command->keys_count > 0 && command->kind != COMMAND_FLUSH &&
           (command->kind < COMMAND_CONVERGENT || command->kind >= COMMAND_CAUSAL_GET);
}

/* Return whether the reply is that of a forwarded write which cannot be sent again. */
static bool is_unrepeatable_write(const struct sim *sim, const struct anomaly *anomaly)
{
    const struct command *command = anomaly->command;
    bool is_unrepeatable = command->is_unrepeatable || command->kind == COMMAND_CONVERGENT;

    if (has_plain_keys(command)) {
        enum key_class class = sim->workload.keys[command->keys[0]].class;
        is_unrepeatable = class == KEY_CAUSAL || class == KEY_QUORUM || class == KEY_SLOPPY ||
                          class == KEY_COUNTER;
    }
    return is_unrepeatable && is_uncertain(sim, anomaly);
}

static bool has_expiring_key(const struct sim *sim, const struct command *command)
{
    bool expires = command->kind >= COMMAND_COLLECTION && command->kind <= COMMAND_COLLECTION_AUDIT;

    for (unsigned i = 0; has_plain_keys(command) && i < command->keys_count; i++) {
        expires |= sim->workload.keys[command->keys[i]].class == KEY_EXPIRY;
    }
    return expires;
}

static bool is_dispute_of_expiring_key(const struct sim *sim, const struct anomaly *anomaly)
{
    return has_expiring_key(sim, anomaly->command) && replies(anomaly, "TRYAGAIN the clocks of");
}

/* A regional request never waits for another region, whatever happens there. */
static bool is_linearizable(const struct sim *sim, const struct anomaly *anomaly)
{
    (void)sim;
    return anomaly->command->kind == COMMAND_TIMED;
}

static bool is_rare_slow_transaction(const struct sim *sim, const struct anomaly *anomaly)
{
    return anomaly->command->is_transaction && sim->slow_transactions < REPEATED_IN_A_ROW;
}

/* The lowest and highest of a time over the running nodes, as in struct view. */
struct spread {
    int64_t low_ms, high_ms;
};

static struct spread spread_of(const struct sim *sim, size_t field)
{
    struct spread spread = {INT64_MAX / 4, INT64_MIN / 4};

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct view *view = &sim->excuses->views[i];
        if (view->is_running) {
            int64_t time_ms = *(const int64_t *)((const char *)view + field);
            spread = (struct spread){MIN(spread.low_ms, time_ms), MAX(spread.high_ms, time_ms)};
        }
    }
    return spread;
}

#define SPREAD(sim, field) spread_of(sim, offsetof(struct view, field))

static int64_t now_ms(const struct sim *sim)
{
    return (int64_t)(sim->now_ns / NS_PER_MS);
}

/* Return whether some clock may have shown the expiry time, and some node may not delete yet. */
static bool is_between_clocks(const struct sim *sim, const struct anomaly *anomaly)
{
    int64_t highest_ms = wall_lowest_ms(sim, sim->now_ns) - sim->wall_low_ms + sim->wall_high_ms;
    int64_t slowest_ms = now_ms(sim) + SPREAD(sim, deletion_ms).low_ms;

    return anomaly->expiry_ms <= highest_ms + DRIFT_MAX_MS &&
           anomaly->expiry_ms > slowest_ms - SWEEP_MS;
}

/* A short deferral ends before the time limit of a check, and so needs no excuse. */
static bool is_deferred_for_long(const struct sim *sim, const struct anomaly *anomaly)
{
    return sim->is_overdue && is_between_clocks(sim, anomaly);
}

/* Return whether some clock is or was so far ahead that the comparison still waits for expiries. */
static bool is_comparison_deferred(const struct sim *sim, const struct anomaly *anomaly)
{
    (void)anomaly;
    return sim->is_overdue &&
           SPREAD(sim, hybrid_ms).high_ms - SPREAD(sim, deletion_ms).low_ms > COMPARISON_MS;
}

/* -- The table. The comment of a row gives its cause. */

#define ERRORS "clients/errors.md"
#define GUARANTEES "reference/contract.md"
#define FAILURE_MODES "reference/failures.md"
#define DAMAGED_TOGETHER                                                                           \
    "This requires that fewer than W replicas of a write are damaged at the same time."

static const struct excuse_row ROWS[EXCUSES_COUNT] = {
    /* The run is less than START_MS old. */
    [EXCUSE_CLUSTER_STARTS] = {"cluster_starts", ANOMALY_ERROR, SCOPE_CLUSTER, true, NULL, ERRORS,
                               "Too few replicas are available."},
    /* The process is less than START_MS old. */
    [EXCUSE_NODE_STARTS] = {"node_starts", ANOMALY_ERROR, SCOPE_NODE, true, is_clusterdown, ERRORS,
                            "Cluster mode only: the node has just started and has not reached "
                            "enough peers."},
    /* The node is no longer a member, and so stops. */
    [EXCUSE_NODE_HAS_LEFT] = {"node_has_left", ANOMALY_ERROR, SCOPE_NODE, true, NULL, ERRORS,
                              "The node is starting, rebuilding or stopping"},
    /* The node is stopping gracefully. */
    [EXCUSE_NODE_STOPS] = {"node_stops", ANOMALY_UNAVAILABLE | ANOMALY_SLOW, SCOPE_NODE, true, NULL,
                           ERRORS,
                           "Commands that arrive later get no reply, and the connection closes."},
    /* The process is paused. */
    [EXCUSE_NODE_PAUSED] = {"node_paused", ANOMALY_LATE_INVALIDATION, SCOPE_NODE, false, NULL,
                            "clients/caching.md",
                            "A node that is paused or cut off from its client sends nothing."},
    /* Another node takes this one for down. */
    [EXCUSE_NODE_CONSIDERED_DOWN] = {"node_considered_down", ANOMALY_LATE_MESSAGE, SCOPE_NODE,
                                     false, NULL, GUARANTEES,
                                     "A late message can be overtaken if its client's node is "
                                     "considered down meanwhile"},
    /* At this moment, a replica of the partition starts again. */
    [EXCUSE_REPLICA_RESTARTS] =
        {"replica_restarts", ANOMALY_LATE_MESSAGE, SCOPE_PARTITION, false, NULL, GUARANTEES,
         "The same holds if a replica of the key restarts or is replaced meanwhile"},
    /* A node that fails is a replica of the partition, and some nodes are not. */
    [EXCUSE_FORWARDED_WRITE] = {"forwarded_write", ANOMALY_ERROR, SCOPE_PARTITION, false,
                                is_unrepeatable_write, GUARANTEES,
                                "`RF.SET`, `RF.DEL` and the writes of a `quorum` database end with "
                                "`-UNCERTAIN` if they had just been forwarded to the node that "
                                "fails."},
    /* A bulk write to the partition has begun. Any other write of its keys may outrank it. */
    [EXCUSE_BULK_WRITE] = {"bulk_write", ANOMALY_ERROR, SCOPE_PARTITION, false,
                           is_uncertain_bulk_write, "internals/replication.md",
                           "acknowledges the batch only if every key then holds nothing but its "
                           "new version."},
    /* The simulator, and not the cluster, has moved a partition to a node that is deleting its
     * former copy, and writes need all replicas. */
    [EXCUSE_CLEANUP] =
        {"cleanup", ANOMALY_ERROR, SCOPE_PARTITION, false, NULL, "operating/scale.md",
         "A node cannot serve a partition again until it has deleted its former copy."},
    /* The fault of a region has just begun or ended (faults/regions.c). */
    [EXCUSE_FAULT_UNNOTICED] = {"fault_unnoticed", ANOMALY_SLOW, SCOPE_CLUSTER, false,
                                is_linearizable, GUARANTEES,
                                "Requests wait until the failure is noticed"},
    /* At this moment, a node learns of a step of actor GC or takes its new actor. */
    [EXCUSE_ACTOR_GC] = {"actor_gc", ANOMALY_SLOW, SCOPE_CLUSTER, false, is_linearizable,
                         "internals/anti-entropy.md",
                         "it changes every partition's epoch and so restarts the requests in "
                         "flight."},
    /* At this moment, a node begins another attempt at a transaction. */
    [EXCUSE_TRANSACTION_REPEATED] = {"transaction_repeated", ANOMALY_SLOW, SCOPE_CLUSTER, false,
                                     is_rare_slow_transaction, "internals/transactions.md",
                                     "After a no, the next attempt reads the stale keys through a "
                                     "quorum"},
    /* The hybrid clocks differ by more than RANK_HORIZON_MS, until the last node has followed. */
    [EXCUSE_TIME_LEAPS] = {"time_leaps", ANOMALY_ERROR, SCOPE_CLUSTER, false, is_uncertain,
                           FAILURE_MODES,
                           "If the clocks differ by more than two seconds, writes can end with "
                           "`-UNCERTAIN`"},
    /* The times that the nodes use differ by more than DRIFT_MAX_MS, so no majority agrees. */
    [EXCUSE_EXPIRY_DISPUTED] =
        {"expiry_disputed", ANOMALY_ERROR, SCOPE_CLUSTER, false, is_dispute_of_expiring_key,
         FAILURE_MODES,
         "A transaction on a key that has expired on only some nodes can be refused"},
    /* The wall clocks have differed by more than CONTEXT_AHEAD_MS. */
    [EXCUSE_CONTEXT_AHEAD] = {"context_ahead", ANOMALY_CONTEXT_REFUSED, SCOPE_CLUSTER, false, NULL,
                              "internals/storage-format.md",
                              "rejects a timestamp that is more than an hour ahead of both its "
                              "wall clock and its HLC."},
    /* The wall clocks have differed by more than DRIFT_MAX_MS. */
    [EXCUSE_SETTLING_SKEWED] = {"settling_skewed", ANOMALY_UNSETTLED, SCOPE_CLUSTER, false, NULL,
                                GUARANTEES,
                                "The bound holds for clocks that agree within "
                                "`max-clock-drift-ms`"},
    /* The wall clocks have differed by SKEW_MS or more. */
    [EXCUSE_DELETION_SKEWED] = {"deletion_skewed", ANOMALY_EXPIRED_COPY, SCOPE_CLUSTER, false,
                                is_between_clocks, FAILURE_MODES,
                                "A node whose clock is behind then returns keys that have expired "
                                "on the others."},
    /* A node deletes by a time that is more than SKEW_MS behind that by which one hides values. */
    [EXCUSE_DELETION_DEFERRED] = {"deletion_deferred", ANOMALY_EXPIRED_COPY, SCOPE_CLUSTER, true,
                                  is_deferred_for_long, FAILURE_MODES,
                                  "For ten minutes after the start, deletions and `expired` events "
                                  "are late by the length of the outage."},
    /* That difference exceeds POLLING_MS. The page collector polls an expired collection. */
    [EXCUSE_COLLECTION_HIDDEN] = {"collection_hidden", ANOMALY_POLLING, SCOPE_CLUSTER, true, NULL,
                                  FAILURE_MODES,
                                  "Keys and hash fields that expire because of the jump are hidden "
                                  "at once and **deleted ten minutes later**."},
    /* A replica of the partition has a clone, and the two have not been rejected for good. */
    [EXCUSE_CLONE] = {"clone",
                      ANOMALY_DISJOINT_QUORUMS | ANOMALY_SIBLING_ACCEPTED | ANOMALY_SIBLING_STAYS,
                      SCOPE_PARTITION, false, NULL, FAILURE_MODES,
                      "Until the duplicate is detected, reads can be stale, and a deleted value or "
                      "a replaced sibling can return."},
    /* A disk has silently lost the record. */
    [EXCUSE_RECORD_LOST] = {"record_lost", ANOMALY_UNLISTED | ANOMALY_CHANGED_RECORD, SCOPE_KEY,
                            false, NULL, GUARANTEES,
                            "A single record that vanishes from an intact file is found by a "
                            "request for its key, by a partition transfer, or by the next scrub, "
                            "but not by a restart."},
    /* A disk has silently lost the record, and a clock is more than COMPARISON_MS ahead. */
    [EXCUSE_LOSS_UNJUDGED] = {"loss_unjudged", ANOMALY_EXPIRED_COPY, SCOPE_KEY, false,
                              is_comparison_deferred, FAILURE_MODES,
                              "A clock that is or was ahead delays that by its lead"},
    /* A disk has replaced the record by an earlier one. */
    [EXCUSE_RECORD_OUTDATED] = {"record_outdated", ANOMALY_CHANGED_RECORD, SCOPE_KEY, false, NULL,
                                GUARANTEES,
                                "The same holds for a record that a disk replaces by an earlier "
                                "one."},
    /* A disk has silently lost the record while another replica may have lacked it. */
    [EXCUSE_LAST_WRITE_MISSED] = {"last_write_missed", ANOMALY_LOST_WRITE, SCOPE_KEY, false, NULL,
                                  GUARANTEES,
                                  "If one of them had also missed the last write of that key, a "
                                  "request that asks only these two can act on the earlier state"},
    /* W machines have lost unsynced commits together, and the key has plain writes. */
    [EXCUSE_POWER_LOST_TOGETHER] =
        {"power_lost_together", ANOMALY_LOST_WRITE, SCOPE_KEY, false, NULL, GUARANTEES,
         "the latest ones can be lost if W of their replicas lose power or disks together."},
    /* W disks have lost data since a write that counted fallbacks. A rebuild copies only from
     * replicas, so it does not restore a write that survives only in a hint. */
    [EXCUSE_HINTS_LOST] = {"hints_lost", ANOMALY_LOST_SLOPPY_WRITE, SCOPE_KEY, false, NULL,
                           GUARANTEES,
                           "provided that fewer than W of the write's replicas lose their disks "
                           "before the data has been copied again."},
    /* A replica has been damaged, and so discards the vector that tells what a write has replaced.
     * It may have been the only one to know that of a write that was not acknowledged. */
    [EXCUSE_VECTOR_DISCARDED] = {"vector_discarded", ANOMALY_SIBLING_STAYS, SCOPE_PARTITION, false,
                                 NULL, GUARANTEES,
                                 "Once that write or an `RF.DEL` is acknowledged, no transfer, "
                                 "rebuild or backup brings them back."},
    /* W replicas have been damaged at once, and one of them has lost data (faults/data_loss.c). */
    [EXCUSE_DISKS_LOST_TOGETHER] = {"disks_lost_together",
                                    ANOMALY_SIBLING_READ | ANOMALY_SIBLING_ACCEPTED,
                                    SCOPE_PARTITION, false, NULL, GUARANTEES, DAMAGED_TOGETHER},
    /* The record has been corrupt, two replicas have been damaged at once, and no intact replica
     * could be brought up to date first: see note_corrupt_keys. */
    [EXCUSE_CORRUPT_TOGETHER] = {"corrupt_together",
                                 ANOMALY_SIBLING_READ | ANOMALY_SIBLING_ACCEPTED, SCOPE_KEY, false,
                                 NULL, GUARANTEES, DAMAGED_TOGETHER},
    /* The cause above has concerned any record of the partition, or W of its replicas are
     * damaged at once. Corrupt replicas send no dots, so the rebuilt ones cannot refuse a replaced
     * sibling that none of them holds. No read may show one. */
    [EXCUSE_DOTS_WITHHELD] = {"dots_withheld", ANOMALY_SIBLING_ACCEPTED, SCOPE_PARTITION, false,
                              NULL, GUARANTEES, DAMAGED_TOGETHER},
    /* An unfinished transfer has copied a write of the key, which no replica in this backup has
       applied. */
    [EXCUSE_SENDER_ABSENT] =
        {"sender_absent", ANOMALY_BACKUP_DIFFERS, SCOPE_KEY, true, NULL, FAILURE_MODES,
         "**A backup that is taken while a node is down or a partition moves** can lack writes "
         "that fewer than W replicas hold"},
};

const struct excuse_row *excuses_row(enum excuse excuse)
{
    ASSERT(excuse < EXCUSES_COUNT);
    return &ROWS[excuse];
}

/* -- Subjects. */

static struct subject subject_in_slot(const struct sim *sim, struct bytes name, uint16_t slot)
{
    return (struct subject){.key = hash_xxh3(name) | 1,
                            .partitions = 1U << slot_partition(slot, sim->swarm.partitions)};
}

struct subject subject_of_name(const struct sim *sim, const char *name)
{
    return subject_in_slot(sim, bytes_of(name), slot_of(bytes_of(name)));
}

struct subject subject_of_record(const struct sim *sim, struct bytes stored)
{
    struct key_parts parts = {0};
    bool has_name = !key_is_internal(stored) && key_decode(stored, &parts) == OK;

    return subject_in_slot(sim, has_name ? parts.user : stored, key_slot(stored));
}

/* A token and the pages of a collection can be in any partition. */
struct subject subject_of_command(const struct sim *sim, const struct command *command,
                                  unsigned node)
{
    struct subject subject = {.nodes = 1U << node};
    bool is_transaction = command->kind >= COMMAND_QUEUED && command->kind <= COMMAND_BALANCE;

    if (command->has_token) {
        return subject;
    }
    subject.partitions = command->padding_partitions;
    if (command->kind == COMMAND_CONVERGENT && command->is_regional) {
        const char *name = convergent_key_name(sim, command->keys[0]);
        subject.partitions = subject_of_name(sim, name).partitions;
    }
    for (unsigned i = 0; has_plain_keys(command) && i < command->keys_count; i++) {
        const struct sim_key *key = &sim->workload.keys[command->keys[i]];
        subject.partitions |= subject_of_name(sim, key->name).partitions;
    }
    for (unsigned i = 0; is_transaction && i < sim->workload.keys_count; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        if (key->class == KEY_LIST || key->class == KEY_ACCOUNT) {
            subject.partitions |= subject_of_name(sim, key->name).partitions;
        }
    }
    return subject;
}

static bool masks_meet(uint32_t a, uint32_t b)
{
    return a == 0 || b == 0 || (a & b) != 0;
}

static bool subjects_meet(enum excuse_scope scope, struct subject cause, struct subject anomaly)
{
    switch (scope) {
    case SCOPE_KEY:
        return anomaly.key == 0 || anomaly.key == cause.key;
    case SCOPE_PARTITION:
        return masks_meet(cause.partitions, anomaly.partitions);
    case SCOPE_NODE:
        return masks_meet(cause.nodes, anomaly.nodes);
    default:
        return true;
    }
}

/* -- Causes. */

static void causes_add(struct causes *causes, struct cause cause)
{
    if (causes->count == causes->capacity) {
        causes->capacity = MAX((size_t)8, 2 * causes->capacity);
        causes->items = mem_resize(causes->items, causes->capacity * sizeof(cause));
    }
    causes->items[causes->count++] = cause;
}

void excuses_note(struct sim *sim, enum excuse excuse, struct subject subject, uint64_t from_ns,
                  uint64_t until_ns)
{
    ASSERT(from_ns <= until_ns);
    ASSERT(ROWS[excuse].scope != SCOPE_KEY || subject.key != 0);
    ASSERT(ROWS[excuse].scope != SCOPE_PARTITION || subject.partitions != 0);
    ASSERT(ROWS[excuse].scope != SCOPE_NODE || subject.nodes != 0);
    causes_add(&sim->excuses->causes[excuse], (struct cause){subject, from_ns, until_ns});
}

void excuses_note_lasting(struct sim *sim, enum excuse excuse, struct subject subject)
{
    excuses_note(sim, excuse, subject, sim->now_ns, UINT64_MAX);
}

void excuses_end(struct sim *sim, enum excuse excuse)
{
    struct causes *causes = &sim->excuses->causes[excuse];

    for (size_t i = 0; i < causes->count; i++) {
        causes->items[i].until_ns = MIN(causes->items[i].until_ns, sim->now_ns);
    }
}

/* Begin or end the cause that concerns exactly `subject`, if the state has changed. */
static void set_cause(struct sim *sim, enum excuse excuse, struct subject subject, bool *is_open,
                      bool holds)
{
    struct causes *causes = &sim->excuses->causes[excuse];

    if (holds && !*is_open) {
        excuses_note_lasting(sim, excuse, subject);
    }
    for (size_t i = causes->count; !holds && *is_open && i-- > 0;) {
        struct cause *cause = &causes->items[i];
        if (cause->until_ns == UINT64_MAX &&
            memcmp(&cause->subject, &subject, sizeof(subject)) == 0) {
            cause->until_ns = sim->now_ns;
            break;
        }
    }
    *is_open = holds;
}

static void set_cluster_cause(struct sim *sim, enum excuse excuse, bool holds)
{
    set_cause(sim, excuse, (struct subject){0}, &sim->excuses->is_open[excuse], holds);
}

uint32_t excuses_partitions(const struct sim *sim, enum excuse excuse)
{
    const struct causes *causes = &sim->excuses->causes[excuse];
    uint32_t partitions = 0;

    for (size_t i = 0; i < causes->count; i++) {
        if (causes->items[i].from_ns <= sim->now_ns && sim->now_ns < causes->items[i].until_ns) {
            partitions |= causes->items[i].subject.partitions;
        }
    }
    return partitions;
}

/* -- The causes that the nodes show. */

static bool awaits_cleanup(const struct sim *sim, unsigned node, uint16_t partition)
{
    const struct env *env = state_env(sim, node);

    if (env == NULL || !replica_moves_enabled(sim) || partition >= env->options.partitions_count) {
        return false;
    }
    const struct keyspace *keyspace = node_keyspace(sim->nodes[node].core);
    const struct replica_set *set = &keyspace_replica_sets(keyspace, partition)->new;
    return set->w == set->count &&
           keyspace_transfer_reason(keyspace, partition) == TRANSFER_DROPPING &&
           replica_set_index(set, env->options.self) >= 0;
}

/* A cluster that grows, shrinks or has lost a member can have fewer than N replicas. */
static bool are_all_corrupt(const struct sim *sim, unsigned partition)
{
    unsigned count = MIN(sim->swarm.shape.n, sim->swarm.shape.nodes);

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct env *env = state_env(sim, i);
        if (env != NULL && env->serving) {
            const struct replica_list *list = &env->replicas[partition];
            unsigned left = replica_count((list->old != 0 ? list->old : list->new) & ~list->lost);
            count = MIN(count, left);
        }
    }
    return (unsigned)__builtin_popcount(sim->excuses->corrupt_nodes[partition]) >= count;
}

/* A replica finds its corruption only when it reads the record. Two replicas can therefore turn out
 * to be damaged at once although neither knew of it at the time of the other's fault. */
static void observe_joint_damage(struct sim *sim, uint16_t partition)
{
    struct sim_excuses *excuses = sim->excuses;
    unsigned count = 0;

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        bool is_damaged = false;
        count += state_knows(sim, i, partition, &is_damaged) && is_damaged;
    }
    if (count > 1) {
        excuses->together_ns[partition] = sim->now_ns;
    }
}

static void observe_partitions(struct sim *sim, unsigned node)
{
    struct view *view = &sim->excuses->views[node];
    bool has_siblings = sim->swarm.keys[KEY_CAUSAL] > 0;

    for (uint16_t p = 0; p < sim->swarm.partitions; p++) {
        const struct subject subject = {.partitions = 1U << p, .nodes = 1U << node};
        bool cleans = (view->cleanups >> p & 1) != 0, is_damaged = false;

        /* The other nodes learn of the end of a cleanup from the next report. */
        set_cause(sim, EXCUSE_CLEANUP, subject, &cleans,
                  awaits_cleanup(sim, node, p) || (cleans && state_is_left_out(sim, node, p)));
        view->cleanups = (view->cleanups & ~(1U << p)) | (uint32_t)cleans << p;
        if (has_siblings && (view->rebuilds >> p & 1) == 0 &&
            state_knows(sim, node, p, &is_damaged) && is_damaged) {
            view->rebuilds |= 1U << p;
            excuses_note_lasting(sim, EXCUSE_VECTOR_DISCARDED, subject);
        }
        if (has_siblings && sim->excuses->corrupt_nodes[p] != 0 &&
            sim->excuses->together_ns[p] == 0) {
            observe_joint_damage(sim, p);
        }
    }
}

static void observe_restarted_requests(struct sim *sim, unsigned node, const struct env *env)
{
    struct view *view = &sim->excuses->views[node];
    const struct configuration *latest = &sim->nodes[node].core->topology.latest;
    uint64_t generations = (uint64_t)latest->generation << 16 | latest->closed;

    if (view->is_running && generations != 0 &&
        (generations != view->generations || env->options.actor != view->actor)) {
        excuses_note(sim, EXCUSE_ACTOR_GC, (struct subject){0}, sim->now_ns, sim->now_ns);
    }
    if (view->is_running && env->stats.txn_retries > view->txn_retries) {
        excuses_note(sim, EXCUSE_TRANSACTION_REPEATED, (struct subject){0}, sim->now_ns,
                     sim->now_ns);
    }
    view->generations = generations;
    view->actor = env->options.actor;
    view->txn_retries = env->stats.txn_retries;
}

static void observe_times(struct sim *sim, unsigned node, const struct env *env)
{
    struct view *view = &sim->excuses->views[node];
    /* A step that does not enter the replication layer leaves its time behind. */
    int64_t then_ms =
        now_ms(sim) - (int64_t)((sim->nodes[node].core->env.now.ns - env->now.ns) / NS_PER_MS);

    view->wall_ms = env->now.wall_ms - then_ms;
    view->deletion_ms = wall_clock_ms(env) - then_ms;
    view->hybrid_ms = MAX(env->now.wall_ms, (int64_t)(env->hlc >> 16)) - then_ms;
}

static void observe_clocks(struct sim *sim)
{
    int64_t ever_ms = sim->wall_high_ms - sim->wall_low_ms;
    struct spread wall = SPREAD(sim, wall_ms), hybrid = SPREAD(sim, hybrid_ms);
    int64_t deferral_ms = wall.high_ms - SPREAD(sim, deletion_ms).low_ms;

    set_cluster_cause(sim, EXCUSE_TIME_LEAPS, hybrid.high_ms - hybrid.low_ms > RANK_HORIZON_MS);
    set_cluster_cause(sim, EXCUSE_EXPIRY_DISPUTED,
                      ever_ms >= SKEW_MS && wall.high_ms - wall.low_ms > DRIFT_MAX_MS);
    set_cluster_cause(sim, EXCUSE_CONTEXT_AHEAD, ever_ms > CONTEXT_AHEAD_MS);
    set_cluster_cause(sim, EXCUSE_SETTLING_SKEWED, ever_ms > DRIFT_MAX_MS);
    set_cluster_cause(sim, EXCUSE_DELETION_SKEWED, ever_ms >= SKEW_MS);
    set_cluster_cause(sim, EXCUSE_DELETION_DEFERRED, deferral_ms > SKEW_MS);
    set_cluster_cause(sim, EXCUSE_COLLECTION_HIDDEN, deferral_ms > POLLING_MS);
}

/* Note a cause for the partitions of `nodes`, a bit mask, at this moment. */
static void note_partitions_of(struct sim *sim, enum excuse excuse, uint32_t nodes)
{
    const struct swarm *swarm = &sim->swarm;
    struct subject subject = {0};

    for (unsigned p = 0; p < swarm->partitions; p++) {
        const uint16_t *replicas = place_replicas(sim->invariants.place, p);
        for (unsigned i = 0; i < place_replicas_count(sim->invariants.place); i++) {
            bool may_hold = (nodes >> replicas[i] & 1) != 0 || members_replicas_change(sim) ||
                            swarm->layout.count > 0;
            subject.partitions |= (uint32_t)may_hold << p;
        }
    }
    if (subject.partitions != 0) {
        excuses_note(sim, excuse, subject, sim->now_ns, sim->now_ns);
    }
}

void excuses_observe(struct sim *sim, unsigned node)
{
    const struct sim_node *machine = &sim->nodes[node];
    const struct env *env = state_env(sim, node);
    const struct subject subject = {.nodes = 1U << node};
    struct view *view = &sim->excuses->views[node];

    if (view->boots != machine->boots) {
        view->boots = machine->boots;
        view->is_running = false;
        excuses_note(sim, EXCUSE_NODE_STARTS, subject, machine->boot_at_ns,
                     machine->boot_at_ns + START_MS * NS_PER_MS);
        if (sim->swarm.has_victim && node == sim->swarm.victim && machine->boots > 1) {
            note_partitions_of(sim, EXCUSE_REPLICA_RESTARTS, 1U << node);
        }
    }
    set_cause(sim, EXCUSE_NODE_STOPS, subject, &view->is_stopping,
              machine->core != NULL && machine->core->env.state == NODE_STOPPING);
    observe_partitions(sim, node);
    if (env != NULL) {
        observe_restarted_requests(sim, node, env);
        observe_times(sim, node, env);
    }
    view->is_running = env != NULL;
    observe_clocks(sim);
}

/* A node that has ended takes no further step, and a node learns last that it has left. */
static void observe_all(struct sim *sim)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        set_cause(sim, EXCUSE_NODE_HAS_LEFT, (struct subject){.nodes = 1U << i},
                  &sim->excuses->views[i].has_left, member_has_left(sim, i));
        if (sim->nodes[i].core == NULL) {
            excuses_observe(sim, i);
        }
    }
}

/* -- The causes that faults bring about. */

void excuses_on_corruption(struct sim *sim, unsigned node, struct bytes stored)
{
    struct sim_excuses *excuses = sim->excuses;
    const struct subject subject = subject_of_record(sim, stored);
    unsigned partition = invariants_partition(sim, stored);

    excuses_note_lasting(sim, EXCUSE_VECTOR_DISCARDED, subject);
    causes_add(&excuses->corrupt_keys, (struct cause){subject, sim->now_ns, UINT64_MAX});
    excuses->corrupt_nodes[partition] |= 1U << node;
    if (excuses->together_ns[partition] == 0 &&
        (sim->damaged_last[partition] & ~(1U << node)) != 0) {
        excuses->together_ns[partition] = sim->now_ns;
    }
    if (replica_count(sim->damaged_last[partition] | 1U << node) >= MAX(sim->swarm.shape.w, 2U)) {
        excuses_note_lasting(sim, EXCUSE_DOTS_WITHHELD, subject);
    }
}

/* Replicas that are damaged at once first send their writes to an intact one. That fails only if
 * the logs are too short, a link is cut, reads fail, or no replica is intact. */
static void note_corrupt_keys(struct sim *sim)
{
    struct sim_excuses *excuses = sim->excuses;
    struct causes *keys = &excuses->corrupt_keys;
    const uint64_t *marks = sim->marks.counts;
    bool may_lag = sim->swarm.log_small ||
                   marks[MARK_LINK_CUT] + marks[MARK_LINK_CUT_ONE_WAY] > 0 ||
                   sim->damage.failing_nodes != 0;

    for (enum mark split = MARK_ISOLATE_ONE; split <= MARK_FLAPPING; split++) {
        may_lag |= marks[split] > 0;
    }
    for (size_t i = keys->count; i-- > 0;) {
        const struct cause key = keys->items[i];
        unsigned p = (unsigned)__builtin_ctz(key.subject.partitions);
        bool are_several = __builtin_popcount(excuses->corrupt_nodes[p]) > 1;
        if (excuses->together_ns[p] != 0 && ((may_lag && are_several) || are_all_corrupt(sim, p))) {
            excuses_note(sim, EXCUSE_CORRUPT_TOGETHER, key.subject,
                         MAX(key.from_ns, excuses->together_ns[p]), UINT64_MAX);
            excuses_note(sim, EXCUSE_DOTS_WITHHELD, key.subject, excuses->together_ns[p],
                         UINT64_MAX);
            keys->items[i] = keys->items[--keys->count];
        }
    }
}

void excuses_on_failed_nodes(struct sim *sim, uint32_t nodes)
{
    if (nodes != 0 &&
        (sim->swarm.shape.nodes > sim->swarm.shape.n || members_replicas_change(sim))) {
        note_partitions_of(sim, EXCUSE_FORWARDED_WRITE, nodes);
    }
}

void excuses_on_data_loss(struct sim *sim)
{
    sim->data_losses++;
    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        if (key->on_fallbacks && sim->data_losses - key->data_losses == sim->swarm.shape.w) {
            excuses_note_lasting(sim, EXCUSE_HINTS_LOST, subject_of_name(sim, key->name));
        }
    }
}

/* -- The interface of the checkers. */

/* Return the first cause by which a row allows `anomaly`, or NULL. */
static const struct cause *find_cause(const struct sim *sim, enum excuse excuse,
                                      const struct anomaly *anomaly)
{
    const struct excuse_row *row = &ROWS[excuse];
    const struct causes *causes = &sim->excuses->causes[excuse];
    uint64_t until_ns = anomaly->until_ns != 0 ? anomaly->until_ns : sim->now_ns;
    uint64_t from_ns = row->at_end ? until_ns : anomaly->from_ns;

    for (size_t i = 0; i < causes->count && (row->kinds & anomaly->kinds) != 0; i++) {
        const struct cause *cause = &causes->items[i];
        if (cause->from_ns <= until_ns && from_ns <= cause->until_ns &&
            subjects_meet(row->scope, cause->subject, anomaly->subject)) {
            return row->has_symptom == NULL || row->has_symptom(sim, anomaly) ? cause : NULL;
        }
    }
    return NULL;
}

bool excuses_allow(struct sim *sim, const struct anomaly *anomaly)
{
    observe_all(sim);
    note_corrupt_keys(sim);
    for (enum excuse excuse = 0; excuse < EXCUSES_COUNT; excuse++) {
        if (find_cause(sim, excuse, anomaly) != NULL) {
            sim->marks.excuses[excuse] = 1;
            return true;
        }
    }
    return false;
}

bool excuses_allow_ever(struct sim *sim, unsigned kinds, struct subject subject)
{
    return excuses_allow(sim, &(struct anomaly){.kinds = kinds, .subject = subject});
}

bool excuses_withdraw_failure(struct sim *sim, const struct anomaly *anomaly)
{
    if (sim->failed == CHECK_NONE || !excuses_allow(sim, anomaly)) {
        return false;
    }
    trace_line(&sim->trace, sim->now_ns, "that failure is excused");
    sim->failed = CHECK_NONE;
    sim->detail[0] = '\0';
    return true;
}

struct period excuses_period(const struct sim *sim, const struct anomaly *anomaly)
{
    struct period period = {UINT64_MAX, 0};

    for (enum excuse excuse = 0; excuse < EXCUSES_COUNT; excuse++) {
        const struct cause *cause = find_cause(sim, excuse, anomaly);
        if (cause != NULL) {
            period.from_ns = MIN(period.from_ns, cause->from_ns);
            period.until_ns = MAX(period.until_ns, cause->until_ns);
        }
    }
    ASSERT(period.from_ns <= period.until_ns);
    return period;
}

void excuses_init(struct sim *sim)
{
    sim->excuses = mem_alloc_zero(1, sizeof(*sim->excuses));
    excuses_note(sim, EXCUSE_CLUSTER_STARTS, (struct subject){0}, 0, START_MS * NS_PER_MS);
}

void excuses_release(struct sim *sim)
{
    for (enum excuse excuse = 0; excuse < EXCUSES_COUNT; excuse++) {
        mem_free(sim->excuses->causes[excuse].items);
    }
    mem_free(sim->excuses->corrupt_keys.items);
    mem_free(sim->excuses);
}
