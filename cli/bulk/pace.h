/* cli/bulk/pace.h - decides how fast a bulk load may write, so that it leaves no replica behind.
 *
 * The load counts the cost of its acknowledged writes, and asks one node for the backlog of all
 * members (RF.BULKLOAD BACKLOG). A member holds the load back for two reasons:
 *
 *     The member                                       The load
 *     is a whole window of cost behind                 waits until it is not
 *     is busy, or lacks more writes than it did        sends PACE_TRICKLE in PACE_TRICKLE_MS
 *
 * The first rule keeps the member's queues short. Clients' requests wait in the same queues, so the
 * window shrinks while the member answers late. The second rule lets its compaction or its repair
 * catch up. It is no full stop, because other clients may keep the member in that state.
 *
 * A member holds nothing back while the node names an excuse for it, or while it has made no
 * progress for PACE_PATIENCE_MS. The caller provides the time and does the I/O. */
#pragma once

#include "base/arena.h"
#include "base/map.h"

struct redisReply;

enum {
    PACE_WINDOW = 8 << 20, /* A quarter of the memory that a replica has for waiting batches. */
    PACE_WINDOW_MIN = 2 << 20,
    PACE_LATE_MS = 150,
    PACE_TRICKLE = 1 << 20,
    PACE_TRICKLE_MS = 5000,
    PACE_PATIENCE_MS = 10 * 1000,
    PACE_END_MS = 120 * 1000, /* The longest wait after the last write. */
    PACE_MARKS_COUNT = 64,
};

struct pace {
    void (*say)(void *context, const char *text);
    void *context;

    bool is_off;
    uint64_t cost; /* Of all acknowledged writes: about the bytes of a replica's memory. */
    bool is_asking;
    uint64_t asked_cost, asked_ms; /* Of the last question. */
    uint64_t node;                 /* The hash of the name of the node that has answered it. */
    /* The latest costs, each with the time by that node's clock at which it was first asked for. */
    struct pace_mark {
        uint64_t cost, node_ns;
    } marks[PACE_MARKS_COUNT];
    uint64_t marks_count;
    uint64_t reached_cost;         /* What all members that count have reached. */
    uint64_t limit_cost;           /* The end of the first of their windows. */
    const char *burdened;          /* The name of one that is busy or lacks writes, or NULL. */
    uint64_t free_cost, free_ms;   /* When none was, or the last trickle began. */
    uint64_t ended_ms, waiting_ms; /* When the last write and the present wait began; or 0. */
    uint64_t replied_ms;           /* When the last reply came. */
    struct pace_member *slowest;   /* The member that has most often been the only late one. */
    uint64_t slowest_lead_ms;      /* The waits for it alone, less all other waits. */
    struct map members;            /* By the hash of the name. */
    struct arena arena;
};

/* Initialize the pace of a load. `say` receives the sentences for the operator. */
void pace_init(struct pace *pace, void (*say)(void *context, const char *text), void *context);
/* Free all memory. */
void pace_release(struct pace *pace);
/* Let the load run at full speed from now on. */
void pace_turn_off(struct pace *pace);
/* Count an acknowledged request of `size` bytes. `batch_keys` is 0 unless it is an RF.BULKWRITE. */
void pace_on_written(struct pace *pace, size_t size, uint32_t batch_keys);
/* Return true if the caller is to send RF.BULKLOAD BACKLOG now, and pass on the reply. */
bool pace_begin_question(struct pace *pace, uint64_t now_ms);
/* Take that reply. An error turns the pace off. */
void pace_on_reply(struct pace *pace, const struct redisReply *reply, uint64_t now_ms);
/* Return true if the load may send another write, beside `pending_size` unacknowledged bytes. */
bool pace_may_write(struct pace *pace, size_t pending_size, uint64_t now_ms);
/* Return true if the load, whose writes are all acknowledged, may end: the members have reached
 * them, and have recovered from them. */
bool pace_may_end(struct pace *pace, uint64_t now_ms);
