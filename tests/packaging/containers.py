"""Runs the Dockerfile, the Compose file and the StatefulSet without a container runtime.

The last stage of the Dockerfile runs in a bare Debian root. Each container is then the file's own command in a read-only
copy of that root, with the file's user, host names and volumes, and without capabilities. This tests everything that these
files ask of Ringfort, but not how Docker and Kubernetes interpret them.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import urllib.request

import yaml

from machines import ROOT, Machine
from cluster import check, check_equal, read_text, run
from lab import Lab

DOCKERFILE = (ROOT / "packaging/docker/Dockerfile").read_text().replace("\\\n", "").rpartition("\nFROM ")[2]
USER, GROUP = map(int, re.search(r"^USER (\d+):(\d+)", DOCKERFILE, re.MULTILINE).groups())
PASSWORD_FILE = "/etc/ringfort/secrets/password"
UNPRIVILEGED = ["setpriv", f"--reuid={USER}", f"--regid={GROUP}", "--clear-groups", "--bounding-set=-all", "--no-new-privs"]


def instruction(name):
    return re.search(rf"^{name} (.*)", DOCKERFILE, re.MULTILINE)[1]


def build_image(root, package):
    root.copy_in(package, instruction("COPY").split()[-1] + package.name)
    root.run(instruction("RUN"))
    return root


class Host:
    """Runs containers of one image, in which `names[i]` resolves to the address of network namespace i."""

    def __init__(self, image, directory, names):
        self.image, self.directory = image, directory
        self.lab = Lab(len(names))
        self.containers = []
        directory.mkdir()
        (directory / "hosts").write_text("".join(f"{self.lab.address(i)} {name}\n" for i, name in enumerate(names)))

    def volume(self, name, user, mode):
        path = self.directory / name
        path.mkdir(exist_ok=True)
        os.chown(path, user, GROUP)
        path.chmod(mode)
        return path

    def start(self, index, hostname, command, volumes):
        """`volumes` is a list of (directory, mount point, "ro" or "rw")."""
        directory = pathlib.Path(tempfile.mkdtemp(dir=self.directory))
        mounts = [f"hostname {hostname}", f"mount --bind {self.directory}/hosts etc/hosts",
                  *(f"mount --bind -o {mode} {source} .{target}" for source, target, mode in volumes),
                  "mount -o remount,bind,ro ."]
        script = self.image.child(directory).script([*UNPRIVILEGED, *command], mounts)
        self.containers.append(Machine(self.lab.spaces[index], script, directory / "log"))
        return self.containers[-1]

    def close(self):
        for container in self.containers:
            container.power_off()
        self.lab.close()


def succeeds(container, *command):
    return subprocess.run(container.command(*UNPRIVILEGED, *command), capture_output=True, check=False).returncode == 0


def execute(container, script):
    return run(container.command(*UNPRIVILEGED, "sh", "-ec", f"export REDISCLI_AUTH=$(cat {PASSWORD_FILE}); {script}"), 300)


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
    services = yaml.safe_load((ROOT / "packaging/docker/compose.yaml").read_text().replace("$$", "$"))["services"]
    names = [name for name in services if name != "secrets"]

    def start(index, name):
        service = services[name]
        volumes = [(host.volume(source, USER, 0o700), target, mode)
                   for source, target, mode, *_ in (f"{volume}:rw".split(":") for volume in service["volumes"])]
        return host.start(index, service.get("hostname", name), service["entrypoint"] + service["command"], volumes)

    with contextlib.closing(Host(image, directory / "compose", names)) as host:
        for command, reply in (("set greeting hello", "OK\n"), ("get greeting", "hello\n")):
            check_equal(start(0, "secrets").process.wait(60), 0, "the exit status of the service `secrets`")
            nodes = [start(index, name) for index, name in enumerate(names)]
            for name, node in zip(names, nodes):
                node.wait(lambda: succeeds(node, *services[name]["healthcheck"]["test"][1:]), f"{name} is healthy")
            check_equal(execute(nodes[0], f"redis-cli -h {names[-1]} {command}"), reply, command)
            for node in nodes:
                stop(node)


class StatefulSet:
    """Starts the pods of the manifest in the namespace `default`, as the kubelet would."""

    def __init__(self, image, directory, pods_max):
        documents = yaml.safe_load_all((ROOT / "packaging/kubernetes/ringfort.yaml").read_text())
        manifest = next(document for document in documents if document["kind"] == "StatefulSet")
        self.spec, pod = manifest["spec"], manifest["spec"]["template"]["spec"]
        check_equal([pod["securityContext"][key] for key in ("runAsUser", "fsGroup")], [USER, GROUP], "the pod's user")
        self.container = pod["containers"][0]
        self.names = [f"{manifest['metadata']['name']}-{index}" for index in range(pods_max)]
        self.host = Host(image, directory, [f"{name}.{self.spec['serviceName']}.default.svc" for name in self.names])
        self.secrets = self.host.volume("secrets", 0, 0o2755)
        for name in ("secret", "password"):
            (self.secrets / name).write_text(os.urandom(16).hex())
            (self.secrets / name).chmod(pod["volumes"][0]["secret"]["defaultMode"])

    def start(self, index):
        name = self.names[index]
        fields = {"metadata.name": name, "metadata.namespace": "default"}
        variables = [f"{each['name']}={fields[each['valueFrom']['fieldRef']['fieldPath']]}" for each in self.container["env"]]
        sources = {"secrets": self.secrets, "data": self.host.volume(name, 0, 0o2775)}
        return self.host.start(index, name, ["env", *variables, *self.container["command"], *self.container["args"]],
                               [(sources[mount["name"]], mount["mountPath"], "ro" if mount.get("readOnly") else "rw")
                                for mount in self.container["volumeMounts"]])

    def probe(self, index, kind):
        request = self.container[kind]["httpGet"]
        port = next(port["containerPort"] for port in self.container["ports"] if port["name"] == request["port"])
        try:
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            opener.open(f"http://{self.host.lab.address(index)}:{port}{request['path']}", timeout=5).close()
        except OSError:
            return False
        return True

    def wait_ready(self, index, pod):
        for kind in ("startupProbe", "livenessProbe", "readinessProbe"):
            pod.wait(lambda: self.probe(index, kind), f"the {kind} of {self.names[index]} succeeds")
        return pod


def stateful_set_forms_a_cluster_and_scales_up_and_down(image, directory):
    pods = StatefulSet(image, directory / "kubernetes", 4)
    with contextlib.closing(pods.host):
        running = [pods.start(index) for index in range(pods.spec["replicas"])]
        for index, pod in enumerate(running):
            pods.wait_ready(index, pod)
        check_equal(execute(running[0], "redis-cli set greeting hello"), "OK\n", "SET")
        hook = pods.container["lifecycle"]["preStop"]["exec"]["command"]
        check(succeeds(running[1], *hook), "the preStop hook succeeds in a healthy cluster")
        stop(running[1])
        running[0].wait(lambda: not succeeds(running[0], *hook[:-1], "0"), "the hook waits while a pod is down")
        check(pods.probe(0, "readinessProbe"), "the other pods stay in the Service")
        pods.wait_ready(1, pods.start(1))
        for _ in range(2):  # The second pod reuses the name of the first.
            added = pods.wait_ready(3, pods.start(3))
            check("members:4, 4 live" in execute(added, "ringfort rebalance; ringfort status --wait"), "the pod has joined")
            check_equal(execute(added, "redis-cli get greeting"), "hello\n", "GET")
            execute(running[0], f"ringfort leave {pods.names[3]}")
            check_equal(added.process.wait(60), 0, "the exit status of the pod that has left")
            shutil.rmtree(pods.host.directory / pods.names[3])


CLAIMS = [image_serves_with_its_default_command, compose_file_forms_a_cluster_that_survives_a_restart,
          stateful_set_forms_a_cluster_and_scales_up_and_down]
