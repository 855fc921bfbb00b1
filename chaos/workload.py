"""The client workload: threads that use registers, sets, causal sets, counters and sequences.

A home client uses one node, which makes per-node figures meaningful. A roaming client picks a
random node for each operation, so its session crosses nodes. Each reply is checked immediately
where possible, and the audit judges the problems by the configured consistency.
"""

import itertools
import math
import random
import threading
import time

from chaos.abandon import Abandon
from chaos.archive import Archive
from chaos.client import OK, UNCERTAIN, UNREACHED, Session, answered_between
from chaos.collection_load import Collections
from chaos.mixed import Mixed
from chaos.multiplexing import SharedConnections
from chaos.records import Causal, Counter, Members, Registers, Sequence
from chaos.regional import Regional
from chaos.services import Cache, HotKeys, Jobs
from chaos.support.checks import Failed
from chaos.support.resp import fields
from chaos.transactions import Transactions, total_of
from chaos.verdicts import Monitor

WORKLOADS = {
    "jobs": Jobs,
    "cache": Cache,
    "hot-keys": HotKeys,
    "shared-connections": SharedConnections,
    "abandon": Abandon,
    "monitor": Monitor,
    "mixed": Mixed,
}
HOMES_PER_NODE = 2
ROAMERS = 2
REGISTERS = 6
COUNTERS = 3
AMOUNT_MAX = 9
PACE_S = 0.004  # Pause between a client's operations, which leaves CPU for the nodes.
UNREACHED_S = 0.05  # Pause before a client reconnects.

# Relative frequencies of the operations.
HOME_MIX = {"register": 40, "member": 22, "causal": 12, "sequence": 16, "counter": 10}
ROAMER_MIX = {"register": 22, "member": 22, "causal": 10, "sequence": 36, "counter": 10}
TRANSACTION_MIX = {"lock": 8, "id": 6, "bank": 12}


class ClientFailed(Failed):
    """A client has got a reply that its commands cannot cause."""


def elements_of(reply):
    """(context, the union of all siblings' elements) of an RF.GET."""
    answer = fields(reply)
    elements = set()
    for sibling in answer["siblings"]:
        elements.update(fields(sibling)["value"].decode().split())
    return answer["context"], elements


def siblings_text(reply):
    """Return the values of an RF.GET, without its context and dots."""
    values = [fields(sibling)["value"].decode() for sibling in fields(reply)["siblings"]]
    return " ".join(f"{{{value}}}" for value in values) or "(nil)"


