"""redis-py with its client-side cache: repeated reads are hits, until another node writes the key."""
import sys
import time

import redis
from redis.cache import CacheConfig

nodes = sys.argv[1:]
reader = redis.Redis.from_url(f"redis://{nodes[0]}", protocol=3, cache_config=CacheConfig())
writer = redis.Redis.from_url(f"redis://{nodes[-1]}")


def until(what, condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, f"still waiting for {what}"
        time.sleep(0.01)


for value in (b"old", b"new"):
    writer.set("string", value)
    writer.hset("hash", "field", value)
    until(f"the {value} string", lambda value=value: reader.get("string") == value)
    until(f"the {value} hash", lambda value=value: reader.hgetall("hash") == {b"field": value})
    assert reader.get_cache().size > 0, "the reads are cached"
print("writes through another node invalidate the cache")
