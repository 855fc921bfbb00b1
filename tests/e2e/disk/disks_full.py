"""Fills the disks of all three nodes under load, first through clients and then completely with
other files.

The nodes run on small disks with default options, and must recover without a restart.
"""

import os
import random
import shutil
import time

from chaos.support.checks import Failed, check, check_equal, count
from chaos.support.processes import tail
from chaos.support.resp import Error
from chaos.support.waiting import wait_until
from tests.e2e.disk.disk_full import SmallDisksCluster, starts
from tests.support import load
from tests.support.cases import arguments, main, run_steps

IMAGE_MB = 80
QUIET_S = 5  # The disks count as full when no write succeeds for this long.
ROUNDS = 2
VALUE_BYTES = 4000
PIPELINE = 20


class Writer(load.Client):
    """Writes pipelines of larger values, so that the store flushes and compacts."""

    def step(self, connection):
        keys = [f"{self.number}:{self.random.randrange(300)}" for _ in range(PIPELINE)]
        commands = []
        for key in dict.fromkeys(keys):
            self.sequence += 1
            value = f"{self.number}-{self.sequence}-".ljust(VALUE_BYTES, "x")
            self.truths.setdefault(key, load.KeyTruth()).unknown.add(value)
            commands.append(("SET", key, value))
        for (_, key, value), reply in zip(commands, connection.pipeline(commands)):
            self.note(self.truths[key], value, reply)
        if self.refused > 0:
            time.sleep(0.01)  # Disk-full errors return immediately; avoid a busy loop.


def fill(disk):
    """Fill the disk completely."""
    with open(os.path.join(disk.mount, "foreign"), "wb", buffering=0) as file:
        try:
            os.posix_fallocate(file.fileno(), 0, disk.free_bytes())
        except OSError:
            pass  # The node took some space first. Fill the rest block by block.
        file.seek(0, os.SEEK_END)
        for size in (1 << 20, 1 << 12):
            try:
                while True:
                    file.write(bytes(size))
            except OSError:
                pass


def small_disks_take_writes(cluster):
    """The default reserve is larger than these disks."""
    for node in cluster:
        with node.connect() as connection:
            check_equal(connection.call("SET", "old", "value"), "OK", f"SET through {node.name}")


def clients_fill_the_disks_and_no_node_exits(cluster):
    """The store must keep space for compaction. FLUSHALL frees the space again."""
    before, written, taken_at = list(map(starts, cluster)), 0, time.monotonic()
    with cluster[0].connect(60) as connection:
        replies = []
        # On a busy machine, a replica can be too slow to refuse a write in time.
        while time.monotonic() - taken_at < QUIET_S or (
            not all(map(is_disk_full_error, replies)) and time.monotonic() - taken_at < 60
        ):
            keys = [f"fill:{random.randrange(IMAGE_MB * 600)}" for _ in range(PIPELINE)]
            replies = connection.pipeline([("SET", key, random.randbytes(16000)) for key in keys])
            if "OK" in replies:
                written, taken_at = written + replies.count("OK"), time.monotonic()
            else:
                time.sleep(0.05)
        check(all(map(is_disk_full_error, replies)), f"the refusals: {replies}")
        check_equal(list(map(starts, cluster)), before, "starts of the nodes")
        # Retry if a replica times out on a busy machine.
        wait_until(lambda: connection.call("FLUSHALL") == "OK", "FLUSHALL empties the disks")
        count("values_until_full", written)
    wait_until(
        lambda: answers(cluster, "SET", "old", "value") == ["OK"] * 3,
        lambda: f"all nodes take writes again: {answers(cluster, 'SET', 'old', 'value')}",
    )
    check_equal(list(map(starts, cluster)), before, "starts of the nodes")


def answers(cluster, *command):
    """Return each node's reply, or "" if it does not respond."""
    replies = []
    for node in cluster:
        try:
            with node.connect(5) as connection:
                replies.append(connection.call(*command))
        except OSError:
            replies.append("")
    return replies


def is_disk_full_error(reply):
    return isinstance(reply, Error) and reply.startswith("MISCONF ") and "are refused" in reply


