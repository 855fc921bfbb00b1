"""The scenario for streams: entries, consumer groups and pending entries, within one record and across many pages.

The two servers have different clocks. IDs are therefore explicit, idle times are far from every threshold, and the
comparison hides times.
"""

import random

from grammar import broken
from scenarios import as_words

COMMANDS = 400
OLD_MS = 10**7  # An idle time that no entry reaches by waiting.
MAX = 2**64 - 1
GROUPS = ["g", "g", "g", "h", "", b"g\0"]
CONSUMERS = ["alice", "bob", "al", "", b"al\0", b"al\0\0", b"al\xff", "c" * 200]
ODD_IDS = ["-", "+", "$", ">", "", "0", "0-0", "0-1", "(0-0", "(-", "(", "5-", "-5", "1-2-3", "05-+1", " 7", "x", "5-*",
           f"{MAX}", f"({MAX}-{MAX}", f"{MAX + 1}", f"3-{MAX}", b"4\0x"]
HIDDEN = {b"idle", b"seen-time", b"radix-tree-keys", b"radix-tree-nodes"}


def without_times(reply):
    """Hide times in XINFO, and the fields about Redis's radix tree."""
    kind, value = reply
    if not isinstance(value, list):
        return (kind, "now") if kind == b":" and 10**12 < int(value) < 10**13 else reply
    return kind, [None if i > 0 and item[0] == b":" and value[i - 1][0] == b"$" and value[i - 1][1] in HIDDEN
                  else without_times(item) for i, item in enumerate(value)]


def without_idle(reply):
    """Reduce each idle time of XPENDING to whether it is old."""
    kind, rows = reply
    if not isinstance(rows, list) or (rows and rows[0][0] == b":"):
        return reply
    return kind, [(row[0], row[1], row[2][0], int(row[2][1]) >= OLD_MS, row[3]) for _, row in rows]


def maybe(*words, chance=0.3):
    return list(words) if random.random() < chance else []


def depends_on_time(words):
    """Return whether a mutated command may wait, read a clock, or use a short idle time."""
    name, upper = words[0].upper(), [word.upper() for word in words]
    after = {option: [word for before, word in zip(upper, words[1:]) if before == option]
             for option in (b"BLOCK", b"IDLE")}
    idle = words[4:5] if name.endswith(b"CLAIM") else after[b"IDLE"] if name == b"XPENDING" else []
    return (name == b"XADD" and b"*" in words) or any(word.isdigit() and word != b"1" for word in after[b"BLOCK"]) \
        or any(word.isdigit() and 0 < int(word) < OLD_MS for word in idle)


