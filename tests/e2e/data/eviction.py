"""Runs a cache beside a job queue on four nodes, with writers that outrun eviction, and kills a node."""

import random
from concurrent.futures import ThreadPoolExecutor

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

LIMIT = 4 << 20
CACHE, QUORUM_CACHE = 1, 2
OPTIONS = {
    f"db.{CACHE}.maxmemory": "4mb",
    f"db.{CACHE}.maxmemory-policy": "allkeys-lru",
    "partitions": 64,
    f"db.{QUORUM_CACHE}.consistency": "quorum",
    "request-timeout-ms": 20000,
}


def size_of(connection, database):
    line = connection.info("databases").get(f"database{database}", "bytes=0")
    return int(dict(field.split("=") for field in line.split(","))["bytes"])


def flood(nodes, database, name):
    """Write three times the limit through pipelines. Return the largest size that any writer has seen."""

    def write(node):
        largest = 0
        with node.connect(60) as connection:
            connection.call("SELECT", database)
            for batch in range(24 // len(nodes)):
                commands = [("SET", f"{name}:{node.name}:{batch}:{i}", random.randbytes(8192)) for i in range(64)]
                check_equal(set(connection.pipeline(commands)), {"OK"}, "the replies to the writes")
                largest = max(largest, size_of(connection, database))
        return largest

    with ThreadPoolExecutor(len(nodes)) as pool:
        return max(pool.map(write, nodes))


def wait_at_limit(node, database):
    with node.connect(60) as connection:
        wait_until(
            lambda: 0.9 * LIMIT <= size_of(connection, database) <= LIMIT,
            lambda: f"{node.name} finds the database at its limit; it has {size_of(connection, database)} bytes",
        )


def writers_are_slowed_and_the_queue_is_kept(cluster):
    with cluster[0].connect(60) as connection:
        check_equal(served(connection, "RPUSH", "jobs", *[random.randbytes(1000) for _ in range(100)]), 100, "RPUSH")
        largest = flood(list(cluster), CACHE, "first")
        check(largest < 1.25 * LIMIT, f"the cache has grown to {largest} bytes")
        count("percent_of_limit", 100 * largest // LIMIT)
        for node in cluster:
            wait_at_limit(node, CACHE)
        check_equal(connection.call("LLEN", "jobs"), 100, "the jobs")
        connection.call("SELECT", CACHE)
        wait_until(
            lambda: int(connection.info("stats")["evicted_keys"]) + connection.call("DBSIZE") == 24 * 64,
            "every key is stored or counted as evicted",
        )


def records_read(nodes):
    total = 0
    for node in nodes:
        with node.connect(60) as connection:
            total += int(connection.info()["eviction_records_read"])
    return total


def check_reads_among_tombstones(nodes):
    """Leave 100 tombstones for each key of a cache. A scan would read several hundred records for each eviction."""

    def replace(connection, name):
        connection.pipeline([("SET", f"{{t}}{name}{i}", "x" * 1000) for i in range(200)])
        wait_until(lambda: connection.call("DBSIZE") <= 50, "the keys are evicted")

    with nodes[0].connect(60) as connection:
        connection.call("SELECT", 5)
        for first in range(0, 5000, 500):
            keys = [f"{{t}}{i}" for i in range(first, first + 500)]
            check_equal(connection.call("MSET", *[word for key in keys for word in (key, "")]), "OK", "MSET")
            check_equal(connection.call("DEL", *keys), 500, "DEL")
        connection.call("CONFIG", "SET", "db.5.maxmemory", 50000, "db.5.maxmemory-policy", "allkeys-lru")
        replace(connection, "first")
        before = records_read(nodes)
        replace(connection, "second")
        each = (records_read(nodes) - before) // 200
        check(each < 64, f"an eviction has read {each} records")
        count("records_read_among_tombstones", each)


def eviction_continues_without_a_node(cluster):
    with cluster[0].connect(60) as connection:
        check_equal(
            connection.call(
                "CONFIG",
                "SET",
                f"db.{QUORUM_CACHE}.maxmemory",
                LIMIT,
                f"db.{QUORUM_CACHE}.maxmemory-policy",
                "ALLKEYS-LFU",
            ),
            "OK",
            "CONFIG SET",
        )
    cluster[3].kill()
    wait_until(lambda: all(node.live_count() == 3 for node in list(cluster)[:3]), "the others have noticed")
    for database in (CACHE, QUORUM_CACHE):
        flood(list(cluster)[:3], database, "second")
        wait_at_limit(cluster[0], database)
    check_reads_among_tombstones(list(cluster)[:3])
    cluster[3].start()
    cluster[3].wait_serving()
    for database in (CACHE, QUORUM_CACHE):
        wait_at_limit(cluster[3], database)


def rare_keys_are_found_with_few_reads(cluster):
    """First a small database beside a large one, and then a few keys with a TTL in the large one."""
    with cluster[0].connect(60) as connection:
        connection.call("SELECT", 3)
        for first in range(0, 10000, 500):
            check_equal(
                connection.call("MSET", *[word for i in range(first, first + 500) for word in (i, "")]), "OK", "MSET"
            )
        for database, policy in ((4, "allkeys-lru"), (3, "volatile-lru")):
            connection.call("SELECT", database)
            connection.pipeline([("SET", f"{{rare}}{i}", "x" * 1000, "EX", 1000) for i in range(50)])
            size = 50 * 1000 + (400000 if database == 3 else 0)
            wait_until(lambda database=database, size=size: size_of(connection, database) > size, "the size is known")
            before, keys = records_read(cluster), connection.call("DBSIZE")
            connection.call(
                "CONFIG",
                "SET",
                f"db.{database}.maxmemory",
                size_of(connection, database) - 1,
                f"db.{database}.maxmemory-policy",
                policy,
            )
            wait_until(lambda keys=keys: connection.call("DBSIZE") < keys, "a key is evicted")
            check(records_read(cluster) - before < 2500, f"{policy} has read {records_read(cluster) - before} records")
            count(f"records_read_{database}", records_read(cluster) - before)


def the_size_is_the_sum_of_the_keys(cluster):
    def is_exact(connection):
        keys = connection.call("KEYS", "*")
        return size_of(connection, CACHE) == sum(
            size or 0 for size in connection.pipeline([("MEMORY", "USAGE", key) for key in keys])
        )

    with cluster[3].connect(60) as connection:
        connection.call("SELECT", CACHE)
        check_equal(connection.call("SET", "paged", random.randbytes(1 << 20)), "OK", "a large value")
        check(1 << 20 < connection.call("MEMORY", "USAGE", "paged") < 1.01 * (1 << 20), "its size")
        wait_until(lambda: is_exact(connection), "the sizes agree")


def a_script_uses_the_keys_that_it_reads(cluster):
    with cluster[3].connect(60) as connection:
        connection.call("SELECT", 6)
        connection.call("CONFIG", "SET", "db.6.maxmemory-policy", "allkeys-lru")
        connection.call("SET", "read", "v")
        payload = connection.call("DUMP", "read")
        for key in ("read", "declared"):
            check_equal(connection.call("RESTORE", key, 0, payload, "REPLACE", "IDLETIME", 5000), "OK", "RESTORE")
        check_equal(connection.call("EVAL", "return redis.call('GET', 'read')", 1, "declared"), b"v", "the script")
        check(connection.call("OBJECT", "IDLETIME", "read") < 5000, "the key that was read is idle")
        check(connection.call("OBJECT", "IDLETIME", "declared") >= 5000, "the key that was only declared is in use")


def body():
    with Cluster(arguments().ringfort, 4, OPTIONS) as cluster:
        cluster.wait_all_live()
        run_steps(
            [
                writers_are_slowed_and_the_queue_is_kept,
                eviction_continues_without_a_node,
                rare_keys_are_found_with_few_reads,
                the_size_is_the_sum_of_the_keys,
                a_script_uses_the_keys_that_it_reads,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
