"""Computes the directory contents that a power failure may leave, from the shim's journal (shim.h).

File data is durable once a sync that covers it has returned. The seed chooses what remains of later
writes: nothing; everything; a prefix of the operations, optionally with part of the next one cut at
a 512-byte sector; or any subset of the touched 4096-byte pages or sectors, with any file length
between the durable and the full length. Holes read as zeros. A sector is written atomically.

A directory operation (create, rename, link, unlink, mkdir) is durable once a sync of that directory
has returned. Of later operations, either a prefix remains (as on ext4, xfs and btrfs) or any subset
(as POSIX allows). A rename is atomic. Syncing a file does not make its name durable. A lost
directory loses its contents.

Data covered by a failed sync never becomes durable: Linux marks the unwritten pages clean, and the
next sync succeeds.
"""

import os
import struct

CREATE, WRITE, TRUNCATE, SYNC_BEGIN, SYNC_END, SYNC_FAILED = 1, 2, 3, 4, 5, 6
RENAME, LINK, UNLINK, MKDIR, RMDIR, INJECTED = 7, 8, 9, 10, 11, 12
HEADER = struct.Struct("=IIQQ")
SECTOR, PAGE = 512, 4096
DIRECTORY = object()  # Marks a name as a directory.


class File:
    """A file's durable contents and its pending operations, as (journal position, offset, bytes or
    None)."""

    def __init__(self, data=b""):
        self.certain = bytearray(data)
        self.pending = []
        self.lost = []  # Operations covered by a failed sync, which never become durable.

    def sync(self, position):
        """Complete a sync that began at this journal position."""
        done = [operation for operation in self.pending if operation[0] < position]
        for operation in done:
            apply(self.certain, operation)
        self.pending = self.pending[len(done) :]

    def sync_failed(self, position):
        done = [operation for operation in self.pending if operation[0] < position]
        self.pending = self.pending[len(done) :]
        self.lost += done

    def full(self):
        """Return the contents with all operations applied."""
        image = bytearray(self.certain)
        for operation in sorted(self.lost + self.pending, key=lambda operation: operation[0]):
            apply(image, operation)
        return image

    def after_cut(self, rng):
        """Choose the contents after a power failure. Return the bytes and the name of the choice."""
        operations = sorted(self.lost + self.pending, key=lambda operation: operation[0])
        if not operations:
            return self.certain, "synced"
        choice = rng.choice(("dropped", "kept", "prefix", "torn", "pages", "sectors"))
        if choice == "dropped":
            return self.certain, choice
        if choice == "kept":
            return self.full(), choice
        if choice in ("pages", "sectors"):
            return self.mixed(operations, PAGE if choice == "pages" else SECTOR, rng), choice
        image = bytearray(self.certain)
        whole = rng.randrange(len(operations))
        for operation in operations[:whole]:
            apply(image, operation)
        _, at, data = operations[whole]
        if choice == "torn" and data is not None:
            cuts = range(at // SECTOR * SECTOR + SECTOR, at + len(data), SECTOR)
            if cuts:
                apply(image, (0, at, data[: rng.choice(cuts) - at]))
        return image, choice

    def mixed(self, operations, unit, rng):
        """Mix old and new blocks of size `unit`, as a disk that reorders writes does."""
        full = self.full()
        size = rng.choice(
            (
                len(self.certain),
                len(full),
                rng.randrange(min(len(self.certain), len(full)), max(len(self.certain), len(full)) + 1),
            )
        )
        image = bytearray(self.certain[:size])
        image.extend(bytes(size - len(image)))
        touched = {
            unit_number
            for _, at, data in operations
            if data is not None
            for unit_number in range(at // unit, (at + len(data) + unit - 1) // unit)
        }
        for number in sorted(touched):
            if rng.random() < 0.5:
                part = full[number * unit : min((number + 1) * unit, size)]
                image[number * unit : number * unit + len(part)] = part
        return image[:size]


def apply(image, operation):
    """Do a write, or a truncate (data None), to the bytes of a file."""
    _, at, data = operation
    if data is None:
        del image[at:]
        image.extend(bytes(at - len(image)))
        return
    if len(image) < at:
        image.extend(bytes(at - len(image)))
    image[at : at + len(data)] = data


class Disk:
    """The durable and pending state of a directory at some journal position."""

    def __init__(self, root):
        """Start with the current contents of `root` as durable. Paths are relative to `root`."""
        self.root = root
        self.position = 0
        self.files = {}  # Inode number -> the File that currently has it.
        self.certain = {}  # Name -> File or DIRECTORY.
        self.names = {}  # Like `certain`, with the pending operations applied.
        self.pending = []  # (position, ((name, File, DIRECTORY or None), ...))
        self.begun = {}  # Syncs in progress.
        self.injected = []
        self.syncs_failed = 0
        for directory, folders, files in os.walk(root):
            for name in folders:
                self.certain[self.relative(os.path.join(directory, name))] = DIRECTORY
            for name in files:
                path = os.path.join(directory, name)
                with open(path, "rb") as opened:
                    file = File(opened.read())
                    self.files[os.fstat(opened.fileno()).st_ino] = file
                self.certain[self.relative(path)] = file
        self.names = dict(self.certain)

    def relative(self, path):
        return os.path.relpath(path, self.root)

    def advance(self, journal, position):
        """Apply the journal's records up to `position`, which must be a record boundary."""
        while self.position < position:
            kind, size, number, at = HEADER.unpack_from(journal, self.position)
            begin = self.position + HEADER.size
            self.record(kind, number, at, journal[begin : begin + size])
            self.position = begin + size

    def record(self, kind, number, at, data):
        if kind == WRITE:
            self.files[number].pending.append((self.position, at, data))
        elif kind == TRUNCATE:
            self.files[number].pending.append((self.position, at, None))
        elif kind == SYNC_BEGIN:
            target = self.relative(data.decode()) if data else self.files[number]
            self.begun[at] = (self.position, target)
        elif kind in (SYNC_END, SYNC_FAILED):
            self.sync(*self.begun.pop(at), kind == SYNC_END)
        elif kind == INJECTED:
            self.injected.append(data.decode())
        else:
            self.record_names(kind, number, [self.relative(path.decode()) for path in data.split(b"\0")])

    def record_names(self, kind, number, paths):
        if kind == CREATE:
            self.files[number] = File()
            changes = ((paths[0], self.files[number]),)
        elif kind == MKDIR:
            changes = ((paths[0], DIRECTORY),)
        elif kind in (UNLINK, RMDIR):
            changes = ((paths[0], None),)
        else:
            changes = ((paths[1], self.names[paths[0]]),)
            if kind == RENAME:
                changes = ((paths[0], None),) + changes
        self.pending.append((self.position, changes))
        change(self.names, changes)

    def sync(self, position, target, is_ok):
        if isinstance(target, File):
            if is_ok:
                target.sync(position)
            else:
                target.sync_failed(position)
                self.syncs_failed += 1
        elif is_ok:
            stays = []
            for operation in self.pending:
                inside = all((os.path.dirname(name) or ".") == target for name, _ in operation[1])
                if inside and operation[0] < position:
                    change(self.certain, operation[1])
                else:
                    stays.append(operation)
            self.pending = stays

    def after_cut(self, rng):
        """Choose the state after a power failure. Return {name: bytes or DIRECTORY} and {choice:
        count}."""
        names = dict(self.certain)
        order = rng.choice(("none", "all", "first", "any"))
        first = rng.randrange(len(self.pending) + 1) if self.pending else 0
        for index, (_, changes) in enumerate(self.pending):
            if order == "all" or (order == "first" and index < first) or (order == "any" and rng.random() < 0.5):
                change(names, changes)
        choices = {f"names_{order}": 1}
        left = {}
        images = {}  # Keyed by File, because a file may have two names.
        for name in sorted(names):
            parent = os.path.dirname(name)
            if parent and left.get(parent) is not DIRECTORY:
                continue
            if names[name] is DIRECTORY:
                left[name] = DIRECTORY
                continue
            file = names[name]
            if id(file) not in images:
                images[id(file)], choice = file.after_cut(rng)
                choices[choice] = choices.get(choice, 0) + 1
            left[name] = images[id(file)]
        return left, choices

    def now(self):
        """Names and bytes as they should be without a power failure."""
        return {name: file if file is DIRECTORY else file.full() for name, file in self.names.items()}


def change(names, changes):
    for name, file in changes:
        if file is None:
            names.pop(name, None)
        else:
            names[name] = file


def boundaries(journal):
    """Return the end position and the type of each record."""
    found = []
    position = 0
    while position < len(journal):
        kind, size, _, _ = HEADER.unpack_from(journal, position)
        position += HEADER.size + size
        found.append((position, kind))
    return found


def materialise(left, root):
    """Write the result of after_cut() to `root`, which must not exist."""
    os.makedirs(root, mode=0o700)
    for name in sorted(left):
        path = os.path.join(root, name)
        if left[name] is DIRECTORY:
            os.mkdir(path, 0o700)
        else:
            with open(path, "wb") as file:
                file.write(left[name])
