/* quorum/coordinator/request.c - one operation in flight at its coordinator. */
#include "quorum/coordinator/request.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/upload.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/store.h"

#include <string.h>

enum { REQUEST_ARENA_SIZE = 1536, REQUESTS_FREE_MAX = 4096 };
enum { HELD_MEMORY_DIVISOR = 16 }; /* The part of memory-bytes for request_hold_values. */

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
 *              FORWARDED                               +----------------------> WRITING
 *
 * A large write on a slow link first goes from LOADING to UPLOADING, and back.
 * A request that meets locks goes from LOADING to AWAITING_LOCKS, and back.
 * Every state can move to DONE. Every state but WRITING can also restart in LOADING, or wait in
 * AWAITING_SUSPECTS. Only a read repair can restart from WRITING, because a write would then be
 * applied twice. */

#define TO(state) (1U << REQUEST_##state)

enum {
    RETRY = TO(LOADING) | TO(AWAITING_SUSPECTS),
    /* These states depend on a round. A request in state DONE leaves it in request_finish. */
    IN_ROUND = TO(QUERYING) | TO(DECIDING) | TO(REPLYING) | TO(REPAIRING) | TO(WRITING) | TO(DONE),
};

static const unsigned TRANSITIONS[] = {
    [REQUEST_LOADING] = TO(UPLOADING) | TO(AWAITING_LOCKS) | TO(QUERYING) | TO(DECIDING) |
                        TO(FORWARDED) | RETRY | TO(DONE),
    [REQUEST_QUERYING] = TO(QUERYING) | TO(DECIDING) | TO(FORWARDED) | RETRY | TO(DONE),
    [REQUEST_DECIDING] = TO(QUERYING) | TO(DECIDING) | TO(FORWARDED) | TO(REPLYING) |
                         TO(REPAIRING) | TO(WRITING) | RETRY | TO(DONE),
    [REQUEST_REPLYING] = RETRY | TO(DONE),
    [REQUEST_REPAIRING] = TO(WRITING) | RETRY | TO(DONE),
    [REQUEST_WRITING] = TO(LOADING) | TO(DONE),
    [REQUEST_FORWARDED] = RETRY | TO(DONE),
    [REQUEST_AWAITING_SUSPECTS] = RETRY | TO(DONE),
    [REQUEST_AWAITING_LOCKS] = RETRY | TO(DONE),
    [REQUEST_UPLOADING] = TO(LOADING),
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
    case REQUEST_AWAITING_LOCKS:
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
    if (request->state == REQUEST_FORWARDED) {
        forward_cancel(&request->forward);
    }
    coordinator->suspect_waits_count += state == REQUEST_AWAITING_SUSPECTS;
    stopwatch_charge(&request->round.stopwatch, coordinator->env->now.ns,
                     wait_cause_of(coordinator, request));
    request->state = state;
    if ((IN_ROUND >> state & 1) == 0) {
        round_stop(&request->round);
    }
}

/* -- Creation. */

/* Return a zeroed request, apart from its arena and its `forward`. */
static struct request *allocate(struct coordinator *coordinator)
{
    if (list_empty(&coordinator->requests_free)) {
        struct request *request = mem_alloc_zero(1, sizeof(*request));
        ASSERT(coordinator->requests_free_count == 0);
        arena_init(&request->arena, REQUEST_ARENA_SIZE);
        return request;
    }
    struct request *request = CONTAINER_OF(coordinator->requests_free.next, struct request, link);
    struct arena arena = request->arena;

    ASSERT(request->state == REQUEST_DONE);
    list_remove(&request->link);
    coordinator->requests_free_count--;
    memset(request, 0, offsetof(struct request, forward));
    request->arena = arena;
    return request;
}

/* A flush is global, but regional reads must see it too. Its quorum therefore includes a majority
 * of the client's region (rule 4 of model/region_model.py). */
static enum round_scope scope_of(const struct op *op)
{
    if (!op->regional || op->kind == OP_EXPLAIN || op->kind == OP_BULK_WRITE) {
        return ROUND_GLOBAL;
    }
    return key_is_range_tombstone(op->key) ? ROUND_GLOBAL_AND_REGIONAL : ROUND_REGIONAL;
}

