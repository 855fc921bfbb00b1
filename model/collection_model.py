#!/usr/bin/env python3
"""Randomised model of the storage rules of collections (docs/internals/collections.md).

The model stands on what txn_model.py provides: a commit is atomic, and succeeds only if all records that it read are
current. A program executes on one replica's copies, which may be stale. Even a quorum read may return the previous
version, because a commit may follow at once.

A collection is a tree. Its root is in the key's record, the head, and its other nodes are pages. Mutants are in brackets.
  1. Every change writes the head, increments its change counter, and writes each page on the path with that counter
     (path_not_written). A reference to a page holds the page's number and counter. The server may keep a small change
     as a patch in the reference instead. That is a part of the parent's contents, so the model leaves it out.
  2. A page is used without validation if it has the counter of its reference (counter_unchecked). Otherwise it is read
     from a quorum. If it still differs, it is validated with the head before corruption is reported (mismatch_trusted).
  3. The pages carry an id that is never used again (id_reused), and that only one head has (copy_shares_pages). A
     change deletes the pages that it removes (empty_page_kept), and the descriptor with the last page.
  4. The descriptor names the key of the head. RENAME rewrites it (rename_keeps_descriptor).
  5. DEL, SET, expiry and FLUSHALL replace only the head.
  6. The collector reads a descriptor, finds no head with its id in the key that it names, and deletes the descriptor if it
     is unchanged (descriptor_unvalidated). Another value in the key is confirmed by a linearizable GET, which cannot starve
     on a busy key (head_not_confirmed). An absent key is validated (head_unvalidated) and deleted, because a replica may
     still hold an expired head (expired_head_kept). The collector waits for a value that a clock jump hides (jump_ignored).
  7. The collector deletes the pages that it has seen before a transaction found their descriptor absent
     (absence_unvalidated). These deletes are *direct writes*, which take no locks. It looks for
     pages and not only for descriptors (only_descriptors), because it may crash at any step.
  8. A transaction may store the pages of an id that it has created (old_pages_direct) by direct writes too. It first
     locks the descriptor, which keeps the collector away (upload_unguarded), and commits only after
     all these writes. If it aborts, the pages are garbage.

Checked: every reply is that of a plain list at the commit, and is never a corruption error; every stored head has all
its pages; a key that a clock jump hid comes back; once the collector has run, no other page is left.

Usage: collection_model.py [RUNS [FIRST-SEED]], or --mutants to check that every mutant is caught.
"""
import collections
import itertools
import random
import sys

import seeds

NAMES = ("a", "b")
REPLICAS = range(3)
FANOUT = 2  # elements per leaf, and leaves per inner page
DESCRIPTOR = 0
MUTANTS = set()

# `root` holds elements if `id` is None, and otherwise references to inner pages, which refer to leaves.
Head = collections.namedtuple("Head", "id counter pages_count root")
Page = collections.namedtuple("Page", "counter items")
Reference = collections.namedtuple("Reference", "number counter")


class Violation(Exception):
    pass


class Corrupt(Exception):
    pass


