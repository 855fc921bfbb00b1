#include "tests/sim/check/hints.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/time_units.h"
#include "keyspace/membership.h"
#include "keyspace/modules.h"
#include "keyspace/undo/kept_flush.h"
#include "quorum/hints/hint_store.h"
#include "quorum/record/key.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"
#include "tests/lib/fakes/memory.h"
#include "tests/sim/sim.h"

enum {
    ACTOR_RANDOM_BITS = 44,
    CLOCK_LEAD_MS = 1100, /* After a crash, a hybrid clock starts up to a second ahead. */
};

static const char NOT_ACCEPTED[] = "although no such write was accepted";

struct sim_hint {
    struct sim_hint *before;
    unsigned node, partition;
    /* The node's counters at the write. The hint is durable once a later commit is. */
    uint64_t boots, committed;
    uint64_t stamp, sequence;
    uint64_t key_hash, value; /* Hash of the client key, and the value id (0 for a tombstone). */
    struct bytes key;
    uint16_t target;
    bool gone, lost; /* Deleted by the node; lost in a crash. */
    uint32_t dots_count;
    struct dot dots[]; /* The hint's own dot, then the dots of hints merged into it. */
};

void hints_sim_init(struct sim *sim)
{
    map_init(&sim->hints.by_name);
    sim->hints.last = NULL;
}

void hints_sim_release(struct sim *sim)
{
    map_release(&sim->hints.by_name);
}

static uint64_t name_of(unsigned node, struct bytes key)
{
    uint8_t number[4];
    be32_set(number, node);
    return hash_xxh3_2((struct bytes){number, sizeof(number)}, key);
}

static bool has_dot(const struct sim_hint *hint, struct dot dot)
{
    for (uint32_t i = 0; i < hint->dots_count; i++) {
        if (dot_equal(hint->dots[i], dot)) {
            return true;
        }
    }
    return false;
}

/* Check that the hint's write is durable on its coordinator. */
static void check_durable(struct sim *sim, unsigned node, const struct sim_hint *hint)
{
    const struct sim_dot *first = invariants_dot(sim, hint->partition, hint->dots[0]);
    uint64_t issuer = (hint->dots[0].actor >> ACTOR_RANDOM_BITS) - 1;
    if (first == NULL || first->node != issuer || sim->nodes[issuer].core == NULL ||
        first->boots != sim->nodes[issuer].boots) {
        return; /* The write was superseded at once, or its coordinator has exited. */
    }
    if (sim->nodes[issuer].durable <= first->committed) {
        sim_fail(sim, CHECK_HINT, "n%u stores a hint for n%u that coordinator n%u has not synced",
                 node + 1, hint->target + 1U, first->node + 1);
    }
}

void hints_on_put(struct sim *sim, unsigned node, const struct effect_disk_put *effect)
{
    struct hint kept;
    struct key_parts parts;
    arena_reset(&sim->invariants.scratch);
    enum err err = hint_decode(effect->key, effect->value, &sim->invariants.scratch, &kept);
    if (err != OK || key_decode(kept.key, &parts) != OK) {
        sim_fail(sim, CHECK_HINT, "n%u stores a hint that cannot be decoded", node + 1);
        return;
    }
    size_t size = sizeof(struct sim_hint) + (kept.joined_count + 1) * sizeof(struct dot);
    struct sim_hint *hint = arena_alloc_zero(&sim->invariants.arena, size);
    hint->node = node;
    hint->key = arena_copy_bytes(&sim->invariants.arena, kept.key);
    hint->partition = invariants_partition(sim, kept.key);
    hint->boots = sim->nodes[node].boots;
    hint->committed = sim->nodes[node].committed;
    hint->stamp = sim->stamp;
    hint->sequence = kept.sequence;
    hint->key_hash = hash_xxh3(parts.user);
    hint->value = workload_value_id(sim, kept.version.payload);
    hint->target = kept.target;
    hint->dots[hint->dots_count++] = kept.version.dot;
    for (uint32_t i = 0; i < kept.joined_count; i++) {
        hint->dots[hint->dots_count++] = kept.joined[i];
    }
    hint->before = sim->hints.last;
    sim->hints.last = hint;
    (void)map_set(&sim->hints.by_name, name_of(node, effect->key), hint);
    if (kept.version.kind == VERSION_TOMBSTONE) {
        sim_mark(sim, MARK_HINT_DELETE);
    }
    check_durable(sim, node, hint);
}

/* Return whether another hint on the same node and for the same target carries `dot`. */
static bool is_carried(const struct sim *sim, const struct sim_hint *dropped, struct dot dot)
{
    for (const struct sim_hint *hint = sim->hints.last; hint != NULL; hint = hint->before) {
        if (hint != dropped && !hint->gone && !hint->lost && hint->node == dropped->node &&
            hint->target == dropped->target && hint->partition == dropped->partition &&
            has_dot(hint, dot)) {
            return true;
        }
    }
    return false;
}

