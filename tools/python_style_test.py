"""Test that python_style.py accepts a good file, and reports a bad layout and an undefined name."""

import pathlib
import subprocess
import tempfile
import unittest

from chaos.support.processes import ROOT, module_command


def check_style(text):
    with tempfile.TemporaryDirectory() as directory:
        path = pathlib.Path(directory) / "example.py"
        path.write_text(text)
        return subprocess.run(module_command("tools.python_style", path), cwd=ROOT, text=True, capture_output=True)


class PythonStyleTest(unittest.TestCase):
    def test_a_good_file_passes(self):
        self.assertEqual(check_style('print("a")\n').returncode, 0)

    def test_a_bad_layout_fails(self):
        result = check_style("print('a')\n")
        self.assertEqual(result.returncode, 1)
        self.assertIn('+print("a")', result.stdout)

    def test_an_undefined_name_fails(self):
        result = check_style("print(a)\n")
        self.assertEqual(result.returncode, 1)
        self.assertIn("undefined name 'a'", result.stdout)


if __name__ == "__main__":
    unittest.main()
