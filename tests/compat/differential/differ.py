"""Sends random commands to Ringfort and to a reference server, and requires byte-identical replies.

    python3 -m tests.compat.differential.differ RINGFORT [--seed S] [--commands N] [--seconds N] [--mode MODE] [--server PROGRAM]

    one       a single node
    three     three nodes, with all commands sent to one of them
    spread    three nodes, with each command sent to a different node
    types     three nodes, with scenarios for each data type (scenarios.py); --only names the types
    quorum    three nodes with `quorum` databases, and the commands that those have for collections (quorum.py)
    merged    the scenarios of those collections in a `quorum` database, each command through another node
    alone     connection and server commands
    cluster   cluster mode, compared with a single-node Redis Cluster

The reference is each of redis-server and valkey-server that is on the PATH, or the one that --server names.
A difference that accepted.txt does not list is minimized and printed, and the exit status is 1.
"""

import argparse
import copy
import json
import os
import random
import select
import socket
import tempfile
import time

from chaos.support.checks import Failed, check, count
from chaos.support.cluster import Cluster
from chaos.support.processes import run, start_redis, stop
from chaos.support.resp import Connection, encode, quoted, split
from chaos.support.waiting import wait_until
from tests.compat.differential import alone, quorum, reference, scenarios
from tests.compat.differential.accepted import Accepted, read
from tests.compat.differential.grammar import VALUES, Grammar, as_sent
from tests.support.cases import main

LANES = 16  # Databases tested concurrently, each with its own connections.
BATCH_MAX = 500  # Maximum commands per pipeline.
# Fraction kept of the commands that only Redis executes; each ends a pipeline.
REFUSED = 0.1
LANE_COMMANDS = 4000  # Commands after which a lane restarts with an empty database.
PROGRESS_EVERY = 100000  # Commands between progress reports.
DIFFERENCES_MAX = 15  # The run stops after this many differences.
ENOUGH = 500000  # After this many commands, every command should have worked.
NOT_DONE = (
    0.1  # Random arguments rarely suit some commands, so those that have not yet worked get this share of the draws.
)
ANSWER_S = 300  # Reply timeout, long enough for a stalled machine.
STILL_S = 5  # A pause of the tester this long means that the whole machine stalled.
SHOWN_MAX = 40  # Maximum commands printed per difference.
REPLAYS_MAX = 400  # Maximum replays to minimize one difference.
# Commands of these groups are sent most often.
OF_DATA = {"string", "generic", "bitmap", "hash", "set", "sorted-set", "list", "hyperloglog", "geo", "stream"}
# These commands query every partition and block the pipeline, so they are sent rarely.
WALKS = {"keys", "scan", "randomkey"}
# A long timeout tolerates a busy machine, and few partitions keep KEYS fast.
# SLOWLOG records every command, so that its replies have entries on a machine of any speed.
OPTIONS = {
    "sync": "os",
    "request-timeout-ms": 20000,
    "partitions": 32,
    "enable-debug-command": "yes",
    "slowlog-log-slower-than": 0,
}
# Excuse: The reference server keeps long members out of skip lists. In a skip list with different scores, the result of
# a lexicographical range depends on the list's random levels.
NO_SKIP_LISTS = ["--zset-max-listpack-value", "1000000"]
IN_MEMORY = "/dev/shm"
ALONE_MOST = 100000  # Command limit for the slow TALKS modes when all modes run.
MODES = {"one": 1, "three": 3, "spread": 3, "types": 3, "quorum": 3, "merged": 3, "alone": 1, "cluster": 1}
# Excuse: By default, Redis 8 is the reference only for what Ringfort has from it, and only if it is the `redis-server`
# on the PATH.
OF_REDIS_8 = {  # --only for each mode.
    "one": [
        "set",
        "get",
        "sadd",
        "delex",
        "digest",
        "bitop",
        "xdelex",
        "xackdel",
        "msetex",
        "hset",
        "hexpire",
        "hpexpireat",
        "httl",
        "hpersist",
        "hgetex",
        "hsetex",
        "hgetdel",
    ],
    "types": ["stream", "stream_claim", "string", "hash_ttl", "replaced"],
}
TYPES_PART = 10  # When all modes run, the unpipelined modes get this fraction of the commands.
SCENARIOS = {"types", "merged"}  # See scenarios.py.
TALKS = {"alone", "cluster"}  # See alone.py.


