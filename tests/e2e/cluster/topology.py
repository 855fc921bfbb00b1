#!/usr/bin/python3 -B
"""Nodes come and go while clients write: a fourth node joins, takes its share and serves; another leaves in
order; one takes the place of another although who drives the change is killed; a dead one is removed; a new
one loses its disk; all of it is there after kill -9 of everybody.

Writers note every acknowledged write. At the end of each step each key must hold its last acknowledged
value, or one whose outcome was unknown.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import (Cluster, Error, Node, arguments, check, check_equal, count, exit_of, main, read_text, run,
                     run_claims, spawn, wait_until)

PARTITIONS = 64
CHANGE_S = 120
WRITERS = 2
KEYS = 100  # Of each writer.


def status(node):
    """RF.STATUS JSON; None while the node does not answer."""
    try:
        with node.connect() as connection:
            return json.loads(connection.call("RF.STATUS", "JSON"))
    except (OSError, TypeError, ValueError):
        return None


class Writer(threading.Thread):
    """Sets its keys to growing numbers, through any node, until it is stopped."""

    def __init__(self, cluster, number):
        super().__init__(daemon=True)
        self.nodes = cluster.nodes
        self.number = number
        self.certain, self.possible, self.errors = {}, {}, {}
        self.done = 0
        self.ends = threading.Event()

    def run(self):
        turn = 0
        while not self.ends.is_set():
            node = self.nodes[turn % len(self.nodes)]
            turn += 1
            try:
                with node.connect(5) as connection:
                    for _ in range(50):
                        self.write(connection)
            except OSError:
                continue  # It is down, or has left.

    def write(self, connection):
        if self.ends.is_set():
            return
        self.done += 1
        key, value = f"w{self.number}:{self.done % KEYS}", str(self.done)
        self.possible.setdefault(key, set()).add(value)  # Until a reply has come.
        reply = connection.call("SET", key, value)
        if reply == "OK":
            self.certain[key] = value
            self.possible[key] = set()
        else:
            word = reply.word()
            self.errors[word] = self.errors.get(word, 0) + 1
            if word != "UNCERTAIN":  # It was certainly not applied.
                self.possible[key].discard(value)

    def audit(self, node):
        with node.connect() as connection:
            for key in sorted(self.certain):
                found = connection.call("GET", key)
                check(not isinstance(found, Error), f"GET {key} at {node.name}: {found}")
                allowed = {self.certain[key]} | self.possible[key]
                check(found is not None and found.decode() in allowed,
                      f"{key} at {node.name} is {found}, acknowledged was {self.certain[key]}")


class Load:
    """Writers for the length of a `with`, then the audit."""

    def __init__(self, cluster, doing):
        self.cluster, self.doing = cluster, doing
        self.writers = [Writer(cluster, number) for number in range(WRITERS)]

    def __enter__(self):
        for writer in self.writers:
            writer.start()
        wait_until(lambda: all(len(writer.certain) == KEYS for writer in self.writers), "all keys are written")
        return self

    def __exit__(self, kind, *_):
        for writer in self.writers:
            writer.ends.set()
        for writer in self.writers:
            writer.join()
        if kind is None:
            for writer in self.writers:
                for node in self.cluster.nodes:
                    writer.audit(node)
            writes = sum(writer.done for writer in self.writers)
            errors = [writer.errors for writer in self.writers if writer.errors]
            print(f"    {self.doing}: {writes} writes, errors {errors or 'none'}", flush=True)
            count("topology_writes", writes)


def owned(node):
    """How many partitions each member owns, as this node sees it; None while something moves."""
    said = status(node)
    if said is None or said["partitions_moving"] > 0 or said["partitions_syncing"] > 0:
        return None
    return {member["name"]: member["partitions"] for member in said["members"]}


def wait_settled(cluster, names):
    """Until all nodes agree that these members, and no others, share the partitions evenly."""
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
    """How a node begins that the cluster takes in, asked through the first one, or through `first` if that answers."""
    port = ",".join(f"127.0.0.1:{node.port}" for node in (first, cluster[0]) if node is not None)
    verb = ["join", port, "--node-name", node.name] if replaced is None else ["replace", replaced, node.name, port]
    return [cluster.binary, *verb, "--data-dir", node.directory, "--client-listen", f"127.0.0.1:{node.port}",
            "--cluster-listen", f"127.0.0.1:{node.cluster_port}", "--peer-listen", f"127.0.0.1:{node.peer_port}"]


def join(cluster, number, replaced=None, more=(), waits=True, first=None):
    """Start a node that the cluster takes in."""
    node = Node(cluster, number, None)
    os.makedirs(node.directory, exist_ok=True)
    node.command = join_command(cluster, node, replaced, first)
    node.start(*more)
    if waits:
        node.wait_serving()
    return node


def names_of(cluster):
    return [node.name for node in cluster.nodes]


def a_node_without_room_for_its_share_leaves_again(cluster):
    node = join(cluster, 9, more=["--disk-reserve", "1000gb"])
    wait_until(lambda: status(node) is not None and status(node)["copies_left"] > 0, "it is to take its share")
    said = run([cluster.binary, "leave", "-p", str(cluster[0].port), node.name], 20)
    check(f"{node.name} has left the cluster" in said, f"words of leave: {said}")
    wait_settled(cluster, names_of(cluster))
    wait_until(lambda: not node.is_running(), f"{node.name} stops by itself")


def a_fourth_node_joins_under_load_and_takes_its_share(cluster):
    with Load(cluster, "join"):
        node = join(cluster, 4, more=["--disk-reserve", "1000gb"])
        wait_until(lambda: f"blocked:handoff is waiting for n4, which has no disk space for {PARTITIONS * 3 // 4} "
                   "incoming partitions: free about" in run([cluster.binary, "status", "-p", str(cluster[0].port)]),
                   "status says that n4 has no room for its share, and how much is needed")
        with node.connect() as connection:
            check_equal(connection.call("CONFIG", "SET", "disk-reserve", "0"), "OK", "CONFIG SET")
        wait_settled(cluster, names_of(cluster) + ["n4"])
    cluster.nodes.append(node)
    wait_settled(cluster, names_of(cluster))
    with node.connect() as connection:
        check_equal(connection.call("SET", "through", "n4"), "OK", "a write through the new node")


def a_name_that_is_alive_elsewhere_is_refused(cluster):
    status_, words = exit_of([cluster.binary, "join", f"127.0.0.1:{cluster[0].port}", "--node-name", "n2",
                              "--data-dir", os.path.join(cluster.root, "copy"), "--client-listen", "off",
                              "--peer-listen", f"127.0.0.1:{cluster[3].peer_port + 1}"])
    check_equal(status_, 1, "exit status of a second n2")
    check("alive at another address" in words, f"words for a second n2: {words}")


def who_waits_for_a_cluster_says_why_and_ends_on_sigterm(cluster):
    """Nobody listens at the first port; the second is a member's, but not for clients."""
    for port, why in ((cluster[3].peer_port + 2, "refused"), (cluster[0].peer_port, "the node's client port")):
        log = os.path.join(cluster.root, f"waits.{port}")
        process = spawn([cluster.binary, "join", f"127.0.0.1:{port}", "--node-name", "n8", "--data-dir",
                         os.path.join(cluster.root, "waits"), "--client-listen", "off", "--peer-listen",
                         f"127.0.0.1:{cluster[3].peer_port + 1}"], log)
        wait_until(lambda log=log: "still waiting" in read_text(log), "it says that it waits")
        check(why in read_text(log), f"it says {why}: {read_text(log)}")
        process.terminate()
        process.wait(10)


