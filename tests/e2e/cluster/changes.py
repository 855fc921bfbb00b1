"""Tests membership and replication changes under load: weights, a new N, a pause that survives kill
-9 of all nodes, cancellation, and ring diagrams. Every acknowledged write must survive.
"""

import json
import subprocess

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run
from tests.support.cases import arguments, main, run_steps
from tests.support.load import under_load

PARTITIONS = 64


def ringfort(cluster, *args):
    """Run a subcommand against the first node."""
    verb, *rest = args
    return run([cluster.binary, verb, "-p", str(cluster[0].port), *rest], 60)


def ring(cluster):
    return json.loads(ringfort(cluster, "ring", "--json"))


def shares(cluster):
    return {member["name"]: member["partitions"] for member in ring(cluster)["members"]}


def copies(cluster):
    """Return the number of replicas per partition."""
    return {len(partition["replicas"]) for partition in ring(cluster)["partitions"]}


def a_plan_reports_violated_constraints(cluster):
    output = ringfort(cluster, "set-n", "--plan", "5")
    check(
        f"copies:{4 * PARTITIONS} partition copies" in output
        and "of their fair share now, 1.00 to 1.00" in output
        and "violates:n: there are 4 members" in output,
        f"the plan of n = 5 on four nodes: {output}",
    )
    check("violates" not in ringfort(cluster, "rebalance", "--plan", "n1=2"), "a plan without harm")
    status, output = exit_of([cluster.binary, "set-n", "-p", str(cluster[0].port), "1"])
    check(status == 1 and "--force" in output, f"set-n 1 is refused: {output}")


