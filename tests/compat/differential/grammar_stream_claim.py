"""The scenario of XREADGROUP with CLAIM (scenarios.py): alone, with BLOCK, in MULTI and in a script.

The two servers have different clocks. Only entries that XCLAIM has given an explicit time long ago can therefore be
claimed, and the comparison reduces each idle time to whether it is that long. The times are distinct, because
Redis 8.4 and 8.6 order equal ones differently.
"""

import random

from tests.compat.differential.grammar_stream import OLD_MS, maybe, without_idle
from tests.compat.differential.reference import REDIS_8

STEPS = 300
KEYS = ["s", "{other slot}t"]
SCRIPT = "return redis.pcall(unpack(ARGV))"


def without_old_idle(reply):
    """Reduce the idle time of each delivered entry, at any depth of a reply."""
    kind, value = reply
    if not isinstance(value, list):
        return reply
    if [item[0] for item in value] == [b"$", b"*", b":", b":"]:
        return kind, [*value[:2], int(value[2][1]) >= OLD_MS, value[3]]
    return kind, list(map(without_old_idle, value))


def read(pair, consumer):
    keys = random.sample(KEYS, random.choice([1, 1, 2]))
    form = random.choice(["alone", "alone", "blocking", "multi", "script"])
    options = [
        ["CLAIM", random.choice([OLD_MS] * 9 + [2**62, -1, "x"])],
        maybe("COUNT", random.choice([0, 1, 2, 7]), chance=0.8),
        maybe("NOACK", chance=0.2),
        ["BLOCK", 1] if form == "blocking" else [],
    ]
    last_id = random.choice([">"] * 9 + ["0"])  # Redis ignores CLAIM for the streams after one whose history it reads.
    words = [
        "XREADGROUP",
        "GROUP",
        "g",
        consumer,
        *sum(random.sample(options, len(options)), []),
        "STREAMS",
        *keys,
        *[">"] * (len(keys) - 1),
        last_id,
    ]
    if form == "multi":
        pair.same("MULTI")
        pair.same(*words)
        words = ["EXEC"]
    elif form == "script":
        words = ["EVAL", SCRIPT, len(keys), *keys, *words]
    pair.same(*words, view=without_old_idle)


def scenario(pair):
    if pair.server != REDIS_8:
        return
    top = random.choice([3, 30, 300])
    for key in KEYS:
        for number in range(1, top + 1):
            pair.same("XADD", key, number, "f", "v" * 100)
        pair.same("XGROUP", "CREATE", key, "g", 0)
    for time_ms in random.sample(range(1, STEPS + 1), STEPS):
        key, consumer, dice = random.choice(KEYS), random.choice(["alice", "bob", ""]), random.random()
        ids = [random.randint(1, top) for _ in range(random.randint(1, 4))]
        if dice < 0.35:
            read(pair, consumer)
        elif dice < 0.7:
            pair.same("XCLAIM", key, "g", consumer, 0, ids[0], "TIME", time_ms, "FORCE", "JUSTID")
        elif dice < 0.8:
            top += 1
            pair.same("XADD", key, top, "f", "v")
        elif dice < 0.9:
            pair.same("XPENDING", key, "g", "-", "+", 1000, view=without_idle)
        else:
            pair.same(
                *random.choice(
                    [
                        ["XACK", key, "g", *ids],
                        ["XACKDEL", key, "g", "IDS", 1, ids[0]],
                        ["XDEL", key, ids[0]],
                        ["XGROUP", "DELCONSUMER", key, "g", consumer],
                        ["XGROUP", "SETID", key, "g", ids[0]],
                    ]
                )
            )
