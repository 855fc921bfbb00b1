"""Test that lint.py accepts a good file of each language, and reports a bad one."""

import pathlib
import subprocess
import sys
import tempfile

from chaos.support.checks import check
from chaos.support.processes import ROOT, module_command

EXAMPLES = {  # The suffix, a good file, a bad file, and the complaint.
    ".c": ("int one(void) { return 1; }\n", "int one(void) { int *p = 0; return *p; }\n", "NullDereference"),
    ".sh": ('#!/bin/sh\necho "$1"\n', "#!/bin/sh\necho $1\n", "SC2086"),
    ".mjs": ("export const one = 1;\n", "const one = 1;\n", "no-unused-vars"),
    ".py": ("def one() -> int:\n    return 1\n", "def one():\n    return 1\n", "no-untyped-def"),
}


def lint(build: str, suffix: str, text: str) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory(dir=build) as directory:  # ESLint ignores files outside the tree.
        path = pathlib.Path(directory) / f"example{suffix}"
        path.write_text(text)
        return subprocess.run(module_command("tools.lint", build, path), cwd=ROOT, text=True, capture_output=True)


def main(build: str) -> None:
    for suffix, (good, bad, complaint) in EXAMPLES.items():
        result = lint(build, suffix, good)
        check(result.returncode == 0, f"a good {suffix} file is refused: {result}")
        result = lint(build, suffix, bad)
        check(result.returncode == 1 and complaint in result.stdout, f"a bad {suffix} file passes: {result}")


if __name__ == "__main__":
    main(sys.argv[1])
