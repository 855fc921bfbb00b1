"""The steps of `./dev qualify`, in the order in which they run.

A step is one shell command, which anybody can repeat from the root of the repository. Every step runs once. The timed
steps, which search with random seeds, then run again for as long as time remains. The steps that find the most
bugs for their time come first, so that most of the others run on the fixed code.
"""

import dataclasses
import pathlib
import re

from tests.compat.differential.reference import REDIS_7, VALKEY_9
from tools.qualify.changes import Change

ROOT = pathlib.Path(__file__).resolve().parents[2]
FUZZERS = (ROOT / "tests/fuzz/CMakeLists.txt").read_text().count("\nfuzzer(")
DIFFER_MODES = 8
LAYERS = sorted(set(re.findall(r"(?m)^[a-z_]+", (ROOT / "cmake/layers.txt").read_text())) - {"chaos"})
# The production code, and everything else that is compiled into ringfort-sim.
SIMULATED = (*(f"{layer}/" for layer in LAYERS), "chaos/checkers/", "tests/sim/", "tests/lib/", "tests/mutants/list.h")
MOVES = ("quorum/transfer/",)
BULK_LOADS = (
    "cli/bulk/",
    "redis/command/admin/bulk_load.c",
    "redis/command/admin/bulk_load.h",
    "redis/command/data/bulk_write.c",
    "redis/command/data/bulk_write.h",
    "quorum/coordinator/bulk_request.c",
    "quorum/coordinator/bulk_request.h",
    "quorum/replica/bulk_write.c",
    "quorum/replica/bulk_write.h",
    "quorum/record/bulk.c",
    "quorum/record/bulk.h",
)
NEW_SEEDS = "new seeds"
# The checks of the simulator whose failures are refusals or delays, as tests/sim/sim.h names them.
REFUSAL_CHECKS = (
    "liveness after faults",
    "no errors without faults",
    "no errors when another node fails",
    "regions stay available",
    "round trips",
)
# The unit tests of modules with threads, and the end-to-end tests that keep those threads busy.
THREADED_UNITS = "test_disk test_log test_loop test_resolver test_trace_file test_wake test_rocks test_rocks_compaction test_rocks_filters"
THREADED_TESTS = (
    THREADED_UNITS.replace(" ", "|") + "|e2e_kill9|e2e_large|e2e_compact|e2e_checkpoints|e2e_partition_transfer|"
    "e2e_backup|e2e_backup_increments|e2e_disk_full|e2e_restart|e2e_tls|e2e_unsynced"
)
TOTALS = r"^[1-9]\d* passed, .*failed$"
CTEST_TOTALS = r"\d+% tests passed.* out of [1-9]\d*$"
CTEST_FAILURE = r"^\s+\d+ - \w+ \(.*"
NOT_PASSED = r"^  NOT PASSED: .*"
APPS_TOTALS = r"^[1-9]\d* passed, \d+ failed, 0 skipped$"
PLATFORM_TESTS = {"tests": r"^(\d+) passed, \d+ failed$"}  # As `./dev test` prints them there.
CASES = {"cases": r"^ok \w+ \("}  # As tests/support/cases.py prints them.


