/* node/io/cgroup.h - reads the limits of this process's control groups, of version 1 or 2.
 *
 * A limit is the lowest of the process's group and its ancestors, or UINT64_MAX if there is none.
 * `root` is put before /proc and /sys, and is "" except in tests. */
#pragma once

#include "base/base.h"

/* Return the limit of memory in bytes. */
uint64_t cgroup_memory_bytes(const char *root);
/* Return the CPU quota in whole cores, but at least 1. */
uint64_t cgroup_cores(const char *root);
