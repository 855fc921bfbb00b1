#!/usr/bin/python3 -B
"""What client libraries and tools send when they connect, byte for byte as they do, in one pipeline.

The replies on the plain face must be those of redis-server 7.0.15, on the cluster face those of one in
cluster mode. A command that begins with ~ tells of the server, or (SCAN) may take another call on a busy machine:
its reply has the same type. What begins with + is newer than 7.0: Redis answers an error, and we answer
OK, so that no library logs one.
"""

import os
import re
import socket
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "compat", "differential"))

from redis.cluster import RedisCluster  # pylint: disable=wrong-import-position

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import (Cluster, Connection, arguments, check, check_equal,  # pylint: disable=wrong-import-position
                     count, fields, main, read_text, run, run_claims, start_redis, stop, wait_until)
from resp import encode, split  # pylint: disable=wrong-import-position

BOTH = {
    "redis-cli": "~COMMAND DOCS/HELLO 3/SELECT 0",
    "redis-cli --stat, --bigkeys": "~INFO/DBSIZE/~SCAN 0/TYPE key/STRLEN key/~MEMORY USAGE key",
    "redis-benchmark": "CONFIG GET save/CONFIG GET appendonly",
    "memtier": "SELECT 0/HELLO 2",
    "ioredis 6": "hello 3/select 0/client setname app/+client SETINFO LIB-VER 6.0.0/"
                 "+client SETINFO LIB-NAME ioredis/~info",
    "ioredis 5": "select 0/client setname app/+client SETINFO LIB-VER 5.11.1/"
                 "+client SETINFO LIB-NAME ioredis/~info",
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
                      "~SLOWLOG GET 1/~LATENCY HISTOGRAM/COMMAND INFO COMMANDLOG",
    "RedisInsight": "~INFO/MODULE LIST/CONFIG GET databases/~CLIENT LIST/DBSIZE/~SCAN 0/TTL key",
    "iredis": "~CLIENT ID/~INFO/~COMMAND",
}
# What the same libraries send besides when they are told that this is a cluster: and on the plain face,
# where some of them ask to find out.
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

# Where there is a password: what those send who know it, who know another one, and who know of none.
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
        one.sendall(b"".join(map(encode, commands + [[b"PING", b"end"]])))
        data = b""
        while not data.endswith(mark) and (more := one.recv(1 << 18)):
            data += more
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


def the_plain_face_answers_as_redis(cluster, redis, _):
    compare(cluster[0].port, redis, {**BOTH, **CLUSTER})


def the_cluster_face_answers_as_a_redis_cluster(cluster, _, clustered):
    compare(cluster[1].cluster_port, clustered, BOTH)
    compare(cluster[2].cluster_port, clustered, CLUSTER)


def the_end_of_a_pipe_is_understood(cluster, redis, clustered):
    """redis-cli --pipe sends an empty line, which is no command, and waits for 20 random bytes to come back."""
    mark = b"\r\n\0\xff$-1\r\n*3\r\n'\" end."
    check_equal(len(mark), 20, "bytes of the mark")
    data = encode([b"SET", b"piped", b"1"]) + b"\r\n" + encode([b"ECHO", mark])
    for port in (redis, clustered, cluster[0].port, cluster[1].cluster_port):
        with socket.create_connection(("127.0.0.1", port), 20) as one:
            one.sendall(data)
            one.shutdown(socket.SHUT_WR)
            check_equal(b"".join(iter(lambda: one.recv(1 << 16), b"")),  # pylint: disable=cell-var-from-loop
                        b"+OK\r\n$20\r\n" + mark + b"\r\n", f"what port {port} answers")


def a_password_is_asked_for_as_redis_does(cluster, redis, clustered):
    ports = cluster[0].port, cluster[0].cluster_port, redis, clustered
    unknown = {"a password that is not asked for":
               "AUTH secret/AUTH default secret/HELLO 3 AUTH default secret/GET key"}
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
    """What a server's CLUSTER NODES, SLOTS and SHARDS say of the node at a port, but its id, ports and slots."""
    with Connection(port) as connection:
        lines = connection.call("CLUSTER", "NODES").decode().splitlines()
        slots, shards = connection.call("CLUSTER", "SLOTS"), connection.call("CLUSTER", "SHARDS")
    nodes = [node for shard in map(fields, shards) for node in map(fields, shard["nodes"])]
    line = next(line.split()[1:3] for line in lines if f":{shown_port}@" in line)
    slot = next(slot[2] for slot in slots if slot[2][1] == shown_port)
    shard = next(node for node in nodes if node["port"] == shown_port)
    return (re.sub(r":\d+@\d+", "", line[0]), line[1].replace("myself,", ""), slot[0], slot[3],
            [(name, value) for name, value in shard.items() if name not in ("id", "port")])


