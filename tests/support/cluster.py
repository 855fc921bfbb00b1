"""Runs clusters of real processes for end-to-end tests, and provides assertions and a RESP client.

A cluster is one `ringfort demo` in a temporary directory, on free ports. The kernel terminates
every process when the test exits (setpriv --pdeathsig), even if the test is killed. Tests wait for
conditions with wait_until instead of sleeping.
"""

import argparse
import contextlib
import os
import random
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import traceback

POLL_S = 0.02
POLL_MAX_S = 0.1  # The polling interval grows to this limit, because each poll costs the node CPU.
START_S = 60  # Default deadline, long enough for a sanitizer build on a busy machine.
STOP_S = 60  # The deadline for an exit after SIGTERM.
LONG_TIMEOUT_MS = 5000
END_WITH_PARENT = ["setpriv", "--pdeathsig", "TERM"]

# Patterns that must never appear in a node's log.
LOG_ALARMS = re.compile(r"AddressSanitizer|LeakSanitizer|UndefinedBehavior|runtime error:"
                        r"|ThreadSanitizer|assertion|ASSERT|broken invariant", re.IGNORECASE)


class Failed(Exception):
    """A test assertion failed."""


def check(condition, message):
    """Fail the test with `message` unless the condition holds."""
    if not condition:
        raise Failed(message)


def check_equal(got, expected, message):
    """Fail the test unless two values are equal."""
    if got != expected:
        raise Failed(f"{message}: expected {shown(expected)}, got {shown(got)}")


def shown(value, limit=300):
    """Return repr(value), truncated to a readable length."""
    text = repr(value)
    return text if len(text) <= limit else f"{text[:limit]}... ({len(text)} characters)"


def count(name, number):
    """Report an amount of work to `./dev test`, which sums the counts by name."""
    print(f"COUNT {name} {int(number)}", flush=True)


def wait_until(condition, what, seconds=START_S):
    """Poll until condition() is true and return its value. Raise Failed after `seconds`.

    The deadline only detects a hang. Pass a shorter one only if the duration itself is under test.
    `what` describes the condition: a string, or a function that is called on failure."""
    begin = time.monotonic()
    while True:
        value = condition()
        if value:
            return value
        waited = time.monotonic() - begin
        if waited > seconds:
            raise Failed(f"timed out after {seconds} s waiting until: {what() if callable(what) else what}")
        time.sleep(min(POLL_S + waited / 10, POLL_MAX_S))


def in_time(milliseconds, attempt, undo=lambda: None, tries=20):
    """Run attempt(), whose assertions hold only until a TTL of `milliseconds` expires.

    A failure after that time shows only that the machine is slow, so call undo() and retry."""
    for _ in range(tries):
        begin = time.monotonic()
        try:
            return attempt()
        except Failed:
            if 1000 * (time.monotonic() - begin) < milliseconds:
                raise
        undo()
    raise Failed(f"none of {tries} attempts finished within {milliseconds} ms")


# --- a minimal RESP client


class Error(str):
    """An error reply, as a value."""

    def word(self):
        """Return the error prefix, such as TRYAGAIN, UNCERTAIN or ERR."""
        return self.split(" ", 1)[0]


def encode(*arguments):
    """One command as RESP."""
    parts = [b"*%d\r\n" % len(arguments)]
    for argument in arguments:
        if not isinstance(argument, bytes):
            argument = str(argument).encode()
        parts.append(b"$%d\r\n%s\r\n" % (len(argument), argument))
    return b"".join(parts)


class Reader:
    """Reads RESP2 from self.file. Replies: str for +, Error for -, int, bytes, None, list."""

    file = None

    def read(self):
        """The next reply. Raises ConnectionError when the other side has closed."""
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("closed by the node")
        kind, rest = line[:1], line[1:-2]
        if kind == b"+":
            return rest.decode()
        if kind == b"-":
            return Error(rest.decode())
        if kind == b":":
            return int(rest)
        if kind == b"$":
            return self._read_bulk(int(rest))
        if kind == b"*":
            return None if rest == b"-1" else [self.read() for _ in range(int(rest))]
        raise Failed(f"invalid RESP2: {shown(line)}")

    def _read_bulk(self, size):
        if size < 0:
            return None
        data = self.file.read(size + 2)
        if len(data) != size + 2:
            raise ConnectionError("closed by the node")
        return data[:-2]


