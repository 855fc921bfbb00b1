"""Tests the cluster secret: nodes that share it form a cluster, and others are rejected with an
explanation.
"""

import os
import re
import select
import socket
import threading

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.node import remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import exit_of, read_text, spawn, stop, tail
from chaos.support.resp import Connection, Error
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

REFUSES_S = 30
KEYS = 200
TOKENS = []  # Session tokens that every node must accept from then on.


def write_file(cluster, name, text):
    path = os.path.join(cluster.root, name)
    with open(os.open(path, os.O_CREAT | os.O_WRONLY | os.O_TRUNC, 0o600), "w", encoding="utf-8") as file:
        file.write(text)
    return path


def nodes_with_one_secret_serve(cluster):
    check("secret-file" in read_text(cluster[0].configuration), "the nodes were given the secret")
    with cluster[0].connect() as connection:
        replies = connection.pipeline([("SET", f"key:{i}", f"value {i}") for i in range(KEYS)])
        check_equal(set(replies), {"OK"}, "replies to SET")
        TOKENS.append(connection.call("RF.SESSION"))
    check_keys(cluster.nodes)


def check_keys(nodes):
    for node in nodes:
        with node.connect() as connection:
            check_equal(
                connection.pipeline([("GET", f"key:{i}") for i in range(KEYS)]),
                [f"value {i}".encode() for i in range(KEYS)],
                f"keys of {node.name}",
            )
            for token in TOKENS:
                check_equal(connection.call("RF.SESSION", token), "OK", f"a session token at {node.name}")


def names_the_secret(node, is_certain):
    """A node without TLS only closes the connection, which can have other causes."""
    _, text = exit_of([node.cluster.binary, "status", "-p", str(node.port)])
    return ("\nwrong_secret: " if is_certain else "secret-file") in text and "`ringfort " not in text


def is_refused(cluster, node, server_options, label):
    """Start a node with a different secret. The others must log a refusal and continue, and it must
    not serve."""
    others = [other for other in cluster if other is not node]
    node.terminate()
    marks = [len(read_text(other.log)) for other in others]
    log = os.path.join(cluster.root, f"{label}.log")
    process = spawn([cluster.binary, "server", *server_options], log)
    try:
        for other, mark in zip(others, marks):
            # The connecting node detects the mismatch first.
            wait_until(
                lambda other=other, mark=mark: "secret" in read_text(other.log)[mark:] or "secret" in read_text(log),
                lambda other=other: f"one of the two reports that secrets differ:\n" f"{tail(other.log)}\n{tail(log)}",
            )
            check_equal(other.live_count(), 2, f"members that {other.name} sees alive")
        for each in cluster:
            wait_until(
                lambda each=each: names_the_secret(each, is_certain=label != "no-secret"),
                f"the status of {each.name} has the cause",
            )
        check(process.poll() is None, f"the node keeps retrying:\n{tail(log)}")
        with node.connect() as connection:
            reply = connection.call("GET", "key:1")
            check(
                isinstance(reply, Error) and reply.word() in ("LOADING", "TRYAGAIN", "CLUSTERDOWN"),
                f"it answers nothing without a quorum: {reply}",
            )
            reply = connection.call("SET", "key:1", "changed")
            check(isinstance(reply, Error), f"it takes nothing: {reply}")
        check_keys(others)
    finally:
        stop(process)
    node.start()
    cluster.wait_all_live()
    check_keys(cluster.nodes)


def another_secret_is_refused(cluster):
    other = write_file(cluster, "other-secret", "not what the others have\n")
    for node in (cluster[2], cluster[0]):
        is_refused(cluster, node, ["-c", node.configuration, "--secret-file", other], f"another-secret-{node.name}")


def a_secret_with_the_same_prefix_is_refused(cluster):
    other = write_file(cluster, "longer-secret", read_text(cluster.secret).strip() + "x\n")
    node = cluster[1]
    is_refused(cluster, node, ["-c", node.configuration, "--secret-file", other], "longer-secret")


