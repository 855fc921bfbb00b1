/* quorum/coordinator/coordinator.c - runs each operation as a request to R or W replicas. */
#include "quorum/coordinator/coordinator.h"

#include "quorum/blob/blob.h"
#include "quorum/coordinator/admission.h"
#include "quorum/coordinator/counter_compact.h"
#include "quorum/coordinator/decide.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/hooks.h"
#include "quorum/coordinator/query.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/store.h"

static void begin(struct coordinator *coordinator, struct request *request);
static void on_loaded(struct coordinator *coordinator, uint64_t id, enum err err,
                      const struct object *object, uint64_t sequence);
static void on_disk_read(void *context, const struct load_waiter *waiter, struct bytes key,
                         enum err err);
static void on_timer(void *context, struct timer *timer);

/* -- The main path. */

void coordinator_start(struct coordinator *coordinator, const struct op *op,
                       struct op_waiter waiter)
{
    struct env *env = coordinator->env;

    env_note_request(env);
    if (env->now.ns >= env->drain_ns || coordinator->requests.count >= env->options.requests_max) {
        struct op_result busy = {.outcome = OUTCOME_BUSY, .slot = key_slot(op->key)};
        env->stats.outcome_busy++;
        op_waiter_notify(&waiter, &busy);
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
    if (!hooks_after_load(coordinator, request, err, &local)) {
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
    if (coordinator->requests.count >= coordinator->env->options.requests_max) {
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
