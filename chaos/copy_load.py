"""The clients whose data is backed up and followed (copies.py): writers of every type, and a bank.

The writers keep no record, because the copies are compared with the source. A change that a copy has
missed shows only until the key is written again, so the keys in use keep moving on.
"""

import collections
import itertools
import random
import threading
import time

from chaos.client import OWN_DATABASE, REFUSALS, Link
from chaos.support.checks import Failed, shown
from chaos.support.resp import Error

KEPT, FLUSHED, QUORUM, QUORUM_FLUSHED = 3, 4, 5, 6  # Databases. The other workloads use 0, 1 and OWN_DATABASE.
DATABASES = (0, KEPT, FLUSHED, QUORUM, QUORUM_FLUSHED, OWN_DATABASE)
OPTIONS = {f"db.{database}.consistency": "quorum" for database in (QUORUM, QUORUM_FLUSHED)}
WRITERS, TELLERS = 3, 2
PACE_S = 0.01
SHORT_TTL_MS = 1500
FAR_MS = 4_000_000_000_000
ELEMENT_SIZE = 300  # About a dozen elements fill a page.
KEYS_IN_USE = 3  # For each type and database.
WRITES_PER_KEY = 250  # The oldest keys go out of use after this many commands.
OLD_KEYS = 40
ACCOUNTS = 200
BANK_HASHES, BANK_SCORES, BANK_CASH = ("bank:a", "bank:b"), "bank:scores", "bank:cash"
# A run lasts until each of these commands has had an effect more than once.
REQUIRED = ("SET", "APPEND", "HSET", "HDEL", "SADD", "SREM", "ZADD", "RPUSH", "XADD", "DEL", "RENAME", "PEXPIREAT")
REQUIRED_TIMES = 2
# The errors that random commands on random keys can cause.
EXPECTED = (
    *REFUSALS,
    "UNCERTAIN",
    "WRONGTYPE",
    "NOGROUP",
    "BUSYGROUP",
    "ERR no such key",
    "ERR index out of range",
    "ERR source and destination",
    "ERR Library not found",
    "ERR value is not an integer",
)

# The hash of accounts has one of two names.
TRANSFER = """
local from, to = KEYS[1], KEYS[2]
if redis.call('EXISTS', from) == 0 then from, to = to, from end
redis.call('HINCRBY', from, ARGV[1], ARGV[3])
redis.call('ZINCRBY', KEYS[3], -2 * ARGV[3], ARGV[2])
redis.call('INCRBY', KEYS[4], ARGV[3])
if ARGV[4] == '1' then redis.call('RENAME', from, to) end
return redis.call('INCR', KEYS[5])
"""


def account(number):
    return f"{number:03}".ljust(ELEMENT_SIZE, "a")


def ledger(number):
    """Return the key that counts the transfers of a teller."""
    return f"bank:ledger:{number}"


class CopyClient(threading.Thread):
    """A thread that calls step() until the load stops."""

    def __init__(self, records, number):
        super().__init__(daemon=True)
        self.records, self.load, self.number = records, records.load, number
        self.random = random.Random(f"{self.load.seed}-{number}")
        self.links = [Link(node.host, node.port, self.load.password, 1.0) for node in self.load.nodes]
        self.failure = None

    def run(self):
        try:
            while not self.load.stopping.wait(PACE_S * self.load.slowdown):
                self.step()
        except Exception as failure:
            self.failure = Failed(f"{type(self).__name__} {self.number}: {failure!r}")
        finally:
            for link in self.links:
                link.close()

    def step(self):
        raise NotImplementedError

    def send(self, database, *commands):
        """Send commands to a random node. Return the last reply, or None after a failure."""
        link = self.random.choice([link for link, node in zip(self.links, self.load.nodes) if node.is_member])
        try:
            if link.call("SELECT", database) != "OK":
                return None
            reply = link.pipeline(commands)[-1]
        except OSError:
            link.close()
            return None
        if isinstance(reply, Error) and not reply.startswith(EXPECTED):
            raise Failed(f"unexpected error reply to {shown(commands)} in database {database}: {reply}")
        return None if isinstance(reply, Error) else reply


class Teller(CopyClient):
    """Moves money between a paged hash, a paged sorted set and a string, and renames the hash."""

    def step(self):
        keys = (*BANK_HASHES, BANK_SCORES, BANK_CASH, ledger(self.number))
        source, target = (account(self.random.randrange(ACCOUNTS)) for _ in range(2))
        transfers = self.send(
            self.load.nodes[0].database,
            (
                "EVAL",
                TRANSFER,
                len(keys),
                *keys,
                source,
                target,
                self.random.randint(1, 99),
                int(self.random.random() < 0.1),
            ),
        )
        if transfers is not None:
            self.records.transfers.append((time.time_ns(), ledger(self.number).encode(), transfers))
        self.load.stopping.wait(2 * PACE_S)


