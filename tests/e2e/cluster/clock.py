"""Tests clock skew detection: every node reports the skewed node, and no other node is reported."""

import json
import os
import re
import struct
import subprocess

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

YEAR_S = 366 * 24 * 3600
KEYS, TURNS_MAX = 400, 1000000


def set_clock(path, seconds):
    """Advance the wall clock of the node that maps `path` (chaos/preload/skew.c)."""
    with open(path, "r+b" if os.path.exists(path) else "wb") as file:
        file.write(struct.pack("q", int(seconds * 10**9)))


def start_skewed(cluster, node, skew, path):
    linked = subprocess.run(["ldd", cluster.binary], check=True, stdout=subprocess.PIPE, text=True).stdout
    first = re.findall(r"=> (\S*libasan\.so\S*)", linked)  # libasan must be preloaded first.
    node.command = node.start_command()
    node.launch(["env", f"RINGFORT_SKEW_FILE={path}", f"LD_PRELOAD={' '.join([*first, skew])}", *node.command])


def named(node):
    """Return the clock skews that this node reports."""
    with node.connect() as connection:
        return re.findall(r"^clock_skew: the clock of (\w+) is (\S+ \S+)", connection.call("RF.STATUS").decode(), re.M)


def clock_ahead_ms(cluster):
    with cluster[0].connect() as connection:
        return json.loads(connection.call("RF.STATUS", "JSON"))["members"][2]["clock_ahead_ms"]


def no_skew_is_reported_when_clocks_agree(cluster, _skew):
    for node in cluster:
        check_equal(named(node), [], f"nodes with clock skew according to {node.name}")


def a_skewed_clock_is_reported_until_corrected(cluster, skew):
    path = os.path.join(cluster.directory, "skew")
    victim = cluster[2]
    set_clock(path, 0)
    victim.terminate()
    start_skewed(cluster, victim, skew, path)
    victim.wait_serving()
    cluster.wait_all_live()
    for seconds, message in ((YEAR_S, "366d ahead"), (-YEAR_S, "366d behind"), (0, None)):
        set_clock(path, seconds)
        expected = [(victim.name, message)] if message else []
        for node in cluster:
            wait_until(
                lambda node=node, expected=expected: named(node) == expected,
                f"{node.name} reports clock skew {expected}",
            )
        with cluster[0].connect() as connection:
            members = json.loads(connection.call("RF.STATUS", "JSON"))["members"]
            connection.call("SET", "key", message or "right")
            connection.call("SET", "an hour", "there", "EX", 3600)
        check(abs(members[2]["clock_ahead_ms"] - seconds * 1000) < 1000, f"ahead are {members}")
        with victim.connect() as connection:
            check_equal(connection.call("GET", "key").decode(), message or "right", "key at the victim")
            check_equal(connection.call("GET", "an hour"), b"there", "what has an hour to live, at the victim")
            connection.call("SET", "a minute", "there", "EX", 60)
        with cluster[0].connect() as connection:
            check_equal(connection.call("GET", "a minute"), b"there", "what the victim gave a minute, at n1")


def an_expired_value_is_gone_on_every_node(cluster, _skew):
    """One clock is 0.4 s ahead, which is tolerated. The nodes are read in turn while values expire."""
    set_clock(os.path.join(cluster.directory, "skew"), 0.4)
    wait_until(lambda: 300 < clock_ahead_ms(cluster) < 500, "n1 knows that n3 is 0.4 s ahead")
    connections = [node.connect() for node in cluster]
    seen = {f"soon{i}": "there" for i in range(KEYS)}
    for i, key in enumerate(seen):
        check_equal(connections[i % 3].call("SET", key, "there", "PX", 600 + i), "OK", "SET")
    turns = 0
    while set(seen.values()) != {None}:
        check(turns < TURNS_MAX, f"values of a second are still there after {turns} turns")
        for key in seen:
            turns += 1
            found = connections[turns % 3].call("GET", key)
            check(
                found is None or seen[key] is not None, f"{key} had expired, and is there at {cluster[turns % 3].name}"
            )
            seen[key] = found
    for connection in connections:
        connection.close()


def body():
    given = arguments("skew")
    with Cluster(given.ringfort) as cluster:
        run_steps(
            [
                no_skew_is_reported_when_clocks_agree,
                a_skewed_clock_is_reported_until_corrected,
                an_expired_value_is_gone_on_every_node,
            ],
            cluster,
            given.skew,
        )


if __name__ == "__main__":
    main(body)
