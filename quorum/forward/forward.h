/* quorum/forward/forward.h - passes a request to the member that serves it, and awaits the answer.
 *
 * Plain operations, the jobs of the scheduler and the reads of a transaction all travel this way.
 * The owner of a request encodes it and decodes the answer. The forwarder decides who gets it:
 *
 *     event                    a request that is repeatable      any other request
 *     the member refuses it    goes to the next replica          goes to the next replica
 *     the member is slow       also goes to the next replica     waits, or ends with FORWARD_LOST
 *     the member is lost       goes to the next replica          ends with FORWARD_LOST
 *     the epoch is outdated    ends with FORWARD_MOVED once this node knows the new epoch
 *
 * A request that is not repeatable is thus with at most one member that may apply it, and it ends
 * with FORWARD_UNSERVED only if no member has applied it or ever will.
 *
 * Any function that takes a struct forward may call its owner, which may free it. */
#pragma once

#include "quorum/env/conditions.h"
#include "quorum/env/pending.h"
#include "quorum/record/message.h"

struct forward;
struct vnodes;

/* The most members that work on one repeatable request at a time: a majority of the largest N. */
enum { FORWARD_TARGETS_MAX = 5 };

/* Which of several suitable replicas gets a request. The replicas in this node's region come before
 * all others. Among them, those in its rack come first unless they are slow. */
enum forward_order {
    /* A random one of the fast replicas, and never this node. */
    FORWARD_SPREAD,
    /* This node, or else the first one that is not very slow (env/snitch.h). All nodes of a rack
       normally agree on it, so their requests for one key meet there. */
    FORWARD_SELF_OR_FIRST,
};

/* A repeatable request that does not hedge gives one replica this part of its time. */
enum { FORWARD_PATIENCE_SHARES = 4 };

/* How a request may be forwarded. In the masks, bit i stands for replica i in the current epoch. */
struct forward_plan {
    uint16_t partition;
    enum forward_order order;
    enum disk_space fullest; /* A replica whose disk is fuller is a second choice. */
    uint32_t excluded;
    bool takes_any;  /* A replica that is joining or stopping is better than none. */
    bool regional;   /* If this node's region has complete replicas, only they can serve it. */
    bool repeatable; /* No harm is done if several members serve it. */
    bool hedges;     /* If repeatable: a member is slow once it takes longer than most reads. */
    bool abandons;   /* If not repeatable: the answer of a very slow member is not awaited. */
    bool may_upload; /* REFUSE_VALUE ends the request with FORWARD_CONGESTED. */
    uint64_t patience_ns; /* If not 0: a member that takes this long for the request is slow. */
};

/* What an answer says about the request. */
enum forward_answer {
    FORWARD_SERVED,
    FORWARD_REFUSED, /* Nothing was applied, and another replica should be tried. */
    FORWARD_FAILED,  /* No further member should be tried. */
};

/* Why a request has ended without an answer. */
enum forward_end {
    FORWARD_UNSERVED,  /* No replica or no time is left. Nothing was applied. */
    FORWARD_MOVED,     /* The partition has new replicas. Nothing was applied. */
    FORWARD_LOST,      /* The answer is missing. The request may have been applied, or may be. */
    FORWARD_CONGESTED, /* The member's links have no room for the value. Nothing was applied. */
};

/* The owner of one kind of request. */
struct forward_kind {
    enum message_type answer;
    /* Send the request to `member` with the id `forward->pending.id`. Serve it if `member` is this
     * node. */
    void (*send)(struct forward *forward, uint16_t member);
    /* Decode the answer of a member that has the request, and pass it to forward_settle. */
    void (*on_answer)(struct forward *forward, uint16_t from, const struct message *message);
    void (*on_end)(struct forward *forward, enum forward_end end);
};

/* The sender of a request that this node serves. */
struct forward_origin {
    uint16_t member; /* QUORUM_MEMBER_NONE: the request has not been forwarded. */
    uint64_t id;
};

/* The owner embeds this struct, and sets the first six fields before forward_start. It may read
 * `pending`, whose id is 0 before the start and after the end. */
struct forward {
    const struct forward_kind *kind;
    void *owner;
    struct vnodes *vnodes;
    struct forward_plan plan;
    const char *name; /* Of its span in a trace; NULL: "forward". */
    /* The request that waits for this one, for forward_note_transit; its id may be 0. */
    struct forward_origin parent;

    struct pending_request pending;
    uint16_t targets[FORWARD_TARGETS_MAX]; /* The members whose answers are awaited. */
    uint16_t targets_count;
    uint32_t tried; /* The replicas that have had the request in this epoch. */
    bool awaits_epoch;
    bool has_lost_target; /* The answer of a member that has the request is no longer awaited. */
    uint64_t epoch;       /* No target was sent the request in an earlier epoch. */
    uint64_t sent_ns;     /* Of the latest target. */
};

/* -- The sender. */

/* Return the best ready replica for `plan`, or QUORUM_MEMBER_NONE. Slow replicas may be probed. */
uint16_t forward_choose(struct vnodes *vnodes, const struct forward_plan *plan);
/* Return true if another member, which need not be a replica, is a good choice for a request about
 * `partition`: it is live, is not stopping, has disk space and is not very slow. */
bool forward_is_suitable(struct env *env, uint16_t member, uint16_t partition);
/* Send the request to `member` if that is live, and otherwise to the best replica. The request ends
 * with one call of on_end, with a true result of forward_settle, or with forward_cancel. */
void forward_start(struct forward *forward, uint16_t member, uint64_t deadline_ns);
/* Start a request that has ended unserved again at `at_ns`, with the same deadline. */
void forward_restart(struct forward *forward, uint64_t at_ns);
/* Act on the answer of `from`. Return true if the request has ended and this answer is its result.
 * That holds for a refusal too if no other member can be asked or is still to answer. */
MUST_CHECK bool forward_settle(struct forward *forward, uint16_t from, enum forward_answer answer);
/* End the request as at its deadline. */
void forward_expire(struct forward *forward);
/* End the request without a callback. Nothing happens if it has ended. */
void forward_cancel(struct forward *forward);
/* Return the request of `kind` with this id, or NULL. */
struct forward *forward_find(const struct env *env, const struct forward_kind *kind, uint64_t id);
/* Return the next request of `kind` in an iteration over the table of requests, or NULL. */
struct forward *forward_next(const struct env *env, const struct forward_kind *kind,
                             struct pending_iterator *iterator);

/* -- The receiver. */

/* Return the local time after which a write that `from` has forwarded in `message` must not begin.
 * The sender has then stopped waiting, and the write could overwrite later ones. `sent_ms` is the
 * sender's monotonic clock, or 0 if it is unknown, and `timeout_ms` counts from then. */
uint64_t forward_start_by_ns(const struct env *env, uint16_t from, const struct message *message,
                             uint64_t sent_ms, uint32_t timeout_ms);
/* Send `answer`, a result or a refusal, to the member that has forwarded a request. */
void forward_reply(struct env *env, struct forward_origin origin, struct message *answer);
/* Call pending_on_transit for the request `origin`, at its member or at this node. Nothing happens
 * if its id is 0. */
void forward_note_transit(struct env *env, struct forward_origin origin, enum transit_cause cause);
