/* quorum/txn/call.h - runs one step of a transaction at a replica of a key, local or remote.
 *
 * A call goes to this node if it is a ready replica, and is otherwise forwarded
 * (forward/forward.h). */
#pragma once

#include "quorum/forward/forward.h"
#include "quorum/record/intent.h"
#include "quorum/txn/commit.h"

struct txn_call {
    enum txn_call_kind kind;
    struct txn_access access;      /* `access.read.key` is the key of every kind of call. */
    bool sole;                     /* INTEND, CONFIRM: the transaction has no other key. */
    struct decision_name decision; /* INTEND, INQUIRE, DECIDE. */
    struct dot dot;                /* COMMIT, ABORT: the intent. */
    struct dot after;              /* An intent that counts as committed (rule 23), or zero. */
    bool deferred;                 /* COMMIT, ABORT: the resolution may share a later sync. */
    uint64_t watch;                /* VALIDATE, UNWATCH. */
    uint64_t deadline_ns;
    int64_t wall_ms; /* Set by the receiver: the time of a remote caller, in Unix ms. */
};

/* Return true if a call of this kind carries `access.write`. Only one replica may serve it. */
static inline bool txn_call_has_value(enum txn_call_kind kind)
{
    return kind == TXN_CALL_INTEND || kind == TXN_CALL_WRITE;
}

/* `on_reply` is called once, possibly before txn_call_start returns. The reply is borrowed. */
struct txn_call_waiter {
    void (*on_reply)(void *context, uint64_t token, const struct txn_reply *reply);
    void *context;
    uint64_t token;
};

/* Handles the calls that reach this node. It must answer each with txn_call_reply. */
struct txn_server {
    void (*serve)(void *context, struct forward_origin caller, const struct txn_call *call);
    void *context;
};

/* The calls that this node has made and that await their replies. */
struct txn_calls {
    struct env *env;
    struct vnodes *vnodes;
    struct txn_server server;
};

/* Initialize an empty set of calls. */
void txn_calls_init(struct txn_calls *calls, struct vnodes *vnodes, struct txn_server server);
/* Free all calls without a callback. */
void txn_calls_release(struct txn_calls *calls);
/* Make a copy of `call` at a replica of its key, first at `member` unless that is
 * QUORUM_MEMBER_NONE. VALIDATE, UNWATCH, ABORT and INQUIRE go to `member` only. If a replica is
 * lost and no other can take over, the outcome is OUTCOME_CONFLICT while the partition may have a
 * quorum. `waiter.on_reply` may be NULL. */
void txn_call_start(struct txn_calls *calls, const struct txn_call *call, uint16_t member,
                    struct txn_call_waiter waiter);
/* Return a reply with `outcome` and no other content. */
struct txn_reply txn_reply_of(enum outcome outcome);
/* Answer a call. The reply is borrowed. */
void txn_call_reply(struct txn_calls *calls, struct forward_origin caller,
                    const struct txn_reply *reply);
/* Serve a MESSAGE_TXN_CALL. A call about the wrong kind of key is dropped. */
void txn_calls_on_call(struct txn_calls *calls, uint16_t from, const struct message *message);