class World:
    """The committed versions of all records, how far each replica has caught up, and the expected contents."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.history = collections.defaultdict(lambda: [None])
        self.held = [collections.Counter() for _ in REPLICAS]  # by key: an index into its history
        self.expired = {}  # name -> "jump" while a clock jump hides the key, or "due"
        self.expected = {}  # name -> a tuple of elements, or a string
        self.locks = set()  # the descriptors that are locked
        self.serial = itertools.count(1)

    def current(self, key):
        return len(self.history[key]) - 1

    def stored(self, key):
        return self.history[key][-1]

    def shown(self, key, index):
        """Return the value of a version, and its stamp. All absent keys have the same stamp."""
        value = None if index == self.current(key) and key in self.expired else self.history[key][index]
        return value, None if value is None else index

    def visible(self, name):
        return None if name in self.expired else self.expected.get(name)

    def write(self, key, value):
        if key in self.expired:  # the stale copies of this version have expired too
            self.history[key][-1] = None
            del self.expired[key]
        self.history[key].append(value)
        for held in self.held:
            if self.random.random() < 0.6:
                held[key] = self.current(key)

    def replace(self, name, value):
        self.write(name, value)
        self.expected[name] = value

    def pages(self):
        return {key for key in self.history if key not in NAMES and self.stored(key) is not None}


class Transaction:
    """One attempt on one replica. Every method that reads is a generator, so that other work can come in between."""

    def __init__(self, world, replica):
        self.world, self.held = world, world.held[replica]
        self.loaded, self.validated, self.writes = {}, set(), {}
        self.created, self.guards = [], set()

    def peek(self, key, latest=False):
        if key not in self.writes and (latest or key not in self.loaded):
            yield
            if latest:
                unresolved = self.world.random.random() < 0.2
                self.held[key] = max(self.held[key], self.world.current(key) - unresolved)
            self.loaded[key] = self.world.shown(key, self.held[key])
        return self.writes[key] if key in self.writes else self.loaded[key][0]

    def get(self, key, latest=False):
        if key not in self.writes:
            self.validated.add(key)
        return (yield from self.peek(key, latest))

    def upload(self):
        """Store the pages by direct writes (rule 8)."""
        pages = [key for key in self.writes if key not in NAMES and key[1] != DESCRIPTOR]
        if "upload_unguarded" not in MUTANTS:
            self.guards = {(id, DESCRIPTOR) for id in self.created}
            self.world.locks |= self.guards
        for key in pages:
            if key[0] in self.created or "old_pages_direct" in MUTANTS:
                yield
                self.world.write(key, self.writes.pop(key))

    def commit(self):
        world = self.world
        is_aborted = not self.guards <= world.locks or self.validated & world.locks
        world.locks -= self.guards
        if is_aborted:
            return False
        stale = [key for key in self.validated if world.shown(key, world.current(key))[1] != self.loaded[key][1]]
        for key in stale:
            self.held[key] = world.current(key)
        for key, value in () if stale else self.writes.items():
            world.write(key, value)
        return not stale


class Tree:
    """A list that one command has opened."""

    def __init__(self, txn, name, head):
        self.txn, self.name = txn, name
        self.id, counter, self.pages_count, self.root = head or Head(None, 0, 0, ())
        self.counter = counter + 1

    def load(self, reference):
        key = (self.id, reference.number)
        for latest in (False, True):
            page = yield from self.txn.peek(key, latest)
            if page and (page.counter == reference.counter or "counter_unchecked" in MUTANTS):
                return page.items
        if "mismatch_trusted" not in MUTANTS:
            yield from self.txn.get(key)
        raise Corrupt

    def store(self, items, old=None):
        """Write a page, or delete it if it is empty. Return a tuple of the references to it."""
        self.pages_count += old is None
        number = old.number if old else self.pages_count
        counter = old.counter if old and "path_not_written" in MUTANTS else self.counter
        if items or "empty_page_kept" not in MUTANTS:
            self.txn.writes[self.id, number] = Page(counter, items) if items else None
        return (Reference(number, counter),) if items else ()

    def read(self, items):
        elements = ()
        for item in items:
            elements += (yield from self.read((yield from self.load(item)))) if isinstance(item, Reference) else (item,)
        return elements

    def push(self, element):
        if self.id is None and len(self.root) == FANOUT:
            self.id = self.name if "id_reused" in MUTANTS else next(self.txn.world.serial)
            self.txn.writes[self.id, DESCRIPTOR] = self.name
            self.txn.created.append(self.id)
            self.root = self.store(self.store(self.root))
        self.root = yield from self.append(self.root, element)

    def append(self, items, element):
        """Return `items` with the element added below the last one. A page that overflows gets a new sibling."""
        if not items or not isinstance(items[-1], Reference):
            return items + (element,)
        below = yield from self.append((yield from self.load(items[-1])), element)
        return (
            items[:-1] + self.store(below[:FANOUT], items[-1]) + (self.store(below[FANOUT:]) if below[FANOUT:] else ())
        )

    def remove_first(self, items):
        if not isinstance(items[0], Reference):
            return items[0], items[1:]
        element, below = yield from self.remove_first((yield from self.load(items[0])))
        return element, self.store(below, items[0]) + items[1:]

    def pop(self):
        element, self.root = yield from self.remove_first(self.root)
        leaves = (yield from self.load(self.root[0])) if self.id is not None and len(self.root) == 1 else ()
        if len(leaves) == 1:
            inner, self.root = self.root[0], (yield from self.load(leaves[0]))
            self.store((), inner)
            self.store((), leaves[0])
            self.txn.writes[self.id, DESCRIPTOR] = None
            self.id, self.pages_count = None, 0
        return element

    def save(self):
        self.txn.writes[self.name] = Head(self.id, self.counter, self.pages_count, self.root) if self.root else None


def execute(txn, command, name, other, element):
    """Run one command on the records, and return its reply."""
    head = yield from txn.get(name)
    if isinstance(head, str):
        return "WRONGTYPE"
    if head is None and command != "push":
        return None
    tree = Tree(txn, name, head)
    if command == "range":
        return (yield from tree.read(tree.root))
    if command == "rename" or command == "copy" and "copy_shares_pages" in MUTANTS:
        txn.writes.update({other: head, name: None} if command == "rename" else {other: head})
        if head.id is not None and command == "rename" and "rename_keeps_descriptor" not in MUTANTS:
            txn.writes[head.id, DESCRIPTOR] = other
        return "OK"
    if command == "copy":
        source, tree = tree, Tree(txn, other, None)
        for copied in (yield from source.read(source.root)):
            yield from tree.push(copied)
    reply = (yield from tree.pop()) if command == "pop" else "OK"
    if command == "push":
        yield from tree.push(element)
    tree.save()
    return reply


def specify(lists, command, name, other, element):
    """Run one command on plain lists, and return its reply."""
    value = lists[name]
    if isinstance(value, str):
        return "WRONGTYPE"
    if command == "range" or value is None and command != "push":
        return value
    lists.update(
        {
            "push": {name: (value or ()) + (element,)},
            "pop": {name: (value or ())[1:] or None},
            "rename": {name: None, other: value},
            "copy": {other: value},
        }[command]
    )
    return value[0] if command == "pop" else "OK"


def client(world):
    """Run a transaction of up to three commands, with a few attempts."""
    choose = world.random
    commands = [
        (
            choose.choices(("push", "pop", "range", "rename", "copy"), (12, 5, 3, 2, 1))[0],
            *choose.sample(NAMES, 2),
            next(world.serial),
        )
        for _ in range(choose.randint(1, 3))
    ]
    replica = choose.choice(REPLICAS)
    for _ in range(4):
        txn, replies = Transaction(world, replica), []
        try:
            for command in commands:
                replies.append((yield from execute(txn, *command)))
        except Corrupt:
            txn.writes, replies = {}, "corrupt"
        if txn.writes and choose.random() < 0.5:
            yield from txn.upload()
        yield
        lists = {name: world.visible(name) for name in NAMES}
        if txn.commit():
            expected = [specify(lists, *command) for command in commands]
            if replies != expected:
                raise Violation("%s returned %s, not %s" % ([c[0] for c in commands], replies, expected))
            world.expected.update({name: lists[name] for name in NAMES if name in txn.writes})
            return


def end_collection(world, replica, id):
    """Delete the descriptor (rule 6). Return true if the descriptor seems to be gone."""
    txn = Transaction(world, replica)
    name = yield from (txn.peek if "descriptor_unvalidated" in MUTANTS else txn.get)((id, DESCRIPTOR), True)
    if name is None:
        return True
    head = yield from txn.peek(name, True)
    hidden = world.expired.get(name) == "jump"
    if head is None and "head_unvalidated" not in MUTANTS:
        yield from txn.get(name)
    elif head is not None and "head_not_confirmed" not in MUTANTS:
        yield
        head = world.shown(name, world.current(name))[0]  # a linearizable GET
        if head is None:
            return False
    if isinstance(head, Head) and head.id == id or hidden and "jump_ignored" not in MUTANTS:
        return False
    txn.writes[id, DESCRIPTOR] = None
    if head is None and not MUTANTS & {"expired_head_kept", "head_unvalidated"}:
        txn.writes[name] = None
    yield
    if not txn.commit():
        return False
    if name in txn.writes:
        if hidden and world.expected.get(name) is not None:
            raise Violation("the collector deleted a key that a clock jump hid")
        world.expected[name] = None
    return True


def collector(world, replica):
    """One pass over a replica's own records."""

    def local():
        return sorted(
            (key for key, index in world.held[replica].items() if key not in NAMES and world.history[key][index]),
            key=str,
        )

    for id in dict.fromkeys(id for id, number in local() if number == DESCRIPTOR or "only_descriptors" not in MUTANTS):
        if not (yield from end_collection(world, replica, id)):
            continue
        yield
        pages = [key for key in local() if key[0] == id and key[1] != DESCRIPTOR]
        txn = Transaction(world, replica)
        if "absence_unvalidated" not in MUTANTS and (yield from txn.get((id, DESCRIPTOR))) is not None:
            continue
        for key in pages if txn.commit() else ():
            yield
            world.write(key, None)


