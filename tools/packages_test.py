"""Test `./dev build` on a system without APT, with and without dpkg. A stand-in for cmake reports that the build has begun."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[1]
TOOLS = ("sh", "awk", "dirname", "cat", "cmp", "mkdir", "ninja", "pkg-config", "redis-cli", "pkill")
ABSENT = ["no-command", "/no/file"]
LEFT_TO_CMAKE = ["no/header.h", "no-module.pc", "/no/script.js"]


def build(tree, packages):
    (tree / "cmake/packages.txt").write_text(packages)
    return subprocess.run(
        [tree / "dev", "build"],
        env={**os.environ, "PATH": f"{tree}/bin", "RINGFORT_ROCKSDB11": ""},
        text=True,
        capture_output=True,
        check=False,
    )


with tempfile.TemporaryDirectory() as name:
    tree = pathlib.Path(name)
    for folder in ("bin", "cmake", "build/release"):
        (tree / folder).mkdir(parents=True)
    for file in ("dev", "CMakePresets.json"):
        shutil.copy(ROOT / file, tree)
    for tool in TOOLS:
        (tree / "bin" / tool).symlink_to(shutil.which(tool))
    (tree / "bin/cmake").write_text('#!/bin/sh\necho "cmake $1"\n')
    (tree / "bin/cmake").chmod(0o755)
    real = (ROOT / "cmake/packages.txt").read_text()
    for _ in ("without dpkg", "with dpkg"):
        result = build(tree, real)
        assert result.returncode == 0 and "cmake --build" in result.stderr, result
        lines = [f"debian-name {probe} # a purpose\n" for probe in ABSENT + LEFT_TO_CMAKE]
        result = build(tree, real + "[run]\n" + "".join(lines))
        named = re.findall(r"^  (.*)$", result.stderr, re.M)
        assert result.returncode == 1 and named == ABSENT and "cmake --build" not in result.stderr, result
        shutil.copy("/bin/true", tree / "bin/dpkg-query")
