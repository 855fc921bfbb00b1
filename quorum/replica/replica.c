/* quorum/replica/replica.c - the replica's side of a request: reads, replicated writes and read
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
#include "quorum/replica/digest_write.h"
#include "quorum/replica/lost_record.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/settling.h"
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
        .locks = &layer->locks,
    };
}

static void on_write_unlocked(void *context, const struct lock_waiter *waiter)
{
    struct replica *replica = context;
    const struct message write = {.partition = waiter->partition, .request = waiter->id};

    replica_ack(replica->vnodes, waiter->member, &write, group_commit_newest(replica->commit));
}

/* Locks delay the acknowledgement of a plain write (rule 21 of model/txn_model.py), because it is
 * ordered after the transactions that have locked its key. `object` is the record after the write.
 */
static void acknowledge(struct replica *replica, uint16_t to, const struct message *write,
                        const struct object *object, uint64_t sequence)
{
    const struct lock_waiter waiter = {.on_released = on_write_unlocked,
                                       .context = replica,
                                       .id = write->request,
                                       .member = to,
                                       .partition = write->partition};

    if (write->request == 0) {
        return;
    }
    if (settling_refuses(replica->locks, write, object)) {
        /* A write is sent again after a reconnection or a change of replicas. If it arrived in
         * time before, its acknowledgement is still to come. */
        if (!locks_have_waiter(replica->locks, &waiter)) {
            replica_refuse_late(replica->vnodes, to, write, sequence);
        }
    } else if (!locks_wait_to_acknowledge(replica->locks, write, waiter)) {
        replica_ack(replica->vnodes, to, write, sequence);
    }
}

/* Return one enum dot_status per requested dot, or no bytes if all are held. */
static struct bytes statuses_of(struct replica *replica, const struct message *read,
                                const struct object *object, const struct dotset *vector)
{
    uint8_t *statuses = arena_alloc(&replica->env->step, read->read.dots_count);
    bool all_held = true;

    for (uint32_t i = 0; i < read->read.dots_count; i++) {
        enum dot_status status = DOT_UNKNOWN;
        if (object_find(object, read->read.dots[i]) != NULL) {
            status = DOT_HELD;
        } else if (object_covers(object, vector, read->read.dots[i])) {
            status = DOT_OBSOLETE;
        }
        statuses[i] = (uint8_t)status;
        all_held = all_held && status == DOT_HELD;
    }
    return all_held ? (struct bytes){NULL, 0} : (struct bytes){statuses, read->read.dots_count};
}

static bool lists(const struct message *read, struct dot dot)
{
    for (uint32_t i = 0; i < read->read.dots_count; i++) {
        if (dot_equal(read->read.dots[i], dot)) {
            return true;
        }
    }
    return false;
}

/* Add every dot that the replica covers for the key to a response that has its dot set. The
 * coordinator can then judge a version that it learns of later, without asking again. `covered` is
 * the result of vnode_covered_dots. */
static void complete_response(struct replica *replica, const struct object *object,
                              const struct dotset *covered, struct message_read_response *body)
{
    struct arena *step = &replica->env->step;

    body->is_complete = !MUTANT(read_asks_again_without_bound);
    if (object->residual_count == 0 && dotset_equal(covered, &body->vector->vector)) {
        return;
    }
    struct dotset all;
    dotset_init(&all);
    dotset_copy(&all, covered);
    for (uint32_t i = 0; i < object->residual_count; i++) {
        (void)dotset_add(&all, object->residual[i]);
    }
    struct message_vector *sent = arena_copy(step, body->vector, sizeof(*sent));
    sent->vector = all;
    sent->vector.intervals = arena_copy(step, all.intervals, all.count * sizeof(all.intervals[0]));
    body->covered = sent;
    dotset_release(&all);
}

