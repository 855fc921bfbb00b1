"""Tests the Helm chart on a real control plane (control_plane.py), with a stand-in for the kubelet (kubelet.py): `./dev chart`.

The groups run side by side. The claims of a group build on each other, so a failure ends it.
The logs of all pods stay in DIRECTORY.
"""

import argparse
import base64
import contextlib
import ctypes
import json
import os
import pathlib
import re
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import time
import traceback

import yaml

from chaos.lab import Lab
from chaos.support.checks import Failed, check, check_equal
from chaos.support.node import LOG_ALARMS
from chaos.support.processes import read_text, run, tail
from chaos.support.resp import Connection, served
from chaos.support.waiting import wait_until
from tests.packaging.control_plane import ControlPlane
from tests.packaging.images import Image, build_image
from tests.packaging.kubelet import SWITCH, ZONE, Kubelet
from tests.packaging.machines import ROOT
from tests.packaging.roots import bare_debian
from tests.upgrade.programs import built, earlier_releases, version_of

CHART = ROOT / "packaging/helm/ringfort"
PREVIOUS = earlier_releases()[-1]  # The only release that shares a cluster with this one.
MACHINES = {f"machine-{number}": f"zone-{'abc'[number % 3]}" for number in range(9)}
WAIT_S = 300
PATIENT = {"config.request-timeout-ms": 10000}  # All pods and the control plane share one machine.
CLONE_NEWNS = 0x20000


