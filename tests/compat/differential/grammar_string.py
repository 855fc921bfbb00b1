"""The scenario of strings (scenarios.py). They are long and sparse enough to be stored as pages."""

import random

from tests.compat.differential.reference import REDIS_7, VALKEY_9

STEPS = 200
KEYS = ["a", "b", "{other slot}c"]
SCRIPT = "redis.call('setbit', KEYS[1], ARGV[1], 1) return redis.sha1hex(redis.call('get', KEYS[1]))"


def offset():
    """A byte offset, often at the edge of a block, a window, an extent or a threshold."""
    unit = random.choice([1, 1024, 4096, 16384, 65536])
    return max(0, random.randrange(300000) // unit * unit + random.choice([-1, 0, 0, 1]))


def text():
    size = random.choice([0, 1, 9, 1024, 5000, 5000, 70000, offset()])
    return random.choice([random.randbytes(size), bytes(size), b"\xff" * size, bytes(size) + b"x"])


def draw():
    key, other, bit = random.choice(KEYS), random.choice(KEYS), 8 * offset() + random.randrange(8)
    ends = sorted(offset() for _ in range(2)) if random.random() < 0.7 else [-offset(), -1]
    span = random.choice([[], ends, [8 * end + 3 for end in ends] + ["BIT"]])
    return random.choice(
        [
            ["SET", key, text(), *random.choice([[], ["GET"], ["NX"], ["KEEPTTL"], ["EX", 100000]])],
            ["MSET", key, text(), other, text()],
            ["APPEND", key, text()],
            ["APPEND", key, text()],
            ["SETRANGE", key, offset(), text()],
            ["SETRANGE", key, offset(), text()],
            ["SETBIT", key, bit, random.randrange(2)],
            ["SETBIT", key, bit, 1],
            ["GETBIT", key, bit],
            ["BITFIELD", key, "INCRBY", "i64", bit, 12345, "GET", "u13", bit + 50, "SET", "u8", 8 * offset(), 0],
            ["BITFIELD_RO", key, "GET", "i64", bit],
            ["BITCOUNT", key, *span],
            ["BITPOS", key, random.randrange(2), *span],
            ["BITOP", random.choice(["AND", "OR", "XOR"]), key, other, random.choice(KEYS)],
            ["BITOP", "NOT", key, other],
            ["GETRANGE", key, *ends],
            ["STRLEN", key],
            ["MGET", key, other],
            ["MGET", key],
            ["GETEX", key, "PERSIST"],
            ["GETDEL", key],
            ["RENAME", key, other],
            ["COPY", key, other, "REPLACE"],
            ["TYPE", key],
            ["INCR", key],
            ["PFCOUNT", key],
            ["LLEN", key],
            ["EVAL", SCRIPT, 1, key, bit],
        ]
    )


def draw_newer(pair):
    """Return a command that Redis 7.0 lacks. A comparison holds about half of the time."""
    key, other, compared = (random.choice(KEYS) for _ in range(3))
    value = pair.theirs("GET", random.choice([key, compared]))[1] or b""
    if pair.server == VALKEY_9:
        options = random.choice([[], ["NX"], ["XX", "KEEPTTL"], ["EX", 100000]])
        return random.choice(
            [
                ["SET", key, text(), "IFEQ", value],
                ["DELIFEQ", key, value],
                ["BITCOUNT", key, offset()],
                ["MSETEX", 2, key, text(), other, text(), *options],
            ]
        )
    digest = pair.same("DIGEST", random.choice([key, compared])) or b"0" * 16
    condition = random.choice([["IFEQ", value], ["IFNE", value], ["IFDEQ", digest], ["IFDNE", digest]])
    return random.choice(
        [
            ["SET", key, text(), *condition],
            ["DELEX", key, *condition],
            ["BITOP", random.choice(["DIFF", "DIFF1", "ANDOR", "ONE"]), key, other, compared, key],
        ]
    )


def scenario(pair):
    for step in range(STEPS):
        key = random.choice(KEYS)
        if step % 10 == 0:
            for command in (["MULTI"], draw(), draw(), draw(), ["EXEC"]):
                pair.same(*command)
        elif step % 10 == 1 and pair.same("EXISTS", key) in (1, b"1"):
            payloads = pair.theirs("DUMP", key)[1], pair.ours("DUMP", key)[1]
            pair.same("RESTORE", random.choice(KEYS), 0, random.choice(payloads), "REPLACE")
        elif step % 10 > 6 and pair.server != REDIS_7:
            pair.same(*draw_newer(pair))
        else:
            pair.same(*draw())
        pair.same("GET", key)
