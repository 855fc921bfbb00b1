/* quorum/record/txn_step.h - what a transaction's coordinator and the replicas of a key exchange.
 *
 * quorum/txn/ has the functions. The rule numbers are those of model/txn_model.py. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"
#include "quorum/record/outcome.h"
#include "quorum/record/value_type.h"

/* The identity of a key's value. Every committed write changes it. The stamp of an absent key
 * holds the rank of its last delete, or zero if that is unknown, and the time of the read. */
struct txn_stamp {
    uint64_t timestamp; /* The rank of the value: timestamp, origin and revision. */
    struct dot origin;
    uint64_t revision;
    /* A hash of the dots of counters and siblings, or 0 if there are none. For an absent key: the
     * top bit, and the time in Unix ms. */
    uint64_t others;
};

struct txn_record {
    struct bytes key; /* As key_encode makes it. */
    /* False if the key is absent, deleted or expired. A caller that treats a live record as
     * expired by its own clock must clear this field before it commits. */
    bool live;
    uint8_t type;      /* enum value_type. */
    bool has_siblings; /* Causal writes have left several values; `value` is the newest. */
    /* An absent key: an unreachable replica may hold a value, which a delete must outrank. */
    bool needs_tombstone;
    struct bytes value; /* Convergent counters are returned as their sum. */
    /* Unix ms; 0: never. If the key is not live: that of an expired value that is still stored. */
    int64_t expiry_ms;
    struct txn_stamp stamp;
    /* An absent key: the latest Unix ms at which its tombstone was collected (txn/absence.h). */
    int64_t collected_ms;
};

/* The numbers are on the wire. */
enum txn_call_kind {
    TXN_CALL_READ,     /* Return the replica's copy. */
    TXN_CALL_INTEND,   /* Rules 7 and 8: issue an intent and prepare it. */
    TXN_CALL_CONFIRM,  /* Rule 9: confirm a read by a quorum, and watch the key. */
    TXN_CALL_VALIDATE, /* Rule 10: check the watch after another quorum read, and end it. */
    TXN_CALL_UNWATCH,  /* End a watch. */
    TXN_CALL_COMMIT,   /* Rules 14 and 16: commit an intent, until W replicas know it is gone. */
    TXN_CALL_ABORT,    /* Rule 14: abort an intent. */
    TXN_CALL_INQUIRE,  /* Ask a coordinator for its decision. OUTCOME_CONFLICT: it has none. */
    TXN_CALL_DECIDE,   /* Rules 12 and 15: return a decision, by Paxos with the empty set. */
    TXN_CALL_REFRESH,  /* Return the replica's copy after it has merged a quorum read. */
    TXN_CALL_WRITE,    /* Store a version on W replicas, without an intent. */
    TXN_CALL_KINDS,
};

struct txn_reply {
    enum outcome outcome;
    uint16_t member;  /* The replica that replied. */
    uint16_t blocker; /* The coordinator of an intent that was met, or QUORUM_MEMBER_NONE. */
    uint16_t blocking_partition; /* OUTCOME_BLOCKED: the partition of that intent's decision. */
    /* OUTCOME_CONFLICT: the key has changed or has an intent. INQUIRE: the coordinator no longer
     * works on the transaction. READ, REFRESH: the decision of the key's intent has no quorum. */
    bool stale;
    struct dot dot; /* INTEND, WRITE: the version that was issued, whatever the outcome, or zero. */
    uint64_t watch; /* CONFIRM. */
    uint32_t disk_us; /* How long that replica waited for its own disk. */
    uint64_t wall_ms; /* If `stale`: that replica's time in Unix ms, for the next attempt. */
    /* READ: without its key. INQUIRE, DECIDE: `value` is the decision, and `live` is false if the
     * decision has been deleted. */
    struct txn_record record;
};
