"""Tests `./dev chaos --nodes` against a demo cluster that runs in a private network namespace.

    python3 -m tests.chaos.users_test RINGFORT CHECK_HISTORY

Invalid arguments must be rejected with an explanation and without side effects. Valid runs must
pass and remove their rules and keys.
"""

import os
import re
import signal
import subprocess
import sys

from chaos.lab import Namespace, enter_user_namespace, set_namespace
from chaos.support.checks import check, count
from chaos.support.cluster import Cluster
from chaos.support.processes import ROOT, module_command
from chaos.support.waiting import wait_until
from chaos.users import UsersCluster
from tests.support.cases import main, run_steps


class Demo:
    """A demo cluster and the command-line arguments that select it."""

    def __init__(self, cluster, binary, checker):
        self.cluster = cluster
        self.tools = ["--ringfort", binary, "--checker", checker, "--phase", "2.5", "--seed", "3"]
        self.tools += ["--report", os.path.join(cluster.root, "reports")]
        self.nodes = ["--nodes", ",".join(f"127.0.0.1:{node.port}" for node in cluster)]
        self.pids = [node.pid for node in cluster]
        self.started = []

    def run(self, *arguments):
        result = subprocess.run(
            module_command("chaos", *arguments, *self.tools),
            cwd=ROOT,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
            timeout=150,
        )
        self.started += map(int, re.findall(r"n\d pid (\d+)", result.stdout))
        return result.returncode, result.stdout

    def pids_text(self):
        return ",".join(map(str, self.pids))


def refused(demo, message, *arguments):
    status, output = demo.run(*arguments)
    check(status not in (0, None) and message in output, f"{arguments} is refused with '{message}', not:\n{output}")
    check("==" not in output, f"{arguments} does nothing before it is refused:\n{output}")


def rules():
    return subprocess.run(["nft", "list", "ruleset"], stdout=subprocess.PIPE, text=True, check=True).stdout


def invalid_arguments_are_rejected(demo):
    pids = ["--pids", demo.pids_text()]
    refused(demo, "--i-own-this-machine", "isolate-one", *demo.nodes, *pids)
    refused(demo, "needs --pids", "kill-one", *demo.nodes)
    refused(demo, "--i-own-this-machine", "slow-link", *demo.nodes, *pids)
    refused(demo, "run it without --nodes", "join-in-a-split", *demo.nodes, *pids)
    refused(demo, "needs 5 nodes", "split-2-3", *demo.nodes, *pids, "--i-own-this-machine")
    refused(demo, "in the order of --nodes", "kill-one", *demo.nodes, "--pids", ",".join(map(str, reversed(demo.pids))))
    refused(demo, "name all of them", "kill-one", "--nodes", demo.nodes[1].split(",")[0], "--pids", str(demo.pids[0]))
    refused(demo, "require --nodes", "kill-one", *pids)
    refused(demo, "does not answer RF.STATUS", "kill-one", "--nodes", "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3")
    check(rules() == "", "no nftables rule was added")


def a_cut_stops_gossip_until_it_is_healed(demo):
    """The test holds the cut itself, because a script would heal it after a fixed time."""

    def wait_for(state):
        for node in cluster.nodes[1:]:
            wait_until(
                lambda node=node: any(
                    member["name"] == "n1" and member["gossip"] == state for member in node.status()["members"]
                ),
                f"the gossip of {node.name} says that n1 is {state}",
                60,
            )

    with UsersCluster(demo.nodes[1].split(","), demo.pids, None, True) as cluster:
        cluster.apply_cuts({pair: "drop" for pair in ((0, 1), (1, 0), (0, 2), (2, 0))})
        wait_for("dead")
        cluster.apply_cuts({})
        wait_for("alive")


def scripts_pass_and_clean_up(demo):
    status, output = demo.run(
        "kill-in-the-minority", "resets", *demo.nodes, "--pids", demo.pids_text(), "--i-own-this-machine"
    )
    check(status == 0, f"both scripts pass:\n{output}")
    for message in (
        "kill-in-the-minority: PASSED",
        "resets: PASSED",
        "packets dropped:",
        "all cuts are healed",
        "kill -9 of n",
        "is restarted",
        "left running",
        "link n1-n2: reset",
    ):
        check(message in output, f"the report says '{message}':\n{output}")
    check(rules() == "", f"no rule is left: {rules()}")
    check(len(demo.started) == 1, f"one node was restarted: {demo.started}")
    with demo.cluster[0].connect() as connection:
        left = connection.info("keyspace")
        check(not left, f"the keys of the clients are deleted: {left} are left")
    for name, pattern in (("chaos_scripts", None), ("chaos_operations", r"COUNT chaos_operations (\d+)")):
        count(name, 2 if pattern is None else sum(map(int, re.findall(pattern, output))))


def body():
    binary, checker = map(os.path.abspath, sys.argv[1:3])
    enter_user_namespace()
    space = Namespace()
    space.run("ip", "link", "set", "lo", "up")
    set_namespace(space.descriptor)
    with Cluster(binary) as cluster:
        demo = Demo(cluster, binary, checker)
        try:
            run_steps(
                [invalid_arguments_are_rejected, a_cut_stops_gossip_until_it_is_healed, scripts_pass_and_clean_up], demo
            )
        finally:
            for pid in demo.started:
                os.kill(pid, signal.SIGKILL)


if __name__ == "__main__":
    main(body)
