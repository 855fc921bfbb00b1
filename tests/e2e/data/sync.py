"""SYNC returns an RDB file of the whole cluster, to redis-cli and to clients that need its size."""

import os
import socket
import threading

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run, start_redis, stop
from chaos.support.resp import Connection, encode, served
from chaos.support.waiting import wait_until
from tests.e2e.data.migrate import World, contents, fill
from tests.support.cases import arguments, main, run_steps

ACCOUNTS = 20
BALLAST_COUNT, BALLAST_SIZE = 300, 200000


class Loaded:
    """A Redis server that has loaded an RDB file; a context manager that yields its port."""

    count = 0

    def __init__(self, cluster, data):
        Loaded.count += 1
        self.directory = os.path.join(cluster.root, f"redis{Loaded.count}")
        os.makedirs(self.directory)
        with open(os.path.join(self.directory, "dump.rdb"), "wb") as file:
            file.write(data)

    def __enter__(self):
        self.process, port = start_redis(self.directory)
        with Connection(port) as client:
            wait_until(lambda: client.call("PING") == "PONG", "Redis has loaded the file")
        return port

    def __exit__(self, *_):
        stop(self.process)


def fetch(node, *flags, mode="--rdb"):
    path = os.path.join(os.path.dirname(node.directory), "fetched.rdb")
    run(["redis-cli", "-p", str(node.port), *flags, mode, path])
    with open(path, "rb") as file:
        return file.read()


def begin_sync(client):
    """Send SYNC, and return the first line of the reply."""
    client.send(encode("SYNC"))
    while (line := client.file.readline()) == b"\n":
        pass
    return line.rstrip()


def fetch_with_size(node):
    with node.connect(60) as client:
        line = begin_sync(client)
        check(line[:1] == b"$" and line[1:].isdigit(), f"the reply of SYNC: {line}")
        data = client.file.read(int(line[1:]))
        check_equal(client.call("PING"), "PONG", "the reply after the file")
        return data


def both_forms_have_every_key_and_library(cluster):
    fill(World(cluster, cluster[0].port))
    with cluster[0].connect() as client:
        served(client, "SETBIT", "sparse", 80000000, 1)
    for data in (fetch(cluster[1]), fetch_with_size(cluster[2])):
        check(len(data) < 5000000, f"the holes of a bitmap are compressed: {len(data)} bytes")
        with Loaded(cluster, data) as port, Connection(port) as redis:
            check(contents(port) == contents(cluster[0].port), "Redis has the cluster's keys")
            check_equal(redis.call("FCALL", "one", 0), 7, "the function")


def the_marker_of_a_restore_is_reported_and_left_out_as_in_an_export(cluster):
    marker, path = "ringfort:restore-in-progress", os.path.join(cluster.root, "export.rdb")
    expected = contents(cluster[0].port)
    redis, target = start_redis(os.path.join(cluster.root, "unfinished"))
    try:
        with cluster[0].connect() as client:
            served(client, "SET", marker, 1)
            for command in (
                ["export", "-p", str(cluster[0].port), path],
                ["import", "-p", str(target), "--temp-dir", cluster.root, f"redis://127.0.0.1:{cluster[0].port}"],
            ):
                status, output = exit_of([cluster.binary, *command])
                check(status == 3 and "had not finished" in output, f"{command[0]} exits with {status}: {output}")
            with open(path, "rb") as file:
                files = [file.read(), fetch(cluster[1]), fetch_with_size(cluster[2])]
            served(client, "DEL", marker)
    finally:
        stop(redis)
    for data in files:
        with Loaded(cluster, data) as port:
            check(contents(port) == expected, "the file has all keys but the marker")


def the_libraries_can_be_fetched_alone(cluster):
    with Loaded(cluster, fetch(cluster[0], mode="--functions-rdb")) as port, Connection(port) as redis:
        check_equal((redis.call("DBSIZE"), redis.call("FCALL", "one", 0)), (0, 7), "the keys and the function")


def a_user_needs_only_sync(cluster):
    with cluster[0].connect() as client:
        served(client, "ACL", "SETUSER", "copier", "on", ">secret", "+sync", "+replconf")
        served(client, "ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@all", "-@admin")
        check(b"list:small" in fetch(cluster[0], "--user", "copier", "--pass", "secret"), "the file has the keys")
        served(client, "AUTH", "reader", "secret")
        check(begin_sync(client).startswith(b"-NOPERM"), "SYNC is an administrative command")


def a_replica_is_refused(cluster):
    directory = os.path.join(cluster.root, "replica")
    os.makedirs(directory)
    log = os.path.join(directory, "replica.log")
    process, port = start_redis(directory, "--logfile", log, "--replicaof", "127.0.0.1", str(cluster[0].port))
    try:
        wait_until(
            lambda: "aborted replication with an error: ERR Ringfort sends no replication stream" in read_text(log),
            lambda: f"the replica's log has the reason: {read_text(log)}",
        )
        with Connection(port) as redis:
            check_equal(
                (redis.info("replication")["master_link_status"], redis.call("DBSIZE")), ("down", 0), "the replica"
            )
    finally:
        stop(process)


