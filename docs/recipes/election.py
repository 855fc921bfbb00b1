"""Leader election: every write checks the leader's term, so the writes of a deposed leader are refused."""

import time
from concurrent.futures import ThreadPoolExecutor

from client import run, unique

CAMPAIGN = """
if redis.call('EXISTS', KEYS[1]) == 1 then return false end
local term = redis.call('INCR', KEYS[2])
redis.call('SET', KEYS[1], term, 'PX', ARGV[1])
return term"""

AS_LEADER = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call(ARGV[2], KEYS[2], unpack(ARGV, 3))
return 1"""


def campaign(client, office, lease_ms):
    """Return the new term if the caller has become the leader, or None."""
    return client.once("EVAL", CAMPAIGN, 2, office, f"{office}:term", lease_ms)


def as_leader(client, office, term, command, key, *arguments):
    """Run a command only if `term` is the current term, and return whether it ran."""
    return bool(client.once("EVAL", AS_LEADER, 2, office, key, term, command, *arguments))


def renew(client, office, term, lease_ms):
    return as_leader(client, office, term, "PEXPIRE", office, lease_ms)


def elect(client, office):
    """Let three candidates campaign until there is a leader, and return the terms of the winners."""
    with ThreadPoolExecutor(3) as pool:
        while not (terms := list(filter(None, pool.map(lambda _: campaign(client, office, 600_000), range(3))))):
            time.sleep(0.1)
    return terms


def main(client):
    office, log = unique("leader"), unique("log")
    [old] = elect(client, office)
    as_leader(client, office, old, "RPUSH", log, "first leader")
    renew(client, office, old, 300)  # This is the last renewal before the leader is cut off.
    [new] = elect(client, office)
    return {
        "terms": [old, new],
        "the old leader writes": as_leader(client, office, old, "RPUSH", log, "deposed leader"),
        "the old leader renews": renew(client, office, old, 600_000),
        "the new leader writes": as_leader(client, office, new, "RPUSH", log, "second leader"),
        "log": client.call("LRANGE", log, 0, -1),
    }


if __name__ == "__main__":
    run(main)