struct request *request_new(struct coordinator *coordinator, const struct op *op,
                            uint16_t client_member)
{
    struct env *env = coordinator->env;
    struct request *request = allocate(coordinator);

    ASSERT(env->requests_in_flight < env->config->requests_max);
    ASSERT(request->state == REQUEST_LOADING);
    env_set_requests_in_flight(env, env->requests_in_flight + 1);
    env->stats.ops[op->kind]++;

    request->op = *op;
    request->op.key = arena_copy_bytes(&request->arena, op->key);
    request->op.value = arena_copy_bytes(&request->arena, op->value);
    request->op.context =
        arena_copy(&request->arena, op->context, op->context_count * sizeof(struct seen_dot));
    request->key_hash = cache_hash(&coordinator->store->cache, op->key);
    request->partition = partition_of_key(env, op->key);
    request->origin.member = QUORUM_MEMBER_NONE;
    request->start_by_ns = UINT64_MAX;
    /* RF.EXPLAIN shows the replicas that its coordinator does not reach. */
    bool may_relay = op->relay_reaches != 0 && !request_queries_all(request);
    const struct round_options options = {
        .owner = coordinator->owner,
        .context = coordinator,
        .arena = &request->arena,
        .key = request->op.key,
        .partition = request->partition,
        .r = op->needs_majority ? 0 : op->r,
        .w = op->needs_majority ? 0 : op->w,
        .needs_majority = op->needs_majority,
        .may_extend = !op_is_write(op->kind), /* The contract bounds the time of a write. */
        .may_lower = op->one_round && !op->regional,
        .w_includes_r = op->kind == OP_BULK_WRITE,
        .scope = scope_of(op),
        .client_member = client_member,
        .relay = op->relay,
        .relay_reaches = may_relay ? op->relay_reaches : 0,
    };
    round_init(&request->round, coordinator->rounds, &options,
               env->now.ns + op->timeout_ms * NS_PER_MS);
    return request;
}

void request_reset(struct coordinator *coordinator, struct request *request)
{
    request_move(coordinator, request, REQUEST_LOADING);
    round_reset(&request->round);
    request->read_only = false;
    request->outcome = OUTCOME_DONE;
    request->counter.counted = NULL;
    request->has_awaited_locks = false;
    request->result = (struct op_result){0};
}

/* -- Completion. */

static void unregister(struct coordinator *coordinator, struct request *request)
{
    request_move(coordinator, request, REQUEST_DONE);
    round_leave(&request->round);
    if (request->upload != NULL) {
        upload_end(coordinator->env, request->upload);
    }
    coordinator->held_bytes -= request->held_bytes;
    env_set_requests_in_flight(coordinator->env, coordinator->env->requests_in_flight - 1);
    ASSERT(coordinator->suspect_waits_count <= coordinator->env->requests_in_flight);
}

void request_destroy(struct request *request)
{
    if (request->upload != NULL && request->state != REQUEST_DONE) {
        pending_remove(request->round.rounds->env, &request->upload->pending);
    }
    arena_release(&request->arena);
    mem_free(request);
}

static void recycle(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_DONE);
    if (coordinator->requests_free_count >= REQUESTS_FREE_MAX) {
        request_destroy(request);
        return;
    }
    arena_reset(&request->arena);
    list_push_front(&coordinator->requests_free, &request->link);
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
            .key = request->op.key,
            .result = *result,
        };
        message.result.outcome = outcome_for_peer(result->outcome);
        message.result.only_reads =
            !op_is_write(request->op.kind) || request->op.step == OP_STEP_QUERY;
        forward_reply(env, request->origin, &message);
        return;
    }
    callback_run(&request->waiter, result);
    if (request->op.kind == OP_DELETE_EXPIRED && !request->op.evicts &&
        result->outcome == OUTCOME_DONE && result->dot.counter != 0 && !result->found) {
        env->stats.versions_expired++;
        env->options.io.removed(env->options.io.context, request->op.key, PURGE_EXPIRED_KEY);
    }
}

/* Complete the result of the second step with what the first has found. */
static void join_steps(struct request *request)
{
    struct op_result *result = &request->result;
    const struct op_result *queried = request->queried;

    result->found = queried->found;
    result->type = queried->type;
    result->value = queried->value;
    result->expiry_ms = queried->expiry_ms;
    result->timestamp = request->op.rank.timestamp;
    result->dot = request->op.rank.origin;
    result->needed = request->round.w.needed[0];
    result->got = MAX(result->got, result->needed);
}

void request_finish(struct coordinator *coordinator, struct request *request, enum outcome outcome)
{
    struct env *env = coordinator->env;
    struct op_result *result = &request->result;

    unregister(coordinator, request);
    if (outcome == OUTCOME_DONE && request->queried != NULL) {
        join_steps(request);
    } else if (request->may_be_issued && !MUTANT(forward_lost_means_failed)) {
        outcome = OUTCOME_UNCERTAIN;
    }
    result->outcome = outcome;
    result->slot = key_slot(request->op.key);
    result->epoch = env->replicas[request->partition].epoch;
    result->partition = request->partition;
    result->waited_ms = (uint32_t)((env->now.ns - request->round.start_ns) / NS_PER_MS);
    result->waits = request->round.stopwatch.waits;
    env->stats.outcome_no_quorum += outcome_lacks_responses(outcome);
    env->stats.outcome_uncertain += outcome == OUTCOME_UNCERTAIN;
    env->stats.outcome_busy += outcome == OUTCOME_BUSY && result->omitted_size == 0;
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
    struct pending_iterator all = pending_iterate(coordinator->env, NULL);

    for (struct round *round;
         (round = rounds_next(coordinator->rounds, coordinator->owner, &all)) != NULL;) {
        round_leave(round);
        request_destroy(CONTAINER_OF(round, struct request, round));
    }
    LIST_FOR_SAFE (link, after, &coordinator->uploading) {
        request_destroy(CONTAINER_OF(link, struct request, link));
    }
    while (!list_empty(&coordinator->requests_free)) {
        struct list *link = coordinator->requests_free.next;
        list_remove(link);
        request_destroy(CONTAINER_OF(link, struct request, link));
        coordinator->requests_free_count--;
    }
    ASSERT(coordinator->requests_free_count == 0);
}

