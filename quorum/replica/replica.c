/* quorum/replica/replica.c - the replica's side: answer what is held, apply deltas, take read
 * repair. */
#include "quorum/replica/replica.h"

#include "base/mutant.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/conditions.h"
#include "quorum/env/deferred.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/replica/ack.h"
#include "quorum/replica/lost_record.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

void replica_init(struct replica *replica, struct vnode_layer *layer)
{
    *replica = (struct replica){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .health = &layer->health,
        .store = &layer->store,
        .intents = &layer->intents,
    };
}

static void on_intents_resolved(void *context, const struct intent_waiter *waiter)
{
    struct replica *replica = context;
    const struct message write = {.partition = waiter->partition, .request = waiter->id};

    replica_ack(replica->vnodes, waiter->member, &write, commit_newest(replica->commit));
}

/* Rule 5 of model/txn_model.py: a write is ordered after the transactions whose intents rank below
 * it, so it is acknowledged only once they are decided. */
static void acknowledge(struct replica *replica, uint16_t to, const struct message *write,
                        uint64_t sequence)
{
    const struct intent_waiter waiter = {.on_resolved = on_intents_resolved,
                                         .context = replica,
                                         .id = write->request,
                                         .member = to,
                                         .partition = write->partition};

    if (write->request != 0 && !intent_index_wait_below(replica->intents, write, waiter)) {
        replica_ack(replica->vnodes, to, write, sequence);
    }
}

/* One status per dot asked; empty when all are held. */
static struct bytes statuses_of(struct replica *replica, const struct message *ask,
                                const struct object *object, const struct dotset *clock)
{
    uint8_t *statuses = arena_alloc(&replica->env->step, ask->read.dots_count);
    bool all_held = true;

    for (uint32_t i = 0; i < ask->read.dots_count; i++) {
        enum dot_status status = DOT_UNKNOWN;
        if (object_find(object, ask->read.dots[i]) != NULL) {
            status = DOT_HELD;
        } else if (object_covers(object, clock, ask->read.dots[i])) {
            status = DOT_OBSOLETE;
        }
        statuses[i] = (uint8_t)status;
        all_held = all_held && status == DOT_HELD;
    }
    return all_held ? (struct bytes){NULL, 0} : (struct bytes){statuses, ask->read.dots_count};
}

static void on_ask(struct replica *replica, uint16_t from, const struct message *ask,
                   const struct object *object, uint64_t sequence)
{
    struct env *env = replica->env;
    struct dotset room;
    const struct dotset *clock = range_tombstone_dots(replica->vnodes, ask->key, &room);
    struct message answer = {
        .type = MESSAGE_READ_RESPONSE,
        .partition = ask->partition,
        .request = ask->request,
        .question = ask->question,
        .read_response.wall_ms = wall_clock_reported_ms(env),
        .read_response.statuses = statuses_of(replica, ask, object, clock),
        .read_response.may_lack = health_may_lack(replica->health, ask->partition, object),
    };
    struct version *versions = ARENA_ARRAY(&env->step, struct version, object->versions_count);
    struct message_clock known = {.partition = ask->partition,
                                  .clock = replica->vnodes->partitions[ask->partition].clock};

    dotset_release(&room);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        bool asked = false;
        for (uint32_t j = 0; j < ask->read.dots_count && !asked; j++) {
            asked = dot_equal(object->versions[i].dot, ask->read.dots[j]);
        }
        if (!asked) {
            struct version *version = &versions[answer.read_response.versions_count++];
            *version = object->versions[i];
            if (!ask->read.want_payloads) {
                version->payload_absent = true;
                version->payload = (struct bytes){NULL, 0};
            }
        }
    }
    answer.read_response.versions = versions;
    if (key_is_range_tombstone(
            ask->key)) { /* Its coordinator wants to know what there is to delete. */
        answer.read_response.clock = &known;
        answer.read_response.nothing_to_flush =
            summary_is_empty(replica->summary, ask->partition, key_database(ask->key)) &&
            !intent_index_pins(replica->intents, ask->key, RANK_TOP);
        sequence = commit_newest(replica->commit);
    } else if (ask->read.want_clock || answer.read_response.may_lack ||
               answer.read_response.versions_count > 0 || answer.read_response.statuses.size > 0) {
        /* It wants to know whether a dot is in any clock; or who has forgotten what:
         * record/merge.c. */
        answer.read_response.clock = &known;
    }
    env->stats.replica_reads++;
    env->stats.replica_reads_matching +=
        answer.read_response.statuses.size == 0 && answer.read_response.versions_count == 0;
    send_when_durable(replica->commit, from, &answer, sequence);
}

