"""`ringfort import` from a real redis-server: RDB files, snapshots over PSYNC, and --follow.

The files in recorded/ stand in for newer servers. --long adds a case that suspends a node."""

import ast
import contextlib
import os
import signal
import socket
import sys

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run, spawn, start_redis, stop
from chaos.support.resp import Connection, Error, Reader, encode, fields, served
from chaos.support.waiting import wait_until
from tests.compat.differential import rdb
from tests.support.cases import arguments, main, run_steps

FAR_MS = 4102444800000  # The year 2100.
LIBRARY = "#!lua name=%s\nredis.register_function('%s', function() return 7 end)"
READERS = {
    "string": lambda call, key: call("GET", key),
    "list": lambda call, key: call("LRANGE", key, 0, -1),
    "set": lambda call, key: sorted(call("SMEMBERS", key)),
    "zset": lambda call, key: [
        (member, float(score)) for member, score in pairs(call("ZRANGE", key, 0, -1, "WITHSCORES"))
    ],
    "hash": lambda call, key: read_hash(call, key),
    "stream": lambda call, key: read_stream(call, key),
}


def pairs(flat):
    return list(zip(flat[::2], flat[1::2]))


def read_hash(call, key):
    """Return each field and value, with the expiry time if it has one. Redis 7.0 has no HPEXPIRETIME."""
    items = sorted(pairs(call("HGETALL", key)))
    times = call("HPEXPIRETIME", key, "FIELDS", len(items), *(name for name, _ in items))
    return items if isinstance(times, Error) else [item + (time,) * (time > 0) for item, time in zip(items, times)]


def read_stream(call, key):
    info = dict(pairs(call("XINFO", "STREAM", key)))
    groups = [dict(pairs(group)) for group in call("XINFO", "GROUPS", key)]
    pending = [
        [(entry[0], entry[1], entry[3]) for entry in call("XPENDING", key, group[b"name"], "-", "+", 100)]
        for group in groups
    ]
    return (
        call("XRANGE", key, "-", "+"),
        pending,
        [info[name] for name in (b"last-generated-id", b"entries-added", b"max-deleted-entry-id")],
        [[group[name] for name in (b"name", b"consumers", b"last-delivered-id")] for group in groups],
    )


def contents(port):
    """Return the type, expiry time and value of every key in the databases that the tests use."""
    found = {}
    with Connection(port, 60) as client:

        def call(*words):
            def attempt():
                reply = client.call(*words)
                return None if isinstance(reply, Error) and reply.word() in ("TRYAGAIN", "LOADING") else [reply]

            return wait_until(attempt, f"{words} is served")[0]

        for database in (0, 5):
            call("SELECT", database)
            for key in call("KEYS", "*"):
                kind = call("TYPE", key)
                found[database, key] = kind, call("PEXPIRETIME", key), READERS[kind](call, key)
    return found


class World:
    """A cluster and a Redis server."""

    def __init__(self, cluster, port):
        self.cluster, self.port = cluster, port
        self.redis = Connection(port, 120)
        self.url = f"redis://127.0.0.1:{port}"
        self.log = os.path.join(cluster.root, "import.log")

    def write(self, *commands):
        for command, reply in zip(commands, self.redis.pipeline(commands)):
            check(not isinstance(reply, Error), f"{command[:3]} on Redis: {reply}")

    def command(self, *words):
        return [self.cluster.binary, "import", "-p", str(self.cluster[0].port), "--temp-dir", self.cluster.root, *words]

    def expect(self, status, texts, *words):
        got, output = exit_of(self.command(*words), 200)
        check(
            got == status and all(text in output for text in texts) and "Sanitizer" not in output,
            f"import {words}: status {got}: {output}",
        )

    def file(self, data):
        path = os.path.join(self.cluster.root, "test.rdb")
        with open(path, "wb") as file:
            file.write(data)
        return path

    def clear(self):
        self.write(("FLUSHALL",))
        with self.cluster[1].connect(60) as client:
            wait_until(lambda: client.call("FLUSHALL") == "OK", "the cluster is empty")

    def follow(self, *flags):
        open(self.log, "wb").close()
        process = spawn(self.command("--follow", *flags, self.url), self.log)
        self.wait_for("Following")
        return process

    def wait_for(self, text):
        wait_until(lambda: text in read_text(self.log), lambda: f"'{text}' is in: {read_text(self.log)}")

    def wait_acknowledged(self):
        wait_until(lambda: self.redis.call("WAIT", 1, 1000) == 1, lambda: f"WAIT: {read_text(self.log)}", 200)

    def compare(self):
        ours, theirs = contents(self.cluster[1].port), contents(self.port)
        check_equal(sorted(ours), sorted(theirs), "the keys")
        for key, value in theirs.items():
            check_equal(ours[key], value, key)


