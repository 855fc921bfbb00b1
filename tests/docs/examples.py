"""Runs the `console` blocks of one document, in order, against a new demo cluster.

    python3 -m tests.docs.examples RINGFORT PAGE [--negative]

CONTRIBUTING.md describes the format of the blocks. The commands run in one Bash whose output is a terminal, so that
redis-cli formats its replies as it does for a reader.

--negative changes the first expected `OK`, and succeeds only if that example then fails.
"""

import contextlib
import ctypes
import dataclasses
import fcntl
import os
import pathlib
import pty
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time

from chaos.support.processes import ROOT, own_command

DEADLINE_S = 120  # Generous, for a sanitized binary on a busy machine.
DEV_RUN = "./dev run"
DEV_CHAOS = "./dev chaos"
# Stands in for ./dev, which would build another binary. The reports stay out of the source tree,
# and a sanitized binary on a busy machine may let requests time out.
DEV = """#!/bin/sh
command=$1
shift
exec build/demo/ringfort "$command" --report build/chaos --slow-machine "$@"
"""
RETRY_COMMENT = "# after a few seconds"
PR_SET_CHILD_SUBREAPER = 36  # Orphaned descendants become children of this process.
SIOCSIFFLAGS, IFF_UP = 0x8914, 1  # Bring a network interface up.
DEMO_PORTS = range(7001, 7010)
END_OF_OUTPUT = "-- end of output --"
# A line of progress, which a slow command prints and then overwrites, and the sequence that erases it.
OVERWRITTEN = re.compile(r"^.*\r(?=[^\r\n])|\x1b\[K", re.MULTILINE)
LOG_ALARMS = re.compile(r"Sanitizer|runtime error:|assertion|broken invariant", re.IGNORECASE)


class Failed(Exception):
    """An example does not behave as the document says."""


@dataclasses.dataclass
class Example:
    line: int
    command: str
    expected: list

    def lacks_input(self):
        """Whether the command has a here-document that is not yet complete."""
        return self.command.partition("\n")[0].endswith(("<<EOF", "<<'EOF'")) and not self.command.endswith("\nEOF")

    def matches(self, output):
        """Whether output is the expected one. Runs of spaces are equal, and `...` is a wildcard."""
        pattern = "".join(
            r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + r"\n"
            for line in normalized("\n".join(self.expected))
        )
        return re.fullmatch(pattern, "".join(line + "\n" for line in normalized(output))) is not None


def normalized(text):
    return [" ".join(line.split()) for line in OVERWRITTEN.sub("", text).splitlines() if line.strip()]


def read_examples(text):
    examples, in_block = [], False
    for number, line in enumerate(text.splitlines(), 1):
        if line.startswith("```"):
            in_block = line == "```console"
        elif not in_block:
            continue
        elif examples and examples[-1].lacks_input():
            examples[-1].command += "\n" + line
        elif line.startswith("$ "):
            examples.append(Example(number, line[2:], []))
        elif examples[-1].command.endswith("\\"):
            examples[-1].command += "\n" + line
        else:
            examples[-1].expected.append(line)
    return examples


