"""Tests the adoption of a feature level, for rolling.py. The newer program has the data type "queue" (newer.patch)."""

import contextlib
import os
import re
import tempfile

from chaos.nodes import Cluster
from chaos.scripts import Script
from chaos.support.checks import check, check_equal
from chaos.support.processes import exit_of, read_text
from chaos.support.resp import Error
from chaos.support.waiting import wait_until
from tests.upgrade.stored_data import call_all, figure

NEEDS_LEVEL = "needs feature level"
SCRIPT = ("EVAL", "return redis.call('QPUSH', KEYS[1], 'c')", 1, "queue")


def start(node, program):
    """Start a node, and return a function that reads what it has logged since."""
    offset = len(read_text(node.log))
    node.binary = program
    node.start()
    return lambda: read_text(node.log)[offset:]


def check_refused(node, program, *texts):
    log = start(node, program)
    node.wait_end(status=1)
    check(all(text in log() for text in texts), f"{node.name} is refused with {texts}:\n{log()}")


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


def expect(program, node, words, status, *texts):
    """Run a subcommand against a node, and check its exit status and its output."""
    result, output = exit_of(
        ["env", f"REDISCLI_AUTH={node.password}", program, words[0], "-h", node.host, *words[1:]], 120
    )
    check(
        result == status and all(text in output for text in texts),
        f"{words} ends with {status} and {texts}: {result}, {output}",
    )


class Samples:
    """A queue as a DUMP payload, in a backup and in an RDB file. They come from a new cluster, which needs no adoption."""

    def __init__(self, new, options, directory):
        self.backup, self.rdb = f"{directory}/backup", f"{directory}/dump.rdb"
        with Cluster(new, 1, options) as cluster:
            node = cluster.nodes[0]
            self.level = node.status()["feature_level"]
            self.payload = call_all(node, [("QPUSH", "sample", "a", "b"), ("DUMP", "sample")])[1]
            expect(new, node, ("backup", self.backup), 0)
            expect(new, node, ("export", self.rdb), 0)


def check_not_adopted(new, node, samples):
    """Every way to create a queue is refused."""
    check(
        figure(node, "feature_level") < samples.level == figure(node, "feature_level_supported"), "the levels in INFO"
    )
    with contextlib.closing(node.link(60)) as link:
        for command in (("QPUSH", "queue", "a"), SCRIPT, ("RESTORE", "queue", 0, samples.payload)):
            wait_until(lambda command=command: NEEDS_LEVEL in str(link.call(*command)), f"{command[0]} is refused")
        _, queued, executed = link.pipeline([("MULTI",), ("QPUSH", "queue", "a"), ("EXEC",)])
        check(NEEDS_LEVEL in str(queued) and isinstance(executed, Error), f"MULTI is refused: {queued}, {executed}")
    expect(new, node, ("restore", "--replace", samples.backup), 1, NEEDS_LEVEL, "nothing was written")
    expect(new, node, ("import", samples.rdb), 3, NEEDS_LEVEL)
    check_equal(call_all(node, [("EXISTS", "queue", "sample")]), [0], "the refused keys")


def begin_without(chaos, node, absent):
    """Begin the adoption while a member is stopped but not yet missed, and kill that member before it learns of it."""

    def has_begun():
        chaos.pause(absent)
        with contextlib.closing(node.link(60)) as link:
            reply = wait_until(
                lambda: (reply := link.call("RF.FINALIZE")) is not None and [reply], "the members agree"
            )[0]
        if isinstance(reply, Error):
            chaos.resume(absent)
            chaos.cluster.wait_whole(60)
        return not isinstance(reply, Error)

    wait_until(has_begun, "the adoption has begun")
    chaos.kill(absent)
    chaos.paused.discard(absent)


