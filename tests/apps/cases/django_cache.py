"""Django's own RedisCache: add has one winner, get_or_set one value, incr is exact, set_many; cache sessions."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor
import django
from django.conf import settings

nodes = sys.argv[1:]


def backend(i):
    return {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": "redis://" + nodes[i % len(nodes)]}


settings.configure(SECRET_KEY="case", CACHES={"default": backend(0), **{f"c{i}": backend(i) for i in range(6)}})
django.setup()
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import caches


def everywhere(f):
    return list(ThreadPoolExecutor(6).map(lambda i: f(caches[f"c{i}"], i), range(6)))


def add():
    return sum(everywhere(lambda c, i: sum(c.add(f"once{k}", i) for k in range(100)))), 100


def get_or_set():
    return len(set(everywhere(lambda c, i: tuple(c.get_or_set(f"v{k}", i) for k in range(50))))), 1


def incr():
    caches["c0"].set("n", 0)
    everywhere(lambda c, i: [c.incr("n") for _ in range(50)])
    return caches["c1"].get("n"), 300


def set_many():
    data = {f"m{k}": k for k in range(20)}
    caches["c0"].set_many(data, timeout=60)
    return caches["c1"].get_many(data), data


def session():
    s = SessionStore()
    s["user"] = "ann"
    s.save()
    s.cycle_key()
    return SessionStore(s.session_key).get("user"), "ann"


bad, start = [], time.time()
for check in (add, get_or_set, incr, set_many, session):
    try:
        got, want = check()
        bad += [f"{check.__name__}: got {got}, expected {want}"] * (got != want)
    except Exception as e:
        bad.append(f"{check.__name__}: {str(e)[:60]}")
print("; ".join(bad) or f"5 checks in {time.time() - start:.2f} s")
sys.exit(bool(bad))
