/* quorum/forward/forward.c - passes a request to the member that serves it, and awaits the answer.
 */
#include "quorum/forward/forward.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"
#include "quorum/vnode/vnodes.h"

enum {
    TRANSIT_MAX_MS =
        2000, /* A message is assumed to be no older while the sender's clock is unknown. */
    RESUME_GRACE_MS =
        200, /* For this long after a pause, a message may have been sent during it. */
};

/* -- The choice of a replica. */

static uint32_t prefer(uint32_t among, uint32_t better)
{
    return (among & better) != 0 ? among & better : among;
}

static uint32_t bit_of(const struct env *env, uint16_t partition, uint16_t member)
{
    int replica = replica_index(env, partition, member);

    return replica >= 0 ? mask_of((unsigned)replica) : 0;
}

/* Return the replicas outside `excluded` that suit the plan best, whatever their latency. */
static uint32_t candidates_of(const struct vnodes *vnodes, const struct forward_plan *plan,
                              uint32_t excluded)
{
    const struct env *env = vnodes->env;
    const struct replica_list *replicas = &env->replicas[plan->partition];
    uint32_t ready = 0, staying = 0, roomy = 0, not_full = 0, withdrawn = 0;
    uint32_t complete = replicas->old != 0 ? replicas->old : UINT32_MAX;

    for (unsigned i = 0; i < replicas->count; i++) {
        const struct member *member = &env->members[replicas->members[i]];
        bool stays = (int)i == replicas->self || !member->stops || MUTANT(forward_to_stopping);
        if (replica_is_ready(vnodes, plan->partition, i)) {
            mask_add(&ready, i);
        }
        if (stays) {
            mask_add(&staying, i);
        }
        if (member->is_withdrawn) {
            mask_add(&withdrawn, i);
        }
        if (member->disk_space <= plan->fullest) {
            mask_add(&roomy, i);
        }
        if (member->disk_space <= MAX(plan->fullest, DISK_SPACE_CRITICAL)) {
            mask_add(&not_full, i);
        }
    }
    ready &= ~excluded;
    if (plan->regional && (replicas->local & complete) != 0 && !MUTANT(region_forwards_anywhere)) {
        ready &= replicas->local;
    }
    ready = plan->takes_any ? prefer(prefer(ready, staying), complete) : ready & staying & complete;
    return prefer(prefer(prefer(ready, ~withdrawn), roomy), not_full);
}

/* Return the replicas that are in this node's rack. */
static uint32_t replicas_in_rack(const struct env *env, uint16_t partition)
{
    const struct replica_list *replicas = &env->replicas[partition];
    uint32_t in_rack = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        if (env->members[replicas->members[i]].shares_rack) {
            mask_add(&in_rack, i);
        }
    }
    return in_rack;
}

/* Return the member for FORWARD_SPREAD. While the rack's replica gets all operations, nothing shows
 * whether the others would be faster. It therefore loses its precedence when it is slow by itself.
 * The operations are then spread again, which times all replicas. */
static uint16_t choose_fast(struct env *env, uint16_t partition, uint32_t among)
{
    const struct replica_list *replicas = &env->replicas[partition];
    uint32_t near = replicas_in_rack(env, partition);

    for (unsigned i = 0; i < replicas->count; i++) {
        if (mask_has(near, i) && snitch_coordinates_slowly(env, replicas->members[i], partition)) {
            mask_remove(&near, i);
        }
    }
    among = prefer(among, ~snitch_slow_coordinators(env, partition, among));
    among = prefer(among, near);
    unsigned at = (unsigned)prng_below(&env->prng, replicas->count);
    while (!mask_has(among, at)) {
        at = (at + 1) % replicas->count;
    }
    return replicas->members[at];
}

/* Return the other member for FORWARD_SELF_OR_FIRST. The last one is taken however slow it is. */
static uint16_t choose_first(struct env *env, uint16_t partition, uint32_t among)
{
    const struct replica_list *replicas = &env->replicas[partition];
    uint32_t near = replicas_in_rack(env, partition);

    for (;;) {
        unsigned first = (unsigned)__builtin_ctz(prefer(among, near));
        mask_remove(&among, first);
        if (among == 0 || !snitch_avoids(env, replicas->members[first], partition)) {
            return replicas->members[first];
        }
    }
}

