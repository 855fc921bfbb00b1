"""The commands of txn_world.py, and the checks of what their clients have seen."""

import copy
import itertools

from txn_store import NEVER, partition

KEYS = "xyzw"


class Violation(Exception):
    pass


class Command:
    """A command on keys a and b. A written value is unique, and has a TTL if it ends with '~'."""

    KINDS = {  # name: (the keys that it reads, the keys that it may write, its writes)
        "get": ("a", "", lambda a, b, new: {}),
        "scan": ("a", "", lambda a, b, new: {}),  # Of a's partition.
        "set": ("", "a", lambda a, b, new: {"a": new}),
        "flush": ("", "a", lambda a, b, new: {"a": None}),  # Of a's partition.
        "mget": ("ab", "", lambda a, b, new: {}),
        "put": ("", "a", lambda a, b, new: {"a": new}),  # A SET inside MULTI.
        "del": ("", "a", lambda a, b, new: {"a": None}),
        "mset": ("", "ab", lambda a, b, new: {"a": new, "b": new}),
        "swap": ("a", "a", lambda a, b, new: {"a": new}),
        "setnx": ("a", "a", lambda a, b, new: {} if a else {"a": new}),
        "pop": ("a", "a", lambda a, b, new: {"a": None} if a else {}),
        "move": ("ab", "ab", lambda a, b, new: {"a": None, "b": new} if a else {}),
        "either": ("ab", "ab", lambda a, b, new: {"b": new} if a else {"a": new}),
        "copy": ("a", "b", lambda a, b, new: {"b": new}),
        "exec": ("a", "b", lambda a, b, new: {"b": new}),  # With WATCH a.
    }

    def __init__(self, kind, a, b, new, is_large=False):
        reads, writes, self.function = self.KINDS[kind]
        self.kind, self.names, self.new, self.may_write = kind, {"a": a, "b": b}, new, bool(writes)
        self.reads = [self.names[name] for name in reads]
        self.keys = [self.names[name] for name in "ab" if name in reads + writes]
        self.is_plain, self.is_large = kind in ("set", "flush"), is_large and len(self.keys) > 1
        self.begin, self.end, self.reply = None, None, None
        self.sent = None  # Its life starts then. That is its beginning, or the time of EXEC.
        self.watched = None  # The time at which WATCH returned.
        self.committed, self.committed_at = None, None  # The reply of the attempt that has committed.

    def run(self, values):
        writes = self.function(values.get(self.names["a"]), values.get(self.names["b"]), self.new)
        reply = self.reply if self.is_plain else (self.new, *[values[key] for key in self.reads])
        return reply, {self.names[name]: value for name, value in writes.items()}

    def page(self, h):
        return f"{self.keys[0]}#{h.id}"

    def writes(self):
        """Return what the command has written, or may have written if it is plain."""
        if not self.is_plain and not self.committed:
            return {}
        return self.run(dict(zip(self.reads, (self.committed or ())[1:])))[1]

    def __repr__(self):
        text = f"{self.kind} {' '.join(self.keys)} {self.new} -> {self.reply or self.committed}"
        return f"{self.begin:7.1f} {self.end or NEVER:7.1f} {text}" + " (uncertain)" * (not self.reply)


def per_key(history):
    """A flush acts on each key of its partition by itself."""
    for c in history:
        for key in [key for key in KEYS if partition(key) == partition(c.keys[0])] if c.kind == "flush" else ():
            one = copy.copy(c)
            one.names, one.keys = {"a": key, "b": key}, [key]
            yield one
        if c.kind != "flush":
            yield c


def steps(c, before):
    """Yield the state after a command, and its writes, for each way in which it can get its reply. A TTL may end at any time."""
    for seen in itertools.product(*[[before[key]] + [None] * ("~" in (before[key] or "")) for key in c.reads]):
        values = {**before, **dict(zip(c.reads, seen))}
        reply, writes = c.run(values)
        if reply == (c.reply or c.committed):
            yield tuple({**values, **writes}.values()), writes


def watch_breakers(c, commands):
    """Return the indexes of the commands that an EXEC must precede: they write its watched key after the WATCH."""
    return {
        i
        for i, other in enumerate(commands)
        if c.watched and other.begin > c.watched and other.writes().get(c.reads[0])
    }


def is_serializable(commands, settle):
    """Search for a serial order that agrees with real time. A command that has committed without a reply takes effect at most
    `settle` after it was sent. A plain write without a reply may take effect at any time or never, but not after a write of its
    key that began more than `settle` after it was sent."""
    seen = {value for c in commands for value in (c.reply or c.committed or ())[1:]}
    commands = [
        c
        for c in commands
        if c.kind != "scan"
        and (c.reply or c.committed or c.kind == "flush" or (c.is_plain and (c.new in seen or "~" in c.new)))
    ]
    optional = {i for i, c in enumerate(commands) if not c.reply and not c.committed}
    ends = [c.end if c.reply else c.sent + settle if c.committed else NEVER for c in commands]
    breakers = [watch_breakers(c, commands) for c in commands]
    tried, stack = set(), [(frozenset(range(len(commands))), (None,) * len(KEYS))]
    while stack:
        left, state = node = stack.pop()
        if left <= optional:
            return True
        if node in tried:
            continue
        tried.add(node)
        first_end, before = min(ends[i] for i in left), dict(zip(KEYS, state))
        ready = [i for i in left if commands[i].sent <= first_end and breakers[i] <= left]
        readers = [i for i in ready if commands[i].run(before) == (commands[i].reply or commands[i].committed, {})]
        if readers:  # They change nothing, so it is never better to postpone them.
            stack.append((left.difference(readers), state))
            continue
        for i in sorted(ready, key=lambda i: -(commands[i].committed_at or ends[i])):
            c = commands[i]
            for after, writes in steps(c, before):
                settled = {j for j in optional if commands[j].keys[0] in writes and commands[j].sent + settle < c.begin}
                if after != state or i not in optional:
                    stack.append((left - {i} - (settled if c.reply != "empty" else set()), after))
    return False


def is_certain(commands, key, exists, begin, end):
    """Return whether an acknowledged write shows that the key exists, or does not, from `begin` to `end`."""
    writers = [(c, c.writes()[key]) for c in commands if key in c.writes() and c.begin < end]
    shows = [
        c for c, value in writers if c.reply and c.end < begin and bool(value) == exists and "~" not in (value or "")
    ]
    against = [c.end if c.reply else NEVER for c, value in writers if bool(value) != exists or "~" in (value or "")]
    return any(c.begin > max(against, default=0) for c in shows)


def check_scan(scan, commands):
    for key in [key for key in KEYS if partition(key) == partition(scan.keys[0])]:
        if is_certain(commands, key, key not in scan.reply, scan.begin, scan.end):
            raise Violation("a scan returns a deleted key" if key in scan.reply else "a scan misses a key")


def check_history(history, settle):
    commands = list(per_key(history))
    for c in commands:
        if c.kind == "scan" and c.reply:
            check_scan(c, commands)
        if c.reply and c.committed and c.reply != c.committed:
            raise Violation("a client gets another reply than the one that has committed")
    if not is_serializable(commands, settle):
        raise Violation(
            "an uncertain command takes effect late"
            if is_serializable(commands, NEVER)
            else "the history is not strictly serializable"
        )
