"""Tests /metrics, the alerting rules, the Grafana dashboard, and the parts of SLOWLOG durations.

    python3 -m tests.e2e.cluster.metrics RINGFORT STALL_LIBRARY

Four nodes with N = 3 run with tests/bench/stall.c, so that all their disks can be stalled.
"""

import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import time
import urllib.request

import redis
import yaml

from chaos.support.checks import Failed, check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text, run
from chaos.support.resp import encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

ROOT = pathlib.Path(__file__).resolve().parents[3]
RULES = ROOT / "packaging/prometheus/alerts.yml"
DASHBOARD = ROOT / "packaging/grafana/ringfort.json"
FAULT_S = 0.2
PHASES = ["queue", "replica", "disk", "execution"]


class StallableCluster(Cluster):
    """A cluster whose fsyncs block while the file `stall_file` exists."""

    def __init__(self, binary, library):
        super().__init__(binary, 4, {"partitions": 16})
        self.stall_file = pathlib.Path(self.root, "stall")
        first = re.findall(r"=> (\S*libasan\.so\S*)", run(["ldd", binary]))  # libasan must be preloaded first.
        self.preload = ["env", f"RINGFORT_STALL_FILE={self.stall_file}", f"LD_PRELOAD={' '.join([*first, library])}"]

    def command(self):
        return [*self.preload, *super().command()]


@contextlib.contextmanager
def stalled_disks(cluster):
    cluster.stall_file.touch()
    try:
        yield
    finally:
        cluster.stall_file.unlink()


@contextlib.contextmanager
def frozen(*nodes):
    for node in nodes:
        node.pause()
    try:
        yield
    finally:
        for node in nodes:
            node.resume()


def page(node):
    with urllib.request.urlopen(f"http://127.0.0.1:{node.port + 2000}/metrics", timeout=60) as answer:
        return answer.read().decode()


def samples(node):
    """Return the values by series, without the prefix ringfort_."""
    lines = [line.rsplit(" ", 1) for line in page(node).splitlines() if not line.startswith("#")]
    check_equal(len(dict(lines)), len(lines), "distinct series")
    return {series.removeprefix("ringfort_"): float(value) for series, value in lines}


def wait_for(node, expected):
    """Wait until each series has its expected value, or satisfies its predicate."""

    def differences():
        found = samples(node)
        return {
            series: found.get(series)
            for series, wanted in expected.items()
            if series not in found or not (wanted(found[series]) if callable(wanted) else found[series] == wanted)
        }

    wait_until(lambda: not differences(), lambda: f"{node.name} reports other values than {differences()}")


def positive(value):
    return value > 0


def wait_healthy(cluster):
    for node in cluster.nodes:
        wait_for(node, {"ready": 1, "partitions_under_replicated": 0, "partitions_unavailable": 0})


def insist(node, *command):
    """Repeat an idempotent command until it succeeds."""
    with node.connect(60) as connection:
        wait_until(lambda: connection.call(*command) in ("OK", 0, 1), f"{command} succeeds")


def keys_without(node, member):
    """Yield unused keys that share one hash tag, and of which `member` is not a replica."""
    tags = (f"{{{i}}}" for i in itertools.count())

    def find_tag():
        for tag in itertools.islice(tags, 20):
            with node.connect(60) as connection, contextlib.suppress(Failed):  # RF.EXPLAIN can time out.
                if member.name not in connection.explain(tag):
                    return tag
        return None

    tag = wait_until(find_tag, f"a key without a replica on {member.name}")
    yield from (f"{tag}{i}" for i in itertools.count())


# --- /metrics


