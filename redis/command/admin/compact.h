/* redis/command/admin/compact.h - the command that compacts a node's store. */
#pragma once

#include "redis/session/env.h"

/* RF.COMPACT START | STATUS | CANCEL: start or cancel a compaction of this node's whole store, and
 * reply at once with the state of the latest one. The figures are updated once a second. */
enum run run_rf_compact(struct invocation *in);
