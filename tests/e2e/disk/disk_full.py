"""Checks that a node with a full disk forwards writes to other replicas and recovers without a
restart.

The third of three nodes keeps its data on a separate file system image of a few dozen megabytes.
"""

import os
import random
import re
import subprocess
import tempfile
import time

from chaos.support.checks import Failed, check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, spawn, stop
from chaos.support.resp import Connection, Error, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases, run_steps

IMAGE_MB = 112
RESERVE_MB = 24
OPTIONS = {"disk-reserve": f"{RESERVE_MB}mb", "write-buffer-bytes": "256kb", "cache-bytes": "16mb"}
BALLAST_MB = 32  # Freed later in the test.
VALUE_SIZE = 64 * 1024
INODES = 1024
INODES_LEFT = 60  # Below the node's inode reserve.
BEYOND = 200  # Consecutive writes sent through the full node.
TRIES_AGAIN_S = 10
KEYS_MAX = 2000  # More than fit on the disk.
ONE_HAS_SPACE = "needs 2 of its replicas, 1 with free space above disk-reserve"


def tool(*command):
    """Run a command that prepares the disk. A failure fails the test."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode != 0:
        raise Failed(
            f"{' '.join(command)} failed, so that no disk can be filled here (root and loop "
            f"devices are needed): {done.stdout.strip()}"
        )


class SmallDisk:
    """An ext4 image, mounted; a context manager."""

    def __init__(self, root, node, megabytes):
        self.megabytes = megabytes
        self.image, self.mount = os.path.join(root, f"{node}.img"), os.path.join(root, f"{node}.disk")
        self.data = os.path.join(self.mount, node)

    def __enter__(self):
        with open(self.image, "wb") as image:
            image.truncate(self.megabytes << 20)
        tool("mkfs.ext4", "-q", "-F", "-m", "0", "-N", str(INODES), self.image)
        os.mkdir(self.mount)
        tool("mount", "-o", "loop", self.image, self.mount)
        os.mkdir(self.data)
        return self

    def __exit__(self, *_):
        tool("umount", self.mount)

    def free_bytes(self):
        found = os.statvfs(self.mount)
        return found.f_bavail * found.f_frsize

    def free_mb(self):
        return self.free_bytes() >> 20

    def put_ballast(self, megabytes, name="ballast"):
        with open(os.path.join(self.mount, name), "wb") as ballast:
            if megabytes > 0:
                os.posix_fallocate(ballast.fileno(), 0, megabytes << 20)

    def drop_ballast(self, name="ballast"):
        os.unlink(os.path.join(self.mount, name))


class SmallDiskCluster(Cluster):
    """Three nodes, of which n3 is on the small disk."""

    def __init__(self, binary):
        super().__init__(binary, options=OPTIONS)
        self.disk = SmallDisk(self.root, "n3", IMAGE_MB)
        self.acked = set()
        self.gone = set()

    def __enter__(self):
        self.disk.__enter__()
        os.mkdir(self.directory)
        os.symlink(self.disk.data, os.path.join(self.directory, "n3"))
        self.disk.put_ballast(BALLAST_MB)
        return super().__enter__()

    def clean_up(self):
        """Stop the nodes, unmount the disk, and only then remove the directory."""
        try:
            self.end_processes()
            self.disk.__exit__()
        finally:
            super().clean_up()


class SmallDisksCluster(Cluster):
    """Three nodes, each on a small disk of its own."""

    def __init__(self, binary, megabytes, options=None):
        super().__init__(binary, options=options)
        self.disks = [SmallDisk(self.root, f"n{i + 1}", megabytes) for i in range(self.nodes_count)]

    def __enter__(self):
        os.mkdir(self.directory)
        for disk in self.disks:
            disk.__enter__()
            os.symlink(disk.data, os.path.join(self.directory, os.path.basename(disk.data)))
        return super().__enter__()

    def clean_up(self):
        try:
            self.end_processes()
        finally:
            for disk in self.disks:
                disk.__exit__()
            super().clean_up()


def value_of(key):
    """Return an incompressible value that begins with its key."""
    return (key + ":").encode() + random.Random(key).randbytes(VALUE_SIZE)


def write(connection, *command):
    """Run a write, and return its last reply. Retry while n1 or n2 is slow.

    With write buffers this small, compaction falls behind on a busy machine and stalls a node. The
    other two are then no quorum for a write, because one of them is full. If both are silent, n3
    has nobody to forward the write to."""
    replies = []

    def is_decided():
        replies.append(connection.call(*command))
        return not isinstance(replies[-1], Error) or replies[-1].word() not in (
            "UNCERTAIN",
            "BUSY",
            "TRYAGAIN",
            "MISCONF",
        )

    wait_until(is_decided, lambda: f"{command[0]} {command[1]} is served: {replies[-1]}")
    return replies[-1]


def set_key(cluster, connection, key):
    """SET a key, and record it."""
    reply = write(connection, "SET", key, value_of(key))
    if reply == "OK":
        cluster.acked.add(key)
    return reply


def delete_key(cluster, connection, key):
    """DEL a key, and record it for the audit. A repeated DEL may find that the first has succeeded."""
    reply = write(connection, "DEL", key)
    check(reply in (0, 1), f"DEL {key}: {reply}")
    cluster.acked.remove(key)
    cluster.gone.add(key)


def room_of(node):
    with node.connect() as connection:
        return connection.info()["disk_space_level"]


def starts(node):
    """Return the number of starts in the node's log, including automatic restarts."""
    return read_text(node.log).count(", pid ")


