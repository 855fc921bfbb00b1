"""Client threads that write unique values and track what each key may hold.

Each thread has its own keys, so its replies determine the state of a key. A key must hold the last
acknowledged value or the value of an uncertain write (-UNCERTAIN, or a disconnect before the
reply). A refused value must never appear, and neither may a value that an acknowledged write
replaced.
"""

import contextlib
import itertools
import math
import random
import threading
import time

from chaos.support.checks import Failed, check
from chaos.support.resp import Connection, Error, served
from chaos.support.waiting import wait_until

THREADS_PER_NODE = 2
HOT_KEYS = 40  # Keys per thread that are overwritten repeatedly.
FRESH_PART = 0.5  # Fraction of writes that go to a new key.
ANSWER_S = 5
BURST = 10  # Operations between two pauses.
AUDIT_KEYS = 100  # Reads in one pipeline.
# Excuse: A key may expire up to CLOCK_S early or late.
CLOCK_S = 1.0
PADDING = " and so on" * 10000  # The suffix of a large value. A KeyTruth leaves it out.
NEVER = (math.inf, math.inf)

numbers = itertools.count()  # Of the clients, so that no two loads share a key or a value.


def value_of(reply):
    return None if reply is None else reply.decode().removesuffix(PADDING)


class KeyTruth:
    """The values that a key may hold, according to its only writer."""

    def __init__(self):
        self.acknowledged = None
        self.unknown = set()
        self.refused = set()
        self.superseded = set()
        # The earliest and latest expiry time of a value. A deletion is a value that expired long ago.
        self.expiry = {}

    def problem(self, value, asked=0):
        """Return a message if a read that began at the time `asked` must not find `value`, or None."""
        possible = {held: self.expiry.get(held, NEVER) for held in (self.acknowledged, *self.unknown)}
        if value in possible:
            return None if asked <= possible[value][1] + CLOCK_S else "an expired value"
        if value is None and any(time.monotonic() >= earliest - CLOCK_S for earliest, _ in possible.values()):
            return None
        if value in self.refused:
            return "a refused value"
        if value in self.superseded:
            return f"an old value; {self.acknowledged} was acknowledged after it"
        return f"neither the acknowledged {self.acknowledged} nor an unknown value"


class CounterTruth:
    """The numbers of increments of a key, according to its only writer."""

    def __init__(self):
        self.acknowledged = self.unknown = 0

    def problem(self, value, _asked=0):
        if 0 <= int(value or 0) - self.acknowledged <= self.unknown:
            return None
        return f"{self.acknowledged} increments were acknowledged, and {self.unknown} are uncertain"


class Client:
    """Generates load on one connection to one node. The main thread reads its counters."""

    rest_s = 0  # Pause after each burst.

    def __init__(self, node, number):
        self.node = node
        self.number = number
        self.random = random.Random(number)
        self.truths = {}
        self.sequence = 0
        self.writes = self.reads = self.refused = self.unknown = self.failed_reads = 0
        self.is_stopping = False
        self.failure = self.thread = None

    def errors(self):
        return self.refused + self.unknown + self.failed_reads

    def operations(self):
        return self.writes + self.reads + self.errors()

    def connect(self):
        return Connection(self.node.port, ANSWER_S)

    def run(self):
        try:
            while not self.is_stopping:
                try:
                    with self.connect() as connection:
                        while not self.is_stopping:
                            self.step(connection)
                            if self.rest_s and self.operations() % BURST == 0:
                                time.sleep(self.rest_s)
                except OSError:  # The node is down. Reconnect after a pause.
                    time.sleep(0.01)
        except Exception as failure:  # Load.check raises it in the main thread.
            self.failure = failure

    def step(self, connection):
        if self.random.random() < 0.5 or not self.truths:
            self.write(connection)
        else:
            self.read(connection, self.random.choice(list(self.truths)))

    def write(self, connection):
        """Set a new or a hot key, and return it."""
        if self.random.random() < FRESH_PART:
            key = f"fresh:{self.number}:{self.sequence + 1}"
        else:
            key = f"hot:{self.number}:{self.random.randrange(HOT_KEYS)}"
        self.set(connection, key)
        return key

    def set(self, connection, key, life_s=math.inf, is_large=False):
        """Write a new value that expires after `life_s`. If that is 0, delete the key."""
        self.sequence += 1
        value = f"{self.number}-{self.sequence}"
        command = ["SET", key, value + PADDING * is_large]
        truth = self.truths.setdefault(key, KeyTruth())
        truth.unknown.add(value)  # Uncertain until a reply arrives.
        if life_s == 0:
            command, truth.expiry[value] = ["DEL", key], (-math.inf, -math.inf)
        elif life_s < math.inf:
            command += ["PX", int(life_s * 1000)]
            truth.expiry[value] = (time.monotonic() + life_s, math.inf)
        try:
            reply = connection.call(*command)
        except OSError:
            self.unknown += 1
            raise
        if 0 < life_s < math.inf and reply == "OK":
            truth.expiry[value] = (truth.expiry[value][0], time.monotonic() + life_s)
        self.note(truth, value, "OK" if life_s == 0 and reply in (0, 1) else reply)

    def increment(self, connection, key):
        truth = self.truths.setdefault(key, CounterTruth())
        truth.unknown += 1
        reply = connection.call("INCR", key)
        if isinstance(reply, Error):
            truth.unknown -= reply.word() != "UNCERTAIN"
            return
        truth.unknown -= 1
        truth.acknowledged += 1
        check(truth.problem(reply) is None, f"INCR {key} answers {reply}: {truth.problem(reply)}")

    def note(self, truth, value, reply):
        """Record the reply to a SET."""
        if reply == "OK":
            truth.unknown.discard(value)
            if truth.acknowledged is not None:
                truth.superseded.add(truth.acknowledged)
            truth.acknowledged = value
            self.writes += 1
        elif isinstance(reply, Error) and reply.word() == "UNCERTAIN":
            self.unknown += 1
        elif isinstance(reply, Error):
            truth.unknown.discard(value)
            truth.refused.add(value)
            self.refused += 1
        else:
            raise Failed(f"SET answers {reply!r}")

    def read(self, connection, key):
        asked = time.monotonic()
        try:
            reply = connection.call("GET", key)
        except OSError:
            self.failed_reads += 1
            raise
        if isinstance(reply, Error):
            self.failed_reads += 1
            return
        value = value_of(reply)
        problem = self.truths.get(key, KeyTruth()).problem(value, asked)
        if problem is not None:
            raise Failed(f"GET {key} through {self.node.name} is {value}: {problem}")
        self.reads += 1


