/* quorum/record/message.h - the messages that members exchange about data.
 *
 * node/peer/wire_message.c encodes them. A message borrows its arrays and bytes; message_copy makes
 * a deep copy. Every message carries the sender's hybrid clock, which the receiver merges into its
 * own. */
#pragma once

#include "base/arena.h"
#include "quorum/record/op.h"

/* The numbers are on the wire. struct message names the body of each type. */
enum message_type {
    MESSAGE_READ = 16,
    MESSAGE_READ_RESPONSE,
    MESSAGE_WRITE,
    MESSAGE_REPAIR,
    MESSAGE_ACKS,
    MESSAGE_REFUSE,
    MESSAGE_REPORT,
    MESSAGE_PULL,
    MESSAGE_PULL_RESPONSE,
    MESSAGE_FORWARD,
    MESSAGE_RESULT, /* The result of a forwarded operation. */
    MESSAGE_SCAN,
    MESSAGE_SCAN_PAGE,
    MESSAGE_COUNT,
    MESSAGE_COUNT_RESPONSE,
    MESSAGE_STORE_EPOCHS,
    MESSAGE_CHUNK_REQUEST,
    MESSAGE_CHUNK,
    MESSAGE_HINT,
    MESSAGE_SCRUB,
    MESSAGE_SCRUB_RESPONSE,
    MESSAGE_BLOB_REQUEST,
    MESSAGE_BLOB_CHUNK,
    MESSAGE_BLOB_OFFER,
    MESSAGE_BLOB_OFFER_RESPONSE,
    MESSAGE_TXN_CALL,
    MESSAGE_TXN_REPLY,
    MESSAGE_TXN_FORWARD,
    MESSAGE_TXN_RESULT,
    MESSAGE_TXN_RESERVE,
    MESSAGE_SUBSCRIBE,
    MESSAGE_UNSUBSCRIBE,
    MESSAGE_NOTIFY,
    MESSAGE_END, /* One past the last type. */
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
    REFUSE_SYNCING,   /* The vnode is catching up: transfer/transfer.c. */
    REFUSE_DISK_FULL, /* The disk is too full for a write, repair or hint. */
    REFUSE_VALUE,     /* The replica lacks the value that a TTL update refers to. */
    REFUSE_EPOCH,     /* The sender's epoch is stale: replica/epoch_fence.c. */
    /* The write or repair is durable, but a transaction may have skipped it: vnode/settling.h. Only
     * a linearizable operation does not count this as an acknowledgement. */
    REFUSE_LATE,
};

/* The dot set of one vnode. */
struct message_clock {
    uint16_t partition;
    struct dotset clock; /* Borrowed or in an arena: never released or grown. */
};

/* One dot log entry. */
struct message_logged {
    struct dot dot;
    struct bytes key;
};

/* A key with its versions and residual dots (object.h). */
struct message_key {
    struct bytes key;
    const struct version *versions;
    uint32_t versions_count;
    const struct dot *residual;
    uint32_t residual_count;
};

/* One key in a SCAN page. */
struct message_listed {
    struct bytes user; /* The key as the client sent it. */
    uint64_t position;
    bool live;    /* False if the replica has no live value for the key. */
    uint8_t type; /* The enum value_type of a live value. */
};

/* The query phase: asks a replica what it holds of `key`. */
struct message_read {
    const struct dot *dots; /* The versions that the coordinator holds. */
    uint32_t dots_count;
    uint64_t wall_ms;   /* The sender's wall clock, in Unix ms. */
    bool want_payloads; /* Include the values of the other versions. */
    bool want_clock;    /* Include the dot set even if nothing differs. */
};

/* The difference between the replica's record and the coordinator's. */
struct message_read_response {
    const struct version *versions; /* The versions that the coordinator did not list. */
    uint32_t versions_count;
    struct bytes statuses; /* One enum dot_status per requested dot; empty if all are held. */
    const struct message_clock *clock; /* The replica's dot set, or NULL. */
    uint64_t wall_ms;                  /* The sender's wall clock, in Unix ms. */
    bool nothing_to_flush; /* The replica has no key that the range tombstone would delete. */
    bool may_lack;         /* The replica may have silently lost versions. */
};

