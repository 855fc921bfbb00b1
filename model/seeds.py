"""The command line shared by the randomised models.

    MODEL.py [RUNS [FIRST-SEED]]   print the first failing seeds and a count; exit with status 1 if any fail
    MODEL.py --mutants             check that each mutant's seed fails with the mutant and passes without it
"""

import sys


def go(run, most=5):
    """Run consecutive seeds, stopping after `most` failures. run(seed) returns None or a description of the failure."""
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 20000
    base = int(sys.argv[2]) if len(sys.argv) > 2 else 1
    bad = 0
    for seed in range(base, base + runs):
        failure = run(seed)
        if failure:
            bad += 1
            print("seed %d: %s" % (seed, failure))
            if bad >= most:
                break
    print("%d passed, %d failed" % (seed - base + 1 - bad, bad))
    return 1 if bad else 0


def check_mutants(run, mutants, caught_by):
    """Check every mutant. `bugs` is the model's set of enabled mutants, and `caught_by` maps each mutant to a seed."""
    missed = []
    for mutant, seed in sorted(caught_by.items()):
        mutants.clear()
        clean = run(seed)
        mutants.add(mutant)
        mutated = run(seed)
        print("%-26s seed %6d: %s" % (mutant, seed, (mutated or "NOT CAUGHT")[:80]))
        if clean or not mutated:
            missed.append(mutant)
    return 1 if missed else 0


def main(run, mutants, caught_by):
    return check_mutants(run, mutants, caught_by) if sys.argv[1:] == ["--mutants"] else go(run)
