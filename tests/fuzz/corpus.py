"""python3 -m tests.fuzz.corpus DIRECTORY - writes the deterministic seeds of all fuzzers to DIRECTORY/fuzz_NAME/NNNN.

Each seed is one valid form of a grammar or one way to violate it. The fuzzers compute checksums
themselves; the header of each fuzzer describes its input format.
"""
import hashlib
import itertools
import os
import sys

from chaos.support.resp import encode
from tests.compat.differential import rdb
from tests.docs.peer_protocol import MESSAGES, STRUCTS

SEEDS = {}
RUNS = 4  # Option bit of fuzz_resp: the input is run-length encoded.


def compact(data):
    """Run-length encode data for fuzz_expand. A long run takes four bytes."""
    out = b""
    for byte, group in itertools.groupby(data):
        left = len(list(group))
        while left > 0:
            count = min(left, 65535)
            short = count < 5 and byte != 0xFA
            out += bytes([byte]) * count if short else b"\xfa" + count.to_bytes(2, "big") + bytes([byte])
            left -= count
    return out


def seed(fuzzer, *parts):
    data = b"".join(bytes([p]) if isinstance(p, int) else p for p in parts)
    inputs = SEEDS.setdefault(fuzzer, [])
    if data not in inputs:
        inputs.append(data)


# ---- Client requests ----

LENGTHS = [
    b"-2147483649",
    b"-2147483648",
    b"-2",
    b"-1",
    b"-0",
    b"0",
    b"00",
    b"01",
    b"1",
    b"2",
    b"+1",
    b" 1",
    b"1 ",
    b"",
    b"x",
    b"0x10",
    b"1e3",
    b"1.0",
    b"10",
    b"11",
    b"16384",
    b"16385",
    b"65535",
    b"65536",
    b"1048576",
    b"1048577",
    b"536870912",
    b"536870913",
    b"2147483647",
    b"2147483648",
    b"4294967295",
    b"4294967296",
    b"4294967297",
    b"9223372036854775807",
    b"9223372036854775808",
    b"18446744073709551615",
    b"18446744073709551616",
    b"99999999999999999999999",
    b"1\x00",
    b"\xff",
    b"1\r",
    b"000000000000000000001",
]
ENDS = [b"\r\n", b"\n", b"\r", b"", b"\r\x00", b"\rX", b"\n\r", b"\r\r\n"]

INLINE = [
    b"PING",
    b"ping",
    b"  PING  ",
    b"SET k v",
    b'SET k "a b"',
    b"SET k 'a b'",
    b'SET k "a',
    b"SET k 'a",
    b'SET k "a"b',
    b"SET k 'a'b",
    b'"\\x41\\x4"',
    b'"\\x4g"',
    b'"\\n\\r\\t\\b\\a\\q"',
    b"'\\''",
    b"'\\n'",
    b'""',
    b"''",
    b'"" ""',
    b'a"b"',
    b"a'b' c",
    b"\x00",
    b"PING\x00PONG",
    b'"\x00"',
    b"\t\x0b\x0cPING",
    b"\xff\xfe",
    b'"\\',
    b'"\\x',
    b'"\\xa',
    b"'\\",
    b"",
    b" ",
    b"GET / HTTP/1.1",
    b"POST / HTTP/1.1",
    b"Host: localhost",
    b"EHLO x",
    b"$5",
    b"+OK",
    b":1",
    b"-ERR",
    b"~1",
    b"%1",
    b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
    b"a" * 65533,
    b"a" * 65534,
    b"a" * 65535,
    b"a" * 65536,
    b"a" * 65537,
    b"a " * 3000,
    b'"' * 400,
]

HTTP = b"POST / HTTP/1.1\r\nHost: 127.0.0.1:6379\r\nContent-Length: 30\r\n\r\n" b"*1\r\n$8\r\nFLUSHALL\r\nSET a b\r\n"

# Inputs of the kinds that have crashed or confused Redis: overflowing lengths, null bulks as
# arguments, nested arrays and overlapping bulks.
CVE_SHAPES = [
    b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$536870913\r\n",
    b"*1073741824\r\n$1\r\n",
    b"*-1\r\n*-1\r\nPING\r\n",
    b"*2\r\n$-1\r\n$-1\r\n",
    b"*1\r\n*1\r\n$4\r\nPING\r\n",
    b"*1\r\n:1\r\n",
    b"*1\r\n+PING\r\n",
    b"*2\r\n$4\r\nPING\r\n",
    b"*1\r\n$4\r\nPING",
    b"*1\r\n$4\r\nPINGPING\r\n",
    b"*1\r\n$4\r\nPI\r\n",
    b"*1\r\n$4\n\r\nPING\r\n",
    b"*1\r\n$4\r\nPING\r\n*",
    b"*1\r\n$4\r\nPING\r\n*1",
    b"*1\r\n$\r\n",
    b"*\r\n",
    b"*",
    b"*0\r\n*0\r\n*0\r\n",
    b"*1\r\n\r\n",
    b"*1\r\n\x00\r\n",
    b"*1000000\r\n" + b"$0\r\n\r\n" * 64,
    b"*2147483647\r\n" + b"$0\r\n\r\n" * 3,
    b"*1\r\n$2147483647\r\n" + b"A" * 64,
    b"$4\r\nPING\r\n",
    b"*3\r\n$3\r\nSET\r\n$0\r\n\r\n$0\r\n\r\n",
    b"*11\r\n" + b"$1\r\na\r\n" * 11,
    b"*10\r\n" + b"$1\r\na\r\n" * 10,
    b"*1\r\n$16385\r\n" + b"a" * 16385 + b"\r\n",
    b"*1\r\n$16384\r\n" + b"a" * 16384 + b"\r\n",
    b"*" + b"1" * 65536,
    b"*1\r\n$" + b"1" * 65537,
    b"*" + b"0" * 70000 + b"1\r\n",
    HTTP,
    b"*3\r\n$8\r\nSETRANGE\r\n$1\r\nk\r\n$20\r\n18446744073709551615\r\n",
    b"*1\r\n$20\r\naaaaaaaaaaaaaaaaaaaa\r\n",
    b"*1\r\n$21\r\naaaaaaaaaaaaaaaaaaaaa\r\n",
    b"*5\r\n" + b"$14\r\naaaaaaaaaaaaaa\r\n" * 5,
    b"\r\n" * 50 + b"PING\r\n",
    b"\n\n\n*1\r\n$4\r\nPING\r\n",
]


def seed_resp(options, *parts):
    data = b"".join(parts)
    if len(data) > 300:
        seed("resp", options | RUNS, compact(data))
    else:
        seed("resp", options, data)


def seeds_resp():
    for options in range(4):
        for length in LENGTHS:
            seed_resp(options, b"*" + length + b"\r\n$4\r\nPING\r\n")
            seed_resp(options, b"*2\r\n$3\r\nGET\r\n$" + length + b"\r\nkk\r\n")
        for shape in CVE_SHAPES:
            seed_resp(options, shape)
    for end in ENDS:
        seed_resp(0, b"*1" + end + b"$4" + end + b"PING" + end + b"*1\r\n$4\r\nPING\r\n")
        seed_resp(0, b"PING" + end + b"*1\r\n$4\r\nPING\r\n")
        seed_resp(0, b"*2\r\n$4\r\nECHO\r\n$2" + end + end + b"\r\n")
    for line in INLINE:
        seed_resp(0, line, b"\r\n")
        seed_resp(1, encode("PING"), line, b"\n", encode("PING"))
    for word in [b"", b"\x00", b"\r\n", b"*1\r\n$4\r\nPING\r\n", b"\xff" * 9, b"a" * 300]:
        seed_resp(0, encode(b"SET", word, word), encode(word), encode(b"GET", word))
    for count in range(0, 13):
        seed_resp(count % 4, encode(*[b"w%d" % i for i in range(count)]), b"PING\r\n")


