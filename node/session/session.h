/* node/session/session.h - one client connection, and the calls it has in flight: the inside of
 * clients.
 *
 * Included by clients.c, session*.c and the command files only; everybody else sees
 * node/command/clients.h.
 *
 *     bytes -> resp_parse -> command_execute -> call -> operations ... -> reply, in order
 *                   ^              |
 *                   +-- blocked <--+  (the request stays in `in` and is parsed again later)
 *
 * A *call* is one request that has been accepted. Calls of a session stand in a list, oldest
 * first; a reply is written straight to the client when its call is the oldest, else kept in the
 * call until it is. A *request* is one entry of the table of operations that the node has been
 * asked for; a call of several keys has several. Calls outlive a session whose client went away,
 * until their operations have ended.
 *
 * When the next command must wait (it needs the connection idle, too much is in flight) the session
 * is blocked: nothing behind it is parsed. That bounds memory. A command whose key is in flight
 * waits as a call of its own, with a copy of its words, and is carried out when its turn has come;
 * so the program order per key is kept, and commands on other keys go on. Those that have waited
 * together can be one operation (node/session/coalesce.c).
 *
 * In a steady state nothing is allocated per command: calls are pooled, the out-buffer is shared
 * by all sessions, and arguments are read where the bytes lie. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "node/command/clients.h"
#include "node/config/redis_settings.h"
#include "node/resp/parser.h"
#include "node/resp/reply.h"
#include "node/session/pubsub.h"

enum {
    SESSION_KEYS_SIZE = 64, /* Buckets of the keys in flight. */
    SESSION_NAME_MAX = 128,
    SESSION_IN_PAUSE_SIZE =
        64 * 1024, /* Unparsed bytes behind a blocked command that pause reading. */
    SESSION_OUT_KEEP_SIZE = 256 * 1024, /* Memory kept by the shared out-buffer. */
    SESSION_CALLS_KEEP = 4096,          /* Unused calls kept for reuse. */
    COMMAND_INDEX_SIZE = 1024,
    LOGIN_SOURCES_COUNT = 1024,
    USES_COUNT = 32768, /* Keys of which a node notes when it was last asked for them. */
};

#define CLIENTS_FULL_ERROR "ERR max number of clients reached"

struct call;
struct command;

/* What a connection (RF.CONSISTENCY SET) or one request (RF.WITH) asks for; 0: nothing. */
enum wish_consistency { WISH_NONE, WISH_LINEARIZABLE, WISH_QUORUM };
enum wish_sloppy { WISH_SLOPPY_NONE, WISH_SLOPPY, WISH_STRICT };
struct wish {
    uint8_t r, w;
    enum wish_consistency consistency;
    enum wish_sloppy sloppy;
    uint32_t timeout_ms;
};

enum turn_queue {
    TURN_ONE,   /* Has sent one command, */
    TURN_MORE,  /* or more behind it, */
    TURN_HEAVY, /* or a long one. */
    TURN_QUEUES
};

/* Commands of one kind, for one key, can be one operation: node/session/coalesce.c. */
enum join_kind { JOIN_NONE, JOIN_SET, JOIN_GET, JOIN_COUNT };

enum session_block {
    BLOCK_NONE,
    BLOCK_KEY,   /* Until the call on `block_position` ends: too large to wait as a call. */
    BLOCK_IDLE,  /* Until no call is in flight. */
    BLOCK_FULL,  /* Until a call ends. */
    BLOCK_PAUSE, /* Until CLIENT PAUSE is over. */
    BLOCK_START, /* Until the node serves, or has stopped. */
    BLOCK_TURN,  /* Until it has its turn (node/session/admission.c). */
    BLOCK_LOGIN, /* Until its password may be checked (node/session/login.c). */
    BLOCK_PEERS, /* Until the other nodes have room for a message. */
};

/* Bytes of a stream, up to `end`, had come by then. */
struct arrival {
    uint64_t end, ns;
};

