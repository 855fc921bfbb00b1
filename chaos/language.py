"""Reads and checks partition scripts. docs/reference/chaos.md describes the language.

read_plan() turns the text of a script into a Plan, which is a flat list of steps with their nodes resolved. To find
steps in an impossible order, it follows the state of the cluster from line to line. It starts nothing: player.py
runs a Plan.
"""

import dataclasses
import difflib
import itertools
import re

from chaos.lab import CLIENTS
from chaos.workload import WORKLOADS

NODES_MAX = 9
STEPS_MAX = 100_000
WORDS_MAX = 64  # Of one step. Each repetition reads them again.
NESTING_MAX = 10
DATA_SIZE_MAX = 4 << 30
REPLICAS = 3  # The default of the option n, and the most replicas that a region gets.

# The form and the meaning of each line, by its first word.
SETTINGS = {
    "nodes": ("nodes COUNT [or more]", "Start with the nodes n1 to nCOUNT. With `or more`, --size can raise COUNT."),
    "region": ("region NAME NODES", "Put nodes into a region. Regions are 30 ms apart, and have up to 3 replicas."),
    "zone": ("zone NAME NODES", "Put nodes into a zone. The replicas of a key are spread over the zones."),
    "option": ("option KEY VALUE", "Set a server option on all nodes."),
    "workload": (f"workload {'|'.join(WORKLOADS)} ...", "Add clients that run and check these workloads."),
    "data": ("data SIZE", "Load this much data before the first step, such as 100mb, and check all of it at the end."),
    "always": ("always delay|limit|slow-disk ...", "Keep this condition for the whole run, even after `heal`."),
}
STEPS = {
    "split": ("split NODES / NODES [/ NODES ...] [with resets]", "Cut all links between the groups."),
    "isolate": ("isolate NODES [with resets]", "Cut each of the nodes off from all other nodes."),
    "cut": ("cut NODES -> NODES [with resets]", "Drop the packets of one direction."),
    "loss": ("loss LINKS PERCENT", "Drop a share of the packets. `NODES -> NODES` selects one direction."),
    "delay": ("delay LINKS TIME [jitter TIME]", "Delay the TCP connections in each direction."),
    "limit": ("limit LINKS RATE [chunk BYTES]", "Limit each TCP connection to a rate such as 100kb/s."),
    "duplicate": ("duplicate LINKS PERCENT [reorder PERCENT]", "Repeat and swap replication messages."),
    "reset": ("reset LINKS", "Reset the TCP connections once."),
    "half-close": ("half-close LINKS dialer|acceptor", "Close the direction towards one end of peer connections."),
    "kill": ("kill NODES", "Kill nodes with SIGKILL."),
    "stop": ("stop NODES", "Shut nodes down gracefully."),
    "start": ("start NODES", "Start nodes that were killed or stopped."),
    "restart": (
        "restart NODES [when safe | if safe]",
        "Stop nodes gracefully, and start them again. `when safe` waits for the restart check of one node, "
        "and `if safe` skips the node if that check fails.",
    ),
    "move": ("move NODES [when safe | if safe]", "Restart nodes with a new IP address for their peers."),
    "pause": ("pause NODES", "Suspend nodes with SIGSTOP."),
    "resume": ("resume NODES", "Continue paused nodes."),
    "freeze": ("freeze NODES", "Suspend nodes with the cgroup freezer, which needs root."),
    "thaw": ("thaw NODES", "Continue frozen nodes."),
    "clock": ("clock NODES +TIME|-TIME", "Set the wall clock of nodes ahead or behind."),
    "slow-disk": ("slow-disk NODES TIME", "Make each sync take this long."),
    "hang-disk": ("hang-disk NODES", "Make the disk stop responding."),
    "fill-disk": ("fill-disk NODES", "Take away all free disk space."),
    "flip-bit": ("flip-bit NODES", "Change one bit in a data file. `heal` runs `ringfort repair`."),
    "wipe": ("wipe NODES", "Delete all data of nodes that are down. They rebuild when they start."),
    "compact": ("compact NODES", "Rewrite the data files. A node must repair a changed bit that it finds in this way."),
    "burst": ("burst NODES [connections COUNT]", "Send as many requests as the nodes take, until `heal`."),
    "join": ("join NODES", "Start new nodes, which begin to join."),
    "leave": ("leave NODES", "Make nodes begin to leave."),
    "replace": ("replace OLD NEW", "Start a new node, which begins to replace a running or dead member."),
    "remove": ("remove NODES", "Remove dead nodes from the cluster."),
    "run": (
        "run COMMAND",
        "Run the rest of the line as a shell command, with the variables of --run, and wait for it.",
    ),
    "settle": ("settle", "Wait until restarts and membership changes have finished."),
    "heal": ("heal [now]", "End all faults, and settle. `heal now` does not wait."),
    "wait": (
        "wait [TIME | for WORD]",
        "Let the clients work for TIME (default: --phase), or until the command of --run prints WORD.",
    ),
    "expect": (
        "expect NODES available|readable|writable|unavailable|unwritable, expect quorums, "
        "expect alert KIND NODES, expect no alerts, expect healthy, or expect fills|drops NODES",
        "State what must hold from the last fault to the next one.",
    ),
    "pick": (
        "pick NAME [COUNT|half|rest]",
        "Give a name to running nodes that are chosen at random among those without such a name.",
    ),
    "repeat": ("repeat COUNT", "Repeat the lines up to `end`."),
    "for": ("for NAME in NODES [shuffled]", "Repeat the lines up to `end` for each node."),
    "end": ("end", "End a `repeat` or a `for`."),
}
FORMS = {**SETTINGS, **STEPS}
# What other tools call these steps.
SYNONYMS = {"sleep": "wait", "partition": "split", "exec": "run", "shell": "run", "latency": "delay", "crash": "kill"}
TERMS = {
    "NODES": "n1 to n9, `all`, `rest`, or the name of a region, a zone or a pick, separated by spaces. "
    "In split, cut, loss, delay, limit and reset, `clients` stands for the clients and the application.",
    "LINKS": "`NODES / NODES` for the links between two groups, or NODES for all links of those nodes.",
    "TIME": "Seconds, or a number with the unit ms, s, m or h.",
}
EXPECTATIONS = ("available", "readable", "writable", "unavailable", "unwritable")
# The alerts that name members, and that a script can cause.
ALERTS = ("member_down", "link_down", "disk_hung", "disk_full", "clock_skew", "handoff_blocked")
# The expectations about moves of partitions, and the counter of each (counters.py).
MOVES = {"fills": "fills", "drops": "keys_dropped"}
RESERVED = {"all", "rest", "clients", "quorums", "with", "shuffled", "jitter", "chunk", "reorder", "connections"}
RESERVED |= {"alert", "no", "when", "if", "safe", "healthy", *MOVES}
# The lab sets these options itself.
LAB_OPTIONS = re.compile(
    r"node-name|data-dir|.*-listen|advertise-.*|initial-members|join|replace|rejoin-id|rack|instances"
    r"|requirepass.*|users-file|.*secret-file|tls-.*"
)
SECONDS = {"ms": 0.001, "s": 1, "": 1, "m": 60, "h": 3600}
BYTES = {"b/s": 1, "kb/s": 1 << 10, "mb/s": 1 << 20}
NUMBER = r"(\d{1,9}(?:\.\d*)?|\.\d+)"

