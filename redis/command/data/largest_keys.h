/* redis/command/data/largest_keys.h - RF.LARGEST, which lists the largest keys of a database.
 *
 * The members name the largest keys that they have scrubbed (quorum/scrub/largest.h). That can be a
 * day ago, so the command reads the heads of these keys, and reports what they hold now.
 *
 * In the survey (session/survey.h), the request is the database as one byte. An item is the name of
 * a key, and its rank is the size. Pure. */
#pragma once

#include "redis/session/env.h"

/* RF.LARGEST: reply with the name, type, MEMORY USAGE and PTTL of the largest keys that the user
 * may read, largest first. The errors are those of a read. */
enum run run_rf_largest(struct invocation *in);
/* Respond to another node's RF.LARGEST. Return false if `request` is malformed. */
bool largest_keys_respond(struct clients *clients, struct bytes request, struct buf *out);
