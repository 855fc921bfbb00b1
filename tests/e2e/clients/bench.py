"""Checks `ringfort bench` against redis-server, whose statistics show what was really sent."""

import csv
import json
import os
import re
import subprocess
import tempfile
import time

from chaos.support.checks import check, check_equal
from chaos.support.processes import END_WITH_PARENT, exit_of, start_redis, stop
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps


def start(binary, port, *flags, **more):
    return subprocess.Popen(
        [
            *END_WITH_PARENT,
            binary,
            "bench",
            "-p",
            str(port),
            "--json",
            "--quiet",
            "--timeout",
            "120",
            "--connections",
            "4",
            "--keys",
            "100",
            *map(str, flags),
        ],
        stdout=subprocess.PIPE,
        **more,
    )


def results_of(process, status=0):
    output = process.communicate(timeout=200)[0]
    check_equal(process.returncode, status, f"exit status, with the output {output}")
    return json.loads(output)


def calls(redis, command):
    found = re.match(r"calls=(\d+)", redis.info("commandstats").get(f"cmdstat_{command}", ""))
    return int(found[1]) if found else 0


def the_report_counts_what_the_server_received(binary, port, redis):
    redis.call("SET", "000000000001", "user data")
    results = results_of(
        start(
            binary,
            port,
            "--preload",
            "--requests",
            1001,
            "--reads",
            80,
            "--pipeline",
            7,
            "--distribution",
            "zipf",
            "--nodes",
            f"127.0.0.1:{port},localhost:{port}",
        )
    )
    reads, writes = (results["latency_ms"][name]["requests"] for name in ("get", "set"))
    check_equal((results["requests"], results["misses"], reads + writes), (1001, 0, 1001), "counts")
    check_equal((calls(redis, "get"), calls(redis, "set")), (reads, 1 + 100 + writes), "commands at the server")
    check(700 < reads < 900, f"{reads} reads are about 80 %")
    check_equal(len(redis.call("KEYS", "ringfort-bench:*")), 100, "preloaded keys")
    results_of(start(binary, port, "--requests", 8, "--value-size", 3000000, "--reads", 0, "--cleanup"))
    check_equal(redis.call("KEYS", "*"), [b"000000000001"], "keys after the cleanup")
    check_equal(redis.call("GET", "000000000001"), b"user data", "a key without the prefix")


def an_open_loop_charges_a_stall_to_every_request_that_was_due(binary, port, _):
    # Request i is due after i ms, but cannot end before 10 * (i + 1) ms. A closed loop would report 10 ms.
    results = results_of(
        start(binary, port, "--connections", 1, "--rate", 1000, "--duration", 0.05, "--command", "DEBUG SLEEP 0.01")
    )
    check_equal(results["requests"], 50, "requests")
    check(results["latency_ms"]["all"]["p50"] > 200, f"the median includes the wait: {results}")
    results = results_of(start(binary, port, "--rate", 100, "--requests", 31))
    check(results["seconds"] >= 0.3, f"no request is sent early: {results}")


def errors_are_counted_by_kind(binary, port, redis):
    redis.call("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+get")
    results = results_of(
        start(binary, port, "--user", "reader", "--requests", 200, env={**os.environ, "RINGFORT_PASSWORD": "secret"}), 1
    )
    check_equal(list(results["errors"]), ["NOPERM"], "kinds of errors")
    check_equal(
        results["errors"]["NOPERM"]["count"] + results["latency_ms"]["get"]["requests"], 200, "writes and reads"
    )


def the_run_ends_when_all_connections_are_lost(binary, port, redis):
    process = start(binary, port, "--rate", 100, "--duration", 600, "--command", "ECHO __key__")
    wait_until(lambda: calls(redis, "echo"), "the run has started")
    redis.call("CLIENT", "KILL", "TYPE", "normal")
    check_equal(list(results_of(process, 1)["errors"]), ["disconnected"], "kinds of errors")


def the_log_has_a_line_for_each_request(binary, port, redis):
    def logged(status, *flags, **more):
        with tempfile.NamedTemporaryFile("r") as log:
            results = results_of(start(binary, port, "--latency-log", log.name, *flags, **more), status)
            return results, list(csv.DictReader(log))

    began = time.time()
    results, rows = logged(0, "--rate", 1000, "--requests", 50, "--preload", "--cleanup")
    due = sorted(float(row["due_s"]) for row in rows)
    check_equal([round((at - due[0]) * 1000) for at in due], list(range(50)), "the schedule in ms")
    check(began <= due[0] <= time.time(), f"{due[0]} is Unix time")
    check(
        abs(max(float(row["latency_ms"]) for row in rows) - results["latency_ms"]["all"]["max"]) < 0.002, "the maximum"
    )
    redis.call("ACL", "SETUSER", "getter", "on", ">secret", "~*", "+get")
    _, rows = logged(1, "--user", "getter", "--requests", 100, env={**os.environ, "RINGFORT_PASSWORD": "secret"})
    check_equal({(row["operation"], row["outcome"]) for row in rows}, {("get", "ok"), ("set", "NOPERM")}, "outcomes")
    _, rows = logged(1, "--requests", 4, "--timeout", 2, "--command", "BLPOP __key__ 0")
    check_equal([row["outcome"] for row in rows], ["timeout"] * 4, "requests without a reply")
    _, rows = logged(1, "--rate", 10000, "--duration", 0.1, "--timeout", 2, "--command", "BLPOP __key__ 0.1")
    check_equal((len(rows), "unsent" in {row["outcome"] for row in rows}), (1000, True), "requests at too high a rate")
    results_of(start(binary, port, "--requests", 1, "--latency-log", "/dev/full", stderr=subprocess.DEVNULL), 1)


def bad_usage_is_explained(binary, *_):
    for flags, message in (
        (["--prefix", ""], "must not be empty"),
        (["--reads", "101"], "from 0 to 100"),
        (["--rates", "1"], "did you mean --rate?"),
        (["--nodes", "a"], "HOST:PORT"),
    ):
        status, output = exit_of([binary, "bench", *flags])
        check(status == 2 and message in output, f"{flags}: status {status}, {output}")


def body():
    with tempfile.TemporaryDirectory() as directory:
        server, port = start_redis(directory, "--enable-debug-command", "yes")
        try:
            with Connection(port, 60) as redis:
                run_steps(
                    [
                        the_report_counts_what_the_server_received,
                        an_open_loop_charges_a_stall_to_every_request_that_was_due,
                        errors_are_counted_by_kind,
                        the_run_ends_when_all_connections_are_lost,
                        the_log_has_a_line_for_each_request,
                        bad_usage_is_explained,
                    ],
                    arguments().ringfort,
                    port,
                    redis,
                )
        finally:
            stop(server)


if __name__ == "__main__":
    main(body)
