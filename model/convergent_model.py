#!/usr/bin/env python3
"""Model of one key of a quorum database that holds a convergent set, sorted set or hash, or a string.

A collection version holds the whole collection: an observed-remove map without tombstones (Bieniusa et al., An
optimized conflict-free replicated set, 2012). Concurrent versions stay side by side, and a read joins them. The three
types differ only in their label here: each element has a name and a number.

Rules:
   1. A version has a type, a floor, a context, a TTL and entries. A writer is an actor together with the timestamp of
      its first write to the key. The context maps each writer to its last write that the version includes. An entry
      is identified by its name, timestamp and writer.
   2. A write joins the versions of a read quorum, changes the result, and stores it with a timestamp above all those
      versions and above the floor. It stores every entry that it did not remove, visible or not. An actor that finds
      no writer of its own starts one, so it claims nothing about a record that its disk has silently lost.
   3. The floor of a key is the highest of all floors and of the timestamps of strings, counters, tombstones and
      flushes. An entry survives the join unless its timestamp is at or below the floor, or a version lacks it
      although that version's context includes it.
   4. A replica drops a collection version that is at or below the floor, or that another's context includes. It trims
      the entries and the TTL at or below the floor out of the other versions, so tombstones and flushes are collected
      as usual. The floor of a collection version also deletes the strings, counters and tombstones at or below it.
      A counter deletes none of these, so it only trims a version that has a floor.
   5. Setting or removing an element removes all its entries. Of concurrent values, the latest is shown. A write that
      removes the last element stores an empty version, not a tombstone.
   6. An increment adds to the writer's sum, an entry that keeps its first timestamp. The join takes the sum from the
      version with the highest context for that writer. An element shows its value plus all sums.
   7. A live string hides a collection, a hash hides a sorted set, and a sorted set hides a set. A write stores only
      the entries of the visible type. RESTORE raises the floor to just below its own timestamp.
   8. The latest TTL wins. It ends at its expiry time, or at the timestamp of the last version that carries it if that
      is later. An expired TTL raises the floor to its end. A write that finds the key empty clears the TTL.
   9. A TTL records the earliest wall-clock time in its unbroken series of updates. An earlier TTL has expired if
      no later TTL's series began before its expiry time.
  10. A replica never expires a collection version. Compaction replaces an empty or expired collection by a tombstone,
      or by the elements that outlive the TTL. It acts only if every replica responds with the same versions, and it
      judges expiry by the slowest clock at the start of its query.

Two regions of two replicas run under message loss, reordering, long partitions, read repair, anti-entropy, restarts,
lost writes and clock skew. The checks use a record of the clients' commands and of what each had seen:
  (1) without concurrency, every read and reply is that of Redis;
  (2) no replica shows an element once it has learned of a write that removed it, and no increment counts twice;
  (3) all replicas converge to equal records, and no tombstone, empty collection or expired collection remains;
  (4) an element is lost only for a reason that `may_be_lost` lists;
  (5) an expired element returns only for a reason that `has_expired` lists.
SCENARIOS holds the results of concurrent commands that the documentation promises.

Usage: convergent_model.py [RUNS [FIRST-SEED]] | --mutants | --trace RUNS
"""
import itertools
import json
import random
import sys
from collections import namedtuple

import seeds

MUTANTS = set()
ALL_MUTANTS = """removal_forgotten empty_is_tombstone only_winner_stored write_below_floor not_trimmed flush_not_trimmed
    floor_spares_strings sum_new_timestamp sum_from_any_version creation_keeps_ttl ttl_ends_by_wall_clock
    expiry_leaves_no_floor latest_ttl_always_wins ttl_series_forgotten replica_expires_version compact_in_region
    compact_despite_differences compact_by_own_clock compact_judges_late included_version_kept
    ttl_series_begins_by_hlc ttl_series_ignores_skew writer_claims_all_past counter_drops_floor""".split()
TRACE = None  # with --trace: the file for test_convergent_replay.c

TICK = 1 << 16  # timestamps per unit of wall time
DRIFT = 1  # the largest difference between two wall clocks
TYPES = ("set", "zset", "hash")  # a later type hides an earlier one
DELETES = ("tombstone", "flush")
PLAIN = ("set", "del", "flush")  # the commands that write no collection

# `kind` is "string", "counter", "tombstone", "flush" or a type. Counters are only ranked here; model/partition_model.py
# has their other rules. `past`, the events that the writer knew, is only for the checks.
Version = namedtuple("Version", "dot ts kind expiry past floor context ttl entries", defaults=(0, None, None, None))
Ttl = namedtuple("Ttl", "ts actor expiry since")  # expiry (0: never) and since: wall times
View = namedtuple("View", "kind floor context ttl entries")  # entries: (name, ts, writer) -> (is_sum, number)
Answer = namedtuple("Answer", "store covered known")


class Failure(Exception):
    pass


def require(condition, text):
    if not condition:
        raise Failure(text)


# ---- The rules.


def collections_of(versions):
    return [v for v in versions if v.kind in TYPES]


