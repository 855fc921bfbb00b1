"""Compares how both servers parse corrupted requests, including the error messages.

Deliberate differences are excluded. Ringfort ends an inline request at a zero byte, where Redis
waits for more input. It rejects lengths above 64 MB (Redis: 512 MB).
"""

import random
import re
import socket
import time

from chaos.support.resp import encode, encode_inline, quoted
from tests.compat.differential import silence

COMMANDS = [
    [b"PING"],
    [b"PING", b"x"],
    [b"ECHO", b"hello world"],
    [b"SET", b"d1", b"1"],
    [b"GET", b"d1"],
    [b"MGET", b"d1", b"d2"],
    [b"ECHO", b"'"],
    [b"ECHO", b'"\\x'],
    [b"nosuch", b"\r\n"],
    [b"ECHO", b""],
    [b"OBJECT", b"ENCODING", b"nosuch"],
    [],
]
PIECES = [
    b"*",
    b"$",
    b"\r\n",
    b"\n",
    b"\r",
    b"-1",
    b"0",
    b"*1\r\n",
    b"*0\r\n",
    b"*-1\r\n",
    b"$-1\r\n",
    b"$0\r\n\r\n",
    b"$04\r\nPING\r\n",
    b"*+1\r\n",
    b"*01\r\n",
    b"$ 4\r\n",
    b"*-10\r\n",
    b"*99999999999\r\n",
    b'"',
    b"'",
    b"\\",
    b" ",
    b"\t",
    b"\v",
    b"\f",
    b"\\x4",
    b"\\n",
    b"+",
]
DAMAGES_MAX = 3
WAIT_S = 120
RESETS_MAX = 20
PAUSED_S = 0.05


def draw():
    """Return a few concatenated requests with some bytes changed, inserted or removed."""
    data = b"".join(
        random.choice([encode, encode, encode_inline])(*random.choice(COMMANDS)) for _ in range(random.randint(1, 4))
    )
    for _ in range(random.randint(0, DAMAGES_MAX)):
        at = random.randrange(len(data) + 1)
        what = random.randrange(4)
        if what == 0:
            data = data[:at] + random.choice(PIECES) + data[at:]
        elif what == 1:
            data = data[:at] + random.choice(PIECES) + data[at + 1 :]
        elif what == 2:
            data = data[:at] + data[at + random.randint(1, 4) :]
        else:
            data = data[:at] + bytes([random.randrange(1, 256)]) + data[at + 1 :]
    data = re.sub(rb"\$\d{8,9}(?!\d)", b"$7", data)
    return re.sub(rb"\*\d{7,10}(?!\d)", b"*7", data)


def ask(port, data):
    """Send `data`, half-close, and return the whole response. Redis does not answer a half-closed
    connection during a CLIENT PAUSE from an earlier session."""
    end = time.monotonic() + WAIT_S
    for _ in range(RESETS_MAX):
        out, is_whole = ask_once(port, data)
        while not out and is_whole and time.monotonic() < end:
            time.sleep(PAUSED_S)
            out, is_whole = ask_once(port, data)
        if is_whole:
            break
    return out


def ask_once(port, data):
    """Return the response and whether it is complete. A server that closes with unread input resets
    the connection, which discards unread replies."""
    out = b""
    with socket.create_connection(("127.0.0.1", port), WAIT_S) as one:
        # One key each, so that cluster mode executes them too, and a pause leaves the response empty.
        one.sendall(encode(b"DEL", b"d1") + encode(b"DEL", b"d2") + data)
        one.shutdown(socket.SHUT_WR)
        try:
            while part := one.recv(1 << 18):
                out += part
        except ConnectionResetError:
            return out, False
    return out, True


def compare(theirs, ours):
    """Send one corrupted request to both servers. Return True if the responses match."""
    data = draw()
    replies = []
    for port in (theirs, ours):
        with silence.told(port, lambda: quoted(data)):
            replies.append(ask(port, data))
    if replies[0] != replies[1]:
        print(
            f"--- these bytes: {quoted(data)}\n  redis: {replies[0][:300]!r}\n  ours:  {replies[1][:300]!r}", flush=True
        )
    return replies[0] == replies[1]