class StrictClient(Client):
    """Also expects that no uncertain write takes effect after a later write was acknowledged.

    That is more than guarantee 16 promises when a node returns that alone has stored a write."""

    def note(self, truth, value, reply):
        super().note(truth, value, reply)
        if reply == "OK":
            truth.superseded |= truth.unknown
            truth.unknown.clear()


class RoamingClient(StrictClient):
    """Moves from node to node. The list `nodes` may change meanwhile."""

    def __init__(self, nodes, number):
        super().__init__(nodes[0], number)
        self.nodes = nodes

    def connect(self):
        self.node = self.random.choice(list(self.nodes))
        return super().connect()

    def step(self, connection):
        super().step(connection)
        if self.operations() % 50 == 0:
            raise ConnectionAbortedError("it is the turn of another node")


class Load:
    """All client threads. They run at full speed unless `rest_s` leaves CPU for other tests."""

    def __init__(self, cluster, kind=Client, rest_s=0, threads=THREADS_PER_NODE):
        """Start `threads` clients for each element of `cluster`, which is the first argument of `kind`."""
        self.clients = [kind(node, next(numbers)) for node in cluster for _ in range(threads)]
        for client in self.clients:
            client.rest_s = rest_s
        self.start()

    def start(self):
        """Start the clients. After `stop`, they continue with what they know."""
        for client in self.clients:
            client.is_stopping = False
            client.thread = threading.Thread(target=client.run, daemon=True)
            client.thread.start()

    def wait_for_writes(self, count):
        """Wait until `count` more writes of each client have been acknowledged."""
        goals = [client.writes + count for client in self.clients]

        def is_reached():
            self.check()
            return all(client.writes >= goal for client, goal in zip(self.clients, goals))

        wait_until(
            is_reached, lambda: f"the clients write; their errors: {[client.errors() for client in self.clients]}"
        )

    def of_others(self, victim):
        return [client for client in self.clients if client.node is not victim]

    def check(self):
        for client in self.clients:
            if client.failure is not None:
                raise client.failure

    def stop(self):
        for client in self.clients:
            client.is_stopping = True
        for client in self.clients:
            client.thread.join(3 * ANSWER_S)
            check(not client.thread.is_alive(), "a client thread ends")
        self.check()


def audit(cluster, load, retries=True):
    """Read every key through every node and check it against its truth. Without `retries`, an
    error reply fails the audit.

    Return the number of replies, and the number that showed an uncertain write."""
    truths = {key: truth for client in load.clients for key, truth in client.truths.items()}
    keys = list(truths)
    late = 0
    for node in cluster:
        with Connection(node.port, 30) as connection:
            for i in range(0, len(keys), AUDIT_KEYS):
                part, asked = keys[i : i + AUDIT_KEYS], time.monotonic()
                replies = connection.pipeline([("GET", key) for key in part])
                for key, reply in zip(part, replies):
                    if isinstance(reply, Error):  # A busy machine can stall a replica for longer than the timeout.
                        check(retries, f"GET {key} through {node.name}: {reply}")
                        reply = served(connection, "GET", key)
                    value = value_of(reply)
                    problem = truths[key].problem(value, asked)
                    check(problem is None, f"{key} through {node.name} is {value}: {problem}")
                    late += value != truths[key].acknowledged
    return len(keys) * len(list(cluster)), late


@contextlib.contextmanager
def under_load(cluster):
    """Run two RoamingClients during a `with` block. Then audit their keys through the nodes that
    the cluster has by then."""
    load = Load([cluster.nodes], RoamingClient)
    try:
        load.wait_for_writes(200)
        yield load
    finally:
        load.stop()
    audit(cluster, load, retries=False)
