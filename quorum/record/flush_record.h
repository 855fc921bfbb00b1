/* quorum/record/flush_record.h - says in which partitions a flush has deleted something.
 *
 * A flush leaves no trace in a partition without keys, so such a partition looks like one whose
 * kept copies are gone (keyspace/undo/kept_flush.h). The node that runs the command therefore
 * writes a record before it replies. The record is a key of an internal database, so it is
 * replicated and moves with its partition. It expires well after the kept copies.
 *
 *     name    "{flushes}" | label u64 | database u8
 *     value   format u8 = 1 | label u64 | database u8 | timestamp u64 | one bit for each partition
 *
 * A flush in a transaction is not kept. Its record has the label 0 and no bits. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum { FLUSH_RECORDS_DATABASE = 23 }; /* An internal database: see key_is_internal. */

struct flush_record {
    uint64_t label;          /* As in the range tombstones of the flush. */
    uint8_t database;        /* Or KEY_DATABASE_ALL. */
    uint64_t timestamp;      /* Hybrid time. */
    struct bytes partitions; /* Bit p % 8 of byte p / 8 stands for partition p. Borrowed. */
};

/* Return the label of a flush that begins at the monotonic time `now_ns`. `member` is 0, or in
 * cluster mode the member plus 1. */
uint64_t flush_record_label(uint64_t now_ns, uint16_t member);
/* Return false for the label of a flush that a node of release 2.0 has run, which has no record. */
bool flush_record_is_expected(uint64_t label);
/* Return the slot of all records. */
uint16_t flush_record_slot(void);
/* Return the stored key of a record, from `arena`. */
struct bytes flush_record_key(const struct flush_record *record, struct arena *arena);
/* Return the value of a record, from `arena`. */
struct bytes flush_record_encode(const struct flush_record *record, struct arena *arena);
/* Return the expiry time, in Unix ms, of a record that is written at `now_ms`, given the option
 * flush-undo-s. */
int64_t flush_record_expiry_ms(int64_t now_ms, uint32_t undo_s);
/* Decode a value, into which `*out` then points. Return false if it is malformed. */
MUST_CHECK bool flush_record_decode(struct bytes value, struct flush_record *out);
