/* quorum/coordinator/decide.c - between the two phases: merges the responses, and runs the
 * operation on the result. */
#include "quorum/coordinator/decide.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/operation.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/intent_index.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

/* -- Waiting for the intents of transactions.
 *
 * Rule 6 of model/txn_model.py: a read waits until the intents that its first quorum showed are
 * resolved. It then queries again and ignores newer intents, so it never starves. */

static void on_resolved(void *context, const struct intent_waiter *waiter)
{
    struct coordinator *coordinator = context;
    struct request *request = request_find(coordinator, waiter->id);

    if (request == NULL || request->state != REQUEST_AWAITING_INTENTS ||
        request->intents.waits != waiter->token) {
        return; /* The request has ended or restarted. */
    }
    if (vnode_is_excluded(coordinator->vnodes, request->partition)) {
        coordinator_restart(coordinator, request); /* The intents may have been lost. */
        return;
    }
    request->intents.resolved = true;
    coordinator_load(coordinator, request, REQUEST_LOADING);
}

/* A value that has expired since the last wait may be revived by a newer intent. */
static bool has_newly_expired(const struct request *request, const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (version_ends_within(&object->versions[i], request->intents.wall_ms, request->wall_ms)) {
            return true;
        }
    }
    return false;
}

/* If the request would wait for an intent whose decision has no quorum, fail it and return true. A
 * write must call this before it stores anything. */
static bool intent_wait_refuses(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found, bool is_write)
{
    if (!intent_index_is_blocked(coordinator->intents, request->op.key, &found->merged.object,
                                 !is_write /* with_sole */, &request->result.blocking_partition)) {
        return false;
    }
    request_fail(coordinator, request, OUTCOME_BLOCKED, 0, 0);
    return true;
}

/* Return false if the request may proceed. Otherwise store the merged responses in the local
 * record, and suspend the request until the intents in it are resolved. */
static bool intent_wait_suspends(struct coordinator *coordinator, struct request *request,
                                 const struct query_result *found)
{
    const struct merged *merged = &found->merged;
    struct object object;

    ASSERT(request->state == REQUEST_DECIDING);
    if (!intent_is_present(&merged->object) || MUTANT(txn_read_no_wait) ||
        (request->intents.resolved && !has_newly_expired(request, &merged->object))) {
        return false;
    }
    if (intent_wait_refuses(coordinator, request, found, false /* is_write */)) {
        return true;
    }
    if (!round_repair_local(&request->round, found->local.object, merged, &object)) {
        intent_index_note(coordinator->intents, request->op.key, &object);
    }
    const struct intent_waiter waiter = {.on_resolved = on_resolved,
                                         .context = coordinator,
                                         .id = request->round.pending.id,
                                         .token = ++request->intents.waits};
    request->intents.wall_ms = request->wall_ms;
    request_move(coordinator, request, REQUEST_AWAITING_INTENTS);
    if (!intent_index_wait(coordinator->intents, request->op.key, waiter)) {
        on_resolved(coordinator, &waiter);
    }
    return true;
}

/* -- Read repair: writes the merged versions back to the replicas.
 *
 * This is the write-back of the ABD algorithm. It creates no version and issues no dot. */

static struct message *repair_message(struct request *request, const struct merged *merged)
{
    struct message *message =
        round_repair_message(&request->round, &merged->object, true /* with_intents */);
    struct message_repair *repair = &message->repair;

    repair->obsolete =
        arena_copy(&request->arena, merged->lost, merged->lost_count * sizeof(struct dot));
    repair->obsolete_count = merged->lost_count;
    repair->loss_detected = merged->loss_detected;
    repair->may_be_absent = merged->falsely_denied || !request->result.found;
    return message;
}

/* Repair the local record, and send the repair to the other replicas once it is durable. A
 * linearizable read then waits for W acknowledgements. The request may have ended on return. Return
 * false, and send nothing, if this replica refuses the repair (vnode/settling.h). */
