"""The clients of the soak test. They send requests at a fixed rate, and check every reply.

A request may fail only if its own node is down or starting, and is then repeated through the next node. Each key has
one client, so exactly one reply is correct, apart from the moment of an expiry. Latency counts from the time when a
request was due, and includes its repetitions.
"""

import collections
import random
import threading
import time

from chaos.support.checks import check, shown
from chaos.support.resp import Connection, Error
from tests.soak.dataset import DELETED, allowed, now_ms

GIVE_UP_S = 60
RETRY_S = 0.05
RETRIED = ("TRYAGAIN", "UNCERTAIN", "BUSY", "LOADING")
SESSIONS_DATABASE = 1  # It also holds the queues.
SESSIONS = 2000  # The sessions that one client remembers and reads.
SESSION_MS = (2000, 30000)
QUEUE_MAX = 2000  # A queue grows to this length, and then drains.


class Client(threading.Thread):
    """Client `number` of `count`. `samples` receives (kind, seconds) for each request."""

    def __init__(self, number, count, rate, nodes, dataset, samples, seed):
        super().__init__(daemon=True)
        self.number, self.count, self.period_s = number, count, count / rate
        self.nodes, self.dataset, self.samples = nodes, dataset, samples
        self.random = random.Random(f"{seed}/{number}")
        self.connections, self.node = {}, nodes[number % len(nodes)]
        self.connected_s = {}  # When the connection to each database was opened.
        self.serial = 0  # Makes versions, items and tokens unique.
        self.sessions = collections.deque(maxlen=SESSIONS)
        self.queue, self.is_draining = collections.deque(), False
        self.retries = collections.Counter()
        self.failure = None
        self.stopping = threading.Event()

    def attempt(self, database, command):
        if database not in self.connections:
            self.connected_s[database] = time.monotonic()
            self.connections[database] = Connection(self.node.port)
            reply = self.connections[database].call("SELECT", database)
            if reply != "OK":
                return reply
        return self.connections[database].call(*command)

    def call(self, database, *command):
        deadline = time.monotonic() + GIVE_UP_S
        for attempts in range(1 << 30):
            sent_s = time.monotonic()
            try:
                reply = self.attempt(database, command)
                if not isinstance(reply, Error):
                    return reply
                cause = reply.word()
                check(cause in RETRIED, f"{shown(command, 80)}: {reply}")
            except OSError as error:
                reply, cause = error, "connection"
            # Excuse: In the soak test, a node may fail its own clients from its stop or its first start until it
            # serves, and while it leaves. A client notices that its idle connection was closed only with its next request.
            was_closed = cause == "connection" and self.connected_s[database] < self.node.stopped_s
            check(
                sent_s < self.node.serving_s or was_closed,
                f"{shown(command, 80)} has failed at {self.node.name}, which had no fault: {reply}",
            )
            check(time.monotonic() < deadline, f"{shown(command, 80)} has failed for {GIVE_UP_S} s: {reply}")
            self.retries[cause] += 1
            self.move()
            if attempts >= len(self.nodes):
                time.sleep(RETRY_S)

    def move(self):
        """Use the next node from now on."""
        self.node = self.nodes[(self.nodes.index(self.node) + 1) % len(self.nodes)]
        while self.connections:
            self.connections.popitem()[1].close()

    def once(self, *command):
        """Run a command on the queue exactly once."""
        self.serial += 1
        return self.call(SESSIONS_DATABASE, "RF.WITH", "TOKEN", f"{self.number}/{self.serial}", *command)

    def choose_key(self):
        return self.random.randrange(self.number, self.dataset.keys_count, self.count)

    def get(self):
        number, first_ms = self.choose_key(), now_ms()
        reply = self.call(0, "GET", self.dataset.key(number))
        check(
            reply in self.dataset.allowed(number, first_ms, now_ms()),
            f"key {number} at version {self.dataset.versions[number]} reads as {shown(reply, 80)}",
        )

    def set(self):
        number = self.choose_key()
        self.serial += 1
        self.call(0, "SET", self.dataset.key(number), self.dataset.value(number, self.serial))
        self.dataset.versions[number] = self.serial

    def delete(self):
        number = self.choose_key()
        self.call(0, "DEL", self.dataset.key(number))
        self.dataset.versions[number] = DELETED

    def set_session(self):
        """Write a key with a TTL. Half of these keys share one hash tag."""
        self.serial += 1
        key = f"{'{sessions}' if self.serial % 2 else 'session'}:{self.number}:{self.serial}"
        value, expiry_ms = self.dataset.value(self.number, self.serial), now_ms() + self.random.randint(*SESSION_MS)
        self.call(SESSIONS_DATABASE, "SET", key, value, "PXAT", expiry_ms)
        self.sessions.append((key, value, expiry_ms))

    def get_session(self):
        if not self.sessions:
            self.set_session()
        (key, value, expiry_ms), first_ms = self.random.choice(self.sessions), now_ms()
        reply = self.call(SESSIONS_DATABASE, "GET", key)
        check(
            reply in allowed(value, expiry_ms, first_ms, now_ms()),
            f"{key}, which expires at {expiry_ms}, reads as {shown(reply, 80)} at {first_ms}",
        )

    def use_queue(self):
        """Push or pop. Three of four requests follow the queue's present direction."""
        key = f"queue:{self.number}"
        self.is_draining = len(self.queue) >= QUEUE_MAX or (self.is_draining and bool(self.queue))
        if self.queue and (self.random.random() < 0.75) == self.is_draining:
            reply = self.once("LPOP", key)
            check(reply == self.queue.popleft(), f"{key} returns the wrong item {shown(reply, 80)}")
        else:
            self.queue.append(self.dataset.value(self.number, self.serial))
            reply = self.once("RPUSH", key, self.queue[-1])
            check(reply == len(self.queue), f"{key} has {reply} items instead of {len(self.queue)}")

    def finish(self):
        """Check the rest of the queue, and delete it."""
        key = f"queue:{self.number}"
        check(self.call(SESSIONS_DATABASE, "LRANGE", key, 0, -1) == list(self.queue), f"{key} has the wrong items")
        self.call(SESSIONS_DATABASE, "DEL", key)

    def run(self):
        mix = [
            (self.get, "read", 50),
            (self.get_session, "read", 10),
            (self.set, "write", 15),
            (self.set_session, "write", 13),
            (self.delete, "write", 2),
            (self.use_queue, "queue", 10),
        ]
        choices = [(request, kind) for request, kind, percent in mix for _ in range(percent)]
        due = time.monotonic() + self.random.random() * self.period_s
        try:
            while not self.stopping.wait(due - time.monotonic()):
                request, kind = self.random.choice(choices)
                request()
                self.samples.append((kind, time.monotonic() - due))
                due += self.period_s
                if self.random.random() < 0.001:  # Spread over nodes that have restarted or joined.
                    self.move()
            self.finish()
        except Exception as failure:  # The main thread reports it.
            self.failure = failure
