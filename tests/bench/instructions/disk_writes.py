"""Counts what one real node writes while large values are overwritten.

The counts vary with the order of compactions, so they have limits instead of recorded values.
"""

import os
import random

from chaos.support.checks import check
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.waiting import wait_until

KEYS, SIZE = 768, 32 << 10  # They fill 96 write buffers.
ROUNDS = 3  # Each writes half as many values as there are keys.
WRITTEN_MAX, SPACE_MAX = 3.5, 2
PATIENCE_S = 200  # Compactions have a low priority.


def bytes_written(node):
    with open(f"/proc/{node.pid}/io", encoding="ascii") as counters:
        return int(counters.readlines()[1].removeprefix("wchar:"))


def space(node):
    """Return the size of the table and blob files, relative to the data."""
    try:
        return sum(
            entry.stat().st_size
            for entry in os.scandir(os.path.join(node.directory, "store"))
            if entry.name.endswith((".sst", ".blob"))
        ) / (KEYS * SIZE)
    except FileNotFoundError:  # A compaction has just deleted a file.
        return space(node)


def check_limits(binary):
    """Fail if compaction rewrites large values too often, or leaves their garbage."""
    rng = random.Random(1)
    options = {
        "write-buffer-bytes": "256kb",
        "partitions": 16,
        "request-timeout-ms": 30000,
        "disk-reserve": 0,
        "sync": "os",
    }
    with Cluster(binary, nodes=1, options=options) as cluster, cluster[0].connect(60) as client:

        def write(numbers):
            for number in numbers:
                command = ("SET", f"key:{number}", rng.randbytes(SIZE))
                wait_until(lambda c=command: client.call(*c) == "OK", "SET succeeds after any write stall", PATIENCE_S)

        node = cluster[0]
        write(range(KEYS))
        run([binary, "compact", "-p", str(node.port)], PATIENCE_S)
        before = bytes_written(node)
        for _ in range(ROUNDS):
            write(rng.choices(range(KEYS), k=KEYS // 2))
            wait_until(
                lambda: space(node) <= SPACE_MAX, f"the files hold at most {SPACE_MAX} times the data", PATIENCE_S
            )
        written = (bytes_written(node) - before) / (ROUNDS * KEYS // 2 * SIZE)
        print(f"SET of {SIZE} bytes: writes {written:.1f} bytes per byte")
        check(written <= WRITTEN_MAX, f"an overwrite may write {WRITTEN_MAX} bytes per byte")
