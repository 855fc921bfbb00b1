#include "tests/sim/faults/replica_moves.h"

#include <stdio.h>
#include <string.h>

#include "keyspace/membership.h"
#include "keyspace/stats.h"
#include "node/wiring.h"
#include "tests/sim/sim.h"

enum { CHOSEN_MAX = 8, HURRY_MS = 20, BEHIND_MS = 10, OTHER_SHAPE_ONE_IN = 8, CANCEL_ONE_IN = 16 };

/* The most recent replica sets of one partition, oldest first. */
struct chosen {
    struct replica_sets list[CHOSEN_MAX];
    unsigned count;
    uint32_t joined; /* Bit i: node i has caught up in the newest epoch. */
};

struct replica_moves {
    struct sim_event event, fetch;
    uint64_t behind[SIM_NODES_MAX]; /* Each node's count of unknown epochs at its last fetch. */
    struct prng prng;               /* Separate, so that other random choices are unaffected. */
    uint64_t epoch;
    struct chosen *partitions;
};

static struct replica_sets *newest(const struct sim *sim, unsigned partition)
{
    struct chosen *chosen = &sim->moves->partitions[partition];
    return &chosen->list[chosen->count - 1];
}

void replica_moves_init(struct sim *sim)
{
    sim->moves = mem_alloc_zero(1, sizeof(*sim->moves));
    prng_init(&sim->moves->prng, sim->swarm.seed ^ 0x4f574e455253ULL);
    sim->moves->epoch = 1;
    sim->moves->partitions =
        mem_alloc_zero(sim->swarm.partitions, sizeof(sim->moves->partitions[0]));
}

void replica_moves_release(struct sim *sim)
{
    sim_cancel(sim, &sim->moves->event);
    sim_cancel(sim, &sim->moves->fetch);
    mem_free(sim->moves->partitions);
    mem_free(sim->moves);
}

bool replica_moves_enabled(const struct sim *sim)
{
    return sim->swarm.moves_gap_ns > 0;
}

/* Return the quorum state of a node that is serving and not paused, or NULL. */
static const struct keyspace *serving(const struct sim *sim, unsigned node)
{
    const struct sim_node *at = &sim->nodes[node];
    bool ready = at->state == MACHINE_UP && at->paused_until_ns <= sim->now_ns &&
                 at->core != NULL && at->core->env.state == NODE_SERVING;
    return ready ? at->core->env.keyspace : NULL;
}

/* Append a replica set with R and W, as in "n1 n2 n3 2/2". */
static void put_set(struct buf *out, const struct replica_set *set)
{
    for (unsigned i = 0; i < set->count; i++) {
        buf_printf(out, "n%u ", set->members[i] + 1U);
    }
    buf_printf(out, "%u/%u", set->r, set->w);
}

/* Add a change of the replica set to the trace. */
static void trace_change(struct sim *sim, unsigned partition, const struct replica_sets *replicas,
                         const char *what)
{
    struct buf text;
    buf_init(&text, 1024);
    if (replicas->old.count > 0) {
        put_set(&text, &replicas->old);
        buf_printf(&text, " -> ");
    }
    put_set(&text, &replicas->new);
    trace_line(&sim->trace, sim->now_ns, "partition %u, epoch %u: %s: %.*s", partition,
               (unsigned)replicas->epoch, what, (int)text.size, (const char *)text.data);
    buf_release(&text);
}

/* -- Choosing replica sets. */

/* Make the other nodes fallbacks, up to the limit. */
static void draw_fallbacks(struct replica_sets *replicas, unsigned nodes)
{
    replicas->fallbacks_count = 0;
    for (uint16_t node = 0; node < nodes && replicas->fallbacks_count < REPLICAS_FALLBACKS_MAX;
         node++) {
        if (replica_set_index(&replicas->old, node) < 0 &&
            replica_set_index(&replicas->new, node) < 0) {
            replicas->fallbacks[replicas->fallbacks_count++] = node;
        }
    }
}

