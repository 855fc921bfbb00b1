"""The benchmark behind `./dev bench --sections`.

    sections.py   what is measured: each section is a list of batches of cases
    runner.py     starts and loads the systems, and measures the cases
    scaling.py    measures the section nodes, which compares clusters
    interference.py  measures the section of that name: small requests beside large work
    zones.py      measures the section of that name: latency with delayed links and syncs
    emulation.py  starts the systems of that section, and etcd_client.py talks to etcd
    results.py    the result file, and the medians of its rounds
    stored.py     the derived figures and the targets of the section cache
    tables.py     Markdown tables and the verdicts on the targets
    plots.py      the plots, which svg.py draws
    sizing.py     the worked example of the page on sizing
    routine.py    that page's tables of moves and other routine operations, which ../moves.py measures
    publish.py    copies tables and plots into the documents
"""
