"""The clients of the collection workloads: list-append, a queue and two sets.

Elements are padded, so a collection of a few dozen elements spans many pages. Every request goes to
a random node. An error that reports corruption fails the run. collection_checks.py has the checks.
"""

import itertools
import math
import random
import threading

from chaos.client import OK, REFUSED, UNCERTAIN, UNREACHED
from chaos.collection_checks import DELETED, ListTransaction, Queue, check_sets
from chaos.finding import Finding
from chaos.support.checks import Failed, shown
from chaos.support.resp import Error

ELEMENT_SIZE = 900  # Four elements fill a page.
LISTS = 2  # The lists that are in use at a time.
LIST_LENGTH_MIN, LIST_LENGTH_MAX = 12, 60
BATCH = 24  # The elements of one push to the queue.
BLOCK_S = 0.5
MEMBERS_PER_CLIENT = 20
PACE_S = 0.01
BACK_OFF_S = 0.05


def padded(element):
    return f"{element} ".encode().ljust(ELEMENT_SIZE, element[-1].encode())


def unpadded(value):
    """Return the element in a reply. Raise Failed if its padding is damaged."""
    element = value.partition(b" ")[0].decode(errors="replace")
    if not element or padded(element) != value:
        raise Failed(f"a collection returned an element that nobody wrote: {shown(value)}")
    return element


def names_of(name):
    """Return the two keys between which RENAME moves a list. At most one of them exists."""
    return f"{name}:a", f"{name}:b"


class CollectionClient(threading.Thread):
    """A thread that calls step() until the load stops."""

    pace_s = PACE_S

    def __init__(self, load, records, number):
        super().__init__(daemon=True)
        self.load, self.records, self.number = load, records, number
        self.random = random.Random(f"{load.seed}-{number}")
        self.session = load.new_session()
        self.elements = (f"{number}-{index}" for index in itertools.count())
        self.failure = None

    def run(self):
        try:
            while not self.load.stopping.wait(self.pace_s * self.load.slowdown):
                self.step()
            self.finish()
        except Exception as failure:
            self.failure = Failed(f"{type(self).__name__} {self.number}: {failure!r}")
        finally:
            self.session.close()

    def step(self):
        raise NotImplementedError

    def finish(self):
        """Give an outcome to the requests that the steps have left in flight."""

    def send(self, *commands):
        """Send one command alone, or several in MULTI. Return (outcome, replies, invoked ns)."""
        is_multi = len(commands) > 1
        outcome, reply, invoked = self.session.request_all(
            self.load.random_member(self.random),
            True,
            [("MULTI",), *commands, ("EXEC",)] if is_multi else commands,
        )
        replies = reply if is_multi and outcome == OK else [reply]
        for one in replies:
            if isinstance(one, Error) and ("corrupt" in one or (outcome == OK and "no such key" not in one)):
                raise Failed(f"unexpected error reply to {shown(commands)}: {one}")
        if outcome in (REFUSED, UNREACHED):
            self.load.stopping.wait(BACK_OFF_S)
        return outcome, replies, invoked


