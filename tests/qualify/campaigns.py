"""The steps of `./dev qualify`, in the order in which they run.

A step is one shell command, which anybody can repeat from the root of the repository. A fixed step runs once. A timed
step has a share of the time that the fixed steps leave, and runs in slices with new seeds.
"""

import dataclasses
import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[2]
FUZZERS = len(list(ROOT.glob("tests/fuzz/fuzz_*.c")))
DIFFER_MODES = 8
# The unit tests of modules with threads, and the end-to-end tests that keep those threads busy.
THREADED_TESTS = ("test_disk|test_log|test_loop|test_resolver|test_trace_file|test_wake|test_rocks|test_rocks_compaction|"
                  "e2e_kill9|e2e_large|e2e_compact|e2e_checkpoints|e2e_partition_transfer|e2e_backup|e2e_disk_full|"
                  "e2e_restart|e2e_tls|e2e_unsynced")
TOTALS = r"^\d+ passed, .*failed$"


@dataclasses.dataclass(frozen=True)
class Step:
    name: str  # CAMPAIGN or CAMPAIGN/PART.
    subject: str
    command: str  # A timed step has {minutes} or {seconds}, and may have {seed}.
    minutes: float = 0  # Of a fixed step: the expected duration on two cores.
    share: float = 0  # Of a timed step.
    parts: int = 1  # {seconds} is the length of the slice divided by this.
    counts: dict = dataclasses.field(default_factory=dict)  # For each unit of work, a pattern for the numbers to add up.
    summary: str = ""  # Or a pattern for the line that says how much has run.
    failure: str = r"^(FAILED|  FAILED)\b.*(\n  .*){0,3}"  # A pattern for the report of one failure.

    def is_timed(self):
        return self.share > 0

    def command_for(self, seconds, seed):
        return self.command.format(minutes=f"{seconds / 60:.2f}", seconds=max(round(seconds / self.parts), 1), seed=seed)


def counted(name):
    return rf"^COUNT {name} (\d+)$"


def fixed(name, subject, command, minutes, **more):
    return Step(name, subject, command, minutes=minutes, **more)


def suite(name, subject, command, minutes):
    return fixed(name, subject, command, minutes, summary=TOTALS, failure=r"^  NOT PASSED: .*")


def timed(name, subject, command, share, **more):
    return Step(name, subject, command, share=share, **more)


STEPS = [
    fixed("build/release", "The release build, with its test programs",
          "./dev build release ringfort ringfort-sim check_history skew crash_shim ringfort-crash-mutants store_corrupt", 3),
    suite("test/first", "The test suite, with AddressSanitizer and UndefinedBehaviorSanitizer", "./dev test --all", 15),
    suite("test/busy", "The same beside a busy process", "./dev test --all & while kill -0 $! 2>/dev/null; do :; done; wait $!", 15),
    suite("test/third", "The same for the third time in a row", "./dev test --all", 10),
    fixed("mutants", "The simulator and the transcripts find every known bug", "./dev sim --mutants", 10,
          summary=r"^killed \d+ of \d+", failure=r"^\w+ .*SURVIVED.*"),
    fixed("redis-suite/standalone", "Redis's own tests on three nodes", "./dev redis-suite", 15, summary=TOTALS),
    fixed("redis-suite/cluster", "The same in cluster mode", "./dev redis-suite --cluster-mode", 4, summary=TOTALS),
    fixed("apps/calm", "Unmodified applications", "./dev apps", 3, summary=r"^\d+ passed, .*skipped$"),
    fixed("apps/kill", "Job queues while nodes are killed", "./dev apps --kill", 3, summary=r"^\d+ passed, .*skipped$"),
    fixed("clients", "The latest clients from npm, through a restart", "./dev clients", 1),
    fixed("console", "The web console in Chromium", "./dev console", 2),
    fixed("package", "The Debian package under systemd, and the container files", "./dev package --test", 5),
    fixed("upgrade", "A rolling upgrade and downgrade under load", "./dev upgrade", 3,
          counts={"operations": counted("upgrade_operations")}),
    fixed("long/backup", "The long cases of backup and restore",
          "./dev build && tests/e2e/data/backup.py build/release/ringfort --long", 1),
    fixed("long/import", "The long cases of import",
          "./dev build && tests/e2e/data/migrate.py build/release/ringfort --long", 1),
    fixed("tsan", "The tests with threads, under ThreadSanitizer",
          f"./dev build tsan all && ctest --preset tsan -j 2 -R '^({THREADED_TESTS})$'", 8,
          summary=r"\d+ tests failed out of \d+$", failure=r"^\s+\d+ - \w+ \(.*"),
    fixed("soak", "More data than memory, through restarts and a join", "./dev soak --size 300mb --minutes 4", 8),
    fixed("build/fuzz", "The fuzzers' build", "./dev build fuzz fuzzers", 3),
    timed("models", "The randomised models", "./dev models --minutes {minutes} --seed {seed}", 2,
          counts={"seeds": counted("model_seeds")}),
    timed("sim", "The simulator", "./dev sim --minutes {minutes} --seed {seed}", 6, counts={"seeds": counted("sim_runs")},
          failure=r"^SEED=.*\n  replay: .*"),
    timed("chaos", "Real nodes under partitions, pauses and kills", "./dev chaos --minutes {minutes} --seed {seed}", 5,
          counts={"scripts": r"^(\d+) scripts, ", "operations": counted("chaos_operations")}),
    timed("crash", "Power failures and failing system calls", "./dev crash --minutes {minutes}", 2,
          counts={"power failures": counted("crash_power_cuts"), "failed calls": counted("crash_injections")}),
    timed("damage", "Disks that lose synced data", "./dev damage --seconds {seconds} --seed {seed}", 2,
          counts={"damaged disks": counted("damage_rounds")}),
    timed("fuzz", "The fuzzers, with all checks of both sanitizers", "./dev fuzz --seconds {seconds}", 3, parts=FUZZERS,
          counts={"inputs": r"^stat::number_of_executed_units: (\d+)$"}, failure=r"^artifact_prefix=.*"),
    timed("differ", "Random commands, compared with Redis and Valkey",
          "./dev differ --seconds {seconds} --commands 100000000 --seed {seed}", 2, parts=2 * DIFFER_MODES,
          counts={"commands": counted("commands_compared_with_redis")}, failure=r"^--- (?!\S*log$).*(\n  .*)*"),
]
