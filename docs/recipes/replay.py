"""Replaying events in order while clocks are wrong: the position in a stream orders them, and no timestamp does."""

import time

from client import run, unique

CLOCK_ERRORS_S = [3600, 0, -3600]  # The clocks of three writers.


def record(client, log, step, clock_error_s):
    client.once("XADD", log, "*", "step", step, "time", time.time() + clock_error_s)


def replay(client, log):
    """Yield the events in the order of their commits. A reader can resume from the last id that it has seen."""
    start = "-"
    while page := client.call("XRANGE", log, start, "+", "COUNT", 4):
        for event_id, fields in page:
            yield dict(zip(fields[::2], fields[1::2]))
            start = f"({event_id}"


def main(client):
    log = unique("events")
    for step in range(9):
        record(client, log, step, CLOCK_ERRORS_S[step % 3])
    events = list(replay(client, log))
    return {
        "by position": [int(event["step"]) for event in events],
        "by timestamp": [int(event["step"]) for event in sorted(events, key=lambda event: float(event["time"]))],
    }


if __name__ == "__main__":
    run(main)
