#!/usr/bin/env python3
"""Runs the randomised models with new seeds, on all cores, and gives each about the same time.

The exhaustive models need no campaign: `./dev test --all` explores all their states. The exit status is 1 if a seed fails.
"""

import argparse
import concurrent.futures
import os
import pathlib
import random
import re
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
BATCH_S = 3  # A model's batches of seeds grow until they take this long.


class Model:
    def __init__(self, path, seed):
        self.path, self.next_seed = path, seed
        self.batch, self.passed, self.failed, self.seconds, self.is_running = 4, 0, 0, 0.0, False

    def run_batch(self):
        """Run the next seeds, and return the lines that report failures."""
        command = [f"model/{self.path.name}", str(self.batch), str(self.next_seed)]
        began = time.monotonic()
        result = subprocess.run([sys.executable, "-B", *command], cwd=HERE.parent, capture_output=True, text=True)
        took = time.monotonic() - began
        totals = re.search(r"^(\d+) passed, (\d+) failed$", result.stdout, re.MULTILINE)
        self.passed += int(totals[1]) if totals else 0
        self.seconds += took
        self.next_seed += self.batch
        self.batch *= 2 if took < BATCH_S / 2 else 1
        if totals and result.returncode == 0:
            return []
        self.failed += max(int(totals[2]) if totals else 0, 1)
        return [f"FAILED {' '.join(command)}", *(f"  {line}" for line in (result.stdout + result.stderr).splitlines())]


def randomised_models():
    """Return the programs that have the command line of seeds.py."""
    return [
        path
        for path in sorted(HERE.glob("*.py"))
        if path.stem != "campaign" and re.search(r"\bseeds\.(main|go)\(", path.read_text())
    ]


def main():
    parser = argparse.ArgumentParser(prog="./dev models", description=__doc__)
    parser.add_argument("--minutes", type=float, default=2, help="default: %(default)s")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30), help="the first seed of each model")
    given = parser.parse_args()
    models = [Model(path, given.seed) for path in randomised_models()]
    until, printed, running = time.monotonic() + 60 * given.minutes, time.monotonic(), {}
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        while True:
            due = [
                model for model in models if not model.is_running and (time.monotonic() < until or model.seconds == 0)
            ]
            for model in sorted(due, key=lambda model: model.seconds)[: os.cpu_count() - len(running)]:
                model.is_running = True
                running[pool.submit(model.run_batch)] = model
            if not running:
                break
            for future in concurrent.futures.wait(running, return_when=concurrent.futures.FIRST_COMPLETED).done:
                running.pop(future).is_running = False
                print("".join(f"{line}\n" for line in future.result()), end="", flush=True)
            if time.monotonic() > printed + 10:
                printed = time.monotonic()
                print(
                    f"{max(until - printed, 0):.0f} s left: {sum(model.passed for model in models)} seeds", flush=True
                )
    for model in models:
        print(f"{model.path.stem:24} {model.passed:9} passed, {model.failed} failed")
    print(f"COUNT model_seeds {sum(model.passed + model.failed for model in models)}")
    return 1 if any(model.failed for model in models) else 0


if __name__ == "__main__":
    sys.exit(main())
