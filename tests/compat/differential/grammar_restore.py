"""RESTORE ... REPLACE of the types that a `quorum` database has, each over the previous one."""

import random

from tests.compat.differential.grammar_dump import contents, fill, keys_of_type
from tests.compat.differential.scenarios import plain

FAR_MS = 4102444800000  # The year 2100.


def scenario(pair):
    for kind in random.sample(["hash", "set", "zset"] * 2, 6):
        fill(pair.theirs, kind, "source")
        payload = plain(pair.theirs("DUMP", "source"))
        pair.theirs("DEL", "source")
        pair.same("RESTORE", "key", random.choice([0, FAR_MS]), payload, "REPLACE", "ABSTTL")
        pair.same("PEXPIRETIME", "key")
        pair.same("RESTORE", "copy", 0, plain(pair.ours("DUMP", "key")), "REPLACE")
        expected, found = contents(pair.theirs, "key"), contents(pair.ours, "copy")
        pair.require(expected == found, expected, found)
        found = keys_of_type(pair.ours, kind)
        pair.require(found == {b"key", b"copy"}, kind, found)
        pair.same("RESTORE", "copy", 1, payload, "REPLACE", "ABSTTL")
        pair.same("EXISTS", "copy")
