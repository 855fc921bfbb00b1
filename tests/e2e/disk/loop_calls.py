"""Tests that the event loop of a serving node makes no system call on a file.

    python3 -m tests.e2e.disk.loop_calls RINGFORT

Any such call can wait for a device. strace follows only the first thread of a process, which runs the event loop. One
traced node serves a mixed load, and hands partitions to a second one. Both write their logs and traces to files.
"""

import json
import os
import re
import shutil
import signal
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, run, stop, tail
from chaos.support.resp import Connection, served
from chaos.support.waiting import START_S, wait_until
from tests.support.cases import arguments, main, run_steps
from tests.support.certificates import Authority

# -y adds the path to each descriptor, and -s 0 omits all strings except paths.
STRACE = ["strace", "-D", "-y", "-s", "0", "-e", "trace=%file,%desc", "-e", "signal=none"]
PATH = re.compile(r'\d<(/[^>]*)>|(?<!inet_addr\()"([^",]+)"')
IN_MEMORY = ("/proc/", "/sys/", "/dev/")


class TracedNode(Node):
    def __init__(self, pair, name, *command):
        super().__init__(name, os.path.join(pair.root, f"{name}.log"))
        self.authority = pair.authority
        self.port = reserve_ports()
        self.directory = os.path.join(pair.root, name)
        self.calls = os.path.join(pair.root, f"{name}.calls")
        self.checked_size = 0
        options = {
            **pair.options,
            "node-name": name,
            "data-dir": self.directory,
            "client-listen": f"127.0.0.1:{self.port}",
            "peer-listen": f"127.0.0.1:{self.port + 1000}",
        }
        flags = [text for key, value in options.items() for text in (f"--{key}", str(value))]
        self.launch(  # LeakSanitizer fails in a traced process.
            [*STRACE, "-o", self.calls, pair.binary, *command, *flags],
            env={**os.environ, "LSAN_OPTIONS": "detect_leaks=0"},
        )

    def connect(self):
        return Connection(self.port, START_S, self.authority.context())

    def wait_serving(self):
        """Wait for the start, which may use files."""

        def serves():
            self.check_alive()
            try:
                with self.connect() as connection:
                    return connection.info().get("serving") == "1"
            except OSError:
                return False

        wait_until(serves, lambda: f"{self.name} serves:\n{tail(self.log)}")
        self.checked_size = len(read_text(self.calls))

    def new_file_calls(self):
        """Return the calls on files since the last time."""
        text = read_text(self.calls)[self.checked_size :].rpartition("\n")[0]
        self.checked_size += len(text)
        check("socket:" in text, f"strace has recorded the event loop of {self.name}")
        return [
            line
            for line in text.splitlines()
            if any(not (opened or named).startswith(IN_MEMORY) for opened, named in PATH.findall(line))
        ]


class Pair:
    """Two traced nodes with TLS; a context manager that always cleans up."""

    def __init__(self, binary, sync):
        self.binary = binary
        self.root = tempfile.mkdtemp(prefix="ringfort-e2e-")
        self.authority = Authority(self.root, "ca")
        self.identity = self.authority.issue("server")
        self.nodes = []
        secret = os.path.join(self.root, "secret")
        run([binary, "create-secret", secret])
        self.options = {
            "sync": sync,
            "secret-file": secret,
            "tls-cert-file": self.identity.cert,
            "tls-key-file": self.identity.key,
            "tls-ca-cert-file": self.authority.cert,
            "tls-auth-clients": "no",
            "trace-one-in": 10,
            "write-buffer-bytes": "4mb",
            "memory-bytes": "256mb",
            "request-timeout-ms": 30000,
        }

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            stop(node.process)
            remove_data(node.directory)
        shutil.rmtree(self.root, ignore_errors=True)

    def start(self, *command):
        self.nodes.append(TracedNode(self, f"n{len(self.nodes) + 1}", *command))
        self.nodes[-1].wait_serving()

    def print_logs(self):
        for node in self.nodes:
            print(f"--- {node.name}'s log\n{tail(node.log)}", flush=True)

    def check_calls(self):
        for node in self.nodes:
            calls = node.new_file_calls()
            check(
                not calls, f"the event loop of {node.name} made {len(calls)} calls on files:\n" + "\n".join(calls[:20])
            )


