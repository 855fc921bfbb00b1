/* redis/command/admin/command.h - the COMMAND command, which describes the command table to
 * clients. */
#pragma once

#include "redis/session/env.h"

/* COMMAND: describe every command. */
enum run run_command_all(struct invocation *in);
/* COMMAND INFO [name ...]: describe the named commands, or all. An unknown name gives null. */
enum run run_command_info(struct invocation *in);
/* COMMAND COUNT: reply with the number of commands, not counting subcommands. */
enum run run_command_count(struct invocation *in);
/* COMMAND LIST [FILTERBY MODULE|ACLCAT|PATTERN value]: list command names. A pattern longer than
 * GLOB_NAME_PATTERN_MAX is an error. */
enum run run_command_list(struct invocation *in);
/* COMMAND GETKEYS (variant 0) and GETKEYSANDFLAGS (1): list the keys in a command line. An unknown
 * command, a wrong arity or a command without keys is an error. */
enum run run_command_getkeys(struct invocation *in);
