"""Records what a version before 2.0 stores, for migrate.py. The suite does not run this script.

    python3 -m tests.upgrade.record_old_format OLD_RINGFORT NAME

NAME is a key of RELEASES, and OLD_RINGFORT is the program of that commit. old_formats/NAME.tar.xz then holds:

    killed    Seven nodes whose members never changed, after kill -9. n7 has missed deletes and replaced siblings.
              A flush has not been swept yet. Transactions are open, some committed and some not.
    changed   Five nodes after a clean stop. n4 was removed while it was down, and has keys that were deleted since. n5 has joined.
    backup    A backup of `killed`, from before n7 went down. The first release has none.

Each has a file replies.json, with what the old program has answered to reads of that data.
"""

import json
import pathlib
import shutil
import signal
import sys
import tarfile
import tempfile
import threading
import time

from chaos.support.checks import check
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import run
from chaos.support.resp import Connection, Error, fields, served
from chaos.support.waiting import wait_until

RECORDINGS = pathlib.Path(__file__).resolve().parent / "old_formats"
RELEASES = {"0.1-strings": "7e06292", "0.1-collections": "5776f8b7", "1.0": "2b38e3b5"}
OPTIONS = {
    "partitions": 32,
    "db.1.consistency": "quorum",
    "large-value-bytes": "128kb",
    "request-timeout-ms": 20000,
    "disk-reserve": "16mb",
}
YEAR_2200_MS = 7258118400000
ITEMS = [f"item-{number:04}-{'x' * 40}" for number in range(700)]  # Enough for several pages.
LARGE = "0123456789" * 15000  # Three pieces, and too large for an element to stay in today's leaves.
STALE = [f"stale-{number}" for number in range(20)]  # n7 is a replica of some.
WRITERS, KEYS_PER_TRANSACTION = 24, 6


def selected(reply, *names):
    return [fields(reply)[name] for name in names]


# Each leaves out what may differ between versions.
VIEWS = {
    "KEYS": sorted,
    "RF.GET": lambda reply: [fields(sibling)["value"] for sibling in fields(reply)["siblings"]],
    "XPENDING": lambda reply: [[entry[0], entry[1], entry[3]] for entry in reply],
    "XINFO STREAM": lambda reply: selected(
        reply, "length", "last-generated-id", "max-deleted-entry-id", "entries-added"
    ),
    "XINFO GROUPS": lambda reply: [selected(group, "name", "consumers", "last-delivered-id") for group in reply],
    "ACL GETUSER": lambda reply: reply and [*selected(reply, "passwords", "keys"), len(fields(reply)["selectors"])],
}


def answer(connection, database, command):
    """Return the reply to a read in a form that JSON keeps, and that does not depend on the version."""
    served(connection, "SELECT", database)
    view = VIEWS.get(command[0]) or VIEWS.get(" ".join(map(str, command[:2])), lambda reply: reply)
    return json.loads(json.dumps(view(served(connection, *command)), default=lambda text: text.decode("latin-1")))


class OldCluster:
    def __init__(self, program, directory, count):
        self.program, self.directory, self.count = program, directory, count
        self.base = reserve_ports()
        self.nodes = []
        self.reads = [(database, ("KEYS", "*")) for database in range(4)]
        directory.mkdir(exist_ok=True)

    def __enter__(self):
        members = ",".join(f"n{index + 1}@127.0.0.1:{self.base + 1000 + index}" for index in range(self.count))
        for _ in range(self.count):
            self.start("server", "--initial-members", members)
        for index in range(self.count):
            self.wait_serving(index)
        self.connection = Connection(self.base, 60)
        return self

    def __exit__(self, *_):
        for node in self.running():
            node.kill()

    def start(self, *words):
        index = len(self.nodes)
        node = Node(f"n{index + 1}", self.directory / f"n{index + 1}.out")
        options = {
            "node-name": node.name,
            "data-dir": self.directory / node.name,
            "client-listen": f"127.0.0.1:{self.base + index}",
            "peer-listen": f"127.0.0.1:{self.base + 1000 + index}",
            **OPTIONS,
        }
        node.launch([self.program, *words, *(f"{text}" for key in options for text in (f"--{key}", options[key]))])
        self.nodes.append(node)

    def running(self):
        return [node for node in self.nodes if node.is_running()]

    def wait_serving(self, index):
        def serves():
            self.nodes[index].check_alive()
            try:
                with Connection(self.base + index) as connection:
                    return not isinstance(connection.call("GET", "probe"), Error)
            except OSError:
                return False

        wait_until(serves, f"n{index + 1} serves")

    def tool(self, name, *words):
        run([self.program, name, "-p", str(self.base), *map(str, words)], 300)

    def write(self, database, *commands, reads=()):
        served(self.connection, "SELECT", database)
        replies = [served(self.connection, *command) for command in commands]
        self.reads += [(database, read) for read in reads]
        return replies[-1]

    def save_replies(self, directory):
        replies = [[*read, answer(self.connection, *read)] for read in self.reads]
        (directory / "replies.json").write_text(json.dumps(replies))


