/* tests/sim/check/converge.c - checks that all replicas of each partition have converged. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "quorum/maintenance.h"
#include "quorum/membership.h"
#include "quorum/quorum.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/stats.h"
#include "tests/sim/check/blobs.h"
#include "tests/sim/check/pages.h"
#include "tests/sim/sim.h"

enum {
    PARTITIONS_MAX = 64,
    CLOSE_MS = 1000,
    SCAN_BYTES_MAX = 256 << 20,
    SCAN_ENTRIES_MAX = 1 << 20,
};

/* Return whether the replicas of `partition` are ready and have equal version vectors. If not,
 * describe the problem in `detail`. Bit i of `*replicas` is set if node i is a replica. */
static bool clocks_agree(struct sim *sim, unsigned partition, unsigned *replicas, char *detail,
                         size_t size)
{
    const struct dotset *first = NULL;
    unsigned first_node = 0;
    *replicas = 0;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (member_has_left(sim, i)) {
            continue;
        }
        const struct node *core = sim->nodes[i].core;
        const struct quorum *quorum = core == NULL ? NULL : node_quorum(core);
        if (quorum == NULL) {
            (void)snprintf(detail, size, "n%u is not serving", i + 1);
            return false;
        }
        if (quorum_sync_reason(quorum, (uint16_t)partition) != SYNC_NONE) {
            (void)snprintf(detail, size, "partition %u is still catching up on n%u", partition,
                           i + 1);
            return false;
        }
        const struct dotset *clock = quorum_dotset(quorum, (uint16_t)partition);
        const struct replica_sets *now = quorum_replica_sets(quorum, (uint16_t)partition);
        if (clock == NULL || clock->count == 0 || replica_set_index(&now->new, (uint16_t)i) < 0) {
            continue; /* A former replica may keep its version vector. */
        }
        *replicas |= 1U << i;
        /* The checker learns of some dots only from the log segment, at the end of the batch. */
        bool has_open_batch = sim->nodes[i].turn_open && sim->nodes[i].turn_writes;
        if (!has_open_batch && !invariants_clock_is_true(sim, partition, clock)) {
            sim_fail(sim, CHECK_UNISSUED_DOT,
                     "the version vector of partition %u on n%u has unissued dots", partition,
                     i + 1);
        }
        if (first != NULL && !dotset_equal(first, clock)) {
            (void)snprintf(detail, size, "version vectors of partition %u differ on n%u and n%u",
                           partition, first_node + 1, i + 1);
            return false;
        }
        first = clock;
        first_node = i;
    }
    unsigned wanted = MIN(sim->swarm.shape.n, sim->swarm.shape.nodes - sim->swarm.leavers +
                                                  (sim->members.returned != 0));
    wanted = replica_moves_enabled(sim) ? replica_moves_count(sim, partition) : wanted;
    if (first != NULL && (unsigned)__builtin_popcount(*replicas) != wanted) {
        (void)snprintf(detail, size,
                       "partition %u is stored on nodes %x (bit mask), expected %u nodes",
                       partition, *replicas, wanted);
        return false;
    }
    return true;
}

/* One hash per partition over the records of a node. */
struct contents {
    uint64_t hashes[PARTITIONS_MAX];
};

static uint64_t hash_version(uint64_t before, struct bytes key, const struct version *version)
{
    const uint64_t parts[6] = {before,
                               hash_xxh3(key),
                               version->dot.actor,
                               version->dot.counter,
                               version->timestamp,
                               hash_xxh3(version->payload)};
    return hash_xxh3((struct bytes){(const uint8_t *)parts, sizeof(parts)});
}

/* Return whether the wall clocks are close enough for replicas to agree on expiry. */
static bool clocks_are_close(const struct sim *sim)
{
    return sim->wall_high_ms - sim->wall_low_ms < CLOSE_MS;
}

/* Hash the records of `node`. Return false, with a message in `detail`, if the node stores
 * something that should be gone. */
