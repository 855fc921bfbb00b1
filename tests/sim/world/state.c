#include "tests/sim/world/state.h"

#include "keyspace/membership.h"
#include "keyspace/modules.h"
#include "keyspace/snapshot/description.h"
#include "quorum/env/placement.h"
#include "quorum/transfer/receiver.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/vnodes.h"
#include "tests/sim/sim.h"

static void print_members(FILE *out, const char *word, const uint16_t *members, unsigned count)
{
    if (count > 0) {
        (void)fprintf(out, "; %s", word);
    }
    for (unsigned i = 0; i < count; i++) {
        (void)fprintf(out, " n%u", members[i] + 1U);
    }
}

static void print_transfer(FILE *out, const struct transfer *transfer)
{
    static const char *const NAMES[TRANSFER_REASONS] = {
        [TRANSFER_TRUNCATED] = "TRUNCATED", [TRANSFER_DATA_LOSS] = "AMNESIAC",
        [TRANSFER_CORRUPT] = "DAMAGED",     [TRANSFER_DROPPING] = "DROPPING",
        [TRANSFER_JOINING] = "JOINING",     [TRANSFER_DRAINING] = "DRAINING",
        [TRANSFER_SUSPECT] = "SUSPECT",
    };

    (void)fprintf(out, "; %s%s", NAMES[transfer->progress.reason],
                  transfer->push.began_ns != 0 ? " (sending its writes)" : "");
    print_members(out, "copied from", transfer->sources.merged, transfer->sources.merged_count);
    uint16_t sender = receiver_sender(transfer->receiver);
    if (sender != QUORUM_MEMBER_NONE) {
        print_members(out, "asks", &sender, 1);
    }
    (void)fprintf(out, "; refused by %x", transfer->sources.refused);
}

static void print_partition(const struct keyspace *keyspace, unsigned node, uint16_t index,
                            FILE *out)
{
    const struct vnode *partition = &keyspace->vnode.vnodes.partitions[index];
    const struct replica_sets *replicas = &keyspace->env.replica_sets[index];
    const struct partition_health *suspect = &keyspace->vnode.health.partitions[index];
    const struct handoff_state *move = &keyspace->vnode.vnodes.handoffs[index];

    if (keyspace->transfers.by_partition[index] == NULL && !suspect->corrupt &&
        replicas->old.count + replicas->leaving_count == 0 && !move->keeps) {
        return;
    }
    (void)fprintf(out, "n%u partition %u, epoch %u", node + 1, index, (unsigned)replicas->epoch);
    print_members(out, "old", replicas->old.members, replicas->old.count);
    print_members(out, "new", replicas->new.members, replicas->new.count);
    print_members(out, "leaving", replicas->leaving, replicas->leaving_count);
    if (keyspace->transfers.by_partition[index] != NULL) {
        print_transfer(out, keyspace->transfers.by_partition[index]);
    }
    (void)fprintf(out, "%s%s%s; others catching up %x, of which empty %x\n",
                  suspect->corrupt ? "; corrupt" : "",
                  suspect->loss == LOSS_MISMATCH ? "; may lack records" : "",
                  move->keeps ? "; retains data" : "", partition->peers_excluded,
                  partition->peers_rebuilding);
}

bool state_knows(const struct sim *sim, unsigned i, uint16_t partition, bool *damaged)
{
    const struct node *core = sim->nodes[i].core;
    const struct keyspace *keyspace = core == NULL ? NULL : node_keyspace(core);

    if (keyspace == NULL || partition >= keyspace->env.options.partitions_count) {
        return false;
    }
    enum transfer_reason reason = keyspace_transfer_reason(keyspace, partition);
    *damaged = keyspace->vnode.health.partitions[partition].corrupt || reason == TRANSFER_CORRUPT ||
               reason == TRANSFER_DATA_LOSS;
    return true;
}

bool state_rebuilds_stale(const struct sim *sim, unsigned i, uint16_t partition)
{
    const struct keyspace *keyspace = node_keyspace(sim->nodes[i].core);
    const struct transfers *transfers = &keyspace->transfers;

    return keyspace_transfer_reason(keyspace, partition) == TRANSFER_DATA_LOSS &&
           transfers->rebuild_epoch != 0 &&
           transfers->rebuild_epoch <
               store_epoch_of(transfers->epochs, transfers->env->options.self);
}

bool state_is_left_out(const struct sim *sim, unsigned i, uint16_t partition)
{
    for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
        const struct env *env = state_env(sim, node);
        int replica = env != NULL && env->serving ? replica_index(env, partition, (uint16_t)i) : -1;
        if (replica >= 0 && !replica_is_ready(&node_keyspace(sim->nodes[node].core)->vnode.vnodes,
                                              partition, (unsigned)replica)) {
            return true;
        }
    }
    return false;
}

const struct env *state_env(const struct sim *sim, unsigned i)
{
    const struct node *core = sim->nodes[i].core;

    return core == NULL || node_keyspace(core) == NULL ? NULL : &node_keyspace(core)->env;
}

bool state_has_transfers(const struct sim *sim)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct env *env = state_env(sim, i);
        if (env == NULL || member_has_left(sim, i)) {
            continue;
        }
        for (uint16_t p = 0; p < env->options.partitions_count; p++) {
            if (keyspace_transfer_reason(node_keyspace(sim->nodes[i].core), p) != TRANSFER_NONE) {
                return true;
            }
        }
    }
    return false;
}

bool state_has_long_requests(const struct sim *sim)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        if (core != NULL && !member_has_left(sim, i) && node_keyspace(core) != NULL &&
            (!txn_scheduler_is_idle(&node_keyspace(core)->scheduler) ||
             !list_empty(&node_keyspace(core)->coordinator.uploading))) {
            return true;
        }
    }
    return false;
}

bool state_has_attempts(const struct sim *sim, unsigned i)
{
    const struct txn_protocol *txn = &node_keyspace(sim->nodes[i].core)->txn;

    return !list_empty(&txn->voter.entries.all) || txn->decisions.by_id.count > 0 ||
           (txn->voter.receipts.count == 0 && !list_empty(&txn->voter.entries.log.segments));
}

void state_print(const struct sim *sim, FILE *out)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        const struct keyspace *keyspace = core == NULL ? NULL : node_keyspace(core);
        if (keyspace == NULL) {
            (void)fprintf(out, "n%u is not serving\n", i + 1);
            continue;
        }
        for (uint32_t p = 0; p < keyspace->env.options.partitions_count; p++) {
            print_partition(keyspace, i, (uint16_t)p, out);
        }
    }
}

void state_describe(const struct sim *sim, unsigned i, struct buf *out)
{
    static const uint8_t CLUSTER_ID[SNAPSHOT_CLUSTER_ID_SIZE] = {1};

    snapshot_description_encode(&node_keyspace(sim->nodes[i].core)->txn.voter, CLUSTER_ID, 0, out);
}
