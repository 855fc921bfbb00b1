"""Measures the section `zones`: latency when round trips and syncs take time, as they do in a cloud.

emulation.py provides the zones. The systems take turns in every round, and a multiple is the median over the rounds.
A client is in the zone of the server to which it is connected.
"""

import contextlib
import json
import random
import shutil
import statistics
import sys
import tempfile
import time

from chaos.support.checks import check
from chaos.support.processes import END_WITH_PARENT, run
from chaos.support.resp import Connection
from tests.bench.suite.emulation import HOST, ZONES, ZonedEtcd, ZonedRingfort, ZonedValkey, build_tools
from tests.bench.suite.etcd_client import EtcdClient
from tests.bench.suite.runner import load_sorted_set
from tests.bench.suite.sections import BASELINE, RINGFORT, SORTED_SET, VALUE_SIZE, Dataset
from tests.bench.systems import ask, cpu_seconds

VALKEY, ETCD = "valkey-server", "etcd"
SIZES = (3, 9)
CLIENTS, MGET_KEYS, ROUND_LENGTH = 18, 10, 0.25  # The length is a multiple of --seconds.
ONE_CLIENT, SPREAD, ONE_ZONE = LAYOUTS = ("one client", "all zones", "one zone")
# The prefix of the keys, and a template for `ringfort bench --command`.
COMMANDS = {
    "GET": ("key:", "GET __key__"),
    "SET": ("key:", "SET __key__ __value__"),
    "INCR": ("number:", "INCR __key__"),
    "MGET": ("key:", "MGET" + " __key__" * MGET_KEYS),
    "ZSCORE": ("key:", f"ZSCORE {SORTED_SET} __number__"),
}
PEER_COMMANDS = ("GET", "SET")
# This waits until the primary and one replica have synced. Valkey sometimes learns of that only from the replica's next
# periodic report, up to a second later. In a pipeline, that happens to every other write, so the command is sent alone.
VALKEY_WAIT = "WAITAOF 1 1 0"
CALLS_MIN = 30  # A few such delays must not decide the median of a round.
# The limits of one client's median latency, as multiples of that of version 2.1.0.
TARGETS = {(9, "GET"): 0.8, (9, "INCR"): 0.8, (9, "SET"): 0.7, (3, "MGET"): 0.6, (3, "ZSCORE"): 0.6}
VOLUME_TARGETS = {(3, "SET"): 0.7, (3, "INCR"): 0.7}
VALUE = b"v" * VALUE_SIZE


