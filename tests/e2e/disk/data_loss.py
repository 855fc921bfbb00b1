"""Tests data loss on one node under load: each kind of damage is detected, reported and repaired,
and no acknowledged write is lost.

One of three nodes is killed, its data directory is damaged, and it is restarted while clients keep
writing. The node must log what is missing, serve nothing until it has caught up, and then match the
other replicas.
"""

import glob
import os
import re
import shutil
import struct
import sys

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.ports import reserve_ports
from chaos.support.processes import exit_of, read_text, run, spawn, stop, tail
from chaos.support.resp import Connection, Error, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps
from tests.support.load import Load, audit

LOAD_WRITES = 30  # Writes that each client of a live node must complete between two faults.
LOAD_REST_S = 0.1
SECTOR = 512
BLOCK = 32768  # Block size of RocksDB's WAL.
HEADER = 7  # checksum u32, size u16, type u8


def store(node):
    return os.path.join(node.directory, "store")


def wal(node):
    """Return the node's current WAL file."""
    return max(glob.glob(os.path.join(store(node), "*.log")), key=records_size)


def manifest(node):
    """Return the node's current MANIFEST."""
    return os.path.join(store(node), read_text(os.path.join(store(node), "CURRENT")).strip())


def records_size(path):
    """Return the size of a WAL file without the zeros ahead of its records."""
    with open(path, "rb") as file:
        return len(file.read().rstrip(b"\0"))


def patch(path, offset, data):
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(data)


def record_starts(path):
    """Return the offsets at which writes begin in a WAL file (records of type FULL or FIRST)."""
    with open(path, "rb") as file:
        data = file.read()
    at, starts = 0, []
    while at + HEADER <= len(data):
        if BLOCK - at % BLOCK < HEADER:
            at += BLOCK - at % BLOCK
            continue
        _, size, kind = struct.unpack_from("<IHB", data, at)
        if kind == 0:
            break
        if kind in (1, 2):
            starts.append(at)
        at += HEADER + size
    return starts


# --- kinds of damage; each function returns the message that the node must log

BEHIND = r"data loss detected: the store ends at commit \d+, and the last \d+ synced commits are missing"
ASIDE = r"it was moved to \S+store\.damaged-\d+.*\n(.*\n)*.*data loss detected: the store is empty"


