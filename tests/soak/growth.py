"""Finds the processes of a soak test whose memory or open files keep growing.

Caches fill during the first part of a process's life, and write buffers fill and empty throughout. The check therefore
divides the second half of each life into four parts, and compares the lowest sample of each part. A leak raises that
floor from every part to the next, while a single move raises it only once.
"""

import collections
import itertools

LIFE_MIN_S = 1200  # In a shorter life, the caches may still be filling.
PARTS = 4
MEMORY_STEP = 1 / 64  # Of a node's memory.
FILES_STEP = 8  # The clients move between the nodes, with two connections each.


def floors(points):
    """Return the lowest value in each part of the second half of (seconds, value) pairs."""
    middle_s, last_s = (points[0][0] + points[-1][0]) / 2, points[-1][0]
    parts = collections.defaultdict(list)
    for seconds, value in points:
        if seconds >= middle_s:
            parts[min(int(PARTS * (seconds - middle_s) / (last_s - middle_s)), PARTS - 1)].append(value)
    return [min(values) for values in parts.values()]


def growing(samples, memory_bytes):
    """Return the number of processes that have lived long enough, and a sentence for each figure that keeps growing."""
    lives = collections.defaultdict(list)
    for sample in samples:
        for name, node in sample["nodes"].items():
            if node:
                lives[name, node["pid"]].append((sample["s"], node))
    judged = {process: life for process, life in lives.items() if life[-1][0] - life[0][0] >= LIFE_MIN_S}
    figures = (("resident", "bytes of memory", MEMORY_STEP * memory_bytes), ("files", "open files", FILES_STEP))
    found = []
    for ((name, _), life), (field, words, step) in itertools.product(judged.items(), figures):
        lowest = floors([(seconds, node[field]) for seconds, node in life])
        if all(later - earlier > step for earlier, later in itertools.pairwise(lowest)):
            found.append(f"the {words} of {name} keep growing: {', '.join(f'{value:,.0f}' for value in lowest)}")
    return len(judged), found
