"""Tests the judgement of weak consistency and the parts of a report, without a cluster.

    report_test.py CHECK_HISTORY

smoke.py does the same with real nodes, and tests/console/chaos_report.py opens the page in a browser.
"""

import json
import pathlib
import re
import sys
import tempfile
import types

from chaos.audit import STRICT, Terms, check_linearizable, judge_causal, judge_counter, judge_member
from chaos.chaos import Chaos
from chaos.client import OK, REFUSED, Operation
from chaos.consistency import Consistency, check_weak_registers
from chaos.counters import FIELDS, Sample, counts_between
from chaos.finding import Finding
from chaos.folder import page_of, relocate
from chaos.records import Causal, Counter, Members, Sequence
from chaos.support.checks import check, check_equal
from tests.support.cases import main, run_cases

ENDED = 1000  # Reads from this time on follow convergence.
WEAK = Terms(slack_ns=5, may_lose=False, prefix=())


def write(value, at, status="done"):
    """Return a SET of `value`, or a DEL for 0, that takes 10 ns."""
    return ["set" if value else "del", value, "-", at, at + 10 if status == "done" else 0, status, 0]


def read(value, at):
    return ["get", 0, value, at, at + 10, "done", 1]


def judged(*operations, slack_ns=0, may_lose=False):
    """Return the times of the operations of each allowed anomaly, and those of each violation."""
    finding = Finding("")
    check_weak_registers({"key": operations}, ENDED, finding, finding, slack_ns, may_lose)
    return [problem.times for problem in finding.allowed], [problem.times for problem in finding.objections]


def a_stale_read_is_allowed_and_names_its_operations():
    check_equal(judged(write(1, 100), write(2, 200), read(2, 250), read(1, 300)), ([(100, 200, 300)], []), "old value")
    check_equal(judged(write(1, 100), read(0, 300)), ([(100, 300)], []), "no value")
    check_equal(judged(write(1, 100), write(0, 200), read(1, 300)), ([(100, 200, 300)], []), "deleted value")


def concurrent_and_uncertain_writes_make_no_read_stale():
    for writes in (
        [write(1, 100), write(2, 105)],
        [write(1, 100, "unknown"), write(2, 200)],
        [write(1, 100), write(2, 200, "unknown")],
        [write(1, 100), write(2, 200, "refused")],
    ):
        check_equal(judged(*writes, read(1, 300), read(1, ENDED)), ([], []), f"the anomalies after {writes}")


def a_value_that_was_not_written_fails():
    for writes in [], [write(1, 100, "refused")], [write(1, 400)]:
        check_equal(judged(*writes, read(1, 300), may_lose=True), ([], [(300,)]), f"the anomalies after {writes}")


def a_write_that_is_lost_after_convergence_fails():
    for second, shown in (2, 1), (2, 0), (0, 1):
        _, violations = judged(write(1, 100), write(second, 200), read(shown, ENDED))
        check_equal(len(violations), 1, f"the violations if {shown} remains after a write of {second}")


def wrong_clocks_and_lost_disks_excuse_only_what_they_explain():
    history = write(1, 100), write(2, 200), read(1, ENDED)
    check(judged(*history, slack_ns=89)[1], "clocks that differ by less than the gap excuse nothing")
    check_equal(judged(*history, slack_ns=90), ([(100, 200, ENDED)], []), "with clocks that differ by the gap")
    check(judged(write(1, 100), read(0, ENDED), slack_ns=10**9)[1], "no clock explains a missing key")
    check_equal(judged(*history, may_lose=True)[1], [], "the violations after the loss of W disks")


def other_losses_fail_with_weak_consistency():
    members, causal, counter = Members("", 0), Causal(""), Counter("counter")
    kept, deleted, refused = (members.add_begin() for _ in range(3))
    for key, outcome in (kept, OK), (deleted, OK), (refused, REFUSED):
        members.add_end(key, outcome, (100, 110))
    members.remove_begin(deleted)
    members.remove_end(deleted, OK, 1, (200, 210))
    causal.begin(causal.key, "x")
    causal.end(causal.key, "x", OK, (100, 110))
    counter.begin(3)
    counter.end(3, OK, (100, 110))
    for terms in STRICT, WEAK:
        finding = Finding("")
        for key, value in (kept, None), (deleted, deleted), (refused, refused):
            judge_member(members, key, value, "", finding, finding, ENDED, terms)
        judge_causal(causal, causal.key, set(), "", finding, ENDED, terms)
        for total in 2, 4:
            judge_counter(counter, total, "", finding, ENDED, terms)
        expected = [(100, ENDED), (100, 200, ENDED), (100, ENDED), (100, ENDED), (100, ENDED), (ENDED,)]
        check_equal([problem.times for problem in finding.objections], expected, f"the violations with {terms}")


def only_weak_consistency_allows_a_read_to_go_backwards():
    sequence = Sequence("", 0)
    for outcome, at in (OK, 100), (REFUSED, 150), (OK, 200):
        sequence.end(sequence.begin(), outcome, (at, at + 10))
    for allows_stale, violations in (False, 2), (True, 1):
        finding = Finding("")
        for number in 1, 2, 3:
            finding.judge(sequence.problem(number, 3, "a read went backwards"), allows_stale)
        check_equal((len(finding.objections), len(finding.allowed)), (violations, 2 - violations), "the problems")
    check(not sequence.may_outrank(1, 5) and not sequence.may_outrank(0, 10**9), "the last write must remain")


