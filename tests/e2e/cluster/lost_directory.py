"""A member that has lost its data directory rejoins or exits, but creates no cluster while the others dial it.

The wait for those dials is longer here than any delay of a busy machine. Transcripts test its length.
"""

import contextlib
import socket
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, run, tail
from chaos.support.resp import Connection, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

NO_WAIT, LONG_WAIT = ("--founding-wait-ms", "0"), ("--founding-wait-ms", "600000")


class Member(Node):
    def __init__(self, root, name):
        super().__init__(name, f"{root}/{name}.log")
        self.port, self.directory, self.secret = reserve_ports(), f"{root}/{name}", f"{root}/secret"
        self.password = None
        self.client, self.peer = f"127.0.0.1:{self.port}", f"127.0.0.1:{self.port + 1000}"

    def start(self, *words, has_secret=True):
        """Start with a new log. Options in `words` override the usual ones."""
        first = next((at for at, word in enumerate(words) if word.startswith("--")), len(words))
        with open(self.log, "wb"):
            pass
        self.launch(
            [
                *(arguments().ringfort, *words[:first], "--node-name", self.name, "--data-dir", self.directory),
                *("--client-listen", self.client, "--peer-listen", self.peer),
                *("--partitions", "8", "--memory-bytes", "256mb", *LONG_WAIT),
                *(("--secret-file", self.secret) if has_secret else ()),
                *words[first:],
            ]
        )

    def wipe(self):
        if self.is_running():
            self.kill()
        self.check_log()
        remove_data(self.directory)

    def connect(self):
        connection = Connection(self.port)
        if self.password is not None:
            connection.call("AUTH", "default", self.password)
        return connection

    def info(self):
        self.check_alive()
        with contextlib.suppress(OSError), self.connect() as connection:
            return connection.info()
        return {}

    def wait_ready(self, count):
        wanted = {"ready": "1", "members": str(count), "members_live": str(count), "copies_left": "0"}
        wait_until(lambda: wanted.items() <= self.info().items(), lambda: f"{self.name} is ready:\n{tail(self.log)}")

    def call(self, *command):
        with self.connect() as connection:
            return served(connection, *command)

    def has_the_data(self, count):
        self.wait_ready(count)
        check_equal(self.call("GET", "key"), b"value", f"what {self.name} reads")

    def refuses(self, reason):
        self.wait_end(status=2)
        for text in reason, "ringfort join ", "To create a new cluster on purpose":
            check(text in read_text(self.log), f"the log has '{text}':\n{tail(self.log)}")
        self.wipe()


def founders(*members):
    return "--initial-members", ",".join(f"{member.name}@{member.peer}" for member in members)


def an_initial_member_rejoins_without_the_list(a, b, c, d):
    for member in a, b, c:
        member.start("server", *founders(a, b, c), *NO_WAIT)
    a.wait_ready(3)
    a.call("SET", "key", "value")
    c.wipe()
    c.start("server")
    c.has_the_data(3)
    c.terminate()
    c.start("server")
    c.has_the_data(3)


def a_joined_node_rejoins(a, b, c, d):
    d.start("join", a.client)
    d.has_the_data(4)
    check("Always restart this node with the same command" in read_text(d.log), tail(d.log))
    d.wipe()
    d.start("server")
    d.has_the_data(4)


def a_node_that_is_not_that_member_exits(a, b, c, d):
    d.wipe()
    d.start("server", "--node-name", "stranger")
    d.refuses("no member named 'stranger'")
    check_equal(a.info()["members"], "4", "the number of members")
    d.start("server", "--initial-members", f"d@{d.peer},e@127.0.0.1:1", "--cluster-name", "other", *NO_WAIT)
    d.refuses("it has another cluster-name")
    d.start("server", "--initial-members", f"d@{d.peer},e@127.0.0.1:1", *NO_WAIT, has_secret=False)
    d.refuses("this node has no secret-file")


def only_a_process_with_the_secret_counts(a, b, c, d):
    run([arguments().ringfort, "create-secret", other := f"{d.secret}-other"])
    d.start("server", "--secret-file", other, "--founding-wait-ms", "9000")
    wait_until(lambda: "same secret-file" in read_text(d.log), "the members dial it")
    d.wait_ready(1)
    check("cluster_split" not in d.call("RF.STATUS", "JSON").decode(), "there is no alert")
    d.wipe()


def a_node_that_cannot_listen_creates_no_cluster(a, b, c, d):
    with socket.create_server(("127.0.0.1", d.port + 1000)):
        d.start("server")
        d.wait_end(status=1)
    check("cannot be opened" in read_text(d.log), tail(d.log))
    d.wipe()


def the_command_of_a_replacement_stays_safe(a, b, c, d):
    command = "replace", "d", "e", a.client, "--node-name", "e", "--peer-listen", f"127.0.0.1:{d.port + 1001}", *NO_WAIT
    d.start(*command)
    d.has_the_data(4)
    d.wipe()
    a.terminate()
    d.start(*command)
    wait_until(lambda: "still waiting for" in read_text(d.log), "it waits while its contact is away")
    a.start("server")
    d.has_the_data(4)


def a_former_initial_member_rejoins_under_its_reused_name(a, b, c, d):
    run([arguments().ringfort, "leave", "-p", str(a.port), "b"], 120)
    b.wait_end()
    b.wipe()
    b.start("join", a.client)
    b.has_the_data(4)
    b.wipe()
    b.start("server", *founders(a, b, c))
    b.has_the_data(4)


def a_member_rejoins_without_the_password_that_a_command_has_set(a, b, c, d):
    a.call("CONFIG", "SET", "requirepass", "new")
    for member in a, b, c, d:
        member.password = "new"
    for words in ("server",), ("server", "--requirepass", "old"), ("join", a.client):
        b.wipe()
        b.start(*words)
        b.has_the_data(4)
    b.wipe()
    b.start("server", "--node-name", "stranger")
    b.refuses("NOAUTH")
    check_equal(a.info()["members"], "4", "the number of members")
    with Connection(a.port) as connection:
        for proof in (), ("PROOF", ""), ("PROOF", "0" * 64):
            reply = connection.call("RF.JOIN", "b", b.peer, "", "1", *proof, "FOLLOW")
            check("NOAUTH" in str(reply), f"a request without the secret is refused: {reply}")


def a_new_host_with_instances_stops_as_a_whole(a, b, c, d):
    for member in a, c, d:
        member.pause()
    b.password = None
    b.start("server", "--instances", "2", *NO_WAIT)
    b.wait_ready(2)
    for member in a, c, d:
        member.resume()
    b.wait_end(status=1)
    check("knows this node as a member" in read_text(b.log), tail(b.log))


def body():
    with tempfile.TemporaryDirectory(prefix="ringfort-e2e-") as root:
        run([arguments().ringfort, "create-secret", f"{root}/secret"])
        members = [Member(root, name) for name in "abcd"]
        try:
            run_steps(
                [
                    an_initial_member_rejoins_without_the_list,
                    a_joined_node_rejoins,
                    a_node_that_is_not_that_member_exits,
                    only_a_process_with_the_secret_counts,
                    a_node_that_cannot_listen_creates_no_cluster,
                    the_command_of_a_replacement_stays_safe,
                    a_former_initial_member_rejoins_under_its_reused_name,
                    a_member_rejoins_without_the_password_that_a_command_has_set,
                    a_new_host_with_instances_stops_as_a_whole,
                ],
                *members,
            )
        finally:
            for member in members:
                member.wipe()


if __name__ == "__main__":
    main(body)
