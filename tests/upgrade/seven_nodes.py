"""Starts seven nodes on the data directories that each release has recorded, and reads every key through each node.

    python3 -m tests.upgrade.seven_nodes RINGFORT
    python3 -m tests.upgrade.seven_nodes RINGFORT --record

The first placement of a cluster is computed at each start, and differs between releases. Three nodes cannot show a change, because
each of them holds every key. In a recording, every second node was killed, and the others were stopped cleanly.
--record adds the recording of the release RINGFORT to placements/.
"""

import os
import pathlib
import sys
import tarfile

from chaos.lab import enter_user_namespace
from chaos.nodes import Cluster
from chaos.support.checks import check, check_equal
from tests.support.cases import main
from tests.upgrade.finalize import check_logs, expect, start_all, wait_ready
from tests.upgrade.programs import version_of
from tests.upgrade.stored_data import BASE_LEVEL, anonymous, call_all, figure

RECORDINGS = pathlib.Path(__file__).resolve().parent / "placements"
OPTIONS = {"partitions": 32, "disk-reserve": 0, "request-timeout-ms": 20000, "cache-bytes": "16mb"}
KEYS = [f"key-{number}" for number in range(100)]


def record(binary):
    path = RECORDINGS / f"{version_of(binary).rpartition('.')[0]}.tar.xz"
    check(not path.exists(), f"{path} exists, and a recording must never change")
    with Cluster(binary, 7, OPTIONS) as cluster:
        wait_ready(cluster)
        call_all(cluster.nodes[0], [("SET", key, key) for key in KEYS])
        for node in cluster.nodes[::2]:
            node.kill()
        for node in cluster.nodes[1::2]:
            node.terminate()
        with tarfile.open(path, "x:xz") as archive:
            for node in cluster.nodes:
                archive.add(node.directory, node.name, filter=anonymous)


def check_keys(nodes, when):
    for node in nodes:
        values = call_all(node, [("MGET", *KEYS)])[0]
        missing = [key for key, value in zip(KEYS, values) if value != key.encode()]
        check_equal(missing, [], f"the keys that {node.name} misses {when}")


def verify(binary, recording):
    cluster = Cluster(binary, 7, OPTIONS)
    with tarfile.open(recording) as archive:
        archive.extractall(cluster.directory)
    with cluster:
        first = cluster.nodes[0]
        wait_ready(cluster)
        check_keys(cluster.nodes, f"in {recording.name}")
        check(figure(first, "feature_level") >= BASE_LEVEL, "the cluster has at least the base level")
        if recording.name == "2.0.tar.xz":  # Its configuration has the lowest level, and no copysets.
            backup = f"{cluster.directory}/backup"
            expect(binary, first, ("backup", backup), 0)
            expect(binary, first, ("restore", "--replace", backup), 0)
            expect(binary, first, ("finalize-upgrade",), 0, "finalized")
            for node in cluster.nodes:
                node.kill()
            start_all(cluster, binary)
            check_keys([first], "after the finalization and a crash")
        check_logs(cluster)


def body():
    binary = os.path.abspath(sys.argv[1])
    if sys.argv[2:] == ["--record"]:
        record(binary)
        return
    recordings = sorted(RECORDINGS.iterdir())
    check(recordings, f"{RECORDINGS} has recordings")
    for recording in recordings:
        verify(binary, recording)


if __name__ == "__main__":
    enter_user_namespace()
    main(body)
