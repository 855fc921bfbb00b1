/* redis/command/unsupported.h - the errors for commands that are not in the command table.
 *
 * A name that Redis does not know either gets Redis's error. A Redis command that Ringfort lacks
 * gets an error with the reason. Pure. */
#pragma once

struct command;
struct invocation;

/* Write the error for the unknown command in->argv[0] to in->reply. For a Redis command, an
 * unauthenticated session gets -NOAUTH, as it would from Redis. */
void unsupported_command(struct invocation *in);
/* Write the error for in->argv[1], an unknown subcommand of `container`, to in->reply. */
void unsupported_subcommand(struct invocation *in, const struct command *container);
