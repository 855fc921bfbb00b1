/* redis/session/admission.h - admission control: decides which requests start, and when.
 *
 * **The window.** An operation's timeout runs from its start. If an overloaded node started every
 * request, most would time out and the work would be wasted. Once the window of running operations
 * is full, sessions therefore queue. Commands without operations, such as PING, need no room in it.
 *
 * The window adapts like TCP's congestion window (RFC 5681). It halves when an operation times out,
 * and grows up to admitted-requests-max while sessions wait and operations take less than half the
 * timeout. Latency alone is not a signal, because replicas may be far away. An unused window decays
 * (RFC 7661).
 *
 * One user's operations can exceed the window by any amount: the window may have shrunk since they
 * began, and coalesced reads may each continue as a transaction. So every user has an equal part of
 * the window, at most a quarter, in which it finds room whatever the others have in flight.
 *
 * **Queues.** Users are served round-robin, and so are the queues of each user. Sessions with a
 * single request, with a pipeline, and with a large request have separate FIFO queues, so that
 * light clients do not wait behind heavy ones. Large requests are admitted by weight (inflight.h)
 * instead of by number. Regional requests have their own queues, and a window of the same size to
 * themselves. They would otherwise queue behind requests that wait for another region.
 *
 * **Shedding.** An overloaded queue (overload.h) allows only a short wait, so that the requests
 * that it admits still end in time. A request that has waited for longer is refused. A pipeline is
 * never refused, because its later commands may rely on the earlier ones. It is postponed instead:
 * it gets the room that the others leave, and at least one admission in eight. The requests of a
 * client that has given up are not started. While clients still give up,
 * the window shrinks to the number of operations that end in half of those clients' timeout.
 *
 * **The limit on the wait.** A client that retries on a shared connection looks like a pipeline, so
 * shedding cannot end its overload. With queue-max-time-ms, a command on data is refused on any
 * connection once it has waited that long. That includes the time behind the connection's earlier
 * commands, because the client's timeout runs there too. One batch, after which the client sends
 * nothing, is exempt from that (pipeline.c). It is refused only if the work of others holds it up
 * for that long.
 *
 * **Turns.** The order of admission is not enough, because a request also waits behind the admitted
 * ones: in the event loop, at the replicas and at their disks. So while another user is active
 * anywhere in the cluster (account.h), a user works in turns of user-turn-us:
 *
 *   - Its requests of any kind get that much time between two polls of the event loop.
 *   - It starts commands on data with that estimated cost, and then pauses for a multiple of the
 *     cost that it still has in flight. It therefore continues at once if the cluster keeps up. If
 *     its requests are slow, its work in flight grows only with the square root of their latency.
 *   - A full window does not hold back a user that has little in flight.
 *
 * A node that is idle more than half of the time is not saturated: its requests wait for fsyncs or
 * distant replicas, which delays nobody else. The turns of small commands then grow with its spare
 * time, so that a pipeline still shares one fsync, and no pause follows them.
 *
 * A command's cost follows from its keys and bytes, and from the reply sizes and execution times of
 * the user's last such commands. It thus includes scripts, also those that other nodes execute.
 *
 * **Limits.** A user above its max-requests-per-second waits. The limit is a token bucket that
 * holds the requests of one second. Pure. */
#pragma once

#include "base/base.h"
#include "base/list.h"
#include "base/timers.h"
#include "redis/session/overload.h"

struct account;
struct call;
struct clients;
struct invocation;
struct session;

#define ERROR_OVERLOADED "BUSY this node is overloaded; nothing was applied"

enum { ADMISSION_QUEUES_COUNT = 7 };

/* What becomes of a session that has left its queue. */
enum admission_verdict {
    ADMISSION_RUN,
    ADMISSION_REFUSE, /* Its current request gets ERROR_OVERLOADED. */
    ADMISSION_CLOSE,  /* Its client has given up, so no further request starts. */
};

struct admission_queue {
    struct list sessions, postponed; /* Each is in the order of service. */
    uint32_t count;                  /* Of `sessions`. */
    uint32_t served_count;           /* Wraps around. */
    struct overload overload;
};

/* The turns of one user's small or large commands, regional or not. Costs are in microseconds. */
struct admission_turns {
    uint64_t used_us;  /* The cost of the commands of the current turn. */
    uint64_t ended_ns; /* When the last of them started. */
    uint64_t running_us;
    uint32_t running_count;
};

/* What a call adds to the work in flight of its user. */
struct admission_ticket {
    struct admission_turns *turns; /* NULL: nothing. */
    uint64_t cost_us;
    uint32_t *learned_us; /* The entry of the command in account_admission. */
    /* Whichever module knows them sets the costs that were not known in advance. */
    uint32_t execution_us;
    uint64_t reply_size;
};

/* This struct is created empty with its account, and freed with it. */
struct account_admission {
    struct list link; /* Among the users with queued sessions. */
    struct admission_queue queues[ADMISSION_QUEUES_COUNT];
    unsigned last_served;
    uint32_t queued_count;
    struct admission_turns turns[2][2]; /* By whether the commands are regional, and large. */
    uint32_t weights[2];                /* The user's part of inflight_load, by `is_regional`. */
    uint64_t polled_ns, busy_ns;        /* The time of an event, and what the user has had of it. */
    uint64_t full_ns;                   /* When the token bucket is full again. */
    uint32_t *learned_us; /* By command: 1 + its cost apart from the request, or 0. May be NULL. */
};

