"""Hashes, sets and sorted sets in a `quorum` database: concurrent writers, backup, restore, export and import."""

import os
from copy import copy

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run, spawn, start_redis, stop
from chaos.support.resp import Connection, Error, encode, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

FAR_MS = 4102444800000  # The year 2100.
READERS = {"string": ("GET",), "hash": ("HGETALL",), "set": ("SMEMBERS",), "zset": ("ZRANGE", 0, -1, "WITHSCORES")}
# All replicas answer and acknowledge, so that no result depends on which of them lags.
OPTIONS = {
    "partitions": 16,
    "db.1.consistency": "quorum",
    "db.1.w": 3,
    "request-timeout-ms": 20000,
    "enable-debug-command": "yes",
}
WIDE = [b"%03d" % i + b"x" * 1000 for i in range(100)]  # More than quorum-collection-max-bytes.


def connect(port):
    client = Connection(port, 60)
    check_equal(client.call("SELECT", 1), "OK", "SELECT")
    return client


def write(client, *commands):
    for command, reply in zip(commands, client.pipeline(commands)):
        check(not isinstance(reply, Error), f"{command[:3]}: {reply}")


def contents(port, unit_ms=1):
    """Return the type, rounded expiry time and value of every key of database 1."""
    found = {}
    with connect(port) as client:
        for key in served(client, "KEYS", "*"):
            kind = served(client, "TYPE", key)
            name, *rest = READERS[kind]
            value = served(client, name, key, *rest)
            value = {"hash": lambda flat: sorted(zip(flat[::2], flat[1::2])), "set": sorted}.get(kind, copy)(value)
            found[key] = kind, round(served(client, "PEXPIRETIME", key) / unit_ms), value
    return found


def writes_through_all_nodes_at_once_are_all_kept(cluster):
    clients = [connect(node.port) for node in cluster]
    for number, client in enumerate(clients):
        client.send(
            b"".join(
                encode("SADD", "set", f"{number}:{i}")
                + encode("HINCRBY", "hash", "count", 1)
                + encode("ZINCRBY", "zset", 0.5, "member")
                for i in range(20)
            )
        )
    for client in clients:
        with client:
            errors = [reply for reply in (client.read() for _ in range(60)) if isinstance(reply, Error)]
            check_equal(errors, [], "the errors")
    with connect(cluster[1].port) as client:
        check_equal(
            client.pipeline([("SCARD", "set"), ("HGET", "hash", "count"), ("ZSCORE", "zset", "member")]),
            [60, b"60", b"30"],
            "the merged values",
        )


def a_backup_is_restored_even_above_the_limit(cluster):
    backup = os.path.join(cluster.root, "backup")
    with connect(cluster[0].port) as client:
        write(client, ("CONFIG", "SET", "quorum-collection-max-bytes", "1mb"))
        wait_until(lambda: client.call("SADD", "wide", *WIDE) == len(WIDE), "the coordinator has the new limit")
        write(
            client,
            ("CONFIG", "SET", "quorum-collection-max-bytes", "64kb"),
            ("PEXPIREAT", "hash", FAR_MS),
            ("ZADD", "zset", "-inf", b"\x00\xff"),
            ("SADD", "emptied", 1),
            ("SREM", "emptied", 1),
            ("SET", "string", 1),
        )
        before = contents(cluster[0].port)
        check_equal(sorted(before), [b"hash", b"set", b"string", b"wide", b"zset"], "the keys")
        check(
            "is complete: 5 keys" in run([cluster.binary, "backup", "-p", str(cluster[0].port), backup], 200),
            "the backup",
        )
        write(client, ("FLUSHALL",))
        status, output = exit_of([cluster.binary, "restore", "-p", str(cluster[0].port), backup], 200)
        check(
            status == 0 and 'key "wide": warning: the collection exceeds' in output, f"the restore: {status}: {output}"
        )
        check_equal(contents(cluster[2].port), before, "the restored keys")


def redis_loads_an_export_and_is_followed(cluster):
    directory, log = os.path.join(cluster.root, "redis"), os.path.join(cluster.root, "import.log")
    os.mkdir(directory)
    run([cluster.binary, "export", "-p", str(cluster[1].port), os.path.join(directory, "dump.rdb")], 200)
    redis, port = start_redis(directory, "--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes")
    command = [
        cluster.binary,
        "import",
        "-p",
        str(cluster[0].port),
        "--temp-dir",
        cluster.root,
        f"redis://127.0.0.1:{port}",
    ]
    process = None
    try:
        check_equal(contents(port), contents(cluster[0].port), "the exported keys")
        with connect(port) as source, connect(cluster[0].port) as client:
            write(client, ("FLUSHALL",))
            process = spawn([*command, "--follow"], log)
            wait_until(lambda: "Following" in read_text(log), lambda: read_text(log))
            write(
                source,
                *[
                    words
                    for i in range(50)
                    for words in (
                        ("HINCRBY", "hash", "count", 1),
                        ("SPOP", "set"),
                        ("ZADD", f"new:{i}", "NX", i, "m"),
                        ("APPEND", "string", i),
                        ("SELECT", 0),
                        ("INCR", "linearizable"),
                        ("SELECT", 1),
                    )
                ],
                ("RENAME", "zset", "renamed"),
                ("DEL", "wide"),
            )
            wait_until(lambda: source.call("WAIT", 1, 1000) == 1, lambda: f"WAIT: {read_text(log)}", 200)
            # A key that is copied again gets the TTL that was left, so its expiry time moves a little.
            check_equal(contents(cluster[1].port, 10**6), contents(port, 10**6), "the followed keys")
            check_equal(
                served(client, "DEBUG", "DIGEST"), source.call("DEBUG", "DIGEST"), "the digest of both databases"
            )
            stop(process)

            write(
                source,
                ("FLUSHALL",),
                ("RPUSH", "list", 1),
                ("SADD", "huge", *(b"%d" % i + b"x" * 90000 for i in range(50))),
            )
            status, output = exit_of(command, 200)
            check(
                status == 3
                and 'key "list": lists and streams need' in output
                and 'key "huge": a collection of more than 4 MB' in output,
                f"the import: {status}: {output}",
            )
    finally:
        for each in filter(None, (process, redis)):
            stop(each)


def body():
    with Cluster(arguments().ringfort, options=OPTIONS) as cluster:
        cluster.wait_all_live()
        run_steps(
            [
                writes_through_all_nodes_at_once_are_all_kept,
                a_backup_is_restored_even_above_the_limit,
                redis_loads_an_export_and_is_followed,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
