"""Locates the programs, and re-exports the helpers shared with the end-to-end tests: assertions, polling, RESP and processes.

The scripts run from the source tree or from an installation, where one directory holds them, the checker and cluster.py.
"""

import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
if os.path.exists(os.path.join(HERE, "check_history")):
    COMMAND = "ringfort-chaos"
    RINGFORT = os.path.normpath(os.path.join(HERE, "../../../bin/ringfort"))
    CHECKER = os.path.join(HERE, "check_history")
else:
    COMMAND = "./dev chaos"
    RINGFORT = os.path.normpath(os.path.join(HERE, "../../build/release/ringfort"))
    CHECKER = os.path.normpath(os.path.join(HERE, "../../build/release/tests/chaos/check_history"))
    sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))

# pylint: disable=unused-import,wrong-import-position
from cluster import Cluster as DemoCluster  # noqa: E402,F401
from cluster import (Error, Failed, Node, Reader, check, count, encode, fields,  # noqa: E402,F401
                     read_text, served, shown, start_redis, stop, tail, wait_until)