static uint16_t choose(struct vnodes *vnodes, const struct forward_plan *plan, uint32_t excluded)
{
    struct env *env = vnodes->env;
    uint32_t self = bit_of(env, plan->partition, env->options.self);
    bool spreads = plan->order == FORWARD_SPREAD;
    uint32_t among = candidates_of(vnodes, plan, excluded | plan->excluded | (spreads ? self : 0));

    if (among == 0) {
        return QUORUM_MEMBER_NONE;
    }
    if (plan->order == FORWARD_SELF_OR_FIRST && (among & self) != 0) {
        return env->options.self;
    }
    if (!MUTANT(region_not_preferred)) {
        among = prefer(among, env->replicas[plan->partition].local);
    }
    return spreads ? choose_fast(env, plan->partition, among)
                   : choose_first(env, plan->partition, among);
}

uint16_t forward_choose(struct vnodes *vnodes, const struct forward_plan *plan)
{
    return choose(vnodes, plan, 0);
}

bool forward_is_suitable(struct env *env, uint16_t member, uint16_t partition)
{
    const struct member *state = &env->members[member];

    ASSERT(member != env->options.self);
    return state->live && !state->stops && !state->is_withdrawn &&
           state->disk_space == DISK_SPACE_OK && !snitch_avoids(env, member, partition);
}

static uint16_t next_target(const struct forward *forward)
{
    return forward->targets_count < FORWARD_TARGETS_MAX
               ? choose(forward->vnodes, &forward->plan, forward->tried)
               : QUORUM_MEMBER_NONE;
}

/* -- Sending. */

static struct forward *forward_of(struct pending_request *request)
{
    return CONTAINER_OF(request, struct forward, pending);
}

static bool is_repeatable(const struct forward *forward)
{
    return forward->plan.repeatable || MUTANT(double_coordination);
}

static void end(struct forward *forward, enum forward_end reason)
{
    static const char *const ERRORS[] = {
        [FORWARD_UNSERVED] = "not served", [FORWARD_MOVED] = "moved", [FORWARD_LOST] = "lost"};

    trace_scope_fail(&forward->pending.trace, ERRORS[reason]);
    forward_cancel(forward);
    forward->kind->on_end(forward, reason);
}

/* Return when to look next whether `member`, the latest target, is slow. */
static uint64_t next_check_ns(const struct forward *forward, uint16_t member)
{
    const struct env *env = forward->vnodes->env;
    uint64_t waited_ns = env->now.ns - forward->sent_ns, at_ns = UINT64_MAX;

    if (forward->plan.hedges) { /* The member needs a round trip too. */
        bool has_enough = 2 * forward->targets_count > env->replicas[forward->plan.partition].count;
        return has_enough ? UINT64_MAX : env->now.ns + 2 * snitch_hedge_delay_ns(env, member);
    }
    if (member != env->options.self) {
        at_ns = snitch_next_probe_ns(env, forward->sent_ns);
    }
    bool is_patient = is_repeatable(forward) && waited_ns < forward->plan.patience_ns;
    return is_patient ? MIN(at_ns, forward->sent_ns + forward->plan.patience_ns) : at_ns;
}

static void send_to(struct forward *forward, uint16_t member)
{
    struct env *env = forward->vnodes->env;

    ASSERT(member_is_live(env, member));
    ASSERT(forward->targets_count == 0 || is_repeatable(forward));
    if (forward->targets_count == 0) { /* An earlier target may still refuse an earlier epoch. */
        forward->epoch = env->replicas[forward->plan.partition].epoch;
    }
    forward->targets[forward->targets_count++] = member;
    forward->tried |= bit_of(env, forward->plan.partition, member);
    forward->sent_ns = env->now.ns;
    uint64_t check_ns = next_check_ns(forward, member);
    if (check_ns != forward->pending.wake_ns) {
        pending_wake_at(env, &forward->pending, check_ns);
    }
    if (forward->plan.hedges && check_ns != UINT64_MAX) {
        snitch_on_hedgeable(env);
    }
    uint64_t outer = tracer_enter(&env->tracer, trace_scope_span(&forward->pending.trace));
    forward->kind->send(forward, member);
    tracer_leave(&env->tracer, outer);
}

