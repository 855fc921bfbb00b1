"""Assertions, and the counts that a test reports."""


class Failed(Exception):
    """A test assertion failed."""


class Finished(BaseException):
    """The program ends early, because it has done all that was asked, such as one selected case. This is no failure."""


def check(condition, message):
    """Fail the test with `message` unless the condition holds."""
    if not condition:
        raise Failed(message)


def check_equal(got, expected, message):
    """Fail the test unless two values are equal."""
    if got != expected:
        raise Failed(f"{message}: expected {shown(expected)}, got {shown(got)}")


def shown(value, limit=300):
    """Return repr(value), truncated to a readable length."""
    text = repr(value)
    return text if len(text) <= limit else f"{text[:limit]}... ({len(text)} characters)"


def count(name, number):
    """Report an amount of work to `./dev test`, which sums the counts by name."""
    print(f"COUNT {name} {int(number)}", flush=True)