def a_plan_says_what_would_be_copied_and_changes_nothing(cluster):
    before = status(cluster[0])["configuration"]
    port = str(cluster[0].port)
    joins = run([cluster.binary, "join", f"127.0.0.1:{port}", "--plan", "--node-name", "n10"])
    leaves = run([cluster.binary, "leave", "-p", port, "--plan", "n2"])
    check(f"copies:{3 * PARTITIONS // 5} partition copies" in joins, f"the plan of a fifth node: {joins}")
    check(f"copies:{3 * PARTITIONS // 4} partition copies" in leaves, f"the plan of a leave: {leaves}")
    check_equal(status(cluster[0])["configuration"], before, "configuration after two plans")
    port = str(cluster[0].peer_port)
    for command in (["join", f"127.0.0.1:{port}", "--plan", "--node-name", "n10"], ["repair", "-p", port]):
        refused, words = exit_of([cluster.binary, *command])
        check(refused == 1 and "the node's client port" in words, f"{command} at a port for members: {words}")


def a_node_leaves_in_order_under_load_and_stops(cluster):
    leaver = cluster.nodes.pop(1)
    with Load(cluster, "leave"):
        said = run([cluster.binary, "leave", "-p", str(cluster[0].port), leaver.name], CHANGE_S)
        check(f"{leaver.name} has left the cluster" in said, f"words of leave: {said}")
        wait_settled(cluster, names_of(cluster))
    wait_until(lambda: not leaver.is_running() or leaver.start_command(), f"{leaver.name} stops by itself")
    check("this node has left the cluster" in read_text(leaver.log), "its log says why")


def start_with_exchanged_addresses(cluster):
    """Each node listens where another one did. The same initial-members tells all of them, also who has joined."""
    ports = [node.peer_port for node in cluster.nodes]
    ports = dict(zip(names_of(cluster), ports[1:] + ports[:1]))
    members = ",".join(f"{name}@127.0.0.1:{port}" for name, port in ports.items())
    for node in cluster.nodes:
        command = node.start_command() or node.command
        if command[1] == "join":
            command = [command[0], "server", *command[3:]]
        node.process = spawn([*command, "--peer-listen", f"127.0.0.1:{ports[node.name]}", "--initial-members", members],
                             node.log)
        node.pid = node.process.pid


def all_of_it_is_there_after_kill_9_of_everybody(cluster):
    """Also when all addresses are others then, and when they are as before again."""
    with Load(cluster, "before kill -9") as load:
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
    for writer in load.writers:
        writer.audit(cluster[0])


