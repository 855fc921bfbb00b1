/* redis/session/session.h - the state of one client connection, and the table of all connections.
 *
 * This module creates and finds sessions, and keeps the queues of sessions that can run. A module
 * with per-connection state embeds its own struct in `struct session` and is the only writer of
 * that struct. lifecycle.h opens and closes sessions; pipeline.h runs them. Pure. */
#pragma once

#include "base/list.h"
#include "quorum/record/cutoff.h"
#include "redis/session/account.h"
#include "redis/session/admission.h"
#include "redis/session/consistency.h"
#include "redis/session/env.h"
#include "redis/session/features.h"
#include "redis/session/key_order.h"
#include "redis/session/login.h"
#include "redis/session/multi_queue.h"
#include "redis/session/output.h"
#include "txn/scheduler/overlay.h"

enum {
    SESSION_NAME_MAX = 512,
    SESSION_INPUT_SLACK_BYTES = 64 << 20, /* What may arrive after a request of maximum size. */
    SESSION_BACKLOG_BYTES = 64 * 1024,    /* The most input that is buffered during a wait. */
    SESSION_ARRIVALS_MAX = 8,
};

/* Queues of sessions that have work. A session is in at most one. */
enum session_queue {
    SESSIONS_READY,      /* Run before the current event ends. */
    SESSIONS_YIELDED,    /* Run in the next event, after their output has been written. */
    SESSIONS_PUBLISHING, /* Run when the links to other nodes can take messages again. */
    SESSIONS_RECEIVING,  /* Run when the memory budget has room for the rest of a large request. */
    SESSIONS_SLOWED,     /* Run when eviction may have made room: maxmemory.h. */
    SESSION_QUEUES_COUNT,
};

/* The stream up to offset `end` had arrived at time `ns`. */
struct arrival {
    uint64_t end, ns;
};

/* The request stream, written by pipeline.c. Offsets count bytes
 * from the start of the stream. */
struct session_input {
    struct resp_parser parser;
    struct buf buf;      /* An incomplete or blocked request, and the bytes after it. */
    struct refbuf *lent; /* The former `buf` once the current request shares it. */
    uint64_t received;   /* Offset of the end of the stream. */
    uint64_t consumed;   /* Offset of the end of the last complete request. */
    size_t parsed_size;  /* The beginning of `buf` that has been executed; 0 unless blocked. */
    struct arrival arrivals[SESSION_ARRIVALS_MAX]; /* Of the unparsed bytes, oldest first. */
    unsigned arrivals_count;
    /* Since when the client has had more to send than the node would read, or 0. */
    uint64_t behind_ns;
    /* The unanswered requests are one batch, whose wait behind its own commands is no overload. */
    bool is_batch;
    bool is_between_requests; /* The last read seems to have ended with a request. */
    uint64_t
        batch_pauses_ns; /* How long the client has paused between the requests of the batch. */
    enum session_block last_block; /* The result of the last attempt to execute a request. */
    uint64_t blocked_ns;           /* Since when the current request has had that result. */
    uint64_t held_ns;   /* The end of the last wait for CLIENT PAUSE, the start or a login. */
    uint64_t read_ns;   /* When bytes last arrived, or 0. */
    uint64_t waited_at; /* 1 + `consumed` when a request last timed out in SESSIONS_RECEIVING. */
    bool is_refused;    /* The current request is discarded, because memory is short. */
    bool ended;         /* The client has closed its side of the connection. */

    /* The current request. */
    size_t request_size;    /* 0 between requests. EXEC sets it for the commands that it runs. */
    uint64_t request_start; /* Offset of its first byte. */
    uint64_t arrived_ns;    /* When its last byte arrived. */
    bool has_more;          /* More input follows the request. */
    bool is_alone;          /* The request is all of the buffered input. */
};

/* The output that the client has not read. Written by pipeline.c. */
struct session_backlog {
    uint64_t unread_bytes; /* The socket's backlog if it is over the limit, otherwise 0. */
    uint64_t reported_ns;  /* When the IO layer last reported a change of that backlog. */
};

