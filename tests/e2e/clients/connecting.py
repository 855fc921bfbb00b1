"""Replays the exact bytes that client libraries and tools send when they connect, as one pipeline.

The replies must match redis-server 7.0.15, both in standalone mode and in cluster mode. For a
command marked with ~, only the reply type must match, because the reply describes the server or
(SCAN) depends on timing. A command marked with + is newer than 7.0: Redis returns an error, and
Ringfort returns OK so that libraries log nothing.
"""

import itertools
import os
import re
import socket
import time

from redis.cluster import RedisCluster

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import LONG_TIMEOUT_MS, Cluster
from chaos.support.processes import read_text, run, start_redis, stop
from chaos.support.resp import Connection, encode, fields, split
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

BOTH = {
    "redis-cli": "~COMMAND DOCS/HELLO 3/SELECT 0",
    "redis-cli --stat, --bigkeys": "~INFO/DBSIZE/~SCAN 0/TYPE key/STRLEN key/~MEMORY USAGE key",
    "redis-benchmark": "CONFIG GET save/CONFIG GET appendonly",
    "memtier": "SELECT 0/HELLO 2",
    "ioredis 6": "hello 3/select 0/client setname app/+client SETINFO LIB-VER 6.0.0/"
    "+client SETINFO LIB-NAME ioredis/~info",
    "ioredis 5": "select 0/client setname app/+client SETINFO LIB-VER 5.11.1/" "+client SETINFO LIB-NAME ioredis/~info",
    "node-redis 6": "HELLO 3 SETNAME app/SELECT 0/+CLIENT SETINFO LIB-VER 6.3.1/+CLIENT SETINFO LIB-NAME node-redis/"
    "+CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type external-ip",
    "node-redis 5": "HELLO 2 SETNAME app/+CLIENT SETINFO LIB-VER 5.12.1/SELECT 0",
    "node-redis 4": "CLIENT SETNAME app/+CLIENT SETINFO LIB-VER 4.7.1/SELECT 0/QUIT",
    "redis-py 8": "HELLO 3/+CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type none/CLIENT SETNAME app/"
    "+CLIENT SETINFO LIB-NAME redis-py/+CLIENT SETINFO LIB-VER 8.1.0/SELECT 0",
    "redis-py 4": "CLIENT SETNAME app/SELECT 0/PING",
    "go-redis 9": "hello 3 setname app/select 0/client setname app/"
    "+client maint_notifications on moving-endpoint-type none/"
    "+client setinfo LIB-NAME go-redis/+client setinfo LIB-VER 9.22",
    "Jedis 7": "+CLIENT SETINFO LIB-NAME jedis/+CLIENT SETINFO LIB-VER 7.5/SELECT 0",
    "Lettuce 7": "HELLO 3 SETNAME app/+CLIENT SETINFO lib-name Lettuce/+CLIENT SETINFO lib-ver 7.7/PING",
    "StackExchange.Redis 3": "HELLO 3/CLIENT SETNAME app/+CLIENT SETINFO lib-name SE.Redis/~CLIENT ID/"
    "CONFIG GET timeout/CONFIG GET replica-read-only/CONFIG GET databases/"
    "SENTINEL MASTERS/~INFO replication/~INFO server/GET __Booksleeve_TieBreak/"
    "ECHO 1b4e28ba/SUBSCRIBE __Booksleeve_MasterChanged",
    "redis-rs": "SELECT 0/+CLIENT SETINFO LIB-NAME redis-rs/+CLIENT SETINFO LIB-VER 1.6",
    "redis_exporter": "CLIENT SETNAME redis_exporter/~CONFIG GET */~INFO ALL/LATENCY LATEST/~SLOWLOG LEN/"
    "~SLOWLOG GET 1/~LATENCY HISTOGRAM/~COMMAND INFO COMMANDLOG",
    "RedisInsight": "~INFO/MODULE LIST/CONFIG GET databases/~CLIENT LIST/DBSIZE/~SCAN 0/TTL key",
    "iredis": "~CLIENT ID/~INFO/~COMMAND",
}
# Additional commands that the libraries send in cluster mode. Some also send them to a standalone
# server to detect its mode.
CLUSTER = {
    "redis-cli --cluster": "~INFO/~CLUSTER NODES/DBSIZE",
    "memtier": "~CLUSTER SLOTS",
    "ioredis": "client setname ioredis-cluster(refresher)/~cluster SLOTS/~cluster INFO/readonly",
    "node-redis": "~CLUSTER SLOTS/READONLY",
    "redis-py": "~INFO/~CLUSTER SLOTS/~COMMAND/READONLY",
    "go-redis": "~cluster slots/~command/readonly",
    "Lettuce, StackExchange.Redis": "~CLUSTER NODES/~INFO",
    "rediscluster": "~CLUSTER SLOTS/CONFIG GET cluster-require-full-coverage",
}

