"""Installs what an application needs, and starts and stops its processes.

The file name's suffix selects the language. Ruby and PHP libraries are Debian packages, which `./dev apps` installs from
cmake/packages.txt. Node.js libraries (package.json) and Python libraries (conda.txt) are installed here, on first use.
"""

import contextlib
import fcntl
import os
import pathlib
import shutil
import signal
import subprocess

from chaos.support.processes import END_WITH_PARENT, read_text, run

HERE = pathlib.Path(__file__).resolve().parent
INSTALL_S = 900


class Unavailable(Exception):
    """A program that the application needs is not on this machine."""


def require(program):
    if not shutil.which(program):
        raise Unavailable(f"{program} is not installed")
    return program


class Installation:
    """A directory with the installed libraries, and with the output of each application."""

    def __init__(self, directory):
        self.directory = pathlib.Path(directory)
        (self.directory / "logs").mkdir(parents=True, exist_ok=True)

    def new_log(self, name):
        """Return the path of an empty log file."""
        path = self.directory / "logs" / f"{name}.log"
        path.write_text("")
        return path

    def command(self, script):
        """Install the libraries of `script`, and return the command that runs it. Raises Unavailable."""
        if script.suffix == ".py":
            prefix = self.directory / "python"
            packages = [line for line in read_text(HERE / "conda.txt").splitlines() if not line.startswith("#")]
            self._install("conda.txt", ["micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", *packages])
            return [prefix / "bin/python", "-B", script]
        if script.suffix == ".mjs":
            self._install(
                "package.json",
                [
                    "npm",
                    "install",
                    "--engine-strict",
                    "--no-package-lock",
                    "--ignore-scripts",
                    "--no-audit",
                    "--no-fund",
                ],
            )
            return [require("node"), shutil.copy(script, self.directory)]  # Imports resolve only next to node_modules.
        if script.suffix == ".sh":
            require(script.stem.split("_")[0])  # The name begins with that of the program.
            return ["sh", script]
        return [require({".rb": "ruby", ".php": "php"}[script.suffix]), script]

    def _install(self, manifest, command):
        """Run `command`, unless it has already succeeded for this version of the manifest."""
        wanted, stamp = read_text(HERE / manifest), self.directory / f"{manifest}.installed"
        with open(self.directory / "lock", "w", encoding="utf-8") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if read_text(stamp) == wanted:
                return
            require(command[0])
            print(f"Installing the packages of {manifest}", flush=True)
            shutil.copy(HERE / manifest, self.directory)
            run(command, INSTALL_S, cwd=self.directory)
            stamp.write_text(wanted)


@contextlib.contextmanager
def process_group(command, log, environment, **options):
    """Run a command that appends its output to `log`. On exit, kill it and all its children."""
    with open(log, "ab") as output:
        options = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output, **options}
        with subprocess.Popen(
            END_WITH_PARENT + command, env={**os.environ, **environment}, start_new_session=True, **options
        ) as process:
            try:
                yield process
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
