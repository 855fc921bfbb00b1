"""The workload `abandon`: clients that close their connections in the middle of a request.

Each *case* has new keys and a new connection. Some seconds after the close, an ordinary request reads what the case has
left, and deletes its keys. No abandoned write may then bring them back (guarantee 16).
"""

import collections
import contextlib
import re
import socket
import struct
import time

from chaos.client import OK
from chaos.collection_load import CollectionClient
from chaos.counters import read_info
from chaos.finding import SERVICE, Finding, Problem
from chaos.services import Workload, content, judge
from chaos.support.checks import shown
from chaos.support.resp import encode

PIPELINE = 30
LARGE_BYTES = 256 << 10
REPLIES = 8  # Together, they exceed the buffers of a socket.
LINGER_MAX_S = 0.04  # A client waits up to this long before it closes. That is about the time of one write.
REVISIT_NS = 10_000_000_000  # Guarantee 16 allows six seconds, by default.
RELEASE_S = 30
# These fields of INFO are 0 on a node without clients.
GAUGES = ("blocked_clients", "clients_queued", "client_memory_commands", "txn_in_flight", "txn_locks")

# `read` is the command that reads each of `keys`, and is_possible(replies) judges its replies.
Case = collections.namedtuple("Case", "what keys read is_possible")


def is_part_of_pipeline(text):
    """Return whether the appended numbers are those of complete commands, each at most once and in their order."""
    numbers = list(map(int, (text or b"").split()))
    return numbers == sorted(set(numbers)) and all(number < PIPELINE for number in numbers)


class Quitter(CollectionClient):
    """Each of its cases is a method that takes a name for keys, and returns a Case."""

    pace_s = 0.25

    def __init__(self, load, records, number):
        super().__init__(load, records, number)
        self.unread = collections.deque()  # (time of the close, Case)
        self.deleted = []  # The keys of the cases that have been read.

    def step(self):
        kinds = (self.pipeline, self.open_multi, self.whole_multi, self.blocking_move, self.upload, self.download)
        case = self.random.choice(kinds)(f"{self.records.prefix}{next(self.elements)}")
        if case is not None:
            self.unread.append((time.monotonic_ns(), case))
        if self.unread and time.monotonic_ns() > self.unread[0][0] + REVISIT_NS:
            self.revisit()

    def revisit(self):
        _, case = self.unread[0]
        outcome, replies, invoked = self.send(*((case.read, key) for key in case.keys))
        if outcome != OK:
            return
        self.unread.popleft()
        self.records.judge_case(case, replies, invoked)
        if self.send(("DEL", *case.keys))[0] == OK:
            self.deleted += case.keys

    @contextlib.contextmanager
    def abandoned(self, data):
        """Send `data` on a new connection, run the body, and close or reset the connection without reading a reply."""
        link = self.session.links[self.load.random_member(self.random)]
        link.close()
        with contextlib.suppress(OSError):
            connection = link.connect()
            if self.random.random() < 0.5:
                connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.call("CLIENT", "SETNAME", f"abandoned-{time.monotonic_ns()}")
            connection.send(data)
        connection, link.connection = link.connection, None
        with contextlib.closing(connection) if connection else contextlib.nullcontext():
            yield

    def abandon(self, data):
        with self.abandoned(data):
            time.sleep(self.random.choice((0, self.random.uniform(0, LINGER_MAX_S))))

    def pipeline(self, name):
        """The last command lacks its end."""
        self.abandon(b"".join(encode("APPEND", name, f"{number} ") for number in range(PIPELINE + 1))[:-2])
        return Case("a pipeline", [name], "GET", lambda replies: is_part_of_pipeline(*replies))

    def multi(self, name, end):
        keys = [f"{name}:a", f"{name}:b"]
        commands = [("WATCH", *keys), ("MULTI",), *(("INCR", key) for key in keys), *end]
        self.abandon(b"".join(encode(*command) for command in commands))
        return keys

    def open_multi(self, name):
        return Case("a MULTI without EXEC", self.multi(name, []), "GET", lambda replies: replies == [None, None])

    def whole_multi(self, name):
        keys = self.multi(name, [("EXEC",)])
        return Case("a transaction", keys, "GET", lambda replies: replies in ([None, None], [b"1", b"1"]))

    def blocking_move(self, name):
        """The element arrives just before the close, just after it, or never."""
        keys = [f"{name}:from", f"{name}:to"]
        command = encode("BLMOVE", *keys, "LEFT", "RIGHT", 0)
        moment = self.random.choice(("before", "after", "never"))
        with self.abandoned(command):
            time.sleep(self.random.uniform(0, LINGER_MAX_S))
            outcome = self.send(("RPUSH", keys[0], name))[0] if moment == "before" else None
        if moment == "after":
            outcome = self.send(("RPUSH", keys[0], name))[0]
        counts = {OK: (1,), None: (0,)}.get(outcome, (0, 1))
        return Case("a BLMOVE", keys, "LLEN", lambda lengths: sum(lengths) in counts)

    def upload(self, name):
        data = encode("SET", name, content(name, LARGE_BYTES))
        if self.random.random() < 0.7:
            self.abandon(data[: self.random.randrange(len(data))])
            return Case("a part of a large SET", [name], "GET", lambda replies: replies == [None])
        self.abandon(data)
        return Case("a large SET", [name], "GET", lambda replies: replies in ([None], [content(name, LARGE_BYTES)]))

    def download(self, _):
        """It changes no key."""
        self.abandon(encode("GET", self.records.large_key) * REPLIES)


