#!/usr/bin/python3 -B
"""Starts three nodes on data directories that an earlier build wrote, and reads everything in them.

    stored_data.py RINGFORT [--record]

--record replaces golden/cluster.tar.xz and golden/replies.txt with those of this build.
"""

import contextlib
import os
import pathlib
import re
import sys
import tarfile

GOLDEN = pathlib.Path(__file__).resolve().parent / "golden"
sys.path.insert(0, str(GOLDEN.parents[1] / "chaos"))

from base import Error, check, count, fields, read_text, wait_until  # noqa: E402
from cluster import check_equal, main, run  # noqa: E402
from lab import enter_user_namespace  # noqa: E402
from nodes import Cluster  # noqa: E402

OPTIONS = {"partitions": 8, "disk-reserve": 0, "large-value-bytes": "4kb", "request-timeout-ms": 20000}
YEAR_2200_MS = 7258118400000
ELEMENTS = [f"element-{number:04}-{'x' * 40}" for number in range(400)]  # Enough for several pages.
LIBRARY = "#!lua name=golden\nredis.register_function('answer', function() return 42 end)"

WRITES = [
    ("SET", "string", "value"), ("SET", "expiring", "value", "PXAT", YEAR_2200_MS), ("SET", "large", "0123456789" * 7000),
    ("SET", "deleted", "value"), ("DEL", "deleted"), ("INCRBY", "counter", 41), ("MSET", "first", 1, "second", 2),
    ("RF.SET", "siblings", "a"), ("RF.SET", "siblings", "b"), ("HSET", "small-hash", "field", "value"),
    ("HSET", "hash", *(text for element in ELEMENTS for text in (element, "value"))),
    ("RPUSH", "list", *ELEMENTS), ("SADD", "set", *ELEMENTS),
    ("ZADD", "zset", *(text for number, element in enumerate(ELEMENTS) for text in (number / 4, element))),
    ("XADD", "stream", "1-1", "field", "value"), ("XGROUP", "CREATE", "stream", "group", 0),
    ("XREADGROUP", "GROUP", "group", "consumer", "STREAMS", "stream", ">"), ("PFADD", "hyperloglog", *ELEMENTS),
    ("FUNCTION", "LOAD", LIBRARY), ("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+get"),
    ("SELECT", 1), ("SET", "flushed", "value"), ("FLUSHDB",), ("SET", "kept", "value"),
]
READS = [
    ("GET", "string"), ("PEXPIRETIME", "expiring"), ("STRLEN", "large"), ("GETRANGE", "large", 65530, 65545),
    ("EXISTS", "deleted"), ("GET", "counter"), ("MGET", "first", "second"), ("HGETALL", "small-hash"),
    ("HLEN", "hash"), ("HGET", "hash", ELEMENTS[300]), ("LRANGE", "list", 299, 300), ("SCARD", "set"),
    ("SISMEMBER", "set", ELEMENTS[300]), ("ZRANGE", "zset", 299, 300, "WITHSCORES"), ("ZRANK", "zset", ELEMENTS[301]),
    ("XRANGE", "stream", "-", "+"), ("XPENDING", "stream", "group"), ("PFCOUNT", "hyperloglog"), ("FCALL", "answer", 0),
    ("ACL", "DRYRUN", "app", "GET", "app:1"), ("SELECT", 1), ("MGET", "flushed", "kept"),
]


class RecordedCluster(Cluster):
    def __enter__(self):
        with tarfile.open(GOLDEN / "cluster.tar.xz") as archive:
            archive.extractall(self.directory)
        return super().__enter__()


def wait_ready(cluster):
    for node in cluster.nodes:
        wait_until(lambda node=node: (node.status() or {}).get("ready"), f"{node.name} is ready")


def read(link, command):
    """Return the reply to a read, which is repeated while the cluster is unavailable."""
    def attempt():
        reply = link.call(*command)
        return None if isinstance(reply, Error) and reply.word() in ("TRYAGAIN", "UNCERTAIN", "LOADING") else [reply]
    return wait_until(attempt, f"{command} is answered")[0]


def replies(node):
    with contextlib.closing(node.link(60)) as link:
        siblings = sorted(fields(sibling)["value"] for sibling in fields(read(link, ("RF.GET", "siblings")))["siblings"])
        return [f"siblings: {siblings}", f"weights: {[member['weight'] for member in node.status()['members']]}",
                *(f"{' '.join(map(str, command))}: {read(link, command)!r}" for command in READS)]


def anonymous(entry):
    """Drop the owner of a file, and RocksDB's informational logs, which name this machine."""
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return None if "/LOG" in entry.name else entry


def record(binary):
    with Cluster(binary, 3, OPTIONS) as cluster:
        wait_ready(cluster)
        first = cluster.nodes[0]
        run([binary, "rebalance", "-h", first.host, "n2=2"], env={**os.environ, "REDISCLI_AUTH": cluster.password})
        link = first.link(60)
        for command in WRITES:
            check(not isinstance(reply := link.call(*command), Error), f"{command[:2]}: {reply}")
        (GOLDEN / "replies.txt").write_text("".join(f"{line}\n" for line in replies(first)))
        for node in cluster.nodes[:2]:  # A restart moves the data into table files.
            node.terminate()
            node.start()
            wait_ready(cluster)
        with tarfile.open(GOLDEN / "cluster.tar.xz", "w:xz") as archive:
            cluster.nodes[2].kill()  # Its data stays in the write-ahead log.
            for node in cluster.nodes[:2]:
                node.terminate()
            for node in cluster.nodes:
                archive.add(node.directory, node.name, filter=anonymous)


def verify(binary):
    expected = (GOLDEN / "replies.txt").read_text().splitlines()
    with RecordedCluster(binary, 3, OPTIONS) as cluster:
        wait_ready(cluster)
        for got, line in zip(replies(cluster.nodes[0]), expected, strict=True):
            check_equal(got, line, "a reply from the recorded data (see docs/operating/upgrade.md)")
        for node in cluster.nodes:
            node.terminate()
            node.check_log()
            check(not re.search(r"corrupt|unreadable|cannot be read|lost data", log := read_text(node.log)), log)
    count("upgrade_golden_replies", len(expected))


if __name__ == "__main__":
    enter_user_namespace()
    main(lambda: (record if "--record" in sys.argv else verify)(os.path.abspath(sys.argv[1])))
