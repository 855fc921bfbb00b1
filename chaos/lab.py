"""A private network for one run: a namespace per node, connected by a bridge in a switch namespace.

    switch 10.77.0.254 ---- bridge ---- n1 10.77.0.1
    (clients, this program)       \\---- n2 10.77.0.2 ...

The namespaces are anonymous and are kept alive only by this process's file descriptors, so the
kernel removes them however the process exits. The host's network is not changed. Without root
privileges, the program re-executes itself in a user namespace (enter_user_namespace).

A cut is an nftables input rule in the receiving node's namespace. The rule blocks one direction,
and either drops packets, drops a random share of them, or rejects them with a TCP reset. The clients
are in the switch namespace, and take part in cuts under the index CLIENTS.
"""

import ctypes
import itertools
import os
import shutil
import subprocess
import sys
import threading

from chaos.support.checks import Failed
from chaos.support.processes import own_command

CLONE_NEWNET = 0x40000000
NETWORK = "10.77.0"
SWITCH_HOST = 254
CLIENTS = SWITCH_HOST - 1
SHARE_STEPS = 10000  # The resolution of a share of lost packets.
LOOPBACK = "127.0.0.1"
FILTER = "type filter hook input priority 0; policy accept;"
NAT = "type nat hook output priority -100; policy accept;"
_libc = ctypes.CDLL(None, use_errno=True)


def table(name, *chain, **more):
    """Return nft input that replaces table `name` with one chain, or deletes it if `chain` is
    empty. `more` has the lines of further chains."""
    lines = [f"table inet {name} {{}}", f"delete table inet {name}"]
    for title, rules in {"it": chain, **more}.items() if chain else ():
        lines += [f"table inet {name} {{", f"chain {title} {{", *rules, "}", "}"]
    return "\n".join(lines) + "\n"


def cut_rules(match, how):
    """Yield the rules for the packets that `match` selects. `how` is "drop", "reset", or the share to lose."""
    if isinstance(how, float):
        match += f" numgen random mod {SHARE_STEPS} <= {round(how * SHARE_STEPS) - 1}"
    if how == "reset":  # Resets must pass, or the sender would never receive them.
        yield f"{match} tcp flags & rst == rst accept"
        yield f"{match} meta l4proto tcp reject with tcp reset"
    yield f"{match} drop"


class CannotBuild(Failed):
    """The test environment cannot be set up. The message names the missing tool or privilege."""


def enter_user_namespace():
    """Run this program again as root of a new user namespace, unless it is root already."""
    if os.geteuid() == 0:
        return
    if shutil.which("unshare") is None:
        raise CannotBuild("unshare is not installed (Debian package util-linux)")
    command = ["unshare", "--user", "--map-root-user", "--net", *own_command()]
    probe = subprocess.run(
        ["unshare", "--user", "--map-root-user", "--net", "true"],
        check=False,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    if probe.returncode != 0:
        raise CannotBuild(
            "the chaos tests create network namespaces, which requires root or permission "
            f"to create user namespaces: {probe.stdout.strip()}"
        )
    sys.stdout.flush()
    os.execvp(command[0], command)


def set_namespace(descriptor):
    """Move the calling thread into a namespace."""
    if _libc.setns(descriptor, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), f"setns: {os.strerror(ctypes.get_errno())}")


def _new_namespace():
    """Create a network namespace and return its descriptor. A helper thread does this, because
    unshare() moves the calling thread."""
    result = []

    def make():
        if _libc.unshare(CLONE_NEWNET) != 0:
            result.append(os.strerror(ctypes.get_errno()))
        else:
            result.append(os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC))

    thread = threading.Thread(target=make)
    thread.start()
    thread.join()
    if isinstance(result[0], str):
        raise CannotBuild(
            "cannot create a network namespace (it needs CAP_NET_ADMIN "
            f"and CAP_SYS_ADMIN; in a container: --privileged): {result[0]}"
        )
    return result[0]


