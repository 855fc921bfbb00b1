"""The sweep behind `./dev bench`, which times every feature beside Kvrocks and redis-server.

    operations.py   what a workload is: its inputs, its requests, and the replies that it expects
    data_types.py   the workloads of the commands on keys
    interfaces.py   those of transactions, scripts, job queues, causal writes, HTTP and the server itself
    tools.py        import, export, backup and restore
    data.py         the data sets, which the workloads share
    clients.py      sends the requests, and checks the replies
    meter.py        counts the CPU time of a system, and divides its compactions among the rows
    rows.py         combines workloads, inputs, numbers of clients and stages into rows
    sweep.py        starts the systems, and measures the rows
    report.py       the table, the summary and the picture
    run.py          the command line
    smoke.py        the test, which needs no Kvrocks

To add a workload, add an entry to data_types.py or interfaces.py.
"""