# ---- Peer messages ----


def pack(value):
    """Return MessagePack as base/schema.h writes it. A dict maps field numbers to values."""
    if isinstance(value, int):
        return bytes([value]) if value < 128 else b"\xcf" + value.to_bytes(8, "big")
    if isinstance(value, bytes):
        return b"\xc6" + len(value).to_bytes(4, "big") + value
    if isinstance(value, list):
        return b"\xdd" + len(value).to_bytes(4, "big") + b"".join(map(pack, value))
    numbers = sorted(number for number in value if value[number] is not None)
    return (
        b"\xde" + len(numbers).to_bytes(2, "big") + b"".join(pack(number) + pack(value[number]) for number in numbers)
    )


def varint(value):
    out = b""
    while value >= 128:
        out += bytes([value & 127 | 128])
        value >>= 7
    return out + bytes([value])


def stored_key(user):
    """fuzz_wire and fuzz_record replace the placeholder with the slot and hash."""
    return b"\xee\xee\x00\xee\xee\xee\xee" + varint(len(user)) + user + b"\x00"


def vector(actors):
    """{actor: [(gap, length - 1), ...]}"""
    out = varint(len(actors))
    for actor, intervals in sorted(actors.items()):
        out += actor.to_bytes(8, "big") + varint(len(intervals))
        out += b"".join(varint(gap) + varint(length) for gap, length in intervals)
    return out


def struct(tag, **values):
    """Return the struct with the named fields."""
    numbers = {field.name: field.number for field in STRUCTS[tag].fields}
    return {numbers[name]: value for name, value in values.items()}


def dot(actor, counter):
    return struct("dot", actor=actor, counter=counter)


def version(actor, counter, payload=b"value", **others):
    usual = {"timestamp": 1 << 50, "kind": 1, "payload_size": len(payload), "payload": payload}
    return struct("version", dot=dot(actor, counter), **{**usual, **others})


BIG = 2**64 - 1
KEY = stored_key(b"key")
VECTOR = vector({7: [(0, 4), (3, 0)], 9: [(1, 1)]})
KEY_SAMPLES = [KEY, b"", KEY + b"x", KEY[:-1], b"\x00" * 8, stored_key(b""), stored_key(b"a" * 100)]
SAMPLES = {  # The name or type of a field -> a valid value, followed by invalid and borderline values.
    "key": KEY_SAMPLES,
    "keys": KEY_SAMPLES,
    "after": KEY_SAMPLES,
    "last": KEY_SAMPLES,
    "ref": [
        b"\x00" + (300000).to_bytes(8, "big") + (65536).to_bytes(4, "big") + b"r" * 16,
        b"\x00" * 29,
        b"\xff" * 29,
        b"r",
    ],
    "statuses": [b"\x00\x01\x02", b"\x03", b"\xff" * 40],
    "bytes": [b"sixteen.letters.", b"\x00" * 7, b"\x00" * 256, b"\xff" * 40],
    "bool": [None, 1],
    "dotset": [
        VECTOR,
        b"",
        vector({}),
        VECTOR + b"x",
        VECTOR[:-1],
        vector({7: []}),
        vector({7: [(0, 0), (0, 0)]}),
        vector({7: [(BIG - 1, 0)]}),
        vector({7: [(0, BIG - 2)]}),
        varint(BIG),
        b"\x01" + bytes(8) + varint(BIG),
    ],
    "dot": [dot(7, 1), dot(7, 0), dot(7, BIG)],
    "version": [
        version(7, 1),
        version(9, 2, flags=1),
        version(7, 1, b"", kind=0),
        version(7, 1, b"p", kind=0),
        version(7, 1, kind=2),
        version(7, 1, flags=2),
        version(7, 1, flags=2, origin=dot(7, 1), revision=1),
        version(7, 1, payload_absent=1),
        version(7, 1, b"", payload_absent=1, payload_size=BIG),
        version(7, 1, payload_size=4),
        version(7, 1, expiry_ms=BIG - 4),
        version(7, 1, timestamp=BIG),
        version(7, 0),
        version(7, BIG - 1),
    ],
}
TYPE_MAX = {"uint8_t": 255, "uint16_t": 65535, "uint32_t": 2**32 - 1}


def field_samples(field):
    """Return a valid value of a field, followed by other values. None omits the field."""
    if field.type in STRUCTS:
        values = SAMPLES.get(field.type) or struct_samples(field.type)
    elif field.type == "bytes":
        values = SAMPLES.get(field.name, SAMPLES["bytes"])
    elif field.type.startswith("enum"):
        values = [1, *range(2, 10), 255]
    else:
        values = SAMPLES.get(field.type) or [1, TYPE_MAX.get(field.type, BIG)]
    if field.shape in ("LIST", "NUMBERS", "STRINGS"):
        usual = [values[0]] * (3 if field.name == "advertise" else 1)
        values = [usual, [values[0]] * 4, *([value] for value in values[1:])]
    return values + [None]


def struct_samples(tag):
    """Return a valid struct, followed by structs that differ from it in one field."""
    samples = {field.number: field_samples(field) for field in STRUCTS[tag].fields}
    right = {number: values[0] for number, values in samples.items()}
    return [right] + [{**right, number: value} for number, values in samples.items() for value in values[1:]]


def body_of(message, fields, key=KEY):
    return (varint(len(key)) + key if message.has_key else b"") + pack(fields)


def body_samples(message):
    """Return a valid body of a message, followed by other bodies."""
    structs = struct_samples(message.body)
    return [body_of(message, fields) for fields in structs] + [
        body_of(message, structs[0], key) for key in KEY_SAMPLES[1:]
    ]


BODIES = [
    b"",
    b"\x80",
    b"\x80\x00",
    b"\x81",
    b"\x81\x01",
    b"\x81\x01\xc1",
    b"\x81\x01\xdd\xff\xff\xff\xff",
    b"\x81\x01\x91\x01",
    b"\x81\x02\xc6\xff\xff\xff\xff",
    b"\x82\x02\x01\x01\x01",
    b"\x81\xa1x\x01",
    b"\xff" * 11,
    b"\x90",
    b"\xdf\xff\xff\xff\xff",
    *(b"\x81\x7c" * depth + b"\x00" for depth in (16, 17, 600)),
    b"\x81\x7d" + b"\x91" * 600,
    pack({1: [{}] * 1000}),
]


def frame(kind, body, wire_version=6, length=None, checksum=b"\x00" * 8):
    rest = bytes([kind, wire_version]) + b"\x00\x01" + b"\x00" * 7 + b"\x09" + b"\x00\x03" + b"\x00" * 8
    rest += (1 << 56).to_bytes(8, "big") + checksum + body
    return (len(rest) if length is None else length).to_bytes(4, "big") + rest


