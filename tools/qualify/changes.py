"""Classifies the differences between a commit and the working tree, which decide the steps that must be repeated."""

import enum
import pathlib
import re
import subprocess

# What the project's own measurements write is no change: these files, and these blocks of any page.
MEASURED_FILES = (
    r"docs/internals/(qualification\.(md|json)|excuses\.md|(bad-week|soak)-report\.md)|"
    r"docs/benchmarks.json|docs/images/(bench-\w+\.svg|soak\.svg|.*\.png)"
)
MEASURED_BLOCK = r"(?s)<!-- bench:\w+ -->.*?<!-- /bench -->"
MANUAL_FILES = r".*\.md|docs/.*|mkdocs\.yml"
FORMAT_FOLDERS = ("quorum/record/", "storage/", "cli/backup/", "tests/upgrade/")
# Elsewhere, a module has a format if it encodes or decodes numbers, declares a message, or names a feature level.
FORMAT_CODE = r"\b(buf_put|reader)_(u8|be\d+|varint)\(|\bbe\d+_(at|set)\(|\bschema_(read|write)\(|\bFIELD_[A-Z]+\(|\bFEATURE_LEVEL_"
VERSION_NUMBER = r"(?m)^project\(ringfort VERSION ([\d.]+)"


class Change(enum.Enum):
    MANUAL = enum.auto()  # A page, or another file of the manual.
    CODE = enum.auto()  # Any other file, including the tests and the build.
    FORMAT = enum.auto()  # Code that may define a wire or disk format. It counts as CODE too.
    VERSION = enum.auto()  # The version number, without its suffix. It counts as CODE too.


def git(root, *words):
    return subprocess.run(["git", "-C", root, *words], stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def texts(root, commit, path):
    """Return the text of a file in `commit`, and in the working tree. The text of a missing file is empty."""
    before = subprocess.run(["git", "-C", root, "show", f"{commit}:{path}"], capture_output=True).stdout
    now = (root / path).read_bytes() if (root / path).is_file() else b""
    return before.decode(errors="replace"), now.decode(errors="replace")


def is_measured(root, commit, path):
    if re.fullmatch(MEASURED_FILES, path):
        return True
    if not path.endswith(".md"):
        return False
    before, now = (re.sub(MEASURED_BLOCK, "", text) for text in texts(root, commit, path))
    return before == now


def changed_paths(root, commit):
    """Return the files that differ from their state in `commit` by more than measured results."""
    paths = (
        git(root, "diff", "--name-only", "--no-renames", commit, "--").splitlines()
        + git(root, "ls-files", "--others", "--exclude-standard").splitlines()
    )
    return [path for path in paths if not is_measured(root, commit, path)]


def may_define_format(root, commit, path):
    """A header is judged together with its source file, because it has the constants of that file's encoding."""
    if path.startswith(FORMAT_FOLDERS):
        return True
    if path.startswith("tests/") or not path.endswith((".c", ".h")):
        return False
    module = [pathlib.PurePath(path).with_suffix(suffix) for suffix in (".c", ".h")]
    return any(re.search(FORMAT_CODE, text) for file in module for text in texts(root, commit, file))


def since(root, commit):
    """Return the set of the kinds of change since `commit`. Raise CalledProcessError if the clone lacks that commit."""
    kinds = set()
    for path in changed_paths(root, commit):
        if re.fullmatch(MANUAL_FILES, path):
            kinds.add(Change.MANUAL)
            continue
        kinds.add(Change.CODE)
        if Change.FORMAT not in kinds and may_define_format(root, commit, path):
            kinds.add(Change.FORMAT)
    before, now = (re.findall(VERSION_NUMBER, text) for text in texts(root, commit, "CMakeLists.txt"))
    if before != now:
        kinds.add(Change.VERSION)
    return kinds
