#!/usr/bin/python3 -B
"""Who belongs to a cluster and who does not: two clusters on neighbouring ports stay two, whatever address
their nodes are given by mistake; a node that was removed while it was down learns it, says what to do, ends;
a store of one node that was told of nobody grows, loses members again, and smart clients notice nothing; its first
node loses its directory, starts as at first, and is found by the others.
"""

import logging
import os
import re
import shutil
import signal
import sys
import tempfile
import threading

from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException, RedisError

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import (Cluster, Connection, Failed, arguments, check, check_equal, count, exit_of, main, read_text,
                     reserve_ports, run, run_claims, spawn, stop, tail, wait_until)

logging.getLogger("redis").addHandler(logging.NullHandler())  # It prints what it retries.

OPTIONS = {"partitions": 16}
KEYS = 40


def write(cluster, word):
    with cluster[0].connect() as connection:
        for number in range(KEYS):
            check_equal(connection.call("SET", f"key:{number}", word), "OK", "a write")


def check_all_say(cluster, word):
    """Every node has this cluster's values."""
    for node in cluster.nodes:
        with node.connect() as connection:
            found = {connection.call("GET", f"key:{number}") for number in range(KEYS)}
            check_equal(found, {word.encode()}, f"what {node.name} of the {word} cluster reads")


def two_clusters_on_neighbouring_ports_never_merge(left, right):
    """All are called n1 to n4, formed with the same words. A node of the right cluster starts at the address
    of a dead one of the left, and believes that the others are there."""
    write(left, "left")
    write(right, "right")
    dead, lost = left[3], right[3]
    dead.kill()
    lost.kill()
    members = ",".join(f"{node.name}@127.0.0.1:{node.peer_port}" for node in left.nodes)
    lost.start("--peer-listen", f"127.0.0.1:{dead.peer_port}", "--initial-members", members)
    words = "it belongs to another cluster (its cluster id differs)"
    wait_until(lambda: words in read_text(lost.log) or words in read_text(left[0].log),
               lambda: f"they refuse each other:\n{tail(lost.log)}\n{tail(left[0].log)}")
    check_equal(left[0].live_count(), 3, "live members of the left cluster")
    lost.terminate()
    for node in (dead, lost):
        node.start()
        node.wait_serving()
    for cluster, word in ((left, "left"), (right, "right")):
        cluster.wait_all_live()
        check_all_say(cluster, word)


class Twin:
    """A copy of a node's directory, taken while the node is down, for a second process. With `members` that one knows
    the others at those addresses."""

    def __init__(self, cluster, node, members=None):
        self.log = os.path.join(cluster.root, "copy.log")
        copy = os.path.join(cluster.root, "copy")
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(node.directory, copy)
        self.port = reserve_ports()
        self.process = None
        more = [] if members is None else ["--initial-members", members]
        command = node.start_command() or node.command
        self.command = [*command, "--data-dir", copy, "--client-listen", f"127.0.0.1:{self.port}", "--cluster-listen",
                        "off", "--http-listen", "off", "--peer-listen", f"127.0.0.1:{self.port + 1}", *more]

    def start(self):
        self.process = spawn(self.command, self.log)

    def stop(self):
        if self.process is not None:
            stop(self.process)


def serves(port, value):
    """Whether a write through this process is acknowledged."""
    try:
        with Connection(port, 2) as connection:
            return connection.call("SET", "twin", value) == "OK"
    except OSError:
        return False


def check_twin_is(cluster, value, but=None):
    for node in [node for node in cluster.nodes if node is not but]:
        with node.connect() as connection:
            check_equal(connection.call("GET", "twin"), str(value).encode(), f"the last write, at {node.name}")


def refusal(port):
    """What this process answers to a read when it refuses reads and writes as one of two; else None."""
    try:
        with Connection(port, 2) as connection:
            answers = [str(connection.call("GET", "twin")), str(connection.call("SET", "twin", "0"))]
    except OSError:
        return None
    words = ("one of two processes with the name n", "neither serves until one exits, so stop the copy")
    return answers[0] if all(word in answer for answer in answers for word in words) else None


