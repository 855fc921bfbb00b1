"""Runs script files and applications through `ringfort chaos`.

    application_test.py RINGFORT
"""

import glob
import json
import math
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import types
from unittest import mock

from chaos.application import Application
from chaos.folder import keep_evidence, opened
from chaos.support.checks import check, check_equal
from chaos.support.processes import END_WITH_PARENT, ROOT, read_text, run
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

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


def facts_in(directory):
    return json.loads(pathlib.Path(directory, "report/report.json").read_text())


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
        check(all(map(os.path.exists, named)) and "/report.html\n" in output, f"the files exist:\n{output}")
        check(output.splitlines()[-1].startswith("Verdict: FAILED. "), f"the verdict is the last line:\n{output}")
        check({"history.jsonl", "check.log", "n2.log"} <= set(map(os.path.basename, named)), f"{named} are kept")
        check("'expect n1 writable'" not in output, f"the true expectation is met:\n{output}")
        check_nothing_is_left(directory)


def writable_tries_every_partition(ringfort):
    # With one copy of each key, n1 acknowledges writes without n2, but not those of n2's partitions.
    script = (
        "option n 1\noption r 1\noption w 1\nexpect n3 writable\nstop n2\nexpect n1 writable\nwait 1\nheal\nwait 0\n"
    )
    with tempfile.TemporaryDirectory() as directory:
        process = start(ringfort, directory, script)
        output, _ = process.communicate(timeout=250)
        check_equal(process.returncode, 1, f"{output}\nthe exit status")
        check(re.search(r"n1 cannot write to 1[01] of 32 partitions", output), output)
        check("'expect n3 writable'" not in output, f"the true expectation is met:\n{output}")


def a_dead_node_is_replaced_with_weak_quorums(ringfort):
    with tempfile.TemporaryDirectory() as directory:
        process = start(ringfort, directory, "option r 1\noption w 1\nkill n2\nreplace n2 n4\nheal\nwait 0\n")
        output, _ = process.communicate(timeout=250)
        check(process.returncode == 0 and "Judged as quorum, N = 3, R = 1, W = 1" in output, output)


def a_signal_leaves_only_the_report_behind(ringfort):
    stubborn = "trap '' TERM; setsid sleep 1000 & sleep 1000 & echo started; wait"
    with tempfile.TemporaryDirectory() as directory:
        process = start(ringfort, directory, "wait for started\ndelay all 1ms\npause n1\nwait 1h\n", "--run", stubborn)
        # The step and its counts are printed while it lasts.
        check(any("3. pause n1, wait 1h" in line for line in process.stdout), "the step is printed")
        check(re.search(r"n1 \d+ ok.* n3 \d+ ok", line := process.stdout.readline()), line)
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate(timeout=120)
        check_equal(process.returncode, 130, f"{output}\nthe exit status")
        check("Traceback" not in output and "/report.html" in output, output)
        facts = facts_in(directory)
        check_equal((facts["verdict"], facts["phases"][-1]["name"]), ("interrupted", "pause n1"), "the report")
        check(facts["total"]["ok"] > 0 and facts["phases"][0]["output"] == ["started"], "it has the run so far")
        check_nothing_is_left(directory)


WORKER = """
import os, redis, time
client = redis.Redis.from_url(os.environ["REDIS_URL"])
while True:
    began = time.monotonic()
    try:
        client.flushdb()
        client.execute_command("NONSENSE")
    except redis.RedisError:
        print("slow" if time.monotonic() - began > 1 else "fast", flush=True)
    time.sleep(0.05)
"""


def the_report_shows_an_application_that_flushes_its_database(ringfort):
    with tempfile.TemporaryDirectory() as directory:
        worker = pathlib.Path(directory, "worker.py")
        worker.write_text(WORKER)
        script = "wait for fast\nreset clients\nwait for fast\ndelay clients / n1 300ms\nwait for slow\nwait 1500ms\n"
        script += (
            f"heal now\nrun pkill -9 -f {worker}\nrun (sleep 0.1; echo replaced; sleep 1000) &\nwait for replaced\n"
        )
        words = "--run", f"{sys.executable} {worker}", "--check", f"{CLI} FLUSHALL", "--slow-machine", "--phase", "2.5"
        process = start(ringfort, directory, script + "heal\nwait 0\n", *words)
        output, _ = process.communicate(timeout=250)
        check_equal(process.returncode, 0, f"{output}\nthe exit status")
        facts = facts_in(directory)
        total, delayed = facts["application_total"], facts["phases"][2]
        check(total["ok"] > 0 and total["errors"]["ERR"] > 0 and "NONSENSE" in total["examples"]["ERR"], total)
        check(total["errors"]["connection lost"] == total["reconnections"] == 1, total)
        check(delayed["application"]["p99_ms"] > 570 and "slow" in delayed["output"], delayed)
        check(delayed["end_s"] - delayed["begin_s"] > 2.5, f"the `wait` follows the word: {delayed}")
        check(delayed["nodes"]["n1"]["p99_ms"] >= 600, f"the tool's clients are delayed too: {delayed}")
        check_equal(sum(one["requests"] for one in facts["series"]["application"]), total["requests"], "the plot")
        check("has ended it with SIGKILL" in output, output)
        check_nothing_is_left(directory)


