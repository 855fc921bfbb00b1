"""Compares the cost of transactions and collections with that of plain SET and GET.

Three nodes with default settings serve 50 connections of redis-benchmark, without pipelining. Every
target is a ratio between two workloads of the same run, so it depends little on the machine. CPU
time is that of all nodes, until they are idle again.
"""

import argparse
import collections
import concurrent.futures
import csv
import os
import statistics
import time

from chaos.support.checks import Failed, check
from chaos.support.processes import run, spawn, stop
from chaos.support.resp import Error
from chaos.support.waiting import wait_until
from tests.bench.systems import Ringfort, cpu_seconds, wait_quiet
from tests.support.cases import main

CONNECTIONS = 50
KEYS = 20000
SMALL = 1000  # Elements of the collections that the large ones are compared with.
BATCH = 1000
LOAD_BATCH = 100000  # Members are in hash order, so a small batch would rewrite one page per member.
RANDOM = "__rand_int__"  # redis-benchmark puts a number of 12 digits here.
VALUE = "x" * 20
TRANSFER = "redis.call('DECRBY', KEYS[1], 1) return redis.call('INCRBY', KEYS[2], 1)"
# Like a job queue's script: it reads 17 keys, of which it writes 6 and the others are absent.
QUEUE_STEP = "for i = 1, 17 do redis.call(i <= 6 and 'INCR' or 'EXISTS', KEYS[i]) end"

# `numbers` is the range of RANDOM. `nodes` is the number of nodes that the clients connect to.
Workload = collections.namedtuple("Workload", "command numbers nodes", defaults=(KEYS, 1))

# A row has the workload, the one that it is compared with, the figure, and the bound of the ratio.
TARGETS = [
    ("INCR", "SET", "cpu", 2.5),
    ("SET NX", "SET on new keys", "cpu", 2.5),
    ("SET", "baseline SET", "cpu", 1.05),
    ("GET", "baseline GET", "cpu", 1.05),
    ("hot INCR", "SET", "rate", 1),
    ("transfer", "SET", "rate", 1 / 3),
    *[(name, "SET", "cpu", 2.5) for name in ("HSET", "SADD", "ZADD", "LPUSH")],
    ("HGET", "GET", "cpu", 1.3),
    *[(f"large {name}", f"small {name}", "cpu", 3) for name in ("ZRANK", "ZINCRBY", "LMOVE")],
]
RECOVERY_S_MAX = 1


def transaction_workloads():
    return {
        "SET": Workload(["SET", f"string:{RANDOM}", VALUE]),
        "GET": Workload(["GET", f"string:{RANDOM}"]),
        "INCR": Workload(["INCR", f"number:{RANDOM}"]),
        "SET on new keys": Workload(["SET", f"new:{RANDOM}", VALUE], 2 * 10**9),
        "SET NX": Workload(["SET", f"lock:{RANDOM}", VALUE, "NX"], 2 * 10**9),
        "hot INCR": Workload(["INCR", "hot"], nodes=3),
        "transfer": Workload(["EVAL", TRANSFER, "2", f"account:{RANDOM}", f"account:{RANDOM}"], 10, 3),
        "queue script": Workload(["EVAL", QUEUE_STEP, "17", *[f"queue:{i}" for i in range(17)]], nodes=3),
    }


def collection_workloads(large):
    workloads = {
        "HSET": Workload(["HSET", f"hash:{RANDOM}", "field", RANDOM]),
        "HGET": Workload(["HGET", f"hash:{RANDOM}", "field"]),
        "SADD": Workload(["SADD", f"set:{RANDOM}", RANDOM]),
        "ZADD": Workload(["ZADD", f"zset:{RANDOM}", "1", RANDOM]),
        "LPUSH": Workload(["LPUSH", f"list:{RANDOM}", VALUE]),
    }
    for size, count in (("small", SMALL), ("large", large)):
        workloads[f"{size} ZRANK"] = Workload(["ZRANK", f"zset:{size}", RANDOM], count)
        workloads[f"{size} ZINCRBY"] = Workload(["ZINCRBY", f"zset:{size}", "7", RANDOM], count)
        workloads[f"{size} LMOVE"] = Workload(["LMOVE", f"list:{size}", f"list:{size}", "LEFT", "RIGHT"])
    return workloads


# --- loading


def send_all(system, commands):
    with system.cluster[0].connect(120) as connection:
        for begin in range(0, len(commands), BATCH):
            errors = [
                reply for reply in connection.pipeline(commands[begin : begin + BATCH]) if isinstance(reply, Error)
            ]
            check(not errors, f"loading failed: {errors[:1]}")


def load(system, workload):
    """Create the keys that a workload uses, unless it is meant to find none."""
    name, key = workload.command[:2]
    if RANDOM in key and workload.numbers == KEYS and name not in ("GET", "HGET"):
        send_all(system, [[word.replace(RANDOM, f"{i:012}") for word in workload.command] for i in range(KEYS)])


def load_collections(system, size, count):
    with system.cluster[0].connect(120) as connection:
        for begin in range(0, count, LOAD_BATCH):
            members = [f"{i:012}" for i in range(begin, min(begin + LOAD_BATCH, count))]
            scored = [word for member in members for word in (int(member), member)]
            replies = connection.pipeline([["ZADD", f"zset:{size}", *scored], ["RPUSH", f"list:{size}", *members]])
            check(replies == [len(members), begin + len(members)], f"loading failed: {replies}")


# --- measuring


