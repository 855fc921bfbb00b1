"""Tests joining, leaving, replacing and removing nodes under load, with kills and disk loss during
the changes.

After each step, every key must hold its last acknowledged value or the value of an uncertain write.
"""

import contextlib
import json
import os
import shutil
import subprocess

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster, DemoNode
from chaos.support.processes import exit_of, read_text, run, spawn
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps
from tests.support.load import audit, under_load

PARTITIONS = 64
CHANGE_S = 120


def status(node):
    """Return RF.STATUS JSON, or None if the node does not respond."""
    try:
        with node.connect() as connection:
            return json.loads(connection.call("RF.STATUS", "JSON"))
    except (OSError, TypeError, ValueError):
        return None


@contextlib.contextmanager
def reported_load(cluster, doing):
    with under_load(cluster) as load:
        yield load
    writes, errors = sum(client.writes for client in load.clients), sum(client.errors() for client in load.clients)
    print(f"    {doing}: {writes} writes, {errors} errors", flush=True)
    count("topology_writes", writes)


def owned(node):
    """Return this node's view of the partition count per member, or None during handoff."""
    output = status(node)
    if output is None or output["partitions_moving"] + output["copies_left"] > 0 or output["partitions_syncing"] > 0:
        return None
    return {member["name"]: member["partitions"] for member in output["members"]}


def wait_settled(cluster, names):
    """Wait until all nodes agree that exactly these members share the partitions evenly."""
    share = 3 * PARTITIONS // len(names)

    def settled():
        for node in cluster.nodes:
            members = owned(node)
            if members is None or sorted(members) != sorted(names):
                return False
            if any(not share <= number <= share + 1 for number in members.values()):
                return False
        return True

    wait_until(settled, lambda: f"{names} share evenly: {[owned(node) for node in cluster.nodes]}", CHANGE_S)


def join_command(cluster, node, replaced=None, first=None):
    """Return the command with which `node` joins through the first node, trying `first` before it."""
    port = ",".join(f"127.0.0.1:{node.port}" for node in (first, cluster[0]) if node is not None)
    verb = ["join", port, "--node-name", node.name] if replaced is None else ["replace", replaced, node.name, port]
    return [
        cluster.binary,
        *verb,
        "--data-dir",
        node.directory,
        "--client-listen",
        f"127.0.0.1:{node.port}",
        "--cluster-listen",
        f"127.0.0.1:{node.cluster_port}",
        "--peer-listen",
        f"127.0.0.1:{node.peer_port}",
    ]


def join(cluster, number, replaced=None, more=(), waits=True, first=None):
    """Start a node that joins the cluster."""
    node = DemoNode(cluster, number)
    os.makedirs(node.directory, exist_ok=True)
    node.command = join_command(cluster, node, replaced, first)
    node.start(*more)
    if waits:
        node.wait_serving()
    return node


def names_of(cluster):
    return [node.name for node in cluster.nodes]


def a_joining_node_without_enough_disk_space_leaves_again(cluster):
    node = join(cluster, 9, more=["--disk-reserve", "1000gb"])
    wait_until(lambda: status(node) is not None and status(node)["copies_left"] > 0, "it is to take its share")
    output = run([cluster.binary, "leave", "-p", str(cluster[0].port), node.name], 20)
    check(f"{node.name} has left the cluster" in output, f"output of leave: {output}")
    wait_settled(cluster, names_of(cluster))
    wait_until(lambda: not node.is_running(), f"{node.name} stops by itself")


def a_fourth_node_joins_under_load_and_takes_its_share(cluster):
    with reported_load(cluster, "join"):
        node = join(cluster, 4, more=["--disk-reserve", "1000gb"])
        wait_until(
            lambda: f"handoff_blocked: handoff is waiting for n4, which has no disk space for {PARTITIONS * 3 // 4} "
            "incoming partitions: free about" in run([cluster.binary, "status", "-p", str(cluster[0].port)]),
            "status reports that n4 has no space for its partitions, and how much is needed",
        )
        with node.connect() as connection:
            check_equal(connection.call("CONFIG", "SET", "disk-reserve", "0"), "OK", "CONFIG SET")
        wait_settled(cluster, names_of(cluster) + ["n4"])
    cluster.nodes.append(node)
    wait_settled(cluster, names_of(cluster))
    with node.connect() as connection:
        check_equal(connection.call("SET", "through", "n4"), "OK", "a write through the new node")


