"""Tests that an idle node notices a disk that hangs, gives up its clients, and returns.

    python3 -m tests.e2e.disk.hung_disk RINGFORT STALL_LIBRARY

The first of three nodes runs with tests/bench/stall.c.
"""

import json
import os
import pathlib
import re

from chaos.support.checks import check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text, run
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps


def status(node):
    with node.connect() as connection:
        return json.loads(connection.call("RF.STATUS", "JSON"))


def wait_healthy(cluster):
    for index in range(3):
        wait_until(lambda: status(cluster[index])["safe_to_restart"], f"n{index + 1} is safe to restart")


def an_idle_node_notices_the_hang(cluster, stall_file):
    stall_file.touch()
    wait_until(lambda: not status(cluster[0])["accepts_traffic"], "n1 accepts no traffic")
    wait_until(lambda: "the disk of this node hangs" in read_text(cluster[0].log), "n1 logs the reason")
    wait_until(lambda: "disk_hung" in [alert["kind"] for alert in status(cluster[1])["alerts"]], "n2 has the alert")


def only_that_node_may_restart(cluster, _):
    wait_until(lambda: "n1 cannot store" in status(cluster[1])["not_safe_to_restart"], "n2 names n1")
    wait_until(lambda: status(cluster[0])["safe_to_restart"], "n1 is safe to restart")


def the_node_passes_its_requests_on(cluster, _):
    with cluster[0].connect(60) as hung, cluster[1].connect(60) as other:
        check_equal(served(other, "INCR", "key"), 1, "a write through n2")
        check_equal(served(hung, "GET", "key"), b"1", "a read through n1")
        check_equal(served(hung, "INCR", "key"), 2, "a transaction through n1")


def large_writes_do_not_block_the_node(cluster, _):
    """The values would fill all write buffers, and make the store enable blob files, which needs a sync."""
    with cluster[0].connect(60) as hung:
        for index in range(32):
            served(hung, "SET", f"large{index}", os.urandom(500_000))
        check_equal(served(hung, "STRLEN", "large0"), 500_000, "a large value")


def the_node_returns_by_itself(cluster, stall_file):
    stall_file.unlink()
    wait_until(lambda: status(cluster[0])["accepts_traffic"], "n1 accepts traffic")
    wait_healthy(cluster)


def body():
    given = arguments("stall")
    first = re.findall(r"=> (\S*libasan\.so\S*)", run(["ldd", given.ringfort]))  # libasan must be preloaded first.
    with Cluster(given.ringfort, 3, {"partitions": 16, "write-buffer-bytes": "4mb"}, long_timeout=True) as cluster:
        stall_file = pathlib.Path(cluster.root, "stall")
        node = cluster[0]
        node.terminate()
        node.launch(
            [
                "env",
                f"RINGFORT_STALL_FILE={stall_file}",
                f"LD_PRELOAD={' '.join([*first, given.stall])}",
                *wait_until(node.start_command, "the demo prints the command of n1"),
            ]
        )
        node.wait_serving()
        wait_healthy(cluster)
        run_steps(
            [
                an_idle_node_notices_the_hang,
                only_that_node_may_restart,
                the_node_passes_its_requests_on,
                large_writes_do_not_block_the_node,
                the_node_returns_by_itself,
            ],
            cluster,
            stall_file,
        )


if __name__ == "__main__":
    main(body)
