"""The consistency that a cluster has configured, and the checks of single reads of a register.

With `linearizable` consistency, every read must see every earlier write. With `quorum` consistency, which includes
R + W <= N and sloppy quorums, a read may be stale. But no read may return what nobody wrote, and once the replicas
have converged, each key must hold a write that no acknowledged write has replaced (docs/reference/contract.md).
"""

import bisect
import collections
import contextlib
import math

from chaos.finding import Problem, Stale
from chaos.records import DONE, REFUSED_STATUS
from chaos.support.checks import Failed
from chaos.support.resp import Error, fields

# The highest timestamp wins at the `quorum` level. Timestamps count milliseconds, and a node reads its clock once for
# several requests, so two writes that are closer than this have no order even if all clocks agree.
TIMESTAMP_SLACK_NS = 10_000_000

Access = collections.namedtuple("Access", "kind value result invoked answered status client")


class Consistency(collections.namedtuple("Consistency", "level n r w is_sloppy scope")):
    """The settings that apply to the database which the clients use."""

    def allows_stale(self):
        """The server accepts R + W <= N, a sloppy quorum and a regional scope only with the `quorum` level."""
        return self.level != "linearizable"

    def __str__(self):
        more = ", sloppy quorum" * self.is_sloppy + ", regional quorums" * (self.scope == "region")
        return f"{self.level}, N = {self.n}, R = {self.r}, W = {self.w}{more}"

    def rule(self):
        if self.allows_stale():
            return "Stale reads are allowed. Lost writes, invented values and replicas that stay different are not."
        return "Every read must see every write that was acknowledged before it."


def read_consistency(nodes):
    """Return the Consistency that the first responding node reports. Raise Failed if none responds."""
    for node in nodes:
        with contextlib.suppress(OSError), contextlib.closing(node.link()) as link:
            reply = link.call("RF.CONSISTENCY", "GET")
            if not isinstance(reply, Error):
                given = fields(reply)
                return Consistency(
                    given["consistency"].decode(),
                    given["n"],
                    given["r"],
                    given["w"],
                    given["sloppy"] == b"yes",
                    given.get("scope", b"global").decode(),
                )
    raise Failed("no node answers RF.CONSISTENCY GET")


class RegisterWrites:
    """The writes of one register that may have taken effect."""

    def __init__(self, accesses):
        writes = [one for one in accesses if one.kind != "get" and one.status != REFUSED_STATUS]
        # An uncertain write can take effect at any later time.
        writes = [one if one.status == DONE else one._replace(answered=math.inf) for one in writes]
        self.by_value = collections.defaultdict(list)  # The value of a DEL is 0, like the result of a GET of no key.
        for write in writes:
            self.by_value[write.value].append(write)
        self.answers = []
        self.newest = []  # For each of `answers`, the write that began last among those acknowledged by then.
        for write in sorted((one for one in writes if one.status == DONE), key=lambda one: one.answered):
            self.answers.append(write.answered)
            self.newest.append(max([write, *self.newest[-1:]], key=lambda one: one.invoked))

    def problem(self, read, slack_ns=0):
        """Return a Problem if `read` is impossible, a Stale if an acknowledged write had replaced its result, or None.

        A write replaces those that were acknowledged more than `slack_ns` before it began."""
        shown = read.result or "nothing"
        sources = [write for write in self.by_value[read.result] if write.invoked < read.answered]
        if read.result and not sources:
            return Problem(f"shows {shown}, which was refused or had not been written", read.invoked)
        earlier = bisect.bisect_left(self.answers, read.invoked)
        if earlier == 0:
            return None
        newest = self.newest[earlier - 1]
        source = max(sources, key=lambda write: write.answered, default=None)
        if source is not None and source.answered + slack_ns >= newest.invoked:
            return None
        missed = f"SET of {newest.value}" if newest.kind == "set" else "DEL"
        return Stale(
            f"shows {shown}, although a later {missed} was acknowledged",
            source and source.invoked,
            newest.invoked,
            read.invoked,
        )


def simplest_contradiction(operations, times):
    """Return the Problem of a register whose operations at `times` are not linearizable.

    The checker's counterexample may use reads to show that writes took effect. They are needless if one read
    contradicts the acknowledged writes by itself."""
    accesses = [Access(*operation) for operation in operations]
    writes = RegisterWrites(accesses)
    for read in accesses:
        if read.invoked in times and read.kind == "get" and read.status == DONE and (problem := writes.problem(read)):
            return problem.about("a GET")
    return Problem("no order of these operations explains their replies", *times)


def check_weak_registers(histories, ended, reading, keeping, slack_ns, may_lose=False):
    """Check registers at the `quorum` level, for two findings.

    The reads that began before `ended` may be stale, and go to `reading`. The later ones follow convergence, and go
    to `keeping`. For those, `slack_ns` is the time within which timestamps may contradict the order of two writes,
    and `may_lose` says that W disks were lost."""
    for key, operations in sorted(histories.items()):
        accesses = [Access(*operation) for operation in operations]
        writes = RegisterWrites(accesses)
        for read in accesses:
            if read.kind != "get" or read.status != DONE:
                continue
            problem = writes.problem(read)
            if read.invoked < ended:
                finding, is_allowed = reading, True
            else:
                finding, is_allowed = keeping, may_lose or writes.problem(read, slack_ns) is None
            finding.looked += 1
            finding.judge(problem and problem.about(key), is_allowed)
