"""Measures partition transfers: a join, a rebuild, a join under load, and data in a single slot.

    python3 -m tests.bench.join RINGFORT [--keys N] [--only SCENARIO ...] [--json FILE]

Three nodes hold the keys, with 100-byte values. Their cache has a tenth of the size of the data. The
scenarios are:

    join       A fourth node joins the idle cluster.
    rebuild    A node restarts with an empty store.
    load       A fourth node joins while clients use half of the measured capacity (half reads).
               The load is open-loop, and its p99 is measured before, during and after the join.
               Four nodes on one machine have less capacity than three, so it is measured again.
    absence    A node returns after a fifth of the keys were overwritten, and pulls them from the logs.
    one-slot   A node restarts with an empty store, and all keys have the same hash tag.

The time runs from the start of the node until it holds all of its partitions. The CPU time is that
of all nodes, and includes the deletion of the old copies. "Bytes" is what all nodes received,
relative to one copy of the moved keys. The ETA error is the largest difference between an estimate
in the middle half of the run and the true remaining time.
"""

import argparse
import json
import os
import shutil
import time

from chaos.support.checks import check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import cpu_seconds
from chaos.support.waiting import wait_until
from tests.bench import open_loop
from tests.e2e.cluster.topology import join, status
from tests.support.cases import main

VALUE_SIZE = 100
VERSION_SIZE = 40 + 9  # What transfer_bytes_received counts per key besides its name and value.
BATCH = 2000
CONNECTIONS = 16  # Per node.
POLL_S = 0.2
LIMIT_S = 900
STEADY_S = 10  # The load runs for this long before the join, and after it.
CAPACITY_S = 4
IDLE_TARGET = 150000  # Keys per second.
P99_TARGET = 3


def key(tag, number):
    return tag + open_loop.key(number)


