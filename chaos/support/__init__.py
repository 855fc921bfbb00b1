"""The client, nodes and clusters that the chaos tool is built on. The tests with real processes use them too.

    checks      assertions
    waiting     waiting for a condition
    resp        the Redis protocol, and the client
    ports       free ports
    processes   starting and stopping programs
    node        the process of one node
    cluster     a cluster of such nodes
    shim        the control block of the library that injects disk faults
"""