def fill(world):
    """Write every type in its compact and its plain encoding, and large enough to be sent in parts."""
    wide = [b"%03d" % i + b"x" * 8000 for i in range(70)]
    for name, members in (("small", [1, 2, 3]), ("plain", ["a" * 100, b"\x00\xff"]), ("large", wide)):
        world.write(
            ("RPUSH", f"list:{name}", *members),
            ("SADD", f"set:{name}", *members),
            ("HSET", f"hash:{name}", *(word for member in members for word in (member, 1))),
            ("ZADD", f"zset:{name}", "-inf", "low", *(word for member in members for word in (0.1, member))),
            *(("XADD", f"stream:{name}", f"{i + 1}-0", "f", member) for i, member in enumerate(members)),
            ("XGROUP", "CREATE", f"stream:{name}", "g", 0),
            ("XREADGROUP", "GROUP", "g", "c", "COUNT", 2, "STREAMS", f"stream:{name}", ">"),
            ("XDEL", f"stream:{name}", "1-0"),
            ("PEXPIREAT", f"list:{name}", FAR_MS),
        )
    world.write(
        ("SET", "number", 12),
        ("SET", b"\r\n\x00", ""),
        ("SET", "chunks", "v" * 300000, "PXAT", FAR_MS),
        ("SELECT", 5),
        ("SET", "number", 5),
        ("SELECT", 0),
        ("FUNCTION", "LOAD", LIBRARY % ("one", "one")),
    )


def verified(client):
    return fields(served(client, "RF.VERIFY"))["state"] == b"identical"


def bulk_keys(node):
    with node.connect(60) as client:
        return int(client.info()["bulk_keys_written"])


def a_file_is_imported_only_if_it_is_intact(world):
    fill(world)
    world.write(("SAVE",))
    with open(os.path.join(world.cluster.root, "redis", "dump.rdb"), "rb") as file:
        data = file.read()
    world.expect(1, ["truncated", "nothing was written"], world.file(data[:-20]))
    world.expect(1, ["checksum is wrong"], world.file(data.replace(b"number", b"nunber")))
    check_equal(contents(world.cluster[1].port), {}, "the cluster after two refused files")
    world.expect(0, ["Imported 19 keys and 1 function"], world.file(data))
    world.compare()
    wait_until(lambda: bulk_keys(world.cluster[1]) >= 13, "the small keys of every type were written in batches")
    with world.cluster[2].connect(60) as client:
        wait_until(lambda: client.call("FCALL", "one", 0) == 7, "the function runs")


def a_piped_file_with_an_idle_module_is_complete(world):
    module = b"\xf7\x81" + bytes(8) + b"\x02\x01\x00"  # It is named AAAAAAAAA, and has saved nothing.
    data = b"REDIS0010" + module + b"\x00\x01k\x01v\xff" + bytes(8)
    mark = b"0123456789abcdef0123" * 2
    world.clear()
    for rest in mark[1:], mark + b"0", encode("SET", "k", "v" * 13):
        world.expect(1, ["data follows the checksum"], world.file(data + rest))
    world.expect(0, ["warning: the module AAAAAAAAA", "Imported 1 keys"], world.file(data + mark))


