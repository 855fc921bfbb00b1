"""Reads the tables that declare the peer messages, for the fuzz corpus and the recordings of releases."""

import collections
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The folders whose headers define the enums of the fields.
ENUM_FOLDERS = ("quorum/record", "node/env", "redis/host", "ring", "ring/placement", "ring/membership")

# `shape` is the end of a FIELD macro's name, and `limits` maps min, max and the like to C expressions.
Field = collections.namedtuple("Field", "number shape type name limits comment")
Struct = collections.namedtuple("Struct", "fields comment")
Message = collections.namedtuple("Message", "number name body has_key epoch comment")

COMMENT = r"/\*((?:(?!\*/).)*)\*/"
ROW = re.compile(rf"^{COMMENT}\n(MESSAGE|CONTROL|STRUCT|FIELDS)(_OF)?\((.*?)\)\n\n", re.S | re.M)
FIELD = re.compile(rf"(?:^    {COMMENT}\n)?^    FIELD_(\w+)\(((?:[^()]|\([^()]*\))*)\)(?: +{COMMENT})?", re.S | re.M)


def one_line(comment):
    return " ".join(re.sub(r"\n *\*", " ", comment or "").split())


def read_fields(text):
    for found in FIELD.finditer(text):
        number, *words = (word.strip() for word in found[3].split(","))
        kind = "bytes" if found[2] in ("BYTES", "STRINGS") else words.pop(0)
        limits = dict(word[1:].split(" = ") for word in words[1:])
        yield Field(int(number), found[2], kind, words[0], limits, one_line(found[1] or found[4]))


def read_table(path):
    """Return ({tag: Struct}, [Message])."""
    text = (ROOT / path).read_text()
    structs, messages = {}, []
    for comment, macro, of, row in ROW.findall(text):
        words = [word.strip() for word in row.split(",")]
        struct = Struct(list(read_fields(row)), one_line(comment))
        if macro in ("STRUCT", "FIELDS"):
            structs[words[0]] = struct
            continue
        body = words.pop(3) if of else f"{macro.lower()}_{words[2]}"
        structs.setdefault(body, struct)
        is_data = macro == "MESSAGE"
        messages.append(
            Message(
                int(words[0]),
                words[1],
                body,
                is_data and words[3] == "KEY",
                words[4] if is_data else None,
                struct.comment,
            )
        )
    assert len(messages) == len(re.findall(r"^(?:MESSAGE|CONTROL)", text, re.M)), f"{path}: a row lacks its comment"
    assert sum(len(struct.fields) for struct in structs.values()) == text.count("\n    FIELD_"), path
    return structs, messages


DATA_STRUCTS, DATA_MESSAGES = read_table("quorum/record/message_table.h")
CONTROL_STRUCTS, CONTROL_MESSAGES = read_table("node/peer/control_table.h")
STRUCTS = {**CONTROL_STRUCTS, **DATA_STRUCTS}
MESSAGES = {message.name: message for message in CONTROL_MESSAGES + DATA_MESSAGES}


def enum_lines():
    """List the values of each enum that a field has as its type, or names in its comment."""
    fields = [field for struct in STRUCTS.values() for field in struct.fields]
    names = sorted({name for field in fields for name in re.findall(r"enum (\w+)", f"{field.type} {field.comment}")})
    code = "".join(path.read_text() for folder in ENUM_FOLDERS for path in sorted((ROOT / folder).glob("*.h")))
    yield from ("| Enum | Values |", "| --- | --- |")
    for name in names:
        body = re.sub(COMMENT, "", re.search(rf"^enum {name} {{(.*?)}};", code, re.S | re.M)[1], flags=re.S)
        values, number = [], -1
        for value, given in re.findall(r"(\w+)(?: = (\d+))?", body):
            number = int(given) if given else number + 1
            values += [] if value.endswith(("_END", "_COUNT", "_KINDS")) else [f"{number} `{value}`"]
        yield f"| {name} | {', '.join(values)} |"