def seeds_wire():
    for message in MESSAGES.values():
        right, *others = body_samples(message)
        seed("wire", 1, frame(message.number, right), frame(message.number, right))
        newer = body_of(message, {**struct_samples(message.body)[0], 99: [[], {}, 1, b""]})
        for body in [right, *others, right[:-1], newer]:
            seed("wire", 2, message.number, body)
    for body in BODIES:
        seed("wire", 2, 17, body)
        seed("wire", 1, frame(17, body))
    for length in [0, 1, 37, 38, 39, 40, 4051, 4052, 4092, 4093, 65535, 2**31, 2**32 - 1]:
        seed("wire", 1, frame(4, b"", length=length), frame(4, b""))
    for wire_version in [0, 5, 7, 255]:
        seed("wire", 1, frame(4, b""), frame(4, b"", wire_version), frame(4, b""))
    seed("wire", 1, frame(4, b"a" * 4050), frame(4, b"a" * 4051), frame(4, b"a" * 4052))
    seed("wire", 0, frame(4, b"", checksum=b"\x01" * 8))
    seed("wire", 0, HTTP)
    seed("wire", 0, encode("PING"))


# ---- Contexts ----


def groups(dots, newest=BIG >> 8, actors=None):
    """{actor: [(step, age), ...]} in the order given."""
    out = newest.to_bytes(8, "big") + varint(len(dots) if actors is None else actors)
    for actor, steps in dots:
        out += actor.to_bytes(8, "big") + varint(len(steps))
        out += b"".join(varint(step) + varint(age) for step, age in steps)
    return out


def seeds_context():
    one = groups([(7, [(1, 0)])])
    two = groups([(7, [(1, 0), (2, 5)]), (9, [(300, 1000)])])
    for said in [
        one,
        two,
        one[:-1],
        one + b"\x00",
        one[:8],
        b"",
        groups([]),
        groups([(7, [])]),
        groups([(7, [(0, 0)])]),
        groups([(9, [(1, 0)]), (7, [(1, 0)])]),
        groups([(7, [(1, 0)]), (7, [(2, 0)])]),
        groups([(7, [(BIG, 0)])]),
        groups([(7, [(BIG, 0), (1, 0)])]),
        groups([(7, [(1, BIG)])]),
        groups([(7, [(1, 0)])], newest=0),
        groups([(7, [(1, 1)])], newest=0),
        groups([(0, [(1, 0)])]),
        groups([(7, [(1, 0)])], actors=2),
        groups([(7, [(1, 0)])], actors=0),
        groups([(7, [(1, 0)])], actors=BIG),
        groups([(a, [(1, a)]) for a in range(100)]),
        groups([(BIG, [(1, 0)] * 200)]),
        one[:17] + varint(BIG) + one[18:],
        one[:17] + b"\x81\x00" + one[18:],
        one[:-2] + b"\x80" * 10 + b"\x00",
        one[:9] + b"\xff" * 300,
    ]:
        seed("context", 1, said)
    for text in [
        b"",
        b"A",
        b"AA",
        b"AAA=",
        b"AQ",
        b"AR",
        b"-_-_",
        b"+/+/",
        b" ",
        b"\x00" * 60,
        b"\xff" * 60,
        b"A" * 60,
        b"AQ" * 40,
        b"A" * 65,
        b"B" * 4000,
        b"nil",
        b"AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
    ]:
        seed("context", 0, text)
    for dots in [
        b"",
        b"\x00",
        b"\x01\x02\x03",
        b"\x20" * 5,
        b"\x80" * 40,
        b"\xc0" * 9,
        b"\xff" * 64,
        bytes(range(64)),
        b"\x01\x91\x02\xa1" * 16,
        b"\x0f\x1f\x8f" * 20,
    ]:
        seed("context", 2, b"\x05", (1 << 60).to_bytes(8, "big"), dots)
        seed("context", 2, b"\xff" * 9, dots)


# ---- Configuration ----

KEYS = 100  # More than the number of options; the fuzzer takes the index modulo that number.
VALUES = [
    b"",
    b"0",
    b"1",
    b"3",
    b"7",
    b"8",
    b"00",
    b"-1",
    b"+1",
    b" 1",
    b"1 ",
    b"1.5",
    b"64mb",
    b"64MB",
    b"64 mb",
    b"1gb",
    b"1kb",
    b"1023",
    b"1025gb",
    b"99999999999999999gb",
    b"999999999999999999",
    b"9999999999999999999",
    b"kb",
    b"yes",
    b"no",
    b"Yes",
    b"always",
    b"quorum",
    b"default",
    b"debug",
    b"json",
    b"off",
    b"127.0.0.1:1",
    b"localhost:65535",
    b"localhost:65536",
    b"[::1]:80",
    b"[::1]",
    b"::1:80",
    b"0.0.0.0:80",
    b"host:0",
    b":80",
    b"host:",
    b"a" * 127 + b":1",
    b"a" * 128 + b":1",
    b"n1",
    b"a" * 63,
    b"a" * 64,
    b"a" * 255,
    b"a" * 256,
    b"dc1/r1",
    b"a b",
    b"a;b",
    b"a #b",
    b"a ;b",
    b"\x01\x7f\xff",
    b"'",
    b"%s%n",
    b"n1@h:1",
    b"n1@h:1,n2@h:2 rack=a/b weight=3",
    b"n1@h:1,",
    b",n1@h:1",
    b"n1@h:1,n1@h:2",
    b"n1@h:1,n2@h:1",
    b"@h:1",
    b"n1@",
    b"n1@h:1 weight=0",
    b"n1@h:1 weight=1001",
    b"n1@h:1 rack=",
    b"n1@h:1 x=1",
    b"n1@" + b"h" * 125 + b":1",
    b"n1@h:1" + b" " * 400,
    b",".join(b"n%d@h:%d" % (i, i) for i in range(1, 256)),
    b",".join(b"n%d@h:%d" % (i, i) for i in range(1, 258)),
]
FILES = [
    b"",
    b"\n",
    b"# comment\n",
    b"; comment\n",
    b"n = 3\nr=2\n w=1\n",
    b"n = 3\n",
    b"n = 3",
    b"n: 3\n",
    b"n 3\n",
    b"= 3\n",
    b"[node]\nn = 3\n",
    b"[node\n",
    b"  [node]\n",
    b"n =\n",
    b"n = 3 ; three\n",
    b"n = 3;three\n",
    b"n = 3 # three\n",
    b"initial-members = n1@h:1,\n  n2@h:2,\n  n3@h:3\n",
    b"initial-members = n1@h:1,\n\n  n2@h:2\n",
    b"initial-members = n1@h:1,\n# no\n  n2@h:2\n",
    b"initial-members =\n  n1@h:1\n",
    b"initial-members = "
    + b", ".join(b"node-%d@host-%d:%d rack=dc%d/r%d" % (i, i, i, i % 3, i) for i in range(1, 40))
    + b"\n",
    b"data-dir = " + b"/d" * 100 + b"\n",
    b"data-dir = " + b"/" * 200 + b"\n",
    b"data-dir = " + b"d" * 300 + b"\n",
    b"data-dir = " + b"d;" * 90 + b"\n",
    b"data-dir = " + b"d ;" * 60 + b"\n",
    b"data-dir = " + b"d #" * 60 + b"\n",
    b"data-dir = " + b"d = " * 50 + b"\n",
    b"data-dir = a\n b\n\tc\n",
    b"a" * 63 + b" = 1\n",
    b"a" * 64 + b" = 1\n",
    b"a" * 250 + b" = 1\n",
    b"n\x00 = 3\n",
    b"\xef\xbb\xbfn = 3\n",
    b"\xff = 3\n",
    b"n = 3\r\nr = 2\r\n",
    b"n = 3\rr = 2\r",
    b" n = 3\n",
    b"\tn = 3\n r = 2\n",
    b"requirepass = a b c\n",
    b"requirepass = #x\n",
    b"requirepass = x\n  ;y\n",
    b'requirepass = "q"\n',
    b"n = 3\nn = 4\n",
    b"node-name = n1\ninitial-members = n1@h:1\nclient-listen = off\npeer-listen = 0.0.0.0:1\n",
    b"db.0.r = 1\ndb.15.w = default\n",
    b"consistency = quorum\nr = 1\nw = 1\n",
    b"rack=" + b" " * 300 + b"a\n",
    b"rack = a" + b" " * 300 + b"\n",
    b"x" * 5000,
    b"n = 3\n" * 200,
]


