/* node/acl/describe.h - declarations of describe.c. */
#pragma once

#include "node/acl/selector.h"

/* Parts of what acl_describe tells: `-@all +get`; `~a* %R~b*`; `&news` (node/acl/describe.c). */
void acl_describe_commands(const struct acl_selector *selector, struct buf *out);
void acl_describe_keys(const struct acl_selector *selector, struct buf *out);
void acl_describe_channels(const struct acl_selector *selector, struct buf *out);
/* Write user->text anew (node/acl/describe.c). */
void acl_describe(struct acl_user *user);
