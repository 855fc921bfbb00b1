/* keyspace/eviction/rules.h - the arithmetic of eviction: how much a node evicts, how fast, and
 * which writes it admits meanwhile. Each function depends on its arguments alone. Pure. */
#pragma once

#include "base/bytes.h"

enum {
    /* Eviction follows the writes, so the data may exceed a limit by this part, its slack, before
     * writes are slowed. The manual promises 1/32. */
    LIMIT_SLACK_DIVISOR = 32,
    /* The smallest window of deletes still shares a commit and a sample among several of them. */
    EVICTIONS_MIN = 16,
    /* The largest window is already enough to time out the clients of a slow node. */
    EVICTIONS_MAX = 256,
    /* A delete has its own timeout, so that it may be slower than the plain operations. */
    EVICTION_TIMEOUT_MS = 2000,
};

/* The state of one limit at a moment. The last two fields are 0 unless it is exceeded. */
struct size_limit {
    uint64_t used_bytes;
    uint64_t max_bytes;     /* UINT64_MAX: there is no limit. */
    uint16_t databases;     /* Bit i: database i has keys to evict for the limit. */
    uint64_t evicted_count; /* From those databases, by all nodes. */
};

struct share_input {
    double part;          /* This node's part of the cluster's evictions, from 0 to 1. */
    double mean_bytes;    /* Of a key; at least 1. */
    uint64_t spent_bytes; /* What the node has already evicted in this cycle. */
    uint32_t room_count;  /* The deletes that it may start; at least 1. */
};

struct share_plan {
    enum { SHARE_EVICT, SHARE_BY_CHANCE, SHARE_USED_UP } verdict;
    double chance;        /* SHARE_BY_CHANCE: the probability with which one key is evicted. */
    uint64_t share_bytes; /* For the whole cycle, including what is spent. */
    uint32_t victims_max; /* For the next round. */
    bool fills_window;    /* The share would have allowed more victims. */
};

struct delete_window {
    double size;         /* The deletes that may be in flight. */
    uint64_t fastest_ns; /* The shortest time that an eviction has taken. */
    uint64_t halved_ns;  /* When the window last shrank. */
};

struct delete_timing {
    uint64_t started_ns, ended_ns;
    uint64_t request_timeout_ns;
    bool has_evicted;
    bool was_alone;    /* No plain operation ran on this node meanwhile. */
    bool fills_window; /* As in the plan of its round. */
};

struct disk_pressure {
    double part;   /* Of this node's data, to be evicted in each period. */
    bool is_short; /* The free space is in the lower half of the margin, or below. */
};

struct write_request {
    uint64_t bytes;         /* About what the write adds. */
    uint64_t running_bytes; /* What this node's writes in flight add. */
    uint64_t now_ns;
    uint16_t members_count;
    bool is_kept; /* Its database is never evicted. */
};

/* What a node remembers of a limit whose slack is used up. Zero it at first. */
struct size_descent {
    uint64_t ceiling_bytes; /* Writes may use what the size has fallen below this; 0: unset. */
    uint64_t max_bytes;     /* The limit to which the ceiling belongs. */
    uint64_t evicted_count; /* As the limit last had it. */
    uint64_t stalled_ns;    /* Unless that count changes first, a write passes at this time. */
};

/* Return what a node evicts next for a limit, which must be exceeded. */
struct share_plan rules_plan_share(const struct size_limit *limit, const struct share_input *node);
/* Return true if the excess is at most twice the slack, so that every node's share is small. */
bool rules_is_near_limit(const struct size_limit *limit);
/* Adjust a window to a delete that has ended. */
void rules_adjust_window(struct delete_window *window, const struct delete_timing *timing);
/* Return what follows from the free space of a disk on which the data takes `data_bytes`. */
struct disk_pressure rules_disk_pressure(uint64_t free_bytes, uint64_t reserve_bytes,
                                         uint64_t data_bytes);
/* Return true if a limit lets a write start now, and update `descent`. A limit that has nothing to
 * evict delays no write beyond its slack, because size_limits_refuse rejects it. */
bool rules_admit(struct size_descent *descent, const struct size_limit *limit,
                 const struct write_request *write);
