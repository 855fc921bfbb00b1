"""Derives the figures of the section cache, and the ratios that have targets."""

from tests.bench.suite.sections import BASELINE, COLD, KEY_SIZE, KVROCKS, RINGFORT, VALKEY, VALUE_SIZE

WRITTEN_RATIO_MAX = 1.3  # For small values, as a multiple of the bytes that Kvrocks writes.
COLD_SET = "SET" + COLD


def size_name(size):
    return f"{size >> 20} MB" if size >= 1 << 20 else f"{size >> 10} KB" if size >= 1 << 10 else f"{size} B"


def system_names(run):
    """Name the systems that store their data on disk."""
    return {
        system: run.row(system)["version"] if system == BASELINE else system.capitalize()
        for system in run.distinct("system")
        if system != VALKEY
    }


def has_compacted(run):
    """Return whether every node of Ringfort has compacted in some round of the README's writes.

    Rounds of large values are too short for that count, which a node updates once a second."""
    cases = ("SET -P 1", None), (COLD_SET, VALUE_SIZE)
    return all(any(run.values(RINGFORT, *case, "compactions")) for case in cases)


def loaded(run, system, size):
    """Return the bytes that a replica wrote per byte of the keys and values that were loaded."""
    return run.row(system, COLD_SET, size)["load"]["written"] / (KEY_SIZE + size)


def overwritten(run, system, size):
    """The same for overwrites."""
    return run.mean(system, COLD_SET, size, "written") / (KEY_SIZE + size)


def space(run, system, size):
    """Return the size of a replica's data files per byte of keys and values, after the rounds of overwrites."""
    return run.mean(system, COLD_SET, size, "stored") / run.row(system, COLD_SET, size)["keys"] / (KEY_SIZE + size)


def targets(run):
    """Return (description, measured ratio, limit) for each target whose sizes were measured beside Kvrocks."""
    sizes = run.distinct("x") if KVROCKS in run.distinct("system") else []
    return [
        (
            f"{COLD_SET}, {size_name(size)}, multiple of Kvrocks",
            run.mean(RINGFORT, COLD_SET, size) / run.mean(KVROCKS, COLD_SET, size),
            1,
        )
        for size in sizes
    ] + [
        (
            f"Bytes written per byte {figure.__name__}, {size_name(VALUE_SIZE)}, multiple of Kvrocks",
            figure(run, RINGFORT, VALUE_SIZE) / max(figure(run, KVROCKS, VALUE_SIZE), 1e-3),
            WRITTEN_RATIO_MAX,
        )
        for figure in (loaded, overwritten)
        if VALUE_SIZE in sizes
    ]