def disturb(world):
    """Replace only the head (rule 5), or advance the clocks."""
    name, event = world.random.choice(NAMES), world.random.choice(
        ("del", "set", "flush", "jump", "due", "clock", "clock")
    )
    if event in ("del", "set", "flush"):
        for name in NAMES if event == "flush" else (name,):
            world.replace(name, "text" if event == "set" else None)
    elif event != "clock" and world.stored(name) is not None:
        world.expired[name] = event
    elif name in world.expired and world.random.random() < 0.7:
        del world.expired[name]  # the clocks are set back before active expiry has deleted the key
    elif name in world.expired:
        world.replace(name, None)


def check_trees(world):
    """Check that every stored head has its whole tree, and return the keys of all pages that are in use."""
    used = set()

    def walk(id, items):
        elements = ()
        for item in items:
            if isinstance(item, Reference):
                page = world.stored((id, item.number))
                if page is None:
                    raise Violation("a page of a live collection is missing")
                used.update({(id, item.number), (id, DESCRIPTOR)})
            elements += walk(id, page.items) if isinstance(item, Reference) else (item,)
        return elements

    for name in NAMES:
        head = world.stored(name)
        if isinstance(head, Head) and walk(head.id, head.root) != world.expected[name]:
            raise Violation("the tree of %s has the wrong elements" % name)
    return used


