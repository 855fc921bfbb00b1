"""Counts the system calls of a request, over all threads of one real node.

One client sends one request after another. A request's calls are those from its first read to its reply. A transaction
cleans up after its reply, so the client pauses between requests. The result is the 10th percentile, because the node's
timers and a late cleanup only add calls. Calls that only wait or wake are left out, because their number depends on the
order in which the threads run.
"""

import collections
import os
import re
import time

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import run

REQUESTS = 41
PAUSE_S = 0.03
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
        ["strace", "-D", "-f", "-y", "-e", "signal=none", "-o", path, binary, "server", "-c", node.configuration],
        env={**os.environ, "LSAN_OPTIONS": "detect_leaks=0"},
    )
    node.wait_serving()


def split_into_requests(lines):
    """Return a Counter of the calls of each request, from its first read to its reply."""
    requests, calls = [], collections.Counter()
    for line in lines:
        found = re.match(r"\d+ +(\w+)\((\d+<anon_inode:\[eventfd\]>)?", line)
        has_begun = calls or re.match(r"\d+ +read\(\d+<socket:", line)
        if has_begun and found and not OMITTED.fullmatch(found[1]) and not found[2]:  # An eventfd only wakes a thread.
            calls[found[1]] += 1
            if re.search(r'^\d+ +writev?\(\d+<[^>]*>, (\[\{iov_base=)?"(\+OK|:1|\$-?\d+)\\r\\n', line):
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
                    time.sleep(PAUSE_S)
                requests = split_into_requests(trace)
                check(len(requests) >= REQUESTS - 2, f"the trace of {name} has only {len(requests)} replies")
                counts[name] = sorted(calls.total() for calls in requests)[len(requests) // 10]
                typical = next(calls for calls in requests if calls.total() == counts[name])
                print(f"{name}: " + ", ".join(f"{number} {call}" for call, number in sorted(typical.items())))
    return counts
