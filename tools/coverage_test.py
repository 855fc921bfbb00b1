"""Test how coverage.py reads gcovr's report and judges it. No test here needs an instrumented build."""

import contextlib
import io
import pathlib
import re
import sys
import tempfile
import unittest

from tools import coverage
from tools.coverage import Function
from tools.qualify.campaigns import STEPS

UNUSED = Function("quorum/round/round.c", 7, "unused")
FILES = [
    {
        "file": "quorum/round/round.c",
        "functions": [
            {"name": "used", "lineno": 1, "execution_count": 3},
            {"name": "unused", "lineno": 7, "execution_count": 0},
        ],
        "lines": [{"count": 3}, {"count": 0, "gcovr/noncode": True}, {"count": 0, "gcovr/noncode": False}],
    },
    {"file": "base/bytes.c", "functions": [], "lines": [{"count": 1}, {"count": 2}]},
]


def output_of(function, *arguments):
    """Return what the function prints, and its result."""
    with contextlib.redirect_stdout(io.StringIO()) as output:
        result = function(*arguments)
    return output.getvalue(), result


class CoverageTest(unittest.TestCase):
    def test_only_functions_without_a_call_are_listed(self):
        self.assertEqual(coverage.find_never_run(FILES), [UNUSED])

    def test_a_function_needs_a_reason(self):
        (problem,) = coverage.judge([UNUSED], {})
        self.assertIn("unused (quorum/round/round.c:7) never ran", problem)
        self.assertEqual(coverage.judge([UNUSED], {"unused": "Why."}), [])

    def test_a_needless_reason_fails(self):
        (problem,) = coverage.judge([], {"used": "Why."})
        self.assertIn("used has run or no longer exists", problem)

    def test_other_folders_need_no_reason_and_keep_none_alive(self):
        other = Function("base/bytes.c", 1, "unused")
        self.assertEqual(coverage.judge([other], {}), [])
        self.assertEqual(len(coverage.judge([other], {"unused": "Why."})), 1)

    def test_a_reason_does_not_cover_a_second_function_of_the_same_name(self):
        self.assertEqual(len(coverage.judge([UNUSED, Function("ring/ring.c", 1, "unused")], {"unused": "Why."})), 2)

    def test_a_line_has_one_name_and_its_reason(self):
        self.assertEqual(coverage.parse_reasons("# A comment\n\na: Why: so.\n"), {"a": "Why: so."})
        for text in ("a", "a: ", "a b: Why.", "a: Why.\na: Again."):
            self.assertRaises(ValueError, coverage.parse_reasons, text)

    def test_the_real_reasons_name_existing_functions(self):
        paths = [path for folder in coverage.CHECKED_FOLDERS for path in (coverage.ROOT / folder).rglob("*.[ch]")]
        source = "".join(path.read_text() for path in paths)
        for name in coverage.parse_reasons((coverage.ROOT / coverage.REASONS).read_text()):
            self.assertTrue(f"{name}(" in source, f"{name} no longer exists")

    def test_a_new_run_forgets_old_counters_and_moved_files(self):
        build = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        folder = build / "CMakeFiles" / "rf_ring.dir" / "ring"
        folder.mkdir(parents=True)
        for name in ("ring.c.gcda", "ring.c.gcno", "moved.c.gcno"):
            (folder / name).touch()
        coverage.delete_counters(build)
        self.assertEqual([path.name for path in folder.iterdir()], ["ring.c.gcno"])

    def test_a_failed_test_is_a_problem(self):
        tests = {"good": [sys.executable, "-c", ""], "bad": [sys.executable, "-c", "exit('the cause')"]}
        _, problems = output_of(coverage.run_tests, tests, 1)
        self.assertEqual(problems, ["bad has ended with status 1\n  the cause"])

    def test_the_qualification_finds_the_totals(self):
        output, _ = output_of(coverage.print_report, FILES, {})
        self.assertRegex(output, r"\nquorum +2 +50.0% +1\n")
        (step,) = [step for step in STEPS if step.name == "coverage"]
        self.assertEqual(
            re.search(step.summary, output, re.MULTILINE)[0],
            "75.0% of 4 lines ran; 1 functions never ran, 1 of them in the folders that need a reason",
        )


if __name__ == "__main__":
    unittest.main()
