"""Send each command at its limits to a node with many subscribers, patterns and monitors.

A case fails if one step of the event loop takes more than 250 ms of CPU time, if the node exceeds memory-bytes, or if
the request gets no reply. An error is a valid reply. The times depend on the machine, so the suite does not run this.
"""

import argparse
import contextlib
import fnmatch
import math
import multiprocessing
import os
import random
import selectors
import signal
import sys
import tempfile
import threading
import time

from chaos.support.checks import count, shown
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.limits import requests

STEP_MS_MAX = 250
REPLY_S = 300
TRIES = 3  # A probe that is kept waiting for a core takes several steps for one.


def parse_arguments():
    parser = argparse.ArgumentParser(prog="./dev limits", description=__doc__)
    parser.add_argument("--program", required=True, help="the server to test")
    parser.add_argument("--only", nargs="+", default=["*"], metavar="COMMAND", help="names or patterns, such as 'z*'")
    parser.add_argument("--shapes", nargs="+", default=requests.SHAPES, choices=requests.SHAPES)
    parser.add_argument("--memory-mb", type=int, default=1024, help="memory-bytes of the node")
    parser.add_argument("--subscribers", type=int, default=500)
    parser.add_argument("--patterns", type=int, default=10000)
    parser.add_argument("--monitors", type=int, default=20)
    parser.add_argument("--tries", type=int, default=TRIES, help="how often a case with a long step is run")
    parser.add_argument("--minutes", type=float, help="run cases in a random order for so long, instead of all")
    parser.add_argument("--seed", type=int, default=1, help="of that order")
    parser.add_argument("--list", action="store_true", help="print the cases, and run none")
    return parser.parse_args()


def is_ready(port):
    with contextlib.suppress(OSError), Connection(port) as client:
        return client.info().get("ready") == "1"
    return False


@contextlib.contextmanager
def running_node(options, port, consistency="linearizable"):
    settings = {
        "node-name": "n1",
        "initial-members": f"n1@127.0.0.1:{port + 1000}",
        "client-listen": f"127.0.0.1:{port}",
        "peer-listen": f"127.0.0.1:{port + 1000}",
        "http-listen": f"127.0.0.1:{port + 2000}",
        "replica-listen": "off",
        "partitions": 16,
        "consistency": consistency,
        "memory-bytes": f"{options.memory_mb}mb",
        "notify-keyspace-events": "KEA",
        "script-max-time-ms": 60000,  # These two count the time of other processes too.
        "txn-max-time-ms": 60000,
    }
    with tempfile.TemporaryDirectory(prefix="ringfort-limits-") as directory:
        node = Node("n1", f"{directory}/log")
        words = [f"--{name}={value}" for name, value in settings.items()]
        node.launch([options.program, "server", f"--data-dir={directory}/n1", *words])
        try:
            wait_until(lambda: node.check_alive() or is_ready(port), "the node is ready")
            yield node
        finally:
            node.kill()
            remove_data(f"{directory}/n1")


def loop_ms(node):
    with open(f"/proc/{node.pid}/task/{node.pid}/schedstat") as file:
        return int(file.read().split()[0]) / 1e6


def peak_mb(node):
    with open(f"/proc/{node.pid}/status") as file:
        return next((int(line.split()[1]) >> 10 for line in file if line.startswith("VmHWM")), 0)


def listen(options, port, is_listening):
    """Subscribe and monitor, and read all that arrives. Every tenth subscriber reads nothing."""
    commands = [("SUBSCRIBE", requests.CHANNEL)] * options.subscribers + [("MONITOR",)] * options.monitors
    if options.patterns > 0:
        commands.append(("PSUBSCRIBE", *(f"room:{i}:*" for i in range(options.patterns))))
    clients, selector = [Connection(port, REPLY_S) for _ in commands], selectors.DefaultSelector()
    for index, (client, command) in enumerate(zip(clients, commands)):
        client.call(*command)
        if index % 10 != 9 or index >= options.subscribers:
            selector.register(client.socket, selectors.EVENT_READ)
    is_listening.set()
    space = bytearray(1 << 20)
    while True:
        for key, _ in selector.select():
            with contextlib.suppress(OSError):
                if key.fileobj.recv_into(space) > 0:
                    continue
            selector.unregister(key.fileobj)


def probe(node, port, longest_ms, rounds):
    """Record the most CPU time that the loop has used while a request waited. MONITOR does not show this request."""
    before = loop_ms(node)
    while True:
        # A node closes the connections that have input after a step of several seconds.
        with contextlib.suppress(OSError), Connection(port, REPLY_S) as client:
            while True:
                client.call("SLOWLOG", "LEN")
                now = loop_ms(node)
                longest_ms.value, before = max(longest_ms.value, now - before), now
                rounds.value += 1
                time.sleep(0.002)
        time.sleep(0.01)