/* Wrong passwords from the source addresses that share a hash bucket. */
struct login_source {
    uint64_t empty_ns; /* When the leaky bucket is empty. */
    uint64_t next_ns;  /* When the next delayed attempt may be checked. */
};

struct session {
    struct clients *clients;
    struct list link, ready_link;
    struct list queued_link; /* In clients->queued. */
    bool has_turn;           /* It has waited there, and may begin one operation. */
    bool has_more;           /* Something came behind the request that is being carried out. */
    bool comes_alone;        /* Nor did anything before it. */
    uint64_t hint_ns;        /* Since when it should know that slots have moved; 0: it does. */
    bool hint_presses;       /* It may still send to a dead node. */
    uint64_t away_ns;        /* When it was last sent beyond a cut, */
    unsigned away_slot;      /* with this slot. */
    struct list calls;       /* Oldest first. */
    struct list woken;       /* Of them, those that have waited for their key, and may go on. */
    uint32_t waiting_count;
    size_t waiting_bytes;
    uint64_t id;     /* The shell's. */
    uint64_t number; /* CLIENT ID */
    enum listener_mode listener_mode;
    uint8_t resp, database;
    bool authenticated; /* See login_is_authenticated. */
    struct acl_user *user;
    struct list unauthenticated_link, delayed_link; /* In the lists of `clients`. */
    struct login_source *source;                    /* NULL before the first AUTH. */
    uint64_t try_at_ns; /* When its delayed AUTH may be checked, at the earliest. */
    unsigned failures;  /* Wrong passwords, as far as they lengthen the delay. */
    bool has_waited;    /* The delay is over: one password may be checked. */
    bool exclusive;     /* A call that wants to be alone is in flight. */
    bool closing;       /* Parse no more; close when all calls have ended. */
    bool ended;         /* Nothing more will come: close when all that has come is answered. */
    bool dead;          /* Closed; freed when the outermost clients_* call ends. */
    bool paused, no_evict, no_touch;
    bool readonly;              /* READONLY: shown, and nothing else. */
    bool watch_refused;         /* A WATCH was: its transaction must not be done. */
    bool monitor;               /* MONITOR: is told what others ask for. */
    bool maint;                 /* CLIENT MAINT_NOTIFICATIONS ON. */
    bool reply_off, reply_skip; /* CLIENT REPLY: until ON; the next command only. */
    struct list subscriptions[CHANNEL_KINDS_COUNT]; /* Oldest first. */
    uint32_t subscriptions_count[CHANNEL_KINDS_COUNT];
    uint64_t subscriptions_bytes;     /* With their names, which others may share. */
    struct list flooded_link;         /* In clients->flooded: to be closed when this call ends. */
    uint64_t flood_call, flood_bytes; /* Messages of one clients_* call, which leave after it. */
    uint64_t published;               /* The number of the last large message from here. */
    enum session_block block;
    uint64_t block_position;
    uint32_t calls_count;
    uint64_t held_bytes;   /* Of replies that wait for an older call. */
    uint64_t unread_bytes; /* Of replies, when they were last too many; 0: they are not. */
    uint64_t usual_bytes;  /* Of a value that it reads or writes, lately; no large one. */
    uint64_t buffer_bytes; /* All that it holds in buffers, when it was last looked at. */
    uint64_t burst_call, burst_bytes; /* Replies of one clients_* call, which leave after it. */
    struct resp_parser parser;
    uint64_t received, taken;   /* Bytes of its stream, and those of whole requests among them. */
    uint64_t begun;             /* Where the last of these begins; */
    uint64_t came_ns;           /* when its end came. */
    struct arrival arrivals[2]; /* Of what waits: the oldest bytes, and all behind them. */
    uint64_t finishes;          /* What begins before that had come when the node began to stop. */
    struct buf in;              /* The beginning of a request, or what a blocked one holds up. */
    struct refbuf *lent;        /* What was in it until a message of it was published; or NULL. */
    size_t request_size;        /* Of the request that is being carried out; 0: none is. */
    struct intake *intake; /* A large argument of the request that `in` begins with; or NULL. */
    struct wish wish;
    struct transaction *transaction; /* Since MULTI; else NULL. */
    struct seen *seen;               /* RF.SESSION; NULL: never asked for. */
    uint8_t acked_others;   /* Other owners that surely hold this connection's last write. */
    uint8_t fallbacks;      /* Of the last write's acknowledgements: those of fallbacks. */
    bool wrote, wrote_done; /* Wrote at all; and that last write was done. */
    uint64_t opened_ns, active_ns;
    uint64_t read_ns; /* When it was last read from, or reading went on. */
    const struct command *last;
    char address[64];
    char name[SESSION_NAME_MAX], lib_name[SESSION_NAME_MAX], lib_version[SESSION_NAME_MAX];
    struct call *keys[SESSION_KEYS_SIZE]; /* Calls in flight that hold a key, by its position. */
};

