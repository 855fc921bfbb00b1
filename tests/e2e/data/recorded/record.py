"""Record what a newer server sends to a replica, so that ../migrate.py needs no such server.

Usage: record.py PORT NAME     The server at PORT is emptied. NAME begins with redis or valkey.

NAME.rdb receives the snapshot, and NAME.txt the commands that follow it and the server's keys at the end."""

import os
import pprint
import socket
import sys

from chaos.support.checks import check
from chaos.support.resp import Connection, Error, Reader, encode
from tests.e2e.data.migrate import FAR_MS, contents


def writes(prefix, is_redis):
    """Return commands that use the encodings and replicated forms which Redis 7.0 lacks."""
    text = f"""HSETEX @small PXAT {FAR_MS} FIELDS 3 a 1 b 2 c 3
        HSET @small lasting 4
        HPEXPIREAT @small {FAR_MS + 5} GT FIELDS 2 a missing
        HINCRBY @small a 1
        HINCRBYFLOAT @small b 0.5
        HSETEX @small FXX KEEPTTL FIELDS 1 c 5
        HSETEX @wide FNX PXAT {FAR_MS} FIELDS 4 a {"x" * 70} b 2 c 3 d 4
        HGETEX @wide PXAT {FAR_MS + 70000} FIELDS 1 b
        HGETEX @wide PERSIST FIELDS 1 c
        HGETDEL @wide FIELDS 1 d
        MSETEX 2 @one 1 @two 2 NX PXAT {FAR_MS}
        SET @one 3 IFEQ 1
        SADD @set a b
        XADD @stream 1-1 f 1
        XADD @stream 2-1 f 2
        XADD @stream 3-1 f 3
        XADD @stream 4-1 f 4
        XGROUP CREATE @stream g 0
        XREADGROUP GROUP g c STREAMS @stream >"""
    text += (
        f"""
        SET @one 4 IFDNE 0000000000000000
        DELEX @two IFEQ 2
        XACKDEL @stream g DELREF IDS 1 1-1
        XDELEX @stream DELREF IDS 1 2-1
        XGROUP CREATECONSUMER @stream g ''
        XNACK @stream g FAIL IDS 1 3-1 RETRYCOUNT 4
        XADD @produced IDMP producer token * f 1
        XADD @produced IDMP producer token * f 1
        XADD @produced IDMPAUTO producer * f 2
        XADD @produced MAXLEN 1 IDMPAUTO producer * f 2
        HSETEX @late FIELDS 2 a 1 fields 2 FNX PXAT {FAR_MS}
        HPEXPIREAT @late {FAR_MS + 1} FIELDS 1 a GT
        XCFGSET @produced IDMP-MAXSIZE 50
        XADD @produced KEEPREF IDMP producer other MAXLEN ~ 5 * f 3"""
        if is_redis
        else """
        DELIFEQ @two 2"""
    )
    return [[word.strip("'") for word in line.replace("@", prefix).split()] for line in text.splitlines()]


def main(port, name):
    def write(commands):
        for command, reply in zip(commands, client.pipeline(commands)):
            check(not isinstance(reply, Error), f"{command}: {reply}")

    path = os.path.join(os.path.dirname(os.path.abspath(__file__)), name)
    with Connection(port) as client, socket.create_connection(("127.0.0.1", port)) as link:
        write([("FLUSHALL",), *writes("saved:", name.startswith("redis"))])
        reader = Reader(link.makefile("rb"))
        link.sendall(encode("REPLCONF", "version", "9.0.0"))
        reader.read()
        link.sendall(encode("SYNC"))
        size = next(int(line[1:]) for line in reader.file if line.strip())
        with open(path + ".rdb", "wb") as file:
            file.write(reader.file.read(size))
        write([*writes("sent:", name.startswith("redis")), ("PUBLISH", "end", "")])
        commands = list(iter(reader.read, [b"PUBLISH", b"end", b""]))
    with open(path + ".txt", "w") as file:
        pprint.pprint((commands, contents(port)), file, width=125, compact=True)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