def includes(version, writer, ts):
    if "writer_claims_all_past" in MUTANTS:
        return any(w[0] == writer[0] and last >= ts for w, last in version.context.items())
    return version.context.get(writer, 0) >= ts


def writer_of(version):
    return next(w for w, last in version.context.items() if (w[0], last) == (version.dot[0], version.ts))


def floor_of(versions):
    return max((v.floor if v.kind in TYPES else v.ts for v in versions), default=0)


def trim(version, floor):
    return version._replace(
        ttl=version.ttl if version.ttl and version.ttl.ts > floor else None,
        entries={entry: value for entry, value in version.entries.items() if entry[1] > floor},
    )


def prune(store):
    """Drop the superseded versions: plain ones by rank, and all by rule 4. A flush is stored beside the record."""
    held, floor = collections_of(store.values()), floor_of(store.values())
    flushes = [v for v in store.values() if v.kind == "flush"]
    plain = [v for v in store.values() if v.kind not in TYPES and v.kind != "counter"]
    below = 0 if "floor_spares_strings" in MUTANTS else floor_of(held)
    kept = flushes + [v for v in sorted(plain, key=lambda v: (v.ts, v.dot))[-1:] if v.ts > below]
    kept += [v for v in store.values() if v.kind == "counter" and v.ts > below and v.ts >= floor_of(plain)]
    deleted = floor if "counter_drops_floor" in MUTANTS else floor_of(plain + held)
    trimmed = floor_of(v for v in store.values() if v.kind != "flush") if "flush_not_trimmed" in MUTANTS else floor
    for v in held:
        included = any(o is not v and includes(o, writer_of(v), v.ts) for o in held)
        if v.ts > (deleted if v.floor else floor) and (not included or "included_version_kept" in MUTANTS):
            kept.append(v if "not_trimmed" in MUTANTS else trim(v, trimmed))
    return {v.dot: v for v in kept}


def join_ttls(held, floor, wall):
    """Return the floor and the TTL of a key (rules 8 and 9)."""

    def end(ttl):
        carriers = [v.ts for v in held if v.ttl and v.ttl[:2] == ttl[:2] and "ttl_ends_by_wall_clock" not in MUTANTS]
        return max([ttl.expiry * TICK] + carriers)

    latest, *earlier = sorted((v.ttl for v in held if v.ttl and v.ttl.ts > floor), reverse=True) or [None]
    for ttl in earlier:
        if 0 < ttl.expiry <= latest.since and "latest_ttl_always_wins" not in MUTANTS:
            floor = max(floor, end(ttl))
            break
        latest = latest._replace(since=min(latest.since, ttl.since))
    if latest and 0 < latest.expiry <= wall:
        floor = max(floor, end(latest))
    return floor, latest if latest and latest.ts > floor else None


def join(versions, wall):
    """Return the view of a key: what a read shows, and what a write continues from."""
    held = collections_of(versions)
    if any(v.kind == "string" and not 0 < v.expiry <= wall for v in versions):
        return View("string", 0, {}, None, {})
    floor, ttl = join_ttls(held, floor_of(versions), wall)
    context, by_type = {}, {kind: {} for kind in TYPES}
    for v in held:
        for writer, ts in v.context.items():
            if ts > floor or "expiry_leaves_no_floor" in MUTANTS:
                context[writer] = max(context.get(writer, 0), ts)
        for entry in v.entries:
            _, ts, writer = entry
            witnesses = [o for o in held if includes(o, writer, ts)]
            holders = [o for o in witnesses if entry in o.entries]
            if ts > floor and (len(holders) == len(witnesses) or "removal_forgotten" in MUTANTS):
                newest = v if "sum_from_any_version" in MUTANTS else max(holders, key=lambda o: o.context[writer])
                by_type[v.kind][entry] = newest.entries[entry]
    kind = next((kind for kind in reversed(TYPES) if by_type[kind]), None)
    if "expiry_leaves_no_floor" in MUTANTS:
        floor = floor_of(versions)
    return View(kind, floor, context, ttl, by_type.get(kind, {}))


def shown_entries(entries):
    """Return all sums, and the latest value of each element."""
    latest = {entry[0]: entry for entry in sorted(entries) if not entries[entry][0]}
    return {entry: value for entry, value in entries.items() if value[0] or latest[entry[0]] == entry}


def elements(view):
    result = {}
    for (name, _, _), (_, number) in shown_entries(view.entries).items():
        result[name] = result.get(name, 0) + number
    return result


def visible(view):
    return view.kind, elements(view), view.ttl.expiry if view.ttl and view.entries else 0


