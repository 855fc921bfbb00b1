#!/usr/bin/python3 -B
"""Checks that the documents cover every mutant, RF command, peer message, message field and metadata record.

    coverage.py [--negative]

--negative removes one entry of each kind from the documents, and succeeds only if every omission is reported.
"""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
TESTING = "docs/internals/testing.md"
COMMANDS = "docs/reference/rf-commands.md"
PROTOCOL = "docs/internals/peer-protocol.md"
STORAGE = "docs/internals/storage-format.md"


def read(path):
    return (ROOT / path).read_text()


def mutant_problems(page):
    known = set(re.findall(r"^    X[(](\w+), ", read("base/mutant.h"), re.MULTILINE))
    lists = re.findall(r"^\*Mutants:\*(.*?)(?:\n\n|\Z)", page, re.MULTILINE | re.DOTALL)
    named = set(re.findall(r"\w+", " ".join(lists)))
    return ([f"mutant {name} is missing" for name in sorted(known - named)] +
            [f"mutant {name} does not exist" for name in sorted(named - known)])


def command_problems(page):
    """The generated reference lists all commands; the test docs_generated keeps it current."""
    names = re.findall(r"^\* `(RF\.[A-Z]+)", read("docs/reference/commands.md"), re.MULTILINE)
    assert names
    return [f"command {name} is missing" for name in sorted(set(names)) if not re.search(rf"[|,] `{name}\b", page)]


def messages():
    """Return (number, name) of each frame type. Data messages are numbered consecutively from the first."""
    types = read("node/peer/wire.h").split("enum wire_type", 1)[1]
    control = re.findall(r"^    WIRE_([A-Z_]+) = (\d+),", types, re.MULTILINE)
    data = re.findall(r"^    MESSAGE_([A-Z_]+)(?: = (\d+))?,", read("quorum/record/message.h"), re.MULTILINE)
    first = int(data[0][1])
    return ([(int(number), name) for name, number in control] +
            [(first + index, name) for index, (name, _) in enumerate(data) if name != "END"])


def protocol_problems(page):
    fields = re.findall(r"^    FIELD_\w+ = (\d+),", read("node/peer/wire_message.c"), re.MULTILINE)
    assert fields
    rows = re.findall(r"^\| ([\d, ]+) \| [a-z]", page[page.index("\n### Fields"):], re.MULTILINE)
    documented = {number.strip() for row in rows for number in row.split(",")}
    return ([f"message {number} {name} is missing" for number, name in messages()
             if f"\n| {number} | {name} |" not in page] +
            [f"field {number} is missing" for number in fields if number not in documented])


# The files that load or name the records of the meta column family.
META_SOURCES = ("node/startup.c", "node/identity/actor.c", "node/cluster/paxos.h", "node/cluster/actor_gc.h",
                "node/env/event.h", "quorum/record/meta.h")


def storage_problems(page):
    code = "".join(read(path) for path in META_SOURCES)
    patterns = (r'is_named\(name, "(\w+)"\)', r'bytes_equal\(name, BYTES_LITERAL\("(\w+)"\)', r'#define \w+_RECORD "(\w+)"',
                r"(?:kind|name\.data\[0\]) == '(\w)'")
    names = sorted({name for pattern in patterns for name in re.findall(pattern, code)})
    table = page[page.index("| Name in `meta` |"):]
    return [f"record {name} is missing" for name in names if f"`{name}`" not in table]


CHECKS = {TESTING: mutant_problems, COMMANDS: command_problems, PROTOCOL: protocol_problems, STORAGE: storage_problems}
OMISSIONS = [(TESTING, "low_timestamp,"), (COMMANDS, "`RF.EXPLAIN key`"), (PROTOCOL, "| 12 | PAXOS |"), (PROTOCOL, "| 28 | "),
             (STORAGE, "| `ballot` |")]


def main():
    if "--negative" in sys.argv:
        found = [f"{page}: the removal of {text} is not reported" for page, text in OMISSIONS
                 if CHECKS[page](read(page).replace(text, "")) == CHECKS[page](read(page))]
    else:
        found = [f"{page}: {problem}" for page, check in CHECKS.items() for problem in check(read(page))]
    print("\n".join(found))
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
