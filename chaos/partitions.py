"""Tries a write to every partition, for `expect NODES writable`.

The clients use few keys, and one acknowledged write says nothing about the partitions whose replicas are elsewhere.
"""

import binascii
import contextlib
import functools
import itertools
import time

from chaos.chaos import PROGRESS_S, Chaos
from chaos.client import Link

SLOTS = 16384
BATCH = 64


@functools.cache
def keys_of(prefix: str, count: int) -> tuple[str, ...]:
    """Return a key of each of `count` partitions, in their order."""
    keys: dict[int, str] = {}
    for key in (f"{prefix}writable:{number}" for number in itertools.count()):
        keys.setdefault(binascii.crc_hqx(key.encode(), 0) % SLOTS * count // SLOTS, key)
        if len(keys) == count:
            break
    return tuple(keys[partition] for partition in range(count))


def write_each(link: Link, keys: list[str]) -> dict[str, str]:
    """Write the keys. Return the error of each write that was not acknowledged."""
    errors: dict[str, str] = {}
    for at in range(0, len(keys), BATCH):
        batch = keys[at : at + BATCH]
        try:
            replies = link.pipeline([("SET", key, 1) for key in batch])
        except OSError as error:
            link.close()
            return errors | dict.fromkeys(keys[at:], repr(error))
        errors |= {key: str(reply) for key, reply in zip(batch, replies) if reply != "OK"}
    return errors


def unwritable(chaos: Chaos, indexes: list[int]) -> list[str]:
    """Return a message for each node that has not acknowledged a write to every partition within PROGRESS_S."""
    messages = []
    deadline = time.monotonic() + PROGRESS_S
    for index in indexes:
        status = chaos.nodes[index].link(PROGRESS_S).status()
        if status is None:
            messages.append(f"{chaos.name(index)} does not answer")
            continue
        keys = keys_of(chaos.load.prefix, len(status["map"]))
        with contextlib.closing(chaos.nodes[index].link(PROGRESS_S)) as link:
            errors = write_each(link, list(keys))
            while errors and time.monotonic() < deadline:
                chaos.stay(0.2)
                errors = write_each(link, list(errors))
        if errors:
            key, error = next(iter(errors.items()))
            messages.append(
                f"{chaos.name(index)} cannot write to {len(errors)} of {len(keys)} partitions, "
                f"such as {keys.index(key)}: {error}"
            )
    return messages
