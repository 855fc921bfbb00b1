/* quorum/coordinator/request.c - one operation in flight at its coordinator. */
#include "quorum/coordinator/request.h"

#include "base/mutant.h"
#include "quorum/blob/refs.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store.h"

#include <stdlib.h>
#include <string.h>

enum { REQUEST_ARENA_SIZE = 1024, REQUESTS_FREE_MAX = 4096 };

_Static_assert((int)QUORUM_REPLICAS_MAX <= (int)REQUEST_NOT_REPLICA, "a replica has its own bit");

/* -- States.
 *
 *                      R = 1, or a single-phase write
 *                  +-----------------------------------+
 *                  |                                   v       nothing to write
 *     start --> LOADING ----> QUERYING <---------> DECIDING ----------------------> REPLYING
 *                  |             |                  |  |  |     read repair
 *                  +-------------+------------------+  |  +-------------------> REPAIRING
 *                  | this node cannot coordinate       |                            |
 *                  v                                   |        write               v
 *              FORWARDED ----> AWAITING_EPOCH          +----------------------> WRITING
 *
 * A read that meets intents goes from DECIDING to AWAITING_INTENTS, and then to LOADING.
 * Every state can move to DONE. Every state but WRITING can also restart in LOADING, or wait in
 * AWAITING_SUSPECTS. Only a read repair can restart from WRITING, because a write would then be
 * applied twice. */

#define TO(state) (1U << REQUEST_##state)

enum { RETRY = TO(LOADING) | TO(AWAITING_SUSPECTS) };

static const unsigned TRANSITIONS[] = {
    [REQUEST_LOADING] = TO(QUERYING) | TO(DECIDING) | TO(FORWARDED) | RETRY | TO(DONE),
    [REQUEST_QUERYING] = TO(QUERYING) | TO(DECIDING) | TO(FORWARDED) | RETRY | TO(DONE),
    [REQUEST_DECIDING] = TO(AWAITING_INTENTS) | TO(QUERYING) | TO(DECIDING) | TO(FORWARDED) |
                         TO(REPLYING) | TO(REPAIRING) | TO(WRITING) | RETRY | TO(DONE),
    [REQUEST_REPLYING] = RETRY | TO(DONE),
    [REQUEST_REPAIRING] = TO(WRITING) | RETRY | TO(DONE),
    [REQUEST_WRITING] = TO(LOADING) | TO(DONE),
    [REQUEST_FORWARDED] = TO(FORWARDED) | TO(AWAITING_EPOCH) | RETRY | TO(DONE),
    [REQUEST_AWAITING_EPOCH] = RETRY | TO(DONE),
    [REQUEST_AWAITING_SUSPECTS] = RETRY | TO(DONE),
    [REQUEST_AWAITING_INTENTS] = RETRY | TO(DONE),
    [REQUEST_DONE] = 0,
};

/* Return what the request is waiting for. A write waits for the local sync and for the other
 * replicas in parallel; that time counts as disk time until the sync has ended. */
static enum wait_cause wait_cause_of(const struct coordinator *coordinator,
                                     const struct request *request)
{
    switch (request->state) {
    case REQUEST_LOADING:
    case REQUEST_DECIDING:
    case REQUEST_REPLYING:
    case REQUEST_REPAIRING:
        return WAIT_DISK;
    case REQUEST_WRITING:
        return request->wait_sequence > coordinator->commit->durable ? WAIT_DISK : WAIT_REPLICA;
    case REQUEST_AWAITING_EPOCH:
    case REQUEST_AWAITING_INTENTS:
        return WAIT_QUEUE;
    default:
        return WAIT_REPLICA;
    }
}

void request_move(struct coordinator *coordinator, struct request *request,
                  enum request_state state)
{
    ASSERT((TRANSITIONS[request->state] >> state & 1) != 0);
    if (state == REQUEST_REPAIRING || state == REQUEST_WRITING) {
        ASSERT(request->write.message != NULL);
    }
    if (request->state == REQUEST_WRITING && state == REQUEST_LOADING) {
        ASSERT(!request_writes(request));
    }
    if (request->state == REQUEST_AWAITING_SUSPECTS) {
        ASSERT(coordinator->suspect_waits_count > 0);
        coordinator->suspect_waits_count--;
    }
    coordinator->suspect_waits_count += state == REQUEST_AWAITING_SUSPECTS;
    stopwatch_charge(&request->stopwatch, coordinator->env->now.ns,
                     wait_cause_of(coordinator, request));
    request->state = state;
}

