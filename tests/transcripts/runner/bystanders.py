"""Checks guarantee 18 with random transcripts: the faults of one node cause no error at the others.

Each script gives one node up to three faults, a few milliseconds after it has begun to commit. Random runs of the
simulator rarely meet that moment. The scripts also have lasting write stalls and one distant node, which it lacks.
A script depends only on its seed. One that fails is printed with its output, and can be saved as a transcript.
"""

import argparse
import os
import pathlib
import random
import re
import subprocess
import sys
import tempfile

SCRIPTS_PER_PROCESS = 50
CONNECTIONS = range(2, 20)  # Of each node.
LAST_WAIT_MS = 15000
# Each has the faulty node as {x}. A line with {other} is repeated for all other nodes, and {y} is one of them.
LASTING_FAULTS = (
    "stall {x}",
    "queue {x} full",
    "free {x} 0",
    "free {x} 400",
    "sync {x} 100",
    "sync {x} 400",
    "read {x} 400",
    "hang {x} 1500",
    "hang {x} 9000",
    "skew {x} 3000",
    "skew {x} -100000",
    "cut {x} {y}",
    "mute {x} {y}",
    "mute {y} {x}",
    "reset {x} {other}",
)
# After these, the node gets no further command.
FINAL_FAULTS = ("kill {x}", "crash {x}", "stop {x}", "pause {x} 300", "pause {x} 5000", "cut {x} {other}")
# The keys of each type have their own first letter, so that no command has an error as its result.
COMMANDS = (
    "get {k}",
    "set {k} 5",
    "incr {k}",
    "del {k}",
    "expire {k} 100",
    "mget {k} {j}",
    "mset {k} 1 {j} 2",
    "set {k} 1 | get {j}",
    "watch {k} | multi | incr {j} | exec",
    "multi | incr {k} | rpush l{j} {v} | exec",
    "multi | incr {k} | mset sa {v} sb {v} sc {v} sd {v} | exec",
    "multi | dbsize | set {k} 1 | exec",
    "set s{k} {v}",
    "get s{k}",
    "append s{k} {v}",
    "getdel s{k}",
    "rpush l{k} {v}",
    "blpop l{k} 0.2",
    "hset h{k} f {v}",
    "hgetall h{k}",
    "zadd z{k} 1 {v}",
    "zunionstore z{j} 2 z{k} z{j}",
    "eval \"return redis.call('incr', KEYS[1])\" 1 {k}",
    "eval \"return #redis.call('keys', 's*')\" 0",
    "keys *",
    "flushdb",
)


def cluster_lines(rng, nodes):
    kind = rng.choice(("", " router")) if len(nodes) > 3 else ""
    lines = [f"nodes {len(nodes)} n=3 r=2 w=2 partitions={rng.choice((1, 4, 8))}{kind}", "hide connections"]
    distant, delay_ms = rng.choice(nodes), rng.choice((1, 1, 5, 20, 50))
    lines += [f"delay {node} {distant} {delay_ms}" for node in nodes if node != distant]
    lines += [f"sync {node} {rng.choice((1, 2, 5, 20))}" for node in nodes]
    lines += [f"spare {node} 20" for node in nodes if rng.random() < 0.5]
    return [*lines, "show milliseconds", f"wait {3000 + rng.randrange(500)}"]


def script(seed):
    """Return the lines of a script, and its faulty node."""
    rng = random.Random(seed)
    nodes = [f"n{number + 1}" for number in range(rng.choice((3, 3, 4, 5, 6)))]
    faulty, keys, value = rng.choice(nodes), "abc"[: rng.randint(1, 3)], rng.choice(("v", "v", "v~9000", "v~200000"))
    others = [node for node in nodes if node != faulty]
    connections = {node: list(CONNECTIONS) for node in nodes}
    lines = cluster_lines(rng, nodes)

    def send(among, count, waits_ms):
        for node in rng.choices(among, k=count):
            if connections[node]:
                command = rng.choice(COMMANDS).format(k=rng.choice(keys), j=rng.choice(keys), v=value)
                lines.append(f"{node}:{connections[node].pop(0)} {command} &")
                lines.append(f"wait {rng.randint(1, rng.choice(waits_ms))}")

    faults = rng.sample(LASTING_FAULTS, rng.randint(0, 2)) + [rng.choice(LASTING_FAULTS + FINAL_FAULTS)]
    for fault in faults:
        send(nodes, rng.randint(0, 4), (10, 600))
        send([faulty], rng.randint(0, 2), (5, 25))
        peer = rng.choice(others)
        lines += dict.fromkeys(fault.format(x=faulty, y=peer, other=other) for other in others)
    send(others if faults[-1] in FINAL_FAULTS else nodes, rng.randint(2, 20), (10, 100, 600))
    return [*lines, f"wait {LAST_WAIT_MS}"], faulty


def problems(output, faulty):
    """Return a line for each error, and for each command without all its replies, at the other nodes."""
    found, awaited = [], {}
    for match in re.finditer(r"(?m)^\[ *\d+\] (n\d)(:\d+) ([<>]) (.*)", output):
        node, connection, direction, text = match.groups()
        if node == faulty:
            continue
        if direction == "<":
            awaited[node + connection] = text.count(" | ") + 1
            continue
        awaited[node + connection] -= 1
        if re.match(r"-[A-Z]|\(closed", text):
            found.append(match[0])
    return found + [f"{name} has no reply" for name, count in awaited.items() if count > 0]


def failures(program, seeds, directory):
    """Run the scripts of these seeds, and print those that fail. Return their number."""
    scripts = {directory / f"{seed}.txt": script(seed) for seed in seeds}
    for path, (lines, _) in scripts.items():
        path.write_text("\n".join([*lines, "----", ""]))
    subprocess.run([program, *scripts], env={**os.environ, "UPDATE": "1"}, stdout=subprocess.DEVNULL, check=True)
    count = 0
    for path, (_, faulty) in scripts.items():
        text = path.read_text(errors="replace")
        path.unlink()
        if found := problems(text, faulty):
            print(f"{text}FAILED seed {path.stem}, with faults of {faulty}: {found[0]}", flush=True)
            count += 1
    return count


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the runner of transcripts")
    parser.add_argument("--seed", type=int, default=1, help="the first seed (default: %(default)s)")
    parser.add_argument("--count", type=int, default=50, help="the number of scripts (default: %(default)s)")
    given = parser.parse_args()
    seeds, failed = range(given.seed, given.seed + given.count), 0
    with tempfile.TemporaryDirectory() as directory:
        for start in range(0, given.count, SCRIPTS_PER_PROCESS):
            end = min(start + SCRIPTS_PER_PROCESS, given.count)
            failed += failures(given.program, seeds[start:end], pathlib.Path(directory))
            print(f"{end} scripts, {failed} failed", flush=True)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
