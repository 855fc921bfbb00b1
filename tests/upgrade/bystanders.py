"""Clients that a load balancer keeps away from the node that restarts. They tolerate no error, so each knows its next reply."""

import itertools
import random
import threading

from chaos.support.checks import Failed, check, check_equal, shown
from chaos.support.waiting import wait_until

CACHE, SCANNED = 7, 8  # Databases. The chaos workloads use lower numbers.
CACHE_KEYS, CACHED_SIZE = 60, 2000
OPTIONS = {f"db.{CACHE}.maxmemory": CACHE_KEYS * CACHED_SIZE, f"db.{CACHE}.maxmemory-policy": "allkeys-lru"}
PACE_S = 0.1
TIMEOUT_S = 60
YEAR_2200_MS = 7258118400000


class Bystander(threading.Thread):
    """A thread that calls step() until the load stops. A step returns False if it has not exercised what the client is for."""

    database = 0
    paged_keys = ()  # They are deleted at the end, so that the audit can look for leftover pages.

    def __init__(self, load):
        super().__init__(daemon=True)
        self.load, self.number = load, type(self).__name__
        self.random = random.Random(f"{load.seed}-{self.number}")
        self.numbers = itertools.count(1)
        self.links, self.listeners = {}, {}  # By node. A listener is a second connection, which receives messages.
        self.lock = threading.Lock()
        self.steps = 0
        self.failure = None

    def run(self):
        try:
            while not self.load.stopping.wait(PACE_S):
                with self.lock:
                    self.steps += self.step() is not False
            for key in self.paged_keys:
                self.links[self.any_node()].call("DEL", key)
        except Exception as failure:
            self.failure = Failed(f"{self.number}: {failure!r}")
        finally:
            for node in list(self.links):
                self.disconnect(node)

    def step(self):
        raise NotImplementedError

    def connect(self, node):
        self.links[node] = node.link(TIMEOUT_S)
        self.expect("OK", "SELECT", self.database, node=node)

    def disconnect(self, node):
        for links in (self.links, self.listeners):
            if node in links:
                links.pop(node).close()

    def any_node(self):
        return self.random.choice(list(self.links))

    def expect(self, reply, *command, node=None):
        node = node or self.any_node()
        check_equal(self.links[node].call(*command), reply, f"{shown(command, 80)} through {node.name}")


class Subscribers(Bystander):
    """Publishes directly, in MULTI and in a script. The subscriber at each node must get each message once, and in order."""

    def __init__(self, load):
        super().__init__(load)
        self.skipped = (
            {}
        )  # By node: the last round before its subscription. A node that has just started delivers those late.

    def connect(self, node):
        super().connect(node)
        self.listeners[node], self.skipped[node] = node.link(TIMEOUT_S), self.steps
        self.listeners[node].call(self.random.choice(("SUBSCRIBE", "PSUBSCRIBE")), "news")
        for link in self.links.values():  # SUBSCRIBE does not wait for a slow node.
            wait_until(
                lambda link=link: link.call("PUBLISH", "news", "0a") == len(self.listeners), "all subscribers are known"
            )

    def step(self):
        number, sender = self.steps + 1, self.any_node()
        messages = [f"{number}{letter}".encode() for letter in "abc"]
        replies = self.links[sender].pipeline(
            [
                ("PUBLISH", "news", messages[0]),
                ("MULTI",),
                ("INCR", "published"),
                ("PUBLISH", "news", messages[1]),
                ("EXEC",),
                (
                    "EVAL",
                    "redis.call('PUBLISH', 'news', ARGV[1]) return redis.call('INCR', KEYS[1])",
                    1,
                    "published",
                    messages[2],
                ),
            ]
        )
        check(
            isinstance(replies[0], int) and [replies[4][0], replies[5]] == [2 * number - 1, 2 * number],
            f"the replies of {sender.name} in round {number}: {replies}",
        )
        for node, listener in self.listeners.items():
            # Excuse: During an upgrade, a subscriber may get messages from before its subscription.
            received = (text for *_, text in iter(listener.read, None) if int(text[:-1]) > self.skipped[node])
            check_equal(
                list(itertools.islice(received, 3)), messages, f"the messages from {sender.name} at {node.name}"
            )


class Tracking(Bystander):
    """Reads a key at each node, and writes it in the next step. Each node must then invalidate that key, or all keys."""

    key, readers = "tracked", ()

    def connect(self, node):
        super().connect(node)
        listener = self.listeners[node] = node.link(TIMEOUT_S)
        number, _ = listener.pipeline([("CLIENT", "ID"), ("SUBSCRIBE", "__redis__:invalidate")])
        self.expect("OK", "CLIENT", "TRACKING", "ON", "REDIRECT", number, node=node)

    def step(self):
        self.expect(*self.random.choice((("OK", "SET", self.key, 1), (1, "INCR", self.key))))
        invalidated = [
            next(keys for _, _, keys in iter(listener.read, None) if keys is None or self.key.encode() in keys)
            for listener in self.listeners.values()
            if listener in self.readers
        ]
        self.key, self.readers = f"tracked:{next(self.numbers)}", list(self.listeners.values())
        for node in self.links:
            self.expect(None, "GET", self.key, node=node)
        return len(invalidated) == len(self.links) and all(invalidated)


