/* quorum/coordinator/decide.c - between the two phases: merges the responses, and runs the
 * operation on the result. */
#include "quorum/coordinator/decide.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/coordinator/admission.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forwarding.h"
#include "quorum/coordinator/operation.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/read_repair.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/restart.h"
#include "quorum/env/env.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/locks.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"
#include "ring/membership/feature_level.h"

enum { SIBLINGS_LOG_S = 60 };

static bool may_decide(struct coordinator *coordinator, struct request *request,
                       struct query_result *found);
static bool may_write_single_phase(struct coordinator *coordinator, struct request *request,
                                   const struct local_record *local);
static bool refuse_collection(struct coordinator *coordinator, struct request *request,
                              const struct object *object, uint64_t sequence);
static bool has_separate_payload(struct coordinator *coordinator, const struct request *request,
                                 const struct query_result *found);
static void count_siblings(struct quorum_stats *stats, const struct request *request,
                           const struct object *object);

/* -- The main path. */

/* A read may return a value only once W replicas hold it. Otherwise a later read could miss it. */
static void complete_read(struct coordinator *coordinator, struct request *request,
                          const struct query_result *found)
{
    bool enough = request_has_w_responders(request) || MUTANT(write_back_needs_only_r);
    bool is_contested = request->round.responses.is_contested ||
                        locks_contest(coordinator->locks, request->op.key, found->local.object);
    bool agreed = found->merged.same && (request->op.one_round || (enough && !is_contested));

    ASSERT(!request_writes(request));
    /* A read repair sends the payload. It may also replace one that a range tombstone hides. */
    if (!agreed && !request->needs_payload && has_separate_payload(coordinator, request, found)) {
        request->needs_payload = true;
        coordinator_load(coordinator, request, REQUEST_DECIDING);
        return;
    }
    if (!agreed && !request_hold_values(coordinator, request, found->merged.object.versions,
                                        found->merged.object.versions_count)) {
        return;
    }
    get_fill_result(coordinator, request, &found->merged);
    if (request->result.has_siblings) {
        count_siblings(&coordinator->env->stats, request, &found->merged.object);
    }
    if (agreed) {
        coordinator->env->stats.reads_without_repair++;
        request->result.held = enough;
    }
    if (agreed || MUTANT(no_write_back)) {
        replicate_reply_when_durable(
            coordinator, request,
            store_read_sequence(coordinator->store, request->op.key, found->local.sequence));
    } else {
        read_repair_start(coordinator, request, found);
    }
}

/* The quorum write: store a version that replaces all that the query has found, and send it to the
 * other replicas. The first step of a forwarded write only reports what it has found
 * (forwarding.h). */