/* A replicated write of `key`. The first version is the new one. Any others are what an increment
 * or a TTL update has read, and are applied as read repair. A TTL update that travels alone omits
 * its payload; a replica that lacks the value replies REFUSE_VALUE. */
struct message_write {
    const struct version *versions;
    uint32_t versions_count;
    const struct dot *replaced; /* The versions that the write replaces. */
    uint32_t replaced_count;
    const struct dot *joined; /* Earlier writes that a hint has absorbed. */
    uint32_t joined_count;
    const struct dot *beside; /* The siblings that remain beside a causal write. */
    uint32_t beside_count;
    bool beside_lasting; /* No sibling in `beside` has a TTL. */
};

/* Read repair of `key`. The dots of the versions do not enter the dot set. */
struct message_repair {
    const struct version *versions;
    uint32_t versions_count;
    const struct dot *obsolete; /* The versions that were replaced. */
    uint32_t obsolete_count;
    bool loss_detected; /* A replica that denies one of the versions has silently lost it. */
    /* The value has expired for the reader, or a replica lacks it although no write replaced it. */
    bool may_be_absent;
};

/* These writes, read repairs and hints are durable at the sender. */
struct message_acks {
    struct bytes ids; /* Request ids, be64 each. */
};

/* The sender cannot serve the request. */
struct message_refusal {
    enum refuse_reason reason;
};

/* Anti-entropy: the durable dot sets of partitions that both members replicate. */
struct message_report {
    const struct message_clock *clocks;
    uint32_t clocks_count;
    struct bytes syncing; /* The partitions that the sender is catching up, be16 each. */
    struct bytes digests; /* The receiver's last reports: partition be16, digest be64 each. */
};

/* Anti-entropy: asks for the writes that a dot set lacks. */
struct message_pull {
    const struct message_clock *clock;
};

/* Anti-entropy: the current state of the keys whose writes the receiver lacks. */
struct message_pull_response {
    const struct message_clock *clock;
    const struct message_logged *logged; /* Further dots of these keys, from the log. */
    uint32_t logged_count;
    const struct message_key *keys;
    uint32_t keys_count;
    bool may_lack;      /* The sender may have silently lost siblings. */
    bool complete;      /* No further key is lacking. */
    bool log_truncated; /* The log does not reach back far enough. */
};

/* Asks a replica to coordinate an operation on `key`. */
struct message_forward {
    struct op op;     /* `op.key` is not sent; the header has the key. */
    uint64_t sent_ms; /* The sender's monotonic clock; 0: unknown. */
};

/* SCAN: asks for the keys in a range. A position is slot << 32 | hash. */
struct message_scan {
    struct bytes after; /* If not empty, the keys of `position` up to this one are skipped. */
    uint64_t position;
    uint64_t position_end; /* Exclusive. */
    uint32_t count_max;
    uint8_t database;
};

/* SCAN: one page of keys. */
struct message_scan_page {
    enum refuse_reason reason; /* Not 0: the request is refused. */
    struct bytes last; /* If not empty, the page ends with this key, inside its first position. */
    uint64_t position_end; /* All keys before this position are listed. */
    const struct message_listed *listed;
    uint32_t listed_count;
};

/* DBSIZE: asks for the key counts of some partitions. */
struct message_count {
    struct bytes partitions; /* be16 each. */
};

/* DBSIZE: the sum of the requested counts. */
struct message_count_response {
    enum refuse_reason reason; /* Not 0: the request is refused. */
    struct bytes counts;       /* Per database: all keys be64, keys with a TTL be64. */
};

enum { STORE_EPOCH_ENTRY_SIZE = 14 };

/* The store epochs that the sender knows. */
struct message_store_epochs {
    struct bytes entries; /* Each is member u16, store epoch u32, admitted u64. */
};