/* The calls in flight, written by call.c. */
struct session_calls {
    struct list list; /* Oldest first, which is the order of replies. */
    uint32_t count;
    bool exclusive;                 /* An exclusive call is in flight. */
    uint64_t request_bytes;         /* The sum of call->request_bytes. */
    uint64_t held_bytes;            /* Complete replies that wait for an older call. */
    uint64_t typical_bytes;         /* A decaying maximum of value sizes. */
    uint64_t finished_ns;           /* When a call last finished. */
    uint64_t lacks_quorum_until_ns; /* One timeout after a call last found no quorum in time. */
};

/* How the client has left, written by lifecycle.c. */
struct session_departure {
    uint64_t cutoff_ns; /* UINT64_MAX while the client is there. */
    bool has_timed_out; /* The client has probably given up waiting for a reply. */
    bool is_reset;
    struct timer timer; /* Follows the progress of a client without replies, or ends a reset one. */
};

/* The result of the session's last write, for WAIT and RF.FALLBACKS. Written by outcome.c. */
struct session_last_write {
    bool exists, succeeded;
    uint8_t other_replicas; /* Acknowledgements from replicas, not counting the first. */
    uint8_t fallbacks;      /* Acknowledgements from fallback nodes. */
};

/* The wait of a blocked client, as in BLPOP. Written by redis/command/blocked.c. */
struct session_wait {
    struct blocked_call *call; /* NULL unless the client waits. That call is its only one. */
    bool has_timeout;
    /* CLIENT UNBLOCK of a blocking command that has not started: 1 + the position of its request in
     * the input, and whether the reply is an error. */
    uint64_t unblocked_at;
    bool unblocks_with_error;
};

/* What REPLCONF has asked of the next SYNC. */
struct sync_options {
    bool accepts_mark; /* The file may end with a mark, instead of beginning with its size. */
    bool wants_only_functions;
    bool is_replica; /* The client expects a stream of commands after the file. */
};

/* Switches that commands set and RESET clears. The next request also clears `reply_skip`. */
struct session_mode {
    bool no_evict, no_touch;    /* CLIENT NO-EVICT, CLIENT NO-TOUCH */
    bool readonly;              /* READONLY. Only CLIENT LIST uses it. */
    bool monitor;               /* MONITOR. Set by session_set_monitor. */
    bool reply_off, reply_skip; /* CLIENT REPLY OFF, CLIENT REPLY SKIP */
    bool follows_redirects;     /* CLIENT CAPA redirect. Only CLIENT LIST uses it. */
    bool bulk_load;             /* RF.BULKLOAD */
    struct sync_options sync;   /* REPLCONF */
};

/* What the handler of a nested call (redis/command/nested.h) shares with its transaction. */
struct session_nested {
    struct txn_overlay overlay; /* Has the view. */
    int64_t keys_change;        /* What DBSIZE adds to the number of committed keys. */
    struct key_range scanned;   /* What the program's scans have had watched. */
    bool has_failed;            /* The reply is an error that must abort the transaction. */
    const struct bytes *user;   /* The user who gets the reply, or NULL if nothing is hidden. */
    /* What key_scan.c has learned from the earlier SCANs of the program. */
    struct scan_history {
        uint32_t wanted;       /* The COUNT of the last one. */
        uint32_t listed_count; /* The keys that it returned. */
        uint32_t used_count;   /* The keys that the program had used by then. */
        bool uses_keys;        /* The program uses the keys that it is given. */
    } scans;
};

/* Any module may read a session. session_new initializes it; after that each field has one writer.
 */