def skip_confirmations(client):
    """Read the further replies of a command that changes subscriptions. It would end if its client left."""
    client.send(b"PING last\r\n")
    tail = b""
    while not tail.endswith(b"last\r\n"):
        data = client.file.read1(1 << 20)
        if not data:
            raise ConnectionError("closed by the node")
        tail = tail[-8:] + data


def ask(port, data, replies_count):
    """Return the last reply, or None if the connection is closed without one."""
    with Connection(port, REPLY_S) as client:

        def send():
            with contextlib.suppress(OSError):
                client.send(data)

        sender = threading.Thread(target=send)
        sender.start()
        try:
            reply = [client.read_typed() for _ in range(replies_count)][-1]
            if reply[0] == b"*" and b"subscribe\r\n" in data[:32]:
                skip_confirmations(client)
            return reply
        except OSError:
            return None
        finally:
            sender.join()


def wait_idle(node, rounds):
    """Wait until the node has finished what the request has left behind, such as messages and the close."""

    def is_idle():
        began_ms, began_rounds = loop_ms(node), rounds.value
        time.sleep(0.1)
        return not node.is_running() or (rounds.value > began_rounds + 2 and loop_ms(node) < began_ms + 10)

    wait_until(is_idle, "the node is idle", REPLY_S)


def guard(node, limit_mb, has_ended):
    """Kill the node at twice its limit, so that a failure does not exhaust the machine."""
    while not has_ended.wait(0.05):
        if peak_mb(node) > 2 * limit_mb:
            os.kill(node.pid, signal.SIGKILL)
            return


def measure(options, port, shape, request):
    """Return the longest step in ms, the peak memory in MB, and the reply. The peak is 0 if the node has ended."""
    with running_node(options, port, "quorum" if shape == "quorum" else "linearizable") as node:
        longest_ms, rounds = multiprocessing.Value("d"), multiprocessing.Value("q")
        is_listening, has_ended = multiprocessing.Event(), threading.Event()
        listener = multiprocessing.Process(target=listen, args=(options, port, is_listening), daemon=True)
        prober = multiprocessing.Process(target=probe, args=(node, port, longest_ms, rounds), daemon=True)
        watcher = threading.Thread(target=guard, args=(node, options.memory_mb, has_ended))
        listener.start()
        wait_until(is_listening.is_set, "the subscribers are connected")
        prober.start()
        watcher.start()
        try:
            wait_until(lambda: rounds.value > 0, "the probe runs")
            reply = ask(port, *request)
            wait_idle(node, rounds)
            return longest_ms.value, peak_mb(node), reply
        finally:
            has_ended.set()
            watcher.join()
            for process in listener, prober:
                process.kill()
                process.join()


def run_case(options, port, title, shape, request):
    for _ in range(options.tries):
        step_ms, memory_mb, reply = measure(options, port, shape, request)
        holds = 0 < memory_mb <= options.memory_mb and reply is not None
        if step_ms <= STEP_MS_MAX or not holds:
            break
    holds = holds and step_ms <= STEP_MS_MAX
    text = "no reply" if reply is None else shown(reply[1] if reply[0] in b"+-:" else reply[0], 70)
    print(f"{'ok    ' if holds else 'FAILED'} {title:44} {step_ms:5.0f} ms {memory_mb:5} MB  {text}", flush=True)
    return holds


def main():
    options, port = parse_arguments(), reserve_ports()
    with running_node(options, port), Connection(port) as client:
        cases = [*requests.derived(requests.table_of(client)), *requests.transactions()]
    cases = [
        case
        for case in cases
        if case[1] in options.shapes and any(fnmatch.fnmatch(case[0], name.lower()) for name in options.only)
    ]
    cases.sort(key=lambda case: requests.SHAPES.index(case[1]))  # Consecutive cases share the encoding of their list.
    if options.minutes is not None:
        random.Random(options.seed).shuffle(cases)
    end_s, results = time.monotonic() + 60 * (options.minutes or math.inf), []
    for name, shape, label, make in cases:
        title = f"{name} ({shape}: {label})"
        if options.list:
            print(title)
        elif time.monotonic() < end_s:
            results.append(run_case(options, port, title, shape, make()))
    if not options.list:
        count("limit_cases", len(results))
        print(f"{len(results)} of {len(cases)} cases ran, and {results.count(False)} failed")
        sys.exit(0 if results and all(results) else 1)


if __name__ == "__main__":
    main()
