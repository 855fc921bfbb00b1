/* node/command/admin/scrub.h - declarations of scrub.c. */
#pragma once

#include "node/session/env.h"

enum run run_rf_verify(struct invocation *in);
enum run run_rf_scrub(struct invocation *in);
enum run run_rf_repair(struct invocation *in);
