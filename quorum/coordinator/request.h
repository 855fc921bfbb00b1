/* quorum/coordinator/request.h - one operation in flight at its coordinator.
 *
 *            start
 *              | not an owner ------------> FORWARDED ----> done
 *              v
 *         BEGINNING (own record) --one round--> WRITING
 *              v
 *           ASKING (R-1 others; again where an answer did not speak of a dot)
 *              v
 *          DECIDING (own record) --same, W hold it--> REVEALING (own copy durable) -> done
 *              |                 --read, differs----> REPAIRING (own copy durable) -> WRITING
 *              v
 *           WRITING (W durable acks) --------------> done
 */
#pragma once

#include "base/arena.h"
#include "base/list.h"
#include "quorum/env/timers.h"
#include "quorum/record/blob_ref.h"
#include "quorum/record/counter.h"
#include "quorum/record/dotset.h"
#include "quorum/record/merge.h"
#include "quorum/record/object.h"
#include "quorum/record/op.h"
#include "quorum/record/replicas.h"

struct coordinator;

enum request_state {
    REQUEST_BEGINNING,
    REQUEST_ASKING,
    REQUEST_DECIDING,
    REQUEST_REVEALING,
    REQUEST_REPAIRING,
    REQUEST_WRITING,
    REQUEST_FORWARDED,
    REQUEST_WAITING, /* Whom we passed it to knows newer owners: it begins again with them. */
    REQUEST_HOPING,  /* Too few owners, but some are only silent: see coordinator/request.c. */
};

/* Our place among the owners when we are none any more: a bit that is in no set. */
enum { REQUEST_NO_OWNER = 31 };

/* Which of R and W is asked for. */
enum { NEED_R = 1, NEED_W = 2 };

/* Goes through all requests that there are now, oldest first, whatever ends or begins meanwhile:
 *
 *     struct request_walk walk = request_walk(quorum);
 *     for (struct request *request; (request = request_next(quorum, &walk)) != NULL;) */
struct request_walk {
    const uint64_t *ids;
    size_t count, at;
};

/* `on_done` is called once with `context` and `token`; the result is borrowed. NULL: no callback.
 */
struct op_waiter {
    void (*on_done)(void *context, uint64_t token, const struct op_result *result);
    void *context;
    uint64_t token;
};

/* The member that forwarded the request to this node. */
struct request_origin {
    uint16_t member;          /* QUORUM_MEMBER_NONE: the request began on this node. */
    uint64_t id;              /* The id of the request on that member. */
    uint64_t begins_until_ns; /* A forwarded write must begin by then; 0: no limit. */
};

/* The replicas to which this node has forwarded the request. */
struct request_forward {
    uint16_t to;
    uint16_t before; /* The first one, if a read was hedged; else QUORUM_MEMBER_NONE. */
};

/* The query phase. Masks have bit i set for replica i. */
struct request_query {
    uint32_t asked, answered;
    uint16_t questions; /* The number of read requests sent so far. */
    bool hedged;
    uint64_t asked_ns;    /* When the first read requests were sent; 0: others have followed. */
    uint64_t alone_at_ns; /* Until then more than R replicas are awaited (notfound.h); 0: never. */
    uint8_t alone_r[2];   /* The number that suffices afterwards, for each replica set. */

    /* Our own record when the phase began. */
    struct dot *mine;
    uint32_t mine_count;
    bool held;       /* It had a version. */
    bool held_value; /* It had a version other than a tombstone. */
    bool ends;       /* A version expires about now, by some member's clock. */

    const struct version *known; /* Every version that any response has carried. */
    uint32_t known_count;
    struct response answers[QUORUM_REPLICAS_MAX]; /* Last: only the entries in use are cleared. */
};

/* The write phase. Masks have bit i set for replica i. */
struct request_write {
    struct message *round; /* The replicated write or read repair, kept for resending. */
    uint32_t sent;         /* It was sent over the current connection. */
    uint32_t acked;
    /* Sloppy quorum. */
    uint32_t hinted;                         /* A hint for the replica is durable. */
    uint32_t offered;                        /* Bit k: fallback k was sent a hint. */
    uint16_t fallbacks[QUORUM_REPLICAS_MAX]; /* The member that stores the hint for replica i. */
};

/* A write whose timestamp was chosen in advance: write_at.h. */
struct request_stamped {
    bool overtaken;   /* A newer write exists, so the request only reads. */
    bool asks_owners; /* All replicas are queried. */
    bool stale;       /* A replica has refused the timestamp as too old. */
    uint64_t floor;   /* The GC watermark when the query phase began. */
    uint64_t top;     /* The highest timestamp in our record at that time. */
};

/* An increment, or a counter compaction. */
struct request_counter {
    const struct counter_update *counted; /* What the request writes. */
    bool folds;                           /* The request is a compaction: an increment by zero. */
};

struct request {
    struct timer timer;
    struct list free_link;
    uint64_t id;
    enum request_state state;
    struct op op; /* Its pointers are into `arena`. */
    struct op_waiter waiter;
    struct arena arena;
    uint64_t key_hash; /* The cache_hash of the key, for prefetching. */

