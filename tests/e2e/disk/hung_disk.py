"""Tests that a node keeps answering while its disk hangs, gives up its clients, and returns.

    python3 -m tests.e2e.disk.hung_disk RINGFORT STALL_LIBRARY

The first node has its data and its log on a real device. Where none can be mounted, it runs with tests/bench/stall.c,
which blocks only syncs.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import urllib.request

from chaos.support.checks import check, check_equal
from chaos.support.cluster import LONG_TIMEOUT_MS, Cluster
from chaos.support.device import Device
from chaos.support.node import note_of
from chaos.support.processes import read_text, run
from chaos.support.resp import Error, encode, served
from chaos.support.waiting import START_S, wait_until
from tests.support.cases import arguments, main, run_steps

OPTIONS = {"partitions": 16, "write-buffer-bytes": "4mb", "memory-bytes": "256mb"}
KEYS_COUNT = 200


class StalledSyncs:
    """The substitute for a Device."""

    def __init__(self, path):
        self.file = pathlib.Path(path)

    def hang(self):
        self.file.touch()

    def restore(self):
        self.file.unlink(missing_ok=True)

    close = restore


class HangingCluster(Cluster):
    """A cluster whose first node has a disk that can hang."""

    def __init__(self, given, nodes, options):
        super().__init__(given.ringfort, nodes, options, long_timeout=True)
        self.stall_library = given.stall
        self.disk = None

    def start(self):
        super().start()
        node = self[0]
        node.terminate()
        command = wait_until(node.start_command, "the demo prints the command of n1")
        original = shutil.move(node.directory, os.path.join(self.root, "original"))
        self.disk = Device.mount(node.directory)
        shutil.copytree(original, node.directory, dirs_exist_ok=True)
        if self.disk is None:
            print("no device can be mounted, so only syncs will hang", flush=True)
            self.disk = StalledSyncs(os.path.join(self.root, "stall"))
            first = re.findall(r"=> (\S*libasan\.so\S*)", run(["ldd", self.binary]))  # libasan must be preloaded first.
            preload = " ".join([*first, self.stall_library])
            command = ["env", f"RINGFORT_STALL_FILE={self.disk.file}", f"LD_PRELOAD={preload}", *command]
        node.launch(command)
        node.wait_serving()

    def print_logs(self):
        if self.disk is not None:
            self.disk.restore()  # The log is on the disk.
        super().print_logs()

    def stop(self):
        self.disk.restore()
        super().stop()

    def clean_up(self):
        if self.disk is not None:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(note_of(self[0].directory))
            self.disk.close()
        super().clean_up()


def status(node):
    with node.connect() as connection:
        return json.loads(connection.call("RF.STATUS", "JSON"))


def wait_healthy(cluster):
    for index in range(3):
        wait_until(lambda: status(cluster[index])["safe_to_restart"], f"n{index + 1} is safe to restart")


def an_idle_node_notices_the_hang(cluster):
    wait_healthy(cluster)
    cluster.disk.hang()
    wait_until(lambda: not status(cluster[0])["accepts_traffic"], "n1 accepts no traffic")
    wait_until(lambda: "disk_hung" in [alert["kind"] for alert in status(cluster[1])["alerts"]], "n2 has the alert")


def only_that_node_may_restart(cluster):
    wait_until(lambda: "n1 cannot store" in status(cluster[1])["not_safe_to_restart"], "n2 names n1")
    wait_until(lambda: status(cluster[0])["safe_to_restart"], "n1 is safe to restart")


def the_node_passes_its_requests_on(cluster):
    with cluster[0].connect(60) as hung, cluster[1].connect(60) as other:
        check_equal(served(other, "INCR", "key"), 1, "a write through n2")
        check_equal(served(hung, "GET", "key"), b"1", "a read through n1")
        check_equal(served(hung, "INCR", "key"), 2, "a transaction through n1")


def large_writes_do_not_block_the_node(cluster):
    """The values would fill all write buffers, and make the store enable blob files, which needs a sync."""
    with cluster[0].connect(60) as hung:
        for index in range(32):
            served(hung, "SET", f"large{index}", os.urandom(500_000))
        check_equal(served(hung, "STRLEN", "large0"), 500_000, "a large value")


def the_node_reports_its_state(cluster):
    node = cluster[0]
    with node.connect(START_S) as connection:
        for _ in range(100):
            served(connection, "CONFIG", "SET", "loglevel", "notice")  # Each is written to the audit log.
        check("used_memory" in connection.info("everything"), "INFO answers")
    check("disk_hung" in [alert["kind"] for alert in status(node)["alerts"]], "n1 has the alert")
    with urllib.request.urlopen(f"http://127.0.0.1:{node.port + 2000}/metrics", timeout=START_S) as response:
        check(b"ringfort_" in response.read(), "HTTP answers")


def the_node_returns_by_itself(cluster):
    cluster.disk.restore()
    wait_until(lambda: "the disk of this node hangs" in read_text(cluster[0].log), "n1 logs the reason")
    wait_until(lambda: status(cluster[0])["accepts_traffic"], "n1 accepts traffic")
    wait_healthy(cluster)


def a_single_node_refuses_writes_once_its_queue_is_full(cluster):
    """No other node can take the requests. Together, the values are larger than the node's memory."""
    node, is_synced = cluster[0], cluster.options["sync"] == "always"
    with node.connect(START_S) as connection:
        for index in range(KEYS_COUNT):
            served(connection, "SET", f"key{index}", index)
        served(connection, "CONFIG", "SET", "request-timeout-ms", 200)
        cluster.disk.hang()
        value = os.urandom(1_000_000)
        for batch in range(40):
            with contextlib.ExitStack() as stack:
                writers = [stack.enter_context(node.connect(START_S)) for _ in range(10)]
                for index, writer in enumerate(writers):
                    writer.send(encode("SET", f"large{batch}:{index}", value))
                replies = [writer.read() for writer in writers]
            check(all(isinstance(reply, Error) for reply in replies) or not is_synced, f"no write succeeds: {replies}")
        check_equal({reply.word() for reply in replies}, {"BUSY"}, "the last replies")
        used = int(connection.info("memory")["used_memory"])
        check(used < 256 << 20, f"the node stays within its memory, but uses {used} bytes")


