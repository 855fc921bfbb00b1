"""What the tests with real processes share.

    cases       the main program of a test script, and its cases
    checks      assertions
    waiting     waiting for a condition
    resp        the Redis protocol, and the client
    ports       free ports
    processes   starting and stopping programs
    node        the process of one node
    cluster     a cluster of such nodes
    load        clients that write, and know what each key may hold
"""
