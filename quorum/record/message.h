/* quorum/record/message.h - the messages that members exchange about data.
 *
 * message_table.h declares each message. A message borrows its arrays and bytes; message_copy makes
 * a deep copy. Every message carries the sender's hybrid clock, which the receiver merges into its
 * own. */
#pragma once

#include "base/schema.h"
#include "quorum/record/bulk.h"
#include "quorum/record/changes_query.h"
#include "quorum/record/op.h"
#include "quorum/record/rank.h"
#include "quorum/record/txn_request.h"
#include "quorum/record/txn_step.h"
#include "ring/membership/configuration.h"

enum message_type {
#define MESSAGE_OF(number, NAME, ...) MESSAGE_##NAME = number,
#include "quorum/record/message_table.h"
    MESSAGE_END, /* One past the last type. */
};

/* What becomes of a message whose epoch is not that of its partition at the receiver. A message of
 * an old store epoch of its sender (transfer/store_epoch.h) is dropped under all rules but one. */
enum epoch_rule {
    EPOCH_NONE,   /* The message is handled, even if its sender's store epoch is old. */
    EPOCH_ANY,    /* The message is handled. */
    EPOCH_NOTED,  /* The message is handled, and a newer configuration is fetched. */
    EPOCH_SAME,   /* The message is dropped, and a newer configuration is fetched. */
    EPOCH_FENCED, /* An older request is refused. A newer one waits for its configuration. */
};

/* A replica's status for one dot that the coordinator holds. */
enum dot_status {
    DOT_UNKNOWN, /* The replica has never seen the write. */
    DOT_HELD,
    DOT_OBSOLETE, /* The replica has seen the write, and it was replaced. */
};

enum refuse_reason {
    REFUSE_NOT_REPLICA = 1,
    REFUSE_UNREADABLE, /* The record is corrupt or the read failed; never "not found". */
    REFUSE_BUSY,
    REFUSE_CATCHING_UP, /* The vnode is catching up: transfer/catch_up.h. */
    REFUSE_DISK_FULL,   /* The disk is too full for a write, repair or hint. */
    REFUSE_VALUE,       /* The value that a write omits is missing, or it needs an upload. */
    REFUSE_EPOCH,       /* The sender's epoch is stale: replica/epoch_fence.c. */
    /* The write or repair is durable, but a transaction may have skipped it: vnode/settling.h. Only
     * a linearizable operation does not count this as an acknowledgement. */
    REFUSE_LATE,
    REFUSE_BLOCKED,    /* The key is locked by a transaction that lacks a quorum: vnode/locks.h. */
    REFUSE_QUEUE_FULL, /* The response to a read did not fit in the send queue. Ask again. */
    /* The vnode joins, stores nothing yet, and will read the old replicas later: transfer/fill.h.
     */
    REFUSE_FILLING,
    REFUSE_SPARE, /* The space is kept for hints that a quorum needs: hints/hint_store.h. */
};

/* Why the receiver of a fill wants no further chunk. */
enum fill_end { FILL_END_NONE, FILL_END_CLOSED, FILL_END_MISMATCH };

/* What the requests of a MESSAGE_IN_TRANSIT wait for. */
enum transit_cause {
    TRANSIT_OWN_WORK, /* Their own messages cross a link, or their own keys are being checked. */
    TRANSIT_LOCK,     /* The commit of another transaction, which holds a lock. */
};

/* What a MESSAGE_TXN_RANGE asks for. */
enum range_action { RANGE_OPEN, RANGE_RENEW, RANGE_CHECK, RANGE_CLOSE };

/* What a read request does about the locks of transactions on its key. */
enum read_locks {
    READ_AWAITS_LOCKS, /* It waits for the exclusive ones, because its result shows the value. */
    READ_CHECKS_LOCKS, /* It is refused if the write that follows would wait in vain. */
    READ_IGNORES_LOCKS,
};

/* The values of a slot that replicas can compare now. PERSISTENT: those without a TTL. */
enum comparable { COMPARABLE_ALL, COMPARABLE_PERSISTENT, COMPARABLE_NONE };

/* The kinds of MESSAGE_TRACK and MESSAGE_FEED, which message_table.h describes. */
enum track_kind {
    TRACK_OPEN,
    TRACK_CLOSE,
    TRACK_PING,
    TRACK_ADD_KEY,
    TRACK_REMOVE_KEY,
    TRACK_REMOVE_KEYS,
    TRACK_ADD_PREFIX,
    TRACK_REMOVE_PREFIX,
    TRACK_FIND_TARGET,
    TRACK_RELAY,
};
enum feed_kind {
    FEED_BROKEN,
    FEED_PONG,
    FEED_CHANGE,
    FEED_FLUSH,
    FEED_TARGET_FOUND,
    FEED_TARGET_GONE
};