/* -- Creation. */

/* Return a zeroed request, apart from its arena and its responses. */
static struct request *allocate(struct coordinator *coordinator)
{
    if (list_empty(&coordinator->requests_free)) {
        struct request *request = mem_alloc_zero(1, sizeof(*request));
        ASSERT(coordinator->requests_free_count == 0);
        arena_init(&request->arena, REQUEST_ARENA_SIZE);
        return request;
    }
    struct request *request =
        CONTAINER_OF(coordinator->requests_free.next, struct request, free_link);
    struct arena arena = request->arena;

    ASSERT(request->state == REQUEST_DONE);
    list_remove(&request->free_link);
    coordinator->requests_free_count--;
    memset(request, 0, offsetof(struct request, query.responses));
    request->arena = arena;
    return request;
}

/* Keep the chunks of a large value until the request ends, because the request may write it. */
static void pin_blob(struct coordinator *coordinator, struct request *request,
                     const struct blob_ref *ref)
{
    if (!blob_pin(coordinator->blobs, ref)) {
        return;
    }
    struct blob_ref *pinned =
        ARENA_ARRAY(&request->arena, struct blob_ref, request->pinned_count + 1);
    for (uint32_t i = 0; i < request->pinned_count; i++) {
        pinned[i] = request->pinned[i];
    }
    pinned[request->pinned_count++] = *ref;
    request->pinned = pinned;
}

static void keep_op(struct coordinator *coordinator, struct request *request, const struct op *op)
{
    struct blob_ref ref;

    request->op = *op;
    request->op.key = arena_copy_bytes(&request->arena, op->key);
    request->op.value = arena_copy_bytes(&request->arena, op->value);
    request->op.context =
        arena_copy(&request->arena, op->context, op->context_count * sizeof(struct seen_dot));
    if (op->large && blob_ref_decode(op->value, &ref)) {
        pin_blob(coordinator, request, &ref);
    }
}

struct version *request_keep_versions(struct coordinator *coordinator, struct request *request,
                                      const struct version *versions, uint32_t count)
{
    struct version *copy = arena_copy(&request->arena, versions, count * sizeof(*copy));

    for (uint32_t i = 0; i < count; i++) {
        struct blob_ref ref;
        copy[i].payload = arena_copy_bytes(&request->arena, copy[i].payload);
        if (version_blob(&copy[i], &ref)) {
            pin_blob(coordinator, request, &ref);
        }
    }
    return copy;
}

struct request *request_new(struct coordinator *coordinator, const struct op *op,
                            void (*on_timer)(void *context, struct timer *timer))
{
    struct env *env = coordinator->env;
    struct request *request = allocate(coordinator);

    ASSERT(coordinator->requests.count < env->config->requests_max);
    ASSERT(request->state == REQUEST_LOADING);
    request->id = env_next_id(env);
    (void)map_set(&coordinator->requests, request->id, request);
    env_set_requests_in_flight(env, coordinator->requests.count);
    env->stats.ops[op->kind]++;

    keep_op(coordinator, request, op);
    request->key_hash = cache_hash(&coordinator->store->cache, op->key);
    request->partition = partition_of_key(env, op->key);
    request_set_replicas(coordinator, request);
    request_clear_responses(request);
    request->origin.member = request->forward.to = QUORUM_MEMBER_NONE;
    for (unsigned i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        request->write.fallbacks[i] = QUORUM_MEMBER_NONE;
    }

    request->start_ns = env->now.ns;
    request->stopwatch = stopwatch_start(env->now.ns);
    request->deadline_ns = env->now.ns + (uint64_t)op->timeout_ms * 1000000;
    request->timer.fire = on_timer;
    request->timer.context = coordinator;
    request_set_timer(coordinator, request, request->deadline_ns);
    return request;
}

