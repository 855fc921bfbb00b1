#!/usr/bin/env python3
"""Test select_tests.py.

    select_tests_test.py BUILD_DIRECTORY
"""

import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
TRANSCRIPT = min((HERE.parent / "tests/transcripts/txn").glob("*.txt")).stem
RUNNER = "tests/transcripts/transcripts"

# The arguments, and the expected targets, tests and transcripts.
SELECTIONS = (
    ("test_store", ["test_store", "^(test_store)$", ""]),
    ("tests/unit/quorum/vnode/test_store.c", ["test_store", "^(test_store)$", ""]),
    ("tests/e2e/disk/scrub.py", ["ringfort tests/e2e/store_corrupt", "^(e2e_scrub)$", ""]),
    ("fuzz_resp", ["corpus/stamp tests/fuzz/fuzz_resp", "^(fuzz_resp)$", ""]),
    ("hint_model*", ["", "^(hint_model|hint_model_mutants)$", ""]),
    (f"txn/{TRANSCRIPT} test_cache", [f"test_cache {RUNNER}", "^(test_cache)$", f"tests/transcripts/txn/{TRANSCRIPT}.txt"]),
)


def select(arguments):
    return subprocess.run([sys.executable, "-B", HERE / "select_tests.py", sys.argv[1], *arguments.split()],
                          cwd=HERE.parent, text=True, capture_output=True, check=False)


for given, expected in SELECTIONS:
    result = select(given)
    assert result.stdout.splitlines() == expected, (given, result)
for given in ("test_stroe", "store", "test_cache test_stroe"):
    result = select(given)
    assert result.returncode == 2 and "test_store" in result.stderr and not result.stdout, (given, result)