# The states of a node, worded to follow "n1 is".
ABSENT, RUNNING, DOWN, PAUSED, FROZEN = "not in the cluster yet", "running", "down", "paused", "frozen"
GONE = "no longer in the cluster"
MEMBER = (RUNNING, DOWN, PAUSED, FROZEN)
# For the steps that change a process: the states before, the state after, and the need.
TRANSITIONS = {
    "kill": ((RUNNING, PAUSED), DOWN, "kill"),
    "stop": ((RUNNING,), DOWN, "kill"),
    "start": ((DOWN,), RUNNING, "kill"),
    "restart": ((RUNNING,), RUNNING, "kill"),
    "move": ((RUNNING, DOWN), RUNNING, "addresses"),
    "pause": ((RUNNING,), PAUSED, "pause"),
    "resume": ((PAUSED,), RUNNING, "pause"),
    "freeze": ((RUNNING,), FROZEN, "freeze"),
    "thaw": ((FROZEN,), RUNNING, "freeze"),
}


class BadScript(Exception):
    """A script or an argument has mistakes. The message has one line for each."""


class Mistake(Exception):
    """One line is wrong. The message says why, and what is allowed."""


@dataclasses.dataclass
class Line:
    number: int
    words: list
    body: list = dataclasses.field(default_factory=list)  # The lines of a loop.


@dataclasses.dataclass
class Step:
    number: int  # Of its line.
    text: str  # The line, with the names of picks replaced by their nodes.
    verb: str
    arguments: tuple
    guard: str = None  # "when" or "if" for a step that ends in `when safe` or `if safe`.


@dataclasses.dataclass
class Plan:
    begins: int  # The number of nodes at the start.
    can_grow: bool = True  # --size may raise that number.
    spares: int = 0
    needs: set = dataclasses.field(default_factory=set)  # See scripts.py.
    need_lines: dict = dataclasses.field(default_factory=dict)  # The first Line that has each need.
    options: dict = dataclasses.field(default_factory=dict)
    option_lines: dict = dataclasses.field(default_factory=dict)
    regions: dict = dataclasses.field(default_factory=dict)  # Node index -> name.
    zones: dict = dataclasses.field(default_factory=dict)  # Node index -> name.
    workloads: list = dataclasses.field(default_factory=list)  # See services.py.
    data_size: int = 0
    workload_line: int = 0  # Of a `workload` or `data` that needs transactions.
    conditions: list = dataclasses.field(default_factory=list)  # The steps of `always`.
    steps: list = dataclasses.field(default_factory=list)

    def replicas_by_region(self):
        founders = [name for index, name in sorted(self.regions.items()) if index < self.begins]
        return {name: min(founders.count(name), REPLICAS) for name in founders}


def reference():
    """Yield the lines that describe the language."""
    for title, forms in (("Settings, which come first", SETTINGS), ("Steps", STEPS)):
        yield f"{title}:"
        for form, meaning in forms.values():
            yield f"  {form}\n      {meaning}"
        yield ""
    for term, meaning in TERMS.items():
        yield f"{term}: {meaning}"


# --- values


def names_of(indexes):
    return " ".join("clients" if index == CLIENTS else f"n{index + 1}" for index in indexes)


def index_of(word):
    """Return the index of a node such as n3, or None for another word."""
    return int(word[1]) - 1 if re.fullmatch(r"n[1-9]", word) else None