struct session {
    /* Written by this module. */
    struct clients *clients;
    struct list link;         /* In sessions_all, or among the closed sessions. */
    struct list queue_link;   /* In a session_queue. */
    struct list monitor_link; /* In sessions_monitors. */
    uint64_t id;              /* The connection's id in clients_io. */
    uint64_t number;          /* Grows with each session; see session_client_id. */
    enum listener_mode listener_mode;
    bool paused;           /* The socket is not being read. */
    bool closed;           /* The connection is gone; the struct is freed when the event ends. */
    uint64_t buffer_bytes; /* As of the last session_update_memory. */
    uint64_t large_request_bytes; /* The part of buffer_bytes that holds large requests. */
    uint64_t queued_bytes; /* Its buffer_bytes when it joined SESSIONS_RECEIVING; otherwise 0. */
    uint64_t opened_ns, paused_changed_ns;
    char address[64];              /* The client's host:port. */
    struct session_nested *nested; /* Not NULL if the session serves a transaction, not a client. */

    /* The settings. Each is written by the command that sets it, and by session_reset. */
    uint8_t resp; /* Protocol version: 2 or 3. */
    uint8_t database;
    struct session_mode mode;
    struct consistency_request consistency; /* RF.CONSISTENCY SET */
    struct guarantees *guarantees;          /* NULL without RF.SESSION. */
    char name[SESSION_NAME_MAX], lib_name[SESSION_NAME_MAX], lib_version[SESSION_NAME_MAX];

    /* Single fields of other modules. */
    enum session_block block; /* pipeline.c */
    bool closing;             /* lifecycle.c: no more requests are parsed. */
    struct cutoff cutoff;     /* lifecycle.c: each call has a copy. */
    bool changes_users;       /* users.c: the call in flight changes users. */
    struct acl_user *user;    /* login.c */
    struct account *account;  /* login.c: that of `user`. */
    bool is_replica_port;     /* The client has connected to replica-listen. */
    bool serves_http_keys;    /* GET has a longer reply (redis/command/http_get.h). */
    uint64_t drain_end;       /* hold.c: the offset of the input when the shutdown began. */
    size_t published_size;    /* result.c: the bytes that the last script or EXEC has published. */
    uint64_t deleted_ns;   /* maxmemory.c: when its last command that may have made room ended. */
    uint32_t delays_count; /* wait_queue.c: its writes that blocked clients have yet to see. */
    uint64_t unblocked_ns, unblocked_clock_ns; /* blocked.c: the end of the last wait. */
    const struct command *last_command;        /* dispatch.c: NULL if the request named none. */

    /* The structs of other modules. */
    struct session_input input;
    struct session_backlog backlog;
    struct session_calls calls;
    struct session_departure departure;
    struct session_last_write last_write;
    struct session_wait wait;
    struct session_output output;
    struct session_login login;
    struct session_admission admission;
    struct session_subscriptions subscriptions;
    struct session_routing routing;
    struct session_tracking tracking;
    struct session_watches watches;
    struct multi_queue *multi; /* NULL outside MULTI. */
    struct session_keys keys;
};

/* ---- Client ids ----
 *
 *     | 0 (11 bits) | member index (10 bits) | session->number (43 bits) |
 *
 * An id is unique in the cluster, and below 2^53, so that JavaScript represents it exactly. */

/* Return the number after which a node that starts at `wall_ms` (Unix ms) numbers its sessions. It
 * grows by 64 each millisecond and repeats after two years. A node therefore reuses no id of an
 * earlier run, unless that run averaged over 64,000 connections a second or the clock went back. */
uint64_t sessions_first_number(int64_t wall_ms);
/* Return the id that CLIENT ID reports. */
uint64_t session_client_id(const struct session *session);
/* Return the member index within a client id. The caller checks that there is such a member. */
uint64_t client_id_member(uint64_t client_id);
/* Return the open session of this node that has `client_id`, or NULL. */
struct session *sessions_find_client(const struct clients *clients, uint64_t client_id);

/* ---- The table ---- */

