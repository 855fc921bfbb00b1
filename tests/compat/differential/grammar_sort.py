"""The scenario of SORT and SORT_RO (scenarios.py)."""

import random

from tests.compat.differential.grammar import broken
from tests.compat.differential.reference import REDIS_7

SIZES = [0, 1, 6, 40, 1500]
STEPS = 30
ODD = ["x", "1e3", "inf", "1e400"]
ODD_IN_REDIS_7 = ["", " 1", "0x10", "1\0"]  # Later servers parse these weights differently.


def fill(pair, size):
    """Create the sources, and keys for the patterns. Weights are distinct, because Redis leaves the
    order of equal ones open."""
    elements = random.sample(range(-size, 2 * size), size)
    weights = [number / 4 for number in random.sample(range(-(10**6), 10**6), size)]
    odd = ODD + ODD_IN_REDIS_7 * (pair.server == REDIS_7)
    pair.same("FLUSHALL")
    pair.same("RPUSH", "list", *elements, *([random.choice(odd)] if random.random() < 0.3 else []))
    pair.same("SADD", "set", *elements[:500])
    pair.same("ZADD", "zset", *[word for entry in zip(weights, elements) for word in entry])
    pair.same(
        "MSET", "string", 1, *[word for element, weight in zip(elements, weights) for word in (f"w{element}.", weight)]
    )
    for element, weight in zip(elements[:20], weights):
        pair.same("HSET", f"h{element}", "f", weight)


def scenario(pair):
    for size in SIZES:
        fill(pair, size)
        for _ in range(STEPS):
            alpha = random.random() < 0.4
            options = [
                ["BY", random.choice(["w*.", "nosort"] + ([] if alpha else ["h*->f", "missing*"]))],
                ["LIMIT", random.choice([-1, 0, 2, size]), random.choice([-1, 0, 3, size])],
                [random.choice(["ASC", "DESC"])],
                ["STORE", "out"],
                *[["GET", random.choice(["#", "w*.", "h*->f", "h*", "w*.->f", "h*->", "string"])] for _ in range(2)],
            ]
            options = random.sample(options, random.randint(0, 4)) + [["ALPHA"]] * alpha
            words = [
                random.choice(["SORT", "SORT", "SORT_RO"]),
                random.choice(["list", "set", "zset"] * 3 + ["string"]),
            ]
            words += [word for option in options for word in option]
            if not alpha and random.random() < 0.2:
                broken(words)
            # Redis 7.0 does not clear errno before it parses a score for SORT, so one overflow can fail the next SORT. ZADD clears it.
            pair.same("ZADD", "missing", "XX", 1, "a")
            pair.same(*words)
            pair.same("LRANGE", "out", 0, -1)
