/* tests/lib/fakes/memory_table.h - an ordered map of records: one family of the in-memory store.
 *
 * The table is a sorted array of sorted chunks, in effect a two-level B-tree, so an insert or split
 * moves only a few kilobytes. Chunks are never merged, but empty ones are freed. Each entry caches
 * the first eight bytes of its key, so most comparisons do not read the record. An all-zero table
 * is empty. */
#pragma once

#include "base/bytes.h"

enum { MEMORY_CHUNK_MAX = 128 };

/* A key and its value in one allocation. */
struct memory_record {
    uint32_t key_size, value_size;
    bool is_unreadable, is_lost; /* Set by memory_corrupt. */
    uint8_t data[];              /* Key, then value. */
};

struct memory_entry {
    uint64_t head; /* First eight bytes of the key, big-endian, padded with zeros. */
    struct memory_record *record;
};

struct memory_chunk {
    size_t count; /* 1..MEMORY_CHUNK_MAX */
    struct memory_entry entries[MEMORY_CHUNK_MAX];
};

struct memory_table {
    struct memory_chunk **chunks;
    size_t chunks_count, chunks_capacity;
    uint64_t keys, bytes;
};

/* A position in a table, valid until the table changes. */
struct memory_place {
    size_t chunk, entry; /* At the end, chunk == chunks_count. */
};

/* Return a record with copies of `key` and `value`. Free it with mem_free. */
struct memory_record *memory_record_new(struct bytes key, struct bytes value);
/* Return the key, borrowed from the record. */
struct bytes memory_record_key(const struct memory_record *record);
/* Return the value, borrowed from the record. */
struct bytes memory_record_value(const struct memory_record *record);

/* Free all records and chunks, leaving the table empty. */
void memory_table_clear(struct memory_table *table);
/* Return the first position whose key is at least `key`. */
struct memory_place memory_table_seek(const struct memory_table *table, struct bytes key);
/* Return the record at `place`, or NULL at the end. */
struct memory_record *memory_table_at(const struct memory_table *table, struct memory_place place);
/* Advance `place`, which must not be at the end. */
void memory_table_next(const struct memory_table *table, struct memory_place *place);
/* Return the record of `key`, borrowed from the table, or NULL. */
struct memory_record *memory_table_get(const struct memory_table *table, struct bytes key);
/* Insert `record`, which the table then owns. Return the record that it replaces, which the caller
 * then owns, or NULL. */
struct memory_record *memory_table_set(struct memory_table *table, struct memory_record *record);
/* Remove the record of `key`. Return it, now owned by the caller, or NULL. */
struct memory_record *memory_table_remove(struct memory_table *table, struct bytes key);
