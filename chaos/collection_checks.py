"""Records of the collection workloads (list-append, queue and set), and their checks.

The checks are pure functions of the records, so alarms.py can run falsified records through them.
"""

import bisect
import collections
import graphlib
import math

from chaos.client import OK, UNCERTAIN

DELETED = "(deleted)"  # The history treats DEL as the last append to a list.
PAGES_SHOWN = 20  # Per node, in the report of a failure.

# One transaction on the lists. `answered` is infinite if the outcome is uncertain.
#   appends  [(list, element, the new length or None if it is unknown)]
#   reads    [(list, its length or infinity if it was deleted, its last elements)]
ListTransaction = collections.namedtuple("ListTransaction", "invoked answered appends reads")


def list_contents(history, finding):
    """Return {(list, element): position from 1}, and report the replies that contradict each other."""
    sent = {(name, element) for transaction in history for name, element, _ in transaction.appends}
    elements, positions = {}, {}
    first = {}  # The transaction that first showed each (list, element).
    for transaction in history:
        seen = [append for append in transaction.appends if append[2] is not None]
        for name, length, tail in transaction.reads:
            seen += [(name, element, length - back) for back, element in enumerate(reversed(tail))]
        for name, element, position in seen:
            now = transaction.invoked
            first.setdefault((name, element), now)
            if (name, element) not in sent:
                finding.object(f"{name} holds {element}, which was refused or never appended", now)
            elif (other := elements.setdefault((name, position), element)) != element:
                finding.object(f"position {position} of {name} held {other} and {element}", first[name, other], now)
            elif (other := positions.setdefault((name, element), position)) != position:
                finding.object(f"{name} held {element} at {other} and at {position}", first[name, element], now)
    for (name, element), position in positions.items():
        if position > positions.get((name, DELETED), math.inf):
            finding.object(
                f"{name} was deleted without {element}, which it held at {position}",
                first[name, element],
                first[name, DELETED],
            )
    return positions


def add_list_order(graph, history, positions):
    """Order the accesses to each list: the append of element n, the reads of length n, and so on."""
    steps = collections.defaultdict(lambda: collections.defaultdict(list))
    for number, transaction in enumerate(history):
        for name, element, _ in transaction.appends:
            if (name, element) in positions:
                steps[name][positions[name, element], "append"].append(number)
        for name, length, _ in transaction.reads:
            steps[name][length, "read"].append(number)
    for name, groups in steps.items():
        ordered = sorted(groups)
        for earlier, later in zip(ordered, ordered[1:]):
            between = f"{name} after the {earlier[1]} at {earlier[0]}"
            graph.add(between, *groups[earlier])
            for number in groups[later]:
                graph.add(number, between)


def add_real_time_order(graph, history):
    """Order each transaction after those that were answered before it began, with O(n) edges."""
    ends = sorted((transaction.answered, number) for number, transaction in enumerate(history))
    for index, (_, number) in enumerate(ends):
        graph.add(("time", index), number, ("time", index - 1))
    for number, transaction in enumerate(history):
        graph.add(number, ("time", bisect.bisect_left(ends, (transaction.invoked,)) - 1))


def check_list_history(history, finding):
    """The history must be strictly serializable.

    Unique elements reveal the order of the appends to each list, so the history is valid if its
    dependencies and the real-time order form no cycle (Kingsbury and Alvaro, "Elle", 2020)."""
    finding.looked += len(history)
    graph = graphlib.TopologicalSorter()
    add_list_order(graph, history, list_contents(history, finding))
    add_real_time_order(graph, history)
    try:
        graph.prepare()
    except graphlib.CycleError as error:
        cycle = [history[step] for step in error.args[1][1:] if isinstance(step, int)]
        finding.object(
            "these transactions on lists form a cycle, so they cannot have run one at a time",
            *(one.invoked for one in cycle),
        )


class Queue:
    """What the producers and consumers of the queue have observed."""

    def __init__(self):
        self.pushed = {}  # Element -> the outcome of its push.
        self.popped = []  # The replies of BRPOP.
        self.moved = []  # (destination, element) for each reply of BLMOVE.
        self.uncertain = []  # The times of the uncertain calls of BRPOP. Each may have taken one element.
        self.times = collections.defaultdict(list)  # When each element's push and its deliveries were sent.
        self.stored = []  # (key, element) for all lists of the workload after the run.


def check_queue(queue, finding):
    """Each element must be delivered at most once, and none may be lost."""
    finding.looked += len(queue.popped) + len(queue.moved)
    found = collections.Counter(queue.popped + [element for _, element in queue.stored])
    delivered = collections.Counter(queue.popped + [element for _, element in queue.moved])
    for element, times in (found | delivered).items():
        if times > 1:
            finding.object(f"{element} was delivered or stored {times} times", *queue.times[element])
        if queue.pushed.get(element) not in (OK, UNCERTAIN):
            finding.object(f"{element} appeared, but was refused, deleted or never pushed", *queue.times[element])
    for destination, element in set(queue.moved) - set(queue.stored):
        finding.object(f"BLMOVE returned {element}, which is not in {destination}", *queue.times[element])
    lost = [element for element, outcome in queue.pushed.items() if outcome == OK and element not in found]
    # Excuse: In a chaos test, each `BRPOP` with an unknown outcome may have taken one element.
    if len(lost) > len(queue.uncertain):
        finding.object(
            f"{len(lost)} elements are lost, but only {len(queue.uncertain)} pops were uncertain: {lost[:10]}",
            *queue.times[lost[0]],
        )


def check_sets(places, contents, finding, changed=None, reads=()):
    """Each member must be in one of its allowed places.

    `places` maps a member to a set of keys, in which None stands for no key. `contents` maps each
    key to its members. `changed` and `reads` give the times of each member's last change and of the reads."""
    finding.looked += len(places)
    found = collections.defaultdict(list)
    for key, members in contents.items():
        for member in members:
            found[member].append(key)
    for member in places.keys() | found.keys():
        keys, allowed = found[member] or [None], places.get(member, {None})
        if len(keys) > 1 or keys[0] not in allowed:
            finding.object(
                f"{member} is in {keys}, but must be in one of {allowed}", (changed or {}).get(member), *reads
            )


def check_no_pages(stored, finding):
    """No node may store a page after all collections were deleted. `stored` is {node: descriptions of pages}."""
    for node, pages in stored.items():
        if pages:
            finding.object(f"{node} still stores {len(pages)} pages: {'; '.join(pages[:PAGES_SHOWN])}")
