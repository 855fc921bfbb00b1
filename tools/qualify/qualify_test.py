"""Tests `./dev qualify` in a scratch repository, with steps that end at once."""

import contextlib
import dataclasses
import io
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

from chaos.support.waiting import wait_until
from tools import coverage
from tools.qualify import cleanup, excuses, qualify, report
from tools.qualify.campaigns import STEPS, Step
from tools.qualify.record import Record, State

GOOD = Step("good/one", "Passes", "echo ran >>build/good; echo 3 passed, 0 failed", 1, summary=r"^\d+ passed.*")
FIXABLE = Step("fixable", "Needs a fix", "test -f fix || (echo FAILED: a; echo FAILED: b; exit 1)", 1)
SILENT = Step("silent", "Fails without a report", "echo the last words; exit 3", 1)
IDLE = Step("idle", "Does nothing", "true", 1, counts={"seeds": r"(\d+) seeds"})
INTERRUPTED = Step(
    "interrupted", "Is interrupted once", "test -f build/once || (touch build/once; kill -INT $PPID; sleep 60)", 1
)
ALL_STEPS = [step.name for step in STEPS]
# The real steps with their rules of repetition. Each only notes that it has run, and fails if a file has its name.
STAND_INS = [
    dataclasses.replace(
        step,
        subject="Subject",
        command=f"echo {step.name} >>build/ran; ! test -f broken/{step.name}",
        is_alone=False,
        programs=(),
        seeds_min=0,
        counts={},
        summary="",
        excerpts=(),
    )
    for step in STEPS
]
# Prints what ringfort-sim does. A campaign has 20,000 seeds, of which the first fails if node/bug exists. The replay of a
# seed fails if node/old_bug exists. With build/signal, the campaign sends that signal to the qualification.
FAKE_SIMULATOR = """echo "$*" >>build/calls
if [ $1 = --seed ]; then
    echo '1 runs, 0 failed; 9 commands done'
    test ! -f node/old_bug && exit
    printf 'FAILED lost: again\\nSEED=%s nodes 3\\nreplay: sim --seed %s --aim hot --trace\\n' $2 $2 >&2
    exit 1
fi
test ! -f node/bug || printf 'SEED=%s nodes 3 FAILED %s: a key\\n  replay: sim --seed %s --aim hot --trace\\n' $4 "$(cat node/bug)" $4
echo '   10 s, 590 s left: 700 seeds, 0 failed, 30000 seeds per CPU hour'
test ! -f build/signal || { n=$(cat build/signal); rm build/signal; kill -$n $(cat build/pid); exec sleep 600; }
echo '20000 runs, 0 failed; 9 commands done'
test ! -f node/bug
"""
SIM = next(step for step in STEPS if step.name == "sim")
SIM = dataclasses.replace(
    SIM, command=SIM.command.replace("./dev", "exec sh"), replay=SIM.replay.replace("./dev", "sh")
)
THREE_FAILURES = "**Failed:** [1](#failure-1), [2](#failure-2), [3](#failure-3)"
CAN_MOUNT = cleanup.isolation() and os.access("/dev/loop-control", os.W_OK) and shutil.which("mkfs.ext4")
# Leaves a mount, a loop device that hangs with a process that waits for it, and a frozen cgroup.
HANGING_STEP = """
import os, pathlib, subprocess, time
from chaos import nodes
from chaos.support import device
device.SIZE = 256 << 20
disk = device.Device.mount("build/disk")
subprocess.run("mkfs.ext4 -q build/image 4M; mkdir -p build/m; mount -o loop build/image build/m", shell=True, check=True)
group = nodes.make_freezer(f"ringfort-chaos-{os.getpid()}-1") if nodes.can_freeze() else ""
if group:
    nodes.write(f"{group}/cgroup.procs", str(subprocess.Popen(["sleep", "600"], start_new_session=True).pid))
    nodes.write(f"{group}/cgroup.freeze", "1")
disk.hang()
subprocess.Popen("echo x >build/disk/file; sync build/disk/file", shell=True, start_new_session=True)
pathlib.Path("build/step").write_text(f"{os.getpid()} {group}\\n")
time.sleep(600)
"""
SIMULATOR, SKIPPED = (name for _, name, _ in excuses.TABLES)
CHECKERS = {
    SIMULATOR: """#define PAGE "errors.md"
    /* Another comment. */
    /* The node
     * starts. */
    [EXCUSE_START] =
        {"start", ANOMALY_ERROR, NULL, PAGE, "It may "
                                             "refuse."},
""",
    SKIPPED: "# The header.\n\n# There is no\n# SWAPDB.\nfirst\n!second\n",
    "tests/check.c": "/* Another comment. */\n/* Excuse: A read may\n * be stale. */\n",
    "model/check.py": "# Another comment.\n# Excuse: A key may\n# expire.\n# Excuse: a | b\npass\n# Another comment.\n",
}