BEGUN = b"$5\r\nbegun\r\n"


class Side:
    """The connections of one lane to one server, or to the nodes of one cluster."""

    def __init__(self, ports, database, protocol, lies=False):
        self.sockets = [socket.create_connection(("127.0.0.1", port), ANSWER_S) for port in ports]
        self.lies = lies
        self.fresh = set(self.sockets)
        for one in self.sockets:
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            first = [[b"FLUSHDB"]] if one is self.sockets[1 % len(ports)] else []  # The next commands go there.
            commands = [[b"HELLO", protocol], [b"SELECT", database], *first, [b"PING", b"begun"]]
            one.sendall(b"".join(encode(*words) for words in commands))
        self.turn = 0
        self.marks = 0
        # Marks the end of the awaited replies; empty if idle.
        self.mark = self.part = self.reply = b""
        self.rest = []

    def send(self, commands):
        """Send commands as one pipeline, or sequentially through alternating nodes."""
        if self.lies:  # Negative test; see --negative.
            commands = [data.replace(b"$6\r\nSTRLEN\r\n", b"$6\r\nEXISTS\r\n") for data in commands]
        self.rest = commands[::-1] if len(self.sockets) > 1 else [b"".join(commands)]
        self.reply = b""
        self.send_next()

    def send_next(self):
        """A PING marks the end of the replies."""
        self.turn = (self.turn + 1) % len(self.sockets)
        self.marks += 1
        mark = b"the end of part %d" % self.marks
        self.mark = b"$%d\r\n%s\r\n" % (len(mark), mark)
        self.part = b""
        self.sockets[self.turn].sendall(self.rest.pop() + encode(b"PING", mark))

    def take(self):
        """Wait for some bytes."""
        data = self.sockets[self.turn].recv(1 << 18)
        self.part += data or b"-the connection was closed\r\n" + self.mark
        if self.part.endswith(self.mark):
            if self.sockets[self.turn] in self.fresh:
                self.fresh.remove(self.sockets[self.turn])
                self.part = self.part.partition(BEGUN)[2]
            self.reply += self.part[: -len(self.mark)]
            self.mark = b""
            if self.rest and data:
                self.send_next()

    def receive(self):
        """Return all replies to the last send()."""
        while self.mark:
            self.take()
        return self.reply

    def close(self):
        for one in self.sockets:
            one.close()


class Difference:
    """A command sequence and the two different replies to its last command."""

    def __init__(self, command, theirs, ours):
        self.command, self.theirs, self.ours = command, theirs, ours

    def kind(self):
        """Differences of one kind are reported once."""
        return self.command[0], self.theirs[:12].rstrip(b"0123456789\r\n"), self.ours[:12].rstrip(b"0123456789\r\n")


