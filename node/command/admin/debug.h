/* node/command/admin/debug.h - declarations of debug.c. */
#pragma once

#include "node/session/env.h"

/* DEBUG's subcommands, with name, summary and syntax only. They are not in COMMANDS because Redis
 * does not expose them to COMMAND or to ACL rules. */
extern const struct command DEBUG_SUBCOMMANDS[];
extern const unsigned DEBUG_SUBCOMMANDS_COUNT;
/* DEBUG's words from the third on are keys, and may be read now. False: answered. */
bool debug_may_read(struct invocation *in);
enum run run_debug(struct invocation *in);
