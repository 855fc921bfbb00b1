/* quorum/coordinator/read_repair.c - read repair: writes the merged versions of a key back to its
 * replicas. */
#include "quorum/coordinator/read_repair.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forwarding.h"
#include "quorum/coordinator/operation.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/restart.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/round/messages.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/settling.h"

/* Return the message that tells a replica which versions survive the merge, and which are obsolete.
 */
static struct message *repair_message(struct request *request, const struct merged *merged)
{
    struct message *message = round_repair_message(&request->round, &merged->object);
    struct message_repair *repair = &message->repair;

    repair->obsolete =
        arena_copy(&request->arena, merged->obsolete, merged->obsolete_count * sizeof(struct dot));
    repair->obsolete_count = merged->obsolete_count;
    repair->loss_detected = merged->loss_detected;
    repair->may_be_absent = merged->falsely_denied || !request->result.found;
    return message;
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
        forwarding_start(coordinator, request);
    } else {
        request_fail_quorum(coordinator, request, OUTCOME_DISK_FULL, request->round.w,
                            request_writable(request));
    }
}

/* Return true if the repair would change this node's own copy while its store takes no writes. */
static bool needs_stopped_store(struct coordinator *coordinator, const struct request *request,
                                const struct query_result *found)
{
    return coordinator->env->write_stall == WRITE_STALL_STOPPED &&
           round_repair_changes_local(&request->round, found->local.object, &found->merged);
}

/* Return true if the repair can proceed. Otherwise replicas are unreachable or cannot store it, and
 * the request has been answered, forwarded or failed, or is querying again. */
static bool may_repair(struct coordinator *coordinator, struct request *request,
                       const struct query_result *found)
{
    const struct local_record *local = &found->local;
    uint32_t ready = round_ready(&request->round);
    bool local_space = disk_space_here(coordinator->env, true);
    bool is_stopped = needs_stopped_store(coordinator, request, found);

    ASSERT(request->state == REQUEST_DECIDING);
    if (request->op.one_round) { /* The repair is optional, and anti-entropy can do it later. */
        if (!local_space || is_stopped) {
            replicate_reply_when_durable(coordinator, request, local->sequence);
        }
        return local_space && !is_stopped;
    }
    if (!tally_is_met(request->round.w, ready)) {
        request_fail_quorum(coordinator, request, OUTCOME_NO_QUORUM, request->round.w, ready);
        return false;
    }
    if (!local_space || !tally_is_met(request->round.w, request_writable(request))) {
        avoid_read_repair(coordinator, request, local->object);
        return false;
    }
    if (is_stopped) {
        forwarding_start_or_refuse(coordinator, request, REFUSE_BUSY);
        return false;
    }
    return true;
}

void read_repair_start(struct coordinator *coordinator, struct request *request,
                       const struct query_result *found)
{
    struct env *env = coordinator->env;
    struct object updated;
    uint64_t sequence = found->local.sequence;

    if (!may_repair(coordinator, request, found)) {
        return;
    }
    ASSERT(!request_writes(request));
    ASSERT(request_wants_payloads(request)); /* A repair must carry the values. */
    env->stats.read_repair_started++;
    request->write.message = repair_message(request, &found->merged);
    /* This replica is repaired first, and the others once that is durable. */
    if (round_repair_local(&request->round, found->local.object, &found->merged, &updated)) {
        sequence = coordinator->commit->sequence;
    }
    if (request_is_ordered(request) &&
        settling_refuses(coordinator->locks, request->write.message, &updated)) {
        restart_read(coordinator, request);
        return;
    }
    replicate_repair_when_durable(coordinator, request, sequence);
}
