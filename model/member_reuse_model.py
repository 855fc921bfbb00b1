#!/usr/bin/env python3
"""Exhaustive model of a member index and name that pass from one node to the next (ring/membership/configuration.h).

The configurations form one sequence, in which the entry alternates between a current member and a former one. A member
is identified by `admitted`, the number of the configuration that added it. Two observers learn the configurations late,
in any steps. Every node that ever had the entry may connect at any time, as if its old data directory came back.

The rules, with the mutant that removes each:
  1. A handshake is accepted only if `admitted` matches the observer's entry (known_by_name).
  2. On a mismatch, the peer is told that it was removed only if its configuration is not newer (newer_told_removed).
  3. When the entry passes to a new member, the observer closes the connection (connection_kept) and forgets the store
     epoch (epoch_inherited).
  4. A store epoch on disk (record_untagged) or from another observer (message_untagged) counts only if its `admitted`
     matches.

Checked:
  - An observer is connected only to the member that its configuration lists.
  - A current member is never told that it was removed, and a former one always is, by an observer that knows.
  - An observer never attributes a store epoch to a member that the member has not reached. That would make the cluster
    ignore the member and force it to rebuild.

Usage: member_reuse_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = (
    "known_by_name",
    "newer_told_removed",
    "connection_kept",
    "epoch_inherited",
    "record_untagged",
    "message_untagged",
)
LAST = 4  # Configurations 0, 2 and 4 admit a member; 1 and 3 list it as gone.

# peer: `admitted` of the connected node, or None. epoch: the entry's store epoch. record: (admitted, epoch) on disk.
Observer = collections.namedtuple("Observer", "configuration peer epoch record")
# lost: the members that have lost a disk, and so have store epoch 1. message: (to, admitted, epoch) or None.
State = collections.namedtuple("State", "chosen lost observers message")
START = State(0, frozenset(), (Observer(0, None, 0, (0, 0)),) * 2, None)


class Violation(Exception):
    pass


def admitted(configuration):
    return configuration - configuration % 2


def raise_epoch(o, epoch):
    return o._replace(epoch=epoch, record=(admitted(o.configuration), epoch)) if epoch > o.epoch else o


def learn(o, configuration, mutant):
    if admitted(configuration) != admitted(o.configuration):
        o = o._replace(
            peer=o.peer if mutant == "connection_kept" else None, epoch=o.epoch if mutant == "epoch_inherited" else 0
        )
    return o._replace(configuration=configuration)


def restart(o, mutant):
    matches = o.record[0] == admitted(o.configuration) or mutant == "record_untagged"
    return o._replace(peer=None, epoch=o.record[1] if matches else 0)


def handshake(s, o, node, known, mutant):
    """The node that configuration `node` admitted connects. Its newest configuration is `known`."""
    if node == admitted(o.configuration) or mutant == "known_by_name":
        is_former = o.configuration % 2 == 1
        if not is_former:
            return raise_epoch(o._replace(peer=node), int(node in s.lost))
    else:
        is_former = known <= o.configuration or mutant == "newer_told_removed"
    if is_former and node == s.chosen:
        raise Violation("the current member is told that it was removed")
    if not is_former and node < o.configuration:
        raise Violation("a former member is not told")
    return o


def successors(s, mutant):
    if s.chosen < LAST:
        yield s._replace(chosen=s.chosen + 1)
    if s.chosen % 2 == 0:
        yield s._replace(lost=s.lost | {s.chosen})
    for i, o in enumerate(s.observers):
        changed = [restart(o, mutant)]
        changed += [learn(o, c, mutant) for c in range(o.configuration + 1, s.chosen + 1)]
        changed += [
            handshake(s, o, node, known, mutant)
            for node in range(0, s.chosen + 1, 2)
            for known in range(node, min(node + 1, s.chosen) + 1)
        ]
        if s.message is not None and s.message[0] == i:
            if s.message[1] == admitted(o.configuration) or mutant == "message_untagged":
                changed.append(raise_epoch(o, s.message[2]))
        for new in changed:
            yield s._replace(observers=s.observers[:i] + (new,) + s.observers[i + 1 :])
        if o.epoch > 0:
            yield s._replace(message=(1 - i, admitted(o.configuration), o.epoch))


def check(s):
    for o in s.observers:
        if o.peer not in (None, admitted(o.configuration)):
            raise Violation("a node is connected in place of another")
        if o.epoch > (admitted(o.configuration) in s.lost):
            raise Violation("a member is given the store epoch of another")


def run(mutant=None):
    seen, queue = {START}, collections.deque([START])
    try:
        while queue:
            for s in successors(queue.popleft(), mutant):
                if s not in seen:
                    check(s)
                    seen.add(s)
                    queue.append(s)
    except Violation as violation:
        return len(seen), str(violation)
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "no member is mistaken for another"))
