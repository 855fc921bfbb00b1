"""Test that apply.py follows code that has moved, and rejects a patch that does not fit."""

import pathlib
import subprocess
import sys
import tempfile

APPLY = pathlib.Path(__file__).resolve().with_name("apply.py")
HEAD = "--- a/a.c\n+++ b/a.c\n@@ -90,1 +90,1 @@\n"
INSERTS, REPLACES = HEAD + "+bug();\n second();\n", HEAD + "-second();\n+wrong();\n"
OTHER_FILE = INSERTS.replace("a.c", "b.c")


def apply(source, *patches):
    """Return the patched text, or the error message."""
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        if source is not None:
            (directory / "a.c").write_text(source)
        names = [f"{number}.patch" for number in range(len(patches))]
        for file, text in zip(names, patches):
            (directory / file).write_text(text)
        result = subprocess.run(
            [sys.executable, "-B", APPLY, "a.c", "out/a.c", *names],
            cwd=directory,
            text=True,
            capture_output=True,
            check=False,
        )
        assert (result.returncode == 0) == (directory / "out/a.c").exists(), result
        return result.stderr or (directory / "out/a.c").read_text()


assert apply("first();\n  second();\n", INSERTS + OTHER_FILE).endswith("first();\nbug();\n  second();\n")
assert apply("first();\nsecond();\nthird();\n", REPLACES, INSERTS).endswith("first();\nbug();\nwrong();\nthird();\n")
assert "0.patch: the mutant no longer applies to a.c: these lines occur 0 times" in apply("first();\n", INSERTS)
assert "occur 2 times" in apply("second();\nsecond();\n", INSERTS)
assert "0.patch changes line 1 too" in apply("second();\n", REPLACES, REPLACES)
assert "does not exist" in apply(None, INSERTS)
