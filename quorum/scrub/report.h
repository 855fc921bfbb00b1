/* quorum/scrub/report.h - the result of comparing replicas, as RF.VERIFY reports it. */
#pragma once

#include "base/base.h"

enum { VERIFY_SLOTS_MAX = 32 };

/* What the last comparisons of all owners' contents said, slot by slot. */
struct verify_result {
    uint32_t identical, differing;
    uint32_t unknown;        /* Writes or expiry were in motion, or an owner was not there. */
    uint32_t elsewhere;      /* Not ours: ask one of their owners. */
    uint64_t oldest_ms;      /* Since the oldest comparison that counts here. */
    uint32_t reading;        /* Partitions that are about to be read through. */
    uint32_t rebuilding;     /* Partitions that are to be healed, or are being. */
    uint64_t oldest_scan_ms; /* Since the partition read through longest ago. */
    uint16_t slots[VERIFY_SLOTS_MAX]; /* The first of those that differ. */
};
