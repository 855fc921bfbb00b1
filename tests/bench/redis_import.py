"""python3 -m tests.bench.redis_import RINGFORT [--keys N] - measures `ringfort import` into three local nodes.

redis-server writes an RDB file of small strings, and then one of small hashes. The output is the rate of each import,
and the CPU time per key of the importing process and of the nodes."""

import argparse
import os
import resource
import time

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import cpu_seconds, run, start_redis, stop
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.support.cases import main

KEYS_PER_SECOND_MIN = 100000
FILLS = {
    "strings": "redis.call('SET', 'key:' .. i, string.format('%032x', i * 2654435761))",
    "hashes": "redis.call('HSET', 'hash:' .. i, 'name', 'user' .. i, 'visits', i)",
}


def cpu_of(cluster):
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return children.ru_utime + children.ru_stime, cpu_seconds([node.pid for node in cluster])


def measure(ringfort, name, keys_count):
    with Cluster(ringfort) as cluster:
        redis, port = start_redis(cluster.root)
        with Connection(port, 600) as client:
            client.call("EVAL", f"for i = 1, {keys_count} do {FILLS[name]} end", 0)
            check_equal(client.call("SAVE"), "OK", "SAVE")
        stop(redis)
        before, began = cpu_of(cluster), time.monotonic()
        run([ringfort, "import", "-p", str(cluster[0].port), os.path.join(cluster.root, "dump.rdb")], 3600)
        seconds = time.monotonic() - began
        own, nodes = (1e6 * (after - start) / keys_count for start, after in zip(before, cpu_of(cluster)))
        with cluster[0].connect(60) as client:
            wait_until(lambda: client.call("DBSIZE") == keys_count, "the cluster has all keys")
        print(
            f"{keys_count} {name}: {keys_count / seconds:.0f} keys/s; "
            f"CPU per key: import {own:.1f} us, all nodes {nodes:.1f} us",
            flush=True,
        )
        return keys_count / seconds


def body():
    parser = argparse.ArgumentParser()
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--keys", type=int, default=1000000)
    given = parser.parse_args()
    rates = [measure(given.ringfort, name, given.keys) for name in FILLS]
    check(min(rates) >= KEYS_PER_SECOND_MIN, f"the target is {KEYS_PER_SECOND_MIN} keys/s")


if __name__ == "__main__":
    main(body)
