"""Checks that scans and flushes keep transactions isolated, and that they succeed beside steady writers."""

import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

ROUNDS = 10
DELETE_ALL = (
    "local keys = redis.call('KEYS', ARGV[1]) for _, key in ipairs(keys) do redis.call('DEL', key) end return #keys"
)
MOVE = "local p = redis.call('GET', 'p') if p then redis.call('RENAME', 't' .. p, 't' .. redis.call('INCR', 'p')) end return 1"


@contextlib.contextmanager
def steady_writers(cluster, commands):
    """Send each of `commands`, a function of a new number, again and again through every node. No reply may be an error."""
    stop = threading.Event()
    numbers = itertools.count()
    sent = []

    def write(node, command):
        with node.connect(60) as connection:
            while not stop.is_set():
                reply = connection.call(*command(next(numbers)))
                check(reply == "OK" or isinstance(reply, int), f"a writer has got {reply}")
                sent.append(1)

    with ThreadPoolExecutor(3 * len(commands)) as pool:
        writers = [pool.submit(write, cluster[i], command) for i in range(3) for command in commands]
        try:
            wait_until(lambda: len(sent) >= 2 * len(writers), "the writers have begun")
            yield
        finally:
            stop.set()
        for writer in writers:
            writer.result()


def no_value_outlives_a_flush_beside_renames(cluster):
    with cluster[1].connect(60) as connection, steady_writers(cluster, [lambda _: ("EVAL", MOVE, 0)]):
        for commands in ([("FLUSHDB",)], [("FLUSHALL",)], [("MULTI",), ("FLUSHDB",), ("GET", "p"), ("EXEC",)]) * ROUNDS:
            connection.call("MSET", "p", 0, "t0", "old")
            wait_until(lambda: int(connection.call("GET", "p")) > 0, "the key has moved")
            check(connection.pipeline(commands)[-1] in ("OK", ["OK", None]), "the flush succeeds")
            check_equal(connection.call("KEYS", "*"), [], f"the keys after {commands}")


def a_scan_in_multi_sees_a_renamed_key_once(cluster):
    with cluster[1].connect(60) as connection, steady_writers(cluster, [lambda _: ("EVAL", MOVE, 0)]):
        connection.call("MSET", "p", 0, "t0", "old")
        for _ in range(3 * ROUNDS):
            check_equal(
                len(connection.pipeline([("MULTI",), ("KEYS", "t*"), ("EXEC",)])[-1][0]), 1, "the keys that KEYS lists"
            )
            check_equal(connection.pipeline([("MULTI",), ("DBSIZE",), ("EXEC",)])[-1], [2], "DBSIZE")


def a_script_that_counts_admits_no_more_than_its_limit(cluster):
    def take_seat(count, client):
        script = f"if {count} >= 3 then return 0 end redis.call('SET', 'seat:' .. ARGV[1], 1) return 1"
        with cluster[client % 3].connect(60) as connection:
            return connection.call("EVAL", script, 0, client)

    counts = ["#redis.call('KEYS', 'seat:*')", "redis.call('DBSIZE')", "(redis.call('RANDOMKEY') and 3 or 0)"]
    with cluster[0].connect(60) as connection, ThreadPoolExecutor(24) as pool:
        for count, limit in [*zip(counts, (3, 3, 1))] * 3:
            connection.call("FLUSHDB")
            check_equal(
                sum(pool.map(take_seat, [count] * 24, range(24))), limit, f"the clients that {count} has admitted"
            )


def scans_succeed_beside_steady_writers(cluster):
    writes = [
        lambda i: ("SET", f"cache:{i}", 1),
        lambda i: ("SET", f"cache:short:{i}", 1, "PX", 20),
        lambda i: ("INCR", f"cache:hot:{i % 3}"),
        lambda i: ("HSET", f"other:{i}", "field", 1),
        lambda i: ("EVAL", "return redis.call('SET', 'cache:id:' .. redis.call('INCR', 'id'), 1)", 0),
    ]
    with cluster[0].connect(60) as connection, steady_writers(cluster, writes):
        for _ in range(ROUNDS):
            connection.call("SET", "cache:old", 1)
            check(connection.call("EVAL", DELETE_ALL, 0, "cache:*") >= 1, "the script has deleted keys")
            check_equal(connection.call("GET", "cache:old"), None, "a key from before the script")
            reply = connection.pipeline([("MULTI",), ("DBSIZE",), ("KEYS", "other:*"), ("EXEC",)])[-1]
            check(reply[0] >= len(reply[1]) > 0, "DBSIZE counts the keys that its transaction lists")


def watch_notices_only_its_own_flushed_key(cluster):
    with cluster[0].connect(60) as watcher, cluster[1].connect(60) as other:
        for flush, (key, expected) in itertools.product(("FLUSHDB", "FLUSHALL"), (("{w}a", None), ("{w}b", ["PONG"]))):
            watcher.call("WATCH", "{w}a")
            other.call("SET", key, 1)
            other.call(flush)
            check_equal(
                watcher.pipeline([("MULTI",), ("PING",), ("EXEC",)])[-1], expected, f"EXEC after SET {key} and {flush}"
            )


def body():
    with Cluster(arguments().ringfort) as cluster:
        run_cases(
            [
                no_value_outlives_a_flush_beside_renames,
                a_scan_in_multi_sees_a_renamed_key_once,
                a_script_that_counts_admits_no_more_than_its_limit,
                scans_succeed_beside_steady_writers,
                watch_notices_only_its_own_flushed_key,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
