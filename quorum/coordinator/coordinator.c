/* quorum/coordinator/coordinator.c - runs each operation as a request to R or W replicas. */
#include "quorum/coordinator/coordinator.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/coordinator/decide.h"
#include "quorum/coordinator/operation.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/quorum_database.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/relay.h"
#include "quorum/env/send.h"
#include "quorum/env/upload.h"
#include "quorum/replica/bulk_write.h"
#include "quorum/round/sloppy.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/store.h"

/* -- Admission: rejects or forwards a request that cannot succeed on this node.
 *
 * The checks run before anything is applied, so the client can safely retry. Each function returns
 * true if the request may proceed. Otherwise the request has been forwarded, waits for suspect
 * replicas, or has ended, and the caller must not use it. */

static bool concerns_local_copy(const struct op *op)
{
    return op->kind == OP_RESOLVE_ORPHANS || op->kind == OP_DELETE_EXPIRED || op->is_local;
}

/* A coordinator waits for its own copy, so a node whose disk is too slow passes its requests on if
 * it can. It keeps those of other members, which choose it last. */
static bool avoids_own_disk(struct coordinator *coordinator, const struct request *request)
{
    const struct env *env = coordinator->env;

    if (!env->members[env->options.self].is_withdrawn || concerns_local_copy(&request->op) ||
        request->origin.member != QUORUM_MEMBER_NONE || MUTANT(hung_node_coordinates)) {
        return false;
    }
    const struct forward_plan plan = {.partition = request->partition,
                                      .order = FORWARD_SPREAD,
                                      .regional = request->round.options.scope == ROUND_REGIONAL};
    return forward_choose(coordinator->vnodes, &plan) != QUORUM_MEMBER_NONE;
}

/* Only a replica that is up to date coordinates. */
static bool check_local_replica(struct coordinator *coordinator, struct request *request)
{
    if (!rounds_can_run(coordinator->rounds, request->partition)) {
        bool is_replica = request->round.self != ROUND_NOT_REPLICA;
        coordinator_forward_or_refuse(coordinator, request,
                                      is_replica ? REFUSE_CATCHING_UP : REFUSE_EPOCH);
        return false;
    }
    if (avoids_own_disk(coordinator, request)) {
        coordinator_forward(coordinator, request);
        return false;
    }
    return true;
}

static unsigned usable_fallbacks(const struct coordinator *coordinator,
                                 const struct request *request)
{
    return request_is_sloppy(request)
               ? sloppy_usable_fallbacks(coordinator->env, request->partition,
                                         request_is_small(request))
               : 0;
}

/* Return true if the replicas in `able` and `spare` fallbacks can form `need`. */
static bool can_form(const struct request *request, struct tally need, uint32_t able,
                     unsigned spare)
{
    if (request_is_sloppy(request)) {
        need = sloppy_quorum(need, round_ready(&request->round), able, spare);
    }
    return tally_is_possible(need, able, spare);
}

/* Fail the request unless the `ready` replicas and `spare` fallbacks can form `need`. */
static bool check_quorum(struct coordinator *coordinator, struct request *request,
                         struct tally need, uint32_t ready, unsigned spare)
{
    if (can_form(request, need, ready, spare)) {
        return true;
    }
    struct tally_count count = tally_count(need, ready, spare);
    request_fail(coordinator, request, OUTCOME_NO_QUORUM, count.needed, count.got);
    return false;
}

/* A write needs free disk space on the coordinator and on W replicas. A fallback can stand in for
 * an unreachable replica, but not for a full one: anti-entropy updates that one later. */
static bool check_disk_space(struct coordinator *coordinator, struct request *request,
                             uint32_t ready, unsigned fallbacks)
{
    const struct round *round = &request->round;
    uint32_t writable = ready & round_with_space(round, request_is_small(request));
    unsigned spare = MIN(fallbacks, round->replicas_count - replica_count(ready));

    ASSERT(op_is_write(request->op.kind));
    if (can_form(request, round->w, writable, spare)) {
        if ((writable & round_self_bit(round)) != 0) {
            return true;
        }
        if (writable != 0 && request->origin.member == QUORUM_MEMBER_NONE &&
            request->op.kind != OP_DELETE_EXPIRED) {
            coordinator_forward(coordinator, request);
            return false;
        }
    }
    if (check_quorum(coordinator, request, round->w, ready, spare)) {
        coordinator->env->stats.outcome_disk_full++;
        request_fail_quorum(coordinator, request, OUTCOME_DISK_FULL, round->w, writable);
    }
    return false;
}