/* Send the request to the next replica. Return false if there is none, or if the request has ceased
 * to be repeatable and another member still has it. */
static bool move_on(struct forward *forward)
{
    bool may = forward->targets_count == 0 || is_repeatable(forward);
    uint16_t member = may ? next_target(forward) : QUORUM_MEMBER_NONE;

    if (member != QUORUM_MEMBER_NONE) {
        send_to(forward, member);
    }
    return member != QUORUM_MEMBER_NONE;
}

static void move_on_or_end(struct forward *forward)
{
    if (!move_on(forward) && forward->targets_count == 0) {
        end(forward, FORWARD_UNSERVED);
    }
}

/* Return true if a request should leave the replica in this node's rack for `next`. When that
 * replica stops, it has all of this node's requests for its partitions. These are more than the
 * budget for hedges allows. */
static bool leaves_rack(const struct forward *forward, uint16_t latest, uint16_t next)
{
    struct env *env = forward->vnodes->env;

    if (!env->members[latest].shares_rack || env->members[next].shares_rack) {
        return false;
    }
    snitch_on_unanswered(env, latest, forward->pending.id, forward->sent_ns);
    return snitch_coordinates_slowly(env, latest, forward->plan.partition) &&
           !snitch_coordinates_slowly(env, next, forward->plan.partition);
}

/* Large frames delay the probes of a member that is at work. Abandoning it would leave the outcome
 * of the request in doubt, and a repeat might wait for the same link until that can no longer be
 * told. */
static bool has_busy_link(const struct env *env, uint16_t member)
{
    const struct quorum_io *io = &env->options.io;

    return io->link_is_busy != NULL && io->link_is_busy(io->context, member);
}

/* A request that hedges does so whenever its latest member takes longer than most, until a majority
 * of the replicas has it. One of those is healthy if a quorum is. Any other request may be large or
 * may wait in a queue, so its own duration only prompts a probe of the replicas. */
static void on_wake(struct pending_request *request)
{
    struct forward *forward = forward_of(request);
    const struct forward_plan *plan = &forward->plan;
    struct env *env = forward->vnodes->env;

    if (forward->targets_count == 0) {
        move_on_or_end(forward); /* The request has been restarted. */
        return;
    }
    uint16_t latest = forward->targets[forward->targets_count - 1];
    uint16_t next = is_repeatable(forward) ? next_target(forward) : QUORUM_MEMBER_NONE;
    uint64_t at_ns = UINT64_MAX;
    bool hedges = next != QUORUM_MEMBER_NONE;

    if (!plan->hedges) {
        bool is_late =
            plan->patience_ns != 0 && env->now.ns - forward->sent_ns >= plan->patience_ns;
        snitch_probe(env, latest, plan->partition);
        if (plan->abandons && !is_repeatable(forward) &&
            snitch_avoids(env, latest, plan->partition) && !has_busy_link(env, latest)) {
            forward_expire(forward);
            return;
        }
        hedges = hedges && (is_late || snitch_avoids(env, latest, plan->partition));
        at_ns = next_check_ns(forward, latest);
    } else if (hedges) {
        uint64_t half_ns = forward->sent_ns + (request->deadline_ns - forward->sent_ns) / 2;
        hedges = leaves_rack(forward, latest, next) || snitch_may_hedge(env, half_ns, &at_ns);
    }
    if (hedges) {
        trace_scope_mark(&request->trace, "hedge");
        send_to(forward, next);
    } else {
        pending_wake_at(env, request, at_ns);
    }
}

/* -- Answers and other events. */

static int target_index(const struct forward *forward, uint16_t member)
{
    for (int i = 0; i < forward->targets_count; i++) {
        if (forward->targets[i] == member) {
            return i;
        }
    }
    return -1;
}

/* Stop waiting for a target. Return true if it was the latest one. */
static bool drop_target(struct forward *forward, int index)
{
    ASSERT(index >= 0);
    forward->targets_count--;
    for (int i = index; i < forward->targets_count; i++) {
        forward->targets[i] = forward->targets[i + 1];
    }
    return index == forward->targets_count;
}