def seeds_config():
    for number, value in enumerate(VALUES):
        for key in range(0, KEYS, 9):
            seed("config", 0, (key + number) % KEYS, value)
        for name in [
            b"initial-members",
            b"client-listen",
            b"cache-bytes",
            b"n",
            b"",
            b"nn",
            b"clinet-listen",
            b"a" * 100,
        ]:
            if number % 8 == len(name) % 8:
                seed("config", 1, name, b"\x00", value)
    for file in FILES:
        seed("config", 2, file)
    for words in [
        [],
        [b"--n", b"3"],
        [b"--n=3"],
        [b"--n"],
        [b"-n", b"3"],
        [b"--"],
        [b"--=3"],
        [b"--n", b"--r"],
        [b"n=3"],
        [b"-c"],
        [b"--" + b"a" * 80, b"1"],
        [b"--" + b"a" * 2000 + b"=1"],
        [b"-c", b"/nonexistent"],
        [b"--n=3", b"--n=4"],
        [b"--data-dir=" + b"a" * 2000],
        [b"--initial-members", VALUES[55]],
        [b"--n", b"3"] * 16,
        [b""],
        [b"", b""],
    ]:
        seed("config", 3, b"\x00".join(words))


# ---- On-disk formats ----


def stored(versions, residual=(), form=1, counts=None):
    out = bytes([form]) + b"\x00" * 8 + varint(len(versions) if counts is None else counts[0])
    for actor, counter, stamp, expiry, kind, flags, payload in versions:
        out += actor.to_bytes(8, "big") + varint(counter) + stamp.to_bytes(8, "big")
        out += expiry.to_bytes(8, "big", signed=True) + bytes([kind, flags]) + varint(len(payload)) + payload
    out += varint(len(residual) if counts is None else counts[1])
    return out + b"".join(a.to_bytes(8, "big") + varint(c) for a, c in residual)


NOW = 1750000000000
PLAIN = (7, 1, NOW << 16, 0, 1, 0, b"value")
CAUSAL = (9, 3, (NOW << 16) + 1, 0, 1, 1, b"sibling")
GONE = (5, 2, NOW << 16, 0, 0, 0, b"")
MORTAL = (7, 2, NOW << 16, NOW + 1500, 1, 0, b"mortal")
RECORDS = [
    stored([PLAIN]),
    stored([PLAIN, CAUSAL]),
    stored([GONE]),
    stored([GONE, PLAIN, CAUSAL], [(1, 1), (1, 2), (8, 300)]),
    stored([], [(7, 1)]),
    stored([]),
    stored([MORTAL]),
    stored([PLAIN], form=0),
    stored([PLAIN], form=2),
    stored([CAUSAL, PLAIN]),
    stored([PLAIN, PLAIN]),
    stored([PLAIN], [(7, 1)]),
    stored([PLAIN], [(9, 1), (7, 1)]),
    stored([PLAIN], [(7, 0)]),
    stored([(7, 0) + PLAIN[2:]]),
    stored([(7, BIG) + PLAIN[2:]]),
    stored([PLAIN[:4] + (2, 0, b"v")]),
    stored([PLAIN[:4] + (1, 2, b"v")]),
    stored([PLAIN[:4] + (255, 255, b"v")]),
    stored([PLAIN[:4] + (0, 0, b"payload")]),
    stored([PLAIN[:3] + (-1, 1, 0, b"v")]),
    stored([PLAIN[:3] + (-(2**63), 1, 0, b"v")]),
    stored([PLAIN[:3] + (2**63 - 1, 1, 0, b"v")]),
    stored([(7, 1, BIG, 0, 1, 0, b"v")]),
    stored([(7, 1, 0, 0, 1, 0, b"")]),
    stored([PLAIN], counts=(2, 0)),
    stored([PLAIN], counts=(0, 0)),
    stored([PLAIN], counts=(1, 1)),
    stored([PLAIN], counts=(BIG, 0)),
    stored([PLAIN], counts=(1, BIG)),
    stored([PLAIN], counts=(2**32, 0)),
    stored([PLAIN])[:-1],
    stored([PLAIN]) + b"\x00",
    stored([PLAIN])[:9],
    stored([PLAIN])[:8],
    b"",
    b"\x01",
    stored([(a, 1, a, 0, 1, 1, b"s%d" % a) for a in range(1, 41)]),
    stored([(7, 1, 5, 0, 1, 0, b"a" * 500)]),
    stored([(7, 1, 5, 0, 1, 0, b"a")]).replace(b"\x01a", b"\xff\xff\xff\xff\x0fa"),
    stored([(7, 1, 5, 0, 1, 0, b"a")]).replace(b"\x01a", b"\x81\x00a"),
]
CLOCKS = [
    vector({}),
    VECTOR,
    vector({7: [(0, 0)]}),
    vector({7: []}),
    vector({7: [(0, 0), (0, 0)]}),
    vector({7: [(BIG - 2, 0)]}),
    vector({7: [(BIG - 1, 0)]}),
    vector({7: [(BIG, 0)]}),
    vector({7: [(0, BIG - 2)]}),
    vector({7: [(0, BIG - 1)]}),
    vector({0: [(0, 0)], BIG: [(5, 5)]}),
    b"",
    b"\x00",
    b"\x80",
    b"\x81\x00",
    b"\x02" + b"\x00" * 7 + b"\x07\x01\x00\x00" * 2,
    VECTOR[:-1],
    VECTOR + b"\x00",
    varint(BIG) + VECTOR[1:],
    vector({a: [(1, 1)] for a in range(64)}),
    vector({a: [(1, 1)] for a in range(65)}),
    vector({7: [(1, 1)] * 65}),
    vector({7: [(i + 1, i) for i in range(30)]}),
]


def entry(family, key, value, flags=0, database=0):
    return bytes([family | flags | database << 4, len(key)]) + key + len(value).to_bytes(2, "big") + value


def segment(number, *entries):
    value = b"".join(
        p.to_bytes(2, "big") + a.to_bytes(8, "big") + varint(c) + varint(len(k)) + k for p, a, c, k in entries
    )
    return entry(1, number.to_bytes(8, "big"), value)


def record_entry(key, record, database=0):
    return entry(0, key, record, 12, database)


def seeds_record():
    for record in RECORDS:
        seed("record", 1, record)
    seed("record", 0, stored([PLAIN]))
    for user in [b"", b"a", b"{a}b", b"{}", b"{", b"\x00", b"a" * 127, b"a" * 128, b"a" * 250]:
        for key in [
            stored_key(user),
            stored_key(user)[:-1],
            stored_key(user)[:-1] + b"\x01sub",
            stored_key(user) + b"x",
        ]:
            seed("record", 2, key)
    for key in [
        b"",
        b"\x00" * 6,
        b"\x00" * 7,
        b"\x00" * 8,
        b"\x00" * 9,
        b"\x00" * 7 + b"\x80\x00",
        b"\x00" * 7 + varint(BIG),
        b"\x00" * 7 + varint(60 * 1024),
        varint(60 * 1024 + 1),
    ]:
        seed("record", 2, key)
    for text in CLOCKS:
        seed("record", 3, text)


