/* quorum/txn/call.c - runs one step of a transaction at a replica of a key, local or remote. */
#include "quorum/txn/call.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/txn/call_codec.h"
#include "quorum/vnode/vnodes.h"

enum {
    RETRY_NS = 20000000, /* The pause after all replicas have refused a call. */
    PATIENCE_SHARES = 4, /* A call that may be repeated gives one replica this part of its time. */
};

struct open_call {
    struct forward forward;
    struct txn_call call; /* Its key and value follow this struct. */
    struct txn_call_waiter waiter;
};

static struct open_call *call_of(struct forward *forward)
{
    return CONTAINER_OF(forward, struct open_call, forward);
}

struct txn_reply txn_reply_of(enum outcome outcome)
{
    return (struct txn_reply){
        .outcome = outcome, .member = QUORUM_MEMBER_NONE, .blocker = QUORUM_MEMBER_NONE};
}

/* A missing quorum is temporary if the partition moves or replicas are only suspect, so the call or
 * the transaction is then tried again. */
static void finish(struct forward *forward, struct txn_reply *reply)
{
    struct txn_calls *calls = forward->owner;
    struct txn_call_waiter waiter = call_of(forward)->waiter;
    uint64_t retry_ns = calls->env->now.ns + RETRY_NS;

    ASSERT(reply->outcome != OUTCOME_UNCERTAIN);
    if (reply->outcome == OUTCOME_NO_QUORUM && retry_ns < forward->pending.deadline_ns &&
        vnode_may_have_quorum(calls->vnodes, forward->plan.partition)) {
        if (forward->plan.repeatable) {
            forward_restart(forward, retry_ns);
            return;
        }
        reply->outcome = OUTCOME_CONFLICT;
    }
    mem_free(call_of(forward));
    if (waiter.on_reply != NULL) {
        waiter.on_reply(waiter.context, waiter.token, reply);
    }
}

static void send_call(struct forward *forward, uint16_t member)
{
    struct txn_calls *calls = forward->owner;
    struct txn_call *call = &call_of(forward)->call;
    uint64_t id = forward->pending.id;

    call->deadline_ns = forward->pending.deadline_ns;
    if (member == calls->env->options.self) {
        calls->server.serve(calls->server.context, (struct forward_origin){member, id}, call);
    } else {
        txn_call_send(calls->env, member, id, call);
    }
}

static void on_reply(struct forward *forward, uint16_t from, struct txn_reply *reply)
{
    bool is_served = reply->outcome == OUTCOME_DONE || reply->outcome == OUTCOME_CONFLICT ||
                     reply->outcome == OUTCOME_BLOCKED;
    bool has_written = reply->dot.counter != 0;

    if (forward_settle(forward, from,
                       is_served     ? FORWARD_SERVED
                       : has_written ? FORWARD_FAILED
                                     : FORWARD_REFUSED)) {
        reply->member = from;
        finish(forward, reply);
    }
}

static void on_answer(struct forward *forward, uint16_t from, const struct message *message)
{
    struct txn_reply reply = message->txn_reply;

    if (reply.blocker >= forward->vnodes->env->options.members_count) {
        reply.blocker = QUORUM_MEMBER_NONE;
    }
    on_reply(forward, from, &reply);
}

/* An intent whose reply is lost is in no decision, so it has no effect. Nobody reads a direct write
 * whose reply is lost, because its transaction fails. */
static void on_end(struct forward *forward, enum forward_end end)
{
    struct txn_reply reply = txn_reply_of(OUTCOME_NO_QUORUM);

    (void)end;
    finish(forward, &reply);
}

static const struct forward_kind CALL = {MESSAGE_TXN_REPLY, send_call, on_answer, on_end};

