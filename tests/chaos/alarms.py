"""Negative tests for the checkers: each function injects a violation that a checker must detect.

A violation is injected into the records of a real run by changing one reply among thousands, so it
is as hard to find as a real bug. A function marked @lie returns True if the checker detected it.
"""

import copy
import math
import os
import types

from chaos.audit import (
    check_linearizable,
    check_phases,
    disagreement,
    judge_causal,
    judge_counter,
    judge_member,
)
from chaos.client import OK, REFUSED, Operation
from chaos.collection_checks import ListTransaction, check_list_history, check_no_pages, check_queue, check_sets
from chaos.errors import check_errors
from chaos.finding import Finding
from chaos.records import Members
from chaos.regional import Request, check_elements, check_total
from chaos.transactions import check_holds, check_ids, check_totals

LIES = []


def lie(function):
    LIES.append(function)
    return function


class Evidence:
    """The records of a run, into which violations are injected."""

    def __init__(self, run):
        self.chaos = run.chaos
        self.load = run.load
        self.checker = run.audit.checker
        self.pages = run.audit.pages
        self.rows = run.load.rows()

    def history_is_refused(self, histories):
        finding = Finding("")
        path = os.path.join(self.chaos.cluster.directory, "lie")
        check_linearizable(histories, self.checker, path, finding)
        return any("is not linearizable" in message and message.times for message in finding.objections)

    def histories(self):
        return copy.deepcopy(self.load.registers.histories)

    def members(self, state):
        """Return (Members, key) for a set member in the given state."""
        return next(
            (client.members, key)
            for client in self.load.clients
            for key, value in client.members.states.items()
            if value[0] == state
        )


def sure_sets(operations):
    """Return the completed SETs of a history that overlap no other write, in order."""
    done = sorted((op for op in operations if op[0] == "set" and op[5] == "done"), key=lambda op: op[3])
    others = [op for op in operations if op[0] != "get" and op[5] != "refused"]
    return [
        op
        for op in done
        if not any(
            other is not op and other[3] < op[4] and (other[4] > op[3] or other[5] == "unknown") for other in others
        )
    ]


def two_sure_sets(histories):
    """Return (operations, earlier, later) for a history with two SETs that overlap no other write."""
    for operations in histories.values():
        sets = sure_sets(operations)
        if len(sets) >= 2:
            return operations, sets[0], sets[1]
    raise LookupError("no register has two SETs without a concurrent write")


@lie
def a_stale_read_is_inserted(evidence):
    """A read after a SET returns the previous value."""
    histories = evidence.histories()
    operations, earlier, later = two_sure_sets(histories)
    operations.append(["get", 0, earlier[1], later[4] + 1, later[4] + 2, "done", 999])
    return evidence.history_is_refused(histories)


@lie
def an_acknowledged_set_never_happened(evidence):
    """A read after an acknowledged set finds nothing."""
    histories = evidence.histories()
    operations, _, later = two_sure_sets(histories)
    operations.append(["get", 0, 0, later[4] + 1, later[4] + 2, "done", 999])
    return evidence.history_is_refused(histories)


@lie
def a_read_returns_an_unwritten_value(evidence):
    """A read returns a value that no SET wrote."""
    histories = evidence.histories()
    operation = next(
        op for ops in histories.values() for op in ops if op[0] == "get" and op[5] == "done" and op[2] != 0
    )
    operation[2] = 10**12
    return evidence.history_is_refused(histories)


@lie
def a_refused_set_is_read(evidence):
    """A read returns the value of a refused SET."""
    histories = evidence.histories()
    for operations in histories.values():
        read = {op[2] for op in operations if op[0] == "get" and op[5] == "done"}
        for operation in operations:
            if operation[0] == "set" and operation[5] == "done" and operation[1] in read:
                operation[4:6] = [0, "refused"]
                return evidence.history_is_refused(histories)
    raise LookupError("no set was read")


@lie
def an_acknowledged_member_is_lost(evidence):
    """A key is missing although its SET was acknowledged."""
    members, key = evidence.members(Members.PRESENT)
    lost, returned = Finding(""), Finding("")
    judge_member(members, key, None, "(injected)", lost, returned)
    return not lost.is_passed()


@lie
def a_deleted_member_returns(evidence):
    """A key exists although its DEL was acknowledged."""
    members, key = evidence.members(Members.ABSENT)
    lost, returned = Finding(""), Finding("")
    judge_member(members, key, key, "(injected)", lost, returned)
    return not returned.is_passed()


