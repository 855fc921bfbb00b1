/* redis/command/http_get.h - the reply to GET in a session of the HTTP interface for keys.
 *
 * An HTTP response shows the value, the TTL and whether the key has siblings. Separate commands
 * could each see another write, and a transaction would need further permissions and a database
 * that has transactions. In such a session, a GET that finds a string therefore replies with
 *
 *     [TTL, siblings, value]
 *
 * The TTL is the reply of PTTL, or null if the user may not run that command on the key. `siblings`
 * is 1 or 0. An error or a missing key has the usual reply, or null in place of the value. Pure. */
#pragma once

#include "redis/session/env.h"

struct op_result;

/* Return true if the call is a GET that has this form of reply. */
bool http_get_applies(const struct call *call);
/* Write what precedes the value, for a quorum read that has found a string. */
void http_get_begin_reply(struct call *call, const struct op_result *result, struct reply *reply);
/* Like run_transaction, for a value that the quorum read could not return. */
enum run http_get_run_transaction(struct invocation *in);
