"""Checks that unauthenticated traffic changes nothing: arbitrary bytes on peer ports, and peer
frames on client ports.
"""

import os
import random
import select
import socket
import ssl
import struct
import threading
import time

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, spawn, stop, tail
from chaos.support.resp import Connection, encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

KEYS = 200
CROWD = 60  # Concurrent unauthenticated connections.
RECONNECTING = 150  # Idle connections that reconnect when closed.
CROWD_SENDS = 256 * 1024
MEMORY_PER_STRANGER = 16 * 1024
GONE_S = 3  # Time for the node to notice closed connections.
ANSWER_S = 10


def write_keys(cluster):
    with cluster[0].connect() as connection:
        connection.pipeline([("SET", f"key:{i}", f"value {i}") for i in range(KEYS)])


def check_unharmed(cluster):
    """Check that all members are alive and serving, and that the key set is unchanged."""
    cluster.wait_all_live()
    for node in cluster:
        with node.connect() as connection:
            replies = connection.pipeline([("GET", f"key:{i}") for i in range(KEYS)])
            check_equal(replies, [f"value {i}".encode() for i in range(KEYS)], f"keys of {node.name}")
            wait_until(
                lambda connection=connection: connection.call("DBSIZE") == KEYS, f"{node.name} has no unexpected key"
            )


def client_hello():
    """The first bytes of a TLS client."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = ssl.create_default_context().wrap_bio(incoming, outgoing, server_hostname="example.org")
    try:
        tls.do_handshake()
    except ssl.SSLWantReadError:
        pass
    return outgoing.read()


def frame(kind, body, version=6, size=None):
    """A peer frame whose checksum is wrong."""
    rest = struct.pack(">BBHQHQQQ", kind, version, 0, 0, 0, 0, 0, 0x0123456789ABCDEF) + body
    return struct.pack(">I", len(rest) if size is None else size) + rest


def strange_words():
    generator = random.Random(23)
    words = [generator.randbytes(generator.randrange(1, 3000)) for _ in range(40)]
    words += [bytes([byte]) * 64 for byte in (0, 1, 0x7F, 0x80, 0xFF)]
    words += [
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        b"POST /key:1 HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc",
        client_hello(),
        encode("SET", "key:1", "changed") + encode("FLUSHALL") + encode("SHUTDOWN"),
        b"SET key:1 changed\r\nFLUSHALL\r\nSHUTDOWN\r\n",
        frame(1, b"\x80"),
        frame(1, b"\x80", version=1),
        frame(16, b"\x80"),
        frame(255, b""),
        frame(1, b"", size=0),
        frame(1, b"", size=41),
        frame(1, b"", size=0xFFFFFFFF),
        frame(1, b"", size=60 << 20) + b"x" * 100000,
        frame(1, b"\xde\xff\xff" + b"\x81" * 3000),
    ]
    return words


def read_until_closed(intruder):
    """Return all bytes received until the node closes the connection, or None if it stays open."""
    intruder.settimeout(ANSWER_S)
    output = b""
    try:
        while part := intruder.recv(65536):
            output += part
    except ConnectionError:
        pass
    except socket.timeout:
        return None
    return output


def is_dropped(intruder):
    """Return whether the node closes the connection after sending at most a refusal."""
    output = read_until_closed(intruder)
    check(
        output is None or len(output) < 4096,
        f"an unauthenticated peer received too much data: {(output or b'')[:200]!r}",
    )
    return output is not None


def a_hello_of_another_protocol_version_is_refused_with_a_reason(cluster):
    with socket.create_connection(("127.0.0.1", cluster[0].peer_port), ANSWER_S) as older:
        older.sendall(frame(1, b"\x80", version=1))
        check(
            b"version 1 of the peer protocol is not supported" in (read_until_closed(older) or b""),
            "the refusal names the version",
        )


def nothing_sent_to_a_peer_port_changes_anything(cluster):
    write_keys(cluster)
    words = strange_words()
    dropped = 0
    for i, text in enumerate(words):
        node = cluster[i % 3]
        with socket.create_connection(("127.0.0.1", node.peer_port), ANSWER_S) as intruder:
            try:
                intruder.sendall(text)
                intruder.shutdown(socket.SHUT_WR)
            except OSError:
                pass  # The node closed the connection early.
            check(is_dropped(intruder), f"{node.name} hangs up on {text[:40]!r}")
            dropped += 1
    count("strangers_dropped", dropped)
    check_unharmed(cluster)


def memory_of(node):
    with node.connect() as connection:
        return int(connection.info("memory")["allocator_allocated"])


def open_crowd(node, text):
    crowd = []
    for _ in range(CROWD):
        intruder = socket.create_connection(("127.0.0.1", node.peer_port), ANSWER_S)
        intruder.setblocking(False)
        crowd.append([intruder, text])
    return crowd


def feed_crowd(crowd):
    """Send each connection as much as its socket accepts, and drop closed connections."""
    for entry in list(crowd):
        intruder, text = entry
        try:
            entry[1] = text[intruder.send(text) :]
        except BlockingIOError:
            pass
        except OSError:
            intruder.close()
            crowd.remove(entry)


def flood_and_disconnect(node, text):
    """Return the node's memory growth during the flood and after it."""
    before = memory_of(node)
    crowd = open_crowd(node, text)
    most = before
    for _ in range(50):
        feed_crowd(crowd)
        most = max(most, memory_of(node))
    for intruder, _ in crowd:
        intruder.close()
    deadline = time.monotonic() + GONE_S
    while (left := memory_of(node) - before) > (most - before) / 4 and time.monotonic() < deadline:
        time.sleep(0.05)
    return most - before, left