def check_both_are_refused(cluster, node, twin):
    """Both say so in words, to clients, in INFO and in `status`; the others count neither, and go on."""
    for port, other in ((twin.port, node.peer_port), (node.port, twin.port + 1)):
        words = wait_until(lambda port=port: refusal(port),
                           lambda: f"both are refused:\n{tail(twin.log)}\n{tail(node.log)}")
        check(f"the other is at 127.0.0.1:{other}" in words, f"it says where the other one is: {words}")
        with Connection(port, 2) as connection:
            for said in (connection.call("INFO", "ringfort"), connection.call("RF.STATUS")):
                check(b"one of two processes with the name" in said, f"INFO and status say it: {said[:900]}")
    for other in cluster.nodes:
        if other is not node:
            with other.connect() as connection:
                wait_until(lambda connection=connection: re.search(rf"^{node.name} +duplicate ", connection.call(
                    "RF.STATUS").decode(), re.MULTILINE), f"{other.name} counts neither")
            check(serves(other.port, 1), "the others go on")
    for _ in range(20):
        for port in (twin.port, node.port):
            check(refusal(port), f"both are refused still:\n{tail(twin.log)}\n{tail(node.log)}")


def two_processes_with_one_id_are_refused_until_one_is_gone(left, _):
    """The original serves when its copy starts. It goes on once that is gone, and has missed nothing. Then the copy
    starts again, and the original goes: the copy catches up, and serves."""
    node = left[0]
    node.kill()
    twin = Twin(left, node)
    node.start()
    node.wait_serving()
    check(serves(node.port, 2), "the original serves")
    try:
        twin.start()
        check_both_are_refused(left, node, twin)
        twin.stop()
        wait_until(lambda: serves(node.port, 3), lambda: f"the original serves again:\n{tail(node.log)}")
        check("data loss detected: " not in read_text(node.log), f"it has missed nothing:\n{tail(node.log)}")
        twin.start()
        check_both_are_refused(left, node, twin)
        node.kill()
        wait_until(lambda: serves(twin.port, 4), lambda: f"the copy serves:\n{tail(twin.log)}")
        check_twin_is(left, 4, but=node)
    finally:
        twin.stop()
    node.start()
    left.wait_all_live()
    wait_until(lambda: serves(node.port, 5), lambda: f"the original serves:\n{tail(node.log)}")
    check_twin_is(left, 5)
    check("data loss detected: " in read_text(node.log), "it knows that it has missed something")


def the_original_survives_a_copy_that_was_there_first(left, _):
    """The copy began with the mark of an orderly stop, as the original does. This member is the last, whom all others
    dial."""
    node = left[3]
    node.terminate()
    twin = Twin(left, node)
    twin.start()
    try:
        wait_until(lambda: serves(twin.port, 6), lambda: f"the copy serves:\n{tail(twin.log)}")
        node.start()
        check_both_are_refused(left, node, twin)
    finally:
        twin.stop()
    wait_until(lambda: serves(node.port, 7), lambda: f"the original serves again:\n{tail(node.log)}")
    left.wait_all_live()
    check_twin_is(left, 7)
    check("data loss detected: " in read_text(node.log), "it knows that it has missed something")


def who_meets_its_twin_at_one_member_is_refused_by_all(left, _):
    """The copy finds one member of three, which tells the others."""
    node = left[0]
    node.terminate()
    nowhere = reserve_ports()
    twin = Twin(left, node, ",".join(
        f"{other.name}@127.0.0.1:{other.peer_port if other is left[1] else nowhere + other.number}"
        for other in left.nodes))
    node.start()
    node.wait_serving()
    twin.start()
    try:
        check_both_are_refused(left, node, twin)
    finally:
        twin.stop()
    wait_until(lambda: serves(node.port, 8), lambda: f"the original serves:\n{tail(node.log)}")
    left.wait_all_live()
    check_twin_is(left, 8)


