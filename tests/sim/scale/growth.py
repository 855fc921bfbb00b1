"""Fails if the work of a node grows faster than its cluster.

Usage: growth.py PROGRAM

The simulation of sizing.h runs at two sizes, and the second has FACTOR times the members and the
partitions. One node then repeats its events under Callgrind. Work in proportion to the cluster grows
by FACTOR, and a pass over the members or partitions for each member grows by its square.

A function fails if its own instructions grow by more than GROWTH_MAX, and each call of it becomes
longer too. The second condition spares the functions that are merely called more often, because the
node has another role in the larger cluster. A phase fails if the messages of its busiest node grow by
more than GROWTH_MAX. The planner (change_target) works in slices, and is not counted. Neither is the
decoding of stored records (object_decode_metadata): a call costs what the record's size dictates, and
whether the node has a large record to examine depends on the placement.

The messages of an idle node may grow only with its partners.
"""

import collections
import pathlib
import re
import subprocess
import sys
import tempfile

MEMBERS, PARTITIONS, FACTOR = 16, 64, 4
GROWTH_MAX = 10  # Sorting grows by about 6.
CALL_GROWTH_MAX = 3
IDLE_GROWTH_MAX = 1.5  # For each partner.
SHARE_MIN = 0.0005  # Of all instructions. Chance dominates the counts of smaller functions.
CONTROL = "visit_all_pairs"  # This function of growth.c must fail.

Counts = collections.namedtuple("Counts", "own inclusive calls messages idle")


def add_profile(text, counts):
    """Add the figures of each function in a profile to `counts`."""
    for name, calls, instructions in re.findall(r"^cfn=(.*)\ncalls=(\d+) .*\n\S+ (\d+)", text, re.MULTILINE):
        counts.calls[name] += int(calls)
        counts.inclusive[name] += int(instructions)
    for block in re.sub(r"^calls=.*\n.*\n", "", text, flags=re.MULTILINE).split("\nfn=")[1:]:
        counts.own[block.split("\n", 1)[0]] += sum(map(int, re.findall(r"^[-+*\d]+ (\d+)$", block, re.MULTILINE)))


def measure(program, members, partitions):
    """Return the Counts of the phases that the simulation reports."""
    with tempfile.TemporaryDirectory() as directory:
        events = f"{directory}/events"
        run = subprocess.run([program, events, str(members), str(partitions)], stdout=subprocess.PIPE, text=True)
        print(run.stdout)
        run.check_returncode()
        subprocess.run(
            [
                "valgrind",
                "--quiet",
                "--tool=callgrind",
                "--vgdb=no",
                "--compress-strings=no",
                "--toggle-collect=node_step",
                "--toggle-collect=change_target",
                f"--toggle-collect={CONTROL}",
                "--toggle-collect=object_decode_metadata",
                "--separate-recs=1",
                f"--callgrind-out-file={directory}/profile",
                program,
                events,
            ],
            check=True,
        )
        rows = re.findall(r"^\| (.*?) +\| +[\d.]+ \| +(\d+) \|", run.stdout, re.MULTILINE)
        partners, frames = (
            int(re.search(rf"^  {name} +(\d+)", run.stdout, re.MULTILINE)[1]) for name in ("partners", "idle TCP sent")
        )
        counts = Counts(
            *(collections.Counter() for _ in range(3)), {phase: int(count) for phase, count in rows}, frames / partners
        )
        for path in pathlib.Path(directory).glob("profile.*"):
            text = path.read_text()
            if re.search(r"Client Request:? ?(.*)", text)[1] in counts.messages:
                add_profile(text, counts)
    return counts


def per_call(counts, name):
    return counts.inclusive[name] / max(counts.calls[name], 1)


def compare(small, large):
    """Return {function or phase: its two counts} for those that have grown too much."""
    least = SHARE_MIN * large.own.total()
    grown = {
        name: f"{small.own[name]:,} to {count:,} instructions"
        for name, count in large.own.items()
        if count > max(least, GROWTH_MAX * small.own[name])
        and per_call(large, name) > CALL_GROWTH_MAX * per_call(small, name) > 0
    }
    if large.idle > IDLE_GROWTH_MAX * small.idle:
        grown["idle"] = f"{small.idle:.1f} to {large.idle:.1f} messages per second and partner"
    return grown | {
        phase: f"{small.messages[phase]:,} to {count:,} messages per second"
        for phase, count in large.messages.items()
        if count > GROWTH_MAX * small.messages[phase]
    }


def main():
    grown = compare(*(measure(sys.argv[1], MEMBERS * factor, PARTITIONS * factor) for factor in (1, FACTOR)))
    has_control = grown.pop(CONTROL, None) is not None
    for name, counts in grown.items():
        print(f"FAILED: '{name}' grows from {counts} in a cluster of {FACTOR} times the size")
    if not has_control:
        print(f"FAILED: the gate has missed {CONTROL}")
    return 0 if has_control and not grown else 1


if __name__ == "__main__":
    sys.exit(main())