/* Check a request before its first load. The request is forwarded if this node is not a ready
 * replica, or if only this node lacks disk space. It fails with OUTCOME_NO_QUORUM if too few
 * replicas are ready, OUTCOME_BUSY during a write stall, or OUTCOME_DISK_FULL if disks are full. */
static bool admission_begin(struct coordinator *coordinator, struct request *request)
{
    const struct round *round = &request->round;

    ASSERT(round->kind == ROUND_NONE);
    if (!check_local_replica(coordinator, request)) {
        return false;
    }
    uint32_t ready = round_ready(round);
    if (!op_is_write(request->op.kind)) {
        return request->op.kind == OP_EXPLAIN ||
               check_quorum(coordinator, request, round->r, ready, 0);
    }
    struct tally need = request_is_single_phase(request) ? round->w : tally_max(round->r, round->w);
    unsigned fallbacks = usable_fallbacks(coordinator, request);
    if (!check_quorum(coordinator, request, need, ready, fallbacks)) {
        return false;
    }
    if (write_stall_refuses(coordinator->env)) {
        request_fail(coordinator, request, OUTCOME_BUSY, request->round.w.needed[0], 0);
        return false;
    }
    return check_disk_space(coordinator, request, ready, fallbacks);
}

bool admission_before_write(struct coordinator *coordinator, struct request *request)
{
    uint32_t ready = round_ready(&request->round);
    unsigned fallbacks = usable_fallbacks(coordinator, request);

    ASSERT(request->state == REQUEST_DECIDING);
    return check_quorum(coordinator, request, request->round.w, ready, fallbacks) &&
           (MUTANT(disk_space_not_rechecked) ||
            check_disk_space(coordinator, request, ready, fallbacks));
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
    if (!unrecoverable && request_has_other_replica(request)) {
        coordinator_forward_or_refuse(coordinator, request, REFUSE_UNREADABLE);
    } else {
        request_fail(coordinator, request, OUTCOME_UNREADABLE, request->round.r.needed[0], 0);
    }
    return false;
}

/* Run after each load of the local record, which has failed unless `err` is OK. Handles unreadable
 * records and late forwarded writes. If the result is true, `local` is a valid record. */
static bool admission_after_load(struct coordinator *coordinator, struct request *request,
                                 enum err err, struct local_record *local)
{
    ASSERT(request->state == REQUEST_LOADING || request->state == REQUEST_DECIDING);
    /* A query, or a copy that has become a read, creates no version however long it has waited. */
    if (coordinator->env->now.ns > request->start_by_ns && request->op.step != OP_STEP_QUERY &&
        !request->read_only) {
        ASSERT(request->origin.member != QUORUM_MEMBER_NONE);
        coordinator_forward_or_refuse(coordinator, request, REFUSE_BUSY);
        return false;
    }
    return !request_fail_if_overdue(coordinator, request) &&
           (err == OK || handle_unreadable(coordinator, request, local));
}

/* A forwarded write can be issued as several copies (rule 25 of model/txn_model.py). Another copy
 * of the version may have been acknowledged and deleted since, and the tombstone collected. A
 * version that is outranked here is complete as soon as W replicas have the higher one, which a
 * read ensures. */
static bool admission_of_copy(struct coordinator *coordinator, struct request *request,
                              const struct local_record *local)
{
    (void)hlc_next(coordinator->env, 0);
    if (request->op.rank.timestamp < settling_horizon(coordinator->env) && !MUTANT(late_copy)) {
        request->result.needed = request->round.w.needed[0];
        request_finish(coordinator, request, OUTCOME_NO_QUORUM);
        return false;
    }
    request->read_only = put_is_outranked(request, local->object);
    return true;
}

static void begin(struct coordinator *coordinator, struct request *request);
static void prepare_restart(struct coordinator *coordinator, struct request *request);
static bool check_links(struct coordinator *coordinator, struct request *request);
static void on_loaded(struct coordinator *coordinator, uint64_t id, enum err err,
                      struct local_record *local);
static void on_disk_read(void *context, const struct load_waiter *waiter, struct bytes key,
                         enum err err);

