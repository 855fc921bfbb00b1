"""Counts the requests, errors and connections of the user's application from the bytes that pass the proxy.

The proxy process has a Watch for each connection, and one Recorder. The tool fetches the recorder's counts, and adds
them to a Traffic. The counts are kept for each interval of TICK_NS, so their size does not depend on the request rate.
"""

import bisect
import collections
import math
import re
import time

TICK_NS = 20_000_000
LATENCY_STEP = 1.04  # The ratio between two neighbouring classes of latencies.
KINDS_MAX = 20  # Scripts can reply with any error. Further kinds are counted as OTHER.
NO_REPLY, NOT_CONNECTED, CONNECTION_LOST, OTHER = "no reply", "connection failed", "connection lost", "other"
WORDS_MAX = 16
REQUEST_WORD_BYTES = 256 * 1024  # Enough for the text of a script.
REPLY_WORD_BYTES = 200
LINE_BYTES_MAX = 1 << 20

# The time until the reply to these commands is chosen by the application, so it is no latency.
BLOCKING = set(b"blpop brpop brpoplpush blmove blmpop bzpopmin bzpopmax bzmpop".split())
STREAM_READS = {b"xread", b"xreadgroup"}
SUBSCRIPTIONS = {prefix + name for prefix in (b"", b"p", b"s") for name in (b"subscribe", b"unsubscribe")}
MESSAGES = {b"message", b"pmessage", b"smessage"}
# The commands that can disturb the tool's own clients. interference.py says how.
NOTABLE = {b"flushall", b"shutdown"}
NOTABLE_PAIRS = {b"client": {b"kill", b"pause", b"unblock"}, b"acl": {b"setuser", b"deluser", b"load"}}
SCRIPTS = {b"eval", b"script", b"function"}
CHANGES_DATABASE = re.compile(rb"""["'](select|swapdb)["']""", re.IGNORECASE)

# `kind` is the RESP type and `size` the number of elements. `words` has the beginnings of the first strings and numbers.
Message = collections.namedtuple("Message", "kind size words")
# `replies` is the number of replies that it gets.
Request = collections.namedtuple("Request", "name sent_ns is_blocking replies")


class Scanner:
    """Finds the messages in one direction of a connection, in RESP2 or RESP3. It never holds a whole large message."""

    def __init__(self, is_requests):
        self.is_requests = is_requests
        self.word_bytes = REQUEST_WORD_BYTES if is_requests else REPLY_WORD_BYTES
        self.rest = b""  # An incomplete line.
        self.message = None
        self.elements_left = 0
        self.bytes_left = 0  # Of a string, including its line end.
        self.bytes_to_keep = 0

    def feed(self, data):
        """Yield the messages that end in `data`. Raise ValueError if the bytes are not RESP."""
        data, at = self.rest + data, 0
        while at < len(data):
            if self.bytes_left:
                at += self.read_string(data, at)
            elif (end := data.find(b"\n", at)) >= 0:
                self.read_line(data[at:end].rstrip(b"\r"))
                at = end + 1
            else:
                break
            if not self.elements_left and not self.bytes_left:
                yield self.message
        self.rest = data[at:]
        if len(self.rest) > LINE_BYTES_MAX:
            raise ValueError("a line is too long")

    def read_string(self, data, at):
        size = min(self.bytes_left, len(data) - at)
        if kept := min(size, self.bytes_to_keep):
            self.message.words[-1] += data[at : at + kept]
        self.bytes_left -= size
        self.bytes_to_keep -= kept
        return size

    def read_line(self, line):
        kind, text = line[:1], line[1:]
        is_first = not self.elements_left
        if is_first and self.is_requests and kind != b"*":
            words = line.split()
            self.message = Message(b"*", len(words), words)
            return
        size = max(0, int(text)) if kind in (b"*", b"~", b">", b"%", b"|") else 0
        if is_first:
            self.message = Message(kind, size, [])
        else:
            self.elements_left -= 1
        words = self.message.words
        if kind in (b"*", b"~", b">"):
            self.elements_left += size
        elif kind in (b"%", b"|"):
            self.elements_left += 2 * size + (kind == b"|")  # Attributes precede the element that they describe.
        elif kind in (b"$", b"=", b"!") and int(text) >= 0:
            self.bytes_left = int(text) + 2
            if len(words) < WORDS_MAX:
                words.append(b"")
                self.bytes_to_keep = min(int(text), self.word_bytes)
        elif len(words) < WORDS_MAX:
            words.append(text[: self.word_bytes])


