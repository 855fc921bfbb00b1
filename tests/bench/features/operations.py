"""Defines what a workload is.

A workload has an *operation*: a function that takes a clients.Client, and returns a Step, a list of steps, or a generator
that yields steps and receives their last replies. An operation must leave the data as large as it was, because the systems
complete different numbers of them. A write must change what is stored, because Ringfort skips one that does not.
"""

import collections
import dataclasses

# The connections of a client. SECOND is for a blocking command or a subscription.
FIRST, SECOND, CLUSTER, HTTP = "first", "second", "cluster", "http"
SMALL_VALUE, LARGE_VALUE = 100, 100000  # Bytes of a string.
SMALL_COLLECTION = 10
FIELD_VALUE = 32  # Bytes of a value in a hash or a stream.

# A client sends the requests, and then reads one reply for each element of `expected`.
Step = collections.namedtuple("Step", "requests expected connection", defaults=(FIRST,))
Request = collections.namedtuple("Request", "method path body headers", defaults=(b"", ()))  # Of HTTP.
Response = collections.namedtuple("Response", "status etag body")
# `size` is the bytes of each string or the elements of each collection, `count` the keys or elements that a request
# touches, and `keys` the number of keys in the data set. A request is `is_bulk` if it or its reply is large.
Input = collections.namedtuple("Input", "label size count keys is_large is_bulk")
# The `elements` of a large collection, the `many` keys or elements of a large request, and the number of small strings.
Scale = collections.namedtuple("Scale", "elements many keys clients")


@dataclasses.dataclass(frozen=True)
class Workload:
    name: str
    inputs: object  # A function from a Scale to the small and the large Input.
    operation: object
    on_peers: object = None  # The nearest equivalent of the operation, if Kvrocks or redis-server lacks the feature.
    note: str = ""  # Names that equivalent.
    prepare: object = None  # An operation that each client runs before the measurement,
    finish: object = None  # and one that it runs afterwards.
    is_main: bool = False  # It also runs pipelined, beyond the cache, and through a node that is no replica.
    deletes: bool = False  # It leaves tombstones or pages, which Ringfort collects seconds later.


class Where:
    """Equals each reply that satisfies a condition."""

    def __init__(self, text, condition):
        self.text, self.condition = text, condition

    def __eq__(self, reply):
        return self.condition(reply)

    def __repr__(self):
        return f"<{self.text}>"


INTEGER = Where("an integer", lambda reply: isinstance(reply, int))
TEXT = Where("a string", lambda reply: isinstance(reply, bytes))
ARRAY = Where("an array", lambda reply: isinstance(reply, list))
BIT = Where("0 or 1", lambda reply: reply in (0, 1))


def between(least, most):
    return Where(f"{least} to {most}", lambda reply: isinstance(reply, int) and least <= reply <= most)


def value_of(name, size):
    """Match any value that data.value has made for this key or field."""
    return Where(
        f"{size} bytes that begin with {name}",
        lambda reply: isinstance(reply, bytes) and len(reply) == size and reply.startswith(name),
    )


def in_any_order(elements):
    return Where(
        f"{len(elements)} elements in any order",
        lambda reply: isinstance(reply, list) and len(reply) == len(elements) and set(reply) == set(elements),
    )


def call(expected, *words, connection=FIRST):
    return Step([words], [expected], connection)


def multi(commands, expected):
    return Step([("MULTI",), *commands, ("EXEC",)], ["OK", *["QUEUED"] * len(commands), expected])


def flat(pairs):
    return [word for pair in pairs for word in pair]


# --- The kinds of inputs.


def values(scale):
    """One string."""
    return (
        Input(f"{SMALL_VALUE} B", SMALL_VALUE, 1, scale.keys, False, False),
        Input(f"{LARGE_VALUE // 1000} KB", LARGE_VALUE, 1, scale.clients + 3, True, True),
    )


def several_keys(scale):
    return (
        Input("3 keys", SMALL_VALUE, 3, scale.keys, False, False),
        Input(f"{scale.many:,} keys", SMALL_VALUE, scale.many, scale.keys, True, True),
    )


def counters(scale):
    """Each client has its own keys, or all share one."""
    return Input("own keys", 1, 1, scale.keys, False, False), Input("one hot key", 1, 1, 1, True, False)


def one_element(scale):
    """Each client has its own small collections. All share the large one."""
    return (
        Input(f"1 of {SMALL_COLLECTION}", SMALL_COLLECTION, 1, max(scale.clients, scale.keys // 10), False, False),
        Input(f"1 of {scale.elements:,}", scale.elements, 1, 1, True, False),
    )


def some_elements(scale):
    return one_element(scale)[0], Input(
        f"{scale.many:,} of {scale.elements:,}", scale.elements, scale.many, 1, True, True
    )


def all_elements(scale):
    return (
        one_element(scale)[0]._replace(label=f"all {SMALL_COLLECTION}", count=SMALL_COLLECTION),
        Input(f"all {scale.many:,}", scale.many, scale.many, scale.clients + 3, True, True),
    )


def backlogs(scale):
    """All clients share one queue."""
    return [
        Input(f"{size:,} waiting", size, 1, 1, is_large, False)
        for size, is_large in ((SMALL_COLLECTION, False), (scale.elements // 10, True))
    ]


def replies(_):
    """A request without keys."""
    return Input("small reply", 0, 0, 0, False, False), Input("large reply", 0, 0, 0, True, True)


def databases(scale):
    """All keys of a database that has only strings."""
    return [
        Input(f"{keys:,} keys", SMALL_VALUE, keys, keys, is_large, is_large)
        for keys, is_large in ((100, False), (scale.elements // 5, True))
    ]