/* How one operation is to be carried out. */
struct terms {
    uint8_t r, w;
    bool one_round, sloppy;
    bool reports_fallbacks; /* RF.WITH SLOPPY yes: the reply says how many there were. */
    uint32_t timeout_ms;
    uint32_t waited_ms; /* Since the command came, before it began. */
};

struct multi;

struct call {
    struct list link;
    struct clients *clients;
    struct session *session; /* NULL once the client has gone. */
    const struct command *command;
    void (*on_op)(struct call *, uint32_t part, const struct op_result *);
    void (*on_listed)(struct call *, const struct list_result *);
    void (*on_counted)(struct call *, const struct count_result *);
    void (*on_stamped)(struct call *, const struct stamp_result *);
    void (*on_listeners)(struct call *, const uint64_t *counts);
    bool keyed, done, exclusive, failed;
    bool silent;  /* CLIENT REPLY OFF or SKIP: nobody reads the reply. */
    bool waits;   /* For its key: nothing has been done yet but to keep `request`. */
    bool joined;  /* It has been woken together with the one before it (node/session/coalesce.c). */
    bool starved; /* No quorum was found in all the time that it had, or the one before it had. */
    bool writes;
    bool skims;   /* It does not look at the value that an operation has found, */
    bool streams; /* or it only passes it on: GET; */
    bool cuts;    /* or it looks at the bytes numbers[0]..numbers[1] alone: GETRANGE, GETBIT. */
    uint8_t resp, database, variant;
    enum join_kind join_kind;        /* Of one that waits. */
    uint8_t fallbacks;               /* The most that any of its writes has counted. */
    unsigned sections;               /* INFO */
    int64_t numbers[3];              /* Arguments that wait for the value. */
    uint32_t requests;               /* In flight. */
    uint64_t value_bytes;            /* Of the longest value that it has written or found. */
    uint64_t position;               /* Of its key, when `keyed`. */
    struct call *key_next, **key_at; /* In session->keys. */
    uint64_t started_ns;
    uint64_t clock_ns;       /* clients_read_clock when the command began. */
    uint64_t begun, came_ns; /* As its session's. */
    struct terms terms;
    uint8_t *reply_key; /* RF.GET: the stored key, freed with the call. */
    size_t reply_key_size;
    struct multi *multi; /* State of a call of many operations; freed with the call. */
    struct buf reply;    /* While an older call is in flight. */
    struct buf
        words; /* For SLOWLOG: what was asked for, shortened (node/command/admin/slowlog.c). */
    struct buf request;     /* Of a call that waits: its words, each a be32 size and its bytes. */
    struct list sleep_link; /* Of one that sleeps; or in session->woken. */
    uint64_t wake_ns;       /* Of a call that sleeps. */
};

/* One operation that the node has been asked for. Its token is generation << 32 | index. */
struct request {
    struct call *call; /* NULL: free. */
    uint32_t part, generation;
    uint32_t weight; /* 0: another's operation stands for it. */
    uint32_t next_free;
    bool looks; /* It counts in keyspace_hits or keyspace_misses. */
    struct guard
        *guard; /* Of a connection with RF.SESSION (node/session/guarantees_op.c); else NULL. */
    struct notice *notice; /* What notify-keyspace-events wants to know of it; NULL: nothing. */
    struct join *join;     /* Its operation stands for others as well; NULL: for itself alone. */
};

