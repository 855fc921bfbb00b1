/* node/command/data/causal.h - declarations of causal.c. */
#pragma once

#include "node/session/env.h"

enum run run_rf_get(struct invocation *in);
enum run run_rf_set(struct invocation *in);
enum run run_rf_del(struct invocation *in);
enum run run_rf_explain(struct invocation *in);
