/* redis/session/env.h - the environment that all client-side modules of a node share.
 *
 * `struct clients` holds the options, the time, the interface to the rest of the node and a scratch
 * arena. The state of each module is behind a pointer to a struct that only that module defines.
 * redis/command/clients.c creates the modules and delivers events to them. Pure. */
#pragma once

#include "base/arena.h"
#include "base/budget.h"
#include "base/duration_histogram.h"
#include "base/map.h"
#include "base/prng.h"
#include "base/stopwatch.h"
#include "redis/host/cluster_view.h"
#include "redis/resp/causal_token.h"
#include "redis/resp/parser.h"
#include "redis/resp/reply.h"
#include "redis/resp/spec.h"
#include "redis/session/features.h"

/* The limit of a reply buffer. It is never reached, because other limits bound what is written. */
#define CLIENTS_BUF_SIZE_MAX ((size_t)1 << 46)

enum { CLIENTS_STEP_WORK = 1024 * 1024, CLIENTS_BYTES_PER_WORK = 16 }; /* See clients_charge. */

struct call;
struct session;

/* The reason why a session's next request cannot run. The request stays in the input buffer,
 * nothing after it is parsed, and it is parsed again when the session becomes ready. */
enum session_block {
    BLOCK_NONE,
    BLOCK_KEY,       /* A call on its key is in flight, and the request is too large to defer. */
    BLOCK_ORDER,     /* The request must follow calls in flight (redis/command/path.h). */
    BLOCK_IDLE,      /* The request or a call in flight needs the session to itself. */
    BLOCK_FULL,      /* The session has too many calls or too much unsent output. */
    BLOCK_PAUSE,     /* CLIENT PAUSE is in effect. */
    BLOCK_START,     /* The node is starting or stopping. */
    BLOCK_ADMISSION, /* The session is queued by admission control. */
    BLOCK_EVICTION,  /* The request adds data, and eviction is behind. */
    BLOCK_LOGIN,     /* The password check is delayed. */
    BLOCK_PEERS,     /* The links to other nodes, or the outbox, cannot take another message. */
    BLOCK_WAITERS,   /* Blocked clients have yet to see a write of the session. */
};

/* The only way from redis/session/ to the code above it: the command layer and the optional
 * features (features.h). */
struct session_hooks {
    /* Execute or reject one request, or return why it must wait. */
    enum session_block (*execute)(struct session *session, const struct bytes *argv, uint32_t argc);
    /* Execute a call that has waited for an earlier call on the same key. */
    void (*resume)(struct call *call);
    /* Record a call whose command has run and whose reply is complete. */
    void (*on_done)(struct call *call);
    /* Close a session that was waiting for its last reply (lifecycle.h), which has been sent. */
    void (*on_last_reply)(struct session *session);
    /* End the wait of a blocked session that is being closed. Its calls have been detached. */
    void (*on_blocked_close)(struct session *session);
    /* The waiter of every query to the cluster. It runs operation_on_result within an event. */
    void (*on_result)(void *clients, uint64_t token, const void *result);
    /* The waiter of every trace. The token is the id of the connection. */
    void (*on_trace)(void *clients, uint64_t token, const void *result);

    /* The remaining hooks serve the optional features. */

    /* Initialize their state in a new session. */
    void (*on_open)(struct session *session);
    /* Turn them off for the session, as RESET does. */
    void (*on_reset)(struct session *session);
    /* Release their state in a session that is being closed. */
    void (*on_close)(struct session *session);
    /* A call has been created, or its reply has been sent. These two are called only if
     * session_is_observed. */
    void (*on_call)(struct call *call);
    void (*on_reply)(struct call *call);
    /* An operation is about to be sent. The hook may make `op` ask for more in its result, and
     * returns what it must remember. It is called only if clients_observe_operations. */
    struct operation_notes (*on_operation)(const struct call *call, struct op *op);
    /* An operation has ended, and its call has not seen the result yet. The hook frees the notes.
     * It is called only if there are notes, or if clients_observe_operations. */
    void (*on_operation_end)(struct call *call, struct operation_notes notes,
                             const struct op_result *result);
    /* Return true if the links to other nodes can take `size` bytes of a deferred PUBLISH. */
    bool (*may_publish)(const struct session *session, size_t size);
};

/* The groups of commands whose latency is recorded separately. */
enum request_class {
    REQUEST_CLASS_READ,
    REQUEST_CLASS_WRITE,
    REQUEST_CLASS_TRANSACTION, /* EXEC, scripts and functions. */
    REQUEST_CLASS_OTHER,       /* Commands that access no key. */
    REQUEST_CLASSES_COUNT,
};

/* Counters for INFO and the metrics. CONFIG RESETSTAT resets them. */
struct clients_stats {
    uint64_t commands, connections, connections_rejected, in_bytes, out_bytes;
    uint64_t hits, misses;   /* Key lookups. */
    uint64_t reads, writes;  /* Buffers received from and sent to clients. */
    uint64_t evicted;        /* Connections closed to free memory. */
    uint64_t shed;           /* Requests that admission control has refused or dropped. */
    uint64_t cut_off;        /* Commands that the cut-off of their client has stopped. */
    uint64_t expired_before; /* Versions that had expired before the last reset. */
    struct {
        uint64_t here, anywhere;
    } evicted_before;        /* Keys that had been evicted by then. */
    uint64_t expired_fields; /* Hash fields that this node's transactions removed as expired. */
    uint64_t denied_auth, denied_commands, denied_keys, denied_channels; /* As in ACL LOG. */
    uint32_t clients_peak;
    uint64_t memory_peak;
    uint64_t sample_ns, sample_commands, sample_in, sample_out; /* Totals at the last sample. */
    double commands_per_second, in_kbps, out_kbps; /* Rates between the last two samples. */
    struct duration_histogram durations[REQUEST_CLASSES_COUNT]; /* From arrival to reply. */
    uint64_t waits_us[WAIT_CAUSES_COUNT];                       /* The parts of those durations. */
};