def keys_count(given):
    return max(given.keys // 1000, 1)


def members_count(given):
    return max(given.keys // 100, 1)


def bench(given, ports, *arguments):
    """Run `ringfort bench`, and return its output."""
    command = [
        given.ringfort,
        "bench",
        "--nodes",
        ",".join(f"{HOST}:{port}" for port in ports),
        "--timeout",
        120,
        "--value-size",
        VALUE_SIZE,
        "--json",
        "--quiet",
        *arguments,
    ]
    return run(END_WITH_PARENT + [str(word) for word in command], seconds=600)


def key_of(number):
    return b"key:%012d" % number


def load(given, system):
    if isinstance(system, ZonedEtcd):
        with contextlib.closing(EtcdClient(system.ports[0])) as client:
            for number in range(keys_count(given)):
                client.put(key_of(number), VALUE)
        return
    for prefix, template in COMMANDS["SET"], COMMANDS["INCR"]:
        bench(
            given,
            system.ports[:1],
            "--prefix",
            prefix,
            "--keys",
            keys_count(given),
            "--command",
            template,
            "--preload",
            "--requests",
            0,
        )
    check(ask(system.ports[0], "GET", key_of(keys_count(given) - 1)), "the keys are loaded")
    load_sorted_set(system, Dataset(members_count(given)), 0)


def time_calls(given, call):
    """Call call(key, value) for the length of a round. Return the same as run_resp."""
    waits, end = [], time.monotonic() + given.seconds * ROUND_LENGTH
    while len(waits) < CALLS_MIN or time.monotonic() < end:
        key, began = key_of(random.randrange(keys_count(given))), time.perf_counter()
        call(key, VALUE)
        waits.append(1000 * (time.perf_counter() - began))
    waits.sort()
    return {
        "requests": len(waits),
        **{f"p{percent}": round(waits[len(waits) * percent // 100], 4) for percent in (50, 99)},
    }


def run_etcd(given, system, command):
    """Measure one client of the leader."""
    with contextlib.closing(EtcdClient(system.ports[0])) as client:
        return time_calls(given, client.put if command == "SET" else client.check_value)


def run_valkey_writes(given, system):
    """Measure one client of the primary, which waits for two disks after each SET."""
    with Connection(system.ports[0], 120) as connection:

        def write(key, value):
            check(connection.call("SET", key, value) == "OK", "Valkey accepts a write")
            synced = connection.call(*VALKEY_WAIT.split())
            check(synced in ([1, 1], [1, 2]), f"{VALKEY_WAIT} answers {synced}")

        return time_calls(given, write)


def run_resp(given, system, command, layout):
    """Return the number of requests in a round, and their p50 and p99 in milliseconds."""
    prefix, template = COMMANDS[command]
    ports = {ONE_CLIENT: system.ports[:1], SPREAD: system.ports, ONE_ZONE: system.ports[::ZONES]}[layout]
    output = bench(
        given,
        ports,
        "--prefix",
        prefix,
        "--command",
        template,
        "--duration",
        f"{given.seconds * ROUND_LENGTH:.3f}",
        "--keys",
        members_count(given) if command == "ZSCORE" else keys_count(given),
        "--connections",
        1 if layout == ONE_CLIENT else CLIENTS,
    )
    result = json.loads(output)
    return {"requests": result["requests"], **{name: result["latency_ms"]["all"][name] for name in ("p50", "p99")}}


def measure(given, system, command, layout):
    """Return the figures of one round. `zone_share` is the part of the CPU time that the first zone has used."""

    def first_zone_seconds():
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in system.pids()[::ZONES])

    total_before, zone_before = cpu_seconds(system), first_zone_seconds()
    if isinstance(system, ZonedEtcd):
        figures = run_etcd(given, system, command)
    elif isinstance(system, ZonedValkey) and command == "SET":
        figures = run_valkey_writes(given, system)
    else:
        figures = run_resp(given, system, command, layout)
    zone, total = first_zone_seconds() - zone_before, cpu_seconds(system) - total_before
    return {
        **figures,
        "cpu_us": round(total * 1e6 / max(figures["requests"], 1), 2),
        "zone_share": round(zone / total, 3),
    }


def start_systems(stack, given, tools, count):
    """Return {name: system} for a number of nodes. The peers always have three."""
    place = stack, tools, given.volumes
    systems = {RINGFORT: ZonedRingfort(*place, given.ringfort, count)}
    if given.baseline:
        systems[BASELINE] = ZonedRingfort(*place, given.baseline, count)
    for name, kind in (VALKEY, ZonedValkey), (ETCD, ZonedEtcd):
        if count == ZONES and shutil.which(name) and not given.no_peers:
            systems[name] = kind(*place)
    return systems


def rows_of_size(given, tools, count):
    rounds = {}
    cases = [(command, layout) for layout in LAYOUTS for command in COMMANDS]
    with contextlib.ExitStack() as stack:
        systems = start_systems(stack, given, tools, count)
        for system in systems.values():
            load(given, system)
        for number in range(given.rounds):
            print(f"round {number + 1} of {given.rounds}: {count} nodes", file=sys.stderr, flush=True)
            for command, layout in cases:
                for name in reversed(systems) if number % 2 else systems:
                    if name in (RINGFORT, BASELINE) or (layout == ONE_CLIENT and command in PEER_COMMANDS):
                        rounds.setdefault((name, workload(command, layout)), []).append(
                            measure(given, systems[name], command, layout)
                        )
    return [
        {
            "system": name,
            "version": systems[name].version,
            "workload": case,
            "x": count,
            "keys": keys_count(given),
            "members": members_count(given),
            "has_real_syncs": bool(given.volumes),
            **({"wait": VALKEY_WAIT} if name == VALKEY else {}),
            "rounds": figures,
        }
        for (name, case), figures in rounds.items()
    ]


def rows(given):
    """Measure the section, and return its rows of the results. Volumes serve one node each."""
    with tempfile.TemporaryDirectory(prefix="ringfort-bench-") as tools:
        build_tools(tools)
        return [row for count in ([ZONES] if given.volumes else SIZES) for row in rows_of_size(given, tools, count)]


def workload(command, layout):
    return f"{command}, {layout}"


def multiple(section, other, case, count, figure="p50"):
    """Return the median over the rounds of Ringfort's figure, divided by that of the system `other`."""
    return statistics.median(
        ours / max(theirs, 1e-3)
        for ours, theirs in zip(*(section.values(system, case, count, figure) for system in (RINGFORT, other)))
    )


def targets(section):
    """Return (description, measured ratio, limit) for each target. All of them need a baseline."""
    if BASELINE not in section.distinct("system"):
        return []
    limits = VOLUME_TARGETS if section.rows[0]["has_real_syncs"] else TARGETS
    return [
        (
            f"`{command}` on {count} nodes, multiple of {section.row(BASELINE)['version']}",
            multiple(section, BASELINE, workload(command, ONE_CLIENT), count),
            limit,
        )
        for (count, command), limit in limits.items()
    ]