class Release:
    """One release of the chart, and the keys that its clients have written."""

    def __init__(self, kubelet, name, values, tls=None):
        self.kubelet, self.api, self.name, self.values, self.tls = kubelet, kubelet.api, name, values, tls
        self.acknowledged = {}

    def flags(self, changes):
        return [f"--set={key}={value}" for key, value in {**PATIENT, **self.values, **changes}.items()]

    def try_upgrade(self, changes, *flags):
        return self.api.attempt("helm", "upgrade", self.name, CHART, *self.flags(changes), *flags)

    def upgrade(self, changes, *flags, chart=CHART):
        """Install or upgrade, and wait until the data is where it belongs. Later upgrades repeat `changes`, but not `flags`."""
        self.api.run(
            "helm",
            "upgrade",
            "--install",
            self.name,
            chart,
            "--wait",
            f"--timeout={WAIT_S}s",
            *self.flags(changes),
            *flags,
        )
        self.values.update(changes)
        self.settle()

    def revision(self):
        return json.loads(self.api.run("helm", "status", self.name, "--output=json"))["version"]

    def check_refusal(self, result, advice, job=None):
        """Helm must have failed with `advice`, in its own messages or in those of `job`, and all members must have stayed."""
        status, _, messages = result
        check(status != 0, "Helm fails")
        if job:
            messages += read_text(max(self.pods(job).values(), key=lambda pod: pod.index).log)
        check(advice in messages, f"the refusal has '{advice}': {messages}")
        if job == "rollback":
            self.api.run(*re.search("`(kubectl .*?)`", messages)[1].split())
        self.settle()

    def roll_back(self, changes):
        self.api.run("helm", "rollback", self.name, "--wait", f"--timeout={WAIT_S}s")
        self.values.update(changes)
        self.settle()

    def uninstall(self):
        self.api.run("helm", "uninstall", self.name)
        # This saves time with the stand-in. A real kubelet lets a running preStop hook use the first grace period.
        self.api.run(
            "kubectl",
            "delete",
            "pods",
            f"--selector=app.kubernetes.io/instance={self.name}",
            "--grace-period=5",
            "--wait=false",
        )
        self.wait(lambda: not self.pods(), "the pods are gone")

    def wait(self, condition, what):
        def holds():
            check(not self.kubelet.errors, "the stand-in for the kubelet has failed")
            return condition()

        return wait_until(holds, what, WAIT_S)

    def pods(self, component="node"):
        wanted = {"app.kubernetes.io/instance": self.name, "app.kubernetes.io/component": component}
        return {
            name: pod
            for name, pod in self.kubelet.present().items()
            if wanted.items() <= pod.object["metadata"]["labels"].items()
        }

    def pod(self, number):
        return self.pods()[f"{self.name}-{number}"]

    def uids(self):
        return {pod.uid for pod in self.pods().values()}

    def password(self):
        return base64.b64decode(self.api.get("secrets", self.name)["data"]["password"])

    def connect(self, pod):
        connection = Connection(6379, 60, self.tls, pod.address)
        served(connection, "AUTH", self.password())
        return connection

    def execute(self, *command):
        """Do what `kubectl exec` would in the first pod."""
        return run(self.pod(0).container.command(*command), WAIT_S)

    def status(self):
        with self.connect(self.pod(0)) as connection:
            return json.loads(served(connection, "RF.STATUS", "JSON"))

    def versions(self):
        versions = set()
        for pod in self.pods().values():
            with self.connect(pod) as connection:
                versions.add(json.loads(served(connection, "RF.STATUS", "JSON"))["version"])
        return versions

    def members(self):
        return {member["name"]: member for member in self.status()["members"]}

    def settle(self):
        pods = [f"{self.name}-{number}" for number in range(self.values.get("replicas", 3))]
        names = {
            pod + (f"+{index}" if index else "") for pod in pods for index in range(self.values.get("instances", 1))
        }
        self.wait(
            lambda: {name: pod.is_ready and not pod.deadline() for name, pod in self.pods().items()}
            == dict.fromkeys(pods, True),
            f"exactly {pods} are ready",
        )
        self.wait(
            lambda: {name for name, member in self.members().items() if member["partitions"]}
            == names
            == set(self.members()),
            lambda: f"the members are {names}: {self.members()}",
        )
        self.execute("ringfort", "rebalance")
        self.execute("ringfort", "status", "--wait")

    def write(self, count):
        new = {f"key:{len(self.acknowledged) + number}": os.urandom(50).hex() for number in range(count)}
        with self.connect(self.pod(0)) as connection:
            for key, reply in zip(new, connection.pipeline([("SET", *item) for item in new.items()])):
                check(reply == "OK" or served(connection, "SET", key, new[key]), "SET")
        self.acknowledged.update(new)

    def check_data(self):
        check(self.acknowledged, "some writes were acknowledged")
        keys = list(self.acknowledged)
        with self.connect(self.pod(len(self.pods()) - 1)) as connection:
            for batch in (keys[at : at + 200] for at in range(0, len(keys), 200)):
                wrong = [
                    key
                    for key, value in zip(batch, served(connection, "MGET", *batch))
                    if value != self.acknowledged[key].encode()
                ]
                check_equal(wrong, [], "acknowledged writes that are lost")

    @contextlib.contextmanager
    def load(self, count=3):
        """Write and run transactions through each of the first `count` pods. Only a pod that has been told to stop may fail a request."""
        ended, errors, before = threading.Event(), [], len(self.acknowledged)

        def write_through(pod):
            try:
                with self.connect(pod) as connection:
                    tally, commits = os.urandom(8).hex(), 0
                    while not ended.wait(0.04):
                        key = f"load:{os.urandom(8).hex()}"
                        check_equal(connection.call("SET", key, key), "OK", "the reply to SET")
                        self.acknowledged[key] = key
                        commits += 1
                        replies = connection.pipeline(
                            [("MULTI",), ("COPY", key, f"{key}:copy"), ("INCR", tally), ("EXEC",)]
                        )
                        check_equal(replies[-1], [1, commits], "the reply to EXEC")
                        self.acknowledged[f"{key}:copy"] = key
            except (OSError, Failed) as error:
                # Excuse: A pod that has been told to stop may fail its requests.
                if not pod.is_stopping:
                    errors.append(f"{pod.name}: {error!r}")

        def client(name):
            while not ended.wait(0.1):
                pod = self.pods().get(name)
                if pod is not None and pod.is_ready and not pod.is_stopping:
                    write_through(pod)

        threads = [threading.Thread(target=client, args=[f"{self.name}-{number}"]) for number in range(count)]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            ended.set()
            for thread in threads:
                thread.join()
        check_equal(errors, [], "errors at the clients of running pods")
        check(len(self.acknowledged) > before, "the clients have written")
        self.check_data()
        print(f"    {self.name}: {len(self.acknowledged) - before} writes, no error, none lost", flush=True)

    @contextlib.contextmanager
    def one_pod_at_a_time(self):
        ended, counts = threading.Event(), []

        def count():
            while not ended.wait(0.05):
                counts.append(sum(pod.is_ready and not pod.deadline() for pod in self.pods().values()))

        total = len(self.pods())
        thread = threading.Thread(target=count)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
        check_equal(min(counts), total - 1, "the least number of ready pods")

    def run_job(self, kind, phase="Succeeded"):
        """Run a CronJob now, and return its output."""
        name = f"{kind}-{os.urandom(3).hex()}"
        self.api.run("kubectl", "create", "job", name, f"--from=cronjob/{self.name}-{kind}")
        pod = self.wait(
            lambda: next(
                (
                    pod
                    for pod in self.pods(kind).values()
                    if pod.name.startswith(name) and pod.object["status"]["phase"] in ("Succeeded", "Failed")
                ),
                None,
            ),
            f"the job {name} ends",
        )
        check_equal(pod.object["status"]["phase"], phase, f"{read_text(pod.log)}\nthe job {name}")
        return read_text(pod.log)


def create_claim(release, name):
    release.api.call(
        "POST",
        "/api/v1/namespaces/default/persistentvolumeclaims",
        {
            "metadata": {"name": name},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
        },
    )


# --- The group `values`