class Eviction(Bystander):
    """Keeps a cache above its limit. A step counts once eviction has made room for its keys."""

    database = CACHE

    def step(self):
        size = self.links[self.any_node()].call("DBSIZE")
        check(isinstance(size, int), f"DBSIZE returns {size}")
        # Excuse: During an upgrade, a cache may stay a fifth above its limit.
        if size > CACHE_KEYS * 1.2:
            return False
        for number in itertools.islice(self.numbers, 4):
            self.expect("OK", "SET", f"cached:{number}", self.random.randbytes(CACHED_SIZE))
        return number > 2 * CACHE_KEYS


class LargeValues(Bystander):
    """Writes, edits, copies and reads strings of the sizes that are stored in blob files, separately or as pages."""

    paged_keys = [f"large:{number}" for number in range(8)]

    def __init__(self, load):
        super().__init__(load)
        self.values = {}

    def step(self):
        key, other = self.random.sample(self.paged_keys, 2)
        value, dice = self.values.get(key), self.random.random()
        self.expect(value, "GET", key)
        if value is None or dice < 0.15:
            self.values[key] = self.random.randbytes(self.random.choice((40, 70, 70, 300, 1100)) * 1000)
            self.expect("OK", "SET", key, self.values[key])
        elif dice < 0.3:
            self.values[key] += b"more"
            self.expect(len(value) + 4, "APPEND", key, "more")
        elif dice < 0.4:
            self.values[other] = value
            self.expect(1, "COPY", key, other, "REPLACE")
        elif dice < 0.6:
            self.expect(1, "PEXPIREAT", key, YEAR_2200_MS + next(self.numbers))
        else:
            self.expect(value[-30000:-29000], "GETRANGE", key, -30000, -29001)


class FourMegabytes(Bystander):
    """Reads and replaces a value of 4 MB, which is the largest without pages, or one that is a byte longer."""

    paged_keys = ["huge"]
    value = None

    def step(self):
        number, phase = divmod(self.steps, 10)  # Every tenth step has each request.
        if phase == 0:
            self.value = self.random.randbytes((4 << 20) + (number % 3 == 2))
            self.expect("OK", "SET", "huge", self.value)
        elif phase == 5:
            self.expect(self.value, "GET", "huge")


class LargeHash(Bystander):
    """Adds fields to a hash of many pages, which from feature level 4 leaves patches."""

    paged_keys = ["wide"]
    size = 0

    def step(self):
        added = range(self.size, self.size + (1 if self.size else 3000))
        self.expect(len(added), "HSET", "wide", *(text for number in added for text in (number, f"{number:40}")))
        self.size = added.stop
        for number in self.size - 1, self.random.randrange(self.size):
            self.expect(b"%40d" % number, "HGET", "wide", number)


class ConsumerGroup(Bystander):
    """Passes each entry of a stream to a blocked consumer at another node, which must get it exactly once."""

    paged_keys = ["jobs"]

    def step(self):
        entry = f"{next(self.numbers)}-1".encode()
        if entry == b"1-1":
            self.expect("OK", "XGROUP", "CREATE", "jobs", "workers", 0, "MKSTREAM")
        producer, consumer = self.random.sample(list(self.links), 2)
        blocked = self.links[consumer].connect()
        blocked.send(b"XREADGROUP GROUP workers worker BLOCK 0 STREAMS jobs >\r\n")
        self.expect(entry, "XADD", "jobs", "MAXLEN", 300, entry, "job", entry, node=producer)
        check_equal(blocked.read(), [[b"jobs", [[entry, [b"job", entry]]]]], f"the entry at {consumer.name}")
        self.expect(1, "XACK", "jobs", "workers", entry)


class Scans(Bystander):
    """Fills a database, lists its keys and flushes it."""

    database = SCANNED

    def step(self):
        size, node = next(self.numbers) % 50, self.any_node()
        self.expect("OK", *(("SET", size - 1, "value") if size else ("FLUSHDB",)))
        keys = self.links[node].call("KEYS", "*")
        check(
            sorted(keys) == sorted(b"%d" % number for number in range(size)), f"{node.name} lists {size} keys: {keys}"
        )


class Bystanders:
    """One client of each kind. They start at once, and end with `load`, which then raises their failures."""

    def __init__(self, load, nodes):
        self.clients = [kind(load) for kind in Bystander.__subclasses__()]
        for node in nodes:
            self.connect(node)
        for client in self.clients:
            client.start()
        load.threads += self.clients

    def connect(self, node):
        for client in self.clients:
            with client.lock:
                client.connect(node)

    def disconnect(self, node):
        for client in self.clients:
            with client.lock:
                client.disconnect(node)

    def wait_steps(self, count):
        """Wait until each client has taken `count` more steps."""
        for client, goal in [(client, client.steps + count) for client in self.clients]:
            wait_until(lambda: client.failure or client.steps >= goal, f"{client.number} makes progress", 2 * TIMEOUT_S)
            check(not client.failure, str(client.failure))
