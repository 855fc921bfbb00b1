"""An open loop of clients that give up, close their connection and retry, as connection pools do."""

import collections
import dataclasses
import itertools
import select
import socket
import ssl
import time

BATCH = 100  # The most requests that begin between two polls.


@dataclasses.dataclass
class Tally:
    """The requests that began in one phase. A request counts once, however often it is tried."""

    begun: int = 0
    succeeded: int = 0


@dataclasses.dataclass
class Attempt:
    tally: Tally
    tries_left: int
    deadline_s: float
    port: int
    connection: socket.socket
    is_sent: bool = False
    is_over: bool = False


class Clients:
    """Sends request(number), whose reply must be one short line, to the ports in turn.

    `tls` is an ssl.SSLContext. With it, each attempt opens a new connection."""

    def __init__(self, ports, request, timeout_s, tries, tls=None):
        self.ports, self.request, self.timeout_s, self.tries, self.tls = ports, request, timeout_s, tries, tls
        self.numbers = itertools.count()
        self.poller = select.epoll()
        self.idle = {port: [] for port in ports}
        self.running = {}  # By file descriptor.
        self.by_deadline = collections.deque()
        self.succeeded = 0
        self.late_s = 0  # The longest delay of the generator itself.

    def close(self):
        for connection in itertools.chain(*self.idle.values(), (it.connection for it in self.running.values())):
            connection.close()
        self.poller.close()

    def connect(self, port):
        connection = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.connect_ex(("127.0.0.1", port))
        self.poller.register(connection, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)
        return connection

    def begin(self, tally):
        tally.begun += 1
        self.try_once(tally, self.tries - 1, self.ports[tally.begun % len(self.ports)])

    def try_once(self, tally, tries_left, port):
        is_connected = bool(self.idle[port])
        connection = self.idle[port].pop() if is_connected else self.connect(port)
        attempt = Attempt(tally, tries_left, time.monotonic() + self.timeout_s, port, connection)
        self.running[connection.fileno()] = attempt
        self.by_deadline.append(attempt)
        if is_connected:
            self.advance(attempt)

    def advance(self, attempt):
        try:
            if self.tls is not None and not isinstance(attempt.connection, ssl.SSLSocket):
                attempt.connection = self.tls.wrap_socket(attempt.connection, do_handshake_on_connect=False)
            if not attempt.is_sent:
                if self.tls is not None:
                    attempt.connection.do_handshake()
                attempt.connection.send(self.request(next(self.numbers)))
                attempt.is_sent = True
                return
            reply = attempt.connection.recv(4096)
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            return
        except OSError:
            reply = b""
        self.end(attempt, reply)

    def end(self, attempt, reply):
        """End an attempt. `reply` is empty after a timeout, and if the connection has failed."""
        attempt.is_over = True
        del self.running[attempt.connection.fileno()]
        if reply and self.tls is None:
            self.idle[attempt.port].append(attempt.connection)
        else:
            attempt.connection.close()
        if reply and not reply.startswith(b"-"):
            attempt.tally.succeeded += 1
            self.succeeded += 1
        elif attempt.tries_left > 0:
            self.try_once(attempt.tally, attempt.tries_left - 1, attempt.port)

    def poll(self, seconds=0.002):
        for descriptor, _ in self.poller.poll(seconds):
            if descriptor in self.running:
                self.advance(self.running[descriptor])
        now_s = time.monotonic()
        while self.by_deadline and self.by_deadline[0].deadline_s <= now_s:
            attempt = self.by_deadline.popleft()
            if not attempt.is_over:
                self.end(attempt, b"")

    def offer(self, rate, seconds):
        """Begin `rate` requests per second. The returned Tally is complete after finish()."""
        tally, began_s = Tally(), time.monotonic()
        while (elapsed_s := time.monotonic() - began_s) < seconds:
            due = int(elapsed_s * rate) - tally.begun
            self.late_s = max(self.late_s, due / rate)
            for _ in range(min(due, BATCH)):
                self.begin(tally)
            self.poll(0 if due > BATCH else 0.002)
        return tally

    def capacity(self, connections, seconds):
        """Return the successes per second of `connections` clients that each wait for their reply."""
        tally, end_s = Tally(), time.monotonic() + seconds
        while time.monotonic() < end_s:
            while len(self.running) < connections:
                self.begin(tally)
            self.poll()
        rate = tally.succeeded / seconds
        self.finish()
        return rate

    def finish(self):
        while self.running:
            self.poll()