def change(view, command, version, wall):
    """Complete `version` with the result of a command (rules 2 and 5 to 9)."""
    actor, ts = version.dot[0], version.ts
    if command.verb == "restore":
        view = View(None, ts - 1, {}, None, {})
    writer = max((w for w in view.context if w[0] == actor), key=view.context.get, default=(actor, ts))
    entries = dict(shown_entries(view.entries) if "only_winner_stored" in MUTANTS else view.entries)
    ttl, expiry = view.ttl, command.expiry
    if command.verb in ("put", "remove"):
        entries = {entry: value for entry, value in entries.items() if entry[0] != command.name}
    if command.verb in ("put", "restore"):
        entries[command.name, ts, writer] = (False, command.number)
    if command.verb == "increment":
        own = next((e for e, value in entries.items() if (e[0], e[2], value[0]) == (command.name, writer, True)), None)
        total = entries.pop(own, (True, 0))[1] + command.number
        entries[own if own and "sum_new_timestamp" not in MUTANTS else (command.name, ts, writer)] = (True, total)
    if ttl and not view.entries and "creation_keeps_ttl" not in MUTANTS:
        expiry = 0
    if expiry is not None:
        now = ts // TICK if "ttl_series_begins_by_hlc" in MUTANTS else wall
        since = ttl.since if ttl and "ttl_series_forgotten" not in MUTANTS else now
        ttl = Ttl(ts, actor, expiry, since if "ttl_series_ignores_skew" in MUTANTS else min(since, now))
    return version._replace(
        kind=command.kind, floor=view.floor, context={**view.context, writer: ts}, ttl=ttl, entries=entries
    )


def needs_compaction(store, wall):
    view = join(store.values(), wall)
    is_garbage = not view.entries or view.floor > floor_of(store.values())
    return bool(collections_of(store.values())) and view.kind != "string" and is_garbage


def trace(step, **fields):
    """Print a step as JSON. A dictionary of versions becomes a list."""

    def plain(x):
        if isinstance(x, Version):
            ttl = x.ttl and [x.ttl.ts, x.ttl.actor, x.ttl.expiry, x.ttl.since]
            return {
                "dot": x.dot,
                "ts": x.ts,
                "kind": x.kind,
                "expiry": x.expiry or 0,
                "floor": x.floor,
                "ttl": ttl,
                "context": [[*w, last] for w, last in (x.context or {}).items()],
                "entries": [[e[0], e[1], *e[2], *value] for e, value in (x.entries or {}).items()],
            }
        return [plain(v) for v in x.values()] if isinstance(x, dict) else x

    if TRACE:
        print(json.dumps({"step": step, **{name: plain(value) for name, value in fields.items()}}), file=TRACE)


def read(versions, wall):
    view = join(versions.values(), wall)
    if TRACE:
        trace(
            "read",
            versions=versions,
            wall=wall,
            kind=view.kind,
            elements=list(elements(view).items()),
            expiry=visible(view)[2],
            is_garbage=needs_compaction(versions, wall),
        )
    return view


# ---- Replication, as in model/partition_model.py.


class Command:
    """A client's command. Once it has written, it is also an event of the history."""

    def __init__(self, verb, kind=None, name=None, number=0, expiry=None):
        self.verb, self.kind, self.name, self.number, self.expiry = verb, kind, name, number, expiry
        self.ts = self.wall = self.actor = self.past = None

    def __repr__(self):
        return "%s(%s %s %s)@%s by %s" % (self.verb, self.kind, self.name, self.expiry, self.ts, self.actor)


class Replica:
    def __init__(self, index, skew):
        self.index, self.region, self.skew = index, index // 2, skew
        self.actor, self.hlc, self.counter = 1000 * (index + 1), 0, 0
        self.store, self.clock, self.residual, self.reports = {}, set(), set(), {}
        self.known = frozenset()

    def answer(self):
        return Answer(dict(self.store), self.clock | self.residual, self.known)

    def insert(self, versions):
        for v in versions:
            self.hlc = max(self.hlc, v.ts)
            if v.dot not in self.clock and v.dot not in self.residual and v.dot not in self.store:
                self.known |= v.past
                self.store[v.dot] = v
        kept = prune(self.store)
        if versions:
            trace("prune", versions=self.store, kept=kept)
        self.residual |= set(self.store) - set(kept)
        self.store = kept

    def apply(self, version):
        self.insert([version])
        self.clock.add(version.dot)

    def pull(self, answer, clock):
        """Merge another replica's record, as anti-entropy does. Only a replica's own GC removes a tombstone."""
        for dot, v in list(self.store.items()):
            if dot in answer.covered and dot not in answer.store and v.kind not in DELETES:
                del self.store[dot]
                self.residual.add(dot)
                if v.kind == "string" and v.expiry:
                    self.store[dot] = v._replace(kind="tombstone")
        self.insert(answer.store.values())
        self.clock |= clock
        self.known |= answer.known

    def merge(self, answers):
        """Return the versions that count after a query, and the events that they reflect."""
        answers = answers + [self.answer()]
        pool = {dot: v for a in answers for dot, v in a.store.items()}
        pool = {dot: v for dot, v in pool.items() if all(dot in a.store or dot not in a.covered for a in answers)}
        return prune(pool), frozenset().union(*(a.known for a in answers))

    def timestamp(self, wall, after):
        self.hlc = max(self.hlc + 1, wall * TICK, after + 1)
        return self.hlc

    def restart(self):
        self.actor, self.reports = self.actor + 1, {}

    def next_dot(self):
        self.counter += 1
        return self.actor, self.counter

    def sweep(self, wall, others):
        """Expire strings and collect tombstones."""
        for dot, v in list(self.store.items()):
            expiry = v.ttl.expiry if v.ttl and "replica_expires_version" in MUTANTS else v.expiry
            if v.kind not in DELETES and 0 < expiry <= wall - DRIFT:
                self.store[dot] = Version(dot, v.ts, "tombstone", 0, v.past)
        self.insert([])
        if len(self.reports) == others and all(report <= self.clock for report in self.reports.values()):
            for dot, v in list(self.store.items()):
                replicated = dot in self.clock and all(dot in report for report in self.reports.values())
                if v.kind in DELETES and replicated:
                    del self.store[dot]