static struct replica_sets *choose(struct sim *sim, unsigned partition,
                                   const struct replica_sets *replicas)
{
    struct chosen *chosen = &sim->moves->partitions[partition];
    if (chosen->count == CHOSEN_MAX) {
        memmove(chosen->list, chosen->list + 1, (CHOSEN_MAX - 1) * sizeof(chosen->list[0]));
        chosen->count--;
    }
    chosen->list[chosen->count++] = *replicas;
    draw_fallbacks(newest(sim, partition), sim->swarm.shape.nodes);
    ASSERT(replica_sets_are_valid(newest(sim, partition), sim->swarm.shape.nodes));
    return newest(sim, partition);
}

/* Mark as leaving every node that held the partition in `before` and is no longer a replica. */
static void settle_leaving(struct replica_sets *replicas, const struct replica_sets *before,
                           unsigned nodes)
{
    uint8_t count = 0;
    for (uint16_t node = 0; node < nodes; node++) {
        bool had = replica_set_index(&before->old, node) >= 0 ||
                   replica_set_index(&before->new, node) >= 0 ||
                   replica_sets_is_leaving(before, node);
        bool has = replica_set_index(&replicas->old, node) >= 0 ||
                   replica_set_index(&replicas->new, node) >= 0;
        if (had && !has) {
            replicas->leaving[count++] = node;
        }
    }
    replicas->leaving_count = count;
}

/* Choose a random replica set in random order. */
static void draw_set(struct sim *sim, struct replica_set *set)
{
    struct prng *prng = &sim->moves->prng;
    const struct shape *shape = &sim->swarm.shape;
    uint16_t nodes[SIM_NODES_MAX];
    unsigned count = MIN(shape->n, shape->nodes);
    if (prng_chance(prng, OTHER_SHAPE_ONE_IN)) {
        /* One-phase requests carry their own R and W, which are valid only up to N replicas. */
        bool own = sim->swarm.keys[KEY_QUORUM] + sim->swarm.keys[KEY_SLOPPY] > 0;
        count = 1 + (unsigned)prng_below(prng, MIN(shape->nodes, own ? shape->n : 5U));
        /* With faults, use two replicas or more: an unreadable single copy would block the
         * handoff. */
        if (sim->swarm.faults_any) {
            count = MAX(count, MIN(shape->nodes, 2U));
        }
        sim_mark(sim, MARK_MOVE_SHAPE);
    }
    for (uint16_t i = 0; i < shape->nodes; i++) {
        unsigned at = (unsigned)prng_below(prng, i + 1U);
        nodes[i] = nodes[at];
        nodes[at] = i;
    }
    *set = (struct replica_set){.count = (uint8_t)count};
    memcpy(set->members, nodes, count * sizeof(nodes[0]));
    bool same = count == shape->n;
    replica_set_init_quorums(set, same ? count : count + 1, shape->r, shape->w);
}

static bool same_set(const struct replica_set *a, const struct replica_set *b)
{
    bool same = a->count == b->count && a->r == b->r && a->w == b->w;
    for (unsigned i = 0; i < a->count; i++) {
        same = same && replica_set_index(b, a->members[i]) >= 0;
    }
    return same;
}

/* Return whether a node of `set` may still be deleting its old copy, and so cannot join a
 * quorum. */
static bool still_drops(const struct sim *sim, unsigned partition, const struct replica_set *set)
{
    for (unsigned i = 0; i < set->count; i++) {
        const struct keyspace *keyspace = serving(sim, set->members[i]);
        if (replica_sets_is_leaving(newest(sim, partition), set->members[i])) {
            return true; /* The cleanup may begin before the node learns of the new set. */
        }
        if (keyspace != NULL &&
            keyspace_transfer_reason(keyspace, (uint16_t)partition) == TRANSFER_DROPPING) {
            return true;
        }
    }
    return false;
}

