"""Counts what one real node reads from its table files.

The counts vary with the boundaries of RocksDB's blocks, so they have limits instead of recorded values.
"""

import os
import random
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "e2e", "lib"))

from cluster import Cluster, check, check_equal, run  # noqa: E402

PAIRS, SIZE = 3, 1 << 20  # A pair is a string and a list, each of this size.
SCANNED_SHARE_MAX = 0.25
REPETITIONS = 5           # Background work only adds reads, so the lowest count is taken.


def bytes_read(node):
    with open(f"/proc/{node.pid}/io", encoding="ascii") as counters:
        return int(counters.readline().removeprefix("rchar:"))


def scan_all(client):
    cursor, names = client.call("SCAN", 0)
    while cursor != b"0":
        cursor, page = client.call("SCAN", cursor)
        names += page
    return names


def check_limits(binary):
    """Fail if KEYS or SCAN reads the contents of collections and large strings."""
    noise = random.Random(1).randbytes
    options = {"scrub-bytes-per-second": "4kb", "request-timeout-ms": 10000}
    with Cluster(binary, nodes=1, options=options) as cluster, cluster[0].connect(60) as client:
        for i in range(PAIRS):
            check_equal(client.call("SET", f"string:{i}", noise(SIZE)), "OK", "SET")
            check_equal(client.call("RPUSH", f"list:{i}", *[noise(SIZE // 1024) for _ in range(1024)]), 1024, "RPUSH")
        run([binary, "compact", "-p", str(cluster[0].port)])
        for name, list_keys in ("KEYS", lambda: client.call("KEYS", "*")), ("SCAN", lambda: scan_all(client)):
            shares = []
            for _ in range(REPETITIONS):
                before = bytes_read(cluster[0])
                check_equal(len(list_keys()), 2 * PAIRS, name)
                shares.append((bytes_read(cluster[0]) - before) / (2 * PAIRS * SIZE))
            print(f"{name}: reads {min(shares):.3f} of the contents of large values")
            check(min(shares) <= SCANNED_SHARE_MAX, f"{name} may read {SCANNED_SHARE_MAX} of them")
