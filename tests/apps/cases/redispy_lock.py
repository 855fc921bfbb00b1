"""redis-py's Lock: 6 threads take one lock 40 times each; never two holders, the counter is exact; expiry."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from redis import Redis
from redis.exceptions import LockNotOwnedError

clients = [Redis.from_url("redis://" + sys.argv[1 + i % len(sys.argv[1:])]) for i in range(6)]
holders = []


def work(r):
    for _ in range(40):
        with r.lock("lock:counter", timeout=10, sleep=0.005, blocking_timeout=25):
            holders.append(r)
            r.set("counter", int(r.get("counter") or 0) + 1)
            assert holders == [r], "two holders"
            holders.pop()


start = time.time()
list(ThreadPoolExecutor(6).map(work, clients))
rate = 240 / (time.time() - start)
assert clients[0].get("counter") == b"240", "the counter is wrong"
first, second = clients[0].lock("lock:short", timeout=1), clients[1].lock("lock:short", timeout=10)
assert first.acquire(blocking=False) and first.extend(1)
time.sleep(1.2)
assert not second.acquire(blocking=False), "the lock was taken although its lease was extended"
assert second.acquire(blocking_timeout=5), "the lock did not expire"
try:
    first.release()
    sys.exit("a client released a lock that it does not hold")
except LockNotOwnedError:
    assert second.owned()
print(f"{rate:.0f} locks/s")
