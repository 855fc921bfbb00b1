"""Checks that FLUSHALL and FLUSHDB are fast for any number of keys, and that a node that was down
does not resurrect keys.
"""

import time

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

KEYS = 20000
BATCH = 500


def names(count_, prefix):
    return [f"{prefix}:{i}" for i in range(count_)]


def fill(node, keys, database=0):
    with node.connect(60) as connection:
        connection.call("SELECT", database)
        for i in range(0, len(keys), BATCH):
            args = [word for key in keys[i : i + BATCH] for word in (key, "v")]
            check_equal(connection.call("MSET", *args), "OK", "MSET")


def own_copies(node, keys):
    """Return how many of the keys this node's own replicas still hold."""
    with node.connect(60) as connection:
        replies = connection.pipeline([("RF.WITH", "R", "1", "CONSISTENCY", "quorum", "GET", key) for key in keys])
    return sum(reply is not None for reply in replies)


def many_keys_are_flushed_at_once(cluster):
    fill(cluster[0], names(KEYS, "many"))
    with cluster[1].connect(60) as connection:
        wait_until(lambda: connection.call("DBSIZE") == KEYS, "DBSIZE counts the keys of the last MSET")
        begin = time.monotonic()
        check_equal(connection.call("FLUSHALL"), "OK", "FLUSHALL")
        took = time.monotonic() - begin
        check_equal(connection.call("DBSIZE"), 0, "DBSIZE at once")
        check_equal(connection.call("GET", "many:7"), None, "a key that was there")
        check_equal(connection.call("KEYS", "*"), [], "KEYS finds nothing")
        check_equal(connection.call("SET", "many:7", "new"), "OK", "a write afterwards")
    print(f"FLUSHALL of {KEYS} keys took {took * 1000:.0f} ms")
    count("flushall_ms", round(took * 1000))
    check(took < 10, f"FLUSHALL took {took:.1f} s")
    with cluster[2].connect() as connection:
        check_equal(connection.call("GET", "many:7"), b"new", "the write afterwards, elsewhere")


def flushdb_leaves_other_databases(cluster):
    fill(cluster[0], names(50, "other"), 3)
    fill(cluster[0], names(50, "other"), 4)
    with cluster[0].connect() as connection:
        connection.call("SELECT", 3)
        check_equal(connection.call("FLUSHDB"), "OK", "FLUSHDB")
        check_equal(connection.call("DBSIZE"), 0, "the database that was flushed")
        connection.call("SELECT", 4)
        wait_until(lambda: connection.call("DBSIZE") == 50, "another database keeps its keys")
        check_equal(connection.call("GET", "other:1"), b"v", "a key of another one")


def nothing_returns_from_a_node_that_was_down(cluster):
    keys = names(2000, "down")
    fill(cluster[0], keys)
    cluster[2].kill()
    with cluster[0].connect(60) as connection:
        wait_until(lambda: connection.call("FLUSHALL") == "OK", "FLUSHALL with a node down")
        check_equal(connection.call("SET", keys[0], "after"), "OK", "a write afterwards")
    cluster[2].start()
    cluster[2].wait_serving()
    cluster.wait_all_live()
    with cluster[2].connect(60) as connection:
        replies = connection.pipeline([("GET", key) for key in keys])
        check_equal(replies[0], b"after", "the write afterwards")
        check_equal(set(replies[1:]), {None}, "what was flushed")
    wait_until(lambda: own_copies(cluster[2], keys) <= 1, "the node's own copies are gone")


def retried(connection, *command):
    """Repeat a command while it times out, as a scan of many tombstones can on a busy machine."""

    def attempt():
        reply = connection.call(*command)
        return None if isinstance(reply, str) and reply.startswith("TRYAGAIN ") else [reply]

    return wait_until(attempt, f"{command[0]} completes")[0]


def scans_find_all_keys_between_deleted_ranges(cluster):
    """The remaining keys are sparse, so the scan must skip empty slots."""
    with cluster[1].connect(60) as connection:
        connection.call("FLUSHALL")
        keys = names(3000, "walk")
        fill(cluster[0], keys)
        for left in (3000, 300, 30, 3, 1, 0):
            connection.pipeline([("DEL", key) for key in keys[left:]])
            expected = sorted(key.encode() for key in keys[:left])
            check_equal(sorted(retried(connection, "KEYS", "*")), expected, f"KEYS of {left}")
            cursor, found = retried(connection, "SCAN", 0, "COUNT", 7)
            while cursor != b"0":
                cursor, page = retried(connection, "SCAN", cursor, "COUNT", 7)
                found += page
            check_equal(sorted(found), expected, f"SCAN of {left}")
            check_equal(retried(connection, "RANDOMKEY") in expected, left > 0, f"RANDOMKEY of {left}")


def nothing_is_left(cluster):
    """Check that no record remains, not even the range tombstones."""
    with cluster[0].connect(60) as connection:
        connection.call("FLUSHALL")
    for node in cluster:
        with node.connect() as connection:
            wait_until(
                lambda connection=connection: connection.info()["log_entries"] == "0",
                f"{node.name} has collected its log",
            )
            check_equal(connection.call("DBSIZE"), 0, f"DBSIZE of {node.name}")


def body():
    given = arguments()
    # Each GET through the node that was down needs two syncs for its read repair, which can take over a second on a busy machine.
    # The transcript a_returning_node_reads_flushed_keys_at_once measures that latency in virtual time.
    with Cluster(given.ringfort, 3, {"request-timeout-ms": 20000}) as cluster:
        run_steps(
            [
                many_keys_are_flushed_at_once,
                flushdb_leaves_other_databases,
                nothing_returns_from_a_node_that_was_down,
                scans_find_all_keys_between_deleted_ranges,
                nothing_is_left,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
