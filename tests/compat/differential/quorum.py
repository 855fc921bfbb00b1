"""The modes of differ.py for `quorum` databases. Without concurrency, a convergent collection must behave as in Redis."""

import random

from tests.compat.differential import scenarios
from tests.compat.differential.scenarios import Pair, TypedConnection, as_words

# Every other command of these types must be refused.
COMMANDS = """hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen hmget hmset hrandfield hscan hset hstrlen hvals httl
    hpttl hexpiretime hpexpiretime sadd scard sismember smembers smismember srandmember srem sscan zadd zcard zcount zincrby
    zlexcount zmscore zrandmember zrange zrangebylex zrangebyscore zrank zrem zremrangebylex zremrangebyrank zremrangebyscore
    zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore geoadd geodist geohash geopos georadius georadius_ro
    georadiusbymember georadiusbymember_ro geosearch""".split()
GENERIC = """del unlink exists type expire pexpireat persist ttl expiretime object object|encoding object|refcount keys scan
    get getex mget strlen setex incr""".split()
IN_SCENARIOS = ["flushall", "pexpiretime", "restore"]
CONDITIONS = {b"NX", b"XX", b"GT", b"LT"}

ONLY = {"quorum": COMMANDS + GENERIC, "merged": ["geo", "hash", "restore", "set", "zset"]}
# DEL consults only its coordinator, which must therefore have every earlier write.
OPTIONS = dict.fromkeys(ONLY, {"consistency": "quorum", "w": 3, "quorum-collection-max-bytes": "1mb"})


def is_refused(words):
    """Return whether a `quorum` database lacks the command, or one of its options."""
    name, options = words[0].decode().lower(), {word.upper() for word in words[2:]}
    return bool(
        name not in COMMANDS + GENERIC + IN_SCENARIOS
        or name in ("zadd", "geoadd")
        and options & CONDITIONS
        or name.startswith("georadius")
        and options & {b"STORE", b"STOREDIST"}
    )


class QuorumPair(Pair):
    """Sends each command through a random node, so that a collection has several writers."""

    has_transactions = False

    def __init__(self, world):
        self.nodes = []
        super().__init__(world)
        self.nodes = [self.ours] + [TypedConnection(port) for port in world.ours]
        for node in self.nodes[1:]:
            node("HELLO", self.protocol)

    def same(self, *words, **more):
        if self.nodes:
            self.ours = random.choice(self.nodes)
        if not is_refused(as_words(words)):
            return super().same(*words, **more)
        reply = self.ours(*words)
        self.require(reply[0] == b"-" and b"linearizable" in reply[1], words, reply)
        return None


def compare(world, commands, seconds):
    return scenarios.compare(world, commands, seconds, QuorumPair)
