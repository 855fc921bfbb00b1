"""Tests the link between the regions of a demo, with one node in each of two regions.

    python3 -m tests.e2e.cluster.demo_regions RINGFORT
"""

import json
import random
import time

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

ROUND_TRIP_MS = 40


def demo(cluster, *words):
    return exit_of([cluster.binary, "demo", *words, "--port", str(cluster.base)], 60)


def status(node):
    with node.connect(60) as client:
        return json.loads(client.call("RF.STATUS", "JSON"))


def a_global_read_takes_a_round_trip(cluster):
    with cluster[0].connect(60) as client:
        for _ in range(3):
            begin = time.monotonic()
            served(client, "GET", "absent")
            check(1000 * (time.monotonic() - begin) >= ROUND_TRIP_MS, "the read has waited for the other region")


def a_small_set_is_a_commit_unless_it_has_another_level(cluster):
    def commits_of(*command):
        before = client.info("everything")["txn_commits"]
        served(client, *command, f"commit:{random.random()}", "v")
        return int(client.info("everything")["txn_commits"]) - int(before)

    with cluster[0].connect(60) as client:
        wait_until(lambda: commits_of("SET") == 1, "a SET commits")
        check_equal(commits_of("RF.WITH", "CONSISTENCY", "quorum", "SET"), 0, "commits at the level quorum")


def a_value_above_the_window_arrives_intact(cluster):
    value = random.randbytes(6 << 20)
    with cluster[0].connect(60) as writer, cluster[1].connect(60) as reader:
        served(writer, "SELECT", 1)
        served(reader, "SELECT", 1)
        wait_until(lambda: writer.call("SET", "large", value) == "OK", "the value is written")
        wait_until(lambda: reader.call("GET", "large") == value, "the other region has the value")


def a_cut_stops_connections_and_gossip_until_it_is_healed(cluster):
    def other():
        return next(
            (member["connected"], member["gossip"]) for member in status(cluster[0])["members"] if not member["self"]
        )

    check_equal(demo(cluster, "cut"), (0, "Region us is cut off.\n"), "cut")
    wait_until(lambda: other() in ((False, "suspect"), (False, "dead")), lambda: f"n2 is unreachable, not {other()}")
    check_equal(demo(cluster, "heal"), (0, "The regions are connected.\n"), "heal")
    wait_until(lambda: other() == (True, "alive"), lambda: f"n2 is back, not {other()}")


def a_restarted_node_is_behind_the_link_again(cluster):
    cluster[1].kill()
    cluster[1].start()
    cluster.wait_all_live()
    a_global_read_takes_a_round_trip(cluster)


def mistakes_are_explained(cluster):
    def refused(words, expected_status, message):
        exit_status, output = demo(cluster, *words)
        check(exit_status == expected_status and message in output, f"{words}: status {exit_status}, {output}")

    refused(["cut", "tie"], 1, "'tie' is unknown: the demo has n1 and n2, and the regions eu and us")
    refused(["heal", "us"], 2, "us")
    refused(["--regions", "3", "--nodes", "4"], 2, "--nodes must be 3, or 5 to 9")
    cluster.stop()
    check_equal(cluster.process.returncode, 0, f"{read_text(cluster.output)}\nthe exit status of the demo")
    refused(["heal"], 1, "no demo with --relay or --regions answers")
    refused(["--nodes", "2", "--dir", cluster.directory], 1, "start it with --nodes 2 --regions 2")


def body():
    with Cluster(arguments().ringfort, 2, {"regions": 2, "round-trip-ms": ROUND_TRIP_MS, "partitions": 16}) as cluster:
        run_steps(
            [
                a_global_read_takes_a_round_trip,
                a_small_set_is_a_commit_unless_it_has_another_level,
                a_value_above_the_window_arrives_intact,
                a_cut_stops_connections_and_gossip_until_it_is_healed,
                a_restarted_node_is_behind_the_link_again,
                mistakes_are_explained,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
