"""Tests that a node is avoided, and holds back restarts, whenever its syncs take a good part of the request timeout.

    python3 -m tests.e2e.disk.slow_disk RINGFORT SHIM_LIBRARY

The first of three nodes runs with chaos/preload/shim.c. The timeout is long, so that the speed of the machine does not
matter, and the times of the syncs are parts of it. The simulator checks how soon the node withdraws.
"""

import json

from chaos.disk import Disk
from chaos.nodes import sanitizer_library
from chaos.support.checks import check, check_equal
from chaos.support.cluster import LONG_TIMEOUT_MS, Cluster
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

TIMEOUT_S = LONG_TIMEOUT_MS / 1000


def status(node):
    with node.connect() as connection:
        return json.loads(connection.call("RF.STATUS", "JSON"))


def wait_healthy(cluster):
    for node in cluster.nodes:
        wait_until(lambda: status(node)["safe_to_restart"] and status(node)["accepts_traffic"], f"{node.name} is well")


def check_requests(cluster):
    """No request is repeated, so each must succeed at once."""
    for node in cluster.nodes:
        with node.connect(60) as connection:
            for number in range(10):
                key = f"key{number}"
                check_equal(connection.call("SET", key, number), "OK", f"SET at {node.name}")
                check_equal(connection.call("INCR", key), number + 1, f"INCR at {node.name}")
                check_equal(connection.call("GET", key), b"%d" % (number + 1), f"GET at {node.name}")


def check_avoided(cluster, disk):
    def is_named():
        return any("the disk of n1" in alert["text"] for alert in status(cluster[1])["alerts"])

    wait_until(lambda: not status(cluster[0])["accepts_traffic"], "n1 accepts no traffic")
    wait_until(is_named, "an alert of n2 names the disk")
    check_requests(cluster)
    check(not status(cluster[2])["safe_to_restart"], "n3 is called safe to restart")
    disk.restore()
    wait_healthy(cluster)


def a_small_part_of_the_timeout_is_tolerated(cluster, disk):
    disk.set_delay(TIMEOUT_S / 100)
    check_requests(cluster)
    wait_healthy(cluster)


def a_seventh_of_the_timeout_is_avoided(cluster, disk):
    disk.set_delay(TIMEOUT_S / 7)
    check_avoided(cluster, disk)


def almost_half_of_the_timeout_is_avoided(cluster, disk):
    disk.set_delay(0.45 * TIMEOUT_S)
    check_avoided(cluster, disk)


def a_sync_that_never_ends_is_avoided(cluster, disk):
    disk.hang()
    check_avoided(cluster, disk)


def body():
    given = arguments("shim")
    with Cluster(given.ringfort, 3, {"partitions": 16}, long_timeout=True) as cluster:
        node = cluster[0]
        disk = Disk(node.directory)
        libraries = filter(None, [sanitizer_library(given.ringfort), given.shim])
        node.terminate()
        command = wait_until(node.start_command, "the demo prints the command of n1")
        node.launch(["env", *disk.environment(), f"LD_PRELOAD={' '.join(libraries)}", *command])
        node.wait_serving()
        wait_healthy(cluster)
        run_steps(
            [
                a_small_part_of_the_timeout_is_tolerated,
                a_seventh_of_the_timeout_is_avoided,
                almost_half_of_the_timeout_is_avoided,
                a_sync_that_never_ends_is_avoided,
            ],
            cluster,
            disk,
        )


if __name__ == "__main__":
    main(body)