class Namespace:
    """One network namespace and the commands that run inside it."""

    def __init__(self):
        self.descriptor = _new_namespace()

    def path(self):
        return f"/proc/{os.getpid()}/fd/{self.descriptor}"

    def prefix(self):
        """Return the command prefix that runs a program in this namespace."""
        return ["nsenter", f"--net={self.path()}"]

    def run(self, *command, text=None):
        try:
            result = subprocess.run(
                [*self.prefix(), *command],
                input=text,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                check=False,
                start_new_session=True,  # Ctrl-C is for this program, which then removes the faults.
            )
        except FileNotFoundError as missing:
            raise CannotBuild(f"{missing.filename} is not installed (Debian package util-linux)") from None
        if result.returncode != 0:
            raise CannotBuild(f"{' '.join(command)}: {result.stdout.strip()}")
        return result.stdout

    def close(self):
        os.close(self.descriptor)


class Lab:
    """The namespaces of one cluster. The constructor moves the calling thread into the switch."""

    def __init__(self, count):
        # An ordinary user's PATH lacks nft.
        os.environ["PATH"] = os.environ.get("PATH", os.defpath) + ":/usr/sbin:/sbin"
        for program, package in (("ip", "iproute2"), ("nft", "nftables")):
            if shutil.which(program) is None:
                raise CannotBuild(f"{program} is not installed (Debian package {package})")
        self.count = count
        self.outside = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self.switch = Namespace()
        self.spaces = [Namespace() for _ in range(count)]
        self.peer_addresses = {}  # Of the nodes that have moved.
        self.spare_addresses = itertools.cycle(f"{NETWORK}.{host}" for host in range(100, 200))
        self._join()
        set_namespace(self.switch.descriptor)

    def address(self, index):
        return f"{NETWORK}.{index + 1}"

    def peer_address(self, index):
        return self.peer_addresses.get(index, self.address(index))

    def move(self, index):
        """Give a node a new address, from which it also sends. Its first address remains for its clients."""
        new = next(address for address in self.spare_addresses if address not in self.peer_addresses.values())
        space = self.spaces[index]
        space.run("ip", "address", "add", f"{new}/32", "dev", "eth0")
        space.run("ip", "route", "replace", f"{NETWORK}.0/24", "dev", "eth0", "src", new)
        if index in self.peer_addresses:
            space.run("ip", "address", "delete", f"{self.peer_addresses[index]}/32", "dev", "eth0")
        self.peer_addresses[index] = new

    def _join(self):
        switch = self.switch
        switch.run("ip", "link", "set", "lo", "up")
        switch.run("ip", "link", "add", "bridge", "type", "bridge")
        switch.run("ip", "address", "add", f"{NETWORK}.{SWITCH_HOST}/24", "dev", "bridge")
        switch.run("ip", "link", "set", "bridge", "up")
        switch.run("nft", "-f", "-", text="table inet chaos {}\n")
        for index, space in enumerate(self.spaces):
            self.connect(index, space)
            space.run("nft", "-f", "-", text="table inet chaos {}\n")

    def connect(self, index, space):
        """Connect a namespace to the switch, with the address of `index`."""
        self.switch.run(
            "ip", "link", "add", f"port{index + 1}", "type", "veth", "peer", "name", "eth0", "netns", space.path()
        )
        self.switch.run("ip", "link", "set", f"port{index + 1}", "master", "bridge", "up")
        space.run("ip", "link", "set", "lo", "up")
        space.run("ip", "address", "add", f"{self.address(index)}/24", "dev", "eth0")
        space.run("ip", "link", "set", "eth0", "up")

    def apply(self, cuts):
        """Replace all cuts with `cuts`: {(from index, to index): "drop", "reset", or the share to lose}."""
        for index, space in [*enumerate(self.spaces), (CLIENTS, self.switch)]:
            rules = []
            for (source, target), how in sorted(cuts.items()):
                if target == index:
                    rules += cut_rules(f"ip saddr {{ {self.address(source)}, {self.peer_address(source)} }}", how)
            space.run("nft", "-f", "-", text=table("chaos", FILTER, *rules))

    def lead(self, index, rules):
        """Install NAT rules that redirect the outgoing connections of node `index`."""
        self.spaces[index].run("nft", "-f", "-", text=table("chaos_proxy", NAT, *rules))

    def close(self):
        set_namespace(self.outside)
        for space in [self.switch, *self.spaces]:
            space.close()
        os.close(self.outside)
