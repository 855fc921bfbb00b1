"""Runs the commands of docs/operating/deploy.md on four machines in network namespaces.

    python3 -m tests.packaging.guide BUILD

The `sh` blocks and the `<!-- test: COMMAND -->` comments of the page form one Bash script. A firewall on each machine admits
only the ports in the page's table. The programs in admin/ stand in for SSH. Here the machines use a staged installation,
with the stand-ins for APT and systemd in machine/. package.py runs the same script with the real ones.
"""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

from chaos.lab import NETWORK, Lab, enter_user_namespace
from chaos.support.checks import check, count
from chaos.support.node import LOG_ALARMS
from chaos.support.processes import read_text, run
from tests.packaging.machines import HERE, ROOT, SYSTEM_PATH, staged_machine
from tests.support.cases import main

PAGE = (ROOT / "docs/operating/deploy.md").read_text().replace("10.0.0.", f"{NETWORK}.")
MACHINES = 4
SECONDS_MAX = 380


def script(page):
    steps = re.findall(r"^```sh\n(.*?)^```$|^<!-- test: (.*?) -->$", page, re.MULTILINE | re.DOTALL)
    count("deploy_steps_run", len(steps))
    return "\n".join([f". {HERE}/admin/checks.sh", "set -ex", *(block or test for block, test in steps)])


def firewall():
    ports = re.findall(r"^\| (\d+) \| (TCP|UDP) \|", PAGE, re.MULTILINE)
    # Replies to UDP get no exception, because a stateless firewall would make none.
    return "\n".join(
        [
            "table inet firewall {",
            "chain in {",
            "type filter hook input priority 0; policy drop;",
            "iif lo accept",
            "tcp flags & (syn | ack) != syn accept",
            *(f"{protocol.lower()} dport {port} accept" for port, protocol in ports),
            "}",
            "}",
            "",
        ]
    )


@contextlib.contextmanager
def guide_completed(directory, start_machine, admin_path, machine_path, page=PAGE):
    """Run `page` in `directory`, which holds the package, and yield the machines while they still run."""
    with contextlib.ExitStack() as stack:
        lab = stack.enter_context(contextlib.closing(Lab(MACHINES)))
        machines = []
        for index, space in enumerate(lab.spaces):
            space.run("nft", "-f", "-", text=firewall())
            machines.append(start_machine(space, directory / f"n{index + 1}"))
            stack.callback(machines[-1].power_off)
            (directory / lab.address(index)).write_text(str(machines[-1].pid))
        environment = {
            **os.environ,
            "PATH": f"{HERE}/admin:{admin_path}:{SYSTEM_PATH}",
            "MACHINES": str(directory),
            "MACHINE_PATH": machine_path,
        }
        status = subprocess.run(
            ["timeout", str(SECONDS_MAX), "bash", "-c", script(page)],
            cwd=directory,
            env=environment,
            stdin=subprocess.DEVNULL,
            check=False,
        ).returncode
        for index in range(MACHINES if status != 0 else 0):
            subprocess.run(
                [HERE / "admin/ssh", lab.address(index), "journalctl -u ringfort"], env=environment, check=False
            )
        check(status == 0, f"the last command above has exit status {status}")
        yield machines


@contextlib.contextmanager
def staged_guide(build, page=PAGE):
    """Run `page` with a staged installation of `build`. Yield its directory and the machines."""
    with tempfile.TemporaryDirectory(prefix="ringfort-guide-") as name:
        directory = pathlib.Path(name)
        stage = directory / "stage"
        run(["cmake", "--install", build, "--prefix", "/usr"], 300, env={**os.environ, "DESTDIR": str(stage)})
        (directory / "ringfort_staged.deb").write_text(str(stage))
        stand_ins = shutil.copytree(
            HERE / "machine", directory / "machine"
        )  # A machine's mounts can hide the source tree.
        with guide_completed(
            directory, staged_machine, stage / "usr/bin", f"{stand_ins}:{SYSTEM_PATH}", page
        ) as machines:
            yield directory, machines
            for log in map(read_text, directory.glob("n?/lib/ringfort.log")):
                check(not LOG_ALARMS.search(log), log)


def body():
    enter_user_namespace()
    with staged_guide(sys.argv[1]):
        pass


if __name__ == "__main__":
    main(body)
