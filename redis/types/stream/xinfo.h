/* redis/types/stream/xinfo.h - the subcommands of XINFO, which describe a stream and its groups.
 *
 * Each function replies as Redis 7.0 does (redis/types/data.h). Pure. */
#pragma once

#include "redis/types/data.h"

/* XINFO STREAM key [FULL [COUNT count]]. There is no radix tree, so the two fields about it are
 * estimates of what Redis would report. */
void apply_xinfo_stream(struct data_call *call);
/* XINFO GROUPS key */
void apply_xinfo_groups(struct data_call *call);
/* XINFO CONSUMERS key group */
void apply_xinfo_consumers(struct data_call *call);
