"""Tests fills with real processes and TLS between them: a join and a rebuild, each interrupted by kills of the
receiver and of a sender, while clients write and a consumer follows the changes."""

import os
import random

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.node import remove_data
from chaos.support.processes import run
from chaos.support.resp import Error, served
from chaos.support.waiting import wait_until
from tests.e2e.cluster.secret import write_file
from tests.e2e.data.rf_changes import Consumer
from tests.e2e.disk import data_loss
from tests.support.cases import arguments, main, run_steps
from tests.support.load import Client, Load, audit

MOVED_S = 120
# At this rate, the fill of a partition takes more than ten seconds. It ends only once the test lifts the limit.
SLOW, FAST = "64kb", "200mb"
# A partition is several table files wide.
OPTIONS = {
    "partitions": 4,
    "write-buffer-bytes": "64kb",
    "transfer-bytes-per-second": SLOW,
    "transfer-fill-min-bytes": 1,
}
# Small values, separate payloads and paged values, as (number, size).
SIZES = ((300, 3000), (100, 20000), (8, 300000))
STRINGS = {
    f"string:{size}:{i}": random.Random(size + i).randbytes(size) for number, size in SIZES for i in range(number)
}
ELEMENTS = [b"element %d " % i * 10 for i in range(500)]
COLLECTIONS = 4  # Of each type.
CHUNKS = 20  # They arrive before each kill.
FLUSHED = 1  # The database.


class Writer(Client):
    """Mixes plain writes with TTLs and large values, and with deletes and increments, which are transactions."""

    def write(self, connection):
        super().write(connection)
        key = f"special:{self.number}:{self.random.randrange(20)}"
        self.set(connection, key, self.random.choice((0, 0.5, 3600)), is_large=self.random.random() < 0.02)
        self.increment(connection, f"counter:{self.number}:{self.random.randrange(5)}")


class Test:
    def __init__(self, cluster, binary):
        self.cluster, self.binary = cluster, binary
        self.consumer = Consumer("follower")
        self.load = None


def call(node, *command):
    with node.connect(30) as connection:
        return served(connection, *command)


def number(node, name):
    """Return a field of INFO, or 0 while the node is starting."""
    try:
        with node.connect(30) as connection:
            return int(connection.info("all").get(name, 0))
    except (OSError, AttributeError):
        return 0


def set_rate(cluster, rate):
    for node in cluster:
        call(node, "CONFIG", "SET", "transfer-bytes-per-second", rate)


def restart(node):
    node.kill()
    node.start()
    node.wait_serving()


def wait_for_records(receiver, unless=lambda: False):
    wanted = number(receiver, "transfer_batches_received") + CHUNKS
    wait_until(
        lambda: unless() or number(receiver, "transfer_batches_received") >= wanted,
        f"{receiver.name} gets records",
        MOVED_S,
    )


def kill_senders(test, receiver):
    """Restart the nodes that are sending, until the receiver has given up a fill.

    A sender may serve a merge instead, because a partition is merged if no source offers a fill when it is asked."""

    def has_given_up():
        return number(receiver, "fills_failed") > 0

    while not has_given_up():
        sent = {node: number(node, "transfer_bytes_sent") for node in test.cluster if node is not receiver}
        wait_for_records(receiver, unless=has_given_up)
        test.load.wait_for_writes(10)
        for node in sent:
            if not has_given_up() and number(node, "transfer_bytes_sent") > sent[node]:
                restart(node)


def interrupt_and_finish(test, receiver):
    """Kill the receiver and then a sender during their fills, and let the next fills end."""
    cluster = test.cluster
    wait_for_records(receiver)
    receiver.kill()
    receiver.start()
    kill_senders(test, receiver)
    test.load.wait_for_writes(10)
    set_rate(cluster, FAST)

    def is_at_rest(node):
        names = ("partitions", "vnodes_ready", "partitions_moving", "vnodes_in_cleanup")
        return [number(node, name) for name in names] == [3, 3, 0, 0]

    wait_until(lambda: all(map(is_at_rest, cluster)), "all partitions have arrived", MOVED_S)
    check(number(receiver, "fills_completed") > 0, f"{receiver.name} has completed a fill")
    test.consumer.drain(cluster[0])


