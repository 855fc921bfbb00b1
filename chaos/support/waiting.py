"""Waiting for a condition. Tests use wait_until instead of sleeping."""

import time

from chaos.support.checks import Failed

POLL_S = 0.02
POLL_MAX_S = 0.1  # The polling interval grows to this limit, because each poll costs the node CPU.
START_S = 60  # Default deadline, long enough for a sanitizer build on a busy machine.


def wait_until(condition, what, seconds=START_S):
    """Poll until condition() is true and return its value. Raise Failed after `seconds`.

    The deadline only detects a hang. Pass a shorter one only if the duration itself is under test.
    `what` describes the condition: a string, or a function that is called on failure."""
    begin = time.monotonic()
    while True:
        value = condition()
        if value:
            return value
        waited = time.monotonic() - begin
        if waited > seconds:
            raise Failed(f"timed out after {seconds} s waiting until: {what() if callable(what) else what}")
        time.sleep(min(POLL_S + waited / 10, POLL_MAX_S))


def in_time(milliseconds, attempt, undo=lambda: None, tries=20):
    """Run attempt(), whose assertions hold only until a TTL of `milliseconds` expires.

    A failure after that time shows only that the machine is slow, so call undo() and retry."""
    for _ in range(tries):
        begin = time.monotonic()
        try:
            return attempt()
        except Failed:
            if 1000 * (time.monotonic() - begin) < milliseconds:
                raise
        undo()
    raise Failed(f"none of {tries} attempts finished within {milliseconds} ms")
