/* redis/command/admin/acl.h - the ACL command and the permission check.
 *
 * The rules are in redis/acl/. The commands that change users are in users.h. */
#pragma once

#include "redis/session/env.h"

/* Return true if the connection's user may run the command. Otherwise reply with -NOPERM and record
 * the denial in ACL LOG, or reply with -ERR if matching the patterns costs too much. */
bool acl_authorize(struct invocation *in);
/* ACL WHOAMI: reply with the connection's user name. */
enum run run_acl_whoami(struct invocation *in);
/* ACL USERS (variant 0), ACL LIST (1) and RF.USERS (2): reply with the user names, with each user's
 * rules, or with its rules and limits. */
enum run run_acl_users(struct invocation *in);
/* ACL GETUSER name: reply with the user's flags, password hashes and permissions, or with null. */
enum run run_acl_getuser(struct invocation *in);
/* ACL LOAD and ACL SAVE: always reply with an error, because users-file is only read at startup. */
enum run run_acl_file(struct invocation *in);
/* ACL CAT [category]: list the categories, or the commands of one. An unknown category is an
 * error. */
enum run run_acl_cat(struct invocation *in);
/* ACL DRYRUN user command [arg ...]: reply with OK or the reason for a denial. For RF.WITH, also
 * check the wrapped command. An unknown user or command, or a wrong arity, is an error. */
enum run run_acl_dryrun(struct invocation *in);
/* ACL GENPASS [bits]: reply with a random hexadecimal password. `bits` must be from 1 to 4096. */
enum run run_acl_genpass(struct invocation *in);
