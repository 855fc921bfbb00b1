"""A lock with fencing tokens: a holder that was paused cannot overwrite the work of its successor."""

import time

from client import run, unique

ACQUIRE = """
if redis.call('EXISTS', KEYS[1]) == 1 then return false end
local fence = redis.call('INCR', KEYS[2])
redis.call('SET', KEYS[1], fence, 'PX', ARGV[1])
return fence"""

RELEASE = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])"""

# The protected resource makes this check. It could be any system that can compare and write atomically.
WRITE = """
if tonumber(ARGV[1]) < tonumber(redis.call('HGET', KEYS[1], 'fence') or 0) then return 0 end
redis.call('HSET', KEYS[1], 'fence', ARGV[1], 'value', ARGV[2])
return 1"""


def acquire(client, lock, lease_ms):
    """Wait for the lock, and return a fencing token that is greater than all earlier ones."""
    while not (fence := client.once("EVAL", ACQUIRE, 2, lock, f"{lock}:fence", lease_ms)):
        time.sleep(0.1)
    return fence


def release(client, lock, fence):
    return bool(client.once("EVAL", RELEASE, 1, lock, fence))


def write(client, resource, fence, value):
    return bool(client.once("EVAL", WRITE, 1, resource, fence, value))


def main(client):
    lock, report = unique("lock"), unique("report")
    ann = acquire(client, lock, 500)
    write(client, report, ann, "Ann's draft")
    bob = acquire(client, lock, 600_000)  # Ann is paused, and her lease expires.
    return {
        "fencing tokens": [ann, bob],
        "Bob writes": write(client, report, bob, "Bob's report"),
        "Ann writes": write(client, report, ann, "Ann's report"),
        "Ann releases": release(client, lock, ann),
        "Bob releases": release(client, lock, bob),
        "value": client.call("HGET", report, "value"),
    }


if __name__ == "__main__":
    run(main)