def bad_values_are_refused_with_their_names(release):
    for changes, message in [
        ({"replicas": 0}, "replicas"),
        ({"replica": 3}, "replica"),
        ({"instances": "auto"}, "instances"),
        ({"config.node-name": "a"}, "config.node-name cannot be set"),
        ({"backup.location": "/backup/a"}, "backup.claimName"),
        ({"backup.location": "a"}, "location"),
        ({"tls.authClients": "true"}, "needs tls.secretName"),
        ({"replicas": 6, "scaleDown.to": 3}, "delete it from your values"),
        ({"backup.location": "s3://a", "config.users-file": "/a"}, "backup.existingSecret"),
        ({"backup.location": "s3://a", "existingSecret": "mine"}, "backup.existingSecret"),
        ({"networkPolicy.enabled": "true", "monitoring.podMonitor": "true"}, "networkPolicy.http"),
    ]:
        status, _, messages = release.api.attempt("helm", "template", "ringfort", CHART, *release.flags(changes))
        check(status != 0 and message in messages, f"{changes} is refused with '{message}': {messages}")
    for name in ("1st", "a.b"):
        check(
            "begins with a letter" in release.api.attempt("helm", "template", name, CHART)[2],
            f"the name {name} is refused",
        )
    version = release.api.call("GET", "/version")
    _, _, messages = release.api.attempt(
        "helm", "install", "ringfort", CHART, "--dry-run=server", "--set=zones.enabled=true"
    )
    check_equal(
        "needs Kubernetes 1.35" in messages,
        int(version["minor"]) < 35,
        f"{messages}\nthe refusal of zones on {version}",
    )


def config_may_be_empty(release):
    release.api.run(
        "helm", "template", "ringfort", CHART, "--set=config=null,backup.location=s3://a,networkPolicy.enabled=true"
    )


def words_that_yaml_takes_for_booleans_keep_their_meaning(release):
    values = release.kubelet.scratch / "words.yaml"
    values.write_text(
        "{networkPolicy: {enabled: true},"
        " config: {n: 5, replica-listen: off, sentinel-listen: '0.0.0.0:26379', sloppy-quorum: on, latency-tracking: off}}"
    )
    others = ["--replica-listen=off", "--sentinel-listen=0.0.0.0:26379", "--sloppy-quorum=yes"]
    for flags, n in (([], 5), (["--set=config.n=1"], 1)):
        text = release.api.run("helm", "template", "ringfort", CHART, "--values", values, *flags)
        kinds = {each["kind"]: each for each in yaml.safe_load_all(text) if each}
        (container,) = kinds["StatefulSet"]["spec"]["template"]["spec"]["containers"]
        check_equal(container["args"], ["server", "--latency-tracking=no", f"--n={n}", *others], "the options")
        ports = {port["port"] for rule in kinds["NetworkPolicy"]["spec"]["ingress"] for port in rule["ports"]}
        check_equal(ports & {26379, 27379}, {26379}, "the open ports for Sentinel and replicas")


