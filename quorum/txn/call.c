/* quorum/txn/call.c - runs one step of a transaction at a replica of a key, local or remote. */
#include "quorum/txn/call.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/message.h"
#include "quorum/txn/call_codec.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/vnodes.h"

#include <stdlib.h>

enum {
    HEDGE_NS = 300000000, /* A call that may be repeated then goes to another replica too. */
    DECIDE_HEDGE_NS = 1000000000, /* A second proposer disturbs the first, so it starts late. */
    RETRY_NS = 20000000,          /* The pause after all replicas have refused a call. */
};

struct pending {
    struct timer timer;
    uint64_t id;
    struct txn_call call; /* Its key and value follow this struct. */
    struct txn_call_waiter waiter;
    uint16_t target; /* The member that was called last. */
    uint16_t tried[QUORUM_REPLICAS_MAX + 1];
    unsigned tried_count;
};

struct txn_reply txn_reply_of(enum outcome outcome)
{
    return (struct txn_reply){
        .outcome = outcome, .member = QUORUM_MEMBER_NONE, .blocker = QUORUM_MEMBER_NONE};
}

static bool is_pinned(enum txn_call_kind kind)
{
    return kind == TXN_CALL_VALIDATE || kind == TXN_CALL_UNWATCH || kind == TXN_CALL_ABORT ||
           kind == TXN_CALL_INQUIRE;
}

static bool is_repeatable(enum txn_call_kind kind)
{
    return !is_pinned(kind) && kind != TXN_CALL_INTEND;
}

static bool was_tried(const struct pending *pending, uint16_t member)
{
    for (unsigned i = 0; i < pending->tried_count; i++) {
        if (pending->tried[i] == member) {
            return true;
        }
    }
    return false;
}

/* Return the best replica that has not been called yet, or QUORUM_MEMBER_NONE. */
static uint16_t next_target(const struct txn_calls *calls, const struct pending *pending)
{
    const struct env *env = calls->env;
    uint16_t partition = partition_of_key(env, pending->call.access.read.key);
    const struct replica_list *replicas = &env->replicas[partition];
    uint16_t best = QUORUM_MEMBER_NONE;
    int best_score = -1;
    /* All nodes recover a decision at the same replica, so that proposers do not compete. */
    bool prefers_self = pending->call.kind != TXN_CALL_DECIDE;

    if (is_pinned(pending->call.kind) || pending->tried_count == ARRAY_COUNT(pending->tried)) {
        return QUORUM_MEMBER_NONE;
    }
    for (unsigned i = 0; i < replicas->count; i++) {
        uint16_t member = replicas->members[i];
        int score = (prefers_self && (int)i == replicas->self) +
                    2 * !replica_is_joining(env, partition, i) +
                    4 * (member == env->options.self || !env->members[member].stops);
        if (score > best_score && replica_is_ready(calls->vnodes, partition, i) &&
            !was_tried(pending, member)) {
            best = member;
            best_score = score;
        }
    }
    return best;
}

static void finish(struct txn_calls *calls, struct pending *pending, const struct txn_reply *reply)
{
    struct txn_call_waiter waiter = pending->waiter;

    ASSERT(reply->outcome != OUTCOME_UNCERTAIN);
    timer_cancel(calls->env->timers, &pending->timer);
    (void)map_remove(&calls->by_id, pending->id);
    mem_free(pending);
    if (waiter.on_reply != NULL) {
        waiter.on_reply(waiter.context, waiter.token, reply);
    }
}

static uint64_t until_ns(const struct txn_calls *calls, const struct pending *pending)
{
    return MIN(pending->call.deadline_ns, calls->env->drain_ns);
}

/* Return true if enough replicas are ready or suspect, as far as this node knows. */
static bool may_have_quorum(const struct txn_calls *calls, const struct pending *pending)
{
    const struct env *env = calls->env;
    uint16_t partition = partition_of_key(env, pending->call.access.read.key);
    const struct replica_list *replicas = &env->replicas[partition];
    const struct replica_sets *sets = &env->replica_sets[partition];
    uint32_t mask = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        mask |= (uint32_t)(replica_is_ready(calls->vnodes, partition, i) ||
                           env->members[replicas->members[i]].silent)
                << i;
    }
    return replica_count(mask & replicas->new) >= MAX(sets->new.r, sets->new.w) &&
           replica_count(mask & replicas->old) >= MAX(sets->old.r, sets->old.w);
}

