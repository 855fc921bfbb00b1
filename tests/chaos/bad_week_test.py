"""Tests the schedule of the bad week, that its checks can fail, and each of its steps on a small cluster.

    bad_week_test.py RINGFORT
"""

import itertools
import pathlib
import random
import tempfile
from unittest import mock

from chaos.bad_week import ROUNDS, TROUBLES, pairs_of, text_of
from chaos.chaos import Chaos
from chaos.client import OK, REFUSED, UNCERTAIN
from chaos.disk import DamagedFile
from chaos.errors import Faults, is_allowed
from chaos.finding import Finding
from chaos.language import read_plan
from chaos.player import inject, wrong_alerts
from chaos.services import Entry, check_jobs
from chaos.support.checks import Failed, check, check_equal
from chaos.support.processes import exit_of
from tests.support.cases import arguments, main, run_cases

SHORT_WEEK = """
nodes 3
option partitions 32
option request-timeout-ms 10000
workload jobs cache hot-keys
kill n1
expect alert member_down n1
restart n2 if safe
heal
restart n2 when safe
heal
compact n3
expect no alerts
"""


def consecutive_seeds_play_all_pairs(_):
    pairs = [tuple(pair) for seed in range(40, 40 + ROUNDS) for pair in pairs_of(seed)]
    check_equal(sorted(pairs), sorted(itertools.combinations(TROUBLES, 2)), "the pairs")


def every_seed_has_a_valid_script_with_default_options(_):
    for seed in range(200):
        plan = read_plan(f"seed {seed}", text_of(seed), None, 3, random.Random(seed))
        check_equal(plan.options, {}, "the options")


def an_error_needs_a_fault_that_explains_it(_):
    domains = [{0, 3}, {1, 4}, {2, 5}] + [{index} for index in range(6)]
    for faults, command, error, expected in (
        (Faults(), "GET k", "TRYAGAIN", False),
        (Faults(), "GET k", "BUSY", False),
        (Faults(failed={0}), "GET k", "TRYAGAIN", True),
        (Faults(failed={3}), "GET k", "TRYAGAIN", False),
        (Faults(failed={1, 4}), "GET k", "TRYAGAIN", False),
        (Faults(failed={1, 2}), "GET k", "TRYAGAIN", True),
        (Faults(failed={1}, restarting={2}, absent={5}), "GET k", "TRYAGAIN", False),
        (Faults(cuts={(0, 1)}), "GET k", "TRYAGAIN", False),
        (Faults(cuts={(0, 1)}, failed={4}), "GET k", "TRYAGAIN", False),
        (Faults(cuts={(0, 1)}, failed={3}), "GET k", "TRYAGAIN", True),
        (Faults(cuts={(0, 1), (0, 2)}), "GET k", "TRYAGAIN", True),
        (Faults(failed={1}), "SET k v", "UNCERTAIN", False),
        (Faults(failed={1}), "RF.SET k v", "UNCERTAIN", True),
        (Faults(restarting={1}), "RF.SET k v", "UNCERTAIN", False),
        (Faults(overloaded={0}), "GET k", "BUSY", True),
        (Faults(overloaded={0}), "GET k", "TRYAGAIN", False),
        (Faults(overloaded={0}), "GET k", "", False),
    ):
        outcome = UNCERTAIN if error in ("UNCERTAIN", "") else REFUSED
        check_equal(is_allowed(faults, domains, 0, outcome, command, error), expected, f"{error} at node 0, {faults}")


def a_lost_or_repeated_job_is_a_violation(_):
    added = {"a": OK, "b": UNCERTAIN, "c": REFUSED}
    for finished, unfinished, done, is_valid in (
        ("a", "", "a", True),
        ("", "a", "b", True),
        ("", "b", "", False),
        ("a", "a", "a", False),
        ("a", "a", "", False),
        ("aa", "", "a", False),
        ("a", "c", "a", False),
    ):
        finding = Finding("")
        check_jobs(added, list(finished), list(unfinished), list(done), finding)
        check_equal(not finding.objections, is_valid, f"the jobs {finished}, {unfinished}, {done}")


def an_old_or_damaged_cache_entry_is_a_violation(_):
    entry = Entry("", "k", 100)
    for _ in range(2):
        entry.end(entry.begin(), OK, (1, 2))
    check_equal(entry.problem_with(entry.value(2)), None, "the problem with the latest value")
    for value in (None, b"", entry.value(1), entry.value(3), entry.value(2)[:-1], b"2" + entry.value(1)[1:]):
        check(entry.problem_with(value), f"{value} is rejected")