struct command_stats {
    uint64_t calls, us, rejected, failed;
};

struct clients_stats {
    uint64_t commands, connections, connections_rejected, in_bytes, out_bytes, hits, misses;
    uint64_t sample_ns, sample_commands, sample_in, sample_out; /* At the last sample. */
    double commands_per_second, in_kbps, out_kbps;
    uint64_t evicted;
    uint64_t expired_before; /* CONFIG RESETSTAT: expired_keys counts from here on. */
    uint32_t clients_peak;
    uint64_t memory_peak;
    uint64_t reads, writes; /* Pieces of streams taken in, and given out. */
};

/* When a key was last read, for OBJECT IDLETIME. */
struct use {
    uint32_t tag, at_s;
};

struct acl;
struct acl_user;
struct slowlog;
struct latency;
struct latency_events;
struct acl_log;
struct migrations;
struct notice;
struct guard;
struct seen;

struct clients {
    struct options *options;
    struct clients_io io;
    struct now now;
    uint64_t clock_ns; /* The latest result of clients_read_clock. */
    uint64_t seed, started_ns;
    int64_t started_wall_ms;
    unsigned depth; /* Of nested clients_* calls. */
    bool draining;
    uint64_t drained_ns;          /* Since when. */
    uint64_t sent_on_ns;          /* When a cluster client was sent to another node last. */
    struct map sessions;          /* By the shell's id. */
    struct list all, ready, dead; /* Sessions: in order of opening; able to go on; to be freed. */
    struct list burst;            /* Those that go on once what they were sent has left. */
    struct list publishers;       /* Those that go on once other nodes have room for messages. */
    struct list queued[TURN_QUEUES]; /* Sessions that wait for their turn. */
    enum turn_queue queue_next;      /* Which of them was served last. */
    uint32_t queued_count;
    uint32_t running,
        fast_ends;          /* Operations that may be in flight; see node/session/admission.c. */
    uint64_t running_at_ns; /* When they last became fewer. */
    bool many_wait;         /* A command of many keys would begin more. */
    uint32_t sessions_count, paused_count;
    uint32_t monitors_count, cluster_count; /* Of the cluster face. */
    struct list sleeping;                   /* Calls by the time when they wake. */
    uint64_t pause_until_ns;                /* CLIENT PAUSE; 0: none. */
    uint64_t held_at_ns; /* When to look whether the node serves; 0: no command waits for it. */
    bool pause_all;      /* Reads too. */
    struct list unauthenticated; /* Sessions, oldest first. */
    uint32_t unauthenticated_count;
    struct list delayed;    /* Sessions whose AUTH is delayed, oldest first. */
    uint64_t delayed_at_ns; /* When to look at them; UINT64_MAX: never. */
    struct login_source sources[LOGIN_SOURCES_COUNT];
    struct acl *acl;
    struct slowlog *slowlog;
    struct acl_log *acl_log;
    struct migrations *migrations; /* Of MAINT_NOTIFICATIONS (node/command/admin/slot_push.c). */
    struct pubsub pubsub;
    uint32_t shared_events; /* Of enum notify_class: what other nodes want to be published. */
    struct list flooded;    /* Sessions. */
    struct list larges;  /* Large values that are written or read (node/session/large_value.c). */
    struct list intakes; /* Those that are coming (node/session/large_argument.c). */
    uint64_t large_next, large_at_ns;
    uint64_t large_until_ns; /* Then those on their way are given up; UINT64_MAX: never. */
    uint64_t idle_at_ns;   /* When the next silent client may have to go (node/session/limits.c). */
    uint64_t large_bytes;  /* Memory that they take in one piece. */
    uint64_t buffer_bytes; /* Of all sessions. */
    uint64_t multi_bytes;  /* Values that MGETs keep until they have all. */
    uint64_t calls_begun;  /* Of clients_*, the outermost ones. */
    uint64_t number_next;
    struct arena arena; /* Reset when the outermost call ends. */
    struct resp_args args;
    struct buf out; /* Replies not yet sent, all of `out_session`. */
    struct session *out_session;
    struct buf sink;    /* Replies to clients that have gone. */
    struct buf scratch; /* Refusals, until they may be answered. */
    struct list calls_free;
    uint32_t calls_free_count, calls_count;
    struct join *join; /* Not NULL while operations are begun that will be one. */
    struct request *requests;
    uint32_t requests_max, requests_count;
    uint32_t requests_used; /* Places that were ever taken: the memory of others is not touched. */
    uint32_t request_free;  /* The place that was freed last, from there on by next_free; in the end
                             * the first that was never taken. */
    uint32_t requests_weight;   /* Of those in flight: node/session/admission.c. */
    uint32_t joined_count;      /* Of them, those that another's operation stands for. */
    uint32_t max_clients_start; /* As the options were at the start. */
    uint64_t max_value_start;
    uint16_t command_index[COMMAND_INDEX_SIZE];
    struct command_stats *command_stats;   /* By index in the table. */
    struct latency **latencies;            /* The same; NULL before the first call. */
    struct latency_events *latency_events; /* Of LATENCY's monitor; NULL before the first. */
    struct clients_stats stats;
    struct reply_errors errors;
    struct redis_settings redis_settings;
    struct use *uses; /* USES_COUNT of them, by the keys' hashes; the later of two stays. */
};

