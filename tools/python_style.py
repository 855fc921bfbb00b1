"""Check the Python files with black and flake8. The exit status is 1 if either has a complaint.

Each yearly version of black lays out some lines differently. The tree has the layout of Debian 12's, so the check fails
with any other version.
"""

import argparse
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
FOLDERS = ("chaos", "docs", "model", "packaging", "tests", "tools")
WITHOUT_SUFFIX = ("packaging/ringfort-chaos", "tests/packaging/machine/systemctl")
BLACK_VERSION = "23"


def all_files():
    paths = [path.relative_to(ROOT) for folder in FOLDERS for path in (ROOT / folder).rglob("*.py")]
    return sorted(map(str, paths)) + list(WITHOUT_SUFFIX)


def changed_files():
    """Return the Python files that differ from the last commit. There are none if Git cannot tell, as in an unpacked archive."""
    changed = set()
    for query in (["diff", "--name-only", "HEAD"], ["ls-files", "--others", "--exclude-standard"]):
        try:
            listing = subprocess.check_output(["git", *query], cwd=ROOT, text=True, stderr=subprocess.DEVNULL)
        except (OSError, subprocess.CalledProcessError):
            print("Git cannot tell which files have changed, so none is checked.")
            return []
        changed.update(listing.splitlines())
    return [path for path in all_files() if path in changed]


def passes(tool, *arguments):
    return subprocess.run([sys.executable, "-m", tool, *arguments], cwd=ROOT).returncode == 0


def has_layout(files, fix):
    """Return whether black would leave the files alone. With `fix`, format them instead."""
    mode = [] if fix else ["--check", "--diff"]
    return passes("black", "--quiet", "--required-version", BLACK_VERSION, "--config", "pyproject.toml", *mode, *files)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="*", help="relative to the root of the tree (default: all)")
    parser.add_argument("--changed", action="store_true", help="only the files that differ from the last commit")
    parser.add_argument("--fix", action="store_true", help="format the files, instead of showing the differences")
    given = parser.parse_args()
    files = changed_files() if given.changed else given.files or all_files()
    if not given.fix:
        print(f"COUNT python_files_checked {len(files)}", flush=True)
    if not files:
        return 0
    is_formatted = has_layout(files, given.fix)
    if not is_formatted:
        print(f"`./dev format` corrects the layout. It needs black {BLACK_VERSION}.", flush=True)
    is_clean = passes("flake8", *files)
    return 0 if is_formatted and is_clean else 1


if __name__ == "__main__":
    sys.exit(main())
