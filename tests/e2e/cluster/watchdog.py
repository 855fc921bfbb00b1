"""The keep-alives for systemd's watchdog: a node sends them while it starts, runs and stops, but not while its event loop
hangs."""

import contextlib
import ctypes
import os
import socket
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.node import LOG_ALARMS, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, spawn, stop
from chaos.support.waiting import START_S
from tests.support.cases import arguments, main, run_cases

KEEP_ALIVE = "WATCHDOG=1"
PTRACE_ATTACH, PTRACE_DETACH = 16, 17


@contextlib.contextmanager
def supervised(timeout_ms, joins=False):
    """Start a node as systemd does. Yield the process and the socket that receives its notifications."""
    port = reserve_ports()
    with tempfile.TemporaryDirectory(prefix="ringfort-e2e-") as root, socket.socket(
        socket.AF_UNIX, socket.SOCK_DGRAM
    ) as inbox:
        inbox.bind(f"{root}/notify")
        inbox.settimeout(START_S)
        node = spawn(
            [
                arguments().ringfort,
                "server",
                "--data-dir",
                f"{root}/data",
                "--disk-reserve",
                "0",
                "--client-listen",
                f"127.0.0.1:{port}",
                "--peer-listen",
                f"127.0.0.1:{port + 1000}",
                "--http-listen",
                f"127.0.0.1:{port + 100}",
                *(["--join", f"127.0.0.1:{port + 1001}"] if joins else []),
            ],
            f"{root}/log",
            env={**os.environ, "NOTIFY_SOCKET": f"{root}/notify", "WATCHDOG_USEC": f"{timeout_ms}000"},
        )
        try:
            yield node, inbox
        finally:
            node.kill()
            node.wait()
            remove_data(f"{root}/data")
        check(not LOG_ALARMS.search(read_text(f"{root}/log")), read_text(f"{root}/log"))


def expect(inbox, *texts):
    """Wait for a notification with each text, in this order."""
    for text in texts:
        while text not in inbox.recv(4096).decode():
            pass


def receive_for(inbox, seconds):
    """Return the notifications that arrive until there is a pause of `seconds`, but at most 100."""
    messages = []
    inbox.settimeout(seconds)
    with contextlib.suppress(TimeoutError, BlockingIOError):
        while len(messages) < 100:
            messages.append(inbox.recv(4096).decode())
    inbox.settimeout(START_S)
    return messages


def a_start_that_blocks_is_kept_alive():
    with supervised(80, joins=True) as (_, inbox):
        expect(inbox, "waiting for the cluster", *[KEEP_ALIVE] * 5)


def a_hanging_event_loop_is_not_kept_alive():
    ptrace = ctypes.CDLL(None).ptrace
    with supervised(80) as (node, inbox):
        expect(inbox, "READY=1", *[KEEP_ALIVE] * 5)
        # Unlike SIGSTOP, this stops only the main thread.
        check_equal(ptrace(PTRACE_ATTACH, node.pid, None, None), 0, "the result of ptrace")
        os.waitpid(node.pid, 0)
        receive_for(inbox, 0)
        check_equal(receive_for(inbox, 0.3), [], "notifications while the event loop hangs")
        ptrace(PTRACE_DETACH, node.pid, None, None)
        expect(inbox, KEEP_ALIVE)


def closing_the_store_is_kept_alive():
    with supervised(3600 * 1000) as (node, inbox):  # The timer of the event loop fires only once.
        expect(inbox, "READY=1")
        receive_for(inbox, 0)
        check_equal(stop(node), 0, "the exit status")
        expect(inbox, "STOPPING=1", KEEP_ALIVE)


if __name__ == "__main__":
    main(
        lambda: run_cases(
            [
                a_start_that_blocks_is_kept_alive,
                a_hanging_event_loop_is_not_kept_alive,
                closing_the_store_is_kept_alive,
            ]
        )
    )
