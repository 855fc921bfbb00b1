"""Samples the nodes' counters of hints, repairs and moves during a run, so that the report can give them per phase.

Each node has its own thread, so a node that hangs delays only its own samples. The counters of a node start at zero
when it restarts. What it counted between its last sample and a kill is lost.
"""

import collections
import math
import re
import threading
import time

from chaos.support.resp import Error

INTERVAL_S = 0.1
TIMEOUT_S = 1.0
SECTIONS = ("server", "ringfort", "repair", "hints", "commandstats")
# The name in the report, and the field of INFO.
FIELDS = {
    "hints_stored": "hints_stored",
    "hints_merged": "hints_merged",
    "hints_delivered": "hints_delivered",
    "read_repairs": "read_repair_started",
    "anti_entropy_keys": "anti_entropy_keys_sent",
    "fills": "fills_completed",
    "keys_dropped": "cleanup_keys_deleted",
    "keys_evicted": "keys_evicted",
    "flushalls": "cmdstat_flushall",
}

# `process` changes when the node restarts, and is None if the node did not answer.
Sample = collections.namedtuple("Sample", "time process counts")


def read_info(link, sections):
    """Return the fields of these sections of INFO. Raise OSError if the node does not answer, or refuses."""
    reply = link.call("INFO", *sections)
    if isinstance(reply, Error):
        raise ConnectionError(reply)
    return dict(line.split(":", 1) for line in reply.decode().splitlines() if ":" in line)


def counts_between(samples, begin, end):
    """Return what one node has counted in the interval (begin, end], from its `samples` in the order of time.

    The first sample is the baseline. The result also says whether the node has `restarted`, and whether it was `silent`
    at some time. What a silent node counts belongs to the interval in which it answers again."""
    result = dict.fromkeys(FIELDS, 0) | {"restarted": False, "silent": False}
    previous = samples[0]
    for sample in samples[1:]:
        is_inside = begin < sample.time <= end
        if sample.process is None:
            result["silent"] |= is_inside
            continue
        if is_inside:
            # A node that restarts itself keeps its process id.
            is_new = sample.process != previous.process or any(
                sample.counts[name] < previous.counts[name] for name in FIELDS
            )
            result["restarted"] |= is_new and previous.process is not None
            for name in FIELDS:
                result[name] += sample.counts[name] - (0 if is_new else previous.counts[name])
        previous = sample
    return result


class Counters:
    """A context manager that samples `nodes`. `samples` has a list for each of them."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.samples = [[] for _ in nodes]
        self.links = [None] * len(nodes)
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.watch, args=(index,), daemon=True) for index in range(len(nodes))]

    def __enter__(self):
        for index, thread in enumerate(self.threads):
            self.sample(index)
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def has_counted(self, name):
        """Return whether this counter of any node has risen since the first sample."""
        return any(counts_between(samples, 0, math.inf)[name] for samples in self.samples if samples)

    def watch(self, index):
        while not self.stopping.wait(INTERVAL_S):
            self.sample(index)
        self.sample(index)
        if self.links[index] is not None:
            self.links[index].close()

    def sample(self, index):
        link = self.links[index] = self.links[index] or self.nodes[index].link(TIMEOUT_S)
        try:
            info = read_info(link, SECTIONS)
        except OSError:
            link.close()
            self.links[index] = None  # The node may return at another address.
            self.samples[index].append(Sample(time.monotonic_ns(), None, None))
            return
        counts = {name: int(re.search(r"\d+", info.get(field, "0"))[0]) for name, field in FIELDS.items()}
        self.samples[index].append(Sample(time.monotonic_ns(), info["process_id"], counts))
