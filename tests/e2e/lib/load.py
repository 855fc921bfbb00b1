"""Clients that write unique values and know what each of their keys may hold.

Each client thread keeps to one node and to keys of its own. So the truth about a key is known from its
writer's replies: the last acknowledged value is there, or one whose outcome is unknown (UNCERTAIN, or
the connection broke before the reply). A value that was refused (TRYAGAIN and other errors: nothing was
applied) is never seen, nor an acknowledged one again once a later one is acknowledged.
"""

import random
import threading
import time

from cluster import Connection, Error, Failed, check

THREADS_PER_NODE = 2
HOT_KEYS = 40         # Per thread, written again and again.
FRESH_PART = 0.5      # Of writes go to a key of their own, written once.
ANSWER_S = 5
BURST = 10            # Operations of a client between two rests.


class KeyTruth:
    """What a key may hold, as its only writer knows."""

    def __init__(self):
        self.acknowledged = None
        self.unknown = set()
        self.refused = set()
        self.superseded = set()

    def problem(self, value):
        """Why the key must not hold this value; None when it may."""
        if value == self.acknowledged or value in self.unknown:
            return None
        if value in self.refused:
            return "a refused value"
        if value in self.superseded:
            return f"an old value; {self.acknowledged} was acknowledged after it"
        return f"neither the acknowledged {self.acknowledged} nor an unknown value"


class Client(threading.Thread):
    """One connection's worth of load. Its counters are read by the main thread."""

    rest_s = 0  # After every burst.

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
                except OSError:  # The node is down: dial again, not in a busy loop.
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
        truth.unknown.add(value)  # Until the reply says more, even if none comes.
        try:
            reply = connection.call("SET", key, value)
        except OSError:
            self.unknown += 1
            raise
        self.note(truth, value, reply)

    def note(self, truth, value, reply):
        """What a SET of a value was answered."""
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
    """All clients together. They make as much load as they can, unless they rest: then other tests get on."""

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
    """Read every key through every node and hold it against its truth. Return how many answers that
    were, and how many of them showed a write of unknown outcome."""
    truths = {key: truth for client in load.clients for key, truth in client.truths.items()}
    keys = list(truths)
    late = 0
    for node in cluster:
        connection = node.connect(30)
        for i in range(0, len(keys), 1000):
            part = keys[i:i + 1000]
            replies = connection.pipeline([("GET", key) for key in part])
            for key, reply in zip(part, replies):
                check(not isinstance(reply, Error), f"GET {key} through {node.name}: {reply}")
                value = None if reply is None else reply.decode()
                problem = truths[key].problem(value)
                check(problem is None, f"{key} through {node.name} is {value}: {problem}")
                late += value != truths[key].acknowledged
    return len(keys) * len(cluster.nodes), late
