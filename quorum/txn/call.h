/* quorum/txn/call.h - runs one step of a transaction at a replica of a key, local or remote.
 *
 * A call goes to this node if it is a ready replica, and else to the first ready one. A call that
 * fails without an effect moves on to the next replica. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "quorum/record/intent.h"
#include "quorum/txn/commit.h"

struct message;
struct vnodes;

/* The numbers are on the wire. */
enum txn_call_kind {
    TXN_CALL_READ,     /* Return the replica's copy. */
    TXN_CALL_INTEND,   /* Rules 7 and 8: issue an intent and prepare it. */
    TXN_CALL_CONFIRM,  /* Rule 9: confirm a read by a quorum, and watch the key. */
    TXN_CALL_VALIDATE, /* Rule 10: check the watch after another quorum read, and end it. */
    TXN_CALL_UNWATCH,  /* End a watch. */
    TXN_CALL_COMMIT,   /* Rules 14 and 16: commit an intent, until W replicas know it is gone. */
    TXN_CALL_ABORT,    /* Rule 14: abort an intent. */
    TXN_CALL_INQUIRE,  /* Ask a coordinator for its decision. OUTCOME_CONFLICT: it has none. */
    TXN_CALL_DECIDE,   /* Rules 12 and 15: return a decision, by Paxos with the empty set. */
    TXN_CALL_REFRESH,  /* Return the replica's copy after it has merged a quorum read. */
    TXN_CALL_KINDS,
};

struct txn_call {
    enum txn_call_kind kind;
    struct txn_access access;      /* `access.read.key` is the key of every kind of call. */
    bool sole;                     /* INTEND, CONFIRM: the transaction has no other key. */
    struct decision_name decision; /* INTEND, INQUIRE, DECIDE. */
    struct dot dot;                /* COMMIT, ABORT: the intent. */
    uint64_t watch;                /* VALIDATE, UNWATCH. */
    uint64_t deadline_ns;
    int64_t wall_ms; /* Set by the receiver: the time of a remote caller, in Unix ms. */
};

struct txn_reply {
    enum outcome outcome;
    uint16_t member;  /* The replica that replied. */
    uint16_t blocker; /* The coordinator of an intent that was met, or QUORUM_MEMBER_NONE. */
    uint16_t blocking_partition; /* OUTCOME_BLOCKED: the partition of that intent's decision. */
    /* OUTCOME_CONFLICT: the key has changed or has an intent. INQUIRE: the coordinator no longer
     * works on the transaction. */
    bool stale;
    struct dot dot;   /* INTEND: the intent, whatever the outcome; zero if none was issued. */
    uint64_t watch;   /* CONFIRM. */
    uint32_t disk_us; /* How long that replica waited for its own disk. */
    /* READ: without its key. INQUIRE, DECIDE: `value` is the decision, and `live` is false if the
     * decision has been deleted. */
    struct txn_record record;
};

/* The address of a reply. */
struct txn_caller {
    uint16_t member;
    uint64_t id;
};

/* `on_reply` is called once, possibly before txn_call_start returns. The reply is borrowed. */
struct txn_call_waiter {
    void (*on_reply)(void *context, uint64_t token, const struct txn_reply *reply);
    void *context;
    uint64_t token;
};

/* Handles the calls that reach this node. It must answer each with txn_call_reply. */
struct txn_server {
    void (*serve)(void *context, struct txn_caller caller, const struct txn_call *call);
    void *context;
};

/* The calls that this node has made and that await their replies. */
struct txn_calls {
    struct env *env;
    struct vnodes *vnodes;
    struct txn_server server;
    struct map by_id;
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
void txn_call_reply(struct txn_calls *calls, struct txn_caller caller,
                    const struct txn_reply *reply);
/* Handle MESSAGE_TXN_CALL or MESSAGE_TXN_REPLY. A malformed body is dropped. */
void txn_calls_on_message(struct txn_calls *calls, uint16_t from, const struct message *message);
/* Handle the loss of the connection to `member`. */
void txn_calls_on_lost(struct txn_calls *calls, uint16_t member);
/* Extend all deadlines by the length of a pause of this process. */
void txn_calls_on_resume(struct txn_calls *calls, uint64_t paused_ns);
/* Make all calls end by the deadline of the graceful shutdown that has begun. */
void txn_calls_drain(struct txn_calls *calls);
