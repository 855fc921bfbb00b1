"""Requests whose bytes were damaged on the way: what is understood of them, and with which words they are refused.

Left out is where this project differs on purpose: a zero byte ends an inline request (Redis waits for more), and
counts of more than 1048576 arguments are refused (Redis: 2147483647), as are lengths above 64 MB (Redis: 512 MB)."""

import random
import re
import socket
import time

import silence
from resp import encode, encode_inline, quoted

COMMANDS = [[b"PING"], [b"PING", b"x"], [b"ECHO", b"hello world"], [b"SET", b"d1", b"1"], [b"GET", b"d1"], [b"MGET", b"d1", b"d2"],
            [b"ECHO", b"'"], [b"ECHO", b'"\\x'], [b"nosuch", b"\r\n"], [b"ECHO", b""], [b"OBJECT", b"ENCODING", b"nosuch"], []]
PIECES = [b"*", b"$", b"\r\n", b"\n", b"\r", b"-1", b"0", b"*1\r\n", b"*0\r\n", b"*-1\r\n", b"$-1\r\n", b"$0\r\n\r\n", b"$04\r\nPING\r\n",
          b"*+1\r\n", b"*01\r\n", b"$ 4\r\n", b"*-10\r\n", b"*99999999999\r\n", b'"', b"'", b"\\", b" ", b"\t", b"\v", b"\f", b"\\x4", b"\\n", b"+"]
DAMAGES_MAX = 3
WAIT_S = 120
RESETS_MAX = 20
PAUSED_S = 0.05


def draw():
    """Some requests, one after the other, with a few bytes changed, too many or gone."""
    data = b"".join(random.choice([encode, encode, encode_inline])(random.choice(COMMANDS))
                    for _ in range(random.randint(1, 4)))
    for _ in range(random.randint(0, DAMAGES_MAX)):
        at = random.randrange(len(data) + 1)
        what = random.randrange(4)
        if what == 0:
            data = data[:at] + random.choice(PIECES) + data[at:]
        elif what == 1:
            data = data[:at] + random.choice(PIECES) + data[at + 1:]
        elif what == 2:
            data = data[:at] + data[at + random.randint(1, 4):]
        else:
            data = data[:at] + bytes([random.randrange(1, 256)]) + data[at + 1:]
    data = re.sub(rb"\$\d{8,9}(?!\d)", b"$7", data)
    return re.sub(rb"\*\d{7,10}(?!\d)", b"*7", data)


def ask(port, data):
    """All that is answered to data and the end of it. While Redis obeys a CLIENT PAUSE of an earlier talk it answers
    nothing at all to who has sent all."""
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
    """The answer, and whether that is all: who closes before it has read all that was sent resets the connection,
    and what the client has not read by then is lost."""
    out = b""
    with socket.create_connection(("127.0.0.1", port), WAIT_S) as one:
        one.sendall(encode([b"DEL", b"d1", b"d2"]) + data)
        one.shutdown(socket.SHUT_WR)
        try:
            while part := one.recv(1 << 18):
                out += part
        except ConnectionResetError:
            return out, False
    return out, True


def compare(theirs, ours):
    """Send one such request to both. Return True when the answers are the same."""
    data = draw()
    replies = []
    for port in (theirs, ours):
        with silence.told(port, lambda: quoted(data)):
            replies.append(ask(port, data))
    if replies[0] != replies[1]:
        print(f"--- these bytes: {quoted(data)}\n  redis: {replies[0][:300]!r}\n  ours:  {replies[1][:300]!r}", flush=True)
    return replies[0] == replies[1]