def an_export_of_the_imported_keys_equals_the_source(world):
    directory = os.path.join(world.cluster.root, "back")
    os.mkdir(directory)
    run([world.cluster.binary, "export", "-p", str(world.cluster[2].port), os.path.join(directory, "dump.rdb")], 200)
    redis, port = start_redis(directory)
    try:
        check_equal(contents(port), contents(world.port), "the keys after the round trip")
    finally:
        stop(redis)


def unsupported_keys_are_reported_by_name(world):
    world.clear()
    world.expect(
        3,
        [
            'key "module": the module type',
            'key "array": arrays are not supported',
            'database 16, key "far"',
            "skipped 1 expired",
        ],
        world.file(rdb.UNSUPPORTED_FILE),
    )
    check_equal(contents(world.cluster[1].port), {(0, b"kept"): ("string", -1, b"1")}, "the other keys")


def a_node_that_is_killed_between_batches_catches_up(world):
    """The first node holds its batches back, so the import cannot end before the kill."""
    count, cluster = 3000, world.cluster
    world.clear()
    before = bulk_keys(cluster[2])
    data = rdb.file(b"".join(b"\x00" + rdb.string(b"key:%d" % i, b"%d" % i) for i in [*range(count), 7]))
    with cluster[0].connect(60) as client:
        client.call("CLIENT", "PAUSE", 600000, "WRITE", "LOCAL")
        process = spawn(world.command(world.file(data)), world.log)
        wait_until(lambda: bulk_keys(cluster[2]) > before, "the node has stored a batch")
        cluster[2].kill()
        client.call("CLIENT", "UNPAUSE")
        check_equal(process.wait(120), 0, f"the exit status: {read_text(world.log)}")
        cluster[2].start()
        cluster[2].wait_serving()
        wait_until(lambda: verified(client), "the replicas agree", 120)
    with cluster[2].connect(60) as client:
        check_equal(served(client, "DBSIZE"), count, "the number of keys")
        check_equal(
            served(client, "RF.WITH", "R", 1, "MGET", *(f"key:{i}" for i in range(count))),
            [b"%d" % i for i in range(count)],
            "the values on the killed node",
        )


def keys_are_imported_while_too_few_replicas_are_up_for_a_batch(world):
    """A write of database 9 needs only one replica."""
    first, *others = world.cluster.nodes
    for node in others:
        node.kill()
    world.expect(0, ["Imported 1 key"], world.file(rdb.file(b"\xfe\x09\x00" + rdb.string(b"alone", b"1"))))
    for node in others:
        node.start()
    for node in others:
        node.wait_serving()
    with first.connect(60) as client:
        client.call("SELECT", 9)
        check_equal(served(client, "GET", "alone"), b"1", "the value")


def a_batch_writes_only_the_keys_of_its_user(world):
    world.clear()
    data = rdb.file(b"\x00" + rdb.string(b"own:1", b"1") + b"\x00" + rdb.string(b"other", b"2"))
    password = os.path.join(world.cluster.root, "password")
    with open(password, "w") as file:
        file.write("secret")
    os.chmod(password, 0o600)
    with world.cluster[0].connect(60) as client:
        served(client, "ACL", "SETUSER", "tenant", "on", ">secret", "+@all", "~own:*")
        world.expect(3, ['key "other": NOPERM'], "--user", "tenant", "--password-file", password, world.file(data))
        check_equal(served(client, "KEYS", "*"), [b"own:1"], "the keys")


def a_library_is_not_sent_to_a_second_node(world):
    data = rdb.file(b"\xf5" + rdb.string((LIBRARY % ("held", "held")).encode()))
    with world.cluster[0].connect(60) as client:
        client.call("CLIENT", "PAUSE", 600000, "WRITE", "LOCAL")
        process = spawn(world.command(world.file(data)), world.log)
        line = wait_until(
            lambda: [line for line in client.call("CLIENT", "LIST").splitlines() if b"function|load" in line],
            "the import sends the library",
        )[0]
        client.call("CLIENT", "KILL", "ID", line.split()[0][len("id=") :])
        check_equal(process.wait(120), 1, f"the exit status: {read_text(world.log)}")
        client.call("CLIENT", "UNPAUSE")
    world.wait_for("not sent to another node")


