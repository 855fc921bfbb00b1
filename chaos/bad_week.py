"""Writes the script `bad-week` for a seed. docs/internals/bad-week.md describes it, and --dry-run prints its steps.

The cluster grows, meets each of eight troubles alone, and then meets pairs of them. Each zone has one replica of every
key. The two troubles of a pair strike in the same zone, so they leave a quorum.
"""

import itertools
import random

DESCRIPTION = "Grow a cluster in three zones, and play eight troubles under load, first alone and then in pairs."
# In the order of the week, which is also the order within a pair.
TROUBLES = ("burst", "hung_disk", "full_disk", "changed_bit", "cut_link", "lost_node", "new_addresses", "restarts")
DATA = "64mb"  # About 30 of the 1024 partitions then move by a fill, and the others are merged.
ROUNDS = len(TROUBLES) - 1


def pairs_of(seed):
    """Return four pairs that contain each trouble once. Seven consecutive seeds have all 28 pairs.

    This is the circle method for the schedule of a round-robin tournament."""
    turn = seed % ROUNDS
    pairs = [(turn, ROUNDS)]
    pairs += [((turn + step) % ROUNDS, (turn - step) % ROUNDS) for step in range(1, len(TROUBLES) // 2)]
    return [[TROUBLES[index] for index in sorted(pair)] for pair in pairs]


class Week:
    """Follows the members while it writes the steps. Each trouble is a method that yields its lines."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.zones = {f"n{index + 1}": "abc"[index % 3] for index in range(6)}  # Also of former members.
        self.members = list(self.zones)
        self.founder = self.members.pop(self.random.randrange(3))
        self.troubles = []  # Those that are being played.
        self.bad_disks = []  # These nodes cannot be restarted before the next `heal`.
        self.rebuilding = []  # These nodes must have been filled again by the end of the next `heal`.
        self.has_failure = False  # The restart check may refuse until the next `heal`.

    def grow(self):
        """A sender or a receiver dies during the join, and a link of the receiver is cut during the leave."""
        receiver = next(member for member in self.members if self.zones[member] == self.zones[self.founder])
        yield from ("wait", "join n4 n5 n6", "expect fills n4 n5 n6")
        yield from (f"kill {self.random.choice(list(self.zones))}", "wait 2", "heal", "expect drops n1 n2 n3")
        yield from (f"leave {self.founder}", f"expect fills {receiver}", *self.cut_link(receiver))
        yield from self.heal()

    def burst(self, _):
        yield from ("burst all", "expect all available", "wait")

    def hung_disk(self, node):
        yield from self.bad_disk(node, "hang-disk", "disk_hung")

    def full_disk(self, node):
        yield from self.bad_disk(node, "fill-disk", "disk_full")

    def bad_disk(self, node, fault, alert):
        self.bad_disks.append(node)
        self.has_failure = True
        yield from (f"{fault} {node}", f"expect alert {alert} {node}", f"expect {node} readable", "wait")

    def changed_bit(self, node):
        """Nobody runs `ringfort repair`. The node finds the damage in a compaction at the latest.

        The next trouble strikes during the rebuild. But a bad disk may hold the rebuild back, a burst slows the scans
        that precede it, and the restart check must already refuse before it."""
        self.has_failure = True
        self.rebuilding.append(node)
        yield from (f"flip-bit {node}", "wait", f"compact {node}")
        if not {"burst", "hung_disk", "full_disk", "restarts"}.intersection(self.troubles):
            yield f"expect fills {node}"

    def cut_link(self, node):
        self.has_failure = True
        other = self.random.choice([member for member in self.members if self.zones[member] != self.zones[node]])
        yield self.random.choice((f"split {node} / {other}", f"cut {node} -> {other}", f"cut {other} -> {node}"))
        yield from (f"expect alert link_down {node} {other}", f"expect {other} available", "wait")

    def new_addresses(self, node):
        """Beside a failure, only a node in the zone of that failure can move."""
        if self.has_failure:
            yield from (f"move {node}", "wait")
        else:
            yield from (f"move {member} when safe" for member in self.shuffled() if member != node)
            yield f"move {node} when safe"

    def lost_node(self, node):
        self.has_failure = True
        new = f"n{len(self.zones) + 1}"
        self.zones[new] = self.zones[node]
        self.members[self.members.index(node)] = new
        yield from (f"kill {node}", f"expect alert member_down {node}")
        yield from (f"replace {node} {new}", "wait 2", f"expect fills {new}")

    def restarts(self, _):
        yield "wait 3"  # The restart check may need this long to learn of a fault.
        condition = "if safe" if self.has_failure else "when safe"
        yield from (f"restart {member} {condition}" for member in self.shuffled() if member not in self.bad_disks)

    def shuffled(self):
        return self.random.sample(self.members, len(self.members))

    def play(self, troubles):
        """Yield the lines of one trouble or of a pair, and those that end it."""
        self.troubles = troubles
        groups = itertools.permutations(self.members, len(troubles))
        nodes = self.random.choice([group for group in groups if len({self.zones[node] for node in group}) == 1])
        for trouble, node in zip(troubles, nodes):
            yield from getattr(self, trouble)(node)
        yield from self.heal()

    def heal(self):
        yield from ("heal", *(f"expect fills {node}" for node in self.rebuilding), "expect healthy")
        self.bad_disks, self.rebuilding, self.has_failure = [], [], False

    def settings(self):
        yield from (f"# {DESCRIPTION}", "nodes 3", f"data {DATA}")
        yield "workload jobs cache hot-keys shared-connections abandon monitor"
        for zone in "abc":
            yield f"zone {zone} " + " ".join(node for node in self.zones if self.zones[node] == zone)
        yield from ("always slow-disk all 10ms", "always delay a / b / c 1ms")


def text_of(seed):
    """Return the text of the script."""
    week = Week(seed)
    steps = list(week.grow())
    for troubles in [[trouble] for trouble in TROUBLES] + pairs_of(seed):
        steps += week.play(troubles)
    return "\n".join([*week.settings(), *steps]) + "\n"