static void on_read(struct replica *replica, uint16_t from, const struct message *read,
                    const struct object *object, uint64_t sequence)
{
    struct env *env = replica->env;
    struct dotset scratch;
    const struct dotset *vector = vnode_covered_dots(replica->vnodes, read->key, &scratch);
    struct message response = {
        .type = MESSAGE_READ_RESPONSE,
        .partition = read->partition,
        .request = read->request,
        .read_number = read->read_number,
        .read_response.wall_ms = wall_clock_reported_ms(env),
        .read_response.statuses = statuses_of(replica, read, object, vector),
        .read_response.may_lack = health_may_lack(replica->health, read->partition, object),
        .read_response.contested = locks_contest(replica->locks, read->key, object),
    };
    struct version *versions = ARENA_ARRAY(&env->step, struct version, object->versions_count);
    struct message_vector known = {.partition = read->partition,
                                   .vector = replica->vnodes->partitions[read->partition].vector};

    ASSERT(read->type == MESSAGE_READ);
    ASSERT(sequence <= replica->commit->sequence);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (!lists(read, object->versions[i].dot)) {
            struct version *version = &versions[response.read_response.versions_count++];
            *version = object->versions[i];
            /* The payload of a convergent collection tells which versions it supersedes. */
            if (!read->read.want_payloads && version->kind != VERSION_CONVERGENT) {
                version->payload_absent = true;
                version->payload = (struct bytes){NULL, 0};
            }
        }
    }
    ASSERT(response.read_response.versions_count <= object->versions_count);
    response.read_response.versions = versions;
    if (read->read.want_digest) {
        response.read_response.digest = digest_write_report(replica->store, read->key, object);
    }
    /* The coordinator needs the dots that the range tombstone will delete. */
    if (key_is_range_tombstone(read->key)) {
        response.read_response.vector = &known;
        response.read_response.nothing_to_flush =
            store_has_nothing_to_flush(replica->store, read->key) &&
            !locks_have(replica->locks, read->key, LOCKS_ALL);
        sequence = group_commit_newest(replica->commit);
    } else if (read->read.want_vector || response.read_response.may_lack ||
               response.read_response.versions_count > 0 ||
               response.read_response.statuses.size > 0) {
        /* The coordinator needs the dot set to resolve orphans or to detect a lost record
         * (record/denial.h). */
        response.read_response.vector = &known;
        response.read_response.has_unapplied = object_has_unapplied(object, &known.vector);
    }
    if (response.read_response.vector != NULL) {
        complete_response(replica, object, vector, &response.read_response);
    }
    dotset_release(&scratch);
    env->stats.replica_reads++;
    env->stats.replica_reads_matching +=
        response.read_response.statuses.size == 0 && response.read_response.versions_count == 0;
    send_when_durable(replica->commit, from, &response, sequence);
}

/* Apply a write that has absorbed earlier hints (hint_store.h), by merging it like another
 * replica's state. Return false if all of its dots were known. */
static bool apply_joined(struct replica *replica, const struct message *write,
                         const struct version *version, struct object *object)
{
    struct vnode *partition = &replica->vnodes->partitions[write->partition];
    struct dotset theirs;
    bool fresh = false;

    ASSERT(write->write.joined_count > 0);
    dotset_init(&theirs);
    (void)dotset_add(&theirs, version->dot);
    for (uint32_t i = 0; i < write->write.joined_count; i++) {
        (void)dotset_add(&theirs, write->write.joined[i]);
    }
    vnode_join_key(partition, object, &theirs, version, 1, write->write.replaced,
                   write->write.replaced_count, &replica->env->step);
    dotset_release(&theirs);
    /* Each joined write has replaced the next one, so the log gets them in reverse order. */
    for (uint32_t i = write->write.joined_count + 1; i > 0; i--) {
        struct dot dot = i > 1 ? write->write.joined[i - 2] : version->dot;
        fresh |= vnode_add_dot(replica->vnodes, write->partition, dot, write->key,
                               write->write.replaced, write->write.replaced_count);
    }
    vnode_prune_residual(partition, object);
    return fresh;
}

/* Apply a replicated write to the object and log its dot. Return false if it is a duplicate. */
static bool apply_write(struct replica *replica, const struct message *write,
                        const struct version *version, struct object *object)
{
    struct vnode *partition = &replica->vnodes->partitions[write->partition];

    if (write->write.joined_count > 0) {
        return apply_joined(replica, write, version, object);
    }
    if (!vnode_apply(partition, object, version, write->write.replaced, write->write.replaced_count,
                     &replica->env->step)) {
        return false;
    }
    vnode_log(replica->vnodes, write->partition, version->dot, write->key, write->write.replaced,
              write->write.replaced_count);
    return true;
}

/* Apply versions as read repair, without adding their dots to the dot set. Return true if the
 * object changed. */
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

