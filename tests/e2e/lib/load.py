"""Client threads that write unique values and track what each key may hold.

Each thread uses one node and its own keys, so its replies determine the state of a key. A key must
hold the last acknowledged value or the value of an uncertain write (-UNCERTAIN, or a disconnect
before the reply). A refused value must never appear, and neither may a value that an acknowledged
write replaced.
"""

import random
import threading
import time

from cluster import Connection, Error, Failed, check, served

THREADS_PER_NODE = 2
HOT_KEYS = 40         # Keys per thread that are overwritten repeatedly.
FRESH_PART = 0.5      # Fraction of writes that go to a new key.
ANSWER_S = 5
BURST = 10            # Operations between two pauses.


class KeyTruth:
    """The values that a key may hold, according to its only writer."""

    def __init__(self):
        self.acknowledged = None
        self.unknown = set()
        self.refused = set()
        self.superseded = set()

    def problem(self, value):
        """Return a message if the key must not hold `value`, or None."""
        if value == self.acknowledged or value in self.unknown:
            return None
        if value in self.refused:
            return "a refused value"
        if value in self.superseded:
            return f"an old value; {self.acknowledged} was acknowledged after it"
        return f"neither the acknowledged {self.acknowledged} nor an unknown value"


class Client(threading.Thread):
    """Generates load on one connection. The main thread reads its counters."""

    rest_s = 0  # Pause after each burst.

    def __init__(self, node, number):
        super().__init__(daemon=True)
        self.node = node
        self.number = number
        self.random = random.Random(number)
        self.truths = {}
        self.sequence = 0
        self.writes = self.reads = self.refused = self.unknown = self.failed_reads = 0
        self.is_stopping = False
        self.failure = None

    def errors(self):
        return self.refused + self.unknown + self.failed_reads

    def operations(self):
        return self.writes + self.reads + self.errors()

    def run(self):
        try:
            while not self.is_stopping:
                try:
                    with Connection(self.node.port, ANSWER_S) as connection:
                        while not self.is_stopping:
                            self.step(connection)
                            if self.rest_s and self.operations() % BURST == 0:
                                time.sleep(self.rest_s)
                except OSError:  # The node is down. Reconnect after a pause.
                    time.sleep(0.01)
        except Failed as failure:
            self.failure = failure

    def step(self, connection):
        if self.random.random() < 0.5 or not self.truths:
            self.write(connection)
        else:
            self.read(connection, self.random.choice(list(self.truths)))

    def write(self, connection):
        self.sequence += 1
        if self.random.random() < FRESH_PART:
            key = f"fresh:{self.number}:{self.sequence}"
        else:
            key = f"hot:{self.number}:{self.random.randrange(HOT_KEYS)}"
        value = f"{self.number}-{self.sequence}"
        truth = self.truths.setdefault(key, KeyTruth())
        truth.unknown.add(value)  # Uncertain until a reply arrives.
        try:
            reply = connection.call("SET", key, value)
        except OSError:
            self.unknown += 1
            raise
        self.note(truth, value, reply)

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
        try:
            reply = connection.call("GET", key)
        except OSError:
            self.failed_reads += 1
            raise
        if isinstance(reply, Error):
            self.failed_reads += 1
            return
        value = None if reply is None else reply.decode()
        problem = self.truths[key].problem(value)
        if problem is not None:
            raise Failed(f"GET {key} through {self.node.name} is {value}: {problem}")
        self.reads += 1


class Load:
    """All client threads. They run at full speed unless `rest_s` leaves CPU for other tests."""

    def __init__(self, cluster, kind=Client, rest_s=0):
        self.clients = [kind(node, index * THREADS_PER_NODE + i)
                        for index, node in enumerate(cluster) for i in range(THREADS_PER_NODE)]
        for client in self.clients:
            client.rest_s = rest_s
            client.start()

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
            client.join(2 * ANSWER_S)
            check(not client.is_alive(), "a client thread ends")
        self.check()


def audit(cluster, load):
    """Read every key through every node and check it against its KeyTruth.

    Return the number of replies, and the number that showed an uncertain write."""
    truths = {key: truth for client in load.clients for key, truth in client.truths.items()}
    keys = list(truths)
    late = 0
    for node in cluster:
        connection = node.connect(30)
        for i in range(0, len(keys), 1000):
            part = keys[i:i + 1000]
            replies = connection.pipeline([("GET", key) for key in part])
            for key, reply in zip(part, replies):
                if isinstance(reply, Error):  # A busy machine can stall a replica for longer than the timeout.
                    reply = served(connection, "GET", key)
                value = None if reply is None else reply.decode()
                problem = truths[key].problem(value)
                check(problem is None, f"{key} through {node.name} is {value}: {problem}")
                late += value != truths[key].acknowledged
    return len(keys) * len(list(cluster)), late
