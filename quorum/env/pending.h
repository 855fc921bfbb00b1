/* quorum/env/pending.h - the table of this node's requests in flight.
 *
 * A module that waits for other members embeds a struct pending_request in its own state. The table
 * gives the request an id, delivers the responses that repeat this id, and runs its timer. It moves
 * the deadline after a pause of the process and at a graceful shutdown.
 *
 * The owner provides the memory. Any callback may add and remove any request. Events that concern
 * all requests reach them in the order of their ids.
 *
 * A request belongs to the trace that is current when it is added, and its callbacks run in that
 * trace (tracer.h). */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "base/timers.h"
#include "quorum/env/tracer.h"
#include "quorum/record/message.h"

struct env;
struct pending_request;
struct replica_list;

/* The bit of an enum message_type in `responses`. */
#define PENDING_RESPONSE(type) (1ULL << (type))

/* A member has become live, suspect or down. env->members already has the new state. */
struct member_change {
    uint16_t member;
    bool was_live;
    bool reconnected; /* The member is live on a new connection, so messages may have been lost. */
};

/* What one kind of request does at each event. A callback is NULL if its event is of no concern. */
struct pending_kind {
    uint64_t responses; /* The types of message that on_response accepts. No other reaches it. */
    bool is_background; /* A refusal says nothing about how the member serves clients. */
    bool holds_trace;   /* The trace of a request is incomplete until the request is removed. */
    /* Any member may send any id, so the callback must check `from`. Each id of a MESSAGE_ACKS
     * arrives separately, in `message->request`. */
    void (*on_response)(struct pending_request *request, uint16_t from,
                        const struct message *message);
    /* The deadline has passed. The callback must remove the request or set a later deadline. A kind
     * without this callback has no deadline, not even at a shutdown. */
    void (*on_timeout)(struct pending_request *request);
    /* The time given to pending_wake_at has come, and the deadline has not. */
    void (*on_wake)(struct pending_request *request);
    void (*on_member)(struct pending_request *request, struct member_change change);
    /* A partition, which need not be that of the request, has a new epoch. */
    void (*on_epoch)(struct pending_request *request, uint16_t partition,
                     const struct replica_list *before);
    /* The process was paused, and the table has extended the deadline by `paused_ns`. */
    void (*on_resume)(struct pending_request *request, uint64_t paused_ns);
    /* What the request waits for has made progress, and the table has extended the deadline. The
     * callback tells whoever waits for this request, and must not remove any request. */
    void (*on_transit)(struct pending_request *request, enum transit_cause cause);
    /* A graceful shutdown has begun, and the table has shortened the deadline. */
    void (*on_drain)(struct pending_request *request);
};

/* The owner reads the fields, and changes them only through the functions below. All zero is a
 * request that is not in the table. Times are monotonic, and UINT64_MAX means never. */
struct pending_request {
    uint64_t id;          /* 0 if the request is not in the table. */
    uint64_t deadline_ns; /* Never after the deadline of a graceful shutdown. */
    uint64_t wake_ns;
    const struct pending_kind *kind;
    void *context;            /* The owning module. */
    struct trace_scope trace; /* The owner may set stages. The last one ends at the removal. */
    struct timer timer;
    struct list link;
};

/* Changes of epochs and members come in bursts, so they must not visit the requests that ignore
 * them. There may be a million watches. */
enum pending_list { PENDING_ON_EPOCH, PENDING_ON_MEMBER, PENDING_OTHERS, PENDING_LISTS };

struct pending_table {
    struct map by_id;
    /* A request is in the first list whose callback its kind has. The ids in a list ascend. */
    struct list lists[PENDING_LISTS];
};

/* The ids that were in the table when an iteration began. */
struct pending_iterator {
    const uint64_t *ids;
    size_t count;
};

/* Initialize an empty table. */
void pending_init(struct env *env);
/* Free the table. The requests belong to their owners and get no callback. */
void pending_release(struct env *env);

/* Add `request`, which must not be in the table, under a new id. `kind` is borrowed. */
void pending_add(struct env *env, struct pending_request *request, const struct pending_kind *kind,
                 void *context, uint64_t deadline_ns);
/* Remove `request`, and set its id to 0. Nothing happens if it is not in the table. */
void pending_remove(struct env *env, struct pending_request *request);
/* Let `request` belong to the current trace, if it is in the table and belongs to none. */
void pending_join_trace(struct env *env, struct pending_request *request);
/* Give `request` a new id, so that responses to its earlier messages are ignored. */
void pending_renumber(struct env *env, struct pending_request *request);
/* Move the deadline of `request` in either direction. */
void pending_set_deadline(struct env *env, struct pending_request *request, uint64_t deadline_ns);
/* Call on_wake once at `at_ns`, instead of at any time that was set before. */
void pending_wake_at(struct env *env, struct pending_request *request, uint64_t at_ns);

/* Return the request with this id, or NULL if there is none or it is of another kind. */
struct pending_request *pending_find(const struct env *env, const struct pending_kind *kind,
                                     uint64_t id);
/* Return true if the request with this id is of a kind with `is_background`. */
bool pending_is_background(const struct env *env, uint64_t id);
/* Begin an iteration over the requests of `kind`, or over all if it is NULL. The iterator is valid
 * until the step ends, and omits the requests that are added or renumbered meanwhile. */
struct pending_iterator pending_iterate(struct env *env, const struct pending_kind *kind);
/* Return the next request that is still in the table, or NULL at the end. */
struct pending_request *pending_next(const struct env *env, struct pending_iterator *iterator);
/* Return the request of `kind` that has the lowest id, or NULL. The cost is linear. */
struct pending_request *pending_first(const struct env *env, const struct pending_kind *kind);

/* Pass a response to the request with the id `message->request`. Return false if there is no such
 * request, or if it expects no message of this type. */
bool pending_on_response(struct env *env, uint16_t from, const struct message *message);
/* Each of these calls the callback of the same name for every request that has one. */
void pending_on_member(struct env *env, struct member_change change);
void pending_on_epoch(struct env *env, uint16_t partition, const struct replica_list *before);
/* Extend all deadlines by `paused_ns`, because responses may be waiting in the sockets. */
void pending_on_resume(struct env *env, uint64_t paused_ns);
/* Shorten all deadlines to env->drain_ns. */
void pending_drain(struct env *env);
/* Record that request `id` waits for a link or for a commit that has made progress. If its kind has
 * on_transit, its deadline is then no earlier than pending_transit_deadline_ns. The queue of a link
 * is served in order, and a request waits only for the locks that it has found on arrival, so the
 * extensions end. An unknown id, such as 0, is ignored. */
void pending_on_transit(struct env *env, uint64_t id, enum transit_cause cause);
/* Return the shortest time between two reports of progress to one request. A request that has
 * waited for less gets none, so the commits of a healthy cluster cause no reports. */
uint64_t pending_transit_interval_ns(const struct env *env);
/* Return the time until which a request waits whose message is in transit now. */
uint64_t pending_transit_deadline_ns(const struct env *env);
