/* quorum/record/message.h - what members of a cluster say to each other about data.
 *
 * Typed here, encoded by node/peer/wire.c. Arrays and bytes are borrowed; message_copy makes them
 * live in an arena. Every message carries the sender's hybrid clock, so that no clock falls behind
 * what its node has heard of. */
#pragma once

#include "base/arena.h"
#include "quorum/record/op.h"

enum message_type {
    MESSAGE_ASK = 16, /* Round one: what do you hold of this key? */
    MESSAGE_ANSWER,   /* The difference to what the asker holds. */
    MESSAGE_DELTA,    /* One write. */
    MESSAGE_REPAIR,   /* Read repair: versions of unknown ancestry. */
    MESSAGE_ACKS,     /* These deltas and repairs are durable here. */
    MESSAGE_REFUSE,   /* This request cannot be served here. */
    MESSAGE_CLOCKS,   /* Durable clocks of shared partitions. */
    MESSAGE_MISSING,  /* This is my clock: what do I lack? */
    MESSAGE_STATE,    /* Keys with a dot that the asker lacks. */
    MESSAGE_FORWARD,  /* Coordinate this operation for me. */
    MESSAGE_RESULT,   /* How it ended. */
    MESSAGE_LIST,     /* Which keys do you hold in this range? */
    MESSAGE_LISTED,
    MESSAGE_COUNT, /* How many keys do you count in these partitions? */
    MESSAGE_COUNTED,
    MESSAGE_EPOCHS,     /* Store epochs that I have noted. */
    MESSAGE_SYNC_ASK,   /* Full sync: what do you hold behind this key? */
    MESSAGE_SYNC_CHUNK, /* The next keys, and the clock that judges them. */
    MESSAGE_HINT,       /* One write, to be kept for an owner that is down. */
    MESSAGE_SCRUB,      /* What are your content hashes of this partition? */
    MESSAGE_SCRUBBED,   /* Clock digest and, per slot, whether it is settled and its hash. */
    MESSAGE_BLOB_ASK,   /* Large values: send me this piece. */
    MESSAGE_BLOB,       /* Here it is. */
    MESSAGE_BLOB_OFFER, /* I have this value: fetch it. */
    MESSAGE_BLOB_HAVE,  /* All of it is durable here. */
    MESSAGE_STAMP,      /* A write of several keys begins: what does your hybrid clock say? */
    MESSAGE_STAMPED,    /* As every message. */
    MESSAGE_END,        /* One past the last type. */
};

/* What the answering replica says of one dot that the asker holds. */
enum dot_status {
    DOT_UNKNOWN, /* Neither held nor covered. */
    DOT_HELD,
    DOT_OBSOLETE, /* Covered and not held: gone. */
};

enum refuse_reason {
    REFUSE_NOT_OWNER = 1,
    REFUSE_UNREADABLE, /* The record is damaged or the disk failed; never "not found". */
    REFUSE_BUSY,
    REFUSE_SYNCING, /* This vnode counts in no quorum at present; see quorum/transfer/catchup.c. */
    REFUSE_NO_ROOM, /* A DELTA, REPAIR or HINT: the disk is nearly full. */
    REFUSE_VALUE,   /* A DELTA without the payload that it refers to, which is not here. */
    REFUSE_EPOCH,   /* The partition has newer owners than the message knows; see
                       quorum/replica/epoch_fence.c. */
    REFUSE_STAMP,   /* A FORWARD: what ranks above its stamp may have gone; see
                       coordinator/write_at.c. */
};

struct message_clock {
    uint16_t partition;
    struct clock clock; /* Owned by an arena when decoded: never released, never grown. */
};

struct message_logged {
    struct dot dot;
    struct bytes key;
};

struct message_key {
    struct bytes key;
    const struct version *versions;
    uint32_t versions_count;
    const struct dot *residual;
    uint32_t residual_count;
};

struct message_listed {
    struct bytes user;
    uint64_t position;
    bool live;
};

