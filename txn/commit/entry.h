/* txn/commit/entry.h - what a voter knows of each attempt, in memory and in its log.
 *
 * An *entry* holds the header of an attempt, its parts with their items and locks, this voter's
 * answers in Paxos, and the outcome. It is created by the first PREPARE, INQUIRE or ACCEPT. It is
 * written to the log of votes once other nodes rely on it: when it says yes, promises a ballot or
 * accepts a proposal. Its parts are dropped when the outcome has been applied. The rest stays until
 * the attempt is done, so that a recovery can still find the outcome.
 *
 * An entry has three kinds of slots in the log (log.h). Integers are varints.
 *
 *     state   TXN_LOG_ENTRY | id | flags u8 | promised | accepted ballot | header
 *     part    TXN_LOG_PART | id | number | items
 *     value   TXN_LOG_VALUE | id | the index of an item | its payload (kept_value.h)
 *
 * Only the files of the voter (vote.c, apply.c and voter.c) change an entry. A snapshot reads
 * entries and parts (keyspace/snapshot/commits.h). */
#pragma once

#include "base/budget.h"
#include "quorum/record/attempt.h"
#include "quorum/vnode/locks.h"
#include "txn/commit/log.h"

struct vnode_layer;

/* What a written item needs before its version can be stored (rule 10, on applying; see
 * apply.h). */
enum item_state {
    ITEM_AWAITS_DOT,
    ITEM_HAS_DOT,
    ITEM_NEEDS_OWN_DOT,
    ITEM_FINISHED, /* It is applied or skipped. */
};

/* An item that is only read. After the vote only its lock matters, so it is not kept decoded. */
struct entry_read {
    struct lock lock;
    const uint8_t *encoded; /* Within the encoding of its part. */
};

/* An item that is written. */
struct entry_item {
    struct attempt_item it;
    struct lock lock;
    uint8_t state;    /* An enum item_state. */
    bool keeps_value; /* It came without a payload (kept_value.h). */
    /* The checksum of the issuer's kept value, or 0 if no issuer has sent one. */
    uint32_t issued_checksum;
};

enum part_vote { PART_OPEN, PART_YES, PART_NO };

/* The items of one PREPARE that belong to this voter. An item's *index* is the number that the
 * coordinator has given it within the attempt. Its *position* is its place in this part, in which
 * the written items come first. */
struct entry_part {
    struct list link;
    struct txn_log_slot slot;
    struct entry *entry;
    uint32_t number;
    enum part_vote vote; /* The keys are locked if it is PART_YES. */

    /* These fields are used until the part has its vote. */
    uint64_t request;
    uint64_t sent_hlc;
    bool is_last, rechecks, ignores_fields; /* As in MESSAGE_TXN_PREPARE. */
    bool has_begun, has_prefetched;
    uint32_t checked;           /* The items before this position have been checked. */
    const struct lock *earlier; /* The newest lock of the earlier parts, which a no must keep. */
    uint64_t sequence;          /* The batch that makes the compared records durable. */
    uint64_t span;

    uint32_t prefetched;  /* The records of the items before this one have been requested. */
    uint32_t finished;    /* The items before this one need no further work. */
    uint32_t ready_count; /* The items that can be applied now. */
    struct bytes encoded; /* Follows the struct. */
    uint32_t count, written_count;
    struct entry_item *items; /* Those that are written, by their index. */
    struct entry_read *reads; /* The others, in the same allocation. */
};

/* The copy of a value whose TTL an item changes, made when the record lost it (kept_value.h). */
struct entry_value {
    struct list link;
    struct txn_log_slot slot;
    struct attempt_id id;
    uint32_t index;       /* The index of the item. */
    struct bytes payload; /* Follows the struct. */
};

struct entry {
    struct list link;    /* Oldest first. */
    struct list checked; /* In `open` or `applied`. */
    struct attempt_id id;
    struct txn_log_slot slot;
    struct budget_claim claim;
    struct lock_holder holder;
    struct list parts, values;
    uint32_t parts_count; /* The number of parts that have arrived. */
    bool only_reads;

    bool has_yes; /* The first part got a yes. This is the vote that a recovery is told. */
    bool has_no;  /* No further part gets a yes. */
    /* The state of Paxos: the highest ballot promised, and the proposal accepted last. */
    uint64_t promised;
    uint64_t accepted_ballot;
    enum txn_verdict accepted, outcome;
    bool is_recovered; /* The entry was read from the log, so its messages may have been lost. */
    bool is_applied;   /* The outcome is known, and the parts and locks are gone. */

