/* quorum/coordinator/coordinator.h - runs each operation as a request to R or W replicas (N/R/W).
 *
 * The algorithm is the atomic register of Attiya, Bar-Noy and Dolev (JACM 1995) on the replicas of
 * Dynamo (SOSP 2007, section 4.5). A write queries R replicas, and then stores on W replicas a
 * version that supersedes all that it saw. A read queries R replicas, and writes the value back
 * unless W replicas are known to hold it. model/quorum_model.py is the specification.
 *
 * A SET or a GET passes through these files, in this order:
 *
 *     coordinator.c   start the request, load the local record, and call the phases
 *     query.c         query phase: a quorum round that collects R responses
 *     decide.c        merge the responses, and check that they allow a decision
 *     operation.c     build the result; apply the new version locally
 *     read_repair.c   for a read: write the merged versions back, unless W replicas hold them
 *     replicate.c     write phase: a quorum round that collects W durable acknowledgements
 *
 * round/round.h sends the messages of both phases, record/tally.h counts the quorums, and
 * replica/replica.h answers at the other replicas. A replica that misses a write gets it by read
 * repair or anti-entropy, or by hinted handoff if the quorum is sloppy (round/sloppy.h).
 *
 * request.h describes a request and its states. The side cases have their own files:
 *
 *     admission.c     too few replicas, a full disk, an unreadable record
 *     forwarding.c    this node is not a replica of the key
 *     restart.c       a round times out, or the replicas change
 *     uploading.c     a large value must cross slow links
 *     bulk_request.c  a batch of new keys */
#pragma once

#include "base/list.h"
#include "quorum/coordinator/request.h"

struct bulk_writes;
struct group_commit;
struct counter_compaction;
struct env;
struct health;
struct locks;
struct orphan_set;
struct store;
struct summary;
struct vnodes;

/* The requests that this node coordinates or has forwarded. */
struct coordinator {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct orphan_set *orphans;
    struct health *health;
    struct store *store;
    struct locks *locks;
    struct bulk_writes *bulk_writes;
    struct rounds *rounds;
    const struct round_owner *owner; /* Tells the requests from the other users of rounds. */
    /* Runs a request from its first step. The side cases return to the main path through it. */
    void (*begin)(struct coordinator *coordinator, struct request *request);

    struct list uploading;     /* The requests in state REQUEST_UPLOADING, which are in no table. */
    struct list requests_free; /* Finished requests, kept for reuse. */
    size_t requests_free_count;
    uint64_t held_bytes;                    /* The sum of request->held_bytes. */
    uint32_t suspect_waits_count;           /* The requests in state REQUEST_AWAITING_SUSPECTS. */
    struct counter_compaction *compactions; /* Those that some replica may still lack. Owned. */
    uint32_t compactions_count;
    uint64_t siblings_quiet_until_ns; /* No refusal for too many siblings is logged before then. */
};

/* Initialize the coordinator. The arguments must outlive it. */
void coordinator_init(struct coordinator *coordinator, struct rounds *rounds,
                      struct bulk_writes *bulk_writes);
/* Free all memory. Requests in flight are dropped without a callback. */
void coordinator_release(struct coordinator *coordinator);
/* Start an operation, which is borrowed. The waiter is called exactly once, possibly before this
 * function returns. The outcome is OUTCOME_BUSY if too many requests are in flight, or if the
 * deadline of a graceful shutdown has passed. */
void coordinator_start(struct coordinator *coordinator, const struct op *op,
                       struct callback waiter);
/* Start the operation that member `from` has forwarded. That member receives a result or a
 * refusal. */
void coordinator_on_forward(struct coordinator *coordinator, uint16_t from,
                            const struct message *message);
/* Handle the result of an operation that this node has forwarded. A late one is ignored. */
void coordinator_on_result(struct coordinator *coordinator, uint16_t from,
                           const struct message *message);
/* Load the local record, and continue with the query phase (`state` is REQUEST_LOADING) or with the
 * decision (REQUEST_DECIDING). The request may have ended on return. */
void coordinator_load(struct coordinator *coordinator, struct request *request,
                      enum request_state state);
/* Return the number of requests that wait for suspect replicas to respond again. */
uint32_t coordinator_suspect_waits(const struct coordinator *coordinator);
