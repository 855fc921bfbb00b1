"""Tests cluster identity and membership.

* Two clusters on neighbouring ports never merge, even if a node is given a wrong address.
* Two processes with the same node id are rejected.
* A node that was removed while it was down reports this and exits.
* A single node grows into a cluster and shrinks again without errors for cluster-mode clients.
* The first node rejoins its cluster after losing its data directory.
* The consistency of each database survives restarts and joins with other options.
* So does the number of partitions, also when a node has lost its data.
"""

import contextlib
import logging
import os
import re
import shutil
import tempfile

from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException, RedisError

from chaos.support.checks import Failed, check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.node import Node
from chaos.support.ports import reserve_ports
from chaos.support.processes import exit_of, read_text, run, stop, tail
from chaos.support.resp import Connection, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases, run_steps
from tests.support.load import Load, StrictClient, audit

logging.getLogger("redis").addHandler(logging.NullHandler())  # Silence the retry messages.

OPTIONS = {"partitions": 16}
KEYS = 40


def write(cluster, word):
    with cluster[0].connect() as connection:
        for number in range(KEYS):
            check_equal(connection.call("SET", f"key:{number}", word), "OK", "a write")


def check_all_say(cluster, word):
    """Check that every node returns this cluster's values."""
    for node in cluster.nodes:
        with node.connect() as connection:
            found = {connection.call("GET", f"key:{number}") for number in range(KEYS)}
            check_equal(found, {word.encode()}, f"what {node.name} of the {word} cluster reads")


def two_clusters_on_neighbouring_ports_never_merge(left, right):
    """Both clusters have the same node names and options. A node of one cluster starts at the
    address of a dead node of the other, and is configured with that cluster's addresses."""
    write(left, "left")
    write(right, "right")
    dead, lost = left[3], right[3]
    dead.kill()
    lost.kill()
    members = ",".join(f"{node.name}@127.0.0.1:{node.peer_port}" for node in left.nodes)
    lost.start("--peer-listen", f"127.0.0.1:{dead.peer_port}", "--initial-members", members)
    message = "it belongs to another cluster (its cluster id differs)"
    wait_until(
        lambda: message in read_text(lost.log) or message in read_text(left[0].log),
        lambda: f"they refuse each other:\n{tail(lost.log)}\n{tail(left[0].log)}",
    )
    check_equal(left[0].live_count(), 3, "live members of the left cluster")
    lost.terminate()
    for node in (dead, lost):
        node.start()
        node.wait_serving()
    for cluster, word in ((left, "left"), (right, "right")):
        cluster.wait_all_live()
        check_all_say(cluster, word)


class Twin(Node):
    """A second process on a copy of a stopped node's directory. `members` overrides its peers'
    addresses."""

    def __init__(self, cluster, node, members=None):
        super().__init__("the copy", os.path.join(cluster.root, "copy.log"))
        copy = os.path.join(cluster.root, "copy")
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(node.directory, copy)
        self.port = reserve_ports()
        more = [] if members is None else ["--initial-members", members]
        command = node.start_command() or node.command
        self.command = [
            *command,
            "--data-dir",
            copy,
            "--client-listen",
            f"127.0.0.1:{self.port}",
            "--cluster-listen",
            "off",
            "--http-listen",
            "off",
            "--peer-listen",
            f"127.0.0.1:{self.port + 1}",
            *more,
        ]

    def start(self):
        self.launch(self.command)

    def stop(self):
        if self.process is not None:
            stop(self.process)


def serves(port, value):
    """Return whether this process acknowledges a write."""
    try:
        with Connection(port, 2) as connection:
            return connection.call("SET", "duplicate", value) == "OK"
    except OSError:
        return False


def check_twin_is(cluster, value, but=None):
    for node in [node for node in cluster.nodes if node is not but]:
        with node.connect() as connection:
            check_equal(connection.call("GET", "duplicate"), str(value).encode(), f"the last write, at {node.name}")


def refusal(port):
    """Return the duplicate node id error with which this process rejects a read, or None."""
    try:
        with Connection(port, 2) as connection:
            answers = [str(connection.call("GET", "duplicate")), str(connection.call("SET", "duplicate", "0"))]
    except OSError:
        return None
    words = ("one of two processes with the name n", "neither serves until one exits, so stop the copy")
    return answers[0] if all(word in answer for answer in answers for word in words) else None