static void on_write(struct replica *replica, uint16_t from, const struct message *write,
                     const struct object *before)
{
    struct env *env = replica->env;
    struct version local = write->write.versions[0];
    const struct version *version = &local;
    /* The versions that the coordinator has read besides the new one. */
    const struct message_repair seen = {.versions = write->write.versions + 1,
                                        .versions_count = write->write.versions_count - 1,
                                        .obsolete = write->write.replaced,
                                        .obsolete_count = write->write.replaced_count};
    struct object object = object_clone(before, &env->step);

    ASSERT(write->write.versions_count > 0);
    if (local.payload_absent &&
        !object_fill_payload(before, &replica->vnodes->partitions[write->partition].vector,
                             &local)) {
        send_refusal(env, from, write, REFUSE_VALUE);
        return;
    }
    hlc_observe(env, version->timestamp);
    lost_record_on_write(replica->health, from, write, before);
    if (vnode_transfer_covers(replica->vnodes, write->partition, write->key, version->dot) ||
        !apply_write(replica, write, version, &object)) {
        env->stats.replica_writes_duplicate++;
        /* Orphan resolution may have added the dot without dropping the versions that it
         * replaced. */
        if (apply_repair(replica, write, &seen, &object)) {
            store_save(replica->store, write->key, &object, before);
        }
        /* The first copy may be in a batch that is not durable yet. */
        acknowledge(replica, from, write, &object, group_commit_newest(replica->commit));
        return;
    }
    env->stats.replica_writes_applied++;
    if (write->write.versions_count > 1) {
        (void)apply_repair(replica, write, &seen, &object);
    }
    store_save(replica->store, write->key, &object, before);
    ASSERT(group_commit_is_open(replica->commit));
    acknowledge(replica, from, write, &object, replica->commit->sequence);
}

/* Return a copy of `repair` in which the versions of `object` replace those without a payload, or
 * NULL if `object` lacks one of them. */
static const struct message *complete_repair(const struct message *repair,
                                             const struct object *object, struct arena *arena)
{
    struct message *copy = arena_copy(arena, repair, sizeof(*repair));
    struct version *versions = ARENA_ARRAY(arena, struct version, repair->repair.versions_count);

    for (uint32_t i = 0; i < repair->repair.versions_count; i++) {
        const struct version *version = &repair->repair.versions[i];
        if (version->payload_absent) {
            version = object_find(object, version->dot);
            if (version == NULL || version->kind != VERSION_VALUE || version->payload_absent) {
                return NULL;
            }
        }
        versions[i] = *version;
    }
    copy->repair.versions = versions;
    return copy;
}

static void on_repair(struct replica *replica, uint16_t from, const struct message *received,
                      const struct object *before, uint64_t sequence)
{
    const struct message *repair = complete_repair(received, before, &replica->env->step);
    struct object object = object_clone(before, &replica->env->step);

    if (repair == NULL) {
        send_refusal(replica->env, from, received, REFUSE_VALUE);
        return;
    }
    lost_record_on_repair(replica->health, repair, before);
    lost_record_on_versions(replica->health, repair->partition, before, repair->repair.versions,
                            repair->repair.versions_count);
    /* A repair must not claim orphans: the dot may yet arrive by anti-entropy, together with the
     * dots that it replaced. */
    bool changed = apply_repair(replica, repair, &repair->repair, &object);
    replica->env->stats.read_repair_applied += changed;
    if (changed) {
        store_save(replica->store, repair->key, &object, before);
        sequence = replica->commit->sequence;
    }
    acknowledge(replica, from, received, &object, sequence);
}

/* Return true if this node is too busy for the message. */
static bool is_overloaded(const struct replica *replica, const struct message *message)
{
    uint32_t limit = replica->env->config->requests_max;

    if (replica->env->write_stall == WRITE_STALL_STOPPED && message->type != MESSAGE_READ) {
        return true; /* A write would fill the memory or the disk. */
    }
    return replica->store->loads_count >= limit ||
           replica->commit->waiters_count >= 2 * (size_t)limit;
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct replica *replica = context;
    struct env *env = replica->env;

    ASSERT(waiter->message != NULL);
    (void)key;
    if (err == OK) {
        dispatch_again(env, waiter->from, waiter->message);
    } else {
        env->stats.outcome_corrupt++;
        send_refusal(env, waiter->from, waiter->message, REFUSE_UNREADABLE);
    }
}

static void on_read_unlocked(void *context, const struct lock_waiter *waiter)
{
    struct replica *replica = context;

    dispatch_again(replica->env, waiter->member, waiter->message);
}