def log_cut_inside_a_record(node):
    starts = record_starts(wal(node))
    os.truncate(wal(node), starts[len(starts) // 2] + HEADER + 3)
    return BEHIND


def log_cut_between_records(node):
    starts = record_starts(wal(node))
    os.truncate(wal(node), starts[len(starts) // 2])
    return BEHIND


def one_sector_of_zeros(node):
    middle = records_size(wal(node)) // 2 // SECTOR * SECTOR
    patch(wal(node), middle, bytes(SECTOR))
    return BEHIND


def one_byte_flipped(node):
    middle = records_size(wal(node)) // 2
    with open(wal(node), "rb") as file:
        file.seek(middle)
        byte = file.read(1)[0]
    patch(wal(node), middle, bytes([byte ^ 0x10]))
    return BEHIND


def log_file_missing(node):
    os.unlink(wal(node))
    return r"data loss detected: the store (ends at commit|is empty)|" + ASIDE


def table(node):
    """Return the largest SST file. Startup flushes the WAL into one."""
    paths = glob.glob(os.path.join(store(node), "*.sst"))
    if not paths:
        node.start()
        node.wait_serving()
        node.kill()
        paths = glob.glob(os.path.join(store(node), "*.sst"))
    return max(paths, key=os.path.getsize)


def table_file_missing(node):
    os.unlink(table(node))
    return ASIDE


def table_file_cut(node):
    path = table(node)
    os.truncate(path, os.path.getsize(path) // 2)
    return ASIDE


def write_blob_file(cluster, node):
    """Give a running node a blob file."""
    with node.connect(30) as connection:
        check_equal(served(connection, "SET", "blob", os.urandom(40000)), "OK", "SET")
    wait_until(
        lambda: run([cluster.binary, "compact", "-p", str(node.port)]) and blob_files(node),
        f"{node.name} has a blob file",
    )


def blob_files(node):
    return sorted(glob.glob(os.path.join(store(node), "*.blob")))


def blob_file_missing(node):
    os.unlink(blob_files(node)[-1])
    return ASIDE


def blob_file_cut(node):
    path = blob_files(node)[-1]
    os.truncate(path, os.path.getsize(path) // 2)
    return ASIDE


def manifest_missing(node):
    for path in glob.glob(os.path.join(store(node), "MANIFEST-*")):
        os.unlink(path)
    return ASIDE


def manifest_damaged(node):
    for path in glob.glob(os.path.join(store(node), "MANIFEST-*")):
        patch(path, HEADER + 4, b"damage")
    return ASIDE


def current_missing(node):
    os.unlink(os.path.join(store(node), "CURRENT"))
    return ASIDE


def marker_missing(node):
    os.unlink(os.path.join(node.directory, "commit-marker"))
    return r"data loss detected: the commit marker .* is missing or damaged"


def store_missing(node):
    shutil.rmtree(store(node))
    return r"data loss detected: the store is empty, \d+ commits are missing"


def emptied(node):
    shutil.rmtree(store(node))
    os.unlink(os.path.join(node.directory, "commit-marker"))
    return r"data loss detected: the data directory is empty, but n\d knows this node as a member"


DAMAGES = [
    log_cut_inside_a_record,
    table_file_missing,
    log_cut_between_records,
    one_sector_of_zeros,
    manifest_missing,
    one_byte_flipped,
    log_file_missing,
    marker_missing,
    table_file_cut,
    store_missing,
    manifest_damaged,
    current_missing,
    emptied,
]
BLOB_DAMAGES = [blob_file_missing, blob_file_cut]


# --- test cases


def goes_on(load, others):
    """Wait until every client of these nodes has written more."""
    before = [client.writes for client in others]

    def wrote():
        load.check()
        return all(client.writes - writes >= LOAD_WRITES for client, writes in zip(others, before))

    wait_until(wrote, "clients of the living nodes continue")


def heal(cluster, load, node, words, log_from):
    """Start the node, and wait until it has logged the data loss and serves again."""
    node.start()

    def said():
        load.check()
        check(node.is_running(), f"{node.name} has exited; its log:\n{tail(node.log)}")
        return re.search(words, read_text(node.log)[log_from:])

    wait_until(said, lambda: f"{node.name} says {words!r}; its log:\n{tail(node.log)}")

    def healed():
        load.check()
        return "rebuild complete: all partitions have caught up" in read_text(node.log)[log_from:]

    wait_until(healed, lambda: f"{node.name} has caught up; its log:\n{tail(node.log)}")
    node.wait_serving()
    cluster.wait_all_live()


def damage_one(cluster, load, node, damage):
    goes_on(load, load.of_others(None))
    node.kill()
    words = damage(node)
    log_from = len(read_text(node.log))
    goes_on(load, load.of_others(node))
    heal(cluster, load, node, words, log_from)
    with node.connect() as connection:
        info = connection.info()
    check_equal(info["rebuilding"], "0", f"the rebuilding field of {node.name} after it has healed")
    return int(info["store_epoch"])


def all_damage_is_detected_reported_and_repaired(cluster, load):
    for number, damage in enumerate(DAMAGES):
        node = cluster[number % len(cluster.nodes)]
        kept = glob.glob(os.path.join(node.directory, "store.damaged-*"))
        epoch = damage_one(cluster, load, node, damage)
        check(epoch >= 1, f"store epoch of {node.name} after {damage.__name__}: {epoch}")
        left = glob.glob(os.path.join(node.directory, "store.damaged-*"))
        check(set(kept) <= set(left), f"the earlier damaged stores {kept} stay: {left}")
        check(len(left) <= len(kept) + 1, f"at most one damaged store is added to {kept}: {left}")
    count("data_loss_cases", len(DAMAGES))


def a_missing_blob_file_is_detected_and_repaired(cluster, load):
    write_blob_file(cluster, cluster[1])
    damage_one(cluster, load, cluster[1], blob_file_missing)
    count("data_loss_cases", 1)


def peers_detect_a_restored_old_copy(cluster, load):
    """The store matches its commit marker, so only the peers can detect the rollback."""
    node = cluster[1]
    copy = os.path.join(cluster.root, "copy")
    node.kill()
    os.mkdir(copy)
    shutil.copytree(store(node), os.path.join(copy, "store"))
    shutil.copy(os.path.join(node.directory, "commit-marker"), copy)
    node.start()
    node.wait_serving()
    cluster.wait_all_live()

    def older(victim):
        shutil.rmtree(store(victim))
        shutil.copytree(os.path.join(copy, "store"), store(victim))
        shutil.copy(os.path.join(copy, "commit-marker"), victim.directory)
        return r"data loss detected: the data directory is an older copy: .* n\d has recorded boot \d+ and commit \d+"

    damage_one(cluster, load, node, older)
    count("data_loss_cases", 1)


def swapped_directories_are_refused_and_work_again_once_swapped_back(cluster, load):
    first, second = cluster[0], cluster[2]
    first.kill()
    second.kill()

    def swap():
        for name in ("store", "commit-marker"):
            a, b = (os.path.join(node.directory, name) for node in (first, second))
            os.rename(a, a + ".swap")
            os.rename(b, a)
            os.rename(a + ".swap", b)

    swap()
    for node, other in ((first, second), (second, first)):
        status, text = exit_of(node.start_command() or node.command)
        check_equal(status, 1, f"exit status of {node.name} with the directory of {other.name}")
        check(f"belongs to node '{other.name}', but this node is '{node.name}'" in text, text)
    swap()
    log_from = {node.name: len(read_text(node.log)) for node in (first, second)}
    for node in (first, second):
        node.start()
    for node in (first, second):
        node.wait_serving()
        check(
            "data loss detected:" not in read_text(node.log)[log_from[node.name] :],
            f"{node.name} has lost nothing; its log:\n{tail(node.log)}",
        )
    cluster.wait_all_live()
    goes_on(load, load.of_others(None))
    count("data_loss_cases", 1)


def a_copy_that_runs_beside_the_original_stops_both(cluster, load):
    """The copy was taken under load. The original resumes unchanged when the copy stops."""
    node = cluster[0]
    copy = os.path.join(cluster.root, "clone")
    log = os.path.join(cluster.root, "clone.log")
    os.mkdir(copy)
    shutil.copytree(store(node), os.path.join(copy, "store"))
    shutil.copy(os.path.join(node.directory, "commit-marker"), copy)
    port = reserve_ports()
    command = (node.start_command() or node.command) + [
        "--data-dir",
        copy,
        "--client-listen",
        f"127.0.0.1:{port}",
        "--cluster-listen",
        "off",
        "--http-listen",
        "off",
        "--peer-listen",
        f"127.0.0.1:{port + 1}",
    ]
    log_from = len(read_text(node.log))
    clone = spawn(command, log)
    try:
        for name, where, words in (("the copy", port, log), ("the original", node.port, node.log)):

            def refuses(where=where, words=words):
                reply = Alone(where, copy, words).call("GET", "fresh:0:1")
                return "one of two processes with the name" in str(reply)

            wait_until(refuses, lambda name=name, words=words: f"{name} serves nothing; its log:\n{tail(words)}")
        for other in cluster.nodes[1:]:
            wait_until(
                lambda other=other: "two processes run with this name and node id" in read_text(other.log),
                f"{other.name} reports it",
            )
        goes_on(load, load.of_others(node))
    finally:
        stop(clone)
    goes_on(load, load.of_others(None))
    check(
        "data loss detected:" not in read_text(node.log)[log_from:],
        f"{node.name} has lost nothing; its log:\n{tail(node.log)}",
    )
    count("data_loss_cases", 1)


def no_acknowledged_write_is_lost(cluster, load):
    load.stop()
    audited, late = audit(cluster, load)
    count("data_loss_writes_audited", audited)
    count("data_loss_unknown_writes_seen", late)


def all_replicas_converge(cluster, load):
    keys = [key for client in load.clients for key in list(client.truths)[-40:]]

    def equal(key):
        with cluster[0].connect() as connection:
            replicas = connection.explain(key)
        return (
            len(replicas) == 3
            and len({str(kinds) for kinds in replicas.values()}) == 1
            and None not in replicas.values()
        )

    for key in keys:
        wait_until(lambda key=key: equal(key), f"all replicas of {key} hold the same")
    count("data_loss_replicas_compared", len(keys))


def losing_two_replicas_needs_an_operator(cluster, load):
    """The third replica may lack writes that the other two acknowledged."""
    load.stop()
    for node in cluster.nodes[:2]:
        node.kill()
    for node in cluster.nodes[:2]:
        os.remove(os.path.join(node.directory, "commit-marker"))
        node.start()
    with_words = "too many nodes have lost data"
    for node in cluster.nodes[:2]:
        wait_until(lambda node=node: with_words in read_text(node.log), f"{node.name}'s log gives the remedy")
    with cluster[0].connect() as connection:
        check(f"{with_words}: see `ringfort help recover`" in connection.call("RF.STATUS").decode(), "so does status")
    cluster[2].terminate()
    cluster[2].start()

    def says():
        try:
            with cluster[2].connect() as connection:
                return connection.call("RF.STATUS").decode()
        except OSError:
            return ""

    wait_until(lambda: "waiting for members n1 (rebuilding) n2 (rebuilding)" in says(), says)
    cluster[0].kill()
    status, text = exit_of([cluster.binary, "recover", "--data-dir", cluster[0].directory, "--i-accept-data-loss"])
    check(status == 0 and "Done: the next start" in text, text)
    cluster[0].start()
    for node in cluster:
        node.wait_serving()


def losing_the_only_replica_needs_an_operator(cluster, _):
    """A single node serves nothing and changes nothing until `ringfort recover` is run."""
    directory = os.path.join(cluster.root, "alone")
    log = os.path.join(cluster.root, "alone.log")
    port = reserve_ports()
    command = [
        cluster.binary,
        "server",
        "--data-dir",
        directory,
        "--node-name",
        "alone",
        "--client-listen",
        f"127.0.0.1:{port}",
        "--peer-listen",
        "off",
    ]
    recover = [cluster.binary, "recover", "--data-dir", directory]
    node = Alone(port, directory, log)
    process = spawn(command, log)
    wait_until(lambda: node.call("SET", "k", "v") == "OK", "the node serves")
    for i in range(100):
        check_equal(node.call("SET", f"k{i}", "v"), "OK", "SET")
    status, text = exit_of(recover + ["--i-accept-data-loss"])
    check(status == 1 and "another process holds its lock" in text, text)
    process.kill()
    process.wait()
    log_cut_between_records(node)
    for _ in range(2):  # A second start must behave the same.
        process = spawn(command, log)
        wait_until(
            lambda: str(node.call("GET", "k")).startswith("LOADING Ringfort is unavailable after data loss: the "),
            lambda: f"it refuses: {node.call('GET', 'k')}; its log:\n{tail(log)}",
        )
        check_equal(stop(process), 0, "exit status")
    status, text = exit_of(recover)
    check(status == 1 and "Nothing was changed" in text, text)
    status, text = exit_of(recover + ["--i-accept-data-loss"])
    check(status == 0 and "Done: the next start" in text, text)
    process = spawn(command, log)
    wait_until(lambda: node.call("GET", "k") == b"v", "it serves what is left")
    check_equal(node.call("SET", "k", "w"), "OK", "SET after recover")
    check_equal(stop(process), 0, "exit status")
    process = spawn(command, log)
    wait_until(lambda: node.call("GET", "k") == b"w", "and again after a restart")
    check_equal(stop(process), 0, "exit status")
    aside = []
    for _ in range(2):  # The second start must not delete the store that the first one set aside.
        manifest_missing(node)
        process = spawn(command, log)
        wait_until(lambda: "data loss" in str(node.call("GET", "k")), lambda: tail(log))
        check_equal(stop(process), 0, "exit status")
        aside = aside or glob.glob(os.path.join(directory, "store.damaged-*"))
    check(aside and os.path.isdir(aside[0]), f"{aside} is still there; the log:\n{tail(log)}")
    count("data_loss_cases", 1)


class Alone:
    """Presents a single node to the damage functions."""

    def __init__(self, port, directory, log):
        self.port, self.directory, self.log, self.name = port, directory, log, "alone"

    def call(self, *arguments_):
        try:
            with Connection(self.port, 5) as connection:
                return connection.call(*arguments_)
        except OSError as error:
            return Error(str(error))


def body():
    given = arguments()
    sys.setswitchinterval(0.001)
    with Cluster(given.ringfort, options={"partitions": 64}) as cluster:
        load = Load(cluster, rest_s=LOAD_REST_S)
        run_steps(
            [
                all_damage_is_detected_reported_and_repaired,
                a_missing_blob_file_is_detected_and_repaired,
                peers_detect_a_restored_old_copy,
                swapped_directories_are_refused_and_work_again_once_swapped_back,
                a_copy_that_runs_beside_the_original_stops_both,
                no_acknowledged_write_is_lost,
                all_replicas_converge,
                losing_two_replicas_needs_an_operator,
                losing_the_only_replica_needs_an_operator,
            ],
            cluster,
            load,
        )


if __name__ == "__main__":
    main(body)
