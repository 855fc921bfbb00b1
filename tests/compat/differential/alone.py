"""Compares short command sequences on new connections, in standalone or cluster mode.

This covers commands that change connection state or describe the server. accepted.txt lists the
allowed differences.
"""

import contextlib
import random
import re
import socket
import time

from chaos.support.resp import encode, quoted
from tests.compat.differential import frames, silence, told, transactions
from tests.compat.differential.grammar import as_sent
from tests.compat.differential.reference import REDIS_7

COMMANDS_MAX = 12
DAMAGED = 0.2  # Fraction of requests that are corrupted.
TOLD = 0.02  # Fraction of sessions that compare MONITOR and keyspace events.
TRANSACTIONS = 0.04  # The share of sessions that consist of transactions.
WAIT_S = 120
REPLAYS_MAX = 60
# CLIENT REPLY suppresses the reply that marks the end of a command.
SILENT = re.compile(rb"client\r\n\$\d+\r\nreply|^\W*client\W+reply", re.IGNORECASE)
# SLOWLOG keeps only the first 128 bytes of an argument, so its entries never contain a whole mark.
MARK_PREFIX = b"-" * 128 + b"the end of reply "
MARK_REPLY = re.compile(rb"(?:\*2\r\n\$4\r\npong\r\n)?\$\d+\r\n" + MARK_PREFIX + rb"\d+\r\n")


def mark(number):
    return MARK_PREFIX + b"%d" % number


def ask(port, protocol, talk):
    """Return the raw reply to each command of a session, followed by "closed" if the server
    disconnected."""
    data = encode(b"HELLO", b"%d" % protocol) + encode(b"FLUSHALL") + encode(b"PING", mark(0))
    for number, (_, _, sent) in enumerate(talk, 1):
        data += sent + (encode(b"CLIENT", b"REPLY", b"ON") if SILENT.search(sent) else b"")
        data += encode(b"PING", mark(number))
    out = b""

    def what():
        return "\n".join(" ".join(map(quoted, words))[:400] for _, words, _ in talk) + f"\nafter {out[-1000:]!r}"

    with silence.told(port, what), socket.create_connection(("127.0.0.1", port), WAIT_S) as one:
        one.sendall(data)
        while not out.endswith(mark(len(talk)) + b"\r\n"):
            try:
                part = one.recv(1 << 18)
            except ConnectionResetError:
                part = b""
            if not part:
                out += b"closed"
                break
            out += part
        # Wait until the server has released the client and its subscriptions.
        with contextlib.suppress(OSError):
            one.shutdown(socket.SHUT_WR)
            while one.recv(1 << 18):
                pass
    return MARK_REPLY.split(out)[1:]


def called(world, name, words):
    """Return the name of the command as sent, since a mutation may have changed or removed a word."""
    names = [b"|".join(words[:size]).decode(errors="replace").lower() for size in (2, 1)]
    if len(words) <= 2 and names[1] == "command":
        return names[1]  # All of them.
    return next((one for one in names if one in world.grammar.inner.commands), name)


def first_difference(world, protocol, talk):
    """Return the index of the first command whose replies differ and both replies, or None."""
    theirs = ask(world.theirs[0], protocol, talk)
    if world.lies:  # See --negative.
        talk = [(name, words, sent.replace(b"SELECT", b"SELEKT")) for name, words, sent in talk]
    ours = ask(world.ours[0], protocol, talk)
    for number, (name, words, _) in enumerate(talk):
        their, our = (replies[number] if number < len(replies) else b"" for replies in (theirs, ours))
        if their == our:
            continue
        line = world.accepted.find(called(world, name, words), words, their, our)
        if line is None:
            return number, their, our
        if line.says:  # Only Redis executed the command, so later replies may differ.
            return None
    return None


def shrunk(world, protocol, talk, difference):
    """Minimize the commands that reproduce the difference."""
    number, theirs, ours = difference
    talk = talk[: number + 1]
    at = 0
    for _ in range(REPLAYS_MAX):
        if at >= len(talk) - 1:
            break
        fewer = talk[:at] + talk[at + 1 :]
        found = first_difference(world, protocol, fewer)
        if found is not None and found[0] == len(fewer) - 1 and found[2][:12] == ours[:12]:
            talk, theirs, ours = fewer, found[1], found[2]
        else:
            at += 1
    return talk, theirs, ours


def draw_of_data(world):
    """Return a random data command that both servers execute."""
    while True:
        name, words = world.grammar.draw()
        # Redis reports key misses for LCS even if its options are invalid.
        if (
            world.is_of_data(name)
            and not world.accepted.may_be_refused(name, words)
            and (name != "lcs" or len(words) == 3)
        ):
            return words


def compare(world, commands, seconds):
    """Send commands up to the count or time limit. Return the number sent and the differences."""
    done, seen, found = 0, set(), []
    end = time.monotonic() + seconds
    while done < commands and time.monotonic() < end:
        if random.random() < DAMAGED and world.server == REDIS_7:  # Valkey has a stricter parser.
            done += 1
            if not frames.compare(world.theirs[0], world.ours[0]):
                found.append([])
            continue
        dice = random.random()
        if dice < TOLD + TRANSACTIONS and any(map(world.is_of_data, world.grammar.names)):
            count, same = (told if dice < TOLD else transactions).compare(world, lambda: draw_of_data(world))
            done += count
            if not same:
                found.append([])
            continue
        talk, protocol = [], random.choice([2, 3])
        for _ in range(random.randint(1, COMMANDS_MAX)):
            name, words = world.grammar.draw()
            talk.append((name, words, as_sent(words)))
        done += len(talk)
        difference = first_difference(world, protocol, talk)
        if difference is None:
            continue
        kind = talk[difference[0]][0], difference[2][:20]
        if kind in seen:
            continue
        seen.add(kind)
        talk, theirs, ours = shrunk(world, protocol, talk, difference)
        found.append([words for _, words, _ in talk])
        print(f"--- RESP{protocol}, on a new connection:")
        for _, words, _ in talk:
            print("  " + " ".join(map(quoted, words))[:400])
        print(f"  redis: {theirs[:300]!r}\n  ours:  {ours[:300]!r}", flush=True)
    return done, found
