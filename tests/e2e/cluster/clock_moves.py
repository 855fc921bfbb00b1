"""Tests that partitions move, and that their former copies are deleted, while the wall clocks are wrong.

    python3 -m tests.e2e.cluster.clock_moves RINGFORT SKEW_LIBRARY

The simulator has wrong clocks too, but runs neither the compactor's thread nor RocksDB. chaos/preload/skew.c changes
only the time that a process reads. A wait for a deadline on the wall clock therefore takes as much longer as that clock
is ahead, as if the clock were set back during every wait.
"""

import json
import os
import time

from chaos.nodes import sanitizer_library
from chaos.support.checks import check, check_equal
from chaos.support.cluster import LONG_TIMEOUT_MS, Cluster, DemoNode
from chaos.support.processes import run
from chaos.support.resp import served
from chaos.support.waiting import START_S, wait_until
from tests.e2e.cluster.clock import YEAR_S, set_clock
from tests.support.cases import arguments, main, run_steps

HOUR_S = 3600
MOVED_S = 120
VALUES = {f"key{number}": os.urandom(1000) for number in range(500)}


class SkewedCluster(Cluster):
    """A cluster whose first three nodes share one wrong clock. The nodes that join share another."""

    def __init__(self, given):
        super().__init__(given.ringfort, 3, {"partitions": 16}, long_timeout=True)
        self.preload = " ".join(filter(None, [sanitizer_library(given.ringfort), given.skew]))
        self.founders_clock, self.joiners_clock = (os.path.join(self.root, name) for name in ("founders", "joiners"))
        set_clock(self.founders_clock, HOUR_S)
        set_clock(self.joiners_clock, HOUR_S)

    def with_clock(self, path):
        return ["env", f"RINGFORT_SKEW_FILE={path}", f"LD_PRELOAD={self.preload}"]

    def command(self):
        return [*self.with_clock(self.founders_clock), *super().command()]


def join(cluster):
    node = DemoNode(cluster, len(cluster.nodes) + 1)
    node.log = os.path.join(cluster.root, f"{node.name}.log")
    command = [cluster.binary, "join", f"127.0.0.1:{cluster[0].port}", "--node-name", node.name]
    command += ["--data-dir", node.directory, "--request-timeout-ms", str(LONG_TIMEOUT_MS)]
    command += ["--client-listen", f"127.0.0.1:{node.port}", "--peer-listen", f"127.0.0.1:{node.peer_port}"]
    cluster.nodes.append(node)
    node.launch([*cluster.with_clock(cluster.joiners_clock), *command])
    node.wait_serving()
    return node


def wait_settled(cluster, nodes):
    def has_settled(node):
        with node.connect(START_S) as connection:
            status = json.loads(connection.call("RF.STATUS", "JSON"))
            info = connection.info("everything")
        left = status["copies_left"] + status["partitions_moving"] + int(info["vnodes_in_cleanup"])
        return left == 0 and int(info["partitions"]) == 16 * 3 // len(nodes)

    for node in nodes:
        wait_until(lambda node=node: has_settled(node), f"{node.name} has finished its moves and cleanups", MOVED_S)
    with nodes[-1].connect(START_S) as connection:
        for key, value in VALUES.items():
            check(served(connection, "RF.WITH", "R", 3, "GET", key) == value, f"the value of {key}")


def a_join_ends_while_all_clocks_are_ahead(cluster):
    with cluster[0].connect(START_S) as connection:
        check(int(connection.call("TIME")[0]) > time.time() + HOUR_S / 2, "the clock of n1 is not ahead")
        for key, value in VALUES.items():
            check_equal(served(connection, "RF.WITH", "W", 3, "SET", key, value), "OK", "SET")
    join(cluster)
    wait_settled(cluster, cluster.nodes)


def a_dead_member_is_removed_and_its_partitions_return(cluster):
    dead = cluster.nodes[3]
    dead.kill()
    wait_until(lambda: cluster[0].live_count() == 3, "n1 misses n4")
    run([cluster.binary, "remove", dead.name, "-p", str(cluster[0].port)], MOVED_S)
    wait_settled(cluster, cluster.nodes[:3])


def a_join_ends_although_the_clocks_differ_and_jump(cluster):
    set_clock(cluster.joiners_clock, -YEAR_S)
    joiner = join(cluster)
    set_clock(cluster.joiners_clock, YEAR_S)
    set_clock(cluster.founders_clock, HOUR_S / 2)
    wait_settled(cluster, [*cluster.nodes[:3], joiner])


def body():
    with SkewedCluster(arguments("skew")) as cluster:
        steps = [
            a_join_ends_while_all_clocks_are_ahead,
            a_dead_member_is_removed_and_its_partitions_return,
            a_join_ends_although_the_clocks_differ_and_jump,
        ]
        run_steps(steps, cluster)


if __name__ == "__main__":
    main(body)
