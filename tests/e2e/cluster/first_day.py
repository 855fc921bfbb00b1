"""Tests the mistakes of a first deployment, on machines in network namespaces: loopback addresses, a boot without the
data volumes, and the configurations that `ringfort server --check` refuses.
"""

import contextlib
import json
import pathlib
import re
import tempfile

from chaos.lab import Lab, enter_user_namespace
from chaos.support.checks import check, check_equal
from chaos.support.node import Node, remove_data
from chaos.support.processes import ROOT, exit_of, read_text, run
from chaos.support.resp import Connection, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases, run_steps
from tests.support.certificates import Authority

REFUSAL = "refusing to create a new, empty cluster"


class Machine(Node):
    """A machine whose /etc/hosts gives its own name the address 127.0.1.1, as Debian's does."""

    def __init__(self, lab, root, index):
        self.address, self.root = lab.address(index), root / f"n{index + 1}"
        super().__init__(self.root.name, self.root / "log")
        self.data, self.membership_file = self.root / "data", self.root / "host/member"
        self.root.mkdir()
        (self.root / "hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {self.name}\n")
        script = f'mount --bind {self.root}/hosts /etc/hosts && exec "$0" "$@"'
        self.prefix = [*lab.spaces[index].prefix(), "unshare", "--mount", "sh", "-c", script]
        self.members = ",".join(f"n{i + 1}@{lab.address(i)}:8379" for i in range(3))

    def command(self, *more):
        """Return the command line of a correct node, whose options `more` overrides."""
        options = {
            "node-name": self.name,
            "data-dir": self.data,
            "membership-file": self.membership_file,
            "client-listen": f"{self.address}:6379",
            "peer-listen": f"{self.address}:8379",
            "allow-open": "yes",
            "partitions": 16,
        }
        words = [f"--{key}={value}" for key, value in options.items()]
        return [*self.prefix, arguments().ringfort, "server", *words, *map(str, more)]

    def start(self, *more):
        self.log.unlink(missing_ok=True)
        self.launch(self.command(*more))

    def start_founder(self, *more):
        self.start("--initial-members", self.members, *more)

    def wait_log(self, text):
        wait_until(lambda: text in read_text(self.log), lambda: f"{self.name} logs '{text}':\n{read_text(self.log)}")

    def wait_ready(self):
        run([arguments().ringfort, "status", "-h", self.address, "--wait", "60"], 90)

    def call(self, *words):
        with Connection(6379, host=self.address) as connection:
            return served(connection, *words)

    def end(self):
        if self.is_running():
            self.terminate()
        self.check_log()

    def unmount(self):
        self.data.rename(self.root / "volume")

    def mount(self):
        remove_data(self.data)
        (self.root / "volume").rename(self.data)


def files_of(directory):
    return {path: (path.stat().st_size, path.stat().st_mtime_ns) for path in [directory, *directory.rglob("*")]}


def expect(command, status, pattern):
    code, output = exit_of(command)
    check(code == status and re.search(pattern, output), f"{command[-4:]} exits with {code}: {output}")


def expect_refusal(machines):
    for machine in machines:
        machine.wait_end(status=2)
        last = read_text(machine.log).partition(REFUSAL)[2]
        check("Mount the data volume" in last and f"delete {machine.membership_file}" in last, read_text(machine.log))


def a_founder_with_a_loopback_address_does_not_start(machines):
    n1 = machines[0]
    for options, pattern in (
        (["--peer-listen", "127.0.0.1:8379"], "peer-listen 127.0.0.1:8379 is a loopback"),
        (["--peer-listen", "localhost:8379"], "peer-listen localhost:8379 is a loopback"),
        (["--advertise-peer", "[::1]:8379"], "advertise-peer .* is a loopback"),
        (["--peer-listen", "n1:8379"], "resolves to the loopback address 127.0.1.1.*/etc/hosts"),
        (["--peer-listen", "n1:8379", "--advertise-peer", f"{n1.address}:8379"], "peer-listen n1:8379 resolves"),
        (["--peer-listen", "0.0.0.0:8379", "--advertise-peer", "n1:8379"], "advertise-peer n1:8379 resolves"),
        (["--client-listen", "n1:6379"], "client-listen n1:6379 resolves"),
        (["--advertise-client", "127.0.0.1:6379"], "advertise-client 127.0.0.1:6379 is a loopback"),
    ):
        expect(n1.command("--initial-members", n1.members, *options), 2, pattern)
    check(not n1.data.exists(), "a refused node creates no data directory")


