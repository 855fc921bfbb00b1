"""Starts a cluster on the data directories that each release has recorded, reads everything, and restores its backup.

    python3 -m tests.upgrade.stored_data RINGFORT SKEW_LIBRARY
    python3 -m tests.upgrade.stored_data RINGFORT --record DIRECTORY

--record writes the files of this build to DIRECTORY, for releases.py. Each recording lists its own reads.
Flushed keys and cursors expire, so the nodes get the clock of the recording, from SKEW_LIBRARY (chaos/preload/skew.c).
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import sys
import tarfile
import threading
import time

from chaos.lab import enter_user_namespace
from chaos.nodes import Cluster
from chaos.support.checks import check, check_equal, count
from chaos.support.node import note_of
from chaos.support.processes import read_text, run
from chaos.support.resp import Error, fields
from chaos.support.waiting import wait_until
from tests.crash.going_back import ends_in_zeros
from tests.support.cases import main

GOLDEN = pathlib.Path(__file__).resolve().parent / "golden"

# Database 1 is a regional `quorum` database. One node in us is always a fallback, and so can store a hint.
REGIONS = {"eu": 2, "us": 2}
OPTIONS = {
    "n": "eu=2,us=1",
    "partitions": 8,
    "disk-reserve": 0,
    "large-value-bytes": "4kb",
    "request-timeout-ms": 20000,
    "cache-bytes": "16mb",
}
BASE_LEVEL = 3  # A node uses it in place of any lower feature level.
YEAR_2200_MS = 7258118400000
ELEMENTS = [f"element-{number:04}-{'x' * 40}" for number in range(400)]  # Enough for several pages.
PAIRS = [text for element in ELEMENTS for text in (element, "value")]
HINTED = [f"hinted-{number}" for number in range(8)]
LIBRARY = "#!lua name=golden\nredis.register_function('answer', function() return 42 end)"

WRITES = [
    ("SET", "string", "value"),
    ("SET", "expiring", "value", "PXAT", YEAR_2200_MS),
    ("SET", "large", "0123456789" * 7000),
    ("SET", "paged", "0123456789" * 3000),
    ("SET", "large-expiring", "9876543210" * 7000),
    ("PEXPIREAT", "large-expiring", YEAR_2200_MS),
    ("SET", "deleted", "value"),
    ("DEL", "deleted"),
    ("INCRBY", "counter", 41),
    ("MSET", "first", 1, "second", 2),
    ("SETBIT", "sparse", 1 << 24, 1),
    ("RF.SET", "siblings", "a"),
    ("RF.SET", "siblings", "b"),
    ("SET", "causal", "plain"),  # It gives the recorded context a floor.
    ("RF.SET", "causal", "a"),
    ("RF.SET", "marked", "value"),
    ("SET", "retimed", "value"),
    *(("PEXPIREAT", key, YEAR_2200_MS) for key in ("marked", "retimed")),
    ("HSET", "small-hash", "field", "value"),
    ("HSET", "hash", *PAIRS),
    ("HSET", "field-ttls", *PAIRS),
    *(
        ("HPEXPIREAT", key, YEAR_2200_MS, "FIELDS", 1, field)
        for key, field in (("small-hash", "field"), ("field-ttls", ELEMENTS[300]))
    ),
    ("RPUSH", "patched", *(f"{number:0100}" for number in range(2000))),
    ("RPUSH", "patched", "patch"),
    ("RPUSH", "small-list", "a", "b"),
    ("RPUSH", "list", *ELEMENTS),
    ("SADD", "small-set", "a"),
    ("SADD", "set", *ELEMENTS),
    ("GEOADD", "geo", 13.4, 52.5, "Berlin"),
    ("PFADD", "hyperloglog", *ELEMENTS),
    ("ZADD", "zset", *(text for number, element in enumerate(ELEMENTS) for text in (number / 4, element))),
    *(("XADD", "stream", f"{number + 1}-1", "field", ELEMENTS[number]) for number in range(150)),
    ("XDEL", "stream", "3-1"),
    ("XGROUP", "CREATE", "stream", "group", 0),
    ("XREADGROUP", "GROUP", "group", "consumer", "COUNT", 2, "STREAMS", "stream", ">"),
    ("FUNCTION", "LOAD", LIBRARY),
    ("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+get", "(~queue +lpop)"),
    ("CONFIG", "SET", "slowlog-max-len", 500),
    ("ACL", "SETUSER", "limited", "on", ">secret", "max-requests-per-second=1000", "max-connections=7"),
    ("ACL", "SETUSER", "limited", "+get", "-rf.with"),
    ("CONFIG", "SET", "db.3.maxmemory", "64kb", "db.3.maxmemory-policy", "allkeys-lru"),
    ("CONFIG", "SET", "db.1.r", 2),
    ("CONFIG", "SET", "redis-version", "8.2.1", "stream-node-max-bytes", 8192, "notify-keyspace-events", "Eoc"),
    ("SET", "replaced", "first"),
    ("SET", "removed", "first"),
    ("SELECT", 1),
    ("SET", "string", "value"),
    ("PEXPIREAT", "string", YEAR_2200_MS),
    ("SET", "largest-record", "0123456789" * 5000),
    ("RF.SET", "marked", "value"),
    ("PEXPIREAT", "marked", YEAR_2200_MS),
    ("INCRBY", "counter", 40),
    ("INCRBYFLOAT", "counter", 1.5),
    ("PEXPIREAT", "counter", YEAR_2200_MS),
    ("SADD", "set", "a", "b"),
    ("SREM", "set", "b"),
    ("HSET", "hash", "field", "value"),
    ("HINCRBY", "hash", "sum", 5),
    ("PEXPIREAT", "hash", YEAR_2200_MS),
    ("ZADD", "zset", 1.5, "a", 2, "b"),
    ("ZINCRBY", "zset", 2, "a"),
    ("SELECT", 2),
    ("SET", "flushed", "value"),
    ("RPUSH", "flushed-list", *ELEMENTS),
    ("FLUSHDB",),
    ("SET", "kept", "value"),
    ("SELECT", 3),
    *(("SET", f"cached-{number}", "x" * 1000) for number in range(20)),
]
# These follow the first snapshot of the backup, and the creation of a consumer of changes.
WRITES_OF_INCREMENT = [("SET", "replaced", "second"), ("DEL", "removed"), ("HSET", "hash", ELEMENTS[200], "changed")]
WRITERS = 6  # Of the transactions that are open at the crash.
# These add a second writer, in the other region.
WRITES_IN_US = [
    ("SELECT", 1),
    ("RF.CONSISTENCY", "SET", "SCOPE", "global"),
    ("SADD", "set", "c"),
    ("INCRBYFLOAT", "counter", 1),
    ("HINCRBY", "hash", "sum", 2),
]
WRITES_OF_HINTS = [
    ("SELECT", 1),
    ("RF.CONSISTENCY", "SET", "W", 3, "sloppy", "SCOPE", "global"),
    *(("SET", key, "value") for key in HINTED),
]
READS = [
    ("GET", "string"),
    ("PEXPIRETIME", "expiring"),
    ("STRLEN", "large"),
    ("GETRANGE", "large", 65530, 65545),
    *(("GETRANGE", key, -10, -1) for key in ("blob", "paged", "large-expiring")),
    ("PEXPIRETIME", "large-expiring"),
    *((command, key) for command in ("GET", "PEXPIRETIME") for key in ("marked", "retimed")),
    ("LRANGE", "patched", -3, -1),
    ("EXISTS", "deleted"),
    ("GET", "counter"),
    ("MGET", "first", "second"),
    ("BITPOS", "sparse", 1),
    ("HGETALL", "small-hash"),
    ("HPEXPIRETIME", "small-hash", "FIELDS", 1, "field"),
    ("HLEN", "hash"),
    ("HGET", "hash", ELEMENTS[300]),
    ("HPEXPIRETIME", "field-ttls", "FIELDS", 2, *ELEMENTS[299:301]),
    ("LRANGE", "small-list", 0, -1),
    ("LRANGE", "list", 299, 300),
    ("SMEMBERS", "small-set"),
    ("SCARD", "set"),
    ("SISMEMBER", "set", ELEMENTS[300]),
    ("GEOHASH", "geo", "Berlin"),
    ("PFCOUNT", "hyperloglog"),
    ("ZRANGE", "zset", 299, 300, "WITHSCORES"),
    ("ZRANK", "zset", ELEMENTS[301]),
    ("XLEN", "stream"),
    ("XRANGE", "stream", "2", "4"),
    ("XRANGE", "stream", "150", "+"),
    ("XPENDING", "stream", "group"),
    ("XINFO", "GROUPS", "stream"),
    ("FCALL", "answer", 0),
    ("ACL", "DRYRUN", "app", "GET", "app:1"),
    ("ACL", "DRYRUN", "app", "LPOP", "queue"),
    ("AUTH", "app", "secret"),
    ("AUTH", "default", "password"),
    ("RF.CONFIG", "LIST"),
    ("MGET", "replaced", "removed"),
    ("HGET", "hash", ELEMENTS[200]),
    ("ACL", "GETUSER", "limited"),
    ("MEMORY", "USAGE", "string"),
    ("SELECT", 3),
    ("STRLEN", "cached-19"),
    ("SELECT", 1),
    ("RF.CONSISTENCY", "SET", "SCOPE", "global", "R", 3),
    ("GET", "string"),
    ("PEXPIRETIME", "string"),
    ("STRLEN", "largest-record"),
    ("PEXPIRETIME", "marked"),
    ("GET", "counter"),
    ("PEXPIRETIME", "counter"),
    ("SMISMEMBER", "set", "a", "b", "c"),
    ("HMGET", "hash", "field", "sum"),
    ("PEXPIRETIME", "hash"),
    ("ZRANGE", "zset", 0, -1, "WITHSCORES"),
    ("MGET", *HINTED),
    ("RF.CONSISTENCY", "SET", "default"),
    ("SELECT", 2),
    ("MGET", "flushed", "kept"),
]


class RegionalCluster(Cluster):
    """A new cluster, or the one that the directory `recording` holds."""

    def __init__(self, binary, recording=None, skew_library=None, clock_s=None):
        super().__init__(binary, sum(REGIONS.values()), OPTIONS, skew_library=skew_library, regions=REGIONS)
        self.clock_offset_s = 0 if clock_s is None else clock_s - time.time()
        self.password = "password"
        if recording is not None:
            # The nodes that have moved can find each other only by the addresses that they have stored.
            self.moved = json.loads((recording / "tokens.json").read_text()).get("moved", [])
            with tarfile.open(recording / "cluster.tar.xz") as archive:
                archive.extractall(self.directory)

    def wait_ready(self):
        for node in self.nodes:
            wait_until(lambda node=node: (node.status() or {}).get("ready"), f"{node.name} is ready")

    def subcommand(self, name, *words, index=0):
        """A consumer's position from an earlier run would show that the recorded cluster has gone back in time."""
        return run(
            [self.binary, name, "-h", self.nodes[index].host, *words],
            120,
            cwd=self.directory,
            env={**os.environ, "REDISCLI_AUTH": self.password, "XDG_STATE_HOME": self.directory},
        )


