"""Hosts that run several members under one service: three hosts of two members, and a fourth that joins and leaves."""

import contextlib
import json
import os
import signal
import socket
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import exit_of, read_text, run, tail
from chaos.support.resp import Connection, served
from chaos.support.waiting import START_S, wait_until
from tests.support.cases import arguments, main, run_steps

KEYS = [f"key:{i}" for i in range(200)]


class Host(Node):
    """One service, which is started as systemd does it."""

    def __init__(self, root, name):
        super().__init__(name, f"{root}/{name}.log")
        self.port = reserve_ports()
        self.directory = f"{root}/{name}"
        self.inbox = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.inbox.bind(f"{self.directory}.notify")
        self.options = [
            "--node-name",
            name,
            "--data-dir",
            self.directory,
            "--partitions",
            "32",
            "--memory-bytes",
            "512mb",
            "--requirepass",
            "secret",
            "--secret-file",
            f"{root}/secret",
            "--client-listen",
            f"127.0.0.1:{self.port}",
            "--cluster-listen",
            f"127.0.0.1:{self.port + 100}",
            "--peer-listen",
            f"127.0.0.1:{self.port + 1000}",
        ]

    def command(self, instances, *subcommand):
        return [arguments().ringfort, *(subcommand or ["server"]), *self.options, "--instances", str(instances)]

    def start(self, instances, *subcommand):
        self.inbox.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            while self.inbox.recv(4096):
                pass
        self.launch(
            self.command(instances, *subcommand), env={**os.environ, "NOTIFY_SOCKET": f"{self.directory}.notify"}
        )

    def expect(self, text):
        """Wait for a notification that contains `text`."""
        self.inbox.settimeout(START_S)
        while text not in self.inbox.recv(4096).decode():
            pass

    def connect(self, member=None):
        """Connect to the shared port, or to that of one member."""
        connection = Connection(self.port if member is None else self.port + 1 + member)
        check_equal(connection.call("AUTH", "secret"), "OK", "AUTH")
        return connection

    def status(self, member=None):
        with self.connect(member) as connection:
            return json.loads(connection.call("RF.STATUS", "JSON"))

    def member_pid(self, member):
        with self.connect(member) as connection:
            return int(connection.info("server")["process_id"])

    def cli(self, *words, **more):
        return run([arguments().ringfort, *words, "-p", str(self.port)], **more)

    def answering(self):
        """Return the names of the members that accept 40 connections to the shared port."""
        with contextlib.suppress(OSError):
            return {self.status()["node"] for _ in range(40)}


def has_ended(pid):
    return read_text(f"/proc/{pid}/stat").rpartition(")")[2].split()[:1] in ([], ["Z"])


def wait_members(host, names):
    def is_settled():
        status = host.status()
        return (
            {member["name"] for member in status["members"]} == set(names.split())
            and status["ready"]
            and status["partitions_under_replicated"] == 0
            and all(member["state"] in ("live", "self") for member in status["members"])
            and status["copies_left"] + status["partitions_moving"] == 0
        )

    wait_until(is_settled, f"the members are {names}")


def check_keys(host):
    """Check that all keys can be read, and that the replicas of each are on three hosts."""
    with host.connect() as connection:
        for key in KEYS:
            check_equal(served(connection, "GET", key), key.encode(), key)
        for key in KEYS[:50]:
            check_equal(len({name.split("+")[0] for name in connection.explain(key)}), 3, f"the hosts of {key}")


def the_shared_port_says_why_nobody_serves(a, b, c, _):
    a.start(2)
    wait_until(lambda: a.answering() == {"a"}, "the first member answers")
    check("waiting for members" in a.cli("status", check_status=False), "the reason is shown")
    a.expect("0 of 2 members are ready")
    b.start(2)
    c.start(1)
    for host in (a, b):
        host.expect("READY=1\nSTATUS=2 members")
    wait_members(a, "a a+1 b b+1 c")


def a_node_keeps_its_data_when_it_gains_a_member(a, _, c, __):
    with a.connect() as connection:
        for key in KEYS:
            served(connection, "SET", key, key)
    c.terminate()
    c.start(2)
    c.expect("READY=1\nSTATUS=2 members")
    wait_members(a, "a a+1 b b+1 c c+1")
    check_equal(read_text(c.log).count(" c started with an empty store"), 1, "the empty starts of the first member")
    check_keys(c)


def the_members_share_a_port_and_the_memory(a, *_):
    check_equal(a.answering(), {"a", "a+1"}, "the members on the shared port")
    check_equal([a.status(member)["node"] for member in (0, 1)], ["a", "a+1"], "the members on their own ports")
    with a.connect(1) as connection:
        check_equal(connection.call("CONFIG", "GET", "memory-bytes")[1], b"256mb", "the memory of a member")
    status, output = exit_of(a.command(2) + ["--data-dir", f"{a.directory}-second"])
    check(status == 1 and f"127.0.0.1:{a.port}, which 2 instances need" in output, f"a second service: {output}")


def status_has_a_line_per_host(a, b, *_):
    lines = [line.split() for line in a.cli("status").splitlines()]
    check(["b", "live", "2", "of", "2", f"127.0.0.1:{b.port}", "-", "1", "32"] in lines, f"the line of b in {lines}")


def a_backup_through_the_shared_port_has_all_keys(a, *_):
    output = a.cli("backup", f"{a.directory}.backup")
    check(f"{len(KEYS)} keys" in output, output)


