"""Computes the worked example of docs/operating/sizing.md from the results."""

import math

from tests.bench.suite import scaling, stored
from tests.bench.suite.sections import COLD, RINGFORT

SECTIONS = ("cache", "nodes")
# The assumptions, which the page states.
DATA_GB, GETS, SETS, REPLICAS, NODES_PER_MACHINE = 200, 10000, 2000, 3, 2
LOAD_MAX, DISK_USE_MAX, CACHE_PER_BYTE, MEMORY_PER_CACHE = 0.75, 0.7, 0.007, 8
DISK_STEP_GB, NODES_ASSUMED, VALUE_BYTES = 50, 12, 4 << 10


def cost_rows(runs):
    """Return (description, microseconds of a GET, those of a SET) for each part of the cost."""
    run, commands = runs["cache"], ("GET", "SET")
    # A larger cluster adds messages but no disk reads, so its multiple applies to the cost with cached data.
    count = min(scaling.sizes(runs["nodes"], RINGFORT), key=lambda size: abs(size - NODES_ASSUMED))
    forwarding = [
        round(
            run.mean(RINGFORT, f"{command} -P 1")
            * max(scaling.multiple(runs["nodes"], f"{command}, ordinary", count) - 1, 0)
        )
        for command in commands
    ]
    return [
        (
            "[Cold data](../benchmarks.md#get-and-set) on three nodes, with compaction",
            *[round(run.mean(RINGFORT, command + COLD, VALUE_BYTES)) for command in commands],
        ),
        (
            f"Added by [{count} nodes](../benchmarks.md#cost-against-the-number-of-nodes) instead of 3, without cluster mode",
            *forwarding,
        ),
    ]


def example(runs):
    rows = cost_rows(runs)
    get_us, set_us = sum(row[1] for row in rows), sum(row[2] for row in rows)
    cores = (GETS * get_us + SETS * set_us) / 1e6
    nodes = math.ceil(cores / LOAD_MAX)
    machines = max(math.ceil(nodes / NODES_PER_MACHINE), REPLICAS)
    space, written = (
        round(figure(runs["cache"], RINGFORT, VALUE_BYTES), 1) for figure in (stored.space, stored.overwritten)
    )
    get_reads, set_reads = (
        round(runs["cache"].mean(RINGFORT, command + COLD, VALUE_BYTES, "lookups"), 1) for command in ("GET", "SET")
    )
    reads = (get_reads * GETS + set_reads * SETS) / machines
    stored_gb = DATA_GB * space * REPLICAS
    each_gb = stored_gb / machines
    disk_gb, memory_gb = math.ceil(each_gb / DISK_USE_MAX), math.ceil(each_gb * CACHE_PER_BYTE * MEMORY_PER_CACHE)
    table = "\n".join(
        f"| {text} | {first:,} | {second:,} |" for text, first, second in [*rows, ("Sum", get_us, set_us)]
    )
    return f"""\
**1. CPU time.** The [benchmarks](../benchmarks.md) give these costs, summed over all nodes. Assume that they add up.

| Microseconds per request | `GET` | `SET` |
| --- | ---: | ---: |
{table}

The load needs {GETS:,} × {get_us:,} µs + {SETS:,} × {set_us:,} µs per second, which is {cores:.1f} cores.

**2. Machines.** Assume that a node does one core's worth of this work, because it has one event loop, and give it a second core for
its background threads. [Latency](../benchmarks.md#latency-against-throughput) rises near the capacity, so plan for {LOAD_MAX:.0%} of it. The load then
needs {cores:.1f} / {LOAD_MAX}, or {nodes} nodes. A machine with four cores runs [two nodes](instances.md), and three replicas need at least three machines.
That makes {machines} machines, and one more for a failure.

**3. Disk.** A replica took {space} times the size of its data. The cluster
then stores {DATA_GB} GB × {space} × {REPLICAS} = {stored_gb:.0f} GB, or {each_gb:.0f} GB on each machine after a failed one has been removed. Let the data fill
{DISK_USE_MAX:.0%} of a disk, which leaves room for `disk-reserve`, logs and deleted data. Each disk needs {disk_gb} GB. It also serves its part of the
{get_reads:g} × {GETS:,} + {set_reads:g} × {SETS:,} lookups, or {reads:,.0f} random reads per second, and writes \
{SETS * VALUE_BYTES * written * REPLICAS / machines / 2**20:.0f} MB/s.

**4. Memory.** The data need not fit in memory, but [its indexes should](../reference/resources.md#memory-and-files-of-a-large-store). That takes a cache of at most {CACHE_PER_BYTE:.1%} of
{each_gb:.0f} GB. The cache is an eighth of the memory, so a machine needs {memory_gb} GB.

**5. Partitions.** The default of 1,024 [suffices for 100 nodes](#partitions), and this cluster has {(machines + 1) * NODES_PER_MACHINE}.

The result is **{machines + 1} machines, each with 4 cores, {2 ** math.ceil(math.log2(memory_gb))} GB of memory, \
a {math.ceil(disk_gb / DISK_STEP_GB) * DISK_STEP_GB} GB SSD and `instances = {NODES_PER_MACHINE}`**."""
