"""A client for etcd's Put and Range, with one call in flight.

It speaks gRPC over HTTP/2 (RFC 9113), because etcd's gateway for JSON would add to the CPU time of the server.
"""

import socket
import struct

from chaos.support.checks import check

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
FRAME_HEADER_SIZE, WINDOW = 9, 1 << 30


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def short_string(data):
    """Prefix the length, in the form that HPACK and Protocol Buffers share for short strings."""
    check(len(data) < 127, "the string is too long")
    return bytes([len(data)]) + data


class EtcdClient:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), 120)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")
        self.stream = -1
        self.socket.sendall(PREFACE + frame(SETTINGS, 0, 0) + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW)))

    def close(self):
        self.file.close()
        self.socket.close()

    def put(self, key, value):
        self.call(b"Put", key, value)

    def check_value(self, key, value):
        """Read a key linearizably."""
        check(value in self.call(b"Range", key), f"etcd lacks {key}")

    def call(self, method, *fields):
        """Send a message whose fields 1, 2, ... are these strings, and return the encoded response."""
        self.stream += 2
        headers = {
            b":method": b"POST",
            b":scheme": b"http",
            b":path": b"/etcdserverpb.KV/" + method,
            b":authority": b"etcd",
            b"content-type": b"application/grpc",
            b"te": b"trailers",
        }
        block = b"".join(b"\0" + short_string(name) + short_string(value) for name, value in headers.items())
        message = b"".join(bytes([number << 3 | 2]) + short_string(field) for number, field in enumerate(fields, 1))
        self.socket.sendall(
            frame(HEADERS, END_HEADERS, self.stream, block)
            + frame(DATA, END_STREAM, self.stream, struct.pack(">BI", 0, len(message)) + message)
        )
        response = self.read_response()
        check(response, f"etcd has answered {method.decode()} with an error")  # An error has only trailers.
        return response

    def read_response(self):
        response = b""
        while True:
            header = self.file.read(FRAME_HEADER_SIZE)
            check(len(header) == FRAME_HEADER_SIZE and header[3] not in (RST_STREAM, GOAWAY), "etcd has ended the call")
            kind, flags, payload = header[3], header[4], self.file.read(int.from_bytes(header[:3], "big"))
            if kind == DATA:
                response += payload
            elif kind == HEADERS and flags & END_STREAM:
                return response
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self.socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
