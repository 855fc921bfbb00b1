"""run.py SECONDS FUZZER [ARGUMENT ...] - runs a fuzzer for SECONDS after it has loaded its corpus.

libFuzzer's own time limit includes the loading, which takes minutes for the fuzzers that start a node.
The exit status is that of the fuzzer.
"""

import signal
import subprocess
import sys


def main():
    with subprocess.Popen(sys.argv[2:], stderr=subprocess.PIPE) as fuzzer:
        # After SIGUSR1, libFuzzer finishes the current input and exits.
        signal.signal(signal.SIGALRM, lambda *_: fuzzer.send_signal(signal.SIGUSR1))
        for line in fuzzer.stderr:
            sys.stderr.buffer.write(line)
            sys.stderr.buffer.flush()
            if b"\tINITED " in line:
                signal.alarm(max(int(sys.argv[1]), 1))
    return fuzzer.returncode


if __name__ == "__main__":
    sys.exit(main())
