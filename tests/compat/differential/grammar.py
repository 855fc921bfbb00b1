"""Generates random commands from redis-server's COMMAND DOCS.

Options appear in every letter case and order. Invalid input is included: too few or too many
arguments, repeated options, malformed numbers, and empty or binary keys.
"""

import random
import re

from chaos.support.resp import encode, encode_inline

TWICE = 0.2  # Probability of repeating an option, whether or not that is allowed.
BROKEN = 0.12  # Fraction of commands that are mutated after generation.
INLINE = 0.05
OPTIONAL = 0.35
MEMBERS_MAX = 4

KEYS = [
    b"",
    b"a",
    b"b",
    b"c",
    b"key:1",
    b"key:2",
    b"key:3",
    b"{t}1",
    b"{t}2",
    b"{t}3",
    b"{}x",
    b"{t",
    b"\0",
    b"\xff\xfe",
    b"\r\n",
    b"a b",
    b"\"'",
    b"*",
    b"?",
    b"long" * 100,
    "größe".encode(),
    b"012",
]
VALUES = [
    b"",
    b"0",
    b"1",
    b"-1",
    b"42",
    b"10000",
    b"007",
    b"+5",
    b" 5",
    b"5 ",
    b"1.5",
    b"-0",
    b"3.0e3",
    b"1e400",
    b"nan",
    b"inf",
    b"9223372036854775807",
    b"9223372036854775808",
    b"-9223372036854775808",
    b"x",
    b"hello",
    b"the quick brown fox",
    b"\0\xff\0\x80",
    b"\r\n+OK\r\n",
    b"foobar",
    b"ohmytext",
    b"v" * 44,
    b"v" * 45,
    b"ab" * 700,
    bytes(range(256)),
    b"1" * 20,
    b"0.1",
    b"1234567.89",
]
NUMBERS = [
    b"0",
    b"1",
    b"-1",
    b"2",
    b"3",
    b"-2",
    b"7",
    b"8",
    b"10",
    b"100",
    b"-100",
    b"5",
    b"16",
    b"2147483647",
    b"2147483648",
    b"-2147483649",
    b"4294967295",
    b"4294967296",
    b"9223372036854775807",
    b"9223372036854775808",
    b"-9223372036854775808",
    b"-9223372036854775809",
    b"18446744073709551615",
    b"1.5",
    b"",
    b"abc",
    b"+1",
    b"01",
    b" 1",
    b"1 ",
    b"0x10",
    b"1e3",
    b"-",
    b"-0",
]
FRACTIONS = [
    b"0",
    b"1",
    b"-1",
    b"1.5",
    b"-2.25",
    b"0.1",
    b"3.0e3",
    b"1e17",
    b"1e-5",
    b"1e308",
    b"-1e308",
    b"1e400",
    b"inf",
    b"-inf",
    b"nan",
    b"",
    b"abc",
    b" 1",
    b"1 ",
    b"0x10",
    b"+3",
    b"12345678901234567890",
]
# Times are in the past or far in the future, so nothing expires during a comparison.
SECONDS = [
    b"100000",
    b"2000000",
    b"99999999",
    b"0",
    b"-1",
    b"-100000",
    b"9223372036854775807",
    b"9223372036854775",
    b"9223372036854776",
    b"-9223372036854775808",
    b"9223372036854775808",
    b"1.5",
    b"abc",
    b"",
]
MILLISECONDS = [
    b"100000000",
    b"2000000999",
    b"0",
    b"-1",
    b"-100000",
    b"9223372036854775807",
    b"-9223372036854775808",
    b"9223372036854775808",
    b"1.5",
    b"abc",
    b"",
]
TIMES = [
    b"99999999999",
    b"9999999999999",
    b"1",
    b"0",
    b"-1",
    b"1000000000",
    b"9223372036854775807",
    b"9223372036854775",
    b"-9223372036854775808",
    b"abc",
    b"",
]
PATTERNS = [
    b"*",
    b"a*",
    b"*1",
    b"key:?",
    b"[a-c]",
    b"[^a]*",
    b"[c-a]",
    b"\\*",
    b"*\\",
    b"[",
    b"[a",
    b"",
    b"?",
    b"k*:*",
    b"{t}*",
    b"**",
    b"[\\]]",
    b"K*",
]
FIELDS = [b"", b"f", b"g", b"h", b"1", b"2", b"-1.5", b"\0", b"\xff", b"field" * 20, b"x", b"hello"]
WORDS = [
    b"NX",
    b"XX",
    b"GET",
    b"EX",
    b"100000",
    b"KEEPTTL",
    b"LIMIT",
    b"COUNT",
    b"",
    b"WITHSCORES",
    b"foo",
    b"-1",
    b"BYTE",
    b"\xff",
]
CATEGORIES = [b"read", b"WRITE", b"string", b"@read", b"pubsub", b"Fast", b"nosuch", b"", b"reads"]
COMMANDS = [
    b"get",
    b"SET",
    b"client|pause",
    b"client",
    b"CONFIG|get",
    b"client|nosuch",
    b"get|x",
    b"nosuch",
    b"",
    b"mset",
    b"|",
    b"debug",
    b"object|encoding",
    b"client list",
    b"memory|",
]
DIGESTS = [b"2d06800538d394c2", b"2D06800538D394C2", b"0" * 16, b"x" * 16, b"12", b""]  # The first is that of "".
CHANNELS = [b"", b"news", b"a", b"{t}1", b"{t}2", b"x\0y", b"*"]
PARAMETERS = [
    b"maxclients",
    b"slowlog-*",
    b"databases",
    b"nosuch",
    b"*-policy",
    b"TIMEOUT",
    b"[a-b]*",
    b"",
    b"requirepass",
    b"save",
    b"appendonly",
    b"*max-listpack*",
]
POOLS = {
    "key": KEYS,
    "string": VALUES,
    "integer": NUMBERS,
    "double": FRACTIONS,
    "pattern": PATTERNS,
    "unix-time": TIMES,
}
BOUNDS = [
    b"-",
    b"+",
    b"[",
    b"(",
    b"[f",
    b"(f",
    b"[h",
    b"(x",
    b"+x",
    b"0",
    b"-1",
    b"2",
    b"(1",
    b"-inf",
    b"+inf",
    b"(inf",
    b"nan",
]
# Values for arguments that are recognized by name, or by name and type.
NAMED = {
    "seconds": SECONDS,
    "milliseconds": MILLISECONDS,
    "ttl": MILLISECONDS,
    "field": FIELDS,
    "member": FIELDS,
    "element": FIELDS,
    "pivot": FIELDS,
    "operation": [b"AND", b"or", b"XOR", b"NOT", b"nand"],
    "encoding": [b"u1", b"u8", b"i8", b"i5", b"u63", b"i64", b"i63", b"u32", b"u64", b"i0", b"I8", b"x"],
    "offset": [*NUMBERS, b"#0", b"#1", b"#3", b"#-1", b"#"],
    "yes/no": [b"yes", b"no", b"x"],
    "count": [b"0", b"1", b"2", b"3", b"5", b"10", b"-1", b"-3", b"100", b"abc", b"1.5"],
    **{name: [b"1", b"1", b"2", b"3", b"0", b"abc"] for name in ("numids", "numfields")},
    "num-vertices": [b"3", b"3", b"4", b"2", b"abc"],
    **{name: DIGESTS for name in ("ifdeq-digest", "ifdne-digest")},
    "numkeys": [b"1", b"1", b"2", b"2", b"0", b"3", b"-1", b"abc"],
    **{(name, "string"): BOUNDS for name in ("min", "max", "start", "stop")},
    # Arguments of server and connection commands.
    "category": CATEGORIES,
    "categoryname": CATEGORIES,
    "command-name": COMMANDS,
    "command": COMMANDS,
    "channel": CHANNELS,
    "shardchannel": CHANNELS,
    "message": VALUES,
    "parameter": PARAMETERS,
    "section": [b"server", b"clients", b"all", b"default", b"everything", b"keyspace", b"modules", b"nosuch", b""],
    "event": [b"command", b"fast-command", b"nosuch", b""],
    "username": [b"default", b"Default", b"bob", b""],
    "password": [b"", b"secret"],
    "protover": [b"2", b"3", b"3", b"1", b"4", b"0", b"-1", b"abc", b""],
    "connection-name": FIELDS,
    "clientname": FIELDS,
    "index": [b"0", b"1", b"3", b"15", b"16", b"-1", *NUMBERS[-12:]],
    "slot": [b"0", b"15495", b"16383", b"16384", b"-1", *NUMBERS[-12:]],
    "timeout": [b"0", b"1", b"2", b"-1", b"abc", b""],
    "ip:port": [b"127.0.0.1:1", b"", b"x"],
    "client-id": [b"999999999", *NUMBERS[13:]],
    "node-id": [b"", b"x", b"0" * 40],
    "version": [b"0", b"7", b"abc", b"9999999999"],
}
AHEAD = {b"EX", b"PX"}  # Options followed by a relative time.
AHEAD_SECOND = {b"SETEX", b"PSETEX", b"EXPIRE", b"PEXPIRE", b"HEXPIRE", b"HPEXPIRE", b"RESTORE"}

