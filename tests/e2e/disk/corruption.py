#!/usr/bin/python3 -B
"""./dev damage [--seed S] [--seconds T] [--nodes N]: corrupts one disk at a time while other faults
occur.

In each round, one node loses synced data: the end of its log, a file, a byte, a sector, single
records or everything. Alternatively, an older copy of its store or commit marker is restored.
Before and during the repair, nodes are killed, paused, restarted, or kept down for longer than the
logs cover. Clients set, delete, increment and expire their own keys throughout. After each round,
every key is read through every node and compared with the replies that its writer received.
Then `ringfort repair` must find and repair what is left of the damage.

`./dev test --all` runs only the negative test (--negative).
"""

import argparse
import os
import random
import shutil
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import data_loss
from cluster import Cluster, Connection, Error, Failed, check, count, fields, main, read_text, run, tail, wait_until

KEYS = 60          # Per client.
PACE_S = 0.03      # Pause between a client's commands. This test is not about load.
CLOCK_S = 1.0      # Tolerance for expiry times.
EVER = 1e18
ROUND_S = 150      # Time limit for repairing one round's damage.
COPIES_MAX = 3
OPTIONS = {"log-max-bytes": 0, "transfer-chunk-keys": 10, "transfer-bytes-per-second": "256kb",
           "cache-bytes": "1mb", "large-value-bytes": "4kb"}
LARGE = " and so on" * 10000  # Suffix that makes some values large.


def name_of(reply):
    """Return the value without the LARGE suffix."""
    name, space, rest = (reply or b"").decode().partition(" ")
    check(space + rest in ("", LARGE), f"what is behind {name} is not what was written")
    return name or None


class Truth:
    """The values that a key may hold, each with its earliest and latest expiry time."""

    def __init__(self):
        self.acknowledged = (None, EVER, EVER)
        self.unknown = {}

    def check(self, value, asked, what):
        may = [self.acknowledged, *((value_, *ends) for value_, ends in self.unknown.items())]
        now = time.monotonic()
        if value is None:
            good = any(held is None or now >= first - CLOCK_S for held, first, _ in may)
        else:
            good = any(held == value and asked <= last + CLOCK_S for held, _, last in may)
        check(good, f"{what} is {value}; it may be {may}")


class Client(threading.Thread):
    """One connection to one node, and keys that only it writes."""

    def __init__(self, node, number, seed):
        super().__init__(daemon=True)
        self.node, self.number, self.random = node, number, random.Random(f"{seed}:{number}")
        self.truths, self.counts = {}, {}
        self.sequence = 0
        self.is_stopping, self.failure = False, None

    def run(self):
        try:
            while not self.is_stopping:
                try:
                    with Connection(self.node.port, 5) as connection:
                        while not self.is_stopping:
                            self.step(connection)
                            time.sleep(PACE_S)
                except OSError:
                    time.sleep(PACE_S)
        except Failed as failure:
            self.failure = failure

    def step(self, connection):
        key = f"{self.number}:{self.random.randrange(KEYS)}:"
        kind = self.random.choice(["get", "get", "set", "set", "expire", "delete", "count"])
        if kind == "get":
            asked = time.monotonic()
            self.look(key, connection.call("GET", key), asked)
        elif kind == "count":
            self.count(connection, f"count:{self.number}:{self.random.randrange(4)}")
        else:
            self.write(connection, key, kind)

    def look(self, key, reply, asked):
        if not isinstance(reply, Error):
            self.truths.get(key, Truth()).check(name_of(reply), asked, f"GET {key} through {self.node.name}")

    def write(self, connection, key, kind):
        self.sequence += 1
        truth, value = self.truths.setdefault(key, Truth()), f"{self.number}-{self.sequence}"
        command, life = ["SET", key, value + LARGE * (self.random.random() < 0.1)], EVER
        if kind == "delete":
            command, value = ["DEL", key], None
        elif kind == "expire":
            life = self.random.choice([0.3, 1.5, 4])
            command += ["PX", int(life * 1000)]
        before = dict(truth.unknown)
        truth.unknown[value] = (time.monotonic() + life, EVER)
        reply = connection.call(*command)  # If the connection breaks, the outcome stays uncertain.
        if isinstance(reply, Error) and reply.word() == "UNCERTAIN":
            return
        first, truth.unknown = truth.unknown[value][0], before
        if not isinstance(reply, Error):
            truth.acknowledged = (value, first, time.monotonic() + life)

    def count(self, connection, key):
        counted = self.counts.setdefault(key, [0, 0])  # [acknowledged, uncertain]
        counted[1] += 1
        reply = connection.call("INCR", key)
        if isinstance(reply, Error) and reply.word() == "UNCERTAIN":
            return
        counted[1] -= 1
        if not isinstance(reply, Error):
            counted[0] += 1
            check(counted[0] <= reply <= sum(counted), f"INCR {key} answers {reply}, not {counted}")


