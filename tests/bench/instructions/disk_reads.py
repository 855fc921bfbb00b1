"""Counts what real nodes read from their stores.

The counts vary with the boundaries of RocksDB's blocks, so they have limits instead of recorded values.
"""

import contextlib
import random

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import run

PAIRS, SIZE = 3, 1 << 20  # A pair is a string and a list, each of this size.
SCANNED_SHARE_MAX = 0.25
REPETITIONS = 5  # Background work only adds reads, so the lowest count is taken.
KEYS, VALUE_SIZE = 1000, 4096  # Four times the cache.
READS_PER_SET_MAX = 2.2


def bytes_read(node):
    with open(f"/proc/{node.pid}/io", encoding="ascii") as counters:
        return int(counters.readline().removeprefix("rchar:"))


def scan_all(client):
    cursor, names = client.call("SCAN", 0)
    while cursor != b"0":
        cursor, page = client.call("SCAN", cursor)
        names += page
    return names


def check_scans(binary):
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


def check_overwrites(binary):
    """Fail if the replica that was not queried reads the record that a SET replaces."""
    options = {"cache-bytes": "1mb", "request-timeout-ms": 10000}
    with Cluster(binary, nodes=3, options=options) as cluster, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(cluster[i].connect(60)) for i in range(3)]

        def total(name):
            return sum(int(client.info("everything")[name]) for client in clients)

        def write_all():
            """Return the reads per SET. A slow machine causes hedged queries, whose reads are left out."""
            before = total("records_read") - total("replica_reads")
            for i in range(KEYS):  # A pipeline would be a transaction, whose voters all read.
                check_equal(clients[0].call("SET", f"key:{i}", "v" * VALUE_SIZE), "OK", "SET")
            return (total("records_read") - total("replica_reads") - before) / KEYS + 1

        write_all()
        for _ in range(REPETITIONS):
            reads = write_all()
            if reads <= READS_PER_SET_MAX:
                break
        print(f"SET: reads {reads:.2f} records of an uncached key")
        check(reads <= READS_PER_SET_MAX, f"SET may read {READS_PER_SET_MAX} records")
        check(total("replica_writes_by_digest") > 0, "no write has skipped its read")


def check_limits(binary):
    check_scans(binary)
    check_overwrites(binary)