PAUSE_MAX = 3
# The position of the timeout in each command that can block.
BLOCKING = {
    b"BLPOP": -1,
    b"BRPOP": -1,
    b"BLMOVE": -1,
    b"BRPOPLPUSH": -1,
    b"BLMPOP": 1,
    b"BZPOPMIN": -1,
    b"BZPOPMAX": -1,
    b"BZMPOP": 1,
}
GROWING = {b"SETRANGE", b"SETBIT", b"BITFIELD"}


def any_case(word):
    """A word in upper, lower or mixed case."""
    dice = random.random()
    if dice < 0.6:
        return word
    return word.lower() if dice < 0.9 else word.swapcase().capitalize()


def make_harmless(words):
    """Adjust a mutated command so that it sets no short TTL, no huge value and no long pause."""
    name = words[0].upper()
    if name == b"CLIENT" and len(words) > 2 and words[2].isdigit() and PAUSE_MAX < int(words[2]) < 2**63 - 2**60:
        words[2] = b"%d" % PAUSE_MAX
    if name in BLOCKING and len(words) > 2 and re.match(rb"\+?\d|-0$", words[BLOCKING[name]]):
        words[BLOCKING[name]] = b"0.001"
    if name == b"XADD":  # A generated ID depends on the server's clock.
        words[2:] = [b"50-*" if word == b"*" else word for word in words[2:]]
    if name in GROWING:
        words[1:] = [b"1000" if word.isdigit() and 1000 < int(word) < 2**32 else word for word in words[1:]]
    if (
        name.endswith((b"RANDFIELD", b"RANDMEMBER"))
        and len(words) > 2
        and words[2][:1] == b"-"
        and words[2][1:].isdigit()
        and 1000 < int(words[2][1:]) < 2**63
    ):
        words[2] = b"-1000"
    for i in range(1, len(words)):
        if name == b"COPY" and words[i - 1].upper() == b"DB" and words[i].isdigit() and int(words[i]) < 16:
            words[i] = b"16"  # The other databases belong to other connections; transactions.py copies to one.
        if (
            (words[i - 1].upper() in AHEAD or i == 2 and name in AHEAD_SECOND)
            and words[i].isdigit()
            and 0 < int(words[i]) < 10**8
        ):
            words[i] += b"00000000"


