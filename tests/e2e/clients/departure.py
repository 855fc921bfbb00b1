"""Tests guarantee 16 for clients that leave: the node notices a close even while it does not read the connection.
It runs the commands that arrived before a reset, and none that have waited through a pause of its process.

CLIENT PAUSE holds the writes. The tests sleep only to let the cut-off pass, so a slow machine cannot fail them.
"""

import contextlib
import socket
import struct
import time

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text
from chaos.support.resp import Connection, encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

CUTOFF_S = 3
NOTICE_S = 1.5  # HTTP connections are examined once a second.
TCP_FIN_WAIT2 = 5  # The state of a socket whose close has been acknowledged.


def hold_writes(operator):
    check_equal(operator.call("CLIENT", "PAUSE", 600_000, "WRITE"), "OK", "CLIENT PAUSE")


def release_writes_after_the_cutoff(operator):
    time.sleep(CUTOFF_S + NOTICE_S)
    check_equal(operator.call("CLIENT", "UNPAUSE"), "OK", "CLIENT UNPAUSE")


def a_close_behind_unread_requests_is_noticed(cluster):
    count = 70
    with cluster[0].connect() as operator, cluster[0].connect() as client:
        hold_writes(operator)
        client.send(b"".join(encode("SET", f"key{i}", "v" * 1000) for i in range(count)))
        wait_until(lambda: int(operator.info("everything")["paused_clients"]) == 1, "the node has stopped reading")
        client.send(encode("INCR", "counter") + encode("GET", "counter"))
        client.socket.shutdown(socket.SHUT_WR)
        release_writes_after_the_cutoff(operator)
        for _ in range(count + 1):
            reply = client.read()
            check(str(reply).startswith("TRYAGAIN the client has closed"), f"a write is answered with {reply}")
        check_equal(client.read(), None, "the read behind the writes")
        check_equal(operator.call("DBSIZE"), 0, "the number of keys")


def has_delivered_its_close(client):
    return client.socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] == TCP_FIN_WAIT2


def a_close_behind_more_requests_than_the_sockets_hold_is_noticed(cluster):
    count = 2000
    with cluster[0].connect() as operator, cluster[0].connect() as client:
        hold_writes(operator)
        client.send(b"".join(encode("SET", "key", "v" * 1000) + encode("ECHO", i) for i in range(count)))
        client.socket.shutdown(socket.SHUT_WR)
        wait_until(lambda: has_delivered_its_close(client), "the close has reached the node")
        release_writes_after_the_cutoff(operator)
        for i in range(count):
            reply = client.read()
            check(str(reply).startswith("TRYAGAIN the client has closed"), f"a write is answered with {reply}")
            check_equal(int(client.read()), i, "the order of the replies")
        check_equal(operator.call("EXISTS", "key"), 0, "the key")


def the_close_of_an_http_client_is_noticed(cluster):
    address = ("127.0.0.1", cluster[0].port + 2000)
    with cluster[0].connect() as operator, socket.create_connection(address, 60) as client:
        hold_writes(operator)
        client.sendall(b"PUT /v1/keys/page HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\nold")
        wait_until(lambda: b"cmd=set" in operator.call("CLIENT", "LIST"), "the node holds the write")
        client.shutdown(socket.SHUT_WR)
        release_writes_after_the_cutoff(operator)
        status = client.makefile("rb").readline()
        check(b" 503 " in status, f"the response is {status}")
        check_equal(operator.call("EXISTS", "page"), 0, "the key")


def reset(client):
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()


def count_cut_off(operator):
    return int(operator.info()["commands_cut_off"])


def commands_run_although_their_replies_meet_a_closed_socket(cluster):
    """A slow machine may reach the cut-off, which must then count the command."""
    with cluster[0].connect() as operator:
        before = count_cut_off(operator)
        accepted = int(operator.info("stats")["total_connections_received"]) + 10
        for close in [Connection.close, reset] * 5:
            client = cluster[0].connect()
            client.send(b"".join(encode("MSET", "a", i, "b", i) + encode("INCR", "ran") for i in range(5)))
            close(client)
        wait_until(lambda: int(operator.info("stats")["total_connections_received"]) >= accepted, "the sessions begin")
        wait_until(lambda: operator.call("CLIENT", "LIST").count(b"\n") == 1, "the sessions end")
        ran, stopped = int(operator.call("GET", "ran") or 0), count_cut_off(operator) - before
        check(ran <= 50 <= ran + stopped, f"{ran} of 50 increments have run, and {stopped} commands were stopped")


def a_reset_after_an_orderly_close_starts_the_cutoff_of_a_silent_client(cluster):
    with cluster[0].connect() as operator:
        before = count_cut_off(operator)
        client = cluster[0].connect()
        client.send(encode("CLIENT", "REPLY", "OFF") + (encode("DEBUG", "SLEEP", 0.2) + encode("INCR", "silent")) * 300)
        client.socket.shutdown(socket.SHUT_WR)
        wait_until(lambda: int(operator.call("GET", "silent") or 0) > (CUTOFF_S + 1) / 0.2, "the commands go on")
        reset(client)
        wait_until(lambda: operator.call("CLIENT", "LIST").count(b"\n") == 1, "the session ends")
        ran, stopped = int(operator.call("GET", "silent")), count_cut_off(operator) - before
        check(ran < 300 and abs(2 * ran + stopped - 600) <= 1, f"{ran} increments have run, {stopped} were stopped")
        wait_until(lambda: "the cut-off has stopped" in read_text(cluster[0].log), "the node logs the commands")


def fill(connection, data):
    """Send as much as the sockets take."""
    connection.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        while data:
            data = data[connection.send(data) :]


def is_closed_without_a_reply(connection):
    connection.settimeout(60)
    with connection, contextlib.suppress(ConnectionResetError):
        return connection.recv(1) == b""
    return True


def input_from_before_the_end_of_a_pause_is_not_run(cluster):
    node = cluster[0]
    pipeline = memoryview(encode("SET", "stale", "v" * 1000) * 1000)
    upload = b"PUT /v1/keys/stale HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\nold"

    def connect_all():
        inputs = [(node.port, pipeline), (node.port, encode("SET", "stale", 1)), (node.port + 2000, upload)]
        return [(socket.create_connection(("127.0.0.1", port)), data) for port, data in inputs]

    senders = connect_all()
    with node.connect() as idle:
        check_equal(idle.call("PING"), "PONG", "PING")
        node.pause()
        senders += connect_all()  # Only the kernel accepts these.
        with node.connect() as unaccepted:
            for connection, data in senders:
                fill(connection, data)
            time.sleep(3.5)  # A lone node may be idle for a second, which it cannot tell from the pause.
            node.resume()
            check_equal([is_closed_without_a_reply(connection) for connection, _ in senders], [True] * 6, "closed")
            for connection in idle, unaccepted:
                check_equal(connection.call("EXISTS", "stale"), 0, "the key, through a connection without input")


def body():
    with Cluster(arguments().ringfort, nodes=1, options={"enable-debug-command": "yes"}) as cluster:
        cluster.wait_all_live()
        steps = [
            a_close_behind_unread_requests_is_noticed,
            a_close_behind_more_requests_than_the_sockets_hold_is_noticed,
            the_close_of_an_http_client_is_noticed,
            commands_run_although_their_replies_meet_a_closed_socket,
            a_reset_after_an_orderly_close_starts_the_cutoff_of_a_silent_client,
            input_from_before_the_end_of_a_pause_is_not_run,
        ]
        run_steps(steps, cluster)


if __name__ == "__main__":
    main(body)