def a_name_that_is_alive_elsewhere_is_refused(cluster):
    status_, message = exit_of(
        [
            cluster.binary,
            "join",
            f"127.0.0.1:{cluster[0].port}",
            "--node-name",
            "n2",
            "--data-dir",
            os.path.join(cluster.root, "copy"),
            "--client-listen",
            "off",
            "--peer-listen",
            f"127.0.0.1:{cluster[3].peer_port + 1}",
        ]
    )
    check_equal(status_, 1, "exit status of a second n2")
    check("alive at another address" in message, f"error for a second n2: {message}")


def a_node_waiting_to_join_logs_why_and_exits_on_sigterm(cluster):
    """The first address is closed, and the second is a member's port that is not for clients."""
    for port, why in ((cluster[3].peer_port + 2, "refused"), (cluster[0].peer_port, "the node's client port")):
        log = os.path.join(cluster.root, f"waits.{port}")
        process = spawn(
            [
                cluster.binary,
                "join",
                f"127.0.0.1:{port}",
                "--node-name",
                "n8",
                "--data-dir",
                os.path.join(cluster.root, "waits"),
                "--client-listen",
                "off",
                "--peer-listen",
                f"127.0.0.1:{cluster[3].peer_port + 1}",
            ],
            log,
        )
        wait_until(lambda log=log: "still waiting" in read_text(log), "the output reports the wait")
        check(why in read_text(log), f"the output contains {why}: {read_text(log)}")
        process.terminate()
        process.wait(10)


def a_plan_lists_transfers_and_changes_nothing(cluster):
    before = status(cluster[0])["configuration"]
    port = str(cluster[0].port)
    joins = run([cluster.binary, "join", f"127.0.0.1:{port}", "--plan", "--node-name", "n10"])
    leaves = run([cluster.binary, "leave", "-p", port, "--plan", "n2"])
    check(f"copies:{3 * PARTITIONS // 5} partition copies" in joins, f"the plan of a fifth node: {joins}")
    check(f"copies:{3 * PARTITIONS // 4} partition copies" in leaves, f"the plan of a leave: {leaves}")
    check_equal(status(cluster[0])["configuration"], before, "configuration after two plans")
    port = str(cluster[0].peer_port)
    for command in (["join", f"127.0.0.1:{port}", "--plan", "--node-name", "n10"], ["repair", "-p", port]):
        refused, message = exit_of([cluster.binary, *command])
        check(refused == 1 and "the node's client port" in message, f"{command} at a port for members: {message}")


def a_node_leaves_gracefully_under_load_and_exits(cluster):
    leaver = cluster.nodes.pop(1)
    with reported_load(cluster, "leave"):
        output = run([cluster.binary, "leave", "-p", str(cluster[0].port), leaver.name], CHANGE_S)
        check(f"{leaver.name} has left the cluster" in output, f"output of leave: {output}")
        wait_settled(cluster, names_of(cluster))
    wait_until(lambda: not leaver.is_running() or leaver.start_command(), f"{leaver.name} stops by itself")
    check("this node has left the cluster" in read_text(leaver.log), "its log gives the reason")


def start_with_exchanged_addresses(cluster):
    """Restart the nodes on each other's addresses. One initial-members list informs all, including
    joined nodes."""
    ports = [node.peer_port for node in cluster.nodes]
    ports = dict(zip(names_of(cluster), ports[1:] + ports[:1]))
    members = ",".join(f"{name}@127.0.0.1:{port}" for name, port in ports.items())
    for node in cluster.nodes:
        command = node.start_command() or node.command
        if command[1] == "join":
            command = [command[0], "server", *command[3:]]
        node.launch([*command, "--peer-listen", f"127.0.0.1:{ports[node.name]}", "--initial-members", members])


def all_data_survives_kill_9_of_every_node(cluster):
    """Also covers a restart with all addresses changed, and one with the addresses restored."""
    with reported_load(cluster, "before kill -9") as load:
        pass
    for node in cluster.nodes:
        node.kill()
    commands = [node.start_command() or node.command for node in cluster.nodes]
    start_with_exchanged_addresses(cluster)
    for node in cluster.nodes:
        node.wait_serving()
    wait_settled(cluster, names_of(cluster))
    for node, command in zip(cluster.nodes, commands):
        node.kill()
        node.command = command
    for node in cluster.nodes:
        node.start()
    for node in cluster.nodes:
        node.wait_serving()
    wait_settled(cluster, names_of(cluster))
    audit(cluster, load, retries=False)


