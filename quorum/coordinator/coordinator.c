/* quorum/coordinator/coordinator.c - runs each operation as a request to R or W replicas. */
#include "quorum/coordinator/coordinator.h"

#include "quorum/coordinator/admission.h"
#include "quorum/coordinator/bulk_request.h"
#include "quorum/coordinator/decide.h"
#include "quorum/coordinator/forwarding.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/quorum_database.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/restart.h"
#include "quorum/coordinator/uploading.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/store.h"

static void begin(struct coordinator *coordinator, struct request *request);
static void on_disk_read(void *context, const struct load_waiter *waiter, struct bytes key,
                         enum err err);

/* -- The path of a GET and a SET.
 *
 * In a healthy cluster, n1 is a replica of k, N = 3 and R = W = 2. Every admission_ check passes.
 *
 *     coordinator_start  A client of n1 sends GET k or SET k v.
 *     begin              n1 loads its own record of k.
 *     on_loaded          query_start asks n2 what it holds of k.
 *     on_complete        n2 has responded, so R records are known. n1 loads its record again.
 *     on_loaded          decide_request merges the records.
 *                        A GET that finds them equal replies here. Otherwise it repairs them.
 *                        A SET stores a version that replaces them, and sends it to n2 and n3.
 *     on_complete        The version or the repair is durable on W replicas, and n1 replies.
 *
 * A single-phase write has no query, like the put() of Dynamo. */

void coordinator_start(struct coordinator *coordinator, const struct op *op, struct callback waiter)
{
    struct env *env = coordinator->env;

    env_note_request(env);
    if (env->now.ns >= env->drain_ns || env->requests_in_flight >= env->config->requests_max) {
        struct op_result busy = {.outcome = OUTCOME_BUSY, .slot = key_slot(op->key)};
        env->stats.outcome_busy++;
        callback_run(&waiter, &busy);
        return;
    }
    struct request *request = request_new(coordinator, op, env->options.self);
    request->waiter = waiter;
    if (!uploading_start_if_needed(coordinator, request)) {
        begin(coordinator, request);
    }
}

/* Load the local record, unless the request is rejected or forwarded to a replica. */
static void begin(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_LOADING);
    if (!admission_begin(coordinator, request)) {
        return;
    }
    if (request->op.kind == OP_BULK_WRITE) {
        bulk_request_begin(coordinator, request);
    } else {
        coordinator_load(coordinator, request, REQUEST_LOADING);
    }
}

/* A request loads the record twice: before the query phase, and again after it, because other
 * writes may have changed the record meanwhile. */
static void on_loaded(struct coordinator *coordinator, uint64_t id, enum err err,
                      struct local_record *local)
{
    struct request *request = request_find(coordinator, id);

    if (request == NULL ||
        (request->state != REQUEST_LOADING && request->state != REQUEST_DECIDING)) {
        return; /* The request has ended or moved on during the disk read. */
    }
    if (request->state == REQUEST_LOADING && !request->has_awaited_locks) {
        request->wall_ms = coordinator->env->now.wall_ms;
    }
    if (!admission_after_load(coordinator, request, err, local) ||
        !admission_of_value(coordinator, request) ||
        !admission_of_copy(coordinator, request, local)) {
        return;
    }
    if (request->state == REQUEST_LOADING && query_meets_locks(coordinator, request)) {
        return;
    }
    if (request_is_single_phase(request)) {
        decide_single_phase(coordinator, request, local);
    } else if (request->state == REQUEST_DECIDING) {
        decide_request(coordinator, request, local);
    } else {
        query_start(coordinator, request, local);
    }
}

/* A round has its quorum: W acknowledgements end the request, and R responses lead to its decision.
 */
static void on_complete(struct round *round)
{
    struct coordinator *coordinator = round->pending.context;
    struct request *request = request_of_round(round);
    const struct responses *responses = &round->responses;

    if (round->kind == ROUND_WRITE) {
        replicate_finish(coordinator, request);
    } else if (responses->known_count == 0 ||
               request_hold_values(coordinator, request, responses->known,
                                   responses->known_count)) {
        coordinator_load(coordinator, request, REQUEST_DECIDING);
    }
}

/* -- The local record. */

static enum load_need need_of(const struct request *request)
{
    const struct op *op = &request->op;
    bool replaces = op->kind == OP_SET || op->kind == OP_DEL || op->evicts;

