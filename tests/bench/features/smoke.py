"""Runs every workload of the sweep with little data, and tests the sweep's checks. No speed is asserted."""

import os
import tempfile

from chaos.support.checks import Failed, check, check_equal
from tests.bench.features import data, report, rows, run, sweep
from tests.bench.features.clients import Clients, Target
from tests.bench.features.data_types import get
from tests.bench.features.operations import call
from tests.bench.suite import results
from tests.bench.suite.sections import BASELINE, KVROCKS, REDIS, RINGFORT
from tests.bench.systems import Redis
from tests.support.cases import arguments, main, run_cases

CLIENTS = 2


def is_tested(row):
    """Each input runs with one number of clients. A tool costs much on any input, and runs once."""
    if row.family in (rows.TOOLS, rows.SCANS):
        return row.stage is rows.FEW_KEYS and row.clients == CLIENTS
    return row.clients == (1 if row.input.is_large else CLIENTS)


def every_family_has_a_workload_and_every_reply_is_right(ringfort):
    with tempfile.TemporaryDirectory() as directory:
        words = "--ringfort", ringfort, "--peers", REDIS, "--seconds", "0", "--elements", str(run.ELEMENTS_MIN)
        given = run.parse_arguments([*words, "--out", os.path.join(directory, "features.json")])
        every = rows.all_rows(given.elements, CLIENTS)
        selected = [row for row in every if is_tested(row)]
        done = run.measure(given, selected)
        found = run.saved(given)
    run.check_replies(done)
    run.check_families(done)
    check_equal(sorted(found.distinct("workload")), sorted(row.name for row in selected), "the rows of the results")
    check_equal({row.workload.name for row in selected}, {row.workload.name for row in every}, "the tested workloads")
    check(all(title in report.everything(found) for title in report.GROUPS.values()), "the summary has every group")
    check(report.plot(found).startswith("<svg"), "the picture is drawn")
    without_geo = {name for name in done.commands if not name.startswith("GEO")}
    check_equal(rows.families_without_workload(done.families, without_geo), ["geo"], "a family that was left out")


def a_wrong_reply_fails_the_sweep(_):
    system = Redis(REDIS)
    try:
        target, (small, _) = Target(REDIS, system), rows.inputs(rows.FAMILIES["string"][0], run.ELEMENTS_MIN, 1)
        with Clients(target, small._replace(keys=1), 1) as clients:
            clients.run(get)
            target.perform(
                [call("OK", "SET", data.key_name("string", small.size, 0), data.value(b"other", small.size))]
            )
            try:
                clients.run(get)
            except Failed as problem:
                check("instead of" in str(problem), problem)
            else:
                raise Failed("the value of another key has passed")
    finally:
        system.close()


def noise_does_not_accuse_a_row(_):
    for answers, expected in ("yyyy", True), ("ynyyy", True), ("nn", False), ("yyynn", False):
        left = list(answers)
        check_equal((sweep.is_confirmed(lambda: left.pop(0) == "y"), left), (expected, []), answers)


def the_worst_row_is_first(_):
    costs = {"cheap": (10, 40, 10), "dear": (40, 10, 20)}
    entries = [
        {"workload": name, "system": system, "version": "1", "group": rows.SMALL, "cpu_us": cost}
        | {"is_dearer": name == "dear", "idle_us": 11 if name == "cheap" else 9}
        for name in costs
        for system, cost in zip((RINGFORT, KVROCKS, BASELINE), costs[name])
    ]
    found = results.Run({"rows": entries, **dict.fromkeys(("elements", "seconds", "rounds", "commit", "machine"), 1)})
    check(report.everything(found).splitlines()[2].startswith("| dear | 4.0× | 2.0× |"), report.everything(found))
    check("| 2 | 1.0× | 4.0× | 1.4× | 2.0× |" in report.summary(found), report.summary(found))
    check("| cheap (?) |" in report.everything(found), "a row with more idle work than its own is marked")
    check("| dear |" in report.dearer(found) and "| cheap" not in report.dearer(found), report.dearer(found))


def body():
    cases = [
        noise_does_not_accuse_a_row,
        the_worst_row_is_first,
        a_wrong_reply_fails_the_sweep,
        every_family_has_a_workload_and_every_reply_is_right,
    ]
    run_cases(cases, arguments().ringfort)


if __name__ == "__main__":
    main(body)
