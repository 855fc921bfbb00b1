"""The requests of the campaign of limits. Most are derived from what COMMAND DOCS says about the arguments."""

import functools
import itertools

from chaos.support.resp import encode, fields

KEYS_MAX = 1_000_000  # txn-max-keys
KEY_BYTES = 60_000
REQUEST_BYTES = 120 << 20  # Just below max-request-bytes.
VALUE_BYTES = 64 << 20  # max-value-bytes
DATA_WORDS_MAX = 2_000_000  # Just below what a command on data may have.
WORDS_MAX = 8_000_000  # Just below what the parser takes with a memory-bytes of 1gb.
CHANNEL = "0"  # The first word of every list, so the campaign's subscribers listen here.

TEXT_TYPES = (b"key", b"string", b"pattern")

# How a list is filled: the number of its words, and their size.
LISTS = {
    "fitting": (200_000, 1),  # So many keys can be written with a memory-bytes of 1gb.
    "many": (KEYS_MAX, 1),
    "allowed": (DATA_WORDS_MAX, 1),
    "most": (WORDS_MAX, 1),
    "wide": (KEYS_MAX, 100),
    "long": (REQUEST_BYTES // KEY_BYTES, KEY_BYTES),
}
SHAPES = [*LISTS, "large", "quorum", "script", "multi"]


def arguments_of(node):
    return [fields(argument) for argument in node.get("arguments", [])]


def leaves(arguments, path=()):
    """Yield the path and the description of every argument, at any depth."""
    for index, argument in enumerate(arguments):
        yield (*path, index), argument
        yield from leaves(arguments_of(argument), (*path, index))


def words_of_all(numbered, path, target):
    """Return the words of consecutive arguments. One such as `numkeys` counts the argument after it."""
    lists = [words_of(argument, (*path, index), target) for index, argument in numbered]
    for at, (index, argument) in enumerate(numbered[:-1]):
        if argument["name"].startswith(b"num") and lists[at]:
            lists[at][-1] = "count" if target == (*path, index + 1) else b"%d" % bool(lists[at + 1])
    return [word for words in lists for word in words]


def words_of(argument, path, target):
    """Return the fewest words of a call that has the argument at `target`. None stands for a word that the caller
    chooses, and a nested list holds the words of the target."""
    is_on_path = target[: len(path)] == path
    if "optional" in argument.get("flags", []) and not is_on_path:
        return []
    children = list(enumerate(arguments_of(argument)))
    if argument["type"] == b"oneof":
        children = [children[target[len(path)] if is_on_path and path != target else 0]]
    words = words_of_all(children, path, target)
    if not children and argument["type"] != b"pure-token":
        is_chosen = argument["type"] in TEXT_TYPES or path[: len(target)] == target
        words = [None if is_chosen else b"1"]  # A timeout of 0 would block for ever.
        if argument["name"] == b"script":
            words = [b"return 1"]
    token = [argument["token"]] if "token" in argument else []
    if path != target:
        return token + words
    return [token + words] if "multiple_token" in argument.get("flags", []) else [*token, words]


def numbers_with(digits, end):
    """Encode the numbers below `end` that have so many digits."""
    numbers = range(10 ** (digits - 1) if digits > 1 else 0, min(10**digits, end))
    return (b"$%d\r\n%%d\r\n" % digits * len(numbers)) % tuple(numbers)


@functools.lru_cache(maxsize=1)
def repeated(item, count, size):
    """Encode `count` copies of the words `item`. Each None becomes the number of its copy, with `size` bytes or more."""
    if item == (None,) and size == 1:
        return b"".join(map(numbers_with, range(1, len(str(count)) + 1), itertools.repeat(count)))
    numbers = (b"%0*d" % (size, i) for i in range(count))
    return b"".join(b"$%d\r\n%s\r\n" % (len(word or number), word or number) for number in numbers for word in item)


def build(name, arguments, target, fill):
    """Encode a call. `fill` takes the words of the target, and returns their number of copies and their encoding."""
    words = words_of_all(list(enumerate(arguments)), (), target)
    item = next(word for word in words if isinstance(word, list))
    copies, body = fill(tuple(item))
    parts = []
    for word in [*name.split("|"), *words]:
        text = {None: CHANNEL, "count": copies}.get(word, word) if word is not item else b""
        parts.append(body if word is item else encode(text)[len(b"*1\r\n") :])
    return b"*%d\r\n" % (len(parts) - 1 + copies * len(item)) + b"".join(parts)


def fill_list(shape, item):
    words_count, size = LISTS[shape]
    copies = words_count // len(item)
    return copies, repeated(item, copies, size)


def fill_large(item):
    return 1, encode(*(word or b"\x80" * VALUE_BYTES for word in item))[len(b"*1\r\n") :]


def table_of(connection):
    """Return the arguments of each command and subcommand, by its name."""
    table = {}
    for name, docs in fields(connection.call("COMMAND", "DOCS")).items():
        table[name] = arguments_of(fields(docs))
        for subcommand, own in fields(fields(docs).get("subcommands", [])).items():
            table[subcommand] = arguments_of(fields(own))
    return table


def derived(table):
    """Yield (command, shape, label, function). The function returns the bytes to send, and the number of replies."""

    def case(name, path, fill):
        return lambda: (build(name, table[name], path, fill), 1)

    for name, arguments in sorted(table.items()):
        for path, argument in leaves(arguments):
            label = argument["name"].decode()
            if "multiple" in argument.get("flags", []):
                for shape in LISTS:
                    yield name, shape, label, case(name, path, functools.partial(fill_list, shape))
                yield name, "quorum", label, case(name, path, functools.partial(fill_list, "many"))
            if argument["type"] in TEXT_TYPES and argument["type"] != b"key":
                yield name, "large", label, case(name, path, fill_large)


def script(loop, *arguments):
    return lambda: (encode("EVAL", f"for i = 1, {loop} end return 1", 0, *arguments), 1)


def multi(count, command):
    return lambda: (
        b"".join([encode("MULTI"), *(encode(*command(i)) for i in range(count)), encode("EXEC")]),
        count + 2,
    )


def reset():
    """Each confirmation of the SUBSCRIBE is a reply."""
    count, channels = fill_list("many", (None,))
    return b"*%d\r\n$9\r\nSUBSCRIBE\r\n" % (count + 1) + channels + encode("RESET"), count + 1


def transactions():
    """Yield the cases in which one request stands for many commands."""
    yield "eval", "script", "messages", script(f"200000 do redis.call('PUBLISH', '{CHANNEL}', 'hello')")
    yield "eval", "script", "long messages", script(
        f"400 do redis.call('PUBLISH', '{CHANNEL}', ARGV[1])", "x" * 200_000
    )
    yield "eval", "script", "keys", script("150000 do redis.call('SET', i, 1)")
    yield "eval", "script", "calls", script("1000000 do redis.call('GET', 'a')")
    yield "eval", "script", "binary values", script("60 do redis.call('SET', i, ARGV[1])", b"\x80" * 1_000_000)
    yield "reset", "many", "subscriptions", reset
    yield "exec", "multi", "messages", multi(200_000, lambda i: ("PUBLISH", CHANNEL, "hello"))
    yield "exec", "multi", "keys", multi(150_000, lambda i: ("SET", i, 1))
    yield "exec", "multi", "calls", multi(KEYS_MAX, lambda i: ("GET", "a"))
    yield "exec", "multi", "lists", multi(1000, lambda i: ("EXISTS", *range(1000 * i, 1000 * i + 1000)))
