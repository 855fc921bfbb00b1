"""A server that does not answer: what can still be told of it, for those who have to find out why."""

import contextlib
import socket

from cluster import Failed
from resp import encode

WAIT_S = 5


def look(port):
    """What another connection is told of all clients, or that it is not answered either."""
    said = b""
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), WAIT_S) as one:
        one.sendall(encode([b"CLIENT", b"LIST"]) + encode([b"INFO", b"clients"]) + encode([b"QUIT"]))
        while part := one.recv(1 << 18):
            said += part
    return said.decode(errors="replace") or "nothing"


@contextlib.contextmanager
def told(port, what):
    """Say what was sent, and how the server is, when it does not answer in time. `what` makes these words."""
    try:
        yield
    except TimeoutError as error:
        raise Failed(f"port {port} does not answer to\n{what()}\nAnother connection is told:\n{look(port)}") from error