def a_server_is_imported_with_a_password_from_disk(world):
    world.clear()
    world.write(
        ("CONFIG", "SET", "repl-diskless-sync", "no"),
        ("SET", "a", 1),
        ("ACL", "SETUSER", "copier", "on", ">p@ss", "+psync", "+replconf"),
    )
    world.expect(1, ["WRONGPASS"], world.url.replace("//", "//copier:wrong@"))
    world.expect(0, ["Imported 1 keys"], world.url.replace("//", "//copier:p%40ss@"))
    world.compare()
    world.write(("CONFIG", "SET", "repl-diskless-sync", "yes"))


def the_stream_is_applied_once_across_faults(world):
    def burst(number):
        for i in range(30):
            world.write(
                ("INCR", "counter"),
                ("MULTI",),
                ("RPUSH", "log", f"{number}.{i}"),
                ("SELECT", 5),
                ("APPEND", "text", i),
                ("SELECT", 0),
                ("EXEC",),
                ("XADD", "events", "MAXLEN", "~", 5, "LIMIT", 100, "*", "n", i),
            )

    world.expect(1, ["has keys", "`--overwrite`"], "--follow", world.url)
    process = world.follow("--overwrite")
    world.write(("SET", "flushed", 1), ("FLUSHDB",), ("FUNCTION", "LOAD", LIBRARY % ("two", "two")))
    world.wait_acknowledged()
    world.write(
        ("SET", "ttl", 1, "EX", 100000),
        ("EVAL", "redis.call('SADD', KEYS[1], 1, 2, 3)", 1, "s"),
        ("SPOP", "s"),
        ("SET", "chunks", "w" * 300000),
        ("PUBLISH", "channel", "message"),
    )
    burst(1)
    world.cluster[0].kill()
    burst(2)
    world.write(("CLIENT", "KILL", "TYPE", "replica"))
    burst(3)
    world.wait_acknowledged()
    check(b"sync_partial_ok:1" in world.redis.call("INFO", "stats"), "the link was resumed")
    world.compare()
    world.cluster[0].start()

    # The cluster expires a key before the command that has made it persistent arrives.
    world.write(("HSET", "session", "a", 1), ("PEXPIRE", "session", 100000))
    world.wait_acknowledged()
    process.send_signal(signal.SIGSTOP)
    world.write(
        ("MULTI",),
        ("PEXPIRE", "session", 200),
        ("HSET", "session", "b", 2),
        ("PERSIST", "session"),
        ("COPY", "session", "copy", "DB", 5),
        ("EXEC",),
        ("SET", "clock", 1, "PX", 400),
    )
    wait_until(lambda: world.redis.call("EXISTS", "clock") == 0, "the TTL has passed")
    process.send_signal(signal.SIGCONT)
    world.wait_acknowledged()
    world.write(("INCR", "counter"))
    world.wait_acknowledged()
    process.send_signal(signal.SIGINT)
    check_equal(process.wait(120), 0, f"the exit status after SIGINT: {read_text(world.log)}")
    world.compare()
    world.cluster[0].wait_serving()


def a_stream_that_cannot_be_followed_stops_the_import(world):
    world.clear()
    for text, commands in (
        ("SWAPDB", [("SWAPDB", 0, 1)]),
        ("full resynchronization", [("DEBUG", "CHANGE-REPL-ID"), ("CLIENT", "KILL", "TYPE", "replica")]),
    ):
        process = world.follow()
        world.write(*commands)
        check_equal(process.wait(120), 1, f"the exit status after {text}")
        check(text in read_text(world.log) and "Sanitizer" not in read_text(world.log), read_text(world.log))


