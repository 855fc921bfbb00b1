"""Tests `sync = interval` and `sync = os`: a node that may have lost unsynced commits merges before it serves.

A power failure is imitated by kill -9, the removal of the shared memory that a reboot discards, and
for some nodes a copy of the data directory from before the last writes.
"""

import contextlib
import os
import shutil

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.node import note_of, remove_data
from chaos.support.processes import exit_of, read_text, run
from chaos.support.resp import Error
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

DETECTED = "stopped while sync was interval or os"
STUCK = "too many nodes have lost data"
FIELDS = [f"{number:0100}" for number in range(300)]


def call(node, *command):
    """Return the reply to a command, as soon as it is not a refusal."""
    replies = []

    def is_answered():
        with node.connect() as connection:
            replies.append(connection.call(*command))
        return not isinstance(replies[-1], Error) or replies[-1].word() not in ("TRYAGAIN", "LOADING")

    wait_until(is_answered, lambda: f"{command[0]} succeeds, but the replies end with {replies[-1:]}")
    return replies[-1]


def lose_power(node):
    node.kill()
    os.unlink(note_of(node.directory))


def recover(cluster, node):
    node.kill()
    status, text = exit_of([cluster.binary, "recover", "--data-dir", node.directory, "--i-accept-data-loss"])
    check(status == 0 and "Done" in text, text)
    node.start()


def a_killed_or_stopped_process_has_lost_nothing(cluster):
    check_equal(call(cluster[0], "HSET", "h", *[word for field in FIELDS for word in (field, 0)]), len(FIELDS), "HSET")
    cluster[0].kill()
    cluster[1].terminate()
    cluster[0].start()
    cluster[1].start("--sync", "os")
    for node in cluster.nodes[:2]:
        node.wait_serving()
        check("data loss" not in read_text(node.log), f"{node.name} reports no loss")


def one_node_that_loses_power_rebuilds(cluster):
    """The store is not behind its marker here, and the next start has another setting."""
    lose_power(cluster[1])
    cluster[1].start("--sync", "always")
    wait_until(lambda: DETECTED in read_text(cluster[1].log), "n2 detects the loss")
    cluster[1].wait_serving()
    cluster[1].terminate()
    cluster[1].start()
    cluster.wait_all_live()


def a_power_failure_of_all_nodes_does_not_fork_the_history(cluster):
    check_equal(call(cluster[0], "INCR", "n"), 1, "INCR")
    for node in cluster.nodes[:2]:
        node.pause()
        shutil.copytree(node.directory, node.directory + ".synced", ignore=shutil.ignore_patterns("ballast"))
        node.resume()
    for number in range(1, 4):  # Only n3 keeps these.
        check_equal(call(cluster[2], "HINCRBY", "h", FIELDS[0], 1), number, "HINCRBY")
        check_equal(call(cluster[2], "INCR", "n"), 1 + number, "INCR")

    def is_on_n3():
        with cluster[2].connect() as connection:
            return connection.call("RF.WITH", "R", 3, "GET", "n") == b"4"

    wait_until(is_on_n3, "n3 has the last write")
    for node in cluster:
        lose_power(node)
    for node in cluster.nodes[:2]:
        remove_data(node.directory)
        os.rename(node.directory + ".synced", node.directory)
        # A deleted directory with the same inode may have left shared memory, which a reboot would discard.
        with contextlib.suppress(FileNotFoundError):
            os.unlink(note_of(node.directory))
        node.start()
    for node in cluster.nodes[:2]:
        wait_until(lambda: "catching up: member" in read_text(node.log).rpartition(DETECTED)[2], "the node runs")
    with cluster[0].connect() as connection:
        check(str(connection.call("INCRBY", "n", 1000)).startswith("LOADING"), "n1 serves nothing")
    cluster[0].kill()  # The kind of the loss outlives a restart.
    cluster[0].start()
    cluster[2].start()
    cluster[0].wait_serving()
    check_equal(call(cluster[0], "INCRBY", "n", 1000), 1004, "the first write builds on what n3 has left")
    for node in cluster:
        node.wait_serving()
        check(STUCK not in read_text(node.log), f"{node.name} asks for no operator")
    check_equal(call(cluster[2], "GET", "n"), b"1004", "GET")
    check_equal(call(cluster[2], "HVALS", "h"), [b"3"] + [b"0"] * (len(FIELDS) - 1), "HVALS")