def fill(cluster, keys, tag=""):
    with cluster[0].connect(60) as connection:
        for first in range(0, keys, BATCH):
            replies = connection.pipeline(
                [
                    ("SET", key(tag, number), os.urandom(VALUE_SIZE // 2).hex())
                    for number in range(first, min(first + BATCH, keys))
                ]
            )
            check_equal(set(replies), {"OK"}, "replies to SET")


def wait_until_quiet(cluster):
    """Wait until the nodes use almost no CPU time, which means that compactions have ended."""

    def is_quiet():
        before = cpu_seconds(node.pid for node in cluster)
        time.sleep(1)
        return cpu_seconds(node.pid for node in cluster) - before < 0.2

    wait_until(is_quiet, "the nodes are idle", LIMIT_S)


def info(node):
    with node.connect(60) as connection:
        return {**connection.info("ringfort"), **connection.info("repair")}


def total(nodes, field):
    return sum(int(info(node)[field]) for node in nodes)


def follow(began, poll):
    """Call poll() until it reports the end. Return the duration and the largest ETA error."""
    estimates = []
    while True:
        ended, eta = poll()
        now = time.monotonic() - began
        if ended or now > LIMIT_S:
            check_equal(ended, True, "the transfer has ended")
            errors = [abs(at + eta - now) for at, eta in estimates if now / 4 <= at <= now * 3 / 4]
            return now, max(errors, default=None)
        if eta is not None:
            estimates.append((now, eta))
        time.sleep(POLL_S)


def figures(nodes, moved, tag, seconds, eta_error, cpu):
    copy = moved * (len(key(tag, 0)) + VERSION_SIZE + VALUE_SIZE)
    return {
        "keys": moved,
        "seconds": seconds,
        "keys_per_second": moved / seconds,
        "cpu_us_per_key": 1e6 * cpu / moved,
        "bytes_ratio": total(nodes, "transfer_bytes_received") / copy,
        "eta_error_s": eta_error,
    }


def cache_bytes(keys):
    return max(keys * (len(key("", 0)) + VERSION_SIZE + VALUE_SIZE) // 10, 1 << 20)


def add_node(cluster, keys):
    """Let a fourth node join, and return the figures. That node takes 3/4 of the keys."""
    cpu, began = cpu_seconds(node.pid for node in cluster), time.monotonic()
    cluster.nodes.append(join(cluster, 4, more=["--cache-bytes", str(cache_bytes(keys))], waits=False))

    def poll():
        state = status(cluster[0])
        joined = any(member["name"] == "n4" and member["partitions"] > 0 for member in state["members"])
        return (
            joined and state["copies_left"] + state["partitions_moving"] == 0,
            state["copies_eta_s"] if joined else None,
        )

    seconds, eta_error = follow(began, poll)
    wait_until(lambda: total(cluster.nodes, "vnodes_in_cleanup") == 0, "the old copies are deleted", LIMIT_S)
    cleaned = time.monotonic() - began
    cpu = cpu_seconds(node.pid for node in cluster) - cpu
    with cluster[3].connect(60) as connection:
        check_equal(connection.call("DBSIZE"), keys, "keys after the join")
    return {**figures(cluster.nodes, keys * 3 // 4, "", seconds, eta_error, cpu), "seconds_with_cleanup": cleaned}


def idle_join(cluster, given):
    return add_node(cluster, given.keys)


def rebuild(cluster, given, tag=""):
    node = cluster[2]
    node.kill()
    shutil.rmtree(os.path.join(node.directory, "store"))
    cpu, began = cpu_seconds(other.pid for other in cluster.nodes[:2]), time.monotonic()
    node.start()

    def poll():
        try:
            state = info(node)
        except (OSError, AttributeError):  # The node is not listening yet.
            return False, None
        if "sync_keys" not in state:
            return False, None
        ended = int(state["sync_keys"]) >= given.keys and state["vnodes_syncing_data_loss"] == "0"
        return ended, int(state["sync_eta_s"]) if state["sync_eta_s"].isdigit() else None

    seconds, eta_error = follow(began, poll)
    cpu = cpu_seconds(other.pid for other in cluster) - cpu
    return figures(cluster.nodes, given.keys, tag, seconds, eta_error, cpu)


def absence(cluster, given):
    node, peers, missed = cluster[2], cluster.nodes[:2], given.keys // 5
    node.kill()
    with cluster[0].connect(60) as connection:
        wait_until(lambda: connection.call("SET", key("", 0), "x") == "OK", "writes continue")
        for first in range(0, missed, BATCH):
            replies = connection.pipeline(
                [
                    ("SET", key("", number), os.urandom(VALUE_SIZE // 2).hex())
                    for number in range(first, min(first + BATCH, missed))
                ]
            )
            check_equal(set(replies), {"OK"}, "replies to SET")
    wait_until(lambda: total(peers, "log_entries") == 0, "the logs are on disk", LIMIT_S)
    cpu, began = cpu_seconds(other.pid for other in peers), time.monotonic()
    node.start()
    seconds, _ = follow(began, lambda: (total(peers, "log_archive_entries") == 0, None))
    result = figures([], missed, "", seconds, None, cpu_seconds(other.pid for other in cluster) - cpu)
    check_equal(total([node], "transfers_started"), 0, "partition transfers")
    return {**result, "bytes_ratio": None}


def p99_ms(samples, first_s, last_s):
    latencies = sorted(sample.latency_ms for sample in samples if first_s <= sample.due_s < last_s)
    return latencies[len(latencies) * 99 // 100]


def join_under_load(cluster, given):
    workload = open_loop.Workload(
        given.ringfort, [node.port for node in cluster], CONNECTIONS, given.keys, reads=50, value_size=VALUE_SIZE
    )
    capacity = workload.capacity(CAPACITY_S)
    rate = given.rate or int(capacity / 2)
    with open_loop.OpenLoop(workload, LIMIT_S, rate) as load:
        time.sleep(STEADY_S + 1)
        began = time.monotonic()
        result = add_node(cluster, given.keys)
        ended = time.monotonic()
        time.sleep(STEADY_S)
        load.interrupt()
        samples = load.samples()
    # The clients' share of the CPU time cannot be told apart from the transfer's.
    return {
        **result,
        "cpu_us_per_key": None,
        "requests_per_second": rate,
        "capacity_before": capacity,
        "capacity_after": workload.capacity(CAPACITY_S),
        "failed_requests": sum(not sample.succeeded for sample in samples),
        "p99_before_ms": p99_ms(samples, began - STEADY_S, began),
        "p99_during_ms": p99_ms(samples, began, began + result["seconds_with_cleanup"]),
        "p99_after_ms": p99_ms(samples, ended, ended + STEADY_S),
    }


SCENARIOS = {
    "join": idle_join,
    "rebuild": rebuild,
    "load": join_under_load,
    "absence": absence,
    "one-slot": lambda cluster, given: rebuild(cluster, given, "{tag}"),
}


def print_row(name, result):
    def cell(field, digits):
        return "-" if result[field] is None else f"{result[field]:,.{digits}f}"

    print(
        f"{name:9} {cell('keys', 0):>10} {cell('seconds', 1):>8} {cell('keys_per_second', 0):>9} "
        f"{cell('cpu_us_per_key', 1):>11} {cell('bytes_ratio', 2):>6} {cell('eta_error_s', 1):>12}",
        flush=True,
    )
    if "p99_before_ms" in result:
        print(
            f"{'':9} at {cell('requests_per_second', 0)} requests/s: p99 {cell('p99_before_ms', 1)} ms before the join, "
            f"{cell('p99_during_ms', 1)} ms during it, {cell('p99_after_ms', 1)} ms after it; "
            f"{result['failed_requests']} requests failed",
            flush=True,
        )
        print(
            f"{'':9} capacity: {cell('capacity_before', 0)} requests/s with three nodes, {cell('capacity_after', 0)} with four"
        )
        ratio = result["p99_during_ms"] / result["p99_before_ms"]
        print(
            f"{'':9} target: p99 rises at most {P99_TARGET} times; it rose {ratio:.1f} times: "
            f"{'met' if ratio <= P99_TARGET else 'missed'}",
            flush=True,
        )
    if name == "join":
        print(
            f"{'':9} target: {IDLE_TARGET:,} keys/s: {'met' if result['keys_per_second'] >= IDLE_TARGET else 'missed'}; "
            f"the old copies were deleted after {cell('seconds_with_cleanup', 1)} s",
            flush=True,
        )


def run_scenarios(given, names, tag):
    """Fill a cluster once, and run each scenario on a copy of it. Yield the names and the results."""
    with Cluster(given.ringfort, options={"cache-bytes": cache_bytes(given.keys)}) as cluster:
        fill(cluster, given.keys, tag)
        wait_until_quiet(cluster)
        filled = os.path.join(cluster.root, "filled")
        for name in names:
            cluster.stop()
            if not os.path.exists(filled):
                shutil.copytree(cluster.directory, filled)
            shutil.rmtree(cluster.directory)
            shutil.copytree(filled, cluster.directory)
            os.sync()
            cluster.start()
            wait_until_quiet(cluster)
            yield name, SCENARIOS[name](cluster, given)


def body():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--keys", type=int, default=2000000)
    parser.add_argument("--rate", type=int, help="requests per second under load (default: half of the capacity)")
    parser.add_argument("--only", nargs="+", choices=SCENARIOS, default=list(SCENARIOS))
    parser.add_argument("--json", help="also write the results to this file")
    given = parser.parse_args()
    results = {}
    print(
        f"{'scenario':9} {'keys':>10} {'seconds':>8} {'keys/s':>9} {'CPU us/key':>11} {'bytes':>6} {'ETA error s':>12}"
    )
    for tag, names in (
        ("", [name for name in given.only if name != "one-slot"]),
        ("{tag}", [name for name in given.only if name == "one-slot"]),
    ):
        for name, result in run_scenarios(given, names, tag) if names else ():
            results[name] = result
            print_row(name, result)
    if given.json:
        with open(given.json, "w", encoding="utf-8") as file:
            json.dump(results, file, indent=1)


if __name__ == "__main__":
    main(body)
