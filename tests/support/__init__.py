"""What the tests with real processes share, besides the client, nodes and clusters of chaos/support.

    cases           the main program of a test script, and its cases
    load            clients that write, and know what each key may hold
    certificates    certificates for TLS
    rdb_strings     large RDB files of strings
"""
