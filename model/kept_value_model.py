#!/usr/bin/env python3
"""Model of one voter of a transaction that changes only a TTL, and carries no value. txn/commit/kept_value.h has the rules.

The transaction has read the version of rank READ, and writes rank OWN. At any time, the record can get a plain write below,
between or above these ranks, or the transaction's version from another replica. Its value can expire, and a crash undoes the batches
that are not synced. The transaction commits, whatever this voter has said. txn_model.py has the rest of the protocol.

While a member has a clone, a quorum that the transaction's has not met can commit a *rival*: another value with the rank READ or
OWN. A voter cannot tell it from the transaction's by its rank. The model puts it just below that rank, as a lower dot does.

The issuer is another voter, which holds the value that was read. If it held a rival, the two values would only change roles.

Checked: the version with the issuer's dot has the issuer's value, and a voter that has said yes and has met no rival ends with
that version or a higher one.

Usage: kept_value_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = ("yes_without_value", "not_copied", "copy_not_logged", "any_value_taken", "not_compared")
READ, OWN = 2, 4
VERSIONS = {1: "older", READ - 0.1: "rival", READ: "read", 3: "skipped", OWN - 0.1: "rival", OWN: "read", 5: "newer"}
Voter = collections.namedtuple("Voter", "rank value vote copy is_applied has_met_rival")


def has_value(voter):
    return round(voter.rank) in (READ, OWN) and voter.value is not None


def store(voter, rank, value, mutant):
    """Copy the value into the log when the record loses it (rule 2 of kept_value.h)."""
    after = voter._replace(rank=rank, value=value, has_met_rival=voter.has_met_rival or value == "rival")
    copies = voter.vote == "yes" and not voter.is_applied and has_value(voter) and not has_value(after)
    return after._replace(copy=voter.value) if copies and mutant != "not_copied" else after


def steps(voter, synced, mutant):
    """Yield the next states, each of which is the voter in memory and on its disk."""
    yield synced, synced
    yield voter, voter._replace(copy=None) if mutant == "copy_not_logged" else voter
    yield store(voter, voter.rank, None, mutant), synced
    for rank, value in VERSIONS.items():
        if rank > voter.rank:
            yield store(voter, rank, value, mutant), synced
    if voter.vote is None:
        yield voter._replace(vote="no"), synced
        # A yes needs the value that was read (rule 1 of kept_value.h).
        if round(voter.rank) == READ and (has_value(voter) or mutant == "yes_without_value"):
            yield voter._replace(vote="yes"), voter._replace(vote="yes")
    elif not voter.is_applied:  # The new version takes the kept value (rule 3 of kept_value.h).
        value = voter.copy or (voter.value if has_value(voter) or mutant == "any_value_taken" else None)
        # The issuer's checksum must match (rule 4 of kept_value.h).
        if value == "rival" and mutant != "not_compared":
            value = None
        applied = voter._replace(is_applied=True, copy=None)
        yield store(applied, OWN, value, mutant) if value and voter.rank < OWN else applied, synced


def run(mutant=None):
    """Visit all states. Return their number, and the violation or None."""
    pending = [(Voter(0, None, None, None, False, False),) * 2]
    seen = set(pending)
    while pending:
        voter, synced = pending.pop()
        if voter.rank == OWN and voter.value not in ("read", None):
            return len(seen), f"the transaction has changed the value: {voter}"
        if voter.vote == "yes" and voter.is_applied and voter.rank < OWN and not voter.has_met_rival:
            return len(seen), f"a voter has lost the commit: {voter}"
        fresh = set(steps(voter, synced, mutant)) - seen
        seen |= fresh
        pending += fresh
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "every commit keeps its value"))
