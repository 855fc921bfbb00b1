"""Find the tests that `./dev test NAME...` means, and what must be built for them.

    select_tests.py BUILD_DIRECTORY [NAME...]
    select_tests.py BUILD_DIRECTORY --list

A NAME is the name of a test, a transcript (`FOLDER/NAME`, or `NAME`) or a folder of transcripts (`txn/`), a shell pattern
of such names, or the path of a test's source file. NAME::CASE, as the only argument, means one case of that test.
Without a NAME, the short suite is meant.

The output has five lines, each of which may be empty: the build targets, a regular expression for `ctest -R`, the files of the
transcripts, the section of packages.txt that they need, and the case. An unknown name gives status 2. --list prints the names of all tests instead.

A test needs the targets that its command names, and those in its REQUIRED_FILES property.
"""

import difflib
import fnmatch
import os
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
TRANSCRIPTS = ROOT / "tests/transcripts"
UNIT_FILES = list(ROOT.glob("tests/unit/**/test_*.c"))
# The short suite needs neither root nor the packages of [test-all]. The README's tour has a join, read repair and a partition.
# It omits the tests with the label not_short, which take long to build or to run.
SHORT_SUITE = (
    "test_*",
    "transcripts",
    "sim_smoke",
    "tidy",
    "format_changed",
    "python_style_changed",
    "docs_references",
    "docs_generated",
    "docs_coverage",
    "bench_published",
    "docs_examples_readme",
    "e2e_kill9",
    "e2e_hints",
    "incomplete_type",
)


def read_tests(directory):
    """Return {test: the words of its command and properties}. `ctest --show-only` omits the commands that are not built."""
    tests = {}
    text = (directory / "CTestTestfile.cmake").read_text()
    for name, rest in re.findall(r'^(?:add_test|set_tests_properties)\("(.*?)"(.*)', text, re.M):
        words = re.findall(r'[^";]+', rest.split("_BACKTRACE_TRIPLES")[0])
        tests.setdefault(name, []).extend(word for word in words if word.strip())
    for name in re.findall(r'^subdirs\("(.*)"\)', text, re.M):
        tests.update(read_tests(directory / name))
    return tests


def source_files(test, words):
    """Return the files that a test runs: those that its command names, its Python module, or the C file of a unit test."""
    files = [pathlib.Path(word) for word in words if os.path.isabs(word)]
    if "-m" in words:
        files.append(ROOT / (words[words.index("-m") + 1].replace(".", "/") + ".py"))
    if test.startswith("test_"):
        files += [path for path in UNIT_FILES if path.stem == test]
    return files


def case_names(test, words):
    """Return the cases of a unit test, or those that a script passes to run_cases and run_steps."""
    names = []
    for path in source_files(test, words):
        if path.suffix == ".c":
            names += re.findall(r"^TEST\((\w+)\)", path.read_text(), re.M)
        elif path.suffix == ".py" and path.is_file():
            text = path.read_text()
            if re.search(r"\brun_(cases|steps)\(", text):
                # A case is a function that a list names. It is never called by that name.
                names += [
                    name for name in re.findall(r"^def (\w+)", text, re.M) if re.search(rf"\b{name}\s*[,\]]", text)
                ]
    return names


def case_problem(case, chosen, tests):
    """Return the error message if `case` is not a case of the one chosen test."""
    if len(chosen) != 1:
        return f"dev: NAME::CASE needs the name of one test, and this name selects {len(chosen)}."
    (test,) = chosen
    names = case_names(test, tests[test])
    if not names:
        return f"dev: {test} has no cases that can be selected."
    if case not in names:
        return f"dev: {test} has no case '{case}'. Its cases are:\n  " + "\n  ".join(names)
    return None


def matches(name, tests, transcripts):
    """Return the tests and the transcripts that `name` selects."""
    if os.path.isfile(name):
        path = pathlib.Path(name).resolve()
        if path in transcripts.values():
            return [], [path]
        return [test for test, words in tests.items() if test == path.stem or path in source_files(test, words)], []
    found = fnmatch.filter(tests, name)
    if name in tests:
        return found, []
    patterns = (name + "*",) if name.endswith("/") else (name, "*/" + name)
    return found, [transcripts[each] for pattern in patterns for each in fnmatch.filter(transcripts, pattern)]


def unknown(name, names):
    """Return the error message for `name`, with the most similar of `names`."""
    word = pathlib.Path(name).stem
    near = [each for each in names if word in each] or difflib.get_close_matches(name, names, n=5)
    advice = "Similar names: " + ", ".join(near[:10]) if near else "`./dev test --list` lists the tests"
    return f"dev: no test or transcript is named '{name}'. {advice}."


def main():
    build = pathlib.Path(sys.argv[1]).resolve()
    tests = read_tests(build)
    if sys.argv[2:] == ["--list"]:
        print(*sorted(tests), sep="\n")
        return 0
    transcripts = {f"{path.parent.name}/{path.stem}": path for path in sorted(TRANSCRIPTS.glob("*/*.txt"))}
    chosen, files = set(), set()
    names, has_case, case = sys.argv[2:], "", ""
    if len(names) == 1:
        names[0], has_case, case = names[0].partition("::")
    for name in names or SHORT_SUITE:
        found, paths = matches(name, tests, transcripts)
        if not found and not paths:
            print(unknown(name, [*tests, *transcripts]), file=sys.stderr)
            return 2
        chosen.update(test for test in found if names or "not_short" not in tests[test])
        files.update(paths)
    problem = case_problem(case, chosen, tests) if has_case else None
    if problem:
        print(problem, file=sys.stderr)
        return 2
    listing = subprocess.run(["ninja", "-C", build, "-t", "targets", "all"], check=True, text=True, capture_output=True)
    known = {line.split(":")[0] for line in listing.stdout.splitlines()}
    words = [word for test in chosen for word in tests[test]] + (tests["transcripts"] if files else [])
    needed = {os.path.relpath(os.path.realpath(word), build) for word in words if os.path.isabs(word)}
    print(*sorted(needed & known))
    print(f"^({'|'.join(sorted(chosen))})$" if chosen else "")
    print(*sorted(os.path.relpath(path, ROOT) for path in files))
    print("test" if chosen <= {test for name in SHORT_SUITE for test in fnmatch.filter(tests, name)} else "test-all")
    print(case)
    return 0


if __name__ == "__main__":
    sys.exit(main())
