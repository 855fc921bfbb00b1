/* quorum/record/changes_query.h - the requests about backups' and consumers' cursors, and their
 * results. keyspace/changes/consumers.h answers them. */
#pragma once

#include "quorum/record/cursor.h"
#include "quorum/record/op.h"

/* A larger string is reported without its value, and larger siblings together without theirs. */
enum { CHANGE_VALUE_MAX = 32 * 1024 };

enum changes_action {
    CHANGES_CREATE,      /* Store the first cursors of a consumer. */
    CHANGES_READ,        /* Return what follows its cursors. */
    CHANGES_ACKNOWLEDGE, /* Store those of `cursors` that are newer than the stored ones. */
    CHANGES_VERIFY,      /* Refuse if one of `cursors` is newer than the stored one. */
    CHANGES_HOLD,        /* Store a backup's `cursors`, or without any, the missing ones, empty. */
    CHANGES_DELETE,      /* Delete the cursors of a consumer or a backup. */
    CHANGES_LIST,        /* Describe the backups, and the consumers that the user may use. */
    CHANGES_COLLECT,     /* Internal: delete the cursors of a consumer that does not exist. */
};

struct partition_cursor {
    uint16_t partition;
    struct bytes encoded; /* See log_cursor_encode. */
};

struct changes_query {
    enum changes_action action;
    struct bytes name;      /* An enum cursor_kind, and at most CURSOR_NAME_MAX bytes. */
    struct bytes user;      /* The name of the requesting user. */
    bool is_confined;       /* The user may not use the consumers that others own. */
    bool skips_existing;    /* CREATE: the consumer wants only later changes. */
    bool wants_siblings;    /* READ: report the values of all siblings. */
    uint32_t count;         /* READ: about the number of keys. */
    struct bytes extra_key; /* READ: the stored key of an internal record to report too. */
    const struct partition_cursor *cursors; /* Valid ones, of existing partitions. */
    uint32_t cursors_count;
};

struct changed_sibling {
    int64_t expiry_ms; /* Unix ms; 0: never. */
    struct bytes value;
};

/* The state of a key that has changed. */
struct changed_key {
    struct bytes key; /* The stored key. */
    bool exists, has_value, has_siblings;
    uint8_t type; /* An enum value_type. */
    int64_t expiry_ms;
    struct bytes value;
    const struct changed_sibling *siblings; /* All of them, newest first, or none. */
    uint32_t siblings_count;
};

/* What a READ has found in one partition, in the order of the fields. */
struct partition_changes {
    struct partition_cursor next; /* The cursor to acknowledge. */
    uint16_t reset_databases;     /* The consumer's copy of these is void. */
    enum reset_reason reason;
    const struct changed_key *keys;
    uint32_t keys_count;
    uint16_t complete_databases; /* All keys of these have been sent since their reset. */
};

/* The sum of the cursors of one name. */
struct cursor_summary {
    struct bytes name;
    uint64_t lag;         /* The writes that the cursors lack. */
    uint32_t whole_count; /* The partitions that are being sent whole. */
    uint64_t age_ms;      /* Since the oldest of the cursors was renewed. */
};

enum changes_refusal {
    CHANGES_ACCEPTED,
    CHANGES_NAME_UNKNOWN,
    CHANGES_NAME_TAKEN,
    CHANGES_TOO_MANY_NAMES,
    CHANGES_NOT_OWNER,
    CHANGES_ROLLED_BACK,
    CHANGES_MEMBER_SILENT, /* LIST: a member has not described its partitions. */
};

/* Everything is borrowed for the duration of the callback. */
struct changes_result {
    /* The first operation that has failed. A READ may have found changes nevertheless. */
    struct op_result failure;
    enum changes_refusal refusal;
    const struct partition_changes *changes; /* READ */
    uint32_t changes_count;
    uint32_t pending_count; /* READ: the partitions that are not known to be without changes. */
    const struct cursor_summary *summaries; /* LIST, in the order of the names. */
    uint32_t summaries_count;
};
