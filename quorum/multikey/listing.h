/* quorum/multikey/listing.h - the state of one SCAN request at its coordinator. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "quorum/record/message.h"
#include "quorum/record/multikey_op.h"
#include "quorum/record/replicas.h"

struct listed_page {
    bool answered;
    uint64_t position_end; /* Everything before it is listed. */
    const struct message_listed *listed;
    uint32_t count;
    struct bytes last; /* If not empty, the page ends with this key, inside its first position. */
};

struct list_candidate {
    struct bytes user;
    uint64_t position;
    unsigned live, knowing; /* Owners that hold it alive; of these, not newcomers. */
    bool gone;              /* One lists it as deleted. */
    bool accepted;
};

struct listing {
    uint64_t id, token;
    struct list_query query;
    struct arena arena, page_arena;
    uint64_t start_ns, deadline_ns;
    uint64_t enough_ns; /* See list_query. */
    uint64_t position;  /* Everything before it is in `keys`. */
    struct bytes *keys;
    uint32_t keys_count, keys_capacity;
    size_t keys_bytes;
    struct bytes last; /* The lowest `last` of the replicas' pages. */
    /* The page that is being put together. */
    uint64_t page; /* Rises, so that late answers are known. */
    uint64_t position_end;
    uint16_t targets[QUORUM_REPLICAS_MAX];
    unsigned targets_count;
    uint32_t newcomers; /* Bit i: target i. */
    struct listed_page pages[QUORUM_REPLICAS_MAX];
    uint64_t again_ns; /* Not 0: nobody is asked until then. */
    /* Who has not answered by then, long after another one has, is passed over, once: others are
     * asked in its place. */
    uint64_t patience_ns; /* 0: nobody has answered yet. */
    uint16_t silent;      /* QUORUM_MEMBER_NONE: nobody yet. */
    /* The partition that was refused last: it is asked about alone, and not of these. */
    uint32_t refused;
    uint16_t refusers[QUORUM_REPLICAS_MAX];
    unsigned refusers_count;
    bool unreadable; /* One of them cannot read it. */
    struct list_candidate *candidates;
    uint32_t candidates_count, verifying, verify_next;
};