def figures_follow_the_workload(cluster):
    wait_healthy(cluster)
    for i in range(20):
        insist(cluster[0], "SET", f"k{i}", "v", *(["EX", 10000] if i < 5 else []))
    insist(cluster[0], "HSET", "h", "f", "v")
    before = samples(cluster[0])
    with cluster[0].connect(60) as connection:
        connection.pipeline(
            [("GET", "k0"), ("MULTI",), ("GET", "k0"), ("GET", "k1"), ("EXEC",), ("NOSUCH",), ("RF.ACTIVITY",)]
        )
    wait_for(
        cluster[0],
        {
            **{
                series: before[series] + 1
                for series in (
                    'request_duration_seconds_count{class="read"}',
                    'request_duration_seconds_count{class="transaction"}',
                    'request_errors_total{kind="other"}',
                )
            },
            'request_duration_seconds_bucket{class="write",le="+Inf"}': lambda count: count >= 21,
            'request_phase_seconds_total{phase="replica"}': positive,
            'transactions_total{result="committed"}': positive,
            'peer_round_trip_seconds_count{kind="ping"}': positive,
            'peer_round_trip_seconds_count{kind="write"}': positive,
            'member_round_trip_seconds{member="n2"}': positive,
            "fsync_duration_seconds_sum": positive,
            "disk_used_bytes": positive,
            "disk_free_bytes": positive,
        },
    )

    def total(series):
        return sum(samples(node).get(series, 0) for node in cluster.nodes)

    wait_until(lambda: total('keys{db="0"}') == 3 * 21, "each key counts on three nodes")
    wait_until(lambda: total('keys_expiring{db="0"}') == 3 * 5, "each key with a TTL counts on three nodes")


def promtool_accepts_the_page(cluster):
    text = page(cluster[0])
    check_equal(run(["promtool", "check", "metrics"], input=text), "", "the findings of promtool")
    types = dict(re.findall(r"^# TYPE (\S+) (\S+)$", text, re.MULTILINE))
    for name in set(re.findall(r"^\w+", text, re.MULTILINE)) - set(types):
        check_equal(types.get(name.rsplit("_", 1)[0]), "histogram", f"the type of {name}")


def unknown_series(expression, text):
    """Return the selectors of an expression whose metric or literal label values are not on the page."""
    unknown = []
    for name, matchers in re.findall(r"\b((?:ringfort|process)_\w+)(?:\{([^}]*)\})?", expression):
        series = re.findall(rf"^{name}[{{ ].*$", text, re.MULTILINE)
        wanted = [
            f'{label}="{value}"'
            for label, values in re.findall(r'(\w+)(?:=~|!=|=)"([^"$]*)"', matchers)
            for value in values.split("|")
        ]
        if not series and re.search(rf"^# HELP {name} .* Absent ", text, re.MULTILINE):
            continue
        if not series or not all(any(re.search(pattern, line) for line in series) for pattern in wanted):
            unknown.append(f"{name}{{{matchers}}}")
    return unknown


def rules_and_dashboard_name_existing_series(cluster):
    text = page(cluster[0])
    rules = yaml.safe_load(RULES.read_text())["groups"][0]["rules"]
    dashboard = json.loads(DASHBOARD.read_text())
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]
    variables = [variable["query"] for variable in dashboard["templating"]["list"]]
    for expression in [*(rule["expr"] for rule in rules), *queries, *variables]:
        check_equal(unknown_series(expression, text), [], f"unknown series in {expression}")
    for wrong in ("ringfort_read", 'ringfort_alert{kind=~"corruption|nothing"}'):
        check(unknown_series(wrong, text), f"{wrong} is not reported")

    # promtool parses the dashboard's queries as recording rules.
    records = [
        {"record": f"query{i}", "expr": query.replace("$__rate_interval", "1m")} for i, query in enumerate(queries)
    ]
    path = pathlib.Path(cluster.root, "queries.yml")
    path.write_text(json.dumps({"groups": [{"name": "dashboard", "rules": records}]}))
    run(["promtool", "check", "rules", path])

    tests = RULES.with_name("alerts_test.yml").read_text()
    for rule in rules:
        document, anchor = rule["annotations"]["runbook"].split("#")
        check_equal(anchor, rule["alert"].lower(), "the anchor of the runbook entry")
        check(f"\n## {rule['alert']}\n" in (ROOT / document).read_text(), f"{rule['alert']} has no runbook entry")
        check(f"alertname: {rule['alert']}\n" in tests, f"{rule['alert']} has no unit test")


