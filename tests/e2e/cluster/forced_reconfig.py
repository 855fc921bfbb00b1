"""Tests forced reconfiguration after three of five members are lost.

The two remaining nodes cannot change the membership until an operator forces it. They then serve
every key that still has a replica, rebuild the missing replicas and accept new members. A lost
member that returns is rejected. Finally one of the two leaves, and the other must know that it
holds the only copy.
"""

import json
import os

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, run, tail
from chaos.support.resp import Error, fields
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

PARTITIONS = 64
KEYS = 300


def ring(cluster):
    return json.loads(run([cluster.binary, "ring", "-p", str(cluster[0].port), "--json"]))


def recover(cluster, *args):
    return exit_of([cluster.binary, "recover", "-p", str(cluster[0].port), *args])


def a_live_member_cannot_be_forced_out(cluster):
    status, message = recover(cluster, "--i-accept-data-loss")
    check(status == 1 and "all are reachable" in message, f"recover of a whole cluster: {message}")
    cluster[4].kill()
    wait_until(lambda: cluster[0].live_count() == 4, "one is lost")
    status, message = recover(cluster, "--i-accept-data-loss")
    check(status == 1 and "ringfort remove" in message, f"recover with four of five: {message}")
    cluster[4].start()
    cluster[4].wait_serving()
    cluster.wait_all_live()


def two_of_five_continue_after_forced_reconfiguration(cluster):
    with cluster[0].connect() as connection:
        for key in range(KEYS):
            check_equal(connection.call("SET", f"k{key}", str(key)), "OK", f"SET k{key}")
        slots = {key: fields(connection.call("RF.EXPLAIN", f"k{key}"))["slot"] for key in range(KEYS)}
    left = {"n1", "n2"}
    kept = [tuple(partition["slots"]) for partition in ring(cluster)["partitions"] if left & set(partition["replicas"])]
    wait_until(lambda: sum(map(unlike, cluster.nodes)) == 0, "every copy is the same")
    for node in cluster.nodes[2:]:
        node.kill()
    wait_until(lambda: cluster[0].live_count() == 2, "three are lost")
    check(
        "\nchanges_blocked:" in run([cluster.binary, "status", "-p", str(cluster[0].port)], check_status=False),
        "that they can agree on nothing",
    )
    status, message = recover(cluster, "--plan", "--i-accept-data-loss")
    check(
        status == 0 and "lost: n3 n4 n5\nremaining: n1 n2" in message and "Nothing was changed" in message,
        f"recover that is only planned: {message}",
    )
    check_equal(len(ring(cluster)["members"]), 5, "members after it")
    status, message = recover(cluster, "--i-accept-data-loss")
    check_equal(status, 0, f"exit status of recover: {message}")
    wait_until(lambda: copies(cluster) == {2}, lambda: f"both have every partition: {copies(cluster)}")
    for node in cluster.nodes[:2]:
        with node.connect() as connection:
            for key in range(KEYS):
                found = connection.call("GET", f"k{key}")
                had = any(first <= slots[key] <= last for first, last in kept)
                check(
                    found == str(key).encode() or (found is None and not had),
                    f"k{key} at {node.name} is {found}; a copy of it was left: {had}",
                )
            check_equal(connection.call("SET", "after", "it"), "OK", "a write of the two")


def unlike(node):
    """Return this node's slots whose replicas differ or have not been compared."""
    with node.connect() as connection:
        output = fields(connection.call("RF.VERIFY"))
    return output["differing"] + output["unknown"]


def copies(cluster):
    output = ring(cluster)
    return (
        {len(partition["replicas"]) for partition in output["partitions"]} if output["partitions_moving"] == 0 else None
    )


def a_returning_member_is_rejected(cluster):
    for node in cluster.nodes[2:]:
        node.start()
    for node in cluster.nodes[2:]:
        wait_until(lambda node=node: not node.is_running(), f"{node.name} stops by itself")
    with cluster[1].connect() as connection:
        found = connection.call("GET", "after")
        check(not isinstance(found, Error) and found == b"it", f"GET after: {found}")
    check_equal({member["name"] for member in ring(cluster)["members"]}, {"n1", "n2"}, "members at the end")


def the_last_node_knows_that_it_has_no_rebuild_source(cluster):
    last = cluster[0]
    run([cluster.binary, "leave", "--force", "-p", str(last.port), "n2"])
    with last.connect() as connection:
        shape = connection.info()
        check_equal([shape[key] for key in "nrw"], ["1", "1", "1"], "n, r, w of a member that is alone")
    last.kill()
    os.unlink(os.path.join(last.directory, "commit-marker"))
    last.start()
    wait_until(
        lambda: "The node knows of no other replica and serves nothing" in tail(last.log), lambda: tail(last.log)
    )
    last.terminate()
    run([cluster.binary, "recover", "--data-dir", last.directory, "--i-accept-data-loss"])
    last.start()
    last.wait_serving()
    with last.connect() as connection:
        check_equal(connection.call("GET", "after"), b"it", "GET after")
    # A node that has left runs for a few more seconds, during which n1 may refuse it.
    cluster[1].wait_end()


def run_all():
    with Cluster(arguments().ringfort, 5, {"partitions": PARTITIONS, "n": 3}) as cluster:
        cluster.wait_all_live()
        return run_steps(
            [
                a_live_member_cannot_be_forced_out,
                two_of_five_continue_after_forced_reconfiguration,
                a_returning_member_is_rejected,
                the_last_node_knows_that_it_has_no_rebuild_source,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(run_all)