class Shell:
    """A Bash in its own process group, which also contains the programs that it starts."""

    def __init__(self, directory):
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        self.terminal, output = pty.openpty()
        self.process = subprocess.Popen(
            ["bash", "--norc"],
            cwd=directory,
            stdin=subprocess.PIPE,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        os.close(output)
        self.demo_pid = None

    def start_demo(self, arguments):
        """Stop the running demo, wait for the background jobs to end, and start another demo."""
        if self.demo_pid is not None:
            os.kill(self.demo_pid, signal.SIGINT)
            os.waitpid(self.demo_pid, 0)
        # The subshell keeps the demo out of the job table, as if it ran in another terminal.
        output = self.run(f"wait; : >demo.log; (build/demo/ringfort demo {arguments} >demo.log 2>&1 & echo $!)")
        self.demo_pid = int(output.split()[-1])
        check(self, Example(0, f"cat demo.log {RETRY_COMMENT}", ["...", "Ctrl-C stops all nodes."]))

    def run(self, command):
        """Run a command and return its output, without Bash's own reports about killed jobs."""
        self.process.stdin.write(f"{{ {command}\n}} </dev/null; echo '{END_OF_OUTPUT}'\n".encode())
        self.process.stdin.flush()
        output, deadline = "", time.monotonic() + DEADLINE_S
        while END_OF_OUTPUT + "\r\n" not in output:
            if not select.select([self.terminal], [], [], max(0, deadline - time.monotonic()))[0]:
                raise Failed(f"`{command}` did not finish within {DEADLINE_S} s; its output so far:\n{output}")
            output += os.read(self.terminal, 65536).decode(errors="replace")
        return re.sub(r"bash: line \d+: +\d+ Killed.*", "", output.partition(END_OF_OUTPUT)[0])

    def close(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        # The nodes of the demo have process groups of their own, and still write while they stop.
        with contextlib.suppress(ChildProcessError):
            while True:
                os.wait()


def check(shell, example):
    deadline = time.monotonic() + (DEADLINE_S if example.command.endswith(RETRY_COMMENT) else 0)
    while not example.matches(output := shell.run(example.command)):
        if time.monotonic() >= deadline:
            expected = "\n".join(example.expected)
            raise Failed(f"line {example.line}: $ {example.command}\n-- expected:\n{expected}\n-- got:\n{output}")
        time.sleep(0.3)


def run_page(binary, examples):
    with tempfile.TemporaryDirectory(prefix="ringfort-docs-") as name:
        directory = pathlib.Path(name)
        (directory / "build/demo").mkdir(parents=True)
        (directory / "build/demo/ringfort").symlink_to(binary)
        (directory / "docs").symlink_to(ROOT / "docs")
        (directory / "dev").write_text(DEV)
        (directory / "dev").chmod(0o755)
        shell = Shell(directory)
        # Chaos tests start their own clusters.
        needs_demo = not any(example.command.startswith(DEV_CHAOS) for example in examples)
        try:
            for example in examples:
                if example.command.startswith(DEV_RUN):
                    shell.start_demo(example.command.removeprefix(DEV_RUN).partition("#")[0])
                    continue
                if needs_demo and shell.demo_pid is None:
                    shell.start_demo("")
                check(shell, example)
        finally:
            shell.close()
        for log in [
            *directory.glob("ringfort-demo*/*/log"),
            *directory.glob("ringfort-demo*/*.log"),
            *directory.glob("demo.log"),
        ]:
            if LOG_ALARMS.search(text := log.read_text(errors="replace")):
                raise Failed(f"{log.relative_to(directory)}:\n{text}")


def claim_ports():
    """Get the demo's fixed ports: in a private network namespace, or else on the machine, one page at a time."""
    unshare = ["unshare", "--user", "--map-root-user", "--net"]
    if "RINGFORT_DOCS_NAMESPACE" in os.environ:
        with socket.socket() as control:
            fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
        return
    if subprocess.run([*unshare, "true"], stderr=subprocess.DEVNULL, check=False).returncode == 0:
        os.environ["RINGFORT_DOCS_NAMESPACE"] = "1"
        os.execvp("unshare", [*unshare, *own_command()])
    fcntl.flock(os.open(__file__, os.O_RDONLY), fcntl.LOCK_EX)
    for port in DEMO_PORTS:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                sys.exit(f"port {port} is in use, and this system allows no network namespace: stop `./dev run` first")


def main():
    claim_ports()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Unwind, so that the nodes are stopped.
    binary, page = pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(sys.argv[2])
    examples = read_examples(page.read_text())
    if not examples:
        sys.exit(f"{page}: no console blocks")
    broken = None
    if "--negative" in sys.argv:
        broken = next(example for example in examples if example.expected == ["OK"])
        broken.expected = ["NOT OK"]
    try:
        run_page(binary, examples)
    except Failed as failure:
        print(f"{page}: {failure}")
        return 0 if broken and str(failure).startswith(f"line {broken.line}:") else 1
    print(f"COUNT docs_examples_run {len(examples)}")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