void request_clear_responses(struct request *request)
{
    struct request_query *query = &request->query;

    ASSERT(request->state != REQUEST_WRITING);
    memset(query->responses, 0, request->replicas_count * sizeof(query->responses[0]));
    query->queried = query->responded = request->failed = request->write.acked = 0;
    query->known_count = 0;
    query->hedged = false;
    request->forward.first = QUORUM_MEMBER_NONE;
}

void request_renumber(struct coordinator *coordinator, struct request *request)
{
    (void)map_remove(&coordinator->requests, request->id);
    request->id = env_next_id(coordinator->env);
    (void)map_set(&coordinator->requests, request->id, request);
}

void request_reset(struct coordinator *coordinator, struct request *request)
{
    request_move(coordinator, request, REQUEST_LOADING);
    request_set_replicas(coordinator, request);
    request_clear_responses(request);
    request->query.sent_ns = 0;
    request->write.sent = 0;
    request->read_only = false;
    request->outcome = OUTCOME_DONE;
    request->counter.counted = NULL;
    request->intents.resolved = false;
    request->result = (struct op_result){0};
}

/* -- Completion. */

static void unregister(struct coordinator *coordinator, struct request *request)
{
    request_move(coordinator, request, REQUEST_DONE);
    timer_cancel(coordinator->env->timers, &request->timer);
    (void)map_remove(&coordinator->requests, request->id);
    env_set_requests_in_flight(coordinator->env, coordinator->requests.count);
    ASSERT(coordinator->suspect_waits_count <= coordinator->requests.count);
}

static void destroy(struct request *request)
{
    arena_release(&request->arena);
    mem_free(request);
}

static void recycle(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_DONE);
    for (uint32_t i = 0; i < request->pinned_count; i++) {
        blob_unpin(coordinator->blobs, &request->pinned[i]);
    }
    if (coordinator->requests_free_count >= REQUESTS_FREE_MAX) {
        destroy(request);
        return;
    }
    arena_reset(&request->arena);
    list_push_front(&coordinator->requests_free, &request->free_link);
    coordinator->requests_free_count++;
}

static void deliver_result(struct env *env, const struct request *request)
{
    const struct op_result *result = &request->result;

    ASSERT(request->state == REQUEST_DONE); /* The callback may start other requests. */
    if (request->origin.member != QUORUM_MEMBER_NONE) {
        struct message message = {
            .type = MESSAGE_RESULT,
            .partition = request->partition,
            .request = request->origin.id,
            .key = request->op.key,
            .result = *result,
        };
        send_message(env, request->origin.member, &message);
    } else if (request->op.kind != OP_DELETE_EXPIRED) {
        callback_run(&request->waiter, result);
    } else if (result->outcome == OUTCOME_DONE && result->dot.counter != 0 && !result->found) {
        env->stats.versions_expired++;
        env->options.io.expired(env->options.io.context, request->op.key);
    }
}

void request_finish(struct coordinator *coordinator, struct request *request, enum outcome outcome)
{
    struct env *env = coordinator->env;
    struct op_result *result = &request->result;

    unregister(coordinator, request);
    result->outcome = outcome;
    result->slot = key_slot(request->op.key);
    result->epoch = env->replicas[request->partition].epoch;
    result->partition = request->partition;
    result->waited_ms = (uint32_t)((env->now.ns - request->start_ns) / 1000000);
    result->waits = request->stopwatch.waits;
    env->stats.outcome_no_quorum += outcome == OUTCOME_NO_QUORUM;
    env->stats.outcome_uncertain += outcome == OUTCOME_UNCERTAIN;
    env->stats.outcome_busy += outcome == OUTCOME_BUSY;
    deliver_result(env, request);
    recycle(coordinator, request);
}

void request_discard(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->origin.member != QUORUM_MEMBER_NONE); /* A local waiter needs a result. */
    ASSERT(request->state != REQUEST_WRITING);            /* A refusal means "not applied". */
    unregister(coordinator, request);
    recycle(coordinator, request);
}

void request_release_all(struct coordinator *coordinator)
{
    MAP_FOR (i, &coordinator->requests) {
        destroy(coordinator->requests.slots[i].value);
    }
    while (!list_empty(&coordinator->requests_free)) {
        struct list *link = coordinator->requests_free.next;
        list_remove(link);
        destroy(CONTAINER_OF(link, struct request, free_link));
        coordinator->requests_free_count--;
    }
    ASSERT(coordinator->requests_free_count == 0);
}

