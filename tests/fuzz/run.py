#!/usr/bin/python3 -B
"""run.py SECONDS FUZZER [ARGUMENT ...] - runs a fuzzer for SECONDS after it has loaded its corpus.

libFuzzer's own time limit includes the loading, which takes minutes for the fuzzers that start a node.
The exit status is that of the fuzzer.
"""

import signal
import subprocess
import sys

with subprocess.Popen(sys.argv[2:], stderr=subprocess.PIPE) as fuzzer:
    signal.signal(signal.SIGALRM, lambda *_: fuzzer.send_signal(signal.SIGUSR1))  # libFuzzer then exits after the current input.
    for line in fuzzer.stderr:
        sys.stderr.buffer.write(line)
        sys.stderr.buffer.flush()
        if b"\tINITED " in line:
            signal.alarm(max(int(sys.argv[1]), 1))
sys.exit(fuzzer.returncode)