class Clients:
    """One client per node."""

    def __init__(self, cluster, seed):
        self.all = [Client(node, number, seed) for number, node in enumerate(cluster)]
        for client in self.all:
            client.start()

    def check(self):
        for client in self.all:
            if client.failure is not None:
                raise client.failure

    def pause(self):
        for client in self.all:
            client.is_stopping = True
        for client in self.all:
            client.join(15)
        self.check()

    def resume(self):
        """Start new threads with the state of the old ones, because a thread cannot be restarted.
        """
        for number, client in enumerate(self.all):
            follower = Client(client.node, client.number, client.sequence)
            follower.truths, follower.counts, follower.sequence = client.truths, client.counts, client.sequence
            self.all[number] = follower
            follower.start()

    def audit(self, cluster):
        """Read every written key through every node. Return the number of replies."""
        answers = 0
        for node in cluster:
            with node.connect(30) as connection:
                for client in self.all:
                    for key, truth in client.truths.items():
                        asked, reply = time.monotonic(), connection.call("GET", key)
                        check(not isinstance(reply, Error), f"GET {key} through {node.name}: {reply}")
                        truth.check(name_of(reply), asked, f"{key} through {node.name}")
                    for key, counted in client.counts.items():
                        reply = int(connection.call("GET", key) or 0)
                        check(counted[0] <= reply <= sum(counted),
                              f"{key} through {node.name} is {reply}, not {counted}")
                    answers += len(client.truths) + len(client.counts)
        return answers


def is_healed(cluster):
    """Return whether every node serves all its partitions and has compared them with the other
    replicas. Start a node again if a compaction of a corrupt file has stopped it."""
    for node in cluster:
        if node.has_ended() and "Corruption" in read_text(node.log).splitlines()[-1]:
            node.wait_end(status=1)
            node.start()  # As systemd does. The node then discards its store.
        check(node.is_running(), f"{node.name} has exited; its log:\n{tail(node.log)}")
    for node in cluster:
        try:
            with node.connect(5) as connection:
                info, repair = connection.info(), connection.info("repair")
                found = fields(connection.call("RF.VERIFY"))
        except (OSError, AttributeError, Failed):
            return False
        if info["serving"] != "1" or info["rebuilding"] != "0" or info["members_live"] != str(len(cluster.nodes)) or \
                any(value != "0" for name, value in repair.items() if name.startswith("vnodes_syncing")) or \
                found["differing"] + found["unknown"] + found["damaged"] > 0:
            return False
    return True


