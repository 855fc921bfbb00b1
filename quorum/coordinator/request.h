/* quorum/coordinator/request.h - one operation in flight at its coordinator.
 *
 * The coordinator owns every request. A request ends in request_finish, request_fail or
 * request_discard, so a pointer to it is invalid after any call that "may end the request".
 * request_move in request.c has a drawing of the states.
 *
 * Its query phase and its write phase are quorum rounds (round/round.h). */
#pragma once

#include "base/arena.h"
#include "base/callback.h"
#include "base/list.h"
#include "quorum/forward/forward.h"
#include "quorum/record/counter.h"
#include "quorum/record/dotset.h"
#include "quorum/record/object.h"
#include "quorum/record/op.h"
#include "quorum/round/round.h"

struct coordinator;
struct prepared_edit;
struct upload;

/* What a request is waiting for. */
enum request_state {
    REQUEST_LOADING,           /* The local record, before the query phase. */
    REQUEST_QUERYING,          /* R read responses. */
    REQUEST_DECIDING,          /* The local record, after the query phase. */
    REQUEST_REPLYING,          /* The local sync of the data that the result shows. */
    REQUEST_REPAIRING,         /* The local sync of a read repair, before it is sent. */
    REQUEST_WRITING,           /* W durable acknowledgements. */
    REQUEST_FORWARDED,         /* The result from the replica that coordinates. */
    REQUEST_AWAITING_SUSPECTS, /* A message from suspect replicas that the quorum needs. */
    REQUEST_AWAITING_LOCKS,    /* The release of the local locks of the key, before the query. */
    REQUEST_UPLOADING,         /* The arrival of the value at the replicas: env/upload.h. */
    REQUEST_DONE,              /* Nothing: the request is about to be freed. */
};

/* The coordinator's own copy of the key. It is valid during the current step only. */
struct local_record {
    const struct object *object;
    uint64_t sequence; /* The batch that must be durable before the record may be shown. */
    bool from_disk;    /* The request has just waited for a disk read of the record. */
};

/* The replicated write or the read repair. */
struct request_write {
    struct message *message;
    struct message *short_form; /* See struct round_write. */
};

/* The state of an increment or a counter compaction. */
struct request_counter {
    const struct counter_update *counted; /* The counter that the request writes. */
    bool compacts;                        /* The request is a compaction: an increment by zero. */
};

struct request {
    struct round round;       /* Also holds the id, the deadline, the replicas, R and W. */
    struct list link;         /* In coordinator.requests_free or coordinator.uploading. */
    enum request_state state; /* Only request_move changes it. */
    struct op op;             /* Its pointers are into `arena`. */
    struct callback waiter;
    struct arena arena; /* Freed when the request ends. */
    uint64_t key_hash;  /* The cache_hash of the key, for prefetching. */
    uint16_t partition;

    int64_t wall_ms;        /* The start of the query phase. TTLs are compared with this time. */
    int64_t learned_ms;     /* The wall clock when a read quorum first responded, or 0. */
    bool had_value;         /* The local record then had a version other than a tombstone. */
    uint64_t wait_sequence; /* The batch that must be durable before the request proceeds. */

    bool read_only;       /* A write has found nothing to change, and continues as a read. */
    enum outcome outcome; /* The outcome to report in state REQUEST_REPLYING. */
    struct op_result result;

    struct forward_origin origin;
    uint64_t start_by_ns; /* A write that a peer has forwarded must be applied by then. */
    /* At the client's node, in OP_STEP_WRITE: the result of the query, and whether a replica may
     * have issued the version. */
    const struct op_result *queried;
    bool may_be_issued;
    struct request_counter counter;
    struct prepared_edit *prepared; /* See edit.c. Valid during the step of the decision. */
    uint32_t lock_waits_count;
    /* Each restart after a wait for suspects sends the request again, and may refill the queue that
     * made a member suspect. The pauses between them therefore double. */
    uint64_t restart_from_ns, restart_pause_ns;
    bool wants_restart;
    /* Whether the request has waited for a disk read since its deadline was set, and the value of
     * store_large_bytes_read when that wait began. */
    uint64_t large_bytes_before;
    bool has_awaited_disk;
    uint64_t held_bytes;    /* See request_hold_values. */
    bool doubts_record;     /* A causal write queries in order to find lost siblings. */
    bool needs_payload;     /* A read repair has to send the separate payload. */
    bool has_awaited_locks; /* Newer locks are ignored, and `wall_ms` stays. */
    struct upload *upload;  /* At the client's node, if the value was sent ahead; or NULL. */
    struct message_upload_name upload_name; /* Of the value; its id is 0 if there is none. */
    struct request_write write;
    struct forward forward; /* Valid in state REQUEST_FORWARDED. Last, because it is not cleared. */
};

/* -- Life cycle. */

/* Return a request in state REQUEST_LOADING, with a copy of `op` and a new id. `client_member` is
 * the node at which the operation began. */
struct request *request_new(struct coordinator *coordinator, const struct op *op,
                            uint16_t client_member);
/* Change the state of a request. The transition must be in the table in request.c. */
void request_move(struct coordinator *coordinator, struct request *request,
                  enum request_state state);
/* Return a request to state REQUEST_LOADING, with the current replicas and no responses. */
void request_reset(struct coordinator *coordinator, struct request *request);
/* Return true for a write that must not get a rank any more, because its client has left
 * (record/cutoff.h) or because it has met a long pause. */