def seeds_convergent():
    def u64(*numbers):
        return b"".join(number.to_bytes(8, "big") for number in numbers)

    def sized(data):
        return varint(len(data)) + data

    def version(actor, ts, kind, payload, expiry=0):
        return u64(actor) + varint(ts) + u64(ts << 16, expiry) + bytes([kind, 0]) + sized(payload)

    def collection(actor, ts, kind, entries, floor=0, expiry=0):
        writers = [u64(1, 1 << 16, min(ts, 3) << 16), u64(2, 2 << 16, ts << 16)][:actor]
        ttl = u64(ts << 16, actor, ts) if expiry else u64(0)
        return version(
            actor,
            ts,
            6,
            bytes([kind])
            + u64(floor)
            + ttl
            + varint(len(writers))
            + b"".join(writers)
            + b"".join(sized(name) + varint(source) + varint(0) + sized(value) for name, source, value in entries),
            expiry,
        )

    for kind, value in ((2, b""), (3, u64(0x3FF8 << 48)), (3, u64(0x7FF0 << 48)), (4, b"5.0e3"), (4, b"text")):
        for expiry in (0, 4, 1000):
            first = collection(1, 3, kind, [(b"a", 0, value), (b"b", 1, b"7")], expiry=expiry)
            second = collection(2, 5, kind, [(b"a", 3, b"-0.25"), (b"b", 1, b"2"), (b"c", 2, value)], 1, 2 * expiry)
            seed("convergent", first, collection(2, 2, 4, [(b"a", 2, b"1")]), second)
            seed("convergent", first, second, version(3, 1, 0, b""))
            seed("convergent", version(3, 2, 1, b"string", expiry), first, collection(2, 6, kind, []))
        seed("convergent", b"\x80", *(sized(name) + sized(value) for name in (b"a", b"1", b"b", b"a")))
    seed("convergent", collection(1, 3, 1, []))


def seeds_disk():
    for record in RECORDS:
        seed("disk", record_entry(b"a", record), record_entry(b"b", stored([PLAIN])))
        seed("disk", entry(0, b"a", record, 8), record_entry(b"{a}1", record), record_entry(b"a", record, 1))
    for text in CLOCKS:
        seed("disk", entry(3, b"c\x00\x03", text))
    name = stored_key(b"a")
    seed("disk")
    for number in [0, 1, 2, 1000, 2**20, 2**32, BIG - 1, BIG]:
        seed("disk", segment(number, (3, 7, 1, name)))
        seed("disk", segment(1, (3, 7, 1, name)), segment(number, (3, 7, 2, name), (4, 7, 1, name)))
    for line in [
        (8, 7, 1, name),
        (65535, 7, 1, name),
        (3, 7, 0, name),
        (3, 7, BIG, name),
        (3, 7, BIG - 1, name),
        (3, 0, 1, name),
        (3, 7, 1, b""),
        (3, 7, 1, b"x" * 200),
    ]:
        seed("disk", segment(5, line), record_entry(b"a", stored([PLAIN])))
        seed("disk", segment(5, (3, 7, 1, name), line, line))
    seed("disk", segment(5), segment(6))
    seed("disk", entry(1, b"short", b""), entry(1, b"\x00" * 9, b""))
    for value in [
        b"",
        b"\x00",
        b"\x01",
        b"\x02",
        b"n1",
        b"n2",
        b"\x00" * 8,
        b"\xff" * 8,
        b"\x00" * 16,
        b"\xff" * 7,
        b"\x01" * 49,
        b"\x01" * 33,
    ]:
        for meta in [
            b"format",
            b"node",
            b"name",
            b"cluster",
            b"actor",
            b"boot",
            b"hlc",
            b"clean",
            b"c\x00\x01",
            b"c\xff\xff",
            b"c",
            b"",
            b"zz",
        ]:
            seed("disk", entry(3, meta, value), record_entry(b"a", stored([PLAIN])))
    seed("disk", entry(3, b"actor", b"\x00" * 7 + b"\x07"), entry(3, b"clean", b""), segment(5, (3, 7, 1, name)))
    seed(
        "disk",
        entry(0, b"", b""),
        entry(0, b"x", b"y"),
        entry(0, b"\xff" * 20, b"y"),
        record_entry(b"a", stored([PLAIN])),
    )
    seed("disk", *[record_entry(b"%d" % i, stored([PLAIN])) for i in range(60)])


# ---- Sessions ----

