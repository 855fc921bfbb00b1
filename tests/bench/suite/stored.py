"""Derives the figures of the section cache, and the ratios that have targets."""

from tests.bench.suite.sections import ABSENT, BASELINE, COLD, KEY_SIZE, KVROCKS, LARGE_SIZE, RINGFORT, VALUE_SIZE

# The limits of Ringfort's CPU time, as multiples of that of version 2.0.0.
CACHED_TARGETS = {"GET -P 1": 1, "SET -P 1": 1, "ZINCRBY": 0.7}
SMALL_TARGETS = {ABSENT: 0.7, "SET": 0.75, "GET": 0.85}
MEDIUM_SET_MAX, LARGE_SET_MAX = 0.8, 0.35  # Up to LARGE_SIZE, and above it.
WRITTEN_RATIO_MAX = 1.3  # For small values, as a multiple of the bytes that Kvrocks writes.
LOOKUPS_MAX = 1.1  # Per GET of a small value, over all replicas.


def size_name(size):
    return f"{size >> 20} MB" if size >= 1 << 20 else f"{size >> 10} KB" if size >= 1 << 10 else f"{size} B"


def system_names(run):
    return {
        system: run.row(system)["version"] if system == BASELINE else system.capitalize()
        for system in run.distinct("system")
    }


def loaded(run, system, size):
    """Return the bytes that a replica wrote per byte of the keys and values that were loaded."""
    return run.row(system, "SET", size)["load"]["written"] / (KEY_SIZE + size)


def overwritten(run, system, size):
    """The same for overwrites."""
    return run.mean(system, "SET", size, "written") / (KEY_SIZE + size)


def space(run, system, size):
    """Return the size of a replica's data files per byte of keys and values, in the last rounds of overwrites."""
    return run.mean(system, "SET" + COLD, size, "stored") / run.row(system, "SET", size)["keys"] / (KEY_SIZE + size)


def targets(run):
    """Return (description, measured ratio, limit) for each target whose systems and sizes were measured."""
    names, sizes = system_names(run), run.distinct("x")
    limits = [(BASELINE, workload, None, limit) for workload, limit in CACHED_TARGETS.items()]
    for size in sizes:
        own = SMALL_TARGETS if size == VALUE_SIZE else {"SET": MEDIUM_SET_MAX if size <= LARGE_SIZE else LARGE_SET_MAX}
        limits += [(BASELINE, workload + cold, size, limit) for workload, limit in own.items() for cold in ("", COLD)]
    limits += [(KVROCKS, "SET" + cold, size, 1) for size in sizes for cold in ("", COLD)]
    found = [
        (
            f"{workload}, {size_name(size) if size else 'cached'}, multiple of {names[other]}",
            run.mean(RINGFORT, workload, size) / run.mean(other, workload, size),
            limit,
        )
        for other, workload, size, limit in limits
        if other in names
    ]
    if VALUE_SIZE in sizes:
        found += [
            (
                f"Bytes written per byte {figure.__name__}, {size_name(VALUE_SIZE)}, multiple of Kvrocks",
                figure(run, RINGFORT, VALUE_SIZE) / max(figure(run, KVROCKS, VALUE_SIZE), 1e-3),
                WRITTEN_RATIO_MAX,
            )
            for figure in (loaded, overwritten)
            if KVROCKS in names
        ]
        found.append(("Lookups per GET", run.mean(RINGFORT, "GET", VALUE_SIZE, "lookups"), LOOKUPS_MAX))
    return found
