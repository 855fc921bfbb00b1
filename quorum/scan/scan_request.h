/* quorum/scan/scan_request.h - the state of one SCAN request at its coordinator. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "quorum/env/pending.h"
#include "quorum/record/message.h"
#include "quorum/record/multikey_op.h"
#include "quorum/record/replicas.h"

/* One replica's response for the current page. */
struct scan_page {
    bool received;
    uint64_t position_end; /* All keys before this position are listed. */
    const struct message_listed *listed;
    uint32_t count;
    struct bytes last; /* If not empty, the page ends with this key, inside its first position. */
};

/* A key that at least one replica has listed. */
struct scan_candidate {
    struct bytes user; /* The key as the client names it. */
    uint64_t position;
    unsigned live;        /* The number of replicas on which the key is live. */
    unsigned full_copies; /* The number of those that are not joining. */
    bool disputed;        /* A replica lists the key as deleted, or the types differ. */
    uint8_t type;         /* enum value_type. */
    bool accepted;        /* The key belongs in the result. */
};

struct scan_request {
    struct pending_request pending; /* Each page has its own id. */
    uint64_t token;
    struct list_query query;
    struct arena arena;      /* Freed when the request ends. */
    struct arena page_arena; /* Reset for each page. */
    uint64_t start_ns;
    uint64_t enough_ns; /* After this time, a partial result is returned. */

    /* The result so far. */
    uint64_t position; /* All keys before this position are in `keys`. */
    struct bytes *keys;
    uint8_t *types; /* The enum value_type of each key. */
    uint32_t keys_count, keys_capacity;
    size_t keys_bytes;
    struct bytes last; /* The lowest `last` of the replicas' pages. */

    /* The current page. */
    uint64_t position_end;
    uint16_t targets[QUORUM_REPLICAS_MAX]; /* The members that list it. */
    unsigned targets_count;
    uint32_t joining; /* Bit i: target i is a joining replica. */
    struct scan_page pages[QUORUM_REPLICAS_MAX];
    struct scan_candidate *candidates;
    uint32_t candidates_count;
    uint32_t verifying;   /* The number of quorum reads in flight. */
    uint32_t verify_next; /* The index of the next candidate to verify. */

    /* Retries. */
    bool awaits_retry;    /* The request restarts the page when it wakes. */
    uint16_t slow_member; /* The one member that is skipped as slow, or QUORUM_MEMBER_NONE. */
    uint32_t refused;     /* The partition that was refused last. It gets a page of its own. */
    uint16_t refusers[QUORUM_REPLICAS_MAX]; /* The members that refused it. */
    unsigned refusers_count;
    bool unreadable; /* One of them could not read it. */
};