static void start_write(struct coordinator *coordinator, struct request *request,
                        const struct query_result *found)
{
    /* A write that returns the old value would show one sibling, and remove all. */
    if (request->op.want_old && request->op.string_only && request->result.has_siblings) {
        request_finish(coordinator, request, OUTCOME_SIBLINGS);
        return;
    }
    if (request->op.step == OP_STEP_QUERY) {
        put_describe(coordinator, request, found);
        request_finish(coordinator, request, OUTCOME_DONE);
        return;
    }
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
        if (admission_before_write(coordinator, request)) {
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
    const struct object *known = local->object;

    ASSERT(request_is_single_phase(request));
    if (!may_write_single_phase(coordinator, request, local)) {
        return;
    }
    if (request->state == REQUEST_DECIDING && !MUTANT(causal_write_checks_own_copy)) {
        round_combine(&request->round, local->object, request->wall_ms, &found.merged);
        known = &found.merged.object; /* A causal write has queried other replicas. */
    }
    request_move(coordinator, request, REQUEST_DECIDING);
    if (refuse_collection(coordinator, request, known, local->sequence)) {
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

/* -- Checks before a decision and before a single-phase write.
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
        restart_request(coordinator, request);
        return false;
    }
    if (!request_reads_key(request)) {
        return true;
    }
    /* The record may have been evicted during the query phase, and then not found on the disk. */
    if (merged->own_unverified || (request->had_value && local->versions_count == 0)) {
        forwarding_start_or_refuse(coordinator, request, REFUSE_UNREADABLE);
        return false;
    }
    return !round_replace_untrusted(round, merged) && !round_ask_unreported(round, merged);
}

/* The log names the slot, because the name of a key can be private. */
static void refuse_siblings(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;

    env->stats.outcome_too_many_siblings++;
    if (env->now.ns >= coordinator->siblings_quiet_until_ns) {
        coordinator->siblings_quiet_until_ns = env->now.ns + SIBLINGS_LOG_S * NS_PER_SECOND;
        env_log(env, LOG_WARNING,
                "a key in slot %u of database %u has too many siblings, so a write was refused; "
                "a client must merge them. This is logged at most every %d s",
                key_slot(request->op.key), key_database(request->op.key), SIBLINGS_LOG_S);
    }
    request_finish(coordinator, request, OUTCOME_TOO_MANY_SIBLINGS);
}

/* Run before a single-phase write. Handles possibly lost siblings, the query of a causal write, and
 * the limit on siblings. */
static bool may_write_single_phase(struct coordinator *coordinator, struct request *request,
                                   const struct local_record *local)
{
    if (request->state == REQUEST_DECIDING) { /* The query below has completed. */
        if (request->doubts_record) {
            notfound_on_responses(coordinator, request, local->object);
        }
    } else {
        request->doubts_record = notfound_must_query(coordinator, request, local);
        if (request->doubts_record || request_asks_majority(request)) {
            query_start(coordinator, request, local);
            return false;
        }
    }
    if (causal_exceeds_sibling_limit(coordinator, request, local->object)) {
        refuse_siblings(coordinator, request);
        return false;
    }
    return true;
}

/* Return true if a causal command may go on although the key shows `head`. RF.GET returns the head
 * of a string, and its caller reads the pages, which a node of 2.3 would not do. A head cannot
 * become a sibling, so a write must replace it. */
static bool accepts_head(const struct coordinator *coordinator, const struct request *request,
                         const struct version *head)
{
    return head->type == VALUE_PAGED_STRING &&
           env_feature_level(coordinator->env) >= FEATURE_LEVEL_3_0 &&
           (request->op.kind == OP_CAUSAL_GET ||
            (request_is_causal(request) && causal_has_seen(&request->op, head)));
}

/* Fail an operation on strings if `object` shows a collection, and then return true. No write-back
 * is needed: a transaction has written the head, so W replicas hold it or its lock. */
static bool refuse_collection(struct coordinator *coordinator, struct request *request,
                              const struct object *object, uint64_t sequence)
{
    const struct version *winner =
        op_needs_string(&request->op)
            ? object_shown(object, request->wall_ms, &coordinator->env->step)
            : NULL;

    if (winner == NULL || !version_is_head(winner) || accepts_head(coordinator, request, winner)) {
        return false;
    }
    request->outcome = OUTCOME_WRONG_TYPE;
    request->result.type = winner->type;
    replicate_reply_when_durable(coordinator, request, sequence);
    return true;
}

/* -- Details of a read. */

static bool has_separate_payload(struct coordinator *coordinator, const struct request *request,
                                 const struct query_result *found)
{
    const struct object stored =
        store_stored_object(coordinator->store, request->op.key, found->local.object);

    return object_separate(&stored) != NULL;
}

/* Count the siblings that a client's read has met. A read that omits large values is repeated. */
static void count_siblings(struct quorum_stats *stats, const struct request *request,
                           const struct object *object)
{
    if (request->op.is_local || request->result.omitted_size > 0 ||
        key_is_internal(request->op.key)) {
        return;
    }
    uint64_t count = 0;
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        count += version->kind == VERSION_VALUE && !version_is_gone(version, request->wall_ms);
    }
    stats->sibling_reads++;
    stats->siblings_read += count;
    stats->siblings_read_max = MAX(stats->siblings_read_max, count);
}
