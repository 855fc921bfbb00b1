#!/usr/bin/python3 -B
"""Three of five members are lost at once: the two that are left can agree on nothing, until an operator has them go
on alone. They then hold all that had a copy left, make the missing copies anew, and take in new members; who
comes back of the lost is turned away. Then one of the two leaves, and the other knows that it is the only copy.
"""

import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import (Cluster, Error, arguments, check, check_equal, exit_of, fields, main, run, run_claims, tail,
                     wait_until)

PARTITIONS = 64
KEYS = 300


def ring(cluster):
    return json.loads(run([cluster.binary, "ring", "-p", str(cluster[0].port), "--json"]))


def recover(cluster, *words):
    return exit_of([cluster.binary, "recover", "-p", str(cluster[0].port), *words])


def nobody_is_given_up_who_is_there(cluster):
    status, words = recover(cluster, "--i-accept-data-loss")
    check(status == 1 and "all are reachable" in words, f"recover of a whole cluster: {words}")
    cluster[4].kill()
    wait_until(lambda: cluster[0].live_count() == 4, "one is lost")
    status, words = recover(cluster, "--i-accept-data-loss")
    check(status == 1 and "ringfort remove" in words, f"recover with four of five: {words}")
    cluster[4].start()
    cluster[4].wait_serving()
    cluster.wait_all_live()


def two_of_five_go_on_when_an_operator_says_so(cluster):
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
    check("\nchanges:" in run([cluster.binary, "status", "-p", str(cluster[0].port)], check_status=False),
          "that they can agree on nothing")
    status, words = recover(cluster, "--plan", "--i-accept-data-loss")
    check(status == 0 and "lost: n3 n4 n5\nremaining: n1 n2" in words and "Nothing was changed" in words,
          f"recover that is only planned: {words}")
    check_equal(len(ring(cluster)["members"]), 5, "members after it")
    status, words = recover(cluster, "--i-accept-data-loss")
    check_equal(status, 0, f"exit status of recover: {words}")
    wait_until(lambda: copies(cluster) == {2}, lambda: f"both have every partition: {copies(cluster)}")
    for node in cluster.nodes[:2]:
        with node.connect() as connection:
            for key in range(KEYS):
                found = connection.call("GET", f"k{key}")
                had = any(first <= slots[key] <= last for first, last in kept)
                check(found == str(key).encode() or (found is None and not had),
                      f"k{key} at {node.name} is {found}; a copy of it was left: {had}")
            check_equal(connection.call("SET", "after", "it"), "OK", "a write of the two")


def unlike(node):
    """Slots of this node whose copies differ, or of which that is not known."""
    with node.connect() as connection:
        said = fields(connection.call("RF.VERIFY"))
    return said["differing"] + said["unknown"]


def copies(cluster):
    said = ring(cluster)
    return {len(partition["replicas"]) for partition in said["partitions"]} if said["partitions_moving"] == 0 else None


def who_comes_back_is_turned_away(cluster):
    for node in cluster.nodes[2:]:
        node.start()
    for node in cluster.nodes[2:]:
        wait_until(lambda node=node: not node.is_running(), f"{node.name} stops by itself")
    with cluster[1].connect() as connection:
        found = connection.call("GET", "after")
        check(not isinstance(found, Error) and found == b"it", f"GET after: {found}")
    check_equal({member["name"] for member in ring(cluster)["members"]}, {"n1", "n2"}, "members at the end")


def the_last_one_knows_that_nobody_can_fill_it(cluster):
    last = cluster[0]
    run([cluster.binary, "leave", "--force", "-p", str(last.port), "n2"])
    with last.connect() as connection:
        shape = connection.info()
        check_equal([shape[key] for key in "nrw"], ["1", "1", "1"], "n, r, w of a member that is alone")
    last.kill()
    os.unlink(os.path.join(last.directory, "anchor"))
    last.start()
    wait_until(lambda: "The node knows of no other replica and serves nothing" in tail(last.log), lambda: tail(last.log))
    last.terminate()
    run([cluster.binary, "recover", "--data-dir", last.directory, "--i-accept-data-loss"])
    last.start()
    last.wait_serving()
    with last.connect() as connection:
        check_equal(connection.call("GET", "after"), b"it", "GET after")
    # Who has left goes on for some seconds, to answer who asks: it takes the refusal as it is, and ends in order.
    wait_until(lambda: "refused n2" in tail(last.log), lambda: tail(last.log))


def run_all():
    with Cluster(arguments().ringfort, 5, {"partitions": PARTITIONS, "n": 3}) as cluster:
        cluster.wait_all_live()
        return run_claims([nobody_is_given_up_who_is_there, two_of_five_go_on_when_an_operator_says_so,
                           who_comes_back_is_turned_away, the_last_one_knows_that_nobody_can_fill_it], cluster)


main(run_all)
