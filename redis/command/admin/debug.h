/* redis/command/admin/debug.h - the DEBUG subcommands that client test suites use.
 *
 * Redis's subcommands that crash the server or expose its internals are omitted. */
#pragma once

#include "redis/session/env.h"

/* DEBUG's subcommands, with name, summary and syntax only. They are not in COMMANDS because Redis
 * does not expose them to COMMAND or to ACL rules. */
extern const struct command DEBUG_SUBCOMMANDS[];
extern const unsigned DEBUG_SUBCOMMANDS_COUNT;
/* DEBUG subcommand [arg ...]: run one of DEBUG_SUBCOMMANDS. Reply with an error unless
 * enable-debug-command allows this connection. */
enum run run_debug(struct invocation *in);
/* Return true if the subcommand of a DEBUG reads keys. */
bool debug_uses_cluster(const struct invocation *in);
