"""Decides which failed requests the guarantees allow. Any other error, and any other timeout, is a violation.

A request is judged by the faults of all phases that it overlaps. A *failure domain* is a set of nodes that has at most
one replica of each key: a zone if there are N zones, and otherwise a single node.
"""

import bisect
import dataclasses

from chaos.client import ERRORS, OK, UNCERTAIN


@dataclasses.dataclass
class Faults:
    """What has happened since the cluster was last healthy. The sets hold the indexes of nodes."""

    failed: set = dataclasses.field(default_factory=set)
    cuts: set = dataclasses.field(default_factory=set)  # Pairs of nodes.
    # These nodes need not serve their own clients, but explain no error at any other node.
    absent: set = dataclasses.field(default_factory=set)  # They join or leave, or are not members.
    restarting: set = dataclasses.field(default_factory=set)  # The restart check has allowed it.
    overloaded: set = dataclasses.field(default_factory=set)

    def __or__(self, other):
        return Faults(**{name: nodes | vars(other)[name] for name, nodes in vars(self).items()})

    def add(self, failed=(), cuts=()):
        """Record a new fault. The restart check could not foresee it, and the restarted node may not be back yet."""
        # Excuse: In a chaos test, the last restart that the check has allowed counts as a fault once another follows.
        self.failed.update(failed, self.restarting)
        self.cuts.update(cuts)

    def leave_quorums(self, node, domains):
        """Return whether the loss of one failure domain explains all faults that `node` can notice."""
        is_cut = any(node in pair for pair in self.cuts)
        return any(
            self.failed <= domain and all(domain.intersection(pair) for pair in self.cuts)
            for domain in domains
            if not (is_cut and node in domain)
        )


def is_allowed(faults, domains, node, outcome, command, error):
    """Return whether `command` may fail at `node`. `error` is the reply, or empty if none has arrived."""
    # Excuse: In a chaos test, a node may fail its own clients while it joins, leaves or restarts, and from a fault of
    # its process or disk until the end of the next `heal`.
    if node in faults.failed | faults.absent | faults.restarting:
        return True
    # Excuse: In a chaos test, any request may fail after faults in several zones, or without zones on several nodes.
    # Packet loss, wrong clocks, the removal of a node and faults of the proxy count as faults of all nodes.
    if not faults.leave_quorums(node, domains):
        return True
    # Excuse: In a chaos test, `RF.SET` may end with `-UNCERTAIN` while another node has a fault (guarantee 18).
    if command.startswith("RF.SET") and outcome == UNCERTAIN and error and (faults.failed or faults.cuts):
        return True
    # Excuse: In a chaos test, any node may reply `-BUSY` during a burst.
    return bool(faults.overloaded) and error.startswith("BUSY")


def check_errors(phases, domains, sessions, finding):
    """Check guarantees 17 and 18 for all requests of `sessions`."""
    begins = [phase.begin for phase in phases[1:]]
    violations = []
    for session in sessions:
        finding.looked += len(session.rows)
        last_used = {}
        for (invoked, answered, node, _, outcome), operation in zip(session.rows, session.operations):
            # Excuse: In a chaos test, a request without a reply is judged by all faults since that client last used the
            # node, because a client notices a closed connection only with its next request.
            since = invoked if invoked in ERRORS else last_used.get(node, invoked)
            last_used[node] = invoked
            if outcome == OK:
                continue
            faults = Faults()
            for phase in phases[bisect.bisect(begins, since) : bisect.bisect(begins, answered) + 1]:
                faults |= phase.faults
            error = operation.reply if invoked in ERRORS else ""
            if not is_allowed(faults, domains, node, outcome, operation.command, error):
                violations.append((invoked, f"'{phase.description}': a request at {operation.node} was {outcome}"))
    for invoked, message in sorted(violations):
        finding.object(message, invoked)
