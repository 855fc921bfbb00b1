/* redis/command/admin/flushed.h - RF.FLUSHED, through which `ringfort undo-flush` reads what a node
 * has kept of recent flushes. keyspace/undo/kept_flush.h has the requests and their replies. */
#pragma once

#include "redis/session/env.h"

/* RF.FLUSHED LIST, SCAN, DISCARD and RELEASE, whose variant is an enum kept_action: reply with a
 * bulk string. Errors: -BUSY; -NOPERM for SCAN unless the user may see all values; and -ERR for a
 * bad argument, a flush that is not kept, or an unreadable store. */
enum run run_rf_flushed(struct invocation *in);
