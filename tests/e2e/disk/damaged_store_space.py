"""Checks what becomes of a store that was set aside, on a disk that is too small for it and its replacement."""

import glob
import os
import random
import shutil

from chaos.support.checks import check, check_equal
from chaos.support.processes import exit_of, read_text
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.e2e.disk import corrupt_files, data_loss
from tests.e2e.disk.corrupt_files import HEALED_S, is_ready
from tests.e2e.disk.disk_full import RESERVE_MB, SmallDiskCluster
from tests.support.cases import arguments, main, run_steps

VALUES_COUNT, VALUE_SIZE = 4500, 8000


def old_stores(node):
    return glob.glob(os.path.join(node.directory, "store.*"))


def status(node):
    return exit_of([node.cluster.binary, "status", "-p", str(node.port)])[1]


def wait_whole(cluster):
    wait_until(lambda: all(map(is_ready, cluster)), "n3 is rebuilt", HEALED_S)
    wait_until(lambda: not corrupt_files.unreadable_keys(cluster[2], "RF.WITH", "R", 3), "all replicas have the keys")
    check("No space left" not in read_text(cluster[2].log), "the disk has never been full")


def a_second_copy_does_not_fit(cluster):
    cluster.disk.drop_ballast()
    corrupt_files.fill(cluster[0], 3)
    with cluster[0].connect(30) as connection:
        # In a store with a blob file, no drop can delete a corrupt table file.
        served(connection, "RF.WITH", "W", 3, "SET", "large", random.randbytes(64 << 10))
        for i in range(VALUES_COUNT):
            served(connection, "RF.WITH", "W", 3, "SET", f"filler{i}", random.Random(i).randbytes(VALUE_SIZE))
    blobs = os.path.join(data_loss.store(cluster[2]), "*.blob")
    wait_until(lambda: corrupt_files.compact(cluster[2]) and glob.glob(blobs), "n3 writes a blob file", HEALED_S)
    check(cluster.disk.free_bytes() < VALUES_COUNT * VALUE_SIZE + (RESERVE_MB << 20), "the disk is too small")


def a_store_with_a_proof_is_deleted(cluster):
    node = cluster[2]
    corrupt_files.change_bit(node, "key1")
    check(not corrupt_files.compact(node), "the compaction meets the changed bit")
    wait_until(lambda: "its disk space is needed" in read_text(node.log), "n3 gives up the old store", HEALED_S)
    wait_whole(cluster)
    wait_until(lambda: not old_stores(node), "no file of the old store is left")


def a_store_that_could_not_be_opened_stays(cluster):
    node = cluster[2]
    node.terminate()
    data_loss.manifest_missing(node)
    node.start()
    wait_until(lambda: "is kept, because it may hold the only copy" in status(node), "an alert", HEALED_S)
    kept = old_stores(node)
    check_equal(len(kept), 1, "the stores that are kept")
    check(os.path.basename(kept[0]) in status(node), "the status names the directory")
    check(not is_ready(node), "the rebuild waits")
    shutil.rmtree(kept[0])
    wait_whole(cluster)
    wait_until(lambda: "store.damaged-" not in status(node), "the status no longer names the directory")


def body():
    with SmallDiskCluster(arguments().ringfort) as cluster:
        run_steps(
            [a_second_copy_does_not_fit, a_store_with_a_proof_is_deleted, a_store_that_could_not_be_opened_stays],
            cluster,
        )


if __name__ == "__main__":
    main(body)
