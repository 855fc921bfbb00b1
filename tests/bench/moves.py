"""Measures what moving partitions and the other routine operations cost for each GB.

Four nodes hold values of 1 KB with three replicas. Every scenario starts from the same stores, with a cold page cache:

    copy       cp copies the table files of one node, and sync writes them to the disk.
    join       A fifth node joins. The cost includes the deletion of the old copies.
    rebuild    The fourth node restarts with an empty directory.
    leave      The fourth node leaves.
    removal    The fourth node is killed, and removed.
    scrub      ringfort repair runs on all nodes.
    backup     ringfort backup writes a full snapshot.
    restore    ringfort restore loads such a snapshot into an empty cluster.
    flush      The nodes delete all keys after FLUSHALL, which one RANDOMKEY follows at once.

A GB is 10^9 bytes of keys and values. Backup and restore count each key once, and the others each replica that they
move, read or delete. MB/s follows from the time until the operation has ended. The CPU time and the bytes written also
include the compactions after it, but not what the nodes use in the same time without the operation.

An operation that reaches --limit is given up. Its figures are those of the part done, and lack the deletions and
compactions that would have followed. A move that has ended is followed by a scrub of its receivers, which must find
all replicas equal.

--sweep runs the four moves with clients at each of the given sizes, as in `--sweep 0.02 0.2 2 --disk 125`. It fails if a
store stalls its writes, a request fails, a move does not end, or a join raises the alert member_down.
"""

import argparse
import contextlib
import json
import math
import os
import pathlib
import shutil
import subprocess
import tempfile
import time

from chaos.support.checks import check, check_equal
from chaos.support.node import remove_data
from chaos.support.processes import ROOT, read_text, run, spawn, stop, tail
from tests.bench import open_loop, systems
from tests.bench.data_set import FOUNDERS, KEY_BYTES, REPLICAS, VALUE_SIZE, WAIT_S, DataSet, Member
from tests.bench.suite import publish, results, routine
from tests.bench.suite.sections import BASELINE, MOVES, RINGFORT
from tests.bench.usage import Meter, children_seconds
from tests.support.cases import main

POLL_S = 0.25
PROGRESS_S = 5
SETTLED_S = 2  # For so long, no node may delete or compact.
CONNECTIONS = 8  # To each of the first three nodes.
THREADS = ("loop", "workers", "rocksdb")
SWEPT = ("join", "leave", "removal", "rebuild")


class Operation:
    """One run of a scenario on a cluster. `keys` is the amount of its work."""

    is_move = False
    read_percent = 50  # Of the clients' requests.

    def __init__(self, cluster, data_set):
        self.cluster, self.data_set = cluster, data_set
        self.keys = data_set.keys * REPLICAS
        self.receivers = []
        self.commands = []
        self.log = cluster.directory / "commands.log"

    def prepare(self):
        """Do what must not be measured."""

    def begin(self):
        raise NotImplementedError

    def keys_done(self):
        """Return the progress, or None if it is unknown. Such an operation has no time limit."""

    def has_ended(self):
        statuses = [command.poll() for command in self.commands]
        check(not any(statuses), f"a command has failed:\n{tail(self.log)}")
        return None not in statuses

    def more_figures(self):
        return {}

    def spawn(self, *arguments, node=None):
        self.commands.append(spawn(self.cluster.command(*arguments, node=node), self.log, prefix=()))

    def close(self):
        for command in self.commands:
            stop(command)


class Move(Operation):
    is_move = True

    def keys_done(self):
        return sum(node.figure("sync_keys") for node in self.receivers)

    def is_placed(self, nodes):
        """Return whether `nodes` are ready, and share all replicas evenly."""
        shares = [node.figure("partitions") for node in nodes]
        return (
            0 < max(shares) <= min(shares) + 1
            and all(node.figure("ready") for node in nodes)
            and not any(node.figure("partitions_moving", default=1) for node in nodes)
        )