def call(link, command):
    """Return the reply to a command, which is repeated while the cluster is unavailable."""

    def attempt():
        reply = link.call(*command)
        return None if isinstance(reply, Error) and reply.word() in ("TRYAGAIN", "UNCERTAIN", "LOADING") else [reply]

    reply = wait_until(attempt, f"{command[:2]} is answered")[0]
    check(not isinstance(reply, Error), f"{command[:2]}: {reply}")
    return reply


def call_all(node, commands):
    with contextlib.closing(node.link(60)) as link:
        return [call(link, command) for command in commands]


def siblings(node, key):
    return sorted(
        fields(sibling)["value"].decode() for sibling in fields(call_all(node, [("RF.GET", key)])[0])["siblings"]
    )


def figure(node, name):
    return int(re.search(rf"\b{name}:(\d+)".encode(), call_all(node, [("INFO", "everything")])[0])[1])


def hints_pending(nodes):
    return sum(figure(node, "hints_pending") for node in nodes)


def anonymous(entry):
    """Drop the owner of a file, and RocksDB's informational logs, which name this machine."""
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return None if "/LOG" in entry.name else entry


def pair_of(writer):
    return f"left-{writer}", f"right-{writer}"


def kill_in_transactions(victim, others):
    """Kill a node while transactions commit. Its partitions lose their quorum, so the others cannot release their locks.
    Return how many transactions of each writer were acknowledged."""
    counts, is_over = [0] * WRITERS, threading.Event()

    def write(writer):
        commands = [("MULTI",), *(("INCR", key) for key in pair_of(writer)), ("EXEC",)]
        with contextlib.closing(others[writer % len(others)].link(60)) as link:
            while not is_over.is_set() and isinstance(link.pipeline(commands)[-1], list):
                counts[writer] += 1

    threads = [threading.Thread(target=write, args=(writer,), daemon=True) for writer in range(WRITERS)]
    for thread in threads:
        thread.start()
    wait_until(lambda: min(counts) >= 5, "every writer has committed")
    victim.pause()
    for node in others:
        wait_until(
            lambda node=node: not all(member["live"] for member in node.status()["members"]), f"{victim.name} is down"
        )
    victim.kill()
    is_over.set()
    for thread in threads:
        thread.join()
    return counts


