"""Checks the drops of partitions that have left a node, also across kill -9, and of those in a corrupt file."""

import contextlib
import glob
import os
import pathlib
import random

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text, run
from chaos.support.resp import Error, served
from chaos.support.waiting import wait_until
from tests.e2e.disk import corrupt_files, data_loss
from tests.support.cases import arguments, main, run_steps

MOVED_S = 120
# A partition is several table files wide.
OPTIONS = {"partitions": 8, "write-buffer-bytes": 128 << 10, "transfer-fill-min-bytes": 1}
VALUES = {f"filler{i}": random.Random(i).randbytes(2000) for i in range(3000)}


def number(node, name):
    with node.connect(30) as connection:
        return int(connection.info("all")[name])


def table_files(node):
    return glob.glob(os.path.join(data_loss.store(node), "*.sst"))


def table_bytes(node):
    total = 0
    for path in table_files(node):
        with contextlib.suppress(FileNotFoundError):
            total += os.path.getsize(path)
    return total


def check_values(node):
    with node.connect(30) as connection:
        replies = connection.pipeline([("RF.WITH", "R", 3, "GET", key) for key in VALUES])
        for (key, value), reply in zip(VALUES.items(), replies):
            if isinstance(reply, Error):
                reply = served(connection, "RF.WITH", "R", 3, "GET", key)
            check(reply == value, f"the value of {key}")


def the_keys_are_in_table_files(cluster, _):
    with cluster[0].connect(30) as connection:
        replies = connection.pipeline([("RF.WITH", "W", 3, "SET", key, value) for key, value in VALUES.items()])
        for (key, value), reply in zip(VALUES.items(), replies):
            if reply != "OK":
                served(connection, "RF.WITH", "W", 3, "SET", key, value)
    for node in cluster:
        check(corrupt_files.compact(node), f"{node.name} compacts its store")


def a_killed_node_finishes_its_drops(cluster, _):
    full = {node: table_bytes(node) for node in cluster}
    killed = cluster[1]
    cluster.add_node("--transfer-fill-min-bytes", "1")
    wait_until(lambda: number(killed, "cleanup_keys_deleted") > 0, "a drop begins", MOVED_S)
    killed.kill()
    killed.start()
    killed.wait_serving()

    def has_settled(node):
        return [number(node, name) for name in ("partitions", "partitions_moving", "vnodes_in_cleanup")] == [6, 0, 0]

    wait_until(lambda: all(map(has_settled, cluster)), "the drops have ended", MOVED_S)
    for node, size in full.items():
        wait_until(lambda: table_bytes(node) < 0.85 * size, f"{node.name} frees a quarter of its space", MOVED_S)
    check_values(killed)


def a_corrupt_file_costs_only_its_partitions(cluster, _):
    node = cluster[0]
    check(corrupt_files.compact(node), "n1 compacts its store")
    stored = b"".join(pathlib.Path(path).read_bytes() for path in table_files(node))
    key = next(key for key, value in VALUES.items() if value[100:140] in stored)
    corrupt_files.change_bit(node, key, VALUES[key])
    check(not corrupt_files.compact(node), "the compaction meets the changed bit")
    wait_until(lambda: "boot 2" in read_text(node.log), "n1 drops the partitions and restarts", MOVED_S)
    wait_until(lambda: all(map(corrupt_files.is_ready, cluster)), "the partitions are rebuilt", MOVED_S)
    check(not corrupt_files.is_set_aside(node), "n1 keeps its store")
    check(1 <= number(node, "scrub_rebuilds_completed") <= 3, "only the partitions of one file are rebuilt")
    check(number(node, "fills_completed") > 0, "they are filled")
    check(corrupt_files.compact(node), "the corrupt file is gone")
    check_values(node)


def each_key_has_three_records(cluster, given):
    cluster.stop()
    count = 0
    for node in cluster:
        output = run([given.store_dump, data_loss.store(node), "filler"])
        count += next(int(line.split()[2]) for line in output.splitlines() if line.startswith("data"))
    check_equal(count, 3 * len(VALUES), "the records on all disks")


def body():
    given = arguments("store_dump")
    with Cluster(given.ringfort, 3, OPTIONS, long_timeout=True) as cluster:
        steps = [
            the_keys_are_in_table_files,
            a_killed_node_finishes_its_drops,
            a_corrupt_file_costs_only_its_partitions,
            each_key_has_three_records,
        ]
        run_steps(steps, cluster, given)


if __name__ == "__main__":
    main(body)
