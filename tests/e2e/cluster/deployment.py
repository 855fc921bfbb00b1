"""Tests deployment conditions: a low open-file limit, password files, connection floods and memory
limits.
"""

import contextlib
import os
import resource
import socket
import subprocess
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.node import remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, run, spawn, stop
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

FILES = 600
FULL = "ERR max number of clients reached"


@contextlib.contextmanager
def node(binary, *options):
    """One node with a limit of FILES open files; yields its process, its port and the path of its log."""
    with tempfile.TemporaryDirectory(prefix="ringfort-e2e-") as root:
        port, log, data = reserve_ports(), os.path.join(root, "log"), os.path.join(root, "data")
        process = spawn(
            [
                binary,
                "server",
                "--data-dir",
                data,
                "--client-listen",
                f"127.0.0.1:{port}",
                "--peer-listen",
                "off",
                "--http-listen",
                f"127.0.0.1:{port + 2000}",
                *options,
            ],
            log,
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (FILES, FILES)),
        )
        try:
            wait_until(lambda: "serving" in read_text(log), lambda: f"the node serves:\n{read_text(log)}")
            yield process, port, log
        finally:
            status = stop(process)
            remove_data(data)
        check_equal(status, 0, "exit status")


def the_effective_client_limit_is_shown_and_enforced(binary):
    with node(binary) as (_, port, _), Connection(port) as first:
        limit = int(first.call("CONFIG", "GET", "maxclients")[1])
        check(50 < limit < FILES, f"maxclients is {limit}")
        taken = [Connection(port) for _ in range(limit - 1)]
        check(all(client.call("PING") == "PONG" for client in taken), "every slot can be used")
        refused = [Connection(port) for _ in range(300)]
        check(all(client.read() == FULL for client in refused), "every further client receives the reason")
        check_equal(first.info("stats")["rejected_connections"], "300", "rejected_connections")
        run([binary, "ring", "-p", str(port)])


def idle_connections_block_neither_clients_nor_the_health_probe(binary):
    with node(binary, "--requirepass", "hunter2") as (process, port, log):
        check("hunter2" not in read_text(f"/proc/{process.pid}/cmdline"), "ps does not show the password")
        held = [socket.create_connection(("127.0.0.1", port + offset)) for offset in (0, 2000) for _ in range(300)]
        for unfinished in held[300::2]:
            with contextlib.suppress(OSError):
                unfinished.sendall(b"GET /healthz HTTP/1.1\r\nHost: ")
        with Connection(port) as client:
            check_equal(client.call("AUTH", "hunter2"), "OK", "AUTH beside idle connections")
        # Idle connections time out after 10 s.
        with socket.create_connection(("127.0.0.1", port + 2000), 8) as probe:
            probe.sendall(b"GET /healthz HTTP/1.0\r\n\r\n")
            check_equal(probe.recv(12)[9:], b"200", "/healthz beside idle connections")
        check("client " not in read_text(log), f"the log names no client:\n{read_text(log)}")


def a_demo_shares_the_cache_and_reads_a_password_file(binary):
    with node(binary) as (_, port, _), Connection(port) as client:
        alone = client.call("CONFIG", "GET", "cache-bytes")[1].decode()
    with tempfile.NamedTemporaryFile("w") as file:
        print("a ;b", file=file, flush=True)
        with Cluster(binary, 2, {"requirepass-file": file.name}) as cluster, cluster[0].connect() as client:
            check_equal(client.call("AUTH", "a ;b"), "OK", "AUTH")
            shared = client.call("CONFIG", "GET", "cache-bytes")[1].decode()
            run([binary, "ring", "--password-file", file.name, "-p", str(cluster[0].port)])
    alone_mb, shared_mb = (int(text[:-2]) * (1024 if text.endswith("gb") else 1) for text in (alone, shared))
    check_equal(shared_mb, alone_mb // 2, "megabytes of cache for each of two nodes")


def a_password_on_the_command_line_is_not_echoed(binary):
    for subcommand, option in ("status", "--password=hunter2"), ("leave", "--requirepass=hunter2"), ("ring", "-a"):
        done = subprocess.run([binary, subcommand, option], capture_output=True, text=True, check=False)
        check(done.returncode == 2 and "REDISCLI_AUTH" in done.stderr and "hunter2" not in done.stderr, done.stderr)


def status_fails_against_another_kind_of_server(binary):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        process = subprocess.Popen(
            [binary, "status", "-p", str(server.getsockname()[1])], stderr=subprocess.PIPE, text=True
        )
        with server.accept()[0] as connection:
            connection.sendall(b"+OK\r\n" * 10)
            errors = process.communicate(timeout=60)[1]
    check(process.returncode == 1 and "an unexpected reply" in errors, f"exit status {process.returncode}: {errors}")


def body():
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    run_cases(
        [
            the_effective_client_limit_is_shown_and_enforced,
            idle_connections_block_neither_clients_nor_the_health_probe,
            a_demo_shares_the_cache_and_reads_a_password_file,
            a_password_on_the_command_line_is_not_echoed,
            status_fails_against_another_kind_of_server,
        ],
        arguments().ringfort,
    )


if __name__ == "__main__":
    main(body)
