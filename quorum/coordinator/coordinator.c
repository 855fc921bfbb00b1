/* quorum/coordinator/coordinator.c - runs each operation as a request to R or W replicas. */
#include "quorum/coordinator/coordinator.h"

#include "base/mutant.h"
#include "quorum/blob/blob.h"
#include "quorum/coordinator/decide.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/quorum_database.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store.h"

/* -- Admission: rejects or forwards a request that cannot succeed on this node.
 *
 * The checks run before anything is applied, so the client can safely retry. Each function returns
 * true if the request may proceed. Otherwise the request has been forwarded, waits for suspect
 * replicas, or has ended, and the caller must not use it. */

/* Only a replica that is up to date coordinates. */
static bool check_local_replica(struct coordinator *coordinator, struct request *request)
{
    if (MUTANT(forward_loop) && request->origin.member != QUORUM_MEMBER_NONE) {
        forward_request(coordinator, request);
        return false;
    }
    if (request->self == REQUEST_NOT_REPLICA) {
        forward_or_refuse(coordinator, request, REFUSE_EPOCH);
        return false;
    }
    if ((vnode_is_syncing(coordinator->vnodes, request->partition) &&
         !MUTANT(catch_up_serves_reads)) ||
        handoff_is_joining(coordinator->vnodes, request->partition)) {
        forward_or_refuse(coordinator, request, REFUSE_SYNCING);
        return false;
    }
    return true;
}

static bool check_quorum(struct coordinator *coordinator, struct request *request, int need)
{
    unsigned needed, got;

    if (request_check_quorum(request, request_ready(coordinator, request),
                             sloppy_usable_fallbacks(coordinator, request), need, &needed, &got)) {
        return true;
    }
    ASSERT(got < needed);
    request_fail(coordinator, request, OUTCOME_NO_QUORUM, needed, got);
    return false;
}

/* A write needs free disk space on the coordinator and on W replicas. A fallback can stand in for
 * an unreachable replica, but not for a full one: anti-entropy updates that one later. */
static bool check_disk_space(struct coordinator *coordinator, struct request *request)
{
    uint32_t ready = request_ready(coordinator, request);
    uint32_t writable = ready & request_with_space(coordinator, request);
    unsigned unreachable = request->replicas_count - replica_count(ready), needed, got;
    unsigned spare = MIN(sloppy_usable_fallbacks(coordinator, request), unreachable);

    ASSERT(op_is_write(request->op.kind));
    if (request_check_quorum(request, writable, spare, NEED_W, &needed, &got)) {
        if ((writable & request_self_bit(request)) != 0) {
            return true;
        }
        if (writable != 0 && request->origin.member == QUORUM_MEMBER_NONE &&
            request->op.kind != OP_DELETE_EXPIRED) {
            request_clear_responses(request);
            forward_request(coordinator, request);
            return false;
        }
    }
    if (!request_check_quorum(request, ready, spare, NEED_W, &needed, &got)) {
        request_fail(coordinator, request, OUTCOME_NO_QUORUM, needed, got);
    } else {
        coordinator->env->stats.outcome_disk_full++;
        request_fail_quorum(coordinator, request, OUTCOME_DISK_FULL, NEED_W, writable);
    }
    return false;
}

/* Check a request before its first load. The request is forwarded if this node is not a ready
 * replica, or if only this node lacks disk space. It fails with OUTCOME_NO_QUORUM if too few
 * replicas are ready, OUTCOME_BUSY during a write stall, or OUTCOME_DISK_FULL if disks are full. */
static bool admission_begin(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->query.queried == 0);
    if (!check_local_replica(coordinator, request)) {
        return false;
    }
    if (!op_is_write(request->op.kind)) {
        return request->op.kind == OP_EXPLAIN || check_quorum(coordinator, request, NEED_R);
    }
    int need = request_is_single_phase(request) ? NEED_W : NEED_R | NEED_W;
    if (!check_quorum(coordinator, request, need)) {
        return false;
    }
    if (write_stall_refuses(coordinator->env)) {
        request_fail(coordinator, request, OUTCOME_BUSY, request->w[0], 0);
        return false;
    }
    return check_disk_space(coordinator, request);
}

