/* redis/command/admin/acl_log.h - ACL LOG, the record of denied commands and failed logins.
 *
 * The log keeps the newest 128 entries. Equal denials within a minute share one entry. */
#pragma once

#include "redis/acl/acl.h"
#include "redis/session/env.h"

/* Record that `user` was denied `object`. ACL_ALLOWED stands for a failed login. Both names are
 * copied and truncated to 128 bytes. */
void acl_log_add(struct invocation *in, enum acl_denial denial, struct bytes user,
                 struct bytes object);
/* Record that a script of `session` was denied `object`, like acl_log_add. */
void acl_log_add_script(struct session *session, enum acl_denial denial, struct bytes object);
/* ACL LOG [count | RESET]: reply with the newest entries (10 by default), or clear the log. */
enum run run_acl_log(struct invocation *in);
/* Free clients->acl_log. */
void acl_log_release(struct clients *clients);
