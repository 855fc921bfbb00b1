/* redis/command/admin/memory.h - the MEMORY command.
 *
 * Values are stored on disk, so the "dataset" figures describe the record cache. */
#pragma once

#include "redis/session/env.h"

/* MEMORY DOCTOR: summarize this node's memory use as text. */
enum run run_memory_doctor(struct invocation *in);
/* MEMORY PURGE: reply with OK and do nothing, as Redis does without jemalloc. */
enum run run_memory_purge(struct invocation *in);
/* MEMORY MALLOC-STATS: reply that allocator statistics are not available. */
enum run run_memory_malloc_stats(struct invocation *in);
/* MEMORY STATS: reply with Redis's fields. Fields without a counterpart are 0, or 1 for ratios. */
enum run run_memory_stats(struct invocation *in);
