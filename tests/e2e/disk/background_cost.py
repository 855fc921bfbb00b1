"""Checks that background work costs the same with little and with much stored data.

Two clusters, of which one holds eight times as much data, do the same things. The test counts the bytes that their
nodes pass to read and write calls meanwhile. The caches are so small that a scan of the data, or of the one slot that
holds half of it, would be counted. Scrubbing, which reads everything by design, is slowed to almost nothing.
"""

import os
import random
import re

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text, run, stop
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.support import rdb_strings
from tests.support.cases import arguments, main

SMALL, LARGE = 5000, 40000  # Keys.
VALUE_SIZE = 1000
CHANGED = 100  # The keys that a task works on.
MISSED = 3000  # The writes that a node misses. Half of them go to one partition.
OPTIONS = {"cache-bytes": "2mb", "scrub-bytes-per-second": "4kb"}
# The large cluster may cost this much more: a fifth of what one node would read if it scanned the large slot once.
EXCESS_MAX = (LARGE - SMALL) * VALUE_SIZE // 2 // 5


def key(number):
    return b"%s:%08d" % (b"{tag}" if number % 2 else b"key", number)


class Meter:
    """Counts the bytes that the nodes read and write, across restarts."""

    def __init__(self, cluster):
        self.cluster, self.counted, self.bytes = cluster, {}, {"rchar": 0, "wchar": 0}

    def update(self):
        for node in self.cluster:
            for name, value in re.findall(r"^([rw]char): (\d+)", read_text(f"/proc/{node.pid}/io"), re.MULTILINE):
                self.bytes[name] += int(value) - self.counted.get((node.pid, name), 0)
                self.counted[node.pid, name] = int(value)

    def take(self):
        """Return the bytes that were read and written since the previous call."""
        self.update()
        taken, self.bytes = self.bytes, dict.fromkeys(self.bytes, 0)
        return taken["rchar"], taken["wchar"]


def totals(cluster, field):
    """Return a field of INFO for each node."""

    def value(node):
        with node.connect() as connection:
            return int(connection.info("everything")[field])

    return [value(node) for node in cluster]


def settle(cluster):
    wait_until(
        lambda: not any(totals(cluster, "log_entries") + totals(cluster, "log_archive_entries")), "the replicas agree"
    )


def write(cluster, commands, database=0):
    with cluster[0].connect(60) as connection:
        connection.call("SELECT", database)
        for command, reply in zip(commands, connection.pipeline(commands)):
            if reply not in ("OK", 1):
                served(connection, *command)


def wait_for_increase(cluster, field, action, increase=CHANGED):
    before = totals(cluster, field)
    action()
    wait_until(
        lambda: all(now >= then + increase for then, now in zip(before, totals(cluster, field))),
        lambda: f"{field} grows by {increase} from {before}, not only to {totals(cluster, field)}",
    )


def restart(cluster, meter, keys_count, end):
    meter.update()
    end(cluster[2])
    cluster[2].start()
    cluster[2].wait_serving()
    with cluster[2].connect() as connection:
        check_equal(connection.call("DBSIZE"), keys_count, "DBSIZE as soon as the node serves")
        check(connection.info("keyspace")["db0"].startswith(f"keys={keys_count},"), "the node has counted its keys")
    cluster.wait_all_live()


def a_start_after_kill(cluster, meter, keys_count):
    restart(cluster, meter, keys_count, lambda node: node.kill())


def a_start_after_a_stop(cluster, meter, keys_count):
    restart(cluster, meter, keys_count, lambda node: stop(node.process))


def expiry_in_the_large_slot(cluster, *_):
    wait_for_increase(
        cluster,
        "versions_expired",
        lambda: write(
            cluster, [("SET", f"{{tag}}:session:{number}", "x", "PX", 3000 + 5 * number) for number in range(CHANGED)]
        ),
    )


def deletes(cluster, *_):
    wait_for_increase(
        cluster, "tombstones_collected", lambda: write(cluster, [("DEL", key(number)) for number in range(CHANGED)])
    )


def a_flush_of_another_database(cluster, *_):
    write(cluster, [("SET", f"{{tag}}:{number}", "x") for number in range(CHANGED)], database=1)
    # The partition collects its range tombstone once it has deleted its keys.
    wait_for_increase(cluster, "tombstones_collected", lambda: write(cluster, [("FLUSHDB",)], database=1), 1)


def a_deleted_collection(cluster, *_):
    with cluster[0].connect() as connection:
        served(connection, "RPUSH", "{tag}:list", *[b"x" * VALUE_SIZE] * CHANGED)
    before = sum(totals(cluster, "page_gc_pages_deleted"))
    write(cluster, [("DEL", "{tag}:list")])
    wait_until(lambda: sum(totals(cluster, "page_gc_pages_deleted")) > before, "the pages are collected")


def a_catch_up(cluster, meter, _):
    meter.update()
    cluster[2].kill()
    write(cluster, [("SET", key(number) + b":missed" + b"." * 200, "x") for number in range(MISSED)])
    cluster[2].start()
    cluster[2].wait_serving()
    settle(cluster)
    check_equal(totals(cluster, "transfers_started"), [0] * 3, "partition transfers")


TASKS = [
    a_start_after_kill,
    a_start_after_a_stop,
    expiry_in_the_large_slot,
    deletes,
    a_flush_of_another_database,
    a_deleted_collection,
    a_catch_up,
]


def measure(binary, keys_count):
    """Return the bytes that each task reads and writes."""
    with Cluster(binary, options=OPTIONS, long_timeout=True) as cluster:
        file, port, costs = os.path.join(cluster.root, "data.rdb"), str(cluster[0].port), []
        rdb_strings.write(file, ((key(number), random.randbytes(VALUE_SIZE), None) for number in range(keys_count)))
        run([binary, "import", "-p", port, file], 300)
        settle(cluster)
        run([binary, "compact", "--all", "-p", port], 300)  # The data leaves the write-ahead log.
        meter = Meter(cluster)
        for task in TASKS:
            meter.take()
            task(cluster, meter, keys_count)
            settle(cluster)
            costs.append(meter.take())
        return costs


def body():
    binary = arguments().ringfort
    rows = list(zip(TASKS, measure(binary, SMALL), measure(binary, LARGE)))
    for task, small, large in rows:
        print(
            f"{task.__name__:30} reads {small[0] >> 10:6} and {large[0] >> 10:6} KB, writes {small[1] >> 10:6} and {large[1] >> 10:6} KB"
        )
    for task, small, large in rows:
        check(
            all(much <= little + EXCESS_MAX for little, much in zip(small, large)),
            f"{task.__name__} costs more with more data",
        )


if __name__ == "__main__":
    main(body)