def a_violation_shows_only_the_contradicting_operations():
    history = [
        operation for value in range(1, 50) for operation in (write(value, value * 100), read(value, value * 100 + 50))
    ]
    histories = {
        "stale": [*history, read(48, 9000)],
        "miscounted": [write(1, 100), ["del", 0, 0, 200, 210, "done", 0]],
    }
    finding = Finding("")
    with tempfile.TemporaryDirectory() as directory:
        check_linearizable(histories, sys.argv[1], f"{directory}/history", finding)
    miscounted, stale = (problem.times for problem in finding.objections)
    check_equal(miscounted, (100, 200), "the operations of a DEL that has missed its key")
    check_equal(stale, (4800, 4900, 9000), "the operations of a stale read")


def the_terminal_shows_nodes_and_seconds_but_no_control_characters():
    operation = Operation(3_500_000_000, 3_502_000_000, "n2", OK, "GET \x1b[2J", "7")
    finding = Finding("")
    finding.object("\x1b]0;title\x07", operation.invoked)
    text = "\n".join(finding.lines({operation.invoked: operation}, began=1_000_000_000))
    check(re.search(r"2\.5000 s +\+2\.0 ms +n2 +#+ +GET \\x1b\[2J -> 7", text) and "\x1b" not in text, repr(text))


def counts_survive_restarts_and_silence():
    def counted(begin, end, *samples):
        made = [Sample(time, process, dict.fromkeys(FIELDS, count)) for time, process, count in samples]
        result = counts_between(made, begin, end)
        return result["read_repairs"], result["restarted"], result["silent"]

    samples = (0, "a", 50), (10, "a", 53), (20, None, 0), (30, "a", 60), (40, None, 0), (50, "b", 70), (60, "b", 71)
    check_equal(counted(0, 20, *samples), (3, False, True), "before a pause")
    check_equal(counted(20, 30, *samples), (7, False, False), "after a pause")
    check_equal(counted(30, 60, *samples), (71, True, True), "across a restart")
    check_equal(counted(0, 10, (0, None, 0), (10, "a", 4)), (4, False, False), "a node that joins")


def the_page_embeds_text_as_data():
    facts = {"summary": "</script><script>alert(1)</script><!-- $script \ud800"}
    page = page_of(facts)
    check_equal(page.count("</script>"), 2, "the scripts of the page")
    check_equal(json.loads(re.search(r'application/json">(.*?)</script>', page)[1]), facts, "the embedded facts")


def messages_name_no_path_that_is_removed():
    finding = Finding("")
    finding.object("/gone/n1/store is damaged", 5)
    run = types.SimpleNamespace(
        failure="see /gone/n1.log.",
        chaos=types.SimpleNamespace(cluster=types.SimpleNamespace(directory="/gone")),
        audit=types.SimpleNamespace(findings=[finding]),
    )
    relocate(run, pathlib.Path("/kept"), ["n1.log"])
    check_equal([run.failure, *finding.objections], ["see /kept/n1.log.", "n1/store is damaged"], "the messages")


def the_expected_sides_follow_the_quorums_and_zones():
    """Six nodes are split into n1 to n4, and n5 and n6."""
    many, few = [0, 1, 2, 3], [4, 5]
    for zones, quorum, is_sloppy, expected in (
        ([None] * 6, 2, False, ([], [])),
        ("aabbcc", 2, False, (many, few)),
        ("aabbcc", 1, False, (many + few, [])),
        ("aabbcc", 2, True, (many, [])),
        ("abcabc", 2, False, ([], [])),
    ):
        nodes = [types.SimpleNamespace(index=index, zone=zone, region=None) for index, zone in enumerate(zones)]
        chaos = Chaos(types.SimpleNamespace(nodes=nodes, members=nodes.copy), None, 0, 0)
        chaos.consistency = Consistency("quorum", 3, quorum, quorum, is_sloppy, "global")
        chaos.cluster_quorum = lambda quorum=quorum: (3, quorum, quorum)
        check_equal(chaos.expectation(many, few), expected, f"the sides for {zones} and {chaos.consistency}")


def body():
    run_cases(
        [
            a_stale_read_is_allowed_and_names_its_operations,
            concurrent_and_uncertain_writes_make_no_read_stale,
            a_value_that_was_not_written_fails,
            a_write_that_is_lost_after_convergence_fails,
            wrong_clocks_and_lost_disks_excuse_only_what_they_explain,
            other_losses_fail_with_weak_consistency,
            only_weak_consistency_allows_a_read_to_go_backwards,
            a_violation_shows_only_the_contradicting_operations,
            the_terminal_shows_nodes_and_seconds_but_no_control_characters,
            counts_survive_restarts_and_silence,
            the_expected_sides_follow_the_quorums_and_zones,
            the_page_embeds_text_as_data,
            messages_name_no_path_that_is_removed,
        ]
    )


if __name__ == "__main__":
    main(body)