class Lane:
    """One database on both servers, and the commands sent since it was empty."""

    def __init__(self, world, database):
        self.world, self.database = world, database
        self.sides = []
        self.batch, self.history = [], []
        self.batches = 0
        self.void = False
        self.begin(2)

    def draw(self):
        """Return the next batch, which depends only on the seed and not on the other lanes."""
        self.batches += 1
        random.seed((self.world.seed * LANES + self.database) * 10**9 + self.batches)
        return self.world.draw()

    def begin(self, protocol=None):
        """Reconnect, sometimes with the other protocol version, and empty the database."""
        protocol = protocol or random.choice([2, 3])
        for side in self.sides:
            side.close()
        self.sides = [
            Side(ports, self.database, protocol, lies)
            for ports, lies in ((self.world.theirs, False), (self.world.ours, self.world.lies))
        ]
        for side in self.sides:
            for one in side.sockets:
                self.world.poll.register(one, select.EPOLLIN)  # Closing the socket unregisters it.
                self.world.waiting[one.fileno()] = self, side
        self.protocol = protocol
        self.history = []
        self.void = False

    def send(self, batch):
        """A batch: commands as (name, words, bytes)."""
        self.batch = batch
        for side in self.sides:
            side.send([command[2] for command in batch])

    def receive(self):
        """Compare the replies. Return the first difference that accepted.txt does not allow."""
        theirs, ours = (side.receive() for side in self.sides)
        if self.void:
            return None
        if self.world.not_done:
            self.world.note_done(self.batch, theirs)
        if theirs == ours:
            self.history += self.batch
            return None
        pairs = list(zip(split(theirs), split(ours)))
        for i, (name, words, _) in enumerate(self.batch):
            if i >= len(pairs):
                return Difference(self.batch[i], theirs[-100:], ours[-100:])
            if pairs[i][0] == pairs[i][1]:
                continue
            line = self.world.accepted.find(name, words, *pairs[i])
            if line is None:
                self.history += self.batch[: i + 1]
                return Difference(self.batch[i], *pairs[i])
            # Excuse: After a command that only the reference server executes, the rest of its pipeline is not compared.
            if line.says:
                self.history += self.batch[:i]
                return self.level(self.batch[i:])
        self.history += self.batch
        return None

    def level(self, rest):
        """After a command that only Redis executed, delete all keys that the rest of the batch may
        have touched."""
        keys = sorted({word for _, words, _ in rest for word in words[1:]})
        words = [b"DEL"] + (keys or [b"x"])
        both = [("del", words, encode(*words))]
        for side in self.sides:
            side.send([both[0][2]])
        for side in self.sides:
            side.receive()
        self.history += both
        return None

    def ask(self, batch):
        self.send(batch)
        return self.receive()


class World:
    """A reference server, a Ringfort cluster and the command generator."""

    def __init__(self, given, accepted, redis, cluster):
        self.theirs = [redis]
        self.ours = [node.port for node in cluster][: None if given.mode in ("spread", *SCENARIOS) else 1]
        if given.mode == "cluster":
            self.ours = [cluster[0].cluster_port]
        self.accepted = accepted
        self.server = accepted.server
        self.seed = given.seed
        self.lies = given.negative
        self.spread = given.mode == "spread"
        self.mode = given.mode
        self.only = given.only or quorum.ONLY.get(given.mode)
        self.poll = select.epoll()
        self.waiting = {}  # Maps each socket to the receiver of its replies.
        self.grammar = self.read_grammar(redis)
        # Commands that have only returned errors so far.
        self.not_done = {name for name in self.grammar.names if self.group[name] in OF_DATA}
        self.not_done.discard("pfdebug")  # Random arguments hardly ever suit it; grammar_hyperloglog.py covers it.

    def read_grammar(self, redis):
        def ask(port, *words):
            # Each Redis process lists its commands in another order, and a seed must always draw the same ones.
            return json.loads(
                run(["redis-cli", "-p", str(port), "--json", *words]),
                object_hook=lambda members: dict(sorted(members.items())),
            )

        docs = ask(redis, "command", "docs")
        known = set(ask(self.ours[0], "command", "list"))
        weights, inner = {}, {}
        self.group = {}
        for name, doc in docs.items():
            if name not in known:
                continue
            each = doc.get("subcommands", {name: doc})
            docs = {**docs, **each}
            for part in each:
                if part in known:
                    inner[part] = 1
                if self.only and part not in self.only:
                    continue
                if self.accepted.sends(part, self.mode in TALKS) and not (self.spread and doc["group"] == "connection"):
                    self.group[part] = doc["group"]
                    often = (doc["group"] in OF_DATA and part not in WALKS) != (self.mode == "alone")
                    weights[part] = (1 if often else 0.1) / len(each) ** 0.5
        found = dumps(redis)
        return Grammar(docs, weights, found, Grammar(docs, inner, found), self.is_wanted)

    def is_wanted(self, name, words):
        return self.accepted.sends_words(name, words) and not (self.mode == "quorum" and quorum.is_refused(words))

    def is_of_data(self, name):
        return self.group[name] in OF_DATA

    def note_done(self, batch, replies):
        for (name, _, _), reply in zip(batch, split(replies)):
            if reply[:1] != b"-":
                self.not_done.discard(name)

    def draw(self):
        """Return a batch of commands. A command that may make the servers diverge ends the batch."""
        batch = []
        size = random.randint(1, BATCH_MAX)
        while len(batch) < size:
            name, words = self.grammar.draw(self.not_done if random.random() < NOT_DONE else ())
            refused = self.accepted.may_be_refused(name, words)
            if refused and random.random() > REFUSED:
                continue
            batch.append((name, words, as_sent(words)))
            if refused:
                break
        return batch