@lie
def a_member_holds_the_value_of_another(evidence):
    """A key holds the value of another key."""
    members, key = evidence.members(Members.PRESENT)
    lost, returned = Finding(""), Finding("")
    judge_member(members, key, key + "0", "(injected)", lost, returned)
    return not lost.is_passed()


@lie
def an_acknowledged_causal_update_is_lost(evidence):
    """One acknowledged element is in no sibling."""
    causal = evidence.load.causal
    key, elements = next((key, elements) for key, elements in causal.acknowledged.items() if elements)
    finding = Finding("")
    judge_causal(causal, key, set(sorted(elements)[1:]), "(injected)", finding)
    return not finding.is_passed()


@lie
def an_increment_is_lost_or_counts_twice(evidence):
    """A counter is one below the acknowledged total, or one above the possible total."""
    counter = next(counter for counter in evidence.load.counters if counter.acknowledged)
    findings = [Finding(""), Finding("")]
    judge_counter(counter, counter.acknowledged - 1, "(injected)", findings[0])
    judge_counter(counter, counter.acknowledged + counter.unknown + 1, "(injected)", findings[1])
    return not any(finding.is_passed() for finding in findings)


@lie
def a_session_goes_backwards(evidence):
    """A read shows less than was acknowledged before it."""
    sequence = next(
        client.sequence
        for client in evidence.load.clients
        if client.sequence.acknowledged > 1 and client.sequence.acknowledged - 1 not in client.sequence.unknown
    )
    return sequence.problem(sequence.acknowledged - 1, sequence.acknowledged, "(injected)") is not None


@lie
def a_replica_holds_another_dot(_):
    """RF.EXPLAIN shows one replica with a different version, or without a response."""
    held = [(b"0a:1", b"string")]
    return (
        disagreement({"n1": held, "n2": held, "n3": held}) is None
        and disagreement({"n1": held, "n2": [(b"0a:2", b"string")], "n3": held}) is not None
        and disagreement({"n1": held, "n2": held, "n3": None}) is not None
    )


@lie
def a_node_with_a_quorum_did_not_write(evidence):
    """A node with a quorum completes no write during a phase."""
    phase = next(phase for phase in evidence.chaos.phases if phase.serves)
    rows = [row[:4] + (REFUSED,) if row[2] == phase.serves[0] and row[3] else row for row in evidence.rows]
    finding = Finding("")
    check_phases(evidence.chaos, rows, finding)
    return not finding.is_passed()


@lie
def a_node_without_a_quorum_acknowledged(evidence):
    """One request to an isolated node was answered with success."""
    phase = next(phase for phase in evidence.chaos.phases if phase.refuses)
    middle = (phase.applied + phase.end) // 2
    finding = Finding("")
    check_phases(evidence.chaos, [*evidence.rows, (middle, middle + 1, phase.refuses[0], True, OK)], finding)
    return any("has no quorum" in message for message in finding.objections)


@lie
def a_healthy_node_refused_a_request(evidence):
    """One request failed at a node with a quorum, while only another node was isolated."""
    phase = next(phase for phase in evidence.chaos.phases if phase.refuses)
    middle = (phase.applied + phase.end) // 2
    finding = Finding("")
    session = types.SimpleNamespace(
        rows=[(middle, middle + 1, phase.serves[0], True, REFUSED)],
        operations=[Operation(middle, middle + 1, "a node", REFUSED, "SET k v", "TRYAGAIN")],
    )
    check_errors(evidence.chaos.phases, evidence.chaos.failure_domains(3), [session], finding)
    return bool(finding.objections)


def is_rejected(check, records):
    finding = Finding("")
    check(records, finding)
    return bool(finding.objections)


@lie
def the_lock_has_two_holders(evidence):
    """A second client acquires the lock before its release."""
    holds = evidence.load.transactions.holds
    return is_rejected(check_holds, [*holds, (holds[0][1] - 1, holds[0][1] + 1, -1)])


@lie
def an_id_is_returned_twice(evidence):
    """Two calls of INCR return the same number."""
    ids = evidence.load.transactions.ids
    return is_rejected(check_ids, [*ids, ids[0]])


@lie
def a_transfer_is_half_visible(evidence):
    """An MGET shows one side of a transfer."""
    return is_rejected(check_totals, [*evidence.load.transactions.totals, (1, "n1", 0)])


