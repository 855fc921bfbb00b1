"""The scenario of small changes to collections with two levels of pages (scenarios.py).

Most inserts are stored as patches (redis/types/tree/patch.h). Those of many elements fill the inner pages with
patches, until some of these are written to their leaves.
"""

import random

from tests.compat.differential.members import unordered

COUNT = 250
PADDING = 1300  # Three elements fill a leaf.
STEPS = 25


def elements(count, padding=0):
    return [f"{random.getrandbits(32):010}" + "e" * padding for _ in range(count)]


def pairs(names):
    return [word for name in names for word in (name, random.randrange(1000))]


# For each type: how to add these elements, to remove one, and to read all, and the view of the last reply.
TYPES = [
    (
        lambda names: [random.choice(["LPUSH", "RPUSH"]), "k", *names],
        lambda name: ["LREM", "k", 1, name],
        lambda key: ["LRANGE", key, 0, -1],
        lambda reply: reply,
    ),
    (
        lambda names: ["HSET", "k", *pairs(names)],
        lambda name: ["HDEL", "k", name],
        lambda key: ["HGETALL", key],
        unordered(2),
    ),
    (
        lambda names: ["ZADD", "k", *reversed(pairs(names))],
        lambda name: ["ZREM", "k", name],
        lambda key: ["ZRANGE", key, 0, -1],
        lambda reply: reply,
    ),
]


def scenario(pair):
    for add, remove, read, view in TYPES:
        names = elements(COUNT, PADDING)
        pair.same("DEL", "k")
        pair.same(*add(names))
        for step in range(STEPS):
            added = elements(100 if step % 5 == 4 else random.choice([1, 1, 2]), 40)
            names += added
            pair.same(*add(added))
            if random.random() < 0.3:
                pair.same(*remove(random.choice([random.choice(names), added[0]])))
        pair.same("COPY", "k", "copied", "REPLACE")
        pair.same("RESTORE", "restored", 0, pair.ours("DUMP", "k")[1], "REPLACE")
        pair.same("RENAME", "k", "renamed")
        for key in "copied", "restored", "renamed":
            pair.same(*read(key), view=view)
