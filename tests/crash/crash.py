#!/usr/bin/python3 -B
"""Power failures and failing calls under one node, and an audit of every acknowledged write after each.

Without --minutes a sample, the same each time, which is the everyday test. With it, all there is: see campaign.py.
"""

import argparse
import errno
import os
import shutil
import tempfile

from rig import Broken, Rig  # Before cluster: it knows where that is.
from cluster import Failed, check, count, main
from campaign import Campaign, Record
import cuts
import faults

IN_MEMORY = "/dev/shm"
STORIES = 2
TRIES = 24  # Stories or faults within which a mutant must be noticed: threads decide which call is the k-th.
# What the audit must notice: disks and settings that break the promise, and bugs of base/mutant.h.
# ... -> how a story is told, or which faults to try: (scene, class, first call, fault, error, thread).
MUTANTS = {
    "sync=os": {"options": {"sync": "os"}},
    "disk that does not sync files": {"lies": 1},
    "disk that does not sync directories": {"lies": 2},
    "disk_ack_unsynced": {},
    "disk_directory_unsynced": {},
    "disk_sync_error_ignored": ("burst", "sync", 2, "stays", errno.EIO, ""),
    "disk_write_error_ignored": ("flush", "name", 1, "error", errno.ENOSPC, ""),  # A new log cannot be made.
    "disk_full_compaction_fatal": ("flush", "write", 1, "error", errno.ENOSPC, "rocksdb:low"),
}


def parse():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    for name in ("ringfort", "shim", "mutants"):
        parser.add_argument(name, type=os.path.abspath)
    parser.add_argument("--seed", type=int, default=1, help="of the everyday test")
    parser.add_argument("--minutes", type=float, help="go on for so long where the last run with this option ended")
    parser.add_argument("--lanes", type=int, default=2 * os.cpu_count(), help="nodes side by side then")
    parser.add_argument("--record", default="crash-campaign.json", help="where it is kept how far they came")
    parser.add_argument("--fault", help="do one fault again, as a failure names it")
    parser.add_argument("--story", type=int, help="tell one story of power failures again")
    return parser.parse_args()


def tries(rig, name, seed):
    """Give a mutant its chances."""
    how = MUTANTS[name]
    rig.mutant = name if name.startswith("disk_") else None
    for number in range(TRIES):
        if isinstance(how, dict):
            cuts.any_story(rig, seed + number, 10, **how)
        else:
            scene, class_name, call, fault, error, thread = how
            faults.inject(rig, faults.SCENES[scene], class_name, call + number, fault, error, seed, thread)


def all_mutants(rig, seed):
    survivors = []
    for name in MUTANTS:
        try:
            tries(rig, name, seed)
            survivors.append(name)
        except Broken as broken:
            print(f"   killed {name}: {str(broken).splitlines()[0][:200]}", flush=True)
        rig.end_all()
    rig.mutant = None
    print(f"   mutants killed: {len(MUTANTS) - len(survivors)} of {len(MUTANTS)}", flush=True)
    count("crash_mutants_killed", len(MUTANTS) - len(survivors))
    if survivors:
        raise Failed(f"mutants survived: {', '.join(survivors)}")


def sample(rig, given):
    """What the everyday test does."""
    for fault in faults.SAMPLE:
        faults.inject_named(rig, fault)
    for seed in range(given.seed, given.seed + STORIES):
        one_story(rig, seed)
    for (call, fault, outcome), how in sorted(rig.outcomes.items()):
        print(f"   {call} {fault}: {outcome} ({how})")
    print("   " + ", ".join(f"{name} {number}" for name, number in sorted(rig.counts.items())), flush=True)
    for name in ("power_cuts", "injections", "injections_stopped", "writes_audited"):
        count(f"crash_{name}", rig.counts.get(name, 0))
    all_mutants(rig, given.seed)


def one_story(rig, seed):
    try:
        cuts.any_story(rig, seed, cuts.CUTS)
    except Failed as failure:
        raise type(failure)(f"--story {seed}: {failure}") from failure


def body():
    given = parse()
    # In memory where that is possible: the shipped node syncs at every start.
    place = IN_MEMORY if os.access(IN_MEMORY, os.W_OK) else None
    programs = given.ringfort, given.shim, given.mutants
    if given.minutes:
        problems = Campaign(programs, Record(given.record), given.minutes).run(given.lanes, place)
        check(not problems, f"{len(problems)} promises are broken: {', '.join(problems)}")
        return
    rig = Rig(*programs, tempfile.mkdtemp(prefix="ringfort-crash-", dir=place))
    try:
        if given.fault:
            faults.inject_named(rig, given.fault)
            print(f"   {rig.outcomes}", flush=True)
        elif given.story:
            one_story(rig, given.story)
        else:
            sample(rig, given)
    except BaseException:
        rig.end_all()
        if os.environ.get("RINGFORT_E2E_KEEP"):
            print(f"kept: {rig.directory}", flush=True)
        else:
            shutil.rmtree(rig.directory)
        raise
    shutil.rmtree(rig.directory)


main(body)