def move_all(cluster):
    for node in cluster.nodes:
        node.terminate()
        cluster.move(node)
        node.start()
        cluster.wait_whole(60)
        cluster.wait_ready()


def lose_unsynced_commits(cluster, node):
    """Make a node believe that its power has failed under `sync = interval`. It records that in its store."""
    node.terminate()
    cluster.options = {**OPTIONS, "sync": "interval"}
    node.start()
    cluster.wait_ready()
    node.kill()
    os.unlink(note_of(node.directory))
    cluster.options = OPTIONS
    node.start()
    cluster.wait_ready()
    check("the last plain writes may be missing" in read_text(node.log), f"{node.name} has noticed the failure")


def record(binary, directory):
    with RegionalCluster(binary) as cluster:
        first, second, third, fourth = cluster.nodes
        cluster.wait_ready()
        cluster.subcommand("rebalance", "n2=2")
        lose_unsynced_commits(cluster, second)
        move_all(cluster)
        call_all(first, [("SET", "blob", "0123456789" * 7000)])
        wait_until(
            lambda: cluster.subcommand("compact") and list(pathlib.Path(first.directory).glob("store/*.blob")),
            "n1 has a blob file",
        )
        call_all(first, WRITES)
        call_all(third, WRITES_IN_US)
        causal, session = call_all(
            first, [("RF.GET", "causal"), ("RF.SESSION",), ("SET", "session", 1), ("RF.SESSION",)]
        )[::3]
        for node in (first, second):  # A restart moves the data into table files.
            node.terminate()
            node.start()
            cluster.wait_ready()
        call_all(first, WRITES_OF_HINTS)
        run(["age-keygen", "-o", "key"], cwd=cluster.directory)
        cluster.subcommand("backup", "--key-file", "key", "encrypted")
        cluster.subcommand("backup", "backup")
        cluster.subcommand("changes", "--now", "--once", "consumer")
        call_all(first, WRITES_OF_INCREMENT)
        check("increment" in (output := cluster.subcommand("backup", "backup")), f"the backup is incremental: {output}")
        replies = call_all(first, READS)
        # The data of n4 stays in the write-ahead log, and it misses the next writes.
        acknowledged = kill_in_transactions(fourth, [first, second, third])
        call_all(first, WRITES_OF_HINTS)
        check(hints_pending([third]) > 0, "n3 has hints for n4")
        level = first.status()["feature_level"]
        check(all(figure(node, "txn_locks") > 0 for node in (first, second)), "n1 and n2 have open transactions")
        first.kill()
        for node in (second, third):
            node.terminate()
        check(
            any(map(ends_in_zeros, pathlib.Path(cluster.directory).glob("n?/store/*.log"))),
            "a write-ahead log ends in zeros, for which TMPDIR must be on ext4 or XFS",
        )
        with tarfile.open(directory / "cluster.tar.xz", "w:xz") as archive:
            for name in ("backup", "encrypted", "key", *(node.name for node in cluster.nodes)):
                archive.add(os.path.join(cluster.directory, name), name, filter=anonymous)
    tokens = {
        "context": fields(causal)["context"].decode(),
        "session": session.decode(),
        "feature_level": level,
        "moved": [node.index for node in cluster.nodes],
        "acknowledged": acknowledged,
        "time_s": int(time.time()),
    }
    (directory / "tokens.json").write_text(f"{json.dumps(tokens, indent=1)}\n")
    (directory / "replies.jsonl").write_text(
        "".join(f"{json.dumps([command, repr(reply)])}\n" for command, reply in zip(READS, replies))
    )


