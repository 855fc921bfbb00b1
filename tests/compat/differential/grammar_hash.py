"""The scenario of hashes (scenarios.py)."""

import random

from tests.compat.differential.grammar import FRACTIONS, NUMBERS
from tests.compat.differential.members import SIZES, check_random, check_scan, entries, unordered
from tests.compat.differential.reference import REDIS_7

STEPS = 30


def change(pair, field):
    def value():
        return random.choice([*NUMBERS, b"v" * 60])

    pair.same(
        *random.choice(
            [
                ["HSET", "h", field(), value(), field(), value()],
                ["HMSET", "h", field(), value()],
                ["HSETNX", "h", field(), value()],
                ["HDEL", "h", *[field() for _ in range(random.choice([1, 3, 300]))]],
                ["HINCRBY", "h", field(), random.choice(NUMBERS)],
                # Huge sums are left out, because a long value would change Redis's encoding.
                [
                    "HINCRBYFLOAT",
                    "h",
                    field(),
                    random.choice([text for text in FRACTIONS if b"e308" not in text and text != b"1e400"]),
                ],
                ["HGET", "h", field()],
                ["HMGET", "h", field(), field()],
                ["HEXISTS", "h", field()],
                ["HSTRLEN", "h", field()],
                ["HLEN", "h"],
                ["EXISTS", "h"],
            ]
        )
    )


def check_contents(pair):
    if pair.theirs("OBJECT", "ENCODING", "h")[1] == b"hashtable":
        fields = pair.same("HGETALL", "h", view=unordered(2))
        pair.same(random.choice(["HKEYS", "HVALS"]), "h", view=unordered())
    else:
        fields = pair.same("HGETALL", "h")
        pair.same(random.choice(["HKEYS", "HVALS"]), "h")
        pair.same("HSCAN", "h", 0, "COUNT", 1)
    if pair.server != REDIS_7:
        check_scan(pair, "HSCAN", "h", 1, "NOVALUES")
    check_scan(pair, "HSCAN", "h", 2)
    check_random(pair, "HRANDFIELD", "h", set(entries(fields, 2)), "WITHVALUES")
    check_random(pair, "HRANDFIELD", "h", set(entries(fields[::2], 1)))


def scenario(pair):
    for size in SIZES:
        names = [f"field:{number}" for number in random.sample(range(10**6), size + 5)]
        pair.same("DEL", "h")
        pair.same("HSET", "h", *[word for name in names[:size] for word in (name, random.randrange(10**9))])
        for step in range(STEPS):
            change(pair, lambda names=names: random.choice(names))
            if step % (STEPS // 2) == 1:
                check_contents(pair)
