"""Measures backup, export and restore of small keys on three nodes, and checks that no request fails during a backup.

CPU time is that of the subcommand and all nodes. The run ends with the long form of the end-to-end test.

--targets instead measures, on 5 million keys by default:
* the bytes that an increment after 1,000 writes reads from the nodes and stores, which must be below 1 % of a full snapshot's;
* a full snapshot at a round trip of 100 ms to two nodes and to all three, which may take twice as long as a local one;
* the CPU time of a SET before any backup exists, while one holds the log, and after it has ended. --baseline names an
  earlier program to compare with. That time varies by several percent, so `./dev bench --instructions` is the judge.
"""

import argparse
import contextlib
import os
import queue
import random
import shutil
import socket
import threading
import time

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import ROOT, cpu_seconds, module_command, run
from chaos.support.waiting import wait_until
from tests.support.cases import main
from tests.support.load import Load

KEYS_PER_SECOND_MIN = {"backup": 50000, "export": 50000, "restore": 100000}


def measure(binary, cluster, subcommand, path, keys):
    """Run a subcommand, print its speed, and return whether that meets the target."""

    def cpu():
        return cpu_seconds([node.pid for node in cluster.nodes]) + sum(os.times()[2:4])

    began, cpu_before = time.monotonic(), cpu()
    run([binary, subcommand, "-p", str(cluster[0].port), path], 600)
    rate = keys / (time.monotonic() - began)
    print(f"{subcommand:8} {rate:9,.0f} keys/s {(cpu() - cpu_before) / keys * 1e6:6.1f} us of CPU per key", flush=True)
    return rate >= KEYS_PER_SECOND_MIN[subcommand]


def back_up_under_load(binary, cluster):
    load = Load(cluster)
    for number in range(3):
        run(
            [binary, "backup", "-p", str(cluster[0].port), os.path.join(cluster.root, f"loaded-{number}"), "--last"],
            600,
        )
    load.stop()
    errors = sum(client.errors() for client in load.clients)
    print(
        f"{errors} of {sum(client.operations() for client in load.clients)} requests failed during three backups",
        flush=True,
    )
    check_equal(errors, 0, "failed requests")


def preload(binary, cluster, keys):
    run(
        [
            binary,
            "bench",
            "-p",
            str(cluster[0].port),
            "--keys",
            str(keys),
            "--value-size",
            "32",
            "--preload",
            "--pipeline",
            "32",
            "--requests",
            "1",
            "--quiet",
        ],
        3600,
    )


def relay(port, delay):
    """Return a port that leads to `port` and delays each direction by half of `delay` seconds, at any bandwidth."""
    listener = socket.create_server(("127.0.0.1", 0))

    def receive(source, waiting):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 20):
                waiting.put((time.monotonic() + delay / 2, data))
        waiting.put(None)

    def deliver(sink, waiting):
        with contextlib.suppress(OSError):
            for due, data in iter(waiting.get, None):
                time.sleep(max(0, due - time.monotonic()))
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)

    def serve():
        while True:
            ends = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
            for source, sink in ends, ends[::-1]:
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                waiting = queue.Queue()
                threading.Thread(target=receive, args=(source, waiting), daemon=True).start()
                threading.Thread(target=deliver, args=(sink, waiting), daemon=True).start()

    threading.Thread(target=serve, daemon=True).start()
    return listener.getsockname()[1]


def wait_until_idle(cluster):
    def is_idle():
        before = cpu_seconds([node.pid for node in cluster.nodes])
        time.sleep(1)
        return cpu_seconds([node.pid for node in cluster.nodes]) - before < 0.15

    wait_until(is_idle, "the nodes finish their background work", 600)


def snapshot(binary, cluster, directory, *words, ports=None):
    """Add a snapshot. Return its seconds, the bytes that the nodes have sent, and the bytes that it has stored."""

    def figures():
        sent = 0
        for node in cluster.nodes:
            with node.connect(60) as connection:
                sent += int(connection.info("stats")["total_net_output_bytes"])
        return sent, sum(entry.stat().st_size for entry in os.scandir(directory))

    os.makedirs(directory, exist_ok=True)
    nodes = ",".join(f"127.0.0.1:{port}" for port in ports or [node.port for node in cluster.nodes])
    before, began = figures(), time.monotonic()
    run([binary, "backup", "--nodes", nodes, *words, directory], 3600)
    return time.monotonic() - began, *(after - earlier for after, earlier in zip(figures(), before))


def report(is_met, text):
    print(f"{'met   ' if is_met else 'MISSED'} {text}", flush=True)
    return is_met