class Streams:
    """Draws commands. XDEL and approximate trimming use different keys, because only Redis reserves the places of
    deleted entries in its nodes."""

    def __init__(self):
        self.top = 1  # About the greatest time in any ID.

    @staticmethod
    def key(*usual):
        return random.choice(usual or ["s", "s", "capped"]) if random.random() < 0.95 else random.choice(["none", "text"])

    def id(self):
        if random.random() < 0.06:
            return random.choice(ODD_IDS)
        ms = random.randint(0, self.top + 1) if random.random() < 0.5 else random.randint(0, 12)
        return random.choice([f"{ms}", f"{ms}-0", f"{ms}-{random.randint(0, 2)}"])

    def ids(self):
        return [self.id() for _ in range(random.randint(1, 6))]

    def bound(self, extreme):
        return extreme if random.random() < 0.4 else random.choice([b"", b"", b"("]) + as_words([self.id()])[0]

    @staticmethod
    def count():
        return random.choice([1, 1, 2, 3, 10, 150, 0, -1])

    def entry(self):
        self.top += random.randint(0, 1)
        fields = [[random.choice(["f", "g", ""]), "v" * random.choice([0, 1, 30, 300])] for _ in range(random.randint(1, 3))]
        return [f"{self.top}-*", *sum(fields, [])]

    def trimming(self, key):
        operator = maybe("~", chance=0.7) if key == "capped" else maybe("=")
        strategy = random.choice([["MAXLEN", *operator, random.randint(0, 6 * self.top)], ["MINID", *operator, self.id()]])
        return strategy + maybe("LIMIT", random.choice([0, 1, 99, 100, 250]), chance=0.3 if "~" in operator else 0.05)

    def read(self, ids):
        keys = [self.key() for _ in range(random.choice([1, 1, 2, 3]))]
        return [*maybe("COUNT", self.count(), chance=0.85), *maybe("BLOCK", 1, chance=0.1), "STREAMS", *keys,
                *(random.choice([*ids, self.id()]) for _ in keys)]

    def claim_options(self):
        return [*maybe("IDLE", random.choice([2 * OLD_MS, 0, -5])), *maybe("TIME", random.choice([1, -1, 2**62]), chance=0.1),
                *maybe("RETRYCOUNT", self.count()), *maybe("FORCE"), *maybe("JUSTID"), *maybe("LASTID", self.id(), chance=0.1)]

    def draw(self):
        key, group, consumer = self.key(), random.choice(GROUPS), random.choice(CONSUMERS)
        idle = random.choice([0, 0, -1, OLD_MS])
        position = [random.choice(["$", "0", self.id()]), *maybe("ENTRIESREAD", random.choice([0, 3, -1, -2]))]
        weighted = [
            (10, ["XADD", key, *maybe("NOMKSTREAM"), *maybe(*self.trimming(key), chance=0.15), *self.entry()]),
            (1, ["XADD", key, random.choice([self.top + 1, f"{self.top}-1", 0, "0-*", "-*", "1-*x"]), "f", "v"]),
            (2, ["XTRIM", key, *self.trimming(key)]),
            (3, ["XDEL", self.key("s"), *self.ids()]),
            (1, ["XSETID", key, random.choice([self.top, f"{self.top}-9", random.randint(0, self.top)]),
                 *maybe("ENTRIESADDED", random.choice([-1, 0, 5000])), *maybe("MAXDELETEDID", self.id())]),
            (1, ["XLEN", key]),
            (2, ["XRANGE", key, self.bound("-"), self.bound("+"), *maybe("COUNT", self.count(), chance=0.8)]),
            (2, ["XREVRANGE", key, self.bound("+"), self.bound("-"), *maybe("COUNT", self.count(), chance=0.8)]),
            (3, ["XREAD", *self.read(["$"])]),
            (10, ["XREADGROUP", "GROUP", group, consumer, *maybe("NOACK", chance=0.1), *self.read([">", ">", ">", "0"])]),
            (4, ["XGROUP", "CREATE", key, group, *position, *maybe("MKSTREAM")]),
            (1, ["XGROUP", "SETID", key, group, *position]),
            (0.3, ["XGROUP", "DESTROY", key, group]),
            (2, ["XGROUP", random.choice(["CREATECONSUMER", "DELCONSUMER"]), key, group, consumer]),
            (3, ["XACK", key, group, *self.ids()]),
            (2, ["XPENDING", key, group]),
            (4, ["XPENDING", key, group, *maybe("IDLE", idle), self.bound("-"), self.bound("+"), self.count(),
                 *maybe(consumer)]),
            (5, ["XCLAIM", key, group, consumer, idle, *self.ids(), *self.claim_options()]),
            (4, ["XAUTOCLAIM", key, group, consumer, idle, self.bound("-"), *maybe("COUNT", self.count(), chance=0.7),
                 *maybe("JUSTID")]),
            (3, ["XINFO", "STREAM", key, *maybe("FULL", *maybe("COUNT", self.count()), chance=0.6)]),
            (3, ["XINFO", "GROUPS", key]),
            (1, ["XINFO", "CONSUMERS", key, group]),
            (0.3, ["DEL", random.choice(["none", "text"])]),
            (0.3, ["SET", "text", "x"]),
        ]
        return as_words(random.choices([words for _, words in weighted], [weight for weight, _ in weighted])[0])


def send(pair, words):
    views = {b"XINFO": without_times, b"XPENDING": without_idle}
    pair.same(*words, view=views.get(words[0], lambda reply: reply))


def scenario(pair):
    streams = Streams()
    pair.theirs("CONFIG", "SET", "stream-node-max-bytes", 0)  # Ringfort counts only entries.
    for key in ("s", "capped"):
        streams.top = 1
        pair.same("MULTI")
        for _ in range(random.choice([0, 5, 30, 400])):
            pair.same("XADD", key, *streams.entry())
        pair.same("XGROUP", "CREATE", key, "g", 0, "MKSTREAM")
        pair.same("EXEC")
    streams.top = max(streams.top, *(int(pair.same("XINFO", "STREAM", key, view=without_times)[7].split(b"-")[0])
                                     for key in ("s", "capped")))
    for _ in range(COMMANDS):
        words = streams.draw()
        if random.random() < 0.15 and words[0].startswith(b"X"):
            broken(words)
        if not depends_on_time(words):
            send(pair, words)
    for key in ("s", "capped"):
        send(pair, as_words(["XINFO", "STREAM", key, "FULL", "COUNT", 0]))
    pair.theirs("CONFIG", "SET", "stream-node-max-bytes", 4096)