def a_new_node_takes_the_place_of_another_though_the_driver_is_killed(cluster):
    """n1, with the lowest number, has each step chosen; n3 leaves for n5. n1 is also whom n5 asks, and gone before
    anything is agreed: n5 asks another one."""
    replaced, other = cluster.nodes.pop(1), cluster[1]
    with Load(cluster, "replace"):
        for node in (replaced, other):
            os.kill(node.pid, signal.SIGSTOP)
        new = join(cluster, 5, replaced.name, waits=False)
        wait_until(lambda: "the members have not agreed yet" in read_text(new.log), "it was told of no other in vain")
        cluster[0].kill()
        for node in (replaced, other):
            os.kill(node.pid, signal.SIGCONT)
        new.wait_serving()
        cluster[0].start()
        cluster[0].wait_serving()
        cluster.nodes.append(new)
        wait_settled(cluster, names_of(cluster))
    wait_until(lambda: not replaced.is_running(), f"{replaced.name} stops by itself")


def who_joined_and_lost_its_disk_catches_up(cluster):
    node = cluster[1]
    check_equal(node.name, "n4", "the node that joined first")
    with Load(cluster, "a lost disk"):
        node.kill()
        shutil.rmtree(node.directory)
        os.makedirs(node.directory)
        node.start()
        node.wait_serving()
        wait_settled(cluster, names_of(cluster))


def a_dead_node_is_removed_and_the_others_take_over(cluster):
    """The new node comes first: others leave partitions to the dead one then, which takes over nothing."""
    dead = cluster.nodes.pop(1)
    refused, words = exit_of([cluster.binary, "remove", "-p", str(cluster[0].port), dead.name])
    check(refused == 1 and "it is alive" in words, f"a live node is not removed: {words}")
    with Load(cluster, "remove"):
        dead.kill()
        wait_until(lambda: cluster[0].live_count() == 2, "its end is noticed")
        cluster.nodes.append(join(cluster, 6))
        with cluster[0].connect() as connection:
            wait_until(lambda: f"blocked:handoff is waiting for {dead.name}, which is down" in connection.call("RF.STATUS").decode(),
                       "all that can move without it has moved")
            said = connection.call("RF.STATUS").decode()
            check("copies left, about" not in said, f"nobody knows how long it waits for {dead.name}: {said}")
        run([cluster.binary, "remove", "--force", "-p", str(cluster[0].port), dead.name], CHANGE_S)
        wait_settled(cluster, names_of(cluster))


def a_dead_node_is_replaced_by_one_command(cluster):
    """It cannot hand over, and nobody says `remove`."""
    dead = cluster.nodes.pop(1)
    with Load(cluster, "replace the dead"):
        dead.kill()
        cluster.nodes.append(join(cluster, 7, dead.name, first=dead))
        wait_settled(cluster, names_of(cluster))


def a_join_a_leave_and_another_n_go_together(cluster):
    """Each verb ends when its own change is done."""
    leaver = cluster.nodes.pop(1)
    with Load(cluster, "join, leave and set-n"):
        asked = [subprocess.Popen([cluster.binary, verb, "-p", str(cluster[index].port), *what], stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, text=True)
                 for verb, index, what in (("leave", 0, ["--force", leaver.name]), ("set-n", 1, ["2"]))]
        cluster.nodes.append(join(cluster, 8))
        for process in asked:
            said, _ = process.communicate(timeout=CHANGE_S)
            check_equal(process.returncode, 0, f"exit status of {process.args[1]}, which said {said}")
        run([cluster.binary, "set-n", "-p", str(cluster[0].port), "3"], CHANGE_S)
        wait_settled(cluster, names_of(cluster))


def an_initial_member_without_its_disk_comes_back_by_join(cluster):
    """None of those that its initial-members name is there any more."""
    wiped = cluster.nodes.pop(0)
    check_equal(wiped.name, "n1", "the last initial member")
    with Load(cluster, "an initial member's disk"):
        wiped.kill()
        shutil.rmtree(wiped.directory)
        cluster.nodes.append(join(cluster, 1))
        wait_settled(cluster, names_of(cluster))


def run_all():
    given = arguments()
    with Cluster(given.ringfort, 3, {"partitions": PARTITIONS}) as cluster:
        cluster.wait_all_live()
        return run_claims([a_node_without_room_for_its_share_leaves_again,
                           a_fourth_node_joins_under_load_and_takes_its_share,
                           a_name_that_is_alive_elsewhere_is_refused,
                           who_waits_for_a_cluster_says_why_and_ends_on_sigterm,
                           a_plan_says_what_would_be_copied_and_changes_nothing,
                           a_node_leaves_in_order_under_load_and_stops,
                           all_of_it_is_there_after_kill_9_of_everybody,
                           a_new_node_takes_the_place_of_another_though_the_driver_is_killed,
                           who_joined_and_lost_its_disk_catches_up,
                           a_dead_node_is_removed_and_the_others_take_over,
                           a_dead_node_is_replaced_by_one_command,
                           a_join_a_leave_and_another_n_go_together,
                           an_initial_member_without_its_disk_comes_back_by_join], cluster)


if __name__ == "__main__":
    main(run_all)
