/* quorum/record/counter.h - counters: the value that a key shows, and the version that an increment
 * writes.
 *
 * The design is a PN-counter with one running sum per actor (Shapiro et al., Conflict-free
 * replicated data types, 2011). `increment` in model/partition_model.py is the specification. A key
 * shows the number in its winning value plus all counter versions. An actor replaces only its own
 * sum, except that a node may compact the sums of its earlier actors
 * (coordinator/quorum_database.c).
 *
 * A counter version takes the timestamp of the value that it was added to, or a new one if the key
 * has no value. A later SET or DEL therefore ends the counter even if it has not seen the last
 * increment, and no amount is counted twice.
 *
 * A replica never expires a counter on its own, because it may have missed an EXPIRE or PERSIST.
 * The counters of an expired value are hidden until a quorum deletes them (gc/sweep.c).
 *
 * EXPIRE on a key that has counters and no value writes a counter TTL (VERSION_COUNTER_TTL). Once
 * that version expires, it hides everything that was counted before its expiry time. A counter TTL
 * has no effect while the key has a live value.
 *
 * Pure. All times are Unix ms. Returned versions point into the object or the arena. */
#pragma once

#include "quorum/record/number.h"
#include "quorum/record/object.h"

/* Return true if the value that `counter` was added to has expired or was deleted. */
bool counter_is_hidden(const struct object *object, const struct version *counter, int64_t wall_ms);
/* Return true if `ttl` is an expired counter TTL and the key has no live value that overrides
 * it. */
bool counter_ttl_has_expired(const struct object *object, const struct version *ttl,
                             int64_t wall_ms);
/* Return true if the object holds a hidden counter or an expired counter TTL. */
bool object_has_hidden(const struct object *object, int64_t wall_ms);
/* Return the live value of highest rank, or else the highest visible counter, or else NULL. The
 * payload does not include the other counters: see object_visible_value. */
const struct version *object_winner(const struct object *object, int64_t wall_ms);
/* Return object_winner, or else the joined value of the convergent collections (convergent_show),
 * or NULL if the key does not exist. */
const struct version *object_shown(const struct object *object, int64_t wall_ms,
                                   struct arena *arena);
/* Return the expiry time of the key, or 0 if it has none. `winner` comes from object_shown and
 * must not be NULL. */
int64_t object_expiry(const struct object *object, const struct version *winner);
/* Return the version whose TTL EXPIRE and PERSIST update: the winning value, or the counter TTL of
 * a key without a value. If that key has no counter TTL yet, fill in and return `fresh`, without a
 * dot or an expiry time. Return NULL if the key does not exist. */
const struct version *object_ttl_base(const struct object *object, int64_t wall_ms,
                                      struct arena *arena, struct version *fresh);
/* Set `out` to object_shown, with the payload and expiry time that clients see. Return false if the
 * key does not exist. */
bool object_visible_value(const struct object *object, int64_t wall_ms, struct arena *arena,
                          struct version *out);

/* The arguments of INCRBY or INCRBYFLOAT. */
struct increment {
    struct bytes amount;
    bool is_float; /* INCRBYFLOAT. */
    uint64_t actor;
    int64_t wall_ms;
};

/* The counter version that an increment or a compaction must write. */
struct counter_update {
    struct bytes value;    /* The value that the key shows afterwards. */
    struct bytes sum;      /* The payload of the actor's counter. */
    uint64_t timestamp;    /* 0: the caller must issue a new timestamp. */
    int64_t expiry_ms;     /* The key's current expiry time, which is kept. */
    const struct dot *own; /* The counter versions that the new one replaces. */
    uint32_t own_count;
    bool compacted; /* The sum includes those of the node's earlier actors. */
};

/* Add up the visible counters of all actors of the node that owns `actor`, at the highest of their
 * timestamps. `out->value` stays empty. Return false if there are fewer than two. */
bool object_compact_counters(const struct object *object, uint64_t actor, int64_t wall_ms,
                             struct arena *arena, struct counter_update *out);
/* Compute the result of an increment. The errors are those of number_increment and
 * number_increment_float; `out` is set only with NUMBER_OK. */
enum number_error object_increment(const struct object *object, const struct increment *increment,
                                   struct arena *arena, struct counter_update *out);
