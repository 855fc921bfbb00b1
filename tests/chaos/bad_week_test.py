"""Tests the schedule of the bad week, that its checks can fail, and each of its steps on a small cluster.

    bad_week_test.py RINGFORT
"""

import itertools
import pathlib
import random
import tempfile
from unittest import mock

from chaos.abandon import PIPELINE, Quitter, is_part_of_pipeline, lingering
from chaos.archive import DELETED, FIRST, Archive
from chaos.bad_week import ROUNDS, TROUBLES, pairs_of, text_of
from chaos.chaos import Chaos
from chaos.client import ERRORS, OK, REFUSED, UNCERTAIN, UNREACHED, Operation
from chaos.counters import FIELDS, Sample
from chaos.disk import DamagedFile
from chaos.errors import Faults, is_allowed
from chaos.finding import Finding
from chaos.language import read_plan
from chaos.multiplexing import RECOVERED_AFTER, TIMEOUT_NS, has_recovered
from chaos.player import Expectation, await_state, inject, missing_moves, wrong_alerts
from chaos.services import Entry, check_jobs
from chaos.support.checks import Failed, check, check_equal
from chaos.support.processes import exit_of
from chaos.verdicts import check_verdicts, failures_of
from tests.support.cases import arguments, main, run_cases

SECOND = 1_000_000_000
SHORT_WEEK = """
nodes 3
option partitions 32
option request-timeout-ms 10000
data 2mb
workload jobs cache hot-keys shared-connections abandon monitor
kill n1
expect alert member_down n1
restart n2 if safe
heal
restart n2 when safe
heal
compact n3
expect no alerts
replace n1 n4
heal
expect fills n4
expect healthy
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
    check(entry.problem_with(entry.value(entry.begin()), newest=2), "a write that follows the read is rejected")


def a_lost_or_returned_key_of_the_archive_is_a_violation(_):
    archive = Archive(mock.Mock(prefix=""), itertools.count(), 1 << 20)
    for index, version, outcome in (2, "new", OK), (3, DELETED, OK), (4, "new", UNCERTAIN), (5, "new", REFUSED):
        archive.record(index, version, outcome)
    for index, expected in (1, [FIRST]), (2, ["new"]), (3, [DELETED]), (4, [FIRST, "new"]), (5, [FIRST]):
        allowed = [one for one in (FIRST, "new", DELETED) if not archive.problem_with(index, archive.value(index, one))]
        check_equal(allowed, expected, f"the versions of key {index}")
    check(archive.problem_with(0, [None, *archive.value(0, FIRST)[1:]]), "a hash that lacks a field is rejected")


def a_part_of_an_abandoned_request_is_a_violation(_):
    texts = (None, b"0 1 3 ", b"0 1 1 ", b"1 0 ", b"0 %d " % PIPELINE)
    check_equal(list(map(is_part_of_pipeline, texts)), [True, True, False, False, False], "the possible pipelines")
    client = Quitter(mock.MagicMock(), None, 0)
    client.abandon = lambda _: None
    for kind, expected in (client.open_multi, [True, False, False]), (client.whole_multi, [True, False, True]):
        results = ([None, None], [b"1", None], [b"1", b"1"])
        check_equal(list(map(kind("k").is_possible, results)), expected, f"the results of {kind.__name__}")
    clients = "id=1 name= db=0\nid=2 name=abandoned-5 db=0\nid=3 name=abandoned-15 db=0\n"
    check_equal(lingering(clients, since=10), ["id=2 name=abandoned-5 db=0"], "the connections that must have ended")


def late_replies_on_a_shared_connection_are_no_recovery(_):
    def rows(duration, outcome=OK, count=RECOVERED_AFTER):
        return [(10, 10 + duration, 0, False, outcome)] * count

    check(has_recovered(rows(0, REFUSED) + rows(TIMEOUT_NS), since=9), "replies in time are a recovery")
    for attempts in rows(TIMEOUT_NS + 1), rows(0) + rows(0, REFUSED, 1), rows(0, count=RECOVERED_AFTER - 1):
        check(not has_recovered(attempts, since=9), f"{attempts} are no recovery")
    check(not has_recovered(rows(0), since=10), "the replies to earlier requests are no recovery")


def a_healthy_verdict_while_requests_keep_failing_is_a_violation(_):
    steady = [(second, second) for second in range(10, 21, 2)]
    for failures, healthy_at, silent_at, is_valid in (
        (steady, 14.9, 0, True),
        (steady, 15, 0, False),
        (steady, 18, 0, False),
        (steady, 18.1, 0, True),
        (steady, 16, 13, True),  # n1 has restarted.
        (steady[:2] + [(14.1, 14.1)] + steady[3:], 16, 0, True),
        ([(7, 10), (10, 13), (13, 16), (16, 19)], 14.9, 0, True),  # A timeout is a failure when it ends.
        ([(7, 10), (10, 13), (13, 16), (16, 19)], 15, 0, False),
    ):
        verdicts = {
            "n1": [(silent_at * SECOND, None), (16 * SECOND, "failing; n1 reaches 2 of 2 members")],
            "n2": [(healthy_at * SECOND, "healthy; n2 reaches 2 of 2 members")],
        }
        finding = Finding("")
        check_verdicts({"n1": [(begin * SECOND, end * SECOND) for begin, end in failures]}, verdicts, finding)
        check_equal(finding.is_passed(), is_valid, f"`healthy` at {healthy_at} s with the failures {failures}")


def only_the_errors_and_timeouts_of_members_concern_the_verdict(_):
    phases = [mock.Mock(faults=Faults(absent={1}))]
    for node, outcome, error, duration, expected in (
        (0, REFUSED, "TRYAGAIN no quorum", 0, 1),
        (0, REFUSED, "ERR too many siblings", 0, 0),
        (1, REFUSED, "LOADING", 0, 0),
        (0, UNCERTAIN, None, 3, 1),
        (0, OK, None, 3, 1),
        (0, OK, None, 2, 0),
        (0, UNREACHED, None, 3, 0),
    ):
        operation = Operation(0, duration, "n", outcome, "GET k", error)
        session = mock.Mock(rows=[(0, duration, node, False, outcome)], operations=[operation])
        with mock.patch.dict(ERRORS, {0: error} if error else {}):
            check_equal(len(list(failures_of([session], phases, 3))), expected, f"the failures for {operation}")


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
    chaos.status = lambda index: None if index == 0 else {"alerts": [{"kind": "member_down", "text": "n1 is down"}]}
    chaos.lose([(1, 2)], 0.01)
    chaos.kill(0)
    check_equal(list(wrong_alerts(chaos, "member_down", [0])), [], "the objections")


def an_alert_must_have_its_kind_and_name_its_node(_):
    chaos = chaos_without_processes()
    chaos.status = lambda _: {"alerts": [{"kind": "disk_hung", "text": "the disk of n1 hangs"}]}
    cases = (("disk_hung", [0]), ("disk_hung", [1]), ("disk_full", [0]), ("no alerts", [2]))
    check_equal([any(wrong_alerts(chaos, *case)) for case in cases], [False, True, True, True], "the objections")


def a_verdict_that_stays_unhealthy_is_a_violation(_):
    step = read_plan("test", "expect healthy", 3, 3, None).steps[0]
    for kinds, until_s, is_valid in (
        (["requests_failing"], 30, True),
        (["requests_failing"], 31, False),
        ([], 31, False),
        (["overload"], 90, True),
        (["overload"], 91, False),
        (["overload", "link_down"], 31, False),
    ):
        chaos, stays = chaos_without_processes(), []
        unhealthy = {"verdict": "needs attention; n2", "alerts": [{"kind": kind, "text": ""} for kind in kinds]}
        chaos.status = lambda index: unhealthy if index == 1 and sum(stays) < until_s else {"verdict": "healthy; n"}
        chaos.stay = stays.append
        expectation = Expectation(step, chaos.phases[-1])
        with mock.patch("time.monotonic", lambda: sum(stays)):
            await_state(chaos, expectation)
        check_equal(not list(expectation.objections(chaos, [])), is_valid, f"the alerts {kinds} for {until_s} s")


def only_the_moves_since_the_last_calm_phase_count(_):
    chaos = chaos_without_processes()
    chaos.phases = [mock.Mock(is_calm=is_calm, end=end) for is_calm, end in ((True, 10), (False, 20), (True, 30))]
    none = dict.fromkeys(FIELDS, 0)
    chaos.counters = mock.Mock(samples=[[Sample(0, 1, none), Sample(at, 1, none | {"fills": 1})] for at in (10, 11)])
    check_equal(list(missing_moves(chaos, "fills", [0, 1])), ["n1 has counted no fills"], "the objections")
    check_equal(list(missing_moves(chaos, "drops", [1])), ["n2 has counted no drops"], "the objections")


def an_aftereffect_that_stays_is_a_violation(_):
    for left in [], ["n1 still fails"]:
        service = mock.Mock(recovery=Finding(""), aftereffects=lambda *_: left)
        chaos = chaos_without_processes()
        chaos.load.services, chaos.settle, chaos.is_waiting = [service], lambda: None, lambda *_: False
        with mock.patch("chaos.chaos.RECOVERY_S", 0):
            chaos.calm()
        check_equal(service.recovery.is_passed(), not left, f"the result with {left}")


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
        a_lost_or_returned_key_of_the_archive_is_a_violation,
        a_part_of_an_abandoned_request_is_a_violation,
        late_replies_on_a_shared_connection_are_no_recovery,
        a_healthy_verdict_while_requests_keep_failing_is_a_violation,
        only_the_errors_and_timeouts_of_members_concern_the_verdict,
        the_restart_check_answers_only_for_earlier_faults,
        a_zone_is_a_failure_domain_only_if_all_zones_have_members,
        a_burst_without_requests_is_a_failure,
        a_changed_bit_that_stays_is_a_failure,
        a_dead_node_is_not_asked_for_its_alerts,
        an_alert_must_have_its_kind_and_name_its_node,
        a_verdict_that_stays_unhealthy_is_a_violation,
        only_the_moves_since_the_last_calm_phase_count,
        an_aftereffect_that_stays_is_a_violation,
        the_steps_run_on_real_nodes,
    ]
    run_cases(cases, arguments().ringfort)


if __name__ == "__main__":
    main(body)
