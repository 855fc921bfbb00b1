"""Compares the MONITOR output and the keyspace notifications that commands produce."""

import random
import re

from chaos.support.resp import RawConnection, encode, quoted, split
from tests.compat.differential import silence
from tests.compat.differential.accepted import as_text

COMMANDS = 60  # Commands per session.
SELECTS = 0.05
WAIT_S = 120
TIME_AND_PORT = re.compile(rb"\+[\d.]+ \[(\d+) [^\]]+\]")
EVENT = re.compile(rb"\$\d+\r\n(__key.*?)\r\n\$\d+\r\n(.*?)\r\n(?=\*|$)", re.DOTALL)


class MarkedConnection(RawConnection):
    """A connection whose requests name the marker that ends their reply."""

    def ask(self, words, mark):
        self.socket.sendall(encode(*words))
        return self.until(mark)


class Side:
    """One server with a command connection, a MONITOR connection and a subscriber."""

    def __init__(self, port):
        self.asks, self.monitor, self.listener = (MarkedConnection(port, WAIT_S) for _ in range(3))
        self.asks.ask([b"FLUSHALL"], b"+OK\r\n")
        self.asks.ask([b"CONFIG", b"SET", b"notify-keyspace-events", b"KEg$mn"], b"+OK\r\n")
        self.monitor.ask([b"MONITOR"], b"+OK\r\n")
        self.listener.ask([b"PSUBSCRIBE", b"__key*", b"end"], b"end\r\n:2\r\n")

    def told_of(self, words, number):
        """Return the reply, and then the lines of MONITOR and the notifications, in their order."""
        mark = b"the end %d" % number
        self.asks.socket.sendall(encode(*words) + encode(b"PUBLISH", b"end", mark))
        reply = split(self.asks.ask([b"PING", mark], b"$%d\r\n%s\r\n" % (len(mark), mark)))[0]
        lines = self.monitor.until(b'"PUBLISH" "end" "%s"\r\n' % mark)
        events = self.listener.until(mark + b"\r\n")
        return reply, (TIME_AND_PORT.sub(rb"\1", lines), EVENT.findall(events))

    def close(self):
        self.asks.socket.sendall(encode(b"CONFIG", b"SET", b"notify-keyspace-events", b"") + encode(b"QUIT"))
        while self.asks.socket.recv(1 << 18):
            pass
        for one in (self.asks, self.monitor, self.listener):
            one.close()


def without_key_misses(told):
    lines, events = told
    return lines, [event for event in events if b"keymiss" not in event[1]]


def without_events(told):
    return told[0], []


def compare(world, draw):
    """Run some commands on both servers. Return their number and whether the observers saw the
    same."""
    sides = [Side(world.theirs[0]), Side(world.ours[0])]
    same = True
    for number in range(COMMANDS):
        words = [b"SELECT", b"%d" % random.randrange(17)] if random.random() < SELECTS else draw()
        with silence.told(world.ours[0], lambda: " ".join(map(quoted, words))[:400]):
            (their_reply, theirs), (our_reply, ours) = (side.told_of(words, number) for side in sides)
        line = their_reply != our_reply and world.accepted.find(
            as_text(words[0]).lower(), words, their_reply, our_reply
        )
        if line and line.instead:  # Only one of the servers has looked at the key.
            continue
        theirs, _ = world.accepted.adjust(words, theirs, ours, without_key_misses)
        theirs, ours = world.accepted.adjust(words, theirs, ours, without_events)
        if theirs != ours:
            print(
                f"--- MONITOR output and events for {' '.join(map(quoted, words))[:400]}\n  redis: {str(theirs)[:400]}\n"
                f"  ours:  {str(ours)[:400]}",
                flush=True,
            )
            same = False
            break
    for side in sides:
        side.close()
    return number + 1, same