def a_command_with_unknown_effects_stops_the_import(world):
    for command, text in (
        (("CLUSTER", "SYNCSLOTS", "ESTABLISH"), "moving slots"),
        (("cluster", "flushslot", 1), "moving slots"),
        (("TRIMSLOTS", "RANGES", 1, 0, 9), "moving slots"),
        (("RESTORE-ASKING", "k", 0, "v"), "moving slots"),
        (("INVENTED", 2, "a", "b"), "may have changed any key"),
        (("MODULE.WRITE", "k"), "may have changed any key"),
        (("SET", "k"), "may have changed any key"),
    ):
        world.clear()
        with socket.create_server(("127.0.0.1", 0)) as listener:
            process, link, _, _ = send_stream(world, listener, b"REDIS0010\xff" + bytes(8), [command])
        with link:
            check_equal(process.wait(120), 1, f"the exit status after {command}")
        check(text in read_text(world.log), read_text(world.log))
        check_equal(contents(world.cluster[1].port), {}, f"the keys behind {command}")


@contextlib.contextmanager
def redis_cluster(world):
    """Yield the worlds of a primary that has all slots, of its replica, and of a primary that has none."""
    options = "--cluster-enabled yes --repl-diskless-sync-delay 0 --bind-source-addr 127.0.0.1".split()
    with contextlib.ExitStack() as stack:
        nodes = []
        for name in "owner", "replica", "other":
            process, port = start_redis(os.path.join(world.cluster.root, name), *options)
            stack.callback(stop, process)
            nodes.append(World(world.cluster, port))
        owner, replica, _ = nodes
        owner.write(("CLUSTER", "ADDSLOTSRANGE", 0, 16383))
        for node in nodes[1:]:
            node.write(("CLUSTER", "MEET", "127.0.0.1", owner.port, owner.port + 100))
        for node in nodes:
            wait_until(lambda node=node: b"state:ok" in node.redis.call("CLUSTER", "INFO"), "the nodes have met")
        replica.write(("CLUSTER", "REPLICATE", owner.redis.call("CLUSTER", "MYID")))
        wait_until(lambda: b"link_status:up" in replica.redis.call("INFO", "replication"), "the replica follows")
        yield nodes


def a_cluster_is_followed_until_a_slot_leaves(world):
    world.clear()
    with redis_cluster(world) as (owner, replica, other), world.cluster[1].connect(60) as target:
        process = replica.follow()
        served(target, "SET", "list", "in the way")  # The import must then read the key from the replica.
        owner.write(("SET", "brief", 1), ("DEL", "brief"), ("RPUSH", "list", "a"))
        wait_until(lambda: target.call("LRANGE", "list", 0, -1) == [b"a"], lambda: read_text(world.log))
        check_equal(stop(process), 0, f"the status after: {read_text(world.log)}")

        process = owner.follow("--overwrite")
        slot = owner.redis.call("CLUSTER", "KEYSLOT", "list")
        other.write(("CLUSTER", "SETSLOT", slot, "IMPORTING", owner.redis.call("CLUSTER", "MYID")))
        migrating = ("CLUSTER", "SETSLOT", slot, "MIGRATING", other.redis.call("CLUSTER", "MYID"))
        wait_until(lambda: owner.redis.call(*migrating) == "OK", "the owner knows the other primary")
        owner.write(("MIGRATE", "127.0.0.1", other.port, "list", 0, 60000))
        check_equal(process.wait(120), 1, "the status after the move")
        check("moving slots" in read_text(world.log), read_text(world.log))
        check_equal(served(target, "KEYS", "*"), [b"list"], "the keys")


def send_stream(world, listener, snapshot, commands):
    """Start an import, and send it `snapshot`, `commands` and a write of the key `last`. Return the process, the
    connection, its reader and the size of the stream."""
    open(world.log, "wb").close()
    process = spawn(world.command("--follow", f"redis://127.0.0.1:{listener.getsockname()[1]}"), world.log)
    listener.settimeout(60)
    link = listener.accept()[0]
    reader = Reader(link.makefile("rb"))
    while reader.read()[0] != b"PSYNC":
        link.sendall(b"+OK\r\n")
    stream = b"".join(encode(*command) for command in [*commands, ("SET", "last", 1)])
    link.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n%s" % (b"a" * 40, len(snapshot), snapshot) + stream)
    return process, link, reader, len(stream)


