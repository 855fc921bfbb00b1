"""Checks that the manual allows each difference in accepted.txt, and that no line hides another one."""

import pathlib
import re
import unittest

from chaos.support.resp import encode, parse
from tests.compat.differential import grammar_stream, told
from tests.compat.differential.accepted import Accepted, Line, read
from tests.compat.differential.reference import BANNERS, REDIS_7

ROOT = pathlib.Path(__file__).resolve().parents[3]

FAILURES = [b"-TRYAGAIN no quorum\r\n", b"-UNCERTAIN timeout\r\n", b"-the connection was closed\r\n", b"closed", b""]


def array(text):
    return encode(*text.encode().split())


def fields(text):
    """Return a parsed array, in which the numbers are integers."""
    return b"*", [(b":" if word.isdigit() else b"$", word) for word in text.encode().split()]


# For each HOW: the server's reply, a reply that may differ from it, and replies that are wrong.
REPLIES = {
    "any order": [array("a b"), array("b a"), array("a"), array("a c"), array("b a a")],
    "any order of pairs": [array("a 1 b 2"), array("b 2 a 1"), array("a 2 b 1"), array("a 1")],
    "other prose": [array("summary a group b"), array("summary c group b"), array("summary a group c")],
    "unsigned zero": [array("-0 -1"), array("0 -1"), array("0 1")],
    "other digits": [array("0.10000000000000001"), array("0.1"), array("0.10000000000000002")],
    "same type": [b"$1\r\na\r\n", b"$1\r\nb\r\n", b"$-1\r\n", b":1\r\n", b"-ERR syntax error\r\n"],
    "same length": [array("a b"), array("c d"), array("a"), b"*-1\r\n"],
}
# For each function: its further arguments, and three such results.
ADJUSTED = {
    grammar_stream.without_times: ([], *map(fields, ["idle 1 pending 1", "idle 2 pending 1", "idle 2 pending 2"])),
    grammar_stream.without_idle: ([], *((b"*", [fields(row)]) for row in ["1-1 al 5 1", "1-1 al 6 1", "1-1 al 6 2"])),
    grammar_stream.without_radix_tree: (
        [],
        *(fields(f"radix-tree-keys {keys} length {length}") for keys, length in ["11", "21", "22"]),
    ),
    grammar_stream.without_fields: (
        [grammar_stream.OMITTED[REDIS_7]],
        *map(fields, ["pending 1", "pending 1 inactive 1", "pending 2"]),
    ),
    grammar_stream.with_true_lag: (
        [{b"length": b"1", b"recorded-first-entry-id": b"5-0", b"max-deleted-entry-id": b"0-0"}],
        *(fields(f"last-delivered-id {rest}") for rest in ["1-0 lag 4", "1-0 lag 1", "2-0 lag 1"]),
    ),
    told.without_key_misses: ([], ([], [(b"", b"keymiss")]), ([], []), ([], [(b"", b"del")])),
    told.without_events: ([], ([b"a"], [(b"", b"expired")]), ([b"a"], [(b"", b"del")]), ([b"b"], [(b"", b"del")])),
}
FUNCTIONS = {f"by {function.__name__}": function for function in ADJUSTED}


def differences():
    return [line for line in read() if line.is_sent()]


def is_in_manual(line):
    return bool(line.sentence) and line.sentence in " ".join((ROOT / "docs" / line.page).read_text().split())


def matching(pattern):
    return re.sub(r"\[(.)[^]]*\]|\*", lambda found: found[1] or "x", pattern.split(" / ")[0]).encode() + b"\r\n"


def examples(line):
    """Return the server's reply, a reply that the line accepts, and replies that it must not accept."""
    if line.how.startswith("by "):
        return ADJUSTED[FUNCTIONS[line.how]][1:]
    if line.texts:
        return [matching([*line.texts, "*"][1]), matching(line.texts[0]), b"+other\r\n", *FAILURES]
    if line.within:
        return [b":%d\r\n" % number for number in (0, line.within, line.within + 1, -1)] + FAILURES
    return REPLIES[line.how] + FAILURES


def argument_for(word):
    return b"x" * (int(word[1:]) + 1) if word[:1] == b">" else word.removeprefix(b"^").replace(b"\\0", b"\0")


def passes(line, theirs, ours, **changes):
    """Return whether the line alone accepts two replies, to a request that suits it except for `changes`."""
    case = {
        "name": min(line.names),
        "argument": argument_for(min(line.words, default=b"key")),
        "server": [*line.servers, REDIS_7][0],
        "is_cluster_mode": True,
        **changes,
    }
    accepted, words = Accepted([line], case["server"], case["is_cluster_mode"]), [
        case["name"].encode(),
        case["argument"],
    ]
    if line.how in FUNCTIONS:
        theirs, ours = accepted.adjust(words, theirs, ours, FUNCTIONS[line.how], *ADJUSTED[FUNCTIONS[line.how]][0])
        return theirs == ours
    return accepted.find(case["name"], words, theirs, ours) is not None


def hidden_replies(line):
    theirs, _, *wrong = examples(line)
    return [reply for reply in wrong if passes(line, theirs, reply)]


class AcceptedTest(unittest.TestCase):
    def test_the_manual_has_the_sentence_of_each_line(self):
        self.assertTrue(differences())
        self.assertEqual([line.command for line in differences() if not is_in_manual(line)], [])

    def test_each_line_accepts_its_difference_and_counts_it(self):
        for line in differences():
            self.assertTrue(passes(line, *examples(line)[:2]), line.command)
            self.assertEqual(line.used, 1, line.command)

    def test_no_line_hides_another_reply(self):
        for line in differences():
            self.assertEqual(hidden_replies(line), [], line.command)

    def test_no_line_applies_to_another_request_server_or_mode(self):
        for line in differences():
            others = [{"name": "get"}] + [{"argument": b"other"}] * bool(line.words)
            others += [{"is_cluster_mode": False}] * line.needs_cluster_mode
            others += [{"server": server} for server in BANNERS.values() if line.servers and server not in line.servers]
            for other in others:
                self.assertFalse(passes(line, *examples(line)[:2], **other), (line.command, other))

    def test_a_missing_key_is_not_close_to_a_key_without_a_ttl(self):
        self.assertIsNone(Accepted(read(), REDIS_7).find("ttl", [b"TTL", b"key"], b":-1\r\n", b":-2\r\n"))

    def test_the_view_of_a_scenario_needs_a_line(self):
        accepted, replies = Accepted(read(), REDIS_7), [parse(array(text))[0] for text in ("a b", "b a")]
        self.assertIsNotNone(accepted.find_parsed([b"SMEMBERS"], *replies, lambda reply: sorted(reply[1])))
        self.assertIsNone(accepted.find_parsed([b"LRANGE"], *replies, lambda reply: sorted(reply[1])))

    def test_a_wide_line_and_a_missing_sentence_are_noticed(self):
        for quotation in ("", "README.md: Any reply will do."):
            line = Line("SET | says * | No reason.", [], quotation)
            self.assertFalse(is_in_manual(line))
            self.assertTrue(hidden_replies(line))


if __name__ == "__main__":
    unittest.main()
