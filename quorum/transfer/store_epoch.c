/* quorum/transfer/store_epoch.c - records and distributes the store epochs of the members. */
#include "quorum/transfer/store_epoch.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/reroute.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/vnodes.h"

void store_epochs_init(struct store_epochs *epochs, struct vnode_layer *layer,
                       struct coordinator *coordinator)
{
    *epochs = (struct store_epochs){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .coordinator = coordinator,
    };
}

uint32_t store_epoch_of(const struct store_epochs *epochs, uint16_t member)
{
    return epochs->noted[member];
}

enum err store_epoch_recover(struct store_epochs *epochs, uint16_t member, struct bytes value)
{
    if (member >= epochs->env->options.members_count || value.size != 4) {
        return ERR_MALFORMED;
    }
    epochs->noted[member] = be32_at(value.data);
    if (member == epochs->env->options.self) {
        epochs->announced[member] = epochs->noted[member];
    }
    return OK;
}

void store_epochs_send(struct store_epochs *epochs, uint16_t member)
{
    struct env *env = epochs->env;
    uint8_t *bytes = arena_alloc(&env->step, 6 * (size_t)env->options.members_count);
    size_t size = 0;

    for (uint16_t m = 0; m < env->options.members_count; m++) {
        if (epochs->noted[m] > 0) {
            be16_set(bytes + size, m);
            be32_set(bytes + size + 2, epochs->noted[m]);
            size += 6;
        }
    }
    if (size > 0) {
        struct message message = {.type = MESSAGE_STORE_EPOCHS,
                                  .store_epochs.entries = {bytes, size}};
        send_message(env, member, &message);
    }
}

void store_epoch_raise(struct store_epochs *epochs, uint16_t member, uint32_t epoch)
{
    struct env *env = epochs->env;
    uint16_t self = env->options.self;
    uint8_t name[3] = {'e'}, value[4];

    ASSERT(member < env->options.members_count);
    if (epoch <= epochs->noted[member]) {
        return;
    }
    epochs->noted[member] = epoch;
    if (member == self) {
        epochs->announced[member] = epoch;
    }
    be16_set(name + 1, member);
    be32_set(value, epoch);
    if (!MUTANT(store_epoch_not_persisted)) {
        commit_set_meta(epochs->commit, (struct bytes){name, sizeof(name)},
                        (struct bytes){value, sizeof(value)});
    }
    /* The member may have lost the dots that it reported. */
    for (uint32_t p = 0; p < env->options.partitions_count && member != self; p++) {
        int replica = replica_index(env, (uint16_t)p, member);
        if (replica >= 0) {
            vnode_discard_report(&epochs->vnodes->partitions[p], (unsigned)replica);
            vnodes_notify_replica_reset(epochs->vnodes, (uint16_t)p, (unsigned)replica);
        }
    }
    for (uint16_t m = 0; m < env->options.members_count; m++) {
        if (m != self) {
            store_epochs_send(epochs, m);
        }
    }
    if (member != self && !MUTANT(stale_epoch_ack)) {
        reroute_on_store_epoch(epochs->coordinator, member);
    }
}

void store_epochs_on_message(struct store_epochs *epochs, uint16_t from,
                             const struct message *message)
{
    for (size_t i = 0; i + 6 <= message->store_epochs.entries.size; i += 6) {
        uint16_t member = be16_at(message->store_epochs.entries.data + i);
        uint32_t epoch = be32_at(message->store_epochs.entries.data + i + 2);
        if (member >= epochs->env->options.members_count || member == epochs->env->options.self) {
            continue; /* Only this node raises its own epoch. */
        }
        if (member == from) {
            epochs->announced[from] = MAX(epochs->announced[from], epoch);
        }
        store_epoch_raise(epochs, member, epoch);
    }
}

bool store_epoch_is_current(struct store_epochs *epochs, uint16_t from,
                            const struct message *message)
{
    if (message->type == MESSAGE_STORE_EPOCHS || epochs->announced[from] >= epochs->noted[from] ||
        MUTANT(stale_epoch_ack)) {
        return true;
    }
    epochs->env->stats.stale_store_epoch_messages++;
    return false;
}

void store_epoch_on_hello(struct store_epochs *epochs, uint16_t member, uint32_t epoch)
{
    ASSERT(member < epochs->env->options.members_count);
    epochs->announced[member] = MAX(epochs->announced[member], epoch);
    store_epoch_raise(epochs, member, epoch);
    ASSERT(epochs->announced[member] <= epochs->noted[member]);
}
