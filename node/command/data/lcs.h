/* node/command/data/lcs.h - declarations of lcs.c. */
#pragma once

#include "node/session/env.h"

enum run run_lcs(struct invocation *in);
