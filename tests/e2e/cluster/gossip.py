"""Tests failure detection on five nodes, one of which is paused, resumed, shut down and moved to a
new address. Also tests the HTTP view of the membership.
"""

import json
import re
import urllib.error
import urllib.request

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps


def verdicts(node):
    """Return this node's view of each member: its state and the nodes that reported it."""
    with node.connect() as connection:
        status = json.loads(connection.call("RF.STATUS", "JSON"))
    return {member["name"]: (member["gossip"], member["reported_by"]) for member in status["members"]}


def all_say(observers, name, state):
    return all(verdicts(node)[name][0] == state for node in observers)


def all_are_alive(cluster):
    return all(all_say(cluster.nodes, node.name, "alive") for node in cluster.nodes)


def all_nodes_see_each_other(cluster):
    wait_until(lambda: all_are_alive(cluster), "all nodes see all nodes alive")


def a_paused_node_is_declared_dead_after_several_reports(cluster):
    stopped, others = cluster[2], [node for node in cluster.nodes if node.number != 3]
    stopped.pause()
    try:
        wait_until(lambda: all_say(others, "n3", "dead"), "all other nodes report that n3 is dead")
        for node in others:
            accusers = verdicts(node)["n3"][1]
            check(len(accusers) >= 2, f"{node.name} says n3 is dead as reported by {accusers}")
            check("n3" not in accusers, f"n3 accuses itself: {accusers}")
            with node.connect() as connection:
                line = connection.info("gossip")["gossip_member2"]
                check(line.startswith("name=n3,state=dead,"), line)
                check(b", reported by n" in connection.call("RF.STATUS"), "RF.STATUS names the accusers")
                check_equal(connection.call("SET", f"by {node.name}", "1"), "OK", "a write")
        count("gossip_accusers", min(len(verdicts(node)["n3"][1]) for node in others))
    finally:
        stopped.resume()


def a_resumed_node_refutes_its_death(cluster):
    all_nodes_see_each_other(cluster)
    with cluster[2].connect() as connection:
        refutations = int(connection.info("gossip")["gossip_refutations"])
        check(refutations > 0, "n3 reports that it has refuted its death")


def a_graceful_shutdown_is_not_a_failure(cluster):
    cluster[4].terminate()
    wait_until(lambda: all_say(cluster.nodes[:4], "n5", "stopped"), "all other nodes report that n5 has stopped")
    cluster[4].start()
    cluster[4].wait_serving()
    all_nodes_see_each_other(cluster)


def comes_back_elsewhere(cluster, moved):
    moved.terminate()
    port = moved.peer_port + 5  # The reserved block has ten ports.
    moved.start("--peer-listen", f"127.0.0.1:{port}")
    moved.wait_serving()
    cluster.wait_all_live()
    all_nodes_see_each_other(cluster)


def a_node_is_found_at_a_new_address(cluster):
    """Only the moved node's own configuration has the new address."""
    comes_back_elsewhere(cluster, cluster[3])


def two_moved_nodes_find_each_other(cluster):
    """Neither node is configured with the other's new address. Gossip must supply it."""
    comes_back_elsewhere(cluster, cluster[4])


def page(node, path):
    """Return the HTTP status and body of a page."""
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{node.port + 2000}{path}", timeout=10) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as refusal:
        return refusal.code, refusal.read().decode()


def metrics(node):
    """Return all samples by name and labels, and check that none is duplicated."""
    status, text = page(node, "/metrics")
    check_equal(status, 200, "status of /metrics")
    samples = {}
    for line in text.splitlines():
        if line.startswith("#"):
            continue
        found = re.fullmatch(r"([a-z_][a-z0-9_]*(?:\{[a-z]+=\"[^\"]*\"(?:,[a-z]+=\"[^\"]*\")?\})?) (-?[0-9.]+)", line)
        check(found, f"no sample: {line}")
        check(found[1] not in samples, f"a sample comes twice: {line}")
        samples[found[1]] = float(found[2])
    return samples


def membership_is_served_over_http(cluster):
    check("<title>Ringfort</title>" in page(cluster[0], "/")[1], "/ is for people")
    check_equal(
        json.loads(page(cluster[0], "/status.json")[1])["partitions_without_quorum"], 0, "partitions without a quorum"
    )
    check_equal(page(cluster[0], "/healthz"), (200, "ok\n"), "/healthz")
    wait_until(lambda: page(cluster[0], "/readyz")[0] == 200, "n1 is ready")
    check_equal(page(cluster[0], "/nothing")[0], 404, "status of another path")
    samples = metrics(cluster[0])
    check(len(samples) > 100, f"only {len(samples)} samples")
    check_equal(samples['ringfort_member_gossip{member="n3"}'], 0, "n3 is alive")
    wait_until(lambda: page(cluster[0], "/restartz")[0] == 200, "n1 is safe to restart")
    cluster[4].kill()
    wait_until(lambda: page(cluster[0], "/restartz")[0] == 503, "n1 must not stop while n5 is down")
    cluster[3].kill()
    wait_until(lambda: "!" in json.loads(page(cluster[0], "/status.json")[1])["map"], "some partitions lack a quorum")
    check_equal(page(cluster[0], "/readyz")[0], 200, "status of /readyz without two of five")
    for flags, expected in (
        ([], 3),
        (["--check", "traffic"], 0),
        (["--json", "--check", "traffic"], 0),
        (["--check", "restart"], 3),
        (["--check", "other"], 2),
    ):
        check_equal(
            exit_of([cluster.binary, "status", "-p", str(cluster[0].port), *flags])[0], expected, f"status {flags}"
        )
    check_equal(page(cluster[0], "/healthz")[0], 200, "status of /healthz")
    wait_until(lambda: metrics(cluster[0])['ringfort_member_gossip{member="n5"}'] == 2, "n5 is dead")
    for node in cluster.nodes[3:]:
        node.start()
    wait_until(lambda: page(cluster[0], "/restartz")[0] == 200, "all replicas are back")


def body():
    given = arguments()
    with Cluster(given.ringfort, nodes=5) as cluster:
        cluster.wait_all_live()
        run_steps(
            [
                all_nodes_see_each_other,
                a_paused_node_is_declared_dead_after_several_reports,
                a_resumed_node_refutes_its_death,
                a_graceful_shutdown_is_not_a_failure,
                a_node_is_found_at_a_new_address,
                two_moved_nodes_find_each_other,
                membership_is_served_over_http,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