# Commands sent to a password-protected server with the right password, a wrong one, and none.
PASSWORD = {
    "redis-cli -a, Jedis": "AUTH secret/SELECT 0/GET key",
    "redis-cli --user, memtier": "AUTH default secret/SELECT 0/HELLO 3",
    "ioredis 6": "hello 3 AUTH default secret/select 0/client setname app/~info",
    "ioredis 5": "auth secret/select 0/client setname app/~info",
    "node-redis 6, go-redis": "HELLO 3 AUTH default secret SETNAME app/SELECT 0/~CLUSTER SLOTS",
    "StackExchange.Redis": "AUTH secret/HELLO 3/CLIENT SETNAME app/~CLIENT ID/ECHO 1b4e28ba",
    "another password": "AUTH wrong/AUTH default wrong/AUTH nobody secret/HELLO 3 AUTH default wrong SETNAME app/"
    "HELLO 2 AUTH nobody secret/GET key/AUTH secret/GET key",
    "none": "HELLO 3/HELLO/hello 3 setname app/SELECT 0/client setname app/INFO/COMMAND/CLUSTER SLOTS/READONLY/PING/"
    "ECHO x/CONFIG GET save/SUBSCRIBE news/nonsense/GET/RESET/AUTH/AUTH a b c/QUIT",
}


def ask(port, sequence):
    """Send all commands at once. Return the reply to each, in bytes."""
    mark = b"$3\r\nend\r\n"
    commands = [line.lstrip("~+").encode().split(b" ") for line in sequence]
    with socket.create_connection(("127.0.0.1", port), 20) as one:
        one.sendall(b"".join(encode(*words) for words in commands + [[b"PING", b"end"]]))
        data = b""
        while not data.endswith(mark) and (more := one.recv(1 << 18)):
            data += more
    data = re.sub(rb"(\$7\r\nversion\r\n)\$\d+\r\n[\d.]+", rb"\1+VERSION", data)
    return [re.sub(rb"(\$2\r\nid\r\n):\d+", rb"\1:ID", reply) for reply in split(data)]


def compare(ours, theirs, sequences):
    different = []
    for client, text in sequences.items():
        sequence = text.split("/")
        replies = ask(ours, sequence), ask(theirs, sequence)
        check(len(replies[0]) == len(replies[1]) >= len(sequence), f"{client}: {len(replies[0])} replies")
        for line, our, their in zip(sequence, *replies):
            if line[0] == "+":
                fine = our == b"+OK\r\n" and their[:1] == b"-"
            else:
                fine = our == their or line[0] == "~" and our[:1] == their[:1] and our[:1] != b"-"
            if not fine:
                different.append(f"{client}: {line}\n  redis: {their[:200]!r}\n  ours:  {our[:200]!r}")
    count("connect_commands_compared", sum(text.count("/") + 1 for text in sequences.values()))
    check(not different, "\n".join(different))


def standalone_mode_matches_redis(cluster, redis, _):
    compare(cluster[0].port, redis, {**BOTH, **CLUSTER})


def cluster_mode_matches_redis_cluster(cluster, _, clustered):
    compare(cluster[1].cluster_port, clustered, BOTH)
    compare(cluster[2].cluster_port, clustered, CLUSTER)


