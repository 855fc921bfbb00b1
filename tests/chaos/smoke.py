#!/usr/bin/python3 -B
"""The smoke of `./dev test`: three nodes, several shapes of trouble in turn, and lies for the checkers.

    smoke.py RINGFORT CHECK_HISTORY

It cannot pass where namespaces cannot be made: then it fails and says what is missing.
"""

import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from alarms import tell_all  # noqa: E402
from base import Failed, check, count  # noqa: E402
from lab import enter_user_namespace  # noqa: E402
from runner import own_cluster, run_script  # noqa: E402
from scripts import SCRIPTS  # noqa: E402

SEED = 20
PHASE_S = 2.5
CALM_S = 1  # But for the first script: its run is what lies are told about.
# Few partitions: missed writes are then asked for at once, not 64 partitions a second.
OPTIONS = {"partitions": 32, "request-timeout-ms": 500, "cache-bytes": "16mb"}
# Scripts that share a cluster: plain, with a proxy in every link, with wall clocks that we set.
TURNS = [
    ((), ["isolate-one", "one-way", "pause-one", "kill-one"]),
    (("proxy",), ["slow-link", "half-close"]),
    (("clocks",), ["clock-skew"]),
]
LOOSE = {"consistency": "quorum", "r": 1, "w": 1}
OPERATIONS_MIN = 1000


def run_turns(binary, checker):
    """All scripts in turn; returns the run of the first one and all runs."""
    runs = []
    for needs, names in TURNS:
        with own_cluster(binary, 3, needs, OPTIONS, checker) as cluster:
            for name in names:
                again = f"./dev chaos --size 3 --seed {SEED} --phase {PHASE_S} {name}"
                run = run_script(SCRIPTS[name], cluster, SEED, PHASE_S, checker, "3 nodes, smoke", again,
                                 calm_s=CALM_S if runs else PHASE_S)
                print("\n".join(run.lines()) + "\n", flush=True)
                runs.append(run)
                if name == "isolate-one":
                    tell_lies(run)
            for node in cluster.nodes:
                node.terminate()
                node.check_log()
    return runs


def tell_lies(run):
    killed, told, missed = tell_all(run)
    count("chaos_checks_killed", killed)
    print(f"{killed} of {told} known lies were found", flush=True)
    check(killed == told, "\n".join(missed))


def a_loose_cluster_is_found_out(binary, checker):
    """One round, R = W = 1: a true violation, made by real nodes, that the audit must find."""
    with own_cluster(binary, 3, (), {**OPTIONS, **LOOSE}, checker) as cluster:
        run = run_script(SCRIPTS["isolate-one"], cluster, SEED, PHASE_S, checker, "loose", "", transactions=False)
        words = [words for finding in run.audit.findings for words in finding.objections]
        check(any("NOT LINEARIZABLE" in text for text in words),
              f"the registers of a cluster with R = W = 1 pass for linearizable: {run.failure}\n"
              + "\n".join(run.lines()))
        count("chaos_checks_killed", 1)
        print("isolate-one on a cluster with consistency=quorum, r=1, w=1 was found not to be linearizable",
              flush=True)


def main():
    begin = time.monotonic()
    binary, checker = map(os.path.abspath, sys.argv[1:3])
    enter_user_namespace()
    runs = run_turns(binary, checker)
    a_loose_cluster_is_found_out(binary, checker)
    operations = sum(len(run.load.rows()) for run in runs)
    count("chaos_scripts", len(runs))
    count("chaos_phases", sum(len(run.chaos.phases) for run in runs))
    count("chaos_operations", operations)
    failed = [run for run in runs if not run.is_passed()]
    for run in failed:
        print(f"FAILED: {run.script.name}; again: {run.again}")
    print(f"{len(runs)} scripts, {len(failed)} failed, {time.monotonic() - begin:.1f} s")
    check(operations >= OPERATIONS_MIN, f"only {operations} requests were made, not {OPERATIONS_MIN}")
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failed as problem:
        sys.exit(f"FAILED: {problem}")