static bool contents_of(struct sim *sim, unsigned node, struct contents *out, char *detail,
                        size_t size)
{
    struct storage_entry *entries = NULL;
    size_t count = 0;
    bool more = false;
    struct storage_range range = {
        .family = STORAGE_DATA, .entries_max = SCAN_ENTRIES_MAX, .bytes_max = SCAN_BYTES_MAX};
    struct arena *scratch = &sim->invariants.scratch;
    arena_reset(scratch);
    enum err err = storage_scan(sim->nodes[node].storage, &range, scratch, &entries, &count, &more);
    ASSERT(err == OK);
    ASSERT(!more);
    memset(out, 0, sizeof(*out));
    for (size_t i = 0; i < count; i++) {
        struct object object;
        struct bytes key = entries[i].key;
        unsigned partition = invariants_partition(sim, key);
        ASSERT(partition < PARTITIONS_MAX);
        err = object_decode(entries[i].value, key, scratch, &object);
        if (err != OK) {
            (void)snprintf(detail, size, "n%u holds a corrupt record", node + 1);
            return false;
        }
        const struct dotset *clock =
            quorum_dotset(node_quorum(sim->nodes[node].core), (uint16_t)partition);
        for (uint32_t j = 0; j < object.residual_count; j++) {
            if (!dotset_has(clock, object.residual[j])) {
                (void)snprintf(detail, size, "n%u has a residual dot of %.*s that never arrived",
                               node + 1, (int)MIN(key.size, (size_t)40),
                               (const char *)key.data + 8);
                return false;
            }
        }
        for (uint32_t j = 0; j < object.versions_count; j++) {
            uint8_t kind = object.versions[j].kind;
            if (!dotset_has(clock, object.versions[j].dot)) {
                (void)snprintf(detail, size, "n%u has an orphaned write of %.*s", node + 1,
                               (int)MIN(key.size, (size_t)40), (const char *)key.data + 8);
                return false;
            }
            if (kind == VERSION_INTENT || key_is_decision(key)) {
                (void)snprintf(detail, size, "n%u still holds %s in partition %u", node + 1,
                               kind == VERSION_INTENT ? "an intent" : "a decision", partition);
                return false;
            }
            if (kind == VERSION_TOMBSTONE || kind == VERSION_RANGE_TOMBSTONE) {
                (void)snprintf(detail, size, "n%u still holds a tombstone of %.*s", node + 1,
                               (int)MIN(key.size, (size_t)40), (const char *)key.data + 8);
                return false;
            }
            if (object.versions[j].expiry_ms == 0 || clocks_are_close(sim)) {
                out->hashes[partition] =
                    hash_version(out->hashes[partition], key, &object.versions[j]);
            }
        }
    }
    return true;
}

void invariants_explain(struct sim *sim)
{
    struct buf text;
    buf_init(&text, 1 << 20);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        struct storage_entry *entries = NULL;
        size_t count = 0;
        bool more = false;
        struct storage_range range = {
            .family = STORAGE_DATA, .entries_max = SCAN_ENTRIES_MAX, .bytes_max = SCAN_BYTES_MAX};
        arena_reset(&sim->invariants.scratch);
        if (!node_is_up(sim, i)) { /* The node has left or failed to start. */
            continue;
        }
        if (storage_scan(sim->nodes[i].storage, &range, &sim->invariants.scratch, &entries, &count,
                         &more) != OK) {
            continue;
        }
        for (size_t j = 0; j < count; j++) {
            struct object object;
            struct key_parts parts = {0};
            if (key_decode(entries[j].key, &parts) != OK ||
                object_decode(entries[j].value, entries[j].key, &sim->invariants.scratch,
                              &object) != OK) {
                continue;
            }
            for (uint32_t k = 0; k < object.versions_count; k++) {
                const struct version *version = &object.versions[k];
                buf_printf(&text,
                           "   n%u partition %u %.*s: dot %" PRIx64 " %" PRIu64 " at %" PRIx64
                           " kind %u flags %u expiry %" PRId64 " residual %u, %.*s\n",
                           i + 1, invariants_partition(sim, entries[j].key), (int)parts.user.size,
                           (const char *)parts.user.data, version->dot.actor, version->dot.counter,
                           version->timestamp, version->kind, version->flags, version->expiry_ms,
                           object.residual_count, (int)MIN(version->payload.size, (size_t)16),
                           (const char *)version->payload.data);
            }
        }
    }
    sim_explain(sim, (const char *)text.data, text.size);
    buf_release(&text);
}

/* Return whether all dot logs are empty, as they must be once all replicas have every write. */
static bool logs_are_empty(const struct sim *sim, char *detail, size_t detail_size)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        struct quorum_stats stats;
        if (member_has_left(sim, i)) {
            continue;
        }
        quorum_stats(node_quorum(sim->nodes[i].core), &stats);
        if (stats.log_entries > 0) {
            (void)snprintf(detail, detail_size, "the log of n%u still has %" PRIu64 " dots", i + 1,
                           stats.log_entries);
            return false;
        }
    }
    return true;
}

