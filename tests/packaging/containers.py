"""Runs the Dockerfile and the Compose file without a container runtime.

The last stage of the Dockerfile runs in a bare Debian root. Each container is then the file's own command in a read-only
copy of that root, with the file's user, host names and volumes, and without capabilities. This tests everything that these
files ask of Ringfort, but not how Docker interprets them. kubelet.py runs the pods of the chart in the same way.
"""

import contextlib
import json
import os
import pathlib
import re
import shlex
import signal
import subprocess
import tempfile

import yaml

from machines import ROOT, Machine
from cluster import check_equal, read_text, run
from lab import Lab

DOCKERFILE = (ROOT / "packaging/docker/Dockerfile").read_text().replace("\\\n", "").rpartition("\nFROM ")[2]
USER, GROUP = map(int, re.search(r"^USER (\d+):(\d+)", DOCKERFILE, re.MULTILINE).groups())
PASSWORD_FILE = "/etc/ringfort/secrets/password"
# A change of the user clears the signal by which a container ends with its parent.
UNPRIVILEGED = ["setpriv", f"--reuid={USER}", f"--regid={GROUP}", "--clear-groups", "--bounding-set=-all", "--no-new-privs",
                "--pdeathsig=keep"]


def instruction(name):
    return re.search(rf"^{name} (.*)", DOCKERFILE, re.MULTILINE)[1]


def build_image(root, package):
    root.copy_in(package, instruction("COPY").split()[-1] + package.name)
    root.run(instruction("RUN"))
    return root


class Container(Machine):
    """A command in the read-only `root`. `volumes` is a list of (directory, mount point, "ro" or "rw"), and `files` maps paths in
    the root to their text."""

    def __init__(self, root, space, log, hostname, command, environment, volumes, files):
        self.prefix = [*UNPRIVILEGED, "env", *(f"{name}={value}" for name, value in environment.items())]
        mounts = [f"hostname {hostname}", *(f"rm -f {path}; printf %s {shlex.quote(text)} >{path}" for path, text in files.items()),
                  *(f"mkdir -p .{target}; mount --bind -o {mode} {source} .{target}" for source, target, mode in volumes),
                  "mount -o remount,bind,ro ."]
        super().__init__(space, root.script([*self.prefix, *command], mounts), log)

    def command(self, *words):
        return super().command(*self.prefix, *words)


class Host:
    """Runs containers of one image, in which `names[i]` resolves to the address of network namespace i."""

    def __init__(self, image, directory, names):
        self.image, self.directory = image, directory
        self.lab = Lab(len(names))
        self.containers = []
        directory.mkdir()
        self.hosts = "".join(f"{self.lab.address(i)} {name}\n" for i, name in enumerate(names))

    def volume(self, name, user, mode):
        path = self.directory / name
        path.mkdir(exist_ok=True)
        os.chown(path, user, GROUP)
        path.chmod(mode)
        return path

    def start(self, index, hostname, command, volumes, environment=None):
        directory = pathlib.Path(tempfile.mkdtemp(dir=self.directory))
        self.containers.append(Container(self.image.child(directory), self.lab.spaces[index], directory / "log", hostname, command,
                                         environment or {}, volumes, {"etc/hosts": self.hosts}))
        return self.containers[-1]

    def close(self):
        for container in self.containers:
            container.power_off()
        self.lab.close()


def succeeds(container, *command):
    return subprocess.run(container.command(*command), capture_output=True, check=False).returncode == 0


def execute(container, script):
    return run(container.command("sh", "-ec", f"export REDISCLI_AUTH=$(cat {PASSWORD_FILE}); {script}"), 300)


def stop(container):
    os.kill(container.pid, signal.SIGTERM)
    check_equal(container.process.wait(30), 0, f"the exit status of a container; its log:\n{read_text(container.log)}")


def image_serves_with_its_default_command(image, directory):
    with contextlib.closing(Host(image, directory / "docker", ["single"])) as host:
        container = host.start(0, "single", json.loads(instruction("ENTRYPOINT")) + json.loads(instruction("CMD")),
                               [(host.volume("data", USER, 0o700), instruction("VOLUME"), "rw")])
        container.wait(lambda: succeeds(container, "ringfort", "status"), "the node is ready")
        stop(container)


def compose_file_forms_a_cluster_that_survives_a_restart(image, directory):
    services = yaml.safe_load((ROOT / "packaging/docker/compose.yaml").read_text())["services"]
    names = [name for name in services if name != "secrets"]

    def start(index, name):
        service = services[name]
        volumes = [(host.volume(source, USER, 0o700), target, mode)
                   for source, target, mode, *_ in (f"{volume}:rw".split(":") for volume in service["volumes"])]
        return host.start(index, service.get("hostname", name), json.loads(instruction("ENTRYPOINT")) + service["command"], volumes,
                          service.get("environment"))

    with contextlib.closing(Host(image, directory / "compose", names)) as host:
        for command, reply in (("set greeting hello", "OK\n"), ("get greeting", "hello\n")):
            check_equal(start(0, "secrets").process.wait(60), 0, "the exit status of the service `secrets`")
            nodes = [start(index, name) for index, name in enumerate(names)]
            for name, node in zip(names, nodes):
                node.wait(lambda: succeeds(node, *services[name]["healthcheck"]["test"][1:]), f"{name} is healthy")
            check_equal(execute(nodes[0], f"redis-cli -h {names[-1]} {command}"), reply, command)
            for node in nodes:
                stop(node)


CLAIMS = [image_serves_with_its_default_command, compose_file_forms_a_cluster_that_survives_a_restart]