class Argument:
    """One argument of COMMAND DOCS."""

    def __init__(self, doc, pools):
        self.kind = doc["type"]
        self.token = doc.get("token", "").encode()
        flags = doc.get("flags", [])
        self.optional = "optional" in flags
        self.multiple = "multiple" in flags
        self.token_each_time = "multiple_token" in flags
        self.parts = [Argument(part, pools) for part in doc.get("arguments", [])]
        self.pool = pools.get((doc["name"], self.kind)) or pools.get(doc["name"]) or pools.get(self.kind)

    def add_to(self, words):
        times = random.randint(1, MEMBERS_MAX) if self.multiple and random.random() < 0.6 else 1
        for i in range(times):
            if self.token and (i == 0 or self.token_each_time):
                words.append(any_case(self.token))
            if self.kind == "oneof":
                random.choice(self.parts).add_to(words)
            elif self.kind == "block":
                add_all(self.parts, words)
            elif self.kind != "pure-token":
                words.append(random.choice(self.pool))


def add_all(arguments, words):
    """Append the arguments in order. Adjacent options are shuffled and sometimes repeated."""
    options = []
    for argument in arguments:
        if argument.optional:
            if random.random() < OPTIONAL:
                options.append(argument)
                if random.random() < TWICE * OPTIONAL:
                    options.append(argument)
            continue
        add_options(options, words)
        argument.add_to(words)
    add_options(options, words)


