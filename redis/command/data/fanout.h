/* redis/command/data/fanout.h - runs one command as many single-key operations.
 *
 * MGET, MSET, DEL, EXISTS and FLUSHALL have one part per key or partition. A bounded number of
 * parts is in flight, and the reply is written after the last one. The parts are not a transaction:
 * a failure does not undo the parts that succeeded. */
#pragma once

#include "redis/session/env.h"

enum {
    FANOUT_CONCURRENCY = 64,      /* Parts in flight per call. */
    FANOUT_CONCURRENCY_MAX = 256, /* The limit on an otherwise idle node. */
    FANOUT_STALLED_MAX = 4096,    /* Extra parts that only wait for unresponsive replicas. */
    FANOUT_SLICE = 1024,          /* Parts started before the call yields to the event loop. */
    FANOUT_TIMEOUTS_MAX = 5 * FANOUT_CONCURRENCY /* After this many, no more parts start. */
};

/* One key of a call, and its result. */
struct fanout_part {
    struct bytes user;  /* The key as the client sent it. */
    struct bytes key;   /* The stored key, or empty if it is that of `user`. */
    struct bytes value; /* The value to write (MSET), or the value read (MGET). */
    enum outcome outcome;
    uint64_t written;      /* The timestamp of the version that a write has made; 0: none. */
    uint32_t omitted_size; /* Of a separate value that the read has omitted; 0: none. */
    bool found;
    uint8_t type; /* The enum value_type that was found. Only a string is kept in `value`. */
};

/* The caller sets `kind`, `on_end` and the parts before it calls fanout_pump. */
struct fanout {
    struct arena arena; /* Copies of the keys and values, which outlive the input buffer. */
    struct fanout_part *parts;
    uint32_t parts_count, in_flight;
    uint32_t next;                  /* The index of the next part to start. */
    uint32_t resumed_at;            /* Its value when the call last woke from a yield. */
    uint32_t timeouts;              /* The number of parts that timed out. */
    enum op_kind kind;              /* The operation of every part. */
    uint32_t omitted_size_min;      /* OP_GET: see operation_omit_value. */
    uint32_t fetch_bytes;           /* The omitted sizes of the parts in flight. */
    uint64_t range_lock;            /* That of a flush, while it has one. */
    bool has_lost_lock;             /* It was not confirmed. */
    bool pumping;                   /* fanout_pump is running. */
    bool failed;                    /* `first_failure` is set. */
    bool try_all;                   /* Start every part, regardless of timeouts. */
    struct op_result first_failure; /* The first failure. Holds no borrowed pointers. */
    /* If not NULL, keeps what the reply needs of a key that exists in part->value. */
    void (*on_found)(struct call *, struct fanout_part *part, const struct op_result *);
    void (*on_end)(struct call *); /* Replies and finishes the call after the last part. */
};

/* Create the fan-out state of a call, with `parts_count` zeroed parts. The call owns the state. */
struct fanout *fanout_new(struct call *call, uint32_t parts_count);
/* Copy a client's key, of the call's database, into `part`. */
void fanout_set_key(struct call *call, struct fanout_part *part, struct bytes user);
/* Create a fan-out with one part for each of the keys argv[1], argv[1 + step] and so on. If `step`
 * is 2, each key is followed by its value. Return NULL, with an error in in->reply, if the parts
 * would not fit into the memory budget. */
struct fanout *fanout_of_keys(struct invocation *in, uint32_t step, enum op_kind kind);
/* Start parts up to the concurrency limit. After the last part, call on_end, which may happen
 * before this function returns and may free the call. */
void fanout_pump(struct call *call);
/* The callback of call_await_fetch: read the omitted values, and then call `on_end` again. */
void fanout_fetch_omitted(struct call *call);
/* The on_found that keeps the value of a string. */
void fanout_keep_string(struct call *call, struct fanout_part *part,
                        const struct op_result *result);
/* Reply with an error and return true if any read failed or the values exceeded a limit. */
bool fanout_read_failed(struct call *call, struct reply *reply);
