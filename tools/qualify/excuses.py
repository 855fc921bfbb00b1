"""Lists what the checkers let pass, as the page docs/internals/excuses.md: `python3 -m tools.qualify.excuses`.

A checker marks each of its excuses with a comment that begins with `Excuse:`. Two checkers are driven by a table
instead, which is read here as it is. The list thus has no text of its own that could become outdated.

The accepted differences from Redis are no excuses: the manual documents each as the behaviour of the product.
"""

import pathlib
import re

FOLDERS = ("chaos", "model", "tests")
MARKER = "Excuse: "
C_COMMENT = rf"(?s)/\* {MARKER}(.*?)\*/"
PYTHON_COMMENT = rf"(?m)^ *# {MARKER}(.*(?:\n *# (?!{MARKER}).*)*)"
COMMENTS = {".c": C_COMMENT, ".h": C_COMMENT, ".py": PYTHON_COMMENT}
C_STRING = r'"(?:[^"\\]|\\.)*"'


def one_line(comment):
    """Join the lines of a comment, without the characters that continue it."""
    return " ".join(re.sub(r"(?m)^ *[#*] ", "", comment).split())


def table(header, rows):
    lines = [header, ["---"] * len(header), *rows]
    return ["| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in lines]


def quotation(page, sentence):
    return f'[{pathlib.PurePath(page).stem}](../{page}): "{sentence}"'


def marked_comments(root):
    rows = []
    for path in sorted(
        path for folder in FOLDERS for suffix in COMMENTS for path in root.glob(f"{folder}/**/*{suffix}")
    ):
        text = path.read_text()
        comments = re.findall(COMMENTS[path.suffix], text)
        if len(comments) != text.count(MARKER):
            raise ValueError(f"{path}: `{MARKER}` must begin a comment that has its own lines")
        rows += [[f"`{path.relative_to(root)}`", one_line(comment)] for comment in comments]
    return table(["Checker", "What it lets pass"], rows)


def simulator_rows(path):
    """Each row of the table has a comment with its cause. Its strings are a name, a page and a sentence."""
    text = path.read_text().replace("\\\n", "")
    for name, string in re.findall(rf"(?m)^#define (\w+) +({C_STRING})$", text):
        text = string.join(re.split(rf"\b{name}\b", text))
    rows = []
    for cause, fields in re.findall(r"(?s)/\*((?:(?!\*/).)*)\*/\s*\[EXCUSE_\w+\] =\s*{(.*?)},\n", text):
        name, page, *sentence = (string[1:-1] for string in re.findall(C_STRING, fields))
        rows.append([f"`{name}`", one_line(cause), quotation(page, "".join(sentence))])
    if not rows or len(rows) != len(re.findall(r"(?m)^ *\[EXCUSE_\w+\] =", text)):
        raise ValueError(f"{path}: each row of the table needs a comment that gives its cause")
    return table(["Excuse", "Cause", "What the manual says"], rows)


def skipped_tests(path):
    """Each paragraph of the file has a reason as a comment, and then the names of tests."""
    rows = []
    for paragraph in path.read_text().split("\n\n"):
        reason = one_line("\n".join(re.findall(r"(?m)^#.*", paragraph)))
        names = re.findall(r"(?m)^[^#\n].*", paragraph)
        if names and not reason:
            raise ValueError(f"{path}: the test '{names[0]}' needs a reason")
        if names:
            rows.append([str(len(names)), reason])
    return table(["Tests or units", "Reason"], rows)


# The title, the file, and the function that reads it.
TABLES = [
    ("The simulator's table", "tests/sim/check/excuses.c", simulator_rows),
    ("Skipped tests of Redis's suite", "tests/compat/redis_suite/skipped.txt", skipped_tests),
]


def page(root):
    """Return the text of the page. Raise ValueError if an excuse cannot be read."""
    lines = [
        "# Excuses",
        "",
        "An *excuse* is a case in which a checker accepts a result that it otherwise rejects, or omits a check. A step of the",
        "[qualification](qualification.md) that has passed says nothing about these cases. `./dev qualify` has",
        "[generated the lists from the checkers](releasing.md#excuses) of the commit that its report names at the top.",
        "",
        "## In the code of the checkers",
        "",
        *marked_comments(root),
    ]
    for title, name, read in TABLES:
        lines += ["", f"## {title}", "", f"The source is `{name}`.", "", *read(root / name)]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    print(page(pathlib.Path.cwd()), end="")
