"""Checks that a deleted or expired key eventually leaves no bytes on any node's disk."""

import contextlib
import glob
import os

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

GONE = "gone-without-trace"  # Marks the keys and values that must disappear.
STAY = "stays-on-disk"  # Marks the keys and values that must remain.
KEYS = 300
STAYING = 50


def mset(connection, names, *more):
    replies = connection.pipeline([("SET", name, name + "=" + "v" * 64, *more) for name in names])
    check_equal(set(replies), {"OK"}, "replies to SET")


DELETED = [f"{GONE}:deleted:{i}" for i in range(KEYS)]
EXPIRED = [f"{GONE}:expired:{i}" for i in range(KEYS)]
CAUSAL = [f"{GONE}:causal:{i}" for i in range(KEYS // 10)]
KEPT = [f"{STAY}:{i}" for i in range(STAYING)]


def keys_are_written_and_removed(cluster):
    one, two, three = [node.connect(30) for node in cluster]
    mset(one, KEPT)
    mset(one, DELETED)
    mset(two, DELETED[::2])  # A second version by another node.
    mset(three, EXPIRED[::3])
    mset(three, EXPIRED[:200], "PX", 400)
    mset(one, EXPIRED[200:])  # EXPIRE on other nodes sets some TTLs, and others are removed.
    check_equal(
        two.pipeline([("PEXPIRE", key, 400) for key in EXPIRED[200:]]), [1] * (KEYS - 200), "replies to PEXPIRE"
    )
    check_equal(two.pipeline([("PEXPIRE", key, 10000) for key in KEPT[:20]]), [1] * 20, "PEXPIRE")
    check_equal(three.pipeline([("PERSIST", key) for key in KEPT[:20]]), [1] * 20, "PERSIST")
    for key in CAUSAL:
        two.call("RF.SET", key, key + "=sibling 1")
        three.call("RF.SET", key, key + "=sibling 2")
    for commands in ([("DEL", key) for key in DELETED], [("DEL", key) for key in CAUSAL]):
        check_equal(three.pipeline(commands), [1] * len(commands), "replies to DEL")
    # Delete, rewrite and delete again; also delete a missing key.
    mset(one, DELETED[:20])
    two.pipeline([("UNLINK", key) for key in DELETED[:20]])
    two.pipeline([("DEL", f"{GONE}:never there:{i}") for i in range(20)])
    check_equal(one.call("GET", DELETED[0]), None, "a deleted key")
    for node in cluster:
        with node.connect() as connection:
            wait_until(
                lambda connection=connection: connection.pipeline([("GET", key) for key in EXPIRED]) == [None] * KEYS,
                f"all keys with a TTL have expired on {node.name}",
            )


def one_key_is_deleted_while_a_node_is_down(cluster):
    """The tombstone must remain until that node has received it."""
    key = f"{GONE}:missed by a node"
    with cluster[0].connect() as connection:
        mset(connection, [key])
        cluster[2].kill()
        wait_until(lambda: connection.call("DEL", key) == 1, "DEL with a node down")
        replicas = connection.explain(key)
        check("tombstone" in replicas["n1"] + replicas["n2"], f"a tombstone waits for n3: {replicas}")
        cluster[2].start()
        cluster.wait_all_live()
        DELETED.append(key)


def no_replica_holds_a_version(cluster):
    with cluster[0].connect(30) as connection:
        left = set(DELETED + EXPIRED + CAUSAL)

        def all_are_gone():
            for key in sorted(left):
                replicas = connection.explain(key)
                if any(versions != [] for versions in replicas.values()):
                    return False
                left.discard(key)
            return True

        wait_until(
            all_are_gone,
            lambda: f"all replicas have removed every key; {len(left)} are left, "
            f"such as {min(left)}: {connection.explain(min(left))}",
        )
    count("disk_zero_keys", len(DELETED) + len(EXPIRED) + len(CAUSAL))


def the_dot_logs_are_truncated(cluster):
    for node in cluster:
        with node.connect() as connection:
            wait_until(
                lambda connection=connection: connection.info()["log_segments"] == "0",
                f"{node.name} has collected its log",
            )


def every_node_counts_the_remaining_keys(cluster):
    for node in cluster:
        with node.connect() as connection:
            check_equal(connection.call("DBSIZE"), STAYING, f"DBSIZE of {node.name}")


def dump(given, node, text):
    """Return {family: (entries, entries containing the text)} for a stopped node."""
    output = run([given.store_dump, os.path.join(node.directory, "store"), text])
    return {
        name: (int(entries), int(holders)) for name, entries, holders in (line.split() for line in output.splitlines())
    }


def files_with(node, text):
    """Return the store files that contain the text. Unlike dump(), this misses compressed data."""
    found = []
    for path in glob.glob(os.path.join(node.directory, "store", "*")):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError), open(path, "rb") as file:
            if text.encode() in file.read():
                found.append(os.path.basename(path))
    return found


def idle_nodes_compact(cluster):
    """This takes deleted-data-max-age-s. RocksDB's MANIFEST contains the first and last key of each
    file."""
    for node in cluster:
        wait_until(
            lambda node=node: all(name.startswith("MANIFEST") for name in files_with(node, GONE)),
            lambda node=node: f"files of {node.name} are merged: {files_with(node, GONE)}",
        )


def no_store_contains_the_removed_keys(cluster, given):
    cluster.stop()
    for node in cluster:
        gone = dump(given, node, GONE)
        stay = dump(given, node, STAY)
        print(f"   {node.name}: {gone}", flush=True)
        check_equal(stay["data"][1], STAYING, f"keys that the dump of {node.name} finds")
        check_equal(
            {name: holders for name, (_, holders) in gone.items()},
            dict.fromkeys(gone, 0),
            f"entries of {node.name} with a vanished key",
        )
        check_equal(gone["data"][0], STAYING, f"records of {node.name}")
        check_equal(gone["log"][0], 0, f"log entries of {node.name}")
        check_equal(files_with(node, GONE), [], f"files of {node.name} with a vanished key")


def body():
    given = arguments("store_dump")
    with Cluster(given.ringfort, options={"deleted-data-max-age-s": 4}, long_timeout=True) as cluster:
        run_steps(
            [
                keys_are_written_and_removed,
                one_key_is_deleted_while_a_node_is_down,
                no_replica_holds_a_version,
                the_dot_logs_are_truncated,
                every_node_counts_the_remaining_keys,
                idle_nodes_compact,
            ],
            cluster,
        )
        run_steps([no_store_contains_the_removed_keys], cluster, given)


if __name__ == "__main__":
    main(body)
