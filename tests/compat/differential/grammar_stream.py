"""The scenario for streams: entries, consumer groups and pending entries, within one record and across many pages.

The two servers have different clocks. IDs are therefore explicit, idle times are far from every threshold, and the
comparison hides times.
"""

import random

from tests.compat.differential.grammar import broken
from tests.compat.differential.reference import REDIS_7, REDIS_8, VALKEY_9
from tests.compat.differential.scenarios import as_words, plain

COMMANDS = 400
OLD_MS = 10**7  # An idle time that no entry reaches by waiting.
MAX = 2**64 - 1
GROUPS = ["g", "g", "g", "h", "", b"g\0"]
CONSUMERS = ["alice", "bob", "al", "", b"al\0", b"al\0\0", b"al\xff", "c" * 200]
ODD_IDS = [
    "-",
    "+",
    "$",
    ">",
    "",
    "0",
    "0-0",
    "0-1",
    "(0-0",
    "(-",
    "(",
    "5-",
    "-5",
    "1-2-3",
    "05-+1",
    " 7",
    "x",
    "5-*",
    f"{MAX}",
    f"({MAX}-{MAX}",
    f"{MAX + 1}",
    f"3-{MAX}",
    b"4\0x",
]
HIDDEN = {b"idle", b"inactive", b"seen-time"}
# Fields of XINFO that only one side has, or that Redis 7.0 counts wrongly after entries have been removed.
OMITTED = {
    REDIS_7: {b"inactive", b"active-time", b"entries-read", b"lag"},
    VALKEY_9: set(),
    REDIS_8: {
        b"idmp-duration",
        b"idmp-maxsize",
        b"pids-tracked",
        b"iids-tracked",
        b"iids-added",
        b"iids-duplicates",
        b"nacked-count",
    },
}


def without_times(reply):
    """Hide times in XINFO."""
    kind, value = reply
    if not isinstance(value, list):
        return (kind, "now") if kind == b":" and 10**12 < int(value) < 10**13 else reply
    return kind, [
        None
        if i > 0 and item[0] == b":" and item[1] != b"-1" and value[i - 1][0] == b"$" and value[i - 1][1] in HIDDEN
        else without_times(item)
        for i, item in enumerate(value)
    ]


def without_fields(reply, names):
    """Remove the fields `names` from the maps in a reply of XINFO."""
    kind, value = reply
    if not isinstance(value, list):
        return reply
    found = [i for i in range(0, len(value), 2) if value[i][0] == b"$" and value[i][1] in names]
    return kind, [without_fields(item, names) for i, item in enumerate(value) if i - i % 2 not in found]


def without_radix_tree(reply):
    """Hide the numbers that describe Redis's radix tree."""
    kind, value = reply
    if not isinstance(value, list):
        return reply
    names = [(b"$", b"radix-tree-keys"), (b"$", b"radix-tree-nodes")]
    return kind, [(item[0], b"0") if i > 0 and value[i - 1] in names else item for i, item in enumerate(value)]


def id_of(text):
    return tuple(map(int, text.split(b"-")))


def summary(server, key):
    """Return the fields of XINFO STREAM, or none if the key is no stream."""
    kind, value = server("XINFO", "STREAM", key)
    fields = [] if kind == b"-" else plain((kind, value))
    return dict(zip(fields[::2], fields[1::2]))


def with_true_lag(reply, stream):
    """Correct Valkey's lag, which includes the entries that were trimmed before the group read them."""
    kind, value = reply
    if not isinstance(value, list):
        return reply
    value = [with_true_lag(item, stream) for item in value]
    if (b"$", b"last-delivered-id") in value:
        position = id_of(value[value.index((b"$", b"last-delivered-id")) + 1][1])
        first = id_of(stream[b"recorded-first-entry-id"])
        if stream[b"length"] == b"0" or max(position, id_of(stream[b"max-deleted-entry-id"])) < first:
            value[value.index((b"$", b"lag")) + 1] = b":", stream[b"length"]
    return kind, value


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
    after = {
        option: [word for before, word in zip(upper, words[1:]) if before == option] for option in (b"BLOCK", b"IDLE")
    }
    idle = words[4:5] if name.endswith(b"CLAIM") else after[b"IDLE"] if name == b"XPENDING" else []
    return (
        (name == b"XADD" and b"*" in words)
        or any(word.isdigit() and word != b"1" for word in after[b"BLOCK"])
        or any(word.isdigit() and 0 < int(word) < OLD_MS for word in idle)
    )


