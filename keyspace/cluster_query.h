/* keyspace/cluster_query.h - the queries to the cluster whose results a client awaits.
 *
 *     handler -> operation_query -> clients_io.query -> keyspace_query, or a module of node/
 *     handler <- operation_on_result <- query.waiter  <-'
 *
 * A new query needs a kind here, and a case in keyspace_query or, if the node answers it, in
 * node/wiring.c.
 *
 * A query is borrowed for the call that starts it. Its waiter runs exactly once, possibly before
 * that call returns, and also if the client has disconnected. The exception is a node that is freed
 * first: it drops its queries without running their waiters. */
#pragma once

#include "base/callback.h"
#include "keyspace/snapshot/request.h"
#include "quorum/record/changes_query.h"
#include "quorum/record/multikey_op.h"
#include "quorum/record/op.h"
#include "quorum/record/txn_request.h"

struct barrier_request;
struct kept_request;
struct server_request;

/* Each comment gives the argument of the query and the type of its result. */
enum cluster_query_kind {
    /* The keyspace answers these. */
    CLUSTER_QUERY_OPERATION,   /* `op`, on one key -> struct op_result */
    CLUSTER_QUERY_TRANSACTION, /* `transaction` -> struct txn_result */
    CLUSTER_QUERY_LIST,        /* `list`, for one page of keys -> struct list_result */
    CLUSTER_QUERY_COUNT,       /* `count`, of all keys -> struct count_result */
    CLUSTER_QUERY_RANGE_LOCK,  /* `range_lock`, of a flush -> struct range_result */
    CLUSTER_QUERY_CHANGES,     /* `changes`, of a consumer or backup -> struct changes_result */
    CLUSTER_QUERY_LOG,         /* `log`, of this node -> struct log_page */
    CLUSTER_QUERY_FLUSHED,     /* `flushed`, to this node -> struct encoded_reply */

    /* The node answers these. */
    CLUSTER_QUERY_SNAPSHOT,        /* `snapshot`, of one connection -> struct encoded_reply */
    CLUSTER_QUERY_SHARE_USERS,     /* `catalog`, for all nodes -> struct users_shared */
    CLUSTER_QUERY_SERVERS,         /* `server`, to other nodes -> struct member_responses */
    CLUSTER_QUERY_DURABLE,         /* Waits until all that is stored so far is durable -> true */
    CLUSTER_QUERY_BARRIER,         /* `barrier`, to other nodes -> their struct client_counts */
    CLUSTER_QUERY_MEMBER_SNAPSHOT, /* `snapshot`, on any member -> struct snapshot_member_reply */
    CLUSTER_QUERY_RESERVE_USERS,   /* -> uint64_t: the version of the next catalog; 0 on failure */
};

struct cluster_query {
    enum cluster_query_kind kind;
    union {
        const struct op *op;
        const struct txn_request *transaction;
        const struct list_query *list;
        struct count_query count;
        const struct range_lock_query *range_lock;
        const struct changes_query *changes;
        const struct log_query *log;
        const struct kept_request *flushed;
        struct {
            uint64_t client;
            const struct snapshot_request *request;
            uint16_t member; /* Only for CLUSTER_QUERY_MEMBER_SNAPSHOT. */
        } snapshot;
        struct bytes catalog;
        const struct server_request *server;
        const struct barrier_request *barrier;
    };
    struct callback waiter;
    uint64_t span; /* Of the request's trace, or 0. */
};

struct snapshot_member_reply {
    uint16_t member;
    struct encoded_reply reply;
};

/* One body per member index, which is empty if the member has not responded. */
struct member_responses {
    const struct bytes *bodies;
    unsigned count;
};
