/* quorum/record/txn_request.h - a transaction as its caller submits it, and its result.
 *
 * A transaction is an opaque program. Any node may execute the program, several times if necessary,
 * through quorum_io.txn_execute. The writes of at most one execution are applied, and the caller
 * receives the output of that execution. The keyspace knows nothing about Redis commands. */
#pragma once

#include "base/bytes.h"
#include "base/splices.h"
#include "base/stopwatch.h"
#include "quorum/record/cutoff.h"
#include "quorum/record/outcome.h"
#include "quorum/record/publication.h"

enum {
    TXN_TOKEN_SIZE_MAX = 1024,
    TXN_TOKEN_OWNER_SIZE = 32,
    TXN_JOB_PROGRAMS_MAX = 256, /* The transactions that are queued and forwarded together. */
};

/* An idempotency token. */
struct txn_token {
    struct bytes id;    /* At most TXN_TOKEN_SIZE_MAX bytes. Empty if there is no token. */
    struct bytes owner; /* TXN_TOKEN_OWNER_SIZE bytes that identify the user, or empty. */
};

/* The request is borrowed for the duration of keyspace_query. */
struct txn_request {
    struct bytes program;
    /* Further parts of the program, which the caller counts in the memory budget. May be NULL. */
    const struct splices *splices;
    /* The declared keys, as key_encode makes them. They select the coordinator and the batch, and
     * are loaded in parallel. Duplicates are allowed, and the program may use other keys too. */
    const struct bytes *keys;
    uint32_t keys_count;
    /* A later request with the same token is not executed and returns the output of this one. */
    struct txn_token token;
    /* If not 0: identifies a connection. Requests with the same stream are applied in the order in
     * which they were started, and share their rounds. Any other requests that are in flight
     * together may be applied in any order. */
    uint64_t stream;
    /* If not 0: once the requests that share a commit with this one have so many bytes of output,
     * or lack memory, all further requests of the stream end with OUTCOME_POSTPONED. They have had
     * no effect, and get their results before the earlier requests do. */
    uint64_t output_max;
    struct cutoff *cutoff; /* That of the client, or NULL. It is borrowed until the result. */
    uint32_t timeout_ms;   /* The time that one attempt waits for replicas. */
    uint32_t waited_ms;    /* Time already spent, which shortens the wait for suspect replicas. */
    bool read_only;        /* The program never writes. */
    bool local;            /* Run on this node. */
    /* The program runs code from a client. If that runs long and its node is lost, no other node
     * runs it. Unless it has committed, the outcome is OUTCOME_SCRIPT_LOST. */
    bool has_script;
    /* The client's user may not write one of `keys`. See txn_view_fix_deadline. */
    bool has_fixed_deadline;
    /* The request overwrites its only key, and the caller has another way to do that. It therefore
     * ends after its first failed attempt, and with OUTCOME_CONFLICT instead of waiting for another
     * transaction. Only the loss of a peer causes further attempts. The result comes within twice
     * `timeout_ms`, and is OUTCOME_UNCERTAIN if none is known by then. */
    bool tries_once;
    /* Also call the waiter, with a NULL result, when the request first joins a batch of this node.
     * A request that the waiter then starts for one of the keys can join the same batch. */
    bool reports_batch;
};

/* The result is borrowed for the duration of the callback. */
struct txn_result {
    enum outcome outcome;
    struct bytes output;  /* DONE: what the execution appended to its buffer. */
    struct refbuf *share; /* Contains `output`, and may be retained. NULL for a small output. */
    bool replayed;        /* DONE: the token was known. The side effects must not be repeated. */
    bool is_alone;        /* DONE: the commit has no writes of other programs. */
    /* DONE: results with the same number come from one commit, in the order of their execution. The
     * number is 0 if another node has run the program. */
    uint64_t batch;
    /* DONE: set if the program has called txn_view_set_publishes. The caller must then publish. */
    struct publication_order publication;
    uint16_t partition; /* After a failure: a partition that was involved. */
    /* With `tries_once`: the monotonic time by which the other way must end too. 0 after a refusal.
     */
    uint64_t reply_by_ns;
    struct waits waits; /* What the transaction has waited for. */
};

/* How one call of quorum_io.txn_execute ended. After the view has reported TXN_GET_FAILED, or has
 * refused a write, every value discards the writes and the output. */
enum txn_execution {
    TXN_EXECUTION_DONE,  /* Commit the writes, and return the output. */
    TXN_EXECUTION_ABORT, /* Discard the writes, validate the reads, and return the output. */
    /* Keep the writes, the output and the view's continuation. Call again on a later turn of the
     * event loop, once the records that were reported as TXN_GET_NOT_LOADED have arrived. */
    TXN_EXECUTION_YIELD,
};