/* Return a new clients->sessions, with no session. Its numbers follow `last_number`. */
struct sessions *sessions_new(uint64_t last_number);
/* Free clients->sessions. Every session must have been freed. */
void sessions_free(struct clients *clients);
/* Return the open session with this connection id, or NULL. */
struct session *sessions_find(const struct clients *clients, uint64_t id);
/* Return the list of open sessions, oldest first, linked by session->link. */
const struct list *sessions_all(const struct clients *clients);
/* Return the number of open sessions. */
uint32_t sessions_count(const struct clients *clients);
/* Return the number of sessions whose socket is not being read. */
uint32_t sessions_paused_count(const struct clients *clients);
/* Return the list of open sessions in MONITOR mode, linked by session->monitor_link. */
const struct list *sessions_monitors(const struct clients *clients);
/* Return true if a session is in MONITOR mode. */
bool sessions_are_monitored(const struct clients *clients);
/* Return the bytes of replies that one session may have outstanding before it is blocked. The limit
 * falls as the number of sessions grows. */
uint64_t sessions_output_limit(const struct clients *clients);

/* Add a session to the table, which owns it. The structs of other modules are left zeroed. */
struct session *session_new(struct clients *clients, uint64_t id, enum listener_mode listener_mode,
                            const char *address);
/* Return the settings to their defaults, except for the name and version of the library. */
void session_reset(struct session *session);
/* Mark a session closed and remove it from the table. It stays valid until sessions_free_closed. */
void session_remove(struct session *session);
/* Free all closed sessions, except those whose subscriptions are still being removed. */
void sessions_free_closed(struct clients *clients);

/* Move a session to the end of `queue`. */
void session_enqueue(struct session *session, enum session_queue queue);
/* Remove a session from its queue, if it is in one. */
void session_dequeue(struct session *session);
/* Return the first session in `queue` without removing it, or NULL. */
struct session *sessions_first(const struct clients *clients, enum session_queue queue);
/* Move all sessions from `queue` to SESSIONS_READY. */
void sessions_wake(struct clients *clients, enum session_queue queue);

/* Stop or resume reading from the session's socket. Has no effect on a closed session. */
void session_pause_reading(struct session *session, bool paused);
/* Turn MONITOR mode on or off. */
void session_set_monitor(struct session *session, bool on);
/* Return true if a reply may reveal that a key or channel exists, because the user who gets the
 * reply may read that key or subscribe to that channel. */
bool session_may_list(const struct session *session, struct bytes name, bool is_channel);
/* Return a hash of the rules of the session's user, or 0 if they allow everything. */
uint64_t session_hash_rules(const struct session *session);
/* Return when the session was opened, received bytes or ended a blocking wait, whichever is last.
 */
uint64_t session_active_ns(const struct session *session);
/* Return true if the memory budget lets the session keep its incomplete request or its MULTI queue.
 * CLIENT NO-EVICT exempts a session. */
bool session_may_buffer(struct session *session);

enum receive_turn {
    RECEIVE_NOW,      /* The other connections and commands hold little memory, or are waiting. */
    RECEIVE_IF_ROOM,  /* They hold much memory. The request waits unless session_may_buffer. */
    RECEIVE_LATER,    /* The whole request would not fit beside the other large ones. */
    RECEIVE_UNQUEUED, /* The request is small, or the budget is too full to let it wait. */
};

/* Return when the session may receive more of a request that session_may_buffer might refuse. One
 * of many large requests can always proceed, so they do not wait for each other forever. */
enum receive_turn session_receive_turn(const struct session *session);
/* Recompute session->buffer_bytes after the session's buffers have changed, and count it in the
 * memory budget. */
void session_update_memory(struct session *session);

/* Return true if the client has reset its connection and its cut-off has passed, so that no request
 * can have an effect or a reader. */
static inline bool session_is_abandoned(const struct session *session)
{
    return session->departure.is_reset &&
           cutoff_has_passed(&session->cutoff, session->clients->now.ns);
}

/* Return true if a feature needs to see each call of the session, through the hooks. */
static inline bool session_is_observed(const struct session *session)
{
    return session->tracking.client != NULL;
}
