/* quorum/vnode/locks.h - the keys that this node has locked for undecided transactions.
 *
 * The table is in memory only: the voter (txn/commit/voter.h) takes and releases the locks, and
 * takes them again from its log at a start. Reads, plain writes, scans and partition transfers wait
 * here for the locks that exist when they arrive (rules 12, 19 and 21 of model/txn_model.py). Later
 * locks do not count, so that nothing starves.
 *
 * Such a wait can be far longer than the timeout of a request, if the commit has many keys or a
 * slow disk or link. The voter records each step of the commit, and the table reports that progress
 * to the requests that wait, which extends their deadlines (model/lock_wait_model.py). They thus
 * time out only if the commit stands still for a whole timeout.
 *
 * A transaction that only reads *watches* its keys instead (rule 16 of model/txn_model.py). A watch
 * is a lock that delays nobody, and is broken by a newer version. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "base/timers.h"
#include "quorum/record/rank.h"

struct env;
struct message;
struct vnodes;

/* Each mode is a bit, so that a filter can name several. */
enum lock_mode {
    LOCK_WATCH = 1,
    LOCK_SHARED = 2,
    LOCK_EXPIRING = 4, /* An exclusive lock on a key that is only read, whose value expires. */
    LOCK_WRITE = 8,
    LOCKS_EXCLUSIVE = LOCK_EXPIRING | LOCK_WRITE,
    LOCKS_ALL = LOCK_SHARED | LOCKS_EXCLUSIVE,
};

/* The voter provides the memory of locks and holders. Only locks.c changes a lock. */
struct lock {
    struct lock *next;      /* With the same hash. */
    struct lock *next_held; /* Of the same holder. */
    struct list link;       /* In the list of its partition. */
    struct lock_holder *holder;
    struct bytes key;
    uint64_t hash;
    uint64_t serial;  /* Increases from lock to lock. */
    struct rank read; /* The rank of the record that the transaction has read; zero if none. */
    uint16_t partition;
    uint8_t mode; /* An enum lock_mode. */
};

/* The locks of one attempt. */
struct lock_holder {
    struct list link; /* In `holders` while it has locks. */
    struct list waits;
    struct lock *first;       /* The newest lock. */
    uint64_t serial;          /* Of the oldest lock. */
    uint64_t since_ns;        /* When that was taken. */
    uint64_t progress_ns;     /* When the attempt took its latest step. */
    bool is_broken;           /* A watched key may have changed. */
    uint64_t reported_serial; /* keyspace/notify/feeds.c has reported the locks up to this one. */
    /* The voter sets the remaining fields. */
    uint16_t coordinator;
    bool is_sole;    /* The attempt has one key. */
    bool is_decided; /* The outcome is known, and is being applied. */
    bool is_blocked; /* Waiting is futile, because `blocking_partition` has no quorum. */
    uint16_t blocking_partition;
};

/* Selects locks. */
struct lock_filter {
    /* The key of a range tombstone stands for all keys that it covers. The empty key stands for all
     * keys of `partition`, or, if `position_end` is not 0, for a range of a scan. */
    struct bytes key;
    uint16_t partition;
    uint8_t database;
    uint64_t position, position_end;
    uint8_t modes;
    bool skips_sole, only_decided;
};

/* `on_released` is called once, from a timer, with `context` and the waiter itself. */
struct lock_waiter {
    void (*on_released)(void *context, const struct lock_waiter *waiter);
    /* If not NULL, this ends the wait for a lock that is blocked for lack of `partition`. */
    void (*on_blocked)(void *context, const struct lock_waiter *waiter, uint16_t partition);
    void *context;
    /* The request that waits, and gets the reports of progress. QUORUM_MEMBER_NONE is this node. */
    uint16_t member;
    uint64_t id;
    uint64_t token;
    uint16_t partition;
    const struct message *message; /* May be NULL. The table copies it if the waiter must wait. */
};

struct locks {
    struct env *env;
    struct vnodes *vnodes;
    struct map by_key;
    struct list holders;       /* Oldest first. */
    struct list *by_partition; /* The locks of each, oldest first. */
    uint64_t count;            /* Of the locks, without the watches. */
    uint64_t serial;           /* Of the newest lock. */
    struct list ready;         /* Waits whose holder has gone, and which `timer` will continue. */
    struct list waits;         /* All of them, by the time of their arrival or last report. */
    size_t waits_count;
    struct timer timer;
    struct timer report; /* Reports progress to the requests that wait. */
};

/* Initialize an empty table, which observes `vnodes` from now on. */
void locks_init(struct locks *locks, struct vnodes *vnodes);
/* Free the table, after all holders have been released. Waiters are dropped without a callback. */
void locks_release(struct locks *locks);

