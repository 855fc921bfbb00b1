/* redis/command/admin/slowlog.h - SLOWLOG and COMMANDLOG, the records of slow and large calls.
 *
 * COMMANDLOG (Valkey 8.1) has three logs: that of SLOWLOG, and those of requests and of replies of
 * at least 1 MB. Each keeps the newest slowlog-max-len entries. A duration runs from the arrival of
 * the request until its reply, and is divided into queueing, replica wait, disk time and execution.
 * A fourth log keeps the slowest calls of each command for 15 minutes, however many others follow.
 */
#pragma once

#include "redis/session/env.h"
#include "redis/session/timing.h"

/* The variant of the handlers for COMMANDLOG, whose last argument names a log. An unknown name is
 * an error. */
enum { SLOWLOG_NAMED = 1 };

/* Copy the truncated and redacted arguments into the call, unless slowlog-max-len is 0. Call this
 * before the command runs. */
void slowlog_capture(struct invocation *in);
/* Add a finished call to each log whose threshold it reaches. */
void slowlog_add(struct call *call, const struct call_duration *duration);
/* SLOWLOG GET [count]: reply with the newest entries, 10 by default and all for -1. A lower count
 * is an error. */
enum run run_slowlog_get(struct invocation *in);
/* SLOWLOG LEN: reply with the number of entries. */
enum run run_slowlog_len(struct invocation *in);
/* SLOWLOG RESET: discard all entries. */
enum run run_slowlog_reset(struct invocation *in);
/* RF.SLOWLOG [SLOWEST]: reply with the newest or the slowest entries of all nodes, each followed by
 * its node, user and database. Those of other users are shown only to a user who may run SLOWLOG
 * GET and read every key of the database. */
enum run run_rf_slowlog(struct invocation *in);
/* Respond to another node's RF.SLOWLOG (session/survey.h). Return false if `request` is malformed.
 */
bool slowlog_respond(struct clients *clients, struct bytes request, struct buf *out);
/* Free clients->slowlog. */
void slowlog_release(struct clients *clients);