class ListClient(CollectionClient):
    """Appends to lists, reads, renames and deletes them. RPUSHX never revives a deleted list."""

    def step(self):
        lists = list(self.records.lists)
        self.random.shuffle(lists)
        dice = self.random.random()
        if len(lists) < LISTS:
            self.create()
        elif dice < 0.45:
            self.transact(lists[:2], [self.random.random() < 0.6 for _ in range(2)])
        elif dice < 0.65:
            self.append_alone(lists[0])
        elif dice < 0.9:
            self.read_alone(lists[0])
        else:
            keys = self.random.sample(names_of(lists[0]), 2)
            self.send(("RENAME", *keys), ("EXISTS", *keys))

    def record(self, outcome, invoked, appends, reads=()):
        if outcome in (OK, UNCERTAIN):
            answered = self.session.answered if outcome == OK else math.inf
            self.records.history.append(ListTransaction(invoked, answered, appends, reads))

    def create(self):
        name = f"{self.records.prefix}list:{next(self.elements)}"
        elements = list(itertools.islice(self.elements, LIST_LENGTH_MIN))
        self.records.all_lists.append(name)
        outcome, _, invoked = self.send(("RPUSH", names_of(name)[0], *map(padded, elements)))
        # A transaction of the history appends to a list at most once.
        for position, element in enumerate(elements, 1):
            self.record(outcome, invoked, [(name, element, position if outcome == OK else None)])
        if outcome == OK:
            self.records.lists.add(name)

    def transact(self, names, are_appends):
        """Append to or read each list, in one transaction."""
        element = next(self.elements)
        outcome, replies, invoked = self.send(
            *(
                ("RPUSHX", key, padded(element)) if is_append else ("LRANGE", key, 0, -1)
                for name, is_append in zip(names, are_appends)
                for key in names_of(name)
            )
        )
        if outcome != OK:
            self.record(outcome, invoked, [(name, element, None) for name in itertools.compress(names, are_appends)])
            return
        appends, reads = [], []
        for name, is_append, first, second in zip(names, are_appends, replies[::2], replies[1::2]):
            if first and second:
                raise Failed(f"both names of {name} exist")
            if not first and not second:
                reads.append((name, math.inf, []))
            elif is_append:
                appends.append((name, element, first + second))
            else:
                reads.append((name, len(first + second), list(map(unpadded, first + second))))
        self.record(outcome, invoked, appends, reads)
        for name, _, length in appends:
            if length >= LIST_LENGTH_MAX:
                self.delete(name)

    def append_alone(self, name):
        element = next(self.elements)
        outcome, (length,), invoked = self.send(("RPUSHX", self.random.choice(names_of(name)), padded(element)))
        if outcome != OK or length > 0:
            self.record(outcome, invoked, [(name, element, length if outcome == OK else None)])

    def read_alone(self, name):
        outcome, (values,), invoked = self.send(("LRANGE", self.random.choice(names_of(name)), 0, -1))
        if outcome == OK and values:
            self.record(outcome, invoked, [], [(name, len(values), list(map(unpadded, values)))])

    def delete(self, name):
        self.records.lists.discard(name)
        self.records.deleted.add(name)
        keys = names_of(name)
        outcome, replies, invoked = self.send(("LLEN", keys[0]), ("LLEN", keys[1]), ("DEL", *keys))
        if outcome == OK and replies[2] > 0:
            self.record(outcome, invoked, [(name, DELETED, replies[0] + replies[1] + 1)])


class Producer(CollectionClient):
    """Fills the queue in batches whenever it is short, so that consumers also block."""

    def step(self):
        key, pushed = self.records.queue_key, self.records.queue.pushed
        outcome, (length,), _ = self.send(("LLEN", key))
        if outcome != OK or length > self.random.choice((0, 0, 0, BATCH)):
            self.load.stopping.wait(5 * PACE_S)
            return
        elements = list(itertools.islice(self.elements, BATCH))
        staging = f"{key}:{elements[0]}" if self.random.random() < 0.4 else None
        outcome, _, invoked = self.send(("LPUSH", staging or key, *map(padded, elements)))
        for element in elements:
            self.records.queue.times[element].append(invoked)
        if staging:
            self.records.queue_keys.append(staging)
        if staging and outcome == OK and self.finds_target(staging, key):
            outcome = REFUSED if self.send(("DEL", staging))[0] == OK else UNCERTAIN
        pushed.update(dict.fromkeys(elements, outcome))

    def finds_target(self, staging, key):
        """Rename `staging` to `key`. Return True if that was refused because `key` exists."""
        try:
            return self.send(("RENAMENX", staging, key))[:2] == (OK, [0])
        except Failed as failure:
            if "no such key" not in str(failure):
                raise
            return False  # The audit reports the elements as lost, unless an application has flushed them.


