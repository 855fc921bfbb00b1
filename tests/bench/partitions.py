"""Measures what the number of partitions costs a cluster of three nodes.

One cluster runs for each number. All clusters do the same work at the same time, so other load on the machine affects
them alike. A time is the CPU time of all nodes of a cluster, and of `ringfort backup`. Work that is repeated gives
the median of its rounds, and the median and range of the ratios to the first cluster.
"""

import argparse
import concurrent.futures
import contextlib
import os
import re
import shutil
import statistics
import time

from chaos.support.checks import check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text, run, spawn
from chaos.support.resp import encode, served
from chaos.support.waiting import wait_until
from tests.e2e.cluster.topology import join, status
from tests.support.cases import main

LIMIT_S = 900
POLL_S = 1  # Each poll costs the node CPU time, which is part of the result.


def cpu_ms(nodes):
    """Return the CPU time of the nodes from their POSIX clocks, because /proc counts only ticks of 10 ms."""
    return sum(time.clock_gettime(~node.pid << 3 | 2) for node in nodes) * 1000


def cost_ms(cluster, work):
    before = cpu_ms(cluster)
    work()
    return cpu_ms(cluster) - before


def wait_slowly(condition, what):
    wait_until(lambda: time.sleep(POLL_S) or condition(), what, LIMIT_S)


def bench(cluster, given, *words):
    nodes = ",".join(f"127.0.0.1:{node.port}" for node in cluster)
    run(
        [cluster.binary, "bench", "--nodes", nodes, "--keys", str(given.keys), "--timeout", "60", "--quiet", *words],
        LIMIT_S,
    )


class Comparison:
    """Runs work on all clusters, and prints a row of the table for each figure."""

    def __init__(self, clusters, pool):
        self.clusters = clusters
        self.pool = pool

    def each(self, work):
        return list(self.pool.map(work, self.clusters))

    def row(self, name, measure, rounds=1):
        results = [self.each(measure) for _ in range(rounds)]
        cells = []
        for i in range(len(self.clusters)):
            ratios = [result[i] / result[0] for result in results]
            spread = f", {min(ratios):.2f} to {max(ratios):.2f}" if rounds > 1 else ""
            cells.append(
                f"{statistics.median(result[i] for result in results):,.1f}"
                + (f" ({statistics.median(ratios):.2f}{spread})" if i > 0 else "")
            )
        print_row(name, cells)


def print_row(name, cells):
    print(f"{name:32}" + "".join(f"{cell:32}" for cell in cells).rstrip(), flush=True)


def resident_mb(cluster):
    return (
        statistics.mean(int(re.search(r"VmRSS:\s+(\d+)", read_text(f"/proc/{node.pid}/status"))[1]) for node in cluster)
        / 1024
    )


def idle(compare, given):
    compare.row("Idle, ms per second", lambda cluster: cost_ms(cluster, lambda: time.sleep(4)) / 4, given.rounds)


def requests(compare, given):
    for name, count, words in (
        ("GET", 30000, ["--reads", "100"]),
        ("SET", 15000, ["--reads", "0"]),
        ("SET, 1,000 per second", 3000, ["--reads", "0", "--rate", "1000"]),
        ("SET, pipelines of 16", 40000, ["--reads", "0", "--pipeline", "16"]),
        ("GETSET (a transaction)", 8000, ["--command", "GETSET __key__ __value__"]),
    ):
        compare.row(
            f"{name}, us",
            lambda cluster: cost_ms(cluster, lambda: bench(cluster, given, "--requests", str(count), *words))
            * 1000
            / count,
            given.rounds,
        )


def command_ms(cluster, *command):
    with cluster[0].connect(LIMIT_S) as connection:
        return cost_ms(cluster, lambda: served(connection, *command))


def commands(compare, given):
    def scan(cluster):
        with cluster[0].connect(LIMIT_S) as connection:
            cursor = None
            while cursor != b"0":
                cursor, _ = served(connection, "SCAN", cursor or 0, "COUNT", 1000, "MATCH", "*000")

    def slots_kb(cluster):
        with cluster[0].connect(LIMIT_S) as connection:
            connection.send(encode("CLUSTER", "SLOTS") + encode("QUIT"))
            return len(connection.file.read()) / 1024

    compare.row("A complete SCAN, ms", lambda cluster: cost_ms(cluster, lambda: scan(cluster)), given.rounds)
    for command in ("KEYS", "*000"), ("DBSIZE",), ("INFO",):
        compare.row(f"{command[0]}, ms", lambda cluster: command_ms(cluster, *command), given.rounds)
    compare.row("CLUSTER SLOTS, KB", slots_kb)


