"""Tests `ringfort demo cut` and `ringfort demo heal` for single nodes.

    demo_cut.py RINGFORT
"""

import json

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

GOSSIP_S = 60
ALIVE, DEAD = (True, "alive"), (False, "dead")


class Demo(Cluster):
    """A demo whose next start has the flags in `flags`."""

    flags = ()

    def command(self):
        return [*super().command(), *self.flags]


def demo(cluster, *words):
    return exit_of([cluster.binary, "demo", *words, "--port", str(cluster.base)], 60)


def refused(cluster, words, expected_status, message):
    status, output = demo(cluster, *words)
    check(status == expected_status and message in output, f"{words}: status {status}, {output}")


def wait_view(node, **expected):
    """Wait until `node` has the expected pair of connection and gossip state for each named member."""

    def view():
        with node.connect(60) as client:
            members = json.loads(client.call("RF.STATUS", "JSON"))["members"]
        return {each["name"]: (each["connected"], each["gossip"]) for each in members if each["name"] in expected}

    wait_until(lambda: view() == expected, lambda: f"{node.name} sees {expected}, not {view()}", GOSSIP_S)


def heal(cluster):
    check_equal(demo(cluster, "heal"), (0, "The nodes are connected.\n"), "heal")
    for node in cluster:
        wait_view(node, **{other.name: ALIVE for other in cluster if other is not node})


def a_plain_demo_says_how_to_restart_it(cluster):
    with cluster[0].connect(60) as client:
        served(client, "SET", "greeting", "hello")
    refused(cluster, ["cut", "n1"], 1, "stop the demo with Ctrl-C, and add --relay")
    cluster.stop()
    refused(cluster, ["cut", "n1"], 1, "no demo with --relay or --regions answers")
    cluster.flags = ["--relay"]
    cluster.start()
    with cluster[0].connect(60) as client:
        check_equal(served(client, "GET", "greeting"), b"hello", "the value from before the restart")


def mistakes_are_explained(cluster):
    refused(cluster, ["cut", "n1", "n4"], 1, "'n4' is unknown: the demo has n1, n2 and n3")
    refused(cluster, ["cut", "us"], 1, "'us' is unknown")
    refused(cluster, ["cut"], 1, "name the nodes to cut off")
    refused(cluster, ["cut", "n1", "n2", "n3"], 1, "leave at least one on the other side")
    refused(cluster, ["--relay", "--nodes", "10"], 2, "with --relay, --nodes must be 1 to 9")


def a_cut_node_is_dead_until_the_heal_even_if_started_by_hand(cluster):
    cluster[0].kill()
    cluster[0].start()
    cluster.wait_all_live()
    check_equal(demo(cluster, "cut", "n1"), (0, "n1 is cut off.\n"), "cut")
    wait_view(cluster[1], n1=DEAD, n3=ALIVE)
    with cluster[1].connect(60) as client:
        served(client, "SET", "greeting", "hi")
    heal(cluster)
    with cluster[0].connect(60) as client:
        check_equal(served(client, "GET", "greeting"), b"hi", "the value that was written during the cut")


def nodes_that_are_cut_together_reach_each_other_but_not_a_joined_node(cluster):
    cluster.add_node("--weight", "0")
    check_equal(demo(cluster, "cut", "n1", "n2"), (0, "n1 and n2 are cut off.\n"), "cut")
    wait_view(cluster[0], n2=ALIVE, n3=DEAD, n4=DEAD)
    wait_view(cluster[3], n1=DEAD, n2=DEAD, n3=ALIVE)
    heal(cluster)


def a_joined_node_can_be_cut(cluster):
    status, output = demo(cluster, "cut", "n4")
    check(status == 0 and output.startswith("n4 is cut off.\n") and "--peer-address-map" in output, output)
    wait_view(cluster[0], n2=ALIVE, n3=ALIVE, n4=DEAD)
    heal(cluster)


def body():
    with Demo(arguments().ringfort, 3, {"partitions": 16}) as cluster:
        run_steps(
            [
                a_plain_demo_says_how_to_restart_it,
                mistakes_are_explained,
                a_cut_node_is_dead_until_the_heal_even_if_started_by_hand,
                nodes_that_are_cut_together_reach_each_other_but_not_a_joined_node,
                a_joined_node_can_be_cut,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