class Connection(Reader):
    """RESP2 over one socket, with TLS if `tls` is an ssl.SSLContext."""

    def __init__(self, port, timeout=10, tls=None, host="127.0.0.1"):
        self.socket = socket.create_connection((host, port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.file = self.socket.makefile("rb", 256 * 1024)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.file.close()
        self.socket.close()

    def send(self, data):
        self.socket.sendall(data)

    def call(self, *arguments):
        self.send(encode(*arguments))
        return self.read()

    def pipeline(self, commands):
        """Send all commands, then read all replies."""
        self.send(b"".join(encode(*command) for command in commands))
        return [self.read() for _ in commands]

    def info(self, section="ringfort"):
        """Return an INFO section as a dictionary of strings."""
        lines = self.call("INFO", section).decode().splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line and line[0] != "#")

    def explain(self, key):
        """Return {replica: kinds of its versions, or None without a response} from RF.EXPLAIN."""
        reply = fields(self.call("RF.EXPLAIN", key))
        replicas = {}
        for replica in map(fields, reply["replicas"]):
            kinds = [fields(version)["kind"].decode() for version in replica["versions"]]
            replicas[replica["member"].decode()] = kinds if replica["response"] == b"read" else None
        return replicas


def served(connection, *command):
    """Repeat a command while the node asks for that, and return its reply, which must not be an error."""
    def attempt():
        reply = connection.call(*command)
        return None if isinstance(reply, Error) and reply.word() in ("TRYAGAIN", "LOADING") else [reply]
    reply, = wait_until(attempt, f"{command[0]} is served")
    check(not isinstance(reply, Error), f"{shown(command, 100)}: {reply}")
    return reply


def fields(flat):
    """Convert a RESP2 map (alternating names and values) to a dictionary."""
    check(isinstance(flat, list), f"no map: {shown(flat)}")
    return {name.decode(): value for name, value in zip(flat[::2], flat[1::2])}


# --- ports ----------------------------------------------------------------------------------------

NODES_MAX = 10
_reserved = []  # Sockets that reserve port blocks for the lifetime of this process.


def _bases():
    """Return the bases of non-overlapping port blocks below the ephemeral range.

    A demo uses base, +100, +1000 and +2000, each for up to NODES_MAX nodes."""
    bases = [10000 + 3000 * block + 200 * group + NODES_MAX * slot
             for block in range(7) for group in range(5) for slot in range(10)]
    random.SystemRandom().shuffle(bases)
    return bases


def _port_is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
            probe.listen()
        except OSError:
            return False
    return True


def reserve_ports():
    """Reserve a block of free ports against other tests on this machine, and return its base."""
    for base in _bases():
        mark = socket.socket(socket.AF_UNIX)
        try:
            mark.bind(f"\0ringfort-test-ports-{base}")  # An abstract socket needs no cleanup.
        except OSError:
            mark.close()
            continue
        ports = [base + offset + i for offset in (0, 100, 1000, 2000) for i in range(NODES_MAX)]
        if all(map(_port_is_free, ports)):
            _reserved.append(mark)
            return base
        mark.close()
    raise Failed("no block of free ports")


# --- processes ------------------------------------------------------------------------------------


def spawn(command, log_path, prefix=END_WITH_PARENT, **more):
    """Start a process that appends its output to `log_path`. With the default prefix, it terminates with this process.

    The parent-death signal is tied to the calling thread, which must outlive the process."""
    with open(log_path, "ab") as log:
        return subprocess.Popen([*prefix, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log, **more)


def start_redis(directory, *options, program="redis-server"):
    """Start redis-server in `directory`, wait until it responds, and return (process, port)."""
    port = reserve_ports()
    os.makedirs(directory, exist_ok=True)
    process = spawn([program, "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", directory,
                     "--cluster-port", str(port + 100), *options], os.path.join(directory, "redis.log"))

    def answers():
        check(process.poll() is None, "redis-server runs")
        try:
            with Connection(port) as connection:
                return connection.call("PING") == "PONG"
        except OSError:
            return False
    wait_until(answers, "redis-server answers")
    return process, port


def stop(process, seconds=STOP_S):
    """Send SIGTERM, then SIGKILL after `seconds`. Return the exit status."""
    if process.poll() is None:
        process.terminate()
        try:
            process.wait(seconds)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise Failed(f"process {process.pid} does not exit on SIGTERM") from None
    return process.returncode


def run(command, seconds=60, check_status=True, **more):
    """Run a command and return its output. With `check_status`, fail on a nonzero exit status."""
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                            errors="replace", timeout=seconds, check=False, **more)
    if check_status and result.returncode != 0:
        raise Failed(f"{shlex.join(map(str, command))}: exit status {result.returncode}\n"
                     f"{result.stdout[-2000:]}")
    return result.stdout


def exit_of(command, seconds=30):
    """Run a command that is expected to fail. Return its exit status and output."""
    result = subprocess.run(END_WITH_PARENT + command, stdin=subprocess.DEVNULL,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                            errors="replace", timeout=seconds, check=False)
    return result.returncode, result.stdout


def read_text(path):
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()
    except FileNotFoundError:
        return ""


def note_of(data_directory):
    """Return the path of the node's shared-memory commit marker (node/io/commit_shm.c)."""
    status = os.stat(data_directory)
    return f"/dev/shm/ringfort-{status.st_dev:x}-{status.st_ino:x}"


def remove_data(data_directory):
    """Remove a data directory and the commit marker that a killed node leaves behind."""
    try:
        os.unlink(note_of(data_directory))
    except FileNotFoundError:
        pass
    shutil.rmtree(data_directory, ignore_errors=True)


def cpu_seconds(pids):
    """Return the user and system time of the processes, their threads and their exited children."""
    ticks = 0
    for pid in pids:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:
            fields = file.read().rpartition(")")[2].split()
        ticks += sum(int(field) for field in fields[11:15])
    return ticks / os.sysconf("SC_CLK_TCK")


class Node:
    """The process of one node, whether this program or another one has started it."""

    def __init__(self, name, log, pid=None):
        self.name = name
        self.log = log
        self.pid = pid
        self.process = None  # Set once this program has started the node.
        self.should_run = pid is not None

    def launch(self, command, prefix=END_WITH_PARENT, **more):
        """Start the process; see spawn."""
        self.process = spawn(command, self.log, prefix, **more)
        self.pid = self.process.pid
        self.should_run = True

    def is_running(self):
        if self.process is not None:
            return self.process.poll() is None
        return self.pid is not None and os.path.exists(f"/proc/{self.pid}")

    def has_ended(self):
        """Return whether the process is gone, so that the node can be started again."""
        return not self.is_running()

    def wait_end(self, seconds=START_S, status=0):
        """Wait until the process is gone. Check its exit status, if that is known and `status` is not None."""
        if self.process is not None:
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(seconds)
            seconds = 0
        wait_until(self.has_ended, lambda: f"{self.name} (pid {self.pid}) exits; its log:\n{tail(self.log)}", seconds)
        self.should_run = False
        if self.process is not None and status is not None:
            check_equal(self.process.returncode, status, f"{tail(self.log)}\nthe exit status of {self.name}")

    def signal(self, number):
        if self.process is not None:
            self.process.send_signal(number)
        else:
            os.kill(self.pid, number)

    def kill(self):
        """kill -9, and wait until the process is gone."""
        self.signal(signal.SIGKILL)
        self.wait_end(status=None)

    def terminate(self):
        """Shut the node down gracefully and wait until the process is gone."""
        self.signal(signal.SIGTERM)
        self.wait_end(START_S if self.process is None else STOP_S)

    def pause(self):
        self.signal(signal.SIGSTOP)

    def resume(self):
        self.signal(signal.SIGCONT)

    def check_alive(self):
        if self.should_run and not self.is_running():
            status = f" with status {self.process.returncode}" if self.process is not None else ""
            raise Failed(f"{self.name} (pid {self.pid}) exited unexpectedly{status}; its log:\n{tail(self.log)}")

    def check_log(self):
        """Check that the log does not match LOG_ALARMS."""
        text = read_text(self.log)
        found = LOG_ALARMS.search(text)
        if found:
            raise Failed(f"{self.name}'s log:\n{text[max(0, found.start() - 200):][:4000]}")


class DemoNode(Node):
    """A node on the ports and in the directory of a Cluster."""

    def __init__(self, cluster, number, pid=None):
        self.directory = os.path.join(cluster.directory, f"n{number}")
        super().__init__(f"n{number}", os.path.join(self.directory, "log"), pid)
        self.cluster = cluster
        self.number = number
        self.command = None  # The command line with which the test starts the node.
        self.port = cluster.base + number - 1
        self.cluster_port = self.port + 100
        self.peer_port = self.port + 1000
        self.configuration = os.path.join(self.directory, "ringfort.conf")

    def connect(self, timeout=10):
        return Connection(self.port, timeout)

    def has_ended(self):
        return super().has_ended() if self.process is not None else self.start_command() is not None

    def start_command(self):
        """Return the restart command that the demo printed for this node."""
        text = read_text(self.cluster.output)
        found = re.search(rf"^n{self.number} \(pid {self.pid}\).*start it again with: (.*)$", text,
                          re.MULTILINE)
        return shlex.split(found.group(1)) if found else None

    def start(self, *more):
        """Restart the node with the demo's command. The options in `more` apply to this start only.
        """
        self.command = self.start_command() or self.command
        self.launch([*self.command, *more])

    def is_serving(self):
        try:
            with self.connect(2) as connection:
                return connection.info().get("serving") == "1"
        except (OSError, AttributeError):  # Not listening yet, or INFO returned an error.
            return False

    def wait_serving(self, seconds=START_S):
        def serves():
            check(self.is_running(), f"{self.name} has exited; its log:\n{tail(self.log)}")
            return self.is_serving()
        wait_until(serves, lambda: f"{self.name} serves; its log:\n{tail(self.log)}", seconds)

    def live_count(self):
        """How many members this node sees alive, itself included."""
        try:
            with self.connect(2) as connection:
                return int(connection.info().get("members_live", 0))
        except (OSError, AttributeError):
            return 0


def tail(path, lines=25):
    """The last lines of a file, for a message."""
    return "\n".join("    " + line for line in read_text(path).splitlines()[-lines:])


class Cluster:
    """A `ringfort demo` in a temporary directory; a context manager that always cleans up.

    With sanitizers on a busy machine, a node can stall for longer than the default request timeout. A test
    that expects large or numerous requests to succeed, and is not about timeouts, sets `long_timeout`."""

    def __init__(self, binary, nodes=3, options=None, long_timeout=False):
        self.binary = binary
        self.nodes_count = nodes
        self.options = options or {}
        if long_timeout:
            self.options = {"request-timeout-ms": LONG_TIMEOUT_MS, **self.options}
        self.root = tempfile.mkdtemp(prefix="ringfort-e2e-")
        os.environ["XDG_STATE_HOME"] = self.root  # Consumers save their positions there.
        self.directory = os.path.join(self.root, "demo")
        self.output = os.path.join(self.root, "demo.log")
        self.base = reserve_ports()
        self.process = None
        self.nodes = []

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.clean_up()
            raise
        return self

    def __exit__(self, kind, *_):
        try:
            if kind is None:
                self.stop()
            else:
                self.print_logs()
        except Failed:
            self.print_logs()
            raise
        finally:
            self.clean_up()

    def __getitem__(self, index):
        return self.nodes[index]

    def command(self):
        """Return the command line of the demo."""
        options = [text for key, value in self.options.items() for text in (f"--{key}", str(value))]
        return [self.binary, "demo", "--nodes", str(self.nodes_count), "--dir", self.directory,
                "--port", str(self.base), *options]

    def start(self):
        """Start all nodes, reusing any existing data."""
        with open(self.output, "wb"):
            pass  # Truncate the log, which names the previous run's processes.
        self.process = spawn(self.command(), self.output)

        def is_up():
            text = read_text(self.output)
            check(self.process.poll() is None, f"the demo has exited:\n{text}")
            return "Ctrl-C stops all nodes" in text
        wait_until(is_up, "the demo serves", 2 * START_S)
        pids = re.findall(r"^  n(\d+) +(\d+) +127", read_text(self.output), re.MULTILINE)
        check_equal(len(pids), self.nodes_count, "nodes that the demo lists")
        self.nodes = [DemoNode(self, int(number), int(pid)) for number, pid in pids]

    def add_router(self):
        """Join a node of weight 0 that has the cluster's request timeout, and wait until it reaches all members."""
        return self.add_node("--weight", "0", "--request-timeout-ms", str(self.options["request-timeout-ms"]))

    def add_node(self, *options):
        """Join a node, and wait until it reaches all members."""
        node = DemoNode(self, len(self.nodes) + 1)
        node.log = os.path.join(self.root, f"{node.name}.log")
        node.command = [self.binary, "join", f"127.0.0.1:{self[0].port}", "--node-name", node.name,
                        "--data-dir", node.directory, "--client-listen", f"127.0.0.1:{node.port}",
                        "--peer-listen", f"127.0.0.1:{node.peer_port}", *options]
        self.nodes.append(node)
        node.launch(node.command)
        node.wait_serving()
        wait_until(lambda: node.live_count() == len(self.nodes), f"{node.name} reaches all members")
        return node

    def wait_all_live(self, seconds=START_S):
        """Wait until every node sees all nodes alive."""
        for node in self.nodes:
            wait_until(lambda node=node: node.live_count() == self.nodes_count,
                       lambda node=node: f"{node.name} sees {self.nodes_count} nodes alive, not "
                       f"{node.live_count()}; its log:\n{tail(node.log)}", seconds)

    def stop(self):
        """Shut all nodes down gracefully and check their logs."""
        for node in self.nodes:
            if node.process is not None and node.process.poll() is None:
                check_equal(stop(node.process), 0, f"exit status of {node.name}")
        if self.process is not None:
            check(stop(self.process) in (0, 1), "the demo exits unexpectedly")
        output = read_text(self.output)
        check("that have not stopped" not in output, f"every node exits in time:\n{output}")
        self.check_logs()

    def check_logs(self):
        """Check that no node exited unexpectedly and that no log matches LOG_ALARMS."""
        for line in read_text(self.output).splitlines():
            check(not re.search(r"was killed by signal (?!9\b)|exited with status [^0]", line), line)
        for node in self.nodes:
            node.check_log()

    def print_logs(self):
        for path in [self.output] + [node.log for node in self.nodes]:
            print(f"--- {os.path.relpath(path, self.root)}\n{tail(path)}", flush=True)

    def end_processes(self):
        """Stop all remaining processes. Subclasses call this before their own cleanup."""
        for process in [node.process for node in self.nodes] + [self.process]:
            if process is not None and process.poll() is None:
                process.terminate()
                process.wait(30)

    def clean_up(self):
        for process in [node.process for node in self.nodes] + [self.process]:
            if process is not None and process.poll() is None:
                process.terminate()
        for process in [node.process for node in self.nodes] + [self.process]:
            if process is not None:
                try:
                    process.wait(20)
                except subprocess.TimeoutExpired:
                    process.kill()
                    process.wait()
        if os.environ.get("RINGFORT_E2E_KEEP"):
            print(f"kept: {self.root}", flush=True)
        else:
            for node in self.nodes:
                remove_data(node.directory)
            shutil.rmtree(self.root, ignore_errors=True)


# --- running a test script


def arguments(*more):
    """Parse the command line: the ringfort binary, then the positional arguments named in `more`.
    """
    parser = argparse.ArgumentParser()
    for name in ("ringfort", *more):
        parser.add_argument(name, type=os.path.abspath)
    return parser.parse_args()


def run_claims(claims, *given):
    """Call each test case with the arguments in `given`, and print its name and duration."""
    random.seed(1)
    for claim in claims:
        begin = time.monotonic()
        claim(*given)
        print(f"ok {claim.__name__} ({time.monotonic() - begin:.1f} s)", flush=True)


def main(body):
    """Run a test's body. Exit with status 0 if it returns, or print the failure and exit with
    status 1."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        body()
    except (Failed, OSError, subprocess.SubprocessError, AssertionError) as problem:
        traceback.print_exc(file=sys.stdout)
        print(f"FAILED: {problem}", flush=True)
        sys.exit(1)
