"""Random transactions: WATCH, commands of a second client, MULTI, a queue, and EXEC or DISCARD."""

import random
import socket

from chaos.support.resp import encode, parse, quoted
from tests.compat.differential.reference import VALKEY_9

ROUNDS = 8  # Transactions in one session.
QUEUED_MAX = 6
WAIT_S = 120
KEYS = [b"{t}1", b"{t}2", b"{t}3"]  # One slot, so that most transactions also run in cluster mode.
NESTED = [[b"MULTI"], [b"WATCH", KEYS[0]]]  # In Valkey, unlike in Redis, they abort the transaction.
SPECIAL = [
    [b"UNWATCH"],
    [b"PING"],
    [b"ECHO", b"x"],
    [b"SELECT", b"1"],
    [b"SELECT", b"0"],
    [b"PUBLISH", b"news", b"x"],
    [b"MOVE", KEYS[0], b"1"],
    [b"COPY", KEYS[0], KEYS[1], b"DB", b"1"],
    [b"CLIENT", b"SETNAME", b"x"],
    [b"GET"],
    [b"EXEC", b"now"],
    [b"FLUSHDB"],
    [b"FLUSHALL"],
    [b"KEYS", b"{t}[1]"],
    [b"EVAL", b"return #redis.call('keys', '{t}*')", b"0"],
]


def draw_command(world, draw):
    """Return a command whose reply must be exactly that of Redis, mostly on the keys in KEYS."""
    while True:
        words = draw()
        name = words[0].decode().lower()
        if not any(
            name in line.names or name == "object" for line in world.accepted.lines if line.how != "by without_events"
        ):
            return [words[0]] + [
                random.choice(KEYS) if i == 0 and name != "bitop" else word for i, word in enumerate(words[1:])
            ]


def draw_session(world, draw):
    """Return a list of (client, command)."""
    steps = [(0, [b"FLUSHALL"]), (0, [b"MSET", KEYS[0], b"1", KEYS[1], b"two"])]
    specials = SPECIAL if world.server == VALKEY_9 else NESTED + SPECIAL
    if world.server == VALKEY_9 and world.mode == "cluster":  # It has other errors for database 1.
        specials = [words for words in specials if words[-1] != b"1"]
    for _ in range(ROUNDS):
        if random.random() < 0.5:
            steps.append((0, [b"WATCH", *random.sample(KEYS, 2)]))
        if random.random() < 0.5:  # Only one: a key that is created and deleted again counts as unchanged here.
            steps.append((1, random.choice([[b"SET", random.choice(KEYS), b"7"], [b"DEL", random.choice(KEYS)]])))
        steps.append((0, [b"MULTI"]))
        for _ in range(random.randint(0, QUEUED_MAX)):
            special = random.random() < 0.2
            steps.append((0, random.choice(specials) if special else draw_command(world, draw)))
        steps += [(0, [b"DISCARD" if random.random() < 0.1 else b"EXEC"]), (0, [b"UNWATCH"]), (0, [b"MGET", *KEYS])]
    return steps


def ask(connection, words):
    """Send one command, and return its reply."""
    connection.sendall(encode(*words))
    data = b""
    while True:
        part = connection.recv(1 << 18)
        data += part
        try:
            if not part or (data.endswith(b"\r\n") and parse(data)[1] == len(data)):
                return data
        except ValueError:  # The reply is incomplete.
            pass


def compare(world, draw):
    """Run one session on both servers. Return the number of commands, and whether all replies were the same."""
    steps = draw_session(world, draw)
    protocol = random.choice([b"2", b"3"])
    replies = []
    for port in (world.theirs[0], world.ours[0]):
        with socket.create_connection(("127.0.0.1", port), WAIT_S) as first, socket.create_connection(
            ("127.0.0.1", port), WAIT_S
        ) as second:
            ask(first, [b"HELLO", protocol])
            replies.append([ask((first, second)[client], words) for client, words in steps])
    for number, (theirs, ours) in enumerate(zip(*replies)):
        if theirs != ours and not (
            steps[number][1] == [b"EXEC"] and world.accepted.find("exec", [b"EXEC"], theirs, ours)
        ):
            print(f"--- RESP{protocol.decode()}, transactions:")
            for client, words in steps[max(0, number - 2 * QUEUED_MAX) : number + 1]:
                print(f"  client {client}: " + " ".join(map(quoted, words))[:200])
            print(f"  redis: {theirs[:300]!r}\n  ours:  {ours[:300]!r}", flush=True)
            return number, False
    return len(steps), True