@dataclasses.dataclass(frozen=True)
class Step:
    name: str
    subject: str
    command: str  # A timed step has {minutes} or {seconds}, and may have {seed}.
    minutes: float  # The length of a timed step, or the expected duration of another on two cores.
    repeats_after: Change | None = None  # The kind of change after which the step is repeated even if it has passed.
    # The folders and files that this step exists to run or test. It is repeated after a change of these too.
    own_files: tuple = ()
    # The step continues until so many new seeds have run since the last change of its own files.
    seeds_min: int = 0
    # Once the record has so many seeds on any code, a known problem of the changelog does not fail the step.
    seeds_limit: int = 0
    replay: str = ""  # The command of such a step that runs a failed seed again, with its {arguments}.
    reads_manual: bool = False  # Any change of the manual can fix a failure of this step.
    repeats_last: bool = False  # A repetition waits until all other steps have passed.
    is_alone: bool = False  # The step waits until the machine is idle.
    programs: tuple = ()  # What must be on the PATH, because `./dev` does not install it.
    parts: int = 1  # {seconds} is the length of the run divided by this.
    # For each unit of work, a pattern for the numbers to add up. Without a group, its matches are counted.
    counts: dict = dataclasses.field(default_factory=dict)
    summary: str = ""  # Or a pattern for the line that says how much has run. It must not match if that is nothing.
    excerpts: tuple = ()  # Patterns for the parts of the output that the report quotes. Each must match.
    failure: str = r"^(FAILED|  FAILED)\b.*(\n  .*){0,3}"  # A pattern for the report of one failure.
    test_time: str = ""  # A pattern for the name and the seconds of one test.

    def is_timed(self):
        return "{minutes}" in self.command or "{seconds}" in self.command

    def owns(self, path):
        """A page belongs to a step only if it is named itself, and not because it is in one of the step's folders."""
        return path in self.own_files or path.startswith(self.own_files) and not path.endswith(".md")

    def command_for(self, seconds, seed):
        return self.command.format(
            minutes=f"{seconds / 60:.2f}", seconds=max(round(seconds / self.parts), 1), seed=seed
        )


def counted(name):
    return rf"^COUNT {name} (\d+)$"


def chaos(name, subject, words, minutes, repeats_after=None, variables: str = ""):
    return Step(
        name,
        subject,
        f"{variables} ./dev chaos --minutes {{minutes}} --seed {{seed}} {words}".strip(),
        minutes,
        repeats_after=repeats_after,
        own_files=("chaos/",),
        counts={"scripts": r"^(\d+) scripts, ", "operations": counted("chaos_operations")},
    )


def long_cases(name, subject, module, counts):
    return Step(
        name,
        subject,
        f"./dev build && /usr/bin/python3 -B -m tests.e2e.data.{module} build/release/ringfort --long",
        1,
        own_files=(f"tests/e2e/data/{module}.py",),
        counts=counts,
    )


