"""Tests that the checker of the workload `mixed` finds lost and revived values in hand-made histories."""

from chaos.client import OK, REFUSED, UNCERTAIN
from chaos.mixed_checks import ANY, CAUSAL, EXPIRY_SLACK_NS, MOVE, PLAIN, TOUCH, History, Read, Write
from chaos.support.checks import check_equal
from tests.support.cases import main, run_cases

END = 1000  # The time of the last read of a hand-made history.


def write(kind, time, value=None, seen="", outcome=OK, lasts=1, **more):
    return Write(kind, time, time + lasts, outcome, value, frozenset(seen), **more)


def read(time, values, **more):
    return Read(time, time + 1, frozenset(values), **more)


def verdict_of(writes, reads, **slacks):
    history = History(writes, reads, **slacks)
    return " and ".join(["lost"] * any(history.lost()) + ["revived"] * any(history.revived())) or "ok"


def check_ends(writes, verdicts, reads=(), **slacks):
    """`verdicts` has the verdict for each result of a last read. Each letter of a result is a value."""
    for values, expected in verdicts.items():
        found = verdict_of(writes, [*reads, read(END, values)], **slacks)
        check_equal(found, expected, f"the verdict on {{{values}}} after {writes}")


def a_causal_write_removes_exactly_what_it_has_seen():
    for first in CAUSAL, PLAIN:
        writes = [write(first, 0, "a"), write(CAUSAL, 10, "b"), write(CAUSAL, 20, "c", seen="b")]
        check_ends(writes, {"ac": "ok", "c": "lost", "a": "lost", "abc": "revived", "bc": "lost and revived"})
        check_ends([*writes, write(CAUSAL, 30, seen="a")], {"c": "ok", "": "lost", "ac": "revived"})


def a_plain_write_removes_everything_older():
    older = [write(CAUSAL, 0, "a"), write(CAUSAL, 10, "b")]
    check_ends([*older, write(PLAIN, 20, "c")], {"c": "ok", "ac": "revived", "": "lost"})
    check_ends([*older, write(PLAIN, 20)], {"": "ok", "b": "revived"})
    check_ends([write(PLAIN, 0), write(CAUSAL, 2, "a")], {"a": "ok", "": "lost"})
    check_ends([write(PLAIN, 0, lasts=5), write(CAUSAL, 2, "a")], {"a": "ok", "": "ok"})


def only_the_slack_lets_two_writes_swap():
    for slacks in {"slack_ns": 10}, {"slack_ns": 4, "clocks_ns": 6}:
        check_ends([write(PLAIN, 0), write(CAUSAL, 11, "a")], {"": "ok"}, **slacks)
        check_ends([write(PLAIN, 0), write(CAUSAL, 12, "a")], {"": "lost"}, **slacks)
        check_ends([write(CAUSAL, 0, "a"), write(PLAIN, 11)], {"a": "ok"}, **slacks)
        check_ends([write(CAUSAL, 0, "a"), write(PLAIN, 12)], {"a": "revived"}, **slacks)
        check_ends([write(CAUSAL, 0, "a"), write(CAUSAL, 2, seen="a")], {"a": "revived"}, **slacks)


def with_majorities_no_clock_lets_an_earlier_write_erase_a_causal_one():
    check_ends([write(PLAIN, 0), write(CAUSAL, 2, "a")], {"": "lost"}, clocks_ns=10)
    check_ends([write(PLAIN, 0), write(PLAIN, 2, "a")], {"": "ok"}, clocks_ns=10)


def a_ttl_change_loses_and_revives_nothing():
    carts = [write(CAUSAL, 0, "a"), write(CAUSAL, 10, "b", "a"), write(TOUCH, 20), write(CAUSAL, 30, "c", "a")]
    check_ends(carts, {"bc": "ok", "c": "lost"})
    for touched in 5, 20:
        check_ends([write(CAUSAL, 0, "a"), write(TOUCH, touched), write(CAUSAL, 10, seen="a")], {"a": "revived"})