def write_strings(cluster):
    for database in (0, 1):
        for key, *commands in (
            ("string", ("SET", "value")),
            ("large", ("SET", LARGE)),
            ("expiring", ("SET", "value", "PXAT", YEAR_2200_MS)),
            ("large-expiring", ("SET", LARGE[1:]), ("PEXPIREAT", YEAR_2200_MS)),
            ("expired", ("SET", LARGE, "PX", 1)),
            ("deleted", ("SET", LARGE), ("DEL",)),
            ("counter", ("INCRBY", 40), ("INCRBYFLOAT", 1.5), ("PEXPIREAT", YEAR_2200_MS)),
            ("counter-on-value", ("SET", 100), ("DECRBY", 1)),
        ):
            commands = [(name, key, *rest) for name, *rest in commands]
            cluster.write(database, *commands, reads=[("GET", key), ("PEXPIRETIME", key)])
        siblings = [("RF.SET", "siblings", value) for value in ("first", LARGE[2:], "third")]
        cluster.write(database, *siblings, reads=[("RF.GET", "siblings")])
    for key in STALE:
        cluster.write(0, ("SET", key, "deleted later"), ("SET", f"{key}-changed", "old"))
        cluster.write(1, ("RF.SET", key, "replaced later"), ("RF.SET", key, "this too"))
        cluster.write(2, ("SET", key, "flushed later"))


def write_collections(cluster):
    for name, items in (("small", ["c", "a", "b"]), ("paged", ITEMS), ("wide", ["a", LARGE, "b"])):
        scores = [text for number, item in enumerate(items) for text in (number / 2 - 1, item)]
        pairs = [text for item in items for text in (item[:20], item)]
        cluster.write(0, ("RPUSH", f"{name}-list", *items), reads=[("LRANGE", f"{name}-list", 0, -1)])
        cluster.write(0, ("SADD", f"{name}-set", *items), reads=[("SMEMBERS", f"{name}-set")])
        cluster.write(0, ("HSET", f"{name}-hash", *pairs), reads=[("HGETALL", f"{name}-hash")])
        cluster.write(0, ("ZADD", f"{name}-zset", *scores), reads=[("ZRANGE", f"{name}-zset", 0, -1, "WITHSCORES")])
    cluster.write(0, ("PEXPIREAT", "paged-set", YEAR_2200_MS), reads=[("PEXPIRETIME", "paged-set")])
    cluster.write(0, ("RPUSH", "deleted-list", *ITEMS), ("DEL", "deleted-list"))
    cluster.write(0, ("PFADD", "hyperloglog", *ITEMS), reads=[("PFCOUNT", "hyperloglog")])
    cluster.write(0, ("SETBIT", "bits", 1 << 20, 1), reads=[("BITPOS", "bits", 1), ("STRLEN", "bits")])
    cluster.write(0, *(("XADD", "stream", f"{number + 1}-1", "field", ITEMS[number]) for number in range(250)))
    cluster.write(0, ("XDEL", "stream", "3-1"), reads=[("XRANGE", "stream", "-", "+"), ("XINFO", "STREAM", "stream")])
    for group in ("first", "second"):
        cluster.write(
            0,
            ("XGROUP", "CREATE", "stream", group, 0),
            ("XREADGROUP", "GROUP", group, "a", "COUNT", 2, "STREAMS", "stream", ">"),
            ("XREADGROUP", "GROUP", group, "a\0b", "COUNT", 150, "STREAMS", "stream", ">"),
            ("XGROUP", "CREATECONSUMER", "stream", group, "idle"),
            reads=[("XPENDING", "stream", group, "-", "+", 1000), ("XINFO", "GROUPS", "stream")],
        )
    cluster.write(0, ("XGROUP", "CREATE", "empty", "group", "$", "MKSTREAM"), reads=[("XINFO", "GROUPS", "empty")])
    library = "#!lua name=old\nredis.register_function('answer', function() return 42 end)"
    cluster.write(0, ("FUNCTION", "LOAD", library), reads=[("FCALL", "answer", 0)])
    cluster.write(
        0,
        ("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+get", "(~queue +lpop)"),
        ("ACL", "SETUSER", "former", "on", ">secret"),
        ("ACL", "DELUSER", "former"),
        reads=[("ACL", "GETUSER", "app"), ("ACL", "GETUSER", "former")],
    )