def add_options(options, words):
    if len(options) > 1:
        random.shuffle(options)
    for option in options:
        option.add_to(words)
    options.clear()


def count_fields(name, words):
    """Make the number after FIELDS right, most of the time, and sometimes move arguments behind the fields."""
    at = next((i for i, word in enumerate(words[:-1]) if word.upper() == b"FIELDS"), None)
    if at is not None and random.random() < 0.9:
        words[at + 1] = b"%d" % ((len(words) - at - 2) // (2 if name == "hsetex" else 1))
        if at > 2 and random.random() < OPTIONAL:  # Since Redis 8.4, options can follow the fields.
            first = random.randrange(2, at)
            words[first:] = words[at:] + words[first:at]


def broken(words):
    """Return the command with one word changed, removed, duplicated or added."""
    at = random.randrange(len(words))
    what = random.randrange(6)
    if what == 0 and at > 0:
        del words[at]
    elif what == 1:
        words.append(random.choice(WORDS))
    elif what == 2:
        words.insert(max(at, 1), random.choice(WORDS))
    elif what == 3 and at > 0:
        words[at] = random.choice(random.choice([NUMBERS, VALUES, WORDS]))
    elif what == 4:
        words.append(words[at])
    else:
        del words[max(at, 1) :]


class Grammar:
    """Generates commands according to `weights`, which maps names ("client|list") to frequencies. A
    command that takes another command as its argument gets one from `inner`. A command that fails
    `is_wanted(name, words)` is drawn again."""

    FOLLOWED = {"command|getkeys", "command|getkeysandflags", "acl|dryrun"}

    def __init__(self, docs, weights, dumps, inner=None, is_wanted=lambda name, words: True):
        self.inner, self.is_wanted = inner, is_wanted
        pools = {**POOLS, **NAMED, "serialized-value": dumps}
        self.commands = {name: [Argument(part, pools) for part in docs[name].get("arguments", [])] for name in weights}
        self.names = list(weights)
        self.weights = [sum(list(weights.values())[: i + 1]) for i in range(len(weights))]

    def draw(self, among=()):
        """One command: (its name, its words). The names in `among`, if any, are tried first."""
        name = random.choice(sorted(among)) if among else random.choices(self.names, cum_weights=self.weights)[0]
        words = [any_case(word) for word in name.upper().encode().split(b"|")]
        if name in self.FOLLOWED and self.inner is not None:
            words += [random.choice(NAMED["username"])] if name == "acl|dryrun" else []
            words += self.inner.draw()[1]
        else:
            add_all(self.commands[name], words)
            count_fields(name, words)
        if random.random() < BROKEN:
            broken(words)
        make_harmless(words)
        return (name, words) if self.is_wanted(name, words) else self.draw()


def as_sent(words):
    """Encode a command, occasionally as an inline command."""
    return encode_inline(*words) if random.random() < INLINE else encode(*words)