def check_both_are_refused(cluster, node, duplicate):
    """Both processes report the duplicate in replies, INFO and `status`. The other nodes use
    neither."""
    for port, other in ((duplicate.port, node.peer_port), (node.port, duplicate.port + 1)):
        message = wait_until(
            lambda port=port: refusal(port), lambda: f"both are refused:\n{tail(duplicate.log)}\n{tail(node.log)}"
        )
        check(
            f"the other is at 127.0.0.1:{other}" in message, f"the message gives the other process's address: {message}"
        )
        with Connection(port, 2) as connection:
            for output in (connection.call("INFO", "ringfort"), connection.call("RF.STATUS")):
                check(b"one of two processes with the name" in output, f"INFO and status report it: {output[:900]}")
    for other in cluster.nodes:
        if other is not node:
            with other.connect() as connection:
                wait_until(
                    lambda connection=connection: re.search(
                        rf"^{node.name} +duplicate ", connection.call("RF.STATUS").decode(), re.MULTILINE
                    ),
                    f"{other.name} counts neither",
                )
            check(serves(other.port, 1), "the others continue")
    for _ in range(20):
        for port in (duplicate.port, node.port):
            check(refusal(port), f"both are refused still:\n{tail(duplicate.log)}\n{tail(node.log)}")


def two_processes_with_one_id_are_refused_until_one_is_gone(left, _):
    """The copy starts while the original serves. The original resumes when the copy stops. When the
    copy restarts and the original stops instead, the copy catches up and serves."""
    node = left[0]
    node.kill()
    duplicate = Twin(left, node)
    node.start()
    node.wait_serving()
    check(serves(node.port, 2), "the original serves")
    try:
        duplicate.start()
        check_both_are_refused(left, node, duplicate)
        duplicate.stop()
        wait_until(lambda: serves(node.port, 3), lambda: f"the original serves again:\n{tail(node.log)}")
        check("data loss detected: " not in read_text(node.log), f"it has missed nothing:\n{tail(node.log)}")
        duplicate.start()
        check_both_are_refused(left, node, duplicate)
        node.kill()
        wait_until(lambda: serves(duplicate.port, 4), lambda: f"the copy serves:\n{tail(duplicate.log)}")
        check_twin_is(left, 4, but=node)
    finally:
        duplicate.stop()
    node.start()
    left.wait_all_live()
    wait_until(lambda: serves(node.port, 5), lambda: f"the original serves:\n{tail(node.log)}")
    check_twin_is(left, 5)
    wait_until(lambda: "data loss detected: " in read_text(node.log), "it knows that it has missed something")


def the_original_survives_a_copy_that_was_there_first(left, _):
    """Both directories have the clean shutdown marker. The member sorts last, so all others connect
    to it."""
    node = left[3]
    node.terminate()
    duplicate = Twin(left, node)
    duplicate.start()
    try:
        wait_until(lambda: serves(duplicate.port, 6), lambda: f"the copy serves:\n{tail(duplicate.log)}")
        node.start()
        check_both_are_refused(left, node, duplicate)
    finally:
        duplicate.stop()
    wait_until(lambda: serves(node.port, 7), lambda: f"the original serves again:\n{tail(node.log)}")
    left.wait_all_live()
    check_twin_is(left, 7)
    wait_until(lambda: "data loss detected: " in read_text(node.log), "it knows that it has missed something")


def a_duplicate_id_seen_by_one_member_is_refused_by_all(left, _):
    """The copy reaches one of three members, which informs the others."""
    node = left[0]
    node.terminate()
    nowhere = reserve_ports()
    duplicate = Twin(
        left,
        node,
        ",".join(
            f"{other.name}@127.0.0.1:{other.peer_port if other is left[1] else nowhere + other.number}"
            for other in left.nodes
        ),
    )
    node.start()
    node.wait_serving()
    duplicate.start()
    try:
        check_both_are_refused(left, node, duplicate)
    finally:
        duplicate.stop()
    wait_until(lambda: serves(node.port, 8), lambda: f"the original serves:\n{tail(node.log)}")
    left.wait_all_live()
    check_twin_is(left, 8)