def chaos_without_processes(zones=(None, None, None), begins=3):
    """Return a Chaos in its first phase, whose nodes accept every call."""
    nodes = [mock.Mock(index=index, zone=zone, region=None) for index, zone in enumerate(zones)]
    for node in nodes:
        node.name = f"n{node.index + 1}"
    cluster = mock.Mock(nodes=nodes, members=lambda: nodes[:begins])
    chaos = Chaos(cluster, mock.Mock(regional=None, rows=lambda _: []), 0, 0)
    with chaos.phase("no faults"):
        return chaos


def the_restart_check_answers_only_for_earlier_faults(_):
    for text, expected in (
        ("kill n2; restart n1 if safe", {1}),
        ("restart n1 when safe; restart n2 when safe", set()),
        ("restart n1 when safe; kill n2", {0, 1}),
        ("restart n1 when safe; stop n1", {0}),
    ):
        chaos = chaos_without_processes()
        for step in read_plan("test", text.replace(";", "\n"), 3, 3, None).steps:
            with chaos.phase(step.text):
                inject(chaos, step)
        check_equal(chaos.phases[-1].faults.failed, expected, f"the failed nodes after '{text}'")


def a_zone_is_a_failure_domain_only_if_all_zones_have_members(_):
    for begins in (3, 4):
        domains = chaos_without_processes("aabc", begins).failure_domains(3)
        check_equal({0, 1} in domains, begins == 4, f"the zone among {domains}")


def check_does_not_settle(chaos, reason):
    try:
        chaos.settle()
    except Failed as failure:
        check(reason in str(failure), str(failure))
    else:
        raise Failed(f"the cluster settles instead of failing with '{reason}'")


def a_burst_without_requests_is_a_failure(_):
    chaos = chaos_without_processes()
    chaos.bursts.append(mock.Mock(communicate=lambda timeout: ("no node answers", None)))
    chaos.heal()
    check_does_not_settle(chaos, "a burst has sent no request")


def a_changed_bit_that_stays_is_a_failure(_):
    chaos = chaos_without_processes()
    with tempfile.NamedTemporaryFile() as file, mock.patch("chaos.chaos.WHOLE_S", 0.1):
        damaged = chaos.damaged[0] = DamagedFile(file.name)
        check_does_not_settle(chaos, "n1 has replaced its damaged file")
    check(damaged.is_gone(), "a deleted file is gone")


def a_dead_node_is_not_asked_for_its_alerts(_):
    chaos = chaos_without_processes()
    chaos.alerts = lambda index: None if index == 0 else [{"kind": "member_down", "text": "n1 is down"}]
    chaos.lose([(1, 2)], 0.01)
    chaos.kill(0)
    check_equal(list(wrong_alerts(chaos, "member_down", [0])), [], "the objections")


def an_alert_must_have_its_kind_and_name_its_node(_):
    chaos = chaos_without_processes()
    chaos.alerts = lambda _: [{"kind": "disk_hung", "text": "the disk of n1 hangs"}]
    cases = (("disk_hung", [0]), ("disk_hung", [1]), ("disk_full", [0]), ("no alerts", [2]))
    check_equal([any(wrong_alerts(chaos, *case)) for case in cases], [False, True, True, True], "the objections")


def the_steps_run_on_real_nodes(ringfort):
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "short.chaos")
        path.write_text(SHORT_WEEK)
        status, output = exit_of([ringfort, "chaos", str(path), "--slow-machine", "--report", folder], 380)
    check_equal(status, 0, f"the exit status after {output}")
    check_equal(output.count("graceful shutdown of n2"), 1, f"the restarts in {output}")
    check("n2 is not restarted: " in output and "ok     no job was lost" in output, output)


def body():
    cases = [
        consecutive_seeds_play_all_pairs,
        every_seed_has_a_valid_script_with_default_options,
        an_error_needs_a_fault_that_explains_it,
        a_lost_or_repeated_job_is_a_violation,
        an_old_or_damaged_cache_entry_is_a_violation,
        the_restart_check_answers_only_for_earlier_faults,
        a_zone_is_a_failure_domain_only_if_all_zones_have_members,
        a_burst_without_requests_is_a_failure,
        a_changed_bit_that_stays_is_a_failure,
        a_dead_node_is_not_asked_for_its_alerts,
        an_alert_must_have_its_kind_and_name_its_node,
        the_steps_run_on_real_nodes,
    ]
    run_cases(cases, arguments().ringfort)


if __name__ == "__main__":
    main(body)
