/* node/command/data/bitmap.h - declarations of bitmap.c. */
#pragma once

#include "node/session/env.h"

enum run run_getrange(struct invocation *in);
enum run run_getbit(struct invocation *in);
enum run run_bitcount(struct invocation *in);
enum run run_bitpos(struct invocation *in);
