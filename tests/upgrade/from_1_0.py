#!/usr/bin/python3 -B
"""Tests the upgrade from release 1.0, which needs a stop of the whole cluster.

    from_1_0.py RINGFORT [--record RINGFORT_1_0]

By itself it uses recorded data directories. `./dev upgrade` calls test_program, which needs the program of 1.0.
--record writes golden/1.0-stopped, which stored_data.py opens too.
"""

import contextlib
import os
import pathlib
import re
import shutil
import sys
import tarfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "chaos"))

from base import check, read_text, wait_until  # noqa: E402
from cluster import check_equal, exit_of, main, run  # noqa: E402
from lab import enter_user_namespace  # noqa: E402
from nodes import Cluster  # noqa: E402
from runner import run_script  # noqa: E402
from scripts import Script  # noqa: E402
from stored_data import GOLDEN, WRITES_OF_HINTS, RegionalCluster, anonymous, call_all, hints_pending  # noqa: E402

STOPPED = GOLDEN / "1.0-stopped"
COUNTERS = 40
WAITS = "once all members run this version"
UPGRADED = "version 1.0 can no longer open it"
DECISION_LIFE_S = 10  # Release 1.0 deletes an idle decision after one second, and an abandoned one after a few.


def start(node, program):
    """Start a node, and return a function that reads what it has logged since."""
    offset = len(read_text(node.log))
    node.binary = program
    node.start()
    return lambda: read_text(node.log)[offset:]


def start_until(node, program, text):
    log = start(node, program)
    wait_until(lambda: text in log(), lambda: f"{node.name} logs '{text}':\n{log()}")
    return log


def check_refused(node, program, *texts):
    log = start(node, program)
    node.wait_end(status=1)
    check(all(text in log() for text in texts), f"{node.name} is refused with {texts}:\n{log()}")


def prepare(program, cluster, *words):
    """Return the exit status and the output of `ringfort prepare-upgrade`."""
    return exit_of(["env", f"REDISCLI_AUTH={cluster.password}", program, "prepare-upgrade", "-h", cluster.nodes[0].host,
                    *words], 180)


def stop_prepared(program, cluster):
    status, output = prepare(program, cluster)
    check_equal(status, 0, output)
    for node in cluster.members():
        node.wait_end()
    return output


def check_not_prepared(program, cluster, text, *words):
    status, output = prepare(program, cluster, *words)
    check(status == 1 and text in output, f"prepare-upgrade fails with '{text}': {output}")
    with contextlib.closing(cluster.nodes[0].link(10)) as link:
        check_equal(link.call("SET", "unpaused", 1), "OK", "a write after a failed preparation")


def wait_ready(cluster):
    for node in cluster.members():
        wait_until(lambda node=node: node.check_alive() or (node.status() or {}).get("ready"), f"{node.name} is ready")


def start_all(cluster, program):
    for node in cluster.members():
        start(node, program)
    wait_ready(cluster)


def check_logs(cluster):
    for node in cluster.nodes:
        node.check_log()
        check(not re.search(r"malformed|corrupt|unreadable", log := read_text(node.log)), log)


# -- Recorded directories.

class StoppedCluster(Cluster):
    """Three nodes, none of which is started on entry."""

    def __init__(self, binary):
        super().__init__(binary, 3, {"partitions": 8, "disk-reserve": 0, "cache-bytes": "16mb"})
        self.is_entered = False

    def members(self):
        return super().members() if self.is_entered else []

    def __enter__(self):
        super().__enter__()
        self.is_entered = True
        return self


def increment(node):
    return call_all(node, [("INCR", f"counter-{number}") for number in range(COUNTERS)])


def test_recordings(new):
    with StoppedCluster(new) as cluster:
        *others, last = cluster.nodes
        stopped = last.directory
        with tarfile.open(STOPPED / "lagging.tar.xz") as archive:
            archive.extractall(cluster.directory)
        for name, problem in (("killed", "not stopped cleanly"), ("open", "open transactions"),
                              ("moving", "a membership change")):
            last.directory = f"{cluster.directory}/{name}"
            check_refused(last, new, problem, "ringfort prepare-upgrade")
        last.directory = stopped

        # The second node connects when the first has long stopped waiting for answers.
        logs = [start_until(node, new, f"{last.name} cannot be reached") for node in others]
        check(not any(UPGRADED in log() for log in logs), "no directory is upgraded when a second member connects")
        others[0].kill()
        logs[0] = start_until(others[0], new, WAITS)
        wait_until(lambda: all(f"{last.name} cannot be reached" in log() for log in logs), "both nodes miss the third")
        check(not any(UPGRADED in log() for log in logs), "no directory is upgraded while a member is missing")
        cluster.apply_cuts({(1, 2): "drop", (2, 1): "drop"})  # These two follow the node that reaches all.
        logs.append(start(last, new))
        wait_until(lambda: all(UPGRADED in log() for log in logs), "all directories are upgraded")
        cluster.apply_cuts({})
        wait_ready(cluster)
        for node in cluster.nodes:
            run([new, "repair", "-h", node.host], 120, env={**os.environ, "REDISCLI_AUTH": cluster.password})
        check_not_prepared(new, cluster, "only a cluster of version 1.0")
        others[0].terminate()
        check_equal(increment(last), [4] * COUNTERS, "the counters")
        check_logs(cluster)