def a_replacement_completes_although_its_coordinator_is_killed(cluster):
    """n5 replaces n3. n1 coordinates the change and is n5's seed, but is killed before anything is
    agreed, so n5 must use another member."""
    replaced, other = cluster.nodes.pop(1), cluster[1]
    with reported_load(cluster, "replace"):
        for node in (replaced, other):
            node.pause()
        new = join(cluster, 5, replaced.name, waits=False)
        wait_until(lambda: "the members have not agreed yet" in read_text(new.log), "no other seed was tried")
        cluster[0].kill()
        for node in (replaced, other):
            node.resume()
        new.wait_serving()
        cluster[0].start()
        cluster[0].wait_serving()
        cluster.nodes.append(new)
        wait_settled(cluster, names_of(cluster))
    wait_until(lambda: not replaced.is_running(), f"{replaced.name} stops by itself")


def a_joined_node_rebuilds_after_disk_loss(cluster):
    node = cluster[1]
    check_equal(node.name, "n4", "the node that joined first")
    with reported_load(cluster, "a lost disk"):
        node.kill()
        shutil.rmtree(node.directory)
        os.makedirs(node.directory)
        node.start()
        node.wait_serving()
        wait_settled(cluster, names_of(cluster))


def a_dead_node_is_removed_and_the_others_take_over(cluster):
    """A node joins first, so some partitions are assigned to the dead node, which cannot receive
    them."""
    dead = cluster.nodes.pop(1)
    refused, message = exit_of([cluster.binary, "remove", "-p", str(cluster[0].port), dead.name])
    check(refused == 1 and "it is alive" in message, f"a live node is not removed: {message}")
    with reported_load(cluster, "remove"):
        dead.kill()
        wait_until(lambda: cluster[0].live_count() == 2, "its exit is detected")
        cluster.nodes.append(join(cluster, 6))
        with cluster[0].connect() as connection:
            wait_until(
                lambda: f"handoff_blocked: handoff is waiting for {dead.name}, which is down"
                in connection.call("RF.STATUS").decode(),
                "all that can move without it has moved",
            )
            output = connection.call("RF.STATUS").decode()
            check("copies left, about" not in output, f"no time estimate while waiting for {dead.name}: {output}")
        run([cluster.binary, "remove", "--force", "-p", str(cluster[0].port), dead.name], CHANGE_S)
        wait_settled(cluster, names_of(cluster))


def a_dead_node_is_replaced_by_one_command(cluster):
    """The dead node cannot hand off its data, and no separate `remove` is needed."""
    dead = cluster.nodes.pop(1)
    with reported_load(cluster, "replace the dead"):
        dead.kill()
        cluster.nodes.append(join(cluster, 7, dead.name, first=dead))
        wait_settled(cluster, names_of(cluster))


def a_join_a_leave_and_a_change_of_n_run_together(cluster):
    """Each subcommand exits when its own change is complete."""
    leaver = cluster.nodes.pop(1)
    with reported_load(cluster, "join, leave and set-n"):
        asked = [
            subprocess.Popen(
                [cluster.binary, verb, "-p", str(cluster[index].port), *what],
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
            for verb, index, what in (("leave", 0, ["--force", leaver.name]), ("set-n", 1, ["2"]))
        ]
        cluster.nodes.append(join(cluster, 8))
        for process in asked:
            output, _ = process.communicate(timeout=CHANGE_S)
            check_equal(process.returncode, 0, f"exit status of {process.args[1]}; output {output}")
        run([cluster.binary, "set-n", "-p", str(cluster[0].port), "3"], CHANGE_S)
        wait_settled(cluster, names_of(cluster))


def an_initial_member_without_its_disk_comes_back_by_join(cluster):
    """None of the node's initial-members is still in the cluster."""
    wiped = cluster.nodes.pop(0)
    check_equal(wiped.name, "n1", "the last initial member")
    with reported_load(cluster, "an initial member's disk"):
        wiped.kill()
        shutil.rmtree(wiped.directory)
        cluster.nodes.append(join(cluster, 1))
        wait_settled(cluster, names_of(cluster))


def run_all():
    given = arguments()
    with Cluster(given.ringfort, 3, {"partitions": PARTITIONS}) as cluster:
        cluster.wait_all_live()
        return run_steps(
            [
                a_joining_node_without_enough_disk_space_leaves_again,
                a_fourth_node_joins_under_load_and_takes_its_share,
                a_name_that_is_alive_elsewhere_is_refused,
                a_node_waiting_to_join_logs_why_and_exits_on_sigterm,
                a_plan_lists_transfers_and_changes_nothing,
                a_node_leaves_gracefully_under_load_and_exits,
                all_data_survives_kill_9_of_every_node,
                a_replacement_completes_although_its_coordinator_is_killed,
                a_joined_node_rebuilds_after_disk_loss,
                a_dead_node_is_removed_and_the_others_take_over,
                a_dead_node_is_replaced_by_one_command,
                a_join_a_leave_and_a_change_of_n_run_together,
                an_initial_member_without_its_disk_comes_back_by_join,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(run_all)
