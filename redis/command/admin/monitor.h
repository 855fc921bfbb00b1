/* redis/command/admin/monitor.h - MONITOR, which streams commands to clients.
 *
 * As in Redis, administrative commands are omitted and passwords are redacted. */
#pragma once

#include "redis/session/env.h"

/* Return true if argv[index] may be a password, which MONITOR and SLOWLOG must not show. */
bool monitor_is_secret(const struct invocation *in, uint32_t index);
/* Send the command, truncated to 1 MB, to every monitoring client that may see it. Do not call
 * this while a reply is being written. */
void monitor_feed(struct invocation *in);
/* Like monitor_feed, but show `database` and `source` as the origin. in->session may be NULL. */
void monitor_feed_from(struct invocation *in, uint8_t database, const char *source);
/* MONITOR: start monitoring. A repeated MONITOR gets no reply, as in Redis. */
enum run run_monitor(struct invocation *in);