/* -- Bulk writes (replica/bulk_write.h) go from their local records straight to the write phase.
 * OUTCOME_CONFLICT tells the client to write the keys one by one. */

static void bulk_on_read(void *context, uint64_t id, struct bulk_write *write)
{
    struct coordinator *coordinator = context;
    struct request *request = request_find(coordinator, id);

    if (request == NULL || request->state != REQUEST_LOADING ||
        !admission_begin(coordinator, request) ||
        !admission_after_load(coordinator, request, OK, NULL)) {
        return;
    }
    request_move(coordinator, request, REQUEST_DECIDING);
    struct message *message = write != NULL ? bulk_write_issue(write, &request->arena) : NULL;
    if (message == NULL) {
        request_finish(coordinator, request, OUTCOME_CONFLICT);
        return;
    }
    message->key = request->op.key;
    message->bulk_write.batch = request->op.value;
    request->write.message = message;
    request->result.timestamp = message->bulk_write.timestamp;
    replicate_start(coordinator, request, coordinator->commit->sequence);
}

static void bulk_begin(struct coordinator *coordinator, struct request *request)
{
    const struct bulk_waiter waiter = {bulk_on_read, coordinator, request->round.pending.id};

    if (bulk_writes_are_busy(coordinator->bulk_writes)) {
        request_fail(coordinator, request, OUTCOME_BUSY, request->round.w.needed[0], 0);
    } else if (!bulk_write_read(coordinator->bulk_writes, request->partition, request->op.value,
                                waiter)) {
        request_finish(coordinator, request, OUTCOME_CONFLICT);
    }
}

/* -- Uploads (env/upload.h). The timeout of the request begins when its upload has ended. */

/* A coordinator needs only a quorum of fast links. Any other node may forward to any replica. */
static bool needs_upload(const struct coordinator *coordinator, const struct request *request)
{
    const struct round *round = &request->round;
    uint32_t slow =
        upload_slow_replicas(coordinator->env, request->partition, request->op.value.size);

    for (unsigned i = 0; slow >> i != 0 && request->upload != NULL; i++) {
        if (upload_is_held(request->upload, round->replicas[i])) {
            mask_remove(&slow, i);
        }
    }
    if ((slow & tally_members(round->w)) == 0 || key_is_range_tombstone(request->op.key)) {
        return false;
    }
    return request->state == REQUEST_FORWARDED ||
           !rounds_can_run(coordinator->rounds, request->partition) ||
           (request_stores_value(request) && !tally_is_met(round->w, round_ready(round) & ~slow));
}

/* Return true if a write would wait behind the queues of this node until its rank is too
 * old. Only its origin can upload the value, because it chooses the rank afterwards. */
static bool needs_upload_by_origin(const struct coordinator *coordinator,
                                   const struct request *request)
{
    const struct round *round = &request->round;
    uint32_t congested =
        upload_congested_replicas(coordinator->env, request->partition, request->op.value.size);

    return congested != 0 && request->upload_name.id == 0 && request_stores_value(request) &&
           !tally_is_met(round->w, round_ready(round) & ~congested);
}

static void on_uploaded(void *context, uint64_t token, const void *answer);

/* Upload the value, or extend its upload. Return false, and do nothing, if the upload has no
 * replica left to wait for. Otherwise the request begins again when the upload has ended. */
static bool await_upload(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    const struct upload_options options = {.partition = request->partition,
                                           .value = request->op.value,
                                           .need = request->round.w,
                                           .timeout_ms = request->op.timeout_ms,
                                           .parent = request->op.parent,
                                           .waiter = {on_uploaded, request, 0}};

    if (request->upload == NULL) {
        request->upload = ARENA_ARRAY(&request->arena, struct upload, 1);
        upload_start(env, request->upload, &options);
        request->upload->kept = request->op.value;
        request->upload_name =
            (struct message_upload_name){env->options.self, request->upload->pending.id};
    } else if (request->may_be_issued || /* Its rank is final, and would become too old. */
               !upload_extend(env, request->upload, &options, options.value.size)) {
        return false;
    }
    if (request->op.cutoff != NULL) {
        request->op.cutoff->has_upload = true;
    }
    prepare_restart(coordinator, request);
    request_move(coordinator, request, REQUEST_UPLOADING);
    list_push_back(&coordinator->uploading, &request->link);
    round_leave(&request->round);
    return true;
}

