/* quorum/vnode/journal.h - the journal: what each commit has changed in the state that a start
 * needs.
 *
 * A start must know the summary of the stored records, and which of them need attention, without
 * reading them. Each commit that changes either appends one record of entries to the meta family. A
 * checkpoint (checkpoint.h) restarts the journal at index 0, so later records overwrite earlier
 * ones and need no deletes. The generation tells them apart:
 *
 *     "j" | index u16   ->   generation u8 | entries
 *
 * Entries are differences, which is sound because a store recovers a prefix of its commits
 * (storage/storage.h). docs/internals/storage-format.md has their encoding. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/record/dotset.h"

struct group_commit;
struct object;

/* An order-independent checksum: the sum of the hashes of values and counters. `lasting` omits the
 * versions with a TTL, on which replicas with different wall clocks may disagree. The remaining
 * fields serve partition transfers. */
struct content {
    uint64_t all, lasting;
    uint64_t tombstones; /* The sum of the hashes of tombstones. */
    uint64_t residual;   /* The sum of the hashes of the keys that have residual dots. */
    uint64_t cost;       /* The sum of version_cost. */
};

/* The part of the key counts of one database and partition that a range tombstone has deleted. */
struct hidden_counts {
    uint64_t keys, expires, bytes;
};

/* A change of the key counts (summary.h) of one database in one partition, modulo 2^64. */
struct count_change {
    uint8_t database;
    uint64_t keys, expires, ends_ms, bytes;
    struct hidden_counts hidden;
};

enum journal_kind {
    JOURNAL_UNRELIABLE = 1, /* The checksum of `slot` has become unreliable. */
    JOURNAL_RELIABLE = 2,
    JOURNAL_TRANSACTION = 3, /* Only release 1.0 writes it: `key` is part of an open transaction. */
    JOURNAL_TOMBSTONE = 4,   /* `key` holds a tombstone or residual dots. */
    JOURNAL_SETTLED = 5,     /* The key with `key_hash` holds neither. */
    JOURNAL_ORPHAN = 6,      /* `key` is in the orphan set. */
    JOURNAL_STORED = 7,      /* Records in the partition of `slot` may name `dots`. */
    JOURNAL_COUNTS = 0x40,   /* Add `counts` to the partition of `slot`. */
    JOURNAL_CONTENT = 0x80,  /* Add `content` to `slot`. */
};

/* A decoded entry. The kind says which fields are set. */
struct journal_entry {
    enum journal_kind kind;
    uint16_t slot;
    struct content content;
    struct count_change counts;
    struct bytes key;
    uint64_t key_hash; /* XXH3-64; also set with `key`. */
    struct dotset dots;
};

struct journal {
    struct group_commit *commit;
    struct buf entries; /* Of the open batch, after one byte for the generation. */
    uint8_t generation;
    uint32_t count;        /* The records of this generation. */
    uint32_t stored_count; /* The records on the disk, including those of the last generation. */
    uint64_t size;         /* The bytes of its later records minus its first, modulo 2^64. */
    bool may_name_keys;    /* A stored record may contain the name of a key. */
};

/* Initialize an empty journal. `commit` must outlive it. */
void journal_init(struct journal *journal, struct group_commit *commit);
/* Free all memory. */
void journal_release(struct journal *journal);

/* Return JOURNAL_TOMBSTONE or JOURNAL_SETTLED for a record. */
enum journal_kind journal_kind_of(const struct object *object);

/* Each of these functions adds an entry to the open batch, unless the entry changes nothing. */

/* Add a JOURNAL_CONTENT entry. */
void journal_add_content(struct journal *journal, uint32_t slot, const struct content *change);
/* Add a JOURNAL_COUNTS entry. */
void journal_add_counts(struct journal *journal, uint32_t slot, const struct count_change *change);
/* Add a JOURNAL_RELIABLE or JOURNAL_UNRELIABLE entry. */
void journal_add_slot(struct journal *journal, enum journal_kind kind, uint32_t slot);
/* Add an entry of one of the four kinds that are about a key. */
void journal_add_key(struct journal *journal, enum journal_kind kind, struct bytes key);
/* Add a JOURNAL_STORED entry. */
void journal_add_stored(struct journal *journal, uint32_t slot, const struct dotset *dots);

/* Return true if the open batch has entries and the journal has no space for them. */
bool journal_is_full(const struct journal *journal);
/* Write the entries of the open batch as the next record, if there are any. */
void journal_write(struct journal *journal);
/* Write the entries that were added since the last record as the meta record `name` instead, or
 * delete that record if there are none. */
void journal_write_as(struct journal *journal, struct bytes name);
/* Begin a new generation, and discard the entries of the open batch. The caller must write a
 * checkpoint and then call journal_write in the same batch. */
void journal_restart(struct journal *journal);

/* Return true if the journal may contain the name of a key, which may have been deleted since. */
bool journal_may_name_keys(const struct journal *journal);
/* Delete all records but the first, in the open batch. The caller must then restart the journal. */
void journal_erase(struct journal *journal);

/* Account for a stored record; the calls come in the order of the index. Set *entries to its
 * entries, which are empty if it is of the last generation. Return ERR_MALFORMED if the record is
 * empty or an earlier one is missing. */
MUST_CHECK enum err journal_recover(struct journal *journal, uint16_t index, struct bytes record,
                                    struct bytes *entries);
/* Decode the next entry, whose key is borrowed from `in`. The caller releases `dots`. Return false
 * if the entry is malformed. */
MUST_CHECK bool journal_decode(struct reader *in, struct journal_entry *out);
