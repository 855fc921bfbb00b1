"""Scenario for sorted sets: one record or many pages, with distinct, repeated and equal scores."""

import random

from tests.compat.differential.members import check_scan
from tests.compat.differential.reference import REDIS_7, VALKEY_9

SIZES = [0, 3, 20, 300, 3000]
STEPS = 150
BATCH = 500
KEYS = ["a", "b", "c"]
LEX = "lex"  # All members of this key have the same score.
SET = "set"
NAMES = 4000
ODD_SCORES = ["inf", "-inf", "0", "1e17", "0.1", "5e-324", "1.7976931348623157e308", "-1e308"]
WEIGHTS = ["1", "2", "0.1", "3", "inf", "1e308"]


def member():
    number = random.randrange(random.choice([20, NAMES]))
    return "" if number == 0 else f"m{number}" + "x" * (number % 7 * 9)


def score():
    return random.choice([random.randint(-50, 50), random.uniform(-50, 50), random.choice(ODD_SCORES)])


def maybe(*words):
    return list(words) if random.random() < 0.5 else []


def some(draw):
    return [draw() for _ in range(random.choice([1, 2, 30]))]


def pairs(count, draw_score=score):
    return [word for _ in range(count) for word in (draw_score(), member())]


def bounds(kind, narrow=False):
    """Return a minimum and a maximum. A narrow range leaves most of a collection untouched."""
    if kind == "RANK":
        first = random.choice([random.randint(-5, 5), random.randint(-2000, 2000)])
        return [first, first + random.randint(-1, 200) if narrow else random.randint(-2000, 2000)]
    if kind == "SCORE":
        low = random.randint(-55, 55)
        ends = [low, low + random.randint(-1, 5)] if narrow else [score(), score()]
        return [random.choice(["", "("]) + str(end) for end in ends]
    low = member()
    ends = [low, low[:3] + "z"] if narrow else [low, member()]
    return [random.choice(["[" + end, "(" + end] + ([] if narrow else ["-", "+"])) for end in ends]


def range_command(server):
    offsets = [-1] * (server == REDIS_7) + [0, 1, 100]  # Valkey may count a negative offset from the end.
    kind = random.choice(["RANK", "SCORE", "LEX"])
    key = LEX if kind == "LEX" else random.choice(KEYS)
    limit = [] if kind == "RANK" else maybe("LIMIT", random.choice(offsets), random.choice([-1, 0, 2, 200]))
    scores = [] if kind == "LEX" else maybe("WITHSCORES")
    options = ([] if kind == "RANK" else ["BY" + kind]) + maybe("REV") + limit
    suffix = "" if kind == "RANK" else "BY" + kind
    return random.choice(
        [
            ["ZRANGE", key, *bounds(kind), *options, *scores],
            [random.choice(["ZRANGE", "ZREVRANGE"]) + suffix, key, *bounds(kind), *limit, *scores],
            ["ZRANGESTORE", "c", key, *bounds(kind), *options],
            ["ZREMRANGEBY" + kind, key, *bounds(kind, narrow=True)],
            ["ZCOUNT", key, *bounds("SCORE")],
            ["ZLEXCOUNT", LEX, *bounds("LEX")],
        ]
    )


def combine_command():
    inputs = random.choices([*KEYS, SET, "missing"], k=random.randint(1, 3))
    name = random.choice(["ZUNION", "ZINTER", "ZDIFF"])
    options = (
        []
        if name == "ZDIFF"
        else (
            maybe("WEIGHTS", *random.choices(WEIGHTS, k=len(inputs)))
            + maybe("AGGREGATE", random.choice(["SUM", "MIN", "MAX"]))
        )
    )
    return random.choice(
        [
            [name, len(inputs), *inputs, *options, *maybe("WITHSCORES")],
            [name + "STORE", "c", len(inputs), *inputs, *options],
            ["ZINTERCARD", len(inputs), *inputs, *maybe("LIMIT", random.choice([0, 1, 100]))],
        ]
    )


def member_command():
    key = random.choice(KEYS)
    condition = maybe(*random.choice([["NX"], ["XX"], ["GT"], ["LT"], ["XX", "GT"]]))
    end = random.choice(["MIN", "MAX"])
    count = random.choice([1, 2, 100])
    return random.choice(
        [
            ["ZADD", key, *condition, *maybe("CH"), *pairs(count)],
            ["ZADD", key, *condition, "INCR", *pairs(1)],
            ["ZINCRBY", key, *pairs(1)],
            ["ZREM", key, *some(member)],
            ["ZMSCORE", key, *some(member)],
            [random.choice(["ZSCORE", "ZRANK", "ZREVRANK"]), key, member()],
            ["ZCARD", key],
            ["ZPOP" + end, key, *maybe(count)],
            ["ZMPOP", 2, "missing", key, end, *maybe("COUNT", count)],
            ["BZMPOP", 0.01, 2, "missing", key, end, *maybe("COUNT", count)],
            ["BZPOP" + end, "missing", key, 0.01],
        ]
    )


def check_unordered(pair, key):
    """Check ZSCAN and ZRANDMEMBER, whose replies need not be those of Redis."""
    members = pair.same("ZRANGE", key, 0, -1)
    cursor, scanned = b"0", []
    while True:
        (_, cursor), (_, items) = pair.ours("ZSCAN", key, cursor, "COUNT", 200)[1]
        scanned += [item for _, item in items[::2]]
        if cursor == b"0":
            break
    pair.require(sorted(scanned) == sorted(members), members, scanned)
    for count in (5, -5, 2 * NAMES):
        picked = pair.same("ZRANDMEMBER", key, count, view=lambda reply: len(reply[1]))
        pair.require(set(picked) <= set(members) and (count < 0 or len(set(picked)) == len(picked)), members, picked)


def scenario(pair):
    for key in [*KEYS, LEX]:
        size = random.choice(SIZES)
        for done in range(0, size, BATCH):
            pair.same("ZADD", key, *pairs(min(BATCH, size - done), (lambda: 7) if key == LEX else score))
    pair.same("SADD", SET, *[member() for _ in range(random.choice([3, BATCH]))])
    for _ in range(STEPS):
        command = random.choice([range_command, range_command, combine_command, member_command, member_command])
        pair.same(*(command(pair.server) if command is range_command else command()))
    for key in KEYS:
        pair.same("ZRANGE", key, 0, -1, "WITHSCORES")
        for _ in range(0 if pair.server == REDIS_7 else 5):
            pair.same(random.choice(["ZRANK", "ZREVRANK"]), key, member(), "WITHSCORE")
    if pair.server == VALKEY_9:
        check_scan(pair, "ZSCAN", random.choice(KEYS), 1, "NOSCORES")
    check_unordered(pair, random.choice(KEYS))
