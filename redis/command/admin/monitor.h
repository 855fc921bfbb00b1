/* redis/command/admin/monitor.h - MONITOR, which streams commands to clients.
 *
 * As in Redis, administrative commands are omitted and passwords are redacted.
 *
 * A monitor that may read only some keys sees another user's command once it has succeeded. Until
 * then, any argument could be a key or a value that it may not see: `MSETEX 1 a 1 b 2` has only the
 * key `a` according to its count, and is rejected. */
#pragma once

#include "redis/session/env.h"

/* Return true if argv[index] may be a password, which MONITOR and SLOWLOG must not show. */
bool monitor_is_secret(const struct invocation *in, uint32_t index);

/* The next four functions send a command, truncated to 1 MB, to the monitors that may see it. Do
 * not call them while a reply is being written. */

/* Show the command of in->call, which is about to run. This may set call->monitor_line. */
void monitor_on_start(struct invocation *in);
/* Send call->monitor_line if the call has succeeded, and free it. */
void monitor_on_done(struct call *call);
/* Show a command without keys that has run, or one that was rejected. */
void monitor_feed(struct invocation *in);
/* Show a command that a script has run in `database`. in->session may be NULL. */
void monitor_feed_from_script(struct invocation *in, uint8_t database, bool has_succeeded);
/* Disconnect all monitors when the event ends, because their lines take too much work. */
void monitor_evict_all(struct clients *clients);

/* MONITOR: start monitoring. A repeated MONITOR gets no reply, as in Redis. */
enum run run_monitor(struct invocation *in);