/* The names of the calls in a trace. */
static const char *const NAMES[TXN_CALL_KINDS] = {
    [TXN_CALL_READ] = "read key",           [TXN_CALL_INTEND] = "write intent",
    [TXN_CALL_CONFIRM] = "confirm read",    [TXN_CALL_VALIDATE] = "validate read",
    [TXN_CALL_UNWATCH] = "end watch",       [TXN_CALL_COMMIT] = "commit intent",
    [TXN_CALL_ABORT] = "abort intent",      [TXN_CALL_INQUIRE] = "ask for decision",
    [TXN_CALL_DECIDE] = "recover decision", [TXN_CALL_REFRESH] = "refresh key",
};

static struct forward_plan plan_of(const struct env *env, const struct txn_call *call)
{
    enum txn_call_kind kind = call->kind;
    bool pinned = kind == TXN_CALL_VALIDATE || kind == TXN_CALL_UNWATCH || kind == TXN_CALL_ABORT ||
                  kind == TXN_CALL_INQUIRE;

    return (struct forward_plan){
        .partition = partition_of_key(env, call->access.read.key),
        /* All nodes recover a decision at the same replica, so that proposers do not compete. */
        .order = kind == TXN_CALL_DECIDE ? FORWARD_FIRST : FORWARD_SELF_OR_FIRST,
        .fullest = DISK_SPACE_FULL,
        .takes_any = true,
        .pinned = pinned,
        .repeatable = !pinned && !txn_call_has_value(kind),
        .patience_ns = (call->deadline_ns - MIN(call->deadline_ns, env->now.ns)) / PATIENCE_SHARES,
    };
}

void txn_call_start(struct txn_calls *calls, const struct txn_call *call, uint16_t member,
                    struct txn_call_waiter waiter)
{
    struct bytes key = call->access.read.key, value = call->access.write.value;
    struct open_call *open = mem_alloc(sizeof(*open) + key.size + value.size);
    struct txn_access *access = &open->call.access;
    uint8_t *copy = (uint8_t *)(open + 1);

    ASSERT(call->kind < TXN_CALL_KINDS);
    ASSERT(!txn_call_has_value(call->kind) || call->access.writes);
    open->call = *call;
    open->waiter = waiter;
    access->read.key.data = memcpy(copy, key.data, key.size);
    access->read.value = access->write.key = (struct bytes){NULL, 0};
    if (value.size > 0) {
        access->write.value.data = memcpy(copy + key.size, value.data, value.size);
    }
    open->forward = (struct forward){.kind = &CALL,
                                     .owner = calls,
                                     .vnodes = calls->vnodes,
                                     .plan = plan_of(calls->env, &open->call),
                                     .name = NAMES[call->kind]};
    forward_start(&open->forward, member, call->deadline_ns);
}

void txn_call_reply(struct txn_calls *calls, struct forward_origin caller,
                    const struct txn_reply *reply)
{
    ASSERT(reply->outcome != OUTCOME_UNCERTAIN);
    if (caller.member != calls->env->options.self) {
        forward_reply(calls->env, caller,
                      &(struct message){.type = MESSAGE_TXN_REPLY, .txn_reply = *reply});
        return;
    }
    struct forward *forward = forward_find(calls->env, &CALL, caller.id);
    struct txn_reply copy = *reply;
    if (forward != NULL) {
        on_reply(forward, caller.member, &copy);
    }
}

void txn_calls_on_call(struct txn_calls *calls, uint16_t from, const struct message *message)
{
    struct txn_call call;

    if (txn_call_decode(message, calls->env->now.ns, &call)) {
        calls->server.serve(calls->server.context, (struct forward_origin){from, message->request},
                            &call);
    }
}

void txn_calls_init(struct txn_calls *calls, struct vnodes *vnodes, struct txn_server server)
{
    *calls = (struct txn_calls){.env = vnodes->env, .vnodes = vnodes, .server = server};
}

void txn_calls_release(struct txn_calls *calls)
{
    struct pending_iterator all = pending_iterate(calls->env, NULL);

    for (struct forward *forward; (forward = forward_next(calls->env, &CALL, &all)) != NULL;) {
        forward_cancel(forward);
        mem_free(call_of(forward));
    }
}
