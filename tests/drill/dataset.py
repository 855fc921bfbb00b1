"""The data of a drill: an application that writes random commands, its model, and the comparison with a cluster.

A *state* maps (database, name) to an Entry. Function libraries and users are in it too, under two numbers that no database has.
The model follows the commands alone, so it owes nothing to the code that reads snapshots. No entry is changed in place.
"""

import binascii
import collections
import hashlib
import time

from chaos.support.checks import Failed, check
from chaos.support.resp import Error, fields, served

LIBRARIES, USERS = -1, -2
QUORUM = 5  # This database has `consistency = quorum`.
DATABASES = (0, 1, 9, QUORUM)
ALL_DATABASES = range(16)
SLOTS = 16384
NAMES = 40  # The number of names for each type in each database.
FAR_MS = 4_000_000_000_000
SHORT_TTL_MS = 5000
# Excuse: A key that expires within CLOCK_MS of a read may be present or absent.
CLOCK_MS = 2000
NEVER = -1
ODD_NAMES = (b"%s %d", b"{tag}%s:%d", b'%s\n"\xff\\%d')

Entry = collections.namedtuple("Entry", "kind value expiry_ms", defaults=(NEVER,))


def now_ms():
    return time.time_ns() // 1_000_000


def slot_of(key):
    tag, brace, _ = key.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if tag and brace else key, 0) % SLOTS


def keys_of(state):
    """Return a state without its libraries and users."""
    return {name: entry for name, entry in state.items() if name[0] >= 0}