/* -- Failure. */

/* The time that the command has spent queued counts against this wait. Otherwise each command of a
 * pipeline would wait for the full timeout, one after the other. */
static uint64_t suspect_wait_deadline_ns(const struct request *request)
{
    uint64_t waited_ns = MIN(request->op.waited_ms, request->op.timeout_ms) * NS_PER_MS;

    return request->round.pending.deadline_ns - MIN(waited_ns, request->round.pending.deadline_ns);
}

/* A replica whose connection is open but silent is usually only paused or overloaded. If such
 * replicas would complete the quorum, the request waits for them, and true is returned. The request
 * restarts when the state of a member changes. */
static bool wait_for_suspects(struct coordinator *coordinator, struct request *request)
{
    struct round *round = &request->round;
    uint32_t suspects = round_suspects(round);
    struct tally need = op_is_write(request->op.kind) ? tally_max(round->r, round->w) : round->r;

    if (suspects == 0 || request->state == REQUEST_WRITING ||
        coordinator->env->now.ns >= suspect_wait_deadline_ns(request) ||
        !tally_is_met(need, round_ready(round) | suspects)) {
        return false;
    }
    request_move(coordinator, request, REQUEST_AWAITING_SUSPECTS);
    round_wake_at(round, suspect_wait_deadline_ns(request));
    coordinator->env->stats.suspect_replica_waits++;
    const struct quorum_io *io = &coordinator->env->options.io;
    if (io->suspect_wait != NULL) {
        io->suspect_wait(io->context);
    }
    return true;
}

void request_check_suspect_wait(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_AWAITING_SUSPECTS);
    if (coordinator->env->now.ns >= suspect_wait_deadline_ns(request)) {
        request_give_up(coordinator, request, OUTCOME_NO_QUORUM);
    } else { /* A pause of the process has extended the deadline. */
        round_wake_at(&request->round, suspect_wait_deadline_ns(request));
    }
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
                         enum outcome outcome, struct tally need, uint32_t mask)
{
    struct tally_count count = tally_count(need, mask, 0);

    request_fail(coordinator, request, outcome, count.needed, count.got);
}

static bool is_cut_off(const struct coordinator *coordinator, const struct request *request)
{
    return cutoff_has_passed(request->op.cutoff, coordinator->env->now.ns) &&
           !MUTANT(write_ignores_cutoff);
}

bool request_is_overdue(const struct coordinator *coordinator, const struct request *request)
{
    return (is_cut_off(coordinator, request) ||
            env_is_overdue(coordinator->env, request->round.start_ns)) &&
           op_is_write(request->op.kind);
}

bool request_fail_if_overdue(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state != REQUEST_WRITING);
    if (!request_is_overdue(coordinator, request)) {
        return false;
    }
    request->result.needed = request->round.w.needed[0];
    request_finish(coordinator, request,
                   is_cut_off(coordinator, request) ? OUTCOME_CLIENT_LEFT : OUTCOME_NO_QUORUM);
    return true;
}

bool request_hold_values(struct coordinator *coordinator, struct request *request,
                         const struct version *versions, uint32_t count)
{
    uint64_t size = 0;

    for (uint32_t i = 0; i < count; i++) {
        size += versions[i].payload.size;
    }
    if (size < STORE_LARGE_SIZE) {
        return true;
    }
    if (request->op.may_postpone && request->held_bytes == 0 &&
        coordinator->held_bytes > coordinator->env->config->memory_bytes / HELD_MEMORY_DIVISOR) {
        request->result.omitted_size = (uint32_t)MIN(size, (uint64_t)OBJECT_SIZE_MAX);
        request_finish(coordinator, request, OUTCOME_BUSY);
        return false;
    }
    request->held_bytes += size;
    coordinator->held_bytes += size;
    return true;
}