def a_late_hint_must_not_bring_back_a_deleted_value():
    writes = [write(PLAIN, 0, "a"), write(PLAIN, 10, "b"), write(PLAIN, 20)]
    check_ends(writes, {"": "ok", "a": "revived"}, reads=[read(30, "")])
    (problem,) = History(writes, [read(END, "a")]).revived()
    check_equal(problem.times, (0, 10, END), "the requests that the violation names")


def an_expired_value_stays_away_unless_its_ttl_was_extended():
    value, expired = write(CAUSAL, 0, "a", ttl_ns=100), 101 + EXPIRY_SLACK_NS
    for touches, time, values, expected in (
        ([], expired, "a", "ok"),
        ([], expired + 1, "a", "revived"),
        ([], expired + 1, "", "ok"),
        ([write(TOUCH, 50)], expired + 9, "a", "ok"),
        ([write(TOUCH, expired)], expired + 9, "a", "revived"),
    ):
        check_equal(verdict_of([value, *touches], [read(time, values)]), expected, f"{values} at {time}, {touches}")


def a_rename_moves_one_value_and_drops_no_sibling():
    check_ends([write(CAUSAL, 0, "a"), write(MOVE, 20, "a")], {"": "ok", "a": "revived"})
    siblings = [write(CAUSAL, 0, "a"), write(CAUSAL, 10, "b")]
    check_ends([*siblings, write(MOVE, 20, "b")], {"": "lost"})
    check_ends([*siblings, write(MOVE, 20, ANY, outcome=REFUSED)], {"ab": "ok", "a": "lost"})
    check_ends([write(PLAIN, 0, "a"), write(MOVE, 10, "a"), write(PLAIN, 20, "a")], {"a": "ok", "": "lost"})
    check_ends([write(PLAIN, 0, "a"), write(PLAIN, 10, ANY, outcome=UNCERTAIN)], {"a": "ok", "z": "ok"})
    check_ends([write(PLAIN, 0, "a"), write(PLAIN, 10)], {"": "revived"}, reads=[read(20, "a", is_whole=False)])


def an_uncertain_write_may_take_effect_and_a_refused_one_must_not():
    first = write(CAUSAL, 0, "a")
    check_ends([first, write(CAUSAL, 10, "b", "a", UNCERTAIN)], {"a": "ok", "b": "ok"})
    check_ends([first, write(CAUSAL, 10, "b", "", UNCERTAIN)], {"ab": "ok", "b": "lost"})
    check_ends([first, write(PLAIN, 10, "b", "", REFUSED)], {"a": "ok", "b": "lost and revived"})
    late = [write(CAUSAL, 0, "a", outcome=UNCERTAIN), write(PLAIN, 20)]
    check_ends(late, {"a": "ok"})
    check_ends(late, {"a": "revived"}, reads=[read(10, "a")])


def a_sloppy_read_may_be_stale_but_invents_nothing():
    writes = [write(PLAIN, 0, "a"), write(PLAIN, 10, "b")]
    for values, expected in ("a", "ok"), ("", "ok"), ("z", "revived"):
        check_equal(verdict_of(writes, [read(20, values, is_fresh=False)]), expected, f"the verdict on {values}")


def body():
    cases = [
        a_causal_write_removes_exactly_what_it_has_seen,
        a_plain_write_removes_everything_older,
        only_the_slack_lets_two_writes_swap,
        with_majorities_no_clock_lets_an_earlier_write_erase_a_causal_one,
        a_ttl_change_loses_and_revives_nothing,
        a_late_hint_must_not_bring_back_a_deleted_value,
        an_expired_value_stays_away_unless_its_ttl_was_extended,
        a_rename_moves_one_value_and_drops_no_sibling,
        an_uncertain_write_may_take_effect_and_a_refused_one_must_not,
        a_sloppy_read_may_be_stale_but_invents_nothing,
    ]
    run_cases(cases)


if __name__ == "__main__":
    main(body)
