/* node/command/admin/latency.h - declarations of latency.c. */
#pragma once

#include "node/session/env.h"

enum run run_latency_histogram(struct invocation *in);