static void refuse_blocked(void *context, const struct lock_waiter *waiter, uint16_t partition)
{
    const struct replica *replica = context;
    const struct message *read = waiter->message;

    send_message(replica->env, waiter->member,
                 &(struct message){.type = MESSAGE_REFUSE,
                                   .partition = read->partition,
                                   .request = read->request,
                                   .read_number = read->read_number,
                                   .refusal = {REFUSE_BLOCKED, partition}});
}

/* A read waits for the exclusive locks that it meets (rule 19 of model/txn_model.py). Return true
 * if `read` waits for locks, or has been refused because of them. The request that continues
 * ignores locks, so that later ones do not delay it. */
static bool meets_locks(struct replica *replica, uint16_t from, const struct message *read)
{
    bool waits = read->read.locks == READ_AWAITS_LOCKS && !MUTANT(txn_read_no_wait);
    const struct lock_filter filter =
        (waits ? lock_filter_of_read : lock_filter_of_write)(read->key);
    uint16_t blocking_partition;

    if (read->read.locks == READ_IGNORES_LOCKS || locks_find(replica->locks, &filter) == NULL) {
        return false;
    }
    if (locks_are_blocked(replica->locks, &filter, &blocking_partition)) {
        refuse_blocked(replica, &(struct lock_waiter){.member = from, .message = read},
                       blocking_partition);
        return true;
    }
    struct message later = *read;
    later.read.locks = READ_IGNORES_LOCKS;
    return waits && locks_wait(replica->locks, &filter,
                               (struct lock_waiter){.on_released = on_read_unlocked,
                                                    .on_blocked = refuse_blocked,
                                                    .context = replica,
                                                    .member = from,
                                                    .id = read->request,
                                                    .message = &later});
}

/* Load what `message` needs of its record. A read needs a separate payload only to send it.
 * Versions from other records may include an implied tombstone, for which the undo copies the
 * record. */
static enum load_result load(struct replica *replica, uint16_t from, const struct message *message,
                             struct object *object, uint64_t *sequence)
{
    struct load_waiter waiter = {
        .on_load = on_load, .context = replica, .from = from, .message = message};

    if (message->type == MESSAGE_READ) {
        waiter.need = LOAD_METADATA;
        enum load_result result =
            store_load(replica->store, message->key, waiter, object, sequence);
        if (result == LOAD_WAITING || !message->read.want_payloads ||
            !object_lacks_payload(object) || lists(message, object_separate(object)->dot)) {
            return result;
        }
    }
    bool is_one_write = message->type == MESSAGE_WRITE && message->write.versions_count == 1;
    waiter.need = is_one_write ? LOAD_TO_CHANGE : LOAD_WHOLE;
    return store_load(replica->store, message->key, waiter, object, sequence);
}

void replica_on_message(struct replica *replica, uint16_t from, const struct message *message)
{
    struct env *env = replica->env;
    struct object object;
    uint64_t sequence = 0;

    ASSERT(message->partition < env->options.partitions_count);
    env_note_request(env);
    if (is_overloaded(replica, message)) {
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
    enum refuse_reason refusal = replica_write_refusal(replica->vnodes, message->partition);
    if (refusal != 0 && (message->type != MESSAGE_READ || refusal != REFUSE_FILLING)) {
        send_refusal(env, from, message, refusal);
        return;
    }
    if (message->type == MESSAGE_READ && vnode_is_excluded(replica->vnodes, message->partition) &&
        !MUTANT(catch_up_serves_reads)) {
        env->stats.replica_rejected_syncing++;
        send_refusal(env, from, message, REFUSE_CATCHING_UP);
        return;
    }
    if (message->type == MESSAGE_READ && meets_locks(replica, from, message)) {
        return;
    }
    if (message->type == MESSAGE_WRITE && digest_write_accepts(replica->store, message, &object)) {
        env->stats.replica_writes_by_digest++;
        on_write(replica, from, message, &object);
        return;
    }
    if (load(replica, from, message, &object, &sequence) == LOAD_WAITING) {
        return;
    }
    if (message->type == MESSAGE_READ) {
        on_read(replica, from, message, &object,
                store_read_sequence(replica->store, message->key, sequence));
    } else if (message->type == MESSAGE_WRITE) {
        on_write(replica, from, message, &object);
    } else {
        ASSERT(message->type == MESSAGE_REPAIR);
        on_repair(replica, from, message, &object, sequence);
    }
}
