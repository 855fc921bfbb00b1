"""Runs script files and applications through `ringfort chaos`.

    application_test.py RINGFORT
"""

import glob
import os
import pathlib
import re
import signal
import subprocess
import tempfile

from tests.support.cases import arguments, main, run_cases
from tests.support.checks import check, check_equal
from tests.support.processes import END_WITH_PARENT, read_text
from tests.support.waiting import wait_until

SETTINGS = "nodes 3\noption partitions 32\n"
CLI = 'env -u REDISCLI_AUTH redis-cli --no-auth-warning -u "$REDIS_URL"'


def start(ringfort, directory, script, *words):
    """Start a run in `directory`, which also gets its temporary files and so appears in each process's environment."""
    pathlib.Path(directory, "test.chaos").write_text(SETTINGS + script)
    return subprocess.Popen(
        [*END_WITH_PARENT, "env", f"TMPDIR={directory}", ringfort, "chaos", "test.chaos", "--report", "report", *words],
        cwd=directory,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def check_nothing_is_left(directory):
    left = []
    for path in glob.glob("/proc/[0-9]*/environ"):
        try:
            left += [path] if f"TMPDIR={directory}" in read_text(path) else []
        except OSError:
            continue  # The process has ended, or belongs to another user.
    check_equal(left + glob.glob(f"{directory}/ringfort-chaos-*"), [], "the processes and directories that are left")


def a_false_expectation_outweighs_a_failed_check(ringfort):
    # With small write buffers, n2 meets the full disk before it notices it, and restarts itself with its password.
    script = "option write-buffer-bytes 64kb\noption wal-zero-fill no\n"
    script += "clock n1 +1h\nfill-disk n2\nexpect n1 writable\nexpect n3 unwritable\nwait 1\nheal\nwait 0\n"
    write = f"until {CLI} SET order 17 | grep OK; do sleep 0.1; done; cat"
    with tempfile.TemporaryDirectory() as directory:
        process = start(ringfort, directory, script, "--run", write, "--check", f"{CLI} GET order; exit 7")
        output, _ = process.communicate(timeout=250)
        check_equal(process.returncode, 1, f"{output}\nthe exit status")
        for part in ("the disk of n2 is full", "'expect n3 unwritable'", "FAILED with status 7\n    17"):
            check(part in output, f"the output has {part!r}:\n{output}")
        named = re.findall(r"^(?:kept|facts|report): (.*)$", output, re.MULTILINE)
        check(all(map(os.path.exists, named)) and output.endswith("/report.html\n"), f"the files exist:\n{output}")
        check({"history.jsonl", "check.log", "n2.log"} <= set(map(os.path.basename, named)), f"{named} are kept")
        check("'expect n1 writable'" not in output, f"the true expectation is met:\n{output}")
        check_nothing_is_left(directory)


def a_signal_leaves_nothing_behind(ringfort):
    stubborn = "trap '' TERM; setsid sleep 1000 & sleep 1000 & touch started; wait"
    with tempfile.TemporaryDirectory() as directory:
        process = start(ringfort, directory, "delay all 1ms\npause n1\nwait 1h\n", "--run", stubborn)
        wait_until(pathlib.Path(directory, "started").exists, "the application has started", 120)
        process.send_signal(signal.SIGTERM)
        output, _ = process.communicate(timeout=120)
        check_equal(process.returncode, 130, f"{output}\nthe exit status")
        check("Traceback" not in output, output)
        check_nothing_is_left(directory)


def a_word_that_is_never_printed_fails_the_application(ringfort):
    script = "wait for ready\nwait for never\n"
    with tempfile.TemporaryDirectory() as directory:
        for words, status, part in ([], 2, "needs --run"), (["--run", "echo ready"], 3, "to print 'never'"):
            process = start(ringfort, directory, script, "--slow-machine", *words)
            output, _ = process.communicate(timeout=120)
            check_equal(process.returncode, status, f"{output}\nthe exit status")
            check(part in output, f"the output has {part!r}:\n{output}")


def body():
    cases = [
        a_false_expectation_outweighs_a_failed_check,
        a_signal_leaves_nothing_behind,
        a_word_that_is_never_printed_fails_the_application,
    ]
    run_cases(cases, arguments().ringfort)


if __name__ == "__main__":
    main(body)
