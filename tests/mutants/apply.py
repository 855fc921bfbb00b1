"""Write a copy of a production file with the mutants of some patches in it.

    apply.py SOURCE OUTPUT PATCH...

SOURCE is a path as the patches name it, relative to the working directory. A patch is a unified diff, as from
`git diff -U1`. Unlike patch(1), this program ignores line numbers and indentation: the old lines of a hunk must occur
exactly once in SOURCE. A hunk therefore survives edits around it, and is never applied in the wrong place. All hunks are
matched against the unchanged file, so the order of the patches does not matter.
"""

import pathlib
import re
import sys


def read_hunks(patch, source):
    """Return the hunks of `patch` for the file `source`, each as a list of lines with their first column."""
    files = re.split(r"^(?:diff .*\n(?:index .*\n)?)?--- a/.*\n\+\+\+ b/(.*)\n", patch.read_text(), flags=re.M)
    return [
        hunk.splitlines()
        for name, text in zip(files[1::2], files[2::2])
        if name == source
        for hunk in re.split(r"^@@.*\n", text, flags=re.M)[1:]
    ]


def fail(patch, source, problem):
    sys.exit(
        f"{patch}: the mutant no longer applies to {source}: {problem}\n"
        "Change the patch so that it adds the same bug to the current code (docs/internals/testing.md)."
    )


def main():
    source, output, *patches = sys.argv[1:]
    if not pathlib.Path(source).exists():
        fail(", ".join(patches), source, "the file does not exist")
    lines = pathlib.Path(source).read_text().splitlines()
    stripped = [line.strip() for line in lines]
    added = [[] for _ in range(len(lines) + 1)]  # The new lines before each line.
    removed_by = {}
    for patch in map(pathlib.Path, patches):
        for hunk in read_hunks(patch, source):
            old = [line[1:].strip() for line in hunk if line[:1] != "+"]
            places = [at for at in range(len(lines)) if stripped[at : at + len(old)] == old]
            if len(places) != 1:
                fail(
                    patch, source, f"these lines occur {len(places)} times instead of once:\n    " + "\n    ".join(old)
                )
            at = places[0]
            for line in hunk:
                if line[:1] == "+":
                    added[at].append(line[1:])
                    continue
                if line[:1] == "-" and removed_by.setdefault(at, patch) != patch:
                    fail(patch, source, f"{removed_by[at]} changes line {at + 1} too")
                at += 1
    result = ['#include "base/mutant.h"']
    for at, line in enumerate(lines):
        result += added[at] if at in removed_by else [*added[at], line]
    pathlib.Path(output).parent.mkdir(parents=True, exist_ok=True)
    pathlib.Path(output).write_text("\n".join(result + added[-1]) + "\n")


if __name__ == "__main__":
    main()
