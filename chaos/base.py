"""Locates the programs that the chaos tool needs.

The tool runs from the source tree or from an installation. In an installation, ROOT holds the checker and Chart.js beside the package `chaos`.
"""

from chaos.support.processes import ROOT

CHART_NAME = "chart.min.js"
if (ROOT / "check_history").exists():
    COMMAND = "ringfort-chaos"
    RINGFORT = str(ROOT.parents[2] / "bin/ringfort")
    CHECKER = str(ROOT / "check_history")
    CHART_JS = ROOT / CHART_NAME
    REPORTS = "chaos-reports"
else:
    COMMAND = "./dev chaos"
    RINGFORT = str(ROOT / "build/release/ringfort")
    CHECKER = str(ROOT / "build/release/chaos/check_history")
    CHART_JS = next(ROOT.glob(f"build/*/chaos/{CHART_NAME}"), ROOT / "build/release/chaos" / CHART_NAME)
    REPORTS = str(ROOT / "build/chaos")
