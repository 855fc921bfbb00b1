#!/usr/bin/python3 -B
"""Measures backup, export and restore of small keys on three nodes, and checks that no request fails during a backup.

CPU time is that of the subcommand and all nodes. The run ends with the long form of the end-to-end test.
"""

import argparse
import os
import sys
import time

E2E = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e")
sys.path.insert(0, os.path.join(E2E, "lib"))

from cluster import Cluster, check, check_equal, cpu_seconds, main, run  # noqa: E402
from load import Load  # noqa: E402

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
        run([binary, "backup", "-p", str(cluster[0].port), os.path.join(cluster.root, f"loaded-{number}")], 600)
    load.stop()
    errors = sum(client.errors() for client in load.clients)
    print(f"{errors} of {sum(client.operations() for client in load.clients)} requests failed during three backups", flush=True)
    check_equal(errors, 0, "failed requests")


def benchmark():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--keys", type=int, default=500000)
    options = parser.parse_args()
    binary, keys = options.ringfort, options.keys
    with Cluster(binary, 3) as source:
        run([binary, "bench", "-p", str(source[0].port), "--keys", str(keys), "--value-size", "32", "--preload", "--pipeline", "32",
             "--requests", "1", "--quiet"], 600)
        directory = os.path.join(source.root, "backup")
        is_fast = [measure(binary, source, "backup", directory, keys), measure(binary, source, "export", directory + ".rdb", keys)]
        with Cluster(binary, 3) as target, target[0].connect(60) as connection:
            is_fast.append(measure(binary, target, "restore", directory, keys))
            check_equal(connection.call("DBSIZE"), keys, "the restored keys")
        back_up_under_load(binary, source)
    run([sys.executable, "-B", os.path.join(E2E, "data", "backup.py"), binary, "--long"], 600)
    print("a bank survives a backup with a killed node, and restores into 1 and 5 nodes")
    check(all(is_fast), f"the targets in keys/s are {KEYS_PER_SECOND_MIN}")


if __name__ == "__main__":
    main(benchmark)
