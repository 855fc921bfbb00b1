"""Finds the commits of earlier releases, and builds their programs in build/upgrade. The clone needs its history, but no tags."""

import pathlib
import re
import subprocess

from chaos.support.checks import check
from chaos.support.processes import run

ROOT = pathlib.Path(__file__).resolve().parents[2]


def git(*words):
    return run(["git", "-C", ROOT, *words], check_status=False).strip()


def version_of(program):
    return run([program, "--version"]).split()[1]


def declaration(release):
    return f"project(ringfort VERSION {release}.0 "


def earlier_releases():
    """Return the releases with frozen formats, such as "2.0", oldest first. The version of the working tree is left out."""
    names = re.findall(r"^([\d.]+) ", (ROOT / "tests/upgrade/releases").read_text(), re.M)
    return [name for name in names if declaration(name) not in (ROOT / "CMakeLists.txt").read_text()]


def commit_of(revision):
    """Return the hash of an earlier release or of any commit. Fixes can follow the commit that freezes the formats, so a release is
    the last commit with its version number."""
    if revision in earlier_releases():
        successor = git("log", "-1", "--format=%H", "-S", declaration(revision), "--", "CMakeLists.txt")
        check(successor.isalnum(), f"this clone lacks the commit of release {revision}: run `git fetch --unshallow`")
        # Until a new number is committed, the search finds the commit that has introduced the old one.
        revision = "HEAD" if declaration(revision) in git("show", "HEAD:CMakeLists.txt") else f"{successor}^"
    commit = git("rev-parse", "-q", "--verify", f"{revision}^{{commit}}")
    check(commit.isalnum(), f"'{revision}' is not a program, an earlier release or a commit of this repository")
    return commit


def built(revision):
    """Build an earlier release or a commit, unless that was done before. Return the paths of its source tree and of its program."""
    commit = commit_of(revision)
    source = ROOT / "build/upgrade" / commit
    program = source / "ringfort"
    if not program.exists():
        print(f"Building {commit}", flush=True)
        source.mkdir(parents=True, exist_ok=True)
        archive = subprocess.run(["git", "-C", ROOT, "archive", commit], stdout=subprocess.PIPE, check=True).stdout
        subprocess.run(["tar", "-x"], input=archive, cwd=source, check=True)
        # The releases in C11 were built by Debian's compiler, and rely on how it initializes unions.
        is_c11 = "set(CMAKE_C_STANDARD 11)" in (source / "CMakeLists.txt").read_text()
        compilers = ["-DCMAKE_C_COMPILER=/usr/bin/gcc", "-DCMAKE_CXX_COMPILER=/usr/bin/g++"] if is_c11 else []
        run(["cmake", "--preset", "release", *compilers], 300, cwd=source)
        subprocess.run(["cmake", "--build", "--preset", "release", "--target", "ringfort"], cwd=source, check=True)
        (source / "build/release/ringfort").rename(program)  # An interrupted link can leave a part of that file.
    return source, program