def deliberate_loopback_addresses_pass(machines):
    n1, loopback = machines[0], ["--peer-listen", "127.0.0.1:8379"]
    for options, pattern in (
        ([*loopback, "--initial-members", f"n1@127.0.0.1:8379,n2@{n1.address}:8380"], "^the configuration"),
        ([*loopback, "--advertise-peer", f"{n1.address}:8379"], "^the configuration"),
        ([*loopback, "--peer-address-map", f"{machines[1].address}:8379=127.0.0.1:8380"], "^the configuration"),
        (["--client-listen", "127.0.0.1:6379"], "warning: client-listen"),
    ):
        expect(n1.command("--check", "--initial-members", n1.members, *options), 0, pattern)
    expect(n1.command("--check", "--peer-listen", "n1:8379"), 0, "warning: peer-listen n1:8379 resolves")


def a_cluster_that_has_not_formed_leaves_no_evidence(machines):
    n1 = machines[0]
    n1.start_founder()
    n1.wait_log("started with an empty store")
    n1.terminate()
    check(not n1.membership_file.exists(), "the membership file is missing")
    remove_data(n1.data)


def the_first_start_needs_no_further_step(machines):
    for machine in machines[:3]:
        machine.start_founder()
    for machine in machines[:3]:
        machine.wait_ready()
        wait_until(machine.membership_file.exists, "the node creates its membership file")
    machines[0].call("SET", "key", "value")


def a_joiner_with_a_loopback_address_is_not_admitted(machines):
    n1, n4 = machines[0], machines[3]
    join = ["--join", f"{n1.address}:6379"]
    expect(n4.command(*join, "--peer-listen", "127.0.0.1:8379"), 2, "is a loopback")
    expect(n4.command(*join, "--peer-listen", "n4:8379"), 2, "127.0.1.1")
    # This node's contact is on its own machine, and the first address is closed.
    beside = ["--node-name", "n5", "--data-dir", n1.root / "n5", "--client-listen", "off", "--peer-listen", "n1:8380"]
    expect(n1.command(*beside, "--join", f"127.0.0.1:1,{n1.address}:6379"), 1, "other machines.*127.0.1.1")
    remove_data(n1.root / "n5")
    check_equal(len(json.loads(n1.call("RF.STATUS", "JSON"))["members"]), 3, "members")


def a_member_that_returns_with_a_loopback_address_is_refused(machines):
    n1 = machines[0]
    n1.terminate()
    n1.start_founder("--advertise-peer", "127.0.0.1:8379")
    n1.wait_log("advertise-peer 127.0.0.1:8379 is a loopback")
    n1.wait_log("refused this node: it advertises a loopback address")
    check("connected with" not in read_text(n1.log), "n1 has no connection to a member")
    n1.terminate()
    n1.start_founder()
    n1.wait_ready()


def an_empty_node_that_its_peers_know_rebuilds(machines):
    n1 = machines[0]
    n1.terminate()
    remove_data(n1.data)
    n1.start_founder()
    n1.wait_ready()
    check_equal(n1.call("RF.WITH", "R", 3, "GET", "key"), b"value", "the key")


def a_boot_without_the_volumes_creates_no_cluster(machines):
    founders = machines[:3]
    for machine in founders:
        machine.terminate()
        machine.unmount()
    expect(founders[0].command("--check"), 0, "warning: .* check that the data volume is mounted")
    for machine in founders:
        machine.start_founder()
    expect_refusal(founders)


def one_machine_with_the_evidence_suffices(machines):
    n1, n2, n3 = machines[:3]
    for machine in (n1, n2):
        machine.membership_file.unlink()
    for machine in (n1, n2, n3):
        machine.start_founder()
    expect_refusal([n3])
    for machine in (n1, n2):
        machine.terminate()
        check("serving: member" not in read_text(machine.log), f"{machine.name} has not served")


def the_cluster_returns_with_its_volumes(machines):
    for machine in machines[:3]:
        machine.mount()
        machine.start_founder()
    for machine in machines[:3]:
        machine.wait_ready()
        wait_until(machine.membership_file.exists, "a node with data creates its membership file")
    check_equal(machines[0].call("GET", "key"), b"value", "the key")


def a_check_beside_the_running_node_passes(machines):
    expect(machines[0].command("--check", "--initial-members", machines[0].members), 0, "^the configuration of n1 is")
    expect(machines[0].command("--check", "--node-name", "other"), 2, "belongs to node 'n1'")