/* ---- Sessions (session.c) ---- */

struct session *session_new(struct clients *clients, uint64_t id, enum listener_mode listener_mode,
                            const char *address);
/* Forget the client: its calls go on without it. Does not tell the shell. */
void session_detach(struct session *session);
void session_free(struct session *session);
/* Take in a piece of the stream (maybe empty) and carry out what can be. */
void session_run(struct session *session, struct bytes chunk);
/* Its buffers have grown or shrunk (node/session/memory.c). */
void session_weigh(struct session *session);
/* Close those that hold most, until the others are within maxmemory-clients. */
void sessions_evict(struct clients *clients);
void turns_init(struct clients *clients);
/* How much an operation counts that writes so many bytes. */
uint32_t turn_weight(size_t value_size);
/* A request counts so much from now on; 0: another's operation stands for it. */
void turns_weigh(struct clients *clients, struct request *request, uint32_t weight);
/* An operation has ended, whatever its outcome. */
void turns_on_end(struct clients *clients, uint32_t took_ms);
/* May a command with operations begin? Else its connection is queued. */
bool session_has_turn(struct session *session);
/* Nobody waits, and there would be room left for who comes: a command of many keys may begin more
 * operations than its share. */
bool admission_has_spare(struct clients *clients);
/* Operations that wait for members that are silent: they keep nobody from anything. */
uint32_t admission_stalled_count(const struct clients *clients);
/* Somebody is queued, and may begin. */
bool session_turn_is_free(const struct clients *clients);
/* Take out who may begin now; NULL: nobody. */
struct session *session_next_turn(struct clients *clients);
void session_leave_queue(struct session *session);
/* Who it is, is known, or nobody has to say so. */
bool login_is_authenticated(const struct session *session);
/* As it was when it was opened: the user "default", who may need a password. */
void login_reset(struct session *session);
/* The client sends nothing more (node/session/limits.c). */
void session_end(struct session *session);
/* Stop parsing; close once every call has been answered. */
void lifecycle_close_after_replies(struct session *session);
/* Cut the connection at once: replies that are complete still leave. */
void lifecycle_close(struct session *session);
/* Send bytes that are no reply, between replies. Not while a reply is being written. */
void output_push(struct session *session, struct bytes bytes);
/* The same for a message that many get. `kept` is from io.keep: all of it, or what comes before a
 * large one, which lies in a share. */
void output_push_message(struct session *session, struct bytes kept,
                         const struct publication *publication);
