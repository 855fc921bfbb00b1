#!/usr/bin/python3 -B
"""Stands in for redis-server when Redis's test suite starts its own server.

    server.py FILE

The script starts a single Ringfort node with the settings in FILE, a redis.conf, and ignores
unsupported settings. The environment variable RINGFORT names the binary.
"""

import os
import sys

SAME = (
    "requirepass",
    "timeout",
    "notify-keyspace-events",
    "latency-monitor-threshold",
    "slowlog-log-slower-than",
    "slowlog-max-len",
    "latency-tracking",
    "latency-tracking-info-percentiles",
    "enable-debug-command",
    "maxmemory-clients",
    "maxmemory",
    "maxmemory-policy",
)


def read(path):
    """Return the settings and the ACL user lines of a redis.conf."""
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
    options = {
        "data-dir": os.path.join(directory, "ringfort"),
        "node-name": "n1",
        "peer-listen": "off",
        "sync": "os",
        "client-listen": f"127.0.0.1:{keys['port']}",
        "disk-reserve": "0",
        "request-timeout-ms": "20000",
    }
    options.update((key, keys[key]) for key in SAME if key in keys)
    if "maxclients" in keys:
        options["max-clients"] = keys["maxclients"]
    if keys.get("aclfile"):
        options["users-file"] = os.path.join(directory, keys["aclfile"])
    elif users:
        options["users-file"] = os.path.join(directory, "users")
        with open(options["users-file"], "w", encoding="utf-8") as file:
            file.writelines(users)
    # The suite waits for these lines before it connects.
    print(f" PID: {os.getpid()}\nReady to accept connections", flush=True)
    ringfort = os.environ["RINGFORT"]
    os.execv(ringfort, [ringfort, "server"] + [word for key, value in options.items() for word in (f"--{key}", value)])


if __name__ == "__main__":
    main()
