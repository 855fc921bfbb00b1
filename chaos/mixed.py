"""The workload `mixed`: causal writes, plain writes, TTL changes, renames, deletes and flushes on the same keys.

It uses four databases, because a sloppy quorum needs the level `quorum`, RENAME needs `linearizable`, and a flush
destroys the evidence of all earlier losses. For the last reason too, a key gets only a few writes, and is then left alone.
mixed_checks.py has the rules.
"""

import contextlib
import dataclasses
import itertools
import math
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from chaos.client import OK, REFUSED, Link, Session, operation_of, outcome_of
from chaos.collection_load import CollectionClient
from chaos.counters import read_info
from chaos.finding import Finding
from chaos.mixed_checks import ANY, CAUSAL, MOVE, PLAIN, TOUCH, History, Read, Write
from chaos.services import Workload
from chaos.support.resp import Error, fields
from chaos.support.waiting import wait_until

if TYPE_CHECKING:
    from chaos.chaos import Chaos
    from chaos.workload import Load

# The number of each database, whether it has a sloppy quorum or else is linearizable, and whether it is flushed.
DATABASES = [(7, True, False), (8, True, True), (9, False, False), (10, False, True)]
CLIENTS_PER_DATABASE = 2
KEYS_IN_USE = 48  # In each database.
WRITES_PER_KEY = 6  # On average.
WRITES_PER_FLUSH = 150
CONTEXTS_KEPT = 3  # A causal write uses one of the latest contexts of its key, as a device with an old copy does.
LONG_TTL_S = 30 * 365 * 86400  # No `clock` step can make a value expire.
SHORT_TTL_MS = 300
SHORT_LIVED = "-short"  # The end of a value that is written with SHORT_TTL_MS.
# Excuse: With a sloppy quorum, the workload `mixed` lets a plain write swap with another write of its key if the two
# are within half a second. Only their timestamps order them, and a busy node reads its clock once for many requests.
SLOPPY_SLACK_NS = 500_000_000
SETTLE_S = 60
BATCH = 100
# Relative frequencies of the operations.
MIX = {"read": 30, "causal_set": 22, "causal_delete": 8, "set": 12, "delete": 10, "touch": 12, "rename": 6}


@dataclasses.dataclass
class Key:
    name: str
    writes: list[Write] = dataclasses.field(default_factory=list)
    reads: list[Read] = dataclasses.field(default_factory=list)
    contexts: list[tuple[bytes, frozenset[str]]] = dataclasses.field(default_factory=list)  # With their values.


class Database:
    """The keys of one database, which its clients share."""

    def __init__(self, prefix: str, number: int, is_sloppy: bool, is_flushed: bool) -> None:
        self.prefix = f"{prefix}mixed:{number}:"
        self.number, self.is_sloppy, self.is_flushed = number, is_sloppy, is_flushed
        self.numbers = itertools.count()
        self.keys: list[Key] = []
        self.in_use = [self.new_key() for _ in range(KEYS_IN_USE)]
        self.flushes: list[Write] = []
        self.writes_since_flush = WRITES_PER_FLUSH - KEYS_IN_USE // 2  # Even a short run has a flush.

    def new_key(self) -> Key:
        key = Key(f"{self.prefix}{next(self.numbers)}")
        self.keys.append(key)
        return key


def values_of(reply: list) -> frozenset[str]:
    return frozenset(fields(sibling)["value"].decode() for sibling in fields(reply)["siblings"])


def text_of_values(values: frozenset[str]) -> str:
    return "{" + " ".join(sorted(values)) + "}"


def ttl_ns_of(value: str | None) -> float:
    return SHORT_TTL_MS * 1e6 if value and value.endswith(SHORT_LIVED) else math.inf


