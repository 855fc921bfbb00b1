"""A fault-injecting TCP proxy. One process serves all links between nodes, and another those of clients (gateway.py).

nftables rules redirect peer connections to the proxy. In a Lab, each link has its own listener in
the connecting node's namespace. For an existing cluster (users.py), all connections to a node share
one listener (the "door" command), and the source port identifies the connecting process.

Commands are JSON lines on standard input. Each has a "serial", and its reply is a line `done SERIAL N`.

    {"link": "n1-n2", "listen": ["10.77.0.1", 9002], "to": ["10.77.0.2", 8379], "namespace": PATH}
    {"door": {"n1-n3": PID, "n2-n3": PID}, "to": ["127.0.0.1", 8003]}    (N is the listener's port)
    {"clients": "clients/n1", "listen": ["127.0.0.1", 0], "to": ["10.77.0.1", 6379], "tls": null,
                              "is_counted": true, "namespace": PATH}     (N is the listener's port)
    {"drain": true}                                                      (N is JSON; see traffic.py)
    {"count": "n1-n2"}
    {"redirect": "n1-n2", "to": ["10.77.0.100", 8379]}
    {"set": "n1-n2", "delay_ms": 100, "jitter_ms": 20, "bytes_per_second": 0, "chunk": 0,
                     "duplicate": 0.0, "reorder": 0.0}
    {"half_close": "n1-n2", "side": "dialer" or "acceptor"}
    {"reset": "n1-n2"}

Delay and jitter preserve byte order. `chunk` limits the bytes forwarded per write. `duplicate` and
`reorder` are probabilities per frame. They apply only to the message types that the protocol allows
to arrive twice or late (IDEMPOTENT), which exclude forwarded operations, and only without TLS.
`half_close` closes one direction and discards further data in that direction.
"""

import asyncio
import contextlib
import json
import os
import random
import resource
import socket
import struct
import sys

from chaos.client import Tls, context_of
from chaos.lab import set_namespace
from chaos.sockets import connections, local_sockets
from chaos.traffic import Recorder, Watch

READ_SIZE = 64 * 1024
QUEUE_MAX = 256  # Chunks in flight per direction before reading pauses.
# The replication and anti-entropy message types; see quorum/record/message_table.h.
IDEMPOTENT = frozenset(range(16, 25))
MARK = 0x5246  # Socket mark that exempts the proxy's own connections from redirection.


class Frames:
    """Splits a byte stream into frames and buffers an incomplete last frame."""

    def __init__(self):
        self.buffer = bytearray()

    def feed(self, data):
        self.buffer += data
        frames = []
        while len(self.buffer) >= 5:
            size = 4 + struct.unpack_from(">I", self.buffer)[0]
            if len(self.buffer) < size:
                break
            frames.append(bytes(self.buffer[:size]))
            del self.buffer[:size]
        return frames


def shuffled(frames, settings, rng):
    """Return the frames with duplicates added and neighbours swapped according to `settings`."""
    out = []
    for frame in frames:
        out.append(frame)
        if frame[4] not in IDEMPOTENT:
            continue
        if rng.random() < settings["duplicate"]:
            out.append(frame)
        if len(out) > 1 and out[-2][4] in IDEMPOTENT and rng.random() < settings["reorder"]:
            out[-1], out[-2] = out[-2], out[-1]
    return out


