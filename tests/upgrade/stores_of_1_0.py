"""Checks that nodes refuse the directories of release 1.0 unchanged, and that those which 2.0.0 has upgraded still work.

    python3 -m tests.upgrade.stores_of_1_0 RINGFORT

golden/1.0-upgraded/stages.tar.xz holds these directories:

    backup        a backup of 1.0.0
    stopped       a node of 1.0.0 after a clean stop
    killed        a node of 1.0.0 after a crash
    waiting       a node that 2.0.0 has started to upgrade, killed while it waited for the other members
    n1, n2, n3    a cluster that was killed as soon as 2.0.0 had upgraded it, so the new format is only in the write-ahead
                  logs. n3 had missed transactions of 1.0, and the others had kept the tombstones of their decisions.
"""

import os
import pathlib
import sys
import tarfile

from chaos.lab import enter_user_namespace
from chaos.nodes import Cluster
from chaos.support.checks import check, check_equal
from chaos.support.processes import exit_of, run
from tests.support.cases import main
from tests.upgrade.finalize import check_logs, check_refused, start_all
from tests.upgrade.stored_data import GOLDEN, call_all

REMEDY = ("version 1.0", "`ringfort migrate`")
COUNTERS = 40


class StoppedCluster(Cluster):
    """Three nodes, none of which is started on entry."""

    def __init__(self, binary):
        super().__init__(binary, 3, {"partitions": 8, "cache-bytes": "16mb"})
        self.is_entered = False

    def members(self):
        return super().members() if self.is_entered else []

    def __enter__(self):
        super().__enter__()
        self.is_entered = True
        return self


def contents(directory):
    return {path: path.is_file() and path.read_bytes() for path in pathlib.Path(directory).rglob("*")}


def check_unchanged(directory, before):
    after = contents(directory)
    check_equal([path for path in before | after if before.get(path) != after.get(path)], [], "the changed files")


def check_subcommand(cluster, status, texts, *words):
    actual, output = exit_of(["env", f"REDISCLI_AUTH={cluster.password}", cluster.binary, *words], 120)
    check(actual == status and all(text in output for text in texts), f"{words} has the status {actual}: {output}")


def test_directories(cluster):
    node = cluster.nodes[0]
    own = node.directory
    for name in ("stopped", "killed", "waiting"):
        node.directory = f"{cluster.directory}/{name}"
        before = contents(node.directory)
        check_refused(node, cluster.binary, *REMEDY)
        check_subcommand(cluster, 1, REMEDY, "recover", "--data-dir", node.directory, "--i-accept-data-loss")
        check_unchanged(node.directory, before)
    node.directory = own


def test_backup(cluster):
    backup, host = f"{cluster.directory}/backup", cluster.nodes[0].host
    before = contents(backup)
    check_subcommand(cluster, 0, ["is intact"], "backup", "--verify", backup)
    check_subcommand(cluster, 1, ["a location of its own"], "backup", "-h", host, backup)
    check_unchanged(backup, before)


def test_upgraded(cluster):
    first, _, last = cluster.nodes
    for node in cluster.nodes:
        run([cluster.binary, "repair", "-h", node.host], 120, env={**os.environ, "REDISCLI_AUTH": cluster.password})
    first.terminate()
    check_equal(
        call_all(last, [("INCR", f"counter-{number}") for number in range(COUNTERS)]), [4] * COUNTERS, "the counters"
    )
    check_logs(cluster)


def body():
    with StoppedCluster(os.path.abspath(sys.argv[1])) as cluster:
        with tarfile.open(GOLDEN / "1.0-upgraded/stages.tar.xz") as archive:
            archive.extractall(cluster.directory)
        test_directories(cluster)
        start_all(cluster, cluster.binary)
        test_backup(cluster)
        test_upgraded(cluster)


if __name__ == "__main__":
    enter_user_namespace()
    main(body)
