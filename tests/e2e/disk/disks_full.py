#!/usr/bin/python3 -B
"""The disks of all three nodes are filled: by clients, and then to the last byte by somebody else, while they write.

Small disks and no options: what a stranger does. Nobody starts anything again.
"""

import os
import random
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import (Cluster, Error, Failed, arguments, check, check_equal, count, main, run_claims, tail,
                     wait_until)
from disk_full import SmallDisk, starts
import load

IMAGE_MB = 80
QUIET_S = 5       # Nothing is taken for so long: the disks are full.
ROUNDS = 2
SERVED_S = 60     # Within this all nodes answer reads again, however many of them had to begin anew.
VALUE_BYTES = 4000
PIPELINE = 20


class SmallDisksCluster(Cluster):
    """Three nodes, each on a small disk of its own."""

    def __init__(self, binary):
        super().__init__(binary)
        self.disks = [SmallDisk(self.root, f"n{i + 1}", IMAGE_MB) for i in range(self.nodes_count)]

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


class Writer(load.Client):
    """As load's clients, but in pipelines of larger values, so that the store flushes and compacts."""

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
            time.sleep(0.01)  # A full disk is told at once.


def fill(disk):
    """Leave not one byte."""
    with open(os.path.join(disk.mount, "foreign"), "wb", buffering=0) as file:
        try:
            os.posix_fallocate(file.fileno(), 0, disk.free_bytes())
        except OSError:
            pass  # The node was faster: the rest goes byte by byte.
        file.seek(0, os.SEEK_END)
        for size in (1 << 20, 1 << 12, 1):
            try:
                while True:
                    file.write(bytes(size))
            except OSError:
                pass


def small_disks_take_writes(cluster):
    """The usual reserve is larger than these disks."""
    for node in cluster:
        with node.connect() as connection:
            check_equal(connection.call("SET", "old", "value"), "OK", f"SET through {node.name}")


def clients_fill_them_and_no_node_ends(cluster):
    """The store needs room to merge its files. FLUSHALL gives back what they took."""
    before, written, taken_at = list(map(starts, cluster)), 0, time.monotonic()
    with cluster[0].connect(60) as connection:
        while time.monotonic() - taken_at < QUIET_S:
            keys = [f"fill:{random.randrange(IMAGE_MB * 600)}" for _ in range(PIPELINE)]
            replies = connection.pipeline([("SET", key, random.randbytes(16000)) for key in keys])
            if "OK" in replies:
                written, taken_at = written + replies.count("OK"), time.monotonic()
            else:
                time.sleep(0.05)
        check(all(map(is_refused_in_words, replies)), f"the refusals: {replies}")
        check_equal(list(map(starts, cluster)), before, "starts of the nodes")
        # An owner may be late on a busy machine: then once more.
        wait_until(lambda: connection.call("FLUSHALL") == "OK", "FLUSHALL empties the disks")
        count("values_until_full", written)
    wait_until(lambda: answers(cluster, "SET", "old", "value") == ["OK"] * 3,
               lambda: f"all nodes take writes again: {answers(cluster, 'SET', 'old', 'value')}", SERVED_S)
    check_equal(list(map(starts, cluster)), before, "starts of the nodes")


def answers(cluster, *command):
    """What each node says, "" for one that does not."""
    replies = []
    for node in cluster:
        try:
            with node.connect(5) as connection:
                replies.append(connection.call(*command))
        except OSError:
            replies.append("")
    return replies


def is_refused_in_words(reply):
    return isinstance(reply, Error) and reply.startswith("MISCONF ") and "are refused" in reply


def full_disks_are_read_and_recover(cluster, writers):
    pids = [node.pid for node in cluster]
    for _ in range(ROUNDS):
        written = sum(client.writes for client in writers.clients)
        wait_until(lambda: sum(client.writes for client in writers.clients) > written + 1000, "clients write")
        for disk in cluster.disks:
            fill(disk)

        def logs():
            return "\n".join(f"{node.name}:\n{tail(node.log, 8)}" for node in cluster)
        wait_until(lambda: answers(cluster, "GET", "old") == [b"value"] * 3,
                   lambda: f"all nodes answer reads on full disks\n{logs()}", SERVED_S)
        wait_until(lambda: all(map(is_refused_in_words, answers(cluster, "SET", "new", "value"))),
                   lambda: f"all nodes refuse writes in words\n{logs()}", SERVED_S)
        for disk in cluster.disks:
            disk.drop_ballast("foreign")
        wait_until(lambda: answers(cluster, "SET", "new", "value") == ["OK"] * 3,
                   lambda: f"all nodes take writes again\n{logs()}", SERVED_S)
        writers.check()
    check_equal([node.is_running() and node.pid for node in cluster], pids, "processes, which nobody started again")


def a_start_on_full_disks_is_read(cluster):
    for node in cluster:
        spare = os.path.join(node.directory, "spare")
        wait_until(lambda path=spare: os.path.exists(path) and os.path.getsize(path) > 0, f"{spare} is there")
        node.kill()
    for disk in cluster.disks:
        fill(disk)
    for node in cluster:
        node.start()
    wait_until(lambda: answers(cluster, "GET", "old") == [b"value"] * 3, "all nodes answer reads", SERVED_S)
    check(all(map(is_refused_in_words, answers(cluster, "SET", "new", "value"))), "and refuse writes")
    for disk in cluster.disks:
        disk.drop_ballast("foreign")
    wait_until(lambda: answers(cluster, "SET", "new", "value") == ["OK"] * 3, "all nodes take writes", SERVED_S)


def audited(cluster, writers):
    """None while a node is away: that a compaction failed can show after there is room again."""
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
    with SmallDisksCluster(given.ringfort) as cluster:
        cluster.wait_all_live()
        run_claims([small_disks_take_writes, clients_fill_them_and_no_node_ends], cluster)
        writers = load.Load(cluster, Writer)
        run_claims([full_disks_are_read_and_recover], cluster, writers)
        writers.stop()
        run_claims([a_start_on_full_disks_is_read], cluster)
        answers_count, late = wait_until(lambda: audited(cluster, writers), "all keys can be read", SERVED_S)
        count("audited_answers", answers_count)
        count("restarts_on_full_disks", sum(tail(node.log, 10000).count("it restarts automatically")
                                            for node in cluster))
        print(f"   {answers_count} answers agree, {late} of them with writes of unknown outcome", flush=True)


main(body)