class Client(threading.Thread):
    """One client thread. Registers, causal sets, counters and sequences are shared between clients."""

    def __init__(self, load, number, home):
        super().__init__(daemon=True, name=f"client-{number}")
        self.load = load
        self.number = number
        self.home = home
        self.random = random.Random(f"{load.seed}-{number}")
        self.session = load.new_session()
        self.members = Members(load.prefix, number)
        self.sequence = Sequence(load.prefix, number)
        self.floors = {}  # Highest number seen of each sequence, and the time of that read.
        self.elements = 0
        self.failure = None
        self.locked_ns = None  # When this client acquired the lock that it holds.
        self.may_hold = False  # The lock's value may be this client's token.
        self.attempts = 0
        mix = {**(ROAMER_MIX if home is None else HOME_MIX), **(TRANSACTION_MIX if load.transactions else {})}
        self.kinds = [kind for kind, weight in mix.items() for _ in range(weight)]

    def run(self):
        try:
            while not self.load.stopping.is_set():
                before = len(self.session.rows)
                kind = self.random.choice(self.kinds) if self.locked_ns is None else "lock"
                getattr(self, f"do_{kind}")(self.node())
                is_unreached = any(row[4] == UNREACHED for row in self.session.rows[before:])
                self.load.stopping.wait(UNREACHED_S if is_unreached else self.load.pace_s)
        except Failed as failure:
            self.failure = failure
        finally:
            self.session.close()

    def node(self):
        return self.random.randrange(len(self.load.nodes)) if self.home is None else self.home

    def object(self, node, key, problem):
        """Record a Problem with the last reply, unless `problem` is None. The audit decides whether it is allowed."""
        if problem is not None:
            subject = f"{key} through {self.load.nodes[node].name}"
            self.load.problems.append(problem.about(subject, self.session.span()[0]))

    def do_register(self, node):
        registers = self.load.registers
        key = registers.choose(self.random)
        dice = self.random.random()
        kind = "get" if dice < 0.5 else "set" if dice < 0.88 else "del"
        value = next(registers.numbers) if kind == "set" else 0
        operation = registers.begin(key, kind, value, self.number, time.monotonic_ns())
        arguments = (kind.upper(), key, value) if kind == "set" else (kind.upper(), key)
        outcome, reply, _ = self.session.request(node, kind != "get", *arguments)
        result = "-"
        if outcome == OK and kind != "set":
            result = int(reply or 0)
        registers.end(key, operation, outcome, result, self.session.span())

    def do_member(self, node):
        members = self.members
        dice = self.random.random()
        if dice < 0.5 or not members.present:
            key = members.add_begin()
            outcome, _, _ = self.session.request(node, True, "SET", key, key)
            members.add_end(key, outcome, self.session.span())
        elif dice < 0.62:
            key = self.random.choice(members.present)
            members.remove_begin(key)
            outcome, removed, _ = self.session.request(node, True, "DEL", key)
            self.object(node, key, members.remove_end(key, outcome, removed, self.session.span()))
        else:
            key = self.random.choice(list(members.states))
            outcome, reply, _ = self.session.request(node, False, "GET", key)
            if outcome == OK:
                self.object(node, key, members.problem(key, reply and reply.decode()))

    def do_causal(self, node):
        causal = self.load.causal
        key, surely = causal.choose()
        outcome, reply, _ = self.session.request(node, False, "RF.GET", key)
        if outcome != OK:
            return
        context, elements = elements_of(reply)
        self.session.reword(reply=siblings_text(reply))
        self.load.siblings.append((self.session.answered, node, len(fields(reply)["siblings"])))
        self.object(node, key, causal.problem(key, elements, surely))
        self.elements += 1
        element = f"{self.number}-{self.elements}"
        causal.begin(key, element)
        value = " ".join(sorted(elements | {element}))
        outcome, _, invoked = self.session.request(node, True, "RF.SET", key, value, "CONTEXT", context)
        self.session.reword(command=f"RF.SET {key} (adds {element})")
        self.load.causal_writes.add(invoked)
        causal.end(key, element, outcome, self.session.span())

    def do_counter(self, node):
        counter = self.random.choice(self.load.counters)
        amount = self.random.choice((0, self.random.randint(1, AMOUNT_MAX)))
        least = counter.begin(amount) + amount
        command = ("INCRBY", counter.key, amount) if amount else ("GET", counter.key)
        outcome, reply, _ = self.session.request(node, amount > 0, *command)
        if outcome == OK:
            self.object(node, counter.key, counter.problem(int(reply or 0), least))
        counter.end(amount, outcome, self.session.span())

    def do_lock(self, node):
        """Acquire the lock, or release it if it may be held. Each attempt has its own token."""
        records = self.load.transactions
        if self.may_hold:
            outcome, _, invoked = self.session.request(node, True, "DELIFEQ", records.lock_key, self.token())
            if self.locked_ns is not None:
                records.holds.append((self.locked_ns, invoked, self.number))
                self.locked_ns = None
            self.may_hold = outcome != OK
            return
        self.attempts += 1
        outcome, holder, _ = self.session.request(node, True, "SET", records.lock_key, self.token(), "NX", "GET")
        self.may_hold = outcome == UNCERTAIN or (outcome == OK and holder is None)
        if outcome == OK and holder is None:
            self.locked_ns = self.session.answered
        elif outcome == OK and holder.startswith(f"{self.number}-".encode()):
            # An uncertain attempt of this client took effect after its release.
            self.session.request(node, True, "DELIFEQ", records.lock_key, holder)

    def token(self):
        return f"{self.number}-{self.attempts}"

    def do_id(self, node):
        records = self.load.transactions
        outcome, number, invoked = self.session.request(node, True, "INCR", records.id_key)
        if outcome == OK:
            records.ids.append((number, invoked, self.session.answered))

    def do_bank(self, node):
        """Read all accounts, or transfer an amount with INCRBY or with WATCH and SET."""
        records = self.load.transactions
        dice, amount = self.random.random(), self.random.randint(1, AMOUNT_MAX)
        source, target = self.random.sample(records.accounts, 2)
        if dice < 0.4:
            outcome, balances, invoked = self.session.request(node, False, "MGET", *records.accounts)
            if outcome == OK:
                records.totals.append((total_of(balances), self.load.nodes[node].name, invoked))
            return
        writes = [("DECRBY", source, amount), ("INCRBY", target, amount)]
        if dice < 0.7:
            outcome, _, _ = self.session.request(node, False, "WATCH", source, target)
            if outcome == OK:
                outcome, balances, _ = self.session.request(node, False, "MGET", source, target)
            if outcome != OK:
                self.session.links[node].close()  # Ends the watch.
                return
            writes = [("SET", source, int(balances[0] or 0) - amount), ("SET", target, int(balances[1] or 0) + amount)]
        self.session.request_all(node, True, [("MULTI",), *writes, ("EXEC",)])

    def do_sequence(self, node):
        if self.random.random() < 0.4:
            number = self.sequence.begin()
            outcome, _, _ = self.session.request(node, True, "SET", self.sequence.key, number)
            self.sequence.end(number, outcome, self.session.span())
            return
        own = self.random.random() < 0.5
        sequence = self.sequence if own else self.random.choice(self.load.clients).sequence
        seen, seen_at = self.floors.get(sequence.key, (0, None))
        written = sequence.acknowledged if sequence is self.sequence else 0
        outcome, reply, _ = self.session.request(node, False, "GET", sequence.key)
        if outcome != OK:
            return
        number = int(reply or 0)
        if written > seen:
            problem = sequence.problem(number, written, "this client's own write is not read")
        else:
            problem = sequence.problem(number, seen, "a read went backwards", seen_at)
        self.object(node, sequence.key, problem)
        if number > seen:
            self.floors[sequence.key] = (number, self.session.span()[0])


