/* quorum/transfer/store_epoch.c - records and distributes the store epochs of the members. */
#include "quorum/transfer/store_epoch.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/round/round.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/vnodes.h"

void store_epochs_init(struct store_epochs *epochs, struct vnode_layer *layer,
                       struct rounds *rounds)
{
    *epochs = (struct store_epochs){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .rounds = rounds,
    };
}

uint32_t store_epoch_of(const struct store_epochs *epochs, uint16_t member)
{
    return epochs->env->members[member].store_epoch;
}

enum err store_epoch_recover(struct store_epochs *epochs, uint16_t member, struct bytes value)
{
    if (member >= epochs->env->options.members_count || value.size != 12) {
        return ERR_MALFORMED;
    }
    uint64_t admitted = be64_at(value.data + 4);
    if (admitted != epochs->env->members[member].admitted && !MUTANT(former_records_loaded)) {
        return OK;
    }
    epochs->env->members[member].store_epoch = be32_at(value.data);
    if (member == epochs->env->options.self) {
        epochs->announced[member] = epochs->env->members[member].store_epoch;
    }
    return OK;
}

void store_epochs_send(struct store_epochs *epochs, uint16_t member)
{
    struct env *env = epochs->env;
    struct message_store_epoch *entries =
        ARENA_ARRAY(&env->step, struct message_store_epoch, env->options.members_count);
    uint32_t count = 0;

    for (uint16_t m = 0; m < env->options.members_count; m++) {
        if (epochs->env->members[m].store_epoch > 0) {
            entries[count++] = (struct message_store_epoch){m, epochs->env->members[m].store_epoch,
                                                            env->members[m].admitted};
        }
    }
    if (count > 0) {
        struct message message = {.type = MESSAGE_STORE_EPOCHS, .store_epochs = {entries, count}};
        send_message(env, member, &message);
    }
}

/* Discard what a member has reported, because it may have lost those dots. */
static void discard_reports(struct store_epochs *epochs, uint16_t member)
{
    ASSERT(member != epochs->env->options.self);
    for (uint32_t p = 0; p < epochs->env->options.partitions_count; p++) {
        int replica = replica_index(epochs->env, (uint16_t)p, member);
        if (replica >= 0) {
            vnode_discard_report(&epochs->vnodes->partitions[p], (unsigned)replica);
            vnodes_notify_replica_reset(epochs->vnodes, (uint16_t)p, (unsigned)replica);
        }
    }
}

void store_epoch_withdraw(struct store_epochs *epochs, uint16_t member)
{
    discard_reports(epochs, member);
    rounds_on_member_data_loss(epochs->rounds, member);
}

void store_epoch_forget(struct store_epochs *epochs, uint16_t member)
{
    ASSERT(member < epochs->env->options.members_count);
    if (!MUTANT(former_epoch_inherited)) {
        epochs->env->members[member].store_epoch = epochs->announced[member] = 0;
    }
}

void store_epoch_raise(struct store_epochs *epochs, uint16_t member, uint32_t epoch)
{
    struct env *env = epochs->env;
    uint16_t self = env->options.self;
    uint8_t name[3] = {'e'}, value[12];

    ASSERT(member < env->options.members_count);
    if (epoch <= epochs->env->members[member].store_epoch) {
        return;
    }
    epochs->env->members[member].store_epoch = epoch;
    if (member == self) {
        epochs->announced[member] = epoch;
    }
    be16_set(name + 1, member);
    be32_set(value, epoch);
    be64_set(value + 4, env->members[member].admitted);
    if (!MUTANT(store_epoch_not_persisted)) {
        group_commit_set_meta(epochs->commit, (struct bytes){name, sizeof(name)},
                              (struct bytes){value, sizeof(value)});
    }
    if (member != self) {
        discard_reports(epochs, member);
    }
    for (uint16_t m = 0; m < env->options.members_count; m++) {
        if (m != self) {
            store_epochs_send(epochs, m);
        }
    }
    if (member != self && !MUTANT(stale_epoch_ack)) {
        rounds_on_member_data_loss(epochs->rounds, member);
    }
}

void store_epochs_on_message(struct store_epochs *epochs, uint16_t from,
                             const struct message *message)
{
    for (uint32_t i = 0; i < message->store_epochs.entries_count; i++) {
        const struct message_store_epoch *entry = &message->store_epochs.entries[i];
        uint16_t member = entry->member;
        if (member >= epochs->env->options.members_count || member == epochs->env->options.self) {
            continue; /* Only this node raises its own epoch. */
        }
        if (entry->admitted != epochs->env->members[member].admitted) {
            continue; /* The sender means an earlier or a later member with this index. */
        }
        if (member == from) {
            epochs->announced[from] = MAX(epochs->announced[from], entry->epoch);
        }
        store_epoch_raise(epochs, member, entry->epoch);
    }
}

bool store_epoch_is_current(struct store_epochs *epochs, uint16_t from,
                            const struct message *message)
{
    if (epochs->announced[from] >= epochs->env->members[from].store_epoch ||
        message_row(message->type)->epoch == EPOCH_NONE || MUTANT(stale_epoch_ack)) {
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
    ASSERT(epochs->announced[member] <= epochs->env->members[member].store_epoch);
}
