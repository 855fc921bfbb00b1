"""Checks that `ringfort undo-flush` restores what a flush has deleted and nothing else, through failures and
joins, and that the nodes keep a bounded amount.
"""

import json
import os
import random
import re
import shutil
import time

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster, DemoNode
from chaos.support.node import Node
from chaos.support.ports import reserve_ports
from chaos.support.processes import exit_of, run
from chaos.support.resp import Connection, Error, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

PARTITIONS = 16
QUORUM_DATABASE = 1
RESERVE_MAX = 1 << 40
READS = {
    "string": ("GET",),
    "hash": ("HGETALL",),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "stream": ("XRANGE", "-", "+"),
}


def write(node, commands, database=0):
    with node.connect(60) as connection:
        for reply in connection.pipeline([("SELECT", database), *commands]):
            check(not isinstance(reply, Error), f"a write: {reply}")


def contents(node):
    """Return the type, expiry time and value of every key."""
    found = {}
    with node.connect(60) as connection:
        for database in (0, QUORUM_DATABASE, 2):
            connection.call("SELECT", database)
            keys = served(connection, "KEYS", "*")
            for key, kind in zip(keys, connection.pipeline([("TYPE", key) for key in keys])):
                value = connection.call(READS[kind][0], key, *READS[kind][1:])
                if kind in ("hash", "set"):
                    value = sorted(zip(value[::2], value[1::2]) if kind == "hash" else value)
                found[database, key] = (kind, connection.call("PEXPIRETIME", key), value)
    return found


def check_contents(node, expected):
    found = contents(node)
    check_equal([key for key in {*found, *expected} if found.get(key) != expected.get(key)], [], "keys that differ")


def undo(cluster, *more):
    node = next(node for node in cluster if node.is_running())
    return run([cluster.binary, "undo-flush", "-p", str(node.port), *more], 120)


def undo_fails(cluster, status, text, *more):
    got, output = exit_of([cluster.binary, "undo-flush", "-p", str(cluster[0].port), *more], 120)
    check(got == status and text in output, f"status {got}: {output}")
    return output


def figure(node, name):
    with node.connect() as connection:
        return int(connection.info()[name])