void hints_on_delete(struct sim *sim, unsigned node, const struct effect_disk_delete *effect)
{
    struct sim_hint *hint = map_get(&sim->hints.by_name, name_of(node, effect->key));
    if (clone_is_duplicated(sim, node)) {
        return; /* The hint may have been cloned with the disk. */
    }
    if (hint == NULL) {
        sim_fail(sim, CHECK_HINT, "n%u deletes a hint that it never stored", node + 1);
        return;
    }
    hint->gone = true;
    /* Excuse: That a deleted hint has reached its target is not checked if the replicas change, if
     * either node has a clone, or if the target has since exited or lost data. */
    if (members_replicas_change(sim) || clone_is_duplicated(sim, hint->target)) {
        return; /* The hint may have gone to another replica. */
    }
    const struct sim_node *target = &sim->nodes[hint->target];
    const struct keyspace *keyspace = target->core == NULL ? NULL : node_keyspace(target->core);
    if (keyspace == NULL || target->durable == 0 ||
        keyspace_transfer_reason(keyspace, (uint16_t)hint->partition) == TRANSFER_CORRUPT ||
        keyspace_transfer_reason(keyspace, (uint16_t)hint->partition) == TRANSFER_DATA_LOSS) {
        return; /* The target has exited or discarded its version vector since it acknowledged. */
    }
    const struct dotset *vector = keyspace_dotset(keyspace, (uint16_t)hint->partition);
    for (uint32_t i = 0; i < hint->dots_count; i++) {
        bool has = dotset_has(vector, hint->dots[i]) ||
                   vnode_transfer_covers(&keyspace->vnode.vnodes, (uint16_t)hint->partition,
                                         hint->key, hint->dots[i]);
        if (!has && !is_carried(sim, hint, hint->dots[i])) {
            sim_fail(sim, CHECK_HINT,
                     "n%u deletes a hint for n%u, which lacks the write (%" PRIx64 ", %" PRIu64 ")",
                     node + 1, hint->target + 1U, hint->dots[i].actor, hint->dots[i].counter);
            return;
        }
    }
}

void hints_on_start(struct sim *sim, unsigned node)
{
    struct buf value;
    buf_init(&value, SIZE_MAX);
    for (struct sim_hint *hint = sim->hints.last; hint != NULL; hint = hint->before) {
        uint8_t key[HINT_KEY_SIZE];
        if (hint->node != node || hint->lost) {
            continue;
        }
        hint_key(hint->target, hint->sequence, key);
        buf_clear(&value);
        bool found = storage_get(sim->nodes[node].storage, STORAGE_HINT,
                                 (struct bytes){key, sizeof(key)}, STORAGE_TIER_ALL, &value) == OK;
        hint->lost = !found && !hint->gone;
        hint->gone = hint->gone && !found;
    }
    buf_release(&value);
}

void hints_on_stats(struct sim *sim, unsigned node, const struct quorum_stats *stats)
{
    uint64_t came = stats->hints_recovered + stats->hints_stored;
    uint64_t went = stats->hints_delivered + stats->hints_merged + stats->hints_corrupt;
    const struct {
        uint64_t count;
        enum mark mark;
    } REACHED[] = {
        {stats->hints_stored, MARK_HINT_STORED},    {stats->hints_delivered, MARK_HINT_DELIVERED},
        {stats->hints_merged, MARK_HINT_MERGED},    {stats->hints_recovered, MARK_HINT_RECOVERED},
        {stats->hints_rejected, MARK_HINT_REFUSED}, {stats->sloppy_writes, MARK_SLOPPY_WRITE},
    };
    for (size_t i = 0; i < ARRAY_COUNT(REACHED); i++) {
        sim->marks.counts[REACHED[i].mark] += REACHED[i].count;
    }
    if (came != went + stats->hints_pending) {
        sim_fail(sim, CHECK_HINT,
                 "n%u received %" PRIu64 " hints, deleted %" PRIu64 " and still has %" PRIu64,
                 node + 1, came, went, stats->hints_pending);
    }
}

/* Return whether the hint is durable on its node, or was until it was deleted. */
static bool is_durable(const struct sim *sim, const struct sim_hint *hint)
{
    const struct sim_node *node = &sim->nodes[hint->node];
    if (node->core == NULL || node->boots != hint->boots) {
        return !hint->lost; /* A loss is detected only at the next start. */
    }
    return node->durable > hint->committed;
}

/* Return the nodes from which the key's partition is moving away, as far as any node knows. They
 * can serve as fallbacks without a hint (tally_sloppy). */
