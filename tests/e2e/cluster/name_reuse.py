"""Tests scaling down and up as a StatefulSet does: a node goes, and later an empty node joins with
the same name and the same addresses. The old data directory is refused whenever it comes back.
"""

import json
import os
import shutil

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, run
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

PARTITIONS = 8
KEYS = 40
CHANGE_S = 120


def join_command(cluster, node):
    return [
        cluster.binary,
        "join",
        f"127.0.0.1:{cluster[0].port}",
        "--node-name",
        node.name,
        "--data-dir",
        node.directory,
        "--client-listen",
        f"127.0.0.1:{node.port}",
        "--cluster-listen",
        "off",
        "--peer-listen",
        f"127.0.0.1:{node.peer_port}",
    ]


def members(node):
    """Return the number of partitions of each member, or None while partitions move."""
    try:
        with node.connect() as connection:
            status = json.loads(connection.call("RF.STATUS", "JSON"))
    except (OSError, TypeError, ValueError):
        return None
    moving = status["partitions_moving"] + status["copies_left"]
    return None if moving else {member["name"]: member["partitions"] for member in status["members"]}


def join(cluster, node):
    os.makedirs(node.directory)
    node.pid, node.command = None, join_command(cluster, node)
    node.start()
    node.wait_serving()
    wait_until(
        lambda: (members(node) or {}).get(node.name) == PARTITIONS * 3 // 4,
        lambda: f"{node.name} takes its share: {members(node)}",
        CHANGE_S,
    )


def call(node, *command):
    """Repeat an idempotent command until it succeeds."""

    def attempt():
        with node.connect() as connection:
            reply = connection.call(*command)
        return [reply] if reply is None or reply == "OK" or isinstance(reply, bytes) else None

    return wait_until(attempt, f"{command} succeeds on {node.name}")[0]


def write(node, word):
    for key in range(KEYS):
        call(node, "SET", f"key:{key}", word)


def check_values(node, word):
    check_equal({call(node, "GET", f"key:{key}") for key in range(KEYS)}, {word.encode()}, f"values at {node.name}")


def check_refused(cluster, node, directory):
    """Start `node` on an old directory, with the command by which a new node joins."""
    status, message = exit_of([*join_command(cluster, node), "--data-dir", directory])
    check(
        status == 2 and "has left this cluster or was removed" in message and "empty data-dir" in message,
        f"the old directory of {node.name} is refused: status {status}, {message}",
    )


def set_aside(node, suffix):
    return shutil.move(node.directory, node.directory + suffix)


def a_removed_initial_member_is_succeeded_by_an_empty_node(cluster):
    """The old directory knows nothing of its removal, nor of any other change."""
    node = cluster[3]
    write(cluster[0], "first")
    node.kill()
    wait_until(lambda: cluster[0].live_count() == 3 and cluster[1].live_count() == 3, "its exit is detected")
    run([cluster.binary, "remove", "-p", str(cluster[0].port), node.name], CHANGE_S)
    old = set_aside(node, ".first")
    write(cluster[0], "second")
    check_refused(cluster, node, old)
    check(node.name not in wait_until(lambda: members(cluster[0]), "no partition moves"), "nothing has joined")
    join(cluster, node)
    check_values(node, "second")


def a_node_that_has_left_joins_again_and_no_old_directory_takes_its_place(cluster):
    node = cluster[3]
    node.kill()
    unaware = shutil.copytree(node.directory, node.directory + ".unaware", ignore=shutil.ignore_patterns("ballast"))
    node.start()
    node.wait_serving()
    run([cluster.binary, "leave", "-p", str(cluster[0].port), node.name], CHANGE_S)
    wait_until(lambda: not node.is_running(), f"{node.name} stops by itself")
    left = set_aside(node, ".left")
    write(cluster[0], "third")
    join(cluster, node)
    node.kill()
    for directory in (left, unaware, node.directory + ".first"):
        check_refused(cluster, node, directory)
    node.start()
    node.wait_serving()
    cluster.wait_all_live()
    cluster[1].kill()  # Some quorums now need the new node.
    check_values(node, "third")


def run_all():
    with Cluster(arguments().ringfort, 4, {"partitions": PARTITIONS}, long_timeout=True) as cluster:
        cluster.wait_all_live()
        return run_steps(
            [
                a_removed_initial_member_is_succeeded_by_an_empty_node,
                a_node_that_has_left_joins_again_and_no_old_directory_takes_its_place,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(run_all)