/* An argument of the request that is being carried out, or a copy: the caller is its user. */
struct refbuf *pipeline_share_argument(struct session *session, struct bytes *argument);
/* Whether so many bytes more may be pushed during this call. If not, the session will be closed:
 * the shell, which bounds what is unread, sees messages only when the call has ended. */
bool output_reserve_message(struct session *session, size_t size);
/* Close a subscriber when the outermost clients_* call ends. */
void output_evict_subscriber(struct session *session);
/* It has subscribed to something. */
bool pubsub_is_subscriber(const struct session *session);
/* What this clients_* call has for a client, and nobody has had the time to read. */
uint64_t session_burst(const struct session *session);
/* Have session_run called, with no new bytes, before the outermost clients_* call ends. */
void session_ready(struct session *session);
/* Sessions that CLIENT PAUSE or the node's start holds up may go on. */
void sessions_go_on(struct clients *clients);
/* The shared out-buffer, holding nobody else's replies. */
struct buf *session_out(struct session *session);
/* Return the monotonic time in ns. Unlike `now`, it advances while a command runs. */
uint64_t clients_read_clock(struct clients *clients);
/* Send what is in it. */
void clients_flush(struct clients *clients);

/* ---- Unauthenticated connections and wrong passwords (node/session/login.c) ---- */

/* Whether max-clients allows one more authenticated connection from `address`. */
bool login_has_slot(const struct clients *clients, const char *address);
/* Whether a new connection is accepted. May close the oldest unauthenticated connection. */
bool login_admit(struct clients *clients, const char *address);
/* Record whether the session is authenticated. */
void login_set(struct session *session, bool authenticated);
/* Remove the session from this module's lists. */
void login_leave(struct session *session);
/* Whether a password of this session may be checked now. */
bool login_may_try(struct session *session);
/* Queue the session and return true unless login_may_try. logins_on_timer resumes the session. */
bool login_waits(struct session *session);
/* Count the outcome of a password check. */
void login_on_tried(struct session *session, bool is_right);
/* Resume the sessions whose delay is over; due at `delayed_at_ns`. */
void logins_on_timer(struct clients *clients);

/* ---- Calls (node/session/call.c) ---- */

struct call *call_new(struct session *session, const struct command *command);
/* Free the memory of a call that is in no list of a session. */
void call_free(struct call *call);
/* Nobody needs it any more: keep it for reuse. */
void call_recycle(struct call *call);
/* Register the key, so that later commands on it wait. */
void call_hold_key(struct call *call, uint64_t position);
/* Whether a command on this key must wait. */
bool session_key_in_flight(const struct session *session, uint64_t position);
/* Where its reply goes: to be written at once, in one piece, before anything else is started. */
struct reply call_reply(struct call *call);
/* The reply is complete. The call may be gone afterwards. */
void call_finish(struct call *call);
/* Start an operation; call->on_op gets its result, possibly before this returns (after which `call`
 * may be gone). A full table of requests is OUTCOME_BUSY. */
void operation_start(struct call *call, uint32_t part, const struct op *op);
/* The same for an operation that is ready to go: operation_start without a look at the value's
 * size. */
void operation_submit(struct call *call, uint32_t part, const struct op *op);
/* The same for a list of keys, and for their number. */
void call_list(struct call *call, const struct list_query *query);
void call_count(struct call *call, uint32_t timeout_ms);
/* The same for one timestamp for several writes (quorum_stamp). NULL: the table is full. */
void call_stamp(struct call *call, const struct stamp_query *query);
/* `on_listeners` gets NULL where too much is in flight. */
void call_ask_listeners(struct call *call, const struct subscribers_query *query);
/* When `wake_ns` has come, continue a multi-key call, or answer +OK to any other call. */
void call_sleep(struct call *call, uint64_t wake_ns);
/* Wake calls whose time has come; all of them when `all`. */
void calls_wake(struct clients *clients, bool all);

/* ---- Calls that wait for their key (node/session/key_order.c) ---- */