COMMANDS = """PING|PING hello|PING a b|ECHO x|ECHO|GET k|GET|GET k k|SET k v|SET k v EX 10|SET k v PX 1|SET k v EX 0|SET k v EX -1
SET k v EX 9223372036854775807|SET k v PX 9223372036854775807|SET k v EXAT 1|SET k v PXAT 1750000005000|SET k v EX 10 PX 10|SET k v KEEPTTL
SET k v GET|SET k v NX|SET k v XX|SET k v NX XX|SET k v EX|SET k v BAD|SET k v EX abc|SET|SETEX k 10 v|SETEX k 0 v|SETEX k -1 v|SETEX k 99999999999999999 v
PSETEX k 10 v|PSETEX k x v|MSET a 1 b 2|MSET a|MSET a 1 b|MSET a 1 a 2|MSET {t}a 1 {t}b 2|MGET a b|MGET|MGET {t}a {t}b|DEL k|DEL a b c|UNLINK k|EXISTS k k
STRLEN k|TYPE k|TTL k|PTTL k|DBSIZE|KEYS *|KEYS a*b?[a-c]\\*|KEYS [|KEYS [^|KEYS ******************a|KEYS|SCAN 0|SCAN 0 MATCH a* COUNT 5|SCAN 0 COUNT 0|SCAN 0 COUNT -1
SCAN abc|SCAN -1|SCAN 18446744073709551615|SCAN 9223372036854775808|SCAN 0 TYPE string|SCAN 0 TYPE list|SCAN 0 MATCH|SCAN 70368744177663 COUNT 100000|FLUSHALL|FLUSHALL ASYNC|FLUSHALL BAD
FLUSHDB|FLUSHDB SYNC|SELECT 0|SELECT 1|SELECT 15|SELECT 16|SELECT -1|SELECT a|HELLO|HELLO 2|HELLO 3|HELLO 4|HELLO 3 AUTH default x|HELLO 3 SETNAME n|HELLO 3 AUTH a
AUTH password|AUTH default password|AUTH wrong|AUTH a b c|RESET|QUIT|TIME|COMMAND|COMMAND COUNT|COMMAND DOCS|COMMAND DOCS get nope|COMMAND INFO get nope|COMMAND LIST|COMMAND LIST FILTERBY PATTERN g*
COMMAND LIST FILTERBY MODULE x|COMMAND GETKEYS GET k|COMMAND GETKEYS MSET a 1 b|COMMAND GETKEYS NOPE a b|COMMAND HELP|COMMAND NOPE|CONFIG GET *|CONFIG GET max*|CONFIG GET|CONFIG SET maxmemory 1
CONFIG SET max-value-bytes 1kb|CONFIG SET requirepass x|CONFIG SET requirepass|CONFIG RESETSTAT|CONFIG HELP|CONFIG SET max-clients 1|CONFIG SET client-pipeline-max 1|CLIENT ID|CLIENT INFO|CLIENT LIST
SENTINEL MASTERS|SENTINEL SENTINELS m|SENTINEL GET-MASTER-ADDR-BY-NAME m|SUBSCRIBE +switch-master|RF.CONFIG LIST|RF.CONFIG RESET timeout|CONFIG REWRITE
CLIENT LIST NOT-ID 1 FLAGS N MAXAGE 1|CLIENT KILL NAME n DB 1 SKIPME no|CLIENT CAPA redirect
CLIENT LIST ID 1 2|CLIENT LIST TYPE normal|CLIENT LIST BAD|CLIENT SETNAME n|CLIENT SETNAME a\\x20b|CLIENT GETNAME|CLIENT SETINFO lib-name x|CLIENT SETINFO bad x|CLIENT NO-EVICT on|CLIENT NO-TOUCH off|CLIENT HELP
CLIENT|CLIENT KILL 1|INFO|INFO server|INFO everything nope|CLUSTER INFO|CLUSTER NODES|CLUSTER SLOTS|CLUSTER SHARDS|CLUSTER MYID|CLUSTER KEYSLOT k|CLUSTER KEYSLOT {a}{b}|CLUSTER COUNTKEYSINSLOT 0
CLUSTER COUNTKEYSINSLOT 16384|CLUSTER COUNTKEYSINSLOT -1|CLUSTER RESET|CLUSTER MEET a 1|CLUSTER HELP|READONLY|READWRITE|ASKING|WAIT 0 0|WAIT 1 0|WAIT 1 10|WAIT -1 0|WAIT a b|WAIT 99999999999 1|SHUTDOWN|SHUTDOWN NOSAVE
SHUTDOWN BAD|RF.GET k|RF.GET|RF.SET k v|RF.SET k v CONTEXT|RF.SET k v CONTEXT abc|RF.SET k v nil|RF.DEL k|RF.DEL k CONTEXT x|RF.EXPLAIN k|RF.STATUS|RF.STATUS x|RF.CONSISTENCY GET|RF.CONSISTENCY SET quorum
RF.CONSISTENCY SET R 1|RF.CONSISTENCY SET R 8|RF.CONSISTENCY SET W 0|RF.CONSISTENCY SET|RF.CONSISTENCY HELP|RF.WITH R 1 GET k|RF.WITH W 1 SET k v|RF.WITH R 1|RF.WITH|RF.WITH R 9 GET k|RF.WITH CONSISTENCY quorum GET k
RF.WITH TIMEOUT 10 GET k|RF.WITH TIMEOUT 0 GET k|RF.WITH R 1 RF.WITH R 1 GET k|RF.WITH R 1 PING|RF.WITH R 1 W 1 MSET a 1 b 2|DEBUG SLEEP 0|DEBUG SEGFAULT|DEBUG|NOPE|NOPE a b c|GET|client|id|LPUSH l 1|EVAL x 0|MULTI|EXEC
SUBSCRIBE c|SUBSCRIBE a b a|PSUBSCRIBE c* [|SSUBSCRIBE s|UNSUBSCRIBE|PUNSUBSCRIBE c*|PUBLISH c m|SPUBLISH s m|PUBSUB CHANNELS|PUBSUB NUMSUB c|RF.SESSION|RF.SESSION x
ACL SETUSER u on >p (~a* +get) %R~k +@all -@admin|ACL SETUSER default -get|ACL SETUSER default off|ACL SETUSER (|ACL DELUSER default u|ACL GETUSER default|ACL DRYRUN default GET k|ACL LOG
CONFIG SET notify-keyspace-events KEAmn|MONITOR|OBJECT ENCODING k|APPEND k v|INCR k|GETRANGE k 0 -1|SETRANGE k 536870913 x|LOLWUT|SAVE|DUMP k|POST / HTTP/1.1|Host: x""".replace(
    "\n", "|"
).split(
    "|"
)


def words_of(command):
    return command.replace("\\x20", " ").split(" ")


def seeds_session():
    before = encode("SET", "k", "old") + encode("MSET", "a", "1", "{t}b", "2")
    for number, command in enumerate(COMMANDS):
        seed("session", 0, before, encode(*words_of(command)), encode("GET", "k"))
        if number % 3 == 0:
            seed("session", 1, before, encode(*words_of(command)), encode("GET", "k"))
        elif number % 3 == 1:
            seed("session", 2, encode(*words_of(command)), encode("AUTH", "password"), encode(*words_of(command)))
        else:
            seed("session", 0, encode("HELLO", "3"), before, encode(*words_of(command)) * 3, b"PING\r\n")
    for shape in CVE_SHAPES:
        seed("session", 4, compact(before + shape + encode("GET", "k")))
        seed("session", 6, compact(shape))
    for length in LENGTHS:
        seed("session", 0, encode("PING"), b"*2\r\n$3\r\nGET\r\n$" + length + b"\r\nkk\r\n", encode("SET", "k", "x"))
    for line in INLINE:
        seed("session", 4, compact(line + b"\r\nPING\r\n"))
    user = encode(*"ACL SETUSER u on nopass ~k* &c +@all".split()) + encode("AUTH", "u", "x")
    for change in ["-set", "resetkeys", "%W~a", "reset", "off", "resetchannels"]:
        seed(
            "session",
            0,
            user,
            encode("SET", "k", "1") * 3,
            encode("SUBSCRIBE", "c") * (change == "resetchannels"),
            encode("ACL", "SETUSER", "u", change),
            encode("SET", "k", "2") * 2,
            encode("GET", "k"),
        )
    seed("session", 0, user, encode("SET", "k", "1") * 3, encode("ACL", "DELUSER", "u"), encode("GET", "k"))
    pipeline = b"".join(encode("SET", "k%d" % (i % 5), "v%d" % i) + encode("GET", "k%d" % (i % 7)) for i in range(30))
    seed("session", 0, pipeline)
    seed("session", 0, pipeline, encode("MGET", *["k%d" % i for i in range(7)]), encode("DBSIZE"), encode("KEYS", "*"))
    for size in [0, 1, 1023, 61440, 61441, 65535, 65536, 65537, 131072]:
        seed("session", 4, compact(encode("SET", "k", b"v" * size) + encode("STRLEN", "k") + encode("GET", "k")))
        seed("session", 4, compact(encode("SET", b"k" * size, "v") + encode("EXISTS", b"k" * size)))
        seed("session", 4, compact(encode("SET", "k", "v") * 3 + encode("MSET", "a", b"v" * size, "b", b"w" * size)))
    for value in [
        b"\x00",
        b"\r\n",
        b"-ERR x\r\n",
        b"\xff" * 8,
        b"1",
        b"-1",
        b"9223372036854775807",
        b"nan",
        b"1e400",
        b" 1",
    ]:
        seed(
            "session",
            0,
            encode("SET", value, value),
            encode("GET", value),
            encode("RF.GET", value),
            encode("RF.SET", value, value),
            encode("SCAN", "0"),
        )
    for count in [1, 10, 100]:
        seed(
            "session",
            0,
            *[encode("RF.SET", "k", "v%d" % i) for i in range(count)],
            encode("RF.GET", "k"),
            encode("GET", "k"),
            encode("RF.DEL", "k"),
            encode("GET", "k"),
        )


def seeds_signed():
    for mode in (0, 1):
        for newest in (1, 1750000000000 << 16, 1750003000000 << 16, (1 << 64) - 1):
            for actor in (0, 7):
                for steps in ([1], [1, 1], [4, 1], [1, 1 << 20], [(1 << 64) - 2], [(1 << 64) - 1]):
                    seed(
                        "signed",
                        mode,
                        newest.to_bytes(8, "big"),
                        b"\x01",
                        actor.to_bytes(8, "big"),
                        varint(len(steps)),
                        *[varint(step) + b"\x00" for step in steps],
                    )
    for value in (
        b"\x03abc",
        b"\x40\x01a",
        b"\x80\x00\x00\x00\x01a",
        b"\x81" + b"\xff" * 8,
        b"\xc0\x80",
        b"\xc2\x01\x02\x03\x04",
        b"\xc3\x05\x0b\x00a\xe0\x01\x00",
    ):
        seed("signed", 2, b"\x00", value, b"\x0a\x00")