def dumps(redis):
    """Return valid and invalid DUMP payloads."""
    with Connection(redis, 60) as connection:
        out = [b"", b"damaged"]
        for value in VALUES:
            out.append(connection.pipeline([("SET", "dump", value), ("DUMP", "dump")])[1])
        return out


def shrunk(lane, commands, difference):
    """Minimize the commands that reproduce this kind of difference."""
    replays = 0

    def still(some):
        nonlocal replays
        replays += 1
        lane.begin(lane.protocol)
        for command in some:
            found = lane.ask([command])
            if found is not None:
                return found if found.kind() == difference.kind() else None
        return None

    if still(commands) is None:
        print("--- The difference appears only when these commands are pipelined after others:")
        return commands[-BATCH_MAX:], difference
    last = commands[-1]
    near = [c for c in commands[:-1] if set(c[1][1:]) & set(last[1][1:])] + [last]
    if still(near) is not None:
        commands = near
    size = len(commands) // 2
    while size > 0 and replays < REPLAYS_MAX:
        at = 0
        while at < len(commands) - 1:
            fewer = commands[:at] + commands[at + size :]
            if fewer and fewer[-1] is last and still(fewer) is not None:
                commands = fewer
            else:
                at += size
        size //= 2
    return commands, still(commands) or difference


def show(lane, difference):
    commands, difference = shrunk(lane, list(lane.history), difference)
    print(f"--- RESP{lane.protocol}, after FLUSHDB:")
    if len(commands) > SHOWN_MAX:
        print(f"  (... {len(commands) - SHOWN_MAX} more)")
    for _, words, _ in commands[-SHOWN_MAX:]:
        text = " ".join(map(quoted, words))
        print("  " + (text if len(text) < 400 else text[:400] + "..."))
    print(f"  redis: {difference.theirs[:300]!r}\n  ours:  {difference.ours[:300]!r}", flush=True)
    return commands


def compare(world, commands, seconds):
    """Send commands up to the count or time limit. Return (number compared, minimized differences)."""
    lanes = [Lane(world, database) for database in range(LANES)]
    done, seen, found = 0, set(), []
    end = time.monotonic() + seconds
    told = void = 0
    for lane in lanes:
        lane.send(lane.draw())
    seen_at = time.monotonic()
    while done < commands and len(found) < DIFFERENCES_MAX and time.monotonic() < end:
        if done >= told + PROGRESS_EVERY:
            told = done
            print(f"  {done} commands, {len(found)} differences", flush=True)
        ready = answered(world)
        # Excuse: The replies that are in flight while the whole machine stalls for STILL_S are not compared.
        if time.monotonic() - seen_at > STILL_S:  # The nodes may have timed out on each other.
            for lane in lanes:
                lane.void = True
        seen_at = time.monotonic()
        for lane in ready:
            difference = lane.receive()
            if lane.void:
                void += len(lane.batch)
            else:
                done += len(lane.batch)
            if difference is not None and difference.kind() not in seen:
                seen.add(difference.kind())
                found.append(show(lane, difference))
                seen_at = time.monotonic()
            if lane.void or difference is not None or len(lane.history) >= LANE_COMMANDS:
                lane.begin()
            lane.send(lane.draw())
    if void > 0:
        print(f"  {void} more were in flight during a machine stall and are ignored", flush=True)
    return done, found


def answered(world):
    """Wait until both servers have answered at least one lane, and return those lanes."""
    lanes = []
    for number, _ in world.poll.poll(1):
        lane, side = world.waiting[number]
        if side.mark:
            side.take()
            if not any(each.mark for each in lane.sides):
                lanes.append(lane)
    return lanes


