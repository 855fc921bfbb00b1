"""Runs a large cluster of real nodes on this machine, through failures and membership changes.

The campaign measures the idle cluster. Under a light load of ordinary and cluster-mode clients, it then pauses a
member, kills a member and its rack, restarts them, joins a tenth more nodes, and lets as many others leave. It fails
if a healthy member is declared dead or fails a request, a client makes no progress, the history is wrong, or the time
is up.

The failures meet the default request timeout. For the membership changes, it grows with the nodes that share a core.
"""

import argparse
import binascii
import bisect
import math
import os
import random
import time

from chaos.audit import Audit
from chaos.client import ERRORS, OK, Link
from chaos.support.checks import check, check_equal, count
from chaos.support.processes import read_text, spawn
from chaos.support.resp import Error
from chaos.workload import Load
from tests.scale.fleet import Fleet
from tests.scale.outages import Outages
from tests.support.cases import main

CLIENTS = 4  # Of each kind.
PACE_S = 0.1
REQUESTS = 10  # Each client completes so many after each step.
DEFAULT_TIMEOUT_MS = 1000  # Of request-timeout-ms.
TIMEOUTS = 3  # A reply may take this many times request-timeout-ms.
# Excuse: In the scale test, the request timeout during joins and leaves is 100 ms for each node that shares a core, if
# that exceeds the default. All members work on each new configuration at once, so a request waits for their turns.
TIMEOUT_MS_PER_NODE = 100
POLL_S = 0.5
PROGRESS_S = 10
REDIRECTS_MAX = 5
SLOTS = 16384


class SlotLink:
    """Takes the place of a Link, and sends each command to the node that the slot map names."""

    def __init__(self, seed, timeout):
        self.seed, self.timeout = (seed.host, seed.cluster_port), timeout
        self.links, self.owners = {}, {}
        self.mapped_ns = 0  # When the slot map was requested. The connections are younger.
        self.visits = []  # For each command that was sent: the time, the host, and `mapped_ns`.

    def link(self, address):
        self.visits.append((time.monotonic_ns(), address[0], self.mapped_ns))
        return self.links.setdefault(address, Link(*address, "", self.timeout))

    def connect(self):
        if not self.owners:
            self.mapped_ns = time.monotonic_ns()
            ranges = self.link(self.seed).call("CLUSTER", "SLOTS")
            check(isinstance(ranges, list), f"CLUSTER SLOTS answers {ranges}")
            for first, last, (host, port, *_), *_ in ranges:
                self.owners |= dict.fromkeys(range(first, last + 1), (host.decode(), port))

    def pipeline(self, commands):
        (command,) = commands
        slot = binascii.crc_hqx(command[1].encode(), 0) % SLOTS
        for _ in range(REDIRECTS_MAX):
            reply = self.link(self.owners[slot]).call(*command)
            if isinstance(reply, Error) and reply.word() == "CLUSTERDOWN":
                # A node that has just started refuses the request. The next one uses a new slot map.
                self.close()
                return [Error(f"TRYAGAIN {reply}")]
            if not isinstance(reply, Error) or reply.word() != "MOVED":
                return [reply]
            host, port = reply.split()[2].rsplit(":", 1)
            self.owners[slot] = (host, int(port))
        return [Error("TRYAGAIN too many redirections")]

    def last_visit(self, until_ns):
        """Return the host that was last asked before `until_ns`, and the time of the slot map that was then in use."""
        return self.visits[bisect.bisect(self.visits, until_ns, key=lambda visit: visit[0]) - 1][1:]

    def close(self):
        for link in self.links.values():
            link.close()
        self.links, self.owners = {}, {}


def make_load(nodes, seed, timeout):
    """Return a load whose first CLIENTS clients roam among `nodes`, while the others follow the slot map."""
    load = Load(nodes, seed, timeout=timeout, pace_s=PACE_S, homes=[None] * CLIENTS + [0] * CLIENTS)
    for client in load.clients[CLIENTS:]:
        client.session.links = [SlotLink(client.random.choice(nodes), timeout)]
        client.kinds = [kind for kind in client.kinds if kind != "bank"]  # The accounts are in several slots.
    return load


def names_of(nodes):
    return {node.name for node in nodes}