# ---- Members ----

GET, SET, DEL, SET_OTHER, RF_GET, RF_SET, RF_DEL, EXPLAIN, SCAN, DBSIZE, KEYS_, MSET, MGET = range(0x20, 0x2D)
PASS, GONE_AND_BACK = 0x40, 0x60
ANSWERS = 1


def said_body(kind, body, flags=0):
    return bytes([0x70, kind, flags]) + len(body).to_bytes(2, "big") + body


def said(message_name, flags=0, key=KEY, **values):
    message = MESSAGES[message_name]
    return said_body(message.number, body_of(message, struct(message.body, **values), key), flags)


def seeds_peer():
    for field in STRUCTS["control_hello"].fields:
        for value in (0, BIG, b"h:1", b'\n"\x1b'):
            seed("peer", 2, field.number, pack(field.number), pack(value))
    seed("peer", 1, said("PING", 0x0E), SET, PASS, GET)  # The highest clock.
    seed("peer", 1, said("REMOVED"), PASS, SET, PASS, GET)  # It names nobody.
    for message in MESSAGES.values():
        kind, (right, *others) = message.number, body_samples(message)
        for flags in [0, 1, 2, 0x10, 0x20]:
            seed("peer", 1, SET, said_body(kind, right, flags), GET, PASS + 5)
        seed("peer", 1, GET, said_body(kind, right, ANSWERS), said_body(kind, right, ANSWERS), PASS + 31)
        for body in others:
            seed("peer", 1, SET + kind % 8, said_body(kind, body, ANSWERS), GET)
    same, acked = said("READ_RESPONSE", ANSWERS), said("ACKS", ids=[0xDDDDDDDDDDDDDDDD])
    for operation in range(0x20, 0x36):
        seed(
            "peer",
            1,
            operation,
            same,
            acked,
            PASS,
            operation,
            acked,
            same,
            said("SCAN_PAGE", ANSWERS, position_end=16384 << 32),
            said("COUNT_RESPONSE", ANSWERS, counts=[{}] * 16),
            PASS,
        )
        seed(
            "peer",
            1,
            said("WRITE", versions=[version(7, 1)]),
            operation,
            said("READ_RESPONSE", ANSWERS, versions=[version(7, 1)]),
            PASS + 31,
            operation,
        )
        seed("peer", 1, operation, GONE_AND_BACK, operation, PASS + 31, operation)
        agreed = same, PASS, acked, PASS
        seed("peer", 1, operation, *agreed, operation, *agreed)
        seed("peer", 1, RF_SET, *agreed, operation, *agreed, GET, *agreed)
    for reason in [1, 2, 3]:
        seed("peer", 1, SET, said("REFUSE", ANSWERS, reason=reason), PASS, GET)
    for operation in range(10):
        seed(
            "peer", 1, said("FORWARD", 9, op=struct("op", kind=operation, timeout_ms=1000, value=b"1")), same, PASS + 31
        )
    deltas = [
        said("WRITE", versions=[version(7, c, b"v%d" % c, flags=c % 2)], replaced=[dot(7, c - 1)] if c > 1 else [])
        for c in range(1, 12)
    ]
    seed(
        "peer",
        1,
        *deltas,
        GET,
        RF_GET,
        said("PULL", vector=struct("message_vector", partition=3, vector=vector({}))),
        said("REPORT", vectors=[struct("message_vector", partition=3, vector=VECTOR)]),
    )
    seed(
        "peer",
        1,
        *reversed(deltas),
        RF_GET,
        EXPLAIN,
        PASS + 31,
        SCAN,
        said("SCAN_PAGE", ANSWERS, listed=[struct("message_listed", user=b"key", position=5, live=1)]),
    )
    for body in BODIES:
        seed("peer", 1, said_body(17, body), GET)
    seed("peer", 1, PASS + 9, said("PUBLISH", channel=b"c", message=b"m"), said("PUBLISH_ACK", received=1), GET)
    for channel_size in (0, 1, 4, 5):
        for total, offset, data in [
            (4, 0, b"cmmm"),
            (5, 0, b"cmmm"),
            (4, 1, b"cmmm"),
            (BIG, 0, b"c"),
            (0, 0, b""),
            (1, 0, b""),
        ]:
            seed(
                "peer",
                1,
                PASS + 9,
                said("PUBLISH_CHUNK", channel_size=channel_size, total=total, offset=offset, data=data),
                GET,
            )
        seed(
            "peer",
            1,
            PASS + 9,
            *(said("PUBLISH_CHUNK", channel_size=channel_size, total=4, offset=at, data=b"cm") for at in (0, 2)),
            said("PUBLISH_CHUNK"),
            GET,
        )
    many = b"".join(
        said("WRITE", key=stored_key(b"key%d" % c), versions=[version(7, c, b"v" * 300)]) for c in range(1, 12)
    )
    seed("peer", 1, many, PASS, GET, SCAN)
    seed("peer", 1, GET, many, PASS, GONE_AND_BACK, many, GET)
    seed("peer", 1, 0x80, len(HTTP).to_bytes(2, "big"), HTTP, GET)
    seed("peer", 1, GET, 0x80, b"\x00\x04", b"\xff\xff\xff\xff", GET)
    for body in body_samples(MESSAGES["HELLO"]):
        seed("peer", 0, frame(1, body), frame(2, body_samples(MESSAGES["ACCEPT"])[0]))
    for stream in [
        b"",
        HTTP,
        encode("PING"),
        frame(2, b"n" * 16),
        frame(4, b""),
        frame(18, b""),
        frame(3, b"words"),
        frame(1, b"a" * 2000),
        frame(1, b"a" * 3000),
        b"\xff" * 3000,
        b"\x00" * 3000,
        b"\x7f\xff\xff\xff" + b"\x01\x01" * 30,
        frame(1, b"", wire_version=1),
        b"\x00\x00\x07\xf0",
        frame(3, b"\x1b[31m\n" * 9),
    ]:
        seed("peer", 0, stream)


# ---- Gossip ----


def rumor(state, member, incarnation, *accusers):
    ids = [bytes([who]) + bytes(15) for who in (member, *accusers)]
    return bytes([state << 4 | len(accusers)]) + ids[0] + incarnation.to_bytes(8, "big") + b"".join(ids[1:])


def gossip_text(kind, about=1, life=1, to_run_id=77, address=b""):
    """Return a datagram from the second member, without its MAC."""
    return (
        b"RFG2"
        + b"cluster of fuzz\x00"
        + bytes([2])
        + bytes(15)
        + (1 << 28).to_bytes(8, "big")
        + life.to_bytes(8, "big")
        + to_run_id.to_bytes(8, "big")
        + (1).to_bytes(8, "big")
        + bytes([kind])
        + (1).to_bytes(4, "big")
        + bytes([about])
        + bytes(15)
        + bytes([len(address)])
        + address
    )