/* Return true if the request now waits for an upload. The links and the replicas can change at any
 * time, so the client's node asks this whenever the write begins, and again before its rank. */
static bool upload_if_needed(struct coordinator *coordinator, struct request *request)
{
    return needs_upload(coordinator, request) && await_upload(coordinator, request);
}

static void on_uploaded(void *context, uint64_t token, const void *answer)
{
    struct request *request = context;
    struct coordinator *coordinator = request->round.options.context;
    struct env *env = coordinator->env;

    (void)token;
    (void)answer;
    list_remove(&request->link);
    request_move(coordinator, request, REQUEST_LOADING);
    round_return(&request->round, env->now.ns + request->op.timeout_ms * NS_PER_MS);
    if (env->now.ns >= env->drain_ns) {
        request_finish(coordinator, request, OUTCOME_BUSY);
    } else if (!upload_if_needed(coordinator, request)) {
        begin(coordinator, request);
    }
}

/* -- The main path. */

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
    if (!upload_if_needed(coordinator, request)) {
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
        bulk_begin(coordinator, request);
    } else {
        coordinator_load(coordinator, request, REQUEST_LOADING);
    }
}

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
        !check_links(coordinator, request)) {
        return;
    }
    if (request->op.step == OP_STEP_WRITE && !request->read_only &&
        !admission_of_copy(coordinator, request, local)) {
        return;
    }
    if (request_is_single_phase(request)) {
        decide_single_phase(coordinator, request, local);
    } else if (request->state == REQUEST_DECIDING) {
        decide_request(coordinator, request, local);
    } else if (!query_meets_locks(coordinator, request)) {
        query_start(coordinator, request, local);
    }
}

/* -- Restarts. */

static void prepare_restart(struct coordinator *coordinator, struct request *request)
{
    if (request->origin.member == QUORUM_MEMBER_NONE && !request->may_be_issued) {
        request->op.step = OP_STEP_ALL; /* The rank may have become too old. */
        request->queried = NULL;
    }
    request_reset(coordinator, request);
}

void coordinator_restart(struct coordinator *coordinator, struct request *request)
{
    prepare_restart(coordinator, request);
    begin(coordinator, request);
}

/* Return false if the write begins again with an upload, because its value would be late. */
static bool check_links(struct coordinator *coordinator, struct request *request)
{
    if (request->origin.member == QUORUM_MEMBER_NONE) {
        return !upload_if_needed(coordinator, request);
    }
    if (needs_upload_by_origin(coordinator, request)) {
        coordinator_forward_or_refuse(coordinator, request, REFUSE_VALUE);
        return false;
    }
    return true;
}

/* R responses could miss every replica that has refused, so the query asks max(R, W). */
void coordinator_read_again(struct coordinator *coordinator, struct request *request)
{
    ASSERT(!request_writes(request));
    request->op.r = MAX(request->op.r, MAX(request->round.w.needed[0], request->round.w.needed[1]));
    round_raise_r(&request->round, request->op.r);
    round_renumber(&request->round);
    coordinator_restart(coordinator, request);
}

/* -- Forwarded operations. */

static struct request *forwarded_request(struct forward *forward)
{
    return CONTAINER_OF(forward, struct request, forward);
}

/* Return the time within which a replica must begin a write that is forwarded now with
 * `timeout_ms`, or 0 if that timeout is limit enough. A query gives the write no rank. */
static uint32_t term_ms_of(const struct env *env, const struct op *op, uint32_t timeout_ms)
{
    if (op->cutoff == NULL || op->step == OP_STEP_QUERY || !op_is_write(op->kind)) {
        return 0;
    }
    uint64_t end_ns = MIN(cutoff_term_end_ns(op->cutoff),
                          cutoff_after_ns(env->now.ns, env->config->request_timeout_ms));
    uint64_t term_ms = 1 + (end_ns - MIN(end_ns, env->now.ns)) / NS_PER_MS;

    return term_ms < timeout_ms ? (uint32_t)term_ms : 0;
}