class Load:
    """All clients of a run. `homes` has the index of each client's node, or None for one that roams.

    link_to(node, timeout) returns a client's Link. `needs` are those of the script (scripts.py)."""

    def __init__(
        self,
        nodes,
        seed,
        password="",
        timeout=3.0,
        prefix="",
        transactions=True,
        collections=False,
        pace_s=PACE_S,
        regional=False,
        homes=None,
        slowdown=1,
        workloads=(),
        data_size=0,
        needs=frozenset(),
        link_to=lambda node, timeout: node.link(timeout),
    ):
        self.link_to = link_to
        self.needs = needs
        self.nodes = nodes
        self.pace_s = pace_s
        self.slowdown = (
            slowdown  # It multiplies the pauses of the clients of collections and copies, and those between snapshots.
        )
        self.seed = seed
        self.password = password
        self.timeout = timeout
        self.prefix = prefix
        self.stopping = threading.Event()
        self.stopped = None  # Monotonic time in seconds at which the last client ended.
        self.problems = []
        self.siblings = []  # (answered ns, node index, number of siblings) for each RF.GET.
        self.final_reads = []  # The operations of the audit.
        self.registers = Registers(prefix, REGISTERS)
        self.causal = Causal(prefix)
        self.causal_writes = set()  # When each RF.SET was invoked.
        self.counters = [Counter(f"{prefix}counter:{number}") for number in range(COUNTERS)]
        self.transactions = Transactions(prefix) if transactions else None
        homes = homes or [home for home in range(len(nodes)) for _ in range(HOMES_PER_NODE)] + [None] * ROAMERS
        self.clients = [Client(self, number, home) for number, home in enumerate(homes)]
        self.collections = Collections(self, len(homes)) if collections else None
        self.threads = self.clients + (self.collections.clients if collections else [])
        self.regional = Regional(self) if regional else None
        self.threads += self.regional.clients if regional else []
        numbers = itertools.count(len(self.threads))
        self.services = [WORKLOADS[name](self, numbers) for name in workloads]
        self.services += [Archive(self, numbers, data_size)] if data_size else []
        self.threads += [client for service in self.services for client in service.clients]
        self.sessions = [client.session for client in self.threads]  # Other modules add threads that have none.

    def new_session(self):
        return Session(self.nodes, [self.link_to(node, self.timeout) for node in self.nodes])

    def random_member(self, rng):
        """Return the index of a node that belongs to the cluster now."""
        return rng.choice([node.index for node in self.nodes if node.is_member])

    def start(self):
        for client in self.threads:
            client.start()

    def stop(self):
        """Stop all clients. Afterwards every request has an outcome. Raise ClientFailed if one had ended early."""
        self.stopping.set()
        for client in self.threads:
            client.join(4 * self.timeout + 10)
            if client.is_alive():
                raise Failed(f"client {client.number} did not stop: a request is blocked without a timeout")
        self.stopped = time.monotonic()
        for client in self.threads:
            if client.failure is not None:
                raise ClientFailed(client.failure)

    def operations(self):
        """Return the requests of all clients and of the audit, in the order in which they were sent."""
        return sorted([one for session in self.sessions for one in session.operations] + self.final_reads)

    def journal(self):
        """Return a dictionary that finds an Operation by the time at which it was sent or answered."""
        operations = self.operations()
        return {one.answered: one for one in operations} | {one.invoked: one for one in operations}

    def rows(self, since=0):
        """Return the requests (see Session.rows) that were answered at `since` or later, ordered by reply time."""
        rows = [row for client in self.clients for row in answered_between(client.session.rows, since - 1, math.inf)]
        return sorted(rows, key=lambda row: row[1])
