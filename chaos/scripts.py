"""The built-in scripts. Each script begins and ends with a fault-free phase, and is followed by the
audit. Those that need no logic are the files in examples/, written in the language of language.py.

The first line of a script's docstring or file is its description in --list. `needs` names the kinds of
fault that the script injects: "cut" (packet filter rules), "proxy" (all peer connections pass
through the proxy), "plaintext" (the nodes have no cluster secret, so the proxy can read frames),
"clocks" (nodes run with skew.c), "kill", "pause", "freeze" and "members" (nodes join and leave).
Script files can also need "disks" (nodes run with the shim of disk.py), "local-proxy" (the proxy also
carries the links within a region), "client-proxy" and "application" (gateway.py), and the others that language.py adds.
With "copies", a backup and two followers run during the script (copies.py).
`regions` gives the nodes of each region. Such a cluster has as many replicas in each, a delay between
them, and the further clients of regional.py.
"""

import functools
import pathlib
import random
import signal

from chaos import bad_week
from chaos.copy_load import FLUSHED, QUORUM_FLUSHED
from chaos.language import BadScript, read_plan
from chaos.player import play
from chaos.support.checks import check

SCRIPTS = {}
EXAMPLES = pathlib.Path(__file__).parent / "examples"
FILE_BYTES_MAX = 1 << 20
NODES_MIN = 3
# These scripts are written for each seed. They take several minutes, so they run only if they are named.
CAMPAIGNS = {"bad-week": bad_week.text_of}


class Script:
    """A fault script and its requirements."""

    def __init__(self, name, function, nodes_min, needs, begins, spares, regions=None):
        self.name = name
        self.function = function
        self.nodes_min = nodes_min
        self.needs = frozenset(needs)
        self.begins = begins  # Initial number of nodes, overriding --size; None uses --size.
        self.spares = spares  # Number of additional nodes that can join.
        self.regions = regions  # {name: number of nodes}, or None.
        self.description = function.__doc__.strip().splitlines()[0]
        self.plan = None  # Of a script file, with its options and the places of its nodes.

    def has_options(self):
        """Return whether it sets options, with which those of --option can conflict."""
        return bool(self.regions or self.plan and self.plan.options)


class FileScript(Script):
    """A script file, checked for one size of the cluster and one seed. See read_plan for the arguments and errors."""

    def __init__(self, name, path, size=None, default_size=NODES_MIN, seed=0, check_options=None):
        self.path = path
        text = CAMPAIGNS[path](seed) if path in CAMPAIGNS else read_file(path)
        plan = read_plan(path, text, size, default_size, random.Random(seed), check_options)

        def function(chaos):
            """A script file."""
            # The choices are the same as above, unless the caller's cluster or seed is another.
            play(chaos, read_plan(path, text, chaos.count, None, chaos.random))

        begins = None if plan.can_grow else plan.begins
        super().__init__(name, function, plan.begins, plan.needs, begins, plan.spares, plan.replicas_by_region())
        self.plan = plan
        self.description = str(path)
        if text.startswith("#"):
            self.description = text.splitlines()[0].lstrip("#").strip()


