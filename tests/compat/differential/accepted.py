"""Parses accepted.txt, the list of accepted differences from Redis.

Each line is `COMMAND, COMMAND [... WORD WORD] | HOW | REASON`. With words, it applies only to requests that have one
of them (\\s is a space, and ^WORD is the first argument). The lines below `[SERVER, SERVER]` apply only to those servers
(reference.py). HOW is one of:

    not sent      the tester skips the command
    alone         the command is sent only on a separate connection (alone.py)
    says TEXT     Ringfort may reply TEXT instead (`*` matches anything)
    A instead of B
                  Ringfort replies A where the server replies B, and their data stays the same
    any order     the replies have the same elements in any order
    other prose   the replies match except for descriptive fields such as "summary"
    unsigned zero Ringfort may reply 0 where Redis replies -0
    other digits  the replies match except for the digits of equal doubles; see same_numbers
    within N      numbers differ by at most N
    same type     both replies are errors, or both have the same type
"""

import fnmatch
import os
import re

from resp import parse, split

HERE = os.path.dirname(os.path.abspath(__file__))
PATH = os.path.join(HERE, "accepted.txt")
PROSE = (b"summary", b"complexity", b"history", b"doc_flags", b"deprecated_since", b"replaced_by", b"notes")
LONG_DOUBLE = re.compile(rb"-?[0.]*[1-9](\.?\d){15,}(e[-+]\d+)?")


def in_order(value):
    """Return a canonical form that ignores element order at any depth."""
    if isinstance(value, tuple):
        return (value[0], in_order(value[1]))
    return sorted(map(in_order, value), key=repr) if isinstance(value, list) else value


def without_prose(value):
    """A parsed reply without the fields in PROSE, at any depth."""
    kind, items = value
    if not isinstance(items, list):
        return value
    names = [i for i in range(0, len(items), 2) if items[i][0] == b"$" and items[i][1] in PROSE]
    return kind, [without_prose(item) for i, item in enumerate(items) if i - i % 2 not in names]


def without_zero_sign(data):
    """A raw reply with 0 in place of each -0."""
    return data.replace(b"$2\r\n-0\r\n", b"$1\r\n0\r\n").replace(b",-0\r\n", b",0\r\n")


def same_numbers(theirs, ours, is_padded):
    """Return whether two parsed replies are equal, apart from the notation of doubles. Redis 7.0 pads a double
    to 17 digits. The later servers use Grisu2, which for some long doubles misses the shortest or the closest digits."""
    (kind, their), (our_kind, our) = theirs, ours
    if isinstance(their, list) and isinstance(our, list) and kind == our_kind and len(their) == len(our):
        return all(same_numbers(*items, is_padded) for items in zip(their, our))
    if theirs == ours or kind != our_kind or kind not in b"$,":
        return theirs == ours
    try:
        return float(their) == float(our) and (
            their == b"-0" or (their == b"%.17g" % float(our) if is_padded else bool(LONG_DOUBLE.fullmatch(their))))
    except (TypeError, ValueError):
        return False


def are_within(theirs, ours, most):
    """Return whether two parsed integers, or arrays of them, differ by at most `most` and have the same signs."""
    (kind, their), (our_kind, our) = theirs, ours
    if isinstance(their, list) and isinstance(our, list) and len(their) == len(our):
        return all(are_within(*items, most) for items in zip(their, our))
    return kind == our_kind == b":" and abs(int(their) - int(our)) <= most and (int(their) < 0) == (int(our) < 0)


def pattern_of(text):
    return re.compile(fnmatch.translate(text).encode(), re.DOTALL)


def all_in_order(data):
    """Apply in_order to a reply and the pushes that accompany it."""
    return sorted((in_order(parse(one)[0]) for one in split(data)), key=repr)


