"""One connection to one node, and what is certain after each request.

    OK           the reply says that it is done
    REFUSED      the reply says that nothing was applied (-TRYAGAIN, -BUSY, -LOADING, -ERR ...)
    UNCERTAIN    -UNCERTAIN, no reply in time, or the connection was lost before the reply
    UNREACHED    there was no connection, so nothing was sent

Requests are not repeated: a retry would hide what happened to the first one.
"""

import json
import socket
import time

from base import Error, Failed, Reader, encode

OK, REFUSED, UNCERTAIN, UNREACHED = "ok", "refused", "uncertain", "unreached"
OUTCOMES = (OK, REFUSED, UNCERTAIN, UNREACHED)

# The only first words of an error that say nothing was applied; -ERR is a mistake of the test's own,
# but for these.
REFUSALS = ("TRYAGAIN", "BUSY", "LOADING", "EXECABORT")
FULL = "too many siblings"


class Link(Reader):
    """A connection that is made when needed."""

    def __init__(self, host, port, password, timeout):
        self.address = (host, port)
        self.password = password
        self.timeout = timeout
        self.socket = None
        self.file = None

    def connect(self):
        if self.socket is not None:
            return
        try:
            self.socket = socket.create_connection(self.address, self.timeout)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.file = self.socket.makefile("rb", 64 * 1024)
            if self.password:
                reply = self.call("AUTH", self.password)
                if reply != "OK":
                    raise ConnectionError(f"AUTH answers {reply!r}")
        except OSError:
            self.close()
            raise

    def close(self):
        if self.file is not None:
            self.file.close()
        if self.socket is not None:
            self.socket.close()
        self.socket = self.file = None

    def call(self, *arguments):
        self.connect()
        self.socket.sendall(encode(*arguments))
        return self.read()

    def pipeline(self, commands):
        """Send all, then read all."""
        self.connect()
        self.socket.sendall(b"".join(encode(*command) for command in commands))
        return [self.read() for _ in commands]

    def status(self):
        """RF.STATUS JSON, or None when there is no answer. Closes the connection."""
        try:
            return json.loads(self.call("RF.STATUS", "JSON"))
        except (OSError, TypeError, ValueError):
            return None
        finally:
            self.close()


def outcome_of(reply):
    """The outcome that a reply tells. Raises Failed for an error that this test should never cause."""
    if not isinstance(reply, Error):
        return OK
    if reply.word() == "UNCERTAIN":
        return UNCERTAIN
    if reply.word() in REFUSALS or FULL in reply:
        return REFUSED
    raise Failed(f"a client is told: {reply}")


class Session:
    """One client's connections to the nodes, one to each at most. request() never raises for a fault."""

    def __init__(self, nodes, password, timeout):
        self.links = [Link(node.host, node.port, password, timeout) for node in nodes]
        self.rows = []   # (invoked ns, answered ns, node index, is a write, outcome)
        self.answered = 0  # When the last request ended, on the clock of the histories.

    def request(self, node, is_write, *arguments):
        """Return (outcome, reply, invoked ns); the reply only means something when the outcome is OK."""
        return self.request_all(node, is_write, [arguments])

    def request_all(self, node, is_write, commands):
        """Pipeline `commands` as one request. Return the result of the last one, as request() does."""
        link = self.links[node]
        invoked = time.monotonic_ns()
        reply = None
        try:
            link.connect()
        except OSError:
            outcome = UNREACHED
        else:
            try:
                reply = link.pipeline(commands)[-1]
                outcome = outcome_of(reply)
            except OSError:
                link.close()
                outcome = UNCERTAIN
        self.answered = time.monotonic_ns()
        self.rows.append((invoked, self.answered, node, is_write, outcome))
        return outcome, reply, invoked

    def close(self):
        for link in self.links:
            link.close()
