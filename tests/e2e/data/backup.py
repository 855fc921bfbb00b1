"""Online backup, verification, restore and export.

A cluster of three with every kind of data is backed up under a bank workload. A proxy between the subcommand and one
node kills that node in the middle of the backup. The backup is restored into one node, and with --long into five.
--long also tries to restore through a node that has missed the cluster's only key.
"""

import contextlib
import glob
import itertools
import os
import random
import shutil
import socket
import sys
import threading

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run, spawn, start_redis, stop
from chaos.support.resp import Connection, Error, encode, fields, served
from chaos.support.waiting import wait_until
from tests.support.cases import main

OPTIONS = {"partitions": 32, "request-timeout-ms": 8000}
ACCOUNTS, TELLERS = 12, 3
LARGE = random.Random(1).randbytes(300_000)
EXPIRY_MS = 4_000_000_000_000
MARKER = "ringfort:restore-in-progress"
LIBRARY = "#!lua name=answers\nredis.register_function('answer', function() return 42 end)"
TRANSFER = """redis.call('DECRBY', KEYS[1], ARGV[1]); redis.call('HINCRBY', KEYS[2], ARGV[2], ARGV[1])
              redis.call('RPUSH', KEYS[3], ARGV[1] .. string.rep(' ', 200))"""

# (database, command that writes, command that reads the result). Redis can hold all of these.
DATA = [
    (0, ["SET", b"binary\x00\xff", "value", "PXAT", EXPIRY_MS], ["PEXPIRETIME", b"binary\x00\xff"]),
    (0, ["SET", "", ""], ["GET", ""]),
    (0, ["SET", "large", LARGE], ["GET", "large"]),
    (0, ["RF.SET", "causal", LARGE], ["GET", "causal"]),
    (6, ["SETRANGE", "sparse", 40_000_000, LARGE], ["GETRANGE", "sparse", 39_999_000, 40_301_000]),
    (6, ["SETBIT", "sparse", 12345, 1], ["BITCOUNT", "sparse"]),
    (6, ["SETBIT", "sparse", 8 * 50_000_000, 0], ["STRLEN", "sparse"]),
    (6, ["PEXPIREAT", "sparse", EXPIRY_MS], ["PEXPIRETIME", "sparse"]),
    (0, ["HSET", "small hash", "z", 1, "a", 2], ["HGETALL", "small hash"]),
    (0, ["PEXPIREAT", "small hash", EXPIRY_MS], ["PEXPIRETIME", "small hash"]),
    (0, ["PFADD", "visitors", *range(100)], ["PFCOUNT", "visitors"]),
    (0, ["FUNCTION", "LOAD", LIBRARY], ["FCALL", "answer", 0]),
    (1, ["SADD", "set", *(f"member {i}" for i in range(600))], ["SORT", "set", "ALPHA"]),
    (
        1,
        ["ZADD", "zset", *(x for i in range(300) for x in (i, f"member {i}"))],
        ["ZRANGE", "zset", 0, -1, "WITHSCORES"],
    ),
    # These two need several parts (redis/types/generic/export.c).
    (2, ["RPUSH", "list", *(b"%d" % i + LARGE[:60_000] for i in range(40))], ["LRANGE", "list", 0, -1]),
    (2, ["HSET", "hash", *(x for i in range(40) for x in (i, LARGE[i:60_000]))], ["HMGET", "hash", *range(40)]),
    (
        3,
        ["EVAL", "for i = 1, 250 do redis.call('XADD', KEYS[1], i .. '-1', 'n', i) end", 1, "stream"],
        ["XRANGE", "stream", "-", "+"],
    ),
    (3, ["XGROUP", "CREATE", "stream", "group", 0], ["XLEN", "stream"]),
    (
        3,
        ["XREADGROUP", "GROUP", "group", "reader", "COUNT", 3, "STREAMS", "stream", ">"],
        ["XPENDING", "stream", "group"],
    ),
    (15, ["INCRBY", "counter", 7], ["GET", "counter"]),
    (4, ["SET", "flushed", 1], ["EXISTS", "flushed"]),
    (4, ["FLUSHDB"], ["KEYS", "*"]),
    (5, ["SET", "expired", 1, "PX", 1], ["GET", "expired"]),
]


