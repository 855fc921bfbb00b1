"""Runs Debian's unmodified prometheus-redis-exporter against one server."""

import os
import urllib.request

from chaos.support.ports import reserve_ports
from chaos.support.processes import spawn, stop
from chaos.support.waiting import wait_until


class Exporter:
    """A context manager that runs the exporter."""

    def __init__(self, directory, port):
        self.web = reserve_ports()
        self.process = spawn(
            [
                "prometheus-redis-exporter",
                "-web.listen-address",
                f"127.0.0.1:{self.web}",
                "-redis.addr",
                f"redis://127.0.0.1:{port}",
                "-export-client-list",
                "-include-config-metrics",
                "-include-system-metrics",
                "-redis-only-metrics",
            ],
            os.path.join(directory, "exporter.log"),
        )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        stop(self.process)

    def scrape(self):
        """Return the current metrics page."""

        def ask():
            try:
                with urllib.request.urlopen(f"http://127.0.0.1:{self.web}/metrics", timeout=20) as answer:
                    return answer.read().decode()
            except OSError:
                return None

        return wait_until(ask, "the exporter answers")