def a_host_name_is_shown_as_redis_does(cluster, _, clustered):
    with Connection(clustered) as connection:
        check_equal(connection.call("CONFIG", "SET", "cluster-announce-hostname", "localhost",
                                    "cluster-announce-ip", "127.0.0.1", "cluster-preferred-endpoint-type",
                                    "hostname"), "OK", "redis-server has a name")
    named = cluster[0]
    named.terminate()
    named.start("--advertise-cluster", f"localhost:{named.cluster_port}")
    cluster.wait_all_live()
    expected = shown_of(clustered, clustered)
    for node in cluster:
        check_equal(shown_of(node.cluster_port, named.cluster_port), expected, f"{node.name} of who has a name")
    client = RedisCluster(host="localhost", port=cluster[1].cluster_port)
    for i in range(50):
        client.set(f"named:{i}", i)
        check_equal(client.get(f"named:{i}"), str(i).encode(), "a key through a cluster client")


def requests_in_pieces_are_not_held_up(cluster, *_):
    """By a client that leaves Nagle's algorithm on, as Tcl's: each piece waits for the last one's ACK, which Linux
    delays by 40 ms."""
    request = encode([b"GET", b"key", b"x" * 10000])  # Answered at once: one word too many.
    times = []
    with socket.create_connection(("127.0.0.1", cluster[0].port), 20) as client:
        for _ in range(60):
            begin = time.monotonic()
            for at in range(0, len(request), 4096):
                client.sendall(request[at:at + 4096])
            check(client.recv(100).startswith(b"-ERR wrong number"), "GET with another word")
            times.append(time.monotonic() - begin)
    # The first ones are acknowledged at once anyhow; a busy machine may be slow now and then.
    check(sorted(times[30:])[5] < 0.03, f"the times of 60 requests: {times}")


def a_half_closed_connection_is_answered(cluster, redis, _):
    """As `printf '...' | nc -N`: the end of what a client sends is not the end of what it reads."""
    commands = b"".join(encode([word, b"last:%d" % i, *more]) for i in range(3000)
                        for word, more in ((b"SET", [b"%d" % i]), (b"GET", [])))
    answers = []
    for port in (redis, cluster[0].port, cluster[1].port):
        with socket.create_connection(("127.0.0.1", port), 60) as client:
            client.sendall(commands)
            client.shutdown(socket.SHUT_WR)
            answers.append(b"".join(iter(lambda: client.recv(1 << 16), b"")))  # pylint: disable=cell-var-from-loop
    check(answers[0] == answers[1] == answers[2], f"bytes of answers: {[len(answer) for answer in answers]}")


def who_sends_all_before_it_reads_is_answered(cluster, redis, _):
    """As most libraries send a pipeline, however long that is, and however much the kernel holds for both."""
    commands = b"".join(encode([b"ECHO", b"%010000d" % i]) for i in range(6000))
    for port in (redis, cluster[0].port):
        with socket.create_connection(("127.0.0.1", port), 60) as client:
            client.sendall(commands)
            left = len(commands) - 6000 * len(b"*2\r\n$4\r\nECHO\r\n")
            while left > 0:
                piece = client.recv(1 << 18)
                check(piece, f"port {port} has closed, and owes {left} bytes")
                left -= len(piece)


def who_sends_more_than_there_is_room_for_is_told(binary):
    """It would wait for ever: for room to send the rest, and only then read."""
    options = {"max-value-bytes": "1mb", "max-request-bytes": "2mb", "request-timeout-ms": "20"}
    with Cluster(binary, 1, options) as cluster:
        with socket.create_connection(("127.0.0.1", cluster[0].port), 60) as client:
            try:
                client.sendall(b"".join(encode([b"ECHO", b"%010000d" % i]) for i in range(6000)))
                ended = None
            except ConnectionError as problem:
                ended = problem
        check(ended is not None, "the connection is closed")
        check("closed: its pipeline exceeds the buffer limits" in read_text(cluster[0].log), "the log says why")


def start_as_durable(cluster, name, *more):
    """A server that is set as we say we are: durable, and of use with some slots missing."""
    return start_redis(os.path.join(cluster.root, name), "--appendonly", "yes",
                       "--cluster-require-full-coverage", "no", *more)


def body():
    given = arguments()
    run_claims([who_sends_more_than_there_is_room_for_is_told], given.ringfort)
    with Cluster(given.ringfort) as cluster:
        plain, redis = start_as_durable(cluster, "plain")
        clustered, port = start_as_durable(cluster, "clustered", "--cluster-enabled", "yes")
        try:
            run(["redis-cli", "-p", str(port), "cluster", "addslotsrange", "0", "16383"])
            wait_until(lambda: "cluster_state:ok" in run(["redis-cli", "-p", str(port), "cluster", "info"]),
                       "redis-server serves all slots")
            run_claims([the_plain_face_answers_as_redis, the_cluster_face_answers_as_a_redis_cluster,
                        the_end_of_a_pipe_is_understood, a_password_is_asked_for_as_redis_does,
                        a_host_name_is_shown_as_redis_does,
                        requests_in_pieces_are_not_held_up, a_half_closed_connection_is_answered,
                        who_sends_all_before_it_reads_is_answered],
                       cluster, redis, port)
        finally:
            stop(plain)
            stop(clustered)


main(body)