def coverage_output():
    """Return what `./dev coverage` prints for a file of which one half has run."""
    function = {"lineno": 7, "name": "unused", "execution_count": 0}
    file = {"file": "ring/ring.c", "lines": [{"count": 1}, {"count": 0}], "functions": [function]}
    with contextlib.redirect_stdout(io.StringIO()) as output:
        coverage.print_report([file], {"unused": "It needs a disk."})
    return output.getvalue()


class QualifyTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "docs/images").mkdir(parents=True)
        (self.root / "docs/internals").mkdir()
        for name, text in CHECKERS.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
        subprocess.run(["git", "init", "-q", self.root], check=True)
        self.commit(".gitignore", "build\n")

    def commit(self, name, text=""):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        qualify.git(self.root, "add", "-A")
        qualify.git(
            self.root, "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-qm", f"add {name}"
        )
        return qualify.git(self.root, "rev-parse", "HEAD")[:12]

    def qualify(self, steps, *words):
        return qualify.main(list(words), self.root, steps)

    def steps_that_run(self, status=0):
        """Qualify with the stand-ins, and return the names of those that have run."""
        ran = self.root / "build/ran"
        ran.unlink(missing_ok=True)
        self.assertEqual(self.qualify(STAND_INS), status)
        return ran.read_text().split() if ran.exists() else []

    def rows(self, name):
        """Return the commit and the result of each row that the report has for a step."""
        rows = [line.strip("| ").split(" | ") for line in self.page().splitlines() if line.startswith(f"| {name} |")]
        return [(row[2], row[-1]) for row in rows]

    def page(self):
        return (self.root / qualify.PAGE).read_text()

    def start(self, step: Step) -> subprocess.Popen:
        """Begin a qualification in a process of its own, whose number is in build/pid."""
        program = f"""import os, pathlib, signal, sys
from tools.qualify import qualify
from tools.qualify.campaigns import Step
for number in signal.SIGINT, signal.SIGTERM:
    signal.signal(number, signal.default_int_handler)
root = pathlib.Path(sys.argv[1])
(root / "build").mkdir(exist_ok=True)
(root / "build/pid").write_text(str(os.getpid()))
sys.exit(qualify.main([], root, [{step!r}]))"""
        process = subprocess.Popen(
            [sys.executable, "-B", "-c", program, self.root],
            env={**os.environ, "PYTHONPATH": str(qualify.campaigns.ROOT)},
            stdout=subprocess.DEVNULL,
        )
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)
        return process

    def simulate(self, status: int) -> list[list[str]]:
        """Qualify with the fake simulator, and return the arguments of its calls."""
        calls = self.root / "build/calls"
        calls.unlink(missing_ok=True)
        self.assertEqual(self.qualify([SIM], "--minutes", "0"), status)
        return [line.split() for line in calls.read_text().splitlines()] if calls.exists() else []

    def test_the_simulator_continues_until_it_has_enough_new_seeds(self) -> None:
        self.commit("sim", FAKE_SIMULATOR)
        seeds = sorted(int(call[3]) for call in self.simulate(0))
        self.assertEqual(len(seeds), 3)
        self.assertGreaterEqual(min(b - a for a, b in zip([1 << 32, *seeds], seeds)), qualify.BLOCK_SEEDS)
        self.assertIn("| 60,000 new seeds | Passed |", self.page())
        for seeds_min, status in ((60_000, 0), (60_001, 1)):
            step = dataclasses.replace(SIM, seeds_min=seeds_min)
            self.assertEqual(self.qualify([step], "--merge", str(self.root / qualify.RECORD)), status)
        self.assertIn("| 60,000 new seeds | **To be continued** up to 60,001 |", self.page())

    def test_only_simulated_code_restarts_the_count_of_seeds(self) -> None:
        self.commit("sim", FAKE_SIMULATOR)
        self.commit("CMakeLists.txt", 'project(ringfort VERSION 3.0.0)\nset(RINGFORT_VERSION "3.0.0-dev")')
        self.simulate(0)
        self.commit("CMakeLists.txt", 'project(ringfort VERSION 3.0.0)\nset(RINGFORT_VERSION "3.0.0")')
        for name in ("docs/guide.md", "quorum/README.md", "tests/e2e/a.py", "tools/lint.py", "chaos/lab.py"):
            self.commit(name, "Changed")
        self.assertEqual(self.simulate(0), [])
        for name in ("base/list.h", "tests/sim/sim.c"):
            commit = self.commit(name, "Changed")
            self.assertEqual(len(self.simulate(0)), 3, name)
            self.assertRegex(self.page(), rf"\| {commit} \| \d+ s \| 60,000 new seeds \| Passed")

    def test_the_simulator_owns_every_file_that_it_includes(self) -> None:
        root = qualify.campaigns.ROOT
        files = [path for name in SIM.own_files for path in (root / name).rglob("*.[ch]")]
        texts = [path.read_text() for path in files if not path.is_relative_to(root / "tests/sim/gossip")]
        included = {name for text in texts for name in re.findall(r'(?m)^#include "(.*)"', text)}
        self.assertIn("tests/mutants/list.h", included)
        self.assertEqual({name for name in included if (root / name).exists() and not SIM.owns(name)}, set())

    def test_a_failed_seed_is_replayed_after_a_fix_and_does_not_count(self) -> None:
        self.commit("sim", FAKE_SIMULATOR)
        self.commit("node/bug")
        failed = [call[3] for call in self.simulate(1)]
        self.commit("tools/lint.py", "No fix")
        self.assertEqual(self.simulate(1), [])
        self.assertIn(f"| 60,000 new seeds | {THREE_FAILURES} |", self.page())
        replays = [["--seed", seed, "--aim", "hot"] for seed in failed]
        (self.root / "node/bug").unlink()
        self.commit("node/old_bug")
        calls = self.simulate(1)
        self.assertEqual(calls[:3], replays)
        self.assertEqual([call[0] for call in calls[3:]], ["--minutes"] * 3)
        self.assertIn(f"| 60,000 new seeds | {THREE_FAILURES} |", self.page())
        (self.root / "node/old_bug").unlink()
        self.commit("node/fix.c")
        calls = self.simulate(0)
        self.assertEqual([call for call in calls if call[0] == "--seed"], replays * 3)
        self.assertIn("| 60,000 new seeds | Passed |", self.page())
        self.assertFalse(set(failed) & {*(call[3] for call in calls[3::4]), *re.findall(r"\d+", self.page())})

    def test_a_simulator_that_does_not_run_is_not_started_again(self) -> None:
        self.commit("sim", 'echo "$*" >>build/calls; exit 1')
        self.assertEqual(len(self.simulate(1)), 1)

    def test_the_search_ends_when_many_seeds_have_failed(self) -> None:
        self.commit("sim", FAKE_SIMULATOR.replace("20000 runs", "0 runs"))
        self.commit("node/bug")
        self.assertEqual(len(self.simulate(1)), qualify.FAILED_SEEDS_MAX)

    def test_a_wrong_value_or_a_crashed_campaign_is_no_known_problem(self) -> None:
        step = dataclasses.replace(SIM, seeds_min=20_000, seeds_limit=20_000)
        self.commit(qualify.CHANGELOG, "\n## 3.0.0\n")
        for check, end, status in (("round trips", 1, 0), ("linearizable", 1, 1), ("round trips", 139, 1)):
            self.commit("sim", f"{FAKE_SIMULATOR}exit {end}\n")
            self.commit("node/bug", check)
            self.assertEqual(self.qualify([step], "--restart", "--minutes", "0"), 1)
            (arguments,) = Record.load(self.root / qualify.RECORD).runs[0].replays()
            self.commit(qualify.CHANGELOG, f"\n## 3.0.0\n\n### Known problems\n\n`./dev sim {arguments}`\n")
            self.assertEqual(self.qualify([step], "--minutes", "0"), status, (check, end))

    def test_the_checks_of_known_problems_exist(self) -> None:
        checks = re.findall(r'X\(\w+, "(.*)"\)', (qualify.campaigns.ROOT / "tests/sim/sim.h").read_text())
        self.assertLessEqual(set(qualify.campaigns.REFUSAL_CHECKS), set(checks))

    def test_known_problems_are_accepted_only_at_the_limit_of_seeds(self) -> None:
        self.commit("sim", FAKE_SIMULATOR)
        self.commit("node/bug", "liveness after faults")
        self.commit(qualify.CHANGELOG, "\n## 3.0.0\n")
        *others, last = (f"* `./dev sim --seed {call[3]} --aim hot`\n" for call in self.simulate(1))
        start = f"# Changelog\n\n## 3.0.0\n\n### Known problems\n\n{''.join(others)}"
        for seeds_limit, changelog, status in (
            (60_000, start, 1),
            (60_000, f"{start}\n### Speed\n\n{last}", 1),
            (60_000, f"{start}\n## 2.3.0\n\n### Known problems\n\n{last}", 1),
            (60_000, start + last, 0),
        ):
            self.commit(qualify.CHANGELOG, changelog)
            step = dataclasses.replace(SIM, seeds_limit=seeds_limit)
            self.assertEqual(self.qualify([step], "--minutes", "0"), status, changelog)
        self.assertIn(f"| 60,000 new seeds | {THREE_FAILURES}. These are known problems", self.page())
        step = dataclasses.replace(SIM, seeds_limit=60_001)
        self.assertEqual(self.qualify([step], "--merge", str(self.root / qualify.RECORD)), 1)  # This runs no seed.
        self.assertIn(f"| 60,000 new seeds | {THREE_FAILURES} |", self.page())
        self.assertEqual(self.qualify([step], "--minutes", "0"), 1)
        self.assertIn("| 80,000 new seeds |", self.page())  # The search has gone on towards the limit.

    def test_an_interrupted_simulator_keeps_its_seeds_and_its_failures(self) -> None:
        self.commit("sim", FAKE_SIMULATOR)
        (self.root / "build").mkdir()
        for name, status, cells in (
            ("node/good.c", 0, "| 60,700 new seeds | Passed |"),
            ("node/bug", 1, f"| 60,700 new seeds | {THREE_FAILURES}, [4](#failure-4) |"),
        ):
            for number in (signal.SIGINT, signal.SIGKILL):
                self.commit(name, number.name)
                (self.root / "build/signal").write_text(str(number.value))
                self.assertNotEqual(self.start(SIM).wait(), 0)
                self.simulate(status)
                self.assertIn(cells, self.page())

    def test_the_records_of_clones_are_merged(self) -> None:
        steps, other = [GOOD, FIXABLE, SILENT], self.root / "build/other.json"
        self.assertEqual(self.qualify(steps, "--only", "fixable", "good/one"), 1)
        (self.root / qualify.RECORD).rename(other)
        second = self.commit("fix")
        self.assertEqual(self.qualify(steps, "--only", "fixable"), 1)
        self.assertEqual(self.qualify(steps, "--merge", str(other), str(other)), 1)
        self.assertEqual(len(Record.load(self.root / qualify.RECORD).runs), 3)
        self.assertEqual(self.rows("fixable"), [(second, "Passed")])
        self.assertIn("because these steps have not run: silent.", self.page())

    def loop_devices(self) -> list[str]:
        listed = subprocess.run(["losetup", "-a"], capture_output=True, text=True, check=True).stdout
        return listed.splitlines()

    @unittest.skipUnless(CAN_MOUNT, "needs root, loop devices and mkfs.ext4")
    def test_an_interruption_leaves_no_loop_device_mount_or_cgroup(self) -> None:
        self.commit("hang.py", HANGING_STEP)
        note = self.root / "build/step"
        for victim, number in (("tool", signal.SIGINT), ("tool", signal.SIGKILL), ("step", signal.SIGKILL)):
            note.unlink(missing_ok=True)
            tool = self.start(Step("hang", "", f"exec {sys.executable} -B hang.py", 1))
            wait_until(lambda: note.exists() and note.read_text().endswith("\n"), "the device hangs", 300)
            step, *groups = note.read_text().split()
            devices = {line.partition(" (")[0] for line in self.loop_devices() if str(self.root) in line}
            self.assertEqual(len(devices), 3)
            self.assertNotIn(str(self.root), pathlib.Path("/proc/mounts").read_text())
            os.kill(tool.pid if victim == "tool" else int(step), number)
            tool.wait()
            wait_until(lambda: not any(map(os.path.exists, groups)), "the cgroup is removed", 300)
            # A device is known by the inode of its image, whose path changes with an unmount.
            wait_until(
                lambda: not devices & {line.partition(" (")[0] for line in self.loop_devices()}, "no device", 300
            )

    def test_an_interrupted_run_resumes_without_repeating_a_step(self):
        qualify.signal.signal(qualify.signal.SIGINT, qualify.signal.default_int_handler)
        self.assertEqual(self.qualify([GOOD, INTERRUPTED]), 130)
        self.assertIn("have not run: interrupted", self.page())
        self.assertEqual(self.qualify([GOOD, INTERRUPTED]), 0)
        self.assertEqual((self.root / "build/good").read_text(), "ran\n")
        self.assertIn("| 3 passed, 0 failed | Passed |", self.page())

    def test_steps_that_are_left_for_later_keep_the_commit_unqualified(self):
        self.commit("fix")
        self.assertEqual(self.qualify([GOOD, FIXABLE], "--only", "fixable"), 1)
        self.assertIn("have not run: good/one.", self.page())
        self.assertEqual(self.qualify([GOOD, FIXABLE]), 0)

    def test_each_failure_is_reported_and_stays(self):
        steps = [FIXABLE, SILENT, IDLE]
        self.assertEqual(self.qualify(steps), 1)
        for text in (
            "FAILED: a",
            "FAILED: b",
            "status 3.\nthe last words",
            "did nothing",
            "have failed: " + ", ".join(step.name for step in steps),
        ):
            self.assertIn(text, self.page())
        self.assertEqual(self.qualify(steps), 1)

    def test_a_committed_record_is_continued_on_another_machine(self):
        self.commit("fix")
        self.assertEqual(self.qualify([GOOD]), 0)
        self.commit(qualify.PAGE, self.page())
        qualify.shutil.rmtree(self.root / "build")
        with mock.patch.object(qualify, "machine", return_value="a laptop"):
            self.assertEqual(self.qualify([GOOD, FIXABLE]), 0)
        self.assertFalse((self.root / "build/good").exists())
        self.assertEqual(self.qualify([GOOD, FIXABLE], "--merge", str(self.root / qualify.RECORD)), 0)
        self.assertIn(f"**Machines:** {qualify.machine()}; a laptop\n", self.page())

    def test_a_fix_repeats_the_failed_step_and_those_that_find_most_bugs(self):
        first = self.commit("broken/crash")
        self.assertEqual(self.steps_that_run(status=1), ALL_STEPS)
        self.assertEqual(self.steps_that_run(status=1), [])
        (self.root / "broken/crash").unlink()
        second = self.commit("node/loop.c", "int fixed;")
        self.assertEqual(self.steps_that_run(), ["test/short", "sim", "bad-week", "crash", "test"])
        self.assertEqual(self.rows("crash"), [(second, "Passed")])
        self.assertEqual(self.rows("sim"), [(second, "Passed")])
        self.assertEqual(self.rows("fuzz"), [(first, "Passed")])
        for text in (f"**Commit:** {second}", f"{len(STEPS) - 5} of them on an earlier commit"):
            self.assertIn(text, self.page())
        self.assertNotIn("Failure", self.page())

    def test_a_changed_page_repeats_only_the_tests_of_the_manual(self):
        first = self.commit("docs/guide.md", "A sentence.")
        self.steps_that_run()
        second = self.commit("docs/guide.md", "A better sentence.")
        self.assertEqual(self.steps_that_run(), ["test/manual"])
        self.assertEqual(self.rows("test/manual"), [(second, "Passed")])
        self.assertEqual(self.rows("test"), [(first, "Passed")])

    def test_a_changed_page_does_not_clear_the_failure_of_a_campaign(self):
        self.commit("broken/chaos")
        self.steps_that_run(status=1)
        self.commit("docs/guide.md", "A sentence.")
        self.assertEqual(self.steps_that_run(status=1), ["test/manual"])
        self.assertIn("have failed: chaos", self.page())

    def test_a_changed_page_may_fix_a_step_that_reads_it(self):
        names = ["test/short", "test/manual", "drill", "test"]
        steps = [
            dataclasses.replace(step, command="test -f docs/operating/backup-and-restore.md")
            for step in STAND_INS
            if step.name in names
        ]
        self.assertEqual(self.qualify(steps), 1)
        self.commit("docs/operating/backup-and-restore.md", "A command.")
        self.assertEqual(self.qualify(steps), 0)

    def test_a_step_is_repeated_if_its_own_files_change(self):
        self.steps_that_run()
        for name, repeated in (
            ("tests/crash/crash.py", ["test/short", "bad-week", "crash", "test"]),
            ("packaging/helm/ringfort/values.yaml", ["test/short", "bad-week", "package", "chart", "test"]),
            ("quorum/transfer/push.c", ["test/short", "sim", "bad-week", "soak", "test"]),
            ("cli/bulk/loader.c", ["test/short", "sim", "bad-week", "soak", "test"]),
            ("storage/rocks.c", ["test/short", "sim", "bad-week", "upgrade", "soak", "test"]),
            ("storage/README.md", ["test/manual"]),
            ("docs/operating/deploy.md", ["test/manual", "package"]),
            ("model/README.md", ["test/manual"]),
        ):
            self.commit(name, "Changed")
            self.assertEqual(self.steps_that_run(), repeated, name)

    def test_the_own_files_of_the_real_steps_exist(self):
        for step in STEPS:
            for name in step.own_files:
                self.assertTrue((qualify.campaigns.ROOT / name).exists(), name)

    def test_a_changed_format_also_repeats_the_upgrade(self):
        self.commit("gossip/datagram.c", "buf_put_be32(out, LIMIT);")
        self.steps_that_run()
        for name, text in (
            ("quorum/record/meta.h", "A file of a folder of formats"),
            ("gossip/datagram.h", "The header of an encoder"),
            ("gossip/datagram.c", "The encoder is gone"),
        ):
            self.commit(name, text)
            self.assertEqual(self.steps_that_run(), ["test/short", "sim", "bad-week", "upgrade", "test"], name)

    def test_the_whole_suite_is_repeated_only_when_nothing_else_fails(self):
        first = self.commit("node/loop.c")
        self.steps_that_run()
        self.commit("broken/bad-week")
        self.assertEqual(self.steps_that_run(status=1), ["test/short", "bad-week"])
        self.assertEqual(self.rows("test"), [(first, "**To be repeated**")])
        self.assertIn("must be repeated: test.", self.page())
        (self.root / "broken/bad-week").unlink()
        self.commit("node/loop.c", "int fixed;")
        self.assertEqual(self.steps_that_run(), ["test/short", "sim", "bad-week", "test"])

    def test_a_failed_step_is_repeated_with_its_seed(self):
        steps = [Step("search", "", "echo {seed} >>build/seeds; test -f fix", 1)]
        self.assertEqual(self.qualify(steps), 1)
        self.commit("fix")
        self.assertEqual(self.qualify(steps), 0)
        failed, repeated = (self.root / "build/seeds").read_text().split()
        self.assertEqual(repeated, failed)

    def test_a_failure_counts_again_if_its_fix_is_reverted(self):
        self.assertEqual(self.qualify([FIXABLE]), 1)
        self.commit("fix")
        self.assertEqual(self.qualify([FIXABLE]), 0)
        (self.root / "fix").unlink()
        self.commit(qualify.PAGE, self.page())
        self.assertEqual(self.qualify([FIXABLE]), 1)

    def test_a_failure_counts_again_if_only_a_page_differs_from_its_commit(self):
        self.assertEqual(self.qualify([FIXABLE]), 1)
        self.commit("fix")
        self.assertEqual(self.qualify([FIXABLE]), 0)
        (self.root / "fix").unlink()
        self.commit("CHANGELOG.md", "The fix was withdrawn.")
        self.assertEqual(self.qualify([FIXABLE]), 1)
        self.assertIn("FAILED: a", self.page())

    def test_a_fix_must_be_committed(self):
        self.assertEqual(self.qualify([FIXABLE]), 1)
        (self.root / "fix").touch()
        self.assertEqual([self.qualify([FIXABLE]), self.qualify([FIXABLE], "--restart")], [2, 2])

    def test_another_version_needs_a_new_record(self):
        first = self.commit("CMakeLists.txt", "project(ringfort VERSION 2.2.0)")
        self.assertEqual(self.qualify([GOOD]), 0)
        second = self.commit("CMakeLists.txt", "project(ringfort VERSION 2.3.0)")
        self.assertEqual([self.qualify([GOOD]), self.qualify([GOOD], "--restart")], [2, 0])
        self.assertEqual(self.rows(GOOD.name), [(second, "Passed")])
        self.assertNotIn(first, self.page())

    def test_the_record_has_the_time_of_each_test_and_the_report_the_slowest(self):
        lines = [f"{i:3}/30 Test  #{i}: case_{i} ......   Passed  {i:3}.25 sec" for i in range(1, 30)]
        lines += [" 30/30 Test #30: hung ......***Timeout 420.00 sec", "29 passed, 1 failed"]
        self.commit("output", "\n".join(lines))
        suite = next(step for step in STEPS if step.name == "test")
        self.qualify([dataclasses.replace(suite, command="cat output")])
        times = Record.load(self.root / qualify.RECORD).runs[0].test_seconds
        self.assertEqual((len(times), times["case_1"]), (30, 1.25))
        self.assertIn("| hung | 420 s |\n| case_29 | 29 s |\n", self.page())
        self.assertNotIn("| case_1 |", self.page())

    def test_a_step_during_which_the_code_changes_does_not_count(self):
        self.assertEqual(self.qualify([GOOD, Step("edit", "", "echo x >>.gitignore", 1)]), 2)
        self.assertIn("have not run: edit", self.page())

    def test_measured_results_are_not_code(self):
        readme = "{}\n<!-- bench:summary -->\n{}\n<!-- /bench -->\n"
        first = self.commit("README.md", readme.format("Fast", 1))
        self.assertEqual(self.steps_that_run(), ALL_STEPS)
        self.commit("README.md", readme.format("Fast", 2))
        for name in ("docs/benchmarks.json", "docs/images/bench-keys.svg", "docs/images/console.png"):
            self.commit(name)
        self.assertEqual(self.steps_that_run(), [])
        self.assertIn(f"**Commit:** {first}", self.page())
        self.commit("README.md", readme.format("Faster", 2))
        self.assertEqual(self.steps_that_run(), ["test/manual"])

    def test_a_page_lists_each_kind_of_excuse(self):
        self.assertEqual(self.qualify([GOOD]), 0)
        listed = (self.root / qualify.EXCUSES).read_text()
        for row in (
            "| `tests/check.c` | A read may be stale. |",
            "| `model/check.py` | A key may expire. |",
            "| `model/check.py` | a \\| b |",
            '| `start` | The node starts. | [errors](../errors.md): "It may refuse." |',
            "| 2 | There is no SWAPDB. |",
        ):
            self.assertIn(row, listed)
            self.assertNotIn(row, self.page())
        self.assertNotIn("Another comment", listed)

    def test_an_excuse_that_cannot_be_listed_prevents_the_start(self):
        for name, addition in (
            ("tests/check.c", "/* First. Excuse: Second. */\n"),
            ("model/check.py", "pass  # Excuse: After code.\n"),
            (SIMULATOR, '    [EXCUSE_BARE] = {"bare", PAGE, "No cause."},\n'),
            (SKIPPED, "\nno reason\n"),
        ):
            self.commit(name, CHECKERS[name] + addition)
            self.assertEqual(self.qualify([GOOD], "--restart"), 2, name)
            self.commit(name, CHECKERS[name])

    def test_every_excuse_of_the_real_simulator_is_listed(self):
        root = qualify.campaigns.ROOT
        listed = excuses.page(root)
        names = re.findall(r"(?m)^    EXCUSE_(\w+),", (root / SIMULATOR).with_suffix(".h").read_text())
        self.assertTrue(names)
        for name in names:
            self.assertIn(f"| `{name.lower()}` |", listed)

    def test_the_report_gives_the_coverage(self):
        step, record = next(step for step in STEPS if step.name == "coverage"), Record("", "", "")
        self.assertFalse(record.add(step, step.command, 1, "", coverage_output()).failures)
        page = report.page(record, [step], {step.name: State.PASSED})
        self.assertRegex(page, r"\nring +2 +50.0% +1\n```")
        self.assertIn("ring/ring.c:7 unused\n      It needs a disk.\n```", page)
        self.assertTrue(record.add(step, step.command, 1, "", coverage_output().splitlines()[-1]).failures)

    def test_a_platform_counts_its_tests(self):
        for step in STEPS:
            if step.name.startswith("platform/"):
                run = Record("", "", "").add(step, "", 1, "", "216 passed, 0 failed\n5 steps passed, 0 failed\n")
                self.assertEqual(report.amount([run]), "216 tests")

    def schedule(self, steps, total_s, overrun):
        """Return the names and minutes of all runs, if the fixed steps take `overrun` times their estimate."""
        qualification, runs = qualify.Qualification(self.root, steps, steps), []
        qualification.record = Record("", "", "")
        while (planned := qualification.next_run(total_s)) is not None:
            step, seconds = planned
            qualification.record.add(
                step, "", seconds * (1 if step.is_timed() else overrun), "Failed." * (step.name == "bad"), ""
            )
            runs.append(f"{step.name} {seconds / 60:g}")
        return ", ".join(runs)

    def test_every_step_runs_and_timed_steps_fill_the_time(self):
        steps = [GOOD, Step("a", "", "{minutes}", 2), Step("bad", "", "{minutes}", 1), Step("b", "", "{seconds}", 3)]
        self.assertEqual(self.schedule(steps, 780, 1), "good/one 1, a 2, bad 1, b 3, a 2, b 3, a 1")
        self.assertEqual(self.schedule(steps, 780, 100), "good/one 1, a 2, bad 1, b 3")

    def test_no_process_outlives_its_step(self):
        leave = Step(
            "leave",
            "",
            "mkfifo build/up; setsid flock build/lock sh -c 'echo >build/up; exec sleep 1000' & cat build/up",
            1,
        )
        self.assertEqual(self.qualify([leave, Step("lock", "", "flock -w 100 build/lock true", 1)]), 0)

    def test_a_step_that_runs_alone_waits_for_an_idle_machine(self):
        with mock.patch.object(qualify, "busy_seconds", side_effect=[0, 9, 9, 18, 18, 18]) as busy, mock.patch.object(
            qualify, "IDLE_WINDOW_S", 0.01
        ):
            self.assertEqual(self.qualify([Step("alone", "", "true", 1, is_alone=True)]), 0)
        self.assertEqual(busy.call_count, 6)

    def test_a_real_step_fails_if_it_has_tested_nothing(self):
        totals = (
            "{0} passed, 0 failed\n{0} passed, 0 failed, 0 skipped\n100% tests passed out of {0}\nkilled {0} of {0}\n"
        )
        totals += "95.0% of {0} lines ran; 0 functions never ran\n"
        for step in STEPS:
            for output in [] if step.name.startswith("build/") else ["", totals.format(0)]:
                self.assertTrue(Record("", "", "").add(step, "", 1, "", output).failures, step.name)
            if step.summary or step.counts == qualify.campaigns.CASES:
                output = totals.format(10) + "ok a_case (0.1 s)" + coverage_output()
                self.assertFalse(Record("", "", "").add(step, "", 1, "", output).failures, step.name)

    def test_a_real_step_fails_if_it_has_omitted_a_part(self):
        redis = "Redis 7.0, one: 9 commands in 1 s\nCOUNT commands_compared_with_redis 9\n"
        for name, part, whole in (
            ("apps/calm", "1 passed, 0 failed, 10 skipped", "11 passed, 0 failed, 0 skipped"),
            ("differ", redis, redis + "Valkey 9, one: 9 commands in 1 s"),
        ):
            step = next(step for step in STEPS if step.name == name)
            self.assertTrue(Record("", "", "").add(step, "", 1, "", part).failures, name)
            self.assertFalse(Record("", "", "").add(step, "", 1, "", whole).failures, name)

    def test_a_missing_program_postpones_its_step(self):
        steps = [GOOD, Step("compare", "", "true", 1, programs=("no-such-server",))]
        self.assertEqual(self.qualify(steps), 2)
        self.assertIn("have not run: compare", self.page())

    def test_the_timed_steps_have_half_an_hour(self):
        self.assertGreaterEqual(sum(step.minutes for step in STEPS if step.is_timed()), 30)

    def test_the_real_steps_have_commands(self):
        help_text = subprocess.run(
            [qualify.campaigns.ROOT / "dev", "help", "--all"], capture_output=True, text=True, check=True
        ).stdout
        for step in STEPS:
            words = [word for word in step.command_for(60, 1).split() if not word.startswith("TMPDIR=")]
            self.assertTrue(
                f"\n  {words[1]} " in help_text if words[0] == "./dev" else (qualify.campaigns.ROOT / words[0]).exists()
            )


if __name__ == "__main__":
    unittest.main(buffer=True)
