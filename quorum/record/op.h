/* quorum/record/op.h - one operation on one key, and its result. */
#pragma once

#include "base/bytes.h"
#include "base/stopwatch.h"
#include "quorum/record/cutoff.h"
#include "quorum/record/dotset.h"
#include "quorum/record/key_state.h"
#include "quorum/record/object.h"
#include "quorum/record/outcome.h"

enum op_kind {
    OP_GET,        /* Returns the winning version, if any. */
    OP_SET,        /* A plain (last write wins) write. */
    OP_DEL,        /* A plain delete; reports whether a live value existed. */
    OP_CAUSAL_GET, /* Returns all siblings and the context. */
    OP_CAUSAL_SET, /* Replaces exactly the versions in the context. */
    OP_CAUSAL_DEL,
    OP_EXPIRE,          /* Updates the TTL: see enum ttl_flag. */
    OP_INCREMENT,       /* The INCR family; `value` is the amount. */
    OP_DELETE_EXPIRED,  /* Deletes expired counters, compacts a convergent collection, or evicts. */
    OP_EXPLAIN,         /* Returns each replica's versions, for diagnosis. */
    OP_BULK_WRITE,      /* `value` is a batch (bulk.h), and `key` is its first key. */
    OP_EDIT,            /* Changes a convergent collection; `value` is for quorum_io.edit. */
    OP_RESOLVE_ORPHANS, /* See vnode/orphan_set.h. Never forwarded. */
};

/* The flags of OP_EXPIRE. Conditions are evaluated on the result of the query phase, so two
 * concurrent updates may both succeed; the higher rank then wins. */
enum ttl_flag {
    TTL_NX = 1,       /* Only if the key has no TTL. */
    TTL_XX = 2,       /* Only if the key has a TTL. */
    TTL_GT = 4,       /* Only to a later time; no TTL counts as infinite. */
    TTL_LT = 8,       /* Only to an earlier time. */
    TTL_PERSIST = 16, /* Remove the TTL. */
    TTL_ENDS = 32,    /* The time had passed on the client's node: delete the key. */
};

/* A replica performs a forwarded SET, DEL or flush in two steps (rule 25 of model/txn_model.py),
 * each of which can be repeated at another replica. */
enum op_step {
    OP_STEP_ALL,   /* The whole operation. */
    OP_STEP_QUERY, /* Only the query phase. If the result `needs_write`, it describes the version.
                    */
    OP_STEP_WRITE, /* Only the write phase: a version with `rank` that replaces the `context`. */
};

/* One entry of a causal context: a version that the client has seen. */
struct seen_dot {
    struct dot dot;
    uint64_t timestamp;
};

/* One operation on one key. Borrowed during coordinator_start, which copies what it needs. */
struct op {
    enum op_kind kind;
    bool one_round;    /* consistency=quorum: writes do not query, reads do not wait for repair. */
    bool sloppy;       /* A one-round write may count hints on fallbacks toward W. */
    bool regional;     /* R and W count only the replicas in the region of the client's node. */
    bool keep_expiry;  /* SET ... KEEPTTL: keep the expiry time of the replaced version. */
    bool want_old;     /* SET ... GET, GETEX: the result carries the old value. */
    bool string_only;  /* A write that fails with OUTCOME_WRONG_TYPE if it finds a collection. */
    uint8_t ttl_flags; /* OP_EXPIRE: flags of enum ttl_flag. */
    bool is_float;     /* OP_INCREMENT: the command is INCRBYFLOAT. */
    bool restores;     /* OP_CAUSAL_SET: allow as many siblings as concurrent writes can leave. */
    bool compares;     /* OP_GET: a second replica is asked even if R is 1. */
    bool wants_state;  /* A read: the result carries `state`. */
    bool removes;      /* OP_EDIT: the command only removes, so it may use the disk's reserve. */
    bool compacts;     /* OP_DELETE_EXPIRED: the key has a convergent collection. */
    bool evicts;       /* OP_DELETE_EXPIRED: delete the key if it has only the `context`. */
    bool announces;    /* OP_DELETE_EXPIRED: only log the expiry (sibling_unannounced_ms). */
    bool wants_access; /* OP_GET: the result carries `access`. */
    bool is_local;     /* Fail instead of forwarding, so that this replica's copy takes part. */
    uint8_t r, w;      /* 0: the default. Reduced if there are fewer replicas. */
    /* In each replica set, R and W are the defaults or a majority, whichever is larger. */
    bool needs_majority;
    uint32_t timeout_ms;
    uint32_t waited_ms; /* Time already spent; shortens the wait for suspect replicas. */
    int64_t expiry_ms;  /* Unix ms; 0: never. In the past with TTL_ENDS. */
    struct bytes key;   /* Encoded by key_encode. */
    struct bytes value;
    const struct seen_dot *context;
    uint32_t context_count;
    struct rank floor; /* A causal write: that of the context (sibling.h). */
    /* A read: strings of at least this size need not be loaded or returned; 0: none. */
    uint32_t omitted_size_min;
    /* A read: if a repair has no room for its large values, end with OUTCOME_BUSY and their size in
     * `omitted_size`. The caller repeats the read in its turn. This is not sent to other members.
     */
    bool may_postpone;
    /* The member that has asked for the operation, and the mask of the replicas for which it can be
     * the relay (env/relay.h). These are not sent to other members. */
    uint16_t relay;
    uint32_t relay_reaches;
    enum op_step step;
    struct rank rank;
    /* The id of a local request that waits for this one, for pending_on_transit; 0: none. */
    uint64_t parent;
    /* That of the client, or NULL. It is not copied, and not sent to other members. */
    struct cutoff *cutoff;
};

