#!/usr/bin/python3 -B
"""PROTOCOL.md names all that is said: every command, every message and field, every record of `meta`.

    protocol.py [--alarm]      --alarm: a page that lacks one of them must be found
"""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]


def source(path):
    return (ROOT / path).read_text()


def commands():
    """Names as the table of commands has them: `get`, `config|set`."""
    rows = "".join(source(path) for path in sorted((ROOT / "node/command").glob("table_*.h")))
    return re.findall(r'^    \{"([a-z.|_-]+)",', rows, re.MULTILINE)


def messages():
    """Number and name of every frame's type. Those of quorum/message.h count up from the first."""
    types = source("node/peer/wire.h").split("enum wire_type", 1)[1]
    own = re.findall(r"^    WIRE_([A-Z_]+) = (\d+),", types, re.MULTILINE)
    data = re.findall(r"^    MESSAGE_([A-Z_]+)(?: = (\d+))?,", source("quorum/message.h"), re.MULTILINE)
    first = int(data[0][1])
    return [(int(number), name) for name, number in own] + [
        (first + at, name) for at, (name, _) in enumerate(data) if name != "END"]


def records():
    """Names in the family `meta`, as a start reads them."""
    code = source("node/startup.c").split("static void load_meta", 1)[1].split("\n}\n", 1)[0]
    return ["CONFIGURATION", "folding", *re.findall(r'BYTES_LITERAL\("(\w+)"\)', code),
            *sorted(set(re.findall(r"name.data\[0\] == '(\w)'", code)))]


def problems(page):
    own = page[page.index("\n## 2. "):page.index("\n### What Redis has")] + page[page.index("\n## 3. "):]
    lines = [set(re.findall(r"[a-z.]*[a-z][a-z_-]*", line.lower())) for line in own.splitlines()]
    fields = re.findall(r"^    FIELD_\w+ = (\d+),", source("node/peer/wire_message.c"), re.MULTILINE)
    numbered = {int(number) for numbers in re.findall(r"^\| ([\d, ]+) \| [a-z]", page, re.MULTILINE)
                for number in numbers.split(",")}
    disk = page[page.index("| name in `meta` |"):]
    return ([f"command {name}" for name in commands()
             if not any(set(name.split("|")) <= words for words in lines)] +
            [f"message {number} {name}" for number, name in messages()
             if f"\n| {number} | {name} |" not in page] +
            [f"field {number}" for number in fields if int(number) not in numbered] +
            [f"record {name}" for name in records() if f"`{name}`" not in disk])


def main():
    page = source("PROTOCOL.md")
    if "--alarm" in sys.argv:
        cuts = {"`MGET key": "command mget", "| 13 | RUMORS |": "message 13 RUMORS", "| 28 | piece |": "field 28",
                "| `ballot` |": "record ballot"}
        killed = [problems(page.replace(text, "")) == [lack] for text, lack in cuts.items()]
        print("COUNT protocol_alarms_killed", sum(killed))
        return 0 if all(killed) else 1
    found = problems(page)
    print("\n".join(f"{lack}: not in PROTOCOL.md" for lack in found) or
          f"COUNT protocol_commands_named {len(commands())}")
    return 1 if found else 0


sys.exit(main())
