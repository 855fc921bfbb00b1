"""Builds RDB objects in the encodings of older and newer versions of Redis, and malformed ones.

The differential tester restores them in both servers, and they are the seeds of fuzz_rdb.
"""

import struct

INTEGERS = [
    0,
    12,
    13,
    127,
    128,
    -1,
    -128,
    -129,
    4095,
    4096,
    -4096,
    -4097,
    32767,
    32768,
    -32769,
    2**23 - 1,
    2**23,
    2**31 - 1,
    2**31,
    -(2**31) - 1,
    2**63 - 1,
    -(2**63),
]
STRINGS = [b"", b"a", b"007", b"\xff\x00", b"b" * 63, b"c" * 64, b"d" * 125, b"e" * 126, b"f" * 250, b"g" * 254]
LONG = [b"h" * 4095, b"i" * 4096, b"j" * 16377, b"k" * 16378, b"l" * 16379, b"m" * 16384]


def seal(body, version=10):
    """Return the DUMP payload of an object."""
    body += struct.pack("<H", version)
    crc = 0
    for byte in body:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x95AC9329AC4BC9B5 if crc & 1 else 0)
    return body + struct.pack("<Q", crc)


def length(*numbers):
    return b"".join(
        bytes([n]) if n < 64 else struct.pack(">H", 0x4000 | n) if n < 16384 else b"\x81" + struct.pack(">Q", n)
        for n in numbers
    )


def string(*values):
    return b"".join(length(len(value)) + value for value in values)


def integer(number, widths):
    """Return a number in the first of (prefix, bytes) that holds it."""
    prefix, size = next((p, s) for p, s in widths if -(2 ** (8 * s - 1)) <= number < 2 ** (8 * s - 1))
    return bytes([prefix]) + number.to_bytes(size, "little", signed=True)


def ziplist(items):
    body, last = b"", b""
    for item in items:
        previous = bytes([len(last)]) if len(last) < 254 else b"\xfe" + struct.pack("<I", len(last))
        if isinstance(item, int):
            data = (
                bytes([0xF1 + item])
                if 0 <= item <= 12
                else integer(item, [(0xFE, 1), (0xC0, 2), (0xF0, 3), (0xD0, 4), (0xE0, 8)])
            )
        else:
            data = string(item) if len(item) < 16384 else b"\x80" + struct.pack(">I", len(item)) + item
        last = previous + data
        body += last
    return string(struct.pack("<IIH", len(body) + 11, 10 + len(body) - len(last), len(items)) + body + b"\xff")


def listpack(items):
    """Strings must have less than 4096 bytes."""
    body = b""
    for item in items:
        if isinstance(item, int):
            data = (
                bytes([item])
                if 0 <= item < 128
                else struct.pack(">H", 0xC000 | item & 0x1FFF)
                if -4096 <= item < 4096
                else integer(item, [(0xF1, 2), (0xF2, 3), (0xF3, 4), (0xF4, 8)])
            )
        else:
            data = (bytes([0x80 | len(item)]) if len(item) < 64 else struct.pack(">H", 0xE000 | len(item))) + item
        body += data + (bytes([len(data)]) if len(data) < 128 else bytes([len(data) >> 7, len(data) & 127 | 128]))
    return string(struct.pack("<IH", len(body) + 7, len(items)) + body + b"\xff")


def intset(numbers, code="h"):
    return string(struct.pack(f"<II{len(numbers)}{code}", struct.calcsize(code), len(numbers), *numbers))


def zipmap(pairs):
    def size(text):
        return bytes([len(text)]) if len(text) < 254 else b"\xfe" + struct.pack("<I", len(text))

    return string(
        bytes([len(pairs)]) + b"".join(size(f) + f + size(v) + b"\x02" + v + b".." for f, v in pairs) + b"\xff"
    )


def stream(
    form, second=(1, -1), count=2, last=(9, 9), pending=(5, 6), owned=((5,), (6,)), names=(b"x", b"y"), groups=(b"g",)
):
    """Return a stream of format 1, 2 or 3. The arguments can make it inconsistent."""

    def binary(ms):
        return struct.pack(">QQ", ms, 1)

    node = listpack(
        [2, 1, 2, b"a", b"b", 0, 2, 0, 0, 1, b"v", 5, 3, 0, 1, b"deleted", 7, 5, 0, *second, 1, b"c", -5000, 6]
    )
    out = bytes([{1: 15, 2: 19, 3: 21}[form]]) + length(1) + string(binary(5)) + node + length(count, *last)
    out += (length(5, 1, 5, 2, 3) if form > 1 else b"") + length(len(groups))
    for group in groups:
        out += string(group) + length(6, 1) + (length(3) if form > 1 else b"") + length(len(pending))
        out += b"".join(binary(ms) + struct.pack("<q", 1000 + ms) + length(ms) for ms in pending) + length(len(names))
        for name, ids in zip(names, owned):
            out += string(name) + struct.pack("<q", 2000) * (2 if form > 2 else 1)
            out += length(len(ids)) + b"".join(map(binary, ids))
    return out