def no_secret_is_refused(cluster):
    """The node starts without the secret-file line of its configuration."""
    node = cluster[2]
    text = read_text(node.configuration)
    lines = [line for line in text.splitlines() if not line.startswith("secret-file")]
    path = write_file(cluster, "no-secret.conf", "\n".join(lines) + "\n")
    is_refused(cluster, node, ["-c", path], "no-secret")


def an_unusable_secret_file_prevents_startup(cluster):
    for path in (os.path.join(cluster.root, "no such file"), write_file(cluster, "empty-secret", "")):
        status, output = exit_of(
            [cluster.binary, "server", "-c", cluster[2].configuration, "--secret-file", path], REFUSES_S
        )
        check(status in (1, 2), f"exit status {status}; output: {output}")
        check("secret-file" in output and os.path.basename(path) in output, f"words: {output}")


def the_secret_is_rotated_without_downtime(cluster):
    """Follows docs/operating/security.md: accept the new secret, sign with it, then drop the old
    one."""
    old, new = cluster.secret, write_file(cluster, "new-secret", "what members will know 0123456789\n")
    for used, accepted in ((old, new), (new, old), (new, None)):
        for node in cluster:
            lines = [line for line in read_text(node.configuration).splitlines() if "secret-file" not in line]
            lines += [f"secret-file = {used}"] + ([f"accept-secret-file = {accepted}"] if accepted else [])
            node.terminate()
            with open(node.configuration, "w", encoding="utf-8") as file:
                file.write("\n".join(lines) + "\n")
            node.start()
            node.wait_serving()
            cluster.wait_all_live()  # Nodes with and without the change interoperate.
            check_keys([node])
    cluster.secret = new
    is_refused(cluster, cluster[1], ["-c", cluster[1].configuration, "--secret-file", old], "the-old-secret")


def a_wiped_node_gets_the_token_key_during_a_rotation(cluster):
    """The wiped node signs with another secret than the members that send it the key."""
    node, next_secret = cluster[1], write_file(cluster, "next-secret", "what comes after that 0123456789\n")
    for other in (cluster[0], cluster[2]):
        other.terminate()
        other.start("--accept-secret-file", next_secret)
        other.wait_serving()
    cluster.wait_all_live()
    configuration = read_text(node.configuration)
    node.terminate()
    remove_data(re.search(r"^data-dir *= *(.*)$", configuration, re.M).group(1))
    os.makedirs(node.directory, exist_ok=True)
    with open(node.configuration, "w", encoding="utf-8") as file:
        file.write(configuration)
    node.start("--secret-file", next_secret, "--accept-secret-file", cluster.secret)
    node.wait_serving()
    cluster.wait_all_live()
    check_keys([node])


def a_node_without_the_secret_cannot_join(cluster):
    base = reserve_ports()
    wrong = write_file(cluster, "wrong-secret", "not what the members have\n")
    for secret in (["--secret-file", wrong], []):
        status, output = exit_of(
            [
                cluster.binary,
                "join",
                f"127.0.0.1:{cluster[0].port}",
                "--node-name",
                "n4",
                "--data-dir",
                os.path.join(cluster.root, "n4"),
                "--client-listen",
                f"127.0.0.1:{base}",
                "--peer-listen",
                f"127.0.0.1:{base + 1000}",
                *secret,
            ],
            REFUSES_S,
        )
        check(status != 0 and "secret-file" in output, f"exit status {status}; output: {output}")
    with cluster[0].connect() as connection:
        reply = connection.call("RF.JOIN", "n4", f"127.0.0.1:{base + 1000}", "", "1")
        check(isinstance(reply, Error) and "secret-file" in reply, f"RF.JOIN without a proof: {reply}")
        check(b"n4" not in connection.call("RF.STATUS"), "n4 is not a member")


