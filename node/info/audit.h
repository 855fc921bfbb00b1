/* node/info/audit.h - declarations of audit.c. */
#pragma once

#include "node/session/env.h"

/* Log an administrative command with its user and client address (node/command/admin/audit.c).
 * Passwords and their hashes are replaced by "(redacted)". Call it only after the arguments have
 * been accepted: a rejected argument may be a misplaced password. */
void command_audit(const struct invocation *in);
