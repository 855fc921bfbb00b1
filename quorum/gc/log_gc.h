/* quorum/gc/log_gc.h - log truncation, a step of anti-entropy: drops the dot log entries that
 * every replica has, and moves those that have to stay for long from memory to the archive. */
#pragma once

#include "base/base.h"

struct vnodes;

/* The state of log truncation across the partitions. All zero is the initial state. */
struct log_gc {
    uint64_t kept_bytes;    /* The sum of the tails, each as its last truncation left it. */
    uint64_t old_sequence;  /* The entries of earlier segments leave the tail. */
    uint64_t next_sequence; /* The next value of `old_sequence`. */
    bool is_urgent;         /* The tails exceeded their limit when the round began. */
};

/* Prepare an anti-entropy round, and enforce the limit of the archive. */
void log_gc_begin_round(struct log_gc *gc, struct vnodes *vnodes);
/* Drop the entries of a partition's tail that all replicas have reported. Archive the others if
 * they are old or the tails are too large; without space for an archive, drop those beyond the
 * limit. The caller must checkpoint the dot set in the same batch. Return the bytes examined. */
size_t log_gc(struct log_gc *gc, struct vnodes *vnodes, uint16_t index);