def lingering(clients, since):
    """Return the lines of a CLIENT LIST whose connections were abandoned before the monotonic time `since`."""
    names = ((re.search(r" name=abandoned-(\d+) ", line), line) for line in clients.splitlines())
    return [line for found, line in names if found and int(found[1]) < since]


class Abandon(Workload):
    """One client abandons pipelines, transactions, blocking commands, and large requests and replies."""

    def __init__(self, load, numbers):
        self.prefix = f"{load.prefix}abandoned:"
        self.large_key = f"{self.prefix}large"
        self.finding = Finding("each abandoned request took effect at most once, and as a whole")
        self.clients = [Quitter(load, self, next(numbers))]
        # Excuse: With faults between the clients and the nodes, or with wrong clocks, a chaos test checks neither that
        # abandoned connections end, nor that their writes do. A close may never arrive.
        self.is_strict = not load.needs & {"client-cut", "client-proxy", "clocks"}
        if self.is_strict:
            self.recovery = Finding("the nodes closed the abandoned connections after each `heal`", SERVICE)

    def prepare(self, write):
        write([("SET", self.large_key, content(self.large_key, LARGE_BYTES))])

    def judge_case(self, case, replies, invoked=None):
        problem = None if case.is_possible(replies) else Problem(f"has {shown(replies)} after {case.what}")
        judge(self.finding, " and ".join(case.keys), problem, invoked)

    def aftereffects(self, members, since):
        for node in members:
            with contextlib.closing(node.link()) as link:
                try:
                    lines = lingering(link.call("CLIENT", "LIST").decode(), since)
                except (OSError, AttributeError):
                    lines = ["no reply"]
            yield from (f"CLIENT LIST on {node.name} has {line}" for line in lines)

    def audit(self, call):
        (client,) = self.clients
        for _, case in client.unread:
            reads = [(case.read, key) for key in case.keys]
            self.judge_case(case, call([("MULTI",), *reads, ("EXEC",)])[-1])
        deleted = client.deleted if self.is_strict else []
        for key, exists in zip(deleted, call([("EXISTS", key) for key in deleted])):
            judge(self.finding, key, Problem("has returned after its DEL") if exists else None)

    def audit_run(self, chaos, _):
        if not self.is_strict or chaos.copies:  # A follower is a client that stays.
            return []
        finding = Finding("the abandoned requests left no waiter, lock or memory behind (INFO)", SERVICE)
        deadline = time.monotonic() + RELEASE_S
        for node in chaos.cluster.members():
            finding.looked += len(GAUGES)
            while (left := leftovers_of(node)) and time.monotonic() < deadline:
                time.sleep(0.1)
            if left:
                finding.object(f"{node.name} has {', '.join(left)} without any client")
        return [finding]


def leftovers_of(node):
    with contextlib.closing(node.link(10)) as link:
        info = read_info(link, ["clients", "ringfort", "transactions"])
    values = {name: int(info[name]) for name in GAUGES}
    # Excuse: The receipts of forwarded transactions are no leftovers of abandoned requests. They stay until they expire.
    values["client_memory_commands"] -= int(info["txn_receipts_bytes"])
    return [f"{name}:{value}" for name, value in values.items() if value]
