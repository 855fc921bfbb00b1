"""Decides which failed requests of the scale test the guarantees allow.

The test never fails more than one rack, so every key keeps its quorums, and guarantee 18 applies throughout.
"""

import dataclasses
import math
import time


@dataclasses.dataclass
class Outage:
    """A time in which a node need not serve its own clients. The times are monotonic nanoseconds."""

    host: str
    is_failure: bool  # Otherwise the node joins or leaves.
    begin: int
    end: float = math.inf


class Outages:
    """The outages of a run."""

    def __init__(self, clock=time.monotonic_ns):
        self.clock, self.outages = clock, []

    def begin(self, nodes, is_failure):
        self.outages += [Outage(node.host, is_failure, self.clock()) for node in nodes]

    def end(self, nodes):
        hosts = {node.host for node in nodes}
        for outage in self.outages:
            if outage.host in hosts:
                outage.end = min(outage.end, self.clock())

    def allow(self, host, since, until, command, reply):
        """Return whether `command` may end with `reply` at `host`, given the outages between these two times."""
        outages = [outage for outage in self.outages if outage.begin <= until and since <= outage.end]
        # Excuse: In the scale test, a node may fail its own clients from a fault until all members see it again, and
        # while it joins or leaves.
        if any(outage.host == host for outage in outages):
            return True
        # Excuse: In the scale test, `RF.SET` may end with `-UNCERTAIN` while another node has a fault (guarantee 18).
        return (
            command.startswith("RF.SET")
            and reply.startswith("UNCERTAIN")
            and any(outage.is_failure for outage in outages)
        )
