"""Tests that the mistakes of an operator change nothing, or can be undone: a subcommand for another cluster, a node with
other options, and `ringfort recover` in a minority that was only cut off.
"""

import json
import os

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster, DemoNode
from chaos.support.node import note_of
from chaos.support.processes import exit_of, read_text, run
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

OPTIONS = {"cluster-name": "prod", "partitions": 16, "db.1.consistency": "quorum", "db.1.scope": "region", "db.1.w": 3}


def command(node, verb, *rest):
    return [node.cluster.binary, verb, "-p", str(node.port), *rest]


def status(node):
    return json.loads(run(command(node, "status", "--json"), check_status=False))


def alerts(node, kind):
    return [alert["text"] for alert in status(node)["alerts"] if alert["kind"] == kind]


def call(node, *words):
    with node.connect() as connection:
        return served(connection, *words)


def joiner(cluster, *options):
    node = DemoNode(cluster, 4)
    os.makedirs(node.directory, exist_ok=True)
    node.command = [
        cluster.binary,
        "join",
        f"127.0.0.1:{cluster[0].port}",
        "--node-name",
        node.name,
        "--data-dir",
        node.directory,
        "--client-listen",
        f"127.0.0.1:{node.port}",
        "--peer-listen",
        f"127.0.0.1:{node.peer_port}",
        *options,
    ]
    return node


def every_subcommand_refuses_another_cluster(cluster):
    node, backup, dump = cluster[0], os.path.join(cluster.root, "backup"), os.path.join(cluster.root, "dump.rdb")
    call(node, "SET", "old", "value")
    run(command(node, "backup", "--cluster", "prod", backup))
    run(command(node, "export", "--cluster", "prod", dump))
    call(node, "FLUSHALL")
    before = status(node)["configuration"]
    commands = [
        command(node, *words)
        for words in (
            ["set-n", "--force", "1"],
            ["leave", "--force", "n3"],
            ["remove", "n3"],
            ["rebalance", "n1=2"],
            ["pause"],
            ["resume"],
            ["cancel"],
            ["recover", "--i-accept-data-loss"],
            ["repair"],
            ["compact", "--all"],
            ["bench", "--requests", "10"],
            ["restore", backup],
            ["import", dump],
            ["backup", backup + "2"],
        )
    ]
    for words in [*commands, joiner(cluster).command]:
        code, output = exit_of([*words, "--cluster", "test"])
        check(code == 1 and "in the cluster 'prod', not in 'test'" in output, f"{words[1]} exits with {code}: {output}")
    check_equal((status(node)["configuration"], call(node, "DBSIZE")), (before, 0), "the configuration and the keys")
    run(command(node, "restore", "--cluster", "prod", backup))
    cluster[2].terminate()
    code, output = exit_of(
        [cluster.binary, "recover", "--data-dir", cluster[2].directory, "--cluster", "test", "--i-accept-data-loss"]
    )
    check(code == 1 and "in the cluster 'prod', not in 'test'" in output, f"recover of a directory: {output}")


def a_member_with_another_option_raises_an_alert(cluster):
    cluster[2].start("--txn-token-ttl-s", "5")
    cluster[2].wait_serving()
    found = wait_until(lambda: alerts(cluster[0], "unequal_options"), "n1 reports the difference")
    check(len(found) == 1 and "txn-token-ttl-s" in found[0] and "n3" in found[0], f"the alert: {found}")
    call(cluster[0], "CONFIG", "SET", "txn-token-ttl-s", "600")
    wait_until(lambda: not any(alerts(node, "unequal_options") for node in cluster), "the alert ends")


def a_node_that_could_not_connect_is_not_admitted(cluster):
    for options, key in (
        ([], "cluster-name = prod"),
        (["--cluster", "prod", "--max-value-bytes", "1mb"], "max-value-bytes = 64mb"),
        (["--cluster", "prod", "--db.0.r", "1", "--db.0.w", "3"], "db.0.r = default"),
    ):
        code, output = exit_of(joiner(cluster, *options).command)
        check(code == 1 and f"the cluster has {key}" in output, f"a join with {options}: {output}")
    check_equal(len(status(cluster[0])["members"]), 3, "members")


def a_joining_node_gets_the_options_of_the_cluster(cluster):
    node = joiner(cluster, "--cluster", "prod", "--notify-keyspace-events", "KEA")
    cluster.nodes.append(node)
    node.start()
    node.wait_serving()
    for key, value in (("db.1.scope", b"region"), ("db.1.w", b"3"), ("notify-keyspace-events", b"")):
        check_equal(call(node, "CONFIG", "GET", key)[1], value, f"{key} at the new node")
    check_equal(alerts(node, "unequal_options"), [], "alerts")
    run(command(cluster[0], "leave", "n4"))
    node.wait_end()
    cluster.nodes.pop()


def the_majority_keeps_serving_after_a_recovery_in_the_minority(cluster):
    majority, minority = cluster.nodes[:2], cluster[2]
    wait_until(lambda: status(minority)["ready"], "n3 has caught up")
    for node in majority:
        node.pause()
    wait_until(lambda: minority.live_count() == 1, "n3 is cut off")
    check("splits the cluster in two" in run(command(minority, "recover")), "the plan warns")
    run(command(minority, "recover", "--i-accept-data-loss"))
    call(minority, "SET", "minority", "value")
    for node in majority:
        node.resume()
    for node in cluster:
        wait_until(lambda node=node: alerts(node, "cluster_split"), f"{node.name} reports the split")
    call(majority[0], "SET", "majority", "value")
    check_equal(call(majority[1], "GET", "majority"), b"value", "a write after the recovery")


def a_node_that_stops_keeps_its_data_and_the_cluster_can_be_restored(cluster):
    """Follow "A recovery was a mistake" in docs/operating/troubleshooting.md."""
    majority, minority = cluster.nodes[:2], cluster[2]
    majority[1].terminate()
    majority[0].wait_end(status=1)
    advice = read_text(majority[0].log).partition("has declared node")[2]
    check("Keep the data in" in advice and "empty" not in advice, f"the advice of n1: {advice}")
    run(command(minority, "export", os.path.join(cluster.root, "minority.rdb")))
    minority.terminate()
    for name in os.listdir(minority.directory):
        if name not in ("log", "ringfort.conf"):
            os.renames(os.path.join(minority.directory, name), os.path.join(cluster.root, "aside", name))
    if os.path.exists(note_of(minority.directory)):
        os.unlink(note_of(minority.directory))
    for node in cluster:
        node.start()
    for node in cluster:
        run(command(node, "status", "--check", "traffic", "--wait", "60"), 90)
        check_equal(
            [call(node, "GET", key) for key in ("old", "majority", "minority")],
            [b"value", b"value", None],
            f"the keys at {node.name}",
        )
        check_equal(alerts(node, "cluster_split"), [], "alerts")


def run_all():
    with Cluster(arguments().ringfort, 3, OPTIONS) as cluster:
        cluster.wait_all_live()
        # Only the exits of nodes that the demo has started count as failures.
        cluster[0].terminate()
        cluster[0].start()
        cluster[0].wait_serving()
        return run_steps(
            [
                every_subcommand_refuses_another_cluster,
                a_member_with_another_option_raises_an_alert,
                a_node_that_could_not_connect_is_not_admitted,
                a_joining_node_gets_the_options_of_the_cluster,
                the_majority_keeps_serving_after_a_recovery_in_the_minority,
                a_node_that_stops_keeps_its_data_and_the_cluster_can_be_restored,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(run_all)
