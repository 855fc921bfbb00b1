/* node/command/admin/syntax.h - declarations of syntax.c. */
#pragma once

#include "node/session/env.h"

/* Append a command's arguments as a usage line shows them, each after a space, for example
 * " key [SAMPLES count]" (node/command/admin/syntax.c). */
void command_put_arguments(struct buf *out, const struct command *command);
enum run run_command_docs(struct invocation *in);
