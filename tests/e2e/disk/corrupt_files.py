"""Checks that a changed bit in a table file costs only the damaged records, on any number of nodes."""

import glob
import os
import pathlib
import random
import re
import shutil

from chaos.support.checks import Failed, check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run
from chaos.support.resp import Error, served
from chaos.support.waiting import wait_until
from tests.e2e.disk import data_loss
from tests.support.cases import arguments, main, run_cases

HEALED_S = 120
OPTIONS = {"partitions": 16}
# Each value fills a block, and is incompressible, so that it can be found in a file.
VALUES = {f"key{i}": random.Random(i).randbytes(4000) for i in range(40)}


def fill(node, w):
    with node.connect(30) as connection:
        for key, value in VALUES.items():
            served(connection, "RF.WITH", "W", w, "SET", key, value)


def compact(node):
    """Return whether the node could compact its store."""
    return exit_of([node.cluster.binary, "compact", "-p", str(node.port)], HEALED_S)[0] == 0


def change_bit(node, key, value=None):
    value = value or VALUES[key]
    check(compact(node), f"{node.name} writes its table files")
    for path in sorted(glob.glob(os.path.join(data_loss.store(node), "*.sst")), reverse=True):
        with open(path, "rb") as file:
            at = file.read().find(value[100:140])
        if at >= 0:
            data_loss.patch(path, at, bytes([value[100] ^ 1]))
            return
    raise Failed(f"{key} is in no table file of {node.name}")


def change_bit_in_family(node, family):
    """Damage the first block of the stopped node's table files of a column family."""
    paths = [
        path for path in pathlib.Path(data_loss.store(node)).glob("*.sst") if b"name" + family in path.read_bytes()
    ]
    check(paths, f"{node.name} has a table file of {family}")
    for path in paths:
        data_loss.patch(str(path), 5, bytes([path.read_bytes()[5] ^ 1]))


def unreadable_keys(node, *terms):
    """Return the keys whose GET fails. All others must have their values."""
    with node.connect(30) as connection:
        replies = {key: connection.call(*terms, "GET", key) for key in VALUES}
    for key, reply in replies.items():
        check(isinstance(reply, Error) or reply == VALUES[key], f"{key} is absent or wrong")
    return [key for key, reply in replies.items() if isinstance(reply, Error)]


def is_ready(node):
    try:
        with node.connect() as connection:
            return connection.info()["ready"] == "1"
    except OSError:
        return False


def takes_traffic(node):
    return exit_of([node.cluster.binary, "status", "--check", "traffic", "-p", str(node.port)])[0] == 0


def is_set_aside(node):
    return "replaced by an empty one" in read_text(node.log)


def has_given_up_data(node):
    return is_set_aside(node) or "this node drops them" in read_text(node.log)


def wait_healed(cluster, damaged):
    wait_until(
        lambda: all(map(has_given_up_data, damaged)) and all(map(is_ready, cluster)), "the stores are rebuilt", HEALED_S
    )


def joined_nodes_and_their_founder_heal_in_turn(binary):
    """No node has all members in its options. A compaction finds one changed bit, and the others are latent."""
    with Cluster(binary, 1, {**OPTIONS, "n": 3, "r": 2, "w": 2}, long_timeout=True) as cluster:
        cluster.add_node()
        cluster.add_node()

        def has_all_partitions(node):
            with node.connect() as connection:
                info = connection.info()
            return (info["partitions"], info["partitions_moving"]) == ("16", "0")

        wait_until(lambda: all(map(has_all_partitions, cluster)), "the joins have ended", HEALED_S)
        fill(cluster[0], 3)
        for node, key in zip(cluster, VALUES):
            change_bit(node, key)
        check(not compact(cluster[2]), "the compaction meets the changed bit")
        wait_healed(cluster, cluster.nodes)
        wait_until(lambda: not unreadable_keys(cluster[0], "RF.WITH", "R", 3), "all replicas can read all keys")
        fill(cluster[0], 3)


def a_rebuild_that_could_lose_a_write_names_its_partition(binary):
    """The only remaining copy of key1 is corrupt, and a compaction has failed on it."""
    with Cluster(binary, 3, OPTIONS, long_timeout=True) as cluster:
        absent, source, wiped = cluster.nodes
        absent.terminate()
        fill(source, 2)
        change_bit(source, "key1")
        check(not compact(source), "the compaction meets the changed bit")
        with source.connect(30) as connection:
            check_equal(served(connection, "SET", "later", "1"), "OK", "a write that needs the corrupt store")
        source.kill()
        wiped.terminate()
        shutil.rmtree(data_loss.store(wiped))
        for node in cluster:
            node.start()
        alert = wait_until(
            lambda: re.search(
                r"in partition 8: .*`ringfort (repair .*?)`", exit_of([binary, "status", "-p", str(wiped.port)])[1]
            ),
            "an alert",
            HEALED_S,
        )
        wait_until(lambda: all(map(takes_traffic, cluster)), "one partition keeps the clients from no node", HEALED_S)
        wait_until(lambda: unreadable_keys(wiped) == ["key1"], "only the damaged key is unreadable")
        check(not has_given_up_data(source), "the source keeps its data")
        run([binary, *alert[1].split(), "-p", str(wiped.port)], HEALED_S, check_status=False)
        wait_healed(cluster, [source])
        with source.connect(30) as connection:
            for key, value in {**VALUES, "key1": None, "later": b"1"}.items():
                check_equal(served(connection, "RF.WITH", "R", 3, "GET", key), value, key)


def corrupt_logs_cost_no_record(binary):
    """The only two nodes that have the keys find their dot logs corrupt when they start."""
    with Cluster(binary, 3, OPTIONS, long_timeout=True) as cluster:
        absent, *damaged = cluster.nodes
        absent.terminate()
        fill(damaged[0], 2)
        for node in damaged:
            node.kill()
        for node in damaged:  # A start moves the write-ahead log into table files.
            node.start()
            wait_until(lambda: "boot 2" in read_text(node.log), f"{node.name} has opened its store")
            node.kill()
            change_bit_in_family(node, b"log")
        for node in cluster:
            node.start()
        wait_healed(cluster, damaged)
        wait_until(lambda: not unreadable_keys(absent, "RF.WITH", "R", 3), "all replicas can read all keys")


def corrupt_hints_cost_no_record(binary):
    """The store stays while a member is down, and its quorums need it."""
    with Cluster(binary, 4, {**OPTIONS, "consistency": "quorum", "sloppy-quorum": "yes"}, long_timeout=True) as cluster:
        absent, damaged = cluster[0], cluster[1]
        absent.terminate()

        def has_hints():
            fill(damaged, 2)
            with damaged.connect() as connection:
                return connection.info("everything")["hints_pending"] != "0"

        wait_until(has_hints, "a hint is stored")
        check(compact(damaged), "the hints are in a table file")
        damaged.terminate()
        change_bit_in_family(damaged, b"hint")
        damaged.start()
        wait_until(lambda: not unreadable_keys(cluster[2]), "all keys can be read")
        check(not is_set_aside(damaged), "the store stays")
        absent.start()
        wait_healed(cluster, [damaged])


if __name__ == "__main__":
    main(
        lambda: run_cases(
            [
                joined_nodes_and_their_founder_heal_in_turn,
                a_rebuild_that_could_lose_a_write_names_its_partition,
                corrupt_logs_cost_no_record,
                corrupt_hints_cost_no_record,
            ],
            arguments().ringfort,
        )
    )
