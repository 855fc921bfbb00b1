"""Measures what a second region costs: latency, round trips and bytes on the WAN.

Two demos run side by side: three nodes in one region, and three in each of two regions. One client sends SET to a
`quorum` database of each in turn, so both see the same disk and the same load. All nodes share this machine, so the
figure for two regions includes the work of the other region's nodes. The exit status is 1 if a target is missed.
"""

import argparse
import concurrent.futures
import contextlib
import os
import statistics
import time

from chaos.support.checks import check, check_equal
from chaos.support.resp import Connection, Error
from tests.bench.systems import Ringfort, wait_quiet
from tests.support.cases import main

LATENCY_TARGET = 1.2
REPORTS_TARGET = 0.25
REGIONAL_DATABASE = 1
VALUE = "v" * 100
PAUSE_S = 0.005  # Between two requests of the client that measures the latency.
WRITES_PER_SECOND = 1000
WRITERS_PER_NODE = 4
TRIES = 5
# The name, the documented round trips, and the commands. x, y and z stand for new keys.
LINEARIZABLE = [
    ("GET", 1, ["GET x"]),
    ("SET", 2, ["SET x 1"]),
    ("INCR", 2, ["INCR x"]),
    ("HSET", 2, ["HSET x f 1"]),
    ("MULTI that writes two keys", 2, ["MULTI", "INCR x", "INCR y", "EXEC"]),
    ("MULTI that also reads a key", 3, ["MULTI", "INCR x", "INCR y", "GET z", "EXEC"]),
]


@contextlib.contextmanager
def regional_client(port):
    with Connection(port, 60) as client:
        check_equal(client.call("SELECT", REGIONAL_DATABASE), "OK", "SELECT")
        yield client


def timed_ms(client, *commands):
    start = time.perf_counter()
    reply = client.pipeline(commands)[-1]
    check(not isinstance(reply, Error), f"{commands[-1][0]} failed: {reply}")
    return (time.perf_counter() - start) * 1000


def measure_latency(one, two, requests):
    """Print the latencies of SET, and return the ratio of the medians."""
    times = [], []
    with regional_client(one.ports[0]) as first, regional_client(two.ports[0]) as second:
        for number in range(requests):
            for client, own in zip((first, second), times):
                own.append(timed_ms(client, ("SET", f"latency:{number}", VALUE)))
                time.sleep(PAUSE_S)
    for name, own in zip(("one region", "two regions"), times):
        print(
            f"SET in {name + ':':12} median {statistics.median(own):6.2f} ms, "
            f"p99 {statistics.quantiles(own, n=100)[-1]:6.2f} ms"
        )
    return statistics.median(times[1]) / statistics.median(times[0])


def measure_round_trips(system, round_trip_ms):
    """Print the round trips of linearizable commands, and return the names of those that need too many."""
    slow = []
    print(f"\n{'linearizable command':30}{'fastest ms':>11}{'round trips':>13}{'documented':>12}")
    with Connection(system.ports[0], 60) as client:
        for name, documented, lines in LINEARIZABLE:
            fastest = min(
                timed_ms(
                    client,
                    *(
                        [f"{word}:{name}:{number}" if word in "xyz" else word for word in line.split()]
                        for line in lines
                    ),
                )
                for number in range(TRIES)
            )
            print(f"{name:30}{fastest:11.0f}{fastest / round_trip_ms:13.1f}{documented:12}", flush=True)
            slow += [name] * (fastest / round_trip_ms >= documented + 1)
    return slow


def wan_bytes(system):
    """Return the bytes that all nodes have sent to other regions, and the part that was reports."""
    sent = reports = 0
    for port in system.ports:
        with Connection(port) as client:
            info = client.info()
        regions = [
            dict(field.split("=") for field in text.split(","))
            for name, text in info.items()
            if name.removeprefix("region").isdigit()
        ]
        sent += sum(int(region["bytes_sent"]) for region in regions if region["name"] != info["region"])
        reports += sum(int(region["report_bytes_sent"]) for region in regions if region["name"] != info["region"])
    return sent, reports


def write_at_rate(system, seconds):
    """Write through all nodes, at WRITES_PER_SECOND in total. Return the number of writes."""
    ports = system.ports * WRITERS_PER_NODE
    rate = WRITES_PER_SECOND / len(ports)
    start = time.monotonic()

    def write(writer, port):
        with regional_client(port) as client:
            for number in range(int(rate * seconds)):
                time.sleep(max(0, start + (number + writer / len(ports)) / rate - time.monotonic()))
                check_equal(client.call("SET", f"rate:{writer}:{start}:{number}", VALUE), "OK", "SET")
        return int(rate * seconds)

    with concurrent.futures.ThreadPoolExecutor(len(ports)) as pool:
        return sum(pool.map(write, range(len(ports)), ports))


def measure_reports(system, seconds):
    """Print the WAN bytes under a steady load, and return the share of the version vector reports."""
    write_at_rate(system, seconds / 2)  # The vectors grow until every replica has coordinated a write.
    before, start = wan_bytes(system), time.monotonic()
    writes = write_at_rate(system, seconds)
    took = time.monotonic() - start
    sent, reports = (now - then for now, then in zip(wan_bytes(system), before))
    print(
        f"\n{writes / took:.0f} writes per second send {sent / took / 1000:.0f} kB/s over the WAN: "
        f"{(sent - reports) / writes:.0f} bytes per write, and {reports / took / 1000:.0f} kB/s of reports"
    )
    check(writes / took > 0.9 * WRITES_PER_SECOND, f"this machine does not reach {WRITES_PER_SECOND} writes per second")
    return reports / sent


def body():
    parser = argparse.ArgumentParser(prog="./dev bench --regions", description=__doc__)
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--round-trip-ms", type=int, default=100, help="between the regions (100)")
    parser.add_argument("--requests", type=int, default=1000, help="to measure the latency (1000)")
    parser.add_argument("--seconds", type=float, default=30, help="to measure the bytes (30)")
    given = parser.parse_args()
    if given.round_trip_ms < 20 or given.requests < 2 or given.seconds < 0.1:
        parser.error("--round-trip-ms must be at least 20, --requests at least 2, and --seconds at least 0.1")
    with contextlib.closing(Ringfort(given.ringfort, {"regions": 2, "round-trip-ms": given.round_trip_ms}, 6)) as two:
        with contextlib.closing(Ringfort(given.ringfort, {f"db.{REGIONAL_DATABASE}.consistency": "quorum"})) as one:
            wait_quiet(two, 5)
            ratio = measure_latency(one, two, given.requests)
        print(
            f"A regional SET at a round trip of {given.round_trip_ms} ms takes {ratio:.2f} times as long "
            f"(target: at most {LATENCY_TARGET})",
            flush=True,
        )
        slow = measure_round_trips(two, given.round_trip_ms)
        share = measure_reports(two, given.seconds)
        print(f"Reports are {share:.0%} of the WAN bytes (target: at most {REPORTS_TARGET:.0%})")
    missed = slow + ["regional SET"] * (ratio > LATENCY_TARGET) + ["reports"] * (share > REPORTS_TARGET)
    check(not missed, f"missed targets: {', '.join(missed)}")


if __name__ == "__main__":
    main(body)
