/* node/command/admin/monitor.h - declarations of monitor.c. */
#pragma once

#include "node/session/env.h"

/* Append as Redis quotes: "a\x00\n". */
void put_quoted(struct buf *out, struct bytes text);
/* An argument that nobody else may see: passwords of AUTH, HELLO and CONFIG SET. */
bool argument_is_secret(const struct invocation *in, uint32_t index);
/* Tell the clients that have asked for MONITOR (node/command/admin/monitor.c). */
void monitors_feed(struct invocation *in);
enum run run_monitor(struct invocation *in);