/* Partition transfer: asks for the next chunk, or for the digests of the remaining slots. */
struct message_chunk_request {
    struct bytes after; /* The sender's cursor, which need not be a key; empty at the beginning. */
    const struct message_clock *clock; /* The sender needs no values of these dots; may be NULL. */
    uint32_t slot_end;    /* The chunk ends before this slot. 0: the request is for digests. */
    uint32_t store_epoch; /* The sender's. */
    bool drained;    /* No chunk is wanted: all of the receiver's data is durable at the sender. */
    bool rebuilding; /* The sender has discarded its dot set. */
    bool recovering; /* The sender wants the copy even if the receiver has lost data too. */
};

/* Partition transfer: all keys of a range, in order, or the digests of the remaining slots. */
struct message_chunk {
    struct bytes watermark; /* The sender's GC watermark (record/rank.h); empty if it has none. */
    struct bytes last;      /* The end of the range, unless `complete`. It need not be a key. */
    struct bytes range_tombstones; /* All that the sender holds, as range_tombstone_put writes. */
    struct bytes digests;          /* transfer/digest.h has the format. Empty in a chunk of keys. */
    const struct message_clock *clock; /* A dot in this set that no key holds was replaced. */
    const struct message_key *keys;    /* A value is absent if the request covered its dot. */
    uint32_t keys_count;
    bool complete; /* The range reaches the end of the partition. */
};

/* A write of `key`, with exactly one version, to be stored for an unreachable replica. */
struct message_hint {
    const struct version *versions;
    uint32_t versions_count;
    const struct dot *replaced; /* As in struct message_write. */
    uint32_t replaced_count;
    uint16_t target;          /* The member for which the hint is stored. */
    const struct dot *beside; /* As in struct message_write. */
    uint32_t beside_count;
};

/* Asks for the slot checksums of a partition, or for permission to rebuild the sender's copy. */
struct message_scrub {
    uint64_t wall_ms; /* The latest wall clock that the sender knows, in Unix ms. */
    bool wants_rebuild;
    bool no_majority; /* The replicas differ, so the receiver should compare too. */
};

/* The slot checksums of a partition, or the permission to rebuild. */
struct message_scrub_response {
    enum refuse_reason reason;         /* Not 0: the request is refused. */
    const struct message_clock *clock; /* The sender's dot set, with a permission; else NULL. */
    uint64_t digest;                   /* Of the sender's dot set. */
    uint64_t wall_ms;                  /* As in struct message_scrub. */
    struct bytes checksums;            /* scrub/verdict.h has the format. */
};

/* Asks for one chunk of a large value. */
struct message_blob_request {
    struct bytes ref; /* An encoded struct blob_ref. */
    enum refuse_reason
        reason; /* REFUSE_UNREADABLE if the sender's own copy is unreadable; else 0. */
    uint64_t index;
};

/* One chunk of a large value. */
struct message_blob_chunk {
    struct bytes ref;
    uint64_t index;
    struct bytes stored; /* The chunk in its stored form; empty if the sender lacks it. */
};

/* Asks a replica to fetch a large value, before the write that refers to it. */
struct message_blob_offer {
    struct bytes ref;
};

/* The offered value is durable at the sender. */
struct message_blob_offer_response {
    struct bytes ref;
    enum refuse_reason reason; /* Not 0: the sender does not store the value. */
};

/* Asks a replica of `key` to run one step of a transaction. txn/call_codec.h has the format. */
struct message_txn_call {
    const struct version *versions; /* The value to write, if any. */
    uint32_t versions_count;
    struct bytes body;
    uint64_t wall_ms; /* The sender's wall clock, in Unix ms. */
};

/* The result of that step. */
struct message_txn_reply {
    struct bytes body;
};

/* A forwarded transaction or its result (txn/job.c), or a reservation (txn/reservation.c). */
struct message_txn_schedule {
    struct bytes body;
};

/* A subscription to the changes of `key`, whose id is `request`: notify/subscriber.h. */
struct message_subscription {
    uint64_t changes;  /* The replica's count of changes. SUBSCRIBE repeats the last one, or 0. */
    struct bytes rank; /* NOTIFY: the rank of the new value if a transaction wrote it, or empty. */
};