/* Several writes in one: the last, and those that it replaced on the way and stands for
 * (quorum/replica/hint_store.h). Joined as a state of one key is. Return false when all of it was
 * known. */
static bool apply_joined(struct replica *replica, const struct message *delta,
                         const struct version *version, struct object *object)
{
    struct vnode *partition = &replica->vnodes->partitions[delta->partition];
    struct dotset theirs;
    bool fresh = false;

    dotset_init(&theirs);
    (void)dotset_add(&theirs, version->dot);
    for (uint32_t i = 0; i < delta->write.joined_count; i++) {
        (void)dotset_add(&theirs, delta->write.joined[i]);
    }
    vnode_join_key(partition, object, &theirs, version, 1, delta->write.replaced,
                   delta->write.replaced_count, &replica->env->step);
    dotset_release(&theirs);
    for (uint32_t i = 0; i <= delta->write.joined_count; i++) {
        struct dot dot = i < delta->write.joined_count ? delta->write.joined[i] : version->dot;
        fresh = vnode_add_dot(replica->vnodes, delta->partition, dot, delta->key) || fresh;
    }
    object_prune_residual(object, &partition->clock);
    return fresh;
}

/* Apply one delta to the object, and log it. Return false when it was known. */
static bool apply_delta(struct replica *replica, const struct message *delta,
                        const struct version *version, struct object *object)
{
    struct vnode *partition = &replica->vnodes->partitions[delta->partition];

    if (MUTANT(hint_overwrites) && delta->request >> 63 != 0) {
        object->versions_count = 0;
    }
    if (delta->write.joined_count > 0) {
        return apply_joined(replica, delta, version, object);
    }
    if (!vnode_apply(partition, object, version, delta->write.replaced, delta->write.replaced_count,
                     &replica->env->step)) {
        return false;
    }
    vnode_log(replica->vnodes, delta->partition, version->dot, delta->key);
    return true;
}

/* Versions of unknown ancestry, which do not bring their dots into the clock. */
static bool apply_repair(struct replica *replica, const struct message *message,
                         const struct message_repair *repair, struct object *object)
{
    struct env *env = replica->env;
    struct version *versions = ARENA_ARRAY(&env->step, struct version, repair->versions_count);
    uint32_t count = 0;

    for (uint32_t i = 0; i < repair->versions_count; i++) {
        hlc_observe(env, repair->versions[i].timestamp);
        env->stats.read_repair_bytes_received += 40 + repair->versions[i].payload.size;
        if (!vnode_transfer_covers(replica->vnodes, message->partition, message->key,
                                   repair->versions[i].dot)) {
            versions[count++] = repair->versions[i];
        }
    }
    return vnode_repair(&replica->vnodes->partitions[message->partition], object, versions, count,
                        repair->obsolete, repair->obsolete_count, &env->step);
}

static void on_delta(struct replica *replica, uint16_t from, const struct message *delta,
                     const struct object *before)
{
    struct env *env = replica->env;
    struct version local = delta->write.versions[0];
    const struct version *version = &local;
    /* What the coordinator has read beside the new version. */
    const struct message_repair seen = {.versions = delta->write.versions + 1,
                                        .versions_count = delta->write.versions_count - 1,
                                        .obsolete = delta->write.replaced,
                                        .obsolete_count = delta->write.replaced_count};
    struct object object = object_clone(before, &env->step);

    if (local.payload_absent &&
        !object_fill_payload(before, &replica->vnodes->partitions[delta->partition].clock,
                             &local)) {
        send_refusal(env, from, delta, REFUSE_VALUE);
        return;
    }
    if (MUTANT(expiry_local) && local.expiry_ms != 0) {
        local.expiry_ms += env->now.wall_ms - (int64_t)(local.timestamp >> 16);
    }
    hlc_observe(env, version->timestamp);
    lost_record_on_write(replica->health, from, delta, before);
    if (vnode_transfer_covers(replica->vnodes, delta->partition, delta->key, version->dot) ||
        !apply_delta(replica, delta, version, &object)) {
        env->stats.replica_writes_duplicate++;
        /* Its dot may have been adopted, which says nothing of what it replaced. */
        if (apply_repair(replica, delta, &seen, &object)) {
            store_save(replica->store, delta->key, &object, before);
        }
        /* It may have been applied in the batch that is still open. */
        acknowledge(replica, from, delta, commit_newest(replica->commit));
        return;
    }
    env->stats.replica_writes_applied++;
    if (delta->write.versions_count >
        1) { /* What its coordinator has seen: quorum/coordinator/increment.c. */
        (void)apply_repair(replica, delta, &seen, &object);
    }
    store_save(replica->store, delta->key, &object, before);
    acknowledge(replica, from, delta, replica->commit->sequence);
}