STEPS = [
    Step(
        "build/release",
        "The release build, with its test programs",
        "./dev build release ringfort check_history skew crash_shim ringfort-crash-mutants store_corrupt",
        7,
    ),
    Step(
        "test/short",
        "The short suite",
        "./dev test",
        5,
        repeats_after=Change.CODE,
        reads_manual=True,
        summary=TOTALS,
        failure=NOT_PASSED,
    ),
    Step(
        "sim",
        "The simulator, with all fault profiles",
        "./dev sim --minutes {minutes} --seed {seed}",
        10,
        own_files=SIMULATED,
        seeds_min=50_000,
        seeds_limit=400_000,
        replay="./dev sim {arguments}",
        # The totals, or else the last line of progress.
        counts={NEW_SEEDS: r"(?s)\A.*\b(\d+) (?:runs|seeds), \d+ failed"},
        failure=r"^(FAILED .*\n)?SEED=.*\n *replay: .*",
    ),
    chaos(
        "bad-week",
        "[Eight troubles](bad-week.md) on a grown cluster, alone and in pairs",
        "--report build/qualify/bad-week/$(git rev-parse --short=12 HEAD) --real-devices bad-week",
        15,
        repeats_after=Change.CODE,
        # On one shared disk, the writes of some nodes stall the others, which is a fault that no script has ordered.
        variables="TMPDIR=/dev/shm",
    ),
    Step(
        "test",
        "The test suite, with AddressSanitizer and UndefinedBehaviorSanitizer",
        "./dev test --all",
        40,
        repeats_after=Change.CODE,
        reads_manual=True,
        repeats_last=True,
        summary=TOTALS,
        failure=NOT_PASSED,
        test_time=r"^ *\d+/\d+ Test +#\d+: (\S+) .* ([\d.]+) sec$",
    ),
    Step(
        "test/manual",
        "The tests that read the manual",
        "./dev test 'docs_*' bench_published chaos_language differ_accepted install sim_excuses versions",
        5,
        repeats_after=Change.MANUAL,
        reads_manual=True,
        summary=CTEST_TOTALS,
        failure=CTEST_FAILURE,
    ),
    Step(
        "upgrade",
        "A rolling upgrade from the last release, its downgrade and its finalization, under load",
        "./dev upgrade",
        12,
        repeats_after=Change.FORMAT,
        counts={"operations": counted("upgrade_operations")},
    ),
    Step(
        "crash",
        "Power failures and failing system calls",
        "./dev crash --minutes {minutes}",
        2,
        own_files=("tests/crash/",),
        counts={"power failures": counted("crash_power_cuts"), "failed calls": counted("crash_injections")},
    ),
    Step(
        "damage",
        "Disks that lose synced data",
        "./dev damage --seconds {seconds} --seed {seed}",
        2,
        own_files=("tests/e2e/disk/corruption.py", "docs/reference/contract.md"),
        counts={"damaged disks": counted("damage_rounds")},
    ),
    Step(
        "limits",
        "Commands at their limits, beside many subscribers and monitors",
        "./dev limits --minutes {minutes} --seed {seed}",
        4,
        own_files=("tests/limits/",),
        counts={"cases": counted("limit_cases")},
    ),
    Step(
        "differ",
        "Random commands, compared with Redis and Valkey",
        "./dev differ --seconds {seconds} --commands 100000000 --seed {seed}",
        3,
        own_files=("tests/compat/differential/",),
        parts=2 * DIFFER_MODES,
        programs=("valkey-server",),
        counts={f"commands with {server}": rf"^{server}, \w+: (\d+) commands in " for server in (REDIS_7, VALKEY_9)},
        failure=r"^.*\n  redis: .*\n  ours: .*",
    ),
    chaos("chaos", "Real nodes under partitions, pauses and kills", "", 5),
    chaos("backup/faults", "A backup and two followers during those faults", "--copies", 3),
    chaos(
        "backup/changes",
        "The same through flushes, membership changes and their own crashes",
        "copies copies-and-everything",
        3,
    ),
    Step(
        "drill",
        "Accidents, and recoveries by the manual",
        "./dev drill --minutes {minutes} --seed {seed}",
        4,
        own_files=("tests/drill/", "docs/operating/backup-and-restore.md"),
        counts={"rounds": counted("drill_rounds")},
    ),
    Step(
        "apps/kill",
        "Job queues while nodes are killed",
        "./dev apps --kill",
        2,
        own_files=("tests/apps/",),
        summary=APPS_TOTALS,
    ),
    Step("apps/calm", "Unmodified applications", "./dev apps", 2, own_files=("tests/apps/",), summary=APPS_TOTALS),
    long_cases(
        "backup/long", "The long cases of backup and restore", "backup", {"restores": counted("backup_restores")}
    ),
    long_cases("import/long", "The long cases of import", "migrate", CASES),
    Step(
        "clients",
        "The latest clients from npm, through a restart",
        "./dev clients",
        1,
        own_files=("tests/e2e/clients/newest.py", "tests/e2e/clients/newest_client.mjs"),
        counts={"cases": counted("npm_client_claims")},
    ),
    Step(
        "console",
        "The web console in Chromium",
        "./dev console",
        2,
        own_files=("node/http/console/", "tests/console/"),
        counts=CASES,
    ),
    Step("build/fuzz", "The fuzzers' build", "./dev build fuzz fuzzers", 4),
    Step(
        "fuzz",
        "The fuzzers, with all checks of both sanitizers",
        "./dev fuzz --seconds {seconds}",
        6,
        own_files=("tests/fuzz/",),
        parts=FUZZERS,
        counts={"inputs": r"^stat::number_of_executed_units: (\d+)$"},
        failure=r"^artifact_prefix=.*",
    ),
    Step(
        "mutants",
        "The simulator and the transcripts find every known bug",
        "./dev sim --mutants",
        9,
        own_files=("tests/mutants/",),
        summary=r"^killed \d+ of [1-9]\d*",
        failure=r"^\w+ .*SURVIVED.*",
    ),
    Step(
        "platform/debian-13",
        "The build, the short suite and the crash tests on Debian 13",
        "./dev platform debian-13",
        15,
        own_files=("tests/packaging/platforms.py", "tools/toolchain.sh"),
        counts=PLATFORM_TESTS,
    ),
    Step(
        "platform/arm64",
        "Emulated arm64: the tests, the simulator's hashes, and a cluster with both architectures",
        "./dev platform arm64",
        25,
        own_files=("tests/packaging/platforms.py", "tools/toolchain.sh", "cmake/cross.cmake"),
        counts=PLATFORM_TESTS,
    ),
    Step(
        "platform/rocksdb-11",
        "The same with RocksDB 11",
        "./dev platform rocksdb-11",
        15,
        own_files=("tests/packaging/platforms.py",),
        counts=PLATFORM_TESTS,
    ),
    Step(
        "tsan",
        "The tests with threads, under ThreadSanitizer",
        f"./dev build tsan ringfort store_dump store_corrupt {THREADED_UNITS} && ctest --preset tsan -j 2 -R '^({THREADED_TESTS})$'",
        5,
        summary=CTEST_TOTALS,
        failure=CTEST_FAILURE,
    ),
    Step(
        "scale",
        "A hundred real nodes through failures, joins and leaves",
        "./dev scale",
        3,
        own_files=("tests/scale/",),
        is_alone=True,
        counts={"requests": counted("scale_requests")},
    ),
    Step(
        "soak",
        "8 GB and 24 million keys per node with 1 GB of memory, through restarts and moves",
        "./dev soak --size 8gb --keys 24m --memory 1gb --rate 1500 --minutes 60",
        80,
        own_files=("tests/soak/", "storage/", *MOVES, *BULK_LOADS),
        is_alone=True,
        counts={"keys checked": r"^keys_checked: (\d+)$"},
    ),
    Step(
        "redis-suite/standalone",
        "Redis's own tests on three nodes",
        "./dev redis-suite",
        9,
        own_files=("tests/compat/redis_suite/",),
        summary=TOTALS,
    ),
    Step(
        "redis-suite/cluster",
        "The same in cluster mode",
        "./dev redis-suite --cluster-mode",
        5,
        own_files=("tests/compat/redis_suite/",),
        summary=TOTALS,
    ),
    Step(
        "package",
        "The Debian package under systemd, and a cluster from the image that buildah builds",
        "./dev package --test",
        6,
        own_files=("packaging/", "tests/packaging/", "docs/operating/deploy.md"),
        counts=CASES,
    ),
    Step(
        "portable",
        "The portable archive with only glibc 2.34, and in a cluster with the package",
        "./dev package --portable --test",
        4,
        own_files=("packaging/portable/", "tools/portable.py", "tools/conda.py", "tests/packaging/portable.py"),
        counts=CASES,
    ),
    Step(
        "from-source",
        "CMake alone, on a clone and with libraries outside /usr",
        "/usr/bin/python3 -B -m tests.packaging.from_source",
        2,
        own_files=("CMakeLists.txt", "cmake/", "packaging/install.cmake", "tests/packaging/from_source.py"),
        programs=("micromamba", "npm"),
        counts=CASES,
    ),
    Step(
        "chart",
        "The Helm chart, with Kubernetes's API server and controllers",
        "./dev chart",
        4,
        own_files=("packaging/helm/", "packaging/docker/", "tests/packaging/"),
        summary=TOTALS,
    ),
    Step(
        "coverage",
        "The code that the deterministic tests reach",
        "./dev coverage",
        8,
        own_files=("tools/coverage.py", "tools/coverage_reasons.txt"),
        summary=r"^[\d.]+% of [1-9][\d,]* lines ran; .*",
        excerpts=(r"^Folder +Lines .*(\n.+)+", r"^These functions never ran:(\n  .*)*"),
    ),
    Step(
        "models",
        "The randomised models",
        "./dev models --minutes {minutes} --seed {seed}",
        2,
        own_files=("model/",),
        counts={"seeds": counted("model_seeds")},
    ),
]