def thirty_pods_with_every_feature_pass_the_api_server(release):
    values = release.kubelet.scratch / "values.yaml"
    values.write_text(
        """
        {replicas: 30, instances: 4, zones: {enabled: true}, tls: {secretName: tls}, existingSecret: mine, antiAffinity: preferred,
         config: {txn-max-keys: 5000000, latency-tracking: no}, monitoring: {podMonitor: true, rules: true}, scaleDown: {force: true},
         backup: {location: "s3://bucket/path", envSecretName: aws, keySecretName: key, restoreArgs: [--at, "1700000000"],
                  existingSecret: my-backup},
         networkPolicy: {enabled: true, clients: [{ipBlock: {cidr: 10.0.0.0/8}}], http: [{namespaceSelector: {}}]},
         image: {pullSecrets: [registry]}, podLabels: {a: b}, podAnnotations: {a: b}, nodeSelector: {a: b}, ipv6: true,
         tolerations: [{operator: Exists}], storage: {className: fast}, service: {type: LoadBalancer, annotations: {a: b}},
         topologySpreadConstraints: [{topologyKey: a, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}],
         extraVolumes: [{name: users, secret: {secretName: users}}], extraVolumeMounts: [{name: users, mountPath: /users}]}"""
    )
    release.api.run("helm", "lint", "--strict", CHART)
    release.api.run("helm", "package", CHART, "--destination", release.kubelet.scratch)
    (archive,) = release.kubelet.scratch.glob("ringfort-*.tgz")
    text = release.api.run("helm", "template", "cache", archive, "--values", values, "--kube-version=1.26.0")
    objects = [each for each in yaml.safe_load_all(text) if each]
    kinds = {each["kind"]: each for each in objects}
    check_equal(
        kinds["PrometheusRule"]["spec"],
        yaml.safe_load((ROOT / "packaging/prometheus/alerts.yml").read_text()),
        "the rules",
    )
    check_equal(kinds["ConfigMap"]["data"]["initial-members"].count("@"), 9, "the number of initial members")
    (container,) = kinds["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    check_equal(container["args"], ["server", "--latency-tracking=no", "--txn-max-keys=5000000"], "the options")
    check({"name": "RINGFORT_PEER_LISTEN", "value": "[::]:8379"} in container["env"], "the nodes listen on IPv6")
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    check_equal(
        [ports[endpoint["port"]] for endpoint in kinds["PodMonitor"]["spec"]["podMetricsEndpoints"]],
        list(range(9379, 9383)),
        "the ports that Prometheus scrapes",
    )
    values.write_text(yaml.safe_dump_all(each for each in objects if not each["apiVersion"].startswith("monitoring")))
    release.api.run("kubectl", "create", "--dry-run=server", "--validate=strict", "--filename", values)


def network_policy_admits_only_those_who_need_a_port(release):
    def admitted(policy, labels):
        """Return the ports that a pod of the namespace with these labels can reach. A rule without sources admits all."""
        return {
            (port.get("protocol", "TCP"), number)
            for rule in policy["spec"]["ingress"]
            if any(source["podSelector"].get("matchLabels", {}).items() <= labels.items() for source in rule["from"])
            or not rule["from"]
            for port in rule["ports"]
            for number in range(port["port"], port["endPort"] + 1)
        }

    text = release.api.run(
        "helm",
        "template",
        "ringfort",
        CHART,
        "--set=networkPolicy.enabled=true,instances=2,backup.location=s3://a",
        "--set=networkPolicy.clients[0].podSelector.matchLabels.app=shop,config.sentinel-listen=0.0.0.0:26379",
    )
    objects = [each for each in yaml.safe_load_all(text) if each]
    (policy,) = (each for each in objects if each["kind"] == "NetworkPolicy")
    clients = {("TCP", port) for port in (6379, 6380, 6381, 7379, 7380, 26379, 26380, 27379, 27380)}
    peers = {(protocol, port) for protocol in ("TCP", "UDP") for port in (8379, 8380)}
    for each in (each for each in objects if each["kind"] in ("StatefulSet", "Job", "CronJob")):
        labels = each["spec"].get("jobTemplate", each)["spec"]["template"]["metadata"]["labels"]
        check_equal(
            admitted(policy, labels),
            clients | peers if each["kind"] == "StatefulSet" else clients,
            each["metadata"]["name"],
        )
    check_equal(
        (admitted(policy, {"app": "shop"}), admitted(policy, {"app": "other"})),
        (clients, set()),
        "the ports of applications",
    )


# --- The group `scale`


def previous_chart_and_program_are_installed(release):
    source, program = built(PREVIOUS)
    version = version_of(program)
    release.kubelet.tagged[version] = image_of_program(program, release.kubelet.scratch / f"image-{version}")
    create_claim(release, "scale")
    release.upgrade(
        {"config.partitions": 32, "backup.location": "/backup/a", "backup.claimName": "scale", "backup.schedule": ""},
        f"--set=image.tag={version}",
        chart=source / CHART.relative_to(ROOT),
    )
    check_equal(release.versions(), {version}, "the versions")
    release.write(200)
    with release.connect(release.pod(0)) as connection:  # A chain ends when its increments outgrow its full snapshot.
        served(connection, "SET", "large", os.urandom(3_000_000))
    check("is complete" in release.run_job("backup"), "the administrator takes the first snapshot")


@contextlib.contextmanager
def change_of_version(release):
    """The block must replace the version of all pods, one at a time and under load. The backup must then continue its chain."""
    pods, versions, level = list(release.pods().values()), release.versions(), release.status()["feature_level"]
    with release.load(), release.one_pod_at_a_time():
        yield
    check(not versions & release.versions(), f"no pod runs {versions} any more")
    check_equal([pod.hook_status for pod in pods], [0, 0, 0], "the exit statuses of the preStop hooks")
    check_equal(release.status()["feature_level"], level, "the feature level")
    check("an increment" in (output := release.run_job("backup")), f"the backup continues: {output}")


def upgrade_can_reuse_the_previous_values(release):
    with change_of_version(release):
        release.upgrade({}, "--reuse-values", "--set=image.tag=newer")


def rollback_returns_to_the_previous_release(release):
    with change_of_version(release):
        release.roll_back({})
    check("is intact" in release.run_job("verify"), f"{PREVIOUS} reads the snapshots of both versions")


def second_upgrade_is_finalized(release):
    level = release.status()["feature_level"]
    with change_of_version(release):
        release.upgrade({})
    with release.load():
        release.execute("ringfort", "finalize-upgrade")
        check("an increment" in release.run_job("backup"), "the backup continues")
    check(release.status()["feature_level"] > level, "the feature level has risen")


def late_rollback_stops_one_pod_until_it_is_undone(release):
    def is_refused():
        pod = release.pods().get(f"{release.name}-2")
        return pod is not None and pod.starts >= 2 and "requires feature level" in read_text(pod.log)

    with release.load(), release.one_pod_at_a_time():
        release.api.run("helm", "rollback", release.name)
        release.wait(is_refused, "the last pod names the feature level")
        release.roll_back({})


def backup_user_can_do_nothing_else(release):
    pod = max(release.pods("backup").values(), key=lambda pod: pod.index)
    environment = pod.environment()
    check(release.password().decode() not in environment.values(), "the job lacks the administrator's password")
    check_equal(
        release.api.get("jobs", pod.object["metadata"]["labels"]["job-name"], "apis/batch/v1")["spec"][
            "activeDeadlineSeconds"
        ],
        21600,
        "the deadline of the job",
    )
    for node in release.pods().values():
        with release.connect(node) as connection:
            check_equal(connection.call("ACL", "LOG"), [], "the commands that were refused to the backup")
            served(connection, "AUTH", environment["RINGFORT_USER"], environment["RINGFORT_PASSWORD"])
            for command in ("SET a b", "FLUSHALL", "ACL SETUSER a", "CONFIG SET maxmemory 1", "RF.LEAVE a"):
                check(connection.call(*command.split()).startswith("NOPERM"), f"{command} is refused")


def restore_job_names_the_snapshot_before_an_accident(release):
    release.run_job("backup")
    with release.connect(release.pod(0)) as connection:
        served(connection, "FLUSHALL")
    release.run_job("backup")
    advice = re.search(r"--at (\d[^`\s]+)", release.run_job("restore", "Failed"))
    check(advice, "the refusal names a snapshot")
    release.upgrade({}, f"--set=backup.restoreArgs={{--at,{advice[1]}}}")
    release.run_job("restore")
    release.check_data()
    release.run_job("backup")
    release.run_job("verify")


def update_with_the_old_values_removes_no_member(release):
    before = release.revision()
    release.upgrade({"replicas": 4})
    uids = release.uids()
    release.check_refusal(release.try_upgrade({"replicas": 3}), "`--set scaleDown.to=3`")
    release.check_refusal(
        release.api.attempt("helm", "upgrade", release.name, CHART, "--reset-values"), "`replicas: 4`"
    )
    release.check_refusal(release.api.attempt("helm", "rollback", release.name, before), "`scaleDown.to=3`", "rollback")
    check_equal(release.uids(), uids, "the pods")


def rendered_chart_removes_no_member(release):
    """Argo CD runs the hook before it applies the other objects. `kubectl apply` creates all of them at once."""

    def apply(replicas, *selection):
        manifest = release.kubelet.scratch / "rendered.yaml"
        manifest.write_text(
            release.api.run(
                "helm",
                "template",
                release.name,
                CHART,
                *release.flags({"replicas": replicas}),
                f"--set=existingSecret={release.name},backup.existingSecret={release.name}-backup",
                *selection,
            )
        )
        release.api.run(
            "kubectl", "apply", "--server-side", "--force-conflicts", "--field-manager=helm", "--filename", manifest
        )

    for selection in (["--show-only=templates/scale-down.yaml"], []):
        release.api.run(
            "kubectl",
            "delete",
            "jobs",
            "--ignore-not-found",
            "--cascade=foreground",
            f"{release.name}-scale-down",
            f"{release.name}-rollback",
        )
        release.wait(lambda: not release.pods("scale-down"), "the earlier job is gone")
        apply(3, *selection)
        job = release.wait(
            lambda: next(
                (pod for pod in release.pods("scale-down").values() if pod.object["status"]["phase"] == "Failed"), None
            ),
            "the job refuses",
        )
        check("`replicas=4`" in read_text(job.log), read_text(job.log))
    apply(4, "--no-hooks")
    release.settle()


def permission_to_scale_down_counts_only_once(release):
    release.upgrade({"replicas": 3}, "--set=scaleDown.to=3")
    permitted = release.revision()
    release.api.run("kubectl", "scale", "statefulset", release.name, "--replicas=4")
    release.values["replicas"] = 4
    release.settle()
    # Without any values, Helm repeats those of the last upgrade.
    release.check_refusal(release.api.attempt("helm", "upgrade", release.name, CHART), "`replicas=4`", "scale-down")
    release.check_refusal(release.try_upgrade({"replicas": 3}), "`replicas: 4`")
    release.upgrade({})
    release.check_refusal(
        release.api.attempt("helm", "rollback", release.name, permitted), "A rollback never", "rollback"
    )
    release.upgrade({})
    release.check_data()
    release.uninstall()


# --- The group `zones`


def check_racks(release):
    zones = {name: MACHINES[pod.spec["nodeName"]] for name, pod in release.pods().items()}
    check_equal(len(set(zones.values())), 3, "the number of zones in use")
    release.wait(
        lambda: {name: member["rack"] for name, member in release.members().items()} == zones,
        lambda: f"the racks are {zones}: {release.members()}",
    )
    release.execute("ringfort", "rebalance")
    racks = {name: member["rack"] for name, member in release.members().items()}
    partitions = json.loads(release.execute("ringfort", "ring", "--json"))["partitions"]
    check_equal(
        {len({racks[name] for name in partition["replicas"]}) for partition in partitions},
        {3},
        "the zones of each partition",
    )


def installation_forms_a_cluster_with_zones_as_racks(release):
    release.upgrade({"zones.enabled": "true", "zones.podLabel": ZONE})
    check_racks(release)
    release.write(2000)


def rolling_update_under_load_stops_one_pod_at_a_time(release):
    pods, secret = list(release.pods().values()), release.api.get("secrets", release.name)["data"]
    with release.load(), release.one_pod_at_a_time():
        release.upgrade({"config.slowlog-max-len": 200})
    check(all(pod.is_gone for pod in pods), "all pods are new")
    check_equal([pod.hook_status for pod in pods], [0, 0, 0], "the exit statuses of the preStop hooks")
    check_equal(release.api.get("secrets", release.name)["data"], secret, "the Secret")
    with release.connect(release.pod(0)) as connection:
        check_equal(connection.call("CONFIG", "GET", "slowlog-max-len")[1], b"200", "the new option")


def second_concurrent_eviction_is_refused(release):
    def evict(pod):
        return release.api.request(
            "POST",
            f"/api/v1/namespaces/default/pods/{pod.name}/eviction",
            {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name}},
        )[0]

    first, second = release.pod(0), release.pod(1)
    with release.load(), release.one_pod_at_a_time():
        release.wait(lambda: evict(first) == 201, "the first eviction is allowed")
        check_equal(evict(second), 429, "the status of the second eviction")
        release.wait(lambda: evict(second) == 201, "the second eviction is allowed later")
        release.wait(lambda: first.is_gone and second.is_gone, "both pods are replaced")
        release.settle()