def pairs_of(items):
    return [part for number, item in enumerate(items) for part in (item, number)]


ITEMS = INTEGERS + STRINGS
SCORES = [b"a", -7, b"b", b"1.5", 3, b"1e300", b"c", b"inf"]
# Objects that Redis 7.0 accepts.
VALID = [
    b"\x00\xc3" + length(6, 266) + b"\x01ab\xe0\xff\x01",
    b"\x01" + length(3) + string(b"a") + b"\xc0\x80\xc2\x00\x00\x00\x80",
    b"\x02" + length(2) + string(b"a", b"b"),
    b"\x03" + length(3) + string(b"a", b"-1.25") + string(b"b") + b"\xfe" + string(b"c") + b"\xff",
    b"\x04" + length(2) + string(b"f", b"v", b"", b""),
    b"\x05" + length(1) + string(b"a") + struct.pack("<d", 0.1),
    b"\x09" + zipmap([(b"f", b"v"), (b"g" * 253, b"w" * 253)]),
    b"\x0a" + ziplist(ITEMS),
    b"\x0b" + intset([-5, 0, 7]),
    b"\x0b" + intset([-(2**31), 1], "i"),
    b"\x0b" + intset([1, 2**40], "q"),
    b"\x0c" + ziplist(SCORES),
    b"\x0d" + ziplist(pairs_of(ITEMS)),
    b"\x0e" + length(3) + ziplist([1, b"a"]) + ziplist([]) + ziplist([b"z" * 16384, 2]),
    b"\x10" + listpack(pairs_of(ITEMS)),
    b"\x11" + listpack(SCORES),
    b"\x12" + length(2, 2) + listpack(ITEMS) + length(1) + string(b"plain"),
    stream(1),
    stream(2),
    stream(2, groups=(b"", b"h")),
]
# Each object of Redis 7.2, with an equivalent one that Redis 7.0 accepts.
NEWER = [(b"\x14" + listpack([b"a", 1]), b"\x02" + length(2) + string(b"a", b"1")), (stream(3), stream(2))]
# Redis accepts some of these objects, because it does not check everything by default.
MALFORMED = [
    b"",
    b"\x08",
    b"\x00\xc3" + length(1, 2**40) + b"a",
    b"\x01" + length(2**63),
    b"\x01" + length(0),
    b"\x02" + length(2) + string(b"1") + b"\xc0\x01",
    b"\x03" + length(1) + string(b"a") + b"\xfd",
    b"\x03" + length(1) + string(b"a", b"1x"),
    b"\x04" + length(2) + string(b"f", b"v", b"f", b"w"),
    b"\x05" + length(1) + string(b"a") + struct.pack("<d", float("nan")),
    b"\x09" + zipmap([(b"f", b"v"), (b"f", b"w")]),
    b"\x0a" + ziplist([1, 2]).replace(b"\x02\xf3", b"\x03\xf3"),
    b"\x0b" + intset([2, 1]),
    b"\x0b" + intset([1, 1]),
    b"\x0b" + intset([1], "b"),
    b"\x0b" + intset([]),
    b"\x0c" + ziplist([b"a", b"nan"]),
    b"\x0d" + ziplist([b"odd"]),
    b"\x0e" + length(1) + ziplist([]),
    b"\x10" + listpack([1, 2, b"1", 3]),
    b"\x11" + listpack([b"a", 1, b"a", 2]),
    b"\x12" + length(1, 3) + listpack([1]),
    b"\x12" + length(1, 2) + listpack([b"a"]).replace(b"a\x02", b"a\x03"),
    stream(2, second=(0, 0)),
    stream(2, count=3),
    stream(2, last=(5, 1)),
    stream(2, pending=(5, 5)),
    stream(2, owned=((5,), ())),
    stream(2, owned=((5,), (5,))),
    stream(2, owned=((5,), (7,))),
    stream(2, names=(b"x", b"x")),
    stream(2, groups=(b"g", b"g")),
]


def file(items, header=b"REDIS0012"):
    """Return an RDB file without a checksum."""
    return header + items + b"\xff" + bytes(8)


def keyed(key, body):
    """Return an object as an item of a file."""
    return body[:1] + string(key) + body[1:]


# A module value, an array of Redis 8.8, an expired key, a valid key with metadata of a module, and a key in database 16.
UNSUPPORTED_FILE = file(
    keyed(b"module", b"\x07" + length(2**63, 2, 9, 5) + string(b"x") + length(4) + bytes(8) + length(0))
    + keyed(b"array", b"\x1c" + length(2, 1, 7, 0, 1) + bytes(8) + length(7, 0) + string(b"x"))
    + b"\xfc"
    + struct.pack("<q", 1000)
    + keyed(b"expired", b"\x00" + string(b"1"))
    + b"\xf3\x01meta"
    + length(2, 5, 0)
    + keyed(b"kept", b"\x00" + string(b"1"))
    + b"\xfe"
    + length(16)
    + keyed(b"far", b"\x00" + string(b"1"))
)
