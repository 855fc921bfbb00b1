/* node/command/admin/server.h - declarations of server.c. */
#pragma once

#include "node/session/env.h"

enum run run_role(struct invocation *in);
enum run run_lastsave(struct invocation *in);
enum run run_save(struct invocation *in);
enum run run_module_list(struct invocation *in);
enum run run_module_refused(struct invocation *in);
enum run run_script_kill(struct invocation *in);
enum run run_function_delete(struct invocation *in);
enum run run_script_flush(struct invocation *in);
enum run run_script_exists(struct invocation *in);
enum run run_function_list(struct invocation *in);
enum run run_function_stats(struct invocation *in);
enum run run_lolwut(struct invocation *in);