/* -- Failure. */

/* The time that the command has spent queued counts against this wait. Otherwise each command of a
 * pipeline would wait for the full timeout, one after the other. */
static uint64_t suspect_wait_deadline_ns(const struct coordinator *coordinator,
                                         const struct request *request)
{
    uint32_t waited_ms = MIN(request->op.waited_ms, request->op.timeout_ms);

    return MIN(request->deadline_ns - waited_ms * 1000000ULL, coordinator->env->drain_ns);
}

/* A replica whose connection is open but silent is usually only paused or overloaded. If such
 * replicas would complete the quorum, the request waits for them, and true is returned. The request
 * restarts when one of them responds again (reroute_retry_suspect_waits). */
static bool wait_for_suspects(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    uint32_t suspects = 0;
    int need = op_is_write(request->op.kind) ? NEED_R | NEED_W : NEED_R;
    unsigned needed, got;

    for (unsigned i = 0; i < request->replicas_count; i++) {
        suspects |= (uint32_t)env->members[request->replicas[i]].silent << i;
    }
    uint32_t possible = request_ready(coordinator, request) | suspects;
    if (suspects == 0 || request->state == REQUEST_WRITING ||
        env->now.ns >= suspect_wait_deadline_ns(coordinator, request) ||
        !request_check_quorum(request, possible, 0, need, &needed, &got)) {
        return false;
    }
    request_move(coordinator, request, REQUEST_AWAITING_SUSPECTS);
    request_set_timer(coordinator, request, request->deadline_ns);
    env->stats.suspect_replica_waits++;
    return true;
}

void request_fail(struct coordinator *coordinator, struct request *request, enum outcome outcome,
                  unsigned needed, unsigned got)
{
    ASSERT(outcome != OUTCOME_DONE);
    if (outcome == OUTCOME_UNCERTAIN) {
        ASSERT(request->state == REQUEST_WRITING || request->state == REQUEST_FORWARDED);
        ASSERT(op_is_write(request->op.kind));
    }
    if (outcome == OUTCOME_NO_QUORUM && wait_for_suspects(coordinator, request)) {
        return;
    }
    request->result.needed = (uint8_t)needed;
    request->result.got = (uint8_t)got;
    request_finish(coordinator, request, outcome);
}

void request_fail_quorum(struct coordinator *coordinator, struct request *request,
                         enum outcome outcome, int need, uint32_t mask)
{
    unsigned needed, got;

    (void)request_check_quorum(request, mask, 0, need, &needed, &got);
    request_fail(coordinator, request, outcome, needed, got);
}

bool request_fail_if_overdue(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state != REQUEST_WRITING);
    if (!op_is_write(request->op.kind) || !env_is_overdue(coordinator->env, request->start_ns)) {
        return false;
    }
    request->result.needed = request->w[0];
    request_finish(coordinator, request, OUTCOME_NO_QUORUM);
    return true;
}

void request_time_out(struct coordinator *coordinator, struct request *request)
{
    bool writes = request_writes(request), uncertain = false;
    int need = writes ? NEED_W : NEED_R;
    uint32_t reached = 0;

    ASSERT(request->state != REQUEST_DONE);
    switch (request->state) {
    case REQUEST_LOADING:
    case REQUEST_QUERYING:
    case REQUEST_DECIDING:
        need = NEED_R;
        reached = request_responders(request);
        break;
    case REQUEST_REPLYING:
    case REQUEST_REPAIRING: /* No new version exists in these states. */
        need = NEED_W;
        reached = request_responders(request);
        break;
    case REQUEST_WRITING:
        uncertain = writes && !MUTANT(timeout_means_failed);
        need = NEED_W;
        reached = request->write.acked | request->write.hinted;
        break;
    case REQUEST_FORWARDED:
        uncertain = writes && !MUTANT(forward_lost_means_failed);
        break;
    case REQUEST_AWAITING_SUSPECTS:
        need |= NEED_R;
        reached = request_ready(coordinator, request);
        break;
    case REQUEST_AWAITING_EPOCH:
    case REQUEST_AWAITING_INTENTS:
    case REQUEST_DONE:
        break;
    }
    request_fail_quorum(coordinator, request, uncertain ? OUTCOME_UNCERTAIN : OUTCOME_NO_QUORUM,
                        need, reached);
}

