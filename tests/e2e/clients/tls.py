"""Tests TLS with unmodified clients, bad certificates and reloading: tls.py RINGFORT NPM_DIR."""

import contextlib
import http.client
import os
import select
import shutil
import signal
import socket
import ssl
import time

import redis
from redis.sentinel import Sentinel

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.node import LOG_ALARMS
from chaos.support.ports import reserve_ports
from chaos.support.processes import exit_of, read_text, run, spawn, stop, tail
from chaos.support.resp import Connection, encode
from chaos.support.waiting import START_S, wait_until
from tests.e2e.clients import npm_client
from tests.support.cases import arguments, main, run_steps
from tests.support.certificates import Authority

HOST = "127.0.0.1"


class TlsCluster(Cluster):
    """Two nodes with mutual TLS, HTTPS and a secret, and the certificates that the tests use."""

    def __init__(self, given):
        super().__init__(given.ringfort, nodes=2)
        self.npm = given.npm
        self.authority, self.other_authority = Authority(self.root, "ca"), Authority(self.root, "other-ca")
        self.server, self.client = self.authority.issue("server"), self.authority.issue("client")
        self.expired, self.foreign = self.authority.issue("expired", days=-1), self.other_authority.issue("foreign")
        secret = os.path.join(self.root, "secret")
        with open(os.open(secret, os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="ascii") as file:
            file.write(os.urandom(24).hex())
        self.security = {
            "tls-cert-file": self.server.cert,
            "tls-key-file": self.server.key,
            "tls-ca-cert-file": self.authority.cert,
            "secret-file": secret,
        }
        self.options = {**self.security, "tls-http": "yes", "partitions": 8, "request-timeout-ms": 30000}

    def flags(self, identity):
        """Return the flags that redis-cli and the subcommands share."""
        return [
            "--tls",
            "--cacert",
            self.authority.cert,
            *(["--cert", identity.cert, "--key", identity.key] if identity else []),
        ]

    def connect(self, identity, port=None):
        return Connection(port or self[0].port, START_S, self.authority.context(identity))

    def admits(self, identity):
        try:
            with self.connect(identity) as connection:
                return connection.call("PING") == "PONG"
        except OSError:
            return False

    def presented(self, port=None):
        """Return the common name in the certificate that a new connection receives."""
        with self.connect(self.client, port) as connection:
            return connection.socket.getpeercert()["subject"][0][0][1]

    def lone_node(self, *options):
        """Return the port block and the command line of a node outside the demo."""
        base = reserve_ports()
        return base, [
            self.binary,
            "server",
            "--data-dir",
            os.path.join(self.root, str(base)),
            "--node-name",
            "lone",
            "--client-listen",
            f"{HOST}:{base}",
            "--peer-listen",
            f"{HOST}:{base + 1000}",
            *options,
        ]


def as_flags(options):
    return [text for key, value in options.items() for text in (f"--{key}", value)]


def wait_logged(log, text):
    wait_until(lambda: text in read_text(log), lambda: f"the log has {text!r}:\n{tail(log)}")


def input_from_before_the_end_of_a_pause_is_not_run(cluster):
    node = cluster[0]
    requests = {
        node.port: encode("SET", "stale", "old"),
        node.port + 2000: b"PUT /v1/keys/stale HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\nold",
    }
    connections = {port: cluster.connect(cluster.client, port) for port in requests}
    with cluster.connect(cluster.client) as idle:
        check_equal(idle.call("PING"), "PONG", "PING")
        node.pause()
        for port, connection in connections.items():
            connection.send(requests[port])
        time.sleep(2.5)
        node.resume()
        for port, connection in connections.items():
            with connection, contextlib.suppress(OSError):
                check_equal(connection.file.read(1), b"", f"the reply on port {port}")
        wait_until(lambda: idle.call("EXISTS", "stale") == 0, "an idle connection finds no key")


def unmodified_clients_work_on_both_listeners(cluster):
    node = cluster[0]
    files = {
        "ssl": True,
        "ssl_ca_certs": cluster.authority.cert,
        "ssl_certfile": cluster.client.cert,
        "ssl_keyfile": cluster.client.key,
        "ssl_check_hostname": True,
    }
    for port, mode in ((node.port, []), (node.cluster_port, ["-c"])):
        command = ["redis-cli", *mode, "-p", str(port), *cluster.flags(cluster.client), "set", "cli", "1"]
        wait_until(lambda command=command: run(command).strip() == "OK", "redis-cli writes")
    with redis.Redis(HOST, cluster[1].port, **files) as client:
        check_equal(client.get("cli"), b"1", "redis-py reads")
    with redis.RedisCluster(HOST, node.cluster_port, **files) as client:
        check_equal(client.get("cli"), b"1", "redis-py reads in cluster mode")
    script = npm_client.prepare(cluster.npm, "ioredis_tls.mjs")
    check(
        "ok"
        in run(
            [*script, str(node.port), str(node.cluster_port), cluster.authority.cert, *cluster.client], cwd=cluster.npm
        ),
        "ioredis works",
    )


def sentinel_clients_use_tls_on_both_ports(cluster):
    files = {
        "ssl": True,
        "ssl_ca_certs": cluster.authority.cert,
        "ssl_certfile": cluster.client.cert,
        "ssl_keyfile": cluster.client.key,
        "ssl_check_hostname": True,
    }
    own_port = reserve_ports()
    base, command = cluster.lone_node(*as_flags({**cluster.security, "sentinel-listen": f"{HOST}:{own_port}"}))
    log = os.path.join(cluster.root, "sentinel.log")
    process = spawn(command, log)
    try:
        wait_logged(log, "serving")
        for port in (base, own_port):
            master = Sentinel([(HOST, port)], sentinel_kwargs=files).master_for("mymaster", **files)
            check_equal(master.info("server")["tcp_port"], base, "the master")
        with socket.create_connection((HOST, own_port), START_S) as plain:
            plain.sendall(encode("PING"))
            check_equal(plain.recv(100), b"", "the reply to plaintext")
    finally:
        stop(process)


def a_slow_reader_gets_every_reply(cluster):
    """The replies exceed the socket buffers and client-pause-bytes."""
    value = os.urandom(1 << 20)
    with cluster.connect(cluster.client) as connection:
        check_equal(connection.call("SET", "large", value), "OK", "SET")
        check_equal(connection.pipeline([("GET", "large"), ("PING",)] * 16), [value, "PONG"] * 16, "replies")
        connection.socket.unwrap()  # This raises an exception unless the node answers close_notify.


def a_subscriber_that_reads_nothing_is_closed(cluster):
    with cluster.connect(cluster.client) as subscriber, cluster.connect(cluster.client) as publisher:
        check_equal(publisher.call("CONFIG", "SET", "pubsub-output-max-bytes", "1mb"), "OK", "CONFIG SET")
        subscriber.call("SUBSCRIBE", "news")
        wait_until(lambda: publisher.call("PUBLISH", "news", bytes(1 << 20)) == 0, "the subscriber is gone")
    wait_logged(cluster[0].log, "reads its messages too slowly")


def bad_client_certificates_are_refused(cluster):
    for identity, reason in (
        (None, "sent no certificate"),
        (cluster.expired, "certificate has expired"),
        (cluster.foreign, "unable to get local issuer"),
    ):
        check(not cluster.admits(identity), f"{identity} is refused")
        wait_logged(cluster[0].log, reason)
    with socket.create_connection((HOST, cluster[0].port), START_S) as plain:
        plain.sendall(encode("PING"))
        check_equal(plain.recv(100), b"", "the reply to plaintext")
    wait_logged(cluster[0].log, "does not use TLS")


def tls_auth_clients_takes_effect_at_once(cluster):
    with cluster.connect(cluster.client) as connection:
        for mode, expected in (("optional", [True, False]), ("no", [True, True]), ("yes", [False, False])):
            check_equal(connection.call("CONFIG", "SET", "tls-auth-clients", mode), "OK", mode)
            check_equal([cluster.admits(None), cluster.admits(cluster.foreign)], expected, mode)


def https_verifies_clients_and_serves_large_bodies(cluster):
    def request(identity, method, path, body=None):
        connection = http.client.HTTPSConnection(
            HOST, cluster[0].port + 2000, timeout=START_S, context=cluster.authority.context(identity)
        )
        try:
            connection.request(method, path, body)
            response = connection.getresponse()
            return response.status, response.read()
        except OSError:
            return None, b""
        finally:
            connection.close()

    value = os.urandom(1 << 19).hex().encode()
    check_equal(request(None, "GET", "/healthz")[0], None, "the status without a certificate")
    check(request(cluster.client, "PUT", "/v1/keys/page", value)[0] in (200, 201, 204), "PUT succeeds")
    check(value in request(cluster.client, "GET", "/v1/keys/page")[1], "GET returns the value")


def plain_http_does_not_bypass_client_certificates(cluster):
    def status_of(path):
        connection = http.client.HTTPConnection(HOST, port, timeout=START_S)
        connection.request("GET", path)
        status = connection.getresponse().status
        connection.close()
        return status

    port = reserve_ports()
    base, command = cluster.lone_node(
        *as_flags({**cluster.security, "http-listen": f"{HOST}:{port}", "partitions": "8"})
    )
    log = os.path.join(cluster.root, "plain.log")
    process = spawn(command, log)
    try:
        wait_logged(log, "serving")
        check_equal(
            [status_of(path) for path in ("/v1/keys/k", "/status.json", "/healthz", "/metrics")],
            [403, 403, 200, 200],
            "the statuses",
        )
        with cluster.connect(cluster.client, base) as connection:
            check_equal(connection.call("CONFIG", "SET", "tls-auth-clients", "optional"), "OK", "CONFIG SET")
        check_equal(status_of("/status.json"), 200, "the status once certificates are optional")
    finally:
        stop(process)


def subcommands_connect_or_explain(cluster):
    status = [cluster.binary, "status", "-p", str(cluster[0].port)]
    run([*status, "--wait", *cluster.flags(cluster.client)])
    for flags, text in (
        ([], "--tls"),
        (cluster.flags(None), "requires a client certificate"),
        (["--cacert", cluster.other_authority.cert], "--cacert"),
        ([*cluster.flags(cluster.client), "--sni", "example.org"], "hostname mismatch"),
    ):
        code, output = exit_of([*status, *flags])
        check(code == 1 and text in output, f"{flags}: exit status {code}: {output}")
    plan = run(
        [
            cluster.binary,
            "join",
            f"{HOST}:{cluster[0].port}",
            "--plan",
            "--node-name",
            "n3",
            "--data-dir",
            os.path.join(cluster.root, "n3"),
            *as_flags(cluster.security),
        ]
    )
    check("n3" in plan, f"a joining node connects with its own TLS options: {plan}")


def a_flood_of_handshakes_displaces_itself(cluster):
    def connect():
        return socket.create_connection((HOST, cluster[0].port + 2000), START_S, ("127.0.0.2", 0))

    crowd = [connect() for _ in range(100)]
    check_equal(cluster.presented(cluster[0].port + 2000), "server", "the certificate that another host receives")
    check(len(select.select(crowd, [], [], 0)[0]) >= 100 - 64, "the connections beyond the limit are closed")
    for connection in crowd:
        connection.close()


def client_hello(cluster):
    output = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        cluster.authority.context().wrap_bio(ssl.MemoryBIO(), output, server_hostname=HOST).do_handshake()
    return output.read()


def a_storm_of_handshakes_serves_the_newest_and_skips_the_closed(cluster):
    node, hello = cluster[0], client_hello(cluster)
    crowd = [socket.create_connection((HOST, node.port), START_S) for _ in range(20)]
    waiting, closed = crowd[:10], crowd[10:]
    check(cluster.admits(cluster.client), "the node has accepted the earlier connections")
    node.pause()
    wait_until(lambda: ") T " in read_text(f"/proc/{node.pid}/stat"), "the node has stopped")
    for connection in crowd:
        connection.sendall(hello)
    for connection in closed:
        connection.shutdown(socket.SHUT_WR)
    with select.epoll() as answers:  # It reports sockets in the order in which they became readable.
        for connection in waiting:
            answers.register(connection, select.EPOLLIN)
        node.resume()
        check(all(connection.recv(1) for connection in waiting), "every waiting client is answered")
        order = [fd for fd, _ in answers.poll()]
    check(order.index(waiting[-1].fileno()) < order.index(waiting[0].fileno()), "the newest client precedes the oldest")
    for connection in closed:
        with contextlib.suppress(ConnectionResetError):
            check_equal(connection.recv(1), b"", "what a client receives that has left")
    for connection in crowd:
        connection.close()


def certificates_reload_and_bad_ones_change_nothing(cluster):
    second, third, node = cluster.authority.issue("second"), cluster.authority.issue("third"), cluster[0]
    with cluster.connect(cluster.client) as connection:

        def use(cert, key):
            return connection.call("CONFIG", "SET", "tls-cert-file", cert, "tls-key-file", key)

        for cert, key, text in (
            (*cluster.expired, "has expired"),
            (second.cert, third.key, "does not match"),
            (second.key, second.key, "holds no certificate"),
            ("/nonexistent", second.key, "cannot be read"),
        ):
            check(text in use(cert, key), f"the error for {cert} has {text!r}")
        check_equal(connection.call("CONFIG", "GET", "tls-cert-file")[1].decode(), cluster.server.cert, "the option")
        check_equal(cluster.presented(), "server", "the certificate after the errors")
        check_equal(use(*second), "OK", "CONFIG SET")
        check_equal(
            [cluster.presented(port) for port in (node.port, node.cluster_port, node.port + 2000)],
            ["second"] * 3,
            "the certificates of the listeners",
        )

        os.kill(node.pid, signal.SIGHUP)
        wait_until(lambda: read_text(node.log).count("/CN=second") == 2, "SIGHUP reloads")
        shutil.copy(third.cert, second.cert)
        wait_logged(node.log, "the previous certificate stays in use")
        check_equal(cluster.presented(), "second", "the certificate while its key is missing")
        shutil.copy(third.key, second.key)
        wait_until(lambda: cluster.presented() == "third", "the changed files are loaded")
        check_equal(connection.call("PING"), "PONG", "the reply on the old connection")


def a_certificate_near_its_expiry_raises_an_alert(cluster):
    def scrape():
        connection = http.client.HTTPSConnection(
            HOST, cluster[0].port + 2000, timeout=START_S, context=cluster.authority.context(cluster.client)
        )
        connection.request("GET", "/metrics")
        samples = dict(line.rsplit(" ", 1) for line in connection.getresponse().read().decode().splitlines() if line)
        connection.close()
        days = (float(samples.get("ringfort_certificate_expiry_timestamp_seconds", 0)) - time.time()) / 86400
        return round(days), samples['ringfort_alert{kind="certificate_expiry"}']

    with cluster.connect(cluster.client) as connection:
        # The authority expires after 30 days, before the server's certificate.
        for identity, expected in ((cluster.authority.issue("brief", days=3), (3, "1")), (cluster.server, (30, "0"))):
            check_equal(
                connection.call("CONFIG", "SET", "tls-cert-file", identity.cert, "tls-key-file", identity.key),
                "OK",
                "CONFIG SET",
            )
            wait_until(
                lambda: scrape() == expected, lambda: f"the days left and the alert are {expected}, not {scrape()}"
            )


def an_unusable_certificate_prevents_startup(cluster):
    for cert, key, text in (
        ("/nonexistent", cluster.client.key, "tls-cert-file /nonexistent cannot be read"),
        (cluster.client.cert, cluster.foreign.key, "does not match"),
    ):
        code, output = exit_of(cluster.lone_node("--tls-cert-file", cert, "--tls-key-file", key)[1])
        check(code == 1 and text in output, f"exit status {code}: {output}")


def an_expired_node_warns_and_a_certificate_is_no_secret(cluster):
    """The node's only peer is this test, which offers a valid certificate instead of the secret."""
    log = os.path.join(cluster.root, "lone.log")
    impostor = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    impostor.load_cert_chain(*cluster.client)
    base, command = cluster.lone_node(
        *as_flags({**cluster.security, "tls-cert-file": cluster.expired.cert, "tls-key-file": cluster.expired.key})
    )
    with socket.create_server((HOST, base + 1001)) as listener:
        listener.settimeout(START_S)
        process = spawn([*command, "--initial-members", f"lone@{HOST}:{base + 1000},other@{HOST}:{base + 1001}"], log)

        def is_rejected():
            try:
                with listener.accept()[0] as connection:
                    impostor.wrap_socket(connection, server_side=True).close()
            except OSError as error:
                return "UNKNOWN_CA" in str(error)
            return check(False, "the node completed a handshake without the secret")

        try:
            wait_until(is_rejected, "the node rejects the certificate")
            wait_logged(log, "has expired")
            code, output = exit_of([cluster.binary, "status", "-p", str(base), *cluster.flags(cluster.client)])
            check(code == 1 and "has expired" in output, f"exit status {code}: {output}")
        finally:
            stop(process)
    check(not LOG_ALARMS.search(read_text(log)), f"the log is clean:\n{tail(log)}")


def body():
    with TlsCluster(arguments("npm")) as cluster:
        run_steps(
            [
                unmodified_clients_work_on_both_listeners,
                input_from_before_the_end_of_a_pause_is_not_run,
                sentinel_clients_use_tls_on_both_ports,
                a_slow_reader_gets_every_reply,
                a_subscriber_that_reads_nothing_is_closed,
                bad_client_certificates_are_refused,
                tls_auth_clients_takes_effect_at_once,
                https_verifies_clients_and_serves_large_bodies,
                plain_http_does_not_bypass_client_certificates,
                subcommands_connect_or_explain,
                a_flood_of_handshakes_displaces_itself,
                a_storm_of_handshakes_serves_the_newest_and_skips_the_closed,
                certificates_reload_and_bad_ones_change_nothing,
                a_certificate_near_its_expiry_raises_an_alert,
                an_unusable_certificate_prevents_startup,
                an_expired_node_warns_and_a_certificate_is_no_secret,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
