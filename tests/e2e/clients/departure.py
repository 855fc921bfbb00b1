"""Tests guarantee 16 for clients that leave: the node notices a close even while it does not read the connection.

CLIENT PAUSE holds the writes. The tests sleep only to let the cut-off pass, so a slow machine cannot fail them.
"""

import socket
import time

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.resp import encode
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


def body():
    with Cluster(arguments().ringfort, nodes=1) as cluster:
        cluster.wait_all_live()
        steps = [
            a_close_behind_unread_requests_is_noticed,
            a_close_behind_more_requests_than_the_sockets_hold_is_noticed,
            the_close_of_an_http_client_is_noticed,
        ]
        run_steps(steps, cluster)


if __name__ == "__main__":
    main(body)
