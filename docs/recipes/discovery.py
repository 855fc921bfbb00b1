"""Service discovery with leases: an instance is listed until it deregisters or stops renewing its lease."""

import time

from client import run, unique

NOW = """
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
"""

REGISTER = (
    NOW
    + """
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now)
redis.call('ZADD', KEYS[1], now + ARGV[2], ARGV[1])"""
)

LOOK_UP = NOW + "return redis.call('ZRANGE', KEYS[1], now + 1, '+inf', 'BYSCORE')"


def register(client, service, address, lease_ms):
    """Start or renew a lease. An instance calls this several times per lease."""
    client.once("EVAL", REGISTER, 1, service, address, lease_ms)


def deregister(client, service, address):
    client.once("ZREM", service, address)


def look_up(client, service):
    return sorted(client.call("EVAL", LOOK_UP, 1, service))


def main(client):
    service = unique("service")
    for address in ("a:80", "b:80", "c:80"):
        register(client, service, address, 600_000)
    at_first = look_up(client, service)
    deregister(client, service, "b:80")
    register(client, service, "c:80", 300)  # This is the last renewal before the instance crashes.
    while "c:80" in (at_last := look_up(client, service)):
        time.sleep(0.1)
    return {"at first": at_first, "after b has left and c has crashed": at_last}


if __name__ == "__main__":
    run(main)
