"""Tests which cases of a script run, after a failure and when one case is selected."""

import contextlib
import io
import os
import unittest
from unittest import mock

from chaos.support.checks import check
from tests.support.cases import SELECTION, main, run_cases, run_steps


def outcome(failing=None, selected=""):
    """Run a script whose case `failing` fails. Return the names of the cases that have run, and the exit status."""
    ran = []

    def cases(*names):
        def case_named(name):
            def case(_):
                ran.append(name)
                check(name != failing, "this case fails")

            case.__name__ = name
            return case

        return [case_named(name) for name in names]

    def body():
        first_cluster, second_cluster = object(), object()
        run_cases(cases("a", "b"), first_cluster)
        run_steps(cases("c", "d"), first_cluster)
        run_cases(cases("e"), first_cluster)
        run_steps(cases("f"), second_cluster)

    with mock.patch.dict(os.environ, {SELECTION: selected}), contextlib.redirect_stdout(io.StringIO()):
        try:
            main(body)
        except SystemExit as ending:
            return "".join(ran), ending.code
    return "".join(ran), 0


class CasesTest(unittest.TestCase):
    def test_all_cases_run(self):
        self.assertEqual(outcome(), ("abcdef", 0))

    def test_a_failed_case_hides_no_other(self):
        self.assertEqual(outcome(failing="a"), ("abcdef", 1))

    def test_a_failed_step_skips_only_what_shares_its_state(self):
        self.assertEqual(outcome(failing="c"), ("abcf", 1))

    def test_a_selected_case_runs_alone(self):
        self.assertEqual(outcome(selected="b"), ("b", 0))
        self.assertEqual(outcome(selected="b", failing="b"), ("b", 1))

    def test_a_selected_step_runs_after_the_earlier_steps(self):
        self.assertEqual(outcome(selected="c"), ("c", 0))
        self.assertEqual(outcome(selected="d"), ("cd", 0))

    def test_an_unknown_case_fails(self):
        self.assertEqual(outcome(selected="z")[1], 1)


if __name__ == "__main__":
    unittest.main()