# Redis 7.0 has no TTLs on fields, so these are written after the export. The large hash needs several parts.
FIELD_TTLS = [
    (7, ["HSETEX", "session", "PXAT", EXPIRY_MS, "FIELDS", 2, "a", 1, "b", 2], ["HGETALL", "session"]),
    (7, ["HPERSIST", "session", "FIELDS", 1, "b"], ["HPEXPIRETIME", "session", "FIELDS", 2, "a", "b"]),
    (7, ["HSETEX", "session", "PX", 1, "FIELDS", 1, "expired", 1], ["HLEN", "session"]),
    (7, ["HSETEX", "ended", "PX", 1, "FIELDS", 1, "expired", 1], ["KEYS", "*"]),
    (
        2,
        ["HPEXPIREAT", "hash", EXPIRY_MS + 1, "FIELDS", 30, *range(30)],
        ["HPEXPIRETIME", "hash", "FIELDS", 40, *range(40)],
    ),
]


def check_fails(command, text):
    status, output = exit_of(command, 120)
    check(
        status == 1 and text in output and "Sanitizer" not in output, f"{command[1]} must fail with '{text}': {output}"
    )


def read_data(port, data=DATA):
    with Connection(port, 60) as connection:
        return [served(connection, "SELECT", database) and served(connection, *read) for database, _, read in data]


def siblings(connection):
    return sorted(fields(sibling)["value"] for sibling in fields(served(connection, "RF.GET", "cart"))["siblings"])


class Teller(threading.Thread):
    """Moves money from a string to a field of a hash, and logs the amount in a list, in one transaction."""

    def __init__(self, port, number):
        super().__init__(daemon=True)
        self.port, self.log = port, f"log:{number}"
        self.acknowledged, self.is_stopping = 0, threading.Event()
        self.start()

    def run(self):
        with Connection(self.port, 60) as connection:
            while not self.is_stopping.wait(0.002):
                source, field, amount = (
                    f"account:{random.randrange(ACCOUNTS)}",
                    random.randrange(500),
                    random.randint(1, 9),
                )
                if amount % 2:
                    reply = connection.call("EVAL", TRANSFER, 3, source, "vault", self.log, amount, field)
                else:
                    reply = connection.pipeline(
                        [
                            ["MULTI"],
                            ["DECRBY", source, amount],
                            ["HINCRBY", "vault", field, amount],
                            ["RPUSH", self.log, amount],
                            ["EXEC"],
                        ]
                    )[-1]
                self.acknowledged += not isinstance(reply, Error)


def check_bank(port, acknowledged):
    with Connection(port, 60) as connection:
        paid = -sum(int(served(connection, "GET", f"account:{i}") or 0) for i in range(ACCOUNTS))
        logs = [served(connection, "LRANGE", f"log:{i}", 0, -1) for i in range(TELLERS)]
        check_equal(sum(map(int, served(connection, "HVALS", "vault"))), paid, "the vault holds what the accounts paid")
    check_equal(sum(int(amount) for log in logs for amount in log), paid, "the logs list what the accounts paid")
    check(all(len(log) >= least for log, least in zip(logs, acknowledged)), "every acknowledged transfer is present")


def proxy(port, actions, command=b"SCAN"):
    """Forward connections to `port`, and return the proxy's port.

    actions[n] runs before the n-th `command` is forwarded. If it raises OSError, the connection is closed."""
    listener, scans = socket.create_server(("127.0.0.1", 0)), itertools.count(1)

    def pump(source, sink, watches):
        try:
            while data := source.recv(1 << 16):
                for _ in range(data.count(b"\r\n%s\r\n" % command) * watches):
                    actions.pop(next(scans), lambda: None)()
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)
        except OSError:
            for end in source, sink:
                with contextlib.suppress(OSError):
                    end.shutdown(socket.SHUT_RDWR)

    def serve():
        while True:
            client = listener.accept()[0]
            try:
                node = socket.create_connection(("127.0.0.1", port))
            except OSError:
                client.close()
                continue
            for source, sink in (client, node), (node, client):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=pump, args=(source, sink, source is client), daemon=True).start()

    threading.Thread(target=serve, daemon=True).start()
    return listener.getsockname()[1]


def write_data(port, data):
    with Connection(port, 60) as connection:
        for database, write, _ in data:
            served(connection, "SELECT", database)
            served(connection, *write)


def fill(cluster):
    write_data(cluster[0].port, DATA)
    with cluster[0].connect(60) as connection:
        for value in "apples", "pears":
            served(connection, "RF.SET", "cart", value)
        served(
            connection,
            "ACL",
            "SETUSER",
            "reader",
            "reset",
            "on",
            ">secret",
            "~app:*",
            "+get",
            "(~other:* +set)",
            "max-connections=9",
        )
        return served(connection, "RF.USERS")[-1]


