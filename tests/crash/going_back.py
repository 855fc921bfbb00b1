"""Checks that an earlier release recovers what this build leaves after a stop, kill -9 and power failures.

The earlier release creates the store, so that it keeps that release's feature level. It must then start without a
rebuild, and hold every acknowledged write.

    python3 -m tests.crash.going_back RINGFORT SHIM_LIBRARY EARLIER_RINGFORT
"""

import argparse
import glob
import os
import random
import tempfile

from chaos.support.checks import check
from tests.crash import cuts
from tests.crash.rig import Load, Rig, Truth
from tests.support.cases import main

ZEROS = bytes(4096)


def ends_in_zeros(path):
    with open(path, "rb") as file:
        return file.read().endswith(ZEROS)


def audit(earlier, options, truth, position, what, **disk):
    copy = earlier.machine(options).fill(**disk)
    earlier.count("disks")
    earlier.count("disks_with_zeros", any(map(ends_in_zeros, glob.glob(os.path.join(copy.data, "store", "*.log")))))
    earlier.audit(copy, truth, position, what)
    copy.remove()


def story(current, earlier, seed):
    rng, truth = random.Random(seed), Truth()
    options = dict(cuts.SMALL) if seed % 2 else {}
    founder = earlier.machine(options).fill()
    founder.start(is_watched=False)
    founder.stop()
    machine = current.machine(options).fill(of=founder)
    founder.remove()
    for ending in machine.stop, machine.kill:
        machine.start()
        check(Load(machine, truth, rng.random()).run(cuts.STORY_ROUNDS // 2), "the node has gone during the load")
        ending()
        audit(
            earlier, options, truth, machine.control.journal_size, f"seed {seed}, after {ending.__name__}", of=machine
        )
    journal = machine.journal()
    for position in cuts.moments(journal, cuts.CUTS, rng):
        machine.disk.advance(journal, position)
        left, choices = machine.disk.after_cut(rng)
        audit(earlier, options, truth, position, f"seed {seed}, power failure at {position}: {choices}", left=left)
    machine.remove()


def body():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    for name in ("ringfort", "shim", "earlier"):
        parser.add_argument(name, type=os.path.abspath)
    parser.add_argument("--stories", type=int, default=4, help="number of stores to test (4)")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="ringfort-crash-", dir="/dev/shm") as directory:
        current, earlier = (
            Rig(program, given.shim, None, os.path.join(directory, name))
            for name, program in (("current", given.ringfort), ("earlier", given.earlier))
        )
        try:
            for seed in range(given.stories):
                story(current, earlier, seed)
        finally:
            current.end_all()
            earlier.end_all()
    print(", ".join(f"{name} {number}" for name, number in sorted(earlier.counts.items())))
    check(earlier.counts["disks_with_zeros"] > 0, "some write-ahead logs end in zeros")


if __name__ == "__main__":
    main(body)
