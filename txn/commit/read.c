/* txn/commit/read.c - reads a record for a transaction, at a replica that may be remote.
 *
 * A read has two sides, which may be on the same node. The node of the transaction has a struct
 * read, and sends TXN_READ to one replica after another until one serves it. That replica has a
 * struct service while it waits for a quorum, a lock or its disk, and answers with TXN_RECORD. */
#include "txn/commit/read.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/relay.h"
#include "quorum/env/send.h"
#include "quorum/forward/forward.h"
#include "quorum/record/key.h"
#include "quorum/round/round.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/settling.h"
#include "txn/commit/protocol.h"

enum {
    RETRY_MS = 20, /* The pause after all replicas have refused a read. */
    /* A replica may serve this many reads at once, however low `requests_max` is. */
    SERVICES_MIN = 4096,
};

/* A read of this node. Its key follows the struct. */
struct read {
    struct forward forward;
    struct bytes key;
    uint64_t latest_hlc; /* 0 unless the key is read through a quorum. */
    struct txn_range range;
    struct txn_read_waiter waiter;
};

/* A read that this replica cannot answer at once. Its key follows the struct. */
struct service {
    struct pending_request pending;
    struct txn_protocol *protocol;
    struct forward_origin caller;
    struct bytes key;
    struct txn_range range;
    bool has_waited;
    uint64_t loading_since_ns;
    uint32_t disk_us;
};

static const struct txn_range NO_RANGE = {0, 0};
static const struct forward_kind READ;
static const struct pending_kind SERVICE;

/* -- The caller. */

static struct read *read_of(struct forward *forward)
{
    return CONTAINER_OF(forward, struct read, forward);
}

/* End a read, or begin it again if it has a quorum, as when the partition has moved. Whether to
 * wait for suspect replicas is left to the caller. */
static void finish(struct forward *forward, const struct message_txn_record *reply)
{
    struct txn_protocol *protocol = forward->owner;
    struct read *read = read_of(forward);
    uint64_t retry_ns = protocol->env->now.ns + RETRY_MS * NS_PER_MS;
    bool is_reported = reply->outcome == OUTCOME_DONE || reply->outcome == OUTCOME_BLOCKED ||
                       reply->outcome == OUTCOME_BUSY || reply->outcome == OUTCOME_UNREADABLE;
    bool has_quorum = !is_reported && vnode_has_quorum(protocol->vnodes, forward->plan.partition);
    struct txn_read_result result = {
        .outcome = is_reported  ? reply->outcome
                   : has_quorum ? OUTCOME_SLOW_QUORUM
                                : OUTCOME_NO_QUORUM,
        .record = reply->record,
        .blocking_partition =
            (uint16_t)(reply->blocking_partition % protocol->env->options.partitions_count),
        .disk_us = reply->disk_us};

    if (reply->outcome == OUTCOME_NO_QUORUM && retry_ns < forward->pending.deadline_ns &&
        has_quorum) {
        forward_restart(forward, retry_ns);
        return;
    }
    result.record.key = read->key;
    result.record.latest_hlc = read->latest_hlc;
    protocol->reads_count--;
    read->waiter.on_read(read->waiter.context, read->waiter.token, &result);
    mem_free(read);
}

static void on_reply(struct forward *forward, uint16_t from, const struct message *message)
{
    /* After any failure another replica is tried. One may report a blocked key only because it is
     * cut off itself. */
    bool is_served = message->txn_record.outcome == OUTCOME_DONE;

    if (forward_settle(forward, from, is_served ? FORWARD_SERVED : FORWARD_REFUSED)) {
        finish(forward, &message->txn_record);
    }
}

static void on_end(struct forward *forward, enum forward_end end)
{
    (void)end;
    finish(forward, &(struct message_txn_record){.outcome = OUTCOME_NO_QUORUM});
}

static void send_read(struct forward *forward, uint16_t member)
{
    struct txn_protocol *protocol = forward->owner;
    struct env *env = protocol->env;
    uint64_t left_ns =
        forward->pending.deadline_ns - MIN(forward->pending.deadline_ns, env->now.ns);
    struct message message = {
        .type = MESSAGE_TXN_READ,
        .partition = forward->plan.partition,
        .request = forward->pending.id,
        .key = read_of(forward)->key,
        .txn_read = {.wants_latest = read_of(forward)->latest_hlc != 0,
                     .left_ms = (uint32_t)MIN(left_ns / NS_PER_MS + 1, (uint64_t)UINT32_MAX),
                     .wall_ms = wall_clock_reported_ms(env),
                     .range_offset = read_of(forward)->range.offset,
                     .range_size = read_of(forward)->range.size}};

    if (member == env->options.self) {
        txn_read_on_message(protocol, member, &message);
    } else {
        if (message.txn_read.wants_latest) {
            message.txn_read.reachable = relay_reachable_replicas(env, message.partition);
        }
        send_message(env, member, &message);
    }
}

