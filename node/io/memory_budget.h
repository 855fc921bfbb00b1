/* node/io/memory_budget.h - how much memory this process may take, and what follows from that.
 *
 * Shell. A machine or a container with little memory ends who takes more (the OOM killer), without
 * a word. So the defaults of what a node keeps in memory are parts of what there is, and what the
 * allocator keeps of memory that is free again goes back to the system. */
#pragma once

#include "node/io/log.h"
#include "node/node.h"

struct ration {
    /* Of the machine, or less: what the control groups and rlimits of this process allow. */
    uint64_t memory_bytes;
    uint64_t kept_bytes; /* Resident and not in use, since the allocator was last asked for it. */
    /* When that was last thought of, and the processor time until then. */
    uint64_t looked_ns, cpu_us;
};

/* The default cache-bytes for each of `nodes_count` nodes that share this process's usable memory:
 * together an eighth of it, in whole megabytes, at least one. */
uint64_t ration_cache_bytes(unsigned nodes_count);
/* Find out how much memory there is, and resolve cache-bytes auto. With little memory the defaults
 * of write-buffer-bytes, maxmemory-clients, client-output-max-bytes, peer-queue-max-bytes and
 * running-max become parts of it; other values stay. */
void ration_fit(struct ration *ration, struct options *options);
/* Log the usable memory and the sizes that follow from it. */
void ration_tell(const struct ration *ration, const struct options *options, struct log *log);
/* Called about once a second: is much of what is resident free, beside `used_bytes` and what the
 * store uses, and is either nobody kept waiting when it is given back, or memory scarce? */
bool ration_is_due(struct ration *ration, const struct shell_stats *stats, uint64_t used_bytes,
                   uint64_t now_ns);
/* Then give it back. */
void ration_give_back(struct ration *ration, const struct shell_stats *stats, uint64_t now_ns);
