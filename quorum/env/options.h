/* quorum/env/options.h - the settings of the quorum. */
#pragma once

#include "base/budget.h"
#include "quorum/env/io.h"
#include "ring/place.h"

struct quorum_options {
    uint16_t self; /* This node's member index. */
    uint16_t members_count;
    bool is_router;  /* This node is never a replica. */
    uint8_t n, r, w; /* As configured; see struct env for the effective values. */
    uint32_t partitions_count;
    uint64_t actor;     /* Must be durable before the first write. */
    uint64_t hlc;       /* At least every timestamp that this node has issued or applied. */
    uint64_t hash_seed; /* Random; seeds hash tables and request ids. */
    uint64_t cache_bytes;
    uint64_t log_partition_max_bytes;   /* The size limit of one vnode's dot log. */
    uint32_t transfer_chunk_keys;       /* The most keys in one transfer batch. */
    uint64_t transfer_bytes_per_second; /* The send rate of all transfers together. */
    uint64_t value_max_bytes;
    uint64_t blob_bytes_per_second; /* The transfer rate of large values. */
    uint64_t hint_bytes_max, hint_bytes_per_second;
    uint64_t scrub_bytes_per_second; /* The read rate of the scrub. */
    uint32_t scrub_period_s;         /* The time between the starts of two scrubs. */
    uint32_t page_gc_period_s;       /* The pause between two passes of the page collector. */
    uint32_t max_clock_drift_ms, hedge_ms, requests_max, siblings_max, clock_exchange_ms;
    uint64_t txn_bytes_max; /* The limits of one transaction, and the TTL of a token. */
    uint32_t txn_keys_max, txn_time_max_ms, txn_token_ttl_s;
    const struct place *place; /* The initial placement; read only during initialization. */
    struct budget *budget;     /* Borrowed. The memory of transactions; NULL: no limit. */
    struct quorum_io io;
};
