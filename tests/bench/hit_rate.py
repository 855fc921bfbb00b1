"""Compares the hit rate of a cache with that of redis-server, and shows how well the limit is kept.

Clients read Zipf-distributed keys through all nodes, and write each key that they miss. The keys are ten times as
large as maxmemory. redis-server gets the same requests, and room for as many keys as the cluster has held.
"""

import argparse
import itertools
import os
import random
import time

from chaos.support.checks import check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import start_redis, stop
from chaos.support.resp import Connection
from tests.support.cases import main

BATCH = 20


def play(connections, keys, value, rate, observe):
    """Send the requests, at most `rate` per second. Return the hit rate of the second half, and the seconds taken."""
    hits, began = 0, time.monotonic()
    for number, first in enumerate(range(0, len(keys), BATCH)):
        connection, batch = connections[number % len(connections)], keys[first : first + BATCH]
        replies = connection.pipeline([("GET", key) for key in batch])
        missed = [key for key, reply in zip(batch, replies) if reply is None]
        check_equal(connection.pipeline([("SET", key, value) for key in missed]), ["OK"] * len(missed), "the writes")
        hits += len(batch) - len(missed) if first >= len(keys) // 2 else 0
        if first >= len(keys) // 4 and number % 25 == 0:
            observe()
        time.sleep(max(0, began + first / rate - time.monotonic()))
    return hits / (len(keys) - len(keys) // 2), time.monotonic() - began


def used_memory(connection):
    return int(connection.info("memory")["used_memory"])


def run_redis(directory, given, keys, value, room, rate):
    """Return the hit rate and the final number of keys of a redis-server with room for `room` keys."""
    process, port = start_redis(directory)
    try:
        with Connection(port) as redis:
            limit = used_memory(redis) + room * given.size
            redis.call("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", given.policy)

            def adjust():
                nonlocal limit
                if used_memory(redis) > limit - 100 * given.size:
                    limit += (room - redis.call("DBSIZE")) * given.size
                    redis.call("CONFIG", "SET", "maxmemory", limit)

            return play([redis], keys, value, rate, adjust)[0], redis.call("DBSIZE")
    finally:
        stop(process)


def body():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--keys", type=int, default=50000, help="all keys (default 50000)")
    parser.add_argument("--requests", type=int, default=200000, help="reads (default 200000)")
    parser.add_argument("--size", type=int, default=1000, help="bytes of a value (default 1000)")
    parser.add_argument("--skew", type=float, default=0.99, help="the exponent of the distribution (default 0.99)")
    parser.add_argument("--policy", default="allkeys-lru")
    parser.add_argument("--nodes", type=int, default=3)
    given = parser.parse_args()
    random.seed(1)
    weights = list(itertools.accumulate(rank**-given.skew for rank in range(1, given.keys + 1)))
    keys = [f"key:{i:09}" for i in random.choices(range(given.keys), cum_weights=weights, k=given.requests)]
    value, limit, samples = random.randbytes(given.size), given.keys * given.size // 10, []

    with Cluster(given.ringfort, given.nodes, {"maxmemory": limit, "maxmemory-policy": given.policy}) as cluster:
        cluster.wait_all_live()
        connections = [node.connect(60) for node in cluster]
        ours, seconds = play(
            connections,
            keys,
            value,
            float("inf"),
            lambda: samples.append((used_memory(connections[0]), connections[0].call("DBSIZE"))),
        )
        sizes, counts = zip(*samples)
        room = sum(counts) // len(counts)
        # The clock of Redis's LRU ticks once a second, so Redis would lose hits by being faster.
        theirs, their_keys = run_redis(
            os.path.join(cluster.root, "redis"), given, keys, value, room, len(keys) / seconds
        )
    print(f"{given.policy}, {len(keys) / seconds:.0f} reads per second")
    print(
        f"ringfort      {100 * ours:.1f} % hits with {room} keys, at {100 * min(sizes) / limit:.1f} "
        f"to {100 * max(sizes) / limit:.1f} % of maxmemory"
    )
    print(f"redis-server  {100 * theirs:.1f} % hits with {their_keys} keys")


if __name__ == "__main__":
    main(body)