def compare_with(server, program, given):
    """Run the modes against one reference server."""
    if server == reference.REDIS_8 and given.mode is None:
        for mode, only in OF_REDIS_8.items():
            compare_with(server, program, argparse.Namespace(**{**vars(given), "mode": mode, "only": only}))
        return
    failed = total = 0
    everything = given.mode is None and given.only is None
    lines = read()
    for mode in [given.mode] if given.mode else MODES:
        given.mode = mode
        accepted = Accepted(lines, server, is_cluster_mode=mode == "cluster")
        commands = min(given.commands // len(TALKS), ALONE_MOST) if everything and mode in TALKS else given.commands
        commands = max(commands // TYPES_PART, 1) if everything and mode in SCENARIOS else commands
        random.seed(given.seed)
        with tempfile.TemporaryDirectory(prefix="ringfort-differ-") as directory, Cluster(
            given.ringfort, MODES[mode], {**OPTIONS, **quorum.OPTIONS.get(mode, {})}
        ) as cluster:
            cluster_mode = ["--cluster-enabled", "yes"] if mode == "cluster" else []
            process, port = start_redis(
                directory,
                "--rdbcompression",
                "no",
                "--enable-debug-command",
                "yes",
                *cluster_mode,
                *([] if mode in SCENARIOS else NO_SKIP_LISTS),
                program=program,
            )
            try:
                if cluster_mode:
                    run(["redis-cli", "-p", str(port), "cluster", "addslotsrange", "0", "16383"])
                    wait_until(
                        lambda: "cluster_state:ok" in run(["redis-cli", "-p", str(port), "cluster", "info"]),
                        "the Redis Cluster serves",
                    )
                begin = time.monotonic()
                world = World(given, accepted, port, cluster)
                how = {"types": scenarios.compare, "merged": quorum.compare, **dict.fromkeys(TALKS, alone.compare)}.get(
                    mode, compare
                )
                done, found = how(world, commands, given.seconds)
            finally:
                stop(process)
        failed += len(found)
        total += done
        print(
            f"{server}, {mode}: {done} commands in {time.monotonic() - begin:.0f} s, {len(found)} differences; "
            f"--seed {given.seed} --commands {commands} --mode {mode} --server {program}",
            flush=True,
        )
        count("commands_compared_with_redis", done)
        check(done > 0 or found, f"the mode {mode} has compared at least one command")
        # Excuse: In a mode that sends fewer than ENOUGH commands, some commands may only ever return errors.
        check(
            done < ENOUGH or how is not compare or not world.not_done,
            f"each command has worked at least once in Redis, but not {sorted(world.not_done)}",
        )
    for line in lines:
        if line.used:
            print(f"  excused {line.used} times: {line.command} | {line.how}")
    if everything:
        print(
            f"{total:,} random commands, {failed} differences from {server}; --seed {given.seed} "
            f"--commands {given.commands}",
            flush=True,
        )
    if given.negative:
        check(
            any(len(commands) == (1 if mode in TALKS else 2) for commands in found),
            "the injected difference was found and minimized",
        )
    elif failed:
        raise Failed(f"{failed} differences from {server}")
    elif everything and given.commands >= 10 * ENOUGH:
        unused = [
            line.command
            for line in accepted.lines
            if not line.used and line.is_sent() and any(accepted.sends(name) for name in line.names)
        ]
        if unused:  # Rare commands must not fail the run by chance.
            print(f"entries of accepted.txt that this run did not need: {unused}")


def body():
    parser = argparse.ArgumentParser()
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**9))
    parser.add_argument("--commands", type=int, default=100000)
    parser.add_argument("--seconds", type=float, default=float("inf"), help="time limit for each mode")
    parser.add_argument("--mode", choices=MODES)
    parser.add_argument("--server", help="the program of Redis 7.0, Valkey 9, or Redis 8.4 or later")
    parser.add_argument("--only", nargs="+", help="send only these commands, for example: del mset object|freq")
    parser.add_argument("--negative", action="store_true", help="falsify one command's replies and require detection")
    given = parser.parse_args()
    if os.access(IN_MEMORY, os.W_OK):
        tempfile.tempdir = IN_MEMORY
    for server, program in reference.find(given.server).items():
        compare_with(server, program, copy.copy(given))


if __name__ == "__main__":
    main(body)
