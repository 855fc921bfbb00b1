"""Checks that the instructions of a bulk command are linear in its keys, cached and uncached.

The limit is a ratio, so it holds for every toolchain and needs no recording.
"""

SIZES = (100, 800)
# In the order of count_bulk_commands in main.c.
WORKLOADS = [
    "MGET-absent",
    *(command + state for command in ("MGET", "MSET", "MULTI", "DEL") for state in ("-uncached", "")),
]
NAMES = [f"{workload}-{size}" for size in SIZES for workload in WORKLOADS]
GROWTH_MAX = 1.2


def find_excesses(totals):
    """Print the instructions per key, given those of each of NAMES. Return a message for each workload that grows too fast."""
    excesses = []
    for workload in WORKLOADS:
        small, large = (totals[f"{workload}-{size}"] // size for size in SIZES)
        print(f"{workload}: {small:,} instructions per key with {SIZES[0]} keys, and {large:,} with {SIZES[1]}")
        if large > small * GROWTH_MAX:
            excesses.append(f"a key of {workload} costs {large / small:.2f} times as much in the larger command")
    return excesses


def rejects_excesses():
    """Return whether the check passes linear counts and fails quadratic ones."""
    linear = {f"{workload}-{size}": 1000 * size for size in SIZES for workload in WORKLOADS}
    quadratic = {f"DEL-{size}": 1000 * size + size * size for size in SIZES}
    return [len(find_excesses(linear | change)) for change in ({}, quadratic)] == [0, 1]
