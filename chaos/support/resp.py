"""The Redis protocol (RESP2 and RESP3): the encoder, the decoder and the client of the chaos tool and of all tests.

A reply can be had in three forms. For the reply to `MGET a b`, these are:

    plain   [b"1", None]                             Connection.call, for most tests
    typed   (b"*", [(b"$", b"1"), (b"$", None)])     Reader.read_typed and parse, where the type matters
    raw     the bytes as they arrived                RawConnection and split, to compare two servers
"""

import io
import socket

from chaos.support.checks import Failed, check, shown
from chaos.support.waiting import wait_until

# The first byte of an element gives its type.
LINES = b"+-:,#_("  # The value is the rest of the line.
STRINGS = b"$=!"  # The line gives the number of bytes that follow.
AGGREGATES = b"*~>%|"  # The line gives the number of elements that follow,
PAIRS = b"%|"  # or the number of pairs of elements.


class Error(str):
    """An error reply, as a value."""

    def word(self):
        """Return the error prefix, such as TRYAGAIN, UNCERTAIN or ERR."""
        return self.split(" ", 1)[0]


def encode(*arguments):
    """One command as RESP."""
    parts = [b"*%d\r\n" % len(arguments)]
    for argument in arguments:
        if not isinstance(argument, bytes):
            argument = str(argument).encode()
        parts.append(b"$%d\r\n%s\r\n" % (len(argument), argument))
    return b"".join(parts)


def quoted(word):
    """Quote an argument as redis-cli does."""
    if word and all(33 <= byte < 127 and byte not in b"\"'\\" for byte in word):
        return word.decode()
    return (
        '"' + "".join(chr(byte) if 32 <= byte < 127 and byte not in b'"\\' else f"\\x{byte:02x}" for byte in word) + '"'
    )


def encode_inline(*words):
    """One command as a line of text, as it is typed into telnet. The words are bytes."""
    return " ".join(map(quoted, words)).encode() + b"\r\n"


def decode(file, build):
    """Read one element from a binary file, and return build(type, value).

    The value is bytes, None for a length of -1, or the list of the built elements of an aggregate.
    Raises ConnectionError if the file ends first, and Failed if it does not hold RESP."""
    line = file.readline()
    if not line.endswith(b"\r\n"):
        raise ConnectionError("closed by the node")
    kind, rest = line[:1], line[1:-2]
    if kind in LINES:
        return build(kind, rest)
    if kind not in STRINGS and kind not in AGGREGATES:
        raise Failed(f"invalid RESP: {shown(line)}")
    size = int(rest)
    if size < 0:
        return build(kind, None)
    if kind in STRINGS:
        data = file.read(size + 2)
        if len(data) != size + 2:
            raise ConnectionError("closed by the node")
        return build(kind, data[:-2])
    if kind in PAIRS:
        size *= 2
    return build(kind, [decode(file, build) for _ in range(size)])


def as_plain(kind, value):
    """Build an element of RESP2: str for a status, Error, int, bytes, None or a list."""
    if kind in b"$*":
        return value
    if kind == b"+":
        return value.decode()
    if kind == b":":
        return int(value)
    if kind == b"-":
        return Error(value.decode())
    raise Failed(f"invalid RESP2: type {kind.decode()}, value {shown(value)}")


def as_typed(kind, value):
    """Build an element of RESP2 or RESP3 as the pair (type, value)."""
    return kind, value


def parse(data, at=0, build=as_typed):
    """Return the reply that begins at offset `at`, and the offset of its end. Raises ValueError unless it is complete."""
    file = io.BytesIO(data)
    file.seek(at)
    try:
        return decode(file, build), file.tell()
    except (ConnectionError, Failed):
        raise ValueError(f"not a complete reply: {shown(data[at:])}") from None


def split(data):
    """The replies that follow one another in data, as bytes."""
    replies, at = [], 0
    while at < len(data):
        end = parse(data, at)[1]
        replies.append(data[at:end])
        at = end
    return replies


class Reader:
    """Reads replies from a binary file. Both methods raise ConnectionError when the other side has closed."""

    def __init__(self, file):
        self.file = file

    def read(self):
        """Return the next reply, which must be RESP2, in the plain form."""
        return decode(self.file, as_plain)

    def read_typed(self):
        """Return the next reply as (type, value)."""
        return decode(self.file, as_typed)


class Connection(Reader):
    """A client on one socket, with TLS if `tls` is an ssl.SSLContext."""

    def __init__(self, port, timeout=10, tls=None, host="127.0.0.1"):
        self.socket = socket.create_connection((host, port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        super().__init__(self.socket.makefile("rb", 256 * 1024))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.file.close()
        self.socket.close()

    def send(self, data):
        """Send all bytes. The timeout limits each wait for the server, as it does for reads. With `sendall`, it would
        limit the whole transfer, and so demand a certain speed of the machine."""
        rest = memoryview(data)
        while rest:
            rest = rest[self.socket.send(rest) :]

    def call(self, *arguments):
        self.send(encode(*arguments))
        return self.read()

    def pipeline(self, commands):
        """Send all commands, then read all replies."""
        self.send(b"".join(encode(*command) for command in commands))
        return [self.read() for _ in commands]

    def info(self, section="ringfort"):
        """Return an INFO section as a dictionary of strings."""
        lines = self.call("INFO", section).decode().splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line and line[0] != "#")

    def explain(self, key):
        """Return {replica: kinds of its versions, or None without a response} from RF.EXPLAIN."""
        reply = fields(self.call("RF.EXPLAIN", key))
        replicas = {}
        for replica in map(fields, reply["replicas"]):
            kinds = [fields(version)["kind"].decode() for version in replica["versions"]]
            replicas[replica["member"].decode()] = kinds if replica["response"] == b"read" else None
        return replicas


class RawConnection:
    """A client that keeps replies as bytes. It finds their end by a marker, such as the reply to a final ECHO."""

    def __init__(self, port, timeout):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout)
        self.data = b""  # What has arrived and has not been returned yet.

    def more(self):
        """Wait for further bytes, and append them to `data`."""
        part = self.socket.recv(1 << 18)
        if not part:
            raise ConnectionError(f"the connection was closed after {self.data[-200:]}")
        self.data += part

    def until(self, mark):
        """Return the bytes before the next `mark`, and discard the mark."""
        while mark not in self.data:
            self.more()
        before, self.data = self.data.split(mark, 1)
        return before

    def close(self):
        self.socket.close()


def served(connection, *command):
    """Repeat a command while the node asks for that, and return its reply, which must not be an error."""

    def attempt():
        reply = connection.call(*command)
        return None if isinstance(reply, Error) and reply.word() in ("TRYAGAIN", "LOADING") else [reply]

    (reply,) = wait_until(attempt, f"{command[0]} is served")
    check(not isinstance(reply, Error), f"{shown(command, 100)}: {reply}")
    return reply


def fields(flat):
    """Convert a RESP2 map (alternating names and values) to a dictionary."""
    check(isinstance(flat, list), f"no map: {shown(flat)}")
    return {name.decode(): value for name, value in zip(flat[::2], flat[1::2])}