def the_end_of_a_pipe_is_understood(cluster, redis, clustered):
    """redis-cli --pipe sends an empty line, then waits for the echo of 20 random bytes."""
    mark = b"\r\n\0\xff$-1\r\n*3\r\n'\" end."
    check_equal(len(mark), 20, "bytes of the mark")
    data = encode(b"SET", b"piped", b"1") + b"\r\n" + encode(b"ECHO", mark)
    for port in (redis, clustered, cluster[0].port, cluster[1].cluster_port):
        with socket.create_connection(("127.0.0.1", port), 20) as one:
            one.sendall(data)
            one.shutdown(socket.SHUT_WR)
            check_equal(
                b"".join(iter(lambda: one.recv(1 << 16), b"")),
                b"+OK\r\n$20\r\n" + mark + b"\r\n",
                f"what port {port} answers",
            )


def authentication_matches_redis(cluster, redis, clustered):
    ports = cluster[0].port, cluster[0].cluster_port, redis, clustered
    unknown = {
        "a password that is not asked for": "AUTH secret/AUTH default secret/HELLO 3 AUTH default secret/GET key"
    }
    compare(*ports[::2], unknown)
    for port in (ports[0], *ports[2:]):
        with Connection(port) as connection:
            check_equal(connection.call("CONFIG", "SET", "requirepass", "secret"), "OK", "a password is set")
    compare(*ports[::2], PASSWORD)
    compare(*ports[1::2], PASSWORD)
    for port in (ports[0], *ports[2:]):
        with Connection(port) as connection:
            connection.pipeline([("AUTH", "secret"), ("CONFIG", "SET", "requirepass", "")])


def shown_of(port, shown_port):
    """Return a node's entries in CLUSTER NODES, SLOTS and SHARDS, without its id, ports and slots."""
    with Connection(port) as connection:
        lines = connection.call("CLUSTER", "NODES").decode().splitlines()
        slots, shards = connection.call("CLUSTER", "SLOTS"), connection.call("CLUSTER", "SHARDS")
    nodes = [node for shard in map(fields, shards) for node in map(fields, shard["nodes"])]
    line = next(line.split()[1:3] for line in lines if f":{shown_port}@" in line)
    slot = next(slot[2] for slot in slots if slot[2][1] == shown_port)
    shard = next(node for node in nodes if node["port"] == shown_port)
    return (
        re.sub(r":\d+@\d+", "", line[0]),
        line[1].replace("myself,", ""),
        slot[0],
        slot[3],
        [(name, value) for name, value in shard.items() if name not in ("id", "port")],
    )


def announced_host_names_match_redis(cluster, _, clustered):
    with Connection(clustered) as connection:
        check_equal(
            connection.call(
                "CONFIG",
                "SET",
                "cluster-announce-hostname",
                "localhost",
                "cluster-announce-ip",
                "127.0.0.1",
                "cluster-preferred-endpoint-type",
                "hostname",
            ),
            "OK",
            "redis-server has a name",
        )
    named = cluster[0]
    named.terminate()
    named.start("--advertise-cluster", f"localhost:{named.cluster_port}")
    cluster.wait_all_live()
    expected = shown_of(clustered, clustered)
    for node in cluster:
        check_equal(shown_of(node.cluster_port, named.cluster_port), expected, f"{node.name} of the named node")
    client = RedisCluster(host="localhost", port=cluster[1].cluster_port)
    for i in range(50):
        client.set(f"named:{i}", i)
        check_equal(client.get(f"named:{i}"), str(i).encode(), "a key through a cluster client")


def fragmented_requests_are_not_delayed(cluster, *_):
    """With Nagle's algorithm (as in Tcl), each fragment waits for the previous ACK, which Linux
    delays by 40 ms."""
    # The extra argument causes an immediate error.
    request = encode(b"GET", b"key", b"x" * 10000)
    times = []
    with socket.create_connection(("127.0.0.1", cluster[0].port), 20) as client:
        for _ in range(60):
            begin = time.monotonic()
            for at in range(0, len(request), 4096):
                client.sendall(request[at : at + 4096])
            check(client.recv(100).startswith(b"-ERR wrong number"), "GET with an extra argument")
            times.append(time.monotonic() - begin)
    # Linux acknowledges the first requests immediately anyway, and a busy machine causes outliers.
    check(sorted(times[30:])[5] < 0.03, f"the times of 60 requests: {times}")


