"""Celery as broker and result store: 500 jobs, 4 workers, each once; delayed, retried, and a chord."""

import os
import subprocess
import sys
import tempfile
import time
from celery import Celery, chord

url = "redis://%s/0" % (os.environ.get("NODE") or sys.argv[1])
app = Celery("case", broker=url, backend=url)


def note(what):
    with open(os.environ["TALLY"], "a") as f:
        f.write(f"{what}\n")


@app.task(name="double")
def double(i):
    note(i)
    return 2 * i


@app.task(name="flaky", bind=True)
def flaky(self):
    note(f"try{self.request.retries}")
    if self.request.retries < 2:
        raise self.retry(countdown=0.3)
    return "third time"


@app.task(name="clock")
def clock():
    return time.time()


@app.task(name="total")
def total(numbers):
    return sum(numbers)


if "NODE" in os.environ:
    sys.exit(app.worker_main(["-q", "worker", "-c1", "-lERROR", f"-nw{os.getpid()}"]))
nodes, tally = sys.argv[1:], tempfile.NamedTemporaryFile("r")
workers = [
    subprocess.Popen(
        [sys.executable, __file__],
        env={**os.environ, "NODE": nodes[i % len(nodes)], "TALLY": tally.name, "C_FORCE_ROOT": "1"},
    )
    for i in range(4)
]
try:
    while len(app.control.ping(timeout=1, limit=4)) < 4:
        assert all(w.poll() is None for w in workers), "a worker has exited"
    start = time.time()
    results = [double.delay(i) for i in range(500)]
    assert [r.get() for r in results] == [2 * i for i in range(500)], "wrong results"
    rate, sent = 500 / (time.time() - start), time.time()
    late, retried = clock.apply_async(countdown=1), flaky.delay()
    assert chord(double.s(i) for i in range(500, 520))(total.s()).get() == 2 * sum(range(500, 520)), "chord"
    assert late.get() >= sent + 1, "the delayed job ran early"
    assert retried.get() == "third time"
    want = [str(i) for i in range(520)] + ["try0", "try1", "try2"]
    assert sorted(tally.read().split()) == sorted(want), "a job was lost or repeated"
    del results, late, retried
finally:
    for w in workers:
        w.terminate()
    for w in workers:
        w.wait()
print(f"{rate:.0f} jobs/s")