def a_heavier_node_gets_more_partitions(cluster):
    with under_load(cluster):
        output = ringfort(cluster, "rebalance", "n1=3")
    check("the cluster is balanced" in output, f"output of rebalance: {output}")
    check("their space is free" in output, f"output of rebalance: {output}")
    check_equal(shares(cluster)["n1"], PARTITIONS, "partitions of n1: all, with n = 3 of 4 and weight 3")
    ringfort(cluster, "rebalance", "n1=1")
    check_equal(set(shares(cluster).values()), {PARTITIONS * 3 // 4}, "partitions of each with equal weights")


def changing_n_keeps_every_acknowledged_write(cluster):
    for n in (1, 4, 3):
        with under_load(cluster):
            output = ringfort(cluster, "set-n", str(n), *["--force"] * (n == 1))
            check("the replication factor has been changed" in output, f"output of set-n: {output}")
        check_equal(copies(cluster), {n}, f"replicas of partitions with n = {n}")
        for form in ([], ["--json"]):
            status, output = exit_of(
                [cluster.binary, "status", "-p", str(cluster[0].port), "--check", "restart", "--wait", *form]
            )
            check_equal(
                (status, "waiting does not help" in output),
                (3, True) if n == 1 else (0, False),
                f"the wait for a safe restart with n = {n}: {output}",
            )


def n_above_the_member_count_applies_when_nodes_join(cluster):
    wanted = "the cluster is configured for n 5, r 3, w 3, but each key has 4 replicas until more nodes join"
    check(wanted in ringfort(cluster, "set-n", "5"), "set-n reports the actual N")
    output = ringfort(cluster, "status")
    check("\nn:4\n" in output and f"\ntoo_few_members: {wanted}" in output, f"status says both: {output}")
    output = ringfort(cluster, "cancel")
    check(wanted in output, f"cancel reports that the change is already complete: {output}")
    check("until more nodes join" not in ringfort(cluster, "set-n", "3"), "nothing more is wanted")
    check("\ntoo_few_members:" not in ringfort(cluster, "status"), "status does not report it either")


def ask(cluster, index, *args):
    """Start a subcommand against node `index` in the background."""
    verb, *rest = args
    return subprocess.Popen(
        [cluster.binary, verb, "-p", str(cluster[index].port), *rest],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def concurrent_change_requests_are_all_applied(cluster):
    """Concurrent changes of N and of weights, on the same and different nodes, all finish with
    correct output."""
    for others in (0, 1):
        with under_load(cluster):
            asked = [
                ask(cluster, 0, "set-n", "2"),
                ask(cluster, others, "set-n", "4"),
                ask(cluster, 0, "rebalance", "n1=2"),
                ask(cluster, others, "rebalance", "n2=2"),
            ]
            output = [process.communicate(timeout=60)[0] for process in asked]
        # A later change may already have superseded this one.
        for process, message in zip(asked, output):
            check(
                process.returncode == 0 or "cancelled or replaced it" in message,
                f"each command reports the correct result: {output}",
            )
        check_equal([process.returncode for process in asked[2:]], [0, 0], f"nothing contradicts a weight: {output}")
        check(any("is already in progress" in message for message in output[:2]), f"the later one waits: {output}")
        check(copies(cluster) in ({2}, {4}), f"one n came last: {copies(cluster)}")
        weights = {member["name"]: member["weight"] for member in ring(cluster)["members"]}
        check_equal(weights, {"n1": 2, "n2": 2, "n3": 1, "n4": 1}, "both weights count")
        ringfort(cluster, "rebalance", "n1=1", "n2=1")
        ringfort(cluster, "set-n", "3")


def a_waiting_command_reports_cancellation(cluster):
    ringfort(cluster, "pause")
    waiting = [ask(cluster, 0, "set-n", "4"), ask(cluster, 1, "rebalance", "n1=3")]
    for process in waiting:
        output = process.stdout.readline()
        while "paused" not in output:  # The node may learn of the pause slightly later.
            check(output != "", "the output reports the wait")
            output = process.stdout.readline()
    check("in progress any more" in ringfort(cluster, "cancel"), "output of cancel")
    for process in waiting:
        output = process.communicate(timeout=20)[0]
        check(
            process.returncode == 1 and "cancelled or replaced it" in output, f"output of the waiting command: {output}"
        )
    check_equal(copies(cluster), {3}, "replicas of partitions: no change was requested")


def a_paused_change_survives_kill_9_and_can_be_cancelled(cluster):
    before = shares(cluster)
    ringfort(cluster, "pause")
    waits = subprocess.Popen(
        [cluster.binary, "set-n", "-p", str(cluster[3].port), "4"],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    check("paused" in waits.stdout.readline(), "set-n reports that it waits")
    for node in cluster.nodes:
        node.kill()
    waits.communicate(timeout=20)
    for node in cluster.nodes:
        node.start()
    for node in cluster.nodes:
        node.wait_serving()
    check("handoff_paused:" in ringfort(cluster, "status", "--wait"), "status reports that changes are paused")
    check_equal(shares(cluster), before, "partitions of each while a change is paused")
    check("in progress any more" in ringfort(cluster, "cancel"), "output of cancel")
    ringfort(cluster, "resume")
    check_equal(copies(cluster), {3}, "replicas of partitions after a cancel")
    check("handoff_paused:" not in ringfort(cluster, "status"), "nothing is paused after a cancel")


def the_banner_of_the_next_start_names_the_new_n(cluster):
    output = ringfort(cluster, "set-n", "--force", "1")
    check("the replication factor has been changed" in output, f"output of set-n: {output}")
    check("\nn:1\nr:1\nw:1\n" in ringfort(cluster, "status"), "status names it")
    cluster.stop()
    cluster.start()
    banner = read_text(cluster.output).splitlines()[0]
    check("N=1 replicas per key, R=1 and W=1" in banner, f"the banner: {banner}")


def run_all():
    with Cluster(arguments().ringfort, 4, {"partitions": PARTITIONS, "n": 3}, long_timeout=True) as cluster:
        cluster.wait_all_live()
        return run_steps(
            [
                a_plan_reports_violated_constraints,
                a_heavier_node_gets_more_partitions,
                changing_n_keeps_every_acknowledged_write,
                n_above_the_member_count_applies_when_nodes_join,
                concurrent_change_requests_are_all_applied,
                a_waiting_command_reports_cancellation,
                a_paused_change_survives_kill_9_and_can_be_cancelled,
                the_banner_of_the_next_start_names_the_new_n,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(run_all)
