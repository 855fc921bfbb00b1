"""The data that the setting `data` loads before a script begins, so that moves and rebuilds have something to copy.

The name of a key and a version number determine its value, so only the keys that have changed need a record.
"""

import collections

from chaos.client import OK, UNCERTAIN
from chaos.collection_load import CollectionClient
from chaos.finding import Finding, Problem
from chaos.services import ENTRY_TTL_S, Workload, content, judge

SIZES = [300] * 6 + [1200] * 3 + [14_600]  # Of consecutive keys.
# This many keys share a hash tag, like those of one tenant. Their partition then exceeds transfer-fill-min-bytes,
# however small the whole of the data is.
GROUP = 1000
HASH_EVERY = 500  # One key in this many is a hash with several pages.
FIELDS, FIELD_BYTES = 80, 200
TTL_EVERY = 3
BATCH = 2000  # The keys whose values are in memory at a time.
FIRST, DELETED = 0, None  # Versions.


class ArchiveClient(CollectionClient):
    """Reads, overwrites and deletes random keys, also while their partitions are being copied."""

    def step(self):
        archive, dice = self.records, self.random.random()
        index = self.random.randrange(archive.count)
        if dice < 0.5 or is_hash(index):
            outcome, (reply,), invoked = self.send(archive.read(index))
            if outcome == OK:
                judge(archive.finding, archive.key(index), archive.problem_with(index, reply), invoked)
        else:
            version = next(self.elements) if dice < 0.8 else DELETED
            outcome, _, _ = self.send(archive.write(index, version))
            archive.record(index, version, outcome)


def is_hash(index):
    return index % HASH_EVERY == 0


class Archive(Workload):
    """Strings with and without a TTL, and hashes. Their values cannot be compressed."""

    def __init__(self, load, numbers, size):
        self.prefix = f"{load.prefix}archive:"
        self.count = size * len(SIZES) // sum(SIZES)
        self.acknowledged = {}  # Index -> the latest version, unless that is FIRST.
        self.uncertain = collections.defaultdict(set)  # Index -> the versions that may take effect at any time.
        self.finding = Finding("every key that was loaded at the start has its latest value")
        self.clients = [ArchiveClient(load, self, next(numbers))]

    def key(self, index):
        return f"{self.prefix}{{{index // GROUP}}}:{index}"

    def value(self, index, version):
        """Return the value as read() returns it, with the fields of a hash in their order."""
        name = f"{self.key(index)} {version}"
        if is_hash(index):
            return [content(f"{name} {field}", FIELD_BYTES) for field in range(FIELDS)]
        return None if version is DELETED else content(name, SIZES[index % len(SIZES)])

    def read(self, index):
        return ("HMGET", self.key(index), *range(FIELDS)) if is_hash(index) else ("GET", self.key(index))

    def write(self, index, version):
        key, value = self.key(index), self.value(index, version)
        if version is DELETED:
            return "DEL", key
        if is_hash(index):
            return "HSET", key, *(word for pair in enumerate(value) for word in pair)
        return ("SET", key, value, "EX", ENTRY_TTL_S) if index % TTL_EVERY == 0 else ("SET", key, value)

    def record(self, index, version, outcome):
        if outcome == OK:
            self.acknowledged[index] = version
        elif outcome == UNCERTAIN:
            self.uncertain[index].add(version)

    def problem_with(self, index, reply):
        """Return a Problem if read() must not return `reply`."""
        latest = self.acknowledged.get(index, FIRST)
        if any(reply == self.value(index, version) for version in (latest, *self.uncertain.get(index, ()))):
            return None
        if reply is None:
            return Problem("is missing")
        return Problem("exists, although its DEL was acknowledged" if latest is DELETED else "has a wrong or old value")

    def batches(self):
        return (range(first, min(first + BATCH, self.count)) for first in range(0, self.count, BATCH))

    def prepare(self, write):
        for batch in self.batches():
            write([self.write(index, FIRST) for index in batch])

    def certain_keys(self):
        return [self.key(index) for index in range(self.count) if index not in self.uncertain]

    def audit(self, call):
        for batch in self.batches():
            for index, reply in zip(batch, call([self.read(index) for index in batch])):
                judge(self.finding, self.key(index), self.problem_with(index, reply))
        call([("DEL", self.key(index)) for index in range(self.count) if is_hash(index)])