struct session_admission {
    struct list link;        /* In one of the queues ... */
    struct account *account; /* ... of this account. */
    unsigned queue;
    unsigned grants;      /* The requests that may pass the other sessions of the user. */
    uint64_t released_ns; /* When the session last left a queue because of its user's limit. */
    uint64_t queued_ns, served_ns; /* When it last joined a queue, and was last served by one. */
    uint64_t asked_ns;             /* When its last command on data was queued or started. */
    uint32_t results_before;       /* The node's count of ended operations at that time. */
    uint64_t postponed_end;        /* The requests before this offset of the input are postponed. */
    bool is_postponed;             /* `link` is in the list of that name. */
    bool has_pipelined; /* The client has ever sent more before a command on data had ended. */
    bool gave_up;       /* The client waited for a reply, and then closed the connection. */
    enum admission_verdict verdict;
    struct timer overdue; /* Makes the session ready when its request reaches queue-max-time-ms. */
    struct admission_ticket ticket; /* For the call of the request that was just admitted. */
};

/* Return a new clients->admission. */
struct admission *admission_new(struct clients *clients);
/* Free clients->admission. */
void admission_free(struct clients *clients);
/* Initialize session->admission. */
void admission_attach(struct session *session);
/* End the wait of the session's current request, if it waits. */
void admission_detach(struct session *session);
/* Record that the client has closed or reset its connection, `silent_ns` after its last input. */
void admission_on_end(struct session *session, uint64_t silent_ns);

/* ---- Every request ---- */

/* Return true if the session's user may begin no request now. */
bool admission_must_wait(const struct session *session);
/* Queue a session for which admission_must_wait holds. */
void admission_wait(struct session *session);
/* Charge the user for a request that has just been executed, starting at clients->clock_ns. */
void admission_on_request(struct session *session);

/* ---- Commands on data ---- */

/* Return true if the request may start. Otherwise queue its session and return false. */
bool admission_try(const struct invocation *in, bool is_regional);
/* Return the monotonic time since which a request that was read at `arrived_ns` has waited for this
 * node. That leaves out its waits behind a blocking command, for its user's limit, for its client
 * to read, and during a pause. `session` is NULL if the connection has closed. */
uint64_t admission_waiting_since_ns(const struct session *session, uint64_t arrived_ns);
/* Return true if such a request has waited for queue-max-time-ms, and that option is on. */
bool admission_is_overdue(const struct session *session, uint64_t arrived_ns);
/* Record that an overdue request is refused. The node is overloaded, so the rest of a batch loses
 * its exemption. */
void admission_on_overdue(struct session *session);
/* Make the session ready when its current request, which is blocked, will be overdue. */
void admission_wake_when_overdue(struct session *session);
/* Return true if the session is queued because the node is busy, and neither for its user's limit
 * nor behind the uploads of large requests. */
bool admission_awaits_capacity(const struct session *session);
/* Move the session's ticket, which must have `turns`, to its new call. */
void admission_on_call(struct call *call);
/* End a ticket that has `turns`, because its call causes no more work. */
void admission_end_ticket(struct admission_ticket *ticket);
/* Like admission_end_ticket, but also learn from the costs in the ticket. The reply has at least
 * `reply_size` bytes. */
void admission_on_done(struct admission_ticket *ticket, uint64_t reply_size);

/* ---- The queues and the window ---- */

/* Return the monotonic time, possibly in the past, from which a queued session can be admitted or
 * shed. Return UINT64_MAX if none can be until an operation ends. This visits the users that wait.
 */
uint64_t admission_next_ns(const struct clients *clients);
/* Dequeue and return the next session to admit or to shed, or NULL. The caller must run that
 * session, or close it if that is its verdict. */
struct session *admission_next(struct clients *clients);
/* Adapt the window to an operation that has ended after `elapsed_ms`, with any outcome. */
void admission_on_result(struct clients *clients, uint32_t elapsed_ms);
/* Apply admitted-requests-max and queue-max-time-ms, which may have changed. */
void admission_on_options_changed(struct clients *clients);

/* Return true if a multi-key command may start extra operations: the node has spare time or no
 * other user is active, no session is queued, and a quarter of the window is free. The last two
 * count as demand for a larger window. */
bool admission_has_spare(const struct call *call);
/* Return the number of operations that only wait for suspect replicas. These operations use no
 * resources, and do not count against the window. */
uint32_t admission_stalled_count(const struct clients *clients);
/* Return the current window, in operations. */
uint32_t admission_window(const struct clients *clients);
/* Return true if an overloaded queue has refused or dropped a request in the minute before the
 * monotonic time `now_ns`. */
bool admission_has_shed_recently(const struct clients *clients, uint64_t now_ns);
/* Return the number of queued sessions. */
uint32_t admission_queued_count(const struct clients *clients);