def flushall_leaves_the_data_unchecked(ringfort):
    with tempfile.TemporaryDirectory() as directory:
        script = f"wait 1\nrun {CLI} EVAL \"return redis.call('flush' .. 'all')\" 0\nheal\nwait 0\n"
        process = start(ringfort, directory, script, "--slow-machine")
        output, _ = process.communicate(timeout=250)
        check_equal(process.returncode, 5, f"{output}\nthe exit status")
        for part in "has sent FLUSHALL", "was lost (sets, every node): could not be checked", "ok     replicas hold":
            check(part in output, f"the output has {part!r}:\n{output}")


def a_word_that_is_never_printed_fails_the_application(ringfort):
    script = "wait for ready\nwait for never\n"
    with tempfile.TemporaryDirectory() as directory:
        for words, status, part in ([], 2, "needs --run"), (["--run", "echo ready"], 3, "to print 'never'"):
            process = start(ringfort, directory, script, "--slow-machine", *words)
            output, _ = process.communicate(timeout=120)
            check_equal(process.returncode, status, f"{output}\nthe exit status")
            check(part in output, f"the output has {part!r}:\n{output}")


def an_application_that_never_connects_fails(ringfort):
    with tempfile.TemporaryDirectory() as directory:
        words = "--run", "env -u REDISCLI_AUTH redis-cli -h $REDIS_HOST PING", "--check", f"{CLI} PING"
        process = start(ringfort, directory, "wait 0\n", "--slow-machine", *words)
        output, _ = process.communicate(timeout=120)
        check(process.returncode == 3 and "The application never connected" in output, output)


def application_in(directory, text, password=""):
    """Return an Application with the command `text`, for a cluster that exists only as an address."""
    node = types.SimpleNamespace(index=0, host="127.0.0.1", port=1)
    cluster = types.SimpleNamespace(
        directory=directory, password=password, is_users=True, nodes=[node], members=lambda: [node]
    )
    return Application(cluster, text)


def a_daemon_without_its_environment_is_stopped(_):
    """Servers such as nginx and redis-server overwrite their environment with their process title."""
    with tempfile.TemporaryDirectory() as directory:
        path = pathlib.Path(directory, "pid")
        with application_in(directory, f"env -i setsid -f sh -c 'echo $$ >{path}; exec sleep 100'") as application:
            wait_until(lambda: path.exists() and path.read_text(), "the daemon has started")
            application.finish()
        check(not os.path.exists(f"/proc/{int(path.read_text())}"), "the daemon is gone")
        check_equal(application.results[0]["status"], 0, "the status of the command that started it")


def an_application_that_met_no_fault_is_pointed_out(_):
    with tempfile.TemporaryDirectory() as directory:
        for first_fault, is_early in ((math.inf, True), (0, False)):
            with application_in(directory, "exit 5") as application:
                application.finish(first_fault)
            (result,) = application.results
            check_equal((result["status"], "before the first fault" in result["output_tail"]), (5, is_early), result)


def the_output_does_not_show_the_password(_):
    with tempfile.TemporaryDirectory() as directory:
        with application_in(directory, 'echo "$REDIS_URL $REDIS_PASSWORD"', "top/secret") as application:
            application.finish()
        line = "redis://default:***@127.0.0.1:1 ***"
        check_equal(application.results[0]["output_tail"], line, "the end of the output")
        check_equal(list(application.output_between([0])), [([line], True)], "the output of the phase")
        facts = mock.MagicMock(**{"run.chaos.cluster": application.cluster, "run.load.registers.histories": {}})
        with opened(f"{directory}/report") as folder:
            keep_evidence(facts, folder)
        check_equal(pathlib.Path(directory, "report/run.log").read_text(), line + "\n", "the log that is kept")


def another_signal_does_not_reach_nft(_):
    """The terminal sends Ctrl-C to the whole process group, also while nft removes the machine's rules."""
    program = "import signal; from chaos import users; signal.signal(signal.SIGINT, print); users.nft('')"
    with tempfile.TemporaryDirectory() as directory:
        nft = pathlib.Path(directory, "nft")
        nft.write_text("#!/bin/sh\nkill -INT -$PPID\n")
        nft.chmod(0o755)
        run(["setsid", "--wait", "env", f"PATH={directory}", sys.executable, "-Bc", program], cwd=ROOT)


def body():
    cases = [
        a_daemon_without_its_environment_is_stopped,
        an_application_that_met_no_fault_is_pointed_out,
        a_false_expectation_outweighs_a_failed_check,
        writable_tries_every_partition,
        a_dead_node_is_replaced_with_weak_quorums,
        a_signal_leaves_only_the_report_behind,
        the_report_shows_an_application_that_flushes_its_database,
        flushall_leaves_the_data_unchecked,
        an_application_that_never_connects_fails,
        the_output_does_not_show_the_password,
        another_signal_does_not_reach_nft,
        a_word_that_is_never_printed_fails_the_application,
    ]
    run_cases(cases, arguments().ringfort)


if __name__ == "__main__":
    main(body)
