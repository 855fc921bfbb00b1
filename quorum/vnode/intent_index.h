/* quorum/vnode/intent_index.h - the unresolved intents and open decisions that this node stores.
 *
 * The index is in memory only. Every load and save of a record updates it, and a start reads
 * the records that the journal names (checkpoint.h). Requests wait here for intents to be resolved
 * (rules 5 and 6 of model/txn_model.py), and txn/recovery.c looks here for abandoned transactions.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "base/timers.h"
#include "quorum/record/intent.h"
#include "quorum/record/rank.h"

struct env;
struct message;
struct vnodes;

/* The intents whose decisions have one hash, which are almost always those of one decision. */
struct intent_group {
    struct list link;
    struct list entries; /* Oldest first, except that a postponed entry moves to the end. */
    size_t count;
    uint64_t hash;
};

/* An intent, or a decision record that is not deleted. */
struct intent_entry {
    struct list link;
    struct intent_entry *next;  /* The next entry with the same key hash. */
    struct intent_group *group; /* NULL for a decision record. */
    struct list group_link;
    struct list waits;
    uint64_t serial; /* Increases from entry to entry. */
    struct bytes key;
    uint16_t partition;
    struct decision_name decision;
    struct dot dot; /* Zero for a decision record. */
    struct rank rank;
    bool sole;
    size_t size;       /* Bytes of the intent. */
    uint64_t since_ns; /* When the entry was added. */
    uint64_t retry_ns; /* Recovery leaves the entry alone until then. */
};

/* `on_resolved` is called once, from a timer, with `context` and the waiter itself. */
struct intent_waiter {
    void (*on_resolved)(void *context, const struct intent_waiter *waiter);
    void *context;
    uint64_t id, token;
    uint16_t member, partition;
};

struct intent_index {
    struct env *env;
    const struct vnodes *vnodes;
    struct map by_key;
    struct list intents, decisions; /* Oldest first. */
    struct map by_decision;
    struct list groups; /* Oldest first. */
    size_t intents_count;
    uint64_t serial;
    struct list ready; /* Waits that have ended, and whose waiters `timer` will call. */
    size_t waits_count;
    struct timer timer;
    void (*on_entry)(void *context); /* May be NULL. */
    void *context;
};

/* Initialize an empty index, which observes `vnodes` from now on. */
void intent_index_init(struct intent_index *index, struct vnodes *vnodes);
/* Call `on_entry` whenever an entry is added. It runs inside a write, and must start no work. */
void intent_index_observe(struct intent_index *index, void (*on_entry)(void *context),
                          void *context);
/* Free all memory. Waiters are dropped without a callback. */
void intent_index_release(struct intent_index *index);
/* Return true if a decision in `slot` is open. */
bool intent_index_has_decision(const struct intent_index *index, uint32_t slot);
/* Bring the entries of `key` up to date with `object`, its current record. */
void intent_index_note(struct intent_index *index, struct bytes key, const struct object *object);
/* Return true if an intent whose serial number is at most `serial` is still unresolved. */
bool intent_index_has_older(const struct intent_index *index, uint64_t serial);
/* Keep recovery away from `entry` until `until_ns`, and move it to the end of its group. */
void intent_index_postpone(struct intent_entry *entry, uint64_t until_ns);
/* Rule 6. Return false if `key` has no intent. Otherwise call `waiter` once the intents that it has
 * now are gone. The key of a range tombstone stands for all keys that it covers. If too many wait
 * already, the waiter is never called and its request times out. */
bool intent_index_wait(struct intent_index *index, struct bytes key, struct intent_waiter waiter);
/* Rule 5. As intent_index_wait, for the intents of multi-key transactions that rank below the
 * versions of `write`, a replicated write or a read repair. */
bool intent_index_wait_below(struct intent_index *index, const struct message *write,
                             struct intent_waiter waiter);
/* Return true if a key that the range tombstone `key` covers has an intent below `rank`. */
bool intent_index_pins(const struct intent_index *index, struct bytes key, struct rank rank);
/* Return true if waiting for an intent of `key` is futile, because the intent is no longer young
 * and the partition of its decision has no quorum. That partition is stored in `*partition`. Only
 * the intents that `object` holds too are considered, and those of single-key transactions only if
 * `with_sole`. */
bool intent_index_is_blocked(const struct intent_index *index, struct bytes key,
                             const struct object *object, bool with_sole, uint16_t *partition);
/* Return the number of intents for which waiting is futile in that sense. */
uint64_t intent_index_count_blocked(const struct intent_index *index);
/* Return the age of the oldest intent in ns, or 0 if there is none. */
uint64_t intent_index_oldest_ns(const struct intent_index *index);
