/* redis/types/stream/pending.h - the commands that list, acknowledge and claim pending entries.
 *
 * Each function replies as Redis 7.2 does (redis/types/data.h). A claim that finds nothing to claim
 * or to remove writes only what group_consumer_poll does. Pure. */
#pragma once

#include "redis/types/data.h"

/* XACK key group ID ... */
void apply_xack(struct data_call *call);
/* XPENDING key group [[IDLE ms] start end count [consumer]] */
void apply_xpending(struct data_call *call);
/* XCLAIM key group consumer min-idle-time ID ... [IDLE ms] [TIME unix-ms] [RETRYCOUNT count]
 * [FORCE] [JUSTID] [LASTID ID] */
void apply_xclaim(struct data_call *call);
/* XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID] */
void apply_xautoclaim(struct data_call *call);
/* RF.XRESTORE key group consumer seen-unix-ms active-unix-ms
 * [ID delivered-unix-ms deliveries] ...
 *
 * Add or replace the consumer and the pending entries, and reply OK. Unlike XCLAIM, this keeps the
 * times and accepts IDs whose entries have been deleted. The group must exist. */
void apply_rf_xrestore(struct data_call *call);