/* Return whether no replica was rebuilt without an injected fault. Such a rebuild would hide a
 * replication bug. */
static bool nothing_was_rebuilt(const struct sim *sim, char *detail, size_t detail_size)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes && !sim->swarm.faults[FAULT_SILENT_LOSS]; i++) {
        struct quorum_stats stats;
        if (member_has_left(sim, i)) {
            continue;
        }
        quorum_stats(node_quorum(sim->nodes[i].core), &stats);
        bool noticed = stats.corrupt_records > 0 ||
                       (sim->swarm.faults[FAULT_CORRUPTION] && stats.startup_check_failures > 0);
        if (stats.scrub_corrupt_vnodes > 0 && !noticed) {
            (void)snprintf(detail, detail_size,
                           "the replica comparison on n%u found a difference without a fault",
                           i + 1);
            return false;
        }
    }
    return true;
}

/* Return whether actor GC has removed all unused actors beyond the allowed number. A startup
 * integrity check can delay actor GC by ten minutes, so runs with one are exempt. */
static bool clocks_are_short(const struct sim *sim, char *detail, size_t detail_size)
{
    unsigned there = 0, most = sim->swarm.actor_gc_threshold;

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        struct quorum_stats stats = {0};
        if (!member_has_left(sim, i)) {
            there++;
            quorum_stats(node_quorum(sim->nodes[i].core), &stats);
        }
        most = stats.startup_check_failures > 0 ? 0 : most;
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes && most > 0 && members_agree(sim); i++) {
        unsigned actors =
            member_has_left(sim, i) ? 0 : quorum_actors_max(node_quorum(sim->nodes[i].core));
        if (actors > there + most) {
            (void)snprintf(detail, detail_size,
                           "version vectors on n%u have %u actors for %u nodes", i + 1, actors,
                           there);
            return false;
        }
    }
    return true;
}

/* Every node reports a quorum for every partition, whether or not it is a replica. */
static bool quorums_are_reported(const struct sim *sim, char *detail, size_t detail_size)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        for (unsigned p = 0; p < sim->swarm.partitions && !member_has_left(sim, i); p++) {
            if (!quorum_partition_reachable(node_quorum(sim->nodes[i].core), (uint16_t)p)) {
                (void)snprintf(detail, detail_size, "n%u reports no quorum for partition %u", i + 1,
                               p);
                return false;
            }
        }
    }
    return true;
}

bool invariants_converged(struct sim *sim, char *detail, size_t detail_size)
{
    unsigned replicas[PARTITIONS_MAX];
    struct contents contents[SIM_NODES_MAX];
    if (!members_settled(sim, detail, detail_size) ||
        !replica_moves_settled(sim, detail, detail_size) ||
        !hints_are_gone(sim, detail, detail_size)) {
        return false;
    }
    for (unsigned partition = 0; partition < sim->swarm.partitions; partition++) {
        if (!clocks_agree(sim, partition, &replicas[partition], detail, detail_size)) {
            return false;
        }
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (!member_has_left(sim, i) && !contents_of(sim, i, &contents[i], detail, detail_size)) {
            return false;
        }
    }
    for (unsigned partition = 0; partition < sim->swarm.partitions; partition++) {
        unsigned first = (unsigned)__builtin_ctz(replicas[partition] | 1U << SIM_NODES_MAX);
        for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
            bool is_replica = (replicas[partition] >> i & 1) != 0;
            uint64_t wanted = is_replica ? contents[first].hashes[partition] : 0;
            if (!member_has_left(sim, i) && contents[i].hashes[partition] != wanted) {
                (void)snprintf(detail, detail_size, "records of partition %u differ on n%u and n%u",
                               partition, first + 1, i + 1);
                return false;
            }
        }
    }
    return blobs_are_referenced(sim, detail, detail_size) &&
           pages_are_exact(sim, detail, detail_size) && logs_are_empty(sim, detail, detail_size) &&
           nothing_was_rebuilt(sim, detail, detail_size) &&
           clocks_are_short(sim, detail, detail_size) &&
           quorums_are_reported(sim, detail, detail_size);
}