class Streams:
    """Draws commands. XDEL and approximate trimming use different keys, because only Redis reserves the places of
    deleted entries in its nodes."""

    def __init__(self, server):
        self.server = server
        self.top = 1  # About the greatest time in any ID.

    @staticmethod
    def key(*usual):
        return (
            random.choice(usual or ["s", "s", "capped"]) if random.random() < 0.95 else random.choice(["none", "text"])
        )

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
        fields = [
            [random.choice(["f", "g", ""]), "v" * random.choice([0, 1, 30, 300])] for _ in range(random.randint(1, 3))
        ]
        return [f"{self.top}-*", *sum(fields, [])]

    def trimming(self, key):
        operator = maybe("~", chance=0.7) if key == "capped" else maybe("=")
        strategy = random.choice(
            [["MAXLEN", *operator, random.randint(0, 6 * self.top)], ["MINID", *operator, self.id()]]
        )
        limit = maybe("LIMIT", random.choice([0, 1, 99, 100, 250]), chance=0.3 if "~" in operator else 0.05)
        return strategy + limit + (self.references() if key != "capped" else [])

    def references(self):
        return maybe(random.choice(["KEEPREF", "DELREF", "ACKED"]), chance=0.7 if self.server == REDIS_8 else 0)

    def counted_ids(self):
        ids = self.ids()
        return [*self.references(), "IDS", len(ids), *ids]

    def read(self, ids):
        keys = [self.key() for _ in range(random.choice([1, 1, 2, 3]))]
        return [
            *maybe("COUNT", self.count(), chance=0.85),
            *maybe("BLOCK", 1, chance=0.1),
            "STREAMS",
            *keys,
            *(random.choice([*ids, self.id()]) for _ in keys),
        ]

    def claim_options(self):
        return [
            *maybe("IDLE", random.choice([2 * OLD_MS, 0, -5])),
            *maybe("TIME", random.choice([1, -1, 2**62]), chance=0.1),
            *maybe("RETRYCOUNT", self.count()),
            *maybe("FORCE"),
            *maybe("JUSTID"),
            *maybe("LASTID", self.id(), chance=0.1),
        ]

    def draw(self):
        key, group, consumer = self.key(), random.choice(GROUPS), random.choice(CONSUMERS)
        idle = random.choice([0, 0, -1, OLD_MS])
        position = [random.choice(["$", "0", self.id()]), *maybe("ENTRIESREAD", random.choice([0, 3, -1, -2]))]
        weighted = [
            (10, ["XADD", key, *maybe("NOMKSTREAM"), *maybe(*self.trimming(key), chance=0.15), *self.entry()]),
            (1, ["XADD", key, random.choice([self.top + 1, f"{self.top}-1", 0, "0-*", "-*", "1-*x"]), "f", "v"]),
            (2, ["XTRIM", key, *self.trimming(key)]),
            (3, ["XDEL", self.key("s"), *self.ids()]),
            (4 * (self.server == REDIS_8), ["XDELEX", self.key("s"), *self.counted_ids()]),
            (6 * (self.server == REDIS_8), ["XACKDEL", self.key("s"), group, *self.counted_ids()]),
            (
                1,
                [
                    "XSETID",
                    key,
                    random.choice([self.top, f"{self.top}-9", random.randint(0, self.top)]),
                    *maybe("ENTRIESADDED", random.choice([-1, 0, 5000])),
                    *maybe("MAXDELETEDID", self.id()),
                ],
            ),
            (1, ["XLEN", key]),
            (2, ["XRANGE", key, self.bound("-"), self.bound("+"), *maybe("COUNT", self.count(), chance=0.8)]),
            (2, ["XREVRANGE", key, self.bound("+"), self.bound("-"), *maybe("COUNT", self.count(), chance=0.8)]),
            (3, ["XREAD", *self.read(["$", "+"])]),
            (
                10,
                ["XREADGROUP", "GROUP", group, consumer, *maybe("NOACK", chance=0.1), *self.read([">", ">", ">", "0"])],
            ),
            (4, ["XGROUP", "CREATE", key, group, *position, *maybe("MKSTREAM")]),
            (1, ["XGROUP", "SETID", key, group, *position]),
            (0.3, ["XGROUP", "DESTROY", key, group]),
            (2, ["XGROUP", random.choice(["CREATECONSUMER", "DELCONSUMER"]), key, group, consumer]),
            (3, ["XACK", key, group, *self.ids()]),
            (2, ["XPENDING", key, group]),
            (
                4,
                [
                    "XPENDING",
                    key,
                    group,
                    *maybe("IDLE", idle),
                    self.bound("-"),
                    self.bound("+"),
                    self.count(),
                    *maybe(consumer),
                ],
            ),
            (5, ["XCLAIM", key, group, consumer, idle, *self.ids(), *self.claim_options()]),
            (
                4,
                [
                    "XAUTOCLAIM",
                    key,
                    group,
                    consumer,
                    idle,
                    self.bound("-"),
                    *maybe("COUNT", self.count(), chance=0.7),
                    *maybe("JUSTID"),
                ],
            ),
            (3, ["XINFO", "STREAM", key, *maybe("FULL", *maybe("COUNT", self.count()), chance=0.6)]),
            (3, ["XINFO", "GROUPS", key]),
            (1, ["XINFO", "CONSUMERS", key, group]),
            (0.3, ["DEL", random.choice(["none", "text"])]),
            (0.3, ["SET", "text", "x"]),
        ]
        return as_words(random.choices([words for _, words in weighted], [weight for weight, _ in weighted])[0])