def a_connection_flood_uses_bounded_memory(cluster):
    """Before the handshake, the node must not buffer an incomplete frame that claims to be 60 MB
    long."""
    node = cluster[1]
    for text in (frame(1, b"x" * CROWD_SENDS, size=60 << 20), b"", b"\0\0\0\x40\x01\x06"):
        # A leak would recur in every round, unlike one-time growth.
        for _ in range(3):
            growth, left = flood_and_disconnect(node, text)
            if left <= growth / 4:
                break
        print(
            f"   {CROWD} unauthenticated peers sending {len(text)} bytes: {growth / CROWD:.0f} bytes each, "
            f"{left} left in all",
            flush=True,
        )
        check(growth < CROWD * MEMORY_PER_STRANGER, f"memory per intruder: {growth / CROWD} bytes")
        check(left <= growth / 4, f"the memory of closed connections is released, but {left} of {growth} bytes")
    check_unharmed(cluster)


def idle_connections_do_not_block_a_member(cluster):
    """Idle connections occupy every slot, but a restarted member must still complete its handshake."""
    cluster[0].kill()
    crowd = open_crowd(cluster[1], b"") + open_crowd(cluster[2], b"")
    cluster[0].start()
    cluster.wait_all_live()
    for intruder, _ in crowd:
        intruder.close()
    check_unharmed(cluster)


class Reconnector(threading.Thread):
    """Holds many idle connections to a peer port, and reconnects whenever one is closed."""

    def __init__(self, port, size):
        super().__init__(daemon=True)
        self.port, self.size, self.over, self.dialed = port, size, threading.Event(), 0

    def run(self):
        silent = []
        while not self.over.is_set():
            while len(silent) < self.size:
                try:
                    silent.append(socket.create_connection(("127.0.0.1", self.port), 1))
                    self.dialed += 1
                except OSError:
                    break
            closed, _, _ = select.select(silent, [], [], 0.005)
            for intruder in closed:
                intruder.close()
                silent.remove(intruder)
        for intruder in silent:
            intruder.close()


def reconnecting_attackers_do_not_block_a_member(cluster):
    """The connections outnumber the slots and keep returning. The node evicts the oldest idle ones."""
    cluster[0].kill()
    pests = [Reconnector(cluster[i].peer_port, RECONNECTING) for i in (1, 2)]
    for pest in pests:
        pest.start()
    wait_until(lambda: all(pest.dialed > 2 * RECONNECTING for pest in pests), "all places are taken")
    cluster[0].start()
    try:
        cluster.wait_all_live()
    finally:
        for pest in pests:
            pest.over.set()
            pest.join()
    count("strangers_redialed", sum(pest.dialed for pest in pests))
    check_unharmed(cluster)


def catch_hello(cluster, given):
    """Capture a real HELLO frame by starting a node whose only peer is this test."""
    base = reserve_ports()
    directory = os.path.join(cluster.root, "lonely")
    log = os.path.join(cluster.root, "lonely.log")
    with socket.create_server(("127.0.0.1", base + 1000)) as listener:
        listener.settimeout(30)
        members = f"a@127.0.0.1:{base + 1001}, b@127.0.0.1:{base + 1000}"
        lonely = spawn(
            [
                given.ringfort,
                "server",
                "--data-dir",
                directory,
                "--node-name",
                "a",
                "--client-listen",
                f"127.0.0.1:{base}",
                "--peer-listen",
                f"127.0.0.1:{base + 1001}",
                "--initial-members",
                members,
            ],
            log,
        )
        try:
            connection, _ = listener.accept()
            with connection:
                connection.settimeout(30)
                data = b""
                while len(data) < 4 or len(data) < 4 + struct.unpack(">I", data[:4])[0]:
                    part = connection.recv(4096)
                    check(part, f"the node says hello:\n{tail(log)}")
                    data += part
        finally:
            stop(lonely)
    check_equal(data[4], 1, "type of the first frame")
    return data


