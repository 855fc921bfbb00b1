#!/usr/bin/python3 -B
"""What becomes of a change of members or copies: weights, another n, a pause that outlives kill -9 of everybody,
a cancel half-way, and pictures of the ring. Clients write meanwhile; every acknowledged value is there at the end.
"""

import json
import os
import subprocess
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import Cluster, arguments, check, check_equal, main, read_text, run, run_claims, wait_until

PARTITIONS = 64
KEYS = 400


def ringfort(cluster, *words):
    """A verb, asked of the first node."""
    verb, *rest = words
    return run([cluster.binary, verb, "-p", str(cluster[0].port), *rest], 60)


def ring(cluster):
    return json.loads(ringfort(cluster, "ring", "--json"))


def shares(cluster):
    return {member["name"]: member["partitions"] for member in ring(cluster)["members"]}


def copies(cluster):
    """How many owners partitions have."""
    return {len(partition["replicas"]) for partition in ring(cluster)["partitions"]}


class Writer(threading.Thread):
    """Sets keys to growing numbers and notes what was acknowledged, until the `with` ends."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.cluster, self.ends, self.known = cluster, threading.Event(), {}

    def run(self):
        number = 0
        while not self.ends.is_set():
            try:
                with self.cluster[number % len(self.cluster.nodes)].connect(5) as connection:
                    for _ in range(20):
                        number += 1
                        key = f"k{number % KEYS}"
                        before = self.known.get(key, set())
                        self.known[key] = before | {str(number)}  # It may be either, until a reply has come.
                        if connection.call("SET", key, str(number)) == "OK":
                            self.known[key] = {str(number)}
            except OSError:
                continue

    def __enter__(self):
        self.start()
        wait_until(lambda: len(self.known) == KEYS, "all keys are written")
        return self

    def __exit__(self, kind, *_):
        self.ends.set()
        self.join()
        for node in self.cluster.nodes if kind is None else []:
            with node.connect() as connection:
                for key, allowed in self.known.items():
                    found = connection.call("GET", key)
                    check(found is not None and found.decode() in allowed,
                          f"{key} at {node.name} is {found}, not one of {allowed}")


def a_plan_says_what_would_be_violated(cluster):
    said = ringfort(cluster, "set-n", "--plan", "5")
    check(f"copies:{4 * PARTITIONS} partition copies" in said and "1.00 to 1.00 of their fair share now, 1.00 to 1.00" in said
          and "violates:n: there are 4 members" in said, f"the plan of n = 5 on four nodes: {said}")
    check("violates:nothing" in ringfort(cluster, "rebalance", "--plan", "n1=2"), "a plan without harm")


def a_node_with_more_weight_gets_more(cluster):
    with Writer(cluster):
        said = ringfort(cluster, "rebalance", "n1=3")
    check("the cluster is balanced" in said, f"words of rebalance: {said}")
    check_equal(shares(cluster)["n1"], PARTITIONS, "partitions of n1: all, with n = 3 of 4 and weight 3")
    ringfort(cluster, "rebalance", "n1=1")
    check_equal(set(shares(cluster).values()), {PARTITIONS * 3 // 4}, "partitions of each with equal weights")


def another_n_keeps_every_acknowledged_write(cluster):
    for n in (1, 4, 3):
        with Writer(cluster):
            said = ringfort(cluster, "set-n", str(n))
            check("the replication factor has been changed" in said, f"words of set-n: {said}")
        check_equal(copies(cluster), {n}, f"owners of partitions with n = {n}")


def more_copies_than_members_are_wanted_until_these_join(cluster):
    wanted = "the cluster is configured for n 5, r 3, w 3, but each key has 4 replicas until more nodes join"
    check(wanted in ringfort(cluster, "set-n", "5"), "set-n says what there is instead")
    said = ringfort(cluster, "status")
    check("\nn:4\n" in said and f"\nreplicas:{wanted}" in said, f"status says both: {said}")
    said = ringfort(cluster, "cancel")
    check(wanted in said, f"cancel says that it stays so, as it was done: {said}")
    check("until more nodes join" not in ringfort(cluster, "set-n", "3"), "nothing more is wanted")
    check("\nreplicas:" not in ringfort(cluster, "status"), "nor does status say so")


def ask(cluster, index, *words):
    """A verb that runs beside others, asked of some node."""
    verb, *rest = words
    return subprocess.Popen([cluster.binary, verb, "-p", str(cluster[index].port), *rest], stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT, text=True)


def operators_who_ask_at_once_all_get_what_they_asked_for(cluster):
    """Two want another n, of the same node and of another one; two give weights: each is told the truth and ends."""
    for others in (0, 1):
        with Writer(cluster):
            asked = [ask(cluster, 0, "set-n", "2"), ask(cluster, others, "set-n", "4"),
                     ask(cluster, 0, "rebalance", "n1=2"), ask(cluster, others, "rebalance", "n2=2")]
            said = [process.communicate(timeout=60)[0] for process in asked]
        for process, words in zip(asked, said):  # Who is quick may have been followed by the next one already.
            check(process.returncode == 0 or "cancelled or replaced it" in words, f"each is told the truth: {said}")
        check_equal([process.returncode for process in asked[2:]], [0, 0], f"nothing contradicts a weight: {said}")
        check(any("is already in progress" in words for words in said[:2]), f"the later one waits: {said}")
        check(copies(cluster) in ({2}, {4}), f"one n came last: {copies(cluster)}")
        weights = {member["name"]: member["weight"] for member in ring(cluster)["members"]}
        check_equal(weights, {"n1": 2, "n2": 2, "n3": 1, "n4": 1}, "both weights count")
        ringfort(cluster, "rebalance", "n1=1", "n2=1")
        ringfort(cluster, "set-n", "3")


def who_waits_for_a_change_is_told_that_it_was_cancelled(cluster):
    ringfort(cluster, "pause")
    waiting = [ask(cluster, 0, "set-n", "4"), ask(cluster, 1, "rebalance", "n1=3")]
    for process in waiting:
        said = process.stdout.readline()
        while "paused" not in said:  # Its node may learn of the pause a moment later.
            check(said != "", "it says that it waits")
            said = process.stdout.readline()
    check("in progress any more" in ringfort(cluster, "cancel"), "words of cancel")
    for process in waiting:
        said = process.communicate(timeout=20)[0]
        check(process.returncode == 1 and "cancelled or replaced it" in said, f"words for who waited: {said}")
    check_equal(copies(cluster), {3}, "owners of partitions: nobody has asked again")


def what_is_paused_stays_so_after_kill_9_and_can_be_cancelled(cluster):
    before = shares(cluster)
    ringfort(cluster, "pause")
    waits = subprocess.Popen([cluster.binary, "set-n", "-p", str(cluster[3].port), "4"], stdout=subprocess.PIPE,
                             stderr=subprocess.STDOUT, text=True)
    check("paused" in waits.stdout.readline(), "set-n says that it waits")
    for node in cluster.nodes:
        node.kill()
    waits.communicate(timeout=20)
    for node in cluster.nodes:
        node.start()
    for node in cluster.nodes:
        node.wait_serving()
    check("paused:" in ringfort(cluster, "status"), "status says that changes are paused")
    check_equal(shares(cluster), before, "partitions of each while a change is paused")
    check("in progress any more" in ringfort(cluster, "cancel"), "words of cancel")
    ringfort(cluster, "resume")
    check_equal(copies(cluster), {3}, "owners of partitions after a cancel")
    check("paused:" not in ringfort(cluster, "status"), "nothing is paused after a cancel")


def the_banner_of_the_next_start_names_the_new_n(cluster):
    said = ringfort(cluster, "set-n", "1")
    check("the replication factor has been changed" in said, f"words of set-n: {said}")
    check("\nn:1\nr:1\nw:1\n" in ringfort(cluster, "status"), "status names it")
    cluster.stop()
    cluster.start()
    banner = read_text(cluster.output).splitlines()[0]
    check("N=1 replicas per key, R=1 and W=1" in banner, f"the banner: {banner}")


def run_all():
    with Cluster(arguments().ringfort, 4, {"partitions": PARTITIONS, "n": 3}) as cluster:
        cluster.wait_all_live()
        return run_claims([a_plan_says_what_would_be_violated, a_node_with_more_weight_gets_more,
                           another_n_keeps_every_acknowledged_write,
                           more_copies_than_members_are_wanted_until_these_join,
                           operators_who_ask_at_once_all_get_what_they_asked_for,
                           who_waits_for_a_change_is_told_that_it_was_cancelled,
                           what_is_paused_stays_so_after_kill_9_and_can_be_cancelled,
                           the_banner_of_the_next_start_names_the_new_n], cluster)


main(run_all)
