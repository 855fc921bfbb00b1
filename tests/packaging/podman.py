"""Runs an image of images.py with podman and crun. Needs root.

The engine has mounts, process ids and a network of its own, so it leaves nothing on this machine. Its containers get no
network and no cgroup, which podman cannot set up on every machine that runs this test.
"""

import contextlib
import json
import re
import tarfile

from chaos.lab import Lab
from chaos.support.checks import check, check_equal
from chaos.support.processes import exit_of, run
from tests.packaging.machines import Machine

# podman's default limits exceed the hard limits of many machines.
ISOLATION = ["--network=none", "--cgroups=disabled", "--ulimit=nofile=4096:4096", "--ulimit=nproc=4096:4096"]
# The Compose file and the chart confine their containers in this way.
CONFINEMENT = ["--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--security-opt=no-new-privileges"]
MOUNTS = """
    mount -t proc proc /proc
    mount -t cgroup2 -o ro cgroup2 /sys/fs/cgroup  # crun refuses a mixture of both versions.
    for directory in /run /dev/shm /var/lib /var/cache /var/tmp; do mount -t tmpfs podman $directory; done
    touch /run/booted
    exec sh -c 'sleep infinity & wait'  # The shell collects the processes that podman leaves behind.
"""


class Engine:
    """podman with the images of a Store, among which `image` is the one to run."""

    def __init__(self, store, image):
        self.directory, self.image = store.directory, image
        self.flags = [
            "--storage-driver=vfs",
            f"--root={store.directory}/store",
            "--runroot=/run/storage",
            f"--network-config-dir={store.directory}/networks",
            "--runtime=crun",
            "--cgroup-manager=cgroupfs",
            "--events-backend=file",
        ]
        with contextlib.ExitStack() as stack:
            lab = stack.enter_context(contextlib.closing(Lab(1)))
            self.machine = Machine(lab.spaces[0], MOUNTS, store.directory / "console")
            stack.callback(self.machine.power_off)
            self.machine.wait_file("/run/booted")
            self.close = stack.pop_all().close

    def command(self, *words):
        return self.machine.command("podman", *self.flags, *words)

    def podman(self, *words):
        return run(self.command(*words), 300).strip()

    def start(self, name, *flags):
        """Run the image's default command in a new container, whose data is in the volume `name`."""
        self.podman(
            "run",
            "--detach",
            "--pull=never",
            "--log-driver=k8s-file",
            f"--name={name}",
            f"--hostname={name}",
            f"--volume={name}:/var/lib/ringfort",
            *ISOLATION,
            *flags,
            self.image,
        )
        self.wait_ready(name)

    def wait_ready(self, name):
        status, output = exit_of(
            self.command("exec", name, "ringfort", "status", "--check", "traffic", "--wait", "120"), 300
        )
        check(status == 0, f"{name} is ready: {output}\n{self.log(name)}")

    def log(self, name):
        return exit_of(self.command("logs", name), 300)[1]

    def redis(self, name, command):
        return self.podman("exec", name, "redis-cli", *command.split())

    def stop(self, name):
        self.podman("stop", "--time=60", name)
        state = json.loads(self.podman("inspect", name))[0]["State"]
        check_equal(state["ExitCode"], 0, f"{self.log(name)}\nthe exit status of {name}")


def check_bug_report(engine, name, nodes):
    output = engine.podman("exec", name, "ringfort", "bug-report")
    file = re.match(r"\S+\.tar\.gz", output)[0]
    engine.podman("cp", f"{name}:/var/lib/ringfort/{file}", engine.directory / file)
    with tarfile.open(engine.directory / file) as archive:
        for node in nodes:
            status = json.load(archive.extractfile(f"bug-report/node-{node}/status.json"))
            check_equal(status["node"], node, "the node in a status of the report")


def the_default_command_serves_as_the_user_of_the_image(engine):
    engine.start("single")
    check_equal(engine.podman("exec", "single", "stat", "--format=%u", "/proc/1"), "10001", "the user of the node")
    check_equal(engine.redis("single", "set stopped 1"), "OK", "SET")


def a_restart_keeps_the_data(engine):
    engine.stop("single")
    engine.podman("start", "single")
    engine.wait_ready("single")
    check_equal(engine.redis("single", "get stopped"), "1", "the key after a restart")


def a_confined_successor_of_a_killed_container_has_its_data(engine):
    check_equal(engine.redis("single", "set killed 2"), "OK", "SET")
    engine.podman("kill", "single")
    engine.podman("wait", "single")
    engine.podman("rm", "single")
    engine.start("single", *CONFINEMENT)
    check_equal(engine.redis("single", "mget stopped killed").split(), ["1", "2"], "the keys in a new container")


def a_bug_report_is_written_despite_a_read_only_root(engine):
    check_bug_report(engine, "single", ["single"])
    engine.stop("single")
    engine.podman("rm", "single")


def a_container_runs_several_instances(engine):
    options = {"INSTANCES": 2, "PARTITIONS": 16, "MEMORY_BYTES": "512mb"}
    engine.start("host", *CONFINEMENT, *(f"--env=RINGFORT_{name}={value}" for name, value in options.items()))
    check_bug_report(engine, "host", ["host", "host+1"])
    # The guide for Kubernetes stops a pod in this way. The end of the container may also end the shell.
    exit_of(engine.command("exec", "host", "sh", "-c", "kill 1"), 300)
    check_equal(engine.podman("wait", "host"), "0", f"{engine.log('host')}\nthe exit status")


CLAIMS = [
    the_default_command_serves_as_the_user_of_the_image,
    a_restart_keeps_the_data,
    a_confined_successor_of_a_killed_container_has_its_data,
    a_bug_report_is_written_despite_a_read_only_root,
    a_container_runs_several_instances,
]