def scaling_up_restarts_no_pod(release):
    uids = release.uids()
    with release.load():
        release.upgrade({"replicas": 5})
        check_racks(release)
    check(uids < release.uids(), "the first pods are the same")


def scaling_below_n_is_refused_and_changes_nothing(release):
    uids = release.uids()
    release.check_refusal(release.try_upgrade({"replicas": 2, "scaleDown.to": 2}), "nothing was changed", "scale-down")
    check_equal(release.uids(), uids, "the pods")


def scaling_down_takes_one_step(release):
    with release.load():
        release.upgrade({"replicas": 3}, "--set=scaleDown.to=3")


def rollback_scales_up_again_on_the_old_volumes(release):
    check(release.api.get("persistentvolumeclaims", f"data-{release.name}-4"), "the volume was kept")
    with release.load():
        release.roll_back({"replicas": 5})
    check("joins again" in read_text(release.pod(4).log), "the pod has discarded its old store")


def interrupted_scale_down_can_be_repeated(release):
    release.execute("ringfort", "pause")
    check(release.try_upgrade({"replicas": 3, "scaleDown.to": 3}, "--timeout=3s")[0] != 0, "the upgrade times out")
    release.wait(
        lambda: sum(member["state"] == "leaving" for member in release.members().values()) == 2,
        "two members are leaving",
    )
    release.api.run("kubectl", "delete", "job", f"{release.name}-scale-down")
    release.execute("ringfort", "resume")
    release.wait(
        lambda: min(release.pod(number).starts for number in (3, 4)) >= 3,
        "the nodes have left, and were restarted twice",
    )
    check_equal(len(release.members()), 3, "the members, while the pods of those that have left still exist")
    release.upgrade({"replicas": 3}, "--set=scaleDown.to=3")
    release.check_data()


