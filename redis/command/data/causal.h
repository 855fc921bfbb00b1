/* redis/command/data/causal.h - commands that expose siblings and causal contexts.
 *
 * As in Dynamo section 4.4, a read returns all concurrent versions and a context. A write that
 * carries the context replaces exactly those versions. The context is an authenticated token that
 * is valid only for its key and cluster. */
#pragma once

#include "redis/session/env.h"

struct op_result;

/* Finish an RF.GET (redis/command/causal_read.h) with the error or the siblings of `result`. The
 * call must have kept the key as its second argument. */
void causal_finish_read(struct call *call, const struct op_result *result);
/* RF.SET key value [CONTEXT token] [EX|PX|EXAT|PXAT time] [RETURNCONTEXT]: write a version that
 * replaces those in the context, and reply with OK or with the context of that version. An invalid
 * token or time, or a value over max-value-bytes, is an error. */
enum run run_rf_set(struct invocation *in);
/* RF.DEL key [CONTEXT token]: delete the versions in the context. An invalid token is an error. */
enum run run_rf_del(struct invocation *in);
/* RF.EXPLAIN key: reply with the key's placement and the versions on each replica. */
enum run run_rf_explain(struct invocation *in);
