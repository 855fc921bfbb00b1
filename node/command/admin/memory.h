/* node/command/admin/memory.h - declarations of memory.c. */
#pragma once

#include "node/session/env.h"

enum run run_memory_usage(struct invocation *in);
enum run run_memory_doctor(struct invocation *in);
enum run run_memory_purge(struct invocation *in);
enum run run_memory_malloc_stats(struct invocation *in);
enum run run_memory_stats(struct invocation *in);
