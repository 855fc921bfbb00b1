"""The checks of `./dev platform arm64` in which programs of two architectures meet. The portable archive has them too."""

import concurrent.futures
import contextlib
import os
import re

from chaos.nodes import Cluster
from chaos.runner import run_script
from chaos.scripts import Script
from chaos.support.checks import check, check_equal
from chaos.support.processes import END_WITH_PARENT, run
from chaos.support.resp import served
from tests.upgrade import stored_data

SEEDS_PER_PROCESS = 10
OPTIONS = {"partitions": 16, "cache-bytes": "16mb", "request-timeout-ms": 20000, "db.1.consistency": "quorum"}
PHASE_S = 4
PACE_S = 0.05
# The store keeps 1.0001e3 and the increment apart, and the node that reads them adds them up.
FLOAT_WRITES = [
    ("SET", "float", "1.0001e3"),
    ("INCRBYFLOAT", "float", "0.1"),
    ("HSET", "floats", "field", "1.0001e3"),
    ("HINCRBYFLOAT", "floats", "field", "0.1"),
]
FLOAT_READS = [("GET", "float"), ("HGET", "floats", "field")]
FLOAT_SUM = b"1000.19999999999999996"
# A collection is one long step of Lua, so the timer's signal handler must leave the fiber, and later returns on it.
ENDLESS = "local t = {} for i = 1, 100000 do t[i] = {} end while true do collectgarbage() end"


def simulators_agree(simulators, first, runs):
    """Check that both programs pass each seed with the same events."""

    def compare(seed):
        words = ["--seed", str(seed), "--runs", str(min(SEEDS_PER_PROCESS, first + runs - seed))]
        ours, theirs = (
            re.search(r"^event hash (\w+)$", run([*END_WITH_PARENT, simulator, *words], 3600), re.M)[1]
            for simulator in simulators
        )
        return [] if ours == theirs else [f"  {' '.join(words)}: {ours} and {theirs}"]

    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        differences = sum(pool.map(compare, range(first, first + runs, SEEDS_PER_PROCESS)), [])
    check(
        not differences,
        "\n".join([f"the hashes differ; compare --trace-all of {' and '.join(simulators)}", *differences]),
    )


def check_floats(nodes):
    def replies(node, commands):
        with contextlib.closing(node.link(60)) as link:
            return [served(link, *command) for command in (("SELECT", 1), *commands)][1:]

    for writer in nodes:
        replies(writer, FLOAT_WRITES)
        for reader in nodes:
            check_equal(
                replies(reader, FLOAT_READS), [FLOAT_SUM] * 2, f"the sums of {writer.name}, read through {reader.name}"
            )


def mixed_cluster_serves(ours, theirs, checker, seed, replay):
    """Run the load and the checks of the chaos tests while the members change their program."""

    def change_programs(chaos):
        """Replace one program after another. After the first, each quorum without the stopped node has both programs."""
        chaos.calm()
        for index, program, stop in ((0, theirs, chaos.terminate), (1, theirs, chaos.kill), (0, ours, chaos.kill)):
            with chaos.phase(f"{chaos.name(index)} is down", chaos.others(index)):
                stop(index)
            chaos.nodes[index].binary = program
            chaos.calm(f"{chaos.name(index)} has changed its program")

    with Cluster(ours, 3, OPTIONS) as cluster:
        result = run_script(
            Script("two-programs", change_programs, 3, ("kill",), None, 0),
            cluster,
            seed,
            PHASE_S,
            checker,
            f"{ours} and {theirs}",
            replay,
            calm_s=PHASE_S,
            collections=True,
            pace_s=PACE_S,
        )
        print("\n".join(result.lines()), flush=True)
        check(result.is_passed(), "see the report above")
        check_floats(cluster.nodes)
        with contextlib.closing(cluster.nodes[1].link(120)) as link:
            check(
                "script-max-time-ms" in (reply := link.call("EVAL", ENDLESS, 0)), f"an endless script is ended: {reply}"
            )
        cluster.check_logs()


def all_types_move(writer, reader):
    """Check that `reader` finds every kind of data in the directories of a cluster of `writer`, and in its backup."""
    with stored_data.RegionalCluster(writer) as cluster:
        first, _, third, _ = cluster.nodes
        cluster.wait_ready()
        stored_data.call_all(first, stored_data.WRITES + stored_data.WRITES_OF_HINTS)
        stored_data.call_all(third, stored_data.WRITES_IN_US)
        cluster.subcommand("backup", "backup")
        stored_data.call_all(first, stored_data.WRITES_OF_INCREMENT)
        cluster.subcommand("backup", "backup")
        expected = stored_data.call_all(first, stored_data.READS)

        def check_reads(source):
            for command, reply, wanted in zip(
                stored_data.READS, stored_data.call_all(first, stored_data.READS), expected
            ):
                check_equal(reply, wanted, f"{command} from the {source} of {writer}")

        for node in cluster.nodes:
            (node.kill if node.index % 2 else node.terminate)()
        for node in cluster.nodes:
            node.binary = cluster.binary = reader
            node.start()
        cluster.wait_ready()
        check_reads("data directories")
        stored_data.call_all(first, [("FLUSHALL",), ("FUNCTION", "FLUSH"), ("ACL", "DELUSER", "app", "limited")])
        cluster.subcommand("backup", "--verify", "backup")
        cluster.subcommand("restore", "--users", "missing", "backup")
        check_reads("backup")
        cluster.check_logs()
