"""Writes and reads RDB files of strings as streams, so that tests can load and check more data than fits in memory."""

import mmap
import struct

STRING, AUXILIARY, RESIZE, EXPIRY_MS, SELECT, END = 0x00, 0xFA, 0xFB, 0xFC, 0xFE, 0xFF
HEADER = b"REDIS0010"
TIME = struct.Struct("<q")


def sized(data):
    """Return `data` preceded by its encoded length."""
    size = len(data)
    if size < 1 << 6:
        return bytes((size,)) + data
    return (struct.pack(">H", 0x4000 | size) if size < 1 << 14 else struct.pack(">BI", 0x80, size)) + data


def write(path, entries):
    """Write (key, value, expiry in Unix ms or None) to database 0. The checksum is 0, which means that there is none."""
    with open(path, "wb", 1 << 20) as file:
        file.write(HEADER + bytes((SELECT, 0)))
        for key, value, expiry_ms in entries:
            if expiry_ms is not None:
                file.write(bytes((EXPIRY_MS,)) + TIME.pack(expiry_ms))
            file.write(b"\0" + sized(key) + sized(value))
        file.write(bytes((END,)) + bytes(8))


def length_at(data, at):
    """Return the length that is encoded at offset `at`, and the offset after it."""
    first = data[at]
    if first < 0x40:
        return first, at + 1
    if first < 0x80:
        return (first & 0x3F) << 8 | data[at + 1], at + 2
    if first == 0x80:
        return int.from_bytes(data[at + 1 : at + 5], "big"), at + 5
    raise ValueError(f"unsupported length encoding {first:#x} at offset {at}")


def string_at(data, at):
    size, at = length_at(data, at)
    return data[at : at + size], at + size


def read(path):
    """Yield (database, key, value, expiry or None) from a file of `ringfort export`. Any other type is a ValueError."""
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
        at, database, expiry_ms = len(HEADER), 0, None
        while data[at] != END:
            kind, at = data[at], at + 1
            if kind == STRING:
                key, at = string_at(data, at)
                value, at = string_at(data, at)
                yield database, key, value, expiry_ms
                expiry_ms = None
            elif kind == EXPIRY_MS:
                expiry_ms, at = TIME.unpack_from(data, at)[0], at + TIME.size
            elif kind == SELECT:
                database, at = length_at(data, at)
            elif kind == AUXILIARY:
                at = string_at(data, string_at(data, at)[1])[1]
            elif kind == RESIZE:
                at = length_at(data, length_at(data, at)[1])[1]
            else:
                raise ValueError(f"unsupported type {kind:#x} at offset {at - 1}")
