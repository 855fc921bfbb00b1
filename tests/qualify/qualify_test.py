#!/usr/bin/python3 -B
"""Tests `./dev qualify` in a scratch repository, with steps that end at once."""

import pathlib
import subprocess
import tempfile
import unittest

import qualify
from campaigns import STEPS, fixed, timed
from record import Record

GOOD = fixed("good/one", "Passes", "echo ran >>build/good; echo 3 passed, 0 failed", 1, summary=r"^\d+ passed.*")
FIXABLE = fixed("fixable", "Needs a fix", "test -f fix || (echo FAILED: a; echo FAILED: b; exit 1)", 1)
SILENT = fixed("silent", "Fails without a report", "echo the last words; exit 3", 1)
IDLE = fixed("idle", "Does nothing", "true", 1, counts={"seeds": r"(\d+) seeds"})
INTERRUPTED = fixed("interrupted", "Is interrupted once", "test -f build/once || (touch build/once; kill -INT $PPID; sleep 60)", 1)


class QualifyTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "docs").mkdir()
        subprocess.run(["git", "init", "-q", self.root], check=True)
        self.commit(".gitignore", "build\n")

    def commit(self, name, text=""):
        (self.root / name).write_text(text)
        qualify.git(self.root, "add", "-A")
        qualify.git(self.root, "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-qm", f"add {name}")

    def qualify(self, steps, *words):
        return qualify.main(list(words), self.root, steps)

    def page(self):
        return (self.root / qualify.PAGE).read_text()

    def test_an_interrupted_run_resumes_without_repeating_a_step(self):
        qualify.signal.signal(qualify.signal.SIGINT, qualify.signal.default_int_handler)
        self.assertEqual(self.qualify([GOOD, INTERRUPTED]), 130)
        self.assertIn("have not run: interrupted", self.page())
        self.assertEqual(self.qualify([GOOD, INTERRUPTED]), 0)
        self.assertEqual((self.root / "build/good").read_text(), "ran\n")
        self.assertIn("| 3 passed, 0 failed | Passed |", self.page())

    def test_each_failure_needs_an_explanation(self):
        steps = [FIXABLE, SILENT, IDLE]
        self.assertEqual(self.qualify(steps), 1)
        for text in ("FAILED: a", "FAILED: b", "status 3.\nthe last words", "did nothing", "no explanation: 1, 2, 3, 4"):
            self.assertIn(text, self.page())
        self.assertEqual([self.qualify(steps, "--explain", number, f"Cause {number}.") for number in "51234"], [2, 1, 1, 1, 0])
        self.assertIn("Cause 3.", self.page())

    def test_results_belong_to_their_commit(self):
        steps = [GOOD, FIXABLE]
        self.qualify(steps)
        self.commit(qualify.PAGE, self.page())
        self.assertEqual(self.qualify(steps), 1)
        (self.root / "fix").touch()
        self.assertEqual(self.qualify(steps, "--only", "fixable"), 2)
        self.commit("fix")
        self.assertEqual(self.qualify(steps), 2)
        self.qualify(steps, "--only", "fixable")
        fix, _, first = (line[:8] for line in qualify.git(self.root, "rev-list", "HEAD").splitlines())
        latest, failures = self.page().split("\n## ")
        self.assertIn(f"**Commit:** {fix}", latest)
        self.assertRegex(latest, rf"\| good/one \|.*\| {first} \|.*\| Passed \|")
        self.assertRegex(latest, rf"\| fixable \|.*\| {fix} \|.*\| Passed \|")
        self.assertIn(f"The step fixable, on commit {first}", failures)
        self.assertEqual(self.qualify(steps, "--restart"), 0)

    def test_timed_steps_share_what_the_fixed_steps_leave(self):
        steps = [GOOD, timed("a", "", "", 1), timed("b", "", "", 3)]
        qualification = qualify.Qualification(self.root, steps)
        qualification.record = Record([], "", "")
        while (planned := qualification.next_run(steps, "c", 2460)) is not None:
            self.assertLessEqual(planned[1], qualify.SLICE_MAX_S)
            qualification.record.add(planned[0], "c", "", planned[1], "", "")
        self.assertEqual([qualification.spent([step], "c") for step in steps], [60, 600, 1800])

    def test_the_real_steps_have_commands(self):
        help_text = subprocess.run([qualify.campaigns.ROOT / "dev", "help"], capture_output=True, text=True, check=True).stdout
        for step in STEPS:
            words = step.command_for(60, 1).split()
            self.assertTrue(f"\n  {words[1]} " in help_text if words[0] == "./dev" else (qualify.campaigns.ROOT / words[0]).exists())


if __name__ == "__main__":
    unittest.main(buffer=True)
