"""The scenario of sets (scenarios.py)."""

import random

from tests.compat.differential.members import SIZES, check_random, check_scan, entries, unordered
from tests.compat.differential.scenarios import plain

STEPS = 25
KEYS = ["a", "b", "{other slot}c"]


def key():
    return random.choice(KEYS)


def pop(pair):
    """SPOP takes as many members as in Redis, which then removes the same ones."""
    name, count = key(), random.choice([0, 1, 5, 400])
    expected = min(count, int(pair.same("SCARD", name)))
    popped = plain(pair.ours("SPOP", name, count))
    removed = int(pair.theirs("SREM", name, *popped)[1]) if popped else 0
    pair.require(len(popped) == removed == expected, expected, popped)


def step(pair, names):
    def member():
        return random.choice(names)

    keys = [key() for _ in range(random.randint(1, 3))]
    operation = random.choice(["SINTER", "SUNION", "SDIFF"])
    pair.same(
        *random.choice(
            [
                ["SADD", key(), member(), member()],
                ["SREM", key(), *[member() for _ in range(random.choice([1, 3, 300]))]],
                ["SMOVE", key(), key(), member()],
                ["SISMEMBER", key(), member()],
                ["SMISMEMBER", key(), member(), member()],
                ["SCARD", key()],
                ["EXISTS", key()],
                [operation, *keys],
                [operation + "STORE", key(), *keys],
                ["SINTERCARD", len(keys), *keys, "LIMIT", random.choice([0, 2, 100])],
            ]
        ),
        view=unordered(),
    )


def check_contents(pair, name):
    members = pair.same("SMEMBERS", name, view=unordered())
    if pair.theirs("OBJECT", "ENCODING", name)[1] == b"intset":
        pair.same("SMEMBERS", name)
        pair.same("SUNION", name, name)
        pair.same("SSCAN", name, 0, "COUNT", 1)
    check_scan(pair, "SSCAN", name, 1)
    check_random(pair, "SRANDMEMBER", name, set(entries(members, 1)))


def scenario(pair):
    for size in SIZES:
        prefix = random.choice(["", "member:"])
        names = [f"{prefix}{number}" for number in random.sample(range(-(10**6), 10**6), size + 5)]
        pair.same("DEL", *KEYS)
        for name in KEYS:
            pair.same("SADD", name, *random.sample(names, random.randint(size // 2, size)))
        for _ in range(STEPS):
            if random.random() < 0.1 and pair.has_transactions:
                pop(pair)
            step(pair, names)
        for name in KEYS:
            check_contents(pair, name)