def who_was_removed_while_it_was_down_learns_it_and_ends(left, _):
    """The last member, whom the others would dial; then the first, who dials them."""
    for gone in (left[3], left[0]):
        gone.kill()
        left.nodes.remove(gone)
        port = left[0].port
        wait_until(lambda: left[0].live_count() == len(left.nodes), f"the end of {gone.name} is noticed")
        run([left.binary, "remove", "--force", "-p", str(port), gone.name])
        ended, words = exit_of(gone.start_command() or gone.command)
        check_equal(ended, 1, f"exit status of {gone.name}; it said:\n{words}")
        for part in (f"node '{gone.name}' has left this cluster", "an empty data-dir", "ringfort join 127.0.0.1:"):
            check(part in words, f"it says '{part}':\n{words}")
        ended, words = exit_of([left.binary, "join", f"127.0.0.1:{port}", "--node-name", gone.name, "--data-dir",
                                gone.directory, "--client-listen", "off", "--peer-listen",
                                f"127.0.0.1:{gone.peer_port}"])
        check(ended == 1 and "has left" in words, f"neither may it join with that disk:\n{words}")
        shutil.rmtree(gone.directory)
        count("members_removed_told", 1)


class Alone:
    """A node without a cluster's configuration file: `ringfort server`, or `join` when somebody takes it in."""

    def __init__(self, binary, root, base, number, by=None, more=()):
        self.name = f"a{number}"
        self.directory = os.path.join(root, self.name)
        self.port, self.cluster_port = base + number, base + 100 + number
        self.log = os.path.join(root, f"{self.name}.log")
        verb = ["server", "--partitions", "16"] if by is None else ["join", f"127.0.0.1:{by.port}"]
        self.command = [binary, *verb, "--node-name", self.name, "--data-dir", self.directory,
                        "--client-listen", f"127.0.0.1:{self.port}", "--cluster-listen",
                        f"127.0.0.1:{self.cluster_port}", "--peer-listen", f"127.0.0.1:{base + 1000 + number}",
                        "--request-timeout-ms", "5000", *more]  # Other tests can keep the disk busy for a second.
        self.process = spawn(self.command, self.log)

    def lose_everything(self):
        """Its disk is replaced by an empty one, and it starts as at first."""
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.directory)
        self.process = spawn(self.command, self.log)

    def info(self):
        try:
            with Connection(self.port, 2) as connection:
                return connection.info()
        except (OSError, AttributeError):
            return {}


def wait_members(nodes):
    """Until all of them agree that they are the members, and nothing moves."""
    def settled():
        infos = [node.info() for node in nodes]
        return all(info.get("serving") == "1" and info.get("members") == info.get("members_live") == str(len(nodes))
                   and info.get("partitions_moving") == "0" and info.get("partitions") != "0" for info in infos)
    wait_until(settled, lambda: f"{len(nodes)} members:\n" + "\n".join(tail(node.log, 8) for node in nodes), 60)


class Smart(threading.Thread):
    """A client that knows the table of slots and follows it. Each key is set to growing numbers."""

    def __init__(self, seeds, number):
        super().__init__(daemon=True)
        self.client = RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", seed.cluster_port) for seed in seeds])
        self.number = number
        self.last, self.errors = {}, []
        self.ends = threading.Event()

    def run(self):
        turn = 0
        while not self.ends.is_set():
            turn += 1
            key = f"smart:{self.number}:{turn % KEYS}"
            try:
                self.client.set(key, turn)
                self.last[key] = turn
                found = int(self.client.get(key))
                if found != turn:
                    self.errors.append(f"{key} is {found}, not {turn}")
            except (RedisError, RedisClusterException, OSError) as problem:
                self.last.pop(key, None)  # It may have been applied.
                self.errors.append(f"{type(problem).__name__}: {problem}")