def run_mixed_load(node):
    with node.connect() as connection:
        for index in range(100):
            served(connection, "SET", f"small{index}", "value", "PX", 100 + 1000 * index)
            served(connection, "GET", f"absent{index}")
        for index in range(12):
            served(connection, "GET", f"large{index}")
            served(connection, "SET", f"large{index}", os.urandom(1_000_000))
            served(connection, "HSET", "hash", *(f"{index}:{field}" for field in range(1000)))
            served(connection, "RPUSH", "list", "x" * 10_000)
            served(connection, "MSET", f"first{index}", 1, f"second{index}", 2)
        served(
            connection, "EVAL", "redis.log(redis.LOG_WARNING, 'a script') return redis.call('INCR', KEYS[1])", 1, "n"
        )
        for command in ["HGETALL", "hash"], ["KEYS", "*"], ["DEL", "list"], ["INFO", "everything"], ["RF.STATUS"]:
            served(connection, *command)


def requests_use_no_file(pair):
    pair.start("server", "--partitions", "8")
    run_mixed_load(pair.nodes[0])
    pair.check_calls()


def a_join_uses_no_file(pair):
    def has_settled():
        with pair.nodes[0].connect() as connection:
            status = json.loads(connection.call("RF.STATUS", "JSON"))
        return [member["partitions"] > 0 for member in status["members"]] == [True, True] and (
            status["partitions_moving"] == 0
        )

    pair.start("join", f"127.0.0.1:{pair.nodes[0].port}")
    run_mixed_load(pair.nodes[1])
    wait_until(has_settled, "the partitions have moved")
    pair.check_calls()


def maintenance_uses_no_file(pair):
    node = pair.nodes[0]
    backup = os.path.join(pair.root, "backup")
    run([pair.binary, "backup", "-p", str(node.port), "--tls", "--cacert", pair.authority.cert, backup], 120)
    with node.connect() as connection:
        served(connection, "RF.COMPACT", "START")
        wait_until(lambda: "running" not in str(connection.call("RF.COMPACT", "STATUS")), "the compaction ends")
        run_mixed_load(node)  # The values are now in table files.
        served(connection, "FLUSHALL")
    node.signal(signal.SIGHUP)
    wait_until(lambda: "reloaded tls-cert-file" in read_text(node.log), "SIGHUP reloads the certificate")
    os.utime(pair.identity.cert)
    wait_until(lambda: "reloaded tls-cert-file" in read_text(pair.nodes[1].log), "a changed certificate is reloaded")
    check(os.path.getsize(os.path.join(node.directory, "traces-n1.jsonl")) > 0, "traces were written")
    pair.check_calls()


def the_test_sees_a_call_on_a_file(pair):
    """CONFIG SET loads a certificate on the event loop, as the manual says."""
    with pair.nodes[0].connect() as connection:
        check_equal(connection.call("CONFIG", "SET", "tls-cert-file", pair.identity.cert), "OK", "the reply")
    calls = [line for line in pair.nodes[0].new_file_calls() if pair.identity.cert in line]
    check(any(line.startswith("read(") for line in calls), f"a call on a descriptor is found: {calls}")
    check(any("stat" in line and "<" not in line.replace("AT_FDCWD<", "") for line in calls), f"and on a path: {calls}")


def body():
    steps = [requests_use_no_file, a_join_uses_no_file, maintenance_uses_no_file, the_test_sees_a_call_on_a_file]
    for sync in "always", "os":
        with Pair(arguments().ringfort, sync) as pair:
            run_steps(steps, pair)


if __name__ == "__main__":
    main(body)
