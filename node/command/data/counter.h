/* node/command/data/counter.h - declarations of counter.c. */
#pragma once

#include "node/session/env.h"

enum run run_count(struct invocation *in);
