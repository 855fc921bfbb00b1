/* redis/session/inflight.h - the table of operations that are in flight for calls.
 *
 * The table has requests-max entries. The replication layer identifies an entry by a token,
 * generation << 32 | index, so a repeated result cannot complete a later call. Admission control
 * uses the number and the weight of the entries.
 *
 * The size of a reply is unknown when its operation is admitted. On a slow link, large replies take
 * seconds, and their operations would fill the window of admission control. The table therefore
 * divides time into intervals, which end when a peer reports that responses wait for its link. An
 * operation that has outlasted a whole interval is taken to wait for bandwidth, be it for its own
 * response or behind another operation. The operations that wait for the locks of a slow commit are
 * reported and treated in the same way. Without such reports, no interval ends. Pure. */
#pragma once

#include "redis/session/env.h"

struct inflight_entry {
    struct call *call; /* NULL if the entry is free. */
    uint32_t part;     /* Passed back to call->on_op. */
    uint32_t weight;   /* 0 for a barrier, or if another entry's operation serves this one. */
    uint32_t generation, next_free;
    uint32_t interval; /* In which the entry was added. */
    bool is_regional;  /* The call uses regional quorums. */
    /* The handler of a query, or NULL for an operation on one key. */
    void (*on_result)(struct call *call, const void *result);
    /* The state of an operation on one key. The pointers are owned and may be NULL. */
    struct {
        enum op_kind kind;
        struct key_use use; /* If the operation succeeds. */
        bool is_lookup;     /* The result counts as a keyspace hit or miss. */
        struct guarded_op *guarded;
        struct operation_notes notes;
        struct coalesce_group *group;
    } op;
};

/* The work that some entries stand for. */
struct inflight_load {
    uint32_t weight;  /* The sum of their weights. */
    uint32_t running; /* Those with a positive weight, which is the number of operations. */
};

/* Return a new clients->inflight. */
struct inflight *inflight_new(struct clients *clients);
/* Free clients->inflight, after passing each remaining entry to `abandon`, which takes ownership of
 * what the entry points to. */
void inflight_free(struct clients *clients, void (*abandon)(struct inflight_entry *));

/* Add an entry for an operation that writes `value_size` bytes, and increment call->pending. Return
 * the entry and set `*token`, or return NULL if the table is full. */
struct inflight_entry *inflight_add(struct call *call, uint32_t part, size_t value_size,
                                    uint64_t *token);
/* Return the entry of `token`, or NULL if that operation has already ended. */
struct inflight_entry *inflight_find(const struct clients *clients, uint64_t token);
/* Free an entry, decrement its call's `pending`, and return a copy of the entry. */
struct inflight_entry inflight_remove(struct clients *clients, struct inflight_entry *entry);
/* Change the weight of an entry. */
void inflight_set_weight(struct clients *clients, struct inflight_entry *entry, uint32_t weight);

/* Record that responses for this node wait for a link. This ends the current interval, unless that
 * has only just begun. */
void inflight_on_transit(struct clients *clients);
/* Return true if the operation of `entry` is taken to wait for bandwidth. */
bool inflight_awaits_link(const struct clients *clients, const struct inflight_entry *entry);
/* Return the number of such operations among the regional ones, or among the others. It is at most
 * half of the capacity. */
uint32_t inflight_link_waits(const struct clients *clients, bool is_regional);

/* Return the weight of a write of `size` bytes: 1, plus 1 for each 8 KiB. */
uint32_t inflight_weight_of(size_t size);
/* Return the load of the regional entries, or that of the others. */
struct inflight_load inflight_load(const struct clients *clients, bool is_regional);
/* Return the number of entries in use. */
uint32_t inflight_count(const struct clients *clients);
/* Return the size of the table. */
uint32_t inflight_capacity(const struct clients *clients);
