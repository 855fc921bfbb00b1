"""django-redis: add has one winner, incr is exact, set_many, a lock guards a counter, delete_pattern."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor
import django
from django.conf import settings

nodes = sys.argv[1:]


def backend(i):
    return {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": "redis://" + nodes[i % len(nodes)]}


settings.configure(CACHES={"default": backend(0), **{f"c{i}": backend(i) for i in range(6)}})
django.setup()
from django.core.cache import caches


def everywhere(f):
    return list(ThreadPoolExecutor(6).map(lambda i: f(caches[f"c{i}"], i), range(6)))


def add():
    return sum(everywhere(lambda c, i: sum(c.add(f"once{k}", i) for k in range(100)))), 100


def incr():
    caches["c0"].set("n", 0)
    everywhere(lambda c, i: [c.incr("n") for _ in range(50)])
    return caches["c1"].get("n"), 300


def set_many():
    data = {f"m{k}": k for k in range(20)}
    caches["c0"].set_many(data, timeout=60)
    return caches["c1"].get_many(data), data


def lock():
    def work(c, i):
        for _ in range(20):
            with c.lock("lock", timeout=10, sleep=0.005):
                c.set("guarded", c.get("guarded", 0) + 1)

    everywhere(work)
    return caches["c0"].get("guarded"), 120


def delete_pattern():
    [caches["c0"].set(f"page{k}", k) for k in range(20)]
    caches["c1"].delete_pattern("page*")
    return caches["c2"].keys("page*"), []


bad, start = [], time.time()
for check in (add, incr, set_many, lock, delete_pattern):
    try:
        got, want = check()
        bad += [f"{check.__name__}: got {got}, expected {want}"] * (got != want)
    except Exception as e:
        bad.append(f"{check.__name__}: {str(e)[:60]}")
print("; ".join(bad) or f"5 checks in {time.time() - start:.2f} s")
sys.exit(bool(bad))