def answer_dump(listener, payload, offset):
    """Answer the import's request for the copy of one key, after the errors of a failover."""
    for error in b"CLUSTERDOWN The cluster is down", b"MOVED 1 127.0.0.1:1":
        with listener.accept()[0] as link:
            reader = Reader(link.makefile("rb"))
            while (name := reader.read()[0]) != b"EXEC":
                link.sendall(b"-%s\r\n" % error if name == b"DUMP" else b"+OK\r\n")
            link.sendall(b"-EXECABORT Transaction discarded because of previous errors.\r\n")
    with listener.accept()[0] as link:
        reader = Reader(link.makefile("rb"))
        while reader.read()[0] != b"EXEC":
            link.sendall(b"+OK\r\n")
        info = b"# Replication\r\nmaster_replid:%s\r\nmaster_repl_offset:%d\r\n" % (b"a" * 40, offset)
        link.sendall(b"*3\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n:-1\r\n" % (len(info), info, len(payload), payload))


def acknowledged_by_import(world, snapshot, commands, dump=None, hangs_up=False):
    """Act as a source that sends `snapshot` and `commands`, and answers one DUMP with `dump` if that is given. Return the
    import's exit status, and whether it has acknowledged any part of the commands. An import that still needs a copy
    ends only with its link, so the source then `hangs_up`."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        process, link, reader, size = send_stream(world, listener, snapshot, commands)
        if dump is not None:
            answer_dump(listener, dump, size)
    with link, world.cluster[1].connect(60) as client:
        wait_until(lambda: client.call("DEL", "last") == 1, lambda: f"the stream is applied: {read_text(world.log)}")
        link.sendall(encode("SET", "last", 2))  # The import sends its acknowledgement before it applies this.
        wait_until(lambda: client.call("DEL", "last") == 1, "the import goes on")
        process.send_signal(signal.SIGINT)
        if hangs_up:
            link.shutdown(socket.SHUT_WR)
        status = process.wait(120)
        return status, any(word.isdigit() and int(word) > 0 for word in reader.file.read().split())


def the_snapshots_and_streams_of_newer_servers_are_imported(world):
    for server in ("redis-8.8", "valkey-9.1"):
        path = os.path.join(os.path.dirname(os.path.abspath(__file__)), "recorded", server)
        commands, expected = ast.literal_eval(read_text(path + ".txt"))
        world.clear()
        with open(path + ".rdb", "rb") as snapshot:
            result = acknowledged_by_import(world, snapshot.read(), commands)
        check_equal(result, (0, True), f"the import from {server}: {read_text(world.log)}")
        found = contents(world.cluster[1].port)
        check_equal(sorted(found), sorted(expected), f"the keys from {server}")
        for key, value in expected.items():
            check_equal(found[key], value, f"{key} from {server}")


def hashes_with_templates_are_imported(world):
    """The encodings of Redis 8.10, which also sends RESTORE without a checksum."""
    many = [b"%d" % i for i in range(9000)]
    names, values = [b"age", b"name"], [b"7", b"x"]
    snapshot = rdb.file(
        b"\xf2"
        + rdb.length(5, 2)
        + rdb.string(*names)
        + b"\xf2"
        + rdb.length(0, len(many))
        + rdb.string(*many)
        + rdb.keyed(b"packed", b"\x1e" + rdb.listpack([5, 7, b"x"]))
        + rdb.keyed(b"plain", b"\x20" + rdb.length(5) + rdb.string(*values))
        + rdb.keyed(b"large", b"\x20" + rdb.length(0) + rdb.string(*many)),
        b"REDIS0015",
    )
    bodies = {
        b"sent packed": b"\x1d\x00" + rdb.listpack(names) + rdb.listpack([5, 7, b"x"]),
        b"sent plain": b"\x1f\x00" + rdb.listpack(names) + rdb.string(*values),
    }
    world.clear()
    commands = [("RESTORE", key, 0, body + b"\x0f\x00" + bytes(8), "REPLACE") for key, body in bodies.items()]
    check_equal(acknowledged_by_import(world, snapshot, commands), (0, True), f"the import: {read_text(world.log)}")
    with world.cluster[1].connect(60) as client:
        for key in b"packed", b"plain", *bodies:
            check_equal(pairs(served(client, "HGETALL", key)), list(zip(names, values)), key)
        check_equal(
            (served(client, "HLEN", "large"), served(client, "HGET", "large", 8999)), (9000, b"8999"), "the large hash"
        )
    for damaged in rdb.listpack([6, 7, b"x"]), rdb.listpack([5, 7]), rdb.listpack([5, 7, b"x", b"y"]):
        world.expect(1, ['key "packed"'], world.file(snapshot.replace(rdb.listpack([5, 7, b"x"]), damaged)))


def the_hints_of_a_tiered_database_are_skipped(world):
    """Redis Enterprise writes the opcode 107 and a length before the keys of a database that keeps data on flash."""
    expiry = b"\xfc" + FAR_MS.to_bytes(8, "little")
    items = [
        expiry + b"\x6b" + rdb.length(hint) + rdb.keyed(b"%d" % hint, b"\x00" + rdb.string(b"v"))
        for hint in (1, 200, 2**40)
    ]
    world.clear()
    world.expect(0, ["Imported 3 keys"], world.file(rdb.file(b"".join(items))))
    with world.cluster[1].connect(60) as client:
        check_equal(
            (served(client, "GET", 200), served(client, "PEXPIRETIME", 200)), (b"v", FAR_MS), "a key after a hint"
        )


def a_command_on_a_field_that_has_expired_meanwhile_is_not_acknowledged(world):
    """The key would be copied again, but this source answers no DUMP."""
    snapshot = rdb.file(rdb.keyed(b"h", b"\x19" + bytes(8) + rdb.listpack([b"old", 7, 1000, b"new", 7, FAR_MS])))
    for field, result in (("new", (0, True)), ("old", (1, False))):
        world.clear()
        found = acknowledged_by_import(world, snapshot, [("HINCRBY", "h", field, 1)], hangs_up=field == "old")
        check_equal(found, result, f"HINCRBY of {field}")
    world.wait_for("HINCRBY: the TTL may have ended")


def a_hash_that_the_source_has_left_without_fields_is_absent(world):
    """The COPY of Valkey 9.1 leaves out expired fields, and can thus create a hash that no RESTORE accepts."""
    snapshot = rdb.file(rdb.keyed(b"h", b"\x19" + bytes(8) + rdb.listpack([b"old", 7, 1000])))
    world.clear()
    status, _ = acknowledged_by_import(world, snapshot, [("HINCRBY", "h", "old", 1)], rdb.seal(b"\x04\x00"))
    check_equal(status, 0, f"the import: {read_text(world.log)}")
    check_equal(contents(world.cluster[1].port), {}, "the keys")


def an_export_keeps_field_ttls_in_either_format(world):
    path = os.path.join(world.cluster.root, "ttls.rdb")
    world.clear()
    with world.cluster[1].connect(60) as client:
        for key, width in (("small", 1), ("large", 8000)):
            served(client, "HSET", key, *(word for i in range(80) for word in (i, "v" * width)))
            for i in range(3):
                served(client, "HPEXPIREAT", key, FAR_MS + i, "FIELDS", 20, *range(20 * i, 20 * i + 20))
        served(client, "RESTORE", "copy", 0, served(client, "DUMP", "small"))
    before = contents(world.cluster[1].port)
    check_equal(
        (before[0, b"copy"], before[0, b"small"][2][0]), (before[0, b"small"], (b"0", b"v", FAR_MS)), "the copy"
    )
    for options, header in (((), b"REDIS0012"), (("--format", "valkey"), b"VALKEY080")):
        run([world.cluster.binary, "export", "-p", str(world.cluster[2].port), *options, path], 200)
        with open(path, "rb") as file:
            check_equal(file.read(9), header, "the header")
        world.clear()
        world.expect(0, ["Imported 3 keys"], path)
        check(contents(world.cluster[1].port) == before, f"the keys from a file with {header} are the same")


def nothing_is_acknowledged_after_a_loss(world):
    empty = b"REDIS0010\xff" + bytes(8)
    world.clear()
    for snapshot, commands in (
        (rdb.UNSUPPORTED_FILE, []),
        (empty, [("ARSET", "array", 0, 1)]),
        (empty, [("MOVE", "h", 16)]),
        (empty, [("FUNCTION", "LOAD", "no library")]),
    ):
        check_equal(acknowledged_by_import(world, snapshot, commands), (3, False), f"the result of {commands}")
    result = acknowledged_by_import(world, empty, [("JSON.MSET", "a", "$", 1, "b", "$", 2)])
    check(result == (3, False) and 'key "b"' in read_text(world.log), read_text(world.log))


def has_batch(client, node):
    """CLIENT LIST shows the connections of all nodes."""
    return any(
        f"laddr=127.0.0.1:{node.port} " in line and "cmd=rf.bulkwrite" in line
        for line in client.call("CLIENT", "LIST").decode().splitlines()
    )


def a_node_that_resumes_undoes_nothing_of_the_import(world):
    """This takes over 20 s, for which the import waits before it repeats the writes elsewhere."""
    world.clear()
    world.write(("DEBUG", "POPULATE", 6000))
    open(world.log, "wb").close()
    with world.cluster[2].connect(60) as client:
        check_equal(client.call("CONFIG", "RESETSTAT"), "OK", "CONFIG RESETSTAT")
        client.call("CLIENT", "PAUSE", 15000, "WRITE", "LOCAL")  # This ends while the node is suspended.
        process = spawn(world.command("--follow", world.url), world.log)
        wait_until(lambda: has_batch(client, world.cluster[2]), "the node has a batch")
        world.cluster[2].pause()
        try:
            world.wait_for("Following")
            world.write(("EVAL", "for i = 0, 5999 do redis.call('SET', 'key:' .. i, 'new') end", 0))
            world.wait_acknowledged()
        finally:
            world.cluster[2].resume()
        wait_until(lambda: not has_batch(client, world.cluster[2]), "the node closes the old connection")
        world.write(("SET", "later", 1))
        world.wait_acknowledged()
        values = served(client, "MGET", *(f"key:{i}" for i in range(6000)))
        check_equal(set(values), {b"new"}, "the values")
        stop(process)
    world.compare()


def body():
    is_long = "--long" in sys.argv and not sys.argv.remove("--long")
    with Cluster(
        arguments().ringfort,
        options={"partitions": 16, "db.9.consistency": "quorum", "db.9.r": 1, "db.9.w": 1},
        long_timeout=True,
    ) as cluster:
        redis, port = start_redis(
            os.path.join(cluster.root, "redis"), "--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes"
        )
        try:
            run_steps(
                [
                    a_file_is_imported_only_if_it_is_intact,
                    an_export_of_the_imported_keys_equals_the_source,
                    unsupported_keys_are_reported_by_name,
                    a_node_that_is_killed_between_batches_catches_up,
                    keys_are_imported_while_too_few_replicas_are_up_for_a_batch,
                    a_batch_writes_only_the_keys_of_its_user,
                    a_server_is_imported_with_a_password_from_disk,
                    the_stream_is_applied_once_across_faults,
                    a_stream_that_cannot_be_followed_stops_the_import,
                    a_command_with_unknown_effects_stops_the_import,
                    a_cluster_is_followed_until_a_slot_leaves,
                    a_piped_file_with_an_idle_module_is_complete,
                    the_snapshots_and_streams_of_newer_servers_are_imported,
                    hashes_with_templates_are_imported,
                    the_hints_of_a_tiered_database_are_skipped,
                    a_command_on_a_field_that_has_expired_meanwhile_is_not_acknowledged,
                    a_hash_that_the_source_has_left_without_fields_is_absent,
                    an_export_keeps_field_ttls_in_either_format,
                    nothing_is_acknowledged_after_a_loss,
                    a_library_is_not_sent_to_a_second_node,
                ]
                + [a_node_that_resumes_undoes_nothing_of_the_import] * is_long,
                World(cluster, port),
            )
        finally:
            stop(redis)


if __name__ == "__main__":
    main(body)
