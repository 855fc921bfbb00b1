/* redis/session/key_order.h - keeps track of what a session's commands wait for in its pipeline.
 *
 * The unfinished calls of a session all have the same `enum call_order`. A request with another
 * one waits in the input until they have ended.
 *
 * Calls with ORDER_BY_KEY run concurrently, but one whose key is in flight is deferred: it keeps a
 * copy of the arguments, and commands on other keys continue. When a call ends, the oldest deferred
 * call on its key becomes runnable, together with the following calls that can share one operation
 * with it (operation.h). pipeline.c resumes the runnable calls.
 *
 * A PUBLISH is deferred in the same way, behind all earlier calls on data and all earlier messages.
 *
 * Keys are compared by ring position. A collision only delays a command. Pure. */
#pragma once

#include "base/list.h"
#include "redis/resp/spec.h"

enum { KEY_ORDER_BUCKETS = 64 };

struct call;
struct session;

/* How a call is ordered among the others of its session (redis/command/path.h). */
enum call_order {
    ORDER_NONE,   /* The call accesses no data. */
    ORDER_ALONE,  /* No other call on data is in flight. */
    ORDER_STREAM, /* The call is a transaction, which the scheduler keeps in order. */
    ORDER_BY_KEY, /* The call has a weak consistency, and waits only for the calls on its key. */
};

struct session_keys {
    struct list runnable;     /* Deferred calls whose key is free, oldest first. */
    struct list unfinished;   /* The calls on data, oldest first. */
    struct list messages;     /* Deferred calls of PUBLISH, oldest first. */
    uint32_t postponed_count; /* Calls that have left the stream, and must enter it again first. */
    uint32_t deferred_count;
    size_t deferred_bytes;                   /* The copied arguments of all deferred calls. */
    uint64_t blocked_position;               /* The key that BLOCK_KEY waits for. */
    struct call *buckets[KEY_ORDER_BUCKETS]; /* A hash table of the calls that hold a key. */
};

struct call_key {
    uint64_t position; /* key_position of the call's only key. */
    bool held;         /* The call is in the session's hash table. */
    bool deferred;     /* The call has not run yet; call->args holds its request. */
    bool postponed;    /* See key_order_set_postponed. */
    bool coalesced;    /* The call shares an operation with the runnable call before it. */
    enum call_order order;
    enum coalesce_kind kind;
    struct call *next, **previous_next; /* The chain of its bucket. */
    struct list runnable_link;          /* In `runnable` or in `messages`. */
    struct list unfinished_link;
};

/* Initialize session->keys. */
void key_order_attach(struct session *session);

/* Return true if a call of the session holds the key at `position`. */
bool key_order_is_held(const struct session *session, uint64_t position);
/* Return the order of the session's unfinished calls on data, or ORDER_NONE if there are none. */
enum call_order key_order_current(const struct session *session);
/* Return true if a request with this order, which is not ORDER_NONE, must wait with BLOCK_ORDER. */
bool key_order_must_wait(const struct session *session, enum call_order order);
/* Record the order of a new call until key_order_release. A key must be held before this. */
void key_order_enter(struct call *call, enum call_order order);
/* Record that the stream has given a call back without running it, or that the call has entered the
 * stream again. No later request starts while a call of the session is postponed. */
void key_order_set_postponed(struct call *call, bool is_postponed);
/* Return the next younger call of the session if that is postponed, and otherwise NULL. */
struct call *key_order_next_postponed(const struct call *call);
/* Make later commands on the key at `position` wait for `call`, which must hold no key yet. */
void key_order_hold(struct call *call, uint64_t position);
/* Release the order and the key of a finished call. If deferred calls or the blocked request can
 * run, make the session ready. The call's session must be open. */
void key_order_release(struct call *call);

/* Return true if the session's current request may be deferred. If it is too large, return
 * false: the request must then wait, with BLOCK_KEY, until the key at `position` is released. */
bool key_order_reserve(struct session *session, uint64_t position);
/* Defer a new call that holds a key, and copy its arguments. `kind` tells which calls it may share
 * an operation with. */
void key_order_defer(struct call *call, enum coalesce_kind kind, const struct bytes *argv,
                     uint32_t argc);
/* Return true if a PUBLISH of the session would overtake a call on data or an earlier message. */
bool key_order_delays_message(const struct session *session);
/* Defer a new call of PUBLISH, and copy its arguments. */
void key_order_defer_message(struct call *call, const struct bytes *argv, uint32_t argc);
/* Return the oldest deferred PUBLISH of the session, runnable or not, or NULL. */
struct call *key_order_first_message(const struct session *session);
/* Return the oldest runnable call of the session, or NULL. */
struct call *key_order_first_runnable(const struct session *session);
/* End the deferral of a call, because the caller is about to run or discard it. */
void key_order_take(struct call *call);