class Faults:
    """Applies seeded random faults to nodes."""

    def __init__(self, cluster, clients, given):
        self.cluster, self.clients, self.harm = cluster, clients, given.store_corrupt
        self.random, self.copies = random.Random(given.seed), []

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
        at, sector = self.random.randrange(os.path.getsize(path)), self.random.random() < 0.3
        with open(path, "r+b") as file:
            file.seek(at - at % 512 if sector else at)
            harmed = bytes(len(file.read(512))) if sector else bytes([file.read(1)[0] ^ 1 << self.random.randrange(8)])
            file.seek(at - at % 512 if sector else at)
            file.write(harmed)
        return f"{len(harmed)} bytes of {os.path.basename(path)} at {at}"

    def damage(self, node):
        """Damage the data of a stopped node."""
        copies = [copy for replica, copy in self.copies if replica is node]
        kind = self.random.choice(["vanish", "vanish", "flip", "file", "file", "file", "bytes", "bytes", "bytes"] +
                                  3 * ["copy"] * bool(copies))
        if kind == "copy":
            copy, part = self.random.choice(copies), self.random.choice(["store", "commit-marker", "store and commit-marker"])
            if "store" in part:
                shutil.rmtree(data_loss.store(node))
                shutil.copytree(os.path.join(copy, "store"), data_loss.store(node))
            if "commit-marker" in part:
                shutil.copy(os.path.join(copy, "commit-marker"), node.directory)
            kind = f"an older {part}"
        elif kind == "bytes":
            kind = self.damage_bytes(node)
        elif kind == "file":
            damage = self.random.choice(data_loss.DAMAGES)
            kind = damage.__name__
            try:
                damage(node)
            except (IndexError, ValueError):  # The WAL is empty, so there is no record to truncate.
                kind = "nothing"
        else:
            text = self.random.choice(["count:", f":{self.random.randrange(10)}", f"{self.random.randrange(3)}:"])
            kind += f" {run([self.harm, data_loss.store(node), kind, text]).split()[-1]} records"
        print(f"   {node.name} is damaged: {kind}", flush=True)

    def round(self):
        """Damage one node amid other faults, and return it."""
        victim = self.random.choice(self.cluster.nodes)
        others = [node for node in self.cluster if node is not victim]
        if self.random.random() < 0.5:
            self.disturb(self.random.choice(others))
        victim.kill()
        if len(self.copies) < COPIES_MAX:
            self.keep_copy(victim)
        self.wait(0, self.random.choice([1, 10, 25]))
        self.damage(victim)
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
            clients.audit(cluster)
        except Failed as noticed:
            print(f"ok detected: {noticed}", flush=True)
        else:
            raise Failed(f"{lie}: the audit has not noticed it")
        connection.call(*truth)
    clients.audit(cluster)


def negative_test(cluster, clients):
    """Check that the audit can fail."""
    client = clients.all[0]

    def sure():  # Find a value without a TTL and a counter of the first client.
        values = [(key, truth.acknowledged[0]) for key, truth in list(client.truths.items())
                  if truth.acknowledged[0] is not None and truth.acknowledged[1] > 1e17 and not truth.unknown]
        return len(values) >= 5 and client.counts and values[0]
    wait_until(sure, "there is something to lose")
    clients.pause()
    wait_until(sure, "it is still there")
    key, value = sure()
    number, counted = next(iter(client.counts.items()))
    for lie, truth in ((("DEL", key), ("SET", key, value)), (("SET", key, "0-0"), ("SET", key, value)),
                       (("INCRBY", number, counted[1] + 1), ("DECRBY", number, counted[1] + 1)),
                       (("DECRBY", number, counted[1] + 1), ("INCRBY", number, counted[1] + 1))):
        refuses(clients, cluster, lie, truth)
    count("damage_lies_noticed", 4)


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
    with Cluster(given.ringfort, given.nodes, options={**OPTIONS, "partitions": partitions}) as cluster:
        clients = Clients(cluster, given.seed)
        if given.negative:
            negative_test(cluster, clients)
            return
        trouble = Faults(cluster, clients, given)
        while rounds == 0 or time.monotonic() < end:
            victim = trouble.round()
            clients.pause()  # The audit needs stable values.
            wait_until(lambda: is_healed(cluster), "all is healed and the same", ROUND_S)
            answers = clients.audit(cluster)
            # Damage that no read has met would otherwise coincide with that of the next round.
            run([cluster.binary, "repair", "-p", str(victim.port)], ROUND_S)
            wait_until(lambda: is_healed(cluster), "all is the same after a scrub", ROUND_S)
            rounds += 1
            print(f"ok round {rounds}: {answers} answers audited", flush=True)
            clients.resume()
        clients.pause()
    count("damage_rounds", rounds)


if __name__ == "__main__":
    main(body)
