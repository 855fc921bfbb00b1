"""Reads the RDB files that Ringfort writes. Unlike a Redis server, it keeps the keys that have expired."""

import functools
import struct

from chaos.support.checks import Failed

STRING, LIST, SET, HASH, SORTED_SET, STREAM, HASH_WITH_TTLS = 0, 1, 2, 4, 5, 19, 24
LIBRARY, AUXILIARY, EXPIRY_MS, SELECT, END = 0xF5, 0xFA, 0xFC, 0xFE, 0xFF
COMPRESSED = 0xC3
LIBRARIES = (-1, b"function libraries")  # The libraries are listed under this key.


@functools.lru_cache(maxsize=4)
def decompress(data):
    """Decode LZF."""
    out, at = bytearray(), 0
    while at < len(data):
        size, low = data[at] >> 5, data[at] & 0x1F
        if size == 0:
            out += data[at + 1 : at + low + 2]
            at += low + 2
            continue
        if size == 7:
            at += 1
            size += data[at]
        start = len(out) - (low << 8 | data[at + 1]) - 1
        pattern = out[start : start + size + 2]
        out += (pattern * ((size + 2) // len(pattern) + 1))[: size + 2]
        at += 2
    return bytes(out)


class Parser:
    """A position in the bytes of a file."""

    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, size):
        self.at += size
        return self.data[self.at - size : self.at]

    def length(self):
        first = self.take(1)[0]
        if first < 0x80:
            return first if first < 0x40 else (first & 0x3F) << 8 | self.take(1)[0]
        return int.from_bytes(self.take({0x80: 4, 0x81: 8}[first]), "big")

    def string(self):
        if self.data[self.at] < 0xC0:
            return self.take(self.length())
        form = self.take(1)[0]
        if form != COMPRESSED:
            return b"%d" % int.from_bytes(self.take(1 << (form & 3)), "little", signed=True)
        size, _ = self.length(), self.length()
        return decompress(self.take(size))

    def time(self):
        return int.from_bytes(self.take(8), "little")

    def many(self, *parts):
        """Read a count, and that many tuples."""
        return [tuple(part() for part in parts) for _ in range(self.length())]

    def stream(self):
        """Return the listpacks, which are not decoded, the counters and ids, and the consumer groups."""

        def pending():
            return self.many(lambda: self.take(24), self.length)

        def consumers():
            return self.many(self.string, self.time, lambda: self.many(lambda: self.take(16)))

        return [
            *self.many(self.string, self.string),
            *(self.length() for _ in range(8)),
            *self.many(self.string, self.length, self.length, self.length, pending, consumers),
        ]

    def value(self, kind):
        if kind == STRING:
            return self.string()
        if kind in (LIST, SET):
            return (list if kind == LIST else set)(self.string() for _ in range(self.length()))
        if kind == HASH:
            return dict(self.many(self.string, self.string))
        if kind == SORTED_SET:
            return dict(self.many(self.string, lambda: struct.unpack("<d", self.take(8))[0]))
        if kind == HASH_WITH_TTLS:
            first_ms = self.time()
            return {
                field: (value, first_ms + ttl - 1) if ttl else value
                for ttl, field, value in self.many(self.length, self.string, self.string)
            }
        if kind == STREAM:
            return self.stream()
        raise Failed(f"an RDB file has the unexpected type {kind} at offset {self.at}")


def read_rdb(path):
    """Return {(database, key): (type, expiry in Unix ms or -1, value)}."""
    with open(path, "rb") as file:
        parser = Parser(file.read())
    parser.take(len("REDIS0010"))
    contents, database, expiry_ms = {LIBRARIES: (LIBRARY, -1, set())}, 0, -1
    while (kind := parser.take(1)[0]) != END:
        if kind == SELECT:
            database = parser.length()
        elif kind == EXPIRY_MS:
            expiry_ms = parser.time()
        elif kind == AUXILIARY:
            parser.string()
            parser.string()
        elif kind == LIBRARY:
            contents[LIBRARIES][2].add(parser.string())
        else:
            key = (database, parser.string())
            if key in contents:
                raise Failed(f"{path} has {key} twice")
            contents[key] = (kind, expiry_ms, parser.value(kind))
            expiry_ms = -1
    return contents