    uint64_t sequence;         /* The batch that makes the votes so far durable. */
    uint32_t unfinished_count; /* The items that are not ITEM_FINISHED. */
    bool is_waiting;           /* For a disk read or for locks. */
    bool has_failed_read;      /* The last disk read for which the entry has waited has failed. */
    struct list runnable;      /* In the voter's queue, or in no list. */
    uint64_t ack_request;      /* The LEARN that is answered when the outcome is applied, or 0. */
    uint16_t ack_member;
    uint32_t delay_ms; /* For how long a further part may delay the coordinator's answers. */
    uint64_t news_ns;  /* When the attempt last made progress. */
    uint64_t told_ns;  /* When the coordinator last sent a part, or was told of progress. */
    uint64_t until_ns; /* `only_reads`: when the coordinator gives up. */
    int64_t expiry_ms; /* The first Unix ms at which a checked read expires; 0: never. */
    struct attempt_header decoded; /* Its arrays follow the struct, and then the encoding. */
    struct bytes header;
};

/* All entries of a node. */
struct entries {
    struct env *env;
    struct vnode_layer *layer;
    struct txn_log log;
    struct map by_id;
    struct list all;
    uint64_t size; /* The bytes of memory of all entries and their parts. */
    /* Each entry is also in one of these lists. `applied` has entries that only wait for DONE, in
     * the order of their `news_ns`, and `open` has the rest. */
    struct list open, applied;
    /* Parts and values that a start has read from the log, and has not yet given to their
     * entries. */
    struct list early_parts;
    /* By coordinator, its *floor*: the highest stamp among the ids of its attempts that have ended
     * here since this process started. A delayed PREPARE must not lock keys for an attempt that the
     * other voters have forgotten. If a PREPARE of an attempt that writes finds no entry, and its
     * stamp is not above the floor, the voter therefore says no (rule 5, on late votes). The model
     * also raises all floors at a start. That is needless here, because a PREPARE is sent only once
     * and over a direct connection, so it cannot reach a later process. */
    uint64_t *floors;
};

/* Initialize an empty set. `layer` must outlive it. */
void entries_init(struct entries *entries, struct vnode_layer *layer);
/* Free all entries, without changing the log. */
void entries_release(struct entries *entries);

/* Return the entry of an attempt, or NULL. */
struct entry *entry_find(const struct entries *entries, struct attempt_id id);
/* Return the bytes of memory that an entry without parts takes, if its header has this encoding. */
size_t entry_size(const struct attempt_header *header, struct bytes encoded);
/* Add an entry without parts, with copies of `header` and of `encoded`, its encoding. */
struct entry *entry_new(struct entries *entries, const struct attempt_header *header,
                        struct bytes encoded);
/* Free an entry, release its locks, drop it from the log, and raise its coordinator's floor. */
void entry_free(struct entries *entries, struct entry *entry);
/* Assert the invariants of an entry, in constant time. They hold whenever the voter answers or
 * waits, whatever its peers have sent and whatever its log contained. */
void entry_check(const struct entry *entry);
/* Write the state of an entry into the open batch. */
void entry_log(struct entries *entries, struct entry *entry);

/* Return a part with an open vote and a copy of `items`, which belongs to no entry yet. Return NULL
 * if an item is malformed, or is not in the partition of its group, or that group lacks this node.
 * Free it with entry_part_free. */
struct entry_part *entry_part_decode(const struct entries *entries,
                                     const struct attempt_header *header, struct bytes items);
/* Free a part that belongs to no entry, or do nothing for NULL. */
void entry_part_free(struct entry_part *part);
/* Return the item at a position below `part->count`. It may be decoded into `*scratch`. */
const struct attempt_item *entry_part_item(const struct entry_part *part, uint32_t position,
                                           struct attempt_item *scratch);
/* Return the bytes of memory that a part takes. */
size_t entry_part_size(const struct entry_part *part);
/* Add a part to an entry, in the order of the numbers. The caller has claimed its memory. */
void entry_add_part(struct entries *entries, struct entry *entry, struct entry_part *part);
/* Return the written item of a part that has this index, or NULL. */
struct entry_item *entry_part_find(struct entry_part *part, uint32_t index);
/* Give an item whose payload is absent a copy of `payload`. Return the slot of that copy, which the
 * caller puts into the log. */
struct txn_log_slot *entry_add_value(struct entries *entries, struct entry *entry,
                                     struct entry_item *item, struct bytes payload);
/* Lock the key of `it`, the item at `position`, or watch it if the attempt only reads. */
void entry_lock_item(struct entries *entries, struct entry_part *part, uint32_t position,
                     const struct attempt_item *it);
/* Free all parts and values of an entry, release its locks, and drop them from the log. */
void entry_drop_parts(struct entries *entries, struct entry *entry);

/* Restore a slot of the log that has `size` bytes. `in` is positioned after `kind`. Return false if
 * the slot is malformed, or has a state that no voter can reach. */
MUST_CHECK bool entries_recover_slot(struct entries *entries, uint8_t kind, struct reader *in,
                                     size_t size);
/* After the last slot has been restored, lock the keys of the entries again. Return false if a part
 * is malformed. */
MUST_CHECK bool entries_end_recovery(struct entries *entries);
