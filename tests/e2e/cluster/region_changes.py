"""Tests the procedures of docs/operating/regions.md that add regions to a cluster and remove them, under load. Every
acknowledged write must survive.
"""

import collections
import contextlib
import json
import os

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster, DemoNode
from chaos.support.processes import exit_of, read_text, run
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps
from tests.support.load import Load, audit

REGIONS = {"n1": "default", "n2": "default", "n3": "default", "n4": "us", "n5": "us", "n6": "tie"}


def command(cluster, verb, *rest):
    return [cluster.binary, verb, "-p", str(cluster[0].port), *rest]


def ringfort(cluster, *words):
    return run(command(cluster, *words), 120)


def check_counts(cluster, **wanted):
    """Check the number of replicas by region of every partition."""
    for partition in json.loads(ringfort(cluster, "ring", "--json"))["partitions"]:
        found = collections.Counter(REGIONS[name] for name in partition["replicas"])
        check_equal(dict(found), wanted, f"replicas of {partition}")


def join(cluster, number):
    node = DemoNode(cluster, number)
    os.makedirs(node.directory)
    node.command = [
        cluster.binary,
        "join",
        f"127.0.0.1:{cluster[0].port}",
        "--node-name",
        node.name,
        "--rack",
        f"{REGIONS[node.name]}/{node.name}",
        "--data-dir",
        node.directory,
        "--client-listen",
        f"127.0.0.1:{node.port}",
        "--peer-listen",
        f"127.0.0.1:{node.peer_port}",
    ]
    node.start()
    cluster.nodes.append(node)
    node.wait_serving()


@contextlib.contextmanager
def writing(nodes):
    """Write through `nodes` before, during and after the block, and then check every key through each of them."""
    load = Load(nodes, rest_s=0.3)

    def wait_for_writes():
        before = [client.writes for client in load.clients]
        wait_until(
            lambda: all(client.writes > count + 5 or client.failure for client, count in zip(load.clients, before)),
            "every client writes",
        )

    try:
        wait_for_writes()
        yield
        wait_for_writes()
    finally:
        load.stop()
    audit(nodes, load)


def the_nodes_of_a_new_region_store_nothing_until_it_gets_a_count(cluster):
    ringfort(cluster, "set-n", "default=3")
    for number in (4, 5, 6):
        join(cluster, number)
    wait_until(lambda: exit_of(command(cluster, "set-n", "--plan", "default=2,us=2,tie=1"))[0] == 0, "all are active")
    check_counts(cluster, default=3)
    status, message = exit_of(command(cluster, "set-n", "default=3,us=3"))
    check(status == 1 and "us: this region has fewer active members" in message, f"too few members: {message}")


def regions_are_added_under_load(cluster):
    with writing([cluster[0], cluster[3]]):
        ringfort(cluster, "set-n", "default=2,us=2,tie=1")
    check_counts(cluster, default=2, us=2, tie=1)
    check("\nn:5\nr:3\nw:3\n" in ringfort(cluster, "status"), "status has the global quorums")


def the_counts_survive_a_restart_and_the_loss_of_a_region(cluster):
    with writing([cluster[0], cluster[5]]):
        for node in cluster[3:5]:
            node.kill()
    for node in cluster[3:5]:
        node.start("--rack", "tie/a")
        node.wait_serving()
    wait_until(lambda: "rack = tie/a has no effect" in read_text(cluster[3].log), "a node warns of another rack")
    with cluster[3].connect() as connection:
        check_equal(connection.call("CONFIG", "GET", "n"), [b"n", b"default=2,tie=1,us=2"], "n after a restart")


def regions_are_removed_under_load(cluster):
    status, message = exit_of(command(cluster, "leave", "n4"))
    check(status == 1 and "its region would have fewer hosts" in message, f"a region with replicas: {message}")
    with writing(cluster[:2]):
        ringfort(cluster, "set-n", "default=3")
        for node in cluster[3:]:
            ringfort(cluster, "leave", node.name)
    for node in cluster[3:]:
        node.wait_end()
    check_counts(cluster, default=3)


def run_all():
    options = {"partitions": 8, "db.15.consistency": "quorum"}
    with Cluster(arguments().ringfort, 3, options, long_timeout=True) as cluster:
        cluster.wait_all_live()
        return run_steps(
            [
                the_nodes_of_a_new_region_store_nothing_until_it_gets_a_count,
                regions_are_added_under_load,
                the_counts_survive_a_restart_and_the_loss_of_a_region,
                regions_are_removed_under_load,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(run_all)