    /* The replicas. While the partition moves, index 1 of each pair is for the old set. */
    uint16_t partition;
    uint64_t epoch; /* The partition's epoch when the request began or was forwarded. */
    const uint16_t *owners;
    unsigned owners_count, self;
    uint16_t sets[2];   /* Bit i: replica i is in the set. */
    uint8_t r[2], w[2]; /* The quorum sizes. */
    uint32_t failed;    /* Bit i: replica i has refused the request, or is unreachable. */

    uint64_t start_ns, deadline_ns;
    int64_t wall_ms;        /* When the query phase began; versions expire by this time. */
    uint64_t wait_sequence; /* The batch that must be durable before the request proceeds. */

    bool idle;            /* A write has found nothing to change, and only reads. */
    enum outcome verdict; /* The outcome to report in state REQUEST_REVEALING. */
    struct op_result result;
    const struct blob_ref *kept; /* The large values that are pinned until the request ends. */
    uint32_t kept_count;

    struct request_origin origin;
    struct request_forward forward;
    struct request_stamped stamped;
    struct request_counter counter;
    struct request_write write;
    struct request_query query; /* Last, because of its `answers`. */
};

/* Return an empty request with a new id, registered in the coordinator's table. */
struct request *request_new(struct coordinator *coordinator);
/* Unpin the large values of an unlinked request, and recycle its memory. */
void request_free(struct coordinator *coordinator, struct request *request);
/* Return the time at which the request is given up. */
uint64_t request_until_ns(const struct coordinator *coordinator, const struct request *request);
/* It may write this large value: keep the pieces until it ends, however long it waits. */
void request_pin_blob(struct coordinator *coordinator, struct request *request,
                      const struct blob_ref *ref);
struct request *request_find(struct coordinator *coordinator, uint64_t id);
/* It changes the key, as far as is known. */
bool request_writes(const struct request *request);
/* A touch that lets the value end now: it deletes, as in Redis, and ranks as a delete. */
bool request_ends(const struct request *request);
/* RF.SET and RF.DEL: they replace what their context names, and nothing else. */
bool request_is_causal(const struct request *request);
/* It goes by what was there: all but a SET that says nothing of it. */
bool request_looks(const struct request *request);
/* A write that takes part in the total order of its key. */
bool request_two_rounds(const struct request *request);
/* The same with `spare` others that may stand in for any owner. False: *needed and *got say what
 * the first set lacks. */
bool request_suffices(const struct request *request, uint32_t mask, unsigned spare, int need,
                      unsigned *needed, unsigned *got);
/* Bit i: owner i is this node or live. */
uint32_t request_live(const struct coordinator *coordinator, const struct request *request);
/* Of these, the ones that are not SYNCING: they answer and acknowledge. */
uint32_t request_ready(const struct coordinator *coordinator, const struct request *request);
bool request_deletes(const struct request *request);
/* Bit i: owner i has room for what the request writes, as far as is known. */
uint32_t request_room(const struct coordinator *coordinator, const struct request *request);
/* Those of request_ready that have room for what the request writes. */
uint32_t request_writable(const struct coordinator *coordinator, const struct request *request);
/* End as at the deadline. */
void request_give_up(struct coordinator *coordinator, struct request *request);
uint32_t request_self_bit(const struct request *request);
/* The one outcome; the request is gone afterwards. */
void request_finish(struct coordinator *coordinator, struct request *request, enum outcome outcome);
void request_fail(struct coordinator *coordinator, struct request *request, enum outcome outcome,
                  unsigned needed, unsigned got);
/* Fail because the owners in `mask` are too few for R or W (`need`). */
void request_fail_short(struct coordinator *coordinator, struct request *request,
                        enum outcome outcome, int need, uint32_t mask);
/* Take the partition's owners as they are now. */
void request_take_owners(struct coordinator *coordinator, struct request *request);
/* Wake the request at `at_ns`, at its deadline at the latest. */
void request_arm(struct coordinator *coordinator, struct request *request, uint64_t at_ns);
struct request_walk request_walk(struct coordinator *coordinator);
struct request *request_next(struct coordinator *coordinator, struct request_walk *walk);
/* Nothing has been shown or written yet: forget all answers. */
void request_forget_answers(struct request *request);
/* A write that shows nothing of the old value needs dots and timestamps only. */
bool request_wants_payloads(const struct request *request);
/* An answer is here and waits for a large value: the request does so too, until then at least. */
void request_extend_deadline(void *context, uint64_t id, uint64_t until_ns);
void requests_release(struct coordinator *coordinator);
/* Take a request out of the table and stop its timer. The caller then calls request_free. */
void request_unlink(struct coordinator *coordinator, struct request *request);
/* Pass `result` to the waiter, if it has a callback. */
void op_waiter_notify(const struct op_waiter *waiter, const struct op_result *result);

/* All owners are asked, and everyone who is there is waited for. */
static inline bool request_asks_all(const struct request *request)
{
    return request->op.kind == OP_EXPLAIN || request->op.kind == OP_RESOLVE_ORPHANS;
}

/* The owners in `mask` are `needed` of every set: request->r or request->w. */
static inline bool request_met(const struct request *request, uint32_t mask,
                               const uint8_t needed[2])
{
    return replica_count(mask & request->sets[0]) >= needed[0] &&
           (request->sets[1] == 0 || replica_count(mask & request->sets[1]) >= needed[1]);
}