class Wiretap(threading.Thread):
    """Relays connections to `target`, records their bytes, and can insert bytes of its own."""

    def __init__(self, port, target):
        super().__init__(daemon=True)
        self.listener, self.target = socket.create_server(("127.0.0.1", port)), target
        self.recorded, self.to_inject = bytearray(), None

    def run(self):
        while True:
            try:
                with self.listener.accept()[0] as near, socket.create_connection(("127.0.0.1", self.target)) as far:
                    while data := (side := select.select([near, far], [], [])[0][0]).recv(1 << 20):
                        self.recorded += data
                        (far if side is near else near).sendall(data + (self.to_inject or b""))
                        self.to_inject = None
            except OSError:
                pass  # The member dials again.


def a_wiretap_learns_nothing_and_its_bytes_only_close_the_link(cluster):
    base, log = reserve_ports(), os.path.join(cluster.root, "tapped.log")
    tap = Wiretap(base + 1002, base + 1001)
    tap.start()
    members = f"left-member@127.0.0.1:{base + 1000},right-member@127.0.0.1:{base + 1002}"
    processes = [
        spawn(
            [
                cluster.binary,
                "server",
                "--node-name",
                name,
                "--data-dir",
                os.path.join(cluster.root, name),
                "--client-listen",
                f"127.0.0.1:{base + i}",
                "--peer-listen",
                f"127.0.0.1:{base + 1000 + i}",
                "--advertise-peer",
                f"127.0.0.1:{base + 1000 + 2 * i}",
                "--initial-members",
                members,
                "--partitions",
                "8",
                "--secret-file",
                cluster.secret,
            ],
            log,
        )
        for i, name in enumerate(("left-member", "right-member"))
    ]

    def writes():
        try:
            with Connection(base) as connection:
                return connection.call("SET", "private key", "private value") == "OK"
        except OSError:
            return False

    def notices_injection():
        tap.to_inject = b"\0\0\0\x26\x07\x01" + bytes(36)  # The header of a REMOVED frame.
        return "modified or injected" in read_text(log)

    try:
        with socket.socket(type=socket.SOCK_DGRAM) as gossip:
            gossip.bind(("127.0.0.1", base + 1002))
            gossip.settimeout(60)
            wait_until(writes, lambda: f"the tapped cluster serves:\n{tail(log)}")
            check(b"RFG2" not in gossip.recv(2048), "gossip is encrypted")
        wait_until(notices_injection, lambda: f"a node notices the injected bytes:\n{tail(log)}")
        wait_until(writes, lambda: f"the nodes reconnect:\n{tail(log)}")
        check(not re.search(b"private|-member", tap.recorded), "names and data are encrypted")
    finally:
        statuses = [stop(process) for process in processes]
    check_equal(statuses, [0, 0], "exit statuses")


def the_secret_is_shown_nowhere(cluster):
    secret = read_text(cluster.secret).strip()
    for node in cluster:
        check(secret not in read_text(node.log), f"the secret is in {node.name}'s log")
        with node.connect() as connection:
            shown = b"".join(part or b"" for part in connection.call("CONFIG", "GET", "*"))
            check(secret.encode() not in shown, "CONFIG GET shows the secret")


def body():
    given = arguments()
    cluster = Cluster(given.ringfort)
    cluster.secret = write_file(cluster, "secret", "what only members know 0123456789\n")
    cluster.options["secret-file"] = cluster.secret
    with cluster:
        run_steps(
            [
                nodes_with_one_secret_serve,
                another_secret_is_refused,
                a_secret_with_the_same_prefix_is_refused,
                no_secret_is_refused,
                an_unusable_secret_file_prevents_startup,
                the_secret_is_rotated_without_downtime,
                a_wiped_node_gets_the_token_key_during_a_rotation,
                a_node_without_the_secret_cannot_join,
                a_wiretap_learns_nothing_and_its_bytes_only_close_the_link,
                the_secret_is_shown_nowhere,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
