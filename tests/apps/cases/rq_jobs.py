"""RQ: 150 jobs, 4 forking workers, each once; delayed, retried, failed and dependent jobs; results."""

import datetime
import os
import subprocess
import sys
import tempfile
import time
from redis import Redis
from rq import Queue, Retry, Worker


def double(what):
    with open(os.environ["TALLY"], "a") as f:
        f.write(f"{what}\n")
    return 2 * what


def flaky():
    double("try")
    assert open(os.environ["TALLY"]).read().count("try") == 3, "not yet"
    return "third time"


def result(job):
    while job.get_status() not in ("finished", "failed"):
        assert all(w.poll() is None for w in workers), "a worker has exited"
        time.sleep(0.05)
    return job.return_value(refresh=True)


if __name__ == "__main__" and "NODE" in os.environ:
    import rq_jobs  # noqa: F401 (The worker forks for each job. This loads the jobs' module only once.)

    Worker(["default"], connection=Redis.from_url("redis://" + os.environ["NODE"])).work(
        with_scheduler=True, logging_level="CRITICAL"
    )
elif __name__ == "__main__":
    nodes, tally = sys.argv[1:], tempfile.NamedTemporaryFile("r")
    queue = Queue(connection=Redis.from_url("redis://" + nodes[0]))
    workers = [
        subprocess.Popen(
            [sys.executable, __file__], env={**os.environ, "NODE": nodes[i % len(nodes)], "TALLY": tally.name}
        )
        for i in range(4)
    ]
    try:
        while Worker.count(queue=queue) < 4:
            assert all(w.poll() is None for w in workers), "a worker has exited"
            time.sleep(0.1)
        start = time.time()
        jobs = [queue.enqueue("rq_jobs.double", i) for i in range(150)]
        assert [result(j) for j in jobs] == [2 * i for i in range(150)], "wrong results"
        rate, sent = 150 / (time.time() - start), time.time()
        late = queue.enqueue_in(datetime.timedelta(seconds=2), "time.time")
        child = queue.enqueue("time.time", depends_on=late)
        retried, bad = queue.enqueue("rq_jobs.flaky", retry=Retry(max=2)), queue.enqueue("math.sqrt", -1)
        assert result(late) >= sent + 1, "the delayed job ran early"  # RQ schedules by whole seconds
        assert result(child) >= result(late), "a job ran before the one that it depends on"
        assert result(retried) == "third time" and result(bad) is None
        assert queue.failed_job_registry.get_job_ids() == [bad.id] and queue.count == 0, "registries"
        assert sorted(tally.read().split()) == sorted(
            [str(i) for i in range(150)] + ["try"] * 3
        ), "a job was lost or repeated"
    finally:
        for w in workers:
            w.terminate()
        for w in workers:
            w.wait()
    print(f"{rate:.0f} jobs/s")
