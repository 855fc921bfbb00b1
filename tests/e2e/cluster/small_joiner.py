"""Tests handoff to a joining node whose disk is too small for its partitions, while another node
leaves.

The new node receives the partitions that fit, serves them and keeps accepting writes. The other
nodes keep the rest. Commands report which disk is too small and by how many bytes. The change
resumes when space is available, or can be cancelled.
"""

import os
import re
import subprocess

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster, DemoNode
from chaos.support.processes import END_WITH_PARENT, read_text, run
from chaos.support.resp import Error
from chaos.support.waiting import wait_until
from tests.e2e.cluster.topology import join_command, status
from tests.e2e.disk.disk_full import OPTIONS, SmallDisk, value_of
from tests.support.cases import arguments, main, run_steps

PARTITIONS = 16
KEYS = 300  # Keys with 64 KB values, stored on each of the three nodes.
DISK_MB = 400
# n4 accepts writes above its reserve, and partitions above 5/4 of it. The difference must be much larger than the
# space that a compaction uses for a moment.
RESERVE_MB = 200
ROOM_MB = 8  # Initially available for partitions: about half of n4's share.
CHANGE_S = 120  # A join is slow on a busy machine.


class SmallJoinerCluster(Cluster):
    """Three nodes, and a small disk for the fourth."""

    def __init__(self, binary):
        super().__init__(binary, options={"partitions": PARTITIONS, **OPTIONS})
        self.disk = SmallDisk(self.root, "n4", DISK_MB)
        self.joiner = None

    def __enter__(self):
        self.disk.__enter__()
        self.disk.put_ballast(self.disk.free_mb() - RESERVE_MB * 5 // 4 - ROOM_MB)
        super().__enter__()
        self.joiner = DemoNode(self, 4)
        self.joiner.log = os.path.join(self.root, "n4.log")
        self.joiner.directory = self.disk.data
        options = {**OPTIONS, "disk-reserve": f"{RESERVE_MB}mb", "transfer-fill-min-bytes": 1}
        self.joiner.command = join_command(self, self.joiner) + [f"--{key}={value}" for key, value in options.items()]
        return self

    def clean_up(self):
        try:
            self.end_processes()
            if self.joiner is not None and self.joiner.is_running():
                self.joiner.kill()
            self.disk.__exit__()
        finally:
            super().clean_up()


def status_text(cluster):
    """Return RF.STATUS of the first node."""
    with cluster[0].connect() as connection:
        return connection.call("RF.STATUS").decode()


def call(connection, *commands):
    """Return the replies to idempotent commands. Repeat them after a timeout or a write stall."""

    def attempt():
        replies = connection.pipeline(commands)
        is_late = any(isinstance(it, Error) and it.word() in ("BUSY", "TRYAGAIN", "UNCERTAIN") for it in replies)
        return None if is_late else replies

    return wait_until(attempt, f"{commands[0][0]} {commands[0][1]} is served")


def fill(cluster):
    with cluster[0].connect(60) as connection:
        for first in range(0, KEYS, 20):
            keys = [f"key:{i}" for i in range(first, first + 20)]
            check_equal(call(connection, *[("SET", key, value_of(key)) for key in keys]), ["OK"] * 20, "SET")


def audit(node):
    with node.connect(60) as connection:
        for i in range(KEYS):
            check(call(connection, ("GET", f"key:{i}")) == [value_of(f"key:{i}")], f"key:{i} through {node.name}")


def owned_by_joiner(cluster):
    return next((member["partitions"] for member in status(cluster[0])["members"] if member["name"] == "n4"), None)


def waits_for_room(cluster):
    """Return whether transfers remain but none is in flight."""
    output = status(cluster[0])
    return (
        output["partitions_moving"] == 0
        and output["copies_left"] > 0
        and "handoff_blocked: handoff is waiting for n4, which has no disk space for " in status_text(cluster)
    )


def the_plan_names_the_disk(cluster):
    fill(cluster)
    plan = []

    def names_it():  # Nodes exchange their disk usage once per second.
        plan[:] = [run([*cluster.joiner.command, "--plan"])]
        return re.search(
            r"^violates:disk: n4 would receive about \d+ MB but has only \d+ MB free above disk-reserve: "
            "partitions that do not fit",
            plan[0],
            re.MULTILINE,
        )

    wait_until(names_it, lambda: f"the plan names the disk:\n{plan[0]}")


def the_node_serves_the_partitions_that_fit(cluster):
    node = cluster.joiner
    node.start()
    node.wait_serving()
    # n4 judges its space once per second, so its log can be behind the status of n1.
    wait_until(
        lambda: waits_for_room(cluster) and "this node accepts no more partitions: " in read_text(node.log),
        lambda: f"status and log report that n4 is full:\n{status_text(cluster)}\n{read_text(node.log)}",
        CHANGE_S,
    )
    has = owned_by_joiner(cluster)
    check(0 < has < PARTITIONS * 3 // 4, f"n4 has a part of its share: {has}")
    count("partitions_that_fit", has)
    with node.connect() as connection:
        check_equal(connection.info()["disk_space_level"], "ok", "what it owns is written to as before")
        wait_until(lambda: int(connection.info()["disk_shortfall_bytes"]) > 0, "INFO says how much is missing")
        check_equal(call(connection, ("SET", "through", "n4")), ["OK"], "SET through n4")
    audit(node)


def is_done(cluster):
    output = status(cluster[0])
    return output["partitions_moving"] == 0 and output["copies_left"] == 0


def handoff_resumes_when_space_is_available(cluster):
    cluster.disk.drop_ballast()
    wait_until(
        lambda: owned_by_joiner(cluster) == PARTITIONS * 3 // 4 and is_done(cluster),
        lambda: f"n4 has its share:\n{status_text(cluster)}",
        CHANGE_S,
    )


def a_blocked_change_is_reported_and_can_be_cancelled(cluster):
    """One of four nodes leaves, and n4 has no space for the partitions that it would receive."""
    cluster.disk.put_ballast(cluster.disk.free_mb() - RESERVE_MB * 9 // 8)
    verb = [cluster.binary, "leave", "-p", str(cluster[0].port), "n3"]
    wait_until(
        lambda: "violates:disk: n4 would receive" in run([*verb, "--plan"]), "the plan of a leave names n4's disk"
    )
    log = os.path.join(cluster.root, "leave.log")
    with open(log, "wb") as output:
        leave = subprocess.Popen(END_WITH_PARENT + verb, stdout=output, stderr=subprocess.STDOUT)
    wait_until(
        lambda: waits_for_room(cluster) and "handoff is waiting" in read_text(log),
        lambda: f"n3 waits for n4:\n{status_text(cluster)}\n{read_text(log)}",
        CHANGE_S,
    )
    run([cluster.binary, "cancel", "-p", str(cluster[0].port)])
    check_equal(leave.wait(CHANGE_S), 1, "exit status of leave")
    text = read_text(log)
    check(
        re.search(
            r"^handoff is waiting for n4, which has no disk space for \d+ incoming partitions: free about "
            r"\d+ MB on it, or run `ringfort cancel`$",
            text,
            re.MULTILINE,
        ),
        f"status_text of leave:\n{text}",
    )
    check_equal(owned_by_joiner(cluster), PARTITIONS * 3 // 4, "n4 has what it had")
    audit(cluster[2])


def body():
    given = arguments()
    with SmallJoinerCluster(given.ringfort) as cluster:
        cluster.wait_all_live()
        run_steps(
            [
                the_plan_names_the_disk,
                the_node_serves_the_partitions_that_fit,
                handoff_resumes_when_space_is_available,
                a_blocked_change_is_reported_and_can_be_cancelled,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
