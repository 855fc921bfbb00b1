/* node/command/admin/acl.h - declarations of acl.c. */
#pragma once

#include "node/session/env.h"

/* May the connection's user run this? False: answered (node/command/admin/acl.c). */
bool acl_admits(struct invocation *in);
enum run run_acl_whoami(struct invocation *in);
enum run run_acl_users(struct invocation *in);
enum run run_acl_getuser(struct invocation *in);
enum run run_acl_setuser(struct invocation *in);
enum run run_acl_deluser(struct invocation *in);
enum run run_acl_file(struct invocation *in);
enum run run_acl_cat(struct invocation *in);
enum run run_acl_dryrun(struct invocation *in);
enum run run_acl_genpass(struct invocation *in);
