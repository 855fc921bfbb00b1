"""Plays accidents on real clusters, recovers as the manual and the program advise, and compares the result with a model.

A round fails if a subcommand exits with 0 and the data differs, if it exits with 3 and does not name what is missing, if a refusal
changes anything, if the advice leads nowhere although a snapshot is intact, or if a process crashes or hangs.
"""

import argparse
import collections
import os
import random
import sys
import time
import traceback

from chaos.support.checks import Failed, check, count
from chaos.support.processes import read_text
from tests.drill import accidents
from tests.drill.scene import Scene
from tests.support.cases import main


def play(given, seed):
    """Play one round, and return its scene."""
    names = given.accidents or accidents.draw(random.Random(f"{seed} accidents"))
    with Scene(given.program, seed) as scene:
        scene.note(f"# seed {seed}: {' '.join(names)}")
        try:
            accidents.Round(scene, names).run()
            check(scene.outcomes and scene.compared_count > 0, "the round has recovered nothing")
        except Exception as problem:
            scene.note(traceback.format_exc())
            scene.expect(False, str(problem) if isinstance(problem, Failed) else repr(problem))
        if scene.findings and given.failures:
            scene.keep(os.path.join(given.failures, str(seed)))
        elif scene.findings:
            print(read_text(os.path.join(scene.root, "round.log")))
    return scene


def report(given, seed, scene):
    print(f"FAILED: seed {seed}: {' '.join(scene.played)}")
    for finding in dict.fromkeys(scene.findings):
        print("  " + " ".join(finding.split())[:500])
    print(f"  replay: ./dev drill --seed {seed} --rounds 1", *given.accidents)
    if given.failures:
        print(f"  logs: {os.path.join(given.failures, str(seed))}")


def summarize(scenes):
    played = collections.Counter(name for scene in scenes for name in set(scene.played))
    failed = collections.Counter(name for scene in scenes if scene.findings for name in set(scene.played))
    print(f"\n{'accident or circumstance':28} rounds  failed")
    for name in accidents.NAMES:
        print(f"{name:28} {played[name]:6}  {failed[name]:6}")
    print(f"\n{'outcome':28}  times")
    for outcome, times in sorted(
        collections.Counter(outcome for scene in scenes for outcome in scene.outcomes).items()
    ):
        print(f"{outcome:28} {times:6}")
    count("drill_rounds", len(scenes))
    count("drill_keys_compared", sum(scene.compared_count for scene in scenes))


def campaign(given):
    begin, scenes = time.monotonic(), []
    print(f"--seed {given.seed}", flush=True)
    left_s = 1
    while left_s > 0:
        seed = given.seed + len(scenes)
        scene = play(given, seed)
        scene.snapshots.clear()  # Their states are large.
        scenes.append(scene)
        spent_s = time.monotonic() - begin
        left_s = (given.rounds - len(scenes)) * spent_s / len(scenes) if given.rounds else 60 * given.minutes - spent_s
        if scene.findings:
            report(given, seed, scene)
        print(
            f"round {len(scenes)}, seed {seed}, {max(left_s, 0):.0f} s left: {' '.join(scene.played)}: {', '.join(scene.outcomes)}",
            flush=True,
        )
    summarize(scenes)
    failed_count = sum(bool(scene.findings) for scene in scenes)
    print(f"{len(scenes) - failed_count} passed, {failed_count} failed")
    unplayed = set(given.accidents).difference(*(scene.played for scene in scenes))
    if unplayed:
        print(f"FAILED: no round has come to {' '.join(sorted(unplayed))}")
    sys.exit(1 if failed_count or unplayed else 0)


def body():
    parser = argparse.ArgumentParser(
        prog="./dev drill", description=__doc__, epilog=f"The accidents are: {' '.join(accidents.NAMES)}."
    )
    parser.add_argument(
        "accidents", nargs="*", metavar="ACCIDENT", help="play these in every round, instead of random ones"
    )
    parser.add_argument("--program", type=os.path.abspath, required=True, metavar="FILE", help="the program to test")
    parser.add_argument("--minutes", type=float, default=5, help="begin rounds for this long (default 5)")
    parser.add_argument("--rounds", type=int, help="play this many rounds instead")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 31), help="the seed of the first round")
    parser.add_argument(
        "--failures", metavar="DIRECTORY", help="keep the logs and the backup of each failed round here"
    )
    given = parser.parse_args()
    if set(given.accidents) - set(accidents.NAMES):
        parser.error(f"the accidents are: {' '.join(accidents.NAMES)}")
    if given.accidents and not set(given.accidents) & {*accidents.FLUSHES, *accidents.DISKS}:
        parser.error(f"a round needs one of these losses: {' '.join(accidents.FLUSHES + accidents.DISKS)}")
    if not os.access(given.program, os.X_OK):
        parser.error(f"{given.program} is not a program")
    campaign(given)


if __name__ == "__main__":
    main(body)