def seeds_gossip():
    own = 1 << 28
    for kind in range(7):
        for more in (b"", rumor(1, 1, own, 2), rumor(2, 3, own, 2, 4), rumor(0, 1, own + 5)[:20]):
            seed("gossip", 1, gossip_text(kind), more)
            seed("gossip", 2, len(more), kind, 1, more, len(more), kind | 16, 67, more)
        seed("gossip", 0, gossip_text(kind), b"m" * 16)
        seed("gossip", 1, gossip_text(kind, life=0))
        seed("gossip", 1, gossip_text(kind, to_run_id=5, address=b"127.0.0.1:8001"))
    for state in range(16):
        for incarnation in (0, own, own + 1, 1 << 52, 1 << 62, (1 << 64) - 2, (1 << 64) - 1):
            seed("gossip", 2, 25, 5, 1, rumor(state, 1, incarnation), 25, 21, 1, rumor(state, 3, incarnation))
            seed(
                "gossip", 2, 57, 5, 1, rumor(state, 1, incarnation, 2, 3), 57, 21, 1, rumor(state, 4, incarnation, 2, 3)
            )


def seeds_script():
    for packed in (
        b"\x93\x01\xa1a\xc0",
        b"\x82\xa1k\xcb" + bytes(8) + b"\x01\xd3" + b"\xff" * 8,
        b"\x91" * 1200,
        b"\xdc\x00\x02\xc3\xc4\x01x",
        b"\xdf\xff\xff\xff\xff",
        b"\xca\x3f\xc0\x00\x00\xda\x00\x01z",
    ):
        seed("script", 0, packed)
    for layout in (b">bHi3", b"!4 b d x", b"<Bc0s", b"I16 c2 f", b"c2147483647"):
        seed("script", 1, layout, 0, b"\x02abc\x00" + bytes(range(32)))
    for pattern in (b"(a*)(.-)%1", b"^%s*(%w+)$", b"%b()", b"%f[%w]%w+", b"[^]%-a-c]?()", b"((a)|[", b"%"):
        seed("script", 2, pattern, 0, b" aab (c(d)e) aa]")
    seed("script", 3, b'{"a":[1,2.5,"\\u00e9\\"",null,true],"b":{}}')


def seeds_sandbox():
    for number in range(200):  # Any bytes are a valid program.
        seed("sandbox", hashlib.shake_128(b"%d" % number).digest(200))


def seeds_rdb():
    for body in rdb.VALID + rdb.MALFORMED + [newer for newer, _ in rdb.NEWER]:
        seed("rdb", body)
    for body in rdb.VALID + [newer for newer, _ in rdb.NEWER]:
        if len(body) < 200:
            seed(
                "rdb",
                rdb.file(
                    b"\xfa" + rdb.string(b"repl-stream-db", b"3") + b"\xfb\x01\x00\xf9\x01" + rdb.keyed(b"k", body)
                ),
            )
    for server in ("redis-8.8", "valkey-9.1"):
        with open(
            os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "data", "recorded", server + ".rdb"),
            "rb",
        ) as file:
            seed("rdb", file.read())
    for body in (
        b"\x16\x01" + rdb.string(b"f", b"v") + b"\x05" + bytes(7),
        b"\x19" + bytes(8) + rdb.listpack([b"f", b"v", 5]),
        b"\x18\x07" + bytes(7) + b"\x02\x03" + rdb.string(b"f", b"v") + b"\x00" + rdb.string(b"g", b"w"),
    ):
        seed("rdb", body)
    seed("rdb", b"\x1d\x00" + rdb.listpack([b"f", 1]) + rdb.listpack([0, b"v", 2]))
    seed("rdb", b"\x1f\x01\x02" + rdb.string(b"f", b"g", b"v", b"w"))
    seed(
        "rdb",
        rdb.file(
            b"\xf2\x03\x01"
            + rdb.string(b"f")
            + rdb.keyed(b"k", b"\x1e" + rdb.listpack([3, b"v"]))
            + rdb.keyed(b"l", b"\x20\x03" + rdb.string(b"v"))
        ),
    )
    seed("rdb", rdb.UNSUPPORTED_FILE)
    seed("rdb", rdb.UNSUPPORTED_FILE[:-12])
    seed(
        "rdb",
        rdb.file(
            b"\xf5"
            + rdb.string(b"code")
            + b"\xf3\x01j\x01\x00\x05\xf4\x01\x02\x03\xf7\x01\x02\x02\x00"
            + rdb.keyed(b"k", b"\x16\x01" + rdb.string(b"f", b"v") + bytes(8)),
            b"VALKEY080",
        ),
    )
    for text in (
        "SELECT 1;MULTI;SET k v PXAT 5;PERSIST k;EXEC;PING;FLUSHDB",
        "SETEX k 9 v;COPY k l DB 2;MOVE k 3;DEL l",
        "XADD s NOMKSTREAM MAXLEN = 1 LIMIT 5 1-1 f v;RESTORE k 7 x ABSTTL;RENAME k l;GETEX l EX 1",
        "HSETEX h FIELDS 1 f v FNX PXAT 5;HPEXPIREAT h 9 FIELDS 1 f GT;XADD s IDMP p t * f v",
        "SWAPDB 0 1;FUNCTION LOAD x;SELECT 99;EVAL x 1 k;FLUSHALL;MULTI;MULTI",
    ):
        seed("rdb", *(encode(*command.split()) for command in text.split(";")))
    full = b"+FULLRESYNC " + b"a" * 40 + b" 17\r\n\n"
    for answer in (
        full + b"$3\r\nabc*1",
        full + b"$EOF:" + b"m" * 40 + b"\r\nabc" + b"m" * 40,
        b"+CONTINUE " + b"b" * 40 + b"\r\n*1",
        b"-NOAUTH\r\n",
    ):
        seed("rdb", answer)


def seeds_collection():
    def edit(record, offset, removed, inserted):
        return bytes([record]) + offset.to_bytes(2, "big") + bytes([removed, len(inserted)]) + inserted

    def packed(*words):
        args = b"".join(len(word).to_bytes(4, "big") + word for word in words)
        return varint(len(args)) + args

    for mode in range(10):
        seed("collection", mode)
        seed("collection", mode, edit(0, 0, 255, b"\x00\x00\x01\x01\x00\x01\x00\x01x"))
        for record, offsets in ((0, range(1, 90, 7)), (2, range(8, 20, 3)))[: 1 + mode % 2]:
            for offset in offsets:
                seed("collection", mode, edit(record, offset, 1, b"\x01"))
                seed("collection", mode, edit(record, offset, 1, varint(BIG)))
    for kind, tag in ((6, 1), (6, 0x85), (6, 0x7F), (7, 0), (8, 0)):
        seed("collection", 10, kind, tag, varint(500), packed(b"group", b"key"), packed(b"LPUSH", b"key", b"x"))


def seeds_backup():
    seed("backup", 0)  # corpus/backup has the records of real backups.
    seed("backup", 1)


def seeds_sketch():
    sparse, dense = b"HYLL\x01" + bytes(10) + b"\x80", b"HYLL" + bytes(12)
    for runs in (b"\x7f\xff", b"\x7f\xfa\x00\xff", b"\x7f\xff\x80", b"\x7f", b"", b"\x3f" * 256, b"\x83" * 4096):
        seed("sketch", compact(sparse + runs))
    for registers in (bytes(12288), b"\xff" * 12288, b"\xf3\x3c\xcf" * 8 + b"\x41" * 12264, bytes(12287)):
        seed("sketch", compact(dense + registers))


def main():
    for name, write in sorted(globals().items()):
        if name.startswith("seeds_"):
            write()
    for fuzzer, inputs in sorted(SEEDS.items()):
        folder = os.path.join(sys.argv[1], "fuzz_" + fuzzer)
        os.makedirs(folder, exist_ok=True)
        for number, data in enumerate(inputs):
            with open(os.path.join(folder, "%04d" % number), "wb") as file:
                file.write(data)


if __name__ == "__main__":
    main()
