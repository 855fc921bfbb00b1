/* quorum/blobs.h - what the rest of this folder sees of large values; quorum/blob.h has the inside.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "quorum/message.h"
#include "quorum/parked.h"
#include "quorum/yield.h"

struct quorum;

enum {
    BLOB_KEEP_S = 10, /* What was fetched or written stays so long for the version to come; */
    BLOB_GRACE_S = 5, /* and what was replaced for those who have begun to read it. */
    BLOB_TICK_NS = 1000000,
    BLOB_OWED_MAX = 8 * 1024 * 1024, /* Written, and not durable: then pieces come slowly. */
    BLOB_CREDIT_NS = 5000000, /* What a late timer has missed may be made up for, as far as this. */
};

/* Large values: see quorum/blob.h. */
struct blobs {
    struct map all;    /* By the beginning of the id. */
    struct map reads;  /* Id of a read -> who wants the piece. */
    struct list busy;  /* Something is still to be done for them. */
    uint64_t at_ns;    /* When to look at those. */
    uint64_t paced_ns; /* When the next piece may be handled. */
    size_t unkept;     /* Bytes of pieces that no sync has been asked for, */
    size_t owed;       /* and those which none has made durable yet. */
    uint64_t read_next, ask_next;
    struct parking parked; /* Messages that name values which are being fetched. */
    uint64_t held_ns;      /* When those who wait for these were last given more time. */
};

static const uint64_t BLOB_READ_ID = 1ULL << 58; /* Ids of reads: this bit, and none above. */
void blobs_init(struct quorum *quorum);
void blobs_release(struct quorum *quorum);
/* A record changes from `before`, as it is stored, to `after`. */
void blob_on_change(struct quorum *quorum, struct bytes key, const struct object *before,
                    const struct object *after);
/* A record that cannot be read is given up. */
void blob_on_lost(struct quorum *quorum, struct bytes key);
/* The first pass of the sweep has met this record, NULL: a damaged one; and has met all. A record
 * may have vanished from the disk without a word: what it alone named goes then. */
void blob_on_found(struct quorum *quorum, struct bytes key, const struct object *object);
void blob_on_all_found(struct quorum *quorum);
/* This record has been there since the start. What is noted of its large values may have been lost
 * without it: then they are fetched. */
void blob_on_named(struct quorum *quorum, struct bytes key, const struct object *object);
void blob_on_durable(struct quorum *quorum, uint64_t id);
void blob_on_read(struct quorum *quorum, uint64_t id, enum err err, struct bytes stored);
void blob_on_message(struct quorum *quorum, uint16_t from, const struct message *message);
/* A member can be reached again: what it was offered may have been lost on its way; `fresh`: what
 * it was asked for as well. */
void blobs_on_member(struct quorum *quorum, uint16_t member, bool fresh);
/* Bit i: owner i has said that it has the large value which the operation writes. */
uint32_t blob_holders(const struct quorum *quorum, uint16_t partition, const struct op *op);
/* All large values that the message names are here. Else it is handled later, or dropped. */
bool blob_passes(struct quorum *quorum, uint16_t from, const struct message *message);
uint64_t blobs_deadline_ns(const struct quorum *quorum);
void blobs_on_timer(struct quorum *quorum);
/* This process stood still for so long. */
void blobs_on_sleep(struct quorum *quorum, uint64_t slept_ns);
