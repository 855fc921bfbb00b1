/* tests/sim/check/convergent_history.h - judges the history of one key of a quorum database.
 *
 * The judge knows only the commands, the replies and their times. From those it derives whether one
 * command *must* have seen another, because that one was acknowledged earlier in the same region,
 * and whether it *may* have, because news of it could have arrived in time. The rules are the
 * checks of model/convergent_model.py, with "must" or "may" in place of what a command had seen:
 *
 *   - A reply shows every write that it must have seen, unless something may have removed that.
 *   - A reply shows no write that was surely removed, was refused, or cannot have arrived.
 *   - No increment counts twice, and of two values the surely later one is shown.
 *
 * The k-th write of an element has the value or the amount 4^k, so that a number tells which writes
 * it contains. A string is a key with one element. */
#pragma once

#include "base/bytes.h"

struct sim;

enum { ELEMENTS_MAX = 64, ELEMENT_WRITES_MAX = 24 };

enum verb {
    VERB_READ,
    VERB_PUT,       /* SADD, HSET, ZADD */
    VERB_INCREMENT, /* HINCRBY, ZINCRBY, INCRBY */
    VERB_REMOVE,    /* SREM, HDEL, ZREM */
    VERB_SET,       /* Of a string. Timestamps order it, like the next one. */
    VERB_DELETE,    /* DEL, FLUSHDB */
    VERB_EXPIRE,
};

enum op_status { OP_STATUS_UNKNOWN, OP_STATUS_DONE, OP_STATUS_REFUSED };

struct convergent_op {
    enum verb verb;
    enum op_status status;
    unsigned node, region, element;
    uint64_t amount;            /* 4^k, or the TTL in ms. */
    uint64_t invoke, ret;       /* Stamps. `ret` is UINT64_MAX without a reply. */
    uint64_t invoke_ns, ret_ns; /* Virtual time, likewise. */
    uint64_t timestamp_max;     /* The highest timestamp on any disk at the reply. */
    bool has_effect;            /* The reply says that something was removed or changed. */
    uint64_t observed, present; /* Bit e: the reply tells about element e; it exists. */
    bool has_numbers;           /* The reply has the number of each present element. */
    uint64_t numbers[ELEMENTS_MAX];
};

struct convergent_history {
    const char *name;
    struct convergent_op *ops;
    size_t count, capacity;
};

/* Check every reply in `history`, and fail the run at the first violation. */
void convergent_history_check(struct sim *sim, const struct convergent_history *history);