bool forward_settle(struct forward *forward, uint16_t from, enum forward_answer answer)
{
    int index = target_index(forward, from);

    if (index < 0) {
        return false;
    }
    if (answer != FORWARD_SERVED) {
        bool moves_on = drop_target(forward, index) && answer == FORWARD_REFUSED;
        if ((moves_on && move_on(forward)) || forward->targets_count > 0) {
            return false;
        }
    }
    forward_cancel(forward);
    return true;
}

static void on_response(struct pending_request *request, uint16_t from,
                        const struct message *message)
{
    struct forward *forward = forward_of(request);
    struct env *env = forward->vnodes->env;

    if (target_index(forward, from) < 0) {
        return;
    }
    if (message->type == forward->kind->answer) {
        forward->kind->on_answer(forward, from, message);
    } else if (message->type != MESSAGE_REFUSE) {
        return;
    } else if (message->refusal.reason == REFUSE_QUEUE_FULL && forward->plan.repeatable) {
        forward->kind->send(forward, from);
    } else if (message->refusal.reason == REFUSE_VALUE && forward->plan.may_upload) {
        if (forward_settle(forward, from, FORWARD_FAILED)) {
            forward->kind->on_end(forward, FORWARD_CONGESTED);
        }
    } else if (message->refusal.reason != REFUSE_EPOCH) { /* Even an unknown reason. */
        if (forward_settle(forward, from, FORWARD_REFUSED)) {
            forward->kind->on_end(forward, FORWARD_UNSERVED);
        }
    } else if (forward->epoch < env->replicas[forward->plan.partition].epoch) {
        forward->has_lost_target |= forward->targets_count > 1;
        end(forward, FORWARD_MOVED);
    } else {
        forward->has_lost_target |= forward->targets_count > 1;
        forward->targets_count = 0;
        forward->awaits_epoch = true;
        pending_wake_at(env, request, UINT64_MAX);
    }
}

/* The members that have the request either serve it under the new epoch or refuse it. */
static void on_epoch(struct pending_request *request, uint16_t partition,
                     const struct replica_list *before)
{
    struct forward *forward = forward_of(request);

    (void)before;
    if (partition != forward->plan.partition) {
        return;
    }
    forward->tried = forward->plan.excluded = 0;
    for (unsigned i = 0; i < forward->targets_count; i++) {
        forward->tried |= bit_of(forward->vnodes->env, partition, forward->targets[i]);
    }
    if (forward->awaits_epoch) {
        end(forward, FORWARD_MOVED);
    }
}

static void on_member(struct pending_request *request, struct member_change change)
{
    struct forward *forward = forward_of(request);
    struct env *env = forward->vnodes->env;
    const struct member *member = &env->members[change.member];
    int index = target_index(forward, change.member);

    if (index < 0 || (member->live && !change.reconnected)) {
        return;
    }
    forward->has_lost_target = true;
    if (!is_repeatable(forward)) {
        forward_expire(forward);
    } else if (drop_target(forward, index)) {
        move_on_or_end(forward);
    }
}

static void on_timeout(struct pending_request *request)
{
    forward_expire(forward_of(request));
}

/* A member that works on the request does not use up its patience. A write that waits for a lock,
 * however, must reach a second replica while its rank is recent. It could not be repeated if the
 * first one failed seconds later. */
static void on_transit(struct pending_request *request, enum transit_cause cause)
{
    struct forward *forward = forward_of(request);
    struct env *env = forward->vnodes->env;

    if (cause == TRANSIT_OWN_WORK) {
        forward->sent_ns = MIN(env->now.ns, request->deadline_ns);
    }
    forward_note_transit(env, forward->parent, cause);
}

/* -- Life cycle. */

static const struct pending_kind FORWARD = {
    .responses = PENDING_RESPONSE(MESSAGE_RESULT) | PENDING_RESPONSE(MESSAGE_TXN_RECORD) |
                 PENDING_RESPONSE(MESSAGE_TXN_RESULT) | PENDING_RESPONSE(MESSAGE_CHANGES_PAGE) |
                 PENDING_RESPONSE(MESSAGE_REFUSE),
    .on_response = on_response,
    .on_timeout = on_timeout,
    .on_wake = on_wake,
    .on_member = on_member,
    .on_epoch = on_epoch,
    .on_transit = on_transit,
};