def notable_in(name, words):
    """Yield a short description of what a command does that could disturb the tool's own clients."""
    if name == b"rf.with":  # Its settings are followed by a command.
        for at in range(1, len(words)):
            if words[at].lower() != name:
                yield from notable_in(words[at].lower(), words[at:])
    elif name in NOTABLE:
        yield name.decode().upper()
    elif name in (b"select", b"swapdb"):
        yield from (f"database {int(word)}" for word in words[1:3] if word.isdigit() and len(word) <= 2)
    elif name in SCRIPTS:
        if any(map(CHANGES_DATABASE.search, words[1:4])):
            yield "a script with SELECT"
    elif name in NOTABLE_PAIRS and words[1:] and words[1].lower() in NOTABLE_PAIRS[name]:
        yield f"{name.decode()} {words[1].decode()}".upper()
    elif name == b"config" and words[1:] and words[1].lower() == b"set":
        yield "CONFIG SET" + " maxmemory" * any(b"maxmemory" in word.lower() for word in words[2::2])


class Recorder:
    """The counts of all connections since the last drain()."""

    def __init__(self):
        self.ticks = {}  # The end of each interval in ns -> its counts, errors and latencies.
        self.examples = {}  # The first message of each kind of error.
        self.notable = set()
        self.broken = 0  # The connections that have ended badly, and that no new one has replaced yet.

    def now(self):
        end = (time.monotonic_ns() // TICK_NS + 1) * TICK_NS
        if end not in self.ticks:
            self.ticks[end] = [collections.Counter() for _ in range(3)]
        return self.ticks[end]

    def count(self, name):
        self.now()[0][name] += 1

    def count_error(self, kind, example):
        if kind not in self.examples and len(self.examples) >= KINDS_MAX:
            kind = OTHER
        self.examples.setdefault(kind, example)
        self.now()[1][kind] += 1

    def count_latency(self, duration_ns):
        self.now()[2][round(math.log(max(1, duration_ns), LATENCY_STEP))] += 1

    def drain(self):
        ticks, self.ticks = self.ticks, {}
        return {"ticks": list(ticks.items()), "examples": self.examples, "notable": sorted(self.notable)}


class Watch:
    """Matches the replies of one connection with its requests."""

    def __init__(self, recorder):
        self.recorder = recorder
        self.requests, self.replies = Scanner(is_requests=True), Scanner(is_requests=False)
        self.pending = collections.deque()
        self.confirmations = 0  # Those that the first pending request, a subscription, has got.
        self.is_subscribed = False
        self.reply_mode = b"on"  # See CLIENT REPLY.
        self.has_quit = False
        self.is_over = False

    def on_connected(self):
        self.recorder.count("connections")
        if self.recorder.broken:
            self.recorder.broken -= 1
            self.recorder.count("reconnections")

    def on_failed(self, reason):
        """The node could not be reached."""
        if not self.is_over:
            self.recorder.count_error(NOT_CONNECTED, reason)
        self.is_over = True

    def on_closed(self, reason=None):
        """The connection has ended. `reason` is None if the application has closed it."""
        if self.is_over:
            return
        self.is_over = True
        is_lost = reason is not None and not self.has_quit
        if is_lost:
            self.recorder.count_error(CONNECTION_LOST, reason)
        for request in self.pending:
            # A worker that ends closes the connection on which it waits for a job.
            if is_lost or not request.is_blocking:
                self.recorder.count("requests")
                self.recorder.count_error(NO_REPLY, f"{request.name.decode(errors='replace').upper()} was in flight")
        self.recorder.broken += is_lost or any(not request.is_blocking for request in self.pending)

    def on_bytes(self, data, is_from_application):
        if self.is_over:
            return
        scanner, handle = (self.requests, self.on_request) if is_from_application else (self.replies, self.on_reply)
        try:
            for message in scanner.feed(data):
                handle(message)
        except ValueError:  # The bytes are still forwarded, but no longer counted.
            self.is_over = True

    def on_request(self, message):
        if not message.words:
            return
        name, words = message.words[0][:40].lower(), message.words
        self.recorder.notable.update(notable_in(name, words))
        self.has_quit |= name == b"quit"
        mode = self.reply_mode
        if name == b"client" and len(words) == 3 and words[1].lower() == b"reply":
            mode = self.reply_mode = words[2].lower()
        elif mode == b"skip":
            self.reply_mode = b"on"
        if mode in (b"off", b"skip"):
            self.recorder.count("requests")
            return
        is_blocking = name in BLOCKING or name in STREAM_READS and b"block" in map(bytes.lower, words)
        replies = max(1, message.size - 1) if name in SUBSCRIPTIONS else 1
        self.pending.append(Request(name, time.monotonic_ns(), is_blocking, replies))

    def is_answer(self, message):
        """Return whether a message completes the first pending request, unlike a push or a published message."""
        first = message.words[0] if message.words and message.kind in (b"*", b">") else None
        if first in SUBSCRIPTIONS and self.pending and self.pending[0].name == first:
            self.is_subscribed = message.kind == b"*" and message.words[-1] != b"0"
            self.confirmations += 1
            return self.confirmations >= self.pending[0].replies
        if self.is_subscribed and (first in MESSAGES or first in SUBSCRIPTIONS):
            self.is_subscribed = first in MESSAGES or message.words[-1] != b"0"
            return False
        return message.kind != b">" and bool(self.pending)

    def on_reply(self, message):
        if not self.is_answer(message):
            return
        request, self.confirmations = self.pending.popleft(), 0
        self.recorder.count("requests")
        if message.kind in (b"-", b"!"):
            text = b"".join(message.words).decode(errors="replace")
            self.recorder.count_error(text.partition(" ")[0][:20], text)
            return
        self.recorder.count("ok")
        if not request.is_blocking:
            self.recorder.count_latency(time.monotonic_ns() - request.sent_ns)


def percentile_ms(latencies, fraction):
    """Return a percentile of {class of latencies: count} by the nearest rank, or None if there are none."""
    rank = math.ceil(fraction * latencies.total())
    for step in sorted(latencies, key=int):
        rank -= latencies[step]
        if rank <= 0:
            return round(LATENCY_STEP ** int(step) / 1e6, 3)
    return None


class Traffic:
    """All that a Recorder has counted."""

    def __init__(self):
        self.ticks = []
        self.examples = {}
        self.notable = []

    def add(self, drained):
        self.ticks += drained["ticks"]
        self.examples, self.notable = drained["examples"], drained["notable"]

    def between(self, begin=0, end=math.inf):
        """Return the counts of the interval (begin, end], which is in monotonic ns."""
        first, last = (bisect.bisect(self.ticks, time_ns, key=lambda tick: tick[0]) for time_ns in (begin, end))
        sums = counts, errors, latencies = [collections.Counter() for _ in range(3)]
        for _, parts in self.ticks[first:last]:
            for total, part in zip(sums, parts):
                total.update(part)
        return {
            **{name: counts[name] for name in ("requests", "ok", "connections", "reconnections")},
            "errors": dict(errors.most_common()),
            "p50_ms": percentile_ms(latencies, 0.5),
            "p99_ms": percentile_ms(latencies, 0.99),
        }

    def has_connected(self):
        """Return whether a node has got a request that it did not refuse for want of the password."""
        total = self.between()
        return total["requests"] > sum(total["errors"].get(kind, 0) for kind in ("NOAUTH", "WRONGPASS"))


def summary_of(counts):
    """Return a result of Traffic.between() as a short text, such as `20 ok, 2 TRYAGAIN, 1 reconnection`."""
    parts = [f"{counts['ok']} ok", *(f"{count} {kind}" for kind, count in counts["errors"].items())]
    if reconnections := counts["reconnections"]:
        parts.append(f"{reconnections} reconnection{'s' * (reconnections > 1)}")
    return ", ".join(parts)