# --- SLOWLOG


def logged_parts(node, key):
    """Return the parts, in seconds, of the newest entry for each command on `key`."""
    parts = {}
    with node.connect(60) as connection:
        for entry in reversed(connection.call("SLOWLOG", "GET", -1)):
            check_equal(len(entry), 6, "elements of an entry")
            if key.encode() in entry[3]:
                name, *words = entry[5].decode().split()
                times = {word.split("_us=")[0]: int(word.split("=")[1]) for word in words}
                check_equal((name, list(times)), ("app", PHASES), "the client's name and the parts")
                check(abs(sum(times.values()) - entry[2]) <= 10, f"the parts do not add up: {entry}")
                parts[entry[3][0].decode()] = {phase: us / 1e6 for phase, us in times.items()}
    return parts


def check_blame(keys, fault, cases):
    """Run all cases at once during a fault, and check the part that dominates each entry.

    A case is (node, commands with KEY for a new key, {command name: part}). On a busy machine another part can be
    longer, so the cases that have not yet shown their part are repeated."""
    seen = []

    def attempt():
        runs = [(case, next(keys), case[0].connect(60)) for case in cases]
        for _, _, connection in runs:
            connection.call("CLIENT", "SETNAME", "app")
        with fault():
            for (_, commands, _), key, connection in runs:
                connection.send(
                    b"".join(encode(*(key if word == "KEY" else word for word in line)) for line in commands)
                )
            time.sleep(FAULT_S)
        seen.clear()
        for case, key, connection in runs:
            node, commands, blamed = case
            with connection:
                for _ in commands:
                    connection.read()
            parts = logged_parts(node, key)
            if all(
                name in parts and parts[name][part] > max(FAULT_S / 2, 0.6 * sum(parts[name].values()))
                for name, part in blamed.items()
            ):
                cases.remove(case)
            else:
                seen.append((node.name, blamed, parts))
        return not cases

    wait_until(attempt, lambda: f"the right parts dominate: {seen}")


def write_cases(cluster, part):
    """Return plain writes and transactions through n1, a replica, and n4, which is none."""
    return [
        (node, commands, {name: part})
        for node in (cluster[0], cluster[3])
        for name, commands in (
            ("SET", [("SET", "KEY", "v")]),
            ("INCR", [("INCR", "KEY")]),
            ("HSET", [("MULTI",), ("HSET", "KEY", "f", "v"), ("EXPIRE", "KEY", 100), ("EXEC",)]),
            ("EVAL", [("EVAL", "return redis.call('RPUSH', KEYS[1], 1)", 1, "KEY")]),
        )
    ]


def slowlog_blames_a_slow_disk(cluster, keys):
    behind_a_write = (cluster[0], [("SET", "KEY", "v"), ("WATCH", "KEY")], {"SET": "disk", "WATCH": "queue"})
    check_blame(keys, lambda: stalled_disks(cluster), [*write_cases(cluster, "disk"), behind_a_write])
    wait_for(cluster[0], {'request_phase_seconds_total{phase="disk"}': lambda seconds: seconds > FAULT_S / 2})

    def has_slow_fsync():
        # A stall can catch the sync of another file instead of the log's, so each attempt has its own.
        check_blame(keys, lambda: stalled_disks(cluster), [(cluster[0], [("SET", "KEY", "v")], {"SET": "disk"})])
        found = samples(cluster[0])
        return found['fsync_duration_seconds_bucket{le="0.05"}'] < found["fsync_duration_seconds_count"]

    wait_until(has_slow_fsync, "the histogram shows the slow fsync")


def slowlog_blames_paused_replicas(cluster, keys):
    reads = [(node, [("GET", "KEY")], {"GET": "replica"}) for node in (cluster[0], cluster[3])]
    check_blame(keys, lambda: frozen(cluster[1], cluster[2]), [*write_cases(cluster, "replica"), *reads])