static void send_forward(struct forward *forward, uint16_t member)
{
    struct coordinator *coordinator = forward->owner;
    struct request *request = forwarded_request(forward);
    struct env *env = coordinator->env;
    uint64_t left_ns =
        forward->pending.deadline_ns - MIN(env->now.ns, forward->pending.deadline_ns);
    struct message message = {
        .type = MESSAGE_FORWARD,
        .partition = request->partition,
        .request = forward->pending.id,
        .key = request->op.key,
        .forward.op = request->op,
        .forward.sent_ms = env->now.ns / NS_PER_MS,
        .forward.reachable = relay_reachable_replicas(env, request->partition),
    };

    ASSERT(member != env->options.self);
    if (request->op.step == OP_STEP_WRITE && request_is_overdue(coordinator, request)) {
        /* The request ends without the answers of the targets before `member`. */
        request->may_be_issued |= forward->targets_count > 1 || forward->has_lost_target;
    }
    if (request_fail_if_overdue(coordinator, request)) {
        return;
    }
    if (request->op.step == OP_STEP_QUERY && !key_is_range_tombstone(request->op.key)) {
        message.forward.op.value = (struct bytes){NULL, 0};
    } else if (request->op.step == OP_STEP_WRITE) { /* The query has dealt with these. */
        message.forward.op.want_old = message.forward.op.string_only = false;
        if (MUTANT(copy_gets_new_rank)) {
            message.forward.op.rank = rank_for_forwarding(env->options.actor, hlc_next(env, 0));
        }
    }
    if (request->op.step != OP_STEP_QUERY && request->upload != NULL) {
        /* Even a member that lacks the upload learns of it, so that it does not ask for one. */
        message.forward.upload = request->upload_name.id;
        if (upload_is_held(request->upload, member)) {
            message.forward.op.value = (struct bytes){NULL, 0};
        }
    }
    message.forward.op.timeout_ms = (uint32_t)MAX(left_ns / NS_PER_MS, 1U);
    message.forward.term_ms = term_ms_of(env, &request->op, message.forward.op.timeout_ms);
    env->stats.ops_forwarded++;
    latency_sent(&env->members[member].latencies[LATENCY_RESULT], message.request, env->now.ns);
    send_message(env, member, &message);
}

static void start_forward(struct coordinator *coordinator, struct request *request, uint16_t member,
                          uint64_t deadline_ns);

/* The replica that has made the query has the record in its cache, so it gets the version first. */
static void on_queried(struct coordinator *coordinator, struct request *request, uint16_t from,
                       const struct op_result *result)
{
    struct env *env = coordinator->env;
    struct op *op = &request->op;

    round_reset(&request->round); /* The replicas may have changed during the query. */
    if (upload_if_needed(coordinator, request)) {
        return;
    }
    struct op_result *queried = arena_copy(&request->arena, result, sizeof(*result));
    queried->value = arena_copy_bytes(&request->arena, result->value);
    request->queried = queried;
    op->step = OP_STEP_WRITE;
    op->rank = rank_for_forwarding(env->options.actor, hlc_next(env, result->timestamp));
    op->context = arena_copy(&request->arena, result->context,
                             result->context_count * sizeof(struct seen_dot));
    op->context_count = result->context_count;
    if (op->keep_expiry) {
        op->expiry_ms = result->expiry_ms;
    }
    if (key_is_range_tombstone(op->key)) {
        op->value = queried->value;
    }
    uint64_t deadline_ns = request->forward.pending.deadline_ns;
    if (message_size_is_large(op->value.size, env->config->large_value_bytes)) {
        /* The value may have two links to cross, and no queue reports its progress. Each link
         * therefore gets a timeout. */
        deadline_ns = MAX(deadline_ns, env->now.ns + op->timeout_ms * NS_PER_MS * 2);
    }
    start_forward(coordinator, request, from, deadline_ns);
}

/* The restart of a member can make the clocks leap. If no replica has the version, a new query
 * gives it a rank that they accept. */
static bool needs_new_rank(const struct coordinator *coordinator, const struct request *request)
{
    return request->op.step == OP_STEP_WRITE && !request->may_be_issued &&
           request->op.rank.timestamp < settling_horizon(coordinator->env);
}

static enum forward_answer classify_result(enum outcome outcome, bool is_copy)
{
    if (outcome == OUTCOME_DONE) {
        return FORWARD_SERVED;
    }
    /* Another replica may reach more members, be less busy, or have disk space. */
    if (outcome == OUTCOME_NO_QUORUM || outcome == OUTCOME_BLOCKED || outcome == OUTCOME_BUSY ||
        (outcome == OUTCOME_UNCERTAIN && is_copy) || outcome == OUTCOME_DISK_FULL) {
        return FORWARD_REFUSED;
    }
    return FORWARD_FAILED;
}

