"""Checks that every guarantee has a mutant, and that the documents cover every RF command and metadata record.

    coverage.py [--negative]

--negative removes one entry of each kind from the documents, and succeeds only if every omission is reported.
"""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
MUTANTS = "tests/mutants/list.h"
COMMANDS = "docs/reference/rf-commands.md"
STORAGE = "docs/internals/storage-format.md"


def read(path):
    return (ROOT / path).read_text()


def mutant_problems(header):
    broken = dict(re.findall(r"^    X[(](\w+), (\d+),", header, re.MULTILINE))
    guarantees = set(re.findall(r"^## (\d+)\. ", read("docs/reference/contract.md"), re.MULTILINE))
    assert guarantees
    return [f"guarantee {number} has no mutant" for number in sorted(guarantees - set(broken.values()))] + [
        f"mutant {name}: there is no guarantee {number}"
        for name, number in broken.items()
        if number != "0" and number not in guarantees
    ]


def command_problems(page):
    names = [name.upper() for name in re.findall(r'{"(rf\.[a-z]+)', read("redis/command/table_ringfort.h"))]
    assert names
    return [f"command {name} is missing" for name in sorted(set(names)) if not re.search(rf"[|,] `{name}\b", page)]


# The files that load or name the records of the meta column family.
META_SOURCES = (
    "node/startup.c",
    "node/identity/actor.c",
    "node/cluster/paxos.h",
    "node/cluster/actor_gc.h",
    "node/env/event.h",
    "quorum/record/meta.h",
)


def storage_problems(page):
    code = "".join(read(path) for path in META_SOURCES)
    patterns = (
        r'is_named\(name, "(\w+)"\)',
        r'bytes_equal\(name, BYTES_LITERAL\("(\w+)"\)',
        r'#define \w+_RECORD "(\w+)"',
        r"(?:kind|name\.data\[0\]) == '(\w)'",
    )
    names = sorted({name for pattern in patterns for name in re.findall(pattern, code)})
    table = page[page.index("| Name in `meta` |") :]
    return [f"record {name} is missing" for name in names if f"`{name}`" not in table]


CHECKS = {MUTANTS: mutant_problems, COMMANDS: command_problems, STORAGE: storage_problems}
OMISSIONS = [(MUTANTS, " 12,"), (COMMANDS, "`RF.EXPLAIN key`"), (STORAGE, "| `ballot` |")]


def main():
    if "--negative" in sys.argv:
        found = [
            f"{page}: the removal of {text} is not reported"
            for page, text in OMISSIONS
            if CHECKS[page](read(page).replace(text, "")) == CHECKS[page](read(page))
        ]
    else:
        found = [f"{page}: {problem}" for page, check in CHECKS.items() for problem in check(read(page))]
    print("\n".join(found))
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
