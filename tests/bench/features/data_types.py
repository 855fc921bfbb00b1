"""The workloads of the commands on keys. The argument of each operation is a clients.Client."""

import random

from tests.bench.features.data import BITS_PER_ELEMENT, GROUP, member, members, position, value
from tests.bench.features.operations import (
    ARRAY,
    BIT,
    FIELD_VALUE,
    INTEGER,
    SECOND,
    TEXT,
    Step,
    Where,
    Workload,
    all_elements,
    between,
    call,
    counters,
    databases,
    flat,
    in_any_order,
    one_element,
    several_keys,
    some_elements,
    value_of,
    values,
)

HOUR_S = 3600


def lifetime_s():
    return random.randrange(10 * HOUR_S, 20 * HOUR_S)


# --- Strings.


def get(client):
    key = client.key("string")
    return call(value_of(key, client.size), "GET", key)


def put(client, kind="string", *options):
    key = client.key(kind)
    return call("OK", "SET", key, value(key, client.size), *options)


def mget(client):
    keys = client.own_keys("string")
    return call([value_of(key, client.size) for key in keys], "MGET", *keys)


def mset(client, keys):
    return call("OK", "MSET", *flat((key, value(key, client.size)) for key in keys))


def getrange(client):
    key = client.key("string")
    return call(value_of(key, 50), "GETRANGE", key, 0, 49)


def setrange(client):
    """Ringfort divides a large string into pages here, so the other workloads must not get it."""
    return call(
        client.size, "SETRANGE", client.key("string.paged"), random.randrange(50, client.size - 20), value(b"", 20)
    )


def lock(client):
    (key,) = client.new_names()
    return [call("OK", "SET", key, value(key, client.size), "NX", "PX", 1000 * HOUR_S), call(1, "DEL", key)]


STRINGS = [
    Workload("GET", values, get, is_main=True),
    Workload("SET", values, put, is_main=True),
    Workload("SET EX", values, lambda client: put(client, "string.ttl", "EX", lifetime_s())),
    Workload("SET NX, DEL", values, lock, deletes=True),
    Workload("INCR", counters, lambda client: call(INTEGER, "INCR", client.key("number")), is_main=True),
    Workload("MGET", several_keys, mget, is_main=True),
    Workload("MGET, absent", several_keys, lambda client: call([None] * client.count, "MGET", *client.new_names())),
    Workload("MSET", several_keys, lambda client: mset(client, client.own_keys("string"))),
    Workload("GETRANGE", values, getrange),
    Workload("SETRANGE", values, setrange),
]


# --- Keys of any type.


def create_and_delete(client):
    keys = client.new_names()
    return [mset(client, keys), call(len(keys), "DEL", *keys)]


def create_and_unlink(client):
    key = client.own_name("unlinked")
    return [call(client.size, "SADD", key, *members(client.size)), call(1, "UNLINK", key)]


def rename(client):
    key, other = client.key("hash"), client.own_name("renamed")
    return [call("OK", "RENAME", key, other), call("OK", "RENAME", other, key)]


def dump_and_restore(client):
    payload = yield call(TEXT, "DUMP", client.key("set"))
    yield call("OK", "RESTORE", client.own_name("restored"), 0, payload, "REPLACE")


def sortable(scale):
    """Kvrocks sorts at most 512 elements."""
    return all_elements(scale._replace(many=min(scale.many, 500)))


KEYS = [
    Workload("EXISTS", several_keys, lambda client: call(client.count, "EXISTS", *client.own_keys("string"))),
    Workload("EXPIRE", values, lambda client: call(1, "EXPIRE", client.key("string.ttl"), lifetime_s())),
    Workload("TTL", values, lambda client: call(-1, "TTL", client.key("string"))),
    Workload("MSET, DEL", several_keys, create_and_delete, deletes=True),
    Workload("SADD, UNLINK", all_elements, create_and_unlink, deletes=True),
    Workload("RENAME twice", all_elements, rename, deletes=True),
    Workload("DUMP, RESTORE", all_elements, dump_and_restore, deletes=True),
    Workload("SORT", sortable, lambda client: call(members(client.size), "SORT", client.key("set"), "ALPHA")),
]


# --- Scans. Their database has only the strings of their input.


def every_hundredth(client):
    """Return a pattern, and the keys that match it."""
    prefix = client.key("string")[:-6]
    return prefix + b"*99", [b"%s%06d" % (prefix, number) for number in range(99, client.keys, 100)]


def keys_by_pattern(client):
    pattern, keys = every_hundredth(client)
    return call(in_any_order(keys), "KEYS", pattern)


def scan_by_pattern(client):
    (pattern, keys), cursor, found = every_hundredth(client), None, set()
    while cursor != b"0":
        # The last page must complete the keys.
        page = Where(
            "a page of the matching keys",
            lambda reply: reply == [TEXT, ARRAY] and (reply[0] != b"0" or found.union(reply[1]) == set(keys)),
        )
        cursor, names = yield call(page, "SCAN", cursor or 0, "MATCH", pattern, "COUNT", 1000)
        found.update(names)


