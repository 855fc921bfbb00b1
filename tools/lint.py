"""Lint the source files that tools/unlinted.txt does not exempt. The exit status is 1 if a linter has a complaint.

C files get clang-tidy, shell scripts shellcheck, and JavaScript ESLint. Python files outside tests/ get mypy, and all Python
files get flake8 from tools/python_style.py. A linter that cannot run is a failure.
"""

import argparse
import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
EXEMPT = ROOT / "tools" / "unlinted.txt"
SKIPPED_FOLDERS = {".git", "build", "node_modules"}
C_CHECKS = (
    "-*",
    "clang-analyzer-*",
    "bugprone-*",
    # It reports any two neighbouring parameters of one type. The style guide has the call site label them instead.
    "-bugprone-easily-swappable-parameters",
    # These report conversions from and to `void *`, which C makes implicitly, and CONTAINER_OF.
    "-bugprone-casting-through-void",
    "-bugprone-multi-level-implicit-pointer-conversion",
    # The index of a member has 16 bits, and their count is an `unsigned` that never exceeds that.
    "-bugprone-too-small-loop-variable",
    # These want fields sorted by size, and take a length that comes from a file for unchecked even after a check.
    "-clang-analyzer-optin.*",
    # It asks for the functions of C11's Annex K in place of memcpy and snprintf, and glibc has none of them.
    "-clang-analyzer-security.insecureAPI.DeprecatedOrUnsafeBufferHandling",
)
JS_RULES = ("no-unused-vars", "no-unreachable", "no-dupe-keys", "no-fallthrough", "no-self-assign", "eqeqeq")


def linted_files() -> list[str]:
    """Return the paths, relative to the root of the tree, of all files that are not exempt."""
    exempt = set(EXEMPT.read_text().splitlines())
    paths = []
    for folder, subfolders, names in os.walk(ROOT):
        subfolders[:] = [name for name in subfolders if name not in SKIPPED_FOLDERS]
        paths += [os.path.relpath(os.path.join(folder, name), ROOT) for name in names]
    return sorted(path for path in paths if path not in exempt)


def linters(build: str) -> dict[tuple[str, ...], list[str]]:
    """Return the command for each group of suffixes. clang-tidy finds the compiler's options in `build`."""
    return {
        (".c", ".h"): [
            "clang-tidy-22",
            "--quiet",
            f"-p={build}",
            f"--checks={','.join(C_CHECKS)}",
            "--warnings-as-errors=*",
            "--header-filter=",  # A header is linted as a file of its own, unless it is exempt.
            "--extra-arg=-w",  # The compiler's warnings are the business of the build.
            "--removed-arg=-fzero-init-padding-bits=all",  # Only GCC has this option.
        ],
        (".sh",): ["shellcheck"],
        (".js", ".mjs"): ["npx", "--yes", "eslint@10", "--no-config-lookup", *(f"--rule={r}: error" for r in JS_RULES)],
        (".py",): [
            sys.executable,
            "-m",
            "mypy",
            "--disallow-untyped-defs",
            "--follow-imports=silent",
            "--explicit-package-bases",
            "--ignore-missing-imports",
            f"--cache-dir={build}/mypy",
        ],
    }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help="a configured build directory")
    parser.add_argument("files", nargs="*", help="relative to the root of the tree (default: all that are not exempt)")
    given = parser.parse_args()
    files = given.files or linted_files()
    files = [path for path in files if not (path.startswith("tests/") and path.endswith(".py"))]
    status = 0
    for suffixes, command in linters(os.path.abspath(given.build)).items():
        chosen = [path for path in files if path.endswith(suffixes)]
        print(f"COUNT files_linted {len(chosen)}", flush=True)
        if chosen and subprocess.run([*command, *chosen], cwd=ROOT).returncode != 0:
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
