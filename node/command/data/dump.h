/* node/command/data/dump.h - declarations of dump.c. */
#pragma once

#include "node/session/env.h"

enum run run_dump(struct invocation *in);
enum run run_restore(struct invocation *in);