static const struct forward_kind READ = {MESSAGE_TXN_RECORD, send_read, on_reply, on_end};

/* -- The replica. */

/* The reply names the key's partition, so that a caller which has missed a move learns of it. */
static void reply(struct txn_protocol *protocol, struct forward_origin caller, struct bytes key,
                  struct message_txn_record body)
{
    struct message message = {.type = MESSAGE_TXN_RECORD,
                              .partition = partition_of_key(protocol->env, key),
                              .txn_record = body};

    message.txn_record.outcome = outcome_for_peer(body.outcome);
    message.txn_record.wall_ms = wall_clock_reported_ms(protocol->env);
    if (caller.member != protocol->env->options.self) {
        forward_reply(protocol->env, caller, &message);
        return;
    }
    struct forward *forward = forward_find(protocol->env, &READ, caller.id);
    if (forward != NULL) {
        on_reply(forward, caller.member, &message);
    }
}

/* Return what a cached record shows. The value is valid until the next change of the cache. */
static struct txn_record record_of(struct txn_protocol *protocol, struct bytes key,
                                   const struct object *object, struct txn_range range)
{
    struct env *env = protocol->env;
    struct txn_record record = txn_record_at(env, key, object, env->now.wall_ms, &env->step);

    if (!record.live) {
        txn_absences_describe(&protocol->absences, object, &record);
        record.needs_tombstone =
            settling_needs_tombstone(protocol->vnodes, partition_of_key(env, key));
    } else if (range.size > 0) {
        struct reader in = reader_of(record.value);
        (void)reader_bytes(&in, range.offset);
        record.value = reader_bytes(&in, MIN((size_t)range.size, reader_left(&in)));
    } else if (object->versions_count == 1 && version_is_separate(object->versions)) {
        record.omitted_size = (uint32_t)version_payload_size(object->versions);
        record.value = (struct bytes){NULL, 0};
    }
    return record;
}

/* Return a filter for the write locks on `key` of attempts whose outcome is known and is being
 * applied. A read waits for these locks. It would otherwise return a version that is about to be
 * replaced, and its transaction would be sure to conflict. */
static struct lock_filter decided_locks(struct bytes key)
{
    return (struct lock_filter){.key = key, .modes = LOCK_WRITE, .only_decided = true};
}

static void service_end(struct service *service, struct message_txn_record body)
{
    body.disk_us = service->disk_us;
    service->protocol->services_count--;
    pending_remove(service->protocol->env, &service->pending);
    reply(service->protocol, service->caller, service->key, body);
    mem_free(service);
}

static struct service *service_find(struct txn_protocol *protocol, uint64_t id)
{
    struct pending_request *pending = pending_find(protocol->env, &SERVICE, id);

    return pending != NULL ? pending->context : NULL;
}

static void serve(struct service *service);

static void on_released(void *context, const struct lock_waiter *waiter)
{
    struct service *service = service_find(context, waiter->id);

    if (service != NULL) {
        serve(service);
    }
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct service *service = service_find(context, waiter->id);

    (void)key;
    if (service == NULL) {
        return;
    }
    service->disk_us += (uint32_t)MIN(
        (service->protocol->env->now.ns - service->loading_since_ns) / NS_PER_US, 1U << 24);
    if (err == OK) {
        serve(service);
    } else {
        service_end(service, (struct message_txn_record){.outcome = OUTCOME_UNREADABLE});
    }
}