def keys_read(words):
    """Return the keys of XREAD or XREADGROUP."""
    upper = [word.upper() for word in words]
    rest = words[upper.index(b"STREAMS") + 1 :] if b"STREAMS" in upper else []
    return rest[: len(rest) // 2]


def is_comparable(pair, words):
    """Return False for a command whose reply has changed since the server's version."""
    if words[0].startswith(b"XREAD") and b"+" in words:
        streams = [summary(pair.theirs, key) for key in keys_read(words)]
        # Valkey finds no last entry if the last ID is not that of an entry.
        return (
            pair.server == REDIS_8
            or pair.server == VALKEY_9
            and all(one[b"last-entry"][0] == one[b"last-generated-id"] for one in streams if one.get(b"last-entry"))
        )
    # An ID below a deleted one: Redis 7.0 accepts it, later servers do not, and Ringfort does with ENTRIESADDED.
    if words[0] == b"XSETID" and len(words) > 2 and (pair.server == REDIS_7) != (b"ENTRIESADDED" in words):
        time = words[2].partition(b"-")[0]
        return (
            not time.isdigit()
            or int(time) > id_of(summary(pair.theirs, words[1]).get(b"max-deleted-entry-id", b"0"))[0]
        )
    return True


def create_consumers(pair, words):
    """Since Redis 7.2, a read or a claim that finds nothing creates its consumer too."""
    if words[0] == b"XREADGROUP":
        at = [word.upper() for word in words].index(b"GROUP")
        for key in keys_read(words):
            pair.theirs("XGROUP", "CREATECONSUMER", key, *words[at + 1 : at + 3])
    elif words[0].endswith(b"CLAIM"):
        pair.theirs("XGROUP", "CREATECONSUMER", *words[1:4])


def send(pair, words):
    if words[0] == b"XINFO":
        theirs, ours = pair.both(*words)
        if pair.server == VALKEY_9 and len(words) > 2:
            theirs, _ = pair.accepted.adjust(words, theirs, ours, with_true_lag, summary(pair.theirs, words[2]))
        theirs, ours = pair.accepted.adjust(words, theirs, ours, without_fields, OMITTED[pair.server])
        theirs, ours = pair.accepted.adjust(words, theirs, ours, without_radix_tree)
        theirs, ours = pair.accepted.adjust(words, theirs, ours, without_times)
        pair.require(theirs == ours, theirs, ours)
    elif is_comparable(pair, words):
        reply = pair.same(*words, view=without_idle if words[0] == b"XPENDING" else lambda reply: reply)
        if pair.server == REDIS_7 and (not reply or isinstance(reply, list)):  # The command has succeeded.
            create_consumers(pair, words)


def scenario(pair):
    streams = Streams(pair.server)
    pair.same("CONFIG", "SET", "stream-node-max-bytes", 0)  # Ringfort only estimates the bytes of a node.
    for key in ("s", "capped"):
        streams.top = 1
        pair.same("MULTI")
        for _ in range(random.choice([0, 5, 30, 400])):
            pair.same("XADD", key, *streams.entry())
        pair.same("XGROUP", "CREATE", key, "g", 0, "MKSTREAM")
        pair.same("EXEC")
    streams.top = max(
        streams.top, *(id_of(summary(pair.ours, key)[b"last-generated-id"])[0] for key in ("s", "capped"))
    )
    for _ in range(COMMANDS):
        words = streams.draw()
        if random.random() < 0.15 and words[0].startswith(b"X"):
            broken(words)
        if not depends_on_time(words):
            send(pair, words)
    for key in ("s", "capped"):
        send(pair, as_words(["XINFO", "STREAM", key, "FULL", "COUNT", 0]))
    pair.same("CONFIG", "SET", "stream-node-max-bytes", 4096)