def keys_of_all_kinds_are_written(test):
    cluster = test.cluster
    with cluster[0].connect(30) as connection:
        served(connection, "SELECT", FLUSHED)
        served(connection, "MSET", *(word for i in range(100) for word in (f"flushed:{i}", i)))
        served(connection, "FLUSHDB")
        served(connection, "SET", "after the flush", "v")
        served(connection, "SELECT", 0)
        served(connection, "RF.CHANGES", "CREATE", test.consumer.name)
        commands = [("SET", key, value) for key, value in STRINGS.items()]
        for i in range(COLLECTIONS):
            commands += [("SADD", f"set:{i}", *ELEMENTS), ("HSET", f"hash:{i}", *ELEMENTS)]
        for command, reply in zip(commands, connection.pipeline(commands)):
            if isinstance(reply, Error):  # Each of the commands may be repeated.
                served(connection, *command)
        for i in range(COLLECTIONS):
            served(connection, "RPUSH", f"list:{i}", *ELEMENTS)
            served(connection, "EXPIRE", f"hash:{i}", 3600)
    test.consumer.drain(cluster[0])
    test.load = Load(cluster.nodes[:2], Writer, rest_s=0.1, threads=1)


def a_join_survives_kills_of_both_sides(test):
    options = dict(test.cluster.options)
    del options["partitions"]
    joiner = test.cluster.add_node(*(word for name, value in options.items() for word in (f"--{name}", str(value))))
    test.cluster.nodes_count += 1
    interrupt_and_finish(test, joiner)


def a_rebuild_survives_kills_of_both_sides(test):
    victim = test.cluster[2]
    set_rate(test.cluster, SLOW)
    victim.kill()
    remove_data(data_loss.store(victim))
    victim.start()
    interrupt_and_finish(test, victim)


def all_acknowledged_values_are_present(test):
    test.load.stop()
    audit(test.cluster.nodes[2:], test.load)
    with test.cluster[3].connect(30) as connection:
        for key, value in STRINGS.items():
            check(served(connection, "GET", key) == value, f"the value of {key}")
        for i in range(COLLECTIONS):
            check_equal(served(connection, "LRANGE", f"list:{i}", 0, -1), ELEMENTS, "a list")
            check_equal(set(served(connection, "SMEMBERS", f"set:{i}")), set(ELEMENTS), "a set")
            check_equal(set(served(connection, "HGETALL", f"hash:{i}")), set(ELEMENTS), "a hash")
            check(served(connection, "TTL", f"hash:{i}") > 0, "the hash has its TTL")
        served(connection, "SELECT", FLUSHED)
        check_equal(served(connection, "KEYS", "*"), [b"after the flush"], "the keys of the flushed database")


def the_consumer_has_missed_nothing(test):
    """The keys with a short TTL are left out, because they may expire at any time."""
    test.consumer.drain(test.cluster[3])
    copy = {key: value for (database, key), value in test.consumer.copy.items() if database == 0}
    with test.cluster[3].connect(30) as connection:
        keys = {key for key in served(connection, "KEYS", "*") if not key.startswith(b"special:")}
        check_equal(keys ^ {key for key in copy if not key.startswith(b"special:")}, set(), "keys on one side only")
        for key in keys:
            if isinstance(copy[key], bytes):
                check(served(connection, "GET", key) == copy[key], f"the consumer's value of {key}")


def a_scrub_finds_the_replicas_equal(test):
    for node in test.cluster:
        output = run([test.binary, "repair", "-p", str(node.port)])
        check("of 12288 slots, 12288 are identical on all replicas" in output, output)
        check_equal(number(node, "scrub_slots_lost"), 0, f"the slots of {node.name} that differ from their checksums")
        files = os.listdir(data_loss.store(node))
        check_equal([name for name in files if name.startswith("incoming-")], [], "unfinished files")


def body():
    binary = arguments().ringfort
    cluster = Cluster(binary, 3, OPTIONS, long_timeout=True)
    cluster.options["secret-file"] = write_file(cluster, "secret", "what only members know 0123456789\n")
    with cluster:
        steps = [
            keys_of_all_kinds_are_written,
            a_join_survives_kills_of_both_sides,
            a_rebuild_survives_kills_of_both_sides,
            all_acknowledged_values_are_present,
            the_consumer_has_missed_nothing,
            a_scrub_finds_the_replicas_equal,
        ]
        run_steps(steps, Test(cluster, binary))


if __name__ == "__main__":
    main(body)