class World:
    def __init__(self, skews):
        self.replicas = [Replica(index, skew) for index, skew in enumerate(skews)]
        self.now, self.events, self.mail, self.split = 1, [], [], False
        self.emptied = 0  # the latest tombstone that stands for an empty collection

    def wall(self, r):
        return self.now + r.skew

    def view(self, r):
        return join(r.store.values(), self.wall(r))

    def connected(self, a, b):
        return not self.split or a.region == b.region

    def issue(self, r, version, lost=False):
        """Send a version. With `lost`, the coordinator then restarts without it."""
        self.mail += [(r, to, "apply", (version,)) for to in self.replicas if to is not r]
        if lost:
            r.restart()
        else:
            r.apply(version)

    def report(self, sender, r):
        """Deliver a version vector. Writes that the sender has lost cannot arrive later: their connection is gone."""
        r.reports[sender.index] = frozenset(sender.clock)
        self.mail = [m for m in self.mail if m[:3] != (sender, r, "apply") or m[3][0].dot in sender.clock]

    def write(self, r, command, answers=(), lost=False):
        """Decide a command at its coordinator. Return False if it is refused or changes nothing."""
        versions, known = r.merge(list(answers))
        wall = self.wall(r)
        view = read(versions, wall)
        plain = command.verb in PLAIN
        if command.verb == "expire":
            command.kind = view.kind
        if (
            not plain
            and command.verb != "restore"
            and (
                view.kind not in (None, command.kind)
                or command.kind not in TYPES
                or command.verb == "remove"
                and command.name not in elements(view)
            )
        ):
            return False
        after = max([v.ts for v in versions.values()] + [0 if "write_below_floor" in MUTANTS else view.floor])
        ts = r.timestamp(wall, after)
        command.ts, command.wall, command.actor, command.past = ts, wall, r.actor, known
        self.events.append(command)
        version = Version(r.next_dot(), ts, "tombstone", 0, known | {command})
        if command.verb == "set":
            version = version._replace(kind="string", expiry=command.expiry)
        elif command.verb == "flush":
            version = version._replace(kind="flush")
        elif not plain:
            changed = change(view, command, version, wall)
            trace(
                "write",
                versions=versions,
                wall=wall,
                verb=command.verb,
                name=command.name,
                expiry=command.expiry,
                number=command.number + (command.verb == "increment") * elements(view).get(command.name, 0),
                written=changed,
            )
            if view.ttl and not view.entries and command.verb != "restore":
                command.expiry = 0
            if changed.entries or "empty_is_tombstone" not in MUTANTS:
                version = changed
            else:
                self.emptied = max(self.emptied, ts)
        self.issue(r, version, lost)
        return True

    def slowest_clock(self, r):
        return self.wall(r) - (0 if "compact_by_own_clock" in MUTANTS else DRIFT)

    def compact(self, r, wall, answers):
        """Finish a compaction whose query began at `wall` (rule 10)."""
        wall = self.slowest_clock(r) if "compact_judges_late" in MUTANTS else wall
        same = len({frozenset(a.store) for a in answers + [r]}) == 1
        versions, known = r.merge(answers)
        if not (same or "compact_despite_differences" in MUTANTS) or not needs_compaction(versions, wall):
            return
        view = read(versions, wall)
        newest = max(v.ts for v in versions.values())
        if not view.entries:
            self.emptied = max(self.emptied, newest)
            self.issue(r, Version(r.next_dot(), newest, "tombstone", 0, known))
            return
        event = Command("compact", view.kind)
        event.ts, event.wall, event.actor, event.past = r.timestamp(wall, max(newest, view.floor)), wall, r.actor, known
        self.events.append(event)
        self.issue(r, change(view, event, Version(r.next_dot(), event.ts, None, 0, known | {event}), wall))

    def compaction_peers(self, r):
        return [o for o in self.replicas if o is not r and (o.region == r.region or "compact_in_region" not in MUTANTS)]

    def settle(self):
        """Run all background work among the replicas that are connected, until nothing changes."""
        self.mail = []
        for _ in range(4):
            for r in self.replicas:
                for other in self.replicas:
                    if other is not r and self.connected(r, other):
                        r.pull(other.answer(), other.clock)
                        self.report(other, r)
            for r in self.replicas:
                r.sweep(self.wall(r), len(self.replicas) - 1)
            for r in self.replicas[:1]:
                peers = self.compaction_peers(r)
                if all(self.connected(r, o) for o in peers) and needs_compaction(r.store, self.slowest_clock(r)):
                    self.compact(r, self.slowest_clock(r), [o.answer() for o in peers])
        self.mail = []