void request_give_up(struct coordinator *coordinator, struct request *request, enum outcome outcome)
{
    const struct round *round = &request->round;
    bool writes = request_writes(request), uncertain = false;
    struct tally need = writes ? round->w : round->r;
    uint32_t reached = 0, refused = round->kind != ROUND_NONE ? round->failed : 0;

    ASSERT(request->state != REQUEST_DONE);
    ASSERT(request->state != REQUEST_FORWARDED);
    switch (request->state) {
    case REQUEST_LOADING:
    case REQUEST_QUERYING:
    case REQUEST_DECIDING:
        need = round->r;
        reached = request_responders(request);
        break;
    case REQUEST_REPLYING:
    case REQUEST_REPAIRING: /* No new version exists in these states. */
        need = round->w;
        reached = request_responders(request);
        break;
    case REQUEST_WRITING:
        uncertain = writes && !MUTANT(timeout_means_failed);
        need = round->w;
        reached = round->counted | round_hinted(round);
        break;
    case REQUEST_AWAITING_SUSPECTS:
        need = tally_max(need, round->r);
        reached = round_ready(round);
        break;
    case REQUEST_FORWARDED:
    case REQUEST_AWAITING_LOCKS:
    case REQUEST_UPLOADING:
    case REQUEST_DONE:
        break;
    }
    if (outcome == OUTCOME_SLOW_QUORUM && !tally_is_met(need, round_ready(round) & ~refused)) {
        outcome = OUTCOME_NO_QUORUM;
    }
    request->result.blocking_partition = outcome == OUTCOME_BLOCKED ? round->blocking_partition : 0;
    request_fail_quorum(coordinator, request, uncertain ? OUTCOME_UNCERTAIN : outcome, need,
                        reached);
}

/* -- Lookup. */

struct request *request_find(const struct coordinator *coordinator, uint64_t id)
{
    struct round *round = rounds_find(coordinator->rounds, coordinator->owner, id);

    return round != NULL ? CONTAINER_OF(round, struct request, round) : NULL;
}

/* -- Properties of the operation. */

bool request_writes(const struct request *request)
{
    return op_is_write(request->op.kind) && !request->read_only;
}

bool request_stores_value(const struct request *request)
{
    return (request->op.kind == OP_SET || request->op.kind == OP_CAUSAL_SET) &&
           !key_is_range_tombstone(request->op.key);
}

bool request_is_causal(const struct request *request)
{
    return request->op.kind == OP_CAUSAL_SET || request->op.kind == OP_CAUSAL_DEL;
}

bool request_asks_majority(const struct request *request)
{
    const struct round *round = &request->round;

    if (!request_is_causal(request) || key_is_internal(request->op.key) ||
        MUTANT(causal_write_trusts_clock)) {
        return false;
    }
    struct tally majority = tally_of_majority(round->w);
    return round->w.needed[0] >= majority.needed[0] &&
           (!request_is_sloppy(request) || tally_is_met(majority, round_ready(round)));
}

bool request_is_ordered(const struct request *request)
{
    enum op_kind kind = request->op.kind;

    return !request->op.one_round &&
           (kind == OP_GET || kind == OP_CAUSAL_GET || kind == OP_SET || kind == OP_DEL ||
            kind == OP_BULK_WRITE ||
            (request_is_causal(request) && !MUTANT(late_causal_write_counts)));
}

/* TTL updates and increments always query, because they are computed from the stored value. */
bool request_is_single_phase(const struct request *request)
{
    if (request->op.step == OP_STEP_WRITE) {
        return !request->read_only;
    }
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

    return op->kind != OP_SET || op->want_old || op->keep_expiry || request->read_only;
}

bool request_wants_payloads(const struct request *request)
{
    enum op_kind kind = request->op.kind;
    bool metadata_only = (kind == OP_SET && !request->op.want_old) || kind == OP_DEL ||
                         kind == OP_EXPLAIN || kind == OP_DELETE_EXPIRED ||
                         request_is_causal(request);

    return !metadata_only || request->read_only || key_is_range_tombstone(request->op.key);
}

bool request_is_sloppy(const struct request *request)
{
    bool updates = (request->op.kind == OP_EXPIRE || request->op.kind == OP_EDIT) &&
                   request->op.one_round; /* For its write phase. */
    bool allowed = request->op.sloppy && !request->op.regional && request->op.step == OP_STEP_ALL &&
                   (updates || request_is_single_phase(request));

    return request_writes(request) && (allowed || MUTANT(hint_counts_in_strict));
}

bool request_is_small(const struct request *request)
{
    return request->op.kind == OP_DEL || request->op.kind == OP_CAUSAL_DEL ||
           request->op.kind == OP_DELETE_EXPIRED || request->op.kind == OP_EXPIRE ||
           request->op.removes || key_is_range_tombstone(request->op.key) ||
           key_is_cursor(request->op.key) || !request_writes(request);
}

uint32_t request_writable(const struct request *request)
{
    return round_ready(&request->round) &
           round_with_space(&request->round, request_is_small(request));
}
