"""Checks that a node serves requests promptly after a long network partition heals.

    python3 -m tests.chaos.long_cut RINGFORT

TCP retransmits after 0.2, 0.6, 1.4, 3, 6.2, 12.6 and 25.4 s. A node that relied on retransmission
would stay disconnected for 11 s after this partition, and for a minute after a longer one.

The node must also tell a client with a cache to drop everything while it is cut off.
"""

import os
import sys
import time

from chaos.lab import enter_user_namespace
from chaos.nodes import Cluster
from chaos.support.checks import Failed, check, count
from chaos.support.waiting import wait_until

CUT_S = 14
SERVES_S = 9  # Shorter than the wait for the next TCP retransmission.


def serves(node):
    """Return whether the node answers a GET of a missing key without an error."""
    link = node.link()
    try:
        link.connect()
        return link.call("GET", "key") is None
    except OSError:
        return False
    finally:
        link.close()


def track(node):
    """Return a connection that tracks the key, and the one that receives its invalidations."""
    reader, target = node.link(60), node.link(60)
    target_id = target.call("CLIENT", "ID")
    target.call("SUBSCRIBE", "__redis__:invalidate")
    check(reader.call("CLIENT", "TRACKING", "ON", "REDIRECT", target_id) == "OK", "tracking is on")
    wait_until(lambda: reader.call("GET", "key") is None, "the key is read")
    return reader, target


def main():
    enter_user_namespace()
    with Cluster(os.path.abspath(sys.argv[1]), 3) as cluster:
        isolated, other = cluster.nodes[:2]
        reader, target = track(isolated)
        cluster.apply_cuts({pair: "drop" for pair in ((0, 1), (0, 2), (1, 0), (2, 0))})
        wait_until(lambda: not serves(isolated), "the node that is cut off refuses")
        check(target.read()[:2] == [b"message", b"__redis__:invalidate"], "the cache is invalidated")
        reader.close()
        time.sleep(CUT_S)  # The duration of the partition is the fault under test.
        check(serves(other), "the others serve")
        cluster.apply_cuts({})
        begin = time.monotonic()
        wait_until(lambda: serves(isolated), "the node that was cut off serves again", SERVES_S)
        took_ms = 1000 * (time.monotonic() - begin)
        count("served_after_cut_ms", took_ms)
        print(f"{isolated.name} serves {took_ms:.0f} ms after a cut of {CUT_S} s")


if __name__ == "__main__":
    try:
        main()
    except Failed as problem:
        sys.exit(f"FAILED: {problem}")
