"""An RQ producer or worker; see tests/apps/kill.py."""

import os
import sys

from redis import Redis
from rq import Queue, Worker


def note(job):
    with open(os.environ["TALLY"], "a", encoding="utf-8") as tally:
        tally.write(f"{job}\n")


if __name__ == "__main__":
    queue = Queue(connection=Redis.from_url(f"redis://{os.environ['NODE']}"))
    if sys.argv[1] == "work":
        Worker([queue], connection=queue.connection).work(logging_level="WARNING")
    else:
        for line in sys.stdin:
            queue.enqueue("rq_queue.note", line.strip())
            print(line.strip(), flush=True)
