"""./dev damage [--seed S] [--seconds T] [--nodes N]: corrupts one disk at a time while other faults
occur.

In each round, one node loses synced data: the end of its log, a file, a byte, a sector, single
records or everything. Alternatively, an older copy of its store or commit marker is restored.
Some rounds first move partitions, and then cut or change the MANIFEST, which alone knows their files.
Before and during the repair, nodes are killed, paused, restarted, or kept down for longer than the
logs cover. Clients set, delete, increment and expire their own keys throughout. After each round,
every key is read through every node and compared with the replies that its writer received.
Then `ringfort repair` must find and repair what is left of the damage.

A wrong answer passes only if a row of EXCUSES applies to its key at that time.

`./dev test --all` runs only the negative test (--negative).
"""

import argparse
import dataclasses
import math
import os
import pathlib
import random
import shutil
import time

from chaos.support.checks import Failed, check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text, run, tail
from chaos.support.resp import fields, served
from chaos.support.waiting import wait_until
from tests.e2e.disk import data_loss
from tests.support.cases import main
from tests.support.load import CLOCK_S, NEVER, PADDING, Client, CounterTruth, KeyTruth, Load, audit

KEYS = 60  # Per client.
PACE_S = 0.03  # Pause between a client's commands. This test is not about load.
ROUND_S = 150  # Time limit for repairing one round's damage.
COPIES_MAX = 3
MOVES_SHARE = 0.25  # Of the rounds.
LAG_S = 1  # A healthy replica has received a write after this time.
MANUAL = pathlib.Path(__file__).resolve().parents[3] / "docs"
OPTIONS = {"log-max-bytes": 0, "transfer-chunk-keys": 10, "transfer-bytes-per-second": "256kb", "cache-bytes": "1mb"}
SMALL_PAGES = {"large-value-bytes": "4kb"}  # For even seeds. With odd seeds, large values are in blob files.


@dataclasses.dataclass
class Excuse:
    """An anomaly that a page of the manual allows, and how often it has occurred."""

    name: str
    page: str
    sentence: str
    used: int = 0


# Excuse: A request may act on an earlier state of a key if one node has lost the record, and another may have missed
# its last write (guarantee 6). This lasts from `expose` until the key is set again, or the cluster has healed.
LAST_WRITE_MISSED = Excuse(
    "last_write_missed",
    "reference/contract.md",
    "If one of them had also missed the last write of that key, a request that asks only these two can "
    "act on the earlier state until anti-entropy has delivered the write.",
)
EXCUSES = [LAST_WRITE_MISSED]


class ExposedKey(KeyTruth):
    """A key to which LAST_WRITE_MISSED applies while `is_exposed`."""

    def __init__(self):
        super().__init__()
        self.is_exposed = False
        self.written = (-math.inf, -math.inf)  # When the last acknowledged write began and ended.
        self.undeleted = set()  # The values that a DEL of the earlier state has left in place.

    def on_written(self, began, before, is_delete):
        self.written = (began, time.monotonic())
        if is_delete and self.is_exposed:
            self.undeleted.add(before)
        else:
            self.is_exposed, self.undeleted = False, set()

    def problem(self, value, asked=0):
        problem = super().problem(value, asked)
        if problem and (value in self.undeleted or self.is_exposed and (value is None or value in self.superseded)):
            LAST_WRITE_MISSED.used += 1
            return None
        return problem


class ExposedCounter(CounterTruth):
    """A counter to which LAST_WRITE_MISSED applies while `is_exposed`. An increment of its earlier state drops the
    increments that this state lacks, or is dropped itself."""

    def __init__(self):
        super().__init__()
        self.is_exposed = False
        self.written = (-math.inf, -math.inf)
        self.ends = []  # When each acknowledged increment ended.
        self.missed = self.dropped = 0  # Upper bounds: what the earlier state lacks, and what is gone for good.

    def on_written(self, began):
        self.written = (began, time.monotonic())
        self.ends.append(self.written[1])

    def problem(self, value, _asked=0):
        problem = super().problem(value)
        if problem and 0 < self.acknowledged - int(value or 0) <= self.dropped + self.missed * self.is_exposed:
            LAST_WRITE_MISSED.used += 1
            return None
        return problem


