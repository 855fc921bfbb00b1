"""The soak test notices a leak of memory or descriptors, and takes no cache, buffer or move for one."""

from chaos.support.checks import check, check_equal
from tests.soak.growth import FILES_STEP, LIFE_MIN_S, MEMORY_STEP, growing
from tests.support.cases import main, run_cases

MEMORY = 1 << 30
HOUR_S = 3600
PART_S = HOUR_S / 8


def judge(resident=lambda _: 0, files=lambda _: 50, pid=lambda _: 1, seconds=HOUR_S):
    """Return the verdict on one node, whose figures are functions of the time. Another node is down throughout."""
    samples = [
        {"s": now, "nodes": {"n1": {"pid": pid(now), "resident": resident(now), "files": files(now)}, "n2": {}}}
        for now in range(0, seconds + 1, 10)
    ]
    return growing(samples, MEMORY)


def a_leak_is_found_just_above_the_threshold():
    for figure, step, words in (("resident", MEMORY_STEP * MEMORY, "memory"), ("files", FILES_STEP, "open files")):
        check_equal(judge(**{figure: lambda now, step=step: 0.9 * step * now / PART_S}), (1, []), f"slow {figure}")
        _, found = judge(**{figure: lambda now, step=step: 1.1 * step * now / PART_S})
        check(len(found) == 1 and f"{words} of n1" in found[0], f"growing {figure}: {found}")


def a_write_buffer_hides_no_leak():
    _, found = judge(resident=lambda now: now % 120 * (1 << 19) + now * 100000)
    check_equal(len(found), 1, "findings")


def caches_buffers_and_moves_are_no_leak():
    def resident(now):
        return min(now, 1500) * 200000 + now % 120 * (1 << 19) + (200 << 20) * (now > 2500)

    check_equal(judge(resident=resident), (1, []), "verdict")


def each_process_is_judged_by_itself():
    check_equal(judge(files=lambda now: now, seconds=LIFE_MIN_S - 10), (0, []), "a short life")
    judged, found = judge(files=lambda now: now % 1810, pid=lambda now: now // 1810)
    check_equal((judged, len(found)), (2, 2), "a leak that a restart interrupts")


def body():
    run_cases(
        [
            a_leak_is_found_just_above_the_threshold,
            a_write_buffer_hides_no_leak,
            caches_buffers_and_moves_are_no_leak,
            each_process_is_judged_by_itself,
        ]
    )


if __name__ == "__main__":
    main(body)
