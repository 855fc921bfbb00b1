"""Collects diagnostics about a server that has stopped responding."""

import contextlib
import socket

from chaos.support.checks import Failed
from chaos.support.resp import encode

WAIT_S = 5


def look(port):
    """Return the client list as seen on a new connection, or report that this times out too."""
    said = b""
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), WAIT_S) as one:
        one.sendall(encode(b"CLIENT", b"LIST") + encode(b"INFO", b"clients") + encode(b"QUIT"))
        while part := one.recv(1 << 18):
            said += part
    return said.decode(errors="replace") or "nothing"


@contextlib.contextmanager
def told(port, what):
    """On a timeout, report the server's state and the request, which what() describes."""
    try:
        yield
    except TimeoutError as error:
        raise Failed(f"port {port} does not answer to\n{what()}\nAnother connection is told:\n{look(port)}") from error
