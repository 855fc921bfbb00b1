"""Finds the TCP connections of a process through /proc."""

import collections
import ipaddress
import os
import struct

LISTENING = "0A"

Socket = collections.namedtuple("Socket", "address port remote_port is_listening uid inode")


def plain_address(address):
    """Return the IP address for a text or for packed bytes. An IPv4 address that is mapped to IPv6 becomes IPv4."""
    address = ipaddress.ip_address(ipaddress.ip_address(address).packed)  # Without a scope, which can be any text.
    return getattr(address, "ipv4_mapped", None) or address


def parse_sockets(text):
    """Yield a Socket for each row of /proc/net/tcp and /proc/net/tcp6."""
    for row in map(str.split, text.splitlines()):
        if len(row) > 9 and row[0].endswith(":") and row[0][:-1].isdigit():
            digits, port = row[1].split(":")
            packed = b"".join(struct.pack("<I", int(digits[at : at + 8], 16)) for at in range(0, len(digits), 8))
            remote_port = int(row[2].split(":")[1], 16)
            yield Socket(plain_address(packed), int(port, 16), remote_port, row[3] == LISTENING, int(row[7]), row[9])


def local_sockets(pid):
    """Return all IPv4 sockets in the network namespace of a local process."""
    with open(f"/proc/{pid}/net/tcp", encoding="ascii") as file:
        return list(parse_sockets(file.read()))


def socket_inodes(pid):
    """The inodes of a local process's sockets."""
    inodes = set()
    for name in os.listdir(f"/proc/{pid}/fd"):
        try:
            target = os.readlink(f"/proc/{pid}/fd/{name}")
        except FileNotFoundError:
            continue
        if target.startswith("socket:["):
            inodes.add(target[8:-1])
    return inodes


def connections(pid):
    """Return (local port, remote port) for every IPv4 connection of a local process."""
    inodes = socket_inodes(pid)
    return [(one.port, one.remote_port) for one in local_sockets(pid) if one.inode in inodes and not one.is_listening]