static void serve(struct service *service)
{
    struct txn_protocol *protocol = service->protocol;
    struct vnode_layer *layer = protocol->rounds->layer;
    const struct lock_filter filter = decided_locks(service->key);
    bool may_wait = !service->has_waited;
    struct object object;
    uint64_t sequence;

    service->has_waited = true;
    service->loading_since_ns = protocol->env->now.ns;
    if (!rounds_can_run(protocol->rounds, partition_of_key(protocol->env, service->key))) {
        service_end(service, (struct message_txn_record){.outcome = OUTCOME_NO_QUORUM});
    } else if (may_wait && locks_wait(&layer->locks, &filter,
                                      (struct lock_waiter){.on_released = on_released,
                                                           .context = protocol,
                                                           .member = protocol->env->options.self,
                                                           .id = service->pending.id})) {
        return;
    } else if (store_load(&layer->store, service->key,
                          (struct load_waiter){.on_load = on_load,
                                               .context = protocol,
                                               .id = service->pending.id,
                                               .need = service->range.size > 0 ? LOAD_WHOLE
                                                                               : LOAD_METADATA},
                          &object, &sequence) == LOAD_READY) {
        service_end(service,
                    (struct message_txn_record){
                        .record = record_of(protocol, service->key, &object, service->range)});
    }
}

static void on_got(void *context, uint64_t id, const void *answer)
{
    struct service *service = service_find(context, id);
    const struct op_result *result = answer;

    if (service != NULL && result->outcome == OUTCOME_DONE) {
        service->disk_us = result->waits.us[WAIT_DISK];
        serve(service);
    } else if (service != NULL) {
        service_end(service,
                    (struct message_txn_record){.outcome = result->outcome,
                                                .blocking_partition = result->blocking_partition});
    }
}

static void on_timeout(struct pending_request *pending)
{
    service_end(pending->context, (struct message_txn_record){.outcome = OUTCOME_NO_QUORUM});
}

static void on_transit(struct pending_request *pending, enum transit_cause cause)
{
    const struct service *service = pending->context;

    forward_note_transit(service->protocol->env, service->caller, cause);
}

static const struct pending_kind SERVICE = {.on_timeout = on_timeout, .on_transit = on_transit};

void txn_read_on_message(struct txn_protocol *protocol, uint16_t from,
                         const struct message *message)
{
    struct env *env = protocol->env;
    const struct forward_origin caller = {from, message->request};
    size_t most = MAX(4 * (size_t)env->config->requests_max, (size_t)SERVICES_MIN);

    if (key_is_range_tombstone(message->key) || key_is_job(message->key)) {
        return;
    }
    env_note_request(env);
    if (protocol->services_count >= most || !rounds_can_run(protocol->rounds, message->partition)) {
        reply(protocol, caller, message->key,
              (struct message_txn_record){
                  .outcome = protocol->services_count >= most ? OUTCOME_BUSY : OUTCOME_NO_QUORUM});
        return;
    }
    struct service *service = mem_alloc(sizeof(*service) + message->key.size);
    *service = (struct service){
        .protocol = protocol,
        .caller = caller,
        .range = {message->txn_read.range_offset, message->txn_read.range_size},
        .key = {memcpy(service + 1, message->key.data, message->key.size), message->key.size}};
    protocol->services_count++;
    pending_add(env, &service->pending, &SERVICE, service,
                env->now.ns + message->txn_read.left_ms * NS_PER_MS);
    if (!message->txn_read.wants_latest) {
        serve(service);
        return;
    }
    bool has_same_replicas = message->epoch == env->replicas[message->partition].epoch;
    /* The answer comes from this replica's copy. If that cannot be repaired, as during a write
     * stall, the read must fail, so that the caller asks another replica. */
    const struct op op = {.kind = OP_GET,
                          .compares = true,
                          .is_local = !MUTANT(stalled_replica_read),
                          .omitted_size_min = 1,
                          .relay = from,
                          .relay_reaches = has_same_replicas ? message->txn_read.reachable : 0,
                          .timeout_ms = MAX(message->txn_read.left_ms, 1U),
                          .key = service->key,
                          .parent = service->pending.id};
    coordinator_start(protocol->coordinator, &op,
                      (struct callback){on_got, protocol, service->pending.id});
}

/* -- The interface. */

/* Return the replica for a `turn` of struct txn_read_waiter, or QUORUM_MEMBER_NONE for the usual
 * one. */
static uint16_t replica_of_turn(struct txn_protocol *protocol, struct forward_plan plan,
                                uint32_t turn)
{
    uint16_t ranked[QUORUM_REPLICAS_MAX], member;
    unsigned count = 0;

    while (turn > 0 && (member = forward_choose(protocol->vnodes, &plan)) != QUORUM_MEMBER_NONE) {
        ranked[count++] = member;
        mask_add(&plan.excluded, (unsigned)replica_index(protocol->env, plan.partition, member));
    }
    return count > 1 ? ranked[1 + (turn - 1) % (count - 1)] : QUORUM_MEMBER_NONE;
}