# ---- The checks. Each put and increment has its own power of 4, so a number tells which events it contains.


def contributions(world, view):
    found = set()
    for name, number in elements(view).items():
        events = {e for e in world.events if e.name == name and e.number and number // e.number % 4}
        require(sum(e.number for e in events) == number, "an increment counts twice")
        found |= events
    return found


def deletes(event, ts):
    return event.ts >= ts if event.verb in PLAIN else event.verb == "restore" and event.ts > ts


def is_removed(add, events):
    """Return whether a later SET, DEL, flush or RESTORE, or a write that had seen `add`, has removed it."""
    return any(
        deletes(e, add.ts)
        or add in e.past
        and e.verb not in PLAIN
        and (e.kind != add.kind or e.verb in ("put", "remove") and e.name == add.name)
        for e in events
    )


def ttl_events(events):
    return [e for e in events if e.expiry is not None and e.verb != "set"]


def latest_end(world, ttl):
    """Return the highest timestamp that a TTL can cover."""
    return max([ttl.expiry * TICK, ttl.ts] + [e.ts for e in world.events if ttl in e.past and e.wall < ttl.expiry])


def is_extended(ttl, events):
    return any(u.ts > ttl.ts and u.wall < ttl.expiry for u in ttl_events(events))


def may_be_lost(world, add, view, shown):
    """Return whether a documented rule allows the final value to lack `add`."""
    # Excuse: An addition to a convergent collection may be lost to a write of another type, to a later value of its
    # element, or to a TTL. An increment may be lost with a sum whose removal it had not seen.
    if view.kind == "string" or view.kind and TYPES.index(view.kind) > TYPES.index(add.kind):
        return True
    if add.verb != "increment" and any(
        e.verb != "increment" and e.name == add.name and (e.ts, e.actor) > (add.ts, add.actor) for e in shown
    ):
        return True
    if add.verb == "increment":  # It shares the fate of a sum whose end it had not seen.
        for first in add.past:
            if (
                (first.verb, first.name, first.actor) == ("increment", add.name, add.actor)
                and first not in shown
                and not is_removed(first, add.past)
            ):
                return True
    for ttl in ttl_events(world.events):
        if ttl.expiry and add.ts <= latest_end(world, ttl):
            found_expired = any(
                e.verb != "compact"
                and ttl in e.past
                and not is_extended(ttl, e.past)
                and any(p.wall >= ttl.expiry for p in e.past | {e})
                for e in world.events
            )
            if found_expired or ttl.expiry <= world.now and not is_extended(ttl, world.events):
                return True
    return is_removed(add, world.events)


def has_expired(world, add):
    """Return whether a TTL has ended `add`, and no concurrent write allows it to return."""
    ttls = ttl_events(world.events)
    for ttl in ttls:
        end = latest_end(world, ttl) if ttl.expiry else 0
        # A timestamp beyond the expiry time counts as later, once a write has found the key expired without it.
        seemed_live = ttl in add.past and all(
            e.wall < ttl.expiry or add in e.past for e in world.events if ttl in e.past
        )
        covers = add.ts <= ttl.expiry * TICK or seemed_live
        deleted = world.emptied >= ttl.ts or any(deletes(e, ttl.ts) for e in world.events)
        ended_earlier = any(
            t is not ttl and 0 < t.expiry * TICK < add.ts and ttl.ts <= latest_end(world, t) for t in ttls
        )
        replaced = any(t is not ttl and ttl.ts <= t.ts and (t.ts <= end or t.wall < ttl.expiry) for t in ttls)
        outlived = any(
            t.ts < ttl.ts
            and (not t.expiry or latest_end(world, t) > ttl.expiry * TICK)
            and any(t in u.past and u.ts >= ttl.ts and u is not ttl for u in ttls)
            for t in ttls
        )
        if 0 < ttl.expiry <= world.now and covers and not (deleted or ended_earlier or replaced or outlived):
            return True
    return False


def check_replica(world, r):
    for add in contributions(world, world.view(r)):
        require(not is_removed(add, r.known), "%s has returned at replica %d" % (add, r.index))


def check_end(world):
    world.split = False
    for r in world.replicas:
        r.skew = 0
    world.settle()
    world.now += DRIFT
    world.settle()
    first = world.replicas[0]
    world.events = [e for e in world.events if e in first.known]  # A lost write may have reached nobody.
    view = world.view(first)
    shown = contributions(world, view)
    for r in world.replicas:
        check_replica(world, r)
        require(visible(world.view(r)) == visible(view) and r.store == first.store, "the replicas differ")
        require(all(v.kind not in DELETES for v in r.store.values()), "a tombstone remains")
        require(not needs_compaction(r.store, world.now - DRIFT), "an empty or expired collection remains")
    held = collections_of(first.store.values())
    require(
        not any(a.past < b.past and writer_of(a) in b.context for a in held for b in held), "an old version remains"
    )
    for add in (e for e in world.events if e.number):
        require(add in shown or may_be_lost(world, add, view, shown), "%s is lost" % add)
        require(add not in shown or not has_expired(world, add), "%s has outlived its TTL" % add)


class Redis:
    """The key as one Redis server would hold it."""

    def __init__(self):
        self.kind, self.elements, self.expiry = None, {}, 0

    def visible(self, now):
        if 0 < self.expiry <= now or self.kind in TYPES and not self.elements:
            self.__init__()
        return self.kind, self.elements, self.expiry if self.elements else 0

    def run(self, c, now):
        self.visible(now)
        if c.verb == "restore":
            self.kind, self.elements, self.expiry = c.kind, {c.name: c.number}, 0
        elif c.verb in PLAIN:
            self.kind, self.elements, self.expiry = "string" if c.verb == "set" else None, {}, c.expiry or 0
        elif c.verb == "expire" and self.kind in TYPES:
            self.expiry = c.expiry
        elif c.verb == "expire" or self.kind not in (None, c.kind):
            return False
        elif c.verb == "remove":
            return self.elements.pop(c.name, None) is not None
        else:
            self.kind = c.kind
            self.elements[c.name] = c.number + (self.elements.get(c.name, 0) if c.verb == "increment" else 0)
        return True


# ---- Random runs.


def run(seed):
    rnd = random.Random(seed)
    sequential, skewed, jumps = rnd.random() < 0.15, rnd.random() < 0.5, rnd.random() < 0.3
    world = World([rnd.randint(0, DRIFT) if skewed and not sequential else 0 for _ in range(4)])
    verbs = ["put"] * 2 + [v for v in "remove remove increment expire expire del".split() if rnd.random() < 0.6]
    verbs += [v for v in ("set", "flush", "restore") if rnd.random() < 0.2]
    kinds, names = TYPES if rnd.random() < 0.2 else TYPES[2:], "abc"[: rnd.randint(1, 3)]
    redis, queries, number = Redis(), [], 1
    weights = dict(
        command=3,
        query=6,
        compact=rnd.choice((0, 2)),
        deliver=rnd.choice((2, 10)),
        pull=1,
        report=2,
        repair=rnd.choice((0, 1)),
        sweep=2,
        tick=rnd.choice((0.5, 2)),
        split=0.4,
        restart=0.2,
        settle=0.2,
    )
    lifetimes = rnd.choice(((0, 1, 2, 3, 6, 20), (1, 2, 3), (2, 3, 4, 40)))
    if not sequential and rnd.random() < 0.4:  # Sessions: keys that are kept alive, and long partitions.
        verbs, kinds = ["put", "expire", "expire"], TYPES[2:]
        weights.update(query=20, tick=1, split=rnd.choice((0, 1)), compact=rnd.choice((0, 3)))
        world.split = rnd.random() < 0.5
    loses_writes = not sequential and rnd.random() < 0.25
    if loses_writes:
        verbs += ["del"]
        weights.update(report=15, sweep=6, query=12, pull=rnd.choice((0, 2)))
    for action in rnd.choices(list(weights), list(weights.values()), k=rnd.randint(20, 160)):
        r, other = rnd.sample(world.replicas, 2)
        if action == "command":
            verb, number = rnd.choice(verbs), number * 4
            if TRACE and number > 2**50:  # A score is a double.
                return
            adds = verb in ("put", "increment", "restore")
            command = Command(verb, rnd.choice(kinds), rnd.choice(names), number * adds)
            if verb in ("expire", "set"):
                lifetime = rnd.choice(lifetimes)
                command.expiry = lifetime and world.wall(r) + lifetime
            if sequential:
                expected = redis.run(command, world.now)
                require(world.write(r, command) == expected, "%s has another reply in Redis" % command)
                for _, to, method, arguments in world.mail:
                    getattr(to, method)(*arguments)
            elif verb in PLAIN:
                world.write(r, command)
            else:
                queries.append((r, command, None, [world.replicas[r.index ^ 1]] * rnd.randint(0, 1), []))
        elif action == "compact" and not sequential:
            queries.append((r, None, world.slowest_clock(r), world.compaction_peers(r), []))
        elif action == "query" and queries:
            r, command, wall, waiting, answers = query = rnd.choice(queries)
            if waiting and world.connected(r, waiting[-1]):
                answers.append(waiting.pop().answer())
            elif not waiting:
                queries.remove(query)
                if not command:
                    world.compact(r, wall, answers)
                elif not 0 < (command.expiry or 0) <= world.wall(r):
                    world.write(r, command, answers, lost=loses_writes and rnd.random() < 0.3)
        elif action == "deliver" and world.mail:
            sender, r, method, arguments = world.mail.pop(rnd.randrange(len(world.mail)))
            if world.connected(sender, r) and rnd.random() < 0.9:
                getattr(r, method)(*arguments)
        elif action == "pull":
            world.mail.append((other, r, "pull", (other.answer(), set(other.clock))))
        elif action == "report" and world.connected(r, other):
            world.report(other, r)
        elif action == "repair":
            world.mail.append((other, r, "insert", (list(other.store.values()),)))
        elif action == "sweep":
            r.sweep(world.wall(r), 3)
        elif action == "tick":
            world.now += 1
        elif action == "split" and not sequential:
            world.split = not world.split
        elif action == "restart":  # A new actor. The HLC resumes from a bound that is kept ahead.
            r.restart()
            r.hlc = max(r.hlc, (world.wall(r) + 5 * jumps) * TICK)
        elif action == "settle":
            world.settle()
        check_replica(world, r)
        require(not sequential or visible(world.view(r)) == redis.visible(world.now), "a read differs from Redis")
    world.now += rnd.choice((1, 1, 4, 30))
    check_end(world)


# ---- The conflict table. A script is a list of steps, one per unit of time: a command in region A or B, "split",
# "heal", or "wait N". All background work runs after each step.

SCENARIOS = [
    ("two adds", "split, A put x 1, B put y 2", {"x": 1, "y": 2}, False),
    ("an add wins over a removal", "A put x 1, split, B put x 1, A remove x", {"x": 1}, False),
    ("the last element is removed", "A put x 1, split, B put y 2, A remove x", {"y": 2}, False),
    ("the later value wins", "split, A put x 1, B put x 2", {"x": 2}, False),
    ("increments add up", "A increment x 10, split, A increment x 1, B increment x 2", {"x": 13}, False),
    ("a removal ends a sum that it saw", "B increment x 5, split, A remove x, B increment x 1", {}, False),
    ("a new sum survives a removal", "A put x 4, split, A remove x, B increment x 2", {"x": 2}, False),
    ("DEL removes only what is older", "A put x 1, split, B put y 2, A del, B put z 3", {"z": 3}, False),
    (
        "DEL ends an older sum, with its later increments",
        "B increment x 5, split, A del, B increment x 1, B increment y 2",
        {"y": 2},
        False,
    ),
    ("EXPIRE covers a concurrent add", "A put x 1, split, A expire 50, B put y 2", {"x": 1, "y": 2}, True),
    ("the later TTL wins", "A put x 1, split, A expire 50, B expire 3, wait 5", {}, False),
    ("an add after the expiry stays", "A put x 1, split, A expire 3, B put y 2, wait 5, B put z 3", {"z": 3}, False),
    (
        "a session is kept alive in one region",
        "A put x 1, A expire 5, split, A put y 2, B expire 4, wait 2, B expire 4, wait 2, B expire 50, wait 9",
        {"x": 1, "y": 2},
        True,
    ),
    (
        "a write after the expiry is a DEL",
        "A put x 1, A expire 4, split, B expire 50, wait 5, A put y 2",
        {"y": 2},
        False,
    ),
    ("a new TTL revives nothing", "split, B put y 2, B expire 2, wait 5, A put x 1, A expire 50", {"x": 1}, True),
    ("a flush removes only what is older", "A put x 1, split, B put y 2, A flush, B put z 3", {"z": 3}, False),
    ("RESTORE replaces a string", "A set, A restore x 1", {"x": 1}, False),
    ("a hash hides a set", "split, A put x 1, B put y 2 set", {"x": 1}, False),
    ("a string hides a hash", "split, A set, B put y 2", {}, False),
]


def play(title, script, expected, expires):
    world = World([0] * 4)
    for step in script.split(", ") + ["heal"]:
        who, *words = step.split()
        if who in ("A", "B"):
            verb, name, number, kind = words + [None, 0, "hash"][len(words) - 1 :]
            expiry = world.now + int(name) if verb == "expire" else 0 if verb == "set" else None
            world.write(world.replicas[2 * "AB".index(who)], Command(verb, kind, name, int(number), expiry))
        world.split = who == "split" or world.split and who != "heal"
        world.now += int(words[0]) if who == "wait" else 1
        world.settle()
    for r in world.replicas:
        _, found, expiry = visible(world.view(r))
        require((found, expiry > 0) == (expected, expires), "'%s' ends with %s, TTL %d" % (title, found, expiry))


def extend_during_compaction(delay):
    """A replica extends a TTL at the last moment, after it has responded to a compaction."""
    world = World([DRIFT, 0, 0, 0])
    first, last = world.replicas[0], world.replicas[3]
    world.write(first, Command("put", "hash", "x", 1))
    world.write(first, Command("expire", expiry=5))
    world.settle()
    world.now = 4
    wall, answers = world.slowest_clock(first), [r.answer() for r in world.replicas[1:]]
    world.write(last, Command("expire", expiry=50))
    world.now += delay
    world.compact(first, wall, answers)
    check_end(world)


def expire_twice_after_restart():
    """Two clients create a key with a short TTL at the same time, while the HLCs are ahead of the wall clocks."""
    world = World([0] * 4)
    for r, name in ((world.replicas[0], "x"), (world.replicas[2], "y")):
        r.hlc = 20 * TICK + 10 * r.index
        world.write(r, Command("put", "hash", name, 4**r.index))
        world.write(r, Command("expire", expiry=6))
    check_end(world)


def extend_by_slower_clock():
    """A replica removes a TTL just before a concurrent one expires, after a faster clock has begun the series."""
    world = World([DRIFT, 0, 0, 0])
    fast, slow, _, last = world.replicas
    world.write(slow, Command("put", "hash", "x", 1))
    world.settle()
    world.now = 4
    world.write(last, Command("expire", expiry=5))
    world.write(fast, Command("expire", expiry=7))
    world.write(slow, Command("expire", expiry=0), [fast.answer()])
    check_end(world)


def remove_later_value():
    """One replica joins two concurrent values, while another removes the later one without seeing the earlier."""
    world = World([0] * 4)
    first, second, _, last = world.replicas
    world.write(first, Command("put", "hash", "x", 1))
    world.write(last, Command("put", "hash", "x", 4))
    world.write(second, Command("put", "hash", "y", 16), [first.answer(), last.answer()])
    world.write(last, Command("remove", "hash", "x"))
    check_end(world)


def lose_write_during_delete():
    """A coordinator loses a write after sending it. A replica gets it after reporting a DEL that the others collect."""
    world = World([0] * 4)
    first, _, coordinator, last = world.replicas
    world.write(first, Command("put", "hash", "x", 1))
    world.settle()
    world.write(first, Command("del"))
    world.now += 1
    world.write(coordinator, Command("put", "hash", "y", 4), lost=True)
    late = world.mail[-1][3][0]
    for r in world.replicas[1:]:
        r.pull(first.answer(), first.clock)
    for r in world.replicas[:3]:
        for sender in world.replicas:
            if sender is not r:
                world.report(sender, r)
        r.sweep(world.now, 3)
    last.apply(late)
    first.insert(collections_of(last.store.values()))
    check_replica(world, first)
    check_end(world)


def lose_record_silently():
    """A coordinator silently loses a record that the replica which it queries next has never had."""
    world = World([0] * 4)
    first, second, _, holder = world.replicas
    world.write(first, Command("put", "hash", "x", 1))
    holder.apply(world.mail[-1][3][0])
    first.store = {}
    world.write(first, Command("put", "hash", "y", 4), [second.answer()])
    holder.apply(world.mail[-1][3][0])
    require(elements(world.view(holder)) == {"x": 1, "y": 4}, "a lost record has removed an element")


def rank_in_any_order():
    """Replicas that receive the same versions of any kinds keep the same ones, whatever the order of arrival."""
    for kinds in itertools.product(("string", "counter", "tombstone", "hash", "restore"), repeat=3):
        versions, stores = [], []
        for i, kind in enumerate(kinds, 1):
            version = Version((i, 1), i * TICK, kind, 0, frozenset())
            command = Command("put" if kind == "hash" else kind, "hash", "x", i)
            versions.append(change(join([], 0), command, version, 0) if kind in ("hash", "restore") else version)
        for order in itertools.permutations(versions):
            replica = Replica(0, 0)
            for version in order:
                replica.apply(version)
            stores.append(replica.store)
        require(all(store == stores[0] for store in stores), "the order matters for " + ", ".join(kinds))


SCHEDULES = [(play, *scenario) for scenario in SCENARIOS] + [
    (extend_during_compaction, 0),
    (extend_during_compaction, 3),
    (expire_twice_after_restart,),
    (extend_by_slower_clock,),
    (remove_later_value,),
    (lose_write_during_delete,),
    (lose_record_silently,),
    (rank_in_any_order,),
]


def failure_of(function, *arguments):
    try:
        function(*arguments)
    except Failure as failure:
        return str(failure)
    return None


def check_mutants(runs=3000):
    missed, tests = 0, SCHEDULES + [(run, seed) for seed in range(1, runs + 1)]
    for mutant in ALL_MUTANTS:
        MUTANTS.clear()
        MUTANTS.add(mutant)
        found = next(filter(None, (failure_of(*test) for test in tests)), None)
        print("%-28s %s" % (mutant, found or "NOT CAUGHT"), flush=True)
        missed += not found
    print("%d passed, %d failed" % (len(ALL_MUTANTS) - missed, missed))
    return missed


def main():
    global TRACE
    if sys.argv[1:] == ["--mutants"]:
        return check_mutants()
    if sys.argv[1:2] == ["--trace"]:
        TRACE = sys.stdout
        for test in SCHEDULES + [(run, seed) for seed in range(1, int(sys.argv[2]) + 1)]:
            test[0](*test[1:])
        return 0
    failures = [text for schedule in SCHEDULES if (text := failure_of(*schedule))]
    print(*failures, sep="\n", end="\n" * bool(failures))
    return len(failures) + seeds.go(lambda seed: failure_of(run, seed))


if __name__ == "__main__":
    sys.exit(main() > 0)