def backup(compare, given):
    def directory(cluster):
        return os.path.join(cluster.root, "backup")

    def snapshot_ms(cluster, *words):
        before, log = cpu_ms(cluster), directory(cluster) + ".log"
        process = spawn([cluster.binary, "backup", "-p", str(cluster[0].port), *words, directory(cluster)], log)
        _, result, usage = os.wait4(process.pid, 0)
        check_equal(result, 0, f"{read_text(log)}\nthe status of the backup")
        return cpu_ms(cluster) - before + (usage.ru_utime + usage.ru_stime) * 1000

    def stored_kb(cluster):
        return sum(entry.stat().st_size for entry in os.scandir(directory(cluster))) / 1024

    compare.row("Full backup, ms", snapshot_ms)
    compare.row("Full backup, KB", stored_kb)
    full = dict(zip(compare.clusters, compare.each(stored_kb)))
    compare.each(lambda cluster: bench(cluster, given, "--reads", "0", "--requests", "1000"))
    compare.row("Increment of 1,000 SETs, ms", snapshot_ms)
    compare.row("Increment of 1,000 SETs, KB", lambda cluster: stored_kb(cluster) - full[cluster])
    compare.each(lambda cluster: snapshot_ms(cluster, "--last"))


def start_ms(cluster, is_wiped):
    """Restart the last node, and return the CPU time until it has all its data."""
    *others, node = cluster.nodes
    node.terminate()
    if is_wiped:
        shutil.rmtree(os.path.join(node.directory, "store"))
    before = cpu_ms(others)
    node.start()
    wait_slowly(
        lambda: node.is_serving() and (status(node) or {}).get("partitions_syncing") == 0, "the node has its data"
    )
    return cpu_ms(cluster) - before


def restart(compare, given):
    compare.row("Restart of a node, ms", lambda cluster: start_ms(cluster, False), given.rounds)


def rebuild(compare, _):
    compare.row("Rebuild of a node, ms", lambda cluster: start_ms(cluster, True))


def grow(compare, _):
    def has_settled(cluster):
        state = status(cluster[0])
        return (
            state and state["members"][-1]["partitions"] > 0 and state["copies_left"] + state["partitions_moving"] == 0
        )

    def add_node(cluster):
        cluster.nodes.append(join(cluster, 4))
        wait_slowly(lambda: has_settled(cluster), "the new node has its share")
        for node in cluster:
            with node.connect(LIMIT_S) as connection:
                wait_slowly(lambda: connection.info("all")["vnodes_in_cleanup"] == "0", "the old copies are deleted")

    compare.row("Join of a fourth node, ms", lambda cluster: cost_ms(cluster, lambda: add_node(cluster)))


def flush(compare, _):
    compare.row("FLUSHALL, ms", lambda cluster: command_ms(cluster, "FLUSHALL"))


SECTIONS = {
    "idle": idle,
    "requests": requests,
    "commands": commands,
    "backup": backup,
    "restart": restart,
    "rebuild": rebuild,
    "join": grow,
    "flush": flush,
}


def benchmark():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--counts", type=int, nargs="+", default=[1024, 4096, 16384], help="the numbers of partitions")
    parser.add_argument("--keys", type=int, default=100000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", nargs="+", choices=SECTIONS, default=list(SECTIONS))
    parser.add_argument("--baseline", type=os.path.abspath, help="another program for the first cluster")
    given = parser.parse_args()
    programs = [given.baseline or given.ringfort] + [given.ringfort] * (len(given.counts) - 1)
    # A node ends with the thread that has started it, so the pool must outlive the clusters.
    with concurrent.futures.ThreadPoolExecutor(len(programs)) as pool, contextlib.ExitStack() as stack:
        compare = Comparison(
            [
                stack.enter_context(Cluster(program, 3, {"partitions": count, "request-timeout-ms": 30000}))
                for program, count in zip(programs, given.counts)
            ],
            pool,
        )
        print_row("Partitions", [f"{count:,}" for count in given.counts])
        compare.row("Memory of an empty node, MB", resident_mb)
        compare.each(lambda cluster: bench(cluster, given, "--preload", "--pipeline", "16", "--requests", "1"))
        compare.row("Memory with the keys, MB", resident_mb)
        for name in given.only:
            time.sleep(3)  # Anti-entropy finishes the previous work.
            SECTIONS[name](compare, given)


if __name__ == "__main__":
    main(benchmark)