class Join(Move):
    down_alerts = 0

    def more_figures(self):
        return {"down_alerts": self.down_alerts}

    def begin(self):
        self.keys //= FOUNDERS + 1
        self.receivers = [Member(self.cluster, FOUNDERS + 1)]
        self.cluster.nodes += self.receivers
        self.cluster.launch(self.receivers[0])

    def has_ended(self):
        self.down_alerts += b'"member_down"' in self.cluster.nodes[0].call("RF.STATUS", "JSON")
        return self.receivers[0].figure("partitions_moving", default=1) == 0 and self.is_placed(self.cluster.nodes)


class Rebuild(Move):
    def prepare(self):
        self.keys //= FOUNDERS
        self.receivers = self.cluster.nodes[-1:]
        self.receivers[0].kill()
        remove_data(self.receivers[0].directory)

    def begin(self):
        self.cluster.launch(self.receivers[0])

    def has_ended(self):
        node = self.receivers[0]
        return node.figure("ready") and node.figure("sync_keys") and node.figure("vnodes_syncing_data_loss", 1) == 0


class Leave(Move):
    def begin(self):
        self.keys //= FOUNDERS
        *self.receivers, leaver = self.cluster.nodes
        leaver.should_run = False
        self.spawn("leave", leaver.name)


class Removal(Move):
    def prepare(self):
        self.keys //= FOUNDERS
        *self.receivers, self.lost = self.cluster.nodes
        self.lost.kill()

    def begin(self):
        self.spawn("remove", self.lost.name)


class Scrub(Operation):
    def prepare(self, nodes=None):
        self.nodes = nodes or self.cluster.nodes
        for node in self.nodes:
            check_equal(node.call("CONFIG", "SET", "scrub-bytes-per-second", "64gb"), "OK", "CONFIG SET")

    def begin(self):
        for node in self.nodes:
            self.spawn("repair", node=node)  # It fails unless all slots are equal on all replicas.


class Backup(Operation):
    def begin(self):
        self.keys = self.data_set.keys
        self.spawn("backup", "--last", self.data_set.directory / "backup")


class Restore(Operation):
    def begin(self):
        self.keys = self.data_set.keys
        self.spawn("restore", self.data_set.directory / "backup")


class Flush(Operation):
    read_percent = 100  # A flushed key that is written again would not count as deleted.

    def begin(self):
        self.deletes_before = self.cluster.total("storage_deletes")
        check_equal(self.cluster.nodes[0].call("FLUSHALL"), "OK", "FLUSHALL")
        began = time.monotonic()
        check_equal(self.cluster.nodes[0].call("RANDOMKEY"), None, "RANDOMKEY")
        self.randomkey_ms = 1000 * (time.monotonic() - began)

    def more_figures(self):
        return {"randomkey_ms": self.randomkey_ms}

    def keys_done(self):
        return self.cluster.total("storage_deletes") - self.deletes_before

    def has_ended(self):
        return self.keys_done() >= self.keys


SCENARIOS = {
    "copy": None,
    "join": Join,
    "rebuild": Rebuild,
    "leave": Leave,
    "removal": Removal,
    "scrub": Scrub,
    "backup": Backup,
    "restore": Restore,
    "flush": Flush,
}


def follow(operation, limit_s, on_poll):
    """Run an operation and print its progress. Return the seconds and the keys that were done."""
    began = printed = time.monotonic()
    operation.begin()
    while not operation.has_ended():
        time.sleep(POLL_S)
        on_poll()
        operation.cluster.check_alive()
        now = time.monotonic()
        if now - printed < PROGRESS_S and now - began < limit_s:
            continue
        printed, seconds, keys = now, now - began, operation.keys_done()
        if keys is None:
            print(f"    {seconds:4.0f} s", flush=True)
            limit_s = float("inf")
            continue
        keys = min(keys, operation.keys - 1)
        if seconds >= limit_s:
            check(keys > 0, f"nothing was done in {limit_s} s")
            return seconds, keys
        eta = f"{seconds * (operation.keys - keys) / keys:.0f} s" if keys > 0 else "unknown"
        rate = keys * KEY_BYTES / seconds / 1e6
        print(f"    {seconds:4.0f} s {100 * keys // operation.keys:3} % {rate:6.1f} MB/s, ETA {eta}", flush=True)
    return time.monotonic() - began, operation.keys


