"""Locates the programs that the chaos tests need.

The tests run from the source tree or from an installation. In an installation, ROOT holds the checker and Chart.js beside the package `tests`.
"""

import pathlib

from tests.support.processes import ROOT

if (ROOT / "check_history").exists():
    COMMAND = "ringfort-chaos"
    RINGFORT = str(ROOT.parents[2] / "bin/ringfort")
    CHECKER = str(ROOT / "check_history")
    CHART_JS = ROOT / "chart.min.js"
    REPORTS = "chaos-reports"
else:
    COMMAND = "./dev chaos"
    RINGFORT = str(ROOT / "build/release/ringfort")
    CHECKER = str(ROOT / "build/release/tests/chaos/check_history")
    CHART_JS = pathlib.Path("/usr/share/javascript/chart.js/chart.min.js")
    REPORTS = str(ROOT / "build/chaos")