def restart(cluster, nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_serving()
    cluster.wait_all_live()


def settle(cluster):
    """A reply needs only W replicas. Wait for the others: the logs are empty once all have every write."""
    wait_until(
        lambda: not any(figure(node, "log_entries") + figure(node, "log_archive_entries") for node in cluster),
        "all replicas have all writes",
    )


def flush_everywhere(cluster):
    """Flush so that every replica keeps and counts the same keys."""
    settle(cluster)
    write(cluster[0], [("FLUSHALL",)])
    settle(cluster)


def kept_partitions(node):
    """Return the partitions of which the node keeps a flush. keyspace/undo/kept_flush.h has the format."""
    with node.connect(60) as connection:
        lists = connection.pipeline([("RF.FLUSHED", "LIST", partition) for partition in range(PARTITIONS)])
    firsts = [re.match(rb"(?s)..(?:[\x80-\xff]*[\x00-\x7f]){3}.{9}(..)", reply) for reply in lists]
    return {int.from_bytes(first[1], "big") for first in firsts if first}


def start_afresh(cluster):
    write(cluster[0], [("FLUSHALL",)])
    settle(cluster)
    wait_until(
        lambda: undo(cluster, "--discard") and not any(figure(node, "flush_undo_bytes") for node in cluster),
        "the nodes have deleted the flushed keys",
    )


def large_hash(key):
    return ("HSET", key, *[word for i in range(3000) for word in (f"field:{i}", "x" * 40)])


def pages_deleted(cluster):
    return sum(figure(node, "page_gc_pages_deleted") for node in cluster)


def every_type_returns_after_a_crash_of_all_nodes(cluster):
    start_afresh(cluster)
    write(
        cluster[0],
        [
            *[("SET", f"key:{i}", i) for i in range(500)],
            ("SET", "ttl", "v", "EX", 5000),
            ("SET", "gone", "v"),
            ("DEL", "gone"),
            large_hash("hash"),
            large_hash("moved"),
            ("RENAME", "moved", "renamed"),
            ("HSET", "small", "a", 1, "b", 2),
            ("HEXPIRE", "small", 5000, "FIELDS", 1, "a"),
            ("RPUSH", "list", *range(5000)),
            ("SADD", "set", "a", "b"),
            ("ZADD", "zset", 1.5, "a"),
            ("XADD", "stream", "1-1", "a", "b"),
            ("XGROUP", "CREATE", "stream", "group", 0),
            ("SET", "large", random.randbytes(3 << 20)),
            ("SETBIT", "bitmap", 1 << 24, 1),
            ("RF.SET", "cart", "milk"),
            ("RF.SET", "cart", "eggs"),
        ],
    )
    for node in cluster:
        write(node, [("INCRBY", "counter", 5), ("SADD", "set", node.name), ("SET", node.name, "v")], QUORUM_DATABASE)
    expected = contents(cluster[0])
    settle(cluster)
    write(cluster[1], [("FLUSHALL",), ("SET", "key:1", "since"), ("SET", "new", "since")])
    write(cluster[1], [("SET", "n1", "since")], QUORUM_DATABASE)
    expected.update(contents(cluster[0]))
    wait_until(lambda: pages_deleted(cluster) > 0, "the page collector is at work")
    check(sum(figure(node, "flush_undo_bytes") for node in cluster) > 0, "the space is shown")
    for node in cluster:
        node.kill()
    restart(cluster, cluster.nodes)
    output = undo_fails(cluster, 3, f"Restored {len(expected) - 3} keys; 2 existed")
    check_equal(sorted(re.findall(r'key "(.*)": not restored', output)), ["key:1", "n1"], "the keys that are named")
    check_contents(cluster[2], expected)
    with cluster[0].connect() as connection:
        check("milk" in repr(connection.call("RF.GET", "cart")), "the older sibling")
        check(connection.call("HTTL", "small", "FIELDS", 1, "a")[0] > 0, "the TTL of a field")
        check_equal(len(connection.call("XINFO", "GROUPS", "stream")), 1, "consumer groups")
    write(cluster[0], [("DEL", "key:1")])
    write(cluster[0], [("DEL", "n1")], QUORUM_DATABASE)
    check("Restored 2 keys" in undo(cluster), "a repeated undo finds that the other keys have their values")


def keys_that_exist_again_are_named_and_go_into_another_database(cluster):
    start_afresh(cluster)
    keys = [
        ("HSET", "hash", "a", 1),
        ("RPUSH", "list", 1, 2),
        ("ZADD", "zset", 1, "a"),
        ("XADD", "stream", "1-1", "a", 1),
        ("SETBIT", "bitmap", 65 << 20, 1),
        *[("SET", i, 1) for i in range(100)],
    ]
    write(cluster[0], keys)
    settle(cluster)
    expected = {(2, key): value for (_, key), value in contents(cluster[0]).items()}
    write(
        cluster[0],
        [
            ("FLUSHALL",),
            ("HSET", "hash", "a", 2),
            ("RPUSH", "list", 2, 1),
            ("ZADD", "zset", 2, "a"),
            ("XADD", "stream", "1-1", "a", 2),
            ("SETBIT", "bitmap", (65 << 20) + 1, 1),
            *[("SET", i, 2) for i in range(100)],
        ],
    )
    check_equal(undo_fails(cluster, 3, "`--db 0 --into 15 ").count("not restored:"), 100, "the keys that are named")
    check_equal(undo_fails(cluster, 3, "105 keys", "--verbose").count("not restored:"), 105, "the keys with --verbose")
    expected.update(contents(cluster[0]))
    undo(cluster, "--into", "2")
    check_contents(cluster[0], expected)
    write(cluster[0], [("DEL", "bitmap"), ("SELECT", 2), ("DEL", "bitmap"), ("FLUSHALL",)])
    undo_fails(cluster, 1, "several databases", "--into", "3")
    undo(cluster, "--db", "2")
    check_contents(cluster[0], {key: value for key, value in expected.items() if key[0] == 2 and key[1] != b"bitmap"})


def pages_in_a_partition_without_keys_return(cluster):
    start_afresh(cluster)
    write(cluster[0], [large_hash("{a}"), ("RENAME", "{a}", "{b}")], 2)
    write(cluster[0], [("SET", "other", "v")])
    expected = contents(cluster[0])
    before = pages_deleted(cluster)
    write(cluster[0], [("FLUSHDB",), ("FLUSHDB",)], 2)
    wait_until(lambda: pages_deleted(cluster) > before, "the pages are deleted")
    check("FLUSHDB 2" in undo(cluster), "the flush that has deleted a key is chosen")
    check_contents(cluster[0], expected)


def a_node_that_was_down_revives_nothing(cluster):
    """One copy suffices only if no write was in flight, so this runs before there are pages to collect."""
    write(cluster[0], [("SET", f"key:{i}", "old") for i in range(300)])
    settle(cluster)
    cluster[3].kill()
    write(cluster[0], [("DEL", f"key:{i}") if i % 2 else ("SET", f"key:{i}", "new") for i in range(200)])
    expected = contents(cluster[0])
    write(cluster[0], [("FLUSHALL",), ("FLUSHALL",)])
    restart(cluster, [cluster[3]])
    cluster[0].kill()
    check("continuing without" in undo(cluster), "the node that is down is named")
    check_contents(cluster[3], expected)
    restart(cluster, [cluster[0]])


def the_flushes_of_a_cluster_client_are_undone_together(cluster):
    start_afresh(cluster)
    write(cluster[0], [("SET", f"key:{i}", i) for i in range(200)])
    expected = contents(cluster[0])
    settle(cluster)
    for node in cluster:
        with Connection(node.cluster_port) as connection:
            check_equal(connection.call("FLUSHALL"), "OK", "FLUSHALL in cluster mode")
    check_contents(cluster[0], {})
    with cluster[1].connect(60) as connection:

        def summary():
            return [
                (name.decode(), database, keys)
                for name, database, _, keys, *_ in connection.call("RF.FLUSHED", "SUMMARY")
            ]

        name = re.search(r"^(\w{8}) +\S+ +FLUSHALL", undo(cluster, "--list"), re.MULTILINE)[1]
        wait_until(lambda: summary() == [(name, -1, 200)], lambda: f"the summary has the one flush {name}: {summary()}")
    undo(cluster)
    check_contents(cluster[0], expected)


def a_flush_that_is_alone_in_its_multi_is_undone(cluster):
    expected = contents(cluster[0])
    write(cluster[0], [("SET", "wrapped", "v")], 2)
    expected[2, b"wrapped"] = ("string", -1, b"v")
    write(cluster[0], [("MULTI",), ("SELECT", 2), ("FLUSHDB",), ("EXEC",)])
    check("FLUSHDB 2" in undo(cluster), "the flush is the latest one")
    check_contents(cluster[0], expected)


def a_flush_in_a_script_is_reported_as_not_kept(cluster):
    start_afresh(cluster)
    write(cluster[0], [("SET", "earlier", "v"), ("FLUSHDB",)])
    settle(cluster)  # A replica may date a flush by its arrival.
    time.sleep(0.01)  # The times of flushes are compared in milliseconds.
    write(cluster[0], [("SET", "scripted", "v"), ("EVAL", "return redis.call('FLUSHDB')", 0)])
    output = undo_fails(cluster, 1, "a flush in a script")
    check_contents(cluster[0], {})
    check(
        "Restored 1 keys" in undo(cluster, re.search(r"its id, `(\w+)`", output)[1]),
        "the earlier flush is undone by its id",
    )


def a_test_suite_keeps_little_and_spares_the_first_flush(cluster):
    settle(cluster)
    expected = contents(cluster[0])
    with cluster[0].connect(60) as connection:
        for i in range(100):
            check_equal(connection.call("FLUSHALL"), "OK", "FLUSHALL")
            connection.call("SET", "fixture", i)
        check_equal(connection.call("DBSIZE"), 1, "DBSIZE")
        connection.call("DEL", "fixture")

    # The list also has flushes of which no key is kept any more, and marks them as incomplete.
    def listed(*more):
        return re.findall(r"^(\w{8}) +\S+ +FLUSHALL +([1-9]\d*)", undo(cluster, "--list", *more), re.MULTILINE)

    # A replica that lags gives up other flushes than its peers, so the limit holds for each node: 16 in the
    # partition of the fixture, and one from before this claim.
    for node in cluster:
        kept_count = len(listed("--nodes", f"127.0.0.1:{node.port}"))
        check(kept_count <= 17, f"{node.name} keeps {kept_count} flushes")
    rows = listed()
    count("flushes_kept", len(rows))
    undo(cluster, next(name for name, keys in rows if int(keys) == len(expected)))
    check_contents(cluster[0], expected)


def a_flush_can_be_undone_after_a_join(cluster):
    write(cluster[0], [large_hash(f"hash:{i}") for i in range(4)])
    expected = contents(cluster[0])
    write(cluster[0], [("FLUSHALL",)])
    node = DemoNode(cluster, len(cluster.nodes) + 1)
    node.log = os.path.join(cluster.root, f"{node.name}.log")
    cluster.nodes.append(node)
    cluster.nodes_count += 1
    node.launch(
        [
            cluster.binary,
            "join",
            f"127.0.0.1:{cluster[0].port}",
            "--node-name",
            node.name,
            "--data-dir",
            node.directory,
            "--client-listen",
            f"127.0.0.1:{node.port}",
            "--peer-listen",
            f"127.0.0.1:{node.peer_port}",
        ]
    )
    node.wait_serving()

    def has_its_share():
        with node.connect() as connection:
            status = json.loads(served(connection, "RF.STATUS", "JSON"))
        return status["partitions_moving"] == 0 and all(member["partitions"] >= 9 for member in status["members"])

    wait_until(has_its_share, "the new node has its partitions")
    undo(cluster)
    check_contents(node, expected)


def a_partition_whose_copies_are_gone_is_not_taken_for_an_empty_one(cluster):
    start_afresh(cluster)
    write(cluster[0], [("SET", f"key:{i}", i) for i in range(200)])
    flush_everywhere(cluster)
    plan = run([cluster.binary, "leave", "-p", str(cluster[0].port), "--plan", "n2"])
    check("discards kept copies of the FLUSHALL" in plan and "(200 keys), and leaves enough" in plan, plan)
    with cluster[0].connect() as connection:
        replicas = connection.explain("key:0")
    for node in cluster:
        if node.name in replicas:
            write(node, [("RF.FLUSHED", "DISCARD")])
    check("incomplete" in undo(cluster, "--list").splitlines()[1], "the list marks the flush")
    undo_fails(cluster, 3, "partitions are missing")
    with cluster[0].connect() as connection:
        earlier = next(key for key in map(str, range(200)) if connection.explain(key).keys() != replicas.keys())

    # A flush also covers an empty partition that is still being swept or whose replicas differ, and an undo
    # must then report it if its copies are gone. So repeat until the flushes have covered only their two keys.
    def flush_two_keys():
        start_afresh(cluster)
        for key in (earlier, "key:0"):
            write(cluster[0], [("SET", key, 1)])
            flush_everywhere(cluster)
        return len(set().union(*map(kept_partitions, cluster))) == 2

    wait_until(flush_two_keys, "a flush passes over the empty partitions", 150)
    check("Restored 1 keys" in undo(cluster), "a flush of one key is complete")
    write(cluster[0], [("DEL", "key:0")])
    for node in cluster:
        if node.name in replicas:
            write(node, [("RF.FLUSHED", "DISCARD")])
    undo_fails(cluster, 3, "the keys of 1 partitions are missing")
    check_contents(cluster[0], {})


def compaction_and_a_short_disk_end_the_undo(cluster):
    write(cluster[0], [("SET", f"key:{i}", i) for i in range(200)])
    flush_everywhere(cluster)
    wait_until(lambda: all(figure(node, "flush_undo_bytes") for node in cluster), "all nodes have set keys aside")
    run([cluster.binary, "compact", "-p", str(cluster[0].port)])
    check_equal(figure(cluster[0], "flush_undo_bytes"), 0, "the space after `ringfort compact`")
    check(figure(cluster[1], "flush_undo_bytes") > 0, "another node keeps its part")
    if shutil.disk_usage(cluster.root).free >= RESERVE_MAX:
        undo(cluster, "--discard")  # No reserve is large enough for this disk.
    for node in cluster:
        write(node, [("CONFIG", "SET", "disk-reserve", RESERVE_MAX)])
    wait_until(lambda: not any(figure(node, "flush_undo_bytes") for node in cluster), "the space is given up")
    undo_fails(cluster, 3, "no flushed keys are kept")


def a_node_that_waits_for_its_peers_is_named_and_survives(cluster):
    port = reserve_ports()
    node = Node("lone", os.path.join(cluster.root, "lone.log"))
    node.launch(
        [
            cluster.binary,
            "server",
            "--data-dir",
            os.path.join(cluster.root, "lone"),
            "--node-name",
            "a",
            "--client-listen",
            f"127.0.0.1:{port}",
            "--peer-listen",
            f"127.0.0.1:{port + 1}",
            "--memory-bytes",
            "512mb",
            "--initial-members",
            f"a@127.0.0.1:{port + 1},b@127.0.0.1:{port + 2}",
        ]
    )
    try:
        for command in (["undo-flush", "--list"], ["undo-flush", "--discard"], ["compact"]):

            def is_refused(command=command):
                check(node.is_running(), f"the node survives {command}")
                status, output = exit_of([cluster.binary, *command, "-p", str(port)])
                return status == 1 and "LOADING Ringfort is waiting for members b" in output

            wait_until(is_refused, f"{command} gives the reason")
    finally:
        node.kill()


def body():
    with Cluster(
        arguments().ringfort,
        4,
        {"partitions": PARTITIONS, f"db.{QUORUM_DATABASE}.consistency": "quorum"},
        long_timeout=True,
    ) as cluster:
        run_steps(
            [
                a_node_that_was_down_revives_nothing,
                every_type_returns_after_a_crash_of_all_nodes,
                keys_that_exist_again_are_named_and_go_into_another_database,
                a_flush_in_a_script_is_reported_as_not_kept,
                pages_in_a_partition_without_keys_return,
                the_flushes_of_a_cluster_client_are_undone_together,
                a_flush_that_is_alone_in_its_multi_is_undone,
                a_test_suite_keeps_little_and_spares_the_first_flush,
                a_flush_can_be_undone_after_a_join,
                a_partition_whose_copies_are_gone_is_not_taken_for_an_empty_one,
                compaction_and_a_short_disk_end_the_undo,
                a_node_that_waits_for_its_peers_is_named_and_survives,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