/* -- Time. */

uint64_t request_deadline_ns(const struct coordinator *coordinator, const struct request *request)
{
    return request->state == REQUEST_AWAITING_SUSPECTS
               ? suspect_wait_deadline_ns(coordinator, request)
               : MIN(request->deadline_ns, coordinator->env->drain_ns);
}

void request_set_timer(struct coordinator *coordinator, struct request *request, uint64_t at_ns)
{
    ASSERT(request->state != REQUEST_DONE);
    timer_set(coordinator->env->timers, &request->timer,
              MIN(at_ns, request_deadline_ns(coordinator, request)));
}

void request_extend_deadline(void *context, uint64_t id, uint64_t until_ns)
{
    struct request *request = request_find(context, id);

    if (request != NULL) { /* The timer reads the deadline again when it fires. */
        request->deadline_ns = MAX(request->deadline_ns, until_ns);
    }
}

/* -- Lookup. */

struct request *request_find(struct coordinator *coordinator, uint64_t id)
{
    struct request *request = map_get(&coordinator->requests, id);

    if (MUTANT(stale_response_accepted) && request == NULL) {
        request = map_get(&coordinator->requests, coordinator->env->id_last);
    }
    ASSERT(request == NULL || request->state != REQUEST_DONE);
    return request;
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

struct request_iterator request_iterate(struct coordinator *coordinator)
{
    uint64_t *ids = ARENA_ARRAY(&coordinator->env->step, uint64_t, coordinator->requests.count);
    size_t count = 0;

    MAP_FOR (i, &coordinator->requests) {
        ids[count++] = coordinator->requests.slots[i].key;
    }
    ASSERT(count == coordinator->requests.count);
    qsort(ids, count, sizeof(ids[0]), compare_ids); /* Hash order must not affect behaviour. */
    return (struct request_iterator){.ids = ids, .count = count};
}

struct request *request_next(struct coordinator *coordinator, struct request_iterator *iterator)
{
    struct request *request = NULL;