struct message {
    enum message_type type;
    uint16_t partition;
    uint64_t request;
    uint64_t epoch;
    uint64_t hlc;
    uint64_t sent_after_ns; /* By our clock; 0: nobody knows. Not sent. */
    uint16_t question;      /* ASK: which question of its request; ANSWER and REFUSE echo it. */
    struct bytes key;

    uint16_t target; /* HINT: the owner that it is for. */
    /* DELTA, of a hint: earlier writes of the key that this one replaced and stands for. */
    const struct dot *joined;
    uint32_t joined_count;
    /* DELTA, HINT: what else its coordinator held of the key: quorum/coordinator/notfound.c. */
    const struct dot *beside;
    uint32_t beside_count;
    /* ASK: dots held by the asker; DELTA, HINT: dots replaced; REPAIR: obsolete dots; MISSING:
     * none. */
    const struct dot *dots;
    uint32_t dots_count;
    bool payloads; /* ASK: send the payloads of what I lack; STATE: as truncated of an ANSWER. */
    /* ANSWER: one status per dot asked; empty when all are held and there is nothing else ("same").
     */
    struct bytes statuses;
    /* ANSWER, REPAIR: versions; HINT: exactly one; DELTA: the one written, and what an increment
     * or a touch has seen beside it, as read repair. The DELTA of a touch alone leaves the payload
     * out: the receiver has it, or says REFUSE_VALUE and is sent it. */
    const struct version *versions;
    uint32_t versions_count;
    struct bytes acks; /* ACKS: request ids, 8 bytes each, big-endian. */
    enum refuse_reason reason;
    const struct message_clock *clocks; /* CLOCKS: many; MISSING, STATE, SYNC_CHUNK: one. */
    uint32_t clocks_count;
    const struct message_logged *logged;
    uint32_t logged_count;
    const struct message_key *keys;
    uint32_t keys_count;
    bool complete;           /* STATE: all that was lacking is listed; SYNC_CHUNK: the last one;
                                ASK: answer with your clock as well;
                                DELTA: nothing beside it will expire;
                                REPAIR: who has denied one of the versions must have it. */
    bool truncated;          /* STATE: the log no longer reaches back; only a full sync helps;
                                SYNC_ASK: I have given up my clock, and join all that there is;
                                ANSWER: what I do not hold may have vanished here. */
    struct op op;            /* FORWARD; its key is `key`. */
    struct op_result result; /* RESULT */
    uint64_t position, position_end; /* LIST, LISTED; SCRUB, SCRUBBED: end: my wall clock, ms;
                                        STAMPED: the newest epoch that I know. */
    uint32_t count_max;
    uint8_t database;
    const struct message_listed *listed;
    uint32_t listed_count;
    /* Numbers, 2 bytes each, big-endian. COUNT: of these; CLOCKS: these are SYNCING at the sender.
     */
    struct bytes partitions;
    struct bytes digests; /* CLOCKS: partition u16, digest u64 each: what I believe of yours. */
    struct bytes epochs;  /* EPOCHS: member u16 and store epoch u32 each, big-endian. */
    uint32_t store_epoch; /* SYNC_ASK: of the asker. */
    struct bytes counts;  /* COUNTED: keys then expires per database, 8 bytes each. */
    struct bytes blob;    /* BLOB...: the reference. */
    struct bytes piece;   /* BLOB: as it is stored; empty: it is not here. */
};

/* It has what every message of its type must have, so that nothing behind has to look. */
bool message_is_whole(const struct message *message);
/* Return the highest hybrid timestamp in the header or the body of a message. */
uint64_t message_timestamp_max(const struct message *message);
/* Copy a message and all that it borrows into `arena`. */
struct message *message_copy(const struct message *message, struct arena *arena);
/* About how many bytes the keys that a message lists take, with their versions: for counters. */
uint64_t message_keys_bytes(const struct message *message);
