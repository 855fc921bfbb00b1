"""Checks the backup and the followers (copies.py) after a script has run.

*Contents* are {(database, key): (type, expiry, value)}, from an RDB file or from ordinary commands. The second
kind owes nothing to the snapshot reader, which backups and exports share.
"""

import contextlib
import datetime
import glob
import os
import random
import shutil
import subprocess
import time

from chaos.copies import compact, local_link
from chaos.copy_load import BANK_CASH, BANK_HASHES, BANK_SCORES, DATABASES, KEPT, SHORT_TTL_MS
from chaos.rdb import HASH, HASH_WITH_TTLS, LIBRARIES, LIST, SET, SORTED_SET, STREAM, STRING, read_rdb
from chaos.support.checks import Failed, check, count, shown
from chaos.support.processes import start_redis, stop, tail
from chaos.support.resp import Error, fields, served
from chaos.support.waiting import wait_until

FOLLOW_S = 60
DAMAGE_ROUNDS = 2
BATCH = 200
READS = {
    "string": ("GET",),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "hash": ("HGETALL",),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "stream": ("XINFO",),
    "none": ("EXISTS",),
}


# --- contents


def call_all(link, commands):
    """Pipeline commands that only read, and repeat those that are refused."""
    replies = [reply for at in range(0, len(commands), BATCH) for reply in link.pipeline(commands[at : at + BATCH])]
    # Excuse: The reads that compare a backup or a follower with its source are repeated if they are refused.
    return [served(link, *command) if isinstance(reply, Error) else reply for command, reply in zip(commands, replies)]


