/* redis/session/multi_queue.h - the commands queued since MULTI, and their replies.
 *
 * redis/command/multi.c decides what may be queued, and runs EXEC. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/splices.h"
#include "redis/session/call_trace.h"
#include "redis/session/timing.h"

struct command;
struct session;

struct session_watches {
    struct buf keys; /* WATCH appends to this with program_add_watch. */
    bool is_refused; /* A WATCH has failed. */
};

/* A position in the queue. */
struct multi_position {
    size_t offset;
    uint8_t database; /* The database after the SELECTs up to there. */
    uint8_t resp;     /* The protocol after the HELLOs up to there. */
};

/* What EXEC has learned about its queue. The checks of a long queue take several slices. */
struct multi_survey {
    struct multi_position end; /* Of the commands that have been checked. */
    bool has_yielded;          /* The results are kept, if EXEC has to wait afterwards. */
    uint64_t rules;            /* A hash of the rules of the user when the checks began. */
    uint32_t audited_count;
    uint32_t data_count;          /* The commands that access data. */
    const struct command *waiter; /* The one that decides whether EXEC must wait, */
    size_t waiter_offset;         /* and its place in the queue. */
    const struct command *misfit; /* A data command that cannot be part of a transaction. */
    uint8_t misfit_database;
    bool needs_transaction; /* The last data command needs one even if it is the only command. */
};

struct multi_queue {
    bool failed; /* A command was rejected, so EXEC will abort; or EXEC's reply is an error. */
    uint32_t count;
    /* For each command: a big-endian u32 size, then its packed arguments. A large request stays in
     * its own buffer instead: its size has the top bit set, and an array of struct bytes follows.
     */
    struct buf commands;
    struct splices requests; /* Those buffers. */

    bool has_slot, has_several_slots; /* In cluster mode, of the commands' first keys. */
    uint16_t slot;

    /* The progress of EXEC. */
    struct multi_survey survey;
    struct multi_position built; /* The end of the commands that its transaction has so far, */
    uint32_t built_count;        /* and their number. */
    bool is_too_large;           /* The replies exceed client-output-max-bytes, and are dropped. */
    bool running;                /* EXEC has begun, and all replies go to `replies`. */
    bool is_atomic;              /* The data commands run as one transaction. */
    bool aborted;                /* No command runs, and `replies` is the whole reply of EXEC. */
    const struct command *exec;
    struct call_timing timing; /* Of EXEC, and of each command in its transaction. */
    struct call_trace trace;   /* Of EXEC, until the call that replies takes it. */
    size_t next;               /* Offset in `commands` of the first command without a reply. */
    struct refbuf *output;     /* Holds the results of the committed transaction. */
    struct reader results;     /* Those that have not been used. */
    struct buf replies;
    struct splices shared_replies; /* Of `replies`. */
};

/* Create session->multi, which can queue up to max-request-bytes. */
void multi_queue_begin(struct session *session);
/* Free session->multi, if there is one, and forget the watched keys. */
void multi_queue_end(struct session *session);
/* Forget the watched keys, and any refused WATCH. */
void multi_queue_unwatch(struct session *session);
/* Note that a WATCH has failed, so that the next EXEC aborts. */
void multi_queue_refuse_watch(struct session *session);

/* Queue a copy of a command, or a reference to `share` if that is not NULL and holds its request.
 * Return false, and change nothing, if the queue would exceed its size. */
MUST_CHECK bool multi_queue_add(struct multi_queue *multi, const struct bytes *argv, uint32_t argc,
                                struct refbuf *share);
/* Return the buffer of the queued request that holds `argument`, or NULL if it was copied. */
struct refbuf *multi_queue_find_share(const struct multi_queue *multi, struct bytes argument);
/* Keep the results of the committed transaction: in `share` if that holds them, or else a copy. */
void multi_queue_set_results(struct multi_queue *multi, struct bytes results, struct refbuf *share);
/* Make EXEC abort, and free the queued commands, which it will not read. */
void multi_queue_fail(struct multi_queue *multi);
/* Return the arguments of the command at `*offset`, and advance `*offset` to the next command. The
 * array is allocated in `arena` and points into the queue. */
const struct bytes *multi_queue_read(const struct multi_queue *multi, size_t *offset,
                                     struct arena *arena, uint32_t *argc);
/* Return true if `multi` is not NULL and EXEC is executing it. */
bool multi_queue_is_running(const struct multi_queue *multi);
/* Return the bytes of the commands and replies, or 0 for NULL. */
size_t multi_queue_memory(const struct multi_queue *multi);
/* Return the number of queued commands, or -1 for NULL, as CLIENT LIST shows it. */
int multi_queue_count(const struct multi_queue *multi);