class Line:
    """One accepted difference."""

    def __init__(self, text, servers):
        self.servers = servers  # Empty if the line applies to all.
        self.command, self.how, self.reason = (part.strip() for part in text.split(" | ", 2))
        name, _, words = self.command.partition(" ... ")
        self.names = {one.strip().lower().replace(" ", "|") for one in name.split(",")}
        self.words = {word.encode().replace(b"\\s", b" ").upper() for word in words.split()}
        self.says = pattern_of(self.how[5:]) if self.how.startswith("says ") else None
        self.instead = list(map(pattern_of, self.how.split(" instead of "))) if " instead of " in self.how else None
        self.within = int(self.how[7:]) if self.how.startswith("within ") else None
        if not (self.says or self.instead or self.within or self.how in (
                "not sent", "alone", "any order", "other prose", "same type", "unsigned zero", "other digits")):
            raise ValueError(f"accepted.txt: what is '{self.how}'?")
        self.used = 0

    def is_sent(self):
        """Return whether the command is included in batches."""
        return self.how not in ("not sent", "alone")

    def is_about(self, name, words):
        return self.names & {name, "*"} and (not self.words or any(
            word.upper() in self.words for word in [*words[1:], *(b"^" + first for first in words[1:2])]))

    def accepts(self, theirs, ours):
        """Return whether this line allows the difference between the two raw replies."""
        if self.says:
            return self.says.match(ours.rstrip(b"\r\n")) is not None
        if self.instead:
            return all(pattern.match(reply.rstrip(b"\r\n")) for pattern, reply in zip(self.instead, (ours, theirs)))
        if self.how == "same type":
            return theirs[:1] == ours[:1] != b"-"
        if self.how == "unsigned zero":
            return without_zero_sign(theirs) == without_zero_sign(ours)
        (their_type, their), (our_type, our) = parse(theirs)[0], parse(ours)[0]
        if their_type != our_type:
            return False
        if self.how == "other digits":
            return same_numbers((their_type, their), (our_type, our), "Redis 7.0" in self.servers)
        if self.within:
            return are_within((their_type, their), (our_type, our), self.within)
        if self.how == "other prose":
            return in_order(without_prose((our_type, our))) == in_order(without_prose((their_type, their)))
        return self.how == "any order" and all_in_order(ours) == all_in_order(theirs)


def read(path=PATH):
    lines, servers = [], []
    with open(path, encoding="utf-8") as file:
        for text in file:
            if text[0] == "[":
                servers = text.strip("[]\n").split(", ")
            elif text.strip() and text[0] != "#":
                lines.append(Line(text, servers))
    return lines


class Accepted:
    """The accepted differences from one server, indexed by command."""

    def __init__(self, lines, server):
        self.server = server
        self.lines = [line for line in lines if not line.servers or server in line.servers]
        self.by_name = {}

    def about(self, name):
        if name not in self.by_name:
            self.by_name[name] = [line for line in self.lines if line.names & {name, "*"}]
        return self.by_name[name]

    def sends(self, name, alone=False):
        """Whether a command is sent: in a batch, or on a connection of its own."""
        lines = self.about(name) + self.about(name.split("|")[0])
        return all(line.is_sent() or line.words or alone and line.how == "alone" for line in lines)

    def sends_words(self, name, words):
        """Whether a request has none of the options that are not sent."""
        return not any(line.how == "not sent" and line.is_about(name, words) for line in self.about(name))

    def may_be_refused(self, name, words):
        """Return whether Ringfort may reject a command that Redis executes, so that their data
        diverges."""
        return any(line.says and "*" not in line.names and line.is_about(name, words)
                   for line in self.about(name))

    def find(self, name, words, theirs, ours):
        """The line that accepts this difference, or None."""
        for line in self.about(name):
            if line.is_about(name, words) and line.accepts(theirs, ours):
                line.used += 1
                return line
        return None

    def is_due_to_version(self, words, theirs, ours):
        """Return whether two parsed replies differ only in the wording of an error or in the digits of doubles."""
        lines = self.about(as_text(words[0]).lower())
        if theirs[0] == ours[0] == b"-":
            return any(line.instead and line.accepts(b"-" + theirs[1], b"-" + ours[1]) for line in lines)
        return any(line.how == "other digits" and same_numbers(theirs, ours, "Redis 7.0" in line.servers) for line in lines)


def as_text(word):
    return word.decode(errors="replace") if isinstance(word, bytes) else word
