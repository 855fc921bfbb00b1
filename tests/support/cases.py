"""The main program of a test script, and its cases.

A case is a function. A script passes its cases to run_cases if they are independent, and to run_steps if each builds on
the state that the earlier ones have left:

    def body():
        with Cluster(arguments().ringfort) as cluster:
            run_cases([keys_are_binary_safe, bad_requests_change_nothing], cluster)
            run_steps([a_node_misses_writes, the_node_catches_up], cluster)

    if __name__ == "__main__":
        main(body)

`./dev test FILE::CASE` sets the variable RINGFORT_CASE. The script then runs the steps before that case, and the case itself.
"""

import argparse
import os
import random
import signal
import sys
import time
import traceback

from chaos.support.checks import Finished

SELECTION = "RINGFORT_CASE"


class Progress:
    """What the cases of this process have done so far."""

    def __init__(self):
        self.selected = os.environ.get(SELECTION)
        self.failures = []  # One line for each failure.
        self.spoiled = []  # The clusters, or other first arguments, on which a step has failed.

    def attempt(self, case, given):
        """Run one case, print its result, and return whether it has passed."""
        os.environ.pop(SELECTION, None)  # The selection is not meant for a script that the case starts.
        begin = time.monotonic()
        try:
            case(*given)
        except Exception as problem:
            traceback.print_exc(file=sys.stdout)
            for argument in given:
                if hasattr(argument, "print_logs"):
                    argument.print_logs()
            print(f"not ok {case.__name__} ({time.monotonic() - begin:.1f} s)", flush=True)
            self.failures.append(f"{case.__name__}: {problem}")
            return False
        print(f"ok {case.__name__} ({time.monotonic() - begin:.1f} s)", flush=True)
        return True

    def run(self, cases, given, are_steps):
        random.seed(1)
        # A string, such as the path of the program, has no state that a step could spoil.
        state = given[0] if given and not isinstance(given[0], str) else object()
        for case in cases:
            is_selected = case.__name__ == self.selected
            if self.selected and not is_selected and not are_steps:
                continue
            if any(state is spoiled for spoiled in self.spoiled):
                print(f"skipped {case.__name__}: an earlier step has failed", flush=True)
            elif not self.attempt(case, given) and are_steps:
                self.spoiled.append(state)
            if is_selected:
                raise Finished


_progress = None  # main() creates it, because only main() turns a failed case into an exit status.


def run_cases(cases, *given):
    """Call each case with the arguments in `given`. None needs another, so all run even if one fails."""
    _progress.run(cases, given, are_steps=False)


def run_steps(steps, *given):
    """Call each step with the arguments in `given`.

    After a failure, the remaining steps are skipped. So are later cases and steps with the same first argument."""
    _progress.run(steps, given, are_steps=True)


def arguments(*more):
    """Parse the command line: the ringfort binary, then the positional arguments named in `more`."""
    parser = argparse.ArgumentParser()
    for name in ("ringfort", *more):
        parser.add_argument(name, type=os.path.abspath)
    return parser.parse_args()


def main(body):
    """Run a script's body. If it raises an exception or a case fails, list the failures and exit with status 1."""
    global _progress
    _progress = Progress()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        body()
        if _progress.selected:
            _progress.failures.append(f"this test has not run a case named {_progress.selected}")
    except Finished:
        pass
    except Exception as problem:
        traceback.print_exc(file=sys.stdout)
        _progress.failures.append(str(problem))
    for failure in _progress.failures:
        print(f"FAILED: {failure}", flush=True)
    if _progress.failures:
        sys.exit(1)
