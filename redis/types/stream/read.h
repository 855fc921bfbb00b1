/* redis/types/stream/read.h - XREAD and XREADGROUP, which read several streams and can block.
 *
 * An attempt that finds no new entries writes nothing, so blocked clients never wake each other.
 * Each function replies as Redis 7.0 does (redis/types/data.h). Pure. */
#pragma once

#include "redis/types/data.h"

/* XREAD [COUNT count] [BLOCK ms] STREAMS key ... <ID | $> ... The first attempt replaces `$` by the
 * stream's last ID, so a blocked client misses no entry that is added between two attempts. */
void apply_xread(struct data_call *call);
/* XREADGROUP GROUP group consumer [COUNT count] [BLOCK ms] [NOACK] STREAMS key ... <ID | ">"> ...
 * A blocked client gets an error if a key or its group disappears. */
void apply_xreadgroup(struct data_call *call);
