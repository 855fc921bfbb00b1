"""Samples the nodes and the clients' latency, prints a progress line, and plots the samples."""

import collections
import contextlib
import math
import os
import threading
import time

from tests.bench.suite.svg import Axis, draw_timeline

KINDS = ("read", "write", "queue")
MB, GB = 1 << 20, 1 << 30
PROGRESS_S = 10
RATES = ("cpu_s", "read", "written")
METRICS = {
    "disk": "ringfort_disk_used_bytes",
    "debt": "ringfort_compaction_debt_bytes",
    "background": "ringfort_background_slowdowns_total",
}
# Title, axis, field of a node's sample, and unit.
NODE_PANELS = [
    ("Resident memory", Axis("MB"), "resident", MB),
    ("Open files, without live data files", Axis("Descriptors"), "files", 1),
    ("Disk use", Axis("GB"), "disk", GB),
    ("Compaction debt", Axis("GB"), "debt", GB),
    ("Reads from the disk", Axis("MB per second"), "read", MB),
    ("Writes to the disk", Axis("MB per second"), "written", MB),
    ("CPU", Axis("Cores"), "cpu_s", 1),
    ("Pauses of background work", Axis("Since the start of the node"), "background", 1),
]


def percentile(ordered, fraction):
    return ordered[min(int(len(ordered) * fraction), len(ordered) - 1)]


def machine_seconds():
    """Return the CPU time that this machine has used, and that a hypervisor has given to other machines instead."""
    with open("/proc/stat", encoding="ascii") as file:
        user, nice, system, _, _, hard, soft, stolen = (
            int(ticks) / os.sysconf("SC_CLK_TCK") for ticks in file.readline().split()[1:9]
        )
    return {"used": user + nice + system + hard + soft, "stolen": stolen}


class Monitor(threading.Thread):
    """Takes a sample every `period_s`. Times are seconds since its creation."""

    def __init__(self, nodes, period_s):
        super().__init__(daemon=True)
        self.nodes, self.period_s = nodes, period_s
        self.began = time.monotonic()
        self.latencies = collections.deque()  # The clients append (kind, seconds).
        self.samples, self.events = [], []
        self.phase, self.phase_ends_s = "starting", None
        self.by_phase = collections.defaultdict(list)
        self.peaks = collections.Counter()
        self.totals = {}  # By pid: the time and the usage of the previous sample.
        self.stopping = threading.Event()

    def now(self):
        return time.monotonic() - self.began

    def begin(self, phase, is_event=True):
        """Attribute the following requests to `phase`, and mark it in the plots if `is_event`."""
        self.phase = phase
        if is_event:
            self.events.append((self.now(), phase))

    def note_peak(self, node):
        """Record the largest resident size of the node's process. Call this before the process ends."""
        usage = node.usage()
        self.peaks[node.name] = max(self.peaks[node.name], usage["resident_peak"])
        return usage

    def sample_node(self, node):
        sample = {}
        with contextlib.suppress(OSError):  # The node is down or is starting.
            usage, now = self.note_peak(node), self.now()
            then, before = self.totals.get(node.pid, (now - self.period_s, dict.fromkeys(RATES, 0)))
            self.totals[node.pid] = now, usage
            sample = {
                "pid": node.pid,
                "resident": usage["resident"],
                "files": usage["files"],
                **{name: (usage[name] - before[name]) / (now - then) for name in RATES},
            }
            metrics = node.metrics()
            for name, metric in METRICS.items():
                if metric in metrics:
                    sample[name] = metrics[metric]
        return sample

    def sample_latency(self):
        by_kind = collections.defaultdict(list)
        for _ in range(len(self.latencies)):
            kind, seconds = self.latencies.popleft()
            by_kind[kind].append(1000 * seconds)
            self.by_phase[self.phase].append(1000 * seconds)
        return {
            kind: {"count": len(times), "p50": percentile(times, 0.5), "p99": percentile(times, 0.99)}
            for kind, times in ((kind, sorted(times)) for kind, times in by_kind.items())
        }

    def run(self):
        then, before = self.now(), machine_seconds()
        while not self.stopping.wait(self.period_s):
            now, machine = self.now(), machine_seconds()
            sample = {
                "s": now,
                "latency": self.sample_latency(),
                "machine": {name: (machine[name] - before[name]) / (now - then) for name in machine},
                "nodes": {node.name: self.sample_node(node) for node in list(self.nodes)},
            }
            self.samples.append(sample)
            then, before = now, machine
            if len(self.samples) % math.ceil(PROGRESS_S / self.period_s) == 0:
                self.print_progress(sample)

    def print_progress(self, sample):
        def largest(field):
            return max(node.get(field, 0) for node in sample["nodes"].values())

        left_s = (self.phase_ends_s or 0) - sample["s"]
        p99 = max((kind["p99"] for kind in sample["latency"].values()), default=None)
        print(
            f"{int(sample['s']) // 60:3}:{int(sample['s']) % 60:02} {self.phase}; memory {largest('resident') / MB:.0f} MB, "
            f"disk {largest('disk') / GB:.2f} GB, compaction debt {largest('debt') / GB:.2f} GB"
            + ("" if p99 is None else f", p99 {p99:.1f} ms")
            + (f"; the load ends in {int(left_s) // 60}:{int(left_s) % 60:02}" if left_s > 0 else ""),
            flush=True,
        )

    def results(self):
        """Return everything that was sampled, as plot() takes it."""
        phases = {phase: sorted(times) for phase, times in self.by_phase.items()}
        return {
            "events": self.events,
            "resident_peak": dict(self.peaks),
            "latency_ms": {
                phase: {
                    "count": len(times),
                    "p50": percentile(times, 0.5),
                    "p99": percentile(times, 0.99),
                    "max": times[-1],
                }
                for phase, times in phases.items()
            },
            "samples": self.samples,
        }


def plot(title, results):
    """Return the SVG document of a run."""
    samples = results["samples"]

    def line(find, unit=1):
        found = ((sample["s"] / 60, find(sample)) for sample in samples)
        return [(minute, None if value is None else value / unit) for minute, value in found]

    panels = [
        (
            f"Latency, {name}",
            Axis("Milliseconds", logarithmic=True),
            {kind: line(lambda sample: sample["latency"].get(kind, {}).get(field)) for kind in KINDS},
        )
        for name, field in (("median", "p50"), ("99th percentile", "p99"))
    ]
    panels += [
        (
            name,
            axis,
            {
                node: line(lambda sample: sample["nodes"].get(node, {}).get(field), unit)
                for node in samples[-1]["nodes"]
            },
        )
        for name, axis, field, unit in NODE_PANELS
    ]
    panels.append(
        (
            "CPU of the machine",
            Axis("Cores"),
            {name: line(lambda sample: sample["machine"][name]) for name in ("used", "stolen")},
        )
    )
    return draw_timeline(title, panels, Axis("Minutes"), [(seconds / 60, name) for seconds, name in results["events"]])
