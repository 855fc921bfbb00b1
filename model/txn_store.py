"""The records of one node: dots, plain reads and writes, garbage collection and transfers.

This is rules 12 and 19 to 25 of txn_model.py, which states them. A method that is a generator runs on this node, dies with it,
and may pause wherever it yields. txn_world.py supplies the disk, the clocks, the network, and every choice that does not affect
safety. `ask` sends a request to the handlers on_NAME of some nodes, and returns the answers when `until` holds or at a timeout.
"""

from collections import Counter, namedtuple

MUTANTS = set()  # The enabled mutants.
PARTITIONS = 0, 1
H = 120
NEVER = float("inf")
COMMIT, ABORT = "commit", "abort"

# rank: (timestamp, origin, updates). Only a plain version has no updates. A tombstone has no value.
Version = namedtuple("Version", "rank dot key value expiry")
NO_RECORD = Version((0, (), 1), (), None, None, NEVER)
ReplicaSet = namedtuple("ReplicaSet", "names R W Q")
Round = namedtuple("Round", "epoch stores")  # What the sender of a read or a plain write knows.
Report = namedtuple("Report", "dots time store")
HandOver = namedtuple("HandOver", "is_intact records dots commits receipts stores")


def unless(mutant):
    return mutant not in MUTANTS


def partition(key):
    """The keys x and y are in partition 0, and z and w in partition 1. "x#1" is a page, and "x*" is a range tombstone."""
    return int(key[0] in "zw")


def is_page(key):
    """Pages are in a database of their own, which no flush or scan touches."""
    return "#" in key


def range_key(p):
    return ("x*", "z*")[p]


def as_of(v, time):
    return v._replace(value=None) if v.expiry <= time else v


def is_plain(v):
    return v.rank[2] == 0


def is_exclusive(item):
    return bool(item.new or (item.read.value and item.read.expiry < NEVER and unless("ttl_lock_shared")))


def meets(sets, names, size):
    """Return whether `names` include R, W or Q members of each replica set."""
    sets = sets if unless("old_set_only") else sets[:1]
    return all(len(s.names.intersection(names)) >= getattr(s, size) for s in sets)


def meets_every_quorum(sets, names):
    """Return whether every Q members of each replica set include one of `names`."""
    spare = 0 if unless("refusal_counts_too_early") else 1
    return all(len(s.names.difference(names)) < s.Q + spare for s in sets)


def agreeing(answers):
    return [name for name, answer in answers.items() if answer]


class Disk:
    """What a crash resets to the last sync."""

    def __init__(self):
        self.records, self.dots, self.entries, self.receipts = {}, set(), {}, {}
        self.epoch, self.joined = [0, 0], [0, 0]  # By partition.
        self.stores = Counter()  # The store epochs, by node.
        self.log_store = 0  # The store epoch in which this node's log began.
        self.rebuilding, self.emptied = (
            set(),
            set(),
        )  # The partitions to rebuild, and those of them that lost the log too.


class Records:
    """Versions and their dots."""

    def __init__(self, disk):
        self.disk, self.stored = disk, Counter()

    def held(self, key):
        records = self.disk.records
        return max(
            records.get(key, NO_RECORD),
            NO_RECORD if is_page(key) else records.get(range_key(partition(key)), NO_RECORD),
        )

    def insert(self, v):
        """Apply a replicated write or a read repair. Of two copies with one rank, the higher dot stays."""
        disk = self.disk
        if v.dot and v.dot not in disk.dots:
            disk.dots.add(v.dot)
            held = self.held(v.key)
            self.stored[v.key] += v.rank > held.rank
            if v > held:
                disk.records[v.key] = v
                if v.key.endswith("*"):
                    self.drop(v.dot[0], lambda other: other.rank < v.rank and not is_page(other.key))

    def drop(self, p, is_dropped):
        self.disk.records = {key: v for key, v in self.disk.records.items() if v.dot[0] != p or not is_dropped(v)}

    def copy_of(self, p):
        return {key: v for key, v in self.disk.records.items() if v.dot[0] == p}, {
            dot for dot in self.disk.dots if dot[0] == p
        }

    def merge(self, p, records, dots, time):
        """A value that the other side has applied and no longer holds was deleted. Only collection removes a dead version."""

        def was_deleted(v):
            is_removable = as_of(v, time).value or not unless("merge_drops_tombstone")
            return v.dot in dots and v.key not in records and is_removable

        for v in records.values():
            self.insert(v)
        self.drop(p, was_deleted)
        self.disk.dots |= dots


