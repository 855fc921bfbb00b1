#!/usr/bin/env python3
"""Model of failure detection with quiet links. node/cluster/heartbeat.h has the rules.

A round lasts peer-alive-ms: a node that pings a member in one round finds it silent at the end of that round, if it cannot reach it.
The members form groups of partners, or have no partners at all. Any set of them is cut off, at any turn.

Checked: after ROUNDS, each node considers exactly the members that it cannot reach silent. If one member is cut off, that takes two
rounds, and only its partners and the nodes whose turn it was ping all members.

Usage: heartbeat_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import itertools
import sys

import states

MUTANTS = ("no_turns", "silence_not_announced", "doubts_ignored", "every_doubt_is_news")
MEMBERS = range(9)
ROUNDS = 4
TURNS = 2  # In a round.


def play(group_size, cut, first_turn, mutant):
    """Return the violation of one schedule, or None."""
    lost = [{b for b in MEMBERS if (a in cut) != (b in cut)} for a in MEMBERS]
    silent, told = [set() for _ in MEMBERS], [set() for _ in MEMBERS]
    pings_all, announcers = set(), set()
    for number in range(2 if len(cut) == 1 else ROUNDS):
        has_news = set()
        for a in MEMBERS:
            watched = {b for b in MEMBERS if a // group_size == b // group_size} | silent[a]
            watched |= set() if mutant == "doubts_ignored" else told[a]
            pinged = set(MEMBERS if a in pings_all else watched)
            for turn in range(0 if mutant == "no_turns" else TURNS):
                order = [(a + first_turn + TURNS * number + turn + i) % len(MEMBERS) for i in MEMBERS]
                pinged.update([b for b in order if b not in watched][:1])
            found = pinged & lost[a] - silent[a]
            silent[a] |= found
            if found - (set() if mutant == "every_doubt_is_news" else told[a]) and mutant != "silence_not_announced":
                has_news.add(a)
        for a, b in itertools.product(has_news, MEMBERS):
            told[b] |= set() if b in lost[a] else silent[a]
        pings_all = has_news
        announcers |= has_news
    if silent != lost:
        return f"a member that is cut off is considered live: groups of {group_size}, cut {cut}, turn {first_turn}"
    return "all members have pinged all" if len(cut) == 1 and len(announcers) == len(MEMBERS) else None


def run(mutant=None):
    """Play all schedules. Return their number, and the violation or None."""
    cuts = [cut for size in range(len(MEMBERS) // 2 + 1) for cut in itertools.combinations(MEMBERS, size)]
    schedules = list(itertools.product((1, 3), cuts, MEMBERS))
    return len(schedules), next(filter(None, (play(*schedule, mutant) for schedule in schedules)), None)


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "every node finds the members that are cut off"))