def repair_and_compact_cover_every_member_of_the_host(a, *_):
    for subcommand in ("repair", "compact"):
        output = a.cli(subcommand)
        check(all(f"127.0.0.1:{a.port + 1 + member}" in output for member in (0, 1)), output)
    check_equal(a.cli("repair", "--slot-of", KEYS[0]).count("is scrubbing"), 1, "the members that store a key")


def a_killed_member_is_started_again(a, b, *_):
    pid = b.member_pid(1)
    os.kill(pid, signal.SIGKILL)
    b.expect("1 of 2 members are ready; b+1: was killed by signal 9")
    b.expect("READY=1")
    check(b.member_pid(1) != pid, "there is a new process")
    wait_members(a, "a a+1 b b+1 c c+1")


def a_killed_host_leaves_no_process_and_all_keys_available(a, b, *_):
    pids = [b.member_pid(member) for member in (0, 1)]
    b.kill()
    wait_until(lambda: all(map(has_ended, pids)), "the members end with their service")
    wait_until(
        lambda: not any(member["live"] for member in a.status(0)["members"] if member["host"] == "b"), "b is down"
    )
    wait_until(lambda: any("start it" in alert["text"] for alert in a.status(0)["alerts"]), "the port of b is closed")
    down = [alert["text"] for alert in a.status(0)["alerts"] if alert["kind"] == "member_down"]
    check(len(down) == 1 and "`ringfort replace b " in down[0], f"one alert for the host: {down}")
    check_keys(a)
    with a.connect(1) as connection:
        check_equal(connection.call("ACL", "SETUSER", "app"), "OK", "a change of users with two of three hosts")
    b.start(2)
    b.expect("READY=1")
    wait_members(a, "a a+1 b b+1 c c+1")


def a_host_joins_and_leaves_under_its_name(a, _, __, d):
    check("fewer than n hosts" in a.cli("leave", "b", check_status=False), "the third host cannot leave")
    join = ("join", f"127.0.0.1:{a.port}")
    check("d+1" in run(d.command(2, *join) + ["--plan"]), "the plan has both members")
    d.start(2, *join)
    d.expect("READY=1")
    wait_members(a, "a a+1 b b+1 c c+1 d d+1")
    check_keys(d)
    a.cli("rebalance", "d=2")
    check_equal([member["weight"] for member in a.status()["members"] if member["host"] == "d"], [2, 2], "the weights")
    check("d has left the cluster" in d.cli("leave", "d"), "the host itself reports the end")
    d.wait_end()
    wait_members(a, "a a+1 b b+1 c c+1")
    check_keys(a)


def the_members_of_a_former_host_are_not_restarted(a, _, __, d):
    command = d.command(2, "join", f"127.0.0.1:{a.port}")
    status, output = exit_of(command)
    check(
        status == 2 and "d+1 has left the cluster and is not started" in output, f"systemd must not try again: {output}"
    )
    os.unlink(f"{d.directory}/instance-1/store/left")  # As if the member had been down when it left.
    status, output = exit_of(command)
    check(status == 0 and output.count("'d+1' has left this cluster") == 1, f"the member is started once: {output}")


def a_member_with_data_cannot_be_left_out(a, _, c, __):
    c.terminate()
    status, output = exit_of(c.command(1))
    check(status == 2 and "`ringfort leave c+1`" in output, f"a lower number: {output}")
    c.start("auto")  # The memory is too small for two members.
    c.expect("READY=1\nSTATUS=2 members")
    a.cli("leave", "c+1")
    c.expect("READY=1\nSTATUS=1 members")
    with c.connect() as connection, contextlib.suppress(ConnectionError):
        connection.call("SHUTDOWN")
    c.wait_end()
    c.start(1)
    c.expect("READY=1")
    check_keys(c)


def a_service_that_is_not_admitted_gives_up(a, _, __, d):
    status, output = exit_of(
        d.command(2, "replace", "nobody", "e", f"127.0.0.1:{a.port}") + ["--data-dir", f"{d.directory}-refused"]
    )
    check(status == 1 and "no member of this host can start" in output, output)


def body():
    os.environ["REDISCLI_AUTH"] = "secret"
    with tempfile.TemporaryDirectory(prefix="ringfort-e2e-") as root:
        run([arguments().ringfort, "create-secret", f"{root}/secret"])
        hosts = [Host(root, name) for name in "abcd"]
        for host in hosts[:3]:
            host.options += ["--initial-members", ",".join(f"{it.name}@127.0.0.1:{it.port + 1000}" for it in hosts[:3])]
        try:
            run_steps(
                [
                    the_shared_port_says_why_nobody_serves,
                    a_node_keeps_its_data_when_it_gains_a_member,
                    the_members_share_a_port_and_the_memory,
                    status_has_a_line_per_host,
                    a_backup_through_the_shared_port_has_all_keys,
                    repair_and_compact_cover_every_member_of_the_host,
                    a_killed_member_is_started_again,
                    a_killed_host_leaves_no_process_and_all_keys_available,
                    a_host_joins_and_leaves_under_its_name,
                    the_members_of_a_former_host_are_not_restarted,
                    a_member_with_data_cannot_be_left_out,
                    a_service_that_is_not_admitted_gives_up,
                ],
                *hosts,
            )
            for host in hosts[:3]:
                host.terminate()
            for host in hosts:
                host.check_log()
        except Exception:
            print(*(f"--- {host.name}\n{tail(host.log)}" for host in hosts), sep="\n")
            raise
        finally:
            for host in hosts:
                if host.is_running():
                    host.kill()
            for directory, _, files in list(os.walk(root, topdown=False)):
                if "commit-marker" in files:
                    remove_data(directory)


if __name__ == "__main__":
    main(body)
