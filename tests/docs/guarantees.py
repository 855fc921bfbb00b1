#!/usr/bin/python3 -B
"""PROMISES.md has every mutant, and what this and the other documents name is there: tests, commands, stories, files.

    promises.py BUILD [--alarm]      --alarm: a page that lacks something, or names what is not there, must be found

Files that the source names are looked for as well: those that are split or renamed leave their names in comments.

BUILD is where cmake built: it knows the tests, and has the programs that ./dev starts.
"""

import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
TEST = r"`(?:ctest -R )?((?:e2e|test|chaos|gray)_\w+|crash|promises|sessions)`"
STORY = r"\b((?:an?|two)(?:_[a-z]+){2,})\b"
FOLDERS = ["base", "ring", "gossip", "quorum", "storage", "node", "model", "tests", "cmake"]
FILE = rf"\b((?:{'|'.join(FOLDERS)})/[\w/]+(?:\.\w+)?)(?![\w*])"


def mutants(page, header):
    known = set(re.findall(r"^    X[(](\w+), ", header, re.MULTILINE))
    named = set()
    for block in re.findall(r"^\*Mutants\*(.*?)(?:\n\n|\Z)", page, re.MULTILINE | re.DOTALL):
        named |= set(re.findall(r"\b(?:[a-z]+(?:_[a-z]+)+|pairwise)\b", block))
    return ([f"{name}: not in PROMISES.md" for name in sorted(known - named)] +
            [f"{name}: in PROMISES.md, not in base/mutant.h" for name in sorted(named - known)])


def commands(page):
    """`./dev VERB ...`: there is such a verb, and what it is aimed at."""
    verbs = set(re.findall(r"^  ([a-z-]+) ", (ROOT / "dev").read_text(), re.MULTILINE))
    aims = set(re.findall(r'= {"(\w+)"', (ROOT / "tests/sim/faults/aim.c").read_text()))
    scripts = set(re.findall(r'^@script\("([a-z0-9-]+)"', (ROOT / "tests/chaos/scripts.py").read_text(), re.MULTILINE))
    for verb, rest in re.findall(r"`\./dev ([a-z-]+)([^`]*)`", page):
        words = rest.split()
        if (verb not in verbs or any(aim not in aims for aim in re.findall(r"--aim (\w+)", rest)) or
                (verb == "chaos" and words and words[0][0] != "-" and words[0] not in scripts)):
            yield f"./dev {verb}{rest}: there is no such command"


def documents():
    return "\n\n".join(path.read_text() for path in [*ROOT.glob("*.md"), *ROOT.glob("tests/*/README.md")])


def source():
    """All that is written in C and Python."""
    return "\n".join(path.read_text() for folder in FOLDERS for path in (ROOT / folder).rglob("*.*")
                     if path.suffix in (".c", ".h", ".py") and path.name != "tidy_test.py")


def missing_files(text, build):
    """Some are made by the build."""
    return [f"{name}: no such file" for name in sorted(set(re.findall(FILE, text)))
            if not (ROOT / name).exists() and not (build / name).exists()]


def problems(page, header, tests, build):
    found = mutants(page, header) + list(commands(page))
    found += [f"{name}: no such test" for name in sorted(set(re.findall(TEST, page)) - tests)]
    found += [f"{name}: no such story" for name in sorted(set(re.findall(STORY, page)))
              if not any((ROOT / "tests/transcripts").glob(f"*/{name}.txt"))]
    found += missing_files(page, build)
    return found + [f"./dev starts {name}, which is not built" for name in
                    re.findall(r'build/release/([\w/.-]+)', (ROOT / "dev").read_text()) if not (build / name).exists()]


def main():
    build = pathlib.Path(sys.argv[1])
    page = documents()
    header = (ROOT / "base" / "mutant.h").read_text()
    listed = subprocess.run(["ctest", "--test-dir", build, "-N"], stdout=subprocess.PIPE, text=True, check=True).stdout
    tests = set(re.findall(r"^ +Test +#\d+: (\w+)$", listed, re.MULTILINE))
    if "--alarm" in sys.argv:
        lies = [("low_tag, ", ""), ("low_tag, ", "low_tag, no_such, "), ("`e2e_kill9`", "`e2e_kill10`"),
                ("--aim heal", "--aim hail"), ("chaos grow-and-shrink", "chaos grow-and-shout"),
                ("a_vanished_record_is_not_gone", "a_vanished_record_is_gone"), ("turn_model.py", "turn.py")]
        before = problems(page, header, tests, build)
        missed = [lie for lie in lies
                  if lie[0] not in page or problems(page.replace(*lie), header, tests, build) == before]
        print(f"COUNT promises_alarms_killed {len(lies) - len(missed)}")
        return 1 if missed else 0
    found = problems(page, header, tests, build) + missing_files(source(), build)
    named = len(re.findall(r"^    X[(]", header, re.MULTILINE))
    print("\n".join(found) or f"COUNT promises_mutants_named {named}")
    return 1 if found else 0


sys.exit(main())
