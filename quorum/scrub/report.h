/* quorum/scrub/report.h - the result of comparing replicas, as RF.VERIFY reports it. */
#pragma once

#include "base/base.h"

enum { VERIFY_SLOTS_MAX = 32 };

/* The results of the latest comparisons for a range of slots. */
struct verify_result {
    uint32_t identical, differing; /* Numbers of slots. */
    uint32_t unknown; /* Slots not compared, because of writes, expiry or an unavailable replica. */
    uint32_t busy;    /* Those of the unknown slots that change too often to be compared. */
    uint32_t elsewhere;               /* Slots of which this node is not a replica. */
    uint64_t oldest_ms;               /* The age of the oldest comparison that is counted. */
    uint32_t reading;                 /* Partitions whose disk scan is due or in progress. */
    uint32_t rebuilding;              /* Partitions that are corrupt or catching up. */
    uint32_t comparing;               /* Partitions that an earlier request has yet to visit. */
    uint64_t oldest_scan_ms;          /* The age of the oldest disk scan. */
    uint16_t slots[VERIFY_SLOTS_MAX]; /* The first slots that differ. */
    bool has_corrupt_file; /* A scan has failed, so the checksums may describe unreadable data. */
};
