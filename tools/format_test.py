"""Test which files format.sh checks, in a scratch repository whose only commit has a badly formatted file."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

from chaos.support.processes import ROOT

GOOD, BAD = "int a;\n", "int    a;\n"


class FormatTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in ("base", "tools"):
            (self.root / folder).mkdir()
        for name in (".clang-format", "tools/format.sh", "tools/sources.sh"):
            shutil.copy(ROOT / name, self.root / name)
        (self.root / "base/good.c").write_text(GOOD)
        (self.root / "base/bad.c").write_text(BAD)
        for words in ("init -q", "add -A", "-c user.name=test -c user.email=test@example.com commit -qm first"):
            subprocess.run(["git", "-C", self.root, *words.split()], check=True)

    def passes(self, *words):
        return subprocess.run([self.root / "tools/format.sh", *words], capture_output=True).returncode == 0

    def test_only_the_whole_check_sees_a_committed_file(self):
        self.assertFalse(self.passes())
        self.assertTrue(self.passes("--changed"))

    def test_a_new_file_and_an_edited_one_are_checked(self):
        for name in ("base/new.h", "base/good.c"):
            (self.root / name).write_text(BAD)
            self.assertFalse(self.passes("--changed"), name)
            (self.root / name).write_text(GOOD)
            self.assertTrue(self.passes("--changed"), name)

    def test_a_deleted_file_is_not_checked(self):
        (self.root / "base/good.c").unlink()
        self.assertTrue(self.passes("--changed"))


if __name__ == "__main__":
    unittest.main()