def seconds_of(word, most_s=7 * 86400):
    found = re.fullmatch(NUMBER + r"(ms|s|m|h|)", word)
    if not found:
        raise Mistake(f"'{word}' is not a time; write seconds, or a number with a unit, such as 4, 250ms, 2m or 1h")
    seconds = float(found[1]) * SECONDS[found[2]]
    if seconds > most_s:
        raise Mistake(f"'{word}' is {seconds:.0f} seconds, but at most {most_s} are allowed here")
    return seconds


def share_of(word):
    found = re.fullmatch(NUMBER + "%", word)
    if not found or not 0.01 <= float(found[1]) <= 100:
        raise Mistake(f"'{word}' is not a percentage from 0.01% to 100%")
    return float(found[1]) / 100


def rate_of(word):
    found = re.fullmatch(NUMBER + r"([km]?b/s)", word.lower())
    if not found or float(found[1]) * BYTES[found[2]] < 1:
        raise Mistake(f"'{word}' is not a rate; write bytes per second, such as 4000b/s, 100kb/s or 2mb/s")
    return round(float(found[1]) * BYTES[found[2]])


def size_of(word):
    found = re.fullmatch(r"([0-9]{1,4})(mb|gb)", word.lower())
    size = int(found[1]) << {"mb": 20, "gb": 30}[found[2]] if found else 0
    if not 0 < size <= DATA_SIZE_MAX:
        raise Mistake(f"'{word}' is not a size from 1mb to {DATA_SIZE_MAX >> 30}gb")
    return size


def count_of(word, most):
    if not re.fullmatch(r"[0-9]{1,9}", word) or not 1 <= int(word) <= most:
        raise Mistake(f"'{word}' is not a whole number from 1 to {most}")
    return int(word)


def check_option_name(key):
    if not re.fullmatch(r"[a-z][\w.-]*", key) or key in ("plan", "help", "host", "port", "user", "instance"):
        raise Mistake(f"'{key}' is not an option; `ringfort help config` lists all")
    if LAB_OPTIONS.fullmatch(key):
        raise Mistake(f"the test sets {key} itself; addresses, names, racks, secrets and TLS cannot be changed")


def take_keyword(words, keyword):
    """Remove `keyword VALUE` from the end of `words`. Return VALUE, or None if they are absent."""
    if len(words) < 2 or words[-2] != keyword:
        return None
    value = words.pop()
    words.pop()
    return value


def split_at(words, separator):
    groups = [[]]
    for word in words:
        if word == separator:
            groups.append([])
        else:
            groups[-1].append(word)
    return groups


def option_of(key, value):
    """Return the key and the value of an option in the usual spelling, on which the checks of a run depend."""
    key = key.lower()
    value = re.sub(r"""^(["'])(.*)\1$""", r"\2", value)
    if re.fullmatch(r"[A-Za-z-]+", value) and not key.endswith(("events", "name", "names", "file", "dir")):
        value = {"true": "yes", "on": "yes", "false": "no", "off": "no"}.get(value.lower(), value.lower())
    return key, value


def words_of(line):
    """Return the words of a line. Letter case matters only in a command, its output and an option's value."""
    content = line.partition("#")[0]
    first, *rest = content.split() or [""]
    if first.lower() == "run":  # The shell has its own comments and separators.
        return ["run", *line.strip().split(None, 1)[1:]] if rest else ["run"]
    if first.lower() == "option":
        return ["option", *re.sub(r"^([^\s=]+)\s*=", r"\1 ", " ".join(rest)).split()]
    if content.lower().split()[:2] == ["wait", "for"]:
        return ["wait", "for", *rest[1:]]
    content = re.sub(r"(?<!\S)([+-]?[\d.]+)\s*([kmg])ib\b", r"\1\2b", content.lower())
    content = re.sub(r"(?<!\S)([+-]?[\d.]+)\s+(ms|s|m|h|%|[km]?b/s|[mg]b)(?!\S)", r"\1\2", content)
    return re.sub(r"->|(?<!b)/|/(?!s\b)", r" \g<0> ", content.replace(",", " ")).split()


def read_lines(text, mistakes):
    """Return the lines that have a known first word, with those of a loop in its body."""
    open_loops = [Line(0, [])]
    for number, raw in enumerate(re.split(r"\r\n?|\n", text), 1):
        words = words_of(raw)
        if "\N{REPLACEMENT CHARACTER}" in "".join(words):
            mistakes[number] = "the text is not UTF-8; save the file as UTF-8"
            continue
        if not words:
            continue
        line = Line(number, words)
        if words[0] not in FORMS:
            near = difflib.get_close_matches(words[0], [*FORMS, *SYNONYMS], 1)
            hint = f"did you mean {SYNONYMS.get(near[0], near[0])}? " if near else ""
            mistakes[number] = f"unknown word {words[0][:40]!r}; {hint}A line begins with one of: {', '.join(FORMS)}"
        elif words[0] == "end":
            if len(open_loops) == 1 or len(words) > 1:
                mistakes[number] = "`end` stands alone on a line, and closes an earlier `repeat` or `for`"
            else:
                open_loops.pop()
        else:
            open_loops[-1].body.append(line)
            if words[0] in ("repeat", "for"):
                open_loops.append(line)
            if len(open_loops) > NESTING_MAX + 1:
                mistakes[number] = f"at most {NESTING_MAX} loops can be inside each other"
                return []
    for line in open_loops[1:]:
        mistakes[line.number] = f"this `{line.words[0]}` needs a line `end`"
    return open_loops[0].body