def a_node_removed_while_down_exits_on_restart(left, _):
    """Covers the last member, which accepts connections, and the first, which initiates them."""
    for gone in (left[3], left[0]):
        gone.kill()
        left.nodes.remove(gone)
        port = left[0].port
        wait_until(lambda: left[0].live_count() == len(left.nodes), f"the exit of {gone.name} is noticed")
        run([left.binary, "remove", "--force", "-p", str(port), gone.name])
        ended, message = exit_of(gone.start_command() or gone.command)
        check_equal(ended, 2, f"exit status of {gone.name}; output:\n{message}")
        for part in (f"node '{gone.name}' has left this cluster", "an empty data-dir", "ringfort join 127.0.0.1:"):
            check(part in message, f"the output contains '{part}':\n{message}")
        ended, message = exit_of(
            [
                left.binary,
                "join",
                f"127.0.0.1:{port}",
                "--node-name",
                gone.name,
                "--data-dir",
                gone.directory,
                "--client-listen",
                "off",
                "--peer-listen",
                f"127.0.0.1:{gone.peer_port}",
            ]
        )
        check(ended == 2 and "has left" in message, f"neither may it join with that disk:\n{message}")
        shutil.rmtree(gone.directory)
        count("members_removed_told", 1)


class Alone(Node):
    """A node without a configuration file, started with `ringfort server` or `ringfort join`."""

    def __init__(self, binary, root, base, number, by=None, more=()):
        super().__init__(f"a{number}", os.path.join(root, f"a{number}.log"))
        self.directory = os.path.join(root, self.name)
        self.port, self.cluster_port = base + number, base + 100 + number
        verb = ["server", "--partitions", "16"] if by is None else ["join", f"127.0.0.1:{by.port}"]
        self.command = [
            binary,
            *verb,
            "--node-name",
            self.name,
            "--data-dir",
            self.directory,
            "--client-listen",
            f"127.0.0.1:{self.port}",
            "--cluster-listen",
            f"127.0.0.1:{self.cluster_port}",
            "--peer-listen",
            f"127.0.0.1:{base + 1000 + number}",
            "--request-timeout-ms",
            "5000",
            *more,
        ]  # Other tests can keep the disk busy for a second.
        self.launch(self.command)

    def omit_partitions(self):
        """Leave the option out of later starts."""
        self.command.remove("--partitions")
        self.command.remove("16")

    def lose_everything(self):
        """Wipe the data directory and restart with the original command."""
        self.kill()
        shutil.rmtree(self.directory)
        self.launch(self.command)

    def info(self):
        try:
            with Connection(self.port, 2) as connection:
                return connection.info()
        except (OSError, AttributeError):
            return {}


def wait_members(nodes):
    """Wait until these nodes agree that they are the members and no handoff is in progress."""

    def settled():
        infos = [node.info() for node in nodes]
        return all(
            info.get("serving") == "1"
            and info.get("members") == info.get("members_live") == str(len(nodes))
            and info.get("partitions_moving") == info.get("copies_left") == "0"
            and info.get("partitions") != "0"
            for info in infos
        )

    wait_until(settled, lambda: f"{len(nodes)} members:\n" + "\n".join(tail(node.log, 8) for node in nodes))


class ClusterClient(StrictClient):
    """Uses the cluster-mode client of redis-py, which follows the slot map, and reads each write back."""

    def __init__(self, seeds, number):
        super().__init__(seeds[0], number)
        self.client = RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", seed.cluster_port) for seed in seeds])
        self.messages = []

    def connect(self):
        return contextlib.nullcontext(self)

    def call(self, *command):
        try:
            reply = self.client.execute_command(*command)
        except (RedisError, RedisClusterException, OSError) as problem:
            self.messages.append(f"{type(problem).__name__}: {problem}")
            raise OSError from problem  # A write may have been applied.
        return "OK" if reply is True else reply

    def step(self, connection):
        self.read(connection, self.write(connection))


@contextlib.contextmanager
def cluster_clients(nodes, errors_max):
    """Run two clients before, during and after a `with` block, and audit their keys."""
    load = Load([nodes], ClusterClient)
    try:
        load.wait_for_writes(2 * KEYS)
        yield
        load.wait_for_writes(2 * KEYS)
    finally:
        load.stop()
    errors = [client.messages for client in load.clients]
    check(
        all(len(messages) <= errors_max for messages in errors), f"more than {errors_max} errors of a client: {errors}"
    )
    audit(nodes, load, retries=False)
    count("members_smart_writes", sum(client.writes for client in load.clients))