def measure_increment(binary, cluster, keys):
    directory = os.path.join(cluster.root, "chain")
    full = snapshot(binary, cluster, directory)
    with cluster[0].connect(60) as connection:
        connection.pipeline(
            [("SET", f"ringfort-bench:{random.randrange(keys):012}", random.randbytes(32)) for _ in range(1000)]
        )
    increment = snapshot(binary, cluster, directory, "--last")
    for name, (seconds, read, stored) in ("full snapshot", full), ("increment", increment):
        print(f"       {name:13} {seconds:7.2f} s {read:14,} bytes read {stored:14,} bytes stored")
    read, stored = (increment[i] / full[i] for i in (1, 2))
    return report(
        max(read, stored) < 0.01,
        f"an increment after 1,000 writes to {keys:,} keys reads {read:.2%} and stores {stored:.2%} of a full snapshot",
    )


def measure_distance(binary, cluster):
    def seconds(far_count):
        directory = os.path.join(cluster.root, "far")
        shutil.rmtree(directory, ignore_errors=True)
        ports = [relay(node.port, 0.1) if i < far_count else node.port for i, node in enumerate(cluster.nodes)]
        return snapshot(binary, cluster, directory, "--last", ports=ports)[0]

    local = seconds(0)
    return all(
        [
            report(
                far <= 2 * local,
                f"a full snapshot at 100 ms from {count} nodes takes {far:.1f} s, {far / local:.2f} times a "
                f"local one ({local:.1f} s)",
            )
            for count, far in ((count, seconds(count)) for count in (2, 3))
        ]
    )


def cost_of_set(binary, cluster, requests):
    """Return the CPU time of the nodes per SET in microseconds, as the least of three runs."""

    def once():
        before = cpu_seconds([node.pid for node in cluster.nodes])
        run(
            [
                binary,
                "bench",
                "-p",
                str(cluster[0].port),
                "--keys",
                "10000",
                "--reads",
                "0",
                "--pipeline",
                "32",
                "--requests",
                str(requests),
                "--quiet",
            ],
            600,
        )
        return (cpu_seconds([node.pid for node in cluster.nodes]) - before) / requests * 1e6

    return min(once() for _ in range(3))


def measure_writes(binary, baseline, requests):
    costs = {}
    if baseline:
        with Cluster(baseline, 3) as cluster:
            costs["in the baseline"] = cost_of_set(binary, cluster, requests)
    with Cluster(binary, 3) as cluster:
        costs["without a backup"] = cost_of_set(binary, cluster, requests)
        for name, words in ("while a backup holds the log", []), ("after its last snapshot", ["--last"]):
            snapshot(binary, cluster, os.path.join(cluster.root, "backup"), *words)
            costs[name] = cost_of_set(binary, cluster, requests)
    print("       CPU time per SET: " + ", ".join(f"{cost:.1f} us {name}" for name, cost in costs.items()), flush=True)


def measure_targets(binary, baseline, keys):
    with Cluster(binary, 3) as cluster:
        preload(binary, cluster, keys)
        wait_until_idle(cluster)
        are_met = [measure_increment(binary, cluster, keys), measure_distance(binary, cluster)]
    measure_writes(binary, baseline, min(keys // 10, 200000))
    check(all(are_met), "a target was missed")


def benchmark():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--keys", type=int)
    parser.add_argument("--targets", action="store_true")
    parser.add_argument("--baseline", type=os.path.abspath)
    options = parser.parse_args()
    binary, keys = options.ringfort, options.keys or (5000000 if options.targets else 500000)
    if options.targets:
        measure_targets(binary, options.baseline, keys)
        return
    with Cluster(binary, 3) as source:
        preload(binary, source, keys)
        directory = os.path.join(source.root, "backup")
        is_fast = [
            measure(binary, source, "backup", directory, keys),
            measure(binary, source, "export", directory + ".rdb", keys),
        ]
        with Cluster(binary, 3) as target, target[0].connect(60) as connection:
            is_fast.append(measure(binary, target, "restore", directory, keys))
            check_equal(connection.call("DBSIZE"), keys, "the restored keys")
        back_up_under_load(binary, source)
    run(module_command("tests.e2e.data.backup", binary, "--long"), 600, cwd=ROOT)
    print("a bank survives a backup with a killed node, and restores into 1 and 5 nodes")
    check(all(is_fast), f"the targets in keys/s are {KEYS_PER_SECOND_MIN}")


if __name__ == "__main__":
    main(benchmark)