enum { TXN_RESERVE_KEYS_MAX = 65536 }; /* They fill about half of the smallest frame. */

/* The limits of a trace (env/tracer.h). */
enum { TRACE_SPANS_MAX = 2000, TRACE_HOPS_MAX = 8, SPAN_TEXT_MAX = 23 };
#define SPAN_TIME_MAX ((uint64_t)1 << 60)

/* A message is timed at both ends. Its arrival is a child of the sender's span. */
enum span_kind { SPAN_WORK, SPAN_MESSAGE, SPAN_ARRIVAL };

#define SCHEMA_FIELD(member, ...) member
#define STRUCT SCHEMA_DECLARE
#include "quorum/record/message_table.h"

/* Only the member of the union that belongs to `type` is valid. */
struct message {
    enum message_type type;
    uint16_t partition;
    uint16_t read_number;   /* Numbers the read requests of one request. A response repeats it. */
    uint64_t request;       /* The id of the request. A response repeats it. */
    uint64_t epoch;         /* The sender's epoch of the partition. */
    uint64_t hlc;           /* The sender's hybrid clock. */
    uint64_t timestamp_max; /* Set by the decoder: the highest hybrid timestamp in the message. */
    uint64_t sent_after_ns; /* Set by the receiver: a lower bound by its own clock; 0: unknown. */
    struct bytes key;       /* The record that the message is about; empty if there is none. */
    union {
#define MESSAGE_OF(number, NAME, name, tag, ...) struct tag name;
#include "quorum/record/message_table.h"
    };
};

/* What the table says about one type of message. */
struct message_row {
    const char *name;
    const struct schema *(*schema)(void); /* Of the body. */
    size_t offset;                        /* Of the body in struct message. */
    bool has_key;
    enum epoch_rule epoch;
};

/* Return the row of a type, or NULL if the number is not that of a message. */
const struct message_row *message_row(unsigned type);
/* Append the key, if the type has one, and the body. The frame header has the other members. */
void message_encode(const struct message *message, struct buf *out);
/* Decode what message_encode wrote into `message`, whose type is set and whose body is zeroed.
 * Arrays are allocated from `arena`, and bytes point into `encoded`. Return false if the input is
 * malformed, or breaks a limit or check of the table; handlers rely on that. */
MUST_CHECK bool message_decode(struct bytes encoded, struct arena *arena, struct message *message);
/* Copy a message and all that it borrows into `arena`. */
struct message *message_copy(const struct message *message, struct arena *arena);

/* Return true if the loss of the message would make a client wait for a timeout. A member that
 * misses any other message gets it again when it is live, or catches up by itself. */
bool message_is_awaited(const struct message *message);
/* If `response` answers a read and may be large, store the REFUSE_QUEUE_FULL that can take its
 * place, and return true. */
bool message_make_refusal(const struct message *response, struct message *refusal);

/* Return true if `text` may be the name, the detail or the error of a span. Such a text needs no
 * escaping in a reply or on a terminal. */
bool span_text_is_valid(struct bytes text);

/* Return the versions of `key` that the message carries, and set `count`, which may become 0. */
const struct version *message_versions(const struct message *message, uint32_t *count);
/* Return the keys of an anti-entropy response or a chunk, and set `count`: 0 for other types. */
const struct message_key *message_keys(const struct message *message, uint32_t *count);
/* Estimate the size in bytes of what message_keys returns, or of a chunk's digests. */
uint64_t message_keys_bytes(const struct message *message);

/* Whether later messages of the same connection may overtake a large message. */
enum message_order {
    MESSAGE_IN_ORDER,
    MESSAGE_YIELDING_REQUEST,  /* They may, and its `request` is an id of the sender. */
    MESSAGE_YIELDING_RESPONSE, /* They may, and its `request` is an id of the receiver. */
};

/* Return the rule for a type of message. */
enum message_order message_order_of(enum message_type type);
/* Return the id of the upload that `message` carries, ends or needs in order to write, or 0. The
 * messages of one upload must stay in order. */
uint64_t message_upload_id(const struct message *message);

/* Return true if a message or a value of `size` bytes counts toward the window of its link. With
 * the default of large-value-bytes, that is from 16 KB on. */
static inline bool message_size_is_large(uint64_t size, uint64_t large_value_bytes)
{
    return size >= large_value_bytes / 16;
}