def reads_from_memory_still_work(cluster):
    """The large values have displaced the keys from the record cache, so they are only in a memtable."""
    with cluster[0].connect(START_S) as connection:
        for index in range(KEYS_COUNT):
            check_equal(served(connection, "GET", f"key{index}"), str(index).encode(), "a value")
            check_equal(served(connection, "GET", f"absent{index}"), None, "an absent key")


def the_single_node_takes_writes_again(cluster):
    cluster.disk.restore()
    with cluster[0].connect(START_S) as connection:
        restore_timeout = ["CONFIG", "SET", "request-timeout-ms", LONG_TIMEOUT_MS]
        wait_until(lambda: connection.call(*restore_timeout) == "OK", "a setting is stored")
        wait_until(lambda: connection.call("SET", "key0", "new") == "OK", "a write succeeds")
        check_equal(served(connection, "GET", "key0"), b"new", "its value")


def body():
    given = arguments("stall")
    with HangingCluster(given, 3, OPTIONS) as cluster:
        steps = [
            an_idle_node_notices_the_hang,
            only_that_node_may_restart,
            the_node_passes_its_requests_on,
            large_writes_do_not_block_the_node,
            the_node_reports_its_state,
            the_node_returns_by_itself,
        ]
        run_steps(steps, cluster)
    for sync in "always", "os":
        with HangingCluster(given, 1, {**OPTIONS, "sync": sync}) as cluster:
            steps = [
                a_single_node_refuses_writes_once_its_queue_is_full,
                reads_from_memory_still_work,
                the_single_node_takes_writes_again,
            ]
            run_steps(steps, cluster)


if __name__ == "__main__":
    main(body)