/* Initialize a holder without locks. */
void lock_holder_init(struct lock_holder *holder, uint16_t coordinator, bool is_sole);
/* Lock `key`, which is borrowed until the lock is released. The caller has checked for rivals. */
void locks_take(struct locks *locks, struct lock_holder *holder, struct lock *lock,
                struct bytes key, enum lock_mode mode, struct rank read);
/* Release the locks that `holder` has taken after `kept`, or all of them if that is NULL. */
void locks_drop(struct locks *locks, struct lock_holder *holder, const struct lock *kept);
/* Record that the attempt of `holder` has taken a step toward the release of its locks. A step
 * that can repeat without end must not be recorded. */
void locks_note_progress(struct locks *locks, struct lock_holder *holder);
/* Have the waiters of `holder`, which is blocked, called if they have `on_blocked`. */
void locks_note_blocked(struct locks *locks, struct lock_holder *holder);
/* Return true if a request that had waited for `holder` would have got a report of progress within
 * its timeout. */
bool locks_is_slow_commit(const struct locks *locks, const struct lock_holder *holder);

/* A voter says no to a conflicting lock (rule 4c of model/txn_model.py). Return a holder other than
 * `own` whose lock on `key` conflicts with one of `mode` that has read `read`, or NULL. */
const struct lock_holder *locks_find_rival(const struct locks *locks, const struct lock_holder *own,
                                           struct bytes key, enum lock_mode mode, struct rank read);
/* Return a rival that a shared lock would have on any of the keys that `own` watches, or NULL. */
const struct lock_holder *locks_find_rival_of_watches(const struct locks *locks,
                                                      const struct lock_holder *own);
/* Return the lock of mode LOCK_WRITE on `key`, or NULL. */
struct lock *locks_find_write(const struct locks *locks, struct bytes key);
/* Return a holder of a lock that passes `filter`, or NULL. */
const struct lock_holder *locks_find(const struct locks *locks, const struct lock_filter *filter);
/* Return true if `key`, or a key that this range tombstone covers, has a lock of one of `modes`. */
bool locks_have(const struct locks *locks, struct bytes key, uint8_t modes);
/* Return true if `partition` has a lock whose serial number is below `serial`. */
bool locks_have_older(const struct locks *locks, uint16_t partition, uint64_t serial);
/* Return true if waiting for the locks that pass `filter` is futile. The partition that lacks a
 * quorum is then stored in `*partition`. */
bool locks_are_blocked(const struct locks *locks, const struct lock_filter *filter,
                       uint16_t *partition);
/* A replica vouches for a plain version only if each lock has read it (rule 23 of
 * model/txn_model.py). Return true if `object`, the record of `key`, shows a plain version that
 * some lock on the key has not read. The record then does not count as holding that version. For
 * the key of a range tombstone, return true if a transaction may write a key in its range. */
bool locks_contest(const struct locks *locks, struct bytes key, const struct object *object);

/* Return false if no lock passes `filter`. Otherwise call `waiter` once those locks are gone. A
 * waiter is dropped without a call when every request would have timed out since its last report,
 * or when too many younger ones wait. */
bool locks_wait(struct locks *locks, const struct lock_filter *filter, struct lock_waiter waiter);
/* As locks_wait, for the locks that delay the acknowledgement of a plain write (rule 21 of
 * model/txn_model.py). `write` is a replicated write or a read repair. */
bool locks_wait_to_acknowledge(struct locks *locks, const struct message *write,
                               struct lock_waiter waiter);
/* Return true if the request of `waiter` is waiting already, with the same callback. The cost is
 * linear in the number of waits. */
bool locks_have_waiter(const struct locks *locks, const struct lock_waiter *waiter);

/* Return the filter of the locks for which a read of `key` waits. */
static inline struct lock_filter lock_filter_of_read(struct bytes key)
{
    return (struct lock_filter){.key = key, .modes = LOCKS_EXCLUSIVE};
}

/* Return the filter of the locks for which a plain write of `key` waits. */
static inline struct lock_filter lock_filter_of_write(struct bytes key)
{
    return (struct lock_filter){.key = key, .modes = LOCKS_ALL, .skips_sole = true};
}

/* Return the holder of the oldest lock, or NULL. */
const struct lock_holder *locks_oldest(const struct locks *locks);
/* Return the age of the oldest lock in ns, or 0 if there is none. */
uint64_t locks_oldest_ns(const struct locks *locks);
/* Return the number of locks for which waiting is futile. */
uint64_t locks_count_blocked(const struct locks *locks);