bool admission_before_write(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_DECIDING);
    return check_quorum(coordinator, request, NEED_W) &&
           (MUTANT(disk_space_not_rechecked) || check_disk_space(coordinator, request));
}

/* The local record is unreadable, so another replica should coordinate. If no readable copy exists
 * anywhere, a DEL or a plain SET may still overwrite the key. */
static bool handle_unreadable(struct coordinator *coordinator, struct request *request,
                              struct local_record *local)
{
    static const struct object EMPTY;
    bool unrecoverable = store_is_unrecoverable(coordinator->store, request->op.key);

    if (unrecoverable && (request->op.kind == OP_DEL || !request_reads_key(request))) {
        local->object = &EMPTY;
        return true;
    }
    if (!unrecoverable && replica_count(request_ready(coordinator, request)) > 1) {
        forward_or_refuse(coordinator, request, REFUSE_UNREADABLE);
    } else {
        request_fail(coordinator, request, OUTCOME_UNREADABLE, request->r[0], 0);
    }
    return false;
}

/* Run after each load of the local record, which has failed unless `err` is OK. Handles unreadable
 * records and late forwarded writes. If the result is true, `local` is a valid record. */
static bool admission_after_load(struct coordinator *coordinator, struct request *request,
                                 enum err err, struct local_record *local)
{
    uint64_t start_by_ns = request->origin.start_by_ns;

    ASSERT(request->state == REQUEST_LOADING || request->state == REQUEST_DECIDING);
    if (start_by_ns != 0 && coordinator->env->now.ns > start_by_ns) {
        ASSERT(request->origin.member != QUORUM_MEMBER_NONE);
        forward_or_refuse(coordinator, request, REFUSE_BUSY);
        return false;
    }
    return !request_fail_if_overdue(coordinator, request) &&
           (err == OK || handle_unreadable(coordinator, request, local));
}

static void begin(struct coordinator *coordinator, struct request *request);
static void on_loaded(struct coordinator *coordinator, uint64_t id, enum err err,
                      const struct object *object, uint64_t sequence);
static void on_disk_read(void *context, const struct load_waiter *waiter, struct bytes key,
                         enum err err);
static void on_timer(void *context, struct timer *timer);

/* -- The main path. */

void coordinator_start(struct coordinator *coordinator, const struct op *op, struct callback waiter)
{
    struct env *env = coordinator->env;

    env_note_request(env);
    if (env->now.ns >= env->drain_ns || coordinator->requests.count >= env->config->requests_max) {
        struct op_result busy = {.outcome = OUTCOME_BUSY, .slot = key_slot(op->key)};
        env->stats.outcome_busy++;
        callback_run(&waiter, &busy);
        return;
    }
    struct request *request = request_new(coordinator, op, on_timer);
    request->waiter = waiter;
    begin(coordinator, request);
}

/* Load the local record, unless the request is rejected or forwarded to a replica. */
static void begin(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_LOADING);
    request->epoch = coordinator->env->replicas[request->partition].epoch;
    if (admission_begin(coordinator, request)) {
        coordinator_load(coordinator, request, REQUEST_LOADING);
    }
}

void coordinator_load(struct coordinator *coordinator, struct request *request,
                      enum request_state state)
{
    struct object object;
    uint64_t sequence = 0;
    const struct load_waiter waiter = {
        .on_load = on_disk_read, .context = coordinator, .id = request->id};

    ASSERT(state == REQUEST_LOADING || state == REQUEST_DECIDING);
    request_move(coordinator, request, state);
    if (store_load(coordinator->store, request->op.key, waiter, &object, &sequence) == LOAD_READY) {
        on_loaded(coordinator, request->id, OK, &object, sequence);
    }
}

/* The record was not in the cache, and its disk read has completed. */
static void on_disk_read(void *context, const struct load_waiter *waiter, struct bytes key,
                         enum err err)
{
    struct coordinator *coordinator = context;
    struct object object;
    uint64_t sequence = 0;

    if (err != OK ||
        store_load(coordinator->store, key, *waiter, &object, &sequence) == LOAD_READY) {
        on_loaded(coordinator, waiter->id, err, &object, sequence);
    }
}

