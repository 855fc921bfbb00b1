"""Tests nodes as an orchestrator runs them: all have the same options, from the environment, and keep their directories."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import END_WITH_PARENT, exit_of, read_text, run, stop, tail
from chaos.support.resp import Connection, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

CHANGE_S = 120


class Nodes:
    def __init__(self, binary, directory, initial_count=3):
        directory.mkdir(exist_ok=True)
        self.initial_count = initial_count
        self.binary, self.directory, self.base = binary, directory, reserve_ports()
        self.nodes = [Node(f"n{index}", directory / f"n{index}.log") for index in range(5)]
        self.password = directory / "password"

    def start(self, index, run_id="first", prefix=END_WITH_PARENT, **more):
        options = {
            "NODE_NAME": f"n{index}",
            "DATA_DIR": self.directory / f"n{index}",
            "PARTITIONS": 8,
            "REJOIN_ID": run_id,
            "CLIENT_LISTEN": f"127.0.0.1:{self.base + index}",
            "PEER_LISTEN": f"127.0.0.1:{self.base + 1000 + index}",
            "JOIN": f"127.0.0.1:{self.base + 1},127.0.0.1:{self.base}",
            "REQUIREPASS_FILE": self.password,
            "SECRET_FILE": self.password,
            "INITIAL_MEMBERS": ",".join(
                f"n{each}@127.0.0.1:{self.base + 1000 + each}" for each in range(self.initial_count)
            ),
            "PORT": "tcp://10.96.0.5:6379",
            "SERVICE_HOST": "10.96.0.5",  # Kubernetes adds these two.
            **more,
        }
        self.nodes[index].launch(
            [self.binary, "server"],
            prefix,
            env={**os.environ, **{f"RINGFORT_{name}": str(value) for name, value in options.items()}},
        )

    def command(self, subcommand, *more, index=0):
        return [
            "env",
            f"RINGFORT_PASSWORD_FILE={self.password}",
            self.binary,
            subcommand,
            "-p",
            str(self.base + index),
            *more,
        ]

    def call(self, index, *command):
        with Connection(self.base + index) as connection:
            served(connection, "AUTH", read_text(self.password).strip())
            return served(connection, *command)

    def racks(self):
        return {member["name"]: member["rack"] for member in json.loads(self.call(0, "RF.STATUS", "JSON"))["members"]}

    def settle(self, count):
        for index in range(count):
            status, _ = exit_of(self.command("status", "--wait", str(CHANGE_S), index=index), 2 * CHANGE_S)
            check_equal(status, 0, f"{tail(self.nodes[index].log)}\nthe status of n{index}")
        run(self.command("rebalance"), CHANGE_S)
        check_equal(sorted(self.racks()), [f"n{index}" for index in range(count)], "the members")

    def close(self):
        for node in self.nodes:
            if node.process is not None:
                stop(node.process)
                remove_data(self.directory / node.name)
        for node in self.nodes:
            node.check_log()


def a_secret_is_created_once(nodes):
    other = nodes.directory / "other"
    run([nodes.binary, "create-secret", nodes.password])
    text = read_text(nodes.password)
    run([nodes.binary, "create-secret", nodes.password, other])
    check_equal(
        (read_text(nodes.password), len(text), nodes.password.stat().st_mode & 0o777), (text, 49, 0o600), "the file"
    )
    check(read_text(other) not in ("", text), "each file has its own secret")
    check_equal(
        exit_of([nodes.binary, "create-secret", str(other / "below")])[0], 1, "the status for an impossible path"
    )


def a_bad_or_misspelled_variable_is_named(nodes):
    status, message = exit_of(["env", "RINGFORT_SYNC=never", "RINGFORT_NODENAME=a", nodes.binary, "server"])
    check(
        status == 2 and "RINGFORT_SYNC: sync must be" in message and "did you mean RINGFORT_NODE_NAME?" in message,
        message,
    )


def the_first_process_of_a_container_stops_while_it_waits_to_join(nodes):
    unshare = ["unshare", "--pid", "--fork", "--kill-child", *(["--map-root-user"] if os.geteuid() else [])]
    if exit_of([*unshare, "true"])[0] != 0:
        # Excuse: The case that needs a PID namespace passes without running if the machine allows none.
        print("skipped: this machine allows no PID namespace")
        return
    node = nodes.nodes[4]
    nodes.start(4, prefix=[*END_WITH_PARENT, *unshare])
    wait_until(lambda: "to admit this node" in read_text(node.log), "n4 waits to join")
    wait_until(lambda: "pid 1:" in read_text(node.log), "n4 is the first process")
    os.kill(int(read_text(f"/proc/{node.pid}/task/{node.pid}/children")), signal.SIGTERM)
    node.wait_end(status=128 + signal.SIGTERM)


def the_initial_members_create_the_cluster(nodes):
    for index in range(3):
        nodes.start(index)
    nodes.settle(3)
    nodes.call(0, "SET", "key", "value")
    check("environment variable" not in read_text(nodes.nodes[0].log), "the variables of Kubernetes cause no warning")


def lose_directory(nodes, **options):
    """Start n0 with an empty directory. It must join."""
    nodes.nodes[0].terminate()
    shutil.rmtree(nodes.directory / "n0")
    nodes.nodes[0].check_log()
    nodes.nodes[0].log.unlink()
    nodes.start(0, **options)
    nodes.settle(3)
    check_equal(nodes.call(0, "GET", "key"), b"value", "GET")
    wait_until(lambda: "to admit this node" in read_text(nodes.nodes[0].log), "n0 has joined")


def an_initial_member_can_return_by_a_join_to_the_first_configuration(nodes):
    lose_directory(nodes, INITIAL_MEMBERS="")


def an_initial_member_with_a_lost_directory_finds_the_cluster(nodes):
    lose_directory(nodes)


def the_first_configuration_restores_one_of_two_members(nodes):
    with contextlib.closing(Nodes(nodes.binary, nodes.directory / "pair", 2)) as pair:
        shutil.copy(nodes.password, pair.password)
        for index in range(2):
            pair.start(index)
        pair.settle(2)
        pair.nodes[0].terminate()
        shutil.rmtree(pair.directory / "n0")
        pair.start(0)
        pair.settle(2)


def names_can_be_appended_before_their_nodes_join(nodes):
    with contextlib.closing(Nodes(nodes.binary, nodes.directory / "grown", 1)) as grown:
        shutil.copy(nodes.password, grown.password)
        grown.start(0)
        grown.settle(1)
        grown.call(0, "SET", "key", "value")
        grown.nodes[0].terminate()
        grown.initial_count = 3
        grown.start(0)
        grown.settle(1)
        for index in (1, 2):
            grown.start(index)
        grown.settle(3)
        check_equal(grown.call(2, "GET", "key"), b"value", "GET")


def one_initial_member_with_data_prevents_a_second_cluster(nodes):
    with contextlib.closing(Nodes(nodes.binary, nodes.directory / "five", 5)) as five:

        def cluster_ids(index):
            return re.findall(r"member \d of 5, cluster (\w+)", read_text(five.nodes[index].log))

        shutil.copy(nodes.password, five.password)
        for index in range(5):
            five.start(index)
        five.settle(5)
        for node in five.nodes:
            node.kill()
        for index in range(3):  # These include all addresses of `join`.
            remove_data(five.directory / f"n{index}")
        for index in range(5):
            five.start(index)
        wait_until(lambda: len(cluster_ids(0)) == 2, "n0 belongs to a cluster again", CHANGE_S)
        check_equal(*cluster_ids(0), "the cluster of n0")


def other_nodes_join(nodes):
    for index in (3, 4):
        nodes.start(index)
    nodes.settle(5)


def a_node_takes_another_rack_of_its_region(nodes):
    for index, rack in ((1, "b"), (2, "far/c")):
        nodes.nodes[index].terminate()
        nodes.start(index, RACK=rack)
        nodes.settle(5)
    wait_until(lambda: nodes.racks()["n1"] == "b", "n1 is in rack b")
    check_equal(nodes.racks()["n2"], "", "the rack of the node that names another region")


def a_list_that_leaves_too_few_hosts_changes_nothing(nodes):
    status, message = exit_of(nodes.command("leave", "n2,n3,n4"))
    check(status == 2 and "2 hosts would remain" in message, message)
    nodes.settle(5)


def the_nodes_of_a_list_leave_and_the_command_can_be_repeated(nodes):
    for _ in range(2):
        run(nodes.command("leave", "--except", "n0,n1,n2", "n0,n1,n2,n3,n4,never-joined"), CHANGE_S)
    check_equal(
        exit_of(nodes.command("leave", "never-joined"))[0], 1, "the status for an unknown name without --except"
    )
    run(nodes.command("leave", "--except", "n0,n1", "n1", index=9))  # No node listens there, and none is needed.
    for index in (3, 4):
        nodes.nodes[index].wait_end()
    nodes.settle(3)


def a_node_that_has_left_returns_only_with_another_rejoin_id(nodes):
    nodes.start(3)
    nodes.nodes[3].wait_end(status=2)
    nodes.start(3, "second")
    nodes.settle(4)
    check_equal(
        [path.name for path in (nodes.directory / "n3").glob("store*")],
        ["store"],
        "the stores after a complete handoff",
    )
    check_equal(nodes.call(3, "GET", "key"), b"value", "GET")


def the_store_of_a_removed_node_is_kept(nodes):
    nodes.nodes[3].kill()
    wait_until(lambda: exit_of(nodes.command("remove", "n3"), CHANGE_S)[0] == 0, "n3 is removed", CHANGE_S)
    nodes.start(3, "third")
    nodes.nodes[3].wait_end(status=1)  # It learns of its removal only now.
    nodes.start(3, "third")
    nodes.settle(4)
    check_equal(len(list((nodes.directory / "n3").glob("store.left-*"))), 1, "the stores that were moved aside")


def a_cluster_works_over_ipv6(first):
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        # Excuse: The case that needs IPv6 passes without running if the machine lacks it.
        print("skipped: this machine has no IPv6")
        return
    with contextlib.closing(Nodes(first.binary, first.directory / "ipv6")) as nodes:
        peers = [f"[::1]:{nodes.base + 1000 + index}" for index in range(4)]
        run([nodes.binary, "create-secret", nodes.password])
        for count in (3, 4):
            for index in range(count) if count == 3 else [3]:
                nodes.start(
                    index,
                    JOIN=f"[::1]:{nodes.base}",
                    ADVERTISE_PEER=peers[index],
                    CLIENT_LISTEN=f"[::]:{nodes.base + index}",
                    ADVERTISE_CLIENT=f"[::1]:{nodes.base + index}",
                    PEER_LISTEN=peers[index].replace("::1", "::"),
                    INITIAL_MEMBERS=",".join(f"n{each}@{peers[each]}" for each in range(3)),
                )
            nodes.settle(count)
        check_equal(
            (nodes.call(0, "SET", "key", "value"), nodes.call(3, "GET", "key")), ("OK", b"value"), "SET and GET"
        )
        run(nodes.command("status", "-h", "::1"))


def body():
    with tempfile.TemporaryDirectory(prefix="ringfort-e2e-") as name, contextlib.closing(
        Nodes(arguments().ringfort, pathlib.Path(name))
    ) as nodes:
        run_steps(
            [
                a_secret_is_created_once,
                a_bad_or_misspelled_variable_is_named,
                the_first_process_of_a_container_stops_while_it_waits_to_join,
                the_initial_members_create_the_cluster,
                an_initial_member_can_return_by_a_join_to_the_first_configuration,
                an_initial_member_with_a_lost_directory_finds_the_cluster,
                the_first_configuration_restores_one_of_two_members,
                names_can_be_appended_before_their_nodes_join,
                one_initial_member_with_data_prevents_a_second_cluster,
                other_nodes_join,
                a_node_takes_another_rack_of_its_region,
                a_list_that_leaves_too_few_hosts_changes_nothing,
                the_nodes_of_a_list_leave_and_the_command_can_be_repeated,
                a_node_that_has_left_returns_only_with_another_rejoin_id,
                the_store_of_a_removed_node_is_kept,
                a_cluster_works_over_ipv6,
            ],
            nodes,
        )


if __name__ == "__main__":
    main(body)
