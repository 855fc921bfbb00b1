/* quorum/record/op.h - one operation on one key, and its result. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"
#include "quorum/record/object.h"

enum op_kind {
    OP_GET,        /* The winning version, or nothing. */
    OP_SET,        /* Plain write. */
    OP_DEL,        /* Plain delete; says whether a live value was there. */
    OP_CAUSAL_GET, /* All siblings and the context. */
    OP_CAUSAL_SET, /* Replaces exactly what the context saw. */
    OP_CAUSAL_DEL,
    OP_EXPIRE,          /* Another expiry for the value there is: see enum touch. */
    OP_INCREMENT,       /* INCR and its kin: `value` is the amount; see quorum/record/counter.h. */
    OP_DELETE_EXPIRED,  /* Delete the counters of a value that has expired. */
    OP_EXPLAIN,         /* What every owner holds; for people. */
    OP_RESOLVE_ORPHANS, /* All owners get the same; see quorum/vnode/orphan_set.c. Never passed on.
                         */
};

/* Flags of OP_EXPIRE. It goes by what a quorum holds when it starts: of two at the same time both
 * may find their condition true, and one of them counts afterwards. */
enum touch {
    TOUCH_NX = 1,       /* Only where the value never expires. */
    TOUCH_XX = 2,       /* Only where it does. */
    TOUCH_GT = 4,       /* Only to a later time; never is later than all. */
    TOUCH_LT = 8,       /* Only to an earlier time. */
    TOUCH_PERSIST = 16, /* It shall never expire; only where it does. */
    TOUCH_ENDS = 32,    /* The time has passed, by the clock that the client asked: delete. */
};

/* One (dot, timestamp) that a client has seen. */
struct seen_dot {
    struct dot dot;
    uint64_t timestamp;
};

/* One operation on one key. Borrowed during coordinator_start, which copies what it needs. */
struct op {
    enum op_kind kind;
    bool one_round;   /* consistency = quorum: no first round, no waiting for write-back. */
    bool sloppy;      /* A write in one round may count hints on fallbacks. */
    bool keep_expiry; /* SET ... KEEPTTL: take over the expiry of the version it replaces. */
    bool want_old;    /* SET ... GET, GETEX: the result carries the old value. */
    uint8_t touch;    /* TOUCH: enum touch. */
    bool is_float;    /* INCREMENT: as INCRBYFLOAT. */
    bool large;       /* SET, CAUSAL_SET: `value` is a reference. */
    uint8_t r, w;     /* Before shrinking to the members there are; 0: the default. */
    uint32_t timeout_ms;
    uint32_t waited_ms; /* Before it began: silent owners are waited for so much less. */
    uint64_t
        stamp; /* SET: its rank, which others have too (quorum_get_timestamp); 0: one of its own. */
    int64_t expiry_ms; /* Unix ms; 0: never. TOUCH: in the past where it ENDS. */
    struct bytes key;  /* As key_encode makes it. */
    struct bytes value;
    const struct seen_dot *context;
    uint32_t context_count;
};

enum outcome {
    OUTCOME_DONE,
    OUTCOME_NO_QUORUM,         /* Refused; certainly nothing was applied. */
    OUTCOME_UNCERTAIN,         /* It may have been applied, or may still be. */
    OUTCOME_BUSY,              /* Refused: too much in flight; nothing was applied. */
    OUTCOME_UNREADABLE,        /* Too few owners can read their copy; nothing was applied. */
    OUTCOME_TOO_MANY_SIBLINGS, /* Refused; nothing was applied. */
    OUTCOME_DISK_FULL,   /* Refused: the disk of the coordinator, or of too many owners, is nearly
                          full;   nothing was applied. */
    OUTCOME_SIBLINGS,    /* Refused: a touch of concurrent causal versions; nothing was applied. */
    OUTCOME_NOT_INTEGER, /* INCREMENT: refused for the value that is there. */
    OUTCOME_OVERFLOW,
    OUTCOME_NOT_FLOAT,
    OUTCOME_NOT_FINITE,
};

struct replica_view { /* One owner of OP_EXPLAIN. */
    uint16_t member;
    bool live, answered, unreadable;
    const struct version *versions; /* Without payloads. */
    uint32_t versions_count;
};

/* Lent for the call of quorum_io.done. */
struct op_result {
    enum outcome outcome;
    bool settled;   /* GET in one round: all owners hold what was found, or outlived it. */
    bool held;      /* W owners have on disk all that was found, or what was written. */
    bool stale;     /* NO_QUORUM: with a newer stamp it may be written. */
    bool plain;     /* GET: it was written at once, and nobody has counted or touched it since. */
    bool valueless; /* GET: counts alone. They end no older value, but are added to it. */
    bool found;     /* GET, SET..GET: a live value; DEL: there was one to remove. */
    bool large;     /* `value` is a reference. */
    uint16_t slot;
    uint16_t partition;
    uint64_t epoch;      /* Of the partition. */
    uint8_t needed, got; /* How many owners (or fallbacks) were needed and answered. */
    uint8_t fallbacks;   /* A write that is done: how many of `got` were hints on fallbacks. */
    uint32_t waited_ms;
    uint32_t removed;               /* CAUSAL_DEL: versions removed; TOUCH: 1 if it took effect. */
    int64_t expiry_ms;              /* Of the value found; 0: none. */
    uint64_t timestamp;             /* Of what was found or hides it, or was written. */
    struct dot dot;                 /* Of the value found, or of the version written. */
    struct bytes value;             /* GET, SET..GET: what was there; INCREMENT: what is now. */
    const struct version *siblings; /* CAUSAL_GET: live versions, newest first. */
    uint32_t siblings_count;
    const struct seen_dot *context; /* CAUSAL_GET: every version held, tombstones included. */
    uint32_t context_count;
    const struct replica_view *owners; /* EXPLAIN */
    uint32_t owners_count;
};

/* Return true if an operation of this kind may change the key. */
bool op_is_write(enum op_kind kind);
