"""Simulates power failures at many points of a node's run, and audits each resulting disk.

A scenario ("story") produces one journal: the node starts, receives writes, may be killed or
stopped and restarted with unsynced data, and is finally killed. For selected journal positions, the
test builds a disk that a power failure could have left, starts the production binary on it, and
reads every key. Some of these disks start further scenarios, which covers failures during and after
recovery.
"""

import random

from chaos.support.checks import check
from chaos.support.resp import Connection
from tests.crash import powercut
from tests.crash.rig import BLOBS, LARGE, LARGE_OPTIONS, PATIENCE_S, Load, Truth, Write, number_of, read_all

STORY_ROUNDS = 60
BLOB_ROUNDS = 6
CUTS = 8  # Power failures per scenario.
DEPTH_MAX = 3
# Small buffers cause many flushes and compactions in each scenario.
SMALL = {"write-buffer-bytes": "64kb", "log-max-bytes": "1mb", "cache-bytes": "1mb"}


def pin_recovered_values(machine, truth, position, what):
    """Read all keys after a start. The values read must persist, and unseen earlier writes must not
    appear."""
    read_all(machine, truth, position, what)
    for key, value in read_values(machine, truth).items():
        seen = Write(value, machine.control.journal_size)
        seen.acknowledged = machine.control.journal_size
        truth.keys[key].append(seen)


def read_values(machine, truth):
    with Connection(machine.rig.port, PATIENCE_S) as connection:
        keys = list(truth.keys)
        values = connection.pipeline([("GET", key) for key in keys]) if keys else []
        return {key: None if value is None else number_of(value) for key, value in zip(keys, values)}


def tell(machine, truth, rng):
    """Run one scenario to its end."""
    machine.start()
    pin_recovered_values(machine, truth, 2**63, "after the start")
    for _ in range(rng.choice((1, 1, 2, 3))):
        load = Load(machine, truth, rng.random())
        if truth.number >= BLOBS:
            for _ in range(2):  # The first compaction writes blob files, and the second one finds garbage in them.
                check(load.run(BLOB_ROUNDS), "the node has gone during the load")
                machine.compact()
        else:
            check(load.run(rng.randrange(2, STORY_ROUNDS)), "the node has gone during the load")
        check(load.refused == 0, f"{load.refused} writes are refused: {load.refusal}")
        ending = rng.choice(("kill", "kill", "stop"))
        machine.kill() if ending == "kill" else machine.stop()
        machine.check_calm(f"before the {ending}")
        if rng.random() < 0.5:
            return
        machine.start()
        pin_recovered_values(machine, truth, 2**63, f"after a {ending} and a start")
    machine.kill()


def moments(journal, cuts, rng):
    """Choose journal positions for power failures. Every third is next to a directory operation or
    sync."""
    found = powercut.boundaries(journal)
    special = [
        index
        for index, (_, kind) in enumerate(found)
        if kind not in (powercut.WRITE, powercut.SYNC_BEGIN, powercut.SYNC_END)
    ]
    chosen = set()
    for _ in range(cuts):
        if special and rng.random() < 0.34:
            index = max(0, rng.choice(special) + rng.choice((-1, 0, 0, 1)))
        else:
            index = rng.randrange(len(found))
        chosen.add(found[min(index, len(found) - 1)][0])
    return sorted(chosen)


def truth_after(truth, position):
    """Return the expected state after a failure at `position`, as the start of another scenario."""
    left = Truth()
    left.number = truth.number
    for key, writes in truth.keys.items():
        kept = [write for write in writes if write.sent <= position]
        for write in kept:
            copy = Write(write.number, 0)
            acknowledged = write.acknowledged is not None and write.acknowledged <= position
            copy.acknowledged = 0 if acknowledged else None
            left.keys.setdefault(key, []).append(copy)
    return left


def story(rig, seed, cuts, options, lies=0, depth=1, begin=None, truth=None):
    """Run a scenario and simulate power failures in it. Raise Failed at the first violation."""
    rng = random.Random(seed)
    truth = truth or Truth()
    machine = rig.machine(options).fill(left=begin)
    machine.control.lies = lies
    tell(machine, truth, rng)
    journal = machine.journal()
    disk = machine.disk
    for position in moments(journal, cuts, rng):
        disk.advance(journal, position)
        left, choices = disk.after_cut(rng)
        what = f"seed {seed} depth {depth} power failure at {position} of {len(journal)}: {choices}"
        copy = rig.machine(options).fill(left=left)
        rig.audit(copy, truth, position, what)
        copy.remove()
        rig.count("power_cuts")
        for choice, number in choices.items():
            rig.count(f"cut_{choice}", number)
        if depth < DEPTH_MAX and rng.random() < 0.1:
            story(
                rig,
                rng.randrange(2**32),
                max(2, cuts // 4),
                options,
                lies,
                depth + 1,
                left,
                truth_after(truth, position),
            )
            rig.count("cuts_of_recoveries")
    machine.check_replay()
    machine.remove()


def any_story(rig, seed, cuts, **more):
    """Run a scenario. Every second one uses paged values, and every eighth blob files."""
    options = dict(SMALL) if random.Random(seed).random() < 0.7 else {}
    if seed % 2 == 0:
        options.update(LARGE_OPTIONS)
        more["truth"] = Truth(LARGE)
    elif seed % 8 == 7:
        more["truth"] = Truth(BLOBS)
    story(rig, seed, cuts, {**options, **more.pop("options", {})}, **more)