def scan_page(client):
    client.key("string")
    client.position, _ = yield call([TEXT, ARRAY], "SCAN", client.position or 0, "COUNT", 100)


SCANS = [
    Workload("KEYS, pattern", databases, keys_by_pattern),
    Workload("SCAN to the end, pattern", databases, scan_by_pattern),
    Workload("SCAN, one page", databases, scan_page),
]


# --- Hashes.


def fields(names):
    return flat((name, value(name, FIELD_VALUE)) for name in names)


def hget(client):
    (name,) = client.members()
    return call(value_of(name, FIELD_VALUE), "HGET", client.key("hash"), name)


def hmget(client):
    names = client.members()
    return call([value_of(name, FIELD_VALUE) for name in names], "HMGET", client.key("hash"), *names)


def hset(client, kind="hash"):
    return call(0, "HSET", client.key(kind), *fields(client.members()))


def hset_and_hdel(client):
    key, names = client.key("hash"), client.new_names()
    return [call(len(names), "HSET", key, *fields(names)), call(len(names), "HDEL", key, *names)]


def hgetall(client):
    names = members(client.size)
    whole = Where(
        "all fields and values",
        lambda reply: reply == ARRAY
        and sorted(reply[::2]) == names
        and all(map(bytes.startswith, reply[1::2], reply[::2])),
    )
    return call(whole, "HGETALL", client.key("hash"))


def hexpire(client):
    names = client.members()
    return call([1] * len(names), "HEXPIRE", client.key("hash.ttl"), lifetime_s(), "FIELDS", len(names), *names)


HASHES = [
    Workload("HGET", one_element, hget, is_main=True),
    Workload("HMGET", some_elements, hmget),
    Workload("HSET", some_elements, hset, is_main=True),
    Workload("HSET, HDEL", some_elements, hset_and_hdel),
    Workload("HGETALL", all_elements, hgetall),
    Workload("HEXPIRE", all_elements, hexpire, lambda client: hset(client, "hash.ttl"), "peers: HSET"),
]


# --- Lists.


def push_and_pop(client):
    key, count = client.key("list"), client.count
    return [
        call(between(client.size + count, 1 << 30), "LPUSH", key, *client.members()),
        call([TEXT] * count, "RPOP", key, count),
    ]


def rotate(client):
    key = client.key("list")
    return call(TEXT, "LMOVE", key, key, "LEFT", "RIGHT")


def wake_a_pop(client):
    key = client.own_name("awaited")
    element = value(key, client.size)
    return [
        Step([("BLPOP", key, 0)], [], SECOND),
        call(1, "LPUSH", key, element),
        Step([], [[key, element]], SECOND),
    ]


LISTS = [
    Workload("LPUSH, RPOP", some_elements, push_and_pop, is_main=True),
    Workload("LMOVE", one_element, rotate),
    Workload(
        "LINDEX", one_element, lambda client: call(TEXT, "LINDEX", client.key("list"), random.randrange(client.size))
    ),
    Workload("LRANGE", all_elements, lambda client: call([TEXT] * client.size, "LRANGE", client.key("list"), 0, -1)),
    Workload("BLPOP, LPUSH", values, wake_a_pop, deletes=True),
]


# --- Sets.


def sadd_and_srem(client):
    key, names = client.key("set"), client.new_names()
    return [call(len(names), "SADD", key, *names), call(len(names), "SREM", key, *names)]


def spop_and_sadd(client):
    key = client.key("set")
    name = yield call(TEXT, "SPOP", key)
    yield call(1, "SADD", key, name)


SETS = [
    Workload(
        "SMISMEMBER",
        some_elements,
        lambda client: call([1] * client.count, "SMISMEMBER", client.key("set"), *client.members()),
    ),
    Workload("SADD, SREM", some_elements, sadd_and_srem),
    Workload("SPOP, SADD", all_elements, spop_and_sadd),
    Workload(
        "SMEMBERS", all_elements, lambda client: call(in_any_order(members(client.size)), "SMEMBERS", client.key("set"))
    ),
    Workload(
        "SINTER",
        all_elements,
        lambda client: call(in_any_order(members(client.size)), "SINTER", *client.two_keys("set")),
    ),
    Workload(
        "SUNIONSTORE",
        all_elements,
        lambda client: call(client.size, "SUNIONSTORE", client.own_name("union"), *client.two_keys("set")),
        deletes=True,
    ),
]


# --- Sorted sets.


def zadd(client):
    return call(0, "ZADD", client.key("zset"), *flat((random.randrange(10**6), name) for name in client.members()))


