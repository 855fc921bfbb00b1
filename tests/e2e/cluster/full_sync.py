#!/usr/bin/python3 -B
"""A node that was away longer than its peers' logs reach: full sync, under kill -9 of both sides.

What was overwritten, deleted or has expired meanwhile does not come back, all owners hold the same,
and each kill costs at most one chunk per partition that is under way.
"""

import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import (Cluster, arguments, check, check_equal, count, main, run_claims, wait_until)

KEYS = 4000
SAMPLE = 13        # Every so many keys are compared owner by owner.
PARTITIONS = 16
AT_ONCE = 4        # Partitions that one node fetches at a time (quorum/transfer/receive.c),
SENDERS = 2        # and those of a sender that has just gone wait for it while others begin.
KILLS = 3          # Of the receiver, and as many of a sender.
SYNC_S = 60
OPTIONS = {"partitions": PARTITIONS, "log-partition-max-bytes": "4kb", "transfer-chunk-keys": 20,
           "transfer-bytes-per-second": "64kb", "cache-bytes": "1mb"}


def value(key, number):
    return f"{key}={number}=".ljust(100, "v")


STAY = [f"stay:{i}" for i in range(KEYS)]
DELETED = [f"deleted:{i}" for i in range(KEYS // 4)]
EXPIRED = [f"expired:{i}" for i in range(KEYS // 20)]
FRESH = [f"fresh:{i}" for i in range(KEYS // 4)]


def put(node, keys, number, *more):
    with node.connect(30) as connection:
        for i in range(0, len(keys), 500):
            part = keys[i:i + 500]
            replies = connection.pipeline([("SET", key, value(key, number), *more) for key in part])
            check_equal(set(replies), {"OK"}, f"replies of {node.name} to SET")


def repair(node):
    """The section # Repair, as numbers; None while the node cannot be asked."""
    try:
        with node.connect(5) as connection:
            return {name: int(text) for name, text in connection.info("repair").items() if text != "unknown"}
    except (OSError, AttributeError):
        return None


def is_syncing(node):
    said = repair(node)
    return said is not None and said["vnodes_syncing_truncated"] > 0


def everything_is_written(cluster):
    put(cluster[0], STAY, 1)
    put(cluster[1], DELETED, 1)
    put(cluster[0], EXPIRED, 1)


def much_happens_while_one_is_away(cluster):
    cluster[2].kill()
    with cluster[0].connect(30) as connection:
        wait_until(lambda: connection.call("SET", "probe", "1") == "OK", "writes go on", 10)
        put(cluster[0], STAY, 2)
        for i in range(0, len(DELETED), 500):
            part = DELETED[i:i + 500]
            check_equal(set(connection.pipeline([("DEL", key) for key in part])), {1},
                        "replies to DEL")
        put(cluster[1], FRESH, 2)
        put(cluster[0], EXPIRED, 2, "PX", "300")
        # Logs are looked at once a second, so a fast machine has to wait for it.
        truncated = wait_until(lambda: int(connection.info()["log_truncated"]),
                               "the log has been cut", SYNC_S)
    count("full_sync_log_truncated", truncated)


def it_is_killed_in_the_middle_and_its_senders_too(cluster):
    receiver, again, killed = cluster[2], 0, 0
    receiver.start()
    receiver.wait_serving()
    cluster.wait_all_live()
    for number in range(KILLS):
        for victim in (receiver, cluster[number % 2]):
            wait_until(lambda: is_syncing(receiver), "a full sync is under way", SYNC_S)
            before = repair(receiver)["transfer_batches_received"]

            def goes_on(before=before):
                said = repair(receiver)
                return said is not None and said["transfer_batches_received"] > before + AT_ONCE
            wait_until(goes_on, "chunks come", SYNC_S)
            again = max(again, repair(receiver)["transfer_batches_retried"])
            victim.kill()
            victim.start()
            victim.wait_serving()
            cluster.wait_all_live()
            killed += 1
    # This counter began at the receiver's last start, itself a kill; since then a sender was killed.
    said = wait_until(lambda: not is_syncing(receiver) and repair(receiver), "full sync ends", SYNC_S)
    check(said["transfer_batches_retried"] <= 2 * SENDERS * AT_ONCE,
          f"each kill repeats one chunk of each partition under way, not {said['transfer_batches_retried']}")
    check_equal(said["vnodes_ready"], PARTITIONS, "vnodes that count")
    count("full_sync_kills", killed)
    count("full_sync_chunks_again", max(again, said["transfer_batches_retried"]))


def nothing_old_comes_back(cluster):
    wanted = {key: value(key, 2).encode() for key in STAY + FRESH}
    wanted.update({key: None for key in DELETED + EXPIRED})
    for node in reversed(cluster.nodes):
        with node.connect(30) as connection:
            keys = list(wanted)
            for i in range(0, len(keys), 500):
                part = keys[i:i + 500]
                got = connection.pipeline([("GET", key) for key in part])
                for key, reply in zip(part, got):
                    check_equal(reply, wanted[key], f"{key} through {node.name}")


def every_owner_holds_the_same(cluster):
    with cluster[2].connect(30) as connection:
        for key in (STAY + FRESH)[::SAMPLE]:
            owners = connection.explain(key)
            first = owners["n1"]
            check(len(first) == 1 and all(versions == first for versions in owners.values()),
                  f"owners of {key}: {owners}")
        for key in (DELETED + EXPIRED)[::SAMPLE]:
            wait_until(lambda key=key: all(versions == [] for versions in
                                           connection.explain(key).values()),
                       lambda key=key: f"no owner holds {key}: {connection.explain(key)}", SYNC_S)


def no_byte_is_left(cluster, given):
    """Every record on disk is a key that stays: what was deleted or has expired is gone."""
    from cluster import run
    import os

    def stored():
        with cluster[2].connect() as connection:
            return connection.info()["log_entries"] == "0"
    wait_until(stored, "the log is collected", SYNC_S)
    cluster.stop()
    for node in cluster:
        for text in ("deleted:", "expired:"):
            said = run([given.store_dump, os.path.join(node.directory, "store"), text])
            holders = {line.split()[0]: int(line.split()[2]) for line in said.splitlines()}
            check_equal(holders["data"], 0, f"records of {node.name} with {text}")


def body():
    given = arguments("store_dump")
    begin = time.monotonic()
    with Cluster(given.ringfort, options=OPTIONS) as cluster:
        run_claims([
            everything_is_written,
            much_happens_while_one_is_away,
            it_is_killed_in_the_middle_and_its_senders_too,
            nothing_old_comes_back,
            every_owner_holds_the_same,
        ], cluster)
        run_claims([no_byte_is_left], cluster, given)
    print(f"   {time.monotonic() - begin:.1f} s", flush=True)


main(body)
