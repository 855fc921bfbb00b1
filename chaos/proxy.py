"""A fault-injecting TCP proxy for peer connections. One process serves all links of a cluster.

nftables rules redirect peer connections to the proxy. In a Lab, each link has its own listener in
the connecting node's namespace. For an existing cluster (users.py), all connections to a node share
one listener (the "door" command), and the source port identifies the connecting process.

Commands are JSON lines on standard input. The reply to each is a line `done N`.

    {"link": "n1-n2", "listen": ["10.77.0.1", 9002], "to": ["10.77.0.2", 8379], "namespace": PATH}
    {"door": {"n1-n3": PID, "n2-n3": PID}, "to": ["127.0.0.1", 8003]}    (N is the listener's port)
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
import ctypes
import json
import os
import random
import socket
import struct
import sys

from chaos.sockets import connections

READ_SIZE = 64 * 1024
QUEUE_MAX = 256  # Chunks in flight per direction before reading pauses.
# The replication and anti-entropy message types; see quorum/record/message_table.h.
IDEMPOTENT = frozenset(range(16, 25))
MARK = 0x5246  # Socket mark that exempts the proxy's own connections from redirection.
_libc = ctypes.CDLL(None, use_errno=True)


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
            writer.write(chunk_data)
            await writer.drain()
            at += len(chunk_data)
            if settings["bytes_per_second"]:
                await asyncio.sleep(len(chunk_data) / settings["bytes_per_second"])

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
            sock = writer.get_extra_info("socket")
            if sock is not None:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.close()

    def close(self):
        for writer in self.writers.values():
            writer.close()
        self.link.pairs.discard(self)


class Link:
    """The connections from one node to another, and their fault settings."""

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
        if self.namespace is not None and _libc.setns(self.namespace, 0x40000000) != 0:
            raise OSError(ctypes.get_errno(), "setns")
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


async def execute(links, command):
    """Execute a command. Return the number of affected connections, or the port for "door"."""
    affected = 0
    if "link" in command:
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
    links = {}
    reader = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    while True:
        line = await reader.readline()
        if not line:
            return
        print("done", await execute(links, json.loads(line)), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
