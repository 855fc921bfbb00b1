/* redis/types/stream/read.h - XREAD and XREADGROUP, which read several streams and can block.
 *
 * A retry that finds no new entries writes nothing, so blocked clients never keep each other awake.
 * Each function replies as Redis 7.2 does (redis/types/data.h). Pure. */
#pragma once

#include "redis/types/data.h"

/* XREAD [COUNT count] [BLOCK ms] STREAMS key ... <ID | $ | +> ... `+` reads the last entry. The
 * first attempt replaces `$` and `+` by IDs, so a blocked client misses no entry that is added
 * between two attempts. */
void apply_xread(struct data_call *call);
/* XREADGROUP GROUP group consumer [COUNT count] [BLOCK ms] [NOACK] STREAMS key ... <ID | ">"> ...
 * A blocked client gets an error if a key or its group disappears. */
void apply_xreadgroup(struct data_call *call);