def a_single_node_creates_a_second_cluster_only_on_purpose(machines):
    n4 = machines[3]
    for options in (["--peer-listen", "off"], ["--instances", 2]):
        n4.start(*options)
        wait_until(n4.membership_file.exists, "the node creates its membership file")
        n4.terminate()
        remove_data(n4.data)
        n4.start(*options)
        expect_refusal([n4])
        n4.membership_file.unlink()


def a_member_with_a_loopback_address_admits_no_other_machine(machines):
    n3, n4 = machines[2:]
    remove_data(n4.data)
    n4.start("--peer-listen", "127.0.0.1:8379")
    n4.wait_ready()
    joiner = ["--data-dir", n3.root / "n5", "--client-listen", "off", "--peer-listen", f"{n3.address}:8380"]
    expect(n3.command(*joiner, "--join", f"{n4.address}:6379"), 1, "that member advertises the loopback address")
    remove_data(n3.root / "n5")
    n4.terminate()


def a_check_finds_each_mistake_and_changes_nothing(machines):
    n4 = machines[3]
    authority = Authority(n4.root, "authority")
    good, expired = authority.issue("good"), authority.issue("expired", days=-1)
    tls = ["--tls-cert-file", good.cert, "--tls-key-file", good.key]
    (n4.root / "secret").write_text("s" * 32)
    (n4.root / "secret").chmod(0o644)
    before = files_of(n4.root)
    expect(n4.command("--check", *tls), 0, "is valid")
    expect(n4.command("--check", "--data-dir", n4.root / "new/data", "--instances", 2), 0, "is valid")
    for options, pattern in (
        (["--max-client", 1], "did you mean"),
        (["--secret-file", n4.root / "secret"], "can be read by others"),
        (["--users-file", n4.root / "secret"], "users-file"),
        ([*tls, "--tls-key-file", expired.key], "expired.key"),
        ([*tls, "--tls-ca-cert-file", n4.root / "missing"], "missing"),
        (["--tls-cert-file", expired.cert, "--tls-key-file", expired.key], "expired.*replace the file"),
        (["--data-dir", n4.root / "secret"], "data-dir: .*Not a directory"),
        (["--membership-file", n4.root / "secret/member"], "membership-file: .*Not a directory"),
        (["--trace-dir", n4.root / "missing"], "trace-dir: .*No such file"),
        (["--http-listen", f"{machines[0].address}:9379"], "http-listen .* is not on this machine"),
        (["--http-listen", "0.0.0.0:6379"], "client-listen .* and http-listen .* need different ports"),
        (["--join", f"{machines[0].address}:6379", "--peer-listen", "n4:8379"], "127.0.1.1"),
    ):
        expect(n4.command("--check", *options), 2, pattern)
    check_equal(files_of(n4.root), before, "the files")


def the_unit_keeps_the_evidence_outside_the_data_directory(_):
    unit = pathlib.Path(ROOT, "packaging/systemd/ringfort.service.in").read_text()
    directory = re.search(r"^Environment=RINGFORT_MEMBERSHIP_FILE=/var/lib/([^/]+)/", unit, re.MULTILINE)[1]
    writable = re.search(r"^StateDirectory=(.*)", unit, re.MULTILINE)[1].split()
    check(directory != "ringfort" and directory in writable, f"the file is in {directory}, of {writable}")


def body():
    enter_user_namespace()
    with contextlib.ExitStack() as stack:
        lab = stack.enter_context(contextlib.closing(Lab(4)))
        root = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ringfort-e2e-")))
        machines = [Machine(lab, root, index) for index in range(4)]
        for machine in machines:
            stack.callback(machine.end)
        run_steps(
            [
                a_founder_with_a_loopback_address_does_not_start,
                deliberate_loopback_addresses_pass,
                a_cluster_that_has_not_formed_leaves_no_evidence,
                the_first_start_needs_no_further_step,
                a_joiner_with_a_loopback_address_is_not_admitted,
                a_member_that_returns_with_a_loopback_address_is_refused,
                an_empty_node_that_its_peers_know_rebuilds,
                a_boot_without_the_volumes_creates_no_cluster,
                one_machine_with_the_evidence_suffices,
                the_cluster_returns_with_its_volumes,
                a_check_beside_the_running_node_passes,
                a_single_node_creates_a_second_cluster_only_on_purpose,
                a_member_with_a_loopback_address_admits_no_other_machine,
            ],
            machines,
        )
        run_cases(
            [a_check_finds_each_mistake_and_changes_nothing, the_unit_keeps_the_evidence_outside_the_data_directory],
            list(machines),
        )


if __name__ == "__main__":
    main(body)
