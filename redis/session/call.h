/* redis/session/call.h - a call: one accepted request, from its start until its reply is sent.
 *
 * The calls of a session finish in any order, but RESP requires replies in request order. The
 * oldest call writes its reply straight to the output buffer; a younger call keeps its reply until
 * all older calls have finished. A call outlives a closed session until its operations have ended.
 * Calls are pooled, so a command normally allocates nothing. Pure. */
#pragma once

#include "base/list.h"
#include "base/splices.h"
#include "quorum/record/cutoff.h"
#include "redis/session/admission.h"
#include "redis/session/consistency.h"
#include "redis/session/env.h"
#include "redis/session/features.h"
#include "redis/session/key_order.h"
#include "redis/session/session.h"
#include "redis/session/timing.h"

#define ERROR_NO_MEMORY                                                                            \
    "BUSY other clients hold the memory of maxmemory-clients; nothing was applied"

/* call.c writes a call, with these exceptions. dispatch.c sets what it decides about the request:
 * `command`, `path`, `writes` and `consistency`. key_order.c owns `key`, outcome.c
 * `fallbacks`, and slowlog.c `slowlog_args`. Whichever module starts work for the call or waits for
 * it adds to `pending`, `value_bytes` and `timing`, and records `timed_out` and the time of a
 * restart. The running handler writes its own reply, `args` and the last group, and may adapt
 * `consistency`. */
struct call {
    struct list link; /* In session->calls, or in the pool. */
    struct clients *clients;
    struct session *session;       /* NULL once the connection has closed. */
    struct account *account;       /* That of the session when the call was created. */
    const struct command *command; /* NULL if the request was rejected. */
    enum command_path path;        /* See redis/command/path.h. */
    uint8_t resp, database;        /* Those of the session when the call was created. */
    bool writes;                   /* The command is a write. */
    bool exclusive;                /* No other call of the session runs at the same time. */
    bool silent;                   /* CLIENT REPLY discards the reply. */
    bool has_any_size;             /* See call_reply_always. */
    bool done, failed;             /* The reply is complete; the reply has an error. */
    bool timed_out; /* This call, or the one before it on its key, found no quorum in time. */
    bool has_script_reply;  /* result.c: a script has chosen the reply, which can be any error. */
    bool needs_client;      /* blocked.c: the cut-off comes as soon as the client leaves. */
    bool lacks_memory;      /* call_claim has failed. */
    bool is_fetching;       /* call_await_fetch has given it room. */
    bool awaits_turn;       /* See call_await_turn. */
    bool fetches_omitted;   /* The handler repeats a read that omits its value. */
    bool has_siblings;      /* GET: as its quorum read has found. */
    bool adds_data;         /* maxmemory.c */
    uint8_t fallbacks;      /* The most fallback acknowledgements among its writes. */
    uint32_t pending;       /* Operations in flight. */
    uint64_t value_bytes;   /* The largest value that the call has read or written. */
    uint64_t kept_bytes;    /* Values that the handler keeps for the reply; see call_keep_bytes. */
    uint64_t fetch_bytes;   /* See call_await_fetch. */
    uint64_t request_bytes; /* See call_count_request. */
    struct budget_claim claim;  /* See call_claim. */
    const char *exceeded_limit; /* The name of a limit that the reply would exceed, or NULL. */
    struct cutoff cutoff;       /* Begins as that of the session, which it outlives. */
    struct consistency_options consistency;
    struct admission_ticket ticket; /* admission.c */
    struct call_key key;
    struct call_tracking tracking; /* tracking.c */
    struct call_trace trace;       /* call_trace.c. A handler may set its stages. */

    uint64_t request_start; /* Offset of the request in the session's stream. */
    uint64_t request_size;  /* In bytes. */
    struct buf *reply_buf;  /* The buffer of the last call_reply, or NULL. */
    size_t reply_start;     /* Its size at that time. */
    uint64_t arrived_ns, started_ns;
    struct call_timing timing;
    uint64_t wake_ns;
    struct list sleep_link;

    struct buf reply;      /* The reply, while an older call is in flight. */
    struct refbuf *output; /* Owned, or NULL: holds the large output of the call's transaction. */
    struct bytes shared_reply; /* A part of `output` that follows `reply`. */
    struct buf args;           /* Arguments for later use, in the format of command_args_pack. */
    struct buf slowlog_args;   /* The shortened request, for SLOWLOG. */
    struct monitor_line *monitor_line; /* From mem_alloc, or NULL. monitor.c sets it. */

    /* The handler sets the remaining fields. */
    void (*on_op)(struct call *, uint32_t part, const struct op_result *);
    void (*on_wake)(struct call *);
    void (*on_fetch)(struct call *);
    void *state;                    /* What the callbacks need; see call_set_state. */
    void (*on_free)(struct call *); /* Releases what `state` owns. May be NULL. */
};

/* Return a new clients->calls. */
struct calls *calls_new(struct clients *clients);
/* Free clients->calls with the pooled and the sleeping calls. */
void calls_free(struct clients *clients);
/* Return the number of calls whose replies have not been sent or discarded. */
uint32_t calls_count(const struct clients *clients);

/* Return the timing of a call that starts now, and whose request arrived at `arrived_ns`. The time
 * behind a blocking command, behind other commands within EXEC, or above the user's limit of
 * requests does not count as queueing. */
