/* redis/activity/summary.h - merges the reports of all nodes into the JSON of RF.ACTIVITY.
 *
 * docs/reference/rf-commands.md describes the result. Pure. */
#pragma once

#include "redis/activity/report.h"

struct acl_user;

/* Append the summary of this node's own report and of `reports`, which has `count` responses to
 * `request` by member index. Empty and malformed reports are left out. A hot key is named only if
 * `user` may inspect the key with RF.EXPLAIN. */
void summary_put_json(struct clients *clients, const struct report_request *request,
                      const struct bytes *reports, unsigned count, const struct acl_user *user,
                      struct buf *out);