class MixedClient(Client):
    """Sets, deletes, expires, increments and reads its keys."""

    def __init__(self, node, number, seed):
        super().__init__(node, number)
        self.random.seed(f"{seed}:{number}")

    def set(self, connection, key, life_s=math.inf, is_large=False):
        truth = self.truths.setdefault(key, ExposedKey())
        began, before = time.monotonic(), truth.acknowledged
        super().set(connection, key, life_s, is_large)
        if truth.acknowledged != before:
            truth.on_written(began, before, life_s == 0)

    def increment(self, connection, key):
        truth = self.truths.setdefault(key, ExposedCounter())
        began, before = time.monotonic(), truth.acknowledged
        if truth.is_exposed:
            truth.dropped, truth.missed = truth.dropped + truth.missed + 1, 0
        super().increment(connection, key)
        if truth.acknowledged != before:
            truth.on_written(began)

    def step(self, connection):
        key = f"{self.number}:{self.random.randrange(KEYS)}:"
        kind = self.random.choice(["get", "get", "set", "set", "expire", "delete", "count"])
        if kind == "get":
            self.read(connection, key)
        elif kind == "count":
            self.increment(connection, f"count:{self.number}:{self.random.randrange(4)}")
        else:
            life_s = {"set": math.inf, "expire": self.random.choice([0.3, 1.5, 4]), "delete": 0}[kind]
            self.set(connection, key, life_s, is_large=self.random.random() < 0.1)
        time.sleep(PACE_S)


def truths_of(clients):
    return {key: truth for client in clients.clients for key, truth in list(client.truths.items())}


def expose(clients, text, since, killed):
    """Apply LAST_WRITE_MISSED to the keys that contain `text`, if their last write ended after `since`, from when on a
    replica may have missed it, and began before the victim was `killed`, and so may have counted on its disk."""
    for key, truth in truths_of(clients).items():
        if text in key and truth.written[1] >= since and truth.written[0] <= killed:
            if isinstance(truth, ExposedCounter):
                truth.missed = sum(end >= since for end in truth.ends)
            truth.is_exposed = True


def end_exposure(clients):
    for truth in truths_of(clients).values():
        truth.is_exposed = False


def is_healed(cluster):
    """Return whether every node serves all its partitions and has compared them with the other
    replicas."""
    for node in cluster:
        check(node.is_running(), f"{node.name} has exited; its log:\n{tail(node.log)}")
    for node in cluster:
        try:
            with node.connect(5) as connection:
                info, repair = connection.info(), connection.info("repair")
                found = fields(connection.call("RF.VERIFY"))
        except (OSError, AttributeError, Failed):
            return False
        if (
            info["serving"] != "1"
            or info["rebuilding"] != "0"
            or info["members_live"] != str(len(cluster.nodes))
            or any(value != "0" for name, value in repair.items() if name.startswith("vnodes_syncing"))
            or found["differing"] + found["unknown"] + found["damaged"] > 0
        ):
            return False
    return True


def repair(cluster, node):
    """Scrub the node. If that or a compaction finds a corrupt file, the command fails, and the node restarts."""
    log_from = len(read_text(node.log))
    try:
        run([cluster.binary, "repair", "-p", str(node.port)], ROUND_S)
    except Failed as failure:
        # Excuse: `ringfort repair` may fail if its node restarts with an empty store because of a corrupt file.
        wait_until(
            lambda: "this node restarts with an empty store" in read_text(node.log)[log_from:],
            f"a restart explains this failure: {failure}",
            ROUND_S,
        )


