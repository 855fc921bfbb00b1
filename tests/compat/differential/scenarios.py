"""Runs the scenarios of the data types: each file grammar_TYPE.py has a function scenario(pair).

The general grammar picks keys of any type, so its collections stay small. A scenario starts with an
empty database, builds collections of all sizes, and sends random commands that fit them. It can
also check replies that are random or that depend on Redis's encodings.
"""

import glob
import importlib
import os
import random
import time

from chaos.support.resp import Connection, encode, quoted

HERE = os.path.dirname(os.path.abspath(__file__))
WAIT_S = 300
SHOWN = 12  # Commands printed before a difference.


class Differs(Exception):
    """The two servers disagree."""


def plain(value):
    """Return a parsed reply without its type bytes, as nested lists."""
    return [plain(item) for item in value[1]] if isinstance(value[1], list) else value[1]


def as_words(words):
    return [word if isinstance(word, bytes) else str(word).encode() for word in words]


class TypedConnection(Connection):
    """A connection to one server, which is called like a function."""

    def __init__(self, port):
        super().__init__(port, WAIT_S)

    def __call__(self, *words):
        """Send a command, whose words may be text or numbers. Return the reply as (type, value)."""
        self.send(encode(*words))
        return self.receive()

    def receive(self):
        """Return the next reply or message as (type, value)."""
        try:
            return self.read_typed()
        except ConnectionError:
            raise Differs("a server closed the connection") from None


class Pair:
    """The connections `theirs` to Redis and `ours` to Ringfort, and the commands sent to both."""

    has_transactions = True

    def __init__(self, world):
        self.theirs, self.ours = TypedConnection(world.theirs[0]), TypedConnection(random.choice(world.ours))
        self.accepted, self.server = world.accepted, world.server
        self.protocol = random.choice([2, 3])
        self.history = []
        self.both("HELLO", self.protocol)
        self.same("FLUSHALL")

    def both(self, *words):
        """Send a command to both servers. Return Redis's reply and Ringfort's."""
        self.history.append(as_words(words))
        return self.theirs(*words), self.ours(*words)

    def same(self, *words, view=lambda reply: reply):
        """Send a command, and require replies for which `view` is equal. Return Ringfort's, plain."""
        theirs, ours = self.both(*words)
        self.require(theirs == ours or self.accepted.find_parsed(as_words(words), theirs, ours, view), theirs, ours)
        return plain(ours)

    @staticmethod
    def require(holds, theirs, ours):
        """Report a difference unless `holds`."""
        if not holds:
            theirs, ours = str(theirs), str(ours)
            start = max(len(os.path.commonprefix([theirs, ours])) - 150, 0)
            raise Differs(f"  redis: {theirs[start:][:300]}\n  ours:  {ours[start:][:300]}")


def compare(world, commands, seconds, pair_class=Pair):
    """Run all scenarios in turn, at least once each. Return (commands compared, differences)."""
    names = sorted(os.path.basename(path)[:-3] for path in glob.glob(os.path.join(HERE, "grammar_*.py")))
    names = [name for name in names if not world.only or name[len("grammar_") :] in world.only]
    done, found = 0, []
    end = time.monotonic() + seconds
    while names and done < commands and time.monotonic() < end and not found:
        for name in names:
            pair = pair_class(world)
            try:
                importlib.import_module(f"{__package__}.{name}").scenario(pair)
            except Differs as difference:
                print(f"--- RESP{pair.protocol}, {name}.py:")
                for words in pair.history[-SHOWN:]:
                    print("  " + " ".join(map(quoted, words))[:200])
                print(difference, flush=True)
                found.append(pair.history)
            finally:
                pair.theirs.close()
                pair.ours.close()
            done += len(pair.history)
    return done, found