class Writer(CopyClient):
    """Sends random commands."""

    def step(self):
        database = self.random.choice((KEPT, KEPT, KEPT, FLUSHED, FLUSHED, QUORUM, QUORUM_FLUSHED))
        is_quorum = database in (QUORUM, QUORUM_FLUSHED)
        kind = self.random.choice(["string", "hash", "set", "zset"] + ([] if is_quorum else ["list", "stream"]))
        newest = next(self.records.commands) // WRITES_PER_KEY + KEYS_IN_USE
        key, other = (f"{kind}:{number}" for number in self.random.sample(range(newest - KEYS_IN_USE, newest), 2))
        dice = self.random.random()
        if dice < 0.65:
            choices = getattr(self, f"on_{kind}")(key, is_quorum)
        elif dice < 0.97 or is_quorum:
            choices = self.on_any(key, other, is_quorum)
        else:
            choices = self.on_large()
        command = self.random.choice(choices)
        if self.send(database, command) not in (None, 0):
            self.records.succeeded[command[0]] += 1

    def noise(self, size=ELEMENT_SIZE):
        return self.random.randbytes(size)

    def members(self):
        """Return one member or many, out of a range that makes removals hit."""
        return [
            f"{number}".ljust(ELEMENT_SIZE, "m")
            for number in self.random.sample(range(100), self.random.choice((1, 2, 30)))
        ]

    def expiry_ms(self):
        return self.random.choice((FAR_MS, time.time_ns() // 1_000_000)) + self.random.randrange(SHORT_TTL_MS)

    def on_string(self, key, is_quorum):
        once = f"once:{next(self.records.commands)}"
        choices = [
            ("SET", key, self.noise()),
            ("SET", once, self.noise(20), "PXAT", self.expiry_ms()),
            ("INCRBY", key + ":count", 3),
        ]
        return choices + (
            []
            if is_quorum
            else [
                ("APPEND", key, self.noise(20000)),
                ("SETBIT", key, self.random.randrange(10**6), 1),
                ("MSET", once, 1, key, 2),
            ]
        )

    def on_hash(self, key, is_quorum):
        members = self.members()
        choices = [("HSET", key, *(word for member in members for word in (member, self.noise(20))))] * 2
        choices += [("HDEL", key, *members), ("HINCRBY", key, "count", 1)]
        if self.records.has_field_ttls and not is_quorum:
            choices.append(("HPEXPIREAT", key, self.expiry_ms(), "FIELDS", len(members), *members))
        return choices

    def on_set(self, key, _):
        return [("SADD", key, *self.members())] * 2 + [("SREM", key, *self.members())]

    def on_zset(self, key, _):
        members = self.members()
        return [("ZADD", key, *(word for member in members for word in (self.random.random(), member)))] * 2 + [
            ("ZREM", key, *members)
        ]

    def on_list(self, key, _):
        elements = [self.noise() for _ in self.members()]
        return [
            ("RPUSH", key, *elements),
            ("LPUSH", key, *elements),
            ("LPOP", key, 15),
            ("LSET", key, 3, self.noise()),
            ("LTRIM", key, 2, -3),
        ]

    def on_stream(self, key, _):
        return [("XADD", key, "*", "field", self.noise(2000))] * 2 + [
            ("XTRIM", key, "MAXLEN", 2),
            ("XGROUP", "CREATE", key, "group", 0, "MKSTREAM"),
            ("XREADGROUP", "GROUP", "group", self.number, "COUNT", 2, "STREAMS", key, ">"),
        ]

    def on_any(self, key, other, is_quorum):
        choices = [
            ("DEL", key),
            ("DEL", f"once:{next(self.records.commands) - self.random.randrange(300)}"),
            ("PEXPIREAT", key, self.expiry_ms()),
            ("PERSIST", key),
            ("DEL", f"old:{self.random.randrange(OLD_KEYS)}"),
        ]
        return choices + (
            []
            if is_quorum
            else [
                ("RENAME", key, other),
                ("RENAME", key, f"once:{next(self.records.commands)}"),
                ("COPY", key, other, "REPLACE"),
                ("MOVE", key, self.random.choice((KEPT, FLUSHED))),
            ]
        )

    def on_large(self):
        """Change one of the values that a follower copies from a snapshot, or a function library."""
        name, number = self.random.choice(("huge:a", "huge:b")), self.random.randrange(3)
        code = f"#!lua name=library{number}\nredis.register_function('f{number}', function() return {self.random.random()} end)"
        return [
            ("HSET", name, self.random.randrange(60), self.noise()),
            ("RENAMENX", name, "huge:a" if name == "huge:b" else "huge:b"),
            ("SETBIT", "sparse", 20_000_000 + self.random.randrange(10**5), 1),
            ("FUNCTION", "LOAD", "REPLACE", code),
            ("FUNCTION", "DELETE", f"library{number}"),
        ]


class CopyLoad:
    """The clients, and what they have observed."""

    def __init__(self, load, has_field_ttls):
        self.load, self.has_field_ttls = load, has_field_ttls
        self.commands = itertools.count()
        self.succeeded = collections.Counter()  # By command.
        self.transfers = []  # (wall clock in ns after the reply, ledger, the count that the transfer has left there)
        self.clients = [Writer(self, 100 + number) for number in range(WRITERS)]
        self.clients += [Teller(self, 200 + number) for number in range(TELLERS)]

    def lacking(self):
        """Return the commands that have not succeeded often enough."""
        return [name for name in REQUIRED if self.succeeded[name] < REQUIRED_TIMES]

    def first_commands(self):
        """Return the commands that create the bank, the large hash and the keys that are only deleted. They can be repeated."""
        noise = random.Random(self.load.seed)
        accounts = [account(number) for number in range(ACCOUNTS)]
        return [
            ("HSET", BANK_HASHES[0], *(word for name in accounts for word in (name, 0))),
            ("ZADD", BANK_SCORES, *(word for name in accounts for word in (0, name))),
            ("SELECT", KEPT),
            *(("HSET", "huge:a", f"wide:{number}", noise.randbytes(50000)) for number in range(45)),
            *(
                command
                for database in DATABASES[1:]
                for command in [("SELECT", database), *(("SET", f"old:{number}", number) for number in range(OLD_KEYS))]
            ),
        ]
