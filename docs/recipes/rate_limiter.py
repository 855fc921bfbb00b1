"""A token-bucket rate limiter: all clients of all nodes share one exact limit."""

import time
from concurrent.futures import ThreadPoolExecutor

from client import run, unique

TAKE = """
local capacity, refill_ms = tonumber(ARGV[1]), tonumber(ARGV[2])
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local bucket = redis.call('HMGET', KEYS[1], 'tokens', 'updated')
local tokens, updated = tonumber(bucket[1]) or capacity, tonumber(bucket[2]) or now
now = math.max(now, updated) -- The previous call may have run on a node whose clock is ahead.
tokens = math.min(capacity, tokens + (now - updated) / refill_ms)
if tokens < 1 then return 0 end
redis.call('HSET', KEYS[1], 'tokens', tokens - 1, 'updated', now)
redis.call('PEXPIRE', KEYS[1], capacity * refill_ms) -- A full bucket needs no key.
return 1"""


def admit(client, bucket, capacity, refill_ms):
    """Take one token if there is one. The bucket gains a token every `refill_ms`."""
    return bool(client.once("EVAL", TAKE, 1, bucket, capacity, refill_ms))


def main(client):
    hourly, fast = unique("bucket"), unique("bucket")
    with ThreadPoolExecutor(4) as pool:
        admitted = sum(pool.map(lambda _: admit(client, hourly, 20, 3_600_000), range(30)))
    begin = time.monotonic()
    for _ in range(5):  # Two requests pass at once, and three wait for a refill.
        while not admit(client, fast, 2, 200):
            time.sleep(0.1)
    return {"admitted of a burst of 30": admitted, "seconds for 5 requests": round(time.monotonic() - begin, 1)}


if __name__ == "__main__":
    run(main)