/* A request loads the record twice: before the query phase, and again after it, because other
 * writes may have changed the record meanwhile. */
static void on_loaded(struct coordinator *coordinator, uint64_t id, enum err err,
                      const struct object *object, uint64_t sequence)
{
    struct request *request = request_find(coordinator, id);
    struct local_record local = {.object = object, .sequence = sequence};

    if (request == NULL ||
        (request->state != REQUEST_LOADING && request->state != REQUEST_DECIDING)) {
        return; /* The request has ended or moved on during the disk read. */
    }
    if (request->state == REQUEST_LOADING) {
        request->wall_ms = coordinator->env->now.wall_ms;
    }
    if (!admission_after_load(coordinator, request, err, &local)) {
        return;
    }
    if (request_is_single_phase(request)) {
        decide_single_phase(coordinator, request, &local);
    } else if (request->state == REQUEST_LOADING) {
        query_start(coordinator, request, &local);
    } else {
        decide_request(coordinator, request, &local);
    }
}

/* -- Timeouts, restarts and forwarded requests. */

static void on_timer(void *context, struct timer *timer)
{
    struct coordinator *coordinator = context;
    struct request *request = CONTAINER_OF(timer, struct request, timer);
    uint64_t deadline_ns = request_deadline_ns(coordinator, request);

    ASSERT(request->state != REQUEST_DONE);
    if (coordinator->env->now.ns >= deadline_ns) {
        request_time_out(coordinator, request);
        return;
    }
    request_set_timer(coordinator, request, deadline_ns);
    if (request->state == REQUEST_QUERYING) {
        query_on_timer(coordinator, request);
    } else if (request->state == REQUEST_FORWARDED && !request->query.hedged) {
        forward_hedge(coordinator, request);
    }
}

void coordinator_restart(struct coordinator *coordinator, struct request *request)
{
    request_reset(coordinator, request);
    begin(coordinator, request);
}

/* R responses could miss every replica that has refused, so the query asks max(R, W). */
void coordinator_read_again(struct coordinator *coordinator, struct request *request)
{
    ASSERT(!request_writes(request));
    request->op.r = MAX(request->op.r, MAX(request->w[0], request->w[1]));
    request_renumber(coordinator, request);
    coordinator_restart(coordinator, request);
}

void coordinator_on_forward(struct coordinator *coordinator, uint16_t from,
                            const struct message *message)
{
    struct op op = message->forward.op;

    ASSERT(message->type == MESSAGE_FORWARD);
    op.key = message->key;
    if (coordinator->requests.count >= coordinator->env->config->requests_max) {
        struct message busy = {
            .type = MESSAGE_RESULT,
            .partition = message->partition,
            .request = message->request,
            .key = message->key,
            .result = {.outcome = OUTCOME_BUSY, .slot = key_slot(op.key)},
        };
        send_message(coordinator->env, from, &busy);
        return;
    }
    struct request *request = request_new(coordinator, &op, on_timer);
    request->origin = (struct request_origin){
        .member = from,
        .id = message->request,
        .start_by_ns = forward_start_by_ns(coordinator, from, message),
    };
    begin(coordinator, request);
}

/* -- Life cycle. */

void coordinator_init(struct coordinator *coordinator, struct vnode_layer *layer,
                      struct blobs *blobs, struct fence *fence)
{
    *coordinator = (struct coordinator){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .store = &layer->store,
        .intents = &layer->intents,
        .blobs = blobs,
        .fence = fence,
    };
    map_init(&coordinator->requests);
    list_init(&coordinator->requests_free);
    hedge_init(&coordinator->hedges);
    blobs_set_delay_handler(coordinator->blobs,
                            (struct blob_delay_handler){request_extend_deadline, coordinator});
}

void coordinator_release(struct coordinator *coordinator)
{
    request_release_all(coordinator);
    map_release(&coordinator->requests);
    counter_compact_release(coordinator);
}

uint32_t coordinator_suspect_waits(const struct coordinator *coordinator)
{
    return coordinator->suspect_waits_count;
}