static void on_repair(struct replica *replica, uint16_t from, const struct message *repair,
                      const struct object *before, uint64_t sequence)
{
    struct vnode *partition = &replica->vnodes->partitions[repair->partition];
    struct object object = object_clone(before, &replica->env->step);
    bool changed = false;

    lost_record_on_repair(replica->health, repair, before);
    lost_record_on_versions(replica->health, repair->partition, before, repair->repair.versions,
                            repair->repair.versions_count);
    if (apply_repair(replica, repair, &repair->repair, &object)) {
        if (MUTANT(read_repair_adds_dots)) {
            for (uint32_t i = 0; i < repair->repair.versions_count; i++) {
                (void)dotset_add(&partition->clock, repair->repair.versions[i].dot);
            }
        }
        replica->env->stats.read_repair_applied++;
        changed = true;
    }
    /* What somebody's clock has comes by log as well, and says there what it has replaced. */
    changed =
        (MUTANT(read_repair_takes_orphans) &&
         !vnode_is_syncing(replica->vnodes, repair->partition) &&
         vnode_resolve_orphans(replica->vnodes, repair->partition, NULL, repair->key, &object)) ||
        changed;
    if (changed) {
        store_save(replica->store, repair->key, &object, before);
        sequence = replica->commit->sequence;
    }
    acknowledge(replica, from, repair, sequence);
}

/* A message from a coordinator that this node is too busy for. */
static bool strain_refuses(const struct replica *replica, const struct message *message)
{
    uint32_t most = replica->env->options.requests_max;

    if (replica->env->write_stall == WRITE_STALL_STOPPED && message->type != MESSAGE_READ) {
        return true; /* The loop would wait with the store. */
    }
    return replica->store->loads_count >= most ||
           replica->commit->waiters_count >= 2 * (size_t)most;
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct replica *replica = context;
    struct env *env = replica->env;

    (void)key;
    if (err == OK) {
        dispatch_again(env, waiter->from, waiter->message);
    } else {
        env->stats.outcome_corrupt++;
        send_refusal(env, waiter->from, waiter->message, REFUSE_UNREADABLE);
    }
}

void replica_on_message(struct replica *replica, uint16_t from, const struct message *message)
{
    struct env *env = replica->env;
    struct object object;
    uint64_t sequence = 0;
    const struct load_waiter waiter = {
        .on_load = on_load, .context = replica, .from = from, .message = message};

    env_note_request(env);
    if (strain_refuses(replica, message)) {
        env->stats.replica_rejected_busy++;
        send_refusal(env, from, message, REFUSE_BUSY);
        return;
    }
    if (disk_space_refuses(env, message)) {
        send_refusal(env, from, message, REFUSE_DISK_FULL);
        return;
    }
    if (replica_index(env, message->partition, env->options.self) < 0) {
        send_refusal(env, from, message, REFUSE_NOT_REPLICA);
        return;
    }
    if (vnode_sync_reason(replica->vnodes, message->partition) == SYNC_DROPPING) {
        send_refusal(env, from, message, REFUSE_SYNCING); /* It would be deleted as well. */
        return;
    }
    if (message->type == MESSAGE_READ && vnode_is_syncing(replica->vnodes, message->partition) &&
        !MUTANT(catch_up_serves_reads)) {
        env->stats.replica_rejected_syncing++;
        send_refusal(env, from, message, REFUSE_SYNCING);
        return;
    }
    enum load_result result = store_load(replica->store, message->key, waiter, &object, &sequence);
    if (result == LOAD_WAITING) {
        return;
    }
    if (message->type == MESSAGE_READ) {
        on_ask(replica, from, message, &object, sequence);
    } else if (message->type == MESSAGE_WRITE) {
        on_delta(replica, from, message, &object);
    } else {
        ASSERT(message->type == MESSAGE_REPAIR);
        on_repair(replica, from, message, &object, sequence);
    }
}
