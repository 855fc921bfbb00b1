"""Client connections, and the classification of each request's outcome.

    OK           the request succeeded
    REFUSED      the reply guarantees that nothing was applied (such as -TRYAGAIN or -BUSY)
    UNCERTAIN    the reply was -UNCERTAIN, or a timeout or disconnect prevented a reply
    UNREACHED    the connection failed, so nothing was sent

Requests are never retried, because a retry would hide the outcome of the first attempt.
"""

import bisect
import collections
import functools
import json
import re
import ssl
import time

from chaos.support.checks import Failed
from chaos.support.resp import Connection, Error

OK, REFUSED, UNCERTAIN, UNREACHED = "ok", "refused", "uncertain", "unreached"
OUTCOMES = (OK, REFUSED, UNCERTAIN, UNREACHED)
ERRORS = {}  # The command and the reply of each request that got an error, by the time of its start.

# Errors that guarantee that nothing was applied. Any other error but -UNCERTAIN fails the test.
REFUSALS = ("TRYAGAIN", "BUSY", "LOADING", "EXECABORT", "UNBLOCKED")
# Further such errors, which only a fault of the current script can cause, such as MISCONF after a disk was filled.
PROVOKED_REFUSALS = set()
SIBLING_REFUSALS = ("too many siblings", "several concurrent versions")
TEXT_MAX = 160  # Characters that an Operation keeps of its command and of its reply.
# Beside an application, the tool's keys are in this database. Test suites prefer the lowest and the highest numbers.
OWN_DATABASE = 13
PADDING = re.compile(r"(.)\1{40,}")

# One request as the report shows it. The times are monotonic nanoseconds, `node` is a name, and the rest is text.
Operation = collections.namedtuple("Operation", "invoked answered node outcome command reply")


def text_of(value):
    """Return a command or a reply as one line of at most TEXT_MAX characters."""
    if isinstance(value, (list, tuple)):
        text = " ".join(map(text_of, value[:16])) + " ..." * (len(value) > 16) if value else "(empty)"
    elif isinstance(value, (bytes, str)):
        text = value[: TEXT_MAX + 1]
        text = text if isinstance(text, str) else text.decode(errors="backslashreplace")
        text = PADDING.sub(r"\1\1\1...", text).replace("\n", "\\n")
    else:
        text = "(nil)" if value is None else str(value)
    return text if len(text) <= TEXT_MAX else text[: TEXT_MAX - 3] + "..."


def operation_of(invoked, answered, node, outcome, commands, reply):
    """Return the Operation for a request that consisted of `commands`."""
    shown = "(no reply)" if outcome != OK and reply is None else text_of(reply)
    return Operation(invoked, answered, node.name, outcome, text_of("; ".join(map(text_of, commands[:8]))), shown)


# The paths of the authorities to trust, of the client's certificate and of its key. Each may be None.
Tls = collections.namedtuple("Tls", "cacert cert key")


@functools.cache
def context_of(tls):
    """Return the ssl.SSLContext for a Tls. Raise OSError if a file is missing or invalid."""
    context = ssl.create_default_context(cafile=tls.cacert)
    if tls.cert:
        context.load_cert_chain(tls.cert, tls.key)
    return context


class Link:
    """A Connection that is opened on first use, and again after close()."""

    def __init__(self, host, port, password, timeout, database=0, tls=None):
        self.database = database
        self.tls = tls
        self.address = (host, port)
        self.password = password
        self.timeout = timeout
        self.connection = None

    def connect(self):
        """Return the open connection. Raises OSError if the node cannot be reached or refuses the password."""
        if self.connection is not None:
            return self.connection
        host, port = self.address
        self.connection = Connection(port, self.timeout, self.tls and context_of(self.tls), host)
        try:
            for name, argument in ("AUTH", self.password), ("SELECT", self.database):
                if argument and (reply := self.connection.call(name, argument)) != "OK":
                    raise ConnectionError(f"{name} answers {reply!r}")
        except OSError:
            self.close()
            raise
        return self.connection

    def close(self):
        if self.connection is not None:
            self.connection.close()
        self.connection = None

    def call(self, *arguments):
        return self.connect().call(*arguments)

    def pipeline(self, commands):
        """Send all commands, then read all replies."""
        return self.connect().pipeline(commands)

    def read(self):
        """Return the next message that the node sends unasked, as to a subscriber."""
        return self.connect().read()

    def status(self):
        """RF.STATUS JSON, or None when there is no answer. Closes the connection."""
        try:
            return json.loads(self.call("RF.STATUS", "JSON"))
        except (OSError, TypeError, ValueError):
            return None
        finally:
            self.close()


def outcome_of(reply):
    """Classify a reply. Raise Failed for an error that the workload should never cause."""
    if not isinstance(reply, Error):
        return OK
    if reply.word() == "UNCERTAIN":
        return UNCERTAIN
    if reply.word() in (*REFUSALS, *PROVOKED_REFUSALS) or any(text in reply for text in SIBLING_REFUSALS):
        return REFUSED
    raise Failed(f"unexpected error reply: {reply}")


def answered_between(rows, begin, end):
    """Return the rows (see Session.rows) with a reply time in (begin, end]. `rows` must be ordered by that time."""
    first, last = (bisect.bisect(rows, time_ns, key=lambda row: row[1]) for time_ns in (begin, end))
    return rows[first:last]


class Session:
    """One client's connections, at most one per node. request() does not raise on network faults."""

    def __init__(self, nodes, links):
        self.nodes = nodes
        self.links = links
        self.rows = []  # (invoked ns, answered ns, node index, is a write, outcome)
        self.operations = []
        self.answered = 0  # Monotonic time in ns at which the last request ended.

    def request(self, node, is_write, *arguments):
        """Return (outcome, reply, invoked ns). The reply is valid only if the outcome is OK."""
        return self.request_all(node, is_write, [arguments])

    def request_all(self, node, is_write, commands):
        """Pipeline `commands` as one request. Return the result of the last one, as request() does."""
        link = self.links[node]
        invoked = time.monotonic_ns()
        reply = None
        try:
            link.connect()
        except OSError:
            outcome = UNREACHED
        else:
            try:
                reply = link.pipeline(commands)[-1]
                outcome = outcome_of(reply)
            except OSError:
                link.close()
                outcome = UNCERTAIN
        self.record(node, is_write, commands, invoked, outcome, reply)
        return outcome, reply, invoked

    def record(self, node, is_write, commands, invoked, outcome, reply):
        """Record a request that has just ended."""
        self.answered = time.monotonic_ns()
        self.rows.append((invoked, self.answered, node, is_write, outcome))
        self.operations.append(operation_of(invoked, self.answered, self.nodes[node], outcome, commands, reply))
        if isinstance(reply, Error):
            ERRORS[invoked] = f"{text_of(commands[0][:4])[:80]}: {reply}"

    def reword(self, **texts):
        """Replace the `command` or the `reply` that the report shows for the last request."""
        self.operations[-1] = self.operations[-1]._replace(**{name: text_of(text) for name, text in texts.items()})

    def span(self) -> tuple[int, int]:
        """Return the times at which the last request was sent and answered."""
        return self.rows[-1][:2]

    def close(self):
        for link in self.links:
            link.close()