def cluster_clients_see_no_errors_during_membership_changes(binary):
    """One node grows to four, the clients' only seed node leaves, and another node dies."""
    root = tempfile.mkdtemp(prefix="ringfort-e2e-")
    base = reserve_ports()
    nodes = [Alone(binary, root, base, 1)]
    try:
        wait_members(nodes)
        with cluster_clients(nodes, errors_max=0):
            for number in range(2, 5):
                nodes.append(Alone(binary, root, base, number, nodes[0]))
                wait_members(nodes)
            first = nodes.pop(0)
            run([binary, "leave", "-p", str(nodes[0].port), first.name])
            wait_members(nodes)
            check_equal(first.process.wait(20), 0, "exit status of the node that left")
        with cluster_clients(nodes, errors_max=1):  # Each has one request in flight.
            nodes.pop().process.kill()
    except Failed:
        for node in nodes:
            print(f"--- {node.name}\n{tail(node.log)}", flush=True)
        raise
    finally:
        for node in nodes:
            stop(node.process)
        shutil.rmtree(root, ignore_errors=True)


def is_found_again(nodes):
    with Connection(nodes[0].port) as connection:
        for number in range(KEYS):
            check_equal(connection.call("SET", f"key:{number}", number), "OK", "a write")
    nodes[0].lose_everything()
    wait_members(nodes)
    with Connection(nodes[0].port) as connection:
        for number in range(KEYS):
            check_equal(connection.call("GET", f"key:{number}"), str(number).encode(), "what it reads then")
    check("knows this node as a member of its cluster" in read_text(nodes[0].log), tail(nodes[0].log))
    count("members_found_again", 1)


def a_node_that_has_served_keeps_its_data(nodes):
    """The node starts while the others are paused, so it bootstraps its own cluster before they
    find it."""
    lost, others = nodes[0], nodes[1:]
    for node in others:
        node.pause()
    lost.lose_everything()
    wait_until(lambda: serves(lost.port, "own"), lambda: f"it serves alone:\n{tail(lost.log)}")
    for node in others:
        node.resume()
    check_equal(lost.process.wait(30), 1, f"its exit status:\n{tail(lost.log)}")
    output = read_text(lost.log)
    check(
        f"ringfort join 127.0.0.1:{others[0].port}" in output or f"ringfort join 127.0.0.1:{others[1].port}" in output,
        f"the message gives the remedy:\n{tail(lost.log)}",
    )
    lost.launch(lost.command)
    wait_until(lambda: lost.info().get("serving") == "1", lambda: f"it serves again:\n{tail(lost.log)}")
    with Connection(lost.port) as connection:
        check_equal(connection.call("GET", "duplicate"), b"own", "what was acknowledged")
    count("members_kept_its_own", 1)


def a_wiped_first_node_is_found_by_its_cluster(binary):
    """The node's initial members are only itself or have all left, so it knows no current member."""
    for begins in (1, 2):
        root = tempfile.mkdtemp(prefix="ringfort-e2e-")
        base = reserve_ports()
        listed = ",".join(f"a{number}@127.0.0.1:{base + 1000 + number}" for number in (1, 2))
        more = ["--initial-members", listed] if begins == 2 else []
        nodes = [Alone(binary, root, base, number, more=more) for number in range(1, begins + 1)]
        try:
            wait_members(nodes)
            for number in range(begins + 1, begins + 3):
                nodes.append(Alone(binary, root, base, number, nodes[0]))
                wait_members(nodes)
            if begins == 2:
                gone = nodes.pop(1)
                run([binary, "leave", "-p", str(nodes[0].port), gone.name])
                wait_members(nodes)
                # While running, it would still provide the member list.
                check_equal(gone.process.wait(20), 0, "exit status of the node that left")
            else:
                nodes[0].omit_partitions()
            is_found_again(nodes)
            if begins == 1:
                a_node_that_has_served_keeps_its_data(nodes)
        except Failed:
            for node in nodes:
                print(f"--- {node.name}\n{tail(node.log)}", flush=True)
            raise
        finally:
            for node in nodes:
                stop(node.process)
            shutil.rmtree(root, ignore_errors=True)


def check_only_database_3_is_quorum(node):
    with Connection(node.port) as connection:
        for database in (0, 3, 5):
            connection.call("SELECT", database)
            reply = connection.call("SETNX", "key", "value")
            check_equal(isinstance(reply, int), database != 3, f"SETNX works in database {database}: {reply}")


