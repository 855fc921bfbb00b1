"""The scenario of HyperLogLogs (scenarios.py). Their strings must equal Redis's byte for byte."""

import random

STEPS = 80
KEYS = ["a", "b", "{other slot}c"]


def scenario(pair):
    for _ in range(STEPS):
        key, other = random.choice(KEYS), random.choice(KEYS)
        elements = [random.randbytes(random.randrange(20)) for _ in range(random.choice([0, 1, 10, 300, 1000]))]
        pair.same(
            *random.choice(
                [
                    ["PFADD", key, *elements],
                    ["PFADD", key, *elements],
                    ["PFADD", key, *elements],
                    ["PFCOUNT", key],
                    ["PFCOUNT", key, other],
                    ["PFMERGE", key, other],
                    ["DEL", key],
                    ["PFDEBUG", random.choice(["ENCODING", "DECODE", "DECODE", "TODENSE"]), key],
                ]
            )
        )
        pair.same("GET", key)