def check_replies(node, recording, source):
    commands, expected = zip(*map(json.loads, (recording / "replies.jsonl").read_text().splitlines()))
    for command, reply, wanted in zip(commands, call_all(node, commands), expected):
        check_equal(
            repr(reply),
            wanted,
            f"{command} from the {source} of {recording.name} (see docs/internals/format-changes.md)",
        )
    check_equal(siblings(node, "siblings"), ["a", "b"], f"the siblings from the {source} of {recording.name}")
    count("upgrade_golden_replies", len(expected))


def has_exact_size(node):
    """Release 1.0 has stored no sizes, so 2.0.0 has estimated them until the scrub has read the keys."""
    info, keys = call_all(node, [("INFO", "databases"), ("KEYS", "*")])
    size = sum(call_all(node, [("MEMORY", "USAGE", key) for key in keys]))
    siblings_size = (
        int(re.search(rb"database0:.*?bytes=(\d+)", info)[1]) - size
    )  # MEMORY USAGE shows one value of a key.
    return 0 <= siblings_size < 100


def check_since_2_0(cluster, tokens):
    """Check what release 1.0 did not store."""
    first = cluster.nodes[0]
    level = max(tokens["feature_level"], BASE_LEVEL)
    check_equal([node.status()["feature_level"] for node in cluster.nodes], [level] * 4, "the feature level")

    for writer, acknowledged in enumerate(tokens["acknowledged"]):
        left, right = map(int, call_all(first, [("MGET", *pair_of(writer))])[0])
        check(
            left == right and left - acknowledged in (0, 1), f"{acknowledged} transactions have left {left} and {right}"
        )
    wait_until(lambda: not any(figure(node, "txn_locks") for node in cluster.nodes), "the open transactions have ended")

    lines = cluster.subcommand("changes", "--once", "consumer").splitlines()
    events = {
        (entry["event"], entry.get("key")) for entry in map(json.loads, filter(lambda line: line[:1] == "{", lines))
    }
    check(
        {("set", "replaced"), ("del", "removed"), ("set", "hash")} <= events and ("set", "zset") not in events,
        f"the consumer continues at its cursors: {events}",
    )
    check(
        "increment" in (output := cluster.subcommand("backup", "backup")),
        f"the backup continues at its cursors: {output}",
    )

    cluster.subcommand("undo-flush")
    check_equal(
        call_all(first, [("SELECT", 2), ("GET", "flushed"), ("LLEN", "flushed-list")])[1:],
        [b"value", len(ELEMENTS)],
        "the keys of the recorded flush",
    )

    call_all(first, [("SELECT", 3), *(("SET", f"newer-{number}", "x" * 1000) for number in range(200))])
    wait_until(
        lambda: call_all(first, [("SELECT", 3), ("EXISTS", *(f"cached-{number}" for number in range(20)))])[1] < 10,
        "the recorded limit evicts the recorded keys",
    )


