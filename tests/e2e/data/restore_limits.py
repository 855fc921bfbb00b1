"""Whatever a cluster has stored can be restored and imported under the same limits, which are small here."""

import os

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, run
from chaos.support.resp import fields, served
from tests.support.cases import arguments, main, run_steps

VALUE_MAX, SIBLINGS_MAX = 16384, 2
OPTIONS = {
    "partitions": 8,
    "max-value-bytes": VALUE_MAX,
    "max-request-bytes": VALUE_MAX,
    "txn-max-bytes": "1mb",
    "txn-max-keys": 64,
    "siblings-max": SIBLINGS_MAX,
    "request-timeout-ms": 8000,
}
LONG_NAME = "c" * 2000
STREAMS = ["pending", "groups", "long names", "empty"]


def loop(count, *words):
    """Return a script that runs a command `count` times. The words are Lua expressions, and `i` counts."""
    return ["EVAL", f"for i = 1, {count} do redis.call({', '.join(words)}) end", 0]


WRITES = [
    # The pending entries exceed max-value-bytes, and one of them belongs to a deleted entry.
    ["XGROUP", "CREATE", "pending", "g", 0, "MKSTREAM"],
    loop(600, "'XADD'", "'pending'", "i", "'f'", "i"),
    *(["XREADGROUP", "GROUP", "g", f"c{i % 2}", "COUNT", 100, "STREAMS", "pending", ">"] for i in range(6)),
    ["XDEL", "pending", 600],
    ["XSETID", "pending", "599-5", "ENTRIESADDED", 600],
    loop(300, "'XGROUP'", "'CREATE'", "'groups'", "string.rep('g', 60) .. i", "i", "'MKSTREAM'"),
    loop(300, "'XGROUP'", "'CREATECONSUMER'", "'groups'", "string.rep('g', 60) .. 1", "string.rep('c', 60) .. i"),
    # The payload is small, but each pending entry is stored with the name of its consumer.
    ["XGROUP", "CREATE", "long names", "g", 0, "MKSTREAM"],
    loop(120, "'XADD'", "'long names'", "i", "'f'", "i"),
    *[["XREADGROUP", "GROUP", "g", LONG_NAME, "COUNT", 2, "STREAMS", "long names", ">"]] * 60,
    ["XADD", "empty", "MAXLEN", 0, "7-7", "f", 1],
    ["RF.SET", "document", "d" * (VALUE_MAX - 100)],
    # No ordinary request could carry these.
    ["SETRANGE", "string", 100_000, "x"],
    *(["SETRANGE", "string", i * 9000, f"{i}" * 8000] for i in range(9, 0, -1)),
    ["PEXPIREAT", "string", 4_000_000_000_000],
    loop(1, "'RPUSH'", "'list'", "string.rep('e', 100000)"),
    # One command with all fields would write more than txn-max-keys pages.
    *(["HSET", "hash", i, "v" * 8000] for i in range(70)),
    ["ACL", "SETUSER", "odd", "on", ">secret", "(~a) +get)", "(~b +set)"],
    # One command accepts fewer rules than this user has.
    *(["ACL", "SETUSER", "many", "on", *(f"~{part}:{i}" for i in range(600))] for part in "ab"),
]


def without_active_times(reply):
    """The RDB format of Redis 7.0 does not keep them."""
    if not isinstance(reply, list):
        return reply
    return [None if name == b"active-time" else without_active_times(item) for name, item in zip([None, *reply], reply)]


def read_keys(connection):
    return (
        [
            without_active_times(served(connection, "XINFO", "STREAM", key, "FULL", "COUNT", 0))
            for key in STREAMS
            if key != "long names"
        ],
        [
            served(connection, "XPENDING", "long names", "g"),
            served(connection, "GET", "string"),
            served(connection, "PEXPIRETIME", "string"),
            served(connection, "LINDEX", "list", 0),
        ],
        [served(connection, "HGET", "hash", i) for i in range(70)],
    )


def read_rest(connection):
    return (
        sorted(fields(sibling)["value"] for sibling in fields(served(connection, "RF.GET", "cart"))["siblings"]),
        served(connection, "ACL", "LIST"),
    )


def fill(cluster):
    with cluster[0].connect(60) as connection:
        for command in WRITES:
            served(connection, *command)
        for i in range(SIBLINGS_MAX):
            served(connection, "RF.SET", "cart", i)
        check("too many siblings" in connection.call("RF.SET", "cart", "more"), "an ordinary connection has the limit")
        served(connection, "RF.BULKLOAD")  # This stands in for a concurrent write through another replica.
        served(connection, "RF.SET", "cart", "concurrent")


def a_backup_is_restored(cluster, connection, directory):
    expected = read_keys(connection), read_rest(connection)
    run([cluster.binary, "backup", "-p", str(cluster[0].port), directory], 120)
    served(connection, "FLUSHALL")
    served(connection, "ACL", "DELUSER", "odd", "many")
    run([cluster.binary, "restore", "-p", str(cluster[0].port), "--users", "missing", directory], 200)
    check_equal((read_keys(connection), read_rest(connection)), expected, "the restored data")


def its_export_is_imported(cluster, connection, directory):
    expected = read_keys(connection)
    served(connection, "FLUSHALL")
    run([cluster.binary, "export", "--from", directory, directory + ".rdb"], 200)
    run([cluster.binary, "import", "-p", str(cluster[0].port), directory + ".rdb"], 200)
    check_equal(read_keys(connection), expected, "the imported data")


def a_smaller_limit_is_named(cluster, connection, directory):
    served(connection, "FLUSHALL")
    served(connection, "CONFIG", "SET", "max-value-bytes", VALUE_MAX // 2)
    status, output = exit_of([cluster.binary, "restore", "-p", str(cluster[0].port), directory], 200)
    check(
        status == 3 and any('key "document"' in line and "max-value-bytes" in line for line in output.splitlines()),
        output,
    )


def body():
    with Cluster(arguments().ringfort, 1, OPTIONS) as cluster, cluster[0].connect(60) as connection:
        fill(cluster)
        run_steps(
            [a_backup_is_restored, its_export_is_imported, a_smaller_limit_is_named],
            cluster,
            connection,
            os.path.join(cluster.root, "backup"),
        )


if __name__ == "__main__":
    main(body)