def all_lines(lines):
    for line in lines:
        yield line
        yield from all_lines(line.body)


def implied_size(lines):
    """Return the number of nodes that a script without `nodes` starts with, or None if it names no node."""
    named, newcomers = set(), set()
    for line in all_lines(lines):
        indexes = [index for index in map(index_of, line.words) if index is not None]
        named.update(indexes)
        if line.words[0] == "join":
            newcomers.update(indexes)
        elif line.words[0] == "replace":
            newcomers.update(indexes[-1:])
    if newcomers and min(newcomers) >= REPLICAS:
        return min(newcomers)
    return max(REPLICAS, max(named) + 1) if named else None


class Reader:
    """Builds a Plan from lines. The method read_WORD checks the rest of one line, and returns the step's arguments."""

    def __init__(self, size, rng, mistakes):
        self.plan = Plan(size)
        self.rng = rng
        self.mistakes = mistakes  # Line number -> message.
        self.faulty = set()  # The numbers of the lines that a loop need not read again.
        self.line = None
        self.lines_read = 0
        self.has_begun = False  # The settings are over.
        self.states = {}
        self.set_size(size)
        self.places = {}  # The nodes of each region and zone.
        self.picks = {}
        self.last_named = set()  # By the latest fault, for `rest` in an expectation.
        self.cuts = set()
        self.leaving = set()
        self.hung = set()
        self.full = set()
        self.has_other_fault = False  # One that keeps the cluster from settling.
        self.has_waited = False  # Since the latest fault.
        self.refusals = []  # The lines since that fault that expect a refusal.

    def set_size(self, size):
        self.plan.begins = size
        self.states = {index: RUNNING if index < size else ABSENT for index in range(NODES_MAX)}

    def in_state(self, *states):
        return [index for index, state in self.states.items() if state in states]

    def wrong_form(self):
        return Mistake(f"the form of this line is `{FORMS[self.line.words[0]][0]}`")

    def read(self, lines):
        for line in lines:
            self.lines_read += 1
            if self.lines_read > STEPS_MAX:
                self.mistakes.setdefault(0, f"a script can have at most {STEPS_MAX} steps, with all repetitions")
                return
            try:
                if line.number not in self.faulty:
                    self.read_line(line)
            except Mistake as mistake:
                self.faulty.add(line.number)
                self.mistakes.setdefault(line.number, str(mistake))

    def read_line(self, line):
        self.line = line
        verb, *words = line.words
        if verb in SETTINGS and self.has_begun:
            raise Mistake(f"`{verb}` is a setting, and must come before the first step")
        self.has_begun = verb in STEPS
        if verb in STEPS and len(line.words) > WORDS_MAX:
            raise Mistake(f"a step can have at most {WORDS_MAX} words")
        if verb in STEPS and verb not in ("wait", "expect", "pick", "repeat", "for"):
            self.end_phase()
        text = " ".join([verb, *(names_of(self.picks[word]) if word in self.picks else word for word in words)])
        guard = self.read_guard(words) if verb in ("restart", "move") else None
        if verb in TRANSITIONS:
            arguments = self.read_transition(verb, words)
        else:
            arguments = getattr(self, "read_" + verb.replace("-", "_"))(words)
        for need in self.plan.needs:
            self.plan.need_lines.setdefault(need, line)
        if arguments is not None:
            self.plan.steps.append(Step(line.number, text, verb, arguments, guard))

    def end_phase(self):
        for number in [] if self.has_waited else self.refusals:
            self.mistakes.setdefault(number, "this expectation needs a `wait` before the next fault or `heal`")
        self.refusals = []
        self.has_waited = False
        self.last_named = set()

    # --- nodes and links

    def resolve(self, word, allows_clients):
        members = self.in_state(*MEMBER)
        if index_of(word) is not None:
            return [index_of(word)]
        if word == "all":
            return members if self.has_begun else list(self.states)
        if word == "clients" and allows_clients:
            return [CLIENTS]
        if word in self.picks:
            return self.picks[word]
        if word in self.places:
            return [index for index in self.places[word] if index in members or not self.has_begun]
        form = FORMS[self.line.words[0]][0]
        known = [names_of(members), "all", "rest", *self.places, *self.picks] + ["clients"] * allows_clients
        raise Mistake(f"'{word}' names no node here; use {', '.join(known)}. The form is `{form}`")

    def groups(self, lists, states=MEMBER, allows_clients=False):
        """Return the nodes of each list of words. They must be in one of `states`, and in only one list."""
        if not all(lists):
            raise self.wrong_form()
        groups = [
            [index for word in words if word != "rest" for index in self.resolve(word, allows_clients)]
            for words in lists
        ]
        named = set(itertools.chain(*groups))
        is_expectation = self.line.words[0] == "expect"
        excluded = named | self.last_named if is_expectation else named
        for words, group in zip(lists, groups):
            if "rest" in words:
                group += [index for index in self.resolve("all", False) if index not in excluded]
            if not group:
                raise Mistake(f"'{' '.join(words)}' has no node at this point")
        everyone = list(itertools.chain(*groups))
        for index in everyone:
            if everyone.count(index) > 1:
                raise Mistake(f"{names_of([index])} is named twice; a node can be in only one group")
            if self.has_begun and index != CLIENTS and self.states[index] not in states:
                raise Mistake(
                    f"{names_of([index])} is {self.states[index]}, but `{self.line.words[0]}` needs a node that is "
                    f"{' or '.join(states)}: {names_of(self.in_state(*states)) or 'there is none'}"
                )
        if not is_expectation:
            self.last_named = named
        return groups

    def nodes(self, words, states=MEMBER):
        return self.groups([words], states)[0]

    def pairs(self, words, allows_clients=False):
        """Return (from, to) for both directions of LINKS."""
        groups = self.groups(split_at(words, "/"), allows_clients=allows_clients)
        if len(groups) > 1:
            return [(a, b) for one, other in itertools.permutations(groups, 2) for a in one for b in other]
        others = self.resolve("all", False)
        pairs = {pair for a in groups[0] for b in others if a != b for pair in ((a, b), (b, a))}
        if not pairs:
            raise Mistake("a single node has no links; start with more nodes")
        return sorted(pairs)

    def one_way_pairs(self, words):
        lists = split_at(words, "->") if "->" in words else [[word] for word in words]
        if len(lists) != 2 or "/" in words:
            raise self.wrong_form()
        return list(itertools.product(*self.groups(lists, allows_clients=True)))

    def links(self, words, allows_clients=False):
        links = [(a, b) for a, b in self.pairs(words, allows_clients) if a < b]
        for link in links:
            self.plan.needs |= {"client-proxy"} if CLIENTS in link else {"proxy", "local-proxy"}
        return links

    def need_rules(self, need, pairs):
        self.plan.needs |= {need, "client-cut"} if any(CLIENTS in pair for pair in pairs) else {need}

    def last_word(self, words):
        if len(words) < 2:
            raise self.wrong_form()
        return words.pop()

    def new_name(self, words):
        if not words:
            raise self.wrong_form()
        name = words[0]
        if not re.fullmatch(r"[a-z][a-z0-9-]{0,19}", name) or re.fullmatch(r"n\d+", name):
            raise Mistake(f"'{name}' cannot be a name; use up to 20 lowercase letters, digits and -, unlike a node's")
        if name in RESERVED or name in EXPECTATIONS or name in self.places:
            raise Mistake(f"'{name}' already has a meaning; choose another name")
        return name

    # --- settings

    def read_nodes(self, words):
        if not words or words[1:] not in ([], ["or", "more"]):
            raise self.wrong_form()
        count = count_of(words[0], NODES_MAX)
        self.plan.can_grow = len(words) > 1
        self.set_size(max(count, self.plan.begins) if self.plan.can_grow else count)

    def read_place(self, words, assigned):
        name = self.new_name(words)
        if "all" in words or "rest" in words:
            raise Mistake(f"list the nodes by name, as in `{self.line.words[0]} {name} n1 n2`")
        nodes = self.nodes(words[1:])
        for index in nodes:
            if index in assigned:
                raise Mistake(f"{names_of([index])} is already in {assigned[index]}; a node can be in only one")
        assigned.update(dict.fromkeys(nodes, name))
        self.places[name] = nodes
        self.plan.needs.add("places")

    def read_region(self, words):
        self.read_place(words, self.plan.regions)
        self.plan.needs.add("proxy")

    def read_zone(self, words):
        self.read_place(words, self.plan.zones)

    def read_option(self, words):
        if len(words) < 2:
            raise self.wrong_form()
        key, value = option_of(words[0], " ".join(words[1:]))
        check_option_name(key)
        self.plan.options[key] = value
        self.plan.option_lines[key] = self.line.number
        self.plan.needs.add("options")

    def read_workload(self, words):
        if not words or not set(words) <= WORKLOADS.keys():
            raise self.wrong_form()
        self.plan.workloads = list(dict.fromkeys(self.plan.workloads + words))
        for workload in map(WORKLOADS.get, words):
            self.plan.options.update(workload.options)
            self.plan.option_lines.update(dict.fromkeys(workload.options, self.line.number))
            if workload.needs_transactions:
                self.plan.workload_line = self.line.number
        self.plan.needs.add("workloads")

    def read_data(self, words):
        if len(words) != 1:
            raise self.wrong_form()
        self.plan.data_size = size_of(words[0])
        self.plan.workload_line = self.line.number
        self.plan.needs.add("workloads")

    def read_always(self, words):
        if not words or words[0] not in ("delay", "limit", "slow-disk"):
            raise self.wrong_form()
        self.line = Line(self.line.number, words)
        arguments = getattr(self, "read_" + words[0].replace("-", "_"))(words[1:])
        self.plan.conditions.append(Step(self.line.number, " ".join(words), words[0], arguments))
        self.plan.needs.add("conditions")
        self.last_named = set()

    # --- the network

    def read_cuts(self, words, pairs_of):
        manner = take_keyword(words, "with")
        if manner not in (None, "resets"):
            raise self.wrong_form()
        pairs = pairs_of(words)
        self.cuts.update(pairs)
        self.need_rules("cut", pairs)
        return pairs, "reset" if manner else "drop"

    def read_split(self, words):
        if "/" not in words:
            raise self.wrong_form()
        return self.read_cuts(words, lambda words: self.pairs(words, allows_clients=True))

    def read_isolate(self, words):
        if "/" in words:
            raise self.wrong_form()
        return self.read_cuts(words, self.pairs)

    def read_cut(self, words):
        return self.read_cuts(words, self.one_way_pairs)

    def read_loss(self, words):
        share = share_of(self.last_word(words))
        pairs = self.one_way_pairs(words) if "->" in words else self.pairs(words, allows_clients=True)
        self.need_rules("loss", pairs)
        self.has_other_fault = True
        return pairs, share

    def read_delay(self, words):
        jitter = take_keyword(words, "jitter") or "0"
        settings = {
            "delay_ms": 1000 * seconds_of(self.last_word(words), 30),
            "jitter_ms": 1000 * seconds_of(jitter, 30),
        }
        return self.links(words, allows_clients=True), settings

    def read_limit(self, words):
        chunk = take_keyword(words, "chunk")
        rate = rate_of(self.last_word(words))
        # By default, a tenth of a second's bytes are forwarded at a time.
        size = count_of(chunk, 1 << 20) if chunk else max(1, rate // 10)
        return self.links(words, allows_clients=True), {"bytes_per_second": rate, "chunk": size}

    def read_duplicate(self, words):
        reorder = take_keyword(words, "reorder")
        settings = {"duplicate": share_of(self.last_word(words)), "reorder": share_of(reorder) if reorder else 0.0}
        self.plan.needs.add("plaintext")
        return self.links(words), settings

    def read_reset(self, words):
        return (self.links(words, allows_clients=True),)

    def read_half_close(self, words):
        side = self.last_word(words)
        if side not in ("dialer", "acceptor"):
            raise self.wrong_form()
        links = self.links(words)
        for a, b in links:
            if DOWN in (self.states[a], self.states[b]) or {(a, b), (b, a)} & self.cuts:
                raise Mistake(f"the link {names_of([a, b])} has no connection to close; `heal` first")
        return links, side

    # --- processes, clocks and disks

    def read_guard(self, words):
        """Remove `when safe` or `if safe` from the end of `words`. Return its first word, or None."""
        if words[-2:] not in (["when", "safe"], ["if", "safe"]):
            return None
        guard = words[-2]
        del words[-2:]
        nodes = self.nodes(words, (RUNNING,))
        if len(nodes) > 1:
            raise Mistake("the restart check allows one node at a time; put this line into `for node in NODES`")
        self.refuse(nodes, self.cut_from_clients(), "is cut off from the clients, so nobody can ask it; `heal` first")
        if guard == "when":
            stopped = self.in_state(DOWN, PAUSED, FROZEN)
            self.refuse(stopped, set(stopped) - self.leaving, "is not running, so no restart is safe; `heal` first")
        self.plan.needs.add("status")
        return guard

    def read_transition(self, verb, words):
        before, after, need = TRANSITIONS[verb]
        nodes = self.nodes(words, before)
        if verb in ("stop", "restart", "move", "start"):
            self.refuse(nodes, self.hung, "has a hung disk; use `kill`, or `heal` first")
        if verb in ("stop", "restart", "move"):
            self.refuse(nodes, self.leaving, "is leaving, and exits by itself; use `kill`, or `settle` first")
        if verb in ("start", "restart", "move"):
            self.refuse(nodes, self.full, "has a full disk, and may be unable to start; `heal` first")
        self.states.update(dict.fromkeys(nodes, after))
        self.plan.needs.add(need)
        return (nodes,)

    def refuse(self, nodes, unfit, reason):
        for index in unfit.intersection(nodes):
            raise Mistake(f"{names_of([index])} {reason}")

    def read_clock(self, words):
        offset = self.last_word(words)
        if offset[0] not in "+-":
            raise Mistake(f"'{offset}' needs a sign, as in +1h or -30s")
        seconds = seconds_of(offset[1:], 10 * 365 * 86400)
        self.plan.needs.add("clocks")
        return self.nodes(words), seconds if offset[0] == "+" else -seconds

    def read_slow_disk(self, words):
        seconds = seconds_of(self.last_word(words), 10)
        self.plan.needs.add("disks")
        return self.nodes(words), seconds

    def read_disk_fault(self, words, affected):
        nodes = self.nodes(words, (RUNNING, PAUSED, FROZEN))
        affected.update(nodes)
        self.plan.needs.add("disks")
        return (nodes,)

    def read_hang_disk(self, words):
        self.plan.needs.add("devices")
        return self.read_disk_fault(words, self.hung)

    def read_fill_disk(self, words):
        return self.read_disk_fault(words, self.full)

    def read_flip_bit(self, words):
        nodes = self.nodes(words, (RUNNING,))
        self.refuse(nodes, self.hung | self.full, "cannot write a data file to its disk; `heal` first")
        self.refuse(nodes, self.leaving, "is leaving; choose a node that stays")
        self.refuse(nodes, self.cut_from_clients(), "is cut off from the clients; put this line before that cut")
        self.plan.needs.add("bits")
        return (nodes,)

    read_compact = read_flip_bit

    def read_wipe(self, words):
        nodes = self.nodes(words, (DOWN,))
        self.refuse(nodes, self.hung | self.full, "has a hung or full disk; `heal` first")
        self.refuse(nodes, self.leaving, "is leaving; choose a node that stays")
        if self.plan.begins == 1 or max(nodes) >= self.plan.begins:
            raise Mistake("only a node that has started the cluster with others can rebuild; use `replace` instead")
        self.plan.needs.add("wipe")
        return (nodes,)

    def cut_from_clients(self):
        return {index for pair in self.cuts if CLIENTS in pair for index in pair}

    def read_burst(self, words):
        connections = count_of(take_keyword(words, "connections") or "100", 1000)
        nodes = self.nodes(words, (RUNNING,))
        self.refuse(nodes, self.cut_from_clients(), "is cut off from the clients; use `burst` before that cut")
        self.plan.needs.add("burst")
        return nodes, connections

    # --- membership

    def check_helper(self, *changed):
        if not set(self.in_state(RUNNING)) - self.leaving - set(changed):
            raise Mistake("a membership change needs another member that is running; `start` or `heal` first")
        self.plan.needs.add("members")

    def admit(self, words):
        nodes = self.nodes(words, (ABSENT,))
        self.check_helper()
        self.states.update(dict.fromkeys(nodes, RUNNING))
        self.plan.spares = max(self.plan.spares, max(nodes) + 1 - self.plan.begins)
        return nodes

    def check_remaining(self, nodes):
        self.refuse(nodes, self.leaving, "is already leaving")
        self.check_helper(*nodes)
        remaining = [index for index in self.in_state(*MEMBER) if index not in nodes and index not in self.leaving]
        given = self.plan.options.get("n", "")
        if self.plan.regions:
            wanted = {name: int(count) for name, count in re.findall(r"([\w-]+)=([0-9])", given)}
            for name, count in (wanted or self.plan.replicas_by_region()).items():
                if sum(self.plan.regions.get(index) == name for index in remaining) < count:
                    raise Mistake(f"{name} must keep {count} nodes for its replicas; `join` or `replace` a node")
            return
        count = int(given) if re.fullmatch("[1-9]", given) else REPLICAS
        if len(remaining) < count:
            raise Mistake(f"the cluster must keep {count} nodes for its replicas; `join` or `replace` a node")

    def read_join(self, words):
        return (self.admit(words),)

    def read_leave(self, words):
        nodes = self.nodes(words, (RUNNING,))
        self.check_remaining(nodes)
        self.leaving.update(nodes)
        return (nodes,)

    def read_replace(self, words):
        if len(words) != 2:
            raise self.wrong_form()
        old = self.nodes(words[:1], (RUNNING, DOWN))
        if len(old) != 1 or index_of(words[1]) is None:
            raise Mistake("`replace` takes one member and one new node, as in `replace n2 n4`")
        self.refuse(old, self.leaving, "is already leaving")
        self.check_helper(*old)
        if self.plan.regions.get(old[0]) != self.plan.regions.get(index_of(words[1])):
            raise Mistake(f"{words[1]} must be in the region of {names_of(old)}; add it to that `region` line")
        (new,) = self.admit(words[1:])
        if self.states[old[0]] == DOWN:
            self.states[old[0]] = GONE
        else:
            self.leaving.update(old)
        return old[0], new

    def read_remove(self, words):
        nodes = self.nodes(words, (DOWN,))
        self.check_remaining(nodes)
        if 2 * len(self.in_state(RUNNING)) <= len(self.in_state(*MEMBER)):
            raise Mistake("`remove` needs more than half of the members running; `start` or `resume` others first")
        if any(not set(pair) & set(nodes) for pair in self.cuts):
            raise Mistake("`remove` waits for the other members, so it cannot follow a cut between them; `heal` first")
        self.states.update(dict.fromkeys(nodes, GONE))
        self.cuts = set()
        return (nodes,)

    def read_settle(self, words):
        if words:
            raise self.wrong_form()
        if self.cuts or self.hung or self.full or self.has_other_fault or self.in_state(DOWN, PAUSED, FROZEN):
            raise Mistake("the cluster cannot settle during a cut, a loss or the failure of a node or disk; use `heal`")
        self.states.update(dict.fromkeys(self.leaving, GONE))
        self.leaving = set()
        return ()

    def read_heal(self, words):
        if words not in ([], ["now"]):
            raise self.wrong_form()
        self.states.update(dict.fromkeys(self.in_state(*MEMBER), RUNNING))
        self.cuts, self.hung, self.full = set(), set(), set()
        self.has_other_fault = False
        if not words:
            self.read_settle([])
        return (not words,)

    # --- commands, time, expectations and loops

    def read_run(self, words):
        if not words:
            raise self.wrong_form()
        self.plan.needs |= {"application", "commands"}
        return (words[0],)

    def read_wait(self, words):
        if len(words) == 2 and words[0] == "for":
            self.plan.needs.add("output")
            return (0, words[1])
        if len(words) > 1 or words == ["for"]:
            raise self.wrong_form()
        seconds = seconds_of(words[0]) if words else None
        self.has_waited = self.has_waited or seconds != 0
        return (seconds,)

    def read_expect(self, words):
        if words == ["quorums"]:
            self.refusals.append(self.line.number)
            return "quorums", self.sides()
        if words in (["no", "alerts"], ["healthy"]):
            if self.cuts or self.hung or self.full or self.in_state(DOWN, PAUSED, FROZEN):
                raise Mistake("the alerts cannot end during a cut or the failure of a node or disk; `heal` first")
            self.plan.needs.add("status")
            return " ".join(words), self.in_state(RUNNING)
        if words and words[0] in MOVES:
            self.plan.needs.add("status")
            return words[0], self.nodes(words[1:], (RUNNING,))
        if words[:1] == ["alert"]:
            if len(words) < 3 or words[1] not in ALERTS:
                raise Mistake(f"the form of this line is `expect alert KIND NODES`, with one of: {', '.join(ALERTS)}")
            self.plan.needs.add("status")
            return words[1], self.nodes(words[2:])
        kind = self.last_word(words)
        if kind not in EXPECTATIONS:
            raise self.wrong_form()
        if kind.startswith("un"):
            self.refusals.append(self.line.number)
            return kind, self.nodes(words)
        return kind, self.nodes(words, (RUNNING,))

    def sides(self):
        """Return the groups of running nodes that reach each other."""
        running = self.in_state(RUNNING)
        if self.leaving or self.cut_from_clients():
            raise Mistake("`expect quorums` cannot judge a leaving node or a cut of clients; use `expect NODES ...`")
        sides = {tuple(b for b in running if not {(a, b), (b, a)} & self.cuts) for a in running}
        if sum(map(len, sides)) != len(running):
            raise Mistake("`expect quorums` needs sides that do not overlap; use `expect NODES ...`")
        return sorted(map(list, sides))

    def read_pick(self, words):
        name = self.new_name(words)
        if len(words) > 2:
            raise self.wrong_form()
        taken = {index for other, nodes in self.picks.items() if other != name for index in nodes} | self.leaving
        free = [index for index in self.in_state(RUNNING) if index not in taken]
        amount = words[1] if len(words) == 2 else "1"
        shares = {"half": len(free) // 2, "rest": len(free)}
        count = max(1, shares[amount]) if amount in shares else count_of(amount, NODES_MAX)
        if count > len(free):
            raise Mistake(f"only {len(free)} running nodes have not been picked under another name")
        self.picks[name] = self.rng.sample(free, count)

    def read_repeat(self, words):
        if len(words) != 1:
            raise self.wrong_form()
        body = self.line.body
        for _ in range(count_of(words[0], STEPS_MAX)):
            if self.lines_read > STEPS_MAX or not body:
                break
            self.read(body)

    def read_for(self, words):
        name, body = self.new_name(words), self.line.body
        if words[1:2] != ["in"]:
            raise self.wrong_form()
        is_shuffled = words[-1] == "shuffled"
        nodes = self.nodes(words[2:-1] if is_shuffled else words[2:], (*MEMBER, ABSENT))
        for index in self.rng.sample(nodes, len(nodes)) if is_shuffled else nodes:
            self.picks[name] = [index]
            self.read(body)
        self.picks.pop(name, None)

    def finish(self, lines):
        """Check what concerns the script as a whole, and drop the nodes that never run from its settings."""
        self.end_phase()
        plan = self.plan
        used = self.in_state(*MEMBER, GONE)
        for word, assigned in (("region", plan.regions), ("zone", plan.zones)):
            numbers = [line.number for line in lines if line.words[0] == word]
            missing = [index for index in range(plan.begins + plan.spares) if index not in assigned]
            unused = [index for index in assigned if index not in used]
            if assigned and missing:
                self.mistakes.setdefault(numbers[-1], f"every node needs a {word}; add {names_of(missing)} to one")
            elif unused:
                self.mistakes.setdefault(numbers[-1], f"{names_of(unused)} never runs; raise `nodes`, or `join` it")
        for name in set(plan.regions.values()) - set(plan.replicas_by_region()):
            number = next(line.number for line in lines if line.words[:2] == ["region", name])
            self.mistakes.setdefault(number, f"{name} needs one of the {plan.begins} nodes that run from the start")
        count = plan.begins + plan.spares
        for step in plan.conditions:
            targets, value = step.arguments
            kept = [one for one in targets if (one if step.verb == "slow-disk" else max(set(one) - {CLIENTS})) < count]
            if not kept:
                self.mistakes.setdefault(step.number, f"this cluster has only the nodes {names_of(range(count))}")
            step.arguments = kept, value
        if not plan.steps and not self.mistakes:
            self.mistakes[0] = "the script has no step; try the lines `split n1 / n2 n3`, `wait 4` and `heal`"


def suspensions(plan):
    """Yield (step, node index, seconds) for each `wait` during which a node is paused or frozen.

    The step is the one that has suspended the node, and the seconds are the sum of the stated times since then."""
    suspended = {}
    for step in plan.steps:
        if step.verb in ("pause", "freeze"):
            suspended.update({index: (step, 0) for index in step.arguments[0]})
        elif step.verb in ("resume", "thaw", "kill", "heal"):
            for index in list(suspended) if step.verb == "heal" else step.arguments[0]:
                suspended.pop(index, None)
        elif step.verb == "wait":
            for index, (cause, seconds) in suspended.items():
                suspended[index] = cause, seconds + (step.arguments[0] or 0)
                yield cause, index, suspended[index][1]


def read_plan(path, text, size, default_size, rng, check_options=None):
    """Return the Plan of a script, or raise BadScript with all its mistakes. `path` is only for the messages.

    Unless the script fixes its number of nodes, that is `size`. If `size` is None, it is the number that the script's
    node names imply, or else `default_size`. `rng` makes the random choices. check_options(plan) returns further
    mistakes as {line number: message}."""
    mistakes = {}
    lines = read_lines(text, mistakes)
    reader = Reader(size or implied_size(lines) or default_size, rng, mistakes)
    reader.read(lines)
    reader.finish(lines)
    if check_options is not None:
        mistakes = {**check_options(reader.plan), **mistakes}
    if mistakes:
        raise BadScript(
            "\n".join(
                f"{path}:{number}: {message}" if number else f"{path}: {message}"
                for number, message in sorted(mistakes.items())
            )
        )
    return reader.plan
