/* quorum/blob.h - large values: kept in pieces beside the records, fetched piece by piece.
 *
 * The version of a large value (VERSION_LARGE) holds a reference instead of the value: its size,
 * the size of its pieces, and a random id. So all that is said of versions holds for it as it
 * stands: it is ranked, merged, repaired and joined as any other, and no message or record is
 * large.
 *
 * One invariant: *who stores a version has all its pieces, and had them durably before.* Hence
 *
 *   - a coordinator writes the pieces first, has W owners fetch them (OFFER, HAVE), and writes the
 *     version then;
 *   - a message that names a value whose pieces are not here waits while they are fetched from its
 *     sender, or from any other owner; when nobody has them, it is dropped, as if it was lost;
 *   - pieces go, the last one first, once no version in the store names them, and no write that has
 *     begun here: that is decided here alone, so that no other node has to agree.
 *
 *     put or fetched          all durable            a version is stored
 *         GROWING ------------> WHOLE (idle a while: deleted) ----> WHOLE, `stored`
 *
 * Family blob: id, number of the piece u32 -> XXH3-64 over key and piece, u64; piece. Meta: "b" and
 * id -> size u64, piece size u32, partition u16, u8: 1 when it is whole and `stored`, XXH3-64 of
 * the stored key whose record names it. */
#pragma once

#include "quorum/state.h"

enum {
    BLOB_PIECE_KEY_SIZE = BLOB_ID_SIZE + 4,
    BLOB_NAME_SIZE = 1 + BLOB_ID_SIZE,
    BLOB_HEAD_SIZE = 23,
};

struct blob {
    struct blob_ref ref;
    uint16_t partition;
    uint32_t pieces;   /* As many as there are. */
    uint32_t have;     /* The first ones, which are here; */
    uint32_t filled;   /* behind these none is on the disk. */
    uint64_t sequence; /* Of the last one that was put. */
    uint64_t keeping;  /* The question whether all are durable. */
    bool whole;        /* All are here, durably. */
    bool stored;       /* A version in the store names it: */
    uint64_t key;      /* of the key with this hash; */
    uint64_t noted;    /* in this batch that was last written down; */
    bool found;        /* the sweep has seen it, or it has been named since the start. */
    unsigned users;    /* Who writes or reads it. */
    uint64_t keep_until_ns;
    struct list busy_link; /* Something is still to be done. */

    /* Fetching: the next piece; of what is whole the one that cannot be read. */
    bool wanted;
    uint32_t mend_index;
    uint32_t unreadable; /* The piece behind the last one that could not be read; 0: all could. */
    uint16_t sender;     /* Who has named it. */
    unsigned tries;      /* Members that did not have it, or did not answer. */
    uint64_t asked;      /* Number of the questions that count; 0: there are none. */
    uint64_t asked_ns;   /* When the first of them was sent, */
    uint16_t source;     /* to this member, */
    uint16_t open;       /* and how many it has not answered. */
    uint32_t asked_end;  /* Pieces before this one have been asked for. */
    uint64_t ahead;      /* Bit i: piece have + i is here already. */
    uint64_t heard_ns, ask_at_ns;
    uint16_t askers[QUORUM_OWNERS_MAX]; /* Whom to tell once it is whole. */
    unsigned askers_count;

    /* Offered to the other owners. */
    uint64_t spread_token; /* 0: it is not. */
    uint64_t spread_until_ns;
    uint16_t offered[QUORUM_OWNERS_MAX]; /* Who has not answered. */
    uint16_t held[QUORUM_OWNERS_MAX];    /* Who has all of it. */
    unsigned offered_count, held_count, needed;
};

/* -- blob_ref.c, blob.c */
/* What is noted of a value in the meta family: see above. `key`: of the record that names it. */
void blob_head_encode(const struct blob_ref *ref, uint16_t partition, bool whole, uint64_t key,
                      uint8_t name[BLOB_NAME_SIZE], uint8_t head[BLOB_HEAD_SIZE]);
/* Return false for anything else. */
MUST_CHECK bool blob_head_decode(struct bytes name, struct bytes head, struct blob_ref *ref,
                                 uint16_t *partition, bool *whole, uint64_t *key);
struct blob *blob_find(const struct quorum *quorum, const struct blob_ref *ref);
/* Find or make. NULL: another value has the same beginning of its id, which chance does not do. */
struct blob *blob_take(struct quorum *quorum, const struct blob_ref *ref, uint16_t partition);
/* Write down what a start has to know of it. */
void blob_note(struct quorum *quorum, struct blob *blob);
/* Put a piece, in its stored form, into the open batch: the next one, or one of those behind it. */
void blob_put(struct quorum *quorum, struct blob *blob, uint32_t index, struct bytes stored);
/* Put piece `index` once more. */
void blob_put_at(struct quorum *quorum, const struct blob *blob, uint32_t index,
                 struct bytes stored);
/* Look at it on the next timer. */
void blob_wake(struct quorum *quorum, struct blob *blob, uint64_t at_ns);
/* How large piece `index` is. */
uint32_t blob_piece_size(const struct blob_ref *ref, uint32_t index);
/* The stored form of a piece is what was written under this key; `piece` is what it holds. */
bool blob_piece_check(const struct blob_ref *ref, uint32_t index, struct bytes stored,
                      struct bytes *piece);
/* Who wants a piece. */
struct blob_reader {
    uint16_t member; /* QUORUM_MEMBER_NONE: a client of ours. */
    bool mends;      /* It has the value, and cannot read this piece. */
    uint64_t request;
};
void blob_read(struct quorum *quorum, const struct blob *blob, uint32_t index,
               const struct blob_reader *reader);

/* -- blob_pace.c */
/* Charge `size` bytes to the rate limit for large values. Return the earliest time, in ns, at which
 * the next piece may be handled. */
uint64_t blob_pace(struct quorum *quorum, size_t size);

/* -- blob_fetch.c */
void blob_fetch(struct quorum *quorum, struct blob *blob, uint16_t sender);
/* All pieces are durable, or nobody has them: whoever waits goes on. */
void blob_settled(struct quorum *quorum, struct blob *blob, bool whole);
/* Go on with fetching and offering. Return when to look again. */
uint64_t blob_step(struct quorum *quorum, struct blob *blob);
