"""Tests partition transfer to a node that was down for longer than its peers' logs cover.

Both sender and receiver are killed during the transfer. Overwritten, deleted and expired values
must not reappear, all replicas must converge, and each kill may repeat only the chunks in
flight.
"""

import os
import time

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

KEYS = 4000
SAMPLE = 13  # Every 13th key is compared across replicas.
PARTITIONS = 16
CHUNKS = 4  # The chunks that arrive between two kills.
KILLS = 3  # Kills of the receiver, and equally many of a sender.
OPTIONS = {
    "partitions": PARTITIONS,
    "log-max-bytes": 0,
    "transfer-chunk-keys": 20,
    "transfer-bytes-per-second": "64kb",
    "cache-bytes": "1mb",
}


def value(key, number):
    return f"{key}={number}=".ljust(100, "v")


STAY = [f"stay:{i}" for i in range(KEYS)]
DELETED = [f"deleted:{i}" for i in range(KEYS // 4)]
EXPIRED = [f"expired:{i}" for i in range(KEYS // 20)]
FRESH = [f"fresh:{i}" for i in range(KEYS // 4)]


def put(node, keys, number, *more):
    with node.connect(30) as connection:
        for i in range(0, len(keys), 500):
            part = keys[i : i + 500]
            replies = connection.pipeline([("SET", key, value(key, number), *more) for key in part])
            check_equal(set(replies), {"OK"}, f"replies of {node.name} to SET")


def repair(node):
    """Return INFO's Repair section as numbers, or None if the node does not respond."""
    try:
        with node.connect(5) as connection:
            return {name: int(text) for name, text in connection.info("repair").items() if text != "unknown"}
    except (OSError, AttributeError):
        return None


def is_syncing(node):
    output = repair(node)
    return output is not None and output["vnodes_syncing_truncated"] > 0


def everything_is_written(cluster):
    put(cluster[0], STAY, 1)
    put(cluster[1], DELETED, 1)
    put(cluster[0], EXPIRED, 1)


def keys_change_while_a_node_is_down(cluster):
    cluster[2].kill()
    with cluster[0].connect(30) as connection:
        wait_until(lambda: connection.call("SET", "probe", "1") == "OK", "writes continue")
        put(cluster[0], STAY, 2)
        for i in range(0, len(DELETED), 500):
            part = DELETED[i : i + 500]
            check_equal(set(connection.pipeline([("DEL", key) for key in part])), {1}, "replies to DEL")
        put(cluster[1], FRESH, 2)
        put(cluster[0], EXPIRED, 2, "PX", "300")
        # Log truncation runs once per second.
        truncated = wait_until(lambda: int(connection.info()["log_truncated"]), "the log has been cut")
    count("full_sync_log_truncated", truncated)


def a_transfer_survives_kills_of_receiver_and_senders(cluster):
    receiver, again, killed = cluster[2], 0, 0
    receiver.start()
    receiver.wait_serving()
    cluster.wait_all_live()
    for number in range(KILLS):
        for victim in (receiver, cluster[number % 2]):
            wait_until(lambda: is_syncing(receiver), "a partition transfer is in progress")
            before = repair(receiver)["transfer_batches_received"]

            def goes_on(before=before):
                output = repair(receiver)
                return output is not None and output["transfer_batches_received"] > before + CHUNKS

            wait_until(goes_on, "chunks come")
            again = max(again, repair(receiver)["transfer_batches_retried"])
            victim.kill()
            victim.start()
            victim.wait_serving()
            cluster.wait_all_live()
            killed += 1
    # The counter was reset at the receiver's last restart, and a sender was killed after that.
    output = wait_until(lambda: not is_syncing(receiver) and repair(receiver), "the partition transfer completes")
    check(
        output["transfer_batches_retried"] <= 2 * PARTITIONS,
        f"each kill repeats one chunk of each partition in progress, not {output['transfer_batches_retried']}",
    )
    wait_until(lambda: (repair(receiver) or {}).get("vnodes_ready") == PARTITIONS, "all vnodes count")
    count("full_sync_kills", killed)
    count("full_sync_chunks_again", max(again, output["transfer_batches_retried"]))


def no_old_value_reappears(cluster):
    wanted = {key: value(key, 2).encode() for key in STAY + FRESH}
    wanted.update({key: None for key in DELETED + EXPIRED})
    for node in reversed(cluster.nodes):
        with node.connect(30) as connection:
            keys = list(wanted)
            for i in range(0, len(keys), 500):
                part = keys[i : i + 500]
                got = connection.pipeline([("GET", key) for key in part])
                for key, reply in zip(part, got):
                    check_equal(reply, wanted[key], f"{key} through {node.name}")


def all_replicas_converge(cluster):
    with cluster[2].connect(30) as connection:
        for key in (STAY + FRESH)[::SAMPLE]:
            # A vnode may catch up once more, with the writes that only the other peer had reported.
            def agree(key=key):
                replicas = connection.explain(key)
                return len(replicas) == 3 and all(
                    versions and len(versions) == 1 and versions == replicas["n1"] for versions in replicas.values()
                )

            wait_until(agree, lambda key=key: f"the replicas of {key} agree: {connection.explain(key)}")
        # Not a sample: the next claim stops the nodes, and expects that none of these is left.
        for key in DELETED + EXPIRED:
            wait_until(
                lambda key=key: all(versions == [] for versions in connection.explain(key).values()),
                lambda key=key: f"no replica holds {key}: {connection.explain(key)}",
            )


def deleted_data_leaves_the_disk(cluster, given):
    """The disk holds records only for live keys."""

    def stored():
        with cluster[2].connect() as connection:
            return connection.info()["log_entries"] == "0"

    wait_until(stored, "the log is collected")
    cluster.stop()
    for node in cluster:
        for text in ("deleted:", "expired:"):
            output = run([given.store_dump, os.path.join(node.directory, "store"), text])
            holders = {line.split()[0]: int(line.split()[2]) for line in output.splitlines()}
            check_equal(holders["data"], 0, f"records of {node.name} with {text}")


def body():
    given = arguments("store_dump")
    begin = time.monotonic()
    with Cluster(given.ringfort, options=OPTIONS, long_timeout=True) as cluster:
        run_steps(
            [
                everything_is_written,
                keys_change_while_a_node_is_down,
                a_transfer_survives_kills_of_receiver_and_senders,
                no_old_value_reappears,
                all_replicas_converge,
            ],
            cluster,
        )
        run_steps([deleted_data_leaves_the_disk], cluster, given)
    print(f"   {time.monotonic() - begin:.1f} s", flush=True)


if __name__ == "__main__":
    main(body)
