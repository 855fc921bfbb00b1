/* node/command/data/expire.h - declarations of expire.c. */
#pragma once

#include "node/session/env.h"

enum run run_expire(struct invocation *in);
enum run run_persist(struct invocation *in);
enum run run_getex(struct invocation *in);