def nodes_adopt_the_consistency_of_their_cluster(binary):
    root = tempfile.mkdtemp(prefix="ringfort-e2e-")
    base = reserve_ports()
    nodes = [Alone(binary, root, base, 1, more=["--db.3.consistency", "quorum"])]

    def restart_first(*more):
        stop(nodes[0].process)
        nodes[0] = Alone(binary, root, base, 1, more=more)

    try:
        wait_members(nodes)
        restart_first("--db.5.consistency", "quorum", "--db.5.r", "1", "--db.5.w", "1")
        check(nodes[0].process.wait(20) != 0, "database 5 is not linearizable with R = W = 1")
        check("created with other consistency options" in read_text(nodes[0].log), tail(nodes[0].log))
        restart_first("--consistency", "quorum")
        wait_members(nodes)
        check("database 0 has consistency linearizable" in read_text(nodes[0].log), tail(nodes[0].log))
        nodes.append(Alone(binary, root, base, 2, nodes[0]))
        wait_members(nodes)
        restart_first()
        wait_members(nodes)
        for node in nodes:
            check_only_database_3_is_quorum(node)
    finally:
        for node in nodes:
            stop(node.process)
        shutil.rmtree(root, ignore_errors=True)


def initial_members_keep_their_partitions_without_the_option(binary):
    """No node stores a configuration until the first one is rebuilt."""
    root = tempfile.mkdtemp(prefix="ringfort-e2e-")
    base = reserve_ports()
    listed = ",".join(f"a{number}@127.0.0.1:{base + 1000 + number}" for number in (1, 2, 3))
    nodes = [Alone(binary, root, base, number, more=["--initial-members", listed]) for number in (1, 2, 3)]

    def start_and_check(node, *more):
        node.launch([*node.command, *more])
        wait_members(nodes)
        with Connection(node.port) as connection:
            check_equal(connection.call("CONFIG", "GET", "partitions")[1], b"16", f"the partitions of {node.name}")
            check_equal(served(connection, "GET", "key"), b"value", f"the value at {node.name}")
        wait_until(lambda: all(other.info().get("partitions_behind") == "0" for other in nodes), "all have caught up")

    try:
        wait_members(nodes)
        with Connection(nodes[0].port) as connection:
            served(connection, "SET", "key", "value")
        for node in nodes:
            node.omit_partitions()
        nodes[1].terminate()
        status, output = exit_of([*nodes[1].command, "--partitions", "1"], 60)
        check(status != 0 and re.search("partitions is 1, but .* created with 16", output), output)
        start_and_check(nodes[1])
        # The list of members is stored too.
        nodes[1].terminate()
        at = nodes[1].command.index("--initial-members")
        del nodes[1].command[at : at + 2]
        start_and_check(nodes[1])
        # The first member dials the others, and the last one is dialed.
        for node, lost in (nodes[0], ""), (nodes[2], "store"):
            for more in [], ["--partitions", "32"]:
                node.terminate()
                shutil.rmtree(os.path.join(node.directory, lost))
                start_and_check(node, *more)
                node.terminate()
                start_and_check(node)
        nodes.append(Alone(binary, root, base, 4, nodes[0], ["--partitions", "32"]))
        wait_until(lambda: "the cluster was created with 16" in read_text(nodes[3].log), "a joining node warns")
    except Failed:
        for node in nodes:
            print(f"--- {node.name}\n{tail(node.log)}", flush=True)
        raise
    finally:
        for node in nodes:
            stop(node.process)
        shutil.rmtree(root, ignore_errors=True)


def body():
    given = arguments()
    run_cases(
        [
            cluster_clients_see_no_errors_during_membership_changes,
            a_wiped_first_node_is_found_by_its_cluster,
            nodes_adopt_the_consistency_of_their_cluster,
            initial_members_keep_their_partitions_without_the_option,
        ],
        given.ringfort,
    )
    with Cluster(given.ringfort, 4, OPTIONS) as left:
        right = Cluster(given.ringfort, 4, OPTIONS)
        right.base = left.base + 4
        with right:
            run_steps(
                [
                    two_clusters_on_neighbouring_ports_never_merge,
                    two_processes_with_one_id_are_refused_until_one_is_gone,
                    the_original_survives_a_copy_that_was_there_first,
                    a_duplicate_id_seen_by_one_member_is_refused_by_all,
                    a_node_removed_while_down_exits_on_restart,
                ],
                left,
                right,
            )


if __name__ == "__main__":
    main(body)
