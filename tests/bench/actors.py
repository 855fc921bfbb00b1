"""Measures the cost of retired actors in version vectors.

    python3 -m tests.bench.actors RINGFORT STORE_CORRUPT [--gone N,N] [--rate N] [--seconds N]

Three nodes start with --gone retired actors in each of 1024 partitions, as after years of power
failures and node replacements. The SETs use distinct keys, so nearly every version vector changes
each second. For each --gone value, the output shows the achieved rate, the memory of one node, and
the cluster's CPU time, network bytes and disk bytes per SET.
"""

import argparse
import os
import time

from chaos.support.checks import check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import cpu_seconds, run
from chaos.support.waiting import wait_until
from tests.support.cases import main

VALUE = "." * 100
TURN_S = 0.02
CONNECTED_S = 5  # Time for the one-time exchange of full version vectors.


def total(cluster, name):
    """A figure of INFO, summed over all nodes."""
    found = 0
    for node in cluster:
        with node.connect(30) as connection:
            found += int({**connection.info("ringfort"), **connection.info("repair")}[name])
    return found


def memory_mb(node):
    with open(f"/proc/{node.pid}/status", encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("VmRSS")) // 1024


def load(cluster, given):
    """Write at the requested rate, or as fast as possible. Return the count and the duration."""
    connections = [node.connect(60) for node in cluster]
    begin, done = time.monotonic(), 0
    while (passed := time.monotonic() - begin) < given.seconds:
        for connection in connections:
            wanted = min(int(passed * given.rate) - done, 200)
            if wanted > 0:
                replies = connection.pipeline([("SET", f"key:{done + i}", VALUE) for i in range(wanted)])
                check_equal(set(replies), {"OK"}, "replies to SET")
                done += wanted
        time.sleep(TURN_S)
    for connection in connections:
        connection.close()
    return done, time.monotonic() - begin


def measure(given, gone):
    with Cluster(
        given.ringfort, options={"partitions": 1024, "request-timeout-ms": 30000, "actor-gc-threshold": 0}
    ) as cluster:
        for node in cluster:
            node.wait_serving()
        for node in cluster:
            node.terminate()
        for node in cluster:
            run([given.store_corrupt, os.path.join(node.directory, "store"), "actors", str(gone)])
        for node in cluster:
            node.start()
        wait_until(lambda: all(node.live_count() == 3 for node in cluster), "all are connected")
        time.sleep(CONNECTED_S)
        names = ("peer_bytes_sent", "storage_commit_bytes")
        pids = [node.pid for node in cluster]
        before, cpu = [total(cluster, name) for name in names], cpu_seconds(pids)
        done, seconds = load(cluster, given)
        cpu = cpu_seconds(pids) - cpu
        sent, stored = (total(cluster, name) - was for name, was in zip(names, before))
        print(
            f"{gone:5} retired actors: {done / seconds:5.0f} SET/s, per SET {1e6 * cpu / done:4.0f} us of CPU, "
            f"{sent / done:6.0f} bytes between nodes, {stored / done:6.0f} to disks; "
            f"{max(map(memory_mb, cluster))} MB of memory",
            flush=True,
        )


def body():
    parser = argparse.ArgumentParser()
    parser.add_argument("ringfort")
    parser.add_argument("store_corrupt")
    parser.add_argument("--gone", default="0,100,1000")
    parser.add_argument("--rate", type=int, default=2000)
    parser.add_argument("--seconds", type=int, default=8)
    given = parser.parse_args()
    for gone in map(int, given.gone.split(",")):
        measure(given, gone)


if __name__ == "__main__":
    main(body)
