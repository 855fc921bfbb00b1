"""A stand-in for the parts of Kubernetes that run on machines: the kubelet, the volume driver, cluster DNS and kube-proxy.

It runs each pod that the real scheduler has placed as a container of containers.py, with a new IP address. It executes the
probes and the preStop hook, restarts the container, and reports the status to the real API server. It supports what the chart
uses in the namespace `default`, and enforces no resource limits.
"""

import base64
import datetime
import http.client
import itertools
import os
import random
import re
import signal
import socket
import ssl
import struct
import subprocess
import threading
import time
import traceback

from chaos.lab import NETWORK, SWITCH_HOST, Namespace
from chaos.support.checks import check, check_equal
from tests.packaging.containers import Container

POLL_S = 0.3
RESTART_S = 3  # The real kubelet waits longer.
DOMAIN = "default.svc.cluster.local"
ZONE = "topology.kubernetes.io/zone"
SWITCH = f"{NETWORK}.{SWITCH_HOST}"


def timestamp():
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def expand(text, environment):
    """Replace $(NAME) if the variable is defined, and $$ by $."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: environment.get(found[1], found[0]) if found[1] else "$", text)


class Pod:
    """One pod from its placement to its deletion. `object` is its latest state in the API."""

    def __init__(self, kubelet, pod, index):
        self.kubelet, self.api, self.object, self.index = kubelet, kubelet.api, pod, index
        self.name, self.uid, self.spec = pod["metadata"]["name"], pod["metadata"]["uid"], pod["spec"]
        (self.template,) = self.spec["containers"]
        self.address = kubelet.lab.address(index)
        self.log = kubelet.directory / f"{index + 1:03}-{self.name}.log"
        self.container = None
        self.starts = 0
        self.hook_status = None  # The exit status of the preStop hook.
        self.is_ready = self.is_stopping = self.is_gone = False

    def decode(self, kind, name):
        data = (self.api.get(kind, name) or {}).get("data", {})
        return {key: base64.b64decode(value).decode() if kind == "secrets" else value for key, value in data.items()}

    def environment(self):
        metadata = self.object["metadata"]
        result = {}
        for source in self.template.get("envFrom", []):
            result.update(self.decode("secrets", source["secretRef"]["name"]))
        for variable in self.template.get("env", []):
            ((kind, source),) = variable.get("valueFrom", {"value": variable.get("value", "")}).items()
            if kind == "value":
                value = expand(source, result)
            elif kind == "fieldRef":
                label = re.fullmatch(r"metadata\.labels\['(.*)'\]", source["fieldPath"])
                value = (
                    metadata["labels"].get(label[1], "")
                    if label
                    else metadata[source["fieldPath"].removeprefix("metadata.")]
                )
            else:
                value = self.decode(
                    {"secretKeyRef": "secrets", "configMapKeyRef": "configmaps"}[kind], source["name"]
                ).get(source["key"])
                check(value is not None or source.get("optional"), f"{self.name} needs {source}")
            if value is not None:
                result[variable["name"]] = value
        return result

    def volume(self, volume):
        """Prepare a directory as fsGroup demands, and return it."""
        if "persistentVolumeClaim" in volume:
            claim = self.api.get("persistentvolumeclaims", volume["persistentVolumeClaim"]["claimName"])
            path = self.kubelet.directory / "volumes" / claim["spec"]["volumeName"]
        else:
            path = self.kubelet.scratch / self.uid / volume["name"]
        path.mkdir(parents=True, exist_ok=True)
        os.chown(path, 0, self.spec["securityContext"]["fsGroup"])
        path.chmod(0o2775)
        if "secret" in volume:
            for key, text in self.decode("secrets", volume["secret"]["secretName"]).items():
                (path / key).write_text(text)
                (path / key).chmod(volume["secret"]["defaultMode"])
        return path

    def start(self, space):
        config = self.kubelet.image.config
        check_equal("{runAsUser}:{fsGroup}".format(**self.spec["securityContext"]), config["User"], "the pod's user")
        command = [*self.template.get("command", config["Entrypoint"]), *self.template.get("args", [])]
        environment = self.environment()
        sources = {volume["name"]: self.volume(volume) for volume in self.spec.get("volumes", [])}
        volumes = [
            (sources[mount["name"]], mount["mountPath"], "ro" if mount.get("readOnly") else "rw")
            for mount in self.template.get("volumeMounts", [])
        ]
        files = {
            "etc/hosts": f"127.0.0.1 localhost\n{self.address} {self.name}\n",
            "etc/resolv.conf": f"nameserver {SWITCH}\nsearch {DOMAIN} svc.cluster.local cluster.local\noptions ndots:5\n",
        }
        image = self.kubelet.tagged.get(self.template["image"].rpartition(":")[2], self.kubelet.image)
        self.container = Container(
            image.child(self.kubelet.scratch / self.uid / f"root-{self.starts}"),
            space,
            self.log,
            self.name,
            [expand(word, environment) for word in command],
            environment,
            volumes,
            files,
        )
        self.starts += 1
        self.report("Running", {"running": {"startedAt": timestamp()}})

    def report(self, phase, state):
        ready = "True" if self.is_ready else "False"
        conditions = [
            {"type": kind, "status": status, "lastTransitionTime": timestamp()}
            for kind, status in (
                ("PodScheduled", "True"),
                ("Initialized", "True"),
                ("ContainersReady", ready),
                ("Ready", ready),
            )
        ]
        container = {
            "name": self.template["name"],
            "image": self.template["image"],
            "imageID": "",
            "ready": self.is_ready,
            "restartCount": max(self.starts - 1, 0),
            "state": state,
        }
        self.api.call(
            "PATCH",
            f"/api/v1/namespaces/default/pods/{self.name}/status",
            {
                "metadata": {"uid": self.uid},
                "status": {
                    "phase": phase,
                    "podIP": self.address,
                    "podIPs": [{"ip": self.address}],
                    "conditions": conditions,
                    "containerStatuses": [container],
                },
            },
            allowed=[404, 409, 422] if self.deadline() else [],
        )

    def probe(self, probe):
        request = probe["httpGet"]
        port = next(port["containerPort"] for port in self.template["ports"] if port["name"] == request["port"])
        connection = (
            http.client.HTTPConnection(self.address, port, probe["timeoutSeconds"])
            if request["scheme"] == "HTTP"
            else http.client.HTTPSConnection(
                self.address, port, timeout=probe["timeoutSeconds"], context=self.kubelet.tls
            )
        )
        try:
            connection.request("GET", request["path"])
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def deadline(self):
        """Return the time at which the grace period ends, or None if the pod is not being deleted."""
        if self.is_gone:
            return time.time()
        text = self.object["metadata"].get("deletionTimestamp")
        return text and datetime.datetime.fromisoformat(text).timestamp()

    def is_running(self):
        return self.container.process.poll() is None

    def watch(self):
        """Probe the container until it exits, fails to be live, or must stop."""
        probes = {
            kind: self.template[kind]
            for kind in ("startupProbe", "livenessProbe", "readinessProbe")
            if kind in self.template
        }
        due, failures = dict.fromkeys(probes, 0), dict.fromkeys(probes, 0)
        while self.is_running() and not self.deadline():
            for kind in ["startupProbe"] if "startupProbe" in probes else list(probes):
                if time.monotonic() < due[kind]:
                    continue
                due[kind] = time.monotonic() + probes[kind]["periodSeconds"]
                failures[kind] = 0 if self.probe(probes[kind]) else failures[kind] + 1
                has_failed = failures[kind] >= probes[kind]["failureThreshold"]
                if kind == "readinessProbe" and (has_failed if self.is_ready else failures[kind] == 0):
                    self.is_ready = not self.is_ready
                    self.report("Running", {"running": {}})
                elif kind != "readinessProbe" and has_failed:
                    return
                elif kind == "startupProbe" and failures[kind] == 0:
                    del probes[kind]
            time.sleep(0.1)

    def stop(self):
        """Run the preStop hook, and send SIGTERM and then SIGKILL. Return the exit status."""
        hook = self.template.get("lifecycle", {}).get("preStop")
        if hook and self.is_running() and self.deadline():
            with open(self.log, "ab") as log:
                process = subprocess.Popen(
                    self.container.command(*hook["exec"]["command"]), stdout=subprocess.DEVNULL, stderr=log
                )
            while process.poll() is None and time.time() < self.deadline():
                time.sleep(0.1)
            self.hook_status = process.poll()
        self.is_stopping = True
        if self.is_running():
            try:
                os.kill(self.container.pid, signal.SIGTERM)
                self.container.process.wait(max((self.deadline() or 0) - time.time(), 2))
            except (ProcessLookupError, subprocess.TimeoutExpired):
                self.container.power_off()
        self.is_ready = False
        return abs(self.container.process.returncode)

    def run(self):
        space = Namespace()
        self.kubelet.lab.connect(self.index, space)
        status = 0
        while not self.deadline():
            self.is_stopping = False
            self.start(space)
            self.watch()
            status = self.stop()
            if self.spec["restartPolicy"] == "Never":
                break
            self.report("Running", {"waiting": {"reason": "CrashLoopBackOff"}})
            until = time.monotonic() + RESTART_S
            while time.monotonic() < until and not self.deadline():
                time.sleep(0.1)
        self.report(
            "Failed" if status else "Succeeded", {"terminated": {"exitCode": status, "finishedAt": timestamp()}}
        )
        self.kubelet.lab.switch.run("ip", "link", "delete", f"port{self.index + 1}")
        space.close()
        while not self.deadline():
            time.sleep(POLL_S)
        self.api.call(
            "DELETE",
            f"/api/v1/namespaces/default/pods/{self.name}",
            {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}},
            allowed=[404, 409],
        )


class Kubelet:
    """Stands in for the machines in `zones`, a map from names to zones. Logs and volumes go to `directory`, and the containers'
    own files to `scratch`."""

    def __init__(self, api, lab, image, zones, directory, scratch):
        self.api, self.lab, self.image, self.zones, self.directory, self.scratch = (
            api,
            lab,
            image,
            zones,
            directory,
            scratch,
        )
        self.tls = ssl._create_unverified_context()
        self.tagged = {}  # The images that take the place of `image` for certain tags.
        self.pods = {}  # By UID, also those that are gone.
        self.records = {}  # The addresses of each DNS name.
        self.errors = []
        self.is_closed = False
        self.indexes = itertools.count()
        for name, zone in zones.items():
            resources = {"cpu": "16", "memory": "64Gi", "pods": "110"}
            api.call(
                "POST",
                "/api/v1/nodes",
                {
                    "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, ZONE: zone}},
                    "status": {
                        "capacity": resources,
                        "allocatable": resources,
                        "conditions": [{"type": "Ready", "status": "True"}],
                    },
                },
            )
        api.call(
            "POST",
            "/apis/storage.k8s.io/v1/storageclasses",
            {
                "metadata": {"name": "zonal", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
                "provisioner": "example.com/directory",
                "volumeBindingMode": "WaitForFirstConsumer",
            },
        )
        self.spawn(self.follow)
        self.spawn(self.serve_dns)

    def spawn(self, function):
        def guarded():
            try:
                function()
            except Exception:
                if not self.is_closed:
                    self.errors.append(traceback.format_exc())
                    print(self.errors[-1], flush=True)

        threading.Thread(target=guarded, daemon=True).start()

    def present(self):
        """Return the pods that exist, by name."""
        return {pod.name: pod for pod in list(self.pods.values()) if not pod.is_gone}

    def follow(self):
        while not self.is_closed:
            listed = {pod["metadata"]["uid"]: pod for pod in self.api.list("pods") if pod["spec"].get("nodeName")}
            for uid, pod in self.pods.items():
                pod.object, pod.is_gone = listed.get(uid, pod.object), uid not in listed
            for uid in listed.keys() - self.pods.keys():
                self.pods[uid] = Pod(self, listed[uid], next(self.indexes))
                self.spawn(self.pods[uid].run)
            self.provision()
            self.update_records()
            time.sleep(POLL_S)

    def provision(self):
        """Create a volume in the zone that the scheduler has chosen for each new claim."""
        for claim in self.api.list("persistentvolumeclaims"):
            metadata = claim["metadata"]
            machine = metadata.get("annotations", {}).get("volume.kubernetes.io/selected-node")
            if machine and not claim["spec"].get("volumeName"):
                zone = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [self.zones[machine]]}]}
                self.api.call(
                    "POST",
                    "/api/v1/persistentvolumes",
                    {
                        "metadata": {"name": f"pvc-{metadata['uid']}"},
                        "spec": {
                            "capacity": claim["spec"]["resources"]["requests"],
                            "accessModes": claim["spec"]["accessModes"],
                            "storageClassName": "zonal",
                            "local": {"path": "/unused"},
                            "nodeAffinity": {"required": {"nodeSelectorTerms": [zone]}},
                            "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
                        },
                    },
                    allowed=[409],
                )

    def update_records(self):
        """A Service's name resolves directly to its ready endpoints, which replaces its virtual address."""
        records = {}
        for endpoints in self.api.list("endpointslices", "apis/discovery.k8s.io/v1"):
            service = f"{endpoints['metadata']['labels']['kubernetes.io/service-name']}.{DOMAIN}"
            for endpoint in endpoints.get("endpoints") or []:
                if endpoint["conditions"].get("ready"):
                    records.setdefault(service, []).extend(endpoint["addresses"])
                    records[f"{endpoint.get('hostname')}.{service}"] = endpoint["addresses"]
        self.records = records

    def serve_dns(self):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
            server.bind((SWITCH, 53))
            while True:
                query, sender = server.recvfrom(512)
                at, labels = 12, []
                while query[at]:
                    labels.append(query[at + 1 : at + 1 + query[at]].decode())
                    at += 1 + query[at]
                addresses = self.records.get(".".join(labels))
                answer = b""
                if addresses and query[at + 1 : at + 3] == b"\0\1":  # The type A.
                    answer = struct.pack("!HHHIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(random.choice(addresses))
                header = struct.pack("!HHHHH", 0x8180 if addresses else 0x8183, 1, bool(answer), 0, 0)
                server.sendto(query[:2] + header + query[12 : at + 5] + answer, sender)

    def close(self):
        self.is_closed = True
        for pod in list(self.pods.values()):
            pod.is_gone = True
            if pod.container is not None:
                pod.container.power_off()
