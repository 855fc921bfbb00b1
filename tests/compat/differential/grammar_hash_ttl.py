"""The scenario of TTLs on hash fields (scenarios.py). Times are absolute, and either past or far ahead."""

import random

from tests.compat.differential.members import SIZES, unordered
from tests.compat.differential.reference import REDIS_7, REDIS_8, VALKEY_9

STEPS = 40
FAR_S = 4102444800


def some(field):
    fields = [field() for _ in range(random.choice([1, 1, 3, 50]))]
    return ["FIELDS", len(fields), *fields]


def change(pair, field):
    at_s = random.choice([1, *range(FAR_S, FAR_S + 8)])
    condition = random.choice([[], [], ["NX"], ["XX"], ["GT"], ["LT"]])
    time = random.choice([[], ["EXAT", at_s], ["PXAT", 1000 * at_s + 1]])
    of_key = random.choice([[], [], ["NX"], ["XX"]]) if pair.server == VALKEY_9 else []

    def arranged(*parts):
        """Only Redis accepts options after the fields, which are the last part."""
        return sum(random.sample(parts, len(parts)) if pair.server == REDIS_8 else parts, [])

    pair.same(
        *random.choice(
            [
                ["HEXPIREAT", "h", at_s, *arranged(condition, some(field))],
                ["HPEXPIREAT", "h", 1000 * at_s + 400, *arranged(condition, some(field))],
                ["HPERSIST", "h", *some(field)],
                ["HGETDEL", "h", *some(field)],
                ["HGETEX", "h", *arranged(time or ["PERSIST"], some(field))],
                [
                    "HSETEX",
                    "h",
                    *arranged(
                        of_key,
                        random.choice([[], ["FNX"], ["FXX"]]),
                        time or ["KEEPTTL"],
                        ["FIELDS", 2, field(), 1, field(), 2],
                    ),
                ],
                ["HSET", "h", field(), 3],
                ["HINCRBY", "h", field(), 1],
                ["HDEL", "h", field()],
                ["HLEN", "h"],
                ["HPEXPIRETIME", "h", *some(field)],
            ]
        )
    )


def check_contents(pair, key, names):
    pair.same("HGETALL", key, view=unordered(2))
    pair.same("HPEXPIRETIME", key, "FIELDS", len(names), *names)


def scenario(pair):
    for size in [] if pair.server == REDIS_7 else SIZES:
        names = [f"field:{number}" for number in random.sample(range(10**6), size + 5)]
        pair.same("DEL", "h")
        pair.same("HSET", "h", *[word for name in names[:size] for word in (name, random.randrange(10**9))])
        for _ in range(STEPS):
            change(pair, lambda names=names: random.choice(names))
        check_contents(pair, "h", names)
        if pair.same("COPY", "h", "copy", "REPLACE") == b"1":
            check_contents(pair, "copy", names)
            theirs, ours = pair.theirs("DUMP", "h")[1], pair.ours("DUMP", "h")[1]
            pair.ours("RESTORE", "restored", 0, theirs, "REPLACE")
            pair.theirs("RESTORE", "restored", 0, ours if pair.server == VALKEY_9 else theirs, "REPLACE")
            check_contents(pair, "restored", names)
