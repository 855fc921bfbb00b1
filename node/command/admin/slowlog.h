/* node/command/admin/slowlog.h - declarations of slowlog.c. */
#pragma once

#include "node/session/env.h"

/* Remember what a call was asked for; write it into the log of the slow ones when it has taken
 * long (node/command/admin/slowlog.c). Nothing without slowlog-log-slower-than. */
void slowlog_note(struct invocation *in);
void slowlog_add(struct call *call, uint64_t us);
enum run run_slowlog_get(struct invocation *in);
enum run run_slowlog_len(struct invocation *in);
enum run run_slowlog_reset(struct invocation *in);
/* Free clients->slowlog. */
void slowlog_release(struct clients *clients);