/* Handle the result of a request that this node has forwarded to a replica.
 *
 * For example, n4 is no replica of k, and has forwarded a request to n1. If n1 replies
 * OUTCOME_BUSY, that is a refusal, and the request may go on to n2. If n1 has served the request,
 * n4 passes the result to its client. If n1 has served only the query of a write, n4 continues with
 * the write. But if n1 has ceased to be a replica meanwhile, the request starts again. */
static void on_forward_result(struct forward *forward, uint16_t from, const struct message *message)
{
    struct coordinator *coordinator = forward->owner;
    struct request *request = forwarded_request(forward);
    enum outcome outcome = message->result.outcome;
    bool is_copy = request->op.step == OP_STEP_WRITE;

    request->may_be_issued |= is_copy && (outcome == OUTCOME_UNCERTAIN || forward->has_lost_target);
    if (!forward_settle(forward, from, classify_result(outcome, is_copy))) {
        return;
    }
    stopwatch_charge_parts(&request->round.stopwatch, coordinator->env->now.ns,
                           &message->result.waits, WAIT_REPLICA);
    bool is_queried =
        outcome == OUTCOME_DONE && message->result.needs_write && request->op.step == OP_STEP_QUERY;
    /* A member that has ceased to be a replica during the query would refuse the version. */
    if (is_queried && replica_index(coordinator->env, request->partition, from) >= 0) {
        on_queried(coordinator, request, from, &message->result);
    } else if (is_queried ||
               (outcome == OUTCOME_NO_QUORUM && needs_new_rank(coordinator, request))) {
        round_return(&request->round, forward->pending.deadline_ns);
        coordinator_restart(coordinator, request);
    } else {
        request->result = message->result;
        request_finish(coordinator, request, outcome);
    }
}

/* Begin again. This node may be a replica now, or the links may be too full for another copy of the
 * value. `is_congested` says that those of the coordinator are. */
static void restart_forwarded(struct coordinator *coordinator, struct request *request,
                              bool is_congested)
{
    prepare_restart(coordinator, request);
    bool has_receiver = (round_ready(&request->round) & ~round_self_bit(&request->round)) != 0;
    bool wants_upload = is_congested ? has_receiver : needs_upload(coordinator, request);
    if (!wants_upload || !await_upload(coordinator, request)) {
        begin(coordinator, request);
    }
}

static void on_forward_end(struct forward *forward, enum forward_end end)
{
    struct request *request = forwarded_request(forward);

    request->may_be_issued |=
        request->op.step == OP_STEP_WRITE && (end == FORWARD_LOST || forward->has_lost_target);
    round_return(&request->round, forward->pending.deadline_ns);
    if (end == FORWARD_MOVED || end == FORWARD_CONGESTED) {
        restart_forwarded(forward->owner, request, end == FORWARD_CONGESTED);
    } else if (end == FORWARD_LOST && !forward->plan.repeatable) {
        request_fail(forward->owner, request, OUTCOME_UNCERTAIN, request->round.w.needed[0], 0);
    } else {
        bool is_slow = end == FORWARD_LOST && vnode_has_quorum(forward->vnodes, request->partition);
        request_fail(forward->owner, request, is_slow ? OUTCOME_SLOW_QUORUM : OUTCOME_NO_QUORUM,
                     request->round.r.needed[0], 0);
    }
}

static const struct forward_kind OPERATION = {MESSAGE_RESULT, send_forward, on_forward_result,
                                              on_forward_end};

/* Return the best replica that has the uploaded value, or QUORUM_MEMBER_NONE. */
static uint16_t choose_holder(struct coordinator *coordinator, const struct request *request)
{
    const struct replica_list *replicas = &coordinator->env->replicas[request->partition];
    struct forward_plan plan = request->forward.plan;

    for (unsigned i = 0; i < replicas->count; i++) {
        if (!upload_is_held(request->upload, replicas->members[i])) {
            mask_add(&plan.excluded, i);
        }
    }
    return forward_choose(coordinator->vnodes, &plan);
}

