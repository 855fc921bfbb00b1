/* node/command/data/flush.h - declarations of flush.c. */
#pragma once

#include "node/session/env.h"

enum run run_flush(struct invocation *in);
