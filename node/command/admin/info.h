/* node/command/admin/info.h - declarations of info.c. */
#pragma once

#include "node/session/env.h"

enum run run_info(struct invocation *in);
enum run run_rf_status(struct invocation *in);
enum run run_rf_ring(struct invocation *in);
