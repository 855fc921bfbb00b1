/* node/command/admin/slowlog.h - SLOWLOG, the record of calls slower than slowlog-log-slower-than.
 *
 * The log keeps the newest slowlog-max-len entries. A duration includes the time spent waiting for
 * replicas and disks. As in Redis, an entry keeps at most 32 arguments of 128 bytes each. */
#pragma once

#include "node/session/env.h"

/* Copy the truncated and redacted arguments into the call, unless the log is disabled. Call this
 * before the command runs. */
void slowlog_capture(struct invocation *in);
/* Add an entry for a finished call that took `us` microseconds, if it reaches the threshold. */
void slowlog_add(struct call *call, uint64_t us);
/* SLOWLOG GET [count]: reply with the newest entries, 10 by default and all for -1. A lower count
 * is an error. */
enum run run_slowlog_get(struct invocation *in);
/* SLOWLOG LEN: reply with the number of entries. */
enum run run_slowlog_len(struct invocation *in);
/* SLOWLOG RESET: discard all entries. */
enum run run_slowlog_reset(struct invocation *in);
/* Free clients->slowlog. */
void slowlog_release(struct clients *clients);