def write_what_1_0_has_added(cluster):
    expire = ("HPEXPIREAT", "paged-hash", YEAR_2200_MS, "FIELDS", 1, ITEMS[5][:20])
    cluster.write(0, expire, reads=[("HPEXPIRETIME", "paged-hash", "FIELDS", 1, ITEMS[5][:20])])
    cluster.write(1, ("SADD", "set", "a", "b"), ("SREM", "set", "a"), reads=[("SMEMBERS", "set")])


def write_what_one_node_misses(cluster):
    for key in STALE:
        cluster.write(0, ("DEL", key), ("SET", f"{key}-changed", "new"), reads=[("GET", f"{key}-changed")])
        context = fields(cluster.write(1, ("RF.GET", key)))["context"]
        cluster.write(1, ("RF.SET", key, "merged", "CONTEXT", context), reads=[("RF.GET", key)])


def flush(cluster):
    """The flushed keys stay in the stores for a moment."""
    cluster.write(2, ("FLUSHDB",), ("SET", "after-flush", "value"))


def kill_during_transactions(cluster):
    def write(writer):
        keys = [f"transaction-{writer}-{number}" for number in range(KEYS_PER_TRANSACTION)]
        cluster.reads.append((3, ("MGET", *keys)))
        try:
            with Connection(cluster.base + writer % 6, 60) as connection:
                connection.call("SELECT", 3)
                while True:
                    value = f"{counts[writer]:05}" * (27000 if writer == 0 else 1)
                    connection.call("MSET", *(text for key in keys for text in (key, value)))
                    counts[writer] += 1
                    if counts[writer] == 1:
                        barrier.wait()
        except Exception:  # The node is gone.
            return

    counts, barrier = [0] * WRITERS, threading.Barrier(WRITERS)
    threads = [threading.Thread(target=write, args=(writer,)) for writer in range(WRITERS)]
    for thread in threads:
        thread.start()
    while sum(counts) < 2 * WRITERS:  # wait_until would let the logs grow for much longer.
        time.sleep(0.001)
    flush(cluster)
    for node in cluster.running():
        node.signal(signal.SIGKILL)
    for thread in threads:
        thread.join()


def record_killed(program, name, root):
    has_collections = name != "0.1-strings"
    with OldCluster(program, root / "killed", 7) as cluster:
        write_strings(cluster)
        if has_collections:
            write_collections(cluster)
            if name == "1.0":
                write_what_1_0_has_added(cluster)
            cluster.tool("backup", root / "backup")
            cluster.save_replies(root / "backup")
        if name == "1.0":
            settings = ("CONFIG", "SET", "slowlog-max-len", 500, "maxmemory", "1kb")
            cluster.write(0, settings, reads=[("CONFIG", "GET", "slowlog-max-len")])
        time.sleep(2)  # The last replica gets each write.
        cluster.nodes[6].kill()
        write_what_one_node_misses(cluster)
        if has_collections:
            kill_during_transactions(cluster)
        else:
            flush(cluster)
    with tempfile.TemporaryDirectory() as scratch:
        copy = shutil.copytree(root / "killed", pathlib.Path(scratch) / "copy")
        with OldCluster(program, copy, 7) as restarted:
            restarted.reads = cluster.reads
            restarted.save_replies(root / "killed")
        for directory in copy.glob("n?"):
            remove_data(directory)


def record_changed(program, root):
    with OldCluster(program, root / "changed", 4) as cluster:
        write_strings(cluster)
        time.sleep(2)
        cluster.nodes[3].kill()
        wait_until(lambda: not isinstance(cluster.connection.call("RF.REMOVE", "n4"), Error), "n4 may be removed")
        cluster.tool("remove", "n4")
        write_what_one_node_misses(cluster)
        flush(cluster)
        time.sleep(20)  # The tombstones are collected.
        cluster.start("join", f"127.0.0.1:{cluster.base}")
        cluster.wait_serving(4)
        time.sleep(10)  # The partitions move.
        cluster.save_replies(root / "changed")
        for node in cluster.running():
            node.terminate()


def is_needed(path):
    return path.is_file() and path.suffix != ".out" and not path.name.startswith(("spare", "ballast", "LOG", "OPTIONS"))


def record(program, name):
    check(name in RELEASES, f"the name is one of {list(RELEASES)}")
    with tempfile.TemporaryDirectory() as scratch:
        root = pathlib.Path(scratch)
        record_killed(program, name, root)
        record_changed(program, root)
        with tarfile.open(RECORDINGS / f"{name}.tar.xz", "w:xz", preset=9) as archive:
            for path in filter(is_needed, sorted(root.rglob("*"))):
                archive.add(path, path.relative_to(root))
        for directory in root.glob("*/n?"):
            remove_data(directory)


if __name__ == "__main__":
    record(*sys.argv[1:])
