"""The scenario of lists (scenarios.py)."""

import random

SIZES = [0, 1, 3, 40, 3000]
STEPS = 40


def draw(length, element):
    """Return a command on the lists l and m."""

    def index():
        return random.choice([0, -1, 1, length, -length, -length - 1, random.randint(-length - 2, length + 2)])

    def key():
        return random.choice("lllm")

    def side():
        return random.choice(["LEFT", "RIGHT"])

    count = random.choice([0, 1, 2, 7, length // 5])
    options = [
        word
        for option in (["RANK", random.choice([1, -1, 2, -3, 50])], ["COUNT", count], ["MAXLEN", abs(index())])
        if random.random() < 0.5
        for word in option
    ]
    return random.choice(
        [
            [random.choice(["LPUSH", "RPUSH", "LPUSHX", "RPUSHX"]), key(), *[element() for _ in range(count + 1)]],
            [random.choice(["LPOP", "RPOP"]), key(), *random.choice([[], [count]])],
            [random.choice(["BLPOP", "BRPOP"]), "m", "l", 0.001],
            [*random.choice([["LMPOP"], ["BLMPOP", 0.001]]), 2, key(), "l", side(), "COUNT", count],
            ["LMOVE", key(), key(), side(), side()],
            ["BLMOVE", "l", key(), side(), side(), 0.001],
            ["RPOPLPUSH", key(), key()],
            ["BRPOPLPUSH", "l", key(), 0.001],
            ["LLEN", key()],
            ["LINDEX", "l", index()],
            ["LRANGE", "l", index(), index()],
            ["LPOS", "l", element(), *options],
            ["LSET", "l", index(), element()],
            ["LINSERT", "l", random.choice(["BEFORE", "AFTER"]), element(), element()],
            ["LREM", "l", random.choice([count, -count]), element()],
            ["LTRIM", "l", count, -1 - random.choice([0, count])],
        ]
    )


def scenario(pair):
    for size in SIZES:
        elements = [f"{number}:" + "e" * random.choice([0, 10, 100]) for number in range(min(size + 2, 30))]
        pair.same("DEL", "l", "m")
        pair.same("RPUSH", "l", *random.choices(elements, k=size))
        for _ in range(STEPS):
            pair.same(*draw(int(pair.theirs("LLEN", "l")[1]), lambda: random.choice(elements)))
        pair.same("LRANGE", "l", 0, -1)
        pair.same("LRANGE", "m", 0, -1)
        pair.same("LTRIM", "l", 1, 0)
        pair.same("EXISTS", "l")
