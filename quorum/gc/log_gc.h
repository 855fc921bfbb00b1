/* quorum/gc/log_gc.h - log truncation, a step of anti-entropy: drops the dot log entries that
 * every replica has. */
#pragma once

#include "base/base.h"

struct vnodes;

/* Drop the entries of a partition's log that all replicas have reported, and those beyond the size
 * limit. The caller must checkpoint the dot set in the same batch. Return the bytes examined. */
size_t log_gc(struct vnodes *vnodes, uint16_t index);
