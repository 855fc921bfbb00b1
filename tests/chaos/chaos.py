"""One run: a cluster, its clients, and phases in which something is done to somebody.

A script (scripts.py) is given a Chaos and says, phase by phase, what happens. Everything that is done goes
through the methods here, so that the report can tell what was done to whom when.
"""

import contextlib
import os
import random
import subprocess
import time

from base import Failed, check
from client import OK

WHOLE_S = 60   # Bound for a cluster to be whole again after healing, and for partitions to have moved.
GRACE_S = 1.8   # In which nodes may notice: peer-alive-ms and a request's time, before progress is asked for.
PROGRESS_S = 10  # No node is blamed for a phase that was shorter: the machine may be busy.


class Phase:
    """A stretch of time with one state of the world, and what is expected of nodes meanwhile."""

    def __init__(self, words, begin):
        self.words = words
        self.begin = begin     # When its fault began to be applied,
        self.applied = begin   # when it was in force, until
        self.end = begin       # just before the next change.
        self.serves = ()       # Indexes of nodes that must do reads and writes for their clients.
        self.refuses = ()      # Of nodes that must acknowledge nothing.

    def judged_from(self, end):
        """From when on progress counts, when the phase ends then."""
        return self.applied + min(int(GRACE_S * 1e9), (end - self.applied) // 2)

    def unserved(self, rows, end):
        """(node, is a write) of each sort of request that should have been done until then and was not."""
        after = self.judged_from(end)
        done = {(row[2], row[3]) for row in rows if row[4] == OK and after <= row[1] <= end}
        return [(node, is_write) for node in self.serves for is_write in (True, False) if (node, is_write) not in done]


class Chaos:
    """What a script works with. Node indexes everywhere; `names` for people."""

    def __init__(self, cluster, load, seed, phase_s):
        self.cluster = cluster
        self.load = load
        self.nodes = cluster.nodes
        self.everyone = [node.index for node in cluster.members()]  # Who is a member, as far as we made it so.
        self.leaving = {}  # Index: the process of `ringfort leave` that waits for its end.
        self.random = random.Random(seed)
        self.phase_s = phase_s
        self.calm_s = phase_s  # Of phases in which nothing is wrong.
        self.began = time.monotonic_ns()
        self.events = []
        self.phases = []
        self.cuts = {}
        self.paused, self.frozen, self.dead, self.skewed = set(), set(), set(), set()
        self.slowed = False
        self.healed_s = 0.0  # Longest healing.

    # --- for scripts: who

    @property
    def count(self):
        return len(self.everyone)

    def name(self, index):
        return self.nodes[index].name

    def names(self, indexes):
        return ", ".join(self.name(index) for index in indexes) or "nobody"

    def pick(self, count=1):
        """Some nodes by the seed's choice."""
        return self.random.sample(self.everyone, count)

    def others(self, *indexes):
        return [index for index in self.everyone if index not in indexes]

    def expectation(self, *groups):
        """(serves, refuses) when the groups do not hear each other: by what quorums need."""
        copies, need_most, need_least = self.cluster_quorum()
        serves, refuses = [], []
        for group in groups:
            if len(group) >= self.count - copies + need_most:
                serves += group
            elif len(group) < need_least:
                refuses += group
        return serves, refuses

    def cluster_quorum(self):
        """n, the larger and the smaller of r and w, as the nodes say."""
        status = next(filter(None, (node.status() for node in self.nodes)), None)
        if status is None:
            raise Failed("no node answers RF.STATUS")
        r_w = (status["r"], status["w"])
        return status["n"], max(r_w), min(r_w)

    # --- for scripts: when

    @contextlib.contextmanager
    def phase(self, words, serves=(), refuses=(), seconds=None):
        """Enter, do the fault, leave: the world stays so for the phase's time."""
        phase = Phase(words, time.monotonic_ns())
        if self.phases:
            self.phases[-1].end = phase.begin
        self.phases.append(phase)
        yield phase
        phase.applied = time.monotonic_ns()
        phase.serves, phase.refuses = tuple(serves), tuple(refuses)
        self.stay(self.phase_s if seconds is None else seconds)
        while phase.unserved(self.load.rows(), end := time.monotonic_ns()) and end < phase.applied + PROGRESS_S * 1e9:
            self.stay(0.1)
        phase.end = end

    def stay(self, seconds):
        """The time that a state of the world is given. A node that ends by itself ends the run."""
        deadline = time.monotonic() + seconds
        while (left := deadline - time.monotonic()) > 0:
            time.sleep(min(left, 0.1))
            for index in self.everyone:
                if index not in self.leaving:
                    self.nodes[index].check_alive()

    def calm(self, words="all is well", seconds=None):
        """End every fault, wait until the cluster is whole, then a phase in which everybody serves."""
        if len(self.phases) > 0:
            with self.phase("healing", seconds=0):
                begin = time.monotonic()
                self.heal()
                self.finish_leaving()
                self.cluster.wait_whole(WHOLE_S)
                took = time.monotonic() - begin
                self.healed_s = max(self.healed_s, took)
                self.say(f"every node serves and sees all others, {took:.1f} s after healing began")
        with self.phase(words, serves=self.everyone, seconds=self.calm_s if seconds is None else seconds):
            pass

    # --- for scripts: what

    def say(self, words):
        self.events.append((time.monotonic_ns(), words))

    def cut(self, pairs, how="drop"):
        """Add cuts: ordered pairs (from, to) of nodes; what `from` sends no longer arrives at `to`."""
        self.cuts.update({pair: how for pair in pairs})
        self.cluster.apply_cuts(self.cuts)
        sort = "dropped" if how == "drop" else "answered with a reset"
        self.say(f"{sort}: what goes " + ", ".join(
            f"{self.name(a)} -> {self.name(b)}" for a, b in sorted(pairs)))

    def split(self, *groups, how="drop"):
        """Cut all links between groups, in both directions."""
        self.cut([(a, b) for group in groups for a in group for other in groups if other is not group
                  for b in other], how)

    def pause(self, index):
        self.nodes[index].pause()
        self.paused.add(index)
        self.say(f"SIGSTOP to {self.name(index)}")

    def resume(self, index):
        self.nodes[index].resume()
        self.paused.discard(index)
        self.say(f"SIGCONT to {self.name(index)}")

    def freeze(self, index):
        self.nodes[index].freeze()
        self.frozen.add(index)
        self.say(f"{self.name(index)} is frozen")

    def thaw(self, index):
        self.nodes[index].thaw()
        self.frozen.discard(index)
        self.say(f"{self.name(index)} is thawed")

    def kill(self, index):
        self.nodes[index].kill()
        self.dead.add(index)
        self.say(f"kill -9 of {self.name(index)}")

    def terminate(self, index):
        self.nodes[index].terminate()
        self.dead.add(index)
        self.say(f"orderly stop of {self.name(index)}")

    def start(self, index):
        self.cluster.restart(self.nodes[index])
        self.dead.discard(index)
        self.say(f"{self.name(index)} is started again")

    def join(self, index):
        """Start a spare node, which asks one of the others to be taken in."""
        node, by = self.nodes[index], self.nodes[self.pick()[0]]
        node.joins, node.is_member = by, True
        node.start()
        self.everyone = sorted([*self.everyone, index])
        self.say(f"{node.name} asks {by.name} to be taken in")

    def leave(self, index):
        """Have a node hand over what it owns and go. It may take until all is healed."""
        by = self.nodes[self.random.choice(self.others(index))]
        self.leaving[index] = self._farewell(index, by)
        self.say(f"{self.name(index)} shall leave, {by.name} is told")

    def _farewell(self, index, by):
        return subprocess.Popen([self.cluster.binary, "leave", "--force", "-h", by.host, "-p", str(by.port), self.name(index)],
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                env={**os.environ, "REDISCLI_AUTH": self.cluster.password})

    def finish_leaving(self):
        """Whoever was told can have died meanwhile: then another one is asked how far it is."""
        for index, asks in sorted(self.leaving.items()):
            deadline = time.monotonic() + WHOLE_S
            while True:
                said, _ = asks.communicate(timeout=2 * WHOLE_S)
                if asks.returncode == 0:
                    break
                check(time.monotonic() < deadline, f"{self.name(index)} does not leave: {said}")
                time.sleep(0.2)
                asks = self._farewell(index, self.nodes[self.others(index)[0]])
            self.everyone = self.others(index)
            self.nodes[index].is_member, self.nodes[index].has_left = False, True
            self.nodes[index].wait_end(WHOLE_S)
            self.say(f"{self.name(index)} has left")
        self.leaving = {}

    def skew(self, index, seconds):
        self.nodes[index].set_clock(seconds)
        self.skewed.add(index)
        self.say(f"the wall clock of {self.name(index)} is set {seconds:+.1f} s off")
        if index not in self.dead | self.paused | self.frozen:
            check(self.nodes[index].obeys_clock(), f"the clock of {self.name(index)} does not obey")

    def slow(self, a, b, words, **settings):
        """Change how the proxy treats the link of two nodes."""
        proxy = self.cluster.proxy
        proxy.tell(set=proxy.name(a, b), **settings)
        self.slowed = True
        self.say(f"link {proxy.name(a, b)}: {words}")

    def half_close(self, a, b, side):
        proxy = self.cluster.proxy
        closed = proxy.tell(half_close=proxy.name(a, b), side=side)
        check(closed > 0, f"link {proxy.name(a, b)} has no connection to close")
        self.say(f"link {proxy.name(a, b)}: the direction to the {side} is closed, the other stays open")

    def reset_link(self, a, b):
        proxy = self.cluster.proxy
        proxy.tell(reset=proxy.name(a, b))
        self.say(f"link {proxy.name(a, b)}: reset")

    def heal(self):
        """End every fault. What was not in force is not touched."""
        if self.cuts:
            self.cuts = {}
            self.cluster.apply_cuts({})
            self.say("all cuts are healed")
        if self.slowed:
            for link in self.cluster.proxy.links:
                self.cluster.proxy.tell(set=link)
            self.slowed = False
            self.say("all links are fast again")
        for index in sorted(self.skewed):
            self.nodes[index].set_clock(0)
            self.say(f"the wall clock of {self.name(index)} is right again")
        self.skewed = set()
        for index in sorted(self.paused):
            self.resume(index)
        for index in sorted(self.frozen):
            self.thaw(index)
        for index in sorted(self.dead):
            self.start(index)
