"""Runs the script `copies` on three nodes, and negative tests for its checks.

    python3 -m tests.chaos.copies_test RINGFORT CHECK_HISTORY

The script waits for increments instead of for times, so a slow machine checks no less.
"""

import glob
import os
import sys

from chaos.copy_checks import check_banks, check_equal_contents, check_recent
from chaos.copy_load import BANK_CASH, BANK_HASHES, KEPT
from chaos.finding import Finding
from chaos.lab import enter_user_namespace
from chaos.rdb import read_rdb
from chaos.runner import own_cluster, run_script
from chaos.scripts import SCRIPTS
from chaos.support.checks import Failed, check, count

SEED = 1
PHASE_S = 2.5
CALM_S = 0.5
OPTIONS = {"partitions": 16, "cache-bytes": "16mb"}


def falsified_snapshots_are_detected(copies):
    true = read_rdb(max(glob.glob(copies.path("*Z.rdb"))))
    cash, hashes = (0, BANK_CASH.encode()), [(0, name.encode()) for name in BANK_HASHES]
    (accounts,) = (true[key] for key in hashes if key in true)
    kind, _, amount = true[cash]
    _, ledger, transfers = copies.records.transfers[-1]

    def equal(contents, finding):
        check_equal_contents("", contents, true, finding)

    def balanced(contents, finding):
        check_banks("", contents, ["other"], finding)

    def recent(contents, finding):
        check_recent("", contents, copies.records.transfers, float("inf"), finding)

    falsified = [
        ("a lost key", equal, {key: entry for key, entry in true.items() if key != cash}),
        ("a deleted key", equal, {**true, (KEPT, b"deleted"): true[cash]}),
        ("another TTL", equal, {**true, cash: (kind, 1, amount)}),
        ("half a transfer", balanced, {**true, cash: (kind, -1, b"%d" % (int(amount) + 1))}),
        ("half a transaction", balanced, {**true, (0, b"other"): (kind, -1, b"1")}),
        ("half a RENAME", balanced, {**true, **dict.fromkeys(hashes, accounts)}),
        ("a lost transfer", recent, {**true, (0, ledger): (kind, -1, b"%d" % (transfers - 1))}),
    ]
    for name, judge, contents in falsified:
        before, after = Finding(name), Finding(name)
        judge(true, before)
        judge(contents, after)
        check(before.is_passed() and after.objections, f"{name} is detected")
    count("chaos_checks_killed", len(falsified))


def main():
    binary, checker = map(os.path.abspath, sys.argv[1:3])
    enter_user_namespace()
    script = SCRIPTS["copies"]
    with own_cluster(binary, 3, script.needs, OPTIONS, checker, script.spares) as cluster:
        run = run_script(
            script,
            cluster,
            SEED,
            PHASE_S,
            checker,
            "3 nodes",
            f"./dev chaos --size 3 --seed {SEED} copies",
            calm_s=CALM_S,
        )
        print("\n".join(run.lines()), flush=True)
        check(run.is_passed(), "the script passes")
        falsified_snapshots_are_detected(run.chaos.copies)


if __name__ == "__main__":
    try:
        main()
    except Failed as problem:
        sys.exit(f"FAILED: {problem}")
