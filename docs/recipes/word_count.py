"""A word count by several workers, with exact totals: one transaction adds a file's counts and marks the file as done."""

import collections
import pathlib
import re
from concurrent.futures import ThreadPoolExecutor

from client import run, unique

FILES = sorted(pathlib.Path(__file__).resolve().parent.glob("*.py"))

COMMIT = """
if redis.call('SREM', KEYS[1], ARGV[1]) == 0 then return 0 end
for i = 2, #ARGV, 2 do redis.call('HINCRBY', KEYS[2], ARGV[i], ARGV[i + 1]) end
return 1"""


def work(client, remaining, totals):
    """Count files until none remains. A file stays in the set until it is counted, so a worker may die at any time."""
    while path := client.call("SRANDMEMBER", remaining):
        counts = collections.Counter(re.findall("[a-z]+", pathlib.Path(path).read_text().lower()))
        client.call("EVAL", COMMIT, 2, remaining, totals, path, *(part for pair in counts.items() for part in pair))


def main(client):
    remaining, totals = unique("files"), unique("words")
    client.once("SADD", remaining, *map(str, FILES))
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda _: work(client, remaining, totals), range(3)))
    reply = client.call("HGETALL", totals)
    return {"totals": collections.Counter(dict(zip(reply[::2], map(int, reply[1::2]))))}


if __name__ == "__main__":
    run(main)