def adoption_script(old, new, samples, replace_program):
    def upgrade_and_finalize(chaos):
        """Upgrade all nodes, and adopt their feature level while nodes crash."""
        first, second, third = chaos.cluster.members()
        chaos.calm("all nodes run the older program")
        replace_program(chaos, 0, new, "upgraded", chaos.terminate, lambda *_: None)
        chaos.cluster.wait_whole(60)
        for program, node in ((new, first), (old, second)):
            expect(program, node, ("finalize-upgrade",), 1, "n2 (supports level", "n3 (supports level")
        check_not_adopted(new, first, samples)
        for index in (1, 2):
            replace_program(chaos, index, new, "upgraded", chaos.terminate, lambda *_: None)

        with chaos.phase("n3 is down", chaos.others(2)):
            chaos.kill(2)
            wait_until(lambda: not first.status()["members"][2]["live"], "n3 is missed")
            expect(new, first, ("finalize-upgrade",), 1, "waits for n3 (down)")
        chaos.calm("all nodes run the newer program")
        expect(new, first, ("finalize-upgrade", "--plan"), 0, "is supported by all members")

        with chaos.phase("n3 misses the adoption, and is downgraded", chaos.others(2)):
            begin_without(chaos, first, 2)
            check_refused(third, old, f"requires feature level {samples.level}")
            third.binary = new
            # Until n2 has reported that it has stored the configuration, the status names n2 as well.
            wait_until(
                lambda: b"is being adopted, and waits for n3" in call_all(first, [("RF.STATUS",)])[0],
                "the status names n3",
            )
            check(
                b"is being adopted, and waits for n3" in call_all(first, [("RF.STATUS", "JSON")])[0],
                "the JSON names n3",
            )
            check_not_adopted(new, first, samples)
        with chaos.phase("n1 crashes during the adoption", seconds=0):
            chaos.kill(0)
            check_refused(first, old, f"requires feature level {samples.level}", "unchanged")
            first.binary = new
        chaos.calm("the adoption ends by itself")
        wait_until(lambda: second.status()["feature_level"] == samples.level, "the level is adopted")
        expect(new, third, ("finalize-upgrade",), 0, "finalized", f"has feature level {samples.level}")

    return Script("finalize", upgrade_and_finalize, 3, ("kill", "pause"), None, 0)


def check_adopted(old, new, cluster, samples):
    first, second, third, spare = cluster.nodes
    for node in cluster.members():
        if not node.should_run:
            start(node, new)
    wait_ready(cluster)
    check_equal(
        call_all(first, [("QPUSH", "queue", "a")])
        + call_all(second, [("MULTI",), ("QPUSH", "queue", "b"), ("EXEC",)])[2]
        + call_all(third, [SCRIPT, ("RESTORE", "restored", 0, samples.payload)]),
        [1, 2, 3, "OK"],
        "the new commands",
    )
    expect(new, first, ("restore", "--replace", samples.backup), 0)
    expect(new, first, ("import", samples.rdb), 0)
    expect(old, first, ("status",), 0, f"feature_level:{samples.level}")
    expect(old, first, ("backup", f"{cluster.directory}/backup"), 1, "use the version of Ringfort that the node runs")
    expect(old, first, ("restore", "--replace", samples.backup), 1, "newer version")

    refusal = f"requires feature level {samples.level}"
    third.kill()
    check_refused(third, old, refusal, "unchanged")
    own, third.directory = third.directory, f"{cluster.directory}/empty"
    check_refused(third, old, refusal)
    third.directory = own
    spare.joins = first
    check_refused(spare, old, "a feature level that the joining node does not support")
    check_equal(len(first.status()["members"]), 3, "the members after the refused join")

    for node in (first, second):
        node.kill()
    start_all(cluster, new)
    start(spare, new)
    spare.is_member = True
    cluster.wait_whole(120)
    for length, node in enumerate(cluster.nodes, 4):
        check_equal(
            call_all(node, [("QPUSH", "queue", "d"), ("TYPE", "restored"), ("DUMP", "sample")]),
            [length, "queue", samples.payload],
            f"the queues through {node.name}",
        )
    check_logs(cluster)


def test(old, new, options, replace_program, run_under_load):
    with tempfile.TemporaryDirectory() as directory:
        samples = Samples(new, options, os.path.realpath(directory))
        with Cluster(old, 3, options, spares=1) as cluster:
            run_under_load(adoption_script(old, new, samples, replace_program), cluster)
            check_adopted(old, new, cluster, samples)
