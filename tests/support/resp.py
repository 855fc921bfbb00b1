"""Encodes commands, and parses RESP2 and RESP3 replies into (type, value)."""


def encode(words):
    """A command as a client library sends it."""
    parts = [b"*%d\r\n" % len(words)]
    for word in words:
        parts.append(b"$%d\r\n%s\r\n" % (len(word), word))
    return b"".join(parts)


def quoted(word):
    """Quote an argument as redis-cli does."""
    if word and all(33 <= byte < 127 and byte not in b"\"'\\" for byte in word):
        return word.decode()
    return '"' + "".join(chr(byte) if 32 <= byte < 127 and byte not in b"\"\\" else f"\\x{byte:02x}"
                         for byte in word) + '"'


def encode_inline(words):
    return " ".join(map(quoted, words)).encode() + b"\r\n"


def parse(data, at=0):
    """The reply that begins at `at`: ((type, value), where it ends)."""
    end = data.index(b"\r\n", at)
    kind, rest, at = data[at:at + 1], data[at + 1:end], end + 2
    if kind in b"+-:,#_(":
        return (kind, rest), at
    size = int(rest)
    if size < 0:
        return (kind, None), at
    if kind in b"$=!":
        return (kind, data[at:at + size]), at + size + 2
    items = []
    for _ in range(2 * size if kind in b"%|" else size):
        item, at = parse(data, at)
        items.append(item)
    return (kind, items), at


def split(data):
    """The replies that follow one another in data, as bytes."""
    replies, at = [], 0
    while at < len(data):
        end = parse(data, at)[1]
        replies.append(data[at:end])
        at = end
    return replies