    while (request == NULL && iterator->at < iterator->count) {
        request = request_find(coordinator, iterator->ids[iterator->at++]);
    }
    return request;
}

const struct version *request_find_version(const struct request *request,
                                           const struct object *local, struct dot dot)
{
    const struct version *version = object_find(local, dot);

    for (unsigned i = 0; i < request->replicas_count && version == NULL; i++) {
        const struct response *response = &request->query.responses[i];
        for (uint32_t j = 0; j < response->versions_count && version == NULL; j++) {
            version = dot_equal(response->versions[j].dot, dot) ? &response->versions[j] : NULL;
        }
    }
    for (uint32_t i = 0; i < request->query.known_count && version == NULL; i++) {
        version = dot_equal(request->query.known[i].dot, dot) ? &request->query.known[i] : NULL;
    }
    return version;
}

/* -- Properties of the operation. */

bool request_writes(const struct request *request)
{
    return op_is_write(request->op.kind) && !request->read_only;
}

bool request_deletes(const struct request *request)
{
    return request->op.kind == OP_DEL || request->op.kind == OP_CAUSAL_DEL ||
           request->op.kind == OP_DELETE_EXPIRED || key_is_range_tombstone(request->op.key);
}

bool request_is_causal(const struct request *request)
{
    return request->op.kind == OP_CAUSAL_SET || request->op.kind == OP_CAUSAL_DEL;
}

bool request_is_ordered(const struct request *request)
{
    enum op_kind kind = request->op.kind;

    return !request->op.one_round &&
           (kind == OP_GET || kind == OP_CAUSAL_GET || kind == OP_SET || kind == OP_DEL);
}

/* TTL updates and increments always query, because they are computed from the stored value. */
bool request_is_single_phase(const struct request *request)
{
    if (request->op.kind == OP_SET) {
        return request->op.one_round || MUTANT(blind_set);
    }
    if (request->op.kind == OP_DEL) {
        return request->op.one_round || MUTANT(blind_del);
    }
    return request_is_causal(request);
}

bool request_reads_key(const struct request *request)
{
    const struct op *op = &request->op;

    return op->kind != OP_SET || op->want_old || op->keep_expiry;
}

bool request_wants_payloads(const struct request *request)
{
    enum op_kind kind = request->op.kind;
    bool metadata_only = (kind == OP_SET && !request->op.want_old) || kind == OP_DEL ||
                         kind == OP_EXPLAIN || kind == OP_DELETE_EXPIRED ||
                         request_is_causal(request);

    return !metadata_only || key_is_range_tombstone(request->op.key);
}

/* -- Replicas and quorums. */

/* Set R and W for replica set `index`. A linearizable operation uses at least the set's own R and
 * W, because the size of the set may have changed since the operation was created. */
static void set_quorum_sizes(const struct coordinator *coordinator, struct request *request,
                             unsigned index, const struct replica_set *set)
{
    bool below_n = set->count < coordinator->env->config->n;
    uint8_t r = request->op.r, w = request->op.w;

    if (!request->op.one_round) {
        r = MAX(r, set->r);
        w = MAX(w, set->w);
    }
    request->r[index] = r == 0 || below_n ? set->r : MIN(r, set->count);
    request->w[index] = w == 0 || below_n ? set->w : MIN(w, set->count);
}

void request_set_replicas(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    const struct replica_list *current = &env->replicas[request->partition];

    request->replicas = replicas_of(env, request->partition, &request->replicas_count);
    ASSERT(request->replicas_count <= QUORUM_REPLICAS_MAX);
    ASSERT(current->self < (int)request->replicas_count);
    request->self = current->self >= 0 ? (unsigned)current->self : (unsigned)REQUEST_NOT_REPLICA;
    request->sets[0] = current->new;
    request->sets[1] = MUTANT(no_joint) ? 0 : current->old;
    request->query.extended_until_ns = 0; /* R returns to its normal value below. */
    set_quorum_sizes(coordinator, request, 0, &env->replica_sets[request->partition].new);
    if (current->old != 0) {
        set_quorum_sizes(coordinator, request, 1, &env->replica_sets[request->partition].old);
        request->r[0] = MUTANT(joint_reads_old) ? 0 : request->r[0];
        request->w[0] = MUTANT(joint_writes_old) ? 0 : request->w[0];
    }
}

uint32_t request_live(const struct coordinator *coordinator, const struct request *request)
{
    uint32_t live = 0;

    for (unsigned i = 0; i < request->replicas_count; i++) {
        live |= (uint32_t)member_is_live(coordinator->env, request->replicas[i]) << i;
    }
    return live;
}

uint32_t request_ready(const struct coordinator *coordinator, const struct request *request)
{
    uint32_t ready = 0;

    for (unsigned i = 0; i < request->replicas_count; i++) {
        ready |= (uint32_t)replica_is_ready(coordinator->vnodes, request->partition, i) << i;
    }
    return ready;
}

uint32_t request_with_space(const struct coordinator *coordinator, const struct request *request)
{
    uint32_t mask = 0;
    /* Read repair is small, so it has the same lower threshold as a delete. */
    bool small = request_deletes(request) || !request_writes(request);

    for (unsigned i = 0; i < request->replicas_count; i++) {
        mask |= (uint32_t)disk_space_at(coordinator->env, request->replicas[i], small) << i;
    }
    return mask;
}

uint32_t request_writable(const struct coordinator *coordinator, const struct request *request)
{
    return request_ready(coordinator, request) & request_with_space(coordinator, request);
}

bool request_check_quorum(const struct request *request, uint32_t mask, unsigned spare, int need,
                          unsigned *needed, unsigned *got)
{
    ASSERT(need == NEED_R || need == NEED_W || need == (NEED_R | NEED_W));
    *needed = *got = 0;
    for (unsigned i = 0; i < 2 && request->sets[i] != 0; i++) {
        unsigned r = (need & NEED_R) != 0 ? request->r[i] : 0;
        unsigned w = (need & NEED_W) != 0 ? request->w[i] : 0;
        *needed = MAX(r, w);
        *got = MIN(replica_count(mask & request->sets[i]) + spare, replica_count(request->sets[i]));
        if (*got < *needed) {
            return false;
        }
    }
    return true;
}
