"""A Celery producer or worker; see tests/apps/kill.py."""

import os
import sys

from celery import Celery

app = Celery("jobs", broker=f"redis://{os.environ['NODE']}/0")
app.conf.task_acks_late = True


@app.task(name="note")
def note(job):
    with open(os.environ["TALLY"], "a", encoding="utf-8") as tally:
        tally.write(f"{job}\n")


if sys.argv[1] == "work":
    os.environ["C_FORCE_ROOT"] = "1"
    app.worker_main(["--quiet", "worker", "--concurrency=1", "--loglevel=WARNING", f"--hostname=w{os.getpid()}"])
else:
    for line in sys.stdin:
        note.delay(line.strip())
        print(line.strip(), flush=True)
