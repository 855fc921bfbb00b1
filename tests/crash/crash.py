"""Injects power failures and failing system calls into one node, then audits every acknowledged
write.

Without --minutes, a fixed sample runs as part of `./dev test --all`. With --minutes, the full campaign
runs (campaign.py).
"""

import argparse
import copy
import errno
import os
import shutil
import tempfile

from chaos.support.checks import Failed, check, count
from tests.crash import cuts, faults, fills
from tests.crash.campaign import Campaign, Record
from tests.crash.rig import DELETE_SHARE, PIPELINES, Broken, Rig
from tests.support.cases import main

IN_MEMORY = "/dev/shm"
STORIES = 2
TRIES = 24  # Attempts to detect a mutant. Thread scheduling decides which call is the k-th.
# Negative tests: unsafe disks and settings, and mutants from tests/mutants/list.h. Each maps to scenario
# options, or to the faults to try: (scene, class, first call, fault, error, thread).
MUTANTS = {
    "sync=os": {"options": {"sync": "os"}},
    "disk that does not sync files": {"lies": 1},
    "disk that does not sync directories": {"lies": 2},
    "disk_ack_unsynced": {},
    "disk_directory_unsynced": {},
    "disk_sync_error_ignored": ("burst", "sync", 2, "stays", errno.EIO, ""),
    # Creating a new WAL fails.
    "disk_write_error_ignored": ("flush", "name", 1, "error", errno.ENOSPC, ""),
    "disk_full_compaction_fatal": ("flush", "write", 1, "error", errno.ENOSPC, "rocksdb:low"),
}


def parse():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    for name in ("ringfort", "shim", "mutants"):
        parser.add_argument(name, type=os.path.abspath)
    parser.add_argument("--seed", type=int, default=1, help="seed of the sample that runs without --minutes")
    parser.add_argument("--minutes", type=float, help="run the full campaign for this long, resuming the last run")
    parser.add_argument(
        "--lanes", type=int, default=2 * os.cpu_count(), help="number of nodes that the campaign tests in parallel"
    )
    parser.add_argument("--record", default="crash-campaign.json", help="file that stores the campaign's progress")
    parser.add_argument("--fills", action="store_true", help="give new rounds only the faults of fills")
    parser.add_argument("--fault", help="replay one fault, as named in a failure report")
    parser.add_argument("--story", type=int, help="replay the power failure scenario with this seed")
    return parser.parse_args()


def tries(rig, name, seed):
    """Run the attempts to detect one mutant."""
    how = MUTANTS[name]
    rig.mutant = name if name.startswith("disk_") else None
    # A DEL or a pipeline is a transaction, which is synced in every mode together with the writes before it.
    rig.delete_share = 0 if name == "sync=os" else DELETE_SHARE
    rig.pipelines = (1,) if name == "sync=os" else PIPELINES
    for number in range(TRIES):
        if isinstance(how, dict):
            cuts.any_story(rig, seed + number, 10, **how)
        else:
            scene, class_name, call, fault, error, thread = how
            scene = copy.copy(faults.SCENES[scene])
            if thread:
                scene.rounds *= 4  # Compactions have a low priority, so on a busy machine they begin late.
            faults.inject(rig, scene, class_name, call + number, fault, error, seed, thread)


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
    """Run the sample for `./dev test --all`."""
    for fault in faults.SAMPLE:
        faults.inject_named(rig, fault)
    fills.inject_named(rig, fills.SAMPLE)
    for seed in range(given.seed, given.seed + STORIES):
        one_story(rig, seed)
    transactions_survive_in_every_mode(rig, given.seed)
    for (call, fault, outcome), how in sorted(rig.outcomes.items()):
        print(f"   {call} {fault}: {outcome} ({how})")
    print("   " + ", ".join(f"{name} {number}" for name, number in sorted(rig.counts.items())), flush=True)
    for name in ("power_cuts", "injections", "injections_stopped", "writes_audited"):
        count(f"crash_{name}", rig.counts.get(name, 0))
    all_mutants(rig, given.seed)


def transactions_survive_in_every_mode(rig, seed):
    rig.set_command = "GETSET"
    for number, options in enumerate(({"sync": "os"}, {"sync": "interval", "sync-interval-ms": 60000})):
        cuts.any_story(rig, seed + number, cuts.CUTS // 2, options=options, depth=cuts.DEPTH_MAX)
    rig.set_command = "SET"


def one_story(rig, seed):
    try:
        cuts.any_story(rig, seed, cuts.CUTS)
    except Failed as failure:
        raise type(failure)(f"--story {seed}: {failure}") from failure


def body():
    given = parse()
    # Prefer a memory file system, because the node syncs at every start.
    place = IN_MEMORY if os.access(IN_MEMORY, os.W_OK) else None
    programs = given.ringfort, given.shim, given.mutants
    if given.minutes:
        campaign = Campaign(programs, Record(given.record), given.minutes, given.fills)
        problems = campaign.run(given.lanes, place)
        for name in ("power_cuts", "injections"):
            count(f"crash_{name}", campaign.counts[name])
        check(not problems, f"{len(problems)} promises are broken: {', '.join(problems)}")
        return
    rig = Rig(*programs, tempfile.mkdtemp(prefix="ringfort-crash-", dir=place))
    try:
        if given.fault:
            (fills if fills.has_fault(given.fault) else faults).inject_named(rig, given.fault)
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


if __name__ == "__main__":
    main(body)
