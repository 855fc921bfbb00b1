"""The command line shared by the exhaustive models.

    MODEL.py [MUTANT]     print the number of states and the first violation; exit with status 1 if there is one
    MODEL.py --mutants    check that every mutant causes a violation
"""

import sys


def main(run, mutants, success):
    """Run the model and return the exit status. run(mutant) returns (states visited, violation or None)."""
    if sys.argv[1:] == ["--mutants"]:
        missed = [mutant for mutant in mutants if run(mutant)[1] is None]
        print("not caught: %s" % ", ".join(missed) if missed else "all %d mutants are caught" % len(mutants))
        return 1 if missed else 0
    count, violation = run(*sys.argv[1:2])
    print("%d states: %s" % (count, violation or success))
    return 1 if violation else 0
