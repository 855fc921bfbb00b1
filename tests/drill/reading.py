"""Reads what an operator reads: the steps in the manual, and the advice and the losses in a subcommand's output."""

import dataclasses
import pathlib
import re
import shlex

from chaos.support.checks import check
from tests.drill.dataset import LIBRARIES, USERS, slot_of

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/operating/backup-and-restore.md"


class Manual:
    """The list "After an accident". Each item begins with a title in bold, and has its commands in backquotes."""

    def __init__(self):
        self.text = PAGE.read_text()
        section = re.search(r"^#+ After an accident\n(.*?)^#", self.text, re.M | re.S)
        check(section, f"{PAGE.name} has no section 'After an accident'")
        self.steps = dict(re.findall(r"^\d+\. \*\*(.*?)[.,]?\*\*(.*(?:\n +.*)*)", section[1], re.M))

    def commands(self, title, **values):
        """Return the commands of a step as lists of words, with `values` in place of words such as TIME."""
        found = re.findall(r"`ringfort ([^`]+)`", self.steps.get(title, ""))
        check(found, f"the manual has no step '{title}' with a command")
        return [[str(values.get(word, word)) for word in shlex.split(command)] for command in found]

    def example(self, location):
        """Return the first example of a restore, which an operator in a hurry copies."""
        words = re.search(r"^\$ ringfort (restore) -p \d+ (.*?)(?: 2>/dev/null)?$", self.text, re.M)
        return [location if word == "ringfort-demo/backup" else word for word in (words[1], *shlex.split(words[2]))]


def advice_in(text):
    """Return the options and commands that a text proposes, as lists of words. Release 2.0 has no backquotes around options."""
    quoted = re.findall(r"`([^`\n]+)`", text)
    bare = re.findall(r"(?:use|or) (--[a-z-]+)", text)
    return [list(words) for words in dict.fromkeys(tuple(shlex.split(item)) for item in quoted + bare)]


def option(words, name):
    """Return the value of an option in a command, or None."""
    return words[words.index(name) + 1] if name in words else None


def with_options(words, options):
    """Return a command with more options, which replace those of the same name."""
    words = list(words)
    for name, following in zip(options, [*options[1:], "--"]):
        if name.startswith("--") and name in words:
            at = words.index(name)
            del words[at : at + (1 if following.startswith("--") else 2)]
    return [words[0], *options, *words[1:]]


def slots_in(ranges):
    """Return the slots of a list such as 0-255,300."""
    pairs = re.findall(r"(\d+)(?:-(\d+))?", ranges)
    return {slot for first, last in pairs for slot in range(int(first), int(last or first) + 1)}


@dataclasses.dataclass
class Losses:
    """What an output names as missing."""

    slots: set
    names: set
    libraries: bool

    @classmethod
    def of(cls, result):
        """A user that is left out on purpose is no loss, so that counts with any status. All else needs status 3."""
        names = {(USERS, user.encode()) for user in re.findall(r"^The user (\S+) is not created", result.text, re.M)}
        text = result.text if result.status == 3 else ""
        for database, key in re.findall(r'database (\d+), key "([^"\n]*)"', text):
            names.add((int(database), re.sub(rb"\\x(..)", lambda found: bytes([int(found[1], 16)]), key.encode())))
        return cls(
            slots_in(",".join(re.findall(r": slots (\d[\d, -]*)", text))), names, "libraries may be missing" in text
        )

    def cover(self, name):
        if name[0] < 0:
            return name in self.names or name[0] == LIBRARIES and self.libraries
        return name in self.names or slot_of(name[1]) in self.slots
