"""The workload `shared-connections`: an application whose processes each send all their requests over one connection.

As with ioredis, a request does not wait for the replies to earlier ones. One that times out is repeated on the same
connection, while the node still works on the first attempt. The load thus grows when the node becomes slow.
"""

import collections
import heapq
import itertools
import select
import time

from chaos.client import OK, UNCERTAIN, UNREACHED, outcome_of
from chaos.collection_load import CollectionClient
from chaos.finding import SERVICE, Finding
from chaos.records import Counter
from chaos.services import Entry, Workload, judge
from chaos.support.resp import as_plain, encode, parse

TIMEOUT_NS = 1_000_000_000
ATTEMPTS = 3
BACK_OFF_NS = 100_000_000  # It doubles with each attempt.
GROUP, GROUP_INTERVAL_NS = 8, 400_000_000  # Each process begins this many requests at a time.
ENTRIES, ENTRY_BYTES = 20, 200
POLL_S = 0.05
RECOVERED_AFTER = 2 * GROUP  # Attempts in a row that have succeeded in time.


class Attempt:
    """A command that has been sent. on_end(outcome, reply, span) records and checks its result, however late."""

    def __init__(self, kind, entry, number):
        self.kind, self.entry, self.number = kind, entry, number
        self.command = self.on_end = None
        self.invoked = time.monotonic_ns()
        self.is_repeated = False


class Process(CollectionClient):
    """Uses one node while that is a member. The load does not depend on the replies, apart from the retries."""

    pace_s = 0

    def __init__(self, load, records, number, home):
        super().__init__(load, records, number)
        self.home = home
        self.link = self.session.links[home]
        self.entries = [Entry(records.prefix, f"{number}:{index}", ENTRY_BYTES) for index in range(ENTRIES)]
        self.sent = collections.deque()  # The attempts without a reply.
        self.received = b""
        self.retries = []  # A heap of (time, serial number, the arguments of a new Attempt).
        self.serials = itertools.count()
        self.next_group = 0

    def step(self):
        now = time.monotonic_ns()
        if now >= self.next_group and self.load.nodes[self.home].is_member:
            self.next_group = now + GROUP_INTERVAL_NS * self.load.slowdown
            kinds = self.random.choices((self.get, self.set, self.increment), (5, 2, 1), k=GROUP)
            for kind in kinds:
                self.begin(Attempt(kind, self.random.choice(self.entries), 1))
        for attempt in self.sent:
            if now > attempt.invoked + TIMEOUT_NS:
                self.repeat(attempt)
        while self.retries and self.retries[0][0] <= now:
            self.begin(Attempt(*heapq.heappop(self.retries)[2]))
        self.receive()

    def finish(self):
        deadline = time.monotonic() + self.load.timeout
        while self.sent and time.monotonic() < deadline:
            self.receive()
        self.disconnect()

    # --- the kinds of request, each of which returns the command and on_end of an Attempt

    def get(self, entry):
        newest = entry.sent

        def on_end(outcome, reply, span):
            if outcome == OK:
                judge(self.records.finding, entry.key, entry.problem_with(reply, newest), span[0])

        return ("GET", entry.key), on_end

    def set(self, entry):
        number = entry.begin()
        return ("SET", entry.key, entry.value(number)), lambda outcome, _, span: entry.end(number, outcome, span)

    def increment(self, _):
        counter = self.records.counter
        least = counter.begin(1) + 1

        def on_end(outcome, reply, span):
            if outcome == OK:
                judge(self.records.finding, counter.key, counter.problem(reply, least), span[0])
            counter.end(1, outcome, span)

        return ("INCR", counter.key), on_end

    # --- the connection

    def begin(self, attempt):
        attempt.command, attempt.on_end = attempt.kind(attempt.entry)
        try:
            connection = self.link.connect()
        except OSError:
            self.end(attempt, UNREACHED)
            return
        self.sent.append(attempt)
        try:
            connection.send(encode(*attempt.command))
        except OSError:
            self.disconnect()

    def receive(self):
        """Wait briefly for replies, and end their attempts."""
        if self.link.connection is None:
            time.sleep(POLL_S)
            return
        socket = self.link.connection.socket
        if not select.select([socket], [], [], POLL_S)[0]:
            return
        try:
            data = socket.recv(1 << 16)
        except OSError:
            data = b""
        if not data:
            self.disconnect()
        self.received += data
        while self.received:
            try:
                reply, size = parse(self.received, build=as_plain)
            except ValueError:
                break
            self.received = self.received[size:]
            self.end(self.sent.popleft(), outcome_of(reply), reply)

    def disconnect(self):
        self.link.close()
        self.received = b""
        while self.sent:
            self.end(self.sent.popleft(), UNCERTAIN)

    def end(self, attempt, outcome, reply=None):
        self.session.record(self.home, attempt.kind != self.get, [attempt.command], attempt.invoked, outcome, reply)
        attempt.on_end(outcome, reply, self.session.span())
        if outcome != OK:
            self.repeat(attempt)

    def repeat(self, attempt):
        if attempt.is_repeated or attempt.number == ATTEMPTS:
            return
        attempt.is_repeated = True
        due = time.monotonic_ns() + BACK_OFF_NS * 2 ** (attempt.number - 1) * self.random.uniform(0.5, 1.5)
        heapq.heappush(self.retries, (due, next(self.serials), (attempt.kind, attempt.entry, attempt.number + 1)))


def is_in_time(row):
    invoked, answered, _, _, outcome = row
    return outcome == OK and answered - invoked <= TIMEOUT_NS


def has_recovered(rows, since):
    """Return whether the last of these attempts (see Session.rows) were sent after `since`, and succeeded in time."""
    last = rows[-RECOVERED_AFTER:]
    return len(last) == RECOVERED_AFTER and all(row[0] > since and is_in_time(row) for row in last)


class SharedConnections(Workload):
    """One process for each node reads and writes its own keys, and increments a counter that all of them share."""

    def __init__(self, load, numbers):
        self.prefix = f"{load.prefix}shared:"
        self.counter = Counter(f"{self.prefix}counter")
        self.finding = Finding("each reply on a shared connection followed the commands before it")
        self.recovery = Finding("the application on shared connections recovered after each `heal`", SERVICE)
        self.clients = [Process(load, self, next(numbers), home) for home in range(len(load.nodes))]

    def aftereffects(self, members, since):
        for node in members:
            if not has_recovered(self.clients[node.index].session.rows, since):
                yield f"the requests on the connection to {node.name} still fail or time out"

    def audit(self, call):
        entries = [entry for client in self.clients for entry in client.entries]
        total, *values = call([("GET", record.key) for record in (self.counter, *entries)])
        judge(self.finding, self.counter.key, self.counter.problem(int(total or 0), self.counter.acknowledged))
        for entry, value in zip(entries, values):
            judge(self.finding, entry.key, entry.problem_with(value))

    def audit_run(self, chaos, _):
        rows = [row for client in self.clients for row in client.session.rows]
        late = sum(row[4] == OK and not is_in_time(row) for row in rows)
        failed = sum(row[4] != OK for row in rows)
        chaos.say(f"of {len(rows)} attempts on shared connections, {late} timed out, and {failed} failed")
        return []
