/* node/command/admin/connection.h - declarations of connection.c. */
#pragma once

#include "node/session/env.h"

enum run run_ping(struct invocation *in);
enum run run_echo(struct invocation *in);
enum run run_quit(struct invocation *in);
enum run run_reset(struct invocation *in);
enum run run_select(struct invocation *in);
enum run run_time(struct invocation *in);
enum run run_auth(struct invocation *in);
enum run run_hello(struct invocation *in);
enum run run_wait(struct invocation *in);
enum run run_waitaof(struct invocation *in);
enum run run_rf_fallbacks(struct invocation *in);
enum run run_shutdown(struct invocation *in);