def archive_of(name):
    return tarfile.open(STOPPED / name, "w:xz")


def add(archive, path, name=None):
    archive.add(path, name or os.path.basename(path), filter=anonymous)


def start_some(nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        wait_until(lambda node=node: (node.status() or {}).get("serving"), f"{node.name} serves")


def record_all_types(new, old):
    """Prepare the cluster of golden/1.0, and then leave hints in it."""
    with RegionalCluster(old, GOLDEN / "1.0") as cluster, archive_of("cluster.tar.xz") as archive:
        others = cluster.nodes[:-1]
        cluster.wait_ready()
        stop_prepared(new, cluster)
        start_some(others)
        call_all(others[0], WRITES_OF_HINTS)
        check(hints_pending(others) > 0, "there are hints for n4")
        for node in others:
            node.terminate()
        for name in ("backup", *(node.name for node in cluster.nodes)):
            add(archive, os.path.join(cluster.directory, name))


def record_lagging(new, old):
    """n3 has stopped early, so the others keep the tombstones and log entries of decisions for it. Three more
    directories of n3 are to be refused."""
    with StoppedCluster(old) as cluster, archive_of("lagging.tar.xz") as archive:
        *others, last = cluster.nodes
        start_all(cluster, old)
        increment(last)
        last.terminate()
        add(archive, last.directory, "open")
        start_some([last])
        last.kill()
        add(archive, last.directory, "killed")
        start_some([last])
        wait_ready(cluster)
        stop_prepared(new, cluster)
        start_some(others)
        for node in others:
            increment(node)
        time.sleep(DECISION_LIFE_S)
        for node in others:
            node.terminate()
        for node in cluster.nodes:
            add(archive, node.directory)
        start_all(cluster, old)
        others[0].terminate()  # A change of N cannot finish without this node.
        wait_until(lambda: call_all(last, [("RF.SETN", 2)]) and last.status()["partitions_moving"] > 0, "partitions move")
        last.terminate()
        add(archive, last.directory, "moving")


def record(new, old):
    STOPPED.mkdir()
    record_all_types(new, old)
    record_lagging(new, old)


# -- The program of release 1.0.

def test_refusals(new, old):
    """Each mistake is refused with its remedy, and release 1.0 then still runs on the directories."""
    with Cluster(old, 3, {"partitions": 16}, spares=1) as cluster:
        first, second, third, spare = cluster.nodes
        spare.joins = first
        check_refused(spare, new, "the cluster runs version 1.0")
        call_all(first, [("INCR", "counter")])
        first.terminate()
        check_refused(first, new, "open transactions", "ringfort prepare-upgrade")
        start(first, old)
        third.kill()
        check_refused(third, new, "not stopped cleanly", "ringfort prepare-upgrade")
        wait_until(lambda: (first.status() or {}).get("serving"), "n1 serves")
        check_not_prepared(new, cluster, "member")
        start(third, old)
        cluster.wait_whole(60)
        wait_ready(cluster)
        stop_prepared(new, cluster)

        start(third, old)
        for node in (first, second):
            start_until(node, new, "version 5 of the peer protocol is not supported")
        wait_until(lambda: "connected with n2" in read_text(first.log).rpartition(WAITS)[2], "n1 and n2 are connected")
        first.kill()
        second.terminate()
        third.terminate()
        start_all(cluster, old)
        check_equal(call_all(first, [("INCR", "counter")]), [2], "the counter after the return to 1.0")

        output = stop_prepared(new, cluster)
        check("waiting, " in output, f"the wait for that transaction is reported: {output}")
        start_all(cluster, new)
        check_equal(call_all(first, [("INCR", "counter")]), [3], "the counter after the upgrade")
        shutil.rmtree(spare.directory, ignore_errors=True)
        check_refused(spare, old, "another major version")
        check_equal(len(first.status()["members"]), 3, "the members after both refused joins")
        third.terminate()
        check_refused(third, old, "has a format that this version")


def test_under_load(new, old, checker, seed, again):
    def upgrade(chaos):
        """Stop the cluster with prepare-upgrade while its clients write, and start the new program."""
        chaos.calm("all nodes run release 1.0")
        with chaos.phase("the cluster is upgraded", seconds=0):
            chaos.hit()
            stop_prepared(new, chaos.cluster)
            start_all(chaos.cluster, new)
        chaos.calm("all nodes run this build")

    with Cluster(old, 3) as cluster:
        result = run_script(Script("upgrade", upgrade, 3, ("kill",), None, 0), cluster, seed, 3, checker,
                            f"from {old} to {new}", again, collections=True)
        print("\n".join(result.lines()), flush=True)
        check(result.is_passed(), "see the report above")
        check_logs(cluster)


def test_program(new, old, checker, seed, again):
    test_refusals(new, old)
    test_under_load(new, old, checker, seed, again)


if __name__ == "__main__":
    enter_user_namespace()
    programs = [os.path.abspath(word) for word in sys.argv[1::2]]
    main(lambda: record(*programs) if sys.argv[2:3] == ["--record"] else test_recordings(*programs))