static uint32_t outgoing_replicas(const struct sim *sim, const char *key)
{
    uint32_t nodes = 0;

    for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
        if (sim->nodes[node].core == NULL) {
            continue;
        }
        const struct env *env = &node_keyspace(sim->nodes[node].core)->env;
        uint32_t partition = slot_partition(slot_of(bytes_of(key)), env->options.partitions_count);
        const struct replica_list *list = &env->replicas[partition];
        const struct replica_sets *sets = &env->replica_sets[partition];
        for (unsigned i = 0; i < list->count; i++) {
            if ((list->new >> i & 1) == 0) {
                nodes |= 1U << list->members[i];
            }
        }
        for (unsigned i = 0; i < sets->leaving_count; i++) {
            nodes |= 1U << sets->leaving[i];
        }
    }
    return nodes;
}

void hints_on_reply(struct sim *sim, const char *key, uint64_t value, uint64_t stamp,
                    unsigned fallbacks)
{
    uint64_t key_hash = hash_xxh3(bytes_of(key));
    /* Excuse: During a move, an outgoing replica counts as a fallback of a sloppy write, without a
     * check that it has stored the write. */
    uint32_t nodes = outgoing_replicas(sim, key);
    for (const struct sim_hint *hint = sim->hints.last; hint != NULL; hint = hint->before) {
        if (hint->key_hash == key_hash && hint->value == value &&
            (value != 0 || hint->stamp >= stamp) && is_durable(sim, hint)) {
            nodes |= 1U << hint->node;
        }
    }
    if ((unsigned)__builtin_popcount(nodes) < fallbacks) {
        sim_fail(sim, CHECK_HINT,
                 "a write of %s counted %u fallbacks, but %d have the hint on disk", key, fallbacks,
                 __builtin_popcount(nodes));
    }
}

static void count_hint(void *count, struct bytes key, struct bytes value)
{
    (void)value;
    *(uint64_t *)count += bytes_compare(key, kept_entries_begin()) < 0;
}

bool hints_are_stored(struct sim *sim, unsigned node)
{
    uint64_t count = 0;

    memory_for_each(sim->nodes[node].storage, STORAGE_HINT, count_hint, &count);
    return count > 0;
}

bool hints_are_gone(struct sim *sim, char *detail, size_t detail_size)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (hints_are_stored(sim, i) && !member_has_left(sim, i)) {
            (void)snprintf(detail, detail_size, "n%u still stores hints", i + 1);
            return false;
        }
    }
    return true;
}

/* -- The final value. */

/* Return whether `later` must outrank `earlier`. */
/* Excuse: With a sloppy quorum, only the final value of a key is checked. Its writes are ordered by
 * clocks, so one need not replace another that has ended less than the error of the clocks before,
 * or whose outcome is unknown, or in a run in which clocks jump. */
static bool replaces(const struct sim *sim, const struct history_op *later,
                     const struct history_op *earlier)
{
    const struct swarm *swarm = &sim->swarm;
    uint64_t drift_ms = sim->now_ns / NS_PER_MS * (uint64_t)swarm->wall_drift_ppm / 1000000;
    uint64_t error_ms = 2 * ((uint64_t)swarm->wall_spread_ms + drift_ms) +
                        (uint64_t)swarm->wall_step_ms + CLOCK_LEAD_MS;

    return later->kind != LIN_GET && later->status == HISTORY_DONE &&
           earlier->status == HISTORY_DONE && !swarm->faults[FAULT_CLOCK] &&
           earlier->ret_ns + error_ms * NS_PER_MS < later->invoke_ns;
}

static bool is_replaced(const struct sim *sim, const struct history *history,
                        const struct history_op *op)
{
    for (size_t i = 0; i < history->count; i++) {
        if (replaces(sim, &history->ops[i], op)) {
            return true;
        }
    }
    return false;
}

/* Return NULL if the history allows the final value `shown`, which is 0 for none. Otherwise return
 * what is wrong with it. */
static const char *judge_value(const struct sim *sim, const struct history *history, uint64_t shown)
{
    bool is_written = false, is_accepted = false;

    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        if (op->kind == LIN_GET || op->status == HISTORY_REFUSED) {
            continue;
        }
        is_written = is_written || (op->kind != LIN_DEL && op->status == HISTORY_DONE);
        if (shown == (op->kind == LIN_DEL ? 0 : op->value)) {
            if (!is_replaced(sim, history, op)) {
                return NULL;
            }
            is_accepted = true;
        }
    }
    if (shown == 0) {
        return is_written ? "although an acknowledged write was not deleted" : NULL;
    }
    return is_accepted ? "which an acknowledged write or delete has replaced" : NOT_ACCEPTED;
}

void hints_check_key(struct sim *sim, const struct sim_key *key)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes && sim->converged; i++) {
        uint64_t shown = key->audit_value[member_has_left(sim, i) ? 0 : i];
        const char *problem = judge_value(sim, &key->history, shown);
        if (problem != NULL &&
            (problem == NOT_ACCEPTED ||
             !workload_excuses(sim, key, ANOMALY_LOST_SLOPPY_WRITE | ANOMALY_LOST_WRITE))) {
            sim_fail(sim, CHECK_HINT, "key %s: n%u returned value %" PRIu64 " in the audit, %s",
                     key->name, i + 1, shown, problem);
        }
    }
}
