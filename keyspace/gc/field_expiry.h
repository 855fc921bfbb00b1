/* keyspace/gc/field_expiry.h - active expiry of hash fields: runs the transactions that remove
 * them.
 *
 * Clients stop seeing a field at its expiry time, so this work only frees space and publishes the
 * events. The head of a hash has the earliest expiry time of its fields (quorum/record/page.h), and
 * every replica has an entry for that time in the due index. The sweep passes the key here once the
 * time has passed on all clocks.
 *
 * Every replica first schedules another visit, and the responsible one starts a transaction. The
 * next visit finds the work done, or repeats it on the replica that is responsible by then. A field
 * is removed by exactly one committed transaction, so repeated work publishes no second event.
 *
 * A transaction has a bounded size. If it leaves expired fields, the next one follows. While
 * there are clients, they first have the hash to themselves for as long as the transaction took.
 * The program is opaque here (quorum_io.purge_program). Pure. */
#pragma once

#include "base/bytes.h"
#include "base/callback.h"
#include "base/timers.h"

struct env;
struct sweep_schedule;
struct txn_scheduler;
struct vnode_layer;
struct vnodes;

enum {
    FIELD_PURGES_SHARE = 128, /* The hashes that are worked on at once, ... */
    FIELD_PURGES_MAX = 1024,  /* ... and while writes add work faster than it is done. */
};

/* The work on one hash. */
struct field_purge {
    struct buf key;     /* Empty if the slot is free. */
    uint64_t key_hash;  /* Speeds up the search. */
    int64_t until_ms;   /* The fields that end by this time are removed. */
    uint64_t began_ns;  /* Of the last transaction. */
    uint64_t resume_ns; /* When the next transaction begins; 0: none is waiting. */
    bool is_visited;    /* The hash has become due again since the transaction began. */
};

/* The struct must not move after field_expiry_init. */
struct field_expiry {
    struct env *env;
    struct vnodes *vnodes;
    struct sweep_schedule *schedule;
    struct txn_scheduler *scheduler;
    struct callback on_room;

    struct field_purge purges[FIELD_PURGES_MAX];
    uint32_t count;
    uint32_t used;      /* The slots from this one on are free. */
    struct timer timer; /* Continues the purges that wait. */
};

/* Initialize without work. `on_room` is called, without a result, when field_expiry_room may have
 * ceased to be 0. All arguments must outlive the struct. */
void field_expiry_init(struct field_expiry *expiry, struct vnode_layer *layer,
                       struct txn_scheduler *scheduler, struct callback on_room);
/* Free all memory. The scheduler must call no waiter afterwards. */
void field_expiry_release(struct field_expiry *expiry);
/* Return the number of further hashes that can be worked on now, if writes have paid for
 * `credit` hashes beyond the usual share. */
uint32_t field_expiry_room(const struct field_expiry *expiry, uint32_t credit);
/* Handle a key whose local record has a field that has expired on all clocks. The fields that end
 * by `until_ms`, in Unix ms, are removed. */
void field_expiry_visit(struct field_expiry *expiry, struct bytes key, int64_t until_ms);