class Store(Records):
    def start(self):
        self.stored, self.reports, self.collected = Counter(), {}, {}
        self.since = [self.tick()] * 2  # By partition: the HLC from which this node's memory is complete.

    # -- Replica sets.

    def sets(self, p, epoch=None):
        """The first set is the authoritative one."""
        return self.world.sets[p][self.disk.epoch[p] if epoch is None else epoch]

    def replicas(self, p, epoch=None):
        sets = self.sets(p, epoch)
        return sets[0].names | sets[-1].names

    def is_ready(self, p):
        return self.name in self.sets(p)[0].names and p not in self.disk.rebuilding

    def enter(self, p, epoch):
        """Adopt a newer epoch. Return whether `epoch` is the current one."""
        if epoch > self.disk.epoch[p]:
            self.disk.epoch[p] = epoch
            if self.name not in self.sets(p)[0].names:
                self.drop(p, lambda v: True)
                self.disk.dots -= self.copy_of(p)[1]
        return self.disk.epoch[p] == epoch

    def knows_of_loss(self, stores, names):
        return any(self.disk.stores[name] > stores[name] for name in names)

    def new_dot(self, p):
        return p, *self.new_id()

    def durably(self, answer, mutant):
        if unless(mutant):
            yield from self.synced()
        return answer

    def must_sync(self, v):
        """With `sync = interval`, a plain SET is acknowledged without a sync. A flush or a direct write is not."""
        return not (self.syncs_rarely() and v.value) or is_page(v.key)

    # -- Locks, as reads and writes see them.

    def locks(self, key):
        """Return (header, item) for each lock on the key. A range tombstone covers all keys of its partition."""
        return [
            (e.header, item)
            for e in self.disk.entries.values()
            for item in e.items
            if key in (item.key, range_key(partition(item.key)))
        ]

    def outlast(self, headers):
        headers = list(headers)
        self.count("waits for a lock", bool(headers))
        while any(self.entry(h).is_locked for h in headers):
            yield from self.pause()

    # -- The replica of a plain read or write.

    def serves(self, key, round, kind):
        p = partition(key)
        is_current = self.enter(p, round.epoch) or not unless(kind + "_in_any_epoch")
        return is_current and (p not in self.disk.rebuilding or (kind == "read" and not unless("rebuilding_reads")))

    def on_read(self, key, round):
        """Wait for the locks (rule 19). Return the version, and whether this replica vouches for it (rule 23)."""
        if not self.serves(key, round, "read"):
            return None
        yield from self.outlast(h for h, item in self.locks(key) if is_exclusive(item) and unless("read_ignores_locks"))
        v = self.held(key)
        vouches = all(
            item.read and item.read.rank == v.rank for _, item in self.locks(key) if unless("vouches_beside_lock")
        )
        if self.knows_of_loss(round.stores, self.replicas(partition(key))) and unless("vouches_after_loss"):
            vouches = False
        if is_plain(v) and v.dot not in self.durable.dots and self.must_sync(v) and unless("vouches_unsynced"):
            yield from self.synced()
        return v, vouches

    def on_page(self, key, round):
        """Wait for the locks in the range (rule 19). Return the keys of a partition."""
        if not self.serves(key, round, "read"):
            return None
        yield from self.outlast(h for h, item in self.locks(key) if item.new and unless("scan_ignores_locks"))
        return (
            [
                key
                for key, v in self.copy_of(partition(key))[0].items()
                if as_of(v, self.time).value and not is_page(key)
            ],
        )

    def on_query(self, key, round):
        """Answer the query of a SET (rule 20). The answer carries the HLC, which outranks all versions and locks."""
        if not self.serves(key, round, "read"):
            return None
        records = [v for v in self.copy_of(partition(key))[0].values() if v.value or unless("flush_ignores_tombstones")]
        return "in use" if records or (self.locks(key) and unless("flush_ignores_locks")) else "empty"

    def is_in_time(self, key, v):
        """Check the horizon (rule 22). `key` is a range in a flush, but not in the write-back of a range tombstone."""
        if v.rank[0] > self.tick() - H or not unless("no_refusal"):
            return True
        if key.endswith("*") and unless("old_flush_accepted"):
            return False
        rank, is_dead = self.held(key).rank, not as_of(v, self.time).value
        is_top = rank == v.rank or (rank < v.rank and (is_dead or not unless("collected_write_accepted")))
        return is_top and not any(item.new for _, item in self.locks(key) if unless("old_write_under_lock"))

    def on_write(self, key, round, v):
        """Store a plain write, and acknowledge it once the locks are gone (rule 21)."""
        if not self.serves(key, round, "write"):
            return None
        self.insert(v)
        answer = self.is_in_time(key, v)
        self.count("writes below the horizon refused", not answer)
        yield from self.outlast(
            h
            for h, item in self.locks(key)
            if h.has_many_keys and unless("write_passes_lock" if item.new else "write_passes_shared_lock")
        )
        if self.knows_of_loss(round.stores, self.replicas(partition(key))) and unless("write_ignores_loss"):
            return None
        return (yield from self.durably(answer, "write_unsynced")) if self.must_sync(v) else answer

    def on_repair(self, v, epoch):
        if self.enter(partition(v.key), epoch):
            self.insert(v)

    # -- The coordinator of a plain read or write.

    def quorum(self, kind, key, size, *arguments):
        """One round. Return the answers, and whether enough replicas have agreed. A new epoch ends it."""
        p = partition(key)
        sets, round = self.sets(p), Round(self.disk.epoch[p], self.disk.stores.copy())
        answers = yield from self.ask(
            self.replicas(p), kind, key, round, *arguments, until=lambda answers: meets(sets, agreeing(answers), size)
        )
        return answers, self.disk.epoch[p] == round.epoch and meets(sets, agreeing(answers), size)

    def on_get(self, key, size):
        """Read a key (rules 18, 19 and 23). Return the version of a quorum, or this replica's if `size` is None."""
        p, time = partition(key), self.time
        if not self.is_ready(p):
            return None
        if not size:
            return as_of(self.held(key), self.time)
        answers, is_met = yield from self.quorum("read", key, size)
        if not is_met:
            return None
        v = self.merge_answers(key, answers)
        if v.expiry <= self.time and not (size == "Q" and v.expiry <= time) and unless("expiry_not_sent"):
            return (yield from self.on_get(key, "Q"))
        found, vouching = as_of(v, self.time), [name for name in answers if answers[name] == (v, True)]
        if is_plain(v) and not meets(self.sets(p), vouching, "W") and unless("no_write_back"):
            self.count("write-backs")
            answers, is_met = yield from self.quorum("write", key if unless("write_back_is_flush") else v.key, "W", v)
            if not is_met:
                return None if all(answers.values()) or size == "Q" else (yield from self.on_get(key, "Q"))
        return found

    def merge_answers(self, key, answers):
        """Read through a quorum (rule 2). Return the highest version, and repair the replicas that are behind."""
        for v, _ in answers.values():
            self.insert(v)
        v = self.held(key)
        if not is_plain(v) and unless("no_read_repair"):
            self.tell(
                [name for name in answers if answers[name][0].rank < v.rank],
                "repair",
                v,
                self.disk.epoch[partition(key)],
            )
        return v

    def on_watch(self, key, size):
        """Return a version, the rank of the key's last write, and the HLC from which this replica would know of that write."""
        v, p = (yield from self.on_get(key, size)), partition(key)
        ranks = [
            self.collected.get(name, NO_RECORD.rank)
            for name in (key, range_key(p))
            if unless("watch_forgets_collected")
        ]
        return v and (v, max([v.rank, *ranks]), self.since[p])

    def on_scan(self, key):
        """Scan a partition (rule 19). A key that only some replicas list is read with a quorum."""
        if not self.is_ready(partition(key)):
            return None
        answers, is_met = yield from self.quorum("page", range_key(partition(key)), "R")
        pages = [set(page) for page, in answers.values()]
        keys = set.intersection(*pages) if is_met else set()
        for key in sorted(set().union(*pages) - keys) if is_met else ():
            v = yield from self.on_get(key, "R")
            if not v:
                return None
            keys |= {key} if v.value else set()
        return ("keys", *sorted(keys)) if is_met else None

    def on_rank(self, key, end):
        """Query for a SET (rule 20). Return "ready" if the write is needed, "empty" if not, and False on failure."""
        answers, is_met = (yield from self.quorum("query", key, "R")) if unless("no_query") else ({}, True)
        if not is_met or not self.is_ready(partition(key)) or self.tick() > end:
            return False
        if key.endswith("*") and "in use" not in answers.values():
            self.count("flushes that write nothing")
            return "empty"
        return "ready"

    def plain_version(self, key, value):
        return Version((self.tick(), self.new_id(), 0), (), key, value, self.expiry_of(value))

    def on_set(self, key, value, end):
        """Run a SET (rule 20). Return "stored" or "empty", False if nothing was stored, or None if uncertain."""
        answer = yield from self.on_rank(key, end)
        return (yield from self.replicate(self.plain_version(key, value))) if answer == "ready" else answer

    def on_issue(self, v):
        """Issue a copy of a forwarded write (rule 25). Return "stored", False if this copy was not stored, or None."""
        if not self.is_ready(partition(v.key)) or (v.rank[0] <= self.tick() - H and unless("late_copy")):
            return False
        if v.key.endswith("*") or v.rank > self.held(v.key).rank or not unless("outranked_copy_issued"):
            return (yield from self.replicate(v))
        self.count("forwarded writes that were outranked")
        return "stored" if not unless("outranked_copy_not_read") or (yield from self.on_get(v.key, "R")) else False

    def on_upload(self, key):
        """Store a direct write (rule 15)."""
        if not self.is_ready(partition(key)):
            return None
        return (yield from self.replicate(self.plain_version(key, "page")))

    def replicate(self, v):
        p = partition(v.key)
        v, answers = v._replace(dot=self.new_dot(p)), {}
        first, stores, acknowledged, is_unskippable = self.sets(p), self.disk.stores.copy(), set(), False
        self.insert(v)
        while self.is_ready(p) and all(answers.values()) and self.tick() <= v.rank[0] + 4 * H:
            sets = self.sets(p)
            answers, is_met = yield from self.quorum("write", v.key, "W", v)
            if is_met:
                return "stored"
            acknowledged.update(agreeing(answers))
            if sets[:1] == first and unless("refusal_never_counts"):
                is_unskippable |= meets_every_quorum(sets, acknowledged)
            if is_unskippable and (sets, stores) == (self.sets(p), self.disk.stores) and meets(sets, answers, "W"):
                self.count("writes that counted a refusal")
                return "stored"
        return None

    # -- Anti-entropy and garbage collection.

    def report(self, names, p):
        """The records travel with the version vector, so the receiver's vector covers every report that it has."""
        message = self.name, p, self.disk.epoch[p], self.copy_of(p), self.time, self.disk.stores.copy()
        yield from self.synced()
        self.tell(set(names) - {self.name}, "report", *message)

    def on_report(self, name, p, epoch, copy, time, stores):
        if unless("store_epochs_not_spread"):
            self.disk.stores |= stores
        if self.enter(p, epoch) and {name, self.name} <= self.replicas(p):
            self.merge(p, *copy, self.time)
            self.reports[p, epoch, name] = Report(copy[1], time, stores[name])

    def collect(self, p):
        """Collect the dead versions that every replica has reported (rules 10 and 24)."""
        reports = [self.reports.get((p, self.disk.epoch[p], name)) for name in self.replicas(p) - {self.name}]
        if len(self.sets(p)) > 1 or not self.is_ready(p) or not all(reports):
            return
        for key, v in self.copy_of(p)[0].items():
            kind = "range_tombstone" if key.endswith("*") else "expired_value" if v.value else "tombstone"
            is_old = v.rank[0] < self.tick() - 2 * H or not unless("collects_early")
            if (
                is_old
                and not as_of(v, self.time).value
                and all(v.dot in r.dots and not as_of(v, r.time).value for r in reports)
            ):
                if self.locks(key) and unless(f"locked_{kind}_collected"):
                    self.count("collections put off by a lock")
                else:
                    self.collected[key] = self.disk.records.pop(key).rank
                    self.count(kind.replace("_", " ") + "s collected")

    # -- Moves and rebuilds: rule 12.

    def on_hand_over(self, p, epoch):
        """The request has brought the store epoch of its sender."""
        if not self.enter(p, epoch) and unless("source_in_any_epoch"):
            return None
        yield from self.outlast(
            e.header for e in self.disk.entries.values() if self.has_lock_in(e, p) and unless("no_drain")
        )
        disk = self.disk
        if disk.epoch[p] != epoch and unless("source_in_any_epoch"):
            return None
        commits = [e.header for e in disk.entries.values() if e.outcome == COMMIT and p in e.header.epochs]
        receipts = {id: h for id, h in disk.receipts.items() if h.job.home == p}
        state = HandOver(p not in disk.rebuilding, *self.copy_of(p), commits, receipts, disk.stores.copy())
        return (yield from self.durably(state, "hand_over_unsynced"))

    def has_sources(self, s, answers, stores, removed):
        """Return whether Q intact members of a set have answered, or all members with the store epochs known before."""
        intact = [name for name in s.names if name in answers and answers[name].is_intact]
        if len(intact) >= (s.Q if unless("transfer_from_few") else len(s.names) - min(s.R, s.W) + 1):
            return True
        return all(
            name in answers and (answers[name].stores[name] == stores[name] or not unless("stale_loss_counts"))
            for name in s.names - removed
        )

    def transfer(self, p, sets):
        """Copy the partition from enough sources in each set. Return whether that has succeeded."""

        def is_enough(answers):
            return all(self.has_sources(s, answers, stores, removed) for s in sets)

        epoch, stores = self.disk.epoch[p], self.disk.stores.copy()
        removed = self.read_configuration() if unless("removed_from_an_old_set") else set(self.world.removed)
        answers = yield from self.ask(sets[0].names | sets[-1].names, "hand_over", p, epoch, until=is_enough)
        if not is_enough(answers) or self.disk.epoch[p] != epoch:
            return False
        for state in answers.values():
            if state.is_intact or unless("only_intact_sources"):
                self.take_over(p, state)
        self.since[p] = self.tick() if unless("memory_complete_after_transfer") else self.since[p]
        return True

    def take_over(self, p, state):
        self.merge(p, state.records, state.dots, self.time)
        if unless("receipts_not_copied"):
            self.disk.receipts.update(state.receipts)
        if unless("store_epochs_not_copied"):
            self.disk.stores |= state.stores
        for h in state.commits if unless("commits_not_copied") else ():
            self.count("commits handed over")
            self.update(self.entry(h), outcome=COMMIT)

    def join(self, p):
        epoch = self.disk.epoch[p]
        if p not in self.disk.rebuilding and (yield from self.transfer(p, self.sets(p)[:1])):
            if self.name not in self.sets(p)[0].names or unless("resize_is_no_join"):
                self.disk.joined[p] = epoch
            yield from self.synced()
            self.world.has_joined(p, epoch, self.name)

    def rebuild(self, p):
        if (yield from self.transfer(p, self.sets(p) if unless("rebuild_from_one_set") else self.sets(p)[:1])):
            self.count("rebuilds during a move" if len(self.sets(p)) > 1 else "rebuilds")
            if p in self.disk.emptied and unless("rebuild_is_no_join"):
                self.disk.joined[p] = self.disk.epoch[p]
            self.disk.rebuilding.discard(p)
            self.disk.emptied.discard(p)