class Application:
    """Writes one command after another, so that each state of the cluster is one that `state` has had."""

    def __init__(self, dice):
        self.dice = dice
        self.state = {}
        self.sequence = 0
        self.connection = None

    def send(self, database, *command):
        served(self.connection, "SELECT", database)
        served(self.connection, *command)

    def fill(self, writes):
        """Write the large values, the first libraries and users, and then `writes` random commands."""
        for kind in ("string", "hash", "set", "zset", "list"):
            self.change(self.dice.choice(DATABASES[:-1]), kind, 1500)
        for _ in range(3):
            self.administer()
        for _ in range(writes):
            self.write()

    def write(self):
        database = self.dice.choice((0, *DATABASES))
        kinds = ("string", "string", "hash", "set", "zset") + (
            () if database == QUORUM else ("list", "stream", "bitmap")
        )
        present = [key for number, key in self.state if number == database and not key.startswith(b"brief")]
        roll = self.dice.random()
        if roll < 0.7 or not present:
            self.change(database, self.dice.choice(kinds), self.dice.choice((1, 3, 20 if database == QUORUM else 60)))
            return
        # The large values are few, and their pages have a life of their own, so they are chosen more often.
        (key,) = self.dice.choices(present, [min(len(self.state[database, key].value), 1500) + 100 for key in present])
        if roll < 0.75:
            self.send(database, "DEL", key)
            del self.state[database, key]
        elif roll < 0.82:
            entry = self.state[database, key]._replace(expiry_ms=FAR_MS + self.dice.randrange(1 << 30))
            self.send(database, "PEXPIREAT", key, entry.expiry_ms)
            self.state[database, key] = entry
        elif roll < 0.9 and database != QUORUM:
            self.rename(database, key)
        else:
            self.write_brief_key(database)

    def name(self, kind):
        number = self.dice.randrange(NAMES)
        return (ODD_NAMES[number] if number < len(ODD_NAMES) else b"%s:%d") % (kind.encode(), number)

    def rename(self, database, key):
        new = self.name(
            next(kind for kind in ("string", "hash", "zset", "set", "list", "stream", "bitmap") if kind.encode() in key)
        )
        self.send(database, "RENAME", key, new)
        self.state[database, new] = self.state.pop((database, key))

    def write_brief_key(self, database):
        """Write a key that expires during the round. No other command uses it, because its fate depends on the time."""
        self.sequence += 1
        key, entry = b"brief:%d" % self.sequence, Entry(
            "string", b"brief", now_ms() + self.dice.randrange(SHORT_TTL_MS)
        )
        self.send(database, "SET", key, entry.value, "PXAT", entry.expiry_ms)
        self.state[database, key] = entry

    def change(self, database, kind, size):
        """Write about `size` elements to a key of this kind."""
        key = self.name(kind)
        old = self.state.get((database, key))
        command, value = getattr(self, f"on_{kind}")(key, old.value if old else None, size, database != QUORUM)
        self.send(database, *command)
        expiry_ms = old.expiry_ms if old and command[0] != "SET" else NEVER
        self.state[database, key] = Entry("string" if kind == "bitmap" else kind, value, expiry_ms)
        if not value:
            del self.state[database, key]

    def members(self, size):
        return [b"%d" % number + b"m" * 30 for number in self.dice.sample(range(2 * size + 5), size)]

    def on_string(self, key, _old, size, _is_linearizable):
        value = b"%d" % self.dice.randrange(1 << 40) if size == 1 else self.dice.randbytes(100 * size)
        return ("SET", key, value), value

    def on_bitmap(self, key, old, size, _is_linearizable):
        offset, part = self.dice.randrange(500 * size), self.dice.randbytes(8)
        old = (old or b"").ljust(offset, b"\0")
        return ("SETRANGE", key, offset, part), old[:offset] + part + old[offset + len(part) :]

    def on_hash(self, key, old, size, is_linearizable):
        """The value maps each field to its value and its expiry time."""
        roll = self.dice.random()
        if old and roll < 0.4:
            field, expiry_ms = self.dice.choice(sorted(old)), FAR_MS + self.dice.randrange(1 << 30)
            if roll < 0.25 and is_linearizable:
                return ("HPEXPIREAT", key, expiry_ms, "FIELDS", 1, field), {**old, field: (old[field][0], expiry_ms)}
            return ("HDEL", key, field), {other: pair for other, pair in old.items() if other != field}
        new = {field: (self.dice.randbytes(40), NEVER) for field in self.members(size)}
        return ("HSET", key, *(word for field, pair in new.items() for word in (field, pair[0]))), {
            **(old or {}),
            **new,
        }

    def on_set(self, key, old, size, _is_linearizable):
        members = self.members(size)
        if old and self.dice.random() < 0.3:
            return ("SREM", key, *members), old - set(members)
        return ("SADD", key, *members), (old or set()) | set(members)

    def on_zset(self, key, old, size, _is_linearizable):
        new = {member: self.dice.randrange(-999, 999) / 4 for member in self.members(size)}
        return ("ZADD", key, *(word for member, score in new.items() for word in (score, member))), {
            **(old or {}),
            **new,
        }

    def on_list(self, key, old, size, _is_linearizable):
        if old and self.dice.random() < 0.3:
            return ("LPOP", key, size), old[size:]
        new = [self.dice.randbytes(40) for _ in range(size)]
        return ("RPUSH", key, *new), (old or []) + new

    def on_stream(self, key, old, size, _is_linearizable):
        """The value is the entries, and the last delivered id of each group."""
        entries, groups = old or ([], {})
        self.sequence += 1
        if entries and self.dice.random() < 0.5:
            group, last = b"group%d" % self.sequence, self.dice.choice(entries)[0]
            return ("XGROUP", "CREATE", key, group, last), (entries, {**groups, group: last})
        entry = [b"%d-1" % self.sequence, [b"field", self.dice.randbytes(10 * size)]]
        return ("XADD", key, entry[0], *entry[1]), (entries + [entry], groups)

    def administer(self):
        """Create or replace a function library and a user."""
        name = b"library%d" % self.dice.randrange(4)
        code = b"#!lua name=%s\nredis.register_function('%s', function() return %d end)" % (
            name,
            name,
            self.dice.randrange(999),
        )
        self.send(0, "FUNCTION", "LOAD", "REPLACE", code)
        self.state[LIBRARIES, name] = Entry("library", code)
        self.set_password(b"user%d" % self.dice.randrange(4))

    def set_password(self, user):
        password = self.dice.randbytes(8).hex().encode()
        self.send(0, "ACL", "SETUSER", user, "on", "resetpass", b">" + password, "~*", "+@read")
        self.state[USERS, user] = Entry("user", [hashlib.sha256(password).hexdigest().encode()])

    def forget(self, database):
        """Follow a FLUSHDB, or a FLUSHALL if `database` is None."""
        self.state = {
            name: entry for name, entry in self.state.items() if name[0] < 0 or database not in (None, name[0])
        }