static void add(struct forward *forward, uint64_t deadline_ns)
{
    forward->targets_count = 0;
    forward->tried = 0;
    forward->awaits_epoch = forward->has_lost_target = false;
    pending_add(forward->vnodes->env, &forward->pending, &FORWARD, NULL, deadline_ns);
    trace_scope_stage(&forward->pending.trace, forward->name != NULL ? forward->name : "forward");
}

void forward_start(struct forward *forward, uint16_t member, uint64_t deadline_ns)
{
    const struct env *env = forward->vnodes->env;

    add(forward, deadline_ns);
    if (member < env->options.members_count && member_is_live(env, member)) {
        send_to(forward, member);
    } else {
        move_on_or_end(forward);
    }
}

void forward_restart(struct forward *forward, uint64_t at_ns)
{
    add(forward, forward->pending.deadline_ns);
    pending_wake_at(forward->vnodes->env, &forward->pending, at_ns);
}

void forward_expire(struct forward *forward)
{
    bool is_lost = forward->targets_count > 0 && !MUTANT(forward_lost_means_failed);

    end(forward, is_lost ? FORWARD_LOST : FORWARD_UNSERVED);
}

void forward_cancel(struct forward *forward)
{
    if (forward->pending.id != 0) {
        pending_remove(forward->vnodes->env, &forward->pending);
    }
}

struct forward *forward_find(const struct env *env, const struct forward_kind *kind, uint64_t id)
{
    struct pending_request *request = pending_find(env, &FORWARD, id);

    return request != NULL && forward_of(request)->kind == kind ? forward_of(request) : NULL;
}

struct forward *forward_next(const struct env *env, const struct forward_kind *kind,
                             struct pending_iterator *iterator)
{
    for (struct pending_request *request; (request = pending_next(env, iterator)) != NULL;) {
        if (request->kind == &FORWARD && forward_of(request)->kind == kind) {
            return forward_of(request);
        }
    }
    return NULL;
}

/* -- The receiver. */

uint64_t forward_start_by_ns(const struct env *env, uint16_t from, const struct message *message,
                             uint64_t sent_ms, uint32_t timeout_ms)
{
    const struct clock_offset *lag = &env->members[from].lag;
    uint64_t now_ns = env->now.ns, grace_ns = RESUME_GRACE_MS * NS_PER_MS;
    uint64_t after_ns = message->sent_after_ns != 0 ? message->sent_after_ns : now_ns;
    int64_t sender_ns = (int64_t)(MIN(sent_ms, (uint64_t)INT64_MAX / (4 * NS_PER_MS)) * NS_PER_MS);
    bool known = lag->known && sent_ms != 0 && !MUTANT(forward_lag_ignored);

    if (MUTANT(forward_age_ignored)) {
        return now_ns + UINT32_MAX * NS_PER_MS;
    }
    if (message->sent_after_ns < env->woke_ns && now_ns < env->woke_ns + grace_ns) {
        return 0; /* The message may have waited for the whole pause of this process. */
    }
    if (known && sender_ns + lag->least_ns > (int64_t)(now_ns + grace_ns)) {
        return 0; /* The send time is in the future, so this machine was suspended. */
    }
    uint64_t sent_ns = known ? MAX((uint64_t)MAX(sender_ns + lag->most_ns, 0), after_ns)
                             : after_ns + TRANSIT_MAX_MS * NS_PER_MS;
    return MIN(sent_ns, now_ns) + timeout_ms * NS_PER_MS;
}

void forward_reply(struct env *env, struct forward_origin origin, struct message *answer)
{
    ASSERT(origin.member != env->options.self);
    answer->request = origin.id;
    send_message(env, origin.member, answer);
}

void forward_note_transit(struct env *env, struct forward_origin origin, enum transit_cause cause)
{
    if (origin.member == QUORUM_MEMBER_NONE || origin.member == env->options.self) {
        pending_on_transit(env, origin.id, cause);
    } else if (origin.id != 0) {
        send_transit_notice(
            env, origin.member,
            (struct message_in_transit){.ids = &origin.id, .ids_count = 1, .cause = cause});
    }
}
