#!/usr/bin/env python3
"""Model of a scan in a transaction, and of a plain flush, beside other writers. txn/commit/range_watch.h has the design.

Three nodes hold the keys a and b, which are in different partitions, and a quorum is two nodes. At first only b exists. A rival
transaction reads b on any node, and renames it to a. txn_model.py has the rest of the commit protocol.

A scan in a transaction:

1. A replica watches the range from before its first page. A write that creates or deletes a key there breaks the watch.
2. When the transaction has its own locks, every replica that has listed keys must confirm its watch.
3. A replica does not confirm while a rival has locked a key in order to create or delete it.
4. A watch is only in memory. A replica that has restarted does not confirm.
5. If a replica has listed a key that a quorum read does not find, the attempt fails. The write may still reach its quorum.

A plain flush:

6. Before it deletes anything, a quorum has locked the range. A voter with such a lock says no.
7. A voter grants the lock when the transactions for which it has voted have released their keys.
8. The flush replies OK only if a quorum has held the lock from before the first delete until after the last.

Checked: a transaction that commits has listed the keys that existed when it had its locks. No key outlives a flush that replies OK.
Listing twice and comparing is not enough, because a key that moves can be missed both times.

Usage: range_watch_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import itertools
import sys
from typing import Callable, Iterator, NamedTuple, Optional

import states

MUTANTS = (
    "writes_ignored",
    "one_confirms",
    "locks_ignored",
    "restart_ignored",
    "dispute_ignored",
    "votes_beside_lock",
    "no_wait",
    "not_confirmed",
)
NODES = (0, 1, 2)
QUORUMS = tuple(itertools.combinations(NODES, 2))
LISTERS = (0, 1)
NONE: frozenset[int] = frozenset()


class State(NamedTuple):
    rename: str = "new"  # Then "voting", and "committed" or "aborted".
    asked: frozenset[int] = NONE  # The nodes that have voted on the rename.
    yes: frozenset[int] = NONE
    applied: frozenset[int] = NONE
    stored: frozenset[int] = NONE  # The nodes that have a plain SET of a third key, c.
    held: frozenset[int] = NONE  # The nodes with an intact watch, or with the range lock.
    granted: frozenset[int] = NONE
    step: int = 0  # Of the scan or the flush.
    pages: frozenset[tuple[str, int]] = frozenset()  # The keys that each node has listed.
    result: frozenset[str] = frozenset()
    truth: frozenset[str] = frozenset()  # The keys when the scanning transaction had its locks.
    flushed: frozenset[str] = frozenset()  # The partitions that have their range tombstone.
    survives: bool = False
    violation: str = ""


def locked(state: State) -> frozenset[int]:
    return state.yes - state.applied if state.rename != "aborted" else NONE


def keys_on(state: State, node: int) -> set[str]:
    return {"a" if node in state.applied else "b"} | ({"c"} if node in state.stored else set())


def true_keys(state: State) -> frozenset[str]:
    return frozenset({"a" if state.rename == "committed" else "b"} | ({"c"} if len(state.stored) >= 2 else set()))


def rename_steps(state: State, refusing: frozenset[int]) -> Iterator[State]:
    if state.rename == "new":
        yield state._replace(rename="voting")
    if state.rename == "voting":
        yield state._replace(rename="aborted")
        if len(state.yes) >= 2:
            yield state._replace(rename="committed")
    for node in NODES:
        if state.rename == "voting" and node not in state.asked:
            yield state._replace(asked=state.asked | {node}, yes=state.yes | ({node} - refusing))
        if state.rename == "committed" and node not in state.applied:
            yield state._replace(applied=state.applied | {node})


def resolve(state: State, key: str, mutant: Optional[str]) -> Iterator[State]:
    """Merge the pages of one key. If they differ, any quorum is read, after its locks are gone."""
    count = sum((key, node) in state.pages for node in LISTERS)
    if count != 1:
        yield state._replace(result=state.result | {key} if count else state.result)
        return
    for quorum in QUORUMS:
        if key != "c" and locked(state) & set(quorum):
            continue
        sees_rename = bool(state.applied & set(quorum))
        if {"a": sees_rename, "b": not sees_rename, "c": bool(state.stored & set(quorum))}[key]:
            yield state._replace(
                result=state.result | {key}, stored=state.stored | set(quorum) if key == "c" else state.stored
            )
        elif mutant == "dispute_ignored":  # Rule 5.
            yield state


def scanner_steps(state: State, mutant: Optional[str]) -> Iterator[State]:
    plan = [("open", "", node) for node in LISTERS]
    for key in "abc":
        plan += [("list", key, node) for node in LISTERS] + [("merge", key, 0)]
    plan += (
        [("lock", "", 0)]
        + [("check", "", node) for node in LISTERS[: 1 if mutant == "one_confirms" else 2]]
        + [("commit", "", 0)]
    )
    if state.step == len(plan):
        return
    action, key, node = plan[state.step]
    state = state._replace(step=state.step + 1)
    if action == "open":
        yield state._replace(held=state.held | {node})
    elif action == "list":  # A count does not wait for locks, so the model does not rely on that.
        yield state._replace(pages=state.pages | {(key, node)} if key in keys_on(state, node) else state.pages)
    elif action == "merge":
        yield from resolve(state, key, mutant)
    elif action == "lock":
        yield state._replace(truth=true_keys(state))
    elif (
        action == "check" and node in state.held and (node not in locked(state) or mutant == "locks_ignored")
    ):  # Rules 2 and 3.
        yield state
    elif action == "commit" and state.result != state.truth:
        yield state._replace(
            violation=f"a transaction has listed {sorted(state.result)} in place of {sorted(state.truth)}"
        )


def scan_steps(state: State, mutant: Optional[str]) -> Iterator[State]:
    writes = [*rename_steps(state, NONE), *(state._replace(stored=state.stored | {node}) for node in NODES)]
    for after in [*writes, *scanner_steps(state, mutant)]:
        changed = {node for node in NODES if keys_on(state, node) != keys_on(after, node)}
        yield after if mutant == "writes_ignored" else after._replace(held=after.held - changed)  # Rule 1.
    for node in state.held:  # A restart, which rule 4 treats like a broken watch.
        yield state._replace(held=state.held - {node})
        if mutant == "restart_ignored":
            yield state._replace(stored=state.stored | {node})


def flush_steps(state: State, mutant: Optional[str]) -> Iterator[State]:
    """A range tombstone reaches a quorum in one step here. It deletes the rename's write if one of these nodes has voted for that."""
    refusing = NONE if mutant == "votes_beside_lock" else state.held  # Rule 6.
    for after in rename_steps(state, frozenset(NODES) if "b" in state.flushed else refusing):
        yield after
    for node in NODES:
        if node in state.held:
            yield state._replace(
                held=state.held - {node}, granted=state.granted - {node} if state.step else state.granted
            )
        if node not in state.held | state.granted:
            yield state._replace(held=state.held | {node})
        if state.step == 0 and node in state.held and (node not in locked(state) or mutant == "no_wait"):  # Rule 7.
            yield state._replace(granted=state.granted | {node})
    if state.step == 0 and len(state.granted) >= 2:
        yield state._replace(step=1, granted=state.granted & state.held)
    for key in {"a", "b"} - state.flushed if state.step == 1 else ():
        for quorum in QUORUMS:
            yield state._replace(
                flushed=state.flushed | {key}, survives=state.survives or (key == "a" and not state.yes & set(quorum))
            )
    if len(state.flushed) == 2 and (len(state.granted & state.held) >= 2 or mutant == "not_confirmed"):  # Rule 8.
        if state.survives and len(state.yes) >= 2 and state.rename != "aborted":
            yield state._replace(violation="a renamed key has outlived a flush")


def search(
    steps: Callable[[State, Optional[str]], Iterator[State]], mutant: Optional[str]
) -> tuple[int, Optional[str]]:
    pending = [State()]
    seen = set(pending)
    while pending:
        state = pending.pop()
        if state.violation:
            return len(seen), f"{state.violation}: {state}"
        fresh = set(steps(state, mutant)) - seen
        seen |= fresh
        pending += fresh
    return len(seen), None


def run(mutant: Optional[str] = None) -> tuple[int, Optional[str]]:
    """Visit all states of both scenarios. Return their number, and the violation or None."""
    flush_count, violation = search(flush_steps, mutant)
    scan_count, violation = (0, violation) if violation else search(scan_steps, mutant)
    return flush_count + scan_count, violation


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "scans and flushes keep transactions isolated"))
