"""Test what `./dev` installs, and what it does to services. Stand-ins for sudo and dpkg-query keep the machine as it is."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[1]
# Each package has a service of its own name. An installation also brings the package "dependency", and then fails.
STAND_INS = {
    "id": "echo 1000",
    "dpkg-query": """
        [ "$1" = -L ] || exec cat state
        shift
        for name; do printf '%s\\n' "/usr/bin/$name" "/etc/init.d/$name" "/lib/systemd/system/$name.service"; done""",
    "sudo": """
        echo "$*" >>log
        case $* in *" install "*) echo "installed dependency" >>state; exit 1 ;; tee*) cat >/dev/null ;; esac""",
    "apt-get": "exit 1",
}


def commands_of(*words: str) -> str:
    """Return what `./dev WORDS` runs as root, on a machine that has only the package "older"."""
    with tempfile.TemporaryDirectory() as name:
        tree = pathlib.Path(name)
        for folder in ("bin", "cmake"):
            (tree / folder).mkdir()
        shutil.copy(ROOT / "dev", tree)
        without_probes = re.sub(r"(?m)^([a-z]\S*) .*$", r"\1", (ROOT / "cmake/packages.txt").read_text())
        (tree / "cmake/packages.txt").write_text(without_probes)
        (tree / "state").write_text("installed older\n")
        for program, body in STAND_INS.items():
            (tree / "bin" / program).write_text(f"#!/bin/sh\n{body}\n")
            (tree / "bin" / program).chmod(0o755)
        path = f"{tree}/bin:{os.environ['PATH']}"
        result = subprocess.run([tree / "dev", *words], env={**os.environ, "PATH": path}, capture_output=True)
        assert result.returncode == 1 and b"could not install" in result.stderr, result
        return (tree / "log").read_text()


def packages_of(*words: str) -> set[str]:
    return set(re.findall(r"--no-install-recommends (.*)", commands_of(*words))[0].split())


def main() -> None:
    run = packages_of("run")
    assert {"ninja-build", "nftables"} <= run and "redis-server" not in run, run
    assert packages_of("chaos", "split.chaos") == run
    assert packages_of("differ") == run | {"redis-server"}
    assert packages_of("bench", "--overload") == run | {"redis-server", "openssl"}
    assert packages_of("deps") > run | {"redis-server", "openssl", "clang-22", "black", "openssh-server"}
    commands = commands_of("deps")
    assert "deb-systemd-helper disable dependency.service" in commands, commands
    assert "invoke-rc.d --quiet dependency stop" in commands and "update-rc.d dependency disable" in commands, commands
    assert "older" not in commands, commands
    assert commands.count("tee /usr/sbin/policy-rc.d") == commands.count("rm -f /usr/sbin/policy-rc.d"), commands


if __name__ == "__main__":
    main()
