"""Counts the system calls of a request, over all threads of one real node.

One client sends one request after another, so the trace splits into requests at their replies. The
result is the 10th percentile, because the node's timers only add calls. Calls that only wait or wake
are left out, because their number depends on the order in which the threads run.
"""

import collections
import os
import re

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import run

REQUESTS = 41
SCRIPT = "return redis.call('SET', KEYS[1], ARGV[1])"
OMITTED = re.compile(
    r"futex|epoll_p?wait|sched_yield|restart_syscall"
    r"|timer_settime|rt_sigreturn"  # The timer of scripts fires more often on a slower machine.
    r"|clock_gettime|gettimeofday"  # Only some clock sources need a system call.
    r"|mmap|madvise|sigaltstack"
)  # AddressSanitizer maps memory as it likes, and checks the stack at each long jump.


def workloads(value):
    """Return {name: (the request for key number i, its reply)}. The keys `old` are only on the disk."""
    return {
        "GET-uncached": (lambda i: ("GET", f"old:{i}"), value),
        "GET": (lambda i: ("GET", f"old:{i}"), value),
        "GET-absent": (lambda i: ("GET", f"new:{i}"), None),
        "SET": (lambda i: ("SET", f"old:{i}", value), "OK"),
        "INCR": (lambda i: ("INCR", f"new:{i}"), 1),
        "EVAL": (lambda i: ("EVAL", SCRIPT, 1, f"old:{i}", value), "OK"),
    }


def start_traced(binary, node, path):
    """Start the node under strace, which may need root to attach later. LeakSanitizer fails in a traced process."""
    node.launch(
        ["strace", "-D", "-f", "-e", "signal=none", "-o", path, binary, "server", "-c", node.configuration],
        env={**os.environ, "LSAN_OPTIONS": "detect_leaks=0"},
    )
    node.wait_serving()


def split_into_requests(lines):
    """Return a Counter of the calls after each reply, up to and including the next one."""
    requests, calls = [], collections.Counter()
    for line in lines:
        found = re.match(r"\d+ +(\w+)\(", line)
        if found and not OMITTED.fullmatch(found[1]):
            calls[found[1]] += 1
            if re.search(r'^\d+ +writev?\(\d+, (\[\{iov_base=)?"(\+OK|:1|\$-?\d+)\\r\\n', line):
                requests.append(calls)
                calls = collections.Counter()
    return requests[1:]


def count(binary, value_size):
    """Return {workload: system calls per request}, and print their names."""
    value, counts = b"v" * value_size, {}
    with Cluster(binary, nodes=1) as cluster:
        with cluster[0].connect(60) as client:
            client.pipeline([("SET", f"old:{i}", value) for i in range(REQUESTS)])
        cluster.stop()
        path = os.path.join(cluster.root, "trace")
        start_traced(binary, cluster[0], path)
        run([binary, "compact", "-p", str(cluster[0].port)])
        with cluster[0].connect(60) as client, open(path, encoding="ascii", errors="replace") as trace:
            for name, (request, reply) in workloads(value).items():
                trace.seek(0, os.SEEK_END)
                for i in range(REQUESTS):
                    check_equal(client.call(*request(i)), reply, name)
                requests = split_into_requests(trace)
                check(len(requests) >= REQUESTS - 2, f"the trace of {name} has only {len(requests)} replies")
                counts[name] = sorted(calls.total() for calls in requests)[len(requests) // 10]
                typical = next(calls for calls in requests if calls.total() == counts[name])
                print(f"{name}: " + ", ".join(f"{number} {call}" for call, number in sorted(typical.items())))
    return counts
