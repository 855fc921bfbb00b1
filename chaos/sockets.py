"""Finds the TCP connections of a local process through /proc."""

import os


def socket_inodes(pid):
    """The inodes of a process's sockets."""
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
    """Return (local port, remote port) for every IPv4 connection of a process."""
    inodes = socket_inodes(pid)
    with open(f"/proc/{pid}/net/tcp", encoding="ascii") as file:
        rows = [line.split() for line in file.readlines()[1:]]
    return [
        (int(row[1].split(":")[1], 16), int(row[2].split(":")[1], 16))
        for row in rows
        if row[9] in inodes and row[3] != "0A"
    ]
