/* node/io/memory_budget.h - fits the memory use of a node to the machine or container.
 *
 * The OOM killer ends a process without warning. The defaults of caches and buffers are therefore
 * fractions of memory-bytes, which by default is all the usable memory.
 * This module also configures the allocator to return unused memory to the operating system. */
#pragma once

#include "node/io/log.h"

/* The options of jemalloc, which looks for this symbol. Unused pages return to the operating system
 * within two seconds, even if the node is idle and allocates nothing. */
extern const char *malloc_conf;

/* Return the usable memory: the least of physical memory, cgroup limits and rlimits, but at least
 * 16 MB. */
uint64_t memory_budget_usable_bytes(void);
/* Return the default cache-bytes for each of `nodes_count` nodes that share the usable memory:
 * together an eighth of it, in whole megabytes, at least one. */
uint64_t memory_budget_cache_bytes(unsigned nodes_count);
/* Resolve `auto` in memory-bytes and cache-bytes. Lower write-buffer-bytes,
 * maxmemory-clients, client-output-max-bytes, peer-queue-max-bytes and admitted-requests-max to
 * fit, if they have their default values. */
void memory_budget_init(struct options *options);
/* Log memory-bytes and the sizes that follow from it. */
void memory_budget_log(const struct options *options, struct log *log);
/* Return the limit of the queue of unwritten commits (node/env/commit_queue.h): a sixteenth of
 * memory-bytes, but enough for a value of the largest size and the writes beside it. */
uint64_t memory_budget_queue_bytes(const struct options *options);
