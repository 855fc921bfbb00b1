"""Checks that the scenarios of hashes and sets share: scans and random members."""

import random

from tests.compat.differential.scenarios import plain

# Sizes that are one record, that are small for Redis but have pages, and that have many pages.
SIZES = [0, 3, 20, 500, 3000]


def entries(items, width):
    """Group a flat reply into tuples of `width` items. Pairs that RESP3 nests are accepted too."""
    if items and isinstance(items[0], list):
        return [tuple(item) for item in items]
    return list(zip(*[iter(items)] * width))


def unordered(width=1):
    """Return a view for Pair.same that ignores the order of entries."""
    return lambda reply: (reply[0], sorted(entries(plain(reply), width))) if isinstance(reply[1], list) else reply


def scan_all(server, command, key, width, options):
    """Return the sorted entries of a complete scan."""
    cursor, found = 0, []
    while cursor != b"0":
        cursor, items = plain(server(command, key, cursor, *options))
        found += entries(items, width)
    return sorted(found)


def check_scan(pair, command, key, width, *option):
    """A scan returns what Redis returns, and nothing twice."""
    options = [*option, "COUNT", random.choice([50, 400, 10**6])] + random.choice(
        [[], ["MATCH", "*1?"], ["MATCH", "*"]]
    )
    theirs = sorted(set(scan_all(pair.theirs, command, key, width, options)))
    ours = scan_all(pair.ours, command, key, width, options)
    pair.require(theirs == ours, theirs, ours)


def check_random(pair, command, key, everything, *option):
    """A random sample has Redis's shape and comes from `everything`, a set of entries."""
    count = random.choice([0, 1, 2, 7, 300, 10**6, -1, -30])
    theirs, ours = pair.both(command, key, count, *option)
    sample = entries(plain(ours), 1 + len(option))
    shapes = [(reply[0], [item[0] for item in reply[1]]) for reply in (theirs, ours)]
    pair.require(
        shapes[0] == shapes[1] and set(sample) <= everything and (count < 0 or len(set(sample)) == len(sample)),
        theirs,
        ours,
    )
