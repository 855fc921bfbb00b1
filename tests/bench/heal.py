"""Measures the speed and cost of anti-entropy, both when idle and after a node returns.

    python3 -m tests.bench.heal RINGFORT [--keys N] [--changed N] [--idle SECONDS]

Three nodes hold all keys, with 100-byte values. The idle phase measures the records read and the
bytes per minute between two replicas, including pings. One node is then killed, some keys change,
and the node restarts.

The benchmark prints and checks the time until the other nodes know that the node has caught up, the
bytes sent relative to the changed data, the records read from disk, and the keys sent relative to
the keys changed. Only the returning node should read records, and only those that it replaces. Its
one-time key count at startup is reported separately.
"""

import argparse
import time

from chaos.support.checks import check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.waiting import wait_until
from tests.support.cases import main

VALUE_SIZE = 100
HEALED_S = 10
BYTES_TIMES = 1.2
BYTES_PER_PARTITION = 300
BATCH = 1000
STORED_KEY_MORE = 9  # Slot, database, hash, length, tag: see docs/internals/storage-format.md.
PARTITIONS = 1024
IDLE_BYTES = 200  # Limit per pair of replicas, partition and minute.


def key(number):
    return f"key:{number:012d}"


def put(connection, numbers, tag):
    for i in range(0, len(numbers), BATCH):
        replies = connection.pipeline(
            [("SET", key(n), f"{tag}{n}".ljust(VALUE_SIZE, ".")) for n in numbers[i : i + BATCH]]
        )
        check_equal(set(replies), {"OK"}, "replies to SET")


def numbers_of(node):
    with node.connect(30) as connection:
        output = connection.info("ringfort")
        output.update(connection.info("repair"))
    return {name: int(text) for name, text in output.items() if text.isdigit()}


def in_step(nodes):
    return all(numbers_of(node)["log_entries"] == 0 for node in nodes)


def idle(nodes, seconds):
    """Return the bytes per partition, minute and replica pair, and the records read."""
    before = [numbers_of(node) for node in nodes]
    time.sleep(seconds)
    after = [numbers_of(node) for node in nodes]
    sent, read, scanned = (
        sum(a[name] - b[name] for b, a in zip(before, after))
        for name in ("peer_bytes_sent", "records_read", "records_scanned")
    )
    pairs = len(nodes) * (len(nodes) - 1) // 2
    return sent / pairs / PARTITIONS / seconds * 60, read + scanned


def body():
    parser = argparse.ArgumentParser()
    parser.add_argument("ringfort")
    parser.add_argument("--keys", type=int, default=1000000)
    parser.add_argument("--changed", type=int, default=10000)
    parser.add_argument("--idle", type=int, default=48)  # Three digest rounds of 16 s.
    given = parser.parse_args()
    options = {
        "partitions": PARTITIONS,
        "cache-bytes": "64mb",
        "request-timeout-ms": 30000,
    }  # Loading the keys is not measured.
    with Cluster(given.ringfort, options=options) as cluster:
        with cluster[0].connect(60) as connection:
            put(connection, list(range(given.keys)), "a")
            wait_until(lambda: in_step(cluster), "all have all", 120)
            idle_bytes, idle_reads = idle(cluster.nodes, given.idle)
            print(
                f"idle for {given.idle} s: {idle_bytes:.0f} bytes per partition, pair of replicas and minute (at most "
                f"{IDLE_BYTES}); records read: {idle_reads}",
                flush=True,
            )
            cluster[2].kill()
            wait_until(lambda: connection.call("SET", key(0), "b") == "OK", "writes continue")
            step = max(1, given.keys // given.changed)
            put(connection, [n * step for n in range(given.changed)], "b")
        before = [numbers_of(node) for node in cluster.nodes[:2]]
        cluster[2].start()
        cluster[2].wait_serving()
        returned = time.monotonic()
        wait_until(lambda: in_step(cluster.nodes[:2]), "it is healed", 120)
        seconds = time.monotonic() - returned
        after = [numbers_of(node) for node in cluster.nodes[:2]]

        def grown(name):
            return sum(b[name] - a[name] for a, b in zip(before, after))

        data = given.changed * (len(key(0)) + STORED_KEY_MORE + VALUE_SIZE)
        limit = BYTES_TIMES * data + BYTES_PER_PARTITION * min(PARTITIONS, given.changed)
        starter = numbers_of(cluster[2])
        reads = grown("records_read") + grown("records_scanned") + starter["records_read"]
        print(f"keys {given.keys}, changed {given.changed}: healed in {seconds:.1f} s (at most {HEALED_S})")
        print(
            f"bytes sent between nodes: {grown('peer_bytes_sent')} of {limit:.0f}; keys sent "
            f"{grown('anti_entropy_keys_sent')}; state bytes {grown('anti_entropy_bytes_sent')}"
        )
        print(f"records read: {reads}; scanned at startup: {starter['records_scanned']}")
        count("idle_bytes_per_partition", idle_bytes)
        count("heal_ms", seconds * 1000)
        count("heal_bytes", grown("peer_bytes_sent"))
        count("heal_keys_sent", grown("anti_entropy_keys_sent"))
        count("heal_disk_reads", reads)
        problems = [
            message
            for wrong, message in (
                (idle_bytes > IDLE_BYTES, "idle nodes talk too much"),
                (idle_reads > 0, "idle nodes read"),
                (seconds > HEALED_S, "too slow"),
                (grown("peer_bytes_sent") > limit, "too many bytes"),
                (grown("anti_entropy_keys_sent") > given.changed * 1.01, "keys were sent twice"),
                (reads > given.changed * 1.01, "more was read than what changed"),
            )
            if wrong
        ]
        check_equal(problems, [], "what healing costs")


if __name__ == "__main__":
    main(body)