class Pair:
    """One proxied connection, with a forwarding task for each direction."""

    def __init__(self, link, dialer, acceptor):
        self.link = link
        self.writers = {"dialer": dialer[1], "acceptor": acceptor[1]}
        self.closed = set()  # Sides to which nothing more is forwarded.
        loop = asyncio.get_running_loop()
        self.tasks = [
            loop.create_task(self.pump(dialer[0], "acceptor")),
            loop.create_task(self.pump(acceptor[0], "dialer")),
        ]

    async def pump(self, reader, side):
        queue = asyncio.Queue(QUEUE_MAX)
        sender = asyncio.get_running_loop().create_task(self.send(queue, side))
        frames = Frames()
        is_framed = None  # Known from the first byte. TLS hides the frames.
        try:
            while True:
                data = await reader.read(READ_SIZE)
                if not data:
                    break
                settings = self.link.settings
                is_framed = data[0] == 0 if is_framed is None else is_framed
                if is_framed:
                    data = b"".join(shuffled(frames.feed(data), settings, self.link.rng))
                due = asyncio.get_running_loop().time() + self.link.delay()
                if data:
                    await queue.put((due, data))
        except OSError:
            pass
        await queue.put((0, None))
        await sender
        self.close()

    async def send(self, queue, side):
        writer = self.writers[side]
        loop = asyncio.get_running_loop()
        last = 0
        while True:
            due, data = await queue.get()
            if data is None:
                return
            last = max(due, last)  # Jitter must not reorder bytes.
            if last > loop.time():
                await asyncio.sleep(last - loop.time())
            try:
                await self.forward(writer, data, side)
            except OSError:
                self.close()

    async def forward(self, writer, data, side):
        at = 0
        while at < len(data) and side not in self.closed:
            settings = self.link.settings
            size = settings["chunk"] or len(data)
            chunk_data = data[at : at + size]
            self.write(writer, chunk_data, side)
            await writer.drain()
            at += len(chunk_data)
            if settings["bytes_per_second"]:
                await asyncio.sleep(len(chunk_data) / settings["bytes_per_second"])

    def write(self, writer, data, _):
        writer.write(data)

    def half_close(self, side):
        if side not in self.closed and self.writers[side].can_write_eof():
            self.closed.add(side)
            try:
                self.writers[side].write_eof()
            except OSError:
                pass

    def reset(self):
        """Abort the connection with a TCP reset to both ends."""
        for writer in self.writers.values():
            if not writer.is_closing():
                writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                writer.transport.abort()
        self.close()

    def close(self):
        for writer in self.writers.values():
            writer.close()
        self.link.pairs.discard(self)


class ClientPair(Pair):
    """One connection of a client. It is accepted before the node is reached, and is reset if that fails."""

    def __init__(self, link, client, connect, watch):
        """connect() opens the streams to the node. `watch` is None unless the connection is the application's."""
        self.link, self.watch = link, watch
        self.writers = {"dialer": client[1]}
        self.closed = set()
        self.queues = {side: asyncio.Queue(QUEUE_MAX) for side in ("dialer", "acceptor")}
        self.tasks = []
        self.start(self.pump(client[0], "acceptor"), self.serve(connect))

    def start(self, *coroutines):
        self.tasks += map(asyncio.get_running_loop().create_task, coroutines)

    async def serve(self, connect):
        try:
            reader, self.writers["acceptor"] = await connect()
        except OSError as problem:
            if self.watch:
                self.watch.on_failed(f"{self.link.name}: {os.strerror(problem.errno) if problem.errno else problem}")
            self.reset()
            return
        if self.watch:
            self.watch.on_connected()
        self.start(self.pump(reader, "dialer"), self.send_requests())
        await self.send(self.queues["dialer"], "dialer")
        self.close("the node has closed it")

    async def send_requests(self):
        await self.send(self.queues["acceptor"], "acceptor")
        if self.writers["acceptor"].can_write_eof():
            self.half_close("acceptor")  # The client may still read its replies.
        else:
            self.close()

    async def pump(self, reader, side):
        is_watched = self.watch and side == "acceptor"
        try:
            while data := await reader.read(READ_SIZE):
                if is_watched:
                    self.watch.on_bytes(data, is_from_application=True)
                await self.queues[side].put((asyncio.get_running_loop().time() + self.link.delay(), data))
        except OSError:
            pass
        if is_watched:
            self.watch.on_closed()
        await self.queues[side].put((0, None))

    def write(self, writer, data, side):
        if self.watch and side == "dialer":
            self.watch.on_bytes(data, is_from_application=False)
        writer.write(data)

    def close(self, reason="it was reset"):
        if self.watch:
            self.watch.on_closed(reason)
        super().close()
        for task in self.tasks:
            task.cancel()


