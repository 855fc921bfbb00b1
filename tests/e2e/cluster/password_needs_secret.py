"""A password protects the peer port too: nodes that have one and other members need a secret."""

import contextlib
import os
import socket
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import exit_of, read_text, run
from chaos.support.resp import Connection, Error, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

PASSWORD = "hunter2"
WITH_PASSWORD = ("--requirepass", PASSWORD)


class Server(Node):
    def __init__(self, root, name):
        super().__init__(name, f"{root}/{name}.log")
        self.port, self.directory = reserve_ports(), f"{root}/{name}"

    def command(self, *more):
        return [
            *(arguments().ringfort, "server", "--node-name", self.name, "--data-dir", self.directory),
            *("--client-listen", f"127.0.0.1:{self.port}", "--peer-listen", f"127.0.0.1:{self.port + 1000}"),
            *("--partitions", "8", "--memory-bytes", "512mb", *more),
        ]

    def call(self, *command):
        with Connection(self.port) as connection:
            connection.call("AUTH", PASSWORD)
            return served(connection, *command)

    def wait_members(self, count):
        def has_them():
            self.check_alive()
            with contextlib.suppress(OSError), Connection(self.port) as connection:
                connection.call("AUTH", PASSWORD)
                return all(text in str(connection.call("INFO")) for text in (f"members_live:{count}", "ready:1"))

        wait_until(has_them, f"{self.name} has {count} members")

    def is_refused(self, status, *more):
        actual, output = exit_of(self.command(*more), 60)
        check(actual == status and "without secret-file" in output, f"status {actual}: {output}")

    def joining(self):
        return "--join", f"127.0.0.1:{self.port}"


@contextlib.contextmanager
def servers():
    with tempfile.TemporaryDirectory(prefix="ringfort-e2e-") as root:
        pair = Server(root, "a"), Server(root, "b")
        try:
            yield pair
        finally:
            for server in pair:
                if server.is_running():
                    server.terminate()
                remove_data(server.directory)
        for server in pair:
            server.check_log()


def a_configuration_with_members_is_refused():
    with servers() as (a, b):
        members = ("--initial-members", f"a@127.0.0.1:{a.port + 1000},b@127.0.0.1:{b.port + 1000}")
        with open(users := f"{a.directory}.users", "w", encoding="ascii") as file:
            file.write("user default off\n")
        for others in members, b.joining():
            a.is_refused(2, *others, *WITH_PASSWORD)
            a.is_refused(2, *others, "--users-file", users)
            run(a.command(*others, *WITH_PASSWORD, "--allow-open", "yes", "--check"))
        a.is_refused(2, *members, *WITH_PASSWORD, "--allow-open", "http")
        with open(users, "w", encoding="ascii") as file:
            file.write("user app on >other +@all\n")
        run(a.command(*members, "--users-file", users, "--check"))


def a_lone_node_admits_no_peer():
    for at_run_time in False, True:
        with servers() as (a, b):
            a.launch(a.command(*([] if at_run_time else WITH_PASSWORD)))
            a.wait_members(1)
            check_equal(a.call("CONFIG", "SET", "requirepass", PASSWORD), "OK", "a lone node takes a password")
            b.is_refused(1, *a.joining())
            a.terminate()
            a.launch(a.command())
            a.wait_members(1)
            b.is_refused(1, *a.joining())
            with socket.socket() as probe:
                check(probe.connect_ex(("127.0.0.1", a.port + 1000)) != 0, "the peer port is closed")


def a_cluster_takes_a_password_only_with_a_secret():
    with servers() as (a, b):
        a.launch(a.command())
        b.launch(b.command(*a.joining()))
        b.wait_members(2)
        with Connection(a.port) as connection:
            for line in (
                f"CONFIG SET slowlog-max-len 7 requirepass {PASSWORD}",
                f"ACL SETUSER default >{PASSWORD}",
                "ACL SETUSER default off",
                "ACL SETUSER default reset",
            ):
                reply = connection.call(*line.split())
                check(isinstance(reply, Error) and "without secret-file" in reply, f"{line}: {reply}")
            check(connection.call("CONFIG", "GET", "slowlog-max-len")[1] != b"7", "a refusal changes nothing")
        for line in "ACL SETUSER app on >other", "ACL SETUSER default -flushall", "ACL SETUSER default >a nopass":
            check_equal(a.call(*line.split()), "OK", line)
        a.terminate()
        a.is_refused(2, *WITH_PASSWORD)  # Only its store names the other member.

        a.launch(a.command("--allow-open", "yes"))
        a.wait_members(2)
        check_equal(a.call("CONFIG", "SET", "requirepass", PASSWORD), "OK", "allow-open accepts the risk")
        wait_until(lambda: "will not start again" in read_text(b.log), "the other member warns")
        b.wait_members(2)
        b.terminate()
        b.is_refused(2)  # Only its store has the password.
        remove_data(b.directory)
        b.is_refused(2, *a.joining())  # Only the other member has the password.

        a.terminate()
        run([arguments().ringfort, "create-secret", secret := f"{a.directory}.secret"])
        a.launch(a.command("--secret-file", secret))
        b.launch(b.command("--secret-file", secret, *a.joining()))
        b.wait_members(2)


def a_host_draws_a_secret_for_its_instances():
    with servers() as (a, b):
        for _ in range(2):
            a.launch(a.command("--instances", "2", *WITH_PASSWORD))
            a.wait_members(2)
            check_equal(a.call("CONFIG", "SET", "requirepass", PASSWORD), "OK", "CONFIG SET")
            b.is_refused(1, *a.joining())
            with socket.create_connection(("127.0.0.1", a.port + 1000), 60) as plain:
                plain.sendall(b"no TLS\r\n" * 8)
                wait_until(lambda: "does not use TLS" in read_text(a.log), "the peer port needs the secret")
            a.terminate()


def the_demo_creates_a_secret():
    with Cluster(arguments().ringfort, 2, {"requirepass": PASSWORD, "partitions": 8}) as cluster:
        secret = os.path.join(cluster.directory, "secret")
        check_equal(os.stat(secret).st_mode & 0o777, 0o600, "the mode of the secret")
        check(secret in read_text(cluster.output), "the demo names the secret")
        for node in cluster:
            check(f"secret-file = {secret}\n" in read_text(node.configuration), f"{node.name} has it")


def body():
    os.environ["REDISCLI_AUTH"] = PASSWORD
    run_cases(
        [
            a_configuration_with_members_is_refused,
            a_lone_node_admits_no_peer,
            a_cluster_takes_a_password_only_with_a_secret,
            a_host_draws_a_secret_for_its_instances,
            the_demo_creates_a_secret,
        ]
    )


if __name__ == "__main__":
    main(body)
