#!/usr/bin/python3
"""A shop that charges its customers through an ordinary Redis client. chaos-tutorial.md puts it under faults.

    shop.py naive    Take orders until standard input is closed.
    shop.py token    Do the same with idempotency tokens.
    shop.py check    Fail unless each order was charged exactly once.
"""

import collections
import os
import select
import sys
import time

import redis

client = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=2, decode_responses=True)


def retry(*command):
    """Send a command until it succeeds, and return its reply."""
    while True:
        try:
            return client.execute_command(*command)
        except redis.RedisError as error:
            print(f"{type(error).__name__}: retrying", *command, flush=True)
            time.sleep(0.1)


def charge_naively(order):
    retry("RPUSH", "charges", order)


def charge_with_token(order):
    retry("RF.WITH", "TOKEN", f"order-{order}", "RPUSH", "charges", order)


def take_orders(charge):
    order = 1
    charge(order)
    print("The shop is open.", flush=True)
    while not select.select([sys.stdin], [], [], 0.05)[0]:  # The next customer comes after 50 ms.
        order += 1
        charge(order)
    retry("SET", "orders", order)


def check():
    orders = int(retry("GET", "orders"))
    charges = collections.Counter(map(int, retry("LRANGE", "charges", 0, -1)))
    wrong = [order for order in range(1, orders + 1) if charges[order] != 1]
    for order in wrong:
        print(f"Order {order} was charged {charges[order]} times.")
    if wrong:
        sys.exit(1)
    print(f"Each of {orders} orders was charged once.")


if __name__ == "__main__":
    if sys.argv[1:] == ["naive"]:
        take_orders(charge_naively)
    elif sys.argv[1:] == ["token"]:
        take_orders(charge_with_token)
    elif sys.argv[1:] == ["check"]:
        check()
    else:
        sys.exit(__doc__)