static void start_forward(struct coordinator *coordinator, struct request *request, uint16_t member,
                          uint64_t deadline_ns)
{
    const struct op *op = &request->op;
    bool only_reads = !op_is_write(op->kind) || op->step == OP_STEP_QUERY;
    uint64_t left_ns = deadline_ns - MIN(deadline_ns, coordinator->env->now.ns);

    request->forward = (struct forward){
        .kind = &OPERATION,
        .owner = coordinator,
        .vnodes = coordinator->vnodes,
        .plan = {.partition = request->partition,
                 .order = FORWARD_SPREAD,
                 .fullest = request_is_small(request) ? DISK_SPACE_CRITICAL : DISK_SPACE_OK,
                 .regional = request->round.options.scope == ROUND_REGIONAL,
                 .repeatable = only_reads || op->step == OP_STEP_WRITE,
                 .hedges = only_reads,
                 .may_upload = !only_reads && op->value.size > 0 && request->upload == NULL,
                 .patience_ns = left_ns / FORWARD_PATIENCE_SHARES},
        .parent = {QUORUM_MEMBER_NONE, op->parent},
    };
    if (member == QUORUM_MEMBER_NONE && request->upload != NULL) {
        member = choose_holder(coordinator, request);
    }
    forward_start(&request->forward, member, deadline_ns);
}

void coordinator_forward(struct coordinator *coordinator, struct request *request)
{
    struct op *op = &request->op;

    ASSERT(request->origin.member == QUORUM_MEMBER_NONE);
    if (concerns_local_copy(op)) { /* Such an operation is retried later. */
        request_fail(coordinator, request, OUTCOME_NO_QUORUM, request->round.r.needed[0], 0);
        return;
    }
    if (op_takes_steps(op) && op->step == OP_STEP_ALL) {
        op->step = OP_STEP_QUERY;
    }
    request_move(coordinator, request, REQUEST_FORWARDED);
    round_leave(&request->round); /* The forwarder has the deadline and the events from now on. */
    start_forward(coordinator, request, QUORUM_MEMBER_NONE, request->round.pending.deadline_ns);
}

void coordinator_forward_or_refuse(struct coordinator *coordinator, struct request *request,
                                   enum refuse_reason reason)
{
    ASSERT(request->state != REQUEST_WRITING); /* The write would be applied twice. */
    if (request->origin.member == QUORUM_MEMBER_NONE) {
        coordinator_forward(coordinator, request);
        return;
    }
    struct message refusal = {
        .type = MESSAGE_REFUSE, .partition = request->partition, .refusal.reason = reason};
    forward_reply(coordinator->env, request->origin, &refusal);
    request_discard(coordinator, request);
}

void coordinator_on_forward(struct coordinator *coordinator, uint16_t from,
                            const struct message *message)
{
    struct forward_origin origin = {from, message->request};
    struct op op = message->forward.op;

    ASSERT(message->type == MESSAGE_FORWARD);
    op.key = message->key;
    op.cutoff = NULL;
    op.relay = from;
    op.relay_reaches = message->forward.reachable;
    if (coordinator->env->requests_in_flight >= coordinator->env->config->requests_max) {
        struct message busy = {
            .type = MESSAGE_RESULT,
            .partition = message->partition,
            .key = message->key,
            .result = {.outcome = OUTCOME_BUSY, .slot = key_slot(op.key)},
        };
        forward_reply(coordinator->env, origin, &busy);
        return;
    }
    struct request *request = request_new(
        coordinator, &op, MUTANT(region_of_coordinator) ? coordinator->env->options.self : from);
    request->origin = origin;
    request->upload_name = (struct message_upload_name){from, message->forward.upload};
    if (op_is_write(op.kind)) {
        uint32_t term_ms = message->forward.term_ms != 0 ? message->forward.term_ms : op.timeout_ms;
        request->start_by_ns =
            forward_start_by_ns(coordinator->env, from, message, message->forward.sent_ms, term_ms);
    }
    begin(coordinator, request);
}

void coordinator_on_result(struct coordinator *coordinator, uint16_t from,
                           const struct message *message)
{
    member_on_response(coordinator->env, from, LATENCY_RESULT, message->request);
    (void)pending_on_response(coordinator->env, from, message);
}

/* -- The events of a request's rounds. */

static struct request *request_of(struct round *round)
{
    return CONTAINER_OF(round, struct request, round);
}

static void on_complete(struct round *round)
{
    if (round->kind == ROUND_WRITE) {
        replicate_finish(round->pending.context, request_of(round));
    } else if (round->responses.known_count == 0 ||
               request_hold_values(round->pending.context, request_of(round),
                                   round->responses.known, round->responses.known_count)) {
        coordinator_load(round->pending.context, request_of(round), REQUEST_DECIDING);
    }
}

