/* quorum/coordinator/request.h - one operation in flight at its coordinator.
 *
 * The coordinator owns every request. A request ends in request_finish, request_fail or
 * request_discard, so a pointer to it is invalid after any call that "may end the request".
 * request_move in request.c has a drawing of the states.
 *
 * A replica mask has bit i set for `request->replicas[i]`. While a partition moves, it has a new
 * and an old replica set, and a quorum is needed in both. */
#pragma once

#include "base/arena.h"
#include "base/callback.h"
#include "base/list.h"
#include "base/timers.h"
#include "quorum/record/blob_ref.h"
#include "quorum/record/counter.h"
#include "quorum/record/dotset.h"
#include "quorum/record/merge.h"
#include "quorum/record/object.h"
#include "quorum/record/op.h"
#include "quorum/record/replicas.h"

struct coordinator;

/* What a request is waiting for. */
enum request_state {
    REQUEST_LOADING,           /* The local record, before the query phase. */
    REQUEST_QUERYING,          /* R read responses. */
    REQUEST_DECIDING,          /* The local record, after the query phase. */
    REQUEST_REPLYING,          /* The local sync of the data that the result shows. */
    REQUEST_REPAIRING,         /* The local sync of a read repair, before it is sent. */
    REQUEST_WRITING,           /* W durable acknowledgements. */
    REQUEST_FORWARDED,         /* The result from the replica that coordinates. */
    REQUEST_AWAITING_EPOCH,    /* A newer placement, which that replica already has. */
    REQUEST_AWAITING_SUSPECTS, /* A message from suspect replicas that the quorum needs. */
    REQUEST_AWAITING_INTENTS,  /* The resolution of the intents that the query has found. */
    REQUEST_DONE,              /* Nothing: the request is about to be freed. */
};

/* The value of `request->self` on a node that is not a replica. Its bit is in no replica set. */
enum { REQUEST_NOT_REPLICA = 31 };

/* Flags that select the read quorum, the write quorum, or both. */
enum { NEED_R = 1, NEED_W = 2 };

/* Visits the requests that exist at its creation, oldest first. Requests may end meanwhile.
 *
 *     struct request_iterator all = request_iterate(coordinator);
 *     for (struct request *request; (request = request_next(coordinator, &all)) != NULL;) */
struct request_iterator {
    const uint64_t *ids;
    size_t count, at;
};

/* The coordinator's own copy of the key. It is valid during the current step only. */
struct local_record {
    const struct object *object;
    uint64_t sequence; /* The batch that must be durable before the record may be shown. */
};

/* The member that forwarded the request to this node. */
struct request_origin {
    uint16_t member;      /* QUORUM_MEMBER_NONE: the request began on this node. */
    uint64_t id;          /* The id of the request on that member. */
    uint64_t start_by_ns; /* A forwarded write must be applied by then; 0: no limit. */
};

/* The members to which this node has forwarded the request. */
struct request_forward {
    uint16_t to;
    uint16_t first; /* The earlier target of a hedged read; else QUORUM_MEMBER_NONE. */
};

/* The state of the query phase. */
struct request_query {
    uint32_t queried, responded; /* Replica masks. */
    uint16_t sent_count;         /* The number of read requests so far, which numbers the next. */
    bool hedged;
    uint64_t sent_ns; /* When the first read requests were sent; 0 once others have followed. */
    uint64_t extended_until_ns; /* Until then `r` is raised (query.c); 0: it is not raised. */
    uint8_t base_r[2];          /* The value of `r` after that time. */

    /* The local record at the start of the phase. */
    struct dot *dots; /* The dots that read requests carry. */
    uint32_t dots_count;
    bool had_version;
    bool had_value;    /* It had a version other than a tombstone. */
    bool expires_soon; /* A version is within the clock drift of its expiry time. */

    const struct version *known; /* Every version that any response has carried. */
    uint32_t known_count;
    struct response responses[QUORUM_REPLICAS_MAX]; /* Last: only the entries in use are cleared. */
};

