/* redis/command/admin/consistency.h - RF.CONSISTENCY and RF.SESSION, which set a connection's
 * consistency options and session guarantees. Pure. */
#pragma once

#include "redis/resp/spec.h"

/* RF.CONSISTENCY GET: reply with the N, R, W, mode and sloppiness in effect for the connection. */
enum run run_rf_consistency_get(struct invocation *in);
/* RF.CONSISTENCY SET: change the connection's options. An invalid combination changes nothing. */
enum run run_rf_consistency_set(struct invocation *in);
/* RF.SESSION [token]: turn session guarantees on. Without a token, reply with the session's token.
 * With a token, continue that session; a damaged or foreign token is an error and changes nothing.
 */
enum run run_rf_session(struct invocation *in);