def transfers_balance_in_the_file(cluster):
    stopped = threading.Event()

    def transfer():
        with cluster[0].connect() as client:
            for i in range(1 << 30):
                client.pipeline(
                    [
                        ("MULTI",),
                        ("INCRBY", f"account:{i % ACCOUNTS}", i),
                        ("DECRBY", f"account:{i * 7 % 19}", i),
                        ("EXEC",),
                    ]
                )
                if stopped.is_set():
                    return

    thread = threading.Thread(target=transfer)
    thread.start()
    try:
        files = [fetch(node) for node in cluster.nodes]
    finally:
        stopped.set()
        thread.join()
    for data in files:
        with Loaded(cluster, data) as port, Connection(port) as redis:
            balances = [int(value or 0) for value in redis.call("MGET", *(f"account:{i}" for i in range(ACCOUNTS)))]
            check_equal(sum(balances), 0, f"the sum of {balances}")
    check(any(balances), "transfers were made")


def stalled(node):
    """Return a connection that has read the first line of a transfer, and then reads nothing."""
    client = node.connect(60)
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    check_equal(client.call("REPLCONF", "capa", "eof"), "OK", "REPLCONF")
    line = begin_sync(client)
    check(line.startswith(b"$EOF:") and len(line) == 45, f"the reply of SYNC: {line}")
    return client, line[5:]


def a_client_that_leaves_frees_the_snapshots(cluster):
    with cluster[0].connect() as client:
        for i in range(BALLAST_COUNT):
            served(client, "SET", f"ballast:{i}", b"%d" % (i % 10) * BALLAST_SIZE)
    for _ in range(6):  # A member holds at most three snapshots for SYNC.
        stalled(cluster[0])[0].close()


def a_slow_client_holds_the_transfer_back_and_a_member_may_fail(cluster):
    with cluster[0].connect() as observer:

        def sent():
            return int(observer.info("stats")["total_net_output_bytes"])

        before = sent()
        client, mark = stalled(cluster[0])
        fetch(cluster[1])  # The stalled transfer would have ended meanwhile.
        check(
            sent() - before < BALLAST_COUNT * BALLAST_SIZE / 2,
            f"{sent() - before} bytes were sent to a client that reads none",
        )
    cluster[2].kill()
    data = bytearray()
    while not data.endswith(mark):
        part = client.file.read1(1 << 20)
        check(part, "the file is complete")
        data += part
    client.close()
    for data in (data[: -len(mark)], fetch(cluster[1])):
        with Loaded(cluster, data) as port, Connection(port) as redis:
            check_equal(len(redis.call("KEYS", "ballast:*")), BALLAST_COUNT, "the keys")


def a_transfer_without_a_quorum_is_cut_off(cluster):
    client, mark = stalled(cluster[0])
    cluster[1].kill()
    check(not client.file.read().endswith(mark), "the connection is closed before the mark")
    client.close()
    wait_until(lambda: "SYNC of client" in read_text(cluster[0].log), "the log has the reason")
    for node in cluster.nodes[1:]:
        node.start()
    cluster.wait_all_live()


def a_stalled_client_does_not_keep_a_node_from_stopping(cluster):
    client, mark = stalled(cluster[1])
    cluster[1].terminate()
    check(not client.file.read().endswith(mark), "the connection is closed before the mark")
    client.close()
    cluster[1].start()
    cluster.wait_all_live()


def an_import_copies_a_cluster_once(cluster):
    redis, port = start_redis(os.path.join(cluster.root, "target"), "--repl-diskless-sync-delay", "0")
    try:
        with cluster[0].connect() as client:
            served(client, "DEL", *(f"ballast:{i}" for i in range(BALLAST_COUNT)))
        run(
            [
                cluster.binary,
                "import",
                "-p",
                str(port),
                "--temp-dir",
                cluster.root,
                f"redis://127.0.0.1:{cluster[0].port}",
            ]
        )
        check(contents(port) == contents(cluster[0].port), "Redis has the cluster's keys")
        status, output = exit_of([cluster.binary, "import", "-p", str(port), f"redis://127.0.0.1:{port}"])
        check(status == 1 and "not a Ringfort node" in output, f"an import from Redis into Redis: {output}")
    finally:
        stop(redis)


def body():
    with Cluster(arguments().ringfort, long_timeout=True) as cluster:
        run_steps(
            [
                both_forms_have_every_key_and_library,
                the_libraries_can_be_fetched_alone,
                a_user_needs_only_sync,
                the_marker_of_a_restore_is_reported_and_left_out_as_in_an_export,
                a_replica_is_refused,
                transfers_balance_in_the_file,
                a_client_that_leaves_frees_the_snapshots,
                a_slow_client_holds_the_transfer_back_and_a_member_may_fail,
                a_transfer_without_a_quorum_is_cut_off,
                a_stalled_client_does_not_keep_a_node_from_stopping,
                an_import_copies_a_cluster_once,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