/* Only the member of the union that belongs to `type` is valid. */
struct message {
    enum message_type type;
    uint16_t partition;
    uint16_t question;      /* Numbers the read requests of one request. A response repeats it. */
    uint64_t request;       /* The id of the request. A response repeats it. */
    uint64_t epoch;         /* The sender's epoch of the partition. */
    uint64_t hlc;           /* The sender's hybrid clock. */
    uint64_t sent_after_ns; /* Set by the receiver: a lower bound by its own clock; 0: unknown. */
    struct bytes key;       /* The record that the message is about; empty if there is none. */
    union {
        struct message_read read;                               /* MESSAGE_READ */
        struct message_read_response read_response;             /* MESSAGE_READ_RESPONSE */
        struct message_write write;                             /* MESSAGE_WRITE */
        struct message_repair repair;                           /* MESSAGE_REPAIR */
        struct message_acks acks;                               /* MESSAGE_ACKS */
        struct message_refusal refusal;                         /* MESSAGE_REFUSE */
        struct message_report report;                           /* MESSAGE_REPORT */
        struct message_pull pull;                               /* MESSAGE_PULL */
        struct message_pull_response pull_response;             /* MESSAGE_PULL_RESPONSE */
        struct message_forward forward;                         /* MESSAGE_FORWARD */
        struct op_result result;                                /* MESSAGE_RESULT */
        struct message_scan scan;                               /* MESSAGE_SCAN */
        struct message_scan_page scan_page;                     /* MESSAGE_SCAN_PAGE */
        struct message_count count;                             /* MESSAGE_COUNT */
        struct message_count_response count_response;           /* MESSAGE_COUNT_RESPONSE */
        struct message_store_epochs store_epochs;               /* MESSAGE_STORE_EPOCHS */
        struct message_chunk_request chunk_request;             /* MESSAGE_CHUNK_REQUEST */
        struct message_chunk chunk;                             /* MESSAGE_CHUNK */
        struct message_hint hint;                               /* MESSAGE_HINT */
        struct message_scrub scrub;                             /* MESSAGE_SCRUB */
        struct message_scrub_response scrub_response;           /* MESSAGE_SCRUB_RESPONSE */
        struct message_blob_request blob_request;               /* MESSAGE_BLOB_REQUEST */
        struct message_blob_chunk blob_chunk;                   /* MESSAGE_BLOB_CHUNK */
        struct message_blob_offer blob_offer;                   /* MESSAGE_BLOB_OFFER */
        struct message_blob_offer_response blob_offer_response; /* MESSAGE_BLOB_OFFER_RESPONSE */
        struct message_txn_call txn_call;                       /* MESSAGE_TXN_CALL */
        struct message_txn_reply txn_reply;                     /* MESSAGE_TXN_REPLY */
        struct message_txn_schedule txn_schedule; /* MESSAGE_TXN_FORWARD, _RESULT, _RESERVE */
        struct message_subscription subscription; /* MESSAGE_SUBSCRIBE, MESSAGE_NOTIFY */
    };
};

/* Return the versions of `key` that the message carries, and set `count`, which may become 0. */
const struct version *message_versions(const struct message *message, uint32_t *count);
/* Return the keys of an anti-entropy response or a chunk, and set `count`: 0 for other types. */
const struct message_key *message_keys(const struct message *message, uint32_t *count);
/* Return the encoded reference in a message about a large value; empty for other types. */
struct bytes message_blob_ref(const struct message *message);
/* Return true if the message has all fields that its type requires. Handlers rely on this check. */
bool message_is_complete(const struct message *message);
/* Return the highest hybrid timestamp in the header or the body of a message. */
uint64_t message_timestamp_max(const struct message *message);
/* Copy a message and all that it borrows into `arena`. */
struct message *message_copy(const struct message *message, struct arena *arena);
/* Estimate the size in bytes of the keys and versions that message_keys returns, for statistics. */
uint64_t message_keys_bytes(const struct message *message);