# --- reading a cluster


def all_served(connection, commands):
    replies = connection.pipeline(commands)
    return [
        served(connection, *command) if isinstance(reply, Error) else reply for command, reply in zip(commands, replies)
    ]


def read_value(connection, kind, key):
    if kind == "string":
        return served(connection, "GET", key)
    if kind == "list":
        return served(connection, "LRANGE", key, 0, -1)
    if kind == "set":
        return set(served(connection, "SMEMBERS", key))
    if kind == "zset":
        flat = served(connection, "ZRANGE", key, 0, -1, "WITHSCORES")
        return dict(zip(flat[::2], map(float, flat[1::2])))
    if kind == "hash":
        flat = served(connection, "HGETALL", key)
        names = flat[::2]
        times = [
            at
            for begin in range(0, len(names), 1000)
            for part in [names[begin : begin + 1000]]
            for at in served(connection, "HPEXPIRETIME", key, "FIELDS", len(part), *part)
        ]
        return dict(zip(names, zip(flat[1::2], times)))
    check(kind == "stream", f"{key!r} has the type {kind}")
    entries = served(connection, "XRANGE", key, "-", "+")
    try:
        groups = map(fields, served(connection, "XINFO", "GROUPS", key))
    except Failed as failure:
        # Excuse: A stream that disappears while it is read counts as absent, because it may just have expired or been
        # evicted.
        if "no such key" in str(failure):
            return None
        raise
    return entries, {group["name"]: group["last-delivered-id"] for group in groups}


def read_keys(connection, database):
    served(connection, "SELECT", database)
    cursor, keys = None, set()
    while cursor != b"0":
        cursor, page = served(connection, "SCAN", cursor or 0, "COUNT", 1000)
        keys.update(page)
    replies = all_served(connection, [(command, key) for key in keys for command in ("TYPE", "PEXPIRETIME")])
    found = {
        key: Entry(kind, read_value(connection, kind, key), expiry_ms)
        for key, kind, expiry_ms in zip(keys, replies[::2], replies[1::2])
        if kind != "none" and expiry_ms != -2
    }
    return {(database, key): entry for key, entry in found.items() if entry.value}


def read_state(connection):
    """Return the state of a cluster that nobody writes to."""
    state = {}
    for database in ALL_DATABASES:
        state.update(read_keys(connection, database))
    served(connection, "SELECT", 0)
    for library in map(fields, served(connection, "FUNCTION", "LIST", "WITHCODE")):
        state[LIBRARIES, library["library_name"]] = Entry("library", library["library_code"])
    for user in set(served(connection, "ACL", "USERS")) - {b"default"}:
        state[USERS, user] = Entry("user", fields(served(connection, "ACL", "GETUSER", user))["passwords"])
    return state


def differences(found, expected, read_ms):
    """Return {name: how the entry differs}. The read of `found` began at `read_ms`, and has ended."""
    result = {}
    for name in found.keys() | expected.keys():
        got, wanted = found.get(name), expected.get(name)
        if got is None and NEVER < wanted.expiry_ms < now_ms() + CLOCK_MS:
            continue
        if got != wanted:
            result[name] = "missing" if got is None else "unexpected" if wanted is None else "different"
        elif NEVER < got.expiry_ms < read_ms - CLOCK_MS:
            result[name] = "not expired"
    return result


def described(different):
    """Return a short text for the result of `differences`."""
    places = {LIBRARIES: "library", USERS: "user"}
    examples = [
        f"{places.get(number, f'database {number}')} {name!r} is {how}"
        for (number, name), how in sorted(different.items())[:4]
    ]
    totals = ", ".join(f"{total} {how}" for how, total in collections.Counter(different.values()).most_common())
    return f"{totals}: {'; '.join(examples)}"
