/* redis/command/admin/slowlog.h - SLOWLOG, the record of calls slower than slowlog-log-slower-than.
 *
 * The log keeps the newest slowlog-max-len entries. A duration runs from the arrival of the
 * request until its reply, and is divided into queueing, replica wait, disk time and execution. */
#pragma once

#include "redis/session/env.h"
#include "redis/session/timing.h"

/* Copy the truncated and redacted arguments into the call, unless the log is disabled. Call this
 * before the command runs. */
void slowlog_capture(struct invocation *in);
/* Log a finished call if its duration is at least slowlog-log-slower-than. */
void slowlog_add(struct call *call, const struct call_duration *duration);
/* SLOWLOG GET [count]: reply with the newest entries, 10 by default and all for -1. A lower count
 * is an error. */
enum run run_slowlog_get(struct invocation *in);
/* SLOWLOG LEN: reply with the number of entries. */
enum run run_slowlog_len(struct invocation *in);
/* SLOWLOG RESET: discard all entries. */
enum run run_slowlog_reset(struct invocation *in);
/* Free clients->slowlog. */
void slowlog_release(struct clients *clients);
