"""Runs an image of images.py, alone and as the Compose file describes, without a container runtime.

Each container is a command in a read-only copy of the image, with its own host name and volumes, and without
capabilities. This tests everything that the Compose file asks of the image, but not how Docker interprets that file.
kubelet.py runs the pods of the chart in the same way.
"""

import contextlib
import os
import pathlib
import shlex
import signal
import subprocess
import tempfile

import yaml

from chaos.lab import Lab
from chaos.support.checks import check_equal
from chaos.support.processes import read_text, run
from tests.packaging.machines import ROOT, Machine

PASSWORD_FILE = "/etc/ringfort/secrets/password"


class Container(Machine):
    """A command in the read-only `image`, as its user. `volumes` is a list of (directory, mount point, "ro" or "rw"), and
    `files` maps paths in the image to their text."""

    def __init__(self, image, space, log, hostname, command, environment, volumes, files):
        uid, gid = image.config["User"].split(":")
        # A change of the user clears the signal by which a container ends with its parent.
        self.prefix = [
            "setpriv",
            f"--reuid={uid}",
            f"--regid={gid}",
            "--clear-groups",
            "--bounding-set=-all",
            "--no-new-privs",
            "--pdeathsig=keep",
            "env",
            *(f"{name}={value}" for name, value in environment.items()),
        ]
        mounts = [
            f"hostname {hostname}",
            *(f"rm -f {path}; printf %s {shlex.quote(text)} >{path}" for path, text in files.items()),
            *(f"mkdir -p .{target}; mount --bind -o {mode} {source} .{target}" for source, target, mode in volumes),
            "mount -o remount,bind,ro .",
        ]
        super().__init__(space, image.script([*self.prefix, *command], mounts), log)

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

    def volume(self, name, target, mode="rw"):
        """Return a volume for Container. As in Docker, a new one is a copy of the image's directory, with its owner."""
        path = self.directory / name
        if not path.exists():
            run(["cp", "-a", f"{self.image.lower[-1]}{target}", path])
        return path, target, mode

    def start(self, index, hostname, arguments, volumes, environment=None):
        directory, config = pathlib.Path(tempfile.mkdtemp(dir=self.directory)), self.image.config
        self.containers.append(
            Container(
                self.image.child(directory),
                self.lab.spaces[index],
                directory / "log",
                hostname,
                config["Entrypoint"] + arguments,
                environment or {},
                volumes,
                {"etc/hosts": self.hosts},
            )
        )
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
        container = host.start(0, "single", image.config["Cmd"], [host.volume("data", *image.config["Volumes"])])
        container.wait(lambda: succeeds(container, "ringfort", "status"), "the node is ready")
        stop(container)


def compose_file_forms_a_cluster_that_survives_a_restart(image, directory):
    services = yaml.safe_load((ROOT / "packaging/docker/compose.yaml").read_text())["services"]
    names = [name for name in services if name != "secrets"]

    def start(index, name):
        service = services[name]
        volumes = [host.volume(*volume.split(":")) for volume in service["volumes"]]
        return host.start(index, service.get("hostname", name), service["command"], volumes, service.get("environment"))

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