def has_ballast(node):
    """A node that has used its ballast file needs it back before it can restart on a full disk again."""
    try:
        return os.stat(os.path.join(node.directory, "ballast")).st_blocks > 0
    except FileNotFoundError:
        return False


def has_reserve(disk):
    """On a small disk, the default reserve is a quarter of its size."""
    return disk.free_bytes() >= shutil.disk_usage(disk.mount).total // 4


def wait_for_refusals(cluster):
    """On a slow machine, deleted ballast files and compaction can free the reserve of a quorum first."""
    wait_until(
        lambda: all(map(is_disk_full_error, answers(cluster, "SET", "new", "value")))
        or sum(map(has_reserve, cluster.disks)) >= 2,
        lambda: f"all nodes refuse writes with a clear error: {answers(cluster, 'SET', 'new', 'value')}; "
        f"MB free: {[disk.free_mb() for disk in cluster.disks]}",
    )


def wait_for_ballast(cluster):
    wait_until(
        lambda: all(map(has_ballast, cluster)),
        lambda: f"all nodes have their ballast file; MB free: {[disk.free_mb() for disk in cluster.disks]}",
    )


def full_nodes_serve_reads_and_recover(cluster, writers):
    pids = [node.pid for node in cluster]
    for _ in range(ROUNDS):
        written = sum(client.writes for client in writers.clients)
        wait_until(lambda: sum(client.writes for client in writers.clients) > written + 1000, "clients write")
        wait_for_ballast(cluster)
        for disk in cluster.disks:
            fill(disk)

        def logs():
            return "\n".join(f"{node.name}:\n{tail(node.log, 8)}" for node in cluster)

        wait_until(
            lambda: answers(cluster, "GET", "old") == [b"value"] * 3,
            lambda: f"all nodes answer reads on full disks\n{logs()}",
        )
        wait_for_refusals(cluster)
        for disk in cluster.disks:
            disk.drop_ballast("foreign")
        # On a busy machine, the load can keep one node so far behind that its own requests time out.
        wait_until(
            lambda: all(reply and not is_disk_full_error(reply) for reply in answers(cluster, "SET", "new", "value")),
            lambda: f"no node refuses writes\n{logs()}",
        )
        writers.check()
    writers.stop()
    wait_until(
        lambda: answers(cluster, "SET", "new", "value") == ["OK"] * 3,
        lambda: f"all nodes take writes again: {answers(cluster, 'SET', 'new', 'value')}",
    )
    check_equal([node.is_running() and node.pid for node in cluster], pids, "processes, none of which was restarted")


def nodes_started_on_full_disks_serve_reads(cluster):
    wait_for_ballast(cluster)
    for node in cluster:
        node.kill()
    for disk in cluster.disks:
        fill(disk)
    for node in cluster:
        node.start()
    wait_until(lambda: answers(cluster, "GET", "old") == [b"value"] * 3, "all nodes answer reads")
    wait_for_refusals(cluster)
    for disk in cluster.disks:
        disk.drop_ballast("foreign")
    wait_until(lambda: answers(cluster, "SET", "new", "value") == ["OK"] * 3, "all nodes take writes")


def audited(cluster, writers):
    """Return None while a node is down."""
    # Excuse: A compaction that has failed on a full disk may stop a node even after space was freed.
    try:
        return load.audit(cluster, writers)
    except OSError:
        return None
    except Failed as failure:
        if "TRYAGAIN" in str(failure) or "LOADING" in str(failure):
            return None
        raise


def body():
    given = arguments()
    with SmallDisksCluster(given.ringfort, IMAGE_MB) as cluster:
        cluster.wait_all_live()
        run_steps([small_disks_take_writes, clients_fill_the_disks_and_no_node_exits], cluster)
        writers = load.Load(cluster, Writer)
        run_steps([full_nodes_serve_reads_and_recover], cluster, writers)
        run_steps([nodes_started_on_full_disks_serve_reads], cluster)
        answers_count, late = wait_until(lambda: audited(cluster, writers), "all keys can be read")
        count("audited_answers", answers_count)
        count(
            "restarts_on_full_disks", sum(tail(node.log, 10000).count("it restarts automatically") for node in cluster)
        )
        print(f"   {answers_count} answers agree, {late} of them with writes of unknown outcome", flush=True)


if __name__ == "__main__":
    main(body)
