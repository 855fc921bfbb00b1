"""Chaos smoke test: several scripts on three nodes, and negative tests for the checkers.

    python3 -m tests.chaos.smoke RINGFORT CHECK_HISTORY

The test fails with an explanation if network namespaces cannot be created.
"""

import os
import sys
import time

from tests.chaos.alarms import inject_all
from tests.chaos.lab import enter_user_namespace
from tests.chaos.runner import own_cluster, run_script
from tests.chaos.scripts import SCRIPTS
from tests.support.checks import Failed, check, count

SEED = 20
PHASE_S = 2.5
# The first script uses PHASE_S instead and adds the collection workloads, for the negative tests.
CALM_S = 1
# Anti-entropy visits 64 partitions per second, so a small partition count converges sooner.
OPTIONS = {"partitions": 32, "request-timeout-ms": 500, "cache-bytes": "16mb"}
# Scripts grouped by the cluster that they share: plain, with a proxy, and with clock skew.
GROUPS = [
    ((), ["isolate-one", "one-way", "pause-one", "kill-one"]),
    (("proxy",), ["slow-link", "half-close"]),
    (("clocks",), ["clock-skew"]),
]
WEAK_QUORUMS = {"consistency": "quorum", "r": 1, "w": 1}
OPERATIONS_MIN = 1000


def run_groups(binary, checker):
    """Run all scripts and return their results."""
    runs = []
    for needs, names in GROUPS:
        with own_cluster(binary, 3, needs, OPTIONS, checker) as cluster:
            for name in names:
                again = f"./dev chaos --size 3 --seed {SEED} --phase {PHASE_S} {name}"
                run = run_script(
                    SCRIPTS[name],
                    cluster,
                    SEED,
                    PHASE_S,
                    checker,
                    "3 nodes, smoke",
                    again,
                    calm_s=CALM_S if runs else PHASE_S,
                    collections=not runs,
                )
                print("\n".join(run.lines()) + "\n", flush=True)
                runs.append(run)
                if name == "isolate-one":
                    inject_violations(run)
            for node in cluster.nodes:
                node.terminate()
                node.check_log()
    return runs


def inject_violations(run):
    detected, injected, missed = inject_all(run)
    count("chaos_checks_killed", detected)
    print(f"{detected} of {injected} injected violations were detected", flush=True)
    check(detected == injected, "\n".join(missed))


def weak_quorums_are_detected(binary, checker):
    """Negative test: the audit must detect that a real cluster with R = W = 1 is not linearizable."""
    with own_cluster(binary, 3, (), {**OPTIONS, **WEAK_QUORUMS}, checker) as cluster:
        run = run_script(
            SCRIPTS["isolate-one"], cluster, SEED, PHASE_S, checker, "weak quorums", "", transactions=False
        )
        messages = [message for finding in run.audit.findings for message in finding.objections]
        check(
            any("NOT LINEARIZABLE" in text for text in messages),
            f"the checker accepted the history of a cluster with R = W = 1: {run.failure}\n" + "\n".join(run.lines()),
        )
        count("chaos_checks_killed", 1)
        print("isolate-one on a cluster with consistency=quorum, r=1, w=1 was found not to be linearizable", flush=True)


def main():
    begin = time.monotonic()
    binary, checker = map(os.path.abspath, sys.argv[1:3])
    enter_user_namespace()
    runs = run_groups(binary, checker)
    weak_quorums_are_detected(binary, checker)
    operations = sum(len(run.load.rows()) for run in runs)
    count("chaos_scripts", len(runs))
    count("chaos_phases", sum(len(run.chaos.phases) for run in runs))
    count("chaos_operations", operations)
    failed = [run for run in runs if not run.is_passed()]
    for run in failed:
        print(f"FAILED: {run.script.name}; replay: {run.again}")
    print(f"{len(runs)} scripts, {len(failed)} failed, {time.monotonic() - begin:.1f} s")
    check(operations >= OPERATIONS_MIN, f"only {operations} requests were made, not {OPERATIONS_MIN}")
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failed as problem:
        sys.exit(f"FAILED: {problem}")
