"""The workload `monitor`, which checks that no node's verdict is `healthy` while requests keep failing.

docs/reference/status.md promises an alert on all members about three seconds after a node's second failure. A *streak*
is a series of failures at one node with only short gaps. A `healthy` well inside a streak is a violation:

    failures at n2   x x xx x x x xx x x
    judged                     |------|     from NOTICE_NS after the first failure, until GAP_NS before the last
"""

import bisect
import contextlib
import json
import time

from chaos.client import ERRORS, UNREACHED
from chaos.collection_load import CollectionClient
from chaos.finding import SERVICE, Finding
from chaos.services import Workload

GAP_NS = 2_000_000_000
NOTICE_NS = GAP_NS + 3_000_000_000
SYMPTOMS = ("TRYAGAIN", "UNCERTAIN", "BUSY", "MISCONF", "LOADING")


def is_healthy(verdict):
    return verdict is not None and verdict.startswith("healthy")


class Watcher(CollectionClient):
    """Asks one node for its verdict. `verdicts` has (time, verdict), with None if the connection has failed."""

    pace_s = 0.5

    def __init__(self, load, records, number, node):
        super().__init__(load, records, number)
        self.link = self.session.links[node.index]
        self.verdicts = []

    def step(self):
        asked, verdict = time.monotonic_ns(), None
        with contextlib.suppress(OSError, ValueError):
            verdict = json.loads(self.link.call("RF.STATUS", "JSON"))["verdict"]
        self.verdicts.append((asked, verdict))
        if verdict is None:
            self.link.close()
            self.verdicts.append((time.monotonic_ns(), None))


def streaks_of(failures, verdicts):
    """Return the times of the first and the last failure of each streak at one node. `failures` has (invoked, answered).

    A process does not know of the failures of its predecessor, so a streak ends where the node gave no verdict."""
    # Excuse: The check of the verdict ignores the failures at a node that does not answer RF.STATUS, and those of the
    # first five and the last two seconds of a series.
    silences = [time_ns for time_ns, verdict in verdicts if verdict is None]
    streaks = []
    for invoked, answered in sorted(failures, key=lambda span: span[1]):
        is_close = streaks and invoked <= streaks[-1][1] + GAP_NS
        if is_close and bisect.bisect(silences, streaks[-1][0]) == bisect.bisect(silences, answered):
            streaks[-1][1] = answered
        else:
            streaks.append([answered, answered])
    return streaks


def check_verdicts(failures, verdicts, finding):
    """Judge the `verdicts` of all nodes by their `failures`. Both have a list for the name of each node.

    Return the number of verdicts that were given inside a streak."""
    finding.looked += sum(verdict is not None for answers in verdicts.values() for _, verdict in answers)
    judged = set()
    for failing, spans in failures.items():
        for begin, end in streaks_of(spans, verdicts[failing]):
            for name, answers in verdicts.items():
                inside = [one for one in answers if begin + NOTICE_NS <= one[0] <= end - GAP_NS and one[1] is not None]
                judged.update((name, time_ns) for time_ns, _ in inside)
                if wrong := [time_ns for time_ns, verdict in inside if is_healthy(verdict)]:
                    finding.object(
                        f"{name} said `healthy` when requests at {failing} had failed for {(wrong[0] - begin) / 1e9:.1f} s, "
                        f"and they failed for {(end - wrong[0]) / 1e9:.1f} s more",
                        begin,
                        end,
                    )
    return len(judged)


def failures_of(sessions, phases, timeout_ns):
    """Yield (name of the node, invoked, answered) for each request that a member has failed.

    A request that has taken `timeout_ns` has failed, whatever its reply. With None, only errors count."""
    begins = [phase.begin for phase in phases[1:]]
    for session in sessions:
        for (invoked, answered, node, _, outcome), operation in zip(session.rows, session.operations):
            if invoked in ERRORS:
                has_failed = operation.reply.startswith(SYMPTOMS)
            else:
                has_failed = outcome != UNREACHED and timeout_ns is not None and answered - invoked >= timeout_ns
            if has_failed and node not in phases[bisect.bisect(begins, invoked)].faults.absent:
                yield operation.node, invoked, answered


class Monitor(Workload):
    """One client for each node asks for its verdict twice a second."""

    def __init__(self, load, numbers):
        self.load = load
        self.clients = [Watcher(load, self, next(numbers), node) for node in load.nodes]

    def audit_run(self, chaos, is_timed):
        load = self.load
        # Excuse: With `--slow-machine`, or with faults between the clients and the nodes, the check of the verdict
        # counts only error replies, and no timeouts.
        has_timeouts = is_timed and not load.needs & {"client-cut", "client-proxy"}
        failures = {node.name: [] for node in load.nodes}
        for name, *span in failures_of(load.sessions, chaos.phases, load.timeout * 1e9 if has_timeouts else None):
            failures[name].append(span)
        verdicts = {node.name: client.verdicts for node, client in zip(load.nodes, self.clients)}
        finding = Finding("no verdict was `healthy` while requests kept failing", SERVICE)
        chaos.say(f"{check_verdicts(failures, verdicts, finding)} verdicts were given while requests kept failing")
        return [finding]
