"""Tests that a node notices when its MANIFEST has lost the end of a move, and that a torn record costs no rebuild."""

import os
import struct

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text, run
from chaos.support.resp import served
from chaos.support.waiting import START_S, wait_until
from tests.e2e.disk import data_loss
from tests.support.cases import arguments, main, run_steps

MOVED_S = 120
OPTIONS = {"partitions": 8, "transfer-fill-min-bytes": 1}


def number(node, name):
    with node.connect(START_S) as connection:
        return int(connection.info("all")[name])


def restart(cluster, node):
    """Return what the node has logged until it serves, and check that it has all its records."""
    log_from = len(read_text(node.log))
    node.start()
    node.wait_serving(MOVED_S)
    cluster.wait_all_live()
    run([cluster.binary, "repair", "-p", str(node.port)], MOVED_S)
    check_equal(number(node, "scrub_scan_mismatches"), 0, f"the partitions in which {node.name} lacks records")
    return read_text(node.log)[log_from:]


def refill(cluster):
    """Let each partition lose a replica and get it back. Return the node that has filled the most, after its kill."""
    for n in "2", "3":
        run([cluster.binary, "set-n", "-p", str(cluster[0].port), n], MOVED_S)
    wait_until(lambda: all(number(node, "vnodes_in_cleanup") == 0 for node in cluster), "the drops end", MOVED_S)
    node = max(cluster, key=lambda node: number(node, "fills_completed"))
    check(number(node, "fills_completed") > 0, "no partition was filled")
    node.kill()
    return node


def a_torn_record_after_a_move_costs_no_rebuild(cluster):
    with cluster[0].connect(START_S) as connection:
        for index in range(300):
            served(connection, "SET", f"key{index}", index)
    node = refill(cluster)
    with open(data_loss.manifest(node), "ab") as file:
        file.write(bytes([1, 2, 3, 4, 100, 0, 1]) + bytes(100))  # The header of a record whose sector is missing.
    said = restart(cluster, node)
    check("ended in a torn record" in said and "data loss detected" not in said, said)


def a_manifest_that_ends_before_its_mark_counts_as_data_loss(cluster):
    node = refill(cluster)
    with open(os.path.join(data_loss.store(node), "manifest-mark"), "rb") as file:
        _, size, _ = struct.unpack(">QQQ", file.read())
    os.truncate(data_loss.manifest(node), size - 1)
    said = restart(cluster, node)
    check("the MANIFEST has lost synced records" in said and "data loss detected" in said, said)


def body():
    with Cluster(arguments().ringfort, 3, OPTIONS, long_timeout=True) as cluster:
        steps = [a_torn_record_after_a_move_costs_no_rebuild, a_manifest_that_ends_before_its_mark_counts_as_data_loss]
        run_steps(steps, cluster)


if __name__ == "__main__":
    main(body)