class Faults:
    """Applies seeded random faults to nodes."""

    def __init__(self, cluster, clients, given):
        self.cluster, self.clients, self.harm = cluster, clients, given.store_corrupt
        self.random, self.copies = random.Random(given.seed), []
        self.damaged = 0  # The rounds that have changed a disk.

    def wait(self, least, most):
        end = time.monotonic() + self.random.uniform(least, most)
        while time.monotonic() < end:
            self.clients.check()
            time.sleep(0.05)

    def disturb(self, node):
        """Apply a fault that loses no synced data."""
        if self.random.random() < 0.3 and node.is_running():
            print(f"   {node.name} is paused", flush=True)
            node.pause()
            try:
                self.wait(0.2, 6)
            finally:
                node.resume()
            return
        print(f"   {node.name} is killed", flush=True)
        node.kill()
        self.wait(0, 4)
        node.start()

    def keep_copy(self, node):
        copy = os.path.join(self.cluster.root, f"copy-{len(self.copies)}")
        shutil.copytree(data_loss.store(node), os.path.join(copy, "store"))
        shutil.copy(os.path.join(node.directory, "commit-marker"), copy)
        self.copies.append((node, copy))

    def damage_bytes(self, node):
        """Corrupt a store file. The file type is chosen first, because one type dominates."""
        files = {}
        for name in sorted(os.listdir(data_loss.store(node))):
            path = os.path.join(data_loss.store(node), name)
            if os.path.getsize(path) > 0 and not name.startswith("LOG"):
                files.setdefault(name.split("-")[0].lstrip("0123456789"), []).append(path)
        path = self.random.choice(files[self.random.choice(sorted(files))])
        size = max(data_loss.records_size(path), 1) if path.endswith(".log") else os.path.getsize(path)
        at, sector = self.random.randrange(size), self.random.random() < 0.3
        with open(path, "r+b") as file:
            file.seek(at - at % 512 if sector else at)
            harmed = bytes(len(file.read(512))) if sector else bytes([file.read(1)[0] ^ 1 << self.random.randrange(8)])
            file.seek(at - at % 512 if sector else at)
            file.write(harmed)
        return f"{len(harmed)} bytes of {os.path.basename(path)} at {at}"

    def damage(self, node, since, killed):
        """Damage the data of a stopped node. The times are those of `expose`."""
        copies = [copy for replica, copy in self.copies if replica is node]
        kind = self.random.choice(
            ["vanish", "vanish", "flip", "file", "file", "file", "bytes", "bytes", "bytes"]
            + 3 * ["copy"] * bool(copies)
            + 3 * ["blob"] * bool(data_loss.blob_files(node))
        )
        if kind == "copy":
            copy, part = self.random.choice(copies), self.random.choice(
                ["store", "commit-marker", "store and commit-marker"]
            )
            if "store" in part:
                shutil.rmtree(data_loss.store(node))
                shutil.copytree(os.path.join(copy, "store"), data_loss.store(node))
            if "commit-marker" in part:
                shutil.copy(os.path.join(copy, "commit-marker"), node.directory)
            kind = f"an older {part}"
        elif kind == "bytes":
            kind = self.damage_bytes(node)
        elif kind in ("file", "blob"):
            damage = self.random.choice(data_loss.DAMAGES if kind == "file" else data_loss.BLOB_DAMAGES)
            kind = damage.__name__
            try:
                damage(node)
            except (IndexError, ValueError):  # The WAL is empty, so there is no record to truncate.
                kind = "nothing"
        else:
            text = self.random.choice(["count:", f":{self.random.randrange(10)}", f"{self.random.randrange(3)}:"])
            if kind == "vanish":
                expose(self.clients, text, since, killed)
            kind += f" {run([self.harm, data_loss.store(node), kind, text]).split()[-1]} records"
        self.damaged += kind != "nothing" and not kind.endswith(" 0 records")
        print(f"   {node.name} is damaged: {kind}", flush=True)

    def round_after_move(self):
        """Let each partition lose a replica and get it back, then damage the MANIFEST of a node, and return that node.
        Whether it notices the damage or has lost nothing by it, it must have all its records once it serves."""
        for node in self.cluster:
            with node.connect(30) as connection:
                check_equal(served(connection, "CONFIG", "SET", "transfer-fill-min-bytes", 1), "OK", "CONFIG SET")
        for n in "2", "3":
            run([self.cluster.binary, "set-n", "-p", str(self.cluster[0].port), n], ROUND_S)
        victim = self.random.choice(self.cluster.nodes)
        victim.kill()
        path = data_loss.manifest(victim)
        size = os.path.getsize(path)
        at, is_cut = self.random.randrange(size // 2, size), self.random.random() < 0.5
        if is_cut:
            os.truncate(path, at)
        else:
            data_loss.patch(path, at, bytes([pathlib.Path(path).read_bytes()[at] ^ 1]))
        self.damaged += 1
        print(f"   after a move, the MANIFEST of {victim.name} is {'cut' if is_cut else 'changed'} at {at}", flush=True)
        victim.start()
        victim.wait_serving(ROUND_S)
        repair(self.cluster, victim)
        with victim.connect(30) as connection:
            found = connection.info("repair")["scrub_scan_mismatches"]
        check(found == "0", f"{victim.name} has served although it lacks records of {found} partitions")
        return victim

    def round(self):
        """Damage one node amid other faults, and return it."""
        if self.random.random() < MOVES_SHARE:
            return self.round_after_move()
        victim = self.random.choice(self.cluster.nodes)
        others = [node for node in self.cluster if node is not victim]
        if self.random.random() < 0.5:  # This writes table and blob files.
            self.wait(1, 2)
            run([self.cluster.binary, "compact", "-p", str(victim.port)], ROUND_S)
        since = time.monotonic() - LAG_S
        if self.random.random() < 0.5:
            self.disturb(self.random.choice(others))
        victim.kill()
        killed = time.monotonic()
        if len(self.copies) < COPIES_MAX:
            self.keep_copy(victim)
        self.wait(0, self.random.choice([1, 10, 25]))
        self.damage(victim, since, killed)
        victim.start()
        for _ in range(self.random.randrange(4)):
            self.wait(0, 2)
            self.disturb(self.random.choice(self.cluster.nodes))
        return victim


def refuses(clients, cluster, lie, truth):
    """Falsify the expected state, check that the audit fails, and restore the state."""
    with cluster[0].connect(30) as connection:
        connection.call(*lie)
        try:
            audit(cluster, clients, retries=False)
        except Failed as noticed:
            print(f"ok detected: {str(noticed)[:200]}", flush=True)
        else:
            raise Failed(f"{lie}: the audit has not noticed it")
        connection.call(*truth)
    audit(cluster, clients, retries=False)


def negative_test(cluster, clients):
    """Check that the audit can fail."""
    truths = clients.clients[0].truths

    def find(kind, is_wanted):
        return [(key, truth) for key, truth in list(truths.items()) if isinstance(truth, kind) and is_wanted(truth)]

    def certain(is_wanted):
        """Return the keys without uncertain writes whose value has a wanted expiry time."""
        return find(
            KeyTruth,
            lambda truth: truth.acknowledged is not None
            and not truth.unknown
            and is_wanted(truth.expiry.get(truth.acknowledged, NEVER)[1]),
        )

    def kinds():
        return (
            certain(lambda at: at == math.inf),
            certain(lambda at: at == -math.inf),
            certain(lambda at: -math.inf < at < time.monotonic() - CLOCK_S),
            find(CounterTruth, bool),
        )

    wait_until(
        lambda: all(len(found) >= 3 for found in kinds()), "there are lasting, deleted and expired values, and counters"
    )
    clients.stop()
    (key, lasting), (deleted, _), (expired, past), (number, counted) = (found[0] for found in kinds())
    value, step = lasting.acknowledged, counted.unknown + 1
    lies = [
        (("DEL", key), ("SET", key, value)),
        (("SET", key, "0-0"), ("SET", key, value)),
        (("SET", key, value + PADDING[:-1]), ("SET", key, value + PADDING)),
        (("SET", deleted, value), ("DEL", deleted)),
        (("SET", expired, past.acknowledged), ("DEL", expired)),
        (("INCRBY", number, step), ("DECRBY", number, step)),
        (("DECRBY", number, step), ("INCRBY", number, step)),
    ]
    # The excuse hides nothing on other keys, after a write that no replica can have missed, or once it has ended.
    expose(clients, kinds()[0][1][0], -math.inf, math.inf)
    expose(clients, key, time.monotonic(), math.inf)
    expose(clients, key, -math.inf, lasting.written[0] - 1)
    for lie, truth in lies:
        refuses(clients, cluster, lie, truth)
    expose(clients, key, -math.inf, math.inf)
    expose(clients, number, -math.inf, math.inf)
    check(
        lasting.problem(None) is None
        and counted.problem(counted.acknowledged - 1) is None
        and LAST_WRITE_MISSED.used == 2,
        "the earlier state of an exposed key is excused",
    )
    check(
        lasting.problem(b"never-written") and counted.problem(counted.acknowledged + step),
        "an exposed key may not show a value that it never had",
    )
    end_exposure(clients)
    refuses(clients, cluster, *lies[0])
    refuses(clients, cluster, *lies[-1])
    count("damage_lies_noticed", len(lies))


def body():
    parser = argparse.ArgumentParser()
    parser.add_argument("--negative", action="store_true", help="check that the audit can fail, then exit")
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("store_corrupt", type=os.path.abspath)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 31))
    parser.add_argument("--seconds", type=int, default=120)
    parser.add_argument("--nodes", type=int, default=3, help="number of nodes; each key has three replicas")
    given = parser.parse_args()
    end, rounds = time.monotonic() + given.seconds, 0
    partitions = random.Random(given.seed).choice([2, 4, 16])
    print(f"--seed {given.seed}", flush=True)
    for excuse in EXCUSES:
        check(
            excuse.sentence in " ".join((MANUAL / excuse.page).read_text().split()),
            f"{excuse.page} says: {excuse.sentence}",
        )
    options = {**OPTIONS, **({} if given.seed % 2 else SMALL_PAGES), "partitions": partitions}
    with Cluster(given.ringfort, given.nodes, options=options) as cluster:
        clients = Load(cluster, lambda node, number: MixedClient(node, number, given.seed), threads=1)
        if given.negative:
            negative_test(cluster, clients)
            return
        trouble = Faults(cluster, clients, given)
        while trouble.damaged == 0 or time.monotonic() < end:
            victim = trouble.round()
            clients.stop()  # The audit needs stable values.
            wait_until(lambda: is_healed(cluster), "all is healed and the same", ROUND_S)
            end_exposure(clients)
            answers, _ = audit(cluster, clients, retries=False)
            # Damage that no read has met would otherwise coincide with that of the next round.
            repair(cluster, victim)
            wait_until(lambda: is_healed(cluster), "all is the same after a scrub", ROUND_S)
            rounds += 1
            print(f"ok round {rounds}: {answers} answers audited", flush=True)
            clients.start()
        clients.stop()
    for excuse in EXCUSES:
        print(f"excused {excuse.used} times: {excuse.name}")
    count("damage_rounds", trouble.damaged)


if __name__ == "__main__":
    main(body)
