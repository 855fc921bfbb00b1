/* quorum/repair/log_gc.h - log truncation: drops the dot log entries that every replica has. */
#pragma once

#include "base/base.h"

struct vnodes;

/* Drop what the owners' reports allow, and what passes the byte limit, from a partition's log. A
 * checkpoint of its clock has to follow in the same batch. Return how many bytes were looked at. */
size_t log_gc(struct vnodes *vnodes, uint16_t index);
