"""Chaos smoke test: several scripts on three nodes, and negative tests for the checkers.

    python3 -m tests.chaos.smoke RINGFORT CHECK_HISTORY

The test fails with an explanation if network namespaces cannot be created.
"""

import os
import sys
import tempfile
import time

from chaos.audit import audit_members, check_linearizable, converge, read_all
from chaos.finding import Finding
from chaos.folder import save
from chaos.lab import enter_user_namespace
from chaos.runner import own_cluster, run_script
from chaos.scripts import SCRIPTS
from chaos.support.checks import Failed, check, check_equal, count
from tests.chaos.alarms import inject_all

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


def check_weak_run(run, checker):
    """The run must pass with stale reads, although its history is not linearizable."""
    check(run.is_passed() and run.audit.stale_reads(), "R = W = 1 passes with stale reads:\n" + "\n".join(run.lines()))
    finding = Finding("")
    path = os.path.join(run.chaos.cluster.directory, "history")
    check_linearizable(run.load.registers.histories, checker, path, finding)
    journal = run.load.journal()
    check(
        any(len(problem.operations(journal)) >= 2 for problem in finding.objections),
        f"the checker names the operations of R = W = 1 that are not linearizable: {finding.objections}",
    )


def a_lost_write_fails(run):
    """An acknowledged key disappears behind the back of its client. The report must keep the evidence."""
    cluster = run.chaos.cluster
    key = next(key for client in run.load.clients for key in client.members.present)
    read_all(cluster.nodes[0], [("RF.WITH", "W", 3, "DEL", key)])
    lost = run.audit.finding("no acknowledged write was lost")
    audit_members(run.load, cluster.nodes[:1], lost, Finding(""), run.audit.terms)
    check(not run.is_passed() and len(lost.objections) == 1, f"the loss of {key} is a violation: {lost.objections}")
    commands = [operation.command for operation in lost.objections[0].operations(run.load.journal())]
    check_equal(commands, [f"SET {key} {key}", f"GET {key}"], "the operations of the violation")
    with tempfile.TemporaryDirectory() as folder:
        paths = [line.partition(": ")[2] for line in save(run, folder)]
        names = {os.path.basename(path) for path in paths if os.path.getsize(path) > 0}
        check(names >= {"history.jsonl", "n1.log", "n3.log", "report.html", "report.json"}, f"the files are {names}")


def replicas_that_differ_fail(cluster):
    """One replica takes a write behind a cut that is not healed."""
    cluster.apply_cuts({pair: "drop" for other in (1, 2) for pair in ((0, other), (other, 0))})
    read_all(cluster.nodes[0], [("SET", "behind-the-cut", 1)])
    finding = Finding("")
    converge(cluster.nodes[0], ["behind-the-cut"], finding, seconds=0)
    check(finding.objections, "replicas that have not converged are a violation")


def weak_quorums_are_judged_by_their_guarantees(binary, checker):
    with own_cluster(binary, 3, (), {**OPTIONS, **WEAK_QUORUMS}, checker) as cluster:
        run = run_script(SCRIPTS["isolate-one"], cluster, SEED, PHASE_S, checker, "weak quorums", "", calm_s=CALM_S)
        check_weak_run(run, checker)
        a_lost_write_fails(run)
        replicas_that_differ_fail(cluster)
        count("chaos_checks_killed", 3)
        print("R = W = 1 passed with stale reads, and failed with a lost write and with different replicas", flush=True)


def main():
    begin = time.monotonic()
    binary, checker = map(os.path.abspath, sys.argv[1:3])
    enter_user_namespace()
    runs = run_groups(binary, checker)
    weak_quorums_are_judged_by_their_guarantees(binary, checker)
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