def a_hello_from_another_cluster_is_refused_with_a_reason(cluster, given):
    hello = catch_hello(cluster, given)
    for node in cluster:
        with socket.create_connection(("127.0.0.1", node.peer_port), ANSWER_S) as intruder:
            intruder.sendall(hello)
            check(is_dropped(intruder), f"{node.name} hangs up on another cluster's member")
        wait_until(
            lambda node=node: "initial-members" in read_text(node.log).split("refused")[-1],
            f"{node.name}'s log gives the reason",
        )
    check_unharmed(cluster)


def refused_peers_hold_no_connection_slots(cluster, given):
    """Every peer receives its refusal, so none was dropped for lack of slots. Few refusals are
    logged."""
    hello, node, crowd = catch_hello(cluster, given), cluster[2], []
    mark = len(read_text(node.log))
    for _ in range(600):
        crowd.append(socket.create_connection(("127.0.0.1", node.peer_port), ANSWER_S))
        crowd[-1].sendall(hello)
        check(b"initial-members" in crowd[-1].recv(4096), f"peer {len(crowd)} receives the reason for the refusal")
    for intruder in crowd:
        intruder.close()
    check(read_text(node.log)[mark:].count("refused") <= 20, f"few refusals are logged:\n{tail(node.log)}")
    check_unharmed(cluster)


def peer_frames_on_client_ports_are_refused(cluster, given):
    """Peer frames are not valid RESP, so they yield only errors, as in Redis."""
    hello = catch_hello(cluster, given)
    for node in cluster:
        for port in (node.port, node.cluster_port):
            for text in (hello, hello * 500, frame(16, b"\x81" * 70000)):
                with socket.create_connection(("127.0.0.1", port), ANSWER_S) as client:
                    try:
                        client.sendall(text)
                        client.shutdown(socket.SHUT_WR)
                    except OSError:
                        pass  # The node closed the connection early.
                    output = read_until_closed(client)
                    check(output is not None, f"port {port} hangs up on peer frames")
                    lines = output.split(b"\r\n-")
                    check(
                        output == b"" or all(line.lstrip(b"-").startswith(b"ERR ") for line in lines),
                        f"port {port} answers peer frames: {output[:200]!r}",
                    )
    check_unharmed(cluster)


def client_ports_survive_garbage(cluster, given):
    """Random bytes, HTTP and truncated commands cause at most errors, and their memory is released."""
    node = cluster[2]
    before = memory_of(node)
    for text in strange_words()[:45] + [
        client_hello(),
        b"*1000000\r\n",
        b"*1\r\n$1000000000\r\n",
        b"*-5\r\n",
        b"$5\r\nhello\r\n",
        b"GET key:1" * 20000,
    ]:
        with socket.create_connection(("127.0.0.1", node.port), ANSWER_S) as client:
            try:
                client.sendall(text.replace(b"SHUTDOWN", b"shut"))
                client.shutdown(socket.SHUT_WR)
                client.settimeout(ANSWER_S)
                while client.recv(65536):
                    pass
            except ConnectionError:
                pass  # The node closed the connection early.
    for text in (b"POST / HTTP/1.1\r\nHost: localhost\r\n\r\nSET key:1 changed\r\n",):
        with Connection(node.port) as client:
            client.send(text)
            check(is_dropped(client.socket), "cross-protocol scripting is cut off")
    wait_until(lambda: memory_of(node) - before < 1 << 20, "the memory comes back")
    check_unharmed(cluster)


def body():
    given = arguments()
    with Cluster(given.ringfort) as cluster:
        run_steps(
            [
                a_hello_of_another_protocol_version_is_refused_with_a_reason,
                nothing_sent_to_a_peer_port_changes_anything,
                a_connection_flood_uses_bounded_memory,
                idle_connections_do_not_block_a_member,
                reconnecting_attackers_do_not_block_a_member,
            ],
            cluster,
        )
        run_steps(
            [
                a_hello_from_another_cluster_is_refused_with_a_reason,
                refused_peers_hold_no_connection_slots,
                peer_frames_on_client_ports_are_refused,
                client_ports_survive_garbage,
            ],
            cluster,
            given,
        )


if __name__ == "__main__":
    main(body)