/* No replica has served the call. That is temporary if the partition moves or replicas are only
 * suspect, so the call or the transaction is then tried again. */
static void on_unserved(struct txn_calls *calls, struct pending *pending, struct txn_reply reply)
{
    uint64_t retry_ns = calls->env->now.ns + RETRY_NS;
    bool temporary = reply.outcome == OUTCOME_NO_QUORUM && retry_ns < until_ns(calls, pending) &&
                     may_have_quorum(calls, pending);

    ASSERT(reply.outcome != OUTCOME_DONE);
    if (temporary && is_repeatable(pending->call.kind)) {
        pending->tried_count = 0;
        pending->target = QUORUM_MEMBER_NONE;
        timer_set(calls->env->timers, &pending->timer, retry_ns);
        return;
    }
    reply.outcome = temporary ? OUTCOME_CONFLICT : reply.outcome;
    finish(calls, pending, &reply);
}

static void send_to(struct txn_calls *calls, struct pending *pending, uint16_t member)
{
    struct env *env = calls->env;
    bool hedges = is_repeatable(pending->call.kind);
    uint64_t hedge_ns = pending->call.kind == TXN_CALL_DECIDE ? DECIDE_HEDGE_NS : HEDGE_NS;

    ASSERT(member_is_live(env, member));
    ASSERT(pending->tried_count < ARRAY_COUNT(pending->tried));
    pending->target = pending->tried[pending->tried_count++] = member;
    timer_set(env->timers, &pending->timer,
              MIN(until_ns(calls, pending), hedges ? env->now.ns + hedge_ns : UINT64_MAX));
    if (member == env->options.self) {
        calls->server.serve(calls->server.context, (struct txn_caller){member, pending->id},
                            &pending->call);
    } else {
        txn_call_send(env, member, pending->id, &pending->call);
    }
}

static void on_timer(void *context, struct timer *timer)
{
    struct txn_calls *calls = context;
    struct pending *pending = CONTAINER_OF(timer, struct pending, timer);
    uint16_t member = next_target(calls, pending);
    bool lost = pending->target == QUORUM_MEMBER_NONE;

    if (calls->env->now.ns >= until_ns(calls, pending)) {
        on_unserved(calls, pending, txn_reply_of(OUTCOME_NO_QUORUM));
    } else if (member != QUORUM_MEMBER_NONE && is_repeatable(pending->call.kind)) {
        send_to(calls, pending, member);
    } else if (lost) {
        on_unserved(calls, pending, txn_reply_of(OUTCOME_NO_QUORUM));
    } else {
        timer_set(calls->env->timers, timer, until_ns(calls, pending));
    }
}

void txn_call_start(struct txn_calls *calls, const struct txn_call *call, uint16_t member,
                    struct txn_call_waiter waiter)
{
    struct env *env = calls->env;
    struct bytes key = call->access.read.key, value = call->access.write.value;
    struct pending *pending = mem_alloc(sizeof(*pending) + key.size + value.size);
    uint8_t *copy = (uint8_t *)(pending + 1);

    ASSERT(call->kind < TXN_CALL_KINDS);
    ASSERT(call->kind != TXN_CALL_INTEND || call->access.writes);
    *pending = (struct pending){.timer = {.fire = on_timer, .context = calls},
                                .id = env_next_id(env),
                                .call = *call,
                                .waiter = waiter};
    pending->call.access.read.key.data = memcpy(copy, key.data, key.size);
    pending->call.access.read.value = pending->call.access.write.key = (struct bytes){NULL, 0};
    if (value.size > 0) {
        pending->call.access.write.value.data = memcpy(copy + key.size, value.data, value.size);
    }
    (void)map_set(&calls->by_id, pending->id, pending);
    if (member >= env->options.members_count || !member_is_live(env, member)) {
        member = next_target(calls, pending);
    }
    if (member != QUORUM_MEMBER_NONE) {
        send_to(calls, pending, member);
    } else {
        on_unserved(calls, pending, txn_reply_of(OUTCOME_NO_QUORUM));
    }
}