class MixedClient(CollectionClient):
    """Sends each request to a random member. Half of them concern the same key as the request before."""

    session: Session

    pace_s = 0.03

    def __init__(self, load: "Load", records: Database, number: int) -> None:
        super().__init__(load, records, number)
        for link in self.session.links:
            link.database = records.number
        self.mix = {name: weight for name, weight in MIX.items() if name != "rename" or not records.is_sloppy}
        self.place = 0  # In Database.in_use.
        self.node = 0

    def step(self) -> None:
        database = self.records
        members = [node for node in self.load.nodes if node.is_member]
        self.node = self.random.choice([node for node in members if node.should_run] or members).index
        if self.random.random() < 0.5:
            self.place = self.random.randrange(KEYS_IN_USE)
        if database.is_flushed and database.writes_since_flush >= WRITES_PER_FLUSH:
            self.flush()
        (name,) = self.random.choices(list(self.mix), list(self.mix.values()))
        getattr(self, f"do_{name}")(database.in_use[self.place])

    def request(self, is_write: bool, *commands: tuple) -> tuple[str, Any]:
        outcome, reply, _ = self.session.request_all(self.node, is_write, commands)
        return outcome, reply

    def record(self, key: Key, kind: str, outcome: str, value: str | None = None, **more: Any) -> None:
        """Add the last request to the writes of a key. Each one that succeeds can be the key's last."""
        key.writes.append(Write(kind, *self.session.span(), outcome, value, ttl_ns=ttl_ns_of(value), **more))
        database = self.records
        if outcome == OK:
            database.writes_since_flush += 1
            if key is database.in_use[self.place] and self.random.randrange(WRITES_PER_KEY) == 0:
                database.in_use[self.place] = database.new_key()

    def new_value(self) -> tuple:
        """Return a unique value, followed by the arguments for its TTL."""
        value, dice = next(self.elements), self.random.random()
        if dice < 0.1:
            return value + SHORT_LIVED, "PX", SHORT_TTL_MS
        return (value, "EX", LONG_TTL_S) if dice < 0.6 else (value,)

    def do_read(self, key: Key) -> None:
        outcome, reply = self.request(False, ("RF.GET", key.name))
        if outcome == OK:
            values = values_of(reply)
            self.session.reword(reply=text_of_values(values))
            key.reads.append(Read(*self.session.span(), values, is_fresh=not self.records.is_sloppy))
            key.contexts = [*key.contexts, (fields(reply)["context"], values)][-CONTEXTS_KEPT:]

    def write_causally(self, key: Key, value: str | None, *command: Any) -> None:
        context, seen = self.random.choice(key.contexts) if key.contexts else (None, frozenset())
        outcome, _ = self.request(True, (*command, "CONTEXT", context) if context else command)
        self.session.reword(command=f"{' '.join(map(str, command))} (has seen {text_of_values(seen)})")
        self.record(key, CAUSAL, outcome, value, seen=seen)

    def do_causal_set(self, key: Key) -> None:
        value, *ttl = self.new_value()
        self.write_causally(key, value, "RF.SET", key.name, value, *ttl)

    def do_causal_delete(self, key: Key) -> None:
        if not key.contexts:
            self.do_read(key)
        if key.contexts:
            self.write_causally(key, None, "RF.DEL", key.name)

    def do_set(self, key: Key) -> None:
        value, *ttl = self.new_value()
        self.record(key, PLAIN, self.request(True, ("SET", key.name, value, *ttl))[0], value)

    def do_delete(self, key: Key) -> None:
        self.record(key, PLAIN, self.request(True, ("DEL", key.name))[0])

    def do_touch(self, key: Key) -> None:
        name, *more = self.random.choice([("EXPIRE", LONG_TTL_S), ("GETEX", "EX", LONG_TTL_S), ("PERSIST",)])
        self.record(key, TOUCH, self.request(True, (name, key.name, *more))[0])

    def do_rename(self, source: Key) -> None:
        """The GET in the same transaction tells which value has moved."""
        target = self.random.choice([key for key in self.records.in_use if key is not source])
        commands = ("MULTI",), ("RENAME", source.name, target.name), ("GET", target.name), ("EXEC",)
        outcome, replies = self.request(True, *commands)
        value = ANY
        if outcome == OK and isinstance(replies[0], Error):
            outcome = REFUSED if "no such key" in replies[0] else outcome_of(replies[0])
        elif outcome == OK:
            value = replies[1].decode()
            source.reads.append(Read(*self.session.span(), frozenset([value]), is_whole=False))
        self.record(target, PLAIN, outcome, value, is_copy=True)
        self.record(source, MOVE, outcome, value)

    def flush(self) -> None:
        """An uncertain flush would explain every later loss, so wait until the node reaches all partitions."""
        database = self.records
        database.writes_since_flush -= WRITES_PER_FLUSH // 10
        status = self.session.links[self.node].status()
        if status and status["partitions_reachable"] == status["partitions"]:
            database.writes_since_flush = 0
            outcome, _ = self.request(True, ("FLUSHDB",))
            database.flushes.append(Write(PLAIN, *self.session.span(), outcome))