def first_pod_rebuilds_a_lost_volume(release):
    lost, cluster = release.pod(0), release.status()["cluster_id"]
    with release.load():
        release.api.run("kubectl", "delete", f"pvc/data-{lost.name}", f"pod/{lost.name}", "--wait=false")
        release.wait(lambda: lost.is_gone, "the pod is gone")
        release.settle()
    check("started with an empty store" in read_text(release.pod(0).log), "the new pod had an empty volume")
    check_equal(release.status()["cluster_id"], cluster, "the cluster")
    check_racks(release)


def bad_option_stops_one_pod_until_a_rollback(release):
    def is_refused():
        pod = release.pods().get(f"{release.name}-2")
        return pod is not None and pod.starts >= 2 and "did you mean log-level" in read_text(pod.log)

    with release.load(), release.one_pod_at_a_time():
        check_equal(release.try_upgrade({"config.log-levle": "debug"})[0], 0, "the exit status of helm")
        release.wait(is_refused, "the last pod names the bad option")
        release.roll_back({})


def reinstallation_finds_the_data_and_the_password(release):
    password, cluster = release.password(), release.status()["cluster_id"]
    release.uninstall()
    release.upgrade({})
    check_equal(
        (release.password(), release.status()["cluster_id"]), (password, cluster), "the password and the cluster"
    )
    release.check_data()