/* The state of the write phase. */
struct request_write {
    struct message *message;    /* The replicated write or read repair, kept for resending. */
    struct message *short_form; /* If not NULL, it is sent until a replica asks for `message`. */
    uint32_t sent;              /* Replica mask: sent over the current connection. */
    uint32_t acked;             /* Replica mask: the write is durable there. */
    /* Sloppy quorum. */
    uint32_t hinted;                         /* Replica mask: a hint for the replica is durable. */
    uint32_t offered;                        /* Bit k: fallback k was sent a hint. */
    uint16_t fallbacks[QUORUM_REPLICAS_MAX]; /* The member that stores the hint for replica i. */
};

/* The state of an increment or a counter compaction. */
struct request_counter {
    const struct counter_update *counted; /* The counter that the request writes. */
    bool compacts;                        /* The request is a compaction: an increment by zero. */
};

/* The state of a read that has met the intents of transactions (decide.c). */
struct request_intents {
    uint32_t waits;  /* The number of waits so far. */
    bool resolved;   /* The last wait has ended, so newer intents are ignored. */
    int64_t wall_ms; /* The start of the query phase before that wait. */
};

struct request {
    struct timer timer; /* Always set, to the deadline at the latest. */
    struct list free_link;
    uint64_t id;
    enum request_state state; /* Only request_move changes it. */
    struct op op;             /* Its pointers are into `arena`. */
    struct callback waiter;
    struct arena arena; /* Freed when the request ends. */
    uint64_t key_hash;  /* The cache_hash of the key, for prefetching. */

    /* The replicas. Index 0 of each pair is for the new set, and index 1 for the old one. */
    uint16_t partition;
    uint64_t epoch;           /* The partition's epoch when the request began or was forwarded. */
    const uint16_t *replicas; /* Member numbers, borrowed from the placement. */
    unsigned replicas_count;
    unsigned self;      /* The index of this node in `replicas`, or REQUEST_NOT_REPLICA. */
    uint16_t sets[2];   /* Replica masks. The old set is empty unless the partition moves. */
    uint8_t r[2], w[2]; /* The quorum sizes. */
    uint32_t failed;    /* Replica mask: has refused the request, or is unreachable. */

    uint64_t start_ns, deadline_ns;
    struct stopwatch stopwatch; /* Charged at each change of the state. */
    int64_t wall_ms;        /* The start of the query phase. TTLs are compared with this time. */
    uint64_t wait_sequence; /* The batch that must be durable before the request proceeds. */

    bool read_only;       /* A write has found nothing to change, and continues as a read. */
    enum outcome outcome; /* The outcome to report in state REQUEST_REPLYING. */
    struct op_result result;
    const struct blob_ref *pinned; /* The large values that are pinned until the request ends. */
    uint32_t pinned_count;

    struct request_origin origin;
    struct request_forward forward;
    struct request_counter counter;
    struct request_intents intents;
    struct request_write write;
    struct request_query query; /* Last, because of its `responses`. */
};

/* -- Life cycle. */

/* Return a registered request in state REQUEST_LOADING, with a copy of `op` and a new id. Its timer
 * calls `on_timer` with the coordinator as the context. */
struct request *request_new(struct coordinator *coordinator, const struct op *op,
                            void (*on_timer)(void *context, struct timer *timer));
/* Change the state of a request. The transition must be in the table in request.c. */
void request_move(struct coordinator *coordinator, struct request *request,
                  enum request_state state);
/* Return a request to state REQUEST_LOADING, with the current replicas and no responses. */
void request_reset(struct coordinator *coordinator, struct request *request);
/* Give a request a new id, so that the responses and callbacks for the old one are ignored. */
void request_renumber(struct coordinator *coordinator, struct request *request);
/* Fail a write with OUTCOME_NO_QUORUM if it has met a long pause, and then return true. */
bool request_fail_if_overdue(struct coordinator *coordinator, struct request *request);
/* Discard all responses, failures and acknowledgements. The write phase must not have begun. */
void request_clear_responses(struct request *request);
/* Deliver the result to the waiter or to the forwarding member, and free the request. */
void request_finish(struct coordinator *coordinator, struct request *request, enum outcome outcome);
/* Finish a request that reached only `got` of `needed` replicas. For OUTCOME_NO_QUORUM before the
 * write phase, the request waits instead if suspect replicas could complete the quorum. */
void request_fail(struct coordinator *coordinator, struct request *request, enum outcome outcome,
                  unsigned needed, unsigned got);
/* Call request_fail, because the replicas in `mask` are too few for the quorums in `need`. */
void request_fail_quorum(struct coordinator *coordinator, struct request *request,
                         enum outcome outcome, int need, uint32_t mask);
