/* quorum/env/options.h - the settings of the quorum. */
#pragma once

#include "quorum/env/io.h"
#include "ring/place.h"

struct quorum_options {
    uint16_t self; /* Member index in `place`. */
    uint16_t members_count;
    uint8_t n, r, w; /* As configured; shrunk while there are fewer members than n. */
    uint32_t partitions_count;
    uint64_t actor; /* Durable before it is given here. */
    uint64_t hlc;   /* At or above everything ever issued or applied here. */
    uint64_t hash_seed;
    uint64_t cache_bytes;
    uint64_t log_partition_max_bytes;
    uint32_t transfer_chunk_keys;       /* Most keys of one chunk of full sync. */
    uint64_t transfer_bytes_per_second; /* Of chunks sent, all partitions together. */
    uint64_t value_max_bytes;
    uint64_t blob_bytes_per_second; /* Pieces of large values. */
    uint64_t hint_bytes_max, hint_bytes_per_second;
    uint64_t scrub_bytes_per_second; /* Read again, slowly. */
    uint32_t scrub_period_s;         /* Between the begins of two such passes. */
    uint32_t max_clock_drift_ms, hedge_ms, requests_max, siblings_max, clock_exchange_ms;
    uint64_t txn_bytes_max; /* The limits of one transaction, and the TTL of a token. */
    uint32_t txn_keys_max, txn_time_max_ms, txn_token_ttl_s;
    const struct place *place; /* The owners at first; read by quorum_new only. */
    struct quorum_io io;
};
