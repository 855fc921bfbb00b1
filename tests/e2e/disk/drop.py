"""Checks that nodes drop the partitions that have left them, and free their space, although they are killed meanwhile."""

import contextlib
import glob
import os
import random

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.e2e.disk import corrupt_files, data_loss
from tests.support.cases import arguments, main, run_steps

MOVED_S = 120
# A partition is several table files wide.
OPTIONS = {"partitions": 8, "write-buffer-bytes": 128 << 10}
VALUES = {f"filler{i}": random.Random(i).randbytes(2000) for i in range(3000)}


def number(node, name):
    with node.connect(30) as connection:
        return int(connection.info("all")[name])


def table_bytes(node):
    total = 0
    for path in glob.glob(os.path.join(data_loss.store(node), "*.sst")):
        with contextlib.suppress(FileNotFoundError):
            total += os.path.getsize(path)
    return total


def check_values(node):
    with node.connect(30) as connection:
        for key, value in VALUES.items():
            check(served(connection, "RF.WITH", "R", 3, "GET", key) == value, f"the value of {key}")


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
    cluster.add_node()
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
        steps = [the_keys_are_in_table_files, a_killed_node_finishes_its_drops, each_key_has_three_records]
        run_steps(steps, cluster, given)


if __name__ == "__main__":
    main(body)
