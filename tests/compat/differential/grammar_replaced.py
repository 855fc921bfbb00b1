"""The scenario of the keyspace events `overwritten` and `type_changed` (scenarios.py), and of their order among the others."""

import random

from tests.compat.differential.reference import REDIS_8
from tests.compat.differential.scenarios import TypedConnection, plain

STEPS = 200
KEYS = ["a", "b", "{other slot}c"]


def draw(pair):
    key, other = random.choice(KEYS), random.choice(KEYS)
    value = random.choice(["1", "v" * 100000])
    payload = pair.theirs("DUMP", other)[1] or b""
    return random.choice(
        [
            [
                "SET",
                key,
                value,
                *random.choice([[], ["XX"], ["NX"], ["GET"], ["KEEPTTL"], ["EX", 100000], ["IFNE", "1"]]),
            ],
            ["MSET", key, value, other, value],
            ["MSETEX", 1, key, value],
            ["GETSET", key, value],
            ["SETEX", key, 100000, value],
            ["APPEND", key, value],
            ["INCR", key],
            ["SETBIT", key, 4000000, 1],
            ["BITOP", "OR", key, other],
            ["SADD", key, 1, 2],
            ["RPUSH", key, 1],
            ["ZADD", key, 1, 1],
            ["HSET", key, "f", 1],
            ["DEL", key],
            ["DEL", key],
            ["SUNIONSTORE", key, other],
            ["SINTERSTORE", key, other],
            ["ZUNIONSTORE", key, 1, other],
            ["ZRANGESTORE", key, other, 0, -1],
            ["SORT", other, "STORE", key],
            ["RENAME", other, key],
            ["RENAMENX", other, key],
            ["COPY", other, key, "REPLACE"],
            ["RESTORE", key, 0, payload, "REPLACE"],
        ]
    )


def events(commands, listener):
    """Return the events that the listener has received since the last call."""
    commands("PUBLISH", "__keyevent@0__:end", "")
    found = []
    while (event := plain(listener.receive())[2:])[0] != b"__keyevent@0__:end":
        found.append(event)
    return found


def scenario(pair):
    if pair.server != REDIS_8:
        return
    sides = [(side, TypedConnection(side.socket.getpeername()[1])) for side in (pair.theirs, pair.ours)]
    pair.same("CONFIG", "SET", "notify-keyspace-events", random.choice(["Eo", "Ec", "Eg$lshznoc", "Eg$lshznoc"]))
    pair.same("CONFIG", "GET", "notify-keyspace-events")
    for _, listener in sides:
        listener("PSUBSCRIBE", "__keyevent@0__:*")
    for _ in range(STEPS):
        pair.same(*draw(pair))
        theirs, ours = (events(*side) for side in sides)
        pair.require(theirs == ours, theirs, ours)
    for _, listener in sides:
        listener.close()
    pair.same("CONFIG", "SET", "notify-keyspace-events", "")