def one_lost_disk_in_a_power_failure_needs_no_operator(cluster):
    for node in cluster:
        lose_power(node)
    shutil.rmtree(os.path.join(cluster[2].directory, "store"))
    for node in cluster:
        node.start()
    for node in cluster:
        node.wait_serving()
    check_equal(call(cluster[2], "GET", "n"), b"1004", "GET")


def two_lost_disks_wait_for_an_operator(cluster):
    """A further power failure must not make the loss look like one of unsynced commits."""
    for node in cluster:
        lose_power(node)
    for node in cluster.nodes[:2]:
        os.unlink(os.path.join(node.directory, "commit-marker"))
    for node in cluster:
        node.start()
    wait_until(lambda: STUCK in read_text(cluster[0].log), "n1 waits for an operator")
    lose_power(cluster[0])
    cluster[0].start()
    wait_until(lambda: STUCK in read_text(cluster[0].log).rpartition(DETECTED)[2], "n1 still waits")
    recover(cluster, cluster[0])
    for node in cluster:
        node.wait_serving()
    check_equal(call(cluster[1], "GET", "n"), b"1004", "GET")


def a_single_node_goes_on(cluster):
    check_equal(call(cluster[0], "INCR", "n"), 1, "INCR")
    lose_power(cluster[0])
    cluster[0].start()
    cluster[0].wait_serving()
    wait_until(lambda: DETECTED in read_text(cluster[0].log), "the node warns")
    check_equal(call(cluster[0], "INCR", "n"), 2, "INCR")


def a_corrupt_collection_is_left_out_of_a_backup_and_can_be_deleted(cluster, store_corrupt):
    """The head is older than the last page, as an accepted loss can leave it. Megabytes precede that page."""
    node, saved, directory = cluster[0], os.path.join(cluster.root, "head"), os.path.join(cluster.root, "backup")

    def change_head(action):
        node.terminate()
        run([store_corrupt, os.path.join(node.directory, "store"), action, "{a}damaged", saved])
        node.start()
        node.wait_serving()

    check_equal(call(node, "MSET", "{b}before", 1, "{a}beside", 2, "{d}after", 3), "OK", "MSET")
    for _ in range(4):
        call(node, "RPUSH", "{a}damaged", *[os.urandom(4000) for _ in range(200)])
    change_head("copy")
    check_equal(call(node, "LSET", "{a}damaged", -1, "x"), "OK", "LSET")
    change_head("back")
    run([cluster.binary, "backup", "-p", str(node.port), directory])
    for words in ["export", "-p", str(node.port), directory + ".rdb"], ["backup", "--verify", directory]:
        status, text = exit_of([cluster.binary, *words])
        check(
            status == 3 and 'key "{a}damaged": the value is corrupt and was left out' in text and " 3 keys" in text,
            text,
        )
    check_equal(call(node, "DEL", "{a}damaged"), 1, "DEL")
    run([cluster.binary, "backup", "-p", str(node.port), directory])
    check("is intact: 3 keys" in run([cluster.binary, "backup", "--verify", directory]), "the next snapshot")


def body():
    given = arguments("store_corrupt")
    with Cluster(given.ringfort, 1, {"partitions": 16, "sync": "os"}) as cluster:
        run_steps([a_corrupt_collection_is_left_out_of_a_backup_and_can_be_deleted], cluster, given.store_corrupt)
        run_steps([a_single_node_goes_on], cluster)
    with Cluster(given.ringfort, options={"partitions": 16, "sync": "interval", "sync-interval-ms": 60000}) as cluster:
        run_steps(
            [
                a_killed_or_stopped_process_has_lost_nothing,
                one_node_that_loses_power_rebuilds,
                a_power_failure_of_all_nodes_does_not_fork_the_history,
                one_lost_disk_in_a_power_failure_needs_no_operator,
                two_lost_disks_wait_for_an_operator,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