static void on_reply(struct txn_calls *calls, uint16_t from, uint64_t id, struct txn_reply reply)
{
    struct pending *pending = map_get(&calls->by_id, id);

    if (pending == NULL || !was_tried(pending, from)) {
        return;
    }
    reply.member = from;
    if (reply.outcome == OUTCOME_DONE || reply.outcome == OUTCOME_CONFLICT ||
        reply.outcome == OUTCOME_BLOCKED) {
        finish(calls, pending, &reply);
        return;
    }
    if (from != pending->target) {
        return; /* A later replica may still succeed. */
    }
    uint16_t member = reply.dot.counter == 0 ? next_target(calls, pending) : QUORUM_MEMBER_NONE;
    if (member != QUORUM_MEMBER_NONE && calls->env->now.ns < until_ns(calls, pending)) {
        send_to(calls, pending, member);
    } else {
        on_unserved(calls, pending, reply);
    }
}

void txn_call_reply(struct txn_calls *calls, struct txn_caller caller,
                    const struct txn_reply *reply)
{
    ASSERT(reply->outcome != OUTCOME_UNCERTAIN);
    if (caller.member == calls->env->options.self) {
        on_reply(calls, caller.member, caller.id, *reply);
    } else {
        struct message message = {
            .type = MESSAGE_TXN_REPLY, .request = caller.id, .txn_reply = *reply};
        send_message(calls->env, caller.member, &message);
    }
}

void txn_calls_on_message(struct txn_calls *calls, uint16_t from, const struct message *message)
{
    struct txn_call call;

    if (message->type == MESSAGE_TXN_CALL && txn_call_decode(message, calls->env->now.ns, &call)) {
        calls->server.serve(calls->server.context, (struct txn_caller){from, message->request},
                            &call);
    } else if (message->type == MESSAGE_TXN_REPLY) {
        struct txn_reply reply = message->txn_reply;
        if (reply.blocker >= calls->env->options.members_count) {
            reply.blocker = QUORUM_MEMBER_NONE;
        }
        on_reply(calls, from, message->request, reply);
    }
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t x = (*(struct pending *const *)a)->id, y = (*(struct pending *const *)b)->id;

    return (x > y) - (x < y);
}

/* Return all calls, oldest first, in the step's arena. */
static struct pending **in_order(struct txn_calls *calls)
{
    struct pending **all = ARENA_ARRAY(&calls->env->step, struct pending *, calls->by_id.count);
    size_t count = 0;

    MAP_FOR (i, &calls->by_id) {
        all[count++] = calls->by_id.slots[i].value;
    }
    ASSERT(count == calls->by_id.count);
    qsort(all, count, sizeof(all[0]), compare_ids);
    return all;
}

void txn_calls_on_lost(struct txn_calls *calls, uint16_t member)
{
    struct pending **all = in_order(calls);

    ASSERT(member != calls->env->options.self);
    for (size_t i = 0; i < calls->by_id.count; i++) {
        if (all[i]->target == member) {
            all[i]->target = QUORUM_MEMBER_NONE;
            timer_set(calls->env->timers, &all[i]->timer, calls->env->now.ns);
        }
    }
}

void txn_calls_on_resume(struct txn_calls *calls, uint64_t paused_ns)
{
    MAP_FOR (i, &calls->by_id) {
        ((struct pending *)calls->by_id.slots[i].value)->call.deadline_ns += paused_ns;
    }
}

void txn_calls_drain(struct txn_calls *calls)
{
    struct pending **all = in_order(calls);

    ASSERT(calls->env->drain_ns != UINT64_MAX);
    for (size_t i = 0; i < calls->by_id.count; i++) {
        timer_set(calls->env->timers, &all[i]->timer,
                  MIN(all[i]->timer.item.key, calls->env->drain_ns));
    }
}

void txn_calls_init(struct txn_calls *calls, struct vnodes *vnodes, struct txn_server server)
{
    *calls = (struct txn_calls){.env = vnodes->env, .vnodes = vnodes, .server = server};
    map_init(&calls->by_id);
}

void txn_calls_release(struct txn_calls *calls)
{
    MAP_FOR (i, &calls->by_id) {
        mem_free(calls->by_id.slots[i].value);
    }
    map_release(&calls->by_id);
}