static void start(struct txn_protocol *protocol, struct bytes key, bool wants_latest,
                  struct txn_range range, uint64_t deadline_ns, struct txn_read_waiter waiter)
{
    struct env *env = protocol->env;
    struct read *read = mem_alloc(sizeof(*read) + key.size);

    ASSERT(waiter.on_read != NULL);
    *read = (struct read){
        .forward = {.kind = &READ,
                    .owner = protocol,
                    .vnodes = protocol->vnodes,
                    .plan = {.partition = partition_of_key(env, key),
                             .order = FORWARD_SELF_OR_FIRST,
                             /* A replica that is short of disk space is avoided. Its copies fall
                              * behind, and a quorum read cannot repair them. */
                             .fullest = DISK_SPACE_OK,
                             .takes_any = true,
                             .repeatable = true,
                             .patience_ns = (deadline_ns - MIN(deadline_ns, env->now.ns)) /
                                            FORWARD_PATIENCE_SHARES},
                    .name = wants_latest ? "refresh key" : "read key",
                    .parent = {QUORUM_MEMBER_NONE, waiter.parent}},
        .key = {memcpy(read + 1, key.data, key.size), key.size},
        .latest_hlc = wants_latest ? hlc_next(env, 0) : 0,
        .range = range,
        .waiter = waiter};
    protocol->reads_count++;
    forward_start(&read->forward, replica_of_turn(protocol, read->forward.plan, waiter.turn),
                  deadline_ns);
}

/* Most keys are local, cached and not locked, and need no request. */
void txn_read(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
              struct txn_read_waiter waiter)
{
    struct vnode_layer *layer = protocol->rounds->layer;
    const struct member *self = &protocol->env->members[protocol->env->options.self];
    const struct lock_filter filter = decided_locks(key);
    struct object object;
    uint64_t sequence;

    if (!rounds_can_run(protocol->rounds, partition_of_key(protocol->env, key)) ||
        self->is_withdrawn || (self->disk_space != DISK_SPACE_OK && !MUTANT(full_replica_read)) ||
        locks_find(&layer->locks, &filter) != NULL ||
        !store_peek_for(&layer->store, key, LOAD_METADATA, &object, &sequence)) {
        start(protocol, key, false /* wants_latest */, NO_RANGE, deadline_ns, waiter);
        return;
    }
    waiter.on_read(
        waiter.context, waiter.token,
        &(struct txn_read_result){.record = record_of(protocol, key, &object, NO_RANGE)});
}

void txn_read_latest(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
                     struct txn_read_waiter waiter)
{
    start(protocol, key, true /* wants_latest */, NO_RANGE, deadline_ns, waiter);
}

void txn_read_range(struct txn_protocol *protocol, struct bytes key, struct txn_range range,
                    bool wants_latest, uint64_t deadline_ns, struct txn_read_waiter waiter)
{
    ASSERT(range.size > 0);
    start(protocol, key, wants_latest, range, deadline_ns, waiter);
}

static void on_repaired(void *context, uint64_t bit, const void *answer)
{
    struct txn_protocol *protocol = context;

    (void)answer;
    protocol->repairing &= ~bit;
}

void txn_read_repair(struct txn_protocol *protocol, struct bytes key, uint16_t relay)
{
    const struct env *env = protocol->env;
    uint64_t bit = 1ULL << hash_seeded(key, env->options.hash_seed) % 64;
    uint32_t all = (1U << env->replicas[partition_of_key(env, key)].count) - 1;
    const struct op op = {.kind = OP_GET,
                          .compares = true,
                          .omitted_size_min = 1,
                          .relay = relay,
                          .relay_reaches = relay != env->options.self ? all : 0,
                          .timeout_ms = env->config->request_timeout_ms,
                          .key = key};

    if ((protocol->repairing & bit) == 0) {
        protocol->repairing |= bit;
        coordinator_start(protocol->coordinator, &op,
                          (struct callback){on_repaired, protocol, bit});
    }
}

void txn_reads_release(struct txn_protocol *protocol)
{
    struct pending_iterator all = pending_iterate(protocol->env, NULL);

    for (struct forward *forward; (forward = forward_next(protocol->env, &READ, &all)) != NULL;) {
        forward_cancel(forward);
        mem_free(read_of(forward));
    }
    all = pending_iterate(protocol->env, &SERVICE);
    for (struct pending_request *pending; (pending = pending_next(protocol->env, &all)) != NULL;) {
        pending_remove(protocol->env, pending);
        mem_free(pending->context);
    }
}