def audit(cluster, nodes, step=4):
    """Check the acknowledged writes and deletes of every `step`-th key."""
    for first, node in enumerate(nodes):
        with node.connect(30) as connection:
            for key in sorted(cluster.acked)[first::step]:
                check_equal(served(connection, "GET", key), value_of(key), f"{key} through {node.name}")
            for key in cluster.gone:
                check_equal(served(connection, "GET", key), None, f"deleted {key} through {node.name}")


def a_full_node_forwards_writes(cluster):
    """Reads and writes through n3 keep succeeding while its disk is full."""
    check_equal(room_of(cluster[2]), "ok", "space at the start")
    with cluster[2].connect(30) as connection:
        beyond, number = 0, 0
        while beyond < BEYOND:
            check(number < KEYS_MAX, f"{KEYS_MAX} 64 KB values did not fill the disk")
            check_equal(set_key(cluster, connection, f"fill:{number}"), "OK", f"SET number {number} through n3")
            number, beyond = number + 1, beyond + 1 if connection.info()["disk_space_level"] == "low" else 0
        print(f"   {len(cluster.acked)} values of 64 KB, {cluster.disk.free_mb()} MB left", flush=True)
        check(cluster.disk.free_mb() > RESERVE_MB // 2, "the reserve is kept")
        status = connection.call("RF.STATUS").decode()
        check(f"disk-reserve is {RESERVE_MB} MB, so it stores only deletes" in status, f"status:\n{status}")
    count("values_until_full", len(cluster.acked))
    # A compaction can take the level from low to full and back.
    levels = re.findall(
        r"disk-reserve is \d+ MB: (this node .*continue|this node accepts writes again)", read_text(cluster[2].log)
    )
    check(
        "this node stores no new values; reads and deletes continue" in levels
        and all(before != after for before, after in zip(levels, levels[1:])),
        f"one line in n3's log for each change: {levels}",
    )


def reads_and_forwarded_writes_continue(cluster):
    audit(cluster, [cluster[2], cluster[0]])
    wait_until(lambda: "n3 accepts no writes" in read_text(cluster[0].log), "n1 knows the state of n3's disk")
    with cluster[0].connect(30) as connection:
        wait_until(lambda: b" disk-full " in connection.call("RF.STATUS"), "n1's status shows n3 as full")
        for i in range(50):  # n1 and n2 satisfy W = 2.
            check_equal(set_key(cluster, connection, f"beside:{i}"), "OK", "SET through n1")
    free = cluster.disk.free_mb()
    with cluster[2].connect(30) as connection:
        for i in range(50):
            check_equal(served(connection, "GET", f"beside:{i}"), value_of(f"beside:{i}"), "what n3 has not got")
    # A compaction may be using space temporarily.
    wait_until(lambda: cluster.disk.free_mb() >= free - 8, "reading through n3 fills its disk slowly at most")


def wait_for_compactions(cluster):
    """Wait for n3's compactions, which use space temporarily."""
    steady = [0, 0]

    def is_at_rest():
        free, now = cluster.disk.free_mb(), time.monotonic()
        if abs(free - steady[0]) > 1:  # A node that is short of space also renews its WAL every second.
            steady[:] = [free, now]
        return now - steady[1] > 2

    wait_until(is_at_rest, "n3's store has merged its files")


def deletes_continue_within_the_reserve(cluster):
    with cluster[2].connect(30) as connection:
        for i in range(10):
            delete_key(cluster, connection, f"fill:{i}")
        more = []
        wait_for_compactions(cluster)  # A compaction would fill the last 5 MB and stop the node.

        def sees_the_rest():  # The node may free space meanwhile by deleting old WAL files.
            if cluster.disk.free_mb() > 5:
                more.append(f"more{len(more)}")
                cluster.disk.put_ballast(cluster.disk.free_mb() - 5, more[-1])
            return room_of(cluster[2]) == "full"

        wait_until(sees_the_rest, "n3 sees the last quarter of its reserve")
        for i in range(10, 20):
            delete_key(cluster, connection, f"fill:{i}")
    audit(cluster, cluster)
    for name in more:
        cluster.disk.drop_ballast(name)

    def is_short():  # The node's disk usage may have changed, so adjust the ballast.
        if room_of(cluster[2]) != "low":
            size = os.path.getsize(os.path.join(cluster.disk.mount, "ballast")) >> 20
            cluster.disk.put_ballast(size + cluster.disk.free_mb() - RESERVE_MB * 3 // 4)
        return room_of(cluster[2]) == "low"

    wait_until(is_short, "n3 sees that some is free again")


def writes_fail_when_two_replicas_are_full(cluster):
    """Raising disk-reserve at run time makes n2 full too."""
    with cluster[1].connect() as second, cluster[0].connect(30) as first:
        check_equal(second.call("CONFIG", "SET", "disk-reserve", "1000gb"), "OK", "CONFIG SET")
        wait_until(lambda: room_of(cluster[1]) != "ok", "n2 is low on disk space")

        def refused():
            reply = first.call("SET", "nobody", value_of("nobody"))
            return isinstance(reply, Error) and ONE_HAS_SPACE in reply

        wait_until(refused, "n1 finds no second replica with space")
        check_equal(second.call("CONFIG", "SET", "disk-reserve", "0"), "OK", "CONFIG SET")
        check_equal(set_key(cluster, first, "somebody"), "OK", "SET once n2 takes writes again")


def writes_resume_without_a_restart(cluster):
    cluster.disk.drop_ballast()
    wait_until(lambda: room_of(cluster[2]) == "ok", "n3 sees the space")
    with cluster[2].connect(30) as connection:
        for i in range(20):
            check_equal(set_key(cluster, connection, f"after:{i}"), "OK", "SET through n3")
    wait_until(lambda: "this node accepts writes again" in read_text(cluster[2].log), "n3's log reports it")
    audit(cluster, cluster)


def a_disk_without_inodes_is_full_too(cluster):
    """The node forwards writes before RocksDB fails to create a file."""
    files = []
    wait_for_compactions(cluster)

    def sees_it():  # The node may free inodes meanwhile by deleting obsolete files.
        while os.statvfs(cluster.disk.mount).f_favail > INODES_LEFT:
            files.append(f"file{len(files)}")
            cluster.disk.put_ballast(0, files[-1])
        return room_of(cluster[2]) == "full"

    wait_until(sees_it, "n3 sees that no file can be made")
    wait_until(lambda: "0 MB free (or no inodes)" in read_text(cluster[2].log), "n3's log reports it")
    with cluster[2].connect() as connection:
        check_equal(set_key(cluster, connection, "no inodes"), "OK", "SET through n3")
    audit(cluster, [cluster[2]])
    for name in files:
        cluster.disk.drop_ballast(name)
    wait_until(lambda: room_of(cluster[2]) == "ok", "n3 sees that files can be made again")


def acknowledged_writes_survive_a_restart(cluster):
    cluster[2].kill()
    cluster[2].start()
    cluster.wait_all_live()
    audit(cluster, cluster, step=1)
    count("audited_keys", len(cluster.acked) + len(cluster.gone))


def is_open(port):
    try:
        Connection(port).close()
    except ConnectionRefusedError:
        return False
    return True


def closes(port, log, tries):
    """Return whether the port closes well before the start attempt that follows `tries` attempts."""
    wait_until(lambda: read_text(log).count("trying again every") > tries, "the start finds no space")
    begin = time.monotonic()
    wait_until(lambda: not is_open(port), "the port is closed")
    return time.monotonic() - begin < TRIES_AGAIN_S / 2


def a_start_with_too_little_space_blocks_no_client(binary):
    """The WAL is larger than the free space. No port stays open between start attempts."""
    with tempfile.TemporaryDirectory(prefix="ringfort-") as root, SmallDisk(root, "n1", 64) as disk:
        port, log = reserve_ports(), os.path.join(root, "log")
        command = [
            binary,
            "server",
            "--data-dir",
            disk.data,
            "--client-listen",
            f"127.0.0.1:{port}",
            "--peer-listen",
            "off",
            "--disk-reserve",
            "4mb",
            "--write-buffer-bytes",
            "31mb",
        ]
        process = spawn(command, log)
        try:
            wait_until(lambda: "serving" in read_text(log), "the node serves")
            with Connection(port) as connection:
                for i in range(200):
                    check_equal(connection.call("SET", f"key{i}", value_of(f"key{i}")), "OK", "SET")
            process.kill()
            process.wait()
            disk.put_ballast(disk.free_mb() - 3)
            process = spawn(command, log)
            check(any(closes(port, log, tries) for tries in range(3)), "the port is closed while the node waits")
            disk.drop_ballast()
            wait_until(lambda: read_text(log).count("serving") == 2, "it serves once there is space")
            with Connection(port) as connection:
                check_equal(connection.call("GET", "key199"), value_of("key199"), "GET")
        finally:
            stop(process)


def body():
    given = arguments()
    run_cases([a_start_with_too_little_space_blocks_no_client], given.ringfort)
    with SmallDiskCluster(given.ringfort) as cluster:
        run_steps(
            [
                a_full_node_forwards_writes,
                reads_and_forwarded_writes_continue,
                deletes_continue_within_the_reserve,
                writes_fail_when_two_replicas_are_full,
                writes_resume_without_a_restart,
                a_disk_without_inodes_is_full_too,
                acknowledged_writes_survive_a_restart,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
