"""A real Kubernetes control plane, without machines: etcd, the API server, the controller manager and the scheduler.

The programs listen in the network namespace of the calling thread, which must be a private one.
"""

import http.client
import json
import os
import ssl
import subprocess
import threading
import time

from chaos.support.checks import check
from chaos.support.processes import run, spawn, tail
from chaos.support.waiting import wait_until

TOKEN = "administrator"
# The others look after machines and certificates, or have no object to work on here.
CONTROLLERS = [
    "statefulset",
    "job",
    "cronjob",
    "disruption",
    "endpointslice",
    "garbagecollector",
    "serviceaccount",
    "persistentvolume-binder",
    "pvc-protection",
    "pv-protection",
]


class ControlPlane:
    def __init__(self, tools, directory, logs, address):
        self.tools, self.logs = tools, logs
        self.processes = []
        self.local = threading.local()
        directory.mkdir()
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(directory),
            "KUBECONFIG": str(directory / "kubeconfig"),
        }
        (directory / "tokens").write_text(f"{TOKEN},admin,admin,system:masters\n")
        (directory / "kubeconfig").write_text(
            json.dumps(
                {
                    "apiVersion": "v1",
                    "kind": "Config",
                    "current-context": "test",
                    "clusters": [
                        {
                            "name": "test",
                            "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True},
                        }
                    ],
                    "users": [{"name": "test", "user": {"token": TOKEN}}],
                    "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
                }
            )
        )
        (directory / "kubeconfig").chmod(0o600)
        run(["openssl", "genrsa", "-out", directory / "accounts.key", "2048"])
        self.start("etcd", f"--data-dir={directory}/etcd")
        self.start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--advertise-address={address}",
            f"--cert-dir={directory}",
            f"--token-auth-file={directory}/tokens",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--service-account-issuer=test",
            f"--service-account-key-file={directory}/accounts.key",
            f"--service-account-signing-key-file={directory}/accounts.key",
            "--disable-admission-plugins=TaintNodesByCondition",
            "--feature-gates=PodTopologyLabelsAdmission=true",
        )
        wait_until(self.is_ready, lambda: f"the API server is ready:\n{tail(logs / 'kube-apiserver.log')}", 300)
        common = [f"--kubeconfig={directory}/kubeconfig", "--leader-elect=false", "--secure-port=0"]
        self.start("kube-controller-manager", *common, f"--controllers={','.join(CONTROLLERS)}")
        self.start("kube-scheduler", *common)
        wait_until(lambda: self.list("serviceaccounts"), "the controller manager works", 300)

    def start(self, name, *arguments):
        self.processes.append(
            spawn(
                [self.tools / name, *arguments],
                self.logs / f"{name}.log",
                ["setpriv", "--pdeathsig", "KILL"],
                env=self.environment,
            )
        )

    def is_ready(self):
        check(all(process.poll() is None for process in self.processes), f"the control plane runs; see {self.logs}")
        try:
            return self.request("GET", "/readyz")[0] == 200
        except OSError:
            return False

    def request(self, method, path, body=None):
        """Return the status and the text of the response. A PATCH is a JSON merge patch."""
        if time.monotonic() >= getattr(self.local, "until", 0):  # The server closes idle connections.
            self.local.until = time.monotonic() + 30
            self.local.connection = http.client.HTTPSConnection(
                "127.0.0.1", 6443, timeout=120, context=ssl._create_unverified_context()
            )
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        try:
            self.local.connection.request(
                method,
                path,
                None if body is None else json.dumps(body),
                {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind},
            )
            response = self.local.connection.getresponse()
            return response.status, response.read().decode()
        except OSError:
            self.local.until = 0
            raise

    def call(self, method, path, body=None, allowed=()):
        """Return the object in the response, or None if its status is one of `allowed`."""
        status, text = self.request(method, path, body)
        check(status < 300 or status in allowed, f"{method} {path}: {status} {text}")
        return json.loads(text) if status < 300 else None

    def get(self, kind, name, group="api/v1"):
        """Return an object of the namespace `default`, or None."""
        return self.call("GET", f"/{group}/namespaces/default/{kind}/{name}", allowed=[404])

    def list(self, kind, group="api/v1"):
        return self.call("GET", f"/{group}/namespaces/default/{kind}")["items"]

    def attempt(self, program, *arguments):
        """Run helm or kubectl, and return its exit status, its output and its messages."""
        result = subprocess.run(
            [self.tools / program, *map(str, arguments)],
            env=self.environment,
            capture_output=True,
            text=True,
            check=False,
        )
        return result.returncode, result.stdout, result.stderr

    def run(self, program, *arguments):
        status, output, messages = self.attempt(program, *arguments)
        check(status == 0, f"{program} {' '.join(map(str, arguments))}: {messages}")
        check("PodSecurity" not in messages, messages)
        return output

    def close(self):
        for process in self.processes:
            process.kill()
            process.wait()
