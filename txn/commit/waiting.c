/* txn/commit/waiting.c - how the files of the voter wait and answer. */
#include "txn/commit/waiting.h"

#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/record/message.h"
#include "quorum/vnode/layer.h"

void voter_run_later(struct txn_voter *voter, struct entry *entry)
{
    voter_run_after(voter, entry, 0);
}

void voter_run_after(struct txn_voter *voter, struct entry *entry, uint64_t pause_ns)
{
    if (list_empty(&entry->runnable)) {
        list_push_back(&voter->runnable, &entry->runnable);
    }
    timer_set_by(voter->env->timers, &voter->work, voter->env->now.ns + 1 + pause_ns);
}

bool voter_may_run(const struct entry *entry)
{
    return !entry->is_waiting && list_empty(&entry->runnable);
}

/* Continue with an entry whose wait has ended. That happens at once, because by a later turn the
 * record could have left the cache again. */
static void resume(struct txn_voter *voter, uint64_t id, bool has_failed)
{
    struct entry *entry = map_get(&voter->entries.by_id, id);

    if (entry != NULL) {
        entry->is_waiting = false;
        entry->has_failed_read = has_failed;
        voter->run(voter, entry);
    }
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    (void)key;
    resume(context, waiter->id, err != OK);
}

enum voter_load voter_load(struct txn_voter *voter, struct entry *entry, struct bytes key,
                           enum load_need need, struct object *object, uint64_t *sequence)
{
    struct store *store = &voter->layer->store;
    bool has_failed = entry->has_failed_read;

    entry->has_failed_read = false;
    if (store_peek_for(store, key, need, object, sequence)) {
        return VOTER_LOADED;
    }
    if (has_failed || store_is_unreadable(store, key)) {
        return VOTER_LOAD_UNREADABLE;
    }
    entry->is_waiting = store_start_load(
        store, key,
        &(struct load_waiter){
            .on_load = on_load, .need = need, .context = voter, .id = attempt_id_key(entry->id)});
    ASSERT(entry->is_waiting);
    return VOTER_LOAD_WAITING;
}

static void on_released(void *context, const struct lock_waiter *waiter)
{
    resume(context, waiter->token, false /* has_failed */);
}

bool voter_awaits_decided(struct txn_voter *voter, const struct entry_part *part, struct bytes key)
{
    struct entry *entry = part->entry;
    const struct lock_filter filter = {.key = key, .modes = LOCKS_ALL, .only_decided = true};

    entry->is_waiting = locks_wait(&voter->layer->locks, &filter,
                                   (struct lock_waiter){.on_released = on_released,
                                                        .context = voter,
                                                        .member = entry->id.coordinator,
                                                        .id = part->request,
                                                        .token = attempt_id_key(entry->id)});
    return entry->is_waiting;
}

/* Pass an answer to this node's own request. Its latency is recorded like that of a peer, even if
 * the request has gone on without it. */
static void deliver(struct env *env, const struct message *message)
{
    latency_received(&env->members[env->options.self].latencies[LATENCY_ACK], message->request,
                     env->now.ns);
    (void)pending_on_response(env, env->options.self, message);
}

static void on_durable(void *context, const struct durable_waiter *waiter)
{
    const struct message ack = {.type = MESSAGE_ACKS, .request = waiter->id};

    deliver(context, waiter->message != NULL ? waiter->message : &ack);
}

void voter_answer(struct txn_voter *voter, uint16_t member, const struct message *message,
                  uint64_t sequence)
{
    struct group_commit *commit = &voter->layer->commit;

    if (member != voter->env->options.self) {
        send_when_durable(commit, member, message, sequence);
    } else if (sequence <= commit->durable) {
        deliver(voter->env, message);
    } else {
        group_commit_wait_with_message(
            commit, sequence,
            (struct durable_waiter){.on_durable = on_durable, .context = voter->env}, message);
    }
}

void voter_acknowledge(struct txn_voter *voter, uint16_t member, uint64_t id, uint64_t sequence)
{
    struct group_commit *commit = &voter->layer->commit;
    bool is_local = member == voter->env->options.self;

    if (sequence > commit->durable && is_local) {
        group_commit_wait(
            commit, sequence,
            (struct durable_waiter){.on_durable = on_durable, .context = voter->env, .id = id});
    } else if (sequence > commit->durable) {
        group_commit_ack_when_durable(commit, sequence, member, id);
    } else if (is_local) {
        deliver(voter->env, &(struct message){.type = MESSAGE_ACKS, .request = id});
    } else {
        send_message(voter->env, member, &(struct message){.type = MESSAGE_ACKS, .acks = {&id, 1}});
    }
}
