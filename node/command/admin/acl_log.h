/* node/command/admin/acl_log.h - declarations of acl_log.c. */
#pragma once

#include "node/acl/acl.h"
#include "node/session/env.h"

/* ACL LOG (node/command/admin/acl_log.c): `user` was denied `object`; ACL_ALLOWED: to log in. */
void acl_log_add(struct invocation *in, enum acl_denial denial, struct bytes user,
                 struct bytes object);
enum run run_acl_log(struct invocation *in);
/* Free clients->acl_log. */
void acl_log_release(struct clients *clients);