def has_no_hints(link: Link) -> bool:
    return read_info(link, ["hints"])["hints_pending"] == "0"


class Mixed(Workload):
    needs_transactions = False
    # Excuse: A chaos test does not judge the errors that the workload `mixed` gets at nodes without a fault.
    may_get_errors = True
    options = {
        f"db.{number}.{name}": value
        for number, is_sloppy, _ in DATABASES
        for name, value in (
            ("consistency", "quorum" if is_sloppy else "linearizable"),
            ("sloppy-quorum", "yes" if is_sloppy else "no"),
        )
    }
    database_numbers = tuple(number for number, _, _ in DATABASES)

    def __init__(self, load: "Load", numbers: Iterator[int]) -> None:
        self.load = load
        self.databases = [Database(load.prefix, *settings) for settings in DATABASES]
        self.clients = [
            MixedClient(load, database, next(numbers))
            for database in self.databases
            for _ in range(CLIENTS_PER_DATABASE)
        ]
        self.disks_lost = 0  # When the cluster was last healed.
        self.may_lose = False

    def on_healed(self, chaos: "Chaos") -> None:
        """Read every key from all its replicas. Once the hints are delivered, such a read misses no write."""
        # Excuse: The workload `mixed` allows lost and revived values if W disks were lost between two heals.
        self.may_lose |= chaos.disks_lost - self.disks_lost >= chaos.consistency.w
        self.disks_lost = chaos.disks_lost
        members = chaos.cluster.members()
        for node in members:
            with contextlib.closing(node.link(SETTLE_S)) as link:
                wait_until(lambda: has_no_hints(link), f"{node.name} has delivered its hints", SETTLE_S)
        copies, _, _ = chaos.cluster_quorum()
        for database in self.databases:
            node, keys = members[database.number % len(members)], list(database.keys)
            with contextlib.closing(node.link(SETTLE_S)) as link:
                link.database = database.number
                for at in range(0, len(keys), BATCH):
                    left = keys[at : at + BATCH]
                    wait_until(lambda: self.read(node, link, left, copies), lambda: f"{left[0].name} is read", SETTLE_S)

    def read(self, node: Any, link: Link, left: list[Key], copies: int) -> bool:
        """Read keys, and remove those from `left` whose read has succeeded. Return whether all have."""
        commands = [("RF.WITH", "R", copies, "RF.GET", key.name) for key in left]
        starts = [time.monotonic_ns() for _ in left]  # Each request is known by its time.
        replies = link.pipeline(commands)
        answered = time.monotonic_ns()
        for key, command, invoked, reply in zip(list(left), commands, starts, replies):
            if outcome_of(reply) == OK:
                values = values_of(reply)
                key.reads.append(Read(invoked, answered, values))
                self.load.final_reads.append(
                    operation_of(invoked, answered, node, OK, [command], text_of_values(values))
                )
                left.remove(key)
        return not left

    def audit_run(self, chaos: "Chaos", is_timed: bool) -> list[Finding]:
        self.on_healed(chaos)
        lost = Finding("mixed causal and ordinary commands lost no value")
        revived = Finding("mixed causal and ordinary commands revived no value")
        clocks_ns = (max(chaos.clock_offsets_s) - min(chaos.clock_offsets_s)) * 1e9
        for database in self.databases:
            for key in database.keys:
                writes = key.writes + database.flushes
                history = History(writes, key.reads, SLOPPY_SLACK_NS * database.is_sloppy, clocks_ns)
                for finding, problems in (lost, history.lost()), (revived, history.revived()):
                    finding.looked += len(history.acknowledged())
                    for problem in problems:
                        finding.judge(problem.about(key.name), self.may_lose)
        return [lost, revived]