class Campaign:
    """The steps of a run. Each ends when every healthy node has seen its effect."""

    def __init__(self, fleet, options):
        self.fleet, self.options = fleet, options
        self.began = self.printed = time.monotonic()
        self.done = 0  # The part of the run that is over.
        self.random = random.Random(options.seed)
        nodes = self.random.sample(fleet.nodes, len(fleet.nodes))
        self.rack = [node for node in nodes if node.rack == nodes[0].rack]
        self.paused, *others = [node for node in nodes if node not in self.rack]
        changes = max(1, len(nodes) // 10)
        self.leavers, self.steady = others[:changes], others[changes:]
        self.timeout_ms = int(fleet.options.get("request-timeout-ms", DEFAULT_TIMEOUT_MS))
        nodes_per_core = (len(nodes) + changes) / len(os.sched_getaffinity(0))
        self.change_timeout_ms = max(self.timeout_ms, round(TIMEOUT_MS_PER_NODE * nodes_per_core))
        self.changes_ns = math.inf  # When the membership changes began.
        self.load = make_load(self.steady, options.seed, TIMEOUTS * self.change_timeout_ms / 1000)
        self.outages = Outages()

    def say(self, text):
        self.printed = time.monotonic()
        spent = self.printed - self.began
        eta = f"{max(0, min(spent / self.done, 60 * self.options.minutes) - spent):3.0f} s" if self.done else "    ?"
        print(f"[{spent:3.0f} s, {self.done:4.0%}, ETA {eta}] {text}", flush=True)

    def wait(self, missing):
        """Poll until missing() returns no text."""
        while text := missing():
            self.fleet.check_health()
            for client in self.load.clients:
                check(client.failure is None, f"client {client.number}: {client.failure}")
            check(
                time.monotonic() < self.began + 60 * self.options.minutes,
                f"the time is up while waiting for {text}; --minutes sets it",
            )
            if time.monotonic() > self.printed + PROGRESS_S:
                self.say(f"  waiting for {text}")
            time.sleep(POLL_S)
        self.fleet.check_health()

    def wait_for_all(self, nodes, dead=()):
        """Wait until each of `nodes` is ready, has no moves left, and sees exactly them live and `dead` dead."""
        left = list(nodes)
        expected = {(name, True, False) for name in names_of(nodes)} | {(name, False, True) for name in names_of(dead)}

        def missing():
            while left:
                status = left[-1].status()
                if status is None:
                    return f"an answer of {left[-1].name}"
                seen = {(member["name"], member["live"], member["gossip"] == "dead") for member in status["members"]}
                wrong = sorted({name for name, _, _ in seen ^ expected})
                moves = status["copies_left"] + status["partitions_moving"]
                if wrong or moves or not status["ready"]:
                    return (
                        f"{len(left)} nodes; {left[-1].name} has {moves} moves left, and awaits news of "
                        f"{' '.join(wrong[:10]) or 'no member'}. {status['not_ready']}"
                    )
                left.pop()
            return None

        self.wait(missing)

    def wait_for_clients(self):
        marks = [(client, len(client.session.rows)) for client in self.load.clients if client.is_alive()]
        self.wait(
            lambda: ", ".join(
                f"client {client.number}"
                for client, mark in marks
                if sum(row[4] == OK for row in client.session.rows[mark:]) < REQUESTS
            )
        )

    def fail(self, nodes, how):
        self.fleet.failed |= names_of(nodes)
        self.outages.begin(nodes, is_failure=True)
        for node in nodes:
            how(node)
        self.wait_for_all(self.fleet.healthy(), [node for node in self.fleet.nodes if node.name in self.fleet.failed])
        check(
            names_of(nodes) <= self.fleet.declared, "the logs show no death, so they could not show a false one either"
        )

    def recover(self, nodes, how):
        for node in nodes:
            how(node)
        self.wait_for_all(self.fleet.nodes)
        self.fleet.failed.clear()
        self.outages.end(nodes)

    def rest(self):
        until = time.monotonic() + self.options.idle_seconds
        self.wait(lambda: time.monotonic() < until and "the end of the measurement")

    def start_load(self):
        self.load.start()
        self.rest()

    def set_change_timeout(self):
        self.say(f"  request-timeout-ms is {self.change_timeout_ms} from now on")
        self.changes_ns = time.monotonic_ns()
        self.fleet.options["request-timeout-ms"] = self.change_timeout_ms
        for node in self.fleet.nodes:
            link = node.link()
            check_equal(link.call("CONFIG", "SET", "request-timeout-ms", self.change_timeout_ms), "OK", node.name)
            link.close()

    def join(self):
        self.set_change_timeout()
        for _ in self.leavers:
            self.fleet.join(self.steady[0])
            self.outages.begin(self.fleet.nodes[-1:], is_failure=False)
        self.wait_for_all(self.fleet.nodes)
        self.outages.end(self.fleet.nodes)

    def leave(self):
        seed, log = self.steady[0], os.path.join(self.fleet.root, "leave.log")
        self.fleet.failed |= names_of(self.leavers)
        self.outages.begin(self.leavers, is_failure=False)
        process = spawn(
            [self.fleet.binary, "leave", "-h", seed.host, "-p", str(seed.port), ",".join(sorted(self.fleet.failed))],
            log,
        )
        self.wait(lambda: process.poll() is None and "`ringfort leave`")
        check(process.returncode == 0, f"`ringfort leave` has failed:\n{read_text(log)}")
        self.wait_for_all(self.fleet.healthy())
        for node in self.leavers:
            node.wait_end()

    def check_failures(self):
        """Fail if a request has failed or was late although its node was healthy."""
        for client in self.load.clients:
            session = client.session
            for (invoked, answered, node, _, outcome), operation in zip(session.rows, session.operations):
                timeout_ms = self.timeout_ms if answered < self.changes_ns else self.change_timeout_ms
                if outcome == OK and answered - invoked <= TIMEOUTS * timeout_ms * 10**6:
                    continue
                link = session.links[node]
                host, mapped = link.last_visit(answered) if isinstance(link, SlotLink) else (link.address[0], invoked)
                # Excuse: In the scale test, a request without a reply is judged by the outages since its client has read
                # the slot map, because the client notices a closed connection only with its next request.
                since = invoked if invoked in ERRORS else min(invoked, mapped)
                check(
                    self.outages.allow(host, since, answered, operation.command, operation.reply),
                    f"a request to the healthy {host} was {outcome} after {(answered - invoked) // 10**6} ms: "
                    f"{operation.command}: {operation.reply}",
                )

    def audit(self):
        self.load.stop()
        audit = Audit(None, self.load, self.options.checker, is_timed=False)
        audit.check_replies()
        audit.check_data([*self.steady[:2], self.paused, self.rack[0], self.fleet.nodes[-1]], self.fleet.root)
        journal = self.load.journal()
        for finding in audit.findings:
            check(finding.is_passed(), "\n".join(finding.lines(journal, int(self.began * 1e9))))
        count("scale_requests", len(self.load.rows()))

    def steps(self):
        """Return the name, the relative duration and the function of each step."""
        return [
            ("form the cluster", 2, lambda: self.wait_for_all(self.fleet.nodes)),
            ("settle", 2, self.rest),
            ("idle", 2, self.rest),
            ("light load", 2, self.start_load),
            (f"pause {self.paused.name}", 3, lambda: self.fail([self.paused], lambda node: node.pause())),
            ("resume it", 1, lambda: self.recover([self.paused], lambda node: node.resume())),
            (f"kill {self.rack[0].name}", 3, lambda: self.fail(self.rack[:1], lambda node: node.kill())),
            (f"kill its rack of {len(self.rack)}", 3, lambda: self.fail(self.rack[1:], lambda node: node.kill())),
            ("restart the rack", 2, lambda: self.recover(self.rack, lambda node: node.launch(node.command))),
            (f"join {len(self.leavers)}", 6, self.join),
            (f"remove {len(self.leavers)}", 6, self.leave),
            ("check the history", 1, self.audit),
        ]

    def run(self):
        self.say(
            f"{len(self.fleet.nodes)} nodes, seed {self.options.seed}; the console is at http://{self.steady[0].http}/"
        )
        steps = self.steps()
        for name, weight, step in steps:
            began_ns, before = time.monotonic_ns(), self.fleet.cpu_seconds()
            step()
            self.wait_for_clients()
            seconds = (time.monotonic_ns() - began_ns) / 1e9
            cores = sum(used - before.get(pid, 0) for pid, used in self.fleet.cpu_seconds().items()) / seconds
            text = f"{name}: {seconds:.0f} s, {cores:.2f} cores"
            for kind, clients in ("ordinary", self.load.clients[:CLIENTS]), (
                "cluster-mode",
                self.load.clients[CLIENTS:],
            ):
                failed = [row[4] != OK for client in clients for row in client.session.rows if row[1] > began_ns]
                text += f"; {sum(failed)} of {len(failed)} {kind} requests failed" if failed else ""
            self.done += weight / sum(weight for _, weight, _ in steps)
            self.say(text)
            for error in [error for invoked, error in list(ERRORS.items()) if invoked > began_ns][:3]:
                print(f"    {error}")
            self.check_failures()


def parse():
    parser = argparse.ArgumentParser(
        prog="./dev scale", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("ringfort", type=os.path.abspath, help=argparse.SUPPRESS)
    parser.add_argument("checker", type=os.path.abspath, help=argparse.SUPPRESS)
    parser.add_argument("--nodes", type=int, default=100, help="the initial members, 6 to 500 (default 100)")
    parser.add_argument("--minutes", type=float, default=15, help="the time after which the run fails (default 15)")
    parser.add_argument(
        "--seed", type=int, default=random.randrange(10**6), help="selects the victims and the requests"
    )
    parser.add_argument(
        "--idle-seconds", type=float, default=10, help="the length of each measurement without faults (default 10)"
    )
    parser.add_argument(
        "--option", nargs=2, action="append", default=[], metavar=("KEY", "VALUE"), help="an option for all nodes"
    )
    options = parser.parse_args()
    if not 6 <= options.nodes <= 500:
        parser.error("--nodes must be from 6 to 500")
    return options


def body():
    options = parse()
    with Fleet(options.ringfort, options.nodes, dict(options.option)) as fleet:
        Campaign(fleet, options).run()
    print("passed: no healthy member was declared dead or failed a request, and the history is correct")


if __name__ == "__main__":
    main(body)
