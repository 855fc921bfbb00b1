/* redis/acl/describe.h - converts permissions back into rules, for ACL LIST and ACL GETUSER.
 * Pure. */
#pragma once

#include "redis/acl/selector.h"

/* Append the selector's command rules, such as `-@all +get`. */
void acl_describe_commands(const struct acl_selector *selector, struct buf *out);
/* Append the selector's key rules, such as `~a* %R~b*`. */
void acl_describe_keys(const struct acl_selector *selector, struct buf *out);
/* Append the selector's channel rules, such as `&news`. */
void acl_describe_channels(const struct acl_selector *selector, struct buf *out);
/* Regenerate user->definition and user->text from the user's current permissions. */
void acl_describe(struct acl_user *user);
/* Regenerate user->text from user->definition. */
void acl_describe_text(struct acl_user *user);
/* Append the rules in user->definition, in the syntax of ACL SETUSER. Without the limits, they are
 * rules that Redis and its tools know. */
void acl_describe_rules(const struct acl_user *user, bool with_limits, struct buf *out);