# --- The group `tls`


def create_secrets(release):
    directory, host = release.kubelet.scratch, f"{release.name}.default.svc"
    common = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    run([*common, "-subj", "/CN=authority", "-keyout", "ca.key", "-out", "ca.crt"], cwd=directory)
    run(
        [
            *common,
            "-subj",
            "/CN=node",
            "-keyout",
            "tls.key",
            "-out",
            "tls.crt",
            "-CA",
            "ca.crt",
            "-CAkey",
            "ca.key",
            "-addext",
            f"subjectAltName=DNS:{host}",
            "-addext",
            "basicConstraints=CA:FALSE",
        ],
        cwd=directory,
    )
    run(["age-keygen", "-o", directory / "key"])
    for name, files in (("tls", ("ca.crt", "tls.crt", "tls.key")), ("backup-key", ("key",))):
        release.api.run(
            "kubectl", "create", "secret", "generic", name, *(f"--from-file={directory / file}" for file in files)
        )
    create_claim(release, "backup")
    release.tls = ssl.create_default_context(cafile=directory / "ca.crt")
    release.tls.check_hostname = False
    release.tls.load_cert_chain(directory / "tls.crt", directory / "tls.key")


BACKUP = {"backup.location": "/backup/first", "backup.claimName": "backup", "backup.keySecretName": "backup-key"}


def one_pod_serves_with_tls_and_two_instances(release):
    create_secrets(release)
    release.upgrade(
        {
            "replicas": 1,
            "instances": 2,
            "tls.secretName": "tls",
            "config.partitions": 64,
            **BACKUP,
            "backup.schedule": "",
            "backup.verifySchedule": "",
        }
    )
    release.write(500)
    with contextlib.suppress(OSError), Connection(6379, host=release.pod(0).address) as connection:
        check("TLS" in connection.call("PING"), "a client without TLS is refused")


def one_pod_grows_to_four(release):
    with release.load(1):
        release.upgrade({"replicas": 4})


def backup_job_runs_on_its_schedule_and_is_verified(release):
    check("is complete" in release.run_job("backup"), "the first snapshot is complete")
    release.write(100)
    release.upgrade({"backup.schedule": "* * * * *"})
    release.wait(
        lambda: any("complete: an increment" in read_text(pod.log) for pod in release.pods("backup").values()),
        "the CronJob controller runs the job, which adds an increment",
    )
    release.upgrade({"backup.schedule": ""})
    check("is intact" in release.run_job("verify"), "the backup is intact")


def restore_job_fills_a_second_release_of_two_pods(release):
    second = Release(
        release.kubelet, "ringfort-restored", {"replicas": 2, "config.partitions": 64, **BACKUP, "backup.schedule": ""}
    )
    second.upgrade({})
    second.run_job("restore")
    second.acknowledged = release.acknowledged
    second.check_data()
    second.upgrade({"backup.location": "/backup/second"})
    check("is complete" in second.run_job("backup"), "the user of the backup works after a restore")
    second.uninstall()


def pods_with_instances_leave_and_return(release):
    with release.load():
        release.upgrade({"replicas": 3}, "--set=scaleDown.to=6")
        release.upgrade({"replicas": 4})


def one_upgrade_lowers_replicas_and_instances(release):
    release.check_refusal(release.try_upgrade({"instances": 1}), "`instances=2`", "scale-down")
    release.upgrade({"replicas": 3, "instances": 1}, "--set=scaleDown.to=3")
    release.check_data()


def client_certificates_can_be_required(release):
    with release.load(), release.one_pod_at_a_time():
        release.upgrade({"tls.authClients": "true"})
    anonymous = ssl._create_unverified_context()
    with contextlib.suppress(OSError), Connection(6379, 60, anonymous, release.pod(0).address) as connection:
        raise Failed(f"a client without a certificate got {connection.call('PING')}")


def forced_scale_down_to_one_pod_is_reversible(release):
    release.upgrade({"replicas": 1, "scaleDown.force": "true"}, "--set=scaleDown.to=1")
    release.check_data()
    release.upgrade({"replicas": 3})
    release.check_data()