class Link:
    """The connections from one node to another, or from the clients to a node, and their fault settings."""

    QUIET = {"delay_ms": 0, "jitter_ms": 0, "bytes_per_second": 0, "chunk": 0, "duplicate": 0.0, "reorder": 0.0}

    def __init__(self, name, to, namespace=None):
        self.name = name
        self.to = tuple(to)
        self.namespace = None if namespace is None else os.open(namespace, os.O_RDONLY)
        self.settings = dict(self.QUIET)
        self.pairs = set()
        self.rng = random.Random(self.name)

    def delay(self):
        return max(0, self.settings["delay_ms"] + self.rng.uniform(-1, 1) * self.settings["jitter_ms"]) / 1000

    def socket(self):
        """Create a socket in this link's namespace. The calling thread stays in that namespace."""
        if self.namespace is not None:
            set_namespace(self.namespace)
        sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        sock.setblocking(False)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, MARK)
        return sock

    async def start(self, listen):
        sock = self.socket()
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(tuple(listen))
        await asyncio.start_server(self.on_dial, sock=sock)

    async def on_dial(self, reader, writer):
        sock = self.socket()
        try:
            await asyncio.get_running_loop().sock_connect(sock, self.to)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            acceptor = await asyncio.open_connection(sock=sock)
        except OSError:
            sock.close()
            writer.close()
            return
        self.pairs.add(Pair(self, (reader, writer), acceptor))


async def open_shared_listener(links, pids, to):
    """Start a shared listener for connections to `to` and return its port. Connections from unknown
    processes are forwarded without faults."""
    behind = {pid: links.setdefault(name, Link(name, to)) for name, pid in pids.items()}

    async def on_dial(reader, writer):
        port = writer.get_extra_info("peername")[1]
        link = next((link for pid, link in behind.items() if port in dict(connections(pid))), Link("unknown", to))
        await link.on_dial(reader, writer)

    server = await asyncio.start_server(on_dial, to[0])
    return server.sockets[0].getsockname()[1]


@contextlib.contextmanager
def inside(namespace):
    """Enter the network namespace with this path for a moment, unless that is None."""
    if namespace is None:
        yield
        return
    with open("/proc/thread-self/ns/net", "rb") as own, open(namespace, "rb") as other:
        set_namespace(other.fileno())
        yield
        set_namespace(own.fileno())


def is_from_own_user(writer):
    ports = tuple(writer.get_extra_info(name)[1] for name in ("peername", "sockname"))
    return any((one.port, one.remote_port) == ports and one.uid == os.geteuid() for one in local_sockets("self"))


async def open_client_listener(link, recorder, command):
    """Start a listener for the clients of one node, and return its port."""
    tls = command["tls"] and Tls(*command["tls"])

    def connect():
        return asyncio.open_connection(*command["to"], ssl=tls and context_of(tls))

    def on_dial(reader, writer):
        if tls and tls.cert and not is_from_own_user(writer):  # Other users must not borrow the certificate.
            writer.close()
            return
        writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        watch = Watch(recorder) if command.get("is_counted") else None
        link.pairs.add(ClientPair(link, (reader, writer), connect, watch))

    with inside(command.get("namespace")):
        sock = socket.create_server(tuple(command["listen"]))
    await asyncio.start_server(on_dial, sock=sock, backlog=socket.SOMAXCONN)
    return sock.getsockname()[1]


async def execute(links, recorder, command):
    """Execute a command. Return the number of affected connections, unless the list above says otherwise."""
    affected = 0
    if "clients" in command:
        link = links.setdefault(command["clients"], Link(command["clients"], command["to"]))
        return await open_client_listener(link, recorder, command)
    elif "drain" in command:
        return recorder.drain()
    elif "link" in command:
        links[command["link"]] = link = Link(command["link"], command["to"], command["namespace"])
        await link.start(command["listen"])
    elif "door" in command:
        return await open_shared_listener(links, command["door"], command["to"])
    elif "redirect" in command:
        links[command["redirect"]].to = tuple(command["to"])
    elif "count" in command:
        affected = len(links[command["count"]].pairs)
    elif "set" in command:
        name = command.pop("set")
        links[name].settings = {**Link.QUIET, **command}
    elif "half_close" in command:
        for pair in list(links[command["half_close"]].pairs):
            pair.half_close(command["side"])
            affected += 1
    elif "reset" in command:
        for pair in list(links[command["reset"]].pairs):
            pair.reset()
            affected += 1
    return affected


async def main():
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    links, recorder = {}, Recorder()
    reader = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    while True:
        line = await reader.readline()
        if not line:
            return
        command = json.loads(line)
        print("done", command.pop("serial"), json.dumps(await execute(links, recorder, command)), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