/* Fail a request as at its deadline: with OUTCOME_UNCERTAIN if it may have applied a write, and
 * otherwise with OUTCOME_NO_QUORUM. */
void request_time_out(struct coordinator *coordinator, struct request *request);
/* Free a forwarded request without a result. The caller has sent a refusal to its origin. */
void request_discard(struct coordinator *coordinator, struct request *request);
/* Free all requests, in flight or kept for reuse, without a callback. */
void request_release_all(struct coordinator *coordinator);
/* Return a copy of `versions` that lasts as long as the request. Large values are pinned. */
struct version *request_keep_versions(struct coordinator *coordinator, struct request *request,
                                      const struct version *versions, uint32_t count);

/* -- Lookup. */

/* Return the request with this id, or NULL if it has ended. */
struct request *request_find(struct coordinator *coordinator, uint64_t id);
/* Return an iterator over all requests. It is valid during the current step. */
struct request_iterator request_iterate(struct coordinator *coordinator);
/* Return the next request that is still in flight, or NULL after the last. */
struct request *request_next(struct coordinator *coordinator, struct request_iterator *iterator);
/* Return the version with this dot from `local` or from a read response, or NULL. */
const struct version *request_find_version(const struct request *request,
                                           const struct object *local, struct dot dot);

/* -- Time. */

/* Return the time at which the request fails. A graceful shutdown can make it earlier. */
uint64_t request_deadline_ns(const struct coordinator *coordinator, const struct request *request);
/* Set the request's timer to `at_ns`, or to its deadline if that is earlier. */
void request_set_timer(struct coordinator *coordinator, struct request *request, uint64_t at_ns);
/* Postpone the deadline of request `id` to `until_ns`, while a response waits for a large value.
 * `context` is the coordinator. An unknown id is ignored. */
void request_extend_deadline(void *context, uint64_t id, uint64_t until_ns);

/* -- Properties of the operation. */

/* Return true if the request changes the key, as far as is known yet. */
bool request_writes(const struct request *request);
/* Return true if the operation removes data. Such an operation needs less free disk space. */
bool request_deletes(const struct request *request);
/* Return true for RF.SET and RF.DEL, which replace exactly the versions in their context. */
bool request_is_causal(const struct request *request);
/* Return true if the operation must be ordered with transactions: a linearizable read, SET, DEL or
 * flush. */
bool request_is_ordered(const struct request *request);
/* Return true for a write that skips the query phase. Such a write is not linearizable. */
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

/* -- Replicas and quorums. */

/* Take the replicas, R and W from the current placement. Replica masks are not adjusted. */
void request_set_replicas(struct coordinator *coordinator, struct request *request);
/* Return the mask of the replicas that are reachable, including this node. */
uint32_t request_live(const struct coordinator *coordinator, const struct request *request);
/* Return the mask of the live replicas that count in quorums, because they are not catching up. */
uint32_t request_ready(const struct coordinator *coordinator, const struct request *request);
/* Return the mask of the replicas that last reported enough free disk space for this request. */
uint32_t request_with_space(const struct coordinator *coordinator, const struct request *request);
/* Return the mask of the replicas that are ready and have enough free disk space. */
uint32_t request_writable(const struct coordinator *coordinator, const struct request *request);
/* Return true if the replicas in `mask`, plus `ballast` fallbacks, form the quorums in `need`.
 * `needed` and `got` receive the counts of the first set that falls short, or of the last set. */
bool request_check_quorum(const struct request *request, uint32_t mask, unsigned spare, int need,
                          unsigned *needed, unsigned *got);

/* Return the mask that contains only this node. */
static inline uint32_t request_self_bit(const struct request *request)
{
    return 1U << request->self;
}

/* Return the mask of the replicas whose record is known: this node, and those that responded. */
static inline uint32_t request_responders(const struct request *request)
{
    return request->query.responded | request_self_bit(request);
}

/* Return true if `mask` has enough replicas of each set. `needed` is request->r or request->w. */
static inline bool request_has_quorum(const struct request *request, uint32_t mask,
                                      const uint8_t needed[2])
{
    return replica_count(mask & request->sets[0]) >= needed[0] &&
           (request->sets[1] == 0 || replica_count(mask & request->sets[1]) >= needed[1]);
}