def a_half_closed_connection_is_answered(cluster, redis, _):
    """As with `printf '...' | nc -N`, the client still reads after closing its sending side."""
    commands = b"".join(
        encode(word, b"last:%d" % i, *more) for i in range(3000) for word, more in ((b"SET", [b"%d" % i]), (b"GET", []))
    )

    def answer_of(port):
        with socket.create_connection(("127.0.0.1", port), 60) as client:
            client.sendall(commands)
            closed = time.monotonic()
            client.shutdown(socket.SHUT_WR)
            answer = b"".join(iter(lambda: client.recv(1 << 16), b""))
            return split(answer), time.monotonic() - closed

    expected, _ = answer_of(redis)
    for node in cluster[0], cluster[1]:
        replies, seconds = answer_of(node.port)
        check_equal(len(replies), len(expected), "the number of replies")
        # Excuse: If a half-closed pipeline runs until its cut-off, its replies are compared only up to the first error.
        if seconds > 2 + LONG_TIMEOUT_MS / 1000:
            replies = list(itertools.takewhile(lambda reply: not reply.startswith(b"-"), replies))
        check(replies and replies == expected[: len(replies)], f"the replies of port {node.port} after {seconds} s")


def a_client_may_send_everything_before_reading(cluster, redis, _):
    """Most libraries send a whole pipeline first, even if it exceeds the socket buffers."""
    commands = b"".join(encode(b"ECHO", b"%010000d" % i) for i in range(6000))
    for port in (redis, cluster[0].port):
        with socket.create_connection(("127.0.0.1", port), 60) as client:
            client.sendall(commands)
            left = len(commands) - 6000 * len(b"*2\r\n$4\r\nECHO\r\n")
            while left > 0:
                piece = client.recv(1 << 18)
                check(piece, f"port {port} has closed, and owes {left} bytes")
                left -= len(piece)


def exceeding_the_input_limit_returns_an_error(binary):
    """Without an error, the client would block forever on sending and never read."""
    options = {"max-value-bytes": "1mb", "max-request-bytes": "2mb", "request-timeout-ms": "20"}
    with Cluster(binary, 1, options) as cluster:
        with socket.create_connection(("127.0.0.1", cluster[0].port), 60) as client:
            try:
                client.sendall(b"".join(encode(b"ECHO", b"%010000d" % i) for i in range(6000)))
                ended = None
            except ConnectionError as problem:
                ended = problem
        check(ended is not None, "the connection is closed")
        wait_until(
            lambda: "closed: its pipeline exceeds the buffer limits" in read_text(cluster[0].log),
            "the log gives the reason",
        )


def start_as_durable(cluster, name, *more):
    """Start redis-server with the settings that Ringfort reports: durable, and without full slot
    coverage required."""
    return start_redis(
        os.path.join(cluster.root, name), "--appendonly", "yes", "--cluster-require-full-coverage", "no", *more
    )


def body():
    given = arguments()
    run_cases([exceeding_the_input_limit_returns_an_error], given.ringfort)
    with Cluster(given.ringfort, long_timeout=True, has_secret=True) as cluster:
        plain, redis = start_as_durable(cluster, "plain")
        clustered, port = start_as_durable(cluster, "clustered", "--cluster-enabled", "yes")
        try:
            run(["redis-cli", "-p", str(port), "cluster", "addslotsrange", "0", "16383"])
            wait_until(
                lambda: "cluster_state:ok" in run(["redis-cli", "-p", str(port), "cluster", "info"]),
                "redis-server serves all slots",
            )
            run_cases(
                [
                    standalone_mode_matches_redis,
                    cluster_mode_matches_redis_cluster,
                    the_end_of_a_pipe_is_understood,
                    authentication_matches_redis,
                    announced_host_names_match_redis,
                    fragmented_requests_are_not_delayed,
                    a_half_closed_connection_is_answered,
                    a_client_may_send_everything_before_reading,
                ],
                cluster,
                redis,
                port,
            )
        finally:
            stop(plain)
            stop(clustered)


if __name__ == "__main__":
    main(body)