static bool read_repair_start(struct coordinator *coordinator, struct request *request,
                              const struct query_result *found)
{
    struct env *env = coordinator->env;
    struct object updated;
    uint64_t sequence = found->local.sequence;

    ASSERT(!request_writes(request));
    ASSERT(request_wants_payloads(request)); /* A repair must carry the values. */
    env->stats.read_repair_started++;
    request->write.message = repair_message(request, &found->merged);
    if (round_repair_local(&request->round, found->local.object, &found->merged, &updated)) {
        sequence = coordinator->commit->sequence;
    }
    if (request_is_ordered(request) && settling_refuses(env, request->write.message, &updated)) {
        return false;
    }
    replicate_repair_when_durable(coordinator, request, sequence);
    return true;
}

/* -- Checks before a decision, a read repair and a single-phase write.
 *
 * A check returns true if the request continues on the main path, as a SET or GET in a healthy
 * cluster does. False means that a side case has restarted, forwarded or ended the request, or is
 * querying again. The caller must then not use the request. */

/* Merge the responses. Handle retired actors, expiry during the query phase, and responses that are
 * untrusted or incomplete. */
static bool may_decide(struct coordinator *coordinator, struct request *request,
                       struct query_result *found)
{
    struct round *round = &request->round;
    const struct merged *merged = &found->merged;
    const struct object *local = found->local.object;

    ASSERT(request->state == REQUEST_DECIDING);
    if (!round_merge(round, local, request->wall_ms, &found->merged)) {
        request_fail_quorum(coordinator, request, OUTCOME_NO_QUORUM, round->r,
                            round->counted & ~round_self_bit(round));
        return false;
    }
    if (expiry_needs_restart(coordinator, request, local)) {
        coordinator_restart(coordinator, request);
        return false;
    }
    if (!request_reads_key(request)) {
        return true;
    }
    /* The record may have been evicted during the query phase, and then not found on the disk. */
    if (merged->own_unverified || (request->had_value && local->versions_count == 0)) {
        coordinator_forward_or_refuse(coordinator, request, REFUSE_UNREADABLE);
        return false;
    }
    return !round_replace_untrusted(round, merged) && !round_ask_unreported(round, merged) &&
           !intent_wait_suspends(coordinator, request, found);
}

/* A full disk prevents the read repair. The read tries other replicas, or another coordinator. */
static void avoid_read_repair(struct coordinator *coordinator, struct request *request,
                              const struct object *local)
{
    ASSERT(!request->op.one_round);
    if (query_without_differing(coordinator, request, local)) {
        return;
    }
    uint32_t others = round_ready(&request->round) & ~round_self_bit(&request->round);
    if (request->origin.member == QUORUM_MEMBER_NONE && others != 0) {
        coordinator_forward(coordinator, request);
    } else {
        request_fail_quorum(coordinator, request, OUTCOME_DISK_FULL, request->round.w,
                            request_writable(request));
    }
}

/* Run before a read repair. Handles replicas that are unreachable or short of disk space. */
static bool may_repair(struct coordinator *coordinator, struct request *request,
                       const struct query_result *found)
{
    const struct local_record *local = &found->local;
    uint32_t ready = round_ready(&request->round);
    bool local_space = disk_space_here(coordinator->env, true);

    ASSERT(request->state == REQUEST_DECIDING);
    if (request->op.one_round) { /* The repair is optional, and anti-entropy can do it later. */
        if (!local_space) {
            replicate_reply_when_durable(coordinator, request, local->sequence);
        }
        return local_space;
    }
    if (!tally_is_met(request->round.w, ready)) {
        request_fail_quorum(coordinator, request, OUTCOME_NO_QUORUM, request->round.w, ready);
        return false;
    }
    if (!local_space || !tally_is_met(request->round.w, request_writable(request))) {
        avoid_read_repair(coordinator, request, local->object);
        return false;
    }
    return true;
}

/* Run before a single-phase write. Handles possibly lost siblings and the limit
 * on siblings. */
static bool may_write_single_phase(struct coordinator *coordinator, struct request *request,
                                   const struct local_record *local)
{
    if (request->state == REQUEST_DECIDING) { /* The query below has completed. */
        notfound_on_responses(coordinator, request, local->object);
    } else if (notfound_must_query(coordinator, request, local)) {
        query_start(coordinator, request, local);
        return false;
    }
    if (causal_exceeds_sibling_limit(coordinator, request, local->object)) {
        request_finish(coordinator, request, OUTCOME_TOO_MANY_SIBLINGS);
        return false;
    }
    return true;
}

