"""Parses accepted.txt, the list of accepted differences from Redis.

Each line is `COMMAND, COMMAND [... WORD WORD] | HOW | REASON`. With words, it applies only to requests that have one
of them: \\s is a space, ^WORD is the first argument, >N is any word of more than N bytes, and \\0 any with a zero byte.
The lines below `[SERVER, SERVER]` apply only to those servers (reference.py), and with `cluster mode` only in that mode.
A paragraph begins with `> PAGE: SENTENCE`, the place in the manual that allows its differences. Only the lines that
keep a command from being sent need none. accepted_test.py checks each line. HOW is one of:

    not sent      the tester skips the command
    alone         the command is sent only on a separate connection (alone.py)
    says TEXT     Ringfort may reply TEXT instead, and their data may then differ (`*` matches anything, and ` / `
                  separates alternatives)
    A instead of B
                  Ringfort replies A where the server replies B, and their data stays the same unless `says` precedes A
    any order     the replies have the same elements in any order
    any order of pairs
                  the same, but each field must keep its value
    other prose   the replies match except for descriptive fields such as "summary"
    unsigned zero Ringfort may reply 0 where Redis replies -0
    other digits  the replies match except for the digits of equal doubles; see same_numbers
    within N      numbers differ by at most N
    same type     both replies have the same type, and neither is an error or nil
    same length   the same, and arrays have equal lengths
    by FUNCTION   a scenario compares the replies or events after it has passed them through this function
"""

import fnmatch
import os
import re

from chaos.support.resp import parse, split

