"""Test select_tests.py.

    select_tests_test.py BUILD_DIRECTORY
"""

import pathlib
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
TRANSCRIPT = min((HERE.parent / "tests/transcripts/txn").glob("*.txt")).stem
UNIT_CASE = re.search(r"^TEST\((\w+)", (HERE.parent / "tests/unit/quorum/vnode/test_store.c").read_text(), re.M)[1]
RUNNER = "tests/transcripts/transcripts"

# The arguments, and the expected targets, tests, transcripts, packages and case.
SELECTIONS = (
    ("test_store", ["test_store", "^(test_store)$", "", "test", ""]),
    ("tests/unit/quorum/vnode/test_store.c", ["test_store", "^(test_store)$", "", "test", ""]),
    ("tests/e2e/disk/scrub.py", ["ringfort tests/e2e/store_corrupt", "^(e2e_scrub)$", "", "test-all", ""]),
    (
        "tests/e2e/disk/scrub.py::words_and_limits",
        ["ringfort tests/e2e/store_corrupt", "^(e2e_scrub)$", "", "test-all", "words_and_limits"],
    ),
    (f"test_store::{UNIT_CASE}", ["test_store", "^(test_store)$", "", "test", UNIT_CASE]),
    ("model/hint_model.py", ["", "^(hint_model|hint_model_mutants)$", "", "test-all", ""]),
    ("fuzz_resp", ["corpus/stamp tests/fuzz/fuzz_resp", "^(fuzz_resp)$", "", "test-all", ""]),
    ("hint_model*", ["", "^(hint_model|hint_model_mutants)$", "", "test-all", ""]),
    (
        f"txn/{TRANSCRIPT} test_cache",
        [f"test_cache {RUNNER}", "^(test_cache)$", f"tests/transcripts/txn/{TRANSCRIPT}.txt", "test", ""],
    ),
)


def select(arguments):
    return subprocess.run(
        [sys.executable, "-B", HERE / "select_tests.py", sys.argv[1], *arguments.split()],
        cwd=HERE.parent,
        text=True,
        capture_output=True,
        check=False,
    )


for given, expected in SELECTIONS:
    result = select(given)
    assert result.stdout.splitlines() == expected, (given, result)
_, short_suite, _, packages, _ = select("").stdout.splitlines()
assert (
    packages == "test" and "|test_store|" in short_suite and "|e2e_kill9|" in short_suite and "chaos" not in short_suite
), short_suite
assert "|test_page_gc|" not in short_suite and "test_page_gc" in select("test_page_*").stdout
for given in ("test_stroe", "store", "test_cache test_stroe"):
    result = select(given)
    assert result.returncode == 2 and "test_store" in result.stderr and not result.stdout, (given, result)
for given, advice in (
    ("e2e_scrub::words", "words_and_limits"),
    ("tidy::main", "no cases"),
    ("test_txn_*::a", "one test"),
):
    result = select(given)
    assert result.returncode == 2 and advice in result.stderr and not result.stdout, (given, result)