def export_loads_in_redis(binary, cluster, expected):
    directory = os.path.join(cluster.root, "redis")
    os.mkdir(directory)
    status, output = exit_of([binary, "export", "-p", str(cluster[1].port), os.path.join(directory, "dump.rdb")], 120)
    check(status == 0 and 'key "cart": warning: Redis loads only' in output and "exporting: 100%" in output, output)
    os.symlink("dump.rdb", os.path.join(directory, "link"))
    check_fails([binary, "export", "-p", str(cluster[1].port), os.path.join(directory, "link")], "not a regular file")
    process, port = start_redis(directory)
    try:
        check(read_data(port) == expected, "Redis has the exported data")
        with Connection(port) as connection:
            check_equal(connection.call("GET", "cart"), b"pears", "the newest sibling")
    finally:
        stop(process)


def back_up_under_load(binary, cluster, directory):
    """Return the number of each teller's transfers that were acknowledged before the backup began."""

    def change_data():
        """The snapshot must not see this."""
        with cluster[0].connect(60) as connection:
            served(connection, "SET", "large", "overwritten")
            served(connection, "SET", "later", 1)
        before = tellers[0].acknowledged
        wait_until(lambda: tellers[0].acknowledged >= before + 20, "the cluster serves writes during the backup")

    tellers = [Teller(cluster[i % 2].port, i) for i in range(TELLERS)]
    wait_until(lambda: all(teller.acknowledged >= 50 for teller in tellers), "the logs have pages", 120)
    for _ in range(5):
        acknowledged, actions = [teller.acknowledged for teller in tellers], {1: change_data, 2: cluster[2].kill}
        ports = [proxy(cluster[2].port, actions), cluster[0].port, cluster[1].port]
        output = run(
            [binary, "backup", "--nodes", ",".join(f"127.0.0.1:{port}" for port in ports), directory], 180, False
        )
        if not actions and output.count("warning") == 1:
            break
        # A stalled node was left out, so the backup has not met the intended faults.
        shutil.rmtree(directory, ignore_errors=True)
        if not cluster[2].is_running():
            cluster[2].start()
        cluster.wait_all_live()
        with cluster[0].connect(60) as connection:
            served(connection, "SET", "large", LARGE)
            served(connection, "DEL", "later")
    for teller in tellers:
        teller.is_stopping.set()
        teller.join()
    check("is complete" in output and "warning: lost" in output and not actions and "Sanitizer" not in output, output)
    return acknowledged


def a_damaged_backup_is_refused(binary, directory, port):
    copy = directory + ".damaged"
    shutil.copytree(directory, copy)
    path = glob.glob(os.path.join(copy, "*.data"))[0]
    os.truncate(path, os.path.getsize(path) - 1)
    check_fails([binary, "restore", "-p", str(port), copy], os.path.basename(path))


def restore(binary, directory, nodes, check_restored):
    def lose_reply():
        """The first sibling is stored, but the restore cannot know that."""
        with cluster[0].connect(60) as other:
            served(other, "RF.SET", "cart", "apples")
        raise ConnectionError

    with Cluster(binary, nodes, OPTIONS) as cluster, cluster[0].connect(60) as connection:
        command = [binary, "restore", "-p", str(cluster[0].port), directory]
        if nodes == 1:
            a_damaged_backup_is_refused(binary, directory, cluster[0].port)
            check_equal(served(connection, "KEYS", "*"), [], "nothing was written")
            served(connection, "CONFIG", "SET", "max-value-bytes", 100_000)
            status, output = exit_of(command, 120)
            check(status == 3 and "incomplete" in output, output)
            check_equal(served(connection, "EXISTS", MARKER), 1, "an unfinished restore leaves its marker")
            served(connection, "CONFIG", "SET", "max-value-bytes", 1_000_000)
            command[3] = str(proxy(cluster[0].port, {1: lose_reply}, b"RF.SET"))
        run(command, 180)
        check_restored(cluster[-1].port)
        check(int(connection.info()["bulk_keys_written"]) > 0, "small keys were written in batches")
        check_fails(command, "not empty")
        if nodes == 1:  # In a larger cluster, the other replicas would be a quorum.
            a_barrier_delays_writes_until_its_lease_ends(cluster)
            a_transaction_that_is_only_in_the_logs_is_backed_up(binary, cluster)