struct call_timing call_timing_start(const struct session *session, uint64_t arrived_ns);
/* Append a call for the session's current request. `command` is NULL for a request that only gets a
 * prepared reply. The call must be ended with call_finish. */
struct call *call_new(struct session *session, const struct command *command);
/* Make `state`, which is from mem_alloc, the call's state, and return it. When the call ends or
 * gets another state, `on_free` is called unless it is NULL, and the memory is freed. */
void *call_set_state(struct call *call, void *state, void (*on_free)(struct call *));
/* Block later requests of the call's session until the call has finished. */
void call_set_exclusive(struct call *call);
/* Return true if no older call of the session is unanswered. The session must be open. */
bool call_is_oldest(const struct call *call);
/* Set consistency.waited_ms of a call that has a session. Without it, each command of a pipeline
 * would wait a full timeout for silent replicas in turn. */
void call_count_wait(struct call *call);
/* Return a writer for the call's reply. The caller must write the whole reply before it starts an
 * operation or sends anything else, because the buffer may be shared. */
struct reply call_reply(struct call *call);
/* Append encoded replies, which must be the call's last. Large ones in call->output are not copied.
 */
void call_reply_encoded(struct call *call, struct bytes encoded);
/* Append encoded replies and their splices to the reply of the session's only call. */
void call_reply_spliced(struct call *call, struct bytes encoded, const struct splices *splices);
/* Return the size of the reply since the last call_reply. Valid only during call_finish. */
uint64_t call_reply_size(const struct call *call);
/* Like call_reply, but send the reply in spite of CLIENT REPLY and of its size. SUBSCRIBE needs
 * that for its many confirmations. */
struct reply call_reply_always(struct call *call);
/* Write the error for a reply above client-output-max-bytes. */
void call_reply_too_large(struct reply *reply, bool has_written);
/* Mark the reply complete, and send all replies that are now in order. The call must have nothing
 * in flight, and is invalid afterwards. This closes a session that was waiting for its last reply.
 * A reply above client-output-max-bytes is replaced by an error.
 */
void call_finish(struct call *call);
/* Return the session's finished call whose reply waits for its trace, or NULL. */
struct call *calls_awaiting_trace(const struct session *session);
/* Send the reply of that call, with the encoded trace after it. The call is invalid afterwards. */
void call_reply_trace(struct call *call, struct bytes trace);
/* Return false if the call may fetch a reply of `size` bytes now. Otherwise call `on_wake` when the
 * client has read the earlier replies, so that a pipeline holds one large value at a time. */
bool call_await_turn(struct call *call, uint64_t size, void (*on_wake)(struct call *));
/* Call `on_fetch` in a later event, when the call may fetch values of `size` bytes outside a
 * transaction. The call awaits its turn, and then room among the fetches of all sessions, which it
 * keeps until it finishes or awaits a turn again. If its client leaves first, the call ends. */
void call_await_fetch(struct call *call, uint64_t size, void (*on_fetch)(struct call *));
/* Return true if a reply or a call may be waiting for the client to read. */
static inline bool calls_are_held(const struct session *session)
{
    const struct session_calls *calls = &session->calls;

    return calls->held_bytes > 0 ||
           (calls->count > 0 && CONTAINER_OF(calls->list.next, struct call, link)->awaits_turn);
}

/* Send the large replies that have waited for the client to read, as far as it has. */
void calls_send_held(struct session *session);
/* Pass a change of session->cutoff and session->departure on to the calls. No call ends meanwhile.
 */
void calls_on_cutoff(struct session *session);
/* Count a request that the cut-off has stopped. `command` is NULL if it was not looked up. */
void calls_count_cut_off(struct clients *clients, const struct command *command);
/* Log the requests that have been counted since the last such line, at most once in ten seconds. */
void calls_log_cut_off(struct clients *clients);
/* Detach all calls from a session that is being closed. Running calls continue without a client. */
void calls_detach(struct session *session);
/* Free a detached call with nothing in flight, without finishing it. For shutdown. */
void call_free(struct call *call);

/* Count `size` bytes toward the buffers of the call's connection until the call finishes. This is
 * for what a call keeps of its request, because a blocked call can keep that for any time. */
void call_count_request(struct call *call, uint64_t size);
/* Take `size` more bytes from the memory budget, until the end of the call. Return false, and note
 * the reason in the call, if the budget refuses. */
MUST_CHECK bool call_claim(struct call *call, uint64_t size);
/* Claim `size` bytes for the reply, like call_claim. Also return false if all such bytes together
 * would exceed client-output-max-bytes. */
MUST_CHECK bool call_keep_bytes(struct call *call, uint64_t size);
/* If call_claim or call_keep_bytes has failed, write the error and return true. The error is -BUSY
 * unless the call exceeds a limit by itself. */
bool call_reply_if_refused(const struct call *call, struct reply *reply);

/* Call `on_wake` at the monotonic time `wake_ns`, or earlier if the node begins to stop. */
void call_sleep(struct call *call, uint64_t wake_ns, void (*on_wake)(struct call *));
/* Call `on_wake` in a later step of the loop, so that other clients are served meanwhile. */
void call_yield(struct call *call, void (*on_wake)(struct call *));
/* Wake all sleeping calls. */
void calls_drain(struct clients *clients);
