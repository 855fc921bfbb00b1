/* redis/command/admin/bulk_load.h - RF.BULKLOAD, with which a bulk load prepares its connections
 * and finds its pace. */
#pragma once

#include "redis/session/env.h"

/* RF.BULKLOAD: until RESET, raise this connection's limits on requests and on siblings to what a
 * cluster with the same options can hold, so that all such data can be written again.
 *
 * RF.BULKLOAD BACKLOG: ask the members that store data for their backlog, and reply at once with
 * their previous answers (quorum/anti_entropy/backlog.h). Times are by this node's monotonic clock.
 *
 *     reply    this node's name | the time in ns | member...
 *     member   name | excuse | the fields of struct backlog_answer, in their order
 *
 * The excuse is empty, or says why no load should wait for the member, which is then not asked. */
enum run run_rf_bulkload(struct invocation *in);