GROUPS = {
    "values": [
        bad_values_are_refused_with_their_names,
        config_may_be_empty,
        words_that_yaml_takes_for_booleans_keep_their_meaning,
        thirty_pods_with_every_feature_pass_the_api_server,
        network_policy_admits_only_those_who_need_a_port,
    ],
    "scale": [
        previous_chart_and_program_are_installed,
        upgrade_can_reuse_the_previous_values,
        rollback_returns_to_the_previous_release,
        second_upgrade_is_finalized,
        late_rollback_stops_one_pod_until_it_is_undone,
        backup_user_can_do_nothing_else,
        restore_job_names_the_snapshot_before_an_accident,
        update_with_the_old_values_removes_no_member,
        rendered_chart_removes_no_member,
        permission_to_scale_down_counts_only_once,
    ],
    "zones": [
        installation_forms_a_cluster_with_zones_as_racks,
        rolling_update_under_load_stops_one_pod_at_a_time,
        second_concurrent_eviction_is_refused,
        scaling_up_restarts_no_pod,
        scaling_down_takes_one_step,
        rollback_scales_up_again_on_the_old_volumes,
        scaling_below_n_is_refused_and_changes_nothing,
        interrupted_scale_down_can_be_repeated,
        first_pod_rebuilds_a_lost_volume,
        bad_option_stops_one_pod_until_a_rollback,
        reinstallation_finds_the_data_and_the_password,
    ],
    "tls": [
        one_pod_serves_with_tls_and_two_instances,
        one_pod_grows_to_four,
        backup_job_runs_on_its_schedule_and_is_verified,
        restore_job_fills_a_second_release_of_two_pods,
        pods_with_instances_leave_and_return,
        one_upgrade_lowers_replicas_and_instances,
        client_certificates_can_be_required,
        forced_scale_down_to_one_pod_is_reversible,
    ],
}


def run_group(kubelet, group, passed):
    """Append the claims that pass to `passed`."""
    release = Release(kubelet, f"ringfort-{group}", {})
    for claim in GROUPS[group]:
        begin = time.monotonic()
        try:
            claim(release)
            check(not kubelet.errors, "the stand-in for the kubelet has failed")
            for pod in list(kubelet.pods.values()):
                check(not LOG_ALARMS.search(read_text(pod.log)), f"{pod.log} reports a bug")
        except Exception as problem:
            logs = "".join(f"--- {pod.log}\n{tail(pod.log, 8)}\n" for pod in release.pods().values())
            print(f"{traceback.format_exc()}{logs}FAILED {claim.__name__}: {problem}", flush=True)
            return
        passed.append(claim)
        print(f"ok {claim.__name__} ({time.monotonic() - begin:.1f} s)", flush=True)


def image_of_program(program, directory):
    """A bare program is added to this machine's files, which have its libraries."""
    image = Image(directory, [pathlib.Path("/")], {"User": "10001:10001", "Entrypoint": ["ringfort"]})
    image.copy_in(program, "/usr/bin/ringfort")
    return image


def make_image(program, bare, scratch):
    """A package gives the image of the Dockerfile."""
    if program.suffix == ".deb":
        return build_image(scratch / "image", bare_debian(bare), program)
    return image_of_program(program, scratch / "image")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("tools", "bare_root", "directory"):
        parser.add_argument(name, type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--program", type=pathlib.Path, required=True, help="the program, or a Debian package")
    parser.add_argument("--only", nargs="+", choices=GROUPS, default=list(GROUPS), metavar="GROUP")
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    check(
        os.geteuid() == 0 and ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0, "this test needs root, to mount file systems"
    )
    os.umask(0o022)
    if "scale" in given.only:
        built(PREVIOUS)  # Later, the build would take the CPU from the other groups.
    shutil.rmtree(given.directory, ignore_errors=True)
    scratch = given.directory / "scratch"
    scratch.mkdir(parents=True)
    run(["mount", "--make-rprivate", "/"])
    run(["mount", "-t", "tmpfs", "scratch", scratch])  # The layers of an overlay must not contain each other.
    print("Preparing the image and the control plane.", flush=True)
    image = make_image(given.program, given.bare_root, scratch)
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, given.directory / "volumes", ignore_errors=True)
        lab = stack.enter_context(contextlib.closing(Lab(0)))
        api = stack.enter_context(
            contextlib.closing(ControlPlane(given.tools, scratch / "control", given.directory, SWITCH))
        )
        print(
            f"Kubernetes {api.call('GET', '/version')['gitVersion']}, Helm {api.run('helm', 'version', '--short').strip()}",
            flush=True,
        )
        api.run(
            "kubectl",
            "label",
            "namespace",
            "default",
            *(f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")),
        )
        kubelet = stack.enter_context(contextlib.closing(Kubelet(api, lab, image, MACHINES, given.directory, scratch)))
        passed = []
        threads = [
            threading.Thread(target=run_group, args=[kubelet, group, passed], daemon=True) for group in given.only
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    return len(passed), sum(len(GROUPS[group]) for group in given.only) - len(passed)


if __name__ == "__main__":
    try:
        result = main()
    except (Failed, OSError, subprocess.SubprocessError) as failure:
        traceback.print_exc(file=sys.stdout)
        print(f"FAILED: {failure}")
        result = 0, 1
    print("%d passed, %d failed" % result)
    sys.exit(result[1] > 0)