def a_barrier_delays_writes_until_its_lease_ends(cluster):
    with cluster[0].connect(60) as holder, cluster[0].connect(60) as writer:
        served(holder, "RF.SNAPSHOT", "CREATE")
        check_equal(writer.call("SET", "after", 1), "OK", "the write succeeds although nobody resumes")
        check_equal(holder.call("RF.SNAPSHOT", "RESUME").word(), "TRYAGAIN", "the write has outlasted the barrier")


def a_transaction_that_is_only_in_the_logs_is_backed_up(binary, cluster):
    """A barrier withholds the vote, so the transaction stays locked. The cluster must have one node."""
    directory = os.path.join(cluster.root, "locked")
    items = [b"%d" % i + b"." * 200 for i in range(100)]
    commands = [
        ["MULTI"],
        ["SET", "changed", 1],
        ["DEL", "deleted"],
        ["SET", "created", 1],
        ["LSET", "paged", 50, "new"],
        ["EXEC"],
    ]
    with cluster[0].connect(60) as holder, cluster[0].connect(60) as writer:
        served(holder, "CONFIG", "SET", "request-timeout-ms", 60000)
        for command in ["FLUSHALL"], ["MSET", "changed", 0, "deleted", 0], ["RPUSH", "paged", *items]:
            served(writer, *command)
        served(holder, "RF.SNAPSHOT", "CREATE")
        writer.send(b"".join(encode(*command) for command in commands))
        wait_until(lambda: int(holder.info("transactions")["txn_locks"]) >= 5, "the keys and a page are locked")
        process = spawn([binary, "backup", "-p", str(cluster[0].port), directory], directory + ".log")
        wait_until(lambda: glob.glob(os.path.join(directory, "*.snapshot")), lambda: read_text(directory + ".log"))
        holder.call("RF.SNAPSHOT", "RESUME")
        check_equal(process.wait(120), 0, "the exit status of the backup")
        check_equal([writer.read() for _ in commands][-1], ["OK", 1, "OK", "OK"], "the reply to EXEC")
        served(writer, "FLUSHALL")
        run([binary, "restore", "-p", str(cluster[0].port), directory], 180)
        check_equal(served(writer, "MGET", "changed", "deleted", "created"), [b"1", None, b"1"], "the restored strings")
        check_equal(served(writer, "LRANGE", "paged", 0, -1), items[:50] + [b"new"] + items[51:], "the restored list")


def a_stale_node_does_not_make_the_cluster_look_empty(binary, cluster, directory):
    """The third node must be down."""
    with cluster[0].connect(60) as connection:
        served(connection, "FLUSHALL")
        for i in range(3):
            served(connection, "SET", "missed", i)
            cluster[2].start()
            cluster[2].wait_serving()
            check_fails([binary, "restore", "-p", str(cluster[2].port), directory], "not empty")
            served(connection, "DEL", "missed")
            cluster[2].kill()


def test(binary, sizes):
    with Cluster(binary, 3, OPTIONS) as cluster:
        directory = os.path.join(cluster.root, "backup")
        user = fill(cluster)
        expected = read_data(cluster[0].port)
        export_loads_in_redis(binary, cluster, expected)
        write_data(cluster[0].port, FIELD_TTLS)
        acknowledged = back_up_under_load(binary, cluster, directory)
        check("is intact" in run([binary, "backup", "--verify", directory]), "the backup verifies")
        check_fails([binary, "backup", "-p", str(cluster[0].port), cluster.root], "not empty")

        def check_restored(port):
            check(read_data(port) == expected, "the restored data is that of the snapshot")
            check_equal(
                read_data(port, FIELD_TTLS),
                [[b"a", b"1", b"b", b"2"], [EXPIRY_MS, -1], 2, [b"session"], [EXPIRY_MS + 1] * 30 + [-1] * 10],
                "field TTLs",
            )
            check_bank(port, acknowledged)
            with Connection(port, 60) as connection:
                check_equal(served(connection, "EXISTS", "later", MARKER), 0, "later writes and the marker")
                check_equal(
                    (siblings(connection), served(connection, "GET", "cart")),
                    ([b"apples", b"pears"], b"pears"),
                    "siblings",
                )
                wait_until(lambda: user in connection.call("RF.USERS"), "the user is restored")

        for nodes in sizes:
            restore(binary, directory, nodes, check_restored)
            count("backup_restores", 1)
        if len(sizes) > 1:
            a_stale_node_does_not_make_the_cluster_look_empty(binary, cluster, directory)


if __name__ == "__main__":
    main(lambda: test(os.path.abspath(sys.argv[1]), [1, 5] if "--long" in sys.argv else [1]))