def comparable(link, key, kind, reply, has_field_ttls):
    """Convert the reply that has read a value to a form that is the same for all servers."""
    if kind == "set":
        return set(reply)
    if kind == "zset":
        return dict(zip(reply[::2], map(float, reply[1::2])))
    if kind == "hash":
        times = (
            served(link, "HPEXPIRETIME", key, "FIELDS", len(reply) // 2, *reply[::2])
            if has_field_ttls and reply
            else []
        )
        return dict(zip(reply[::2], zip(reply[1::2], [max(one, 0) for one in times] or [0] * len(reply))))
    if kind == "stream":
        stream = fields(reply)
        return [
            *stream["entries"],
            stream["last-generated-id"],
            stream["entries-added"],
            *(
                (
                    group["name"],
                    group["last-delivered-id"],
                    group["pending"],
                    sorted(fields(one)["name"] for one in group["consumers"]),
                )
                for group in map(fields, stream["groups"])
            ),
        ]
    return reply


def read_server(link, has_field_ttls):
    """Return the contents of a server whose data does not change."""
    with contextlib.closing(link):
        contents = {
            LIBRARIES: ("", -1, {fields(one)["library_code"] for one in served(link, "FUNCTION", "LIST", "WITHCODE")})
        }
        for database in DATABASES:
            served(link, "SELECT", database)
            keys = served(link, "KEYS", "*")
            kinds, expiries = (call_all(link, [(name, key) for key in keys]) for name in ("TYPE", "PEXPIRETIME"))
            replies = call_all(
                link,
                [
                    ("XINFO", "STREAM", key, "FULL", "COUNT", 0)
                    if kind == "stream"
                    else (READS[kind][0], key, *READS[kind][1:])
                    for key, kind in zip(keys, kinds)
                ],
            )
            for key, kind, expiry_ms, reply in zip(keys, kinds, expiries, replies):
                contents[database, key] = (kind, expiry_ms, comparable(link, key, kind, reply, has_field_ttls))
        return contents


def unexpired(contents, when):
    """Remove what had expired at the time of a snapshot. A node whose clock is behind can make a copy keep that."""
    # Excuse: A snapshot and its export may differ in the keys that had expired at its time.
    now_ms = round(datetime.datetime.fromisoformat(when.replace("Z", "+00:00")).timestamp() * 1000)
    kept = {}
    for key, (kind, expiry_ms, value) in contents.items():
        if kind == HASH_WITH_TTLS:
            kind, value = HASH, {
                field: one for field, one in value.items() if isinstance(one, bytes) or one[1] > now_ms
            }
        if not 0 <= expiry_ms <= now_ms and value != {}:
            kept[key] = (kind, expiry_ms, value)
    return kept


def described(entry, other):
    """Describe a key's state by what the other state lacks."""
    if entry is None:
        return "absent"
    kind, expiry_ms, value = entry
    if other is not None and other[0] == kind and not isinstance(value, bytes):
        mine, theirs = (list(one.items() if isinstance(one, dict) else one) for one in (value, other[2]))
        value = [item for item in mine if item not in theirs]
    return f"of type {kind}, expiry {expiry_ms} and size {len(entry[2])}, with {shown(value, 80)}"


def differences(contents, expected):
    return [
        f"{key} is {described(contents.get(key), expected.get(key))}, not {described(expected.get(key), contents.get(key))}"
        for key in sorted(contents.keys() | expected.keys())
        if contents.get(key) != expected.get(key)
    ]


def check_equal_contents(what, contents, expected, finding):
    finding.looked += 1
    found = differences(contents, expected)
    if found:
        finding.object(f"{what}: {len(found)} of {len(expected)} keys differ:\n" + "\n".join(found[:4]))


# --- the banks


def check_banks(what, contents, accounts, finding, database=0):
    """The money of the tellers, and that in the `accounts` of transactions.py, must each add up to zero."""

    def value(key, default):
        return contents.get((database, key.encode()), (None, None, default))[2]

    hashes = [value(key, None) for key in BANK_HASHES if value(key, None)]
    total = (
        sum(int(amount) for one in hashes for amount in one.values())
        + sum(value(BANK_SCORES, {}).values())
        + int(value(BANK_CASH, 0))
    )
    other_total = sum(int(value(key, 0)) for key in accounts)
    finding.looked += 1
    if (len(hashes), total, other_total) != (1, 0, 0):
        finding.object(f"{what} has {len(hashes)} hashes of accounts, and the totals {total} and {other_total}")


def check_recent(what, contents, transfers, began_ns, finding, database=0):
    """A snapshot that began after `began_ns` must have the transfers that were acknowledged until then."""
    for key, least in {key: number for when, key, number in transfers if when < began_ns}.items():
        finding.looked += 1
        stored = int(contents.get((database, key), (None, None, 0))[2])
        if stored < least:
            finding.object(f"{what} counts {stored} transfers in {key}, but {least} were acknowledged before it")


class CopyAudit:
    """The checks of one run. `finding` creates a Finding."""

    def __init__(self, copies, finding):
        self.copies, self.finding = copies, finding
        self.records, self.source = copies.records, copies.cluster.members()[0]
        self.random = random.Random(copies.load.seed)
        self.last = None  # The contents of the last snapshot.

    def tool(self, *words, password=""):
        result = subprocess.run(
            [self.copies.cluster.binary, *words],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            check=False,
            timeout=600,
            env={**os.environ, "REDISCLI_AUTH": password},
        )
        return result.returncode, result.stdout

    def require(self, *words, statuses=(0,), password=""):
        status, output = self.tool(*words, password=password)
        check(
            status in statuses and "corrupt" not in output,
            f"ringfort {' '.join(words)} has the status {status}:\n{output[-2000:]}",
        )
        return output

    def siblings(self, link):
        """Return the values of each key that has several, newest first."""
        with contextlib.closing(link):
            served(link, "SELECT", self.source.database)
            keys = served(link, "KEYS", "*:causal:*")
            replies = call_all(link, [("RF.GET", key) for key in keys])
        values = ([fields(one)["value"] for one in fields(reply)["siblings"]] for reply in replies)
        return {key: found for key, found in zip(keys, values) if len(found) > 1}

    def keys_with_siblings(self):
        return list(self.siblings(self.source.link(60)))

    def is_expected(self, tool, status):
        """The load can end with siblings, which Redis cannot hold. Its follower must then name those keys."""
        return (
            status == 0
            or status == 3
            and any(
                f'"{key.decode()}": only the newest sibling' in tail(tool.log, 100) for key in self.keys_with_siblings()
            )
        )

    def read(self, link):
        """Return the contents of a server, without the list in which a follower keeps the keys that have siblings."""
        return {
            name: entry
            for name, entry in read_server(link, self.records.has_field_ttls).items()
            if name == LIBRARIES
            or not (
                name[1].startswith(b"ringfort:work-list:")
                and entry[0] == "set"
                and entry[2] <= {b"m" + key for key in self.keys_with_siblings()}
            )
        }

    def export(self, when):
        """Export a snapshot of the backup, and return the path."""
        path = self.copies.path("restored.rdb")
        self.require("export", "--from", self.copies.location, "--at", when, path)
        return path

    def run(self):
        copies = self.copies
        self.check_followers()
        # The second snapshot from now begins after the last write.
        stored = len(copies.summaries())
        wait_until(
            lambda: len(copies.summaries()) >= stored + 2, lambda: f"the backup goes on:\n{tail(copies.backup.log)}"
        )
        running = self.finding("the backup and the followers outlived every fault of the cluster")
        running.looked = len(copies.tools())
        if copies.finish(copies.backup) != 0:
            running.object(f"the backup fails after SIGINT:\n{tail(copies.backup.log, 6)}")
        for message in copies.exits:
            running.object(message)
        for tool in copies.tools():
            tool.check_log()
        rows = [line.split()[:2] for line in self.require("backup", "--list", copies.location).splitlines()]
        times = [when for when, kind in rows if kind != "unfinished"]
        self.check_snapshots(times)
        self.check_restores(times)
        self.check_verify(times)

    # --- followers

    def check_followers(self):
        copies = self.copies
        time.sleep(max(0, copies.load.stopped + SHORT_TTL_MS / 1000 - time.monotonic()))
        copies.collect_canaries(renews=False)
        # Excuse: In a chaos test, a follower may get partitions whole, provided that it gets some as changes.
        self.finding("followers got partitions as changes, and not whole").looked = copies.canaries_count
        caught_up = self.finding("each follower has reached the contents of the source")
        deadline = time.monotonic() + FOLLOW_S
        source = self.read(self.source.link(60))
        for follower, port in copies.followers.items():
            # An uncertain write can still take effect.
            while (contents := self.read_changing(port)) != source and time.monotonic() < deadline:
                time.sleep(0.2)
                source = self.read(self.source.link(60))
            check_equal_contents(follower.name, contents or self.read(local_link(port)), source, caught_up)
        cut_over = self.finding("a follower that is interrupted exits with every acknowledged write")
        with contextlib.closing(self.source.link(60)) as link:
            for command in [("SELECT", KEPT), ("SETBIT", "sparse", 20_000_000 - 1, 1), ("MSET", *range(200))]:
                served(link, *command)
        statuses = [copies.finish(follower) for follower in copies.followers]
        source = self.read(self.source.link(60))
        for (follower, port), status in zip(copies.followers.items(), statuses):
            check_equal_contents(follower.name, self.read(local_link(port)), source, cut_over)
            is_redis = port != copies.target[0].port
            if not is_redis and self.siblings(local_link(port)) != self.siblings(self.source.link(60)):
                cut_over.object(f"{follower.name} has left other siblings than the source has")
            if not (self.is_expected(follower, status) if is_redis else status == 0):
                cut_over.object(f"{follower.name} has the exit status {status}:\n{tail(follower.log, 6)}")
        self.last = source

    def read_changing(self, port):
        """Return the contents of a target, or None if a key has changed while it was read."""
        try:
            return self.read(local_link(port))
        except Failed:
            return None

    # --- the backup

    def files_of(self, when, pattern="*"):
        return sorted(glob.glob(os.path.join(self.copies.location, f"{compact(when)}-{pattern}")))

    def check_snapshots(self, times):
        copies, summaries = self.copies, self.copies.summaries()
        equal = self.finding("each snapshot equals the export that was made with it")
        increments = self.finding("among them were increments that read no partition whole")
        balanced = self.finding("transfers balance in every snapshot")
        recent = self.finding("each snapshot has the transfers that were acknowledged before it")
        complete = self.finding("the snapshots had every type, and keys with TTLs")
        accounts = copies.load.transactions.accounts if copies.load.transactions else []
        for when in summaries.keys() - set(times):
            equal.object(f"the snapshot of {when} was reported, but is not listed")
        began_ns, seen = 0, set()
        for when in times:
            what, contents = f"the snapshot of {when}", read_rdb(self.export(when))
            if os.path.exists(copies.export_of(when)):
                check_equal_contents(
                    what, unexpired(contents, when), unexpired(read_rdb(copies.export_of(when)), when), equal
                )
                increments.looked += summaries.get(when, False)
                seen |= {(kind, expiry_ms > 0) for kind, expiry_ms, _ in contents.values()}
            check_banks(what, contents, accounts, balanced, self.source.database)
            check_recent(what, contents, self.records.transfers, began_ns, recent, self.source.database)
            began_ns = os.stat(self.files_of(when, "*.snapshot")[0]).st_mtime_ns
        complete.looked = len(seen)
        if not ({STRING, LIST, SET, HASH, SORTED_SET, STREAM} <= {kind for kind, _ in seen} and (STRING, True) in seen):
            complete.object(f"they had only these types, with or without a TTL: {sorted(seen)}")
        count("chaos_snapshots", len(times))
        count("chaos_increments", increments.looked)

    def restore(self, when):
        """Restore a snapshot into the cluster that a follower has left, and return its contents."""
        port = self.copies.target[0].port
        with contextlib.closing(local_link(port)) as link:
            served(link, "FLUSHALL")
            served(link, "FUNCTION", "FLUSH")
        self.require("restore", "-p", str(port), "--at", when, self.copies.location)
        return self.read(local_link(port))

    def check_restores(self, times):
        copies = self.copies
        check_equal_contents(
            "the last snapshot",
            self.restore(times[-1]),
            self.last,
            self.finding("a restore of the last snapshot equals the source"),
        )
        finding = self.finding("a restore of an earlier increment equals its export in a Redis server")
        increments = [
            when for when, is_true in copies.summaries().items() if is_true and os.path.exists(copies.export_of(when))
        ]
        for when in self.random.sample(increments, min(len(increments), 1)):
            redis, port = start_redis(copies.directory, "--dbfilename", os.path.basename(copies.export_of(when)))
            try:
                check_equal_contents(
                    f"the snapshot of {when}", self.restore(when), self.read(local_link(port)), finding
                )
            finally:
                stop(redis)

    def check_verify(self, times):
        """Damage or remove one file at a time. The ends of the chains are always tried, because no snapshot builds on them."""
        location = self.copies.location
        finding = self.finding("--verify accepts the backup, and finds each damaged or missing file")
        # A new chain, because the latest snapshot is also decoded, which would find most damage to its own.
        self.require(
            "backup",
            "-h",
            self.source.host,
            "-p",
            str(self.source.port),
            "--full",
            location,
            password=self.source.password,
        )
        self.require("backup", "--verify", location)
        files = [path for when in times for path in self.files_of(when)]
        trials = [
            (self.random.choice([path for path in files if path.endswith(kind)]), damage)
            for kind in (".data", ".snapshot") * DAMAGE_ROUNDS
            for damage in ("changed", "cut off", "removed")
        ]
        trials += [
            (path, "removed")
            for path in files
            if path.endswith(".snapshot")
            and not any("".join(os.path.basename(path).split("-")[1:3]) in other for other in os.listdir(location))
        ]
        for path, damage in trials:
            with damaged(path, damage, self.copies.path("intact"), self.random):
                status, output = self.tool("backup", "--verify", location)
            finding.looked += 1
            if status != 1:
                finding.object(f"{os.path.basename(path)} was {damage}, and the exit status is {status}: {output}")


@contextlib.contextmanager
def damaged(path, damage, spare, choice):
    """Damage a file for the time of a `with` block."""
    os.rename(path, spare)
    try:
        if damage != "removed":
            with open(shutil.copy(spare, path), "r+b") as file:
                at = choice.randrange(os.path.getsize(path))
                if damage == "cut off":
                    file.truncate(at)
                else:
                    os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, at)[0] ^ 1 << choice.randrange(8)]), at)
        yield
    finally:
        os.rename(spare, path)