static void begin_move(struct sim *sim, unsigned partition)
{
    struct replica_sets before = *newest(sim, partition), next = before;
    next.epoch = ++sim->moves->epoch;
    next.old = before.new;
    draw_set(sim, &next.new);
    if (same_set(&next.old, &next.new) ||
        (!sim->swarm.faults_any && still_drops(sim, partition, &next.new))) {
        return;
    }
    settle_leaving(&next, &before, sim->swarm.shape.nodes);
    if (before.leaving_count > next.leaving_count) {
        sim_mark(sim, MARK_MOVE_RETURN);
    }
    sim->moves->partitions[partition].joined = 0;
    (void)choose(sim, partition, &next);
    sim_mark(sim, MARK_MOVE_BEGUN);
    trace_change(sim, partition, &next, "handoff begins");
}

/* Finish a handoff with the new replicas, or with the old ones if `cancel` is set. */
static void end_move(struct sim *sim, unsigned partition, bool cancel)
{
    struct replica_sets before = *newest(sim, partition), next = before;
    next.epoch = ++sim->moves->epoch;
    next.new = cancel ? before.old : before.new;
    next.old = (struct replica_set){0};
    settle_leaving(&next, &before, sim->swarm.shape.nodes);
    (void)choose(sim, partition, &next);
    sim_mark(sim, cancel ? MARK_MOVE_CANCELLED : MARK_MOVE_ENDED);
    trace_change(sim, partition, &next, cancel ? "stays" : "handoff finished");
}

/* Return whether every new replica has reported that it has caught up. */
static bool have_joined(struct sim *sim, unsigned partition)
{
    const struct replica_sets *replicas = newest(sim, partition);
    uint32_t *joined = &sim->moves->partitions[partition].joined;
    bool all = true;
    for (unsigned i = 0; i < replicas->new.count; i++) {
        uint16_t node = replicas->new.members[i];
        const struct keyspace *keyspace = serving(sim, node);
        if (keyspace != NULL &&
            keyspace_replica_sets(keyspace, (uint16_t)partition)->epoch == replicas->epoch &&
            keyspace_joined(keyspace, (uint16_t)partition)) {
            *joined |= 1U << node;
        }
        all = all && (*joined >> node & 1) != 0;
    }
    return all;
}

static void release_leavers(struct sim *sim, unsigned partition)
{
    struct replica_sets next = *newest(sim, partition);
    uint8_t kept = 0;
    for (unsigned i = 0; i < next.leaving_count; i++) {
        const struct keyspace *keyspace = serving(sim, next.leaving[i]);
        bool drained = keyspace != NULL &&
                       keyspace_replica_sets(keyspace, (uint16_t)partition)->epoch == next.epoch &&
                       keyspace_drained(keyspace, (uint16_t)partition);
        if (drained) {
            sim_mark(sim, MARK_MOVE_DRAINED);
        } else {
            next.leaving[kept++] = next.leaving[i];
        }
    }
    if (kept < next.leaving_count) {
        next.leaving_count = kept;
        (void)choose(sim, partition, &next);
    }
}

static void advance(struct sim *sim, unsigned partition)
{
    const struct replica_sets *replicas = newest(sim, partition);
    struct prng *prng = &sim->moves->prng;
    release_leavers(sim, partition);
    if (replicas->old.count == 0) {
        if (!sim->faults_ended) {
            begin_move(sim, partition);
        }
    } else if (prng_chance(prng, CANCEL_ONE_IN) && !sim->faults_ended) {
        end_move(sim, partition, true);
    } else if (have_joined(sim, partition)) {
        end_move(sim, partition, false);
    }
}

/* -- Delivering replica sets. */

static void deliver_set(struct sim *sim, unsigned node, unsigned partition,
                        const struct replica_sets *replicas)
{
    const struct keyspace *keyspace = serving(sim, node);
    if (keyspace == NULL) {
        return;
    }
    const struct replica_sets *known = keyspace_replica_sets(keyspace, (uint16_t)partition);
    if (known->epoch < replicas->epoch ||
        (known->epoch == replicas->epoch && known->leaving_count > replicas->leaving_count)) {
        trace_line(&sim->trace, sim->now_ns, "n%u learns of epoch %u of partition %u", node + 1,
                   (unsigned)replicas->epoch, partition);
        node_set_replicas(sim, node, partition, replicas);
    }
}