/* The numbers are on the wire (redis/types/key_uses.h). */
enum key_use_kind {
    KEY_USE_NONE,
    KEY_USE_ACCESS,  /* A command has found the key. */
    KEY_USE_TOUCH,   /* An access that counts even with CLIENT NO-TOUCH. */
    KEY_USE_REPLACE, /* A command has written the key, which may not have existed. */
    KEY_USE_FORGET,  /* The earlier uses no longer matter, as after a delete. */
    KEY_USE_RESTORE, /* `idle_s` and `frequency` take the place of the earlier uses. */
};

enum { KEY_FREQUENCY_NEW = 5 }; /* As in Redis, so that a new key is not the first to go. */

/* A use of a key by a client. */
struct key_use {
    uint64_t position; /* The result of key_position. */
    uint32_t idle_s;
    uint8_t frequency;
    uint8_t database;
    uint8_t kind; /* enum key_use_kind. */
};

/* What a node knows of the use of a key: keyspace/eviction/access.h. */
struct key_access {
    int64_t used_ms;   /* The last read or write, in Unix ms. */
    uint8_t frequency; /* The counter of the LFU policies. */
};

/* One replica in the result of OP_EXPLAIN. */
struct replica_view {
    uint16_t member;
    bool live, answered, unreadable;
    const struct version *versions; /* Without payloads. */
    uint32_t versions_count;
};

/* The result of an operation. Everything is borrowed for the duration of the callback. */
struct op_result {
    enum outcome outcome;
    bool settled;      /* One-round GET: every replica has the result or something newer. */
    bool held;         /* The result, or the write, is durable on W replicas. */
    bool plain;        /* GET: the value comes from one SET, without increments or TTL updates. */
    bool valueless;    /* GET: counters or a convergent collection, which add to older versions. */
    bool found;        /* GET, SET ... GET, DEL: a live value existed. */
    bool needs_write;  /* OP_STEP_QUERY: see `timestamp`, `context`, and for a flush `value`. */
    bool only_reads;   /* The operation, or this step of it, writes nothing. Not on the wire. */
    bool has_siblings; /* GET: the key has further values. */
    uint8_t type;      /* The enum value_type of the value found. */
    uint16_t slot;
    uint16_t partition;
    uint16_t blocking_partition; /* BLOCKED: the partition without a quorum. */
    uint64_t epoch;              /* The partition's epoch. */
    uint8_t needed, got; /* The replicas or fallbacks that were needed, and that responded. */
    uint8_t fallbacks;   /* How many of `got` were hints on fallbacks. */
    uint32_t waited_ms;
    struct waits waits; /* What the operation has waited for. */
    uint32_t removed;   /* CAUSAL_DEL: versions removed. EXPIRE, EDIT: 1 if applied. */
    int64_t expiry_ms;  /* The expiry time of the value found; 0: none. */
    uint64_t wall_ms;   /* For a hash with field TTLs: the coordinator's time, in Unix ms. */
    uint64_t timestamp; /* Of the value or tombstone found, or of the version written. */
    struct dot dot;     /* Of the value found, or of the version written. */
    struct bytes value; /* The value found. INCREMENT: the new value. EDIT: the output. */
    const struct version *siblings; /* CAUSAL_GET: live versions, newest first. */
    uint32_t siblings_count;
    uint32_t omitted_size;          /* GET: if not 0, `value` was omitted, and has this size. */
    const struct seen_dot *context; /* CAUSAL_GET: every version held but the marks. */
    uint32_t context_count;
    struct rank floor; /* CAUSAL_GET: that of the context. CAUSAL_SET: that of the new version. */
    const struct replica_view *replicas; /* EXPLAIN: one entry per replica. */
    uint32_t replicas_count;
    struct key_state state;   /* With `wants_state`: what the read has found. */
    struct key_access access; /* With `wants_access`. */
};

/* Return true if an operation of this kind may change the key. */
bool op_is_write(enum op_kind kind);
/* Return true for an operation that is forwarded in steps: a linearizable SET, DEL or flush. */
bool op_takes_steps(const struct op *op);
/* Return true if the operation fails on a collection: an increment, a causal operation, or a write
 * with `string_only`. OP_GET returns a value of any type. */
bool op_needs_string(const struct op *op);
