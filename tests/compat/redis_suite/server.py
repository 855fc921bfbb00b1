#!/usr/bin/python3 -B
"""A redis-server to Redis's test suite, which starts one for each of these tests: Ringfort, one node, told what
the suite writes into redis.conf.

server.py FILE; the environment says where RINGFORT is. Keys that Ringfort does not have are passed over.
"""

import os
import sys

SAME = ("requirepass", "timeout", "notify-keyspace-events", "latency-monitor-threshold", "slowlog-log-slower-than",
        "slowlog-max-len", "latency-tracking", "latency-tracking-info-percentiles", "enable-debug-command",
        "maxmemory-clients")


def read(path):
    """Its keys, and the lines that tell of users."""
    keys, users = {}, []
    with open(path, encoding="utf-8") as file:
        for line in file:
            key, _, value = line.strip().partition(" ")
            if key == "user":
                users.append(line)
            elif key and key[0] != "#":
                keys[key.lower()] = value.strip().strip("\"'")
    return keys, users


def main():
    keys, users = read(sys.argv[1])
    directory = keys.get("dir", ".")
    options = {"data-dir": os.path.join(directory, "ringfort"), "node-name": "n1", "peer-listen": "off", "sync": "os",
               "client-listen": f"127.0.0.1:{keys['port']}", "disk-reserve": "0", "request-timeout-ms": "20000"}
    options.update((key, keys[key]) for key in SAME if key in keys)
    if "maxclients" in keys:
        options["max-clients"] = keys["maxclients"]
    if keys.get("aclfile"):
        options["users-file"] = os.path.join(directory, keys["aclfile"])
    elif users:
        options["users-file"] = os.path.join(directory, "users")
        with open(options["users-file"], "w", encoding="utf-8") as file:
            file.writelines(users)
    # What the suite waits for; then it tries to connect.
    print(f" PID: {os.getpid()}\nReady to accept connections", flush=True)
    ringfort = os.environ["RINGFORT"]
    os.execv(ringfort, [ringfort, "server"] + [word for key, value in options.items() for word in (f"--{key}", value)])


main()
