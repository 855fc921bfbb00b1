/* redis/info/audit.h - the audit log of commands that change users, configuration or members, or
 * flush data. Pure. */
#pragma once

#include "redis/session/env.h"

/* Log a command with its user and client address. Passwords, their hashes and the proof of
 * RF.JOIN are replaced by "(redacted)". Call this only after the arguments have been accepted,
 * because a rejected argument may be a misplaced password. */
void audit_log_command(const struct invocation *in);
/* Like audit_log_command, for a command that has run in `database`. */
void audit_log_command_in(const struct invocation *in, uint8_t database);
