/* quorum/record/counter.h - keys that are counted: what they show, and what an increment writes.
 *
 * model/partition_model.py, increment, is the specification. A counter version holds the running
 * sum of one actor, as text. Its timestamp is not its own: it is that of the value it was added to,
 * so that a SET or DEL above that value ends it whether it had seen the last increment or not, and
 * no amount is ever counted again. On a key without value it is a new one. A key shows the number
 * in its winning version plus all counters; no one adds up what another actor counted, but a node
 * what it had counted before an unclean start (coordinator/counter_compact.c).
 *
 * A counter does not expire by itself: a replica that missed an EXPIRE or PERSIST would take away
 * what others count. Those of an expired value are hidden, and deleted by a quorum
 * (repair/sweep.c).
 *
 * EXPIRE of a key that holds counters and no value writes a *span*: it ends no counter, is touched
 * as a value is, and when its time is over hides all that was counted before that moment. A value
 * that is there says itself when it expires, and the span counts for nothing. */
#pragma once

#include "quorum/record/number.h"
#include "quorum/record/object.h"

/* The value that this counter was added to has expired or was deleted. */
bool counter_is_hidden(const struct object *object, const struct version *counter, int64_t wall_ms);
/* It is a span whose time is over, and that has ended something: beside a living value it counts
 * for nothing, and has the rank of counters that are shown. */
bool counter_ttl_has_expired(const struct object *object, const struct version *span,
                             int64_t wall_ms);
/* The object holds counters that are hidden, or a span that is over. */
bool object_has_hidden(const struct object *object, int64_t wall_ms);
/* When the first of its versions is over as all clocks see it, which may be `drift_ms` apart, and
 * has to be looked at; INT64_MAX: none will be. */
int64_t object_due(const struct object *object, int64_t wall_ms, int64_t drift_ms);
/* The living version of highest tag that is no counter; else the newest counter that is not hidden;
 * else NULL. Its payload is what the key shows only where object_visible_value says so. */
const struct version *object_winner(const struct object *object, int64_t wall_ms);
/* When the key expires, 0: never. The winner is not NULL. */
int64_t object_expiry(const struct object *object, const struct version *winner);
/* What EXPIRE and PERSIST go on from: the winning value; of a key without one its span, or, where
 * it has none yet, `fresh`, a new one without dot and expiry. NULL: nothing is there. */
const struct version *object_ttl_base(const struct object *object, int64_t wall_ms,
                                      struct arena *arena, struct version *fresh);
/* Fill in the winner with the payload that the key shows. Return false when nothing is there. */
bool object_visible_value(const struct object *object, int64_t wall_ms, struct arena *arena,
                          struct version *out);

struct increment {
    struct bytes amount;
    bool is_float; /* INCRBYFLOAT. */
    uint64_t actor;
    int64_t wall_ms;
};

struct counter_update {
    struct bytes value;    /* What the key shows afterwards. */
    struct bytes sum;      /* The payload of the actor's counter. */
    uint64_t timestamp;    /* Of the counter; 0: a new one is due. */
    int64_t expiry_ms;     /* What the key had: it stays. */
    const struct dot *own; /* Counters of this actor, which the new one replaces. */
    uint32_t own_count;
    bool compacted; /* Its sum has, or had before, those of earlier starts. */
};

/* The counters that the issuer of `actor` has left here, under all its actors, as one of the
 * highest rank. Return false where there are not several. `value` stays empty. */
bool object_compact_counters(const struct object *object, uint64_t actor, int64_t wall_ms,
                             struct arena *arena, struct counter_update *out);
/* Add to what an object shows. `out` is untouched unless NUMBER_OK is returned. */
enum number_error object_increment(const struct object *object, const struct increment *increment,
                                   struct arena *arena, struct counter_update *out);