def list_history_with(evidence, *transactions):
    return [*evidence.load.collections.history, *transactions]


def an_append(evidence):
    """Return an acknowledged transaction and its append, which is not the first of its list."""
    return next(
        (one, append)
        for one in evidence.load.collections.history
        for append in one.appends
        if append[2] is not None and append[2] > 1
    )


@lie
def a_list_read_is_stale(evidence):
    """A read misses an append that was acknowledged before the read began."""
    one, (name, _, length) = an_append(evidence)
    stale = ListTransaction(one.answered + 1, one.answered + 2, [], [(name, length - 1, [])])
    return is_rejected(check_list_history, list_history_with(evidence, stale))


@lie
def an_append_is_overwritten(evidence):
    """Two appends return the same length."""
    one, (name, _, length) = an_append(evidence)
    return is_rejected(check_list_history, list_history_with(evidence, one._replace(appends=[(name, "x", length)])))


@lie
def two_transactions_miss_each_other(evidence):
    """Each of two concurrent transactions appends to the list that the other reads as empty."""
    return is_rejected(
        check_list_history,
        list_history_with(
            evidence,
            ListTransaction(0, 1, [("x", "1", 1)], [("y", 0, [])]),
            ListTransaction(0, math.inf, [("y", "2", 1)], [("x", 0, [])]),
        ),
    )


@lie
def an_element_is_delivered_twice(evidence):
    """BRPOP returns an element that BLMOVE has returned."""
    queue = copy.deepcopy(evidence.load.collections.queue)
    queue.popped.append(queue.moved[0][1])
    return is_rejected(check_queue, queue)


@lie
def a_queue_loses_elements(evidence):
    """More acknowledged elements are missing than uncertain pops can explain."""
    queue = copy.deepcopy(evidence.load.collections.queue)
    queue.pushed.update({f"lost-{number}": OK for number in range(len(queue.uncertain) + 1)})
    return is_rejected(check_queue, queue)


@lie
def a_set_loses_a_member(evidence):
    """One acknowledged member is in neither set."""
    records = evidence.load.collections
    places = records.places()
    contents = {key: [member for member in places if next(iter(places[member])) == key] for key in records.set_keys}
    lost = next(member for member in places if None not in places[member])
    contents[next(iter(places[lost]))].remove(lost)
    return is_rejected(lambda found, finding: check_sets(places, found, finding), contents)


@lie
def pages_are_not_collected(evidence):
    """The nodes store as many pages after the last DEL as before it."""
    return is_rejected(check_no_pages, evidence.pages)


def regional_read_is_rejected(removals, region, shown):
    """Judge a read that follows the acknowledged add of x in the region eu."""
    return is_rejected(
        lambda read, finding: check_elements({"x": Request("eu", 1, 2, 1)}, removals, [read], (), finding),
        Request(region, 5, 6, shown),
    )


@lie
def a_regional_write_is_missed(_):
    """An element is missing in its own region and at the end, where another region may miss it."""
    return [regional_read_is_rejected({}, region, set()) for region in ("eu", None, "us")] == [True, True, False]


@lie
def a_removed_element_returns(_):
    """An element is shown after its removal, in that region and at the end."""
    removals = {"x": [Request("us", 3, 4, 1)]}
    return [regional_read_is_rejected(removals, region, {"x"}) for region in ("us", None, "eu")] == [True, True, False]


@lie
def a_regional_increment_is_miscounted(_):
    """The final total of one increment is 0 or 2."""
    return [
        is_rejected(
            lambda read, finding: check_total([Request("eu", 1, 2, 1)], [read], (), finding), Request(None, 3, 4, total)
        )
        for total in (0, 1, 2)
    ] == [True, False, True]


def inject_all(run):
    """Inject every violation. Return (number detected, number injected, messages about the rest).

    The run must include a phase in which some node had no quorum."""
    evidence = Evidence(run)
    detected, missed = 0, []
    for one in LIES:
        try:
            is_found = one(evidence)
        except LookupError as nothing:
            missed.append(f"{one.__name__} could not be injected: {nothing}")
            continue
        except StopIteration:
            missed.append(f"{one.__name__} could not be injected: the run has no suitable record")
            continue
        if is_found:
            detected += 1
        else:
            missed.append(f"{one.__name__} was not detected: {one.__doc__}")
    return detected, len(LIES), missed