bool request_is_overdue(const struct coordinator *coordinator, const struct request *request);
/* Fail such a write with OUTCOME_CLIENT_LEFT or OUTCOME_NO_QUORUM, and then return true. Every step
 * that ranks or forwards a write calls this first, so it does not matter where the write has
 * waited. */
bool request_fail_if_overdue(struct coordinator *coordinator, struct request *request);
/* Count large payloads of which the request keeps copies until it ends. If the requests of this
 * node already hold their share of memory-bytes and the operation has `may_postpone`, end the
 * request instead, and return false. */
MUST_CHECK bool request_hold_values(struct coordinator *coordinator, struct request *request,
                                    const struct version *versions, uint32_t count);
/* Deliver the result to the waiter or to the forwarding member, and free the request. */
void request_finish(struct coordinator *coordinator, struct request *request, enum outcome outcome);
/* Finish a request that reached only `got` of `needed` replicas. For OUTCOME_NO_QUORUM before the
 * write phase, the request waits instead if suspect replicas could complete the quorum. */
void request_fail(struct coordinator *coordinator, struct request *request, enum outcome outcome,
                  unsigned needed, unsigned got);
/* Call request_fail, because the replicas in `mask` do not form the quorum `need`. */
void request_fail_quorum(struct coordinator *coordinator, struct request *request,
                         enum outcome outcome, struct tally need, uint32_t mask);
/* Fail a request whose quorum is out of reach, or whose deadline has passed: with OUTCOME_UNCERTAIN
 * if it may have applied a write, and otherwise with `outcome`. */
void request_give_up(struct coordinator *coordinator, struct request *request,
                     enum outcome outcome);
/* Fail a request in state REQUEST_AWAITING_SUSPECTS if its wait is over, or else set its timer. */
void request_check_suspect_wait(struct coordinator *coordinator, struct request *request);
/* Free a forwarded request without a result. The caller has sent a refusal to its origin. */
void request_discard(struct coordinator *coordinator, struct request *request);
/* Free a request that is in no table, without a callback, when the node ends. */
void request_destroy(struct request *request);
/* Free all requests that are not forwarded, also those kept for reuse, without a callback. */
void request_release_all(struct coordinator *coordinator);

/* Return the request with this id, or NULL if it has ended or is forwarded. */
struct request *request_find(const struct coordinator *coordinator, uint64_t id);

/* Return the request that a round belongs to. */
static inline struct request *request_of_round(struct round *round)
{
    return CONTAINER_OF(round, struct request, round);
}

/* -- Properties of the operation. */

/* Return true if the request changes the key, as far as is known yet. */
bool request_writes(const struct request *request);
/* Return true if the payload of the request's new version is `op.value` itself. */
bool request_stores_value(const struct request *request);
/* Return true for RF.SET and RF.DEL, which replace exactly the versions in their context. */
bool request_is_causal(const struct request *request);
/* Return true for a causal write that must know of every write that a majority has acknowledged. It
 * first asks a majority, whose responses advance this node's hybrid clock, and show a collection
 * that this node lacks. */
bool request_asks_majority(const struct request *request);
/* Return true if the operation must be ordered with transactions: a linearizable read, SET, DEL,
 * flush, bulk write or causal write. */
bool request_is_ordered(const struct request *request);
/* Return true for a write that skips the query phase. Unless that phase was an earlier step, the
 * write is not linearizable. */
bool request_is_single_phase(const struct request *request);
/* Return true if the result depends on the stored versions: for everything but a plain SET. */
bool request_reads_key(const struct request *request);
/* Return true if read responses must carry values, and not only dots and timestamps. */
bool request_wants_payloads(const struct request *request);

/* Return true if the request queries all replicas, and waits for every ready one. */
static inline bool request_queries_all(const struct request *request)
{
    return request->op.kind == OP_EXPLAIN || request->op.kind == OP_RESOLVE_ORPHANS;
}

/* Return true if the operation concerns this node's own copy, so that it cannot be forwarded. */
static inline bool request_concerns_local_copy(const struct request *request)
{
    const struct op *op = &request->op;

    return op->kind == OP_RESOLVE_ORPHANS || op->kind == OP_DELETE_EXPIRED || op->is_local;
}

/* Return true if hints may count towards the request's write quorum (round/sloppy.h). */
bool request_is_sloppy(const struct request *request);
/* Return true if the request needs less free disk space: it deletes, moves the cursor of a
 * consumer, or only repairs. */
bool request_is_small(const struct request *request);

/* -- Replicas. */

/* Return the mask of the replicas that are ready and have enough free disk space. */
uint32_t request_writable(const struct request *request);

/* Return true if another replica in the request's scope is ready. */
static inline bool request_has_other_replica(const struct request *request)
{
    const struct round *round = &request->round;

    return replica_count(round_ready(round) & tally_members(round->r)) > 1;
}

/* Return the mask of the replicas whose record is known: this node, and those that responded. */
static inline uint32_t request_responders(const struct request *request)
{
    return request->round.counted | round_self_bit(&request->round);
}

/* Return true if those replicas form a write quorum. */
static inline bool request_has_w_responders(const struct request *request)
{
    return tally_is_met(request->round.w, request_responders(request));
}
