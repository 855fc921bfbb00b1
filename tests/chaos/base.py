"""Locates the programs that the chaos tests need.

The tests run from the source tree or from an installation. In an installation, ROOT holds the checker beside the package `tests`.
"""

from tests.support.processes import ROOT

if (ROOT / "check_history").exists():
    COMMAND = "ringfort-chaos"
    RINGFORT = str(ROOT.parents[2] / "bin/ringfort")
    CHECKER = str(ROOT / "check_history")
else:
    COMMAND = "./dev chaos"
    RINGFORT = str(ROOT / "build/release/ringfort")
    CHECKER = str(ROOT / "build/release/tests/chaos/check_history")