def zadd_and_pop(client):
    """The new member has the lowest score, so the others stay."""
    key, (name,) = client.key("zset"), client.new_names()
    return [call(1, "ZADD", key, -1, name), call([TEXT, b"-1"], "ZPOPMIN", key)]


def zrange_by_score(client):
    return call([TEXT] * client.count, "ZRANGEBYSCORE", client.key("zset"), 0, "+inf", "LIMIT", 0, client.count)


SORTED_SETS = [
    Workload("ZSCORE", one_element, lambda client: call(TEXT, "ZSCORE", client.key("zset"), *client.members())),
    Workload(
        "ZRANK",
        one_element,
        lambda client: call(between(0, client.size - 1), "ZRANK", client.key("zset"), *client.members()),
    ),
    Workload("ZADD", some_elements, zadd, is_main=True),
    Workload(
        "ZINCRBY",
        one_element,
        lambda client: call(TEXT, "ZINCRBY", client.key("zset"), random.randrange(1, 1000), *client.members()),
    ),
    Workload("ZADD, ZPOPMIN", one_element, zadd_and_pop),
    Workload("ZRANGEBYSCORE", some_elements, zrange_by_score),
    Workload(
        "ZUNION",
        all_elements,
        lambda client: call(in_any_order(members(client.size)), "ZUNION", 2, *client.two_keys("zset")),
    ),
]


# --- Streams.

ENTRY = [TEXT, [b"field", TEXT]]


def xadd(client, key):
    return call(TEXT, "XADD", key, "MAXLEN", client.size, "*", "field", value(b"", FIELD_VALUE))


def consume(client):
    key = client.key("stream")
    yield xadd(client, key)
    ((_, ((entry_id, _),)),) = yield call(
        [[key, [ENTRY]]], "XREADGROUP", "GROUP", GROUP, client.own_name("consumer"), "COUNT", 1, "STREAMS", key, ">"
    )
    yield call(1, "XACK", key, GROUP, entry_id)


STREAMS = [
    Workload(
        "XRANGE",
        some_elements,
        lambda client: call([ENTRY] * client.count, "XRANGE", client.key("stream"), "-", "+", "COUNT", client.count),
    ),
    Workload("XADD, XREADGROUP, XACK", one_element, consume),
    Workload("XADD MAXLEN", one_element, lambda client: xadd(client, client.key("stream"))),
]


# --- Bitmaps, HyperLogLogs and geospatial indexes.


def offset(client):
    return random.randrange(client.size * BITS_PER_ELEMENT)


def flip_a_bit(client):
    key, where = client.key("bitmap"), offset(client)
    bit = yield call(BIT, "GETBIT", key, where)
    yield call(BIT, "SETBIT", key, where, 1 - bit)


def bitfield(client):
    words = flat(("INCRBY", "u8", offset(client) // 8 * 8, 1) for _ in range(client.count))
    return call([between(0, 255)] * client.count, "BITFIELD", client.key("bitmap"), *words)


def bitop(client):
    least = client.size * BITS_PER_ELEMENT // 8
    return call(between(least, 2 * least), "BITOP", "OR", client.own_name("bits"), *client.two_keys("bitmap"))


def about(count):
    return between(0.9 * count - 1, 1.1 * count + 1)


def geoadd(client):
    return call(0, "GEOADD", client.key("geo"), *flat((*position(), name) for name in client.members()))


def geosearch(client):
    words = "FROMLONLAT", 0, 0, "BYRADIUS", 200, "km", "ASC"
    return call(in_any_order(members(client.size)), "GEOSEARCH", client.key("geo"), *words)


BITMAPS = [
    Workload("GETBIT, SETBIT", one_element, flip_a_bit),
    Workload("BITFIELD", some_elements, bitfield),
    Workload("BITCOUNT", all_elements, lambda client: call(INTEGER, "BITCOUNT", client.key("bitmap"))),
    Workload("BITOP", all_elements, bitop),
]
HYPERLOGLOGS = [
    Workload("PFADD", some_elements, lambda client: call(BIT, "PFADD", client.key("hll.growing"), *client.new_names())),
    Workload("PFCOUNT", all_elements, lambda client: call(about(client.size), "PFCOUNT", *client.two_keys("hll"))),
]
GEO = [
    Workload("GEOADD", all_elements, geoadd),
    Workload("GEOSEARCH", all_elements, geosearch),
    Workload(
        "GEODIST",
        all_elements,
        lambda client: call(TEXT, "GEODIST", client.key("geo"), member(0), member(client.size - 1)),
    ),
]

FAMILIES = {
    "string": STRINGS,
    "generic": KEYS,
    "hash": HASHES,
    "list": LISTS,
    "set": SETS,
    "sorted-set": SORTED_SETS,
    "stream": STREAMS,
    "bitmap": BITMAPS,
    "hyperloglog": HYPERLOGLOGS,
    "geo": GEO,
}