HERE = os.path.dirname(os.path.abspath(__file__))
PATH = os.path.join(HERE, "accepted.txt")
PROSE = (b"summary", b"complexity", b"history", b"doc_flags", b"deprecated_since", b"replaced_by", b"notes")
CLUSTER_MODE = "cluster mode"
# A scenario may compare the replies of such a line more exactly, with a view of its own.
VIEWED = ("any order", "any order of pairs", "same type", "same length", "by without_idle")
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
    to 17 digits. The later servers use Grisu2, which for some long doubles misses the shortest or the closest digits.
    """
    (kind, their), (our_kind, our) = theirs, ours
    if isinstance(their, list) and isinstance(our, list) and kind == our_kind and len(their) == len(our):
        return all(same_numbers(*items, is_padded) for items in zip(their, our))
    if theirs == ours or kind != our_kind or kind not in b"$,":
        return theirs == ours
    try:
        return float(their) == float(our) and (
            their == b"-0" or (their == b"%.17g" % float(our) if is_padded else bool(LONG_DOUBLE.fullmatch(their)))
        )
    except (TypeError, ValueError):
        return False


def are_within(theirs, ours, most):
    """Return whether two parsed integers, or arrays of them, differ by at most `most`. A negative number is a
    code, such as that for a missing key, and must be equal."""
    (kind, their), (our_kind, our) = theirs, ours
    if isinstance(their, list) and isinstance(our, list) and len(their) == len(our):
        return all(are_within(*items, most) for items in zip(their, our))
    return kind == our_kind == b":" and abs(int(their) - int(our)) <= (most if min(int(their), int(our)) >= 0 else 0)


def pattern_of(text):
    return re.compile("|".join(map(fnmatch.translate, text.split(" / "))).encode(), re.DOTALL)


def has_word(arguments, wanted):
    if wanted[:1] == b">":
        return any(len(word) > int(wanted[1:]) for word in arguments)
    if wanted == b"\\0":
        return any(b"\0" in word for word in arguments)
    if wanted[:1] == b"^":
        return has_word(arguments[:1], wanted[1:])
    return any(word.upper() == wanted for word in arguments)


def pairs_in_order(items):
    return sorted((items[at : at + 2] for at in range(0, len(items), 2)), key=repr)


def all_in_order(data):
    """Apply in_order to a reply and the pushes that accompany it."""
    return sorted((in_order(parse(one)[0]) for one in split(data)), key=repr)


class Line:
    """One accepted difference."""

    def __init__(self, text, section, quotation):
        self.servers = [name for name in section if name != CLUSTER_MODE]  # Empty if the line applies to all.
        self.needs_cluster_mode = CLUSTER_MODE in section
        self.page, _, self.sentence = quotation.partition(": ")
        self.command, self.how, self.reason = (part.strip() for part in text.split(" | ", 2))
        name, _, words = self.command.partition(" ... ")
        self.names = {one.strip().lower().replace(" ", "|") for one in name.split(",")}
        self.words = {word.encode().replace(b"\\s", b" ").upper() for word in words.split()}
        self.says = self.how.startswith("says ")
        self.instead = not self.says and " instead of " in self.how
        # What Ringfort replies and, unless that may be anything, what the server does.
        self.texts = self.how.removeprefix("says ").split(" instead of ") if self.says or self.instead else []
        self.patterns = list(map(pattern_of, self.texts))
        self.within = int(self.how[7:]) if self.how.startswith("within ") else None
        if not (
            self.texts
            or self.within
            or self.how.startswith("by ")
            or self.how in (*VIEWED, "not sent", "alone", "other prose", "unsigned zero", "other digits")
        ):
            raise ValueError(f"accepted.txt: what is '{self.how}'?")
        self.used = 0

    def is_sent(self):
        """Return whether the command is included in batches."""
        return self.how not in ("not sent", "alone")

    def is_about(self, name, words):
        return self.names & {name, "*"} and (not self.words or any(has_word(words[1:], word) for word in self.words))

    def accepts(self, theirs, ours):
        """Return whether this line allows the difference between the two raw replies."""
        if self.patterns:
            return all(pattern.match(reply.rstrip(b"\r\n")) for pattern, reply in zip(self.patterns, (ours, theirs)))
        if theirs[:1] != ours[:1] or ours[:1] == b"-":
            return False
        if self.how == "unsigned zero":
            return without_zero_sign(theirs) == without_zero_sign(ours)
        (their_type, their), (our_type, our) = parse(theirs)[0], parse(ours)[0]
        if their is None or our is None:
            return False
        if self.how in ("same type", "same length"):
            return self.how == "same type" or not isinstance(our, list) or len(their) == len(our)
        if self.how == "any order of pairs":
            return pairs_in_order(their) == pairs_in_order(our)
        if self.how == "other digits":
            return same_numbers((their_type, their), (our_type, our), "Redis 7.0" in self.servers)
        if self.within:
            return are_within((their_type, their), (our_type, our), self.within)
        if self.how == "other prose":
            return in_order(without_prose((our_type, our))) == in_order(without_prose((their_type, their)))
        return self.how == "any order" and all_in_order(ours) == all_in_order(theirs)


def read(path=PATH):
    lines, section, quotation = [], [], ""
    with open(path, encoding="utf-8") as file:
        for text in file:
            if text[0] == "[":
                section = text.strip("[]\n").split(", ")
            elif text[0] in ">\n":
                quotation = text[1:].strip()
            elif text[0] != "#":
                lines.append(Line(text, section, quotation))
    return lines


class Accepted:
    """The accepted differences from one server, indexed by command."""

    def __init__(self, lines, server, is_cluster_mode=False):
        self.server = server
        self.lines = [
            line
            for line in lines
            if (not line.servers or server in line.servers) and (is_cluster_mode or not line.needs_cluster_mode)
        ]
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
        return any(line.says and "*" not in line.names and line.is_about(name, words) for line in self.about(name))

    def use(self, name, words, applies):
        """Return the first line about a request for which `applies` is true, or None, and count its use."""
        for line in self.about(name):
            if line.is_about(name, words) and applies(line):
                line.used += 1
                return line
        return None

    def find(self, name, words, theirs, ours):
        """The line that accepts this difference, or None."""
        return self.use(name, words, lambda line: line.accepts(theirs, ours))

    def find_parsed(self, words, theirs, ours, view):
        """The line that accepts a difference in a scenario, or None: one that `view` removes, or one in the wording of an
        error or in the digits of doubles."""

        def applies(line):
            if theirs[0] == ours[0] == b"-":
                return line.instead and line.accepts(b"-" + theirs[1], b"-" + ours[1])
            if line.how == "other digits":
                return same_numbers(theirs, ours, "Redis 7.0" in line.servers)
            return line.how in VIEWED and view(theirs) == view(ours)

        return self.use(as_text(words[0]).lower(), words, applies)

    def adjust(self, words, theirs, ours, function, *arguments):
        """Pass two results that differ through `function`, if a line names it for this request. Return both."""

        def adjusted():
            return function(theirs, *arguments), function(ours, *arguments)

        def applies(line):
            return line.how == f"by {function.__name__}" and adjusted() != (theirs, ours)

        return adjusted() if theirs != ours and self.use(as_text(words[0]).lower(), words, applies) else (theirs, ours)


def as_text(word):
    return word.decode(errors="replace") if isinstance(word, bytes) else word
