/* redis/command/string.h - GET, SET and RESTORE as quorum operations. */
#pragma once

#include "redis/session/env.h"

/* GET key: reply with the value or null. */
enum run run_get(struct invocation *in);
/* Return false for a SET with a condition. If the database has transactions, also return false with
 * GET, with KEEPTTL, and for a value that needs pages. A syntax error is left to run_set. */
bool set_is_plain(const struct invocation *in);
/* A plain SET, SETEX or PSETEX, which first tries a commit if in->tries_commit is set. An invalid
 * time, or a value above max-value-bytes, is an error. */
enum run run_set(struct invocation *in);
/* Return true for the RESTORE of a string with REPLACE, unless the string needs pages. */
bool restore_is_plain(const struct invocation *in);
/* A plain RESTORE. The errors are those of dump_parse_plain_restore. */
enum run run_restore(struct invocation *in);