static void on_reopen(struct round *round)
{
    request_move(round->pending.context, request_of(round), REQUEST_QUERYING);
}

/* Large records are read a few at a time, so that they fit in memory. Admission cannot allow for
 * that, because it does not know their sizes. A read whose deadline has passed therefore gets
 * another timeout if it has waited in that queue, and the queue has advanced. The queue is served
 * in order, so the extensions end. Return true if the deadline has moved. */
static bool extend_for_large_records(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    uint64_t read_bytes = store_large_bytes_read(coordinator->store);

    if (op_is_write(request->op.kind) || request->origin.member != QUORUM_MEMBER_NONE ||
        env->drain_ns != UINT64_MAX || !request->has_awaited_disk ||
        read_bytes - request->large_bytes_before < VALUE_RECORD_MAX) {
        return false;
    }
    request->has_awaited_disk =
        request->state == REQUEST_LOADING || request->state == REQUEST_DECIDING;
    request->large_bytes_before = read_bytes;
    pending_set_deadline(env, &request->round.pending,
                         env->now.ns + request->op.timeout_ms * NS_PER_MS);
    return true;
}

static void on_failed(struct round *round, enum outcome outcome)
{
    if (outcome == OUTCOME_SLOW_QUORUM &&
        extend_for_large_records(round->pending.context, request_of(round))) {
        return;
    }
    request_give_up(round->pending.context, request_of(round), outcome);
}

static void on_restart(struct round *round)
{
    struct request *request = request_of(round);

    if (request->state == REQUEST_WRITING) { /* The read repair cannot complete. */
        coordinator_read_again(round->pending.context, request);
    } else {
        coordinator_restart(round->pending.context, request);
    }
}

/* Only a request that has created a version cannot begin again at another replica. */
static void on_discard(struct round *round)
{
    const struct request *request = request_of(round);

    if (request->state == REQUEST_WRITING && request_writes(request)) {
        on_failed(round, OUTCOME_NO_QUORUM);
    } else if (request->state != REQUEST_AWAITING_SUSPECTS) { /* It uses no local copy. */
        on_restart(round);
    }
}

static void on_wake(struct round *round)
{
    struct coordinator *coordinator = round->pending.context;
    struct request *request = request_of(round);
    uint64_t now_ns = coordinator->env->now.ns;

    if (request->state != REQUEST_AWAITING_SUSPECTS) {
        return;
    }
    if (!request->wants_restart) {
        request_check_suspect_wait(coordinator, request);
    } else if (now_ns < request->restart_from_ns) {
        round_wake_at(round, request->restart_from_ns);
    } else {
        request->wants_restart = false;
        request->restart_pause_ns = MAX(2 * request->restart_pause_ns, NS_PER_MS);
        request->restart_from_ns = now_ns + request->restart_pause_ns;
        coordinator_restart(coordinator, request);
    }
}

static void on_member(struct round *round, struct member_change change)
{
    (void)change;
    if (request_of(round)->state == REQUEST_AWAITING_SUSPECTS) {
        request_of(round)->wants_restart = true;
        on_wake(round);
    }
}

static void on_transit(struct round *round, enum transit_cause cause)
{
    forward_note_transit(round->rounds->env, request_of(round)->origin, cause);
    pending_on_transit(round->rounds->env, request_of(round)->op.parent, cause);
}

static const struct round_owner OWNER = {
    .on_complete = on_complete,
    .on_reopen = on_reopen,
    .on_failed = on_failed,
    .on_restart = on_restart,
    .on_discard = on_discard,
    .on_wake = on_wake,
    .on_transit = on_transit,
    .on_member = on_member,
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
    };
    list_init(&coordinator->requests_free);
    list_init(&coordinator->uploading);
}

void coordinator_release(struct coordinator *coordinator)
{
    struct pending_iterator all = pending_iterate(coordinator->env, NULL);

    for (struct forward *forward;
         (forward = forward_next(coordinator->env, &OPERATION, &all)) != NULL;) {
        forward_cancel(forward);
        request_destroy(forwarded_request(forward));
    }
    request_release_all(coordinator);
    counter_compact_release(coordinator);
}

uint32_t coordinator_suspect_waits(const struct coordinator *coordinator)
{
    return coordinator->suspect_waits_count;
}