def slowlog_blames_a_busy_script(cluster, keys):
    loop = "for i = 1, 1e7 do end return redis.call('INCR', KEYS[1])"
    key = next(keys)

    def attempt():
        with cluster[0].connect(60) as connection:
            connection.pipeline([("CLIENT", "SETNAME", "app"), ("EVAL", loop, 1, key)])
        parts = logged_parts(cluster[0], key).get("EVAL")
        return parts and max(parts, key=parts.get) == "execution"

    wait_until(attempt, "execution dominates the entry of a script")


def redis_py_parses_the_entries(cluster, _):
    with redis.Redis(port=cluster[0].port) as client:
        check(any(entry["command"].startswith(b"EVAL ") for entry in client.slowlog_get(-1)), "redis-py finds no EVAL")


# --- Partitions


def partitions_reflect_frozen_nodes(cluster):
    wait_healthy(cluster)
    held = samples(cluster[3])["partitions_local"]
    with frozen(cluster[3]):
        wait_for(cluster[0], {"partitions_under_replicated": held, "partitions_unavailable": 0})
        with frozen(cluster[2]):
            wait_for(cluster[0], {"partitions_under_replicated": 16, "partitions_unavailable": positive})
    wait_healthy(cluster)


def partitions_reflect_a_dead_and_then_rebuilding_node(cluster):
    victim = cluster[3]
    held = samples(victim)["partitions_local"]
    backlog = 'repair_backlog_writes{replica="peers"}'
    victim.kill()
    for _, key in zip(range(10), keys_without(cluster[0], cluster[1])):  # n1, n3 and n4 are their replicas.
        insist(cluster[0], "SET", key, "v")
    wait_for(
        cluster[0],
        {"partitions_under_replicated": held, "partitions_unavailable": 0, backlog: lambda writes: writes >= 10},
    )

    # With n2 and n3 frozen, n4 cannot finish its rebuild. It is live, but must not count as a replica.
    shutil.rmtree(os.path.join(victim.directory, "store"))
    with frozen(cluster[1], cluster[2]):
        victim.start()
        wait_for(
            cluster[0],
            {
                'member_state{member="n4",state="rebuilding"}': 1,
                "partitions_under_replicated": 16,
                "partitions_unavailable": 16,
            },
        )
        wait_for(victim, {"rebuilding": 1, 'vnodes{state="data_loss"}': held, "partitions_unavailable": 16})
    wait_healthy(cluster)
    wait_for(cluster[0], {backlog: 0})
    wait_for(victim, {'transfer_bytes_total{direction="received"}': positive})


# --- Long steps


def a_long_step_is_counted_and_logged_with_its_cause(cluster):
    node = cluster[0]
    histogram = "event_loop_step_duration_seconds"

    def pause_during_script():
        with node.connect(60) as connection:
            connection.send(encode("EVAL", "for i = 1, 3e7 do end", 0))
            time.sleep(0.02)
            with frozen(node):
                time.sleep(FAULT_S)
            connection.read()
        return re.search(r"long step: .* ms for command eval", read_text(node.log))

    def is_counted():
        found = samples(node)
        return 0 < found[histogram + '_bucket{le="0.025"}'] < found[histogram + "_count"]

    wait_until(pause_during_script, "the log names the script")
    wait_until(is_counted, "the histogram has short and long steps")


def body():
    given = arguments("stall")
    with StallableCluster(given.ringfort, given.stall) as cluster:
        run_steps(
            [figures_follow_the_workload, promtool_accepts_the_page, rules_and_dashboard_name_existing_series], cluster
        )
        run_steps(
            [
                slowlog_blames_a_slow_disk,
                slowlog_blames_paused_replicas,
                slowlog_blames_a_busy_script,
                redis_py_parses_the_entries,
            ],
            cluster,
            keys_without(cluster[0], cluster[3]),
        )
        run_steps([partitions_reflect_frozen_nodes, partitions_reflect_a_dead_and_then_rebuilding_node], cluster)
    # At this level, the limit on the rate of these lines hides none of them.
    with Cluster(given.ringfort, 1, {"log-level": "debug"}) as cluster:
        run_steps([a_long_step_is_counted_and_logged_with_its_cause], cluster)


if __name__ == "__main__":
    main(body)
