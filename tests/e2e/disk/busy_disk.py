"""Tests that a disk is judged by the time of its own reads, and not by the node's queue or the length of a scan.

    python3 -m tests.e2e.disk.busy_disk RINGFORT VOLUME_LIBRARY

The first of three nodes runs with tests/e2e/lib/volume.c. The timeout is long, so that the speed of the machine does
not matter. slow_disk.py tests the syncs.
"""

import contextlib
import ctypes
import json
import mmap
import os
import random
import threading

from chaos.nodes import sanitizer_library
from chaos.support.checks import check, check_equal
from chaos.support.cluster import LONG_TIMEOUT_MS, Cluster
from chaos.support.processes import read_text, run
from chaos.support.resp import served
from chaos.support.waiting import START_S, wait_until
from tests.support.cases import arguments, main, run_steps

OPTIONS = {"partitions": 16, "cache-bytes": "1mb", "memory-bytes": "1gb"}
KEYS_COUNT = 6000
LIMIT_US = LONG_TIMEOUT_MS * 1000 // 8
# The 16 reads that a node runs at once take an eighth of the limit, and a queue of 500 takes four times the limit.
TURN_US = LIMIT_US // 128
BUSY_READS = 1500  # The volume needs over seven seconds for them.
HANG_US = 1 << 60


class Volume(ctypes.Structure):
    """struct volume of volume.c."""

    _fields_ = [(name, ctypes.c_uint64) for name in ("turn_us", "delay_us", "reads_count")]


def status(node):
    with node.connect(START_S) as connection:
        return json.loads(connection.call("RF.STATUS", "JSON"))


def has_alert(node):
    return any(alert["kind"] == "disk_hung" for alert in status(node)["alerts"])


def wait_healthy(cluster):
    for node in cluster.nodes:
        wait_until(lambda node=node: status(node)["safe_to_restart"], f"{node.name} is safe to restart")
    wait_until(lambda: status(cluster[0])["accepts_traffic"], "n1 accepts traffic")


@contextlib.contextmanager
def repeating(node, clients_count, commands):
    """Send pipelines of commands() meanwhile. A busy node may shed some, so the replies are not checked."""
    done = threading.Event()

    def work():
        with node.connect(START_S) as connection:
            while not done.is_set():
                connection.pipeline(commands())

    threads = [threading.Thread(target=work) for _ in range(clients_count)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()


def cold_reads(count):
    return lambda: [("GET", f"key{random.randrange(KEYS_COUNT)}") for _ in range(count)]


def check_tolerated(cluster, volume, begin):
    volume.turn_us = TURN_US
    with repeating(cluster[0], 8, cold_reads(100)):
        begin()
        wanted = volume.reads_count + BUSY_READS
        wait_until(lambda: volume.reads_count >= wanted, "the volume is kept busy", 4 * START_S)
        volume.turn_us = 0
    check("hangs or is too slow" not in read_text(cluster[0].log), "n1 blames its disk")


def check_avoided(cluster, volume, delay_us, commands):
    volume.delay_us = delay_us
    with repeating(cluster[0], 1, commands):
        try:
            wait_until(lambda: has_alert(cluster[1]), "n2 has the alert")
            wait_until(lambda: not status(cluster[0])["accepts_traffic"], "n1 accepts no traffic")
        finally:
            volume.delay_us = 0
    wait_healthy(cluster)


def a_long_queue_of_reads_is_tolerated(cluster, volume):
    check_tolerated(cluster, volume, lambda: None)


def long_scans_of_a_join_are_tolerated(cluster, volume):
    check_tolerated(cluster, volume, cluster.add_node)
    wait_healthy(cluster)


def reads_that_take_a_seventh_of_the_timeout_are_avoided(cluster, volume):
    check_avoided(cluster, volume, LIMIT_US * 8 // 7, cold_reads(1))


def a_read_that_hangs_inside_a_scan_is_avoided(cluster, volume):
    check_avoided(cluster, volume, HANG_US, lambda: [("KEYS", "absent*")])


def load(cluster):
    with cluster[0].connect(START_S) as connection:
        served(connection, "SET", "key0", "")
        for first in range(0, KEYS_COUNT, 100):
            replies = connection.pipeline([("SET", f"key{first + i}", os.urandom(2000)) for i in range(100)])
            check_equal(set(map(str, replies)), {"OK"}, "the replies to the load")
    run([cluster.binary, "compact", "-p", str(cluster[0].port)])


def restart_on_volume(cluster, library):
    node, path = cluster[0], os.path.join(cluster.root, "volume")
    with open(path, "w+b") as file:
        file.truncate(ctypes.sizeof(Volume))
        volume = Volume.from_buffer(mmap.mmap(file.fileno(), 0))
    libraries = filter(None, [sanitizer_library(cluster.binary), library])
    node.terminate()
    command = wait_until(node.start_command, "the demo prints the command of n1")
    node.launch(["env", f"RINGFORT_VOLUME_FILE={path}", f"LD_PRELOAD={' '.join(libraries)}", *command])
    node.wait_serving()
    wait_healthy(cluster)
    return volume


def body():
    given = arguments("volume")
    with Cluster(given.ringfort, 3, OPTIONS, long_timeout=True) as cluster:
        load(cluster)
        steps = [
            a_long_queue_of_reads_is_tolerated,
            long_scans_of_a_join_are_tolerated,
            reads_that_take_a_seventh_of_the_timeout_are_avoided,
            a_read_that_hangs_inside_a_scan_is_avoided,
        ]
        run_steps(steps, cluster, restart_on_volume(cluster, given.volume))


if __name__ == "__main__":
    main(body)
