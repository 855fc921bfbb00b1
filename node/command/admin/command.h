/* node/command/admin/command.h - declarations of command.c. */
#pragma once

#include "node/session/env.h"

enum run run_command_all(struct invocation *in);
enum run run_command_info(struct invocation *in);
enum run run_command_count(struct invocation *in);
enum run run_command_list(struct invocation *in);
enum run run_command_getkeys(struct invocation *in);
