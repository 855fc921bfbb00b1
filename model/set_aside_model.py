#!/usr/bin/env python3
"""Exhaustive model of corrupt files: setting a store aside, and rebuilding from sources that have unreadable ranges.

One partition has three replicas and two slots, each with one write that at least two replicas have acknowledged. A
replica lacks a write, can read it, or has applied it and cannot read it (an unreadable range). Any copies can have
unreadable ranges, and one disk can be lost. rebuild_lock_model.py shows that the decisions of different nodes exclude
each other, so each is one step here.

A store with an unreadable range is set aside only if:
  - no other replica is being rebuilt (mutant beside_rebuild);
  - for each of its slots, some other replica has all its dots (ignores_dots) and no unreadable range in that slot
    (trusts_peers).

A rebuild merges what each source can read, and gains the dots of a source only if it has met no unreadable range. It
does not read a slot whose digest is equal (reads_equal_slots). A source with an unreadable range counts only if the
rebuild has all its dots (unreadable_range_ignored). The rebuild ends when both sources count.

Checked:
  - No write loses its last readable copy because a store is set aside.
  - No rebuild ends without an acknowledged write.
  - While every write has a readable copy, the cluster can reach three intact ones.

A second part models the deletion of the store afterwards, with one write and any number of faults. The other replicas
can go down, lose their disks, be replaced by new members, and find corrupt files. The node can crash at any step.

The proof names each other replica and its store epoch, as of when it was asked (mutant epochs_read_late). It is
written into the store before the renaming (proof_after_rename), and a start removes it from a store that is still in
place (stale_proof). A report of a corrupt file removes it too, because a restart of that replica ends the report
(forgets_corrupt_file). The store is deleted only if:
  - it has a proof, which it lacks if an operator has waived it (deletes_waived) or the store could not be opened
    (deletes_unopened);
  - all other replicas are up (ignores_down), and none reports a corrupt file (ignores_corrupt_file);
  - they are the members that the proof names (ignores_replacement), in the same store epochs (ignores_epochs).

Checked:
  - The deletion never removes the last readable copy of the write.
  - A store that was set aside with a proof can be deleted as long as no other replica has had a fault.

Not modelled: corruption that nobody has found yet, or whose report has ended before the node could receive it.

Usage: set_aside_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import itertools
import sys

import states

MUTANTS = ("beside_rebuild", "ignores_dots", "trusts_peers", "reads_equal_slots", "unreadable_range_ignored")
DELETION_MUTANTS = (
    "epochs_read_late",
    "proof_after_rename",
    "stale_proof",
    "forgets_corrupt_file",
    "deletes_waived",
    "deletes_unopened",
    "ignores_down",
    "ignores_corrupt_file",
    "ignores_replacement",
    "ignores_epochs",
)
REPLICAS, SLOTS = range(3), range(2)
LACKS, READS, UNREADABLE = "-", "r", "x"

# A replica is (its copy of each slot, its dots, the sources that count or None if it is not being rebuilt).
EMPTY = ((LACKS,) * len(SLOTS), frozenset(), frozenset())
INTACT = ((READS,) * len(SLOTS), frozenset(SLOTS), None)


def replace(items, index, item):
    return items[:index] + (item,) + items[index + 1 :]


def starts():
    columns = [
        column
        for column in itertools.product((LACKS, READS, UNREADABLE), repeat=len(REPLICAS))
        if column.count(LACKS) <= 1
    ]
    for chosen in itertools.product(columns, repeat=len(SLOTS)):
        state = tuple((copy, frozenset(s for s in SLOTS if copy[s] != LACKS), None) for copy in zip(*chosen))
        yield state
        yield replace(state, 0, EMPTY)


def may_set_aside(replica, others, mutant):
    copy, dots, _ = replica
    if UNREADABLE not in copy or (any(counted is not None for _, _, counted in others) and mutant != "beside_rebuild"):
        return False
    return all(
        any(
            (dots <= their_dots or mutant == "ignores_dots") and (theirs[s] != UNREADABLE or mutant == "trusts_peers")
            for theirs, their_dots, _ in others
        )
        for s in SLOTS
        if copy[s] != LACKS
    )


def copy_from(replica, source, index, mutant):
    """Return the rebuilding replica after one copy from `source`, whose number is `index`."""
    (copy, dots, counted), (theirs, their_dots, _) = replica, source
    has_unreadable = any(theirs[s] == UNREADABLE and (copy[s] == LACKS or mutant == "reads_equal_slots") for s in SLOTS)
    copy = tuple(READS if theirs[s] == READS else copy[s] for s in SLOTS)
    if not has_unreadable:
        dots |= their_dots
    if their_dots <= dots or mutant == "unreadable_range_ignored":
        counted |= {index}
    return copy, dots, None if len(counted) == len(REPLICAS) - 1 else counted


def after(state, mutant):
    for r, (copy, dots, counted) in enumerate(state):
        if may_set_aside(state[r], state[:r] + state[r + 1 :], mutant):
            yield replace(state, r, EMPTY)
        for o, other in enumerate(state):
            if o == r or other[2] is not None:
                continue
            if counted is not None:
                yield replace(state, r, copy_from(state[r], other, o, mutant))
                continue
            for s in SLOTS:  # Anti-entropy.
                if copy[s] == LACKS and other[0][s] == READS:
                    yield replace(state, r, (replace(copy, s, READS), dots | {s}, None))


def readable(state, slot):
    return sum(copy[slot] == READS for copy, _, _ in state)


def run_rebuild(mutant):
    """Visit all states. Return their number, and the violation or None."""
    before = {state: [] for state in starts()}
    todo = list(before)
    while todo:
        state = todo.pop()
        for to in after(state, mutant):
            if any(readable(state, s) > 0 and readable(to, s) == 0 for s in SLOTS):
                return len(before), "the last readable copy of a write is set aside"
            if any(old[2] is not None and new[2] is None and LACKS in new[0] for old, new in zip(state, to)):
                return len(before), "a rebuild ends without an acknowledged write"
            if to not in before:
                before[to] = []
                todo.append(to)
            before[to].append(state)
    todo = [(INTACT,) * len(REPLICAS)]
    can_heal = set(todo)
    while todo:
        found = set(before[todo.pop()]) - can_heal
        can_heal |= found
        todo += found
    is_stuck = any(state not in can_heal and all(readable(state, s) >= 1 for s in SLOTS) for state in before)
    return len(before), "the cluster cannot heal" if is_stuck else None


# `known` is the store epoch that the node has last heard of. `member` tells the successive members apart.
Peer = collections.namedtuple(
    "Peer", "has_write member epoch known is_up reports_corrupt", defaults=(0, 0, 0, True, False)
)
# `step` is serving, decided, written or aside. `decision` is the proof in memory, and `proof` the one in the store.
Node = collections.namedtuple("Node", "peers step decision proof is_proven", defaults=("serving", None, None, False))


def describe(peers, mutant):
    return tuple(
        (0 if mutant == "ignores_replacement" else peer.member, 0 if mutant == "ignores_epochs" else peer.known)
        for peer in peers
    )


def are_healthy(peers, mutant):
    return all(
        (peer.is_up or mutant == "ignores_down") and (not peer.reports_corrupt or mutant == "ignores_corrupt_file")
        for peer in peers
    )


def may_delete(node, mutant):
    return node.step == "aside" and are_healthy(node.peers, mutant) and node.proof == describe(node.peers, mutant)


def peer_steps(node, index, mutant):
    def change(**fields):
        return node._replace(peers=replace(node.peers, index, peer._replace(**fields)))

    peer = node.peers[index]
    yield change(is_up=not peer.is_up, known=peer.epoch)
    if not peer.is_up and peer.epoch == 0:
        yield change(has_write=False, epoch=1)._replace(is_proven=False)
    if peer.member == 0:
        yield change(**Peer(False, member=1)._asdict())._replace(is_proven=False)
    if peer.is_up and not peer.reports_corrupt:
        yield change(has_write=False, reports_corrupt=True)._replace(is_proven=False)
    if peer.reports_corrupt and node.step in ("serving", "aside"):  # It restarts, after the node has had its report.
        is_kept = node.step == "serving" or mutant == "forgets_corrupt_file"
        yield change(reports_corrupt=False)._replace(proof=node.proof if is_kept else None)


def node_steps(node, mutant):
    now = describe(node.peers, mutant)
    if node.step == "serving":
        yield node._replace(peers=tuple(peer._replace(has_write=False) for peer in node.peers))  # A newer write.
        yield node._replace(step="aside", proof=now if mutant == "deletes_unopened" else node.proof)
        if are_healthy(node.peers, None):
            yield node._replace(step="decided", decision=now if mutant == "deletes_waived" else None)
            if any(peer.has_write for peer in node.peers):
                yield node._replace(step="decided", decision=now, is_proven=True)
    elif node.step == "decided":
        proof = now if node.decision and mutant == "epochs_read_late" else node.decision
        yield node._replace(step="written", proof=proof)
        if mutant == "proof_after_rename":  # The node crashes between the two.
            yield node._replace(step="aside")
    elif node.step == "written":
        yield node._replace(step="aside")
    if node.step in ("decided", "written"):  # A crash, and the next start.
        yield Node(node.peers, proof=node.proof if mutant == "stale_proof" else None)


def run_deletion(mutant):
    """Visit all states of the second part. Return their number, and the violation or None."""
    todo = [Node((Peer(True), Peer(has_write))) for has_write in (False, True)]
    seen = set(todo)
    while todo:
        node = todo.pop()
        if may_delete(node, mutant) and not any(peer.has_write for peer in node.peers):
            return len(seen), "the last readable copy of a write is deleted"
        if node.step == "aside" and node.is_proven and are_healthy(node.peers, None) and not may_delete(node, mutant):
            return len(seen), "a store that the others can replace is kept"
        found = {*node_steps(node, mutant), *peer_steps(node, 0, mutant), *peer_steps(node, 1, mutant)} - seen
        seen |= found
        todo += found
    return len(seen), None


def run(mutant=None):
    """Run the parts that the mutant concerns. Return the number of states, and the violation or None."""
    if mutant is not None:
        return run_deletion(mutant) if mutant in DELETION_MUTANTS else run_rebuild(mutant)
    (first_count, first_violation), (second_count, second_violation) = run_rebuild(None), run_deletion(None)
    return first_count + second_count, first_violation or second_violation


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS + DELETION_MUTANTS, "nothing readable is given up, and the cluster can heal"))