/* Whether a request of `size` bytes may still be kept aside; else the session must wait. */
bool session_can_wait(const struct session *session, size_t size);
/* Have a new call, which holds a key that is in flight, wait for its turn. Its words are copied. */
void call_wait(struct call *call, const struct bytes *argv, uint32_t argc);
/* A call on a key has ended: the oldest that waits for that key is next, with those that can be one
 * operation with it. */
void session_wake(struct session *session, const struct call *ended);
/* Carry out those whose turn has come. The session may be dead afterwards. */
void session_resume(struct session *session);

/* ---- Calls that are one operation (node/session/coalesce.c) ---- */

/* What a command, if it has no more than `argc` words, can be one operation with. */
enum join_kind join_kind_of(const struct command *command, uint32_t argc);
/* All operations from here to join_go are of one kind, key and connection, at most `room` of them:
 * operation_submit keeps them together. */
void join_begin(struct clients *clients, enum join_kind kind, uint32_t room);
void join_add(struct clients *clients, uint64_t token, const struct op *op);
void join_go(struct clients *clients);
/* The operation has ended: each call gets its own result. */
void join_on_op(struct clients *clients, struct join *join, const struct op_result *result);
void join_free(struct join *join);
/* The request of a call has ended. */
void call_on_op(struct clients *clients, uint64_t token, const struct op_result *result);

/* ---- Large values (node/session/large_value.c) ---- */

/* The operation writes a large value: it is started later. */
bool large_value_takes_op(struct call *call, uint32_t part, const struct op *op);
/* The result holds a large value that the call wants to have: it is handed on later. */
bool large_value_takes_result(struct call *call, uint32_t part, const struct op_result *result);
void large_value_on_chunk(struct clients *clients, uint64_t token, enum err err,
                          struct bytes piece);
void large_value_on_timer(struct clients *clients);
/* The node stops: give those that read a large value some seconds more. */
void large_value_drain(struct clients *clients);
void large_value_release(struct clients *clients);
/* What a connection's large values take in one piece. */
size_t large_value_session_memory(const struct session *session);
uint32_t large_argument_chunk_size(const struct clients *clients, uint64_t size);

/* ---- Large arguments (node/session/large_argument.c) ---- */

/* `in` ends within an argument that is large: keep it in pieces from here on. */
void intake_begin_if_large(struct session *session);
/* Take what belongs to the argument that is coming; return the rest. */
struct bytes intake_take(struct session *session, struct bytes bytes);
/* Argument `index` of the request that is carried out is the reference of a large value. */
bool large_argument_is_reference(const struct session *session, uint32_t index);
/* One of the request that is being carried out found no room on the disk, and was not kept. */
bool intake_was_refused(const struct session *session);
/* The request is over. `done`: it was carried out. */
void intake_end(struct session *session, bool done);
/* Nothing may be read from the connection for a moment. */
bool intake_waits(const struct session *session);
uint64_t intakes_deadline_ns(const struct clients *clients);
void intakes_on_timer(struct clients *clients);

/* ---- MULTI (node/command/multi.c) ---- */

/* One of its commands is being carried out: there its reply is kept. NULL: none is. */
struct buf *transaction_replies(const struct session *session);
size_t transaction_memory(const struct session *session);
void transaction_end(struct session *session);

/* ---- Silent clients (node/session/limits.c) ---- */

uint64_t idle_deadline_ns(const struct clients *clients);
void idle_on_timer(struct clients *clients);

/* ---- What a session has seen, RF.SESSION (node/session/guarantees_op.c) ---- */

/* NULL: nothing is to be remembered. */
struct guard *guard_new(const struct call *call, const struct op *op);
/* The operation, or in `room` the same with other terms: one that goes on from what it finds must
 * find no less than its session has seen. */
const struct op *guard_terms(const struct call *call, const struct op *op, struct op *room);
/* An operation has ended. False: it showed less than its session has seen, and was started again.
 * `guard` may be NULL, and is freed. */
bool guard_end(struct guard *guard, struct call *call, uint32_t part,
               const struct op_result *result);
