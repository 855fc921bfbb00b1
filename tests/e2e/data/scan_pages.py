"""SCAN and KEYS list every key once when keys collide, and when a page of keys exceeds a frame."""

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from tests.support.cases import arguments, main, run_cases

# XXH3 multiplies bytes 8..15 of a 32-byte input by zero if bytes 0..7 equal its default secret.
ZERO_FACTOR = bytes.fromhex("b8fe6c3923a44bbe")


def fill(connection, keys):
    check_equal(connection.call("FLUSHALL"), "OK", "FLUSHALL")
    for i in range(0, len(keys), 100):
        check_equal(set(connection.pipeline([("SET", key, "v") for key in keys[i : i + 100]])), {"OK"}, "SET")


def scan(connections, *options):
    """Return the keys and the cursors of a full SCAN that uses the connections in turn."""
    keys, cursors = [], [0]
    while len(cursors) == 1 or cursors[-1] != 0:
        cursor, page = connections[len(cursors) % len(connections)].call("SCAN", cursors[-1], *options)
        keys += page
        cursors.append(int(cursor))
        check(len(cursors) < 1000, "SCAN ends")
    return keys, cursors


def colliding_keys_are_listed_once(cluster):
    keys = [ZERO_FACTOR + b"%08d{tag}..........." % i for i in range(1200)]
    keys += [b"{tag}%d" % i for i in range(100)] + [b"other%d" % i for i in range(100)]
    with cluster[0].connect(60) as first, cluster[1].connect(60) as second:
        fill(first, keys)
        check_equal(sorted(second.call("KEYS", "*")), sorted(keys), "KEYS")
        found, cursors = scan([first, second])
        check_equal(sorted(found), sorted(keys), "SCAN")
        check(any(cursor >> 46 for cursor in cursors), "the colliding keys are split among replies")


def long_keys_fit_the_smallest_frame(cluster):
    with cluster[0].connect(60) as connection:
        fill(connection, [(b"{tag}%d" % i).ljust(50000, b".") for i in range(60)] + [b"{tag}short"])
        check_equal(connection.call("KEYS", "*short"), [b"{tag}short"], "KEYS")


def body():
    options = {
        "max-value-bytes": "1kb",
        "client-output-max-bytes": "64kb",
        "client-pause-bytes": "16kb",
        "request-timeout-ms": 10000,
    }
    with Cluster(arguments().ringfort, options=options) as cluster:
        run_cases([colliding_keys_are_listed_once, long_keys_fit_the_smallest_frame], cluster)


if __name__ == "__main__":
    main(body)
