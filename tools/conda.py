"""Environments with packages of conda-forge, for the portable archive and for the tests of other platforms."""

import os
import pathlib
import shutil

from chaos.support.checks import check
from chaos.support.processes import run

PLATFORMS = {"amd64": "linux-64", "arm64": "linux-aarch64"}
GLIBC = "2.34"  # The oldest version on which the portable archive runs.


def environment(prefix: pathlib.Path, architecture: str, *packages: str) -> pathlib.Path:
    """Install `packages` in `prefix` unless they are there, and return `prefix`. They need no glibc later than GLIBC."""
    installed, wanted = prefix / "installed", " ".join([architecture, *packages])
    if not installed.exists() or installed.read_text() != wanted:
        check(shutil.which("micromamba"), f"micromamba must be on the PATH, to fetch {packages[0]} from conda-forge")
        shutil.rmtree(prefix, ignore_errors=True)
        run(
            ["micromamba", "create", "-y", "-q", "-p", prefix, "--platform", PLATFORMS[architecture]]
            + ["-c", "conda-forge", *packages],
            3600,
            env={**os.environ, "CONDA_OVERRIDE_GLIBC": GLIBC},
        )
        installed.write_text(wanted)
    return prefix
