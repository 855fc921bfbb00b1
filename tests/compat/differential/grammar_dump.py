"""DUMP and RESTORE of all types, from Redis to Ringfort and back, and the generic commands."""

import random

from tests.compat.differential import rdb
from tests.compat.differential.grammar_stream import OMITTED, without_fields
from tests.compat.differential.reference import REDIS_7, REDIS_8
from tests.compat.differential.scenarios import as_words, plain

ITEMS = as_words(rdb.INTEGERS + rdb.STRINGS)
TRAILER_SIZE = 10  # The version of the format, and the checksum.
SCORES = ["0", "-1", "1.5", "1e300", "-inf", "inf", "4503599627370497", "5e-324"]


def contents(server, key):
    """Return everything that a client can observe of a value, apart from the order of members."""
    kind = plain(server("TYPE", key))
    if kind == b"hash":
        fields = sorted(plain(server("HKEYS", key)))
        return kind, fields, server("HMGET", key, *fields)
    if kind == b"set":
        return kind, sorted(plain(server("SMEMBERS", key)))
    if kind == b"stream":
        # Ringfort writes the format of Redis 7.0, which has no active time.
        info = plain(
            without_fields(
                server("XINFO", "STREAM", key, "FULL", "COUNT", 0), {b"active-time", b"lag", *OMITTED[REDIS_8]}
            )
        )
        return kind, [pair for pair in zip(info[::2], info[1::2]) if not pair[0].startswith(b"radix")]
    if kind == b"zset":
        members = plain(server("ZRANGE", key, 0, -1))
        return kind, members, list(map(float, plain(server("ZMSCORE", key, *members))))
    return kind, server(*["LRANGE", key, 0, -1] if kind == b"list" else ["GET", key])


def fill_stream(server, key, items):
    """Add entries with the same and with other fields, deleted entries, and groups."""
    server("MULTI")
    for number, item in enumerate(items):
        fields = ["a", item, "b", number] if random.random() < 0.8 else [item, "other"]
        server("XADD", key, f"{1 + number**3}-{random.choice([0, 5, 2**64 - 1])}", *fields)
    server("EXEC")
    ids = [entry[0] for entry in plain(server("XRANGE", key, "-", "+"))]
    for group in ["g", "12", ""][: random.randrange(4)]:
        server("XGROUP", "CREATE", key, group, random.choice(["0", "0", "$"]))
        server("XGROUP", "CREATECONSUMER", key, group, "idle")
        for consumer in random.choices(["x", "y", "7"], k=4):
            server("XREADGROUP", "GROUP", group, consumer, "COUNT", random.randint(1, 70), "STREAMS", key, ">")
        server("XACK", key, group, *random.choices(ids, k=3))
    if random.random() < 0.7:
        server("XDEL", key, *random.choices(ids, k=3))


def fill(server, kind, key, long_items=rdb.LONG):
    size = random.choice([1, 3, 30, 100, 101, 600])
    pool = random.choice([as_words(range(-300, 300)), as_words(rdb.INTEGERS), ITEMS, ITEMS + long_items])
    items = random.choices(pool, k=min(size, 30)) + as_words(range(size - 30))
    if kind == "stream":
        fill_stream(server, key, items)
    elif kind == "string":
        server("SET", key, items[0])
    elif kind == "hash":
        server("HSET", key, *[word for item in items for word in (item, random.choice(ITEMS))])
    elif kind == "zset":
        server("ZADD", key, *[word for item in items for word in (random.choice(SCORES), item)])
    else:
        server("RPUSH" if kind == "list" else "SADD", key, *items)


def restore_in_both(pair, key, payload):
    pair.same("RESTORE", key, 0, payload, *random.choice([[], ["REPLACE"]]))
    expected, found = contents(pair.theirs, key), contents(pair.ours, key)
    pair.require(expected == found, expected, found)
    return found


def round_trip(pair, kind):
    source = random.choice([pair.theirs, pair.ours])
    # Newer servers crash on this size in a stream that has the format of Redis 7.0, whoever wrote it.
    avoided_size = 16378 if kind == "stream" and pair.server != REDIS_7 else None
    fill(source, kind, "source", [item for item in rdb.LONG if len(item) != avoided_size])
    original = contents(source, "source")
    first = restore_in_both(pair, "first", plain(source("DUMP", "source")))
    second = restore_in_both(pair, "second", plain(pair.ours("DUMP", "first")))
    pair.require(original == first == second, original, second)
    pair.both("DEL", "source")
    generic_commands(pair, kind)
    pair.same("DEL", "first", "second", "string")


def keys_of_type(server, kind):
    cursor, keys = None, set()
    while cursor != b"0":
        cursor, page = plain(server("SCAN", cursor or 0, "TYPE", kind))
        keys.update(page)
    return keys


def generic_commands(pair, kind):
    pair.same("SET", "string", "abc")
    for words in (
        ["GET"],
        ["GETEX"],
        ["GETEX", "PERSIST"],
        ["GETRANGE", 0, 1],
        ["STRLEN"],
        ["GETBIT", 1],
        ["BITCOUNT"],
        ["BITPOS", 1],
        ["LCS", "string"],
        ["MGET", "string"],
        ["EXISTS"],
        ["TTL"],
    ):
        pair.same(words[0], "first", *words[1:])
    # Redis 7.2 added listpacks for lists and sets, and Valkey 9 embeds longer strings.
    if kind not in (("list", "set") if pair.server == REDIS_7 else ("string",)):
        pair.same("OBJECT", "ENCODING", "second")
    if pair.server == REDIS_7 or kind != "zset":  # The digest covers the text of the scores.
        pair.same("DEBUG", "DIGEST-VALUE", "first", "missing", "second")
        pair.same("DEBUG", "DIGEST")
    for wanted in [kind.upper(), "string"] + ["other"] * (pair.server == REDIS_7):
        expected, found = keys_of_type(pair.theirs, wanted), keys_of_type(pair.ours, wanted)
        pair.require(expected == found, expected, found)
    pair.same("SET", "first", "new", "GET")
    pair.same("SET", "first", "new")
    pair.same("GET", "first")


def other_encodings(pair):
    for body in rdb.VALID:
        restore_in_both(pair, "key", rdb.seal(body))
        pair.same("DEL", "key")
    for newer, older in rdb.NEWER:
        pair.theirs("RESTORE", "key", 0, rdb.seal(older))
        pair.ours("RESTORE", "key", 0, rdb.seal(newer, 11))
        expected, found = contents(pair.theirs, "key"), contents(pair.ours, "key")
        pair.require(expected == found, expected, found)
        pair.same("DEL", "key")
    pair.same("SET", "key", "kept")
    for body in rdb.MALFORMED:
        reply = plain(pair.ours("RESTORE", "key", 0, rdb.seal(body), "REPLACE"))
        pair.require(reply == b"ERR Bad data format", body, reply)
    pair.same("GET", "key")


def scenario(pair):
    pair.theirs("CONFIG", "SET", "rdbcompression", "yes")
    try:
        for kind in ["string", "list", "set", "zset", "hash", "stream"]:
            round_trip(pair, kind)
    finally:
        pair.theirs("CONFIG", "SET", "rdbcompression", "no")
    for item in ITEMS + rdb.LONG:
        pair.same("SET", "key", item)
        pair.same("DUMP", "key", view=lambda reply: reply[1] if pair.server == REDIS_7 else reply[1][:-TRAILER_SIZE])
    pair.same("DEL", "key")
    other_encodings(pair)