def simulate(world):
    choose, tasks = world.random, []
    for _ in range(400):
        draw = choose.random()
        if draw < 0.025:
            disturb(world)
        elif draw < 0.035 and tasks:
            tasks.pop(choose.randrange(len(tasks)))  # a crash
        elif draw < 0.045:
            world.locks.clear()  # recovery, which may abort a live transaction
        elif not tasks or draw < 0.2 and len(tasks) < 4:
            tasks.append(collector(world, choose.choice(REPLICAS)) if choose.random() < 0.3 else client(world))
        else:
            task = choose.choice(tasks)
            if next(task, "ended") == "ended":
                tasks.remove(task)
                check_trees(world)
    world.expired.clear()
    world.locks.clear()
    for _ in itertools.chain([None], collector(world, 0)):  # one pass, on a replica that misses nothing
        for key in list(world.history):
            world.held[0][key] = world.current(key)
    if world.pages() != check_trees(world):
        raise Violation("the stored pages are not those of the live collections")


def run(seed):
    try:
        simulate(World(seed))
    except Violation as violation:
        return str(violation)
    return None


CAUGHT_BY = {
    "path_not_written": 1,
    "counter_unchecked": 1,
    "mismatch_trusted": 1,
    "id_reused": 1,
    "copy_shares_pages": 1,
    "empty_page_kept": 37,
    "rename_keeps_descriptor": 1,
    "descriptor_unvalidated": 12,
    "head_unvalidated": 6,
    "head_not_confirmed": 35,
    "expired_head_kept": 6,
    "jump_ignored": 1,
    "absence_unvalidated": 1,
    "only_descriptors": 1,
    "upload_unguarded": 5,
    "old_pages_direct": 1,
}

if __name__ == "__main__":
    sys.exit(seeds.main(run, MUTANTS, CAUGHT_BY))