    if (request->needs_payload || op->want_old) {
        return LOAD_WHOLE;
    }
    if ((op->kind == OP_GET || op->kind == OP_CAUSAL_GET) && op->omitted_size_min > 0) {
        return LOAD_METADATA;
    }
    return replaces ? LOAD_TO_CHANGE : LOAD_WHOLE;
}

/* Continue with the local record, now or after a disk read. */
static void load(struct coordinator *coordinator, struct request *request, bool from_disk)
{
    const struct op *op = &request->op;
    struct object object;
    struct local_record local = {.object = &object, .from_disk = from_disk};
    struct load_waiter waiter = {.on_load = on_disk_read,
                                 .context = coordinator,
                                 .id = request->round.pending.id,
                                 .need = need_of(request)};

    if (!replicate_may_await_disk(coordinator, coordinator->store->loads_count) &&
        !store_peek_for(coordinator->store, op->key, LOAD_WHOLE, &object, &local.sequence)) {
        return;
    }
    enum load_result result =
        store_load(coordinator->store, op->key, waiter, &object, &local.sequence);

    if (result == LOAD_READY && object_lacks_payload(&object) &&
        object_separate(&object)->payload_size < op->omitted_size_min) {
        waiter.need = LOAD_WHOLE;
        result = store_load(coordinator->store, op->key, waiter, &object, &local.sequence);
    }
    if (result == LOAD_READY) {
        on_loaded(coordinator, waiter.id, OK, &local);
    } else if (!request->has_awaited_disk) {
        request->has_awaited_disk = true;
        request->large_bytes_before = store_large_bytes_read(coordinator->store);
    }
}

void coordinator_load(struct coordinator *coordinator, struct request *request,
                      enum request_state state)
{
    ASSERT(state == REQUEST_LOADING || state == REQUEST_DECIDING);
    request_move(coordinator, request, state);
    load(coordinator, request, false /* from_disk */);
}

/* The record was not in the cache, and its disk read has completed. */
static void on_disk_read(void *context, const struct load_waiter *waiter, struct bytes key,
                         enum err err)
{
    struct coordinator *coordinator = context;
    struct request *request = request_find(coordinator, waiter->id);

    (void)key;
    if (err != OK) {
        on_loaded(coordinator, waiter->id, err, &(struct local_record){.from_disk = true});
    } else if (request != NULL) {
        load(coordinator, request, true /* from_disk */);
    }
}

/* -- Messages about forwarded operations. */

void coordinator_on_forward(struct coordinator *coordinator, uint16_t from,
                            const struct message *message)
{
    struct request *request = forwarding_accept(coordinator, from, message);

    if (request != NULL) {
        begin(coordinator, request);
    }
}

void coordinator_on_result(struct coordinator *coordinator, uint16_t from,
                           const struct message *message)
{
    member_on_response(coordinator->env, from, LATENCY_RESULT, message->request);
    (void)pending_on_response(coordinator->env, from, message);
}

/* -- The other events of a request's rounds. */

static void on_reopen(struct round *round)
{
    request_move(round->pending.context, request_of_round(round), REQUEST_QUERYING);
}

static void on_transit(struct round *round, enum transit_cause cause)
{
    forward_note_transit(round->rounds->env, request_of_round(round)->origin, cause);
    pending_on_transit(round->rounds->env, request_of_round(round)->op.parent, cause);
}

static const struct round_owner OWNER = {
    .on_complete = on_complete,
    .on_reopen = on_reopen,
    .on_failed = restart_on_failed,
    .on_restart = restart_on_restart,
    .on_discard = restart_on_discard,
    .on_wake = restart_on_wake,
    .on_transit = on_transit,
    .on_member = restart_on_member,
};

/* -- Life cycle. */

void coordinator_init(struct coordinator *coordinator, struct rounds *rounds,
                      struct bulk_writes *bulk_writes)
{
    struct vnode_layer *layer = rounds->layer;

    *coordinator = (struct coordinator){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .store = &layer->store,
        .locks = &layer->locks,
        .bulk_writes = bulk_writes,
        .rounds = rounds,
        .owner = &OWNER,
        .begin = begin,
    };
    list_init(&coordinator->requests_free);
    list_init(&coordinator->uploading);
}

void coordinator_release(struct coordinator *coordinator)
{
    forwarding_release(coordinator);
    request_release_all(coordinator);
    counter_compact_release(coordinator);
}

uint32_t coordinator_suspect_waits(const struct coordinator *coordinator)
{
    return coordinator->suspect_waits_count;
}