def settle(cluster, limit_s, on_poll):
    """Wait until the old copies are deleted and the compactions have ended. Return whether they have."""
    began = busy = time.monotonic()
    while time.monotonic() - busy < SETTLED_S:
        if time.monotonic() - began > limit_s + SETTLED_S:
            return False
        time.sleep(POLL_S)
        on_poll()
        if systems.is_compacting(cluster) or cluster.total("vnodes_in_cleanup") > 0:
            busy = time.monotonic()
    return True


def costs(usage, usual, scale, size):
    """Return the costs of each node for each GB or byte of `size`, without `scale` times its usual ones."""
    result = {}
    for name, sums in usage.items():
        net = {kind: max(value - scale * usual.get(name, {}).get(kind, 0), 0) for kind, value in sums.items()}
        result[name] = {kind: round(value / size * (1 if kind == "written" else 1e9), 3) for kind, value in net.items()}
    return result


def p99_ms(samples, first_s, last_s):
    latencies = sorted(sample.latency_ms for sample in samples if first_s <= sample.due_s < last_s)
    return latencies[len(latencies) * 99 // 100] if latencies else None


def measure(operation, given, load):
    """Measure the cluster without the operation, and then with it. `load` is an OpenLoop or None."""
    cluster = operation.cluster
    time.sleep(1)  # The clients connect, and the nodes learn of them.
    meter, usual_began = Meter(cluster.nodes), time.monotonic()
    time.sleep(given.usual if load else min(given.usual, 2))
    usual, usual_ended = meter.usage(), time.monotonic()
    operation.prepare()
    meter, children, began = Meter(cluster.nodes), children_seconds(), time.monotonic()
    seconds, keys = follow(operation, given.limit, meter.sample)
    is_complete, size = keys == operation.keys, keys * KEY_BYTES
    # Only a subcommand that does the work counts. The children would also include a node that has left.
    command_s = 0 if operation.is_move else children_seconds() - children
    is_settled = is_complete and settle(cluster, given.limit, meter.sample)
    usage, ended = meter.usage(), time.monotonic()
    row = {
        "gb": size / 1e9,
        "part_done": keys / operation.keys,
        "is_settled": is_settled,
        "seconds": seconds,
        "seconds_until_settled": ended - began,
        "command_s_per_gb": command_s / size * 1e9,
        "receivers": [node.name for node in operation.receivers],
        "nodes": costs(usage, usual, (ended - began) / (usual_ended - usual_began), size),
        "write_stalls": sum(read_text(node.log).count("write stall:") for node in cluster.nodes),
        **operation.more_figures(),
    }
    if load:
        load.interrupt()
        samples = load.samples()
        row["usual_p99_ms"] = p99_ms(samples, usual_began, usual_ended)
        row["p99_ms"] = p99_ms(samples, began, began + seconds)
        row["p99_until_settled_ms"] = p99_ms(samples, began, ended)
        row["failed_requests"] = sum(not sample.succeeded for sample in samples)
    return row


def scrub_receivers(move):
    print("    scrubbing the receivers", flush=True)
    with contextlib.closing(Scrub(move.cluster, move.data_set)) as scrub:
        scrub.prepare(move.receivers)
        follow(scrub, WAIT_S, lambda: None)
    check_equal(move.cluster.total("scrub_scan_mismatches"), 0, "partitions in which the scrub found damage")
    check_equal(move.cluster.nodes[0].call("DBSIZE"), move.data_set.keys, "keys after the move")


def run_scenario(given, data_set, binary, heading):
    """Run one scenario on a new cluster, and record its figures."""
    name, backup = heading["scenario"], data_set.directory / "backup"
    if name == "backup":
        shutil.rmtree(backup, ignore_errors=True)
    if name == "restore" and not backup.exists():
        with data_set.cluster(binary) as cluster:
            run(cluster.command("backup", "--last", backup), None)
    with data_set.cluster(binary, is_empty=name == "restore") as cluster, contextlib.ExitStack() as stack:
        operation = stack.enter_context(contextlib.closing(SCENARIOS[name](cluster, data_set)))
        load = None
        if heading["clients"]:
            ports = [node.port for node in cluster.nodes[: FOUNDERS - 1]]
            workload = open_loop.Workload(binary, ports, CONNECTIONS, data_set.keys, operation.read_percent, VALUE_SIZE)
            load = stack.enter_context(open_loop.OpenLoop(workload, 10**6, given.rate))
        row = {**heading, **measure(operation, given, load)}
        try:
            if operation.is_move and row["part_done"] == 1 and not given.no_scrub:
                row["scrub"] = "FAILED"
                scrub_receivers(operation)
                row["scrub"] = "equal"
        finally:
            record(given, row)
    return row


def plain_copy(data_set):
    files = sorted((data_set.stores / "n1/store").glob("*.sst"))
    check(files, "the stores have no table files: raise --size")
    size = sum(path.stat().st_size for path in files)
    systems.drop_from_page_cache(files)
    with tempfile.TemporaryDirectory(dir=data_set.directory) as target:
        children, began = children_seconds(), time.monotonic()
        subprocess.run(["cp", "--reflink=never", *files, target], check=True)
        subprocess.run(["sync", *pathlib.Path(target).iterdir()], check=True)
        seconds, cpu_s = time.monotonic() - began, children_seconds() - children
    return {"gb": size / 1e9, "seconds": seconds, "command_s_per_gb": cpu_s / size * 1e9}


def record(given, row):
    with open(given.out, "a", encoding="utf-8") as file:
        print(json.dumps(row), file=file)
    print_table([row])


def describe_cpu(nodes):
    """Return the CPU time of some nodes, and its parts."""
    parts = [sum(node[kind] for node in nodes) for kind in THREADS]
    return f"{sum(parts):.1f} ({', '.join(f'{part:.1f}' for part in parts)})" if nodes else ""


def cpu_seconds(row):
    """Return the CPU time of all nodes and of the subcommand, for each GB."""
    return row["command_s_per_gb"] + sum(node[kind] for node in row.get("nodes", {}).values() for kind in THREADS)


def harms(row):
    """Return what clients or operators could have noticed of an operation."""
    kinds = {"failed_requests": "requests failed", "write_stalls": "write stalls", "down_alerts": "alerts member_down"}
    return [f"{row[kind]} {text}" for kind, text in kinds.items() if row.get(kind)]


def cells(row):
    nodes = row.get("nodes", {})
    receivers = [nodes[name] for name in nodes if name in row["receivers"]]
    others = [nodes[name] for name in nodes if name not in row["receivers"]]
    notes = []
    if row.get("part_done", 1) < 1:
        notes.append(f"given up at {row['part_done']:.0%}")
    elif not row.get("is_settled", True):
        notes.append("deletions or compactions unfinished")
    notes += harms(row)
    if "randomkey_ms" in row:
        notes.append(f"RANDOMKEY took {row['randomkey_ms']:.0f} ms")
    if "scrub" in row:
        notes.append(f"scrub: {row['scrub']}")
    return {
        "Scenario": row["scenario"] + (" with clients" if row["clients"] else ""),
        "Version": row["version"],
        "GB": f"{row['gb']:.2f}",
        "MB/s": f"{row['gb'] * 1000 / row['seconds']:.0f}",
        "CPU s/GB": f"{cpu_seconds(row):.1f}",
        "Receivers (loops, workers, RocksDB)": describe_cpu(receivers),
        "Other nodes": describe_cpu(others),
        "Busiest loop, worker": ", ".join(
            f"{max(node[kind] for node in nodes.values()):.1f}" for kind in ("loop", "busiest_worker") if nodes
        ),
        "Written per byte: receivers, others": ", ".join(
            f"{sum(node['written'] for node in group):.2f}" for group in (receivers, others) if nodes
        ),
        "p99 ms (usual)": f"{row['p99_ms']:.1f} ({row['usual_p99_ms']:.1f})" if row.get("p99_ms") else "",
        "Notes": "; ".join(notes),
    }


def print_table(rows):
    table = [cells(row) for row in rows]
    for line in (table[0].keys(), ["---"] * len(table[0]), *(row.values() for row in table)):
        print(f"| {' | '.join(line)} |", flush=True)


def published_row(row):
    """Return a result in the form of the section moves (suite/routine.py)."""
    nodes = row.get("nodes", {}).values()
    figures = {
        "gb": row["gb"],
        "mb_per_s": row["gb"] * 1000 / row["seconds"],
        "cpu_s": cpu_seconds(row),
        "loop_s": sum(node["loop"] for node in nodes),
        "written": sum(node["written"] for node in nodes),
        "is_complete": row.get("part_done", 1) == 1,
    }
    if row["clients"]:
        figures |= {"p99": row["p99_ms"], "usual_p99": row["usual_p99_ms"], "failed": row["failed_requests"]}
    return {
        **{name: row[name] for name in ("system", "version", "node_gb", "rate")},
        "workload": row["scenario"] + routine.WITH_CLIENTS * row["clients"],
        "x": None,
        "rounds": [{name: round(value, 3) if isinstance(value, float) else value for name, value in figures.items()}],
    }


def publish_latest(rows):
    """Publish the latest result of each scenario and program."""
    latest = list({(row["system"], row["scenario"], row["clients"]): row for row in rows}.values())
    origins = [row["origin"] for row in latest if row["system"] == RINGFORT]
    check(len({(origin["commit"], origin["machine"]) for origin in origins}) == 1, "the results are not of one build")
    check(all(row.get("scrub") != "FAILED" for row in latest), "a scrub has failed")
    section = results.Run({**origins[-1], "rows": [published_row(row) for row in latest]})
    missing = [workload for system, workload in routine.REQUIRED if not routine.has(section, system, workload)]
    check(not missing, f"these results are missing: {', '.join(missing)}")
    publish.publish({MOVES: section})


def parse_arguments():
    parser = argparse.ArgumentParser(
        prog="./dev bench --moves", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("ringfort", type=os.path.abspath, help="the program, which ./dev supplies")
    add("--baseline", type=os.path.abspath, metavar="PROGRAM", help="an older ringfort, which also loads the data")
    add("--versions", nargs="+", choices=("this", "baseline"), help="the programs to measure (both)")
    add("--only", nargs="*", choices=SCENARIOS, help="none: only load (copy, join, rebuild and leave)")
    add("--clients", nargs="+", choices=("no", "yes"), help="for moves and flush (no yes)")
    add("--size", type=float, metavar="GB", help="the data of each node (0.2, or what --data holds)")
    add("--sweep", type=float, nargs="+", metavar="GB", help="check all moves at these sizes; see above")
    add("--disk", type=int, metavar="MB/S", help="what each node can write; a sync then takes 1 ms (no limit)")
    add("--data", type=pathlib.Path, metavar="DIRECTORY", help="keep the loaded stores here, and use them again")
    add("--port", type=int, help="the first port of a new data set (a free one)")
    add("--option", action="append", default=[], metavar="KEY=VALUE", help="of all nodes (memory-bytes=1gb)")
    add("--rate", type=int, default=500, help="the clients' GETs and SETs per second (500)")
    add("--usual", type=float, default=10, metavar="SECONDS", help="for which the clients first run alone (10)")
    add("--limit", type=float, default=300, metavar="SECONDS", help="of a move or flush, and again of its sequel (300)")
    add("--no-scrub", action="store_true", help="omit the scrub after each move")
    add("--out", type=pathlib.Path, default=ROOT / "build/bench/moves.jsonl", help="the results are appended to it")
    add("--report", action="store_true", help="only print the results in --out")
    add("--publish", action="store_true", help="only copy the latest results in --out into the documents")
    given = parser.parse_args()
    given.versions = given.versions or ["this", "baseline"][: 1 + bool(given.baseline)]
    if "baseline" in given.versions and not given.baseline:
        parser.error("--versions baseline needs --baseline")
    if not all("=" in option for option in given.option):
        parser.error("--option takes KEY=VALUE")
    numbers = given.usual, given.limit, given.size, given.disk, *(given.sweep or ())
    if min(number for number in numbers if number is not None) <= 0:
        parser.error("--size, --sweep, --disk, --usual and --limit must be positive")
    if given.sweep and given.size:
        parser.error("--sweep takes the place of --size")
    if given.only is None:
        given.only = SWEPT if given.sweep else list(SCENARIOS)[:4]
    given.clients = given.clients or (["yes"] if given.sweep else ["no", "yes"])
    return given


def plan(given):
    """Return the program and the first fields of the result for each run."""
    programs = {"this": (RINGFORT, given.ringfort), "baseline": (BASELINE, given.baseline)}
    runs = []
    for name in given.only:
        if name == "copy":
            runs.append((None, {"scenario": name, "clients": False, "system": routine.COPY, "version": "cp"}))
            continue
        for clients in given.clients if SCENARIOS[name].is_move or name == "flush" else ["no"]:
            for system, binary in map(programs.get, given.versions):
                version = run([binary, "--version"]).split()[1]
                runs.append(
                    (binary, {"scenario": name, "clients": clients == "yes", "system": system, "version": version})
                )
    return runs


def run_all(given, directory):
    """Run the scenarios at one size, and return their results."""
    options = {"memory-bytes": "1gb", **dict(option.split("=", 1) for option in given.option)}
    shim = pathlib.Path(given.ringfort).parent / "chaos/libcrash_shim.so"
    check(not given.disk or shim.exists(), f"--disk needs {shim}")
    data_set = DataSet(directory, options, (shim, given.disk) if given.disk else None)
    if data_set.description is None:
        data_set.load(given.baseline or given.ringfort, (given.size or 0.2) * 1e9, given.port)
    size = data_set.description["node_bytes"] / 1e9
    check(given.size is None or math.isclose(given.size, size), f"{directory} has {size} GB per node: choose another")
    runs, rows, began = plan(given), [], time.monotonic()
    for index, (binary, heading) in enumerate(runs):
        heading |= {"origin": results.origin(given.ringfort), "node_gb": size, "rate": given.rate, "disk": given.disk}
        eta = f", about {(time.monotonic() - began) / index * (len(runs) - index) / 60:.1f} min left" if index else ""
        clients = " with clients" if heading["clients"] else ""
        print(f"\n{index + 1} of {len(runs)}: {heading['scenario']}{clients}, {heading['version']}{eta}", flush=True)
        if binary is None:
            record(given, {**heading, **plain_copy(data_set)})
        else:
            rows.append(run_scenario(given, data_set, binary, heading))
    return rows


def sweep(given, directory):
    faults = []
    for given.size in given.sweep:
        for row in run_all(given, directory / f"{given.size}gb"):
            found = harms(row) + ["it has not ended"] * (row["part_done"] < 1)
            faults += [f"{row['scenario']} of {given.size} GB, {row['version']}: {text}" for text in found]
    check(not faults, "\n".join(faults))


def body():
    given = parse_arguments()
    if not given.report and not given.publish:
        given.out.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix="ringfort-moves-") as temporary:
            (sweep if given.sweep else run_all)(given, pathlib.Path(given.data or temporary).resolve())
    lines = given.out.read_text(encoding="utf-8").splitlines() if given.out.exists() else []
    rows = [json.loads(line) for line in lines]
    if given.publish:
        check(rows, f"{given.out} has no results")
        publish_latest([row for row in rows if not row.get("disk") and row["scenario"] != "removal"])
    elif rows:
        print(f"\nAll results in {given.out}:\n")
        print_table(rows)


if __name__ == "__main__":
    main(body)