class Clients:
    """Two smart clients for the length of a `with`; then all that they were told must be there."""

    def __init__(self, seeds):
        self.clients = [Smart(seeds, number) for number in range(2)]

    def __enter__(self):
        for client in self.clients:
            client.start()
        self.go_on()
        return self

    def done(self):
        return [max(client.last.values(), default=0) for client in self.clients]

    def errors(self):
        return [client.errors for client in self.clients]

    def go_on(self):
        """Until each has done some more."""
        before = self.done()
        wait_until(lambda: all(now > then + 2 * KEYS for now, then in zip(self.done(), before)),
                   lambda: f"the clients go on; their errors: {self.errors()}")

    def __exit__(self, *_):
        for client in self.clients:
            client.ends.set()
        for client in self.clients:
            client.join()

    def audit(self, node):
        with Connection(node.port) as connection:
            for client in self.clients:
                for key, value in client.last.items():
                    check_equal(connection.call("GET", key), str(value).encode(), f"the last of {key}")
        count("members_smart_writes", sum(self.done()))


def smart_clients_notice_no_change_of_members(binary):
    """A store of one node grows to four; the first one leaves, of which alone the clients were told; one dies."""
    root = tempfile.mkdtemp(prefix="ringfort-e2e-")
    base = reserve_ports()
    nodes = [Alone(binary, root, base, 1)]
    try:
        wait_members(nodes)
        with Clients(nodes) as clients:
            for number in range(2, 5):
                nodes.append(Alone(binary, root, base, number, nodes[0]))
                wait_members(nodes)
            first = nodes.pop(0)
            run([binary, "leave", "-p", str(nodes[0].port), first.name])
            wait_members(nodes)
            check_equal(first.process.wait(20), 0, "exit status of who has left")
            clients.go_on()
        check_equal(clients.errors(), [[], []], "errors while nodes joined and left")
        clients.audit(nodes[0])
        with Clients(nodes) as clients:
            nodes.pop().process.kill()
            clients.go_on()
        check(all(len(errors) <= 1 for errors in clients.errors()),
              f"each had one request in flight when a node died, and these errors: {clients.errors()}")
        clients.audit(nodes[0])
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


def who_has_served_gives_up_nothing(nodes):
    """The others are paused while it starts, so that it makes a store of its own; then they find it."""
    lost, others = nodes[0], nodes[1:]
    for node in others:
        node.process.send_signal(signal.SIGSTOP)
    lost.lose_everything()
    wait_until(lambda: serves(lost.port, "own"), lambda: f"it serves alone:\n{tail(lost.log)}")
    for node in others:
        node.process.send_signal(signal.SIGCONT)
    check_equal(lost.process.wait(30), 1, f"its exit status:\n{tail(lost.log)}")
    said = read_text(lost.log)
    check(f"ringfort join 127.0.0.1:{others[0].port}" in said or f"ringfort join 127.0.0.1:{others[1].port}" in said,
          f"it says what to do:\n{tail(lost.log)}")
    lost.process = spawn(lost.command, lost.log)
    wait_until(lambda: lost.info().get("serving") == "1", lambda: f"it serves again:\n{tail(lost.log)}")
    with Connection(lost.port) as connection:
        check_equal(connection.call("GET", "twin"), b"own", "what was acknowledged")
    count("members_kept_its_own", 1)


def who_lost_its_directory_is_found_by_its_cluster(binary):
    """It had begun alone, or the others that it was started with have left: it does not know today's members."""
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
                check_equal(gone.process.wait(20), 0, "exit status of who has left")  # It would still tell.
            is_found_again(nodes)
            if begins == 1:
                who_has_served_gives_up_nothing(nodes)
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
    run_claims([smart_clients_notice_no_change_of_members,
                who_lost_its_directory_is_found_by_its_cluster], given.ringfort)
    with Cluster(given.ringfort, 4, OPTIONS) as left:
        right = Cluster(given.ringfort, 4, OPTIONS)
        right.base = left.base + 4
        with right:
            run_claims([two_clusters_on_neighbouring_ports_never_merge,
                        two_processes_with_one_id_are_refused_until_one_is_gone,
                        the_original_survives_a_copy_that_was_there_first,
                        who_meets_its_twin_at_one_member_is_refused_by_all,
                        who_was_removed_while_it_was_down_learns_it_and_ends], left, right)


main(body)
