"""Starts a node with configuration files of the earlier releases.

    python3 -m tests.upgrade.configuration_files RINGFORT

A recording lists the default of each option, its words and the ends of its range. Each of these values starts a node here,
unless its option depends on other options or on the machine. Those options are in DEPLOYMENTS, which must never be edited
to suit a new release.
"""

import collections
import contextlib
import itertools
import pathlib
import re
import tempfile

from chaos.lab import Lab, enter_user_namespace
from chaos.support.checks import check, count
from chaos.support.node import Node
from chaos.support.processes import ROOT, read_text, tail
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases
from tests.support.certificates import Authority

GOLDEN = ROOT / "tests/upgrade/golden"
DEPLOYMENTS = {
    "secured": """
        client-listen = 0.0.0.0:6379
        cluster-listen = 0.0.0.0:6479
        sentinel-listen = 0.0.0.0:26379
        peer-listen = 0.0.0.0:8379
        http-listen = 127.0.0.1:9379
        advertise-client = localhost:6379
        advertise-cluster = localhost:6479
        advertise-sentinel = localhost:26379
        advertise-peer = localhost:8379
        requirepass-file = secret
        secret-file = secret
        accept-secret-file = secret
        tls-cert-file = {cert}
        tls-key-file = {key}
        tls-ca-cert-file = {cert}
        tls-http = yes
    """,
    "open": """
        client-listen = 0.0.0.0:6379
        sentinel-listen = 0.0.0.0:26379
        advertise-client = gateway:30000
        advertise-sentinel = gateway:30001
        allow-open = yes
        users-file = users
        trace-dir = .
    """,
    "quorums": """
        node-name = n1
        rack = eu/r1
        weight = 2
        initial-members = n1@127.0.0.1:8379 rack=eu/r1 weight=2
        peer-address-map = a:8379=b:8379
        n = 1
        r = 1
        w = 1
        consistency = quorum
        sloppy-quorum = yes
        scope = global
        db.0.r = 1
        db.0.w = 1
        db.0.consistency = quorum
        db.0.sloppy-quorum = no
        db.0.scope = region
    """,
    "instances": """
        instances = 2
        sentinel-listen = 127.0.0.1:26379
        http-listen = 127.0.0.1:27378
    """,
    # The default of replica-listen, which is new in 2.2, is 1000 above the port of sentinel-listen.
    "highest-port": "sentinel-listen = 127.0.0.1:65535",
    "below-client-port": "sentinel-listen = 127.0.0.1:5379",
    "below-peer-port": "sentinel-listen = 127.0.0.1:7379",
}
# These would send the node elsewhere, hide its start, or delay its stop by a minute. test_released_formats checks that their
# values are accepted.
OMITTED = {
    "data-dir",
    "join",
    "rejoin-id",
    "replace",
    "log-level",
    "replica-listen",
    "advertise-replica",
    "shutdown-delay-ms",
}
# The upgrade to 3.0 tells the operator to remove these.
REMOVED = re.compile(r"background-min-rate|digest-reads|gossip-(?!probe-ms).*")
STARTED = re.compile(r"serving: member")


class Machine:
    """A directory with the files that the configurations name."""

    def __init__(self, program, directory):
        self.program, self.directory = program, pathlib.Path(directory)
        self.authority = Authority(directory, "authority")
        for name, text in (("secret", "s" * 64), ("users", "user app on >secret ~* +get\n")):
            (self.directory / name).touch(0o600)
            (self.directory / name).write_text(text)

    @contextlib.contextmanager
    def running(self, name, text, instances=1):
        """Run a node with the configuration `text`, and yield its log once it serves. A name keeps its data directory."""
        text = text.format(cert=self.authority.cert, key=self.authority.key)
        path, log = self.directory / f"{name}.conf", self.directory / f"{name}.log"
        path.write_text("".join(f"{line.strip()}\n" for line in [f"data-dir = {name}", *text.splitlines()]))
        log.unlink(missing_ok=True)
        node = Node(name, log)
        node.launch([self.program, "server", "-c", path], cwd=self.directory)
        try:
            wait_until(
                lambda: node.check_alive() or len(STARTED.findall(read_text(log))) >= instances,
                lambda: f"a node starts with\n{text}\n{tail(log)}",
            )
            yield read_text(log)
        finally:
            if node.is_running():
                node.terminate()
        node.check_log()


def recorded_values():
    """Return the values of each option in the recordings from 2.0 on."""
    values = collections.defaultdict(list)
    for path in sorted(GOLDEN.glob("[!1]*/ringfort.conf")):
        for option, value in (line.split(" = ") for line in path.read_text().splitlines()):
            if value not in values[option]:
                values[option].append(value)
    return values


def each_recorded_value_starts_a_node(machine):
    """The first file has the first value of every option, which is its default, and so on."""
    dependent = OMITTED | set(re.findall(r"(\S+) = ", "\n".join(DEPLOYMENTS.values())))
    columns = [
        [f"{option} = {value}" for value in values]
        for option, values in recorded_values().items()
        if option not in dependent and not REMOVED.fullmatch(option)
    ]
    for number, row in enumerate(itertools.zip_longest(*columns)):
        lines = list(filter(None, row))
        with machine.running(f"values-{number}", "\n".join(lines)):
            count("upgrade_option_values", len(lines))


def each_deployment_starts_a_node(machine):
    for name, text in DEPLOYMENTS.items():
        with machine.running(name, text, instances=2 if name == "instances" else 1) as log:
            check("cannot be opened" not in log, log)


def an_upgraded_node_leaves_its_neighbours_port_alone(machine):
    """The first node is upgraded while the second runs. After a reboot, the first happens to start earlier."""
    first = "client-listen = 127.0.0.1:6379\nsentinel-listen = 127.0.0.1:26379"
    second = "client-listen = 127.0.0.1:7379\nsentinel-listen = 127.0.0.1:27379"
    with machine.running("second", second), machine.running("first", first) as log:
        check("replica-listen 127.0.0.1:27379 cannot be opened" in log, log)
    with machine.running("first", first) as log, machine.running("second", second):
        check("replica-listen 127.0.0.1:27379 was in use" in log, log)


def body():
    program = pathlib.Path(arguments().ringfort).resolve()
    with contextlib.closing(Lab(0)), tempfile.TemporaryDirectory(prefix="ringfort-configuration-") as directory:
        run_cases(
            [
                each_recorded_value_starts_a_node,
                each_deployment_starts_a_node,
                an_upgraded_node_leaves_its_neighbours_port_alone,
            ],
            Machine(program, directory),
        )


if __name__ == "__main__":
    enter_user_namespace()
    main(body)