def benchmark_command(node, workload, requests, connections):
    return [
        "redis-benchmark",
        "-p",
        str(node.port),
        "-c",
        str(connections),
        "-n",
        str(requests),
        "-r",
        str(workload.numbers),
        "--csv",
        *workload.command,
    ]


def measure(system, workload, requests):
    """Return requests per second, the median latency in ms, and CPU time per request in us."""
    nodes = list(system.cluster)[: workload.nodes]
    commands = [
        benchmark_command(node, workload, requests // len(nodes), -(-CONNECTIONS // len(nodes))) for node in nodes
    ]
    cpu = cpu_seconds(system)
    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        outputs = list(pool.map(lambda command: run(command, seconds=600), commands))
    wait_quiet(system)
    rows = [list(csv.reader(output.splitlines()))[-1] for output in outputs]
    # The slowest client determines the duration. The last six columns are latencies.
    return {
        "rate": len(rows) * min(float(row[-7]) for row in rows),
        "p50": statistics.mean(float(row[-4]) for row in rows),
        "cpu": (cpu_seconds(system) - cpu) * 1e6 / requests,
    }


def measure_recovery(system):
    """Kill a coordinator of transfers. Return the seconds until all accounts are writable again."""
    victim, survivor = system.cluster[0], system.cluster[1]
    accounts = [f"account:{i:012}" for i in range(10)]
    command = benchmark_command(victim, transaction_workloads()["transfer"], 10**9, CONNECTIONS)
    with survivor.connect(30) as connection:
        before = connection.call("MGET", *accounts)
        clients = spawn(command, os.devnull)
        try:
            wait_until(lambda: connection.call("MGET", *accounts) != before, "transfers commit")
            begin = time.monotonic()
            victim.kill()
            for account in accounts:
                wait_until(
                    lambda key=account: isinstance(connection.call("INCRBY", key, 0), int), f"{account} is writable"
                )
            seconds = time.monotonic() - begin
        finally:
            stop(clients)
    victim.start()
    victim.wait_serving()
    return seconds


# --- the report


def print_targets(results, recovery_s):
    """Print a PASS or FAIL line for each target that was measured. Return True if all are met."""
    lines = []
    for name, other, figure, bound in TARGETS:
        if name in results and other in results:
            ratio = results[name][figure] / max(results[other][figure], 0.01)
            lines.append(
                (ratio <= bound, f"{name}: {ratio:.2f} times the CPU time of {other}, at most {bound}")
                if figure == "cpu"
                else (ratio >= bound, f"{name}: {ratio:.2f} times the rate of {other}, at least {bound:.2f}")
            )
    if recovery_s is not None:
        lines.append(
            (
                recovery_s <= RECOVERY_S_MAX,
                f"keys are writable {recovery_s:.2f} s after kill -9 of "
                f"their coordinator, at most {RECOVERY_S_MAX} s",
            )
        )
    print()
    for is_met, message in lines:
        print(f"{'PASS' if is_met else 'FAIL'}  {message}")
    return all(is_met for is_met, _ in lines)


def run_workloads(steps, given):
    """Measure each (name, system, workload) in every round. Return the medians by name."""
    runs = collections.defaultdict(list)
    print(f"{'':20} {'requests/s':>12} {'p50 ms':>8} {'CPU us per request':>20}")
    for _ in range(given.rounds):
        for name, system, workload in steps:
            figures = measure(system, workload, given.requests)
            runs[name].append(figures)
            print(f"{name:20} {figures['rate']:12,.0f} {figures['p50']:8.2f} {figures['cpu']:20.1f}", flush=True)
    return {
        name: {figure: statistics.median(figures[figure] for figures in rounds) for figure in rounds[0]}
        for name, rounds in runs.items()
    }


def parse_arguments():
    parser = argparse.ArgumentParser(prog="./dev bench --transactions", description=__doc__.split("\n", 1)[0])
    parser.add_argument("ringfort", help=argparse.SUPPRESS)
    parser.add_argument("--collections", action="store_true", help="measure collections instead of strings")
    parser.add_argument("--baseline", metavar="BINARY", help="compare plain SET and GET with another build")
    parser.add_argument("--requests", type=int, default=50000, help="requests per workload (50000)")
    parser.add_argument("--elements", type=int, default=1000000, help="size of a large collection (1000000)")
    parser.add_argument("--rounds", type=int, default=1, help="repetitions, of which the median counts (1)")
    parser.add_argument("--check", action="store_true", help="exit status 1 when a target is missed")
    return parser.parse_args()


def body():
    given = parse_arguments()
    workloads = transaction_workloads()
    plain = {name: workloads[name] for name in ("SET", "GET")}
    if given.collections:
        workloads = {**plain, **collection_workloads(given.elements)}
    systems = []
    try:
        for binary in filter(None, (given.ringfort, given.baseline)):
            systems.append(Ringfort(os.path.abspath(binary)))
        steps = [(name, systems[0], workload) for name, workload in workloads.items()]
        if given.baseline:
            steps[2:2] = [(f"baseline {name}", systems[1], workload) for name, workload in plain.items()]
        for _, system, workload in steps:
            load(system, workload)
        if given.collections:
            load_collections(systems[0], "small", SMALL)
            load_collections(systems[0], "large", given.elements)
        for system in systems:
            wait_quiet(system)
        results = run_workloads(steps, given)
        recovery_s = None if given.collections else measure_recovery(systems[0])
    finally:
        for system in systems:
            system.close()
    if not print_targets(results, recovery_s) and given.check:
        raise Failed("a target is missed")


if __name__ == "__main__":
    main(body)