/* -- The main path. */

/* A read may return a value only once W replicas hold it. Otherwise a later read could miss it. */
static void complete_read(struct coordinator *coordinator, struct request *request,
                          const struct query_result *found)
{
    bool enough = request_has_w_responders(request) || MUTANT(write_back_needs_only_r);
    bool agreed = found->merged.same && (request->op.one_round ||
                                         (enough && !settling_is_contested(&found->merged.object)));

    ASSERT(!request_writes(request));
    get_fill_result(coordinator, request, &found->merged);
    if (agreed) {
        coordinator->env->stats.reads_without_repair++;
        request->result.held = enough;
    }
    if (agreed || MUTANT(no_write_back)) {
        replicate_reply_when_durable(
            coordinator, request,
            store_read_sequence(coordinator->store, request->op.key, found->local.sequence));
    } else if (may_repair(coordinator, request, found) &&
               !read_repair_start(coordinator, request, found)) {
        coordinator_read_again(coordinator, request);
    }
}

/* Fail an operation on strings if `object` shows a collection, and then return true. No write-back
 * is needed: a transaction has written the head, so W replicas hold it or its intent. */
static bool refuse_collection(struct coordinator *coordinator, struct request *request,
                              const struct object *object, uint64_t sequence)
{
    const struct version *winner =
        op_needs_string(&request->op)
            ? object_shown(object, request->wall_ms, &coordinator->env->step)
            : NULL;

    if (winner == NULL || !version_is_head(winner)) {
        return false;
    }
    request->outcome = OUTCOME_WRONG_TYPE;
    request->result.type = winner->type;
    replicate_reply_when_durable(coordinator, request, sequence);
    return true;
}

static void start_write(struct coordinator *coordinator, struct request *request,
                        const struct query_result *found)
{
    put_apply(coordinator, request, operation_of(request), found);
    replicate_start(coordinator, request, coordinator->commit->sequence);
}

void decide_request(struct coordinator *coordinator, struct request *request,
                    const struct local_record *local)
{
    const struct operation *operation = operation_of(request);
    struct query_result found = {.local = *local};

    request_move(coordinator, request, REQUEST_DECIDING);
    if (!operation->unmerged) {
        if (!may_decide(coordinator, request, &found) ||
            refuse_collection(coordinator, request, &found.merged.object, local->sequence)) {
            return;
        }
    }
    switch (operation->decide(coordinator, request, &found)) {
    case DECISION_READ:
        complete_read(coordinator, request, &found);
        return;
    case DECISION_WRITE:
        if (!intent_wait_refuses(coordinator, request, &found, true /* is_write */) &&
            admission_before_write(coordinator, request)) {
            start_write(coordinator, request, &found);
        }
        return;
    case DECISION_WRITE_ADMITTED:
        start_write(coordinator, request, &found);
        return;
    case DECISION_REPLY:
        replicate_reply_when_durable(coordinator, request, local->sequence);
        return;
    case DECISION_HANDLED:
        return;
    }
}

void decide_single_phase(struct coordinator *coordinator, struct request *request,
                         const struct local_record *local)
{
    struct query_result found = {.local = *local};

    ASSERT(request_is_single_phase(request));
    if (!may_write_single_phase(coordinator, request, local)) {
        return;
    }
    request_move(coordinator, request, REQUEST_DECIDING);
    if (refuse_collection(coordinator, request, local->object, local->sequence)) {
        return;
    }
    if (!request_is_causal(request)) { /* A causal write names the versions that it replaces. */
        const struct dotset *dots = &coordinator->vnodes->partitions[request->partition].vector;
        const struct merge_own own = {
            .object = local->object, .vector = dots, .applied = dots, .wall_ms = request->wall_ms};
        merge_read_responses(&own, NULL, 0, &coordinator->env->step, &found.merged);
        get_fill_result(coordinator, request, &found.merged);
    }
    start_write(coordinator, request, &found);
}
