/* node/io/memory_budget.h - fits the memory use of a node to the machine or container.
 *
 * The OOM killer ends a process without warning. The defaults of caches and buffers are therefore
 * fractions of the usable memory, and memory that the allocator holds unused is returned to the
 * operating system. */
#pragma once

#include "node/env/event.h"
#include "node/io/log.h"

struct memory_budget {
    /* Usable memory: the least of physical memory, cgroup limits and rlimits. */
    uint64_t memory_bytes;
    uint64_t kept_bytes; /* Unused resident memory that the last trim could not release. */
    /* Time of the last check, and the CPU time used until then. */
    uint64_t checked_ns, cpu_us;
};

/* Return the default cache-bytes for each of `nodes_count` nodes that share the usable memory:
 * together an eighth of it, in whole megabytes, at least one. */
uint64_t memory_budget_cache_bytes(unsigned nodes_count);
/* Determine the usable memory and resolve `cache-bytes auto`. Lower write-buffer-bytes,
 * maxmemory-clients, client-output-max-bytes, peer-queue-max-bytes and admitted-requests-max to
 * fit, if they have their default values. */
void memory_budget_init(struct memory_budget *memory_budget, struct options *options);
/* Log the usable memory and the sizes that follow from it. */
void memory_budget_log(const struct memory_budget *memory_budget, const struct options *options,
                       struct log *log);
/* Return whether to trim the heap now: much resident memory is used neither by the `used_bytes` of
 * allocations nor by the store, and the process is idle or short of memory. Checks at most about
 * once a second. */
bool memory_budget_should_trim(struct memory_budget *memory_budget, const struct shell_stats *stats,
                               uint64_t used_bytes, uint64_t now_ns);
/* Return unused heap memory to the operating system if memory_budget_should_trim() says so. */
void memory_budget_trim(struct memory_budget *memory_budget, const struct shell_stats *stats,
                        uint64_t now_ns);
