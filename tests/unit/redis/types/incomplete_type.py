"""Check that an incomplete data type does not compile.

    incomplete_type.py BUILD_DIRECTORY

Each case changes a copy of a real source file, and compiles it with the flags of the build.
"""

import functools
import json
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[4]
HEADER = "redis/types/data_type.h"
ROW = "redis/types/set/set_type.c"
TABLE = "redis/types/generic/type_table.c"


@functools.cache
def compile_commands():
    return json.loads((pathlib.Path(sys.argv[1]) / "compile_commands.json").read_text())


def errors(source, changed, text):
    """Compile `source` with `text` in place of the file `changed`, and return the errors."""
    command = shlex.split(
        next(entry["command"] for entry in compile_commands() if entry["file"].endswith("/" + source))
    )
    with tempfile.TemporaryDirectory() as directory:
        copy = pathlib.Path(directory, changed)
        copy.parent.mkdir(parents=True)
        copy.write_text(text)
        # An unused function would also be an error, but a type that was never written has none.
        flags = ["-fsyntax-only", "-iquote", directory, "-Wno-unused"]
        result = subprocess.run(
            [*command[: command.index("-o")], *flags, copy if changed == source else ROOT / source],
            capture_output=True,
            text=True,
        )
    return result.stderr if result.returncode != 0 else ""


def expect(claim, source, changed, text, pattern):
    found = errors(source, changed, text)
    if not re.search(pattern, found):
        sys.exit(f"expected an error for {claim}, but the compiler said: {found or 'nothing'}")


def check_initializer(struct, macro):
    row = (ROOT / ROW).read_text()
    body = re.search(rf"^struct {struct} \{{(.*?)^\}}", (ROOT / HEADER).read_text(), re.S | re.M)[1]
    written = re.search(rf"\b{macro}\((.*?)\);", row, re.S)[1]
    members = written.split(",")
    if len(members) != re.sub(r"/\*.*?\*/", "", body, flags=re.S).count(";"):
        sys.exit(f"{macro} must have one parameter for each member of struct {struct}")
    for at, member in enumerate(members):
        others = members[:at] + members[at + 1 :]
        expect(f"a row without {member.strip()}", ROW, ROW, row.replace(written, ",".join(others)), macro)
    expect("a repeated member", ROW, ROW, row.replace(written, ",".join([members[1], *members[1:]])), "overrid")


def main():
    for source in ROW, TABLE:
        if found := errors(source, source, (ROOT / source).read_text()):
            sys.exit(found)
    check_initializer("data_type", "DATA_TYPE")
    check_initializer("convergent_type", "CONVERGENT_TYPE")
    types = "quorum/record/value_type.h"
    text = (ROOT / types).read_text().replace("    VALUE_TYPES_COUNT,", "    VALUE_NEW, VALUE_TYPES_COUNT,")
    expect("a type without a row", TABLE, types, text, "VALUE_NEW.* not handled")
    for path in ROOT.glob("redis/**/*.c"):
        if re.search(r"struct (data|convergent)_type \w+ =\s*\{", path.read_text()):
            sys.exit(f"{path}: a row must be initialized with its macro from {HEADER}")


if __name__ == "__main__":
    main()
