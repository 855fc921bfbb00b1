/* quorum/coordinator/restart.c - restarts or fails a request whose round cannot complete. */
#include "quorum/coordinator/restart.h"

#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/vnode/store.h"

void restart_prepare(struct coordinator *coordinator, struct request *request)
{
    if (request->origin.member == QUORUM_MEMBER_NONE && !request->may_be_issued) {
        request->op.step = OP_STEP_ALL; /* The rank may have become too old. */
        request->queried = NULL;
    }
    request_reset(coordinator, request);
}

void restart_request(struct coordinator *coordinator, struct request *request)
{
    restart_prepare(coordinator, request);
    coordinator->begin(coordinator, request);
}

/* R responses could miss every replica that has refused, so the query asks max(R, W). */
void restart_read(struct coordinator *coordinator, struct request *request)
{
    ASSERT(!request_writes(request));
    request->op.r = MAX(request->op.r, MAX(request->round.w.needed[0], request->round.w.needed[1]));
    round_raise_r(&request->round, request->op.r);
    round_renumber(&request->round);
    restart_request(coordinator, request);
}

/* -- The events of a round. */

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

void restart_on_failed(struct round *round, enum outcome outcome)
{
    if (outcome == OUTCOME_SLOW_QUORUM &&
        extend_for_large_records(round->pending.context, request_of_round(round))) {
        return;
    }
    request_give_up(round->pending.context, request_of_round(round), outcome);
}

void restart_on_restart(struct round *round)
{
    struct request *request = request_of_round(round);

    if (request->state == REQUEST_WRITING) { /* The read repair cannot complete. */
        restart_read(round->pending.context, request);
    } else {
        restart_request(round->pending.context, request);
    }
}

/* Only a request that has created a version cannot begin again at another replica. */
void restart_on_discard(struct round *round)
{
    const struct request *request = request_of_round(round);

    if (request->state == REQUEST_WRITING && request_writes(request)) {
        restart_on_failed(round, OUTCOME_NO_QUORUM);
    } else if (request->state != REQUEST_AWAITING_SUSPECTS) { /* It uses no local copy. */
        restart_on_restart(round);
    }
}

void restart_on_wake(struct round *round)
{
    struct coordinator *coordinator = round->pending.context;
    struct request *request = request_of_round(round);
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
        restart_request(coordinator, request);
    }
}

void restart_on_member(struct round *round, struct member_change change)
{
    (void)change;
    if (request_of_round(round)->state == REQUEST_AWAITING_SUSPECTS) {
        request_of_round(round)->wants_restart = true;
        restart_on_wake(round);
    }
}