static void moves_run(struct sim *sim, struct sim_event *event)
{
    struct prng *prng = &sim->moves->prng;
    unsigned partitions = sim->swarm.partitions, nodes = sim->swarm.shape.nodes;
    uint64_t gap_ns = around(prng, sim->swarm.moves_gap_ns);
    if (sim->faults_ended) {
        for (unsigned p = 0; p < partitions && sim->failed == CHECK_NONE; p++) {
            advance(sim, p);
            for (unsigned node = 0; node < nodes; node++) {
                deliver_set(sim, node, p, newest(sim, p));
            }
        }
        gap_ns = (uint64_t)HURRY_MS * 1000000;
    } else {
        unsigned partition = (unsigned)prng_below(prng, partitions);
        for (unsigned i = 0; i < nodes; i++) {
            const struct chosen *chosen = &sim->moves->partitions[partition];
            unsigned back = (unsigned)prng_below(prng, 3);
            unsigned at = chosen->count - 1 - MIN(back, chosen->count - 1);
            deliver_set(sim, (unsigned)prng_below(prng, nodes), partition, &chosen->list[at]);
        }
        if (prng_chance(prng, 2)) {
            advance(sim, partition);
        }
    }
    sim_after(sim, event, gap_ns);
}

/* Send the newest replica sets to each node that has seen an unknown epoch. */
static void fetch_run(struct sim *sim, struct sim_event *event)
{
    for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
        struct quorum_stats stats;
        if (serving(sim, node) == NULL) {
            sim->moves->behind[node] = 0;
            continue;
        }
        keyspace_stats(serving(sim, node), &stats);
        bool lacks = stats.newer_epoch_messages > sim->moves->behind[node];
        sim->moves->behind[node] = stats.newer_epoch_messages;
        for (unsigned p = 0; p < sim->swarm.partitions && lacks; p++) {
            deliver_set(sim, node, p, newest(sim, p));
        }
    }
    sim_after(sim, event, around(&sim->moves->prng, (uint64_t)BEHIND_MS * 1000000));
}

void replica_moves_spread(struct sim *sim)
{
    if (!replica_moves_enabled(sim)) {
        return;
    }
    for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
        for (unsigned p = 0; p < sim->swarm.partitions; p++) {
            deliver_set(sim, node, p, newest(sim, p));
        }
    }
}

void replica_moves_begin(struct sim *sim)
{
    sim->moves->event.run = moves_run;
    sim->moves->fetch.run = fetch_run;
    for (unsigned p = 0; p < sim->swarm.partitions; p++) {
        const uint16_t *replicas = place_replicas(sim->invariants.place, p);
        struct replica_sets first = {.epoch = 1};
        first.new.count = (uint8_t)place_replicas_count(sim->invariants.place);
        memcpy(first.new.members, replicas, first.new.count * sizeof(replicas[0]));
        replica_set_init_quorums(&first.new, sim->swarm.shape.n, sim->swarm.shape.r,
                                 sim->swarm.shape.w);
        (void)choose(sim, p, &first);
    }
    if (replica_moves_enabled(sim)) {
        sim_after(sim, &sim->moves->event, around(&sim->moves->prng, sim->swarm.moves_gap_ns));
        sim_after(sim, &sim->moves->fetch, (uint64_t)BEHIND_MS * 1000000);
    }
}

unsigned replica_moves_count(const struct sim *sim, unsigned partition)
{
    return newest(sim, partition)->new.count;
}

bool replica_moves_settled(const struct sim *sim, char *detail, size_t size)
{
    for (unsigned p = 0; p < sim->swarm.partitions && replica_moves_enabled(sim); p++) {
        const struct replica_sets *replicas = newest(sim, p);
        for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
            const struct keyspace *keyspace = serving(sim, node);
            const struct replica_sets *known =
                keyspace == NULL ? NULL : keyspace_replica_sets(keyspace, (uint16_t)p);
            if (replicas->old.count > 0 || replicas->leaving_count > 0 || known == NULL ||
                known->epoch != replicas->epoch || known->leaving_count > 0) {
                (void)snprintf(detail, size, "the handoff of partition %u has not finished on n%u",
                               p, node + 1);
                return false;
            }
        }
    }
    return true;
}
