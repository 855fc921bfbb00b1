"""Combines the workloads with inputs, numbers of clients and stages into the rows of the sweep."""

import collections
import dataclasses

from chaos.support.resp import Connection, fields
from tests.bench.features import data_types, interfaces, tools
from tests.bench.features.clients import TIMEOUT_S
from tests.bench.features.operations import Scale

CLIENTS = 32
PIPELINE_DEPTH = 16
FAMILIES = {**data_types.FAMILIES, **interfaces.FAMILIES}

# The groups of the summary.
CONCURRENT, BULK, SMALL, SCANS, TOOLS = "concurrent", "bulk", "small", "scans", "tools"

# The stages run in this order. Those with the same `systems` share the processes and the data.
Stage = collections.namedtuple("Stage", "name systems label note", defaults=("", ""))
CACHED = Stage("cached", "main")
ROUTED = Stage("routed", "main", "through no replica", "peers: direct")
UNCACHED = Stage("uncached", "uncached", "beyond the cache", "redis-server: in memory")
FEW_KEYS, MANY_KEYS = Stage("few keys", "strings"), Stage("many keys", "strings")
STAGES = CACHED, ROUTED, UNCACHED, FEW_KEYS, MANY_KEYS


@dataclasses.dataclass(frozen=True)
class Row:
    family: str
    workload: object  # A Workload or a Tool.
    input: object
    clients: int
    stage: Stage = CACHED
    depth: int = 1

    @property
    def name(self):
        parts = [
            self.input.label,
            "1 client" if self.clients == 1 else f"{self.clients} clients",
            "pipelined" * (self.depth > 1),
            self.stage.label,
        ]
        return f"{self.family}: {self.workload.name} ({', '.join(filter(None, parts))})"

    @property
    def note(self):
        return "; ".join(filter(None, (self.workload.note, self.stage.note)))

    @property
    def group(self):
        if self.family in (SCANS, TOOLS):
            return self.family
        if self.clients > 1:
            return CONCURRENT
        return BULK if self.input.is_bulk else SMALL


def inputs(workload, elements, clients, stage=CACHED):
    """Return the small and the large input. With several clients, a large request has a tenth of the elements."""
    many = elements // (100 if clients == 1 else 1000)
    return workload.inputs(Scale(elements, many, elements if stage is UNCACHED else elements // 10, clients))


def all_rows(elements, clients_max=CLIENTS):
    """Return every row. Within a stage, the rows of a workload follow each other, and the small input is first."""
    rows, counts = [], (1, clients_max)
    for family, workloads in FAMILIES.items():
        for workload in workloads:
            for size in range(2):
                rows += [Row(family, workload, inputs(workload, elements, count)[size], count) for count in counts]
            if workload.is_main:
                for stage, depth in (CACHED, PIPELINE_DEPTH), (ROUTED, 1), (UNCACHED, 1):
                    rows += [
                        Row(family, workload, inputs(workload, elements, count, stage)[0], count, stage, depth)
                        for count in counts
                    ]
    for family, workloads in (SCANS, data_types.SCANS), (TOOLS, tools.TOOLS):
        for workload in workloads:
            for given, stage in zip(inputs(workload, elements, 1), (FEW_KEYS, MANY_KEYS)):
                rows += [Row(family, workload, given, count, stage) for count in counts]
    return rows


def command_families(port):
    """Return {family: names of its commands}, from the table of commands of a running node."""
    families = collections.defaultdict(set)
    with Connection(port, TIMEOUT_S) as connection:
        descriptions = fields(connection.call("COMMAND", "DOCS"))
    for name, description in descriptions.items():
        families[fields(description)["group"].decode()].add(name.upper())
    return families


def families_without_workload(families, sent):
    return sorted(family for family, names in families.items() if names.isdisjoint(sent))