@functools.cache  # A file that is edited during a long run must not change it.
def read_file(path):
    try:
        with open(path, "rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except OSError as problem:
        raise BadScript(f"{path}: {problem.strerror}; give a script file, or a name that --list shows") from None
    if len(data) > FILE_BYTES_MAX or b"\0" in data:
        raise BadScript(f"{path}: a script is a text file in UTF-8 of at most {FILE_BYTES_MAX} bytes")
    return data.decode("utf-8-sig", errors="replace")


SCRIPTS.update({path.stem: FileScript(path.stem, path) for path in sorted(EXAMPLES.glob("*.chaos"))})
SCRIPTS.update({name: FileScript(name, name) for name in CAMPAIGNS})


def script(name, nodes_min=3, needs=("cut",), begins=None, spares=0, regions=None):
    def register(function):
        SCRIPTS[name] = Script(name, function, nodes_min, needs, begins, spares, regions)
        return function

    return register


# --- network partitions


@script("split-brain-half", nodes_min=4)
def split_brain_half(chaos):
    """Split the cluster in half, then into different halves without healing in between."""
    chaos.calm()
    for number in (1, 2):
        half = chaos.pick(chaos.count // 2)
        rest = chaos.others(*half)
        serves, refuses = chaos.expectation(half, rest)
        with chaos.phase(f"split {number}: {chaos.names(half)} | {chaos.names(rest)}", serves, refuses):
            chaos.cuts = {}
            chaos.split(half, rest)
    chaos.calm()


@script("ring-of-neighbours", nodes_min=4)
def ring_of_neighbours(chaos):
    """Let every node reach only its two neighbours in a ring."""
    chaos.calm()
    order = chaos.pick(chaos.count)
    cuts = [
        (a, b)
        for i, a in enumerate(order)
        for j, b in enumerate(order)
        if a != b and (i - j) % chaos.count not in (1, chaos.count - 1)
    ]
    with chaos.phase(f"ring {chaos.names(order)}"):
        chaos.cut(cuts)
    chaos.calm()


@script("one-way")
def one_way(chaos):
    """Drop one node's outgoing packets, first to one peer and then to all peers."""
    chaos.calm()
    sender, receiver = chaos.pick(2)
    serves = chaos.everyone if chaos.count == 3 else []
    with chaos.phase(f"{chaos.name(receiver)} receives nothing from {chaos.name(sender)}", serves):
        chaos.cut([(sender, receiver)])
    rest = chaos.others(sender)
    serves, refuses = chaos.expectation([sender], rest)
    with chaos.phase(f"{chaos.name(sender)} can receive but not send", serves, refuses):
        chaos.cut([(sender, other) for other in rest])
    chaos.calm()


@script("flapping")
def flapping(chaos):
    """Cut and restore one node's links faster than failure detection can follow."""
    chaos.calm()
    (victim,) = chaos.pick()
    rest = chaos.others(victim)
    with chaos.phase(f"links of {chaos.name(victim)} flap", seconds=0):
        left = chaos.phase_s
        while left > 0:
            down, up = chaos.random.uniform(0.05, 1.4), chaos.random.uniform(0.05, 0.7)
            chaos.split([victim], rest, how=chaos.random.choice(["drop", "reset"]))
            chaos.stay(down)
            chaos.heal()
            chaos.stay(up)
            left -= down + up
    chaos.calm()


# --- process faults


@script("stutter", needs=("pause",))
def stutter(chaos):
    """Pause and resume random nodes at short intervals, several at a time."""
    chaos.calm()
    with chaos.phase("nodes stutter", seconds=0):
        left = chaos.phase_s
        while left > 0:
            (victim,) = chaos.pick()
            (chaos.resume if victim in chaos.paused else chaos.pause)(victim)
            interval = chaos.random.uniform(0.02, 0.5)
            chaos.stay(interval)
            left -= interval
    chaos.calm()


# --- link faults


@script("resets", needs=("proxy",))
def resets(chaos):
    """Reset peer connections repeatedly, including in the middle of messages."""
    chaos.calm()
    with chaos.phase("links are reset", seconds=0):
        left = chaos.phase_s
        while left > 0:
            chaos.reset_link(*chaos.pick(2))
            interval = chaos.random.uniform(0.05, 0.6)
            chaos.stay(interval)
            left -= interval
    chaos.calm()


# --- membership changes


@script("grow-and-shrink", needs=("kill", "members"), begins=1, spares=6)
def grow_and_shrink(chaos):
    """Grow from one node to seven and shrink to three, killing nodes during handoff."""
    chaos.calm("single node", seconds=1)
    for index in range(1, 7):
        with chaos.phase(f"{chaos.name(index)} joins", chaos.everyone, seconds=2.5):
            chaos.join(index)
        if index in (3, 5):
            kill_for_a_moment(chaos)
        chaos.calm(f"{index + 1} nodes", seconds=1)
    for left in range(6, 2, -1):
        (victim,) = chaos.pick()
        with chaos.phase(f"{chaos.name(victim)} leaves", chaos.others(victim), seconds=2.5):
            chaos.leave(victim)
        if left == 4:
            kill_for_a_moment(chaos)
        chaos.calm(f"{left} nodes", seconds=1)
    chaos.calm()


def kill_for_a_moment(chaos):
    (victim,) = chaos.pick()
    if victim not in chaos.leaving:
        with chaos.phase(f"{chaos.name(victim)} is killed during handoff", seconds=1):
            chaos.kill(victim)


@script("join-in-a-split", needs=("cut", "members"), spares=2)
def join_in_a_split(chaos):
    """Add and remove a node while another node is isolated."""
    chaos.calm()
    newcomer = chaos.count
    for change in ("joins", "leaves"):
        (victim,) = chaos.pick()
        mover = newcomer if change == "joins" else chaos.others(victim)[0]
        rest = chaos.others(victim)
        serves, refuses = chaos.expectation([victim], rest)
        with chaos.phase(
            f"{chaos.name(mover)} {change}, {chaos.name(victim)} is isolated",
            [index for index in serves if index != mover],
            refuses,
        ):
            chaos.split([victim], rest + [newcomer])
            (chaos.join if change == "joins" else chaos.leave)(mover)
        chaos.calm()
    chaos.calm()


@script("members-and-everything", needs=("cut", "pause", "kill", "members"), spares=3)
def members_and_everything(chaos):
    """Add and remove nodes during overlapping partitions, pauses and kills."""
    chaos.calm()
    for number in range(4):
        with chaos.phase(f"members and everything, part {number + 1}", seconds=0):
            change_members(chaos, joins=number % 2 == 0)
            inject_at_random(chaos, NODE_FAULTS)
        chaos.calm("no faults", seconds=1.0)
    chaos.calm()


def change_members(chaos, joins):
    spare = next(
        (node.index for node in chaos.nodes if not node.should_run and not node.is_member and not node.has_left), None
    )
    if spare is not None and (joins or chaos.count <= 3):
        chaos.join(spare)
    else:
        chaos.leave(chaos.pick()[0])


# --- backups and followers


@script("copies", needs=("cut", "pause", "kill", "members", "copies"), spares=1)
def copies(chaos):
    """Back up and follow a cluster through a partition, flushes, kills, a join and a removal."""
    chaos.calm()
    isolated, killed, paused = chaos.pick(3)
    with chaos.phase(f"{chaos.name(isolated)} is isolated, and misses two flushes", seconds=0):
        chaos.split([isolated], chaos.others(isolated))
        for database in (FLUSHED, QUORUM_FLUSHED):
            check(any(chaos.flush(database) for _ in range(40)), "the majority acknowledges a flush")
        chaos.wait_increments(2)
    chaos.calm(seconds=0)
    with chaos.phase(f"{chaos.name(paused)} is paused, and the tools are killed", seconds=0):
        chaos.pause(paused)
        chaos.stay(0.5)
        for tool in chaos.copies.tools():
            chaos.kill_tool(tool)
    chaos.calm(seconds=0)
    with chaos.phase("a node joins", seconds=0):
        chaos.join(chaos.count)
        chaos.wait_increments(1)
    chaos.calm(seconds=0)
    with chaos.phase(f"{chaos.name(killed)} is killed and removed", seconds=0):
        chaos.kill(killed)
        chaos.wait_increments(2)
        chaos.remove(killed)
    chaos.calm(seconds=0)


@script("copies-and-everything", needs=("cut", "pause", "kill", "members", "copies"), spares=2)
def copies_and_everything(chaos):
    """Back up and follow a cluster during random faults of nodes and tools, flushes and membership changes."""
    chaos.calm()
    for number in range(6):
        with chaos.phase(f"copies and everything, part {number + 1}", seconds=0):
            if number in (1, 2, 4):
                change_members(chaos, joins=number != 2)
            if number == 3:
                fall_behind(chaos)
            inject_at_random(
                chaos, NODE_FAULTS + [inject_isolation, inject_flush, inject_tool_fault, inject_tool_fault]
            )
        chaos.calm("no faults", seconds=0)
        chaos.wait_increments(1)
    (victim,) = chaos.pick()
    with chaos.phase(f"{chaos.name(victim)} is isolated, killed and removed", seconds=0):
        chaos.split([victim], chaos.others(victim))
        chaos.wait_increments(1)
        chaos.kill(victim)
        chaos.remove(victim)
    chaos.calm()


def fall_behind(chaos):
    """Pause the tools until the nodes have given up their logs, so that partitions must be read whole."""
    for tool in chaos.copies.tools():
        chaos.pause_tool(tool)
    age = chaos.configure("log-hold-max-age-s", 1)
    chaos.stay(4)
    chaos.configure("log-hold-max-age-s", age)
    chaos.heal()


# --- regions

REGIONS = {"eu": 3, "us": 3, "tie": 1}


@script("split-regions", needs=("cut", "proxy", "kill"), begins=7, regions=REGIONS)
def split_regions(chaos):
    """Cut off one of three regions, kill one of its nodes, and then cut all regions apart."""
    chaos.calm()
    name = chaos.random.choice(["eu", "us"])
    inside = chaos.region(name)
    rest = chaos.others(*inside)
    with chaos.phase(f"{name} is cut off", *chaos.expectation(inside, rest), regional=chaos.everyone):
        chaos.split(inside, rest)
    victim = chaos.random.choice(inside)
    serves, refuses = chaos.expectation([index for index in inside if index != victim], rest)
    with chaos.phase(
        f"{name} is cut off, and {chaos.name(victim)} is dead", serves, refuses, regional=chaos.others(victim)
    ):
        chaos.kill(victim)
    chaos.calm()
    sides = list(map(chaos.region, REGIONS))
    with chaos.phase("all regions are cut off", *chaos.expectation(*sides), regional=chaos.everyone):
        chaos.split(*sides, how=chaos.random.choice(["drop", "reset"]))
    chaos.calm()


@script("lose-region", needs=("proxy", "kill", "members"), begins=7, regions=REGIONS)
def lose_region(chaos):
    """Kill all nodes of a region and restart them, then lose another region for good and remove it."""
    chaos.calm()
    for name, is_final in zip(chaos.random.sample(list(REGIONS), 2), (False, True)):
        rest = chaos.others(*chaos.region(name))
        with chaos.phase(f"{name} is dead", rest, regional=rest):
            for index in chaos.region(name):
                chaos.kill(index)
        if is_final:
            with chaos.phase(f"{name} is removed", rest, regional=rest):
                chaos.remove_region(name)
        chaos.calm()


# --- combined faults


@script("everything", needs=("cut", "pause", "kill", "proxy", "clocks"))
def everything(chaos):
    """Combine partitions, pauses, kills, slow links and clock skew at random."""
    chaos.calm()
    for number in range(3):
        with chaos.phase(f"everything, part {number + 1}", seconds=0):
            inject_at_random(chaos, FAULTS)
        chaos.calm("no faults", seconds=1.0)
    chaos.calm()


def inject_at_random(chaos, faults):
    left = chaos.phase_s
    while left > 0:
        chaos.random.choice(faults)(chaos)
        interval = chaos.random.uniform(0.1, 1.0)
        chaos.stay(interval)
        left -= interval


def inject_cut(chaos):
    a, b = chaos.pick(2)
    chaos.cut([(a, b)] if chaos.random.random() < 0.5 else [(a, b), (b, a)], chaos.random.choice(["drop", "reset"]))


def inject_isolation(chaos):
    (index,) = chaos.pick()
    chaos.split([index], chaos.others(index))


def inject_pause(chaos):
    (index,) = chaos.pick()
    if index in chaos.paused:
        chaos.resume(index)
    elif index not in chaos.dead:
        chaos.pause(index)


def inject_kill(chaos):
    (index,) = chaos.pick()
    if index in chaos.dead:
        chaos.start(index)
    else:
        chaos.paused.discard(index)
        chaos.kill(index)


def inject_slow(chaos):
    chaos.slow(*chaos.pick(2), "random delay", delay_ms=chaos.random.randrange(200), jitter_ms=30)


def inject_skew(chaos):
    chaos.skew(chaos.pick()[0], chaos.random.uniform(-100, 100))


def inject_flush(chaos):
    chaos.flush(chaos.random.choice([FLUSHED, QUORUM_FLUSHED]))


def inject_tool_fault(chaos):
    tool, dice = chaos.random.choice(chaos.copies.tools()), chaos.random.random()
    if dice < 0.25:
        chaos.pause_tool(tool)
    else:  # An interrupted backup leaves a partial layer.
        chaos.kill_tool(tool, signal.SIGINT if dice < 0.5 and tool is chaos.copies.backup else signal.SIGKILL)


def inject_heal(chaos):
    chaos.heal()


NODE_FAULTS = [inject_cut, inject_cut, inject_pause, inject_kill, inject_heal]
FAULTS = [inject_cut, inject_cut, inject_pause, inject_kill, inject_slow, inject_skew, inject_heal]