class Consumer(CollectionClient):
    """Takes elements with BRPOP, or with BLMOVE to a list of its own."""

    def __init__(self, load, records, number):
        super().__init__(load, records, number)
        self.destination = f"{records.queue_key}:taken:{number}"
        records.queue_keys.append(self.destination)

    def step(self):
        key, queue = self.records.queue_key, self.records.queue
        if self.random.random() < 0.6:
            outcome, (value,), invoked = self.send(("BLMOVE", key, self.destination, "RIGHT", "LEFT", BLOCK_S))
            if outcome == OK and value:
                queue.moved.append((self.destination, unpadded(value)))
                queue.times[unpadded(value)].append(invoked)
            return
        outcome, (reply,), invoked = self.send(("BRPOP", key, BLOCK_S))
        if outcome == OK and reply:
            queue.popped.append(unpadded(reply[1]))
            queue.times[unpadded(reply[1])].append(invoked)
        elif outcome == UNCERTAIN:
            queue.uncertain.append(invoked)


class SetClient(CollectionClient):
    """Adds, moves and removes its own members of two shared sets, and replaces a set by its copy.

    A member is not changed again after an uncertain request, which may still take effect."""

    def __init__(self, load, records, number):
        super().__init__(load, records, number)
        self.places = {}  # See check_sets.
        self.present = {}  # Member -> its key, if that is certain.

    def step(self):
        keys, dice = self.records.set_keys, self.random.random()
        if dice < 0.04:
            key, copy = self.random.choice(keys), self.records.copy_key
            self.send(("COPY", key, copy), ("DEL", key), ("RENAME", copy, key))
        elif dice < 0.2:
            self.read()
        elif len(self.present) < MEMBERS_PER_CLIENT:
            member, key = next(self.elements), self.random.choice(keys)
            self.change(member, key, ("SADD", key, padded(member)))
        else:
            member, key = self.random.choice(list(self.present.items()))
            other = keys[key == keys[0]]
            if dice < 0.6:
                self.change(member, other, ("SMOVE", key, other, padded(member)))
            else:
                self.change(member, None, ("SREM", key, padded(member)))

    def change(self, member, target, command):
        outcome, (changed,), invoked = self.send(command)
        if outcome not in (OK, UNCERTAIN):
            return
        source = self.present.pop(member, None)
        previous = self.records.changed.get(member)
        self.records.changed[member] = invoked
        self.places[member] = {target} if outcome == OK else {source, target}
        if outcome == OK and changed != 1:
            self.records.set_finding.object(
                f"{command[0]} of {member} in {source} returned {changed}", previous, invoked
            )
        if outcome == OK and target is not None:
            self.present[member] = target

    def read(self):
        keys = self.records.set_keys
        outcome, replies, invoked = self.send(*(("SMEMBERS", key) for key in keys))
        if outcome == OK:
            own = f"{self.number}-"
            check_sets(
                self.places,
                {
                    key: [member for member in map(unpadded, values) if member.startswith(own)]
                    for key, values in zip(keys, replies)
                },
                self.records.set_finding,
                self.records.changed,
                [invoked],
            )


class Collections:
    """The clients of the three workloads, and what they have observed."""

    ROLES = [ListClient] * 3 + [Producer] + [Consumer] * 3 + [SetClient] * 2

    def __init__(self, load, first_number):
        self.prefix = prefix = load.prefix
        self.lists = set()  # The lists that are in use.
        self.deleted = set()  # The lists for which a DEL was sent.
        self.all_lists = []
        self.history = []
        self.queue = Queue()
        self.queue_key = f"{prefix}queue"
        self.queue_keys = [self.queue_key]
        self.set_keys = (f"{prefix}set:a", f"{prefix}set:b")
        self.changed = {}  # When the last change of each set member was sent.
        self.copy_key = f"{prefix}set:copy"
        self.set_finding = Finding("no set lost a member or regained a removed one (during the run, every node)")
        self.clients = [role(load, self, first_number + index) for index, role in enumerate(self.ROLES)]

    def places(self):
        """Return the allowed places of all set members (see check_sets)."""
        return {
            member: places
            for client in self.clients
            if isinstance(client, SetClient)
            for member, places in client.places.items()
        }

    def keys(self):
        """Return all keys that the workloads may have written."""
        return [
            *(key for name in self.all_lists for key in names_of(name)),
            *self.queue_keys,
            *self.set_keys,
            self.copy_key,
        ]