def check_since_2_1(cluster):
    """Check what release 2.0 did not store."""
    output = cluster.subcommand("backup", "--verify", "--key-file", "key", "encrypted")
    check("is intact" in output and "warning" not in output, f"the encrypted backup is authenticated: {output}")
    call_all(cluster.nodes[0], [("ACL", "SETUSER", "stranger", "on", ">secret", "~*", "+@all", "-acl")])
    with contextlib.closing(cluster.nodes[0].link(60)) as link:
        call(link, ("AUTH", "stranger", "secret"))
        check(b"consumer" not in (row[0] for row in call(link, ("RF.CHANGES", "LIST"))), "the consumer has its owner")


def verify(binary, recording, skew_library=None):
    tokens = json.loads((recording / "tokens.json").read_text())
    clock_s = tokens["time_s"] + 60 if skew_library else None
    with RegionalCluster(binary, recording, skew_library, clock_s) as cluster:
        shutil.copytree(f"{cluster.directory}/backup", f"{cluster.directory}/recorded")
        first = cluster.nodes[0]
        cluster.wait_ready()
        check_equal([member["weight"] for member in first.status()["members"]], [1, 2, 1, 1], "the stored weights")
        wait_until(lambda: hints_pending(cluster.nodes) == 0, "the recorded hints are delivered")
        for node in cluster.nodes:
            check_replies(node, recording, "data directories")
        wait_until(lambda: has_exact_size(first), "the sizes are counted")
        for index in range(len(cluster.nodes)):
            cluster.subcommand(
                "repair", index=index
            )  # It computes the stored checksums again, and compares them with the peers.
        if skew_library:
            check_since_2_0(cluster, tokens)
        if tokens.get("feature_level", 0) >= 1:
            check_since_2_1(cluster)

        call_all(first, [("RF.SESSION", tokens["session"]), ("RF.SET", "causal", "b", "CONTEXT", tokens["context"])])
        check_equal(siblings(first, "causal"), ["b"], "the value after a write with the recorded context")

        check_equal(
            call_all(first, [("INCR", "counter"), ("SETNX", "deleted", 1), ("RPUSH", "list", "last")]),
            [42, 1, len(ELEMENTS) + 1],
            "transactions on the recorded keys",
        )

        call_all(first, [("FLUSHALL",), ("FUNCTION", "FLUSH"), ("ACL", "DELUSER", "app", "limited")])
        cluster.subcommand("backup", "--verify", "recorded")
        cluster.subcommand("restore", "--match", "sibling?", "recorded")
        check_equal(
            (call_all(first, [("KEYS", "*")]), siblings(first, "siblings")), ([[b"siblings"]], ["a", "b"]), "a part"
        )
        call_all(first, [("FLUSHALL",)])
        cluster.subcommand("restore", "--users", "missing", "recorded")
        check_replies(first, recording, "backup")
        for node in cluster.nodes:
            node.terminate()
            node.check_log()
            check(
                not re.search(
                    r"corrupt|malformed|damaged|unreadable|cannot be read|lost data", log := read_text(node.log)
                ),
                log,
            )


def body():
    binary = os.path.abspath(sys.argv[1])
    if sys.argv[2:3] == ["--record"]:
        record(binary, pathlib.Path(sys.argv[3]))
        return
    verify(binary, GOLDEN / "1.0-upgraded")  # Release 2.0.0 was killed as soon as it had upgraded these directories.
    for recording in sorted(GOLDEN.glob("[!1]*")):
        verify(binary, recording, skew_library=os.path.abspath(sys.argv[2]))


if __name__ == "__main__":
    enter_user_namespace()
    main(body)