/* redis/command/clients.c writes this struct. Any module may allocate from `arena`, parse into
 * `args` and count in `stats` and `errors`. A module that is named below writes only its own field.
 */
struct clients {
    struct options *options; /* Borrowed. CONFIG SET changes them. */
    struct clients_io io;
    struct session_hooks hooks;
    const struct command_table *commands;
    struct command_index index;
    uint64_t seed; /* For hash tables whose keys come from clients. */
    uint64_t started_ns;

    /* An event is one outermost call of a function in redis/command/clients.h. */
    struct now now;
    uint64_t clock_ns;     /* The latest result of clients_read_clock. */
    uint64_t work;         /* The sum of clients_charge. */
    uint64_t step_work;    /* That sum when the current step or slice began. */
    uint64_t slice_ns;     /* The time of the last clients_begin_slice. */
    uint64_t flush_ns;     /* The time in the label of the latest flush. */
    uint64_t event_number; /* Increases with each event. */
    unsigned depth;        /* Nesting of clients_* calls; 0 between events. */
    struct arena arena;    /* Reset after each event, and between requests if it has grown. */
    struct resp_args args; /* The request that was parsed last, from any session. */

    struct clients_stats stats;
    struct reply_errors errors;
    struct timers *timers;
    struct timer turn; /* Begins an event for the sessions that have yielded or can be admitted. */
    struct timer idle_check;      /* limits.c */
    struct timer receive_timeout; /* pipeline.c */
    struct timer slot_timeout;    /* lifecycle.c */
    struct maxmemory {            /* maxmemory.c */
        struct timer retry;
        uint64_t running_bytes[QUORUM_DATABASES];
        uint64_t
            freed_bytes[2]; /* By the transactions of the period `period`, and the one before. */
        uint64_t period;
        uint64_t room_ns; /* When they last may have brought the data below a limit; 0: never. */
    } maxmemory;
    struct prng sampler; /* call_trace.c */
    /* tracking.c: the feed consumer runs, because there are clients or waiters. */
    bool is_tracking;

    /* Modules in redis/acl/ and redis/session/. */
    struct acl *acl;
    struct accounts *accounts;
    struct sessions *sessions;
    struct output *output;
    struct logins *logins;
    struct hold *hold;
    struct inflight *inflight;
    struct admission *admission;
    struct calls *calls;
    struct symptoms *symptoms;
    struct coalesce_group *open_group; /* operation.c: the group that is collecting, or NULL. */

    /* Modules in redis/pubsub/, redis/discovery/ and redis/tracking/. */
    struct pubsub *pubsub;
    struct pubsub *sentinel_pubsub; /* The subscriptions of sentinel-listen. */
    struct outbox *outbox;
    struct sentinel *sentinel;
    struct routing *routing;
    struct tracking *tracking;

    /* Modules in redis/script/, redis/info/, redis/activity/ and redis/command/. */
    struct scripts *scripts;  /* The interpreters of transactions. */
    struct map ended_scripts; /* transact.c: a set of hashes. */
    struct paged_reads *paged_reads;
    struct runners *runners; /* The fibers of transactions. */
    struct command_stats *command_stats;
    struct audit *audit;
    struct dispatcher *dispatcher;
    struct blocked *blocked;
    struct wait_queues *wait_queues; /* wait_queue.c */
    struct config_state *config;
    struct activity *activity;
    struct slowlog *slowlog; /* Each of the three logs creates itself when it is first used. */
    struct acl_log *acl_log;
    struct latency_events *latency_events;
    uint64_t reports_started, reports_ended; /* members.c: the commands that use the planner. */
};

/* Return this node's view of the cluster. The view is borrowed until the current event ends. */
const struct cluster_view *clients_view(const struct clients *clients);
/* Return the replication layer, or NULL in a test that runs without one. */
struct keyspace *clients_keyspace(const struct clients *clients);
/* Return keyspace_dataset, or the figures of an empty cluster if there is no replication layer. */
const struct dataset_totals *clients_dataset(const struct clients *clients);
/* Set clients->now. A later time begins a new step. */
void clients_set_now(struct clients *clients, struct now now);
/* Return the monotonic time in ns and store it in clients->clock_ns. Unlike clients->now, this
 * clock advances during an event. */
uint64_t clients_read_clock(struct clients *clients);
/* Return true if the current step of the loop has already kept other clients waiting for long, by
 * the clock or by its charged work. One event can complete thousands of reads, or a transaction
 * with a million messages, so work that may be expensive must then be left to a later one. */
bool clients_event_is_long(struct clients *clients);
/* Let clients_event_is_long count from here. Each queue of postponed work begins its turn so,
 * because a queue that comes earlier in every step would otherwise leave it no time. */
void clients_begin_slice(struct clients *clients);
/* Write one line to the node's log. */
void clients_log(const struct clients *clients, enum log_level level, const char *text);
/* Return the data that binds a causal token to this cluster and to the encoded key `key`. The
 * result borrows `key` and the view. */
struct causal_token_binding clients_token_binding(const struct clients *clients, struct bytes key);

/* Count `units` of work, of about 20 ns each, and the copying of `size` bytes, toward the step. */
static inline void clients_charge(struct clients *clients, uint64_t units, uint64_t size)
{
    clients->work += units + size / CLIENTS_BYTES_PER_WORK;
}

/* Return true if a feature may need to see operations, through the hooks. Usually none does. */
static inline bool clients_observe_operations(const struct clients *clients)
{
    return clients->is_tracking || clients->options->notify_events != 0;
}
