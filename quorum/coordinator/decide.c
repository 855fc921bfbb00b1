/* quorum/coordinator/decide.c - between the two phases: merges the responses, and runs the
 * operation on the result. */
#include "quorum/coordinator/decide.h"

#include "base/mutant.h"
#include "quorum/coordinator/admission.h"
#include "quorum/coordinator/causal.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/explain.h"
#include "quorum/coordinator/flush.h"
#include "quorum/coordinator/get.h"
#include "quorum/coordinator/hooks.h"
#include "quorum/coordinator/increment.h"
#include "quorum/coordinator/intent_wait.h"
#include "quorum/coordinator/operation.h"
#include "quorum/coordinator/orphan.h"
#include "quorum/coordinator/put.h"
#include "quorum/coordinator/read_repair.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/ttl_update.h"
#include "quorum/env/env.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/vnodes.h"

static const struct operation OPERATIONS[] = {
    [OP_GET] = {.decide = get_decide},
    [OP_SET] = {.decide = put_decide_set, .build = put_build},
    [OP_DEL] = {.decide = put_decide_delete, .build = put_build},

    [OP_CAUSAL_GET] = {.decide = causal_decide_get},
    [OP_CAUSAL_SET] = {.decide = put_decide_set, .build = causal_build, .amend = causal_amend},
    [OP_CAUSAL_DEL] = {.decide = put_decide_set, .build = causal_build, .amend = causal_amend},
    [OP_EXPIRE] = {.decide = ttl_update_decide,
                   .build = ttl_update_build,
                   .amend = ttl_update_amend},
    [OP_INCREMENT] = {.decide = increment_decide,
                      .build = increment_build,
                      .amend = increment_amend},
    [OP_DELETE_EXPIRED] = {.decide = increment_decide_expiry, .build = increment_build_expiry},
    [OP_EXPLAIN] = {.decide = explain_decide, .unmerged = true},
    [OP_RESOLVE_ORPHANS] = {.decide = orphan_decide},
};

/* FLUSHDB is a SET of the reserved key that holds a partition's range tombstone. */
static const struct operation FLUSH = {.decide = flush_decide, .build = flush_build};

static const struct operation *operation_of(const struct request *request)
{
    enum op_kind kind = request->op.kind;

    ASSERT((size_t)kind < sizeof(OPERATIONS) / sizeof(OPERATIONS[0]));
    return op_is_write(kind) && key_is_range_tombstone(request->op.key) ? &FLUSH
                                                                        : &OPERATIONS[kind];
}

static void merge_responses(struct coordinator *coordinator, struct request *request,
                            struct query_result *found)
{
    struct request_query *query = &request->query;
    struct dotset scratch;

    for (unsigned i = 0; i < request->replicas_count; i++) {
        query->responses[i].earlier = query->known;
        query->responses[i].earlier_count = query->known_count;
    }
    const struct merge_own own = {
        .object = found->local.object,
        .clock = vnode_covered_dots(coordinator->vnodes, request->op.key, &scratch),
        .applied = &coordinator->vnodes->partitions[request->partition].clock,
        .wall_ms = request->wall_ms,
        .may_lack = health_may_lack(coordinator->health, request->partition, found->local.object),
    };
    merge_read_responses(&own, query->responses, request->replicas_count, &coordinator->env->step,
                         &found->merged);
    dotset_release(&scratch);
}

/* A read may return a value only once W replicas hold it. Otherwise a later read could miss it. */
static void complete_read(struct coordinator *coordinator, struct request *request,
                          const struct query_result *found)
{
    bool enough = request_has_quorum(request, request_responders(request), request->w) ||
                  MUTANT(write_back_needs_only_r);
    bool agreed = found->merged.same && (request->op.one_round ||
                                         (enough && !settling_is_contested(&found->merged.object)));

    ASSERT(!request_writes(request));
    get_fill_result(coordinator, request, &found->merged);
    if (agreed) {
        coordinator->env->stats.reads_without_repair++;
        request->result.held = enough;
    }
    if (agreed || MUTANT(no_write_back)) {
        replicate_reply_when_durable(coordinator, request, found->local.sequence);
    } else if (hooks_before_read_repair(coordinator, request, &found->local) &&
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
        op_needs_string(&request->op) ? object_winner(object, request->wall_ms) : NULL;

    if (winner == NULL || !version_is_head(winner)) {
        return false;
    }
    request->outcome = OUTCOME_WRONG_TYPE;
    replicate_reply_when_durable(coordinator, request, sequence);
    return true;
}

static void start_write(struct coordinator *coordinator, struct request *request,
                        const struct query_result *found)
{
    put_apply(coordinator, request, operation_of(request), found);
    replicate_start(coordinator, request);
}

void decide_request(struct coordinator *coordinator, struct request *request,
                    const struct local_record *local)
{
    const struct operation *operation = operation_of(request);
    struct query_result found = {.local = *local};

    request_move(coordinator, request, REQUEST_DECIDING);
    if (!operation->unmerged) {
        merge_responses(coordinator, request, &found);
        if (!hooks_before_decision(coordinator, request, &found) ||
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
    if (!hooks_before_single_phase(coordinator, request, local)) {
        return;
    }
    request_move(coordinator, request, REQUEST_DECIDING);
    if (refuse_collection(coordinator, request, local->object, local->sequence)) {
        return;
    }
    if (!request_is_causal(request)) { /* A causal write names the versions that it replaces. */
        const struct dotset *dots = &coordinator->vnodes->partitions[request->partition].clock;
        const struct merge_own own = {
            .object = local->object, .clock = dots, .applied = dots, .wall_ms = request->wall_ms};
        merge_read_responses(&own, NULL, 0, &coordinator->env->step, &found.merged);
        get_fill_result(coordinator, request, &found.merged);
    }
    start_write(coordinator, request, &found);
}
