/* redis/types/stream/xgroup.h - the subcommands of XGROUP, which manage groups and consumers.
 *
 * Each function replies as Redis 7.0 does (redis/types/data.h). Pure. */
#pragma once

#include "redis/types/data.h"

/* XGROUP CREATE key group <ID | $> [MKSTREAM] [ENTRIESREAD count] */
void apply_xgroup_create(struct data_call *call);
/* XGROUP SETID key group <ID | $> [ENTRIESREAD count] */
void apply_xgroup_setid(struct data_call *call);
/* XGROUP DESTROY key group */
void apply_xgroup_destroy(struct data_call *call);
/* XGROUP CREATECONSUMER key group consumer */
void apply_xgroup_createconsumer(struct data_call *call);
/* XGROUP DELCONSUMER key group consumer */
void apply_xgroup_delconsumer(struct data_call *call);
