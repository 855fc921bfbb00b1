"""Publishes runs of `./dev chaos bad-week` as docs/internals/bad-week-report.md, with a picture of the first run.

    python3 -m tools.qualify.bad_week DIRECTORY

DIRECTORY is that of --report, and is named after the commit of its runs. They must have been made on this machine.
"""

import argparse
import collections
import json
import pathlib
import re
import tempfile

from chaos.bad_week import pairs_of
from tests.console.browser import Browser
from tools.qualify.campaigns import ROOT
from tools.qualify.qualify import machine
from tools.qualify.report import duration

PAGE = ROOT / "docs/internals/bad-week-report.md"
PICTURE = ROOT / "docs/images" / "bad-week.png"


def run_lines(runs):
    yield "| Seed | Pairs | Time | Succeeded | Refused | Uncertain | Result |"
    yield "| ---: | --- | ---: | ---: | ---: | ---: | --- |"
    for run in runs:
        pairs = "; ".join(" and ".join(pair).replace("_", " ") for pair in pairs_of(run["seed"]))
        counts = " | ".join(f"{run['total'][outcome]:,}" for outcome in ("ok", "refused", "uncertain"))
        result = "Passed" if run["verdict"] == "passed" else f"**Failed:** {run['summary']}"
        yield f"| {run['seed']} | {pairs} | {duration(run['duration_s'])} | {counts} | {result} |"


def check_lines(runs):
    checked, violations = collections.Counter(), collections.Counter()
    for check in (check for run in runs for check in run["checks"]):
        checked[check["name"]] += check["checked"]
        violations[check["name"]] += check["violations_count"]
    yield "| Check | Items | Violations |"
    yield "| --- | ---: | ---: |"
    for name, count in checked.items():
        yield f"| {name[0].upper()}{name[1:]} | {count:,} | {violations[name]:,} |"


def page_lines(runs, commit):
    yield "# Report of the bad week\n"
    yield "This page is generated from runs of the [bad week](bad-week.md). `./dev chaos bad-week --seed SEED` repeats one.\n"
    yield f"* **Commit:** {commit}"
    yield f"* **Machine:** {machine()}"
    yield f"* **Cluster at the start:** {'; '.join(sorted({run['cluster'] for run in runs}))}"
    yield f"* **Date:** {runs[0]['started'][:10]}\n"
    yield "Each run plays the eight troubles alone, and then four pairs. The counts and the plots cover the clients of strings,"
    yield "most of which stay with their node while it is down, restarts or rebuilds. Their errors are therefore expected."
    yield "The checks cover all clients.\n"
    yield from run_lines(runs)
    yield f"\n![The requests and the latency of each node with seed {runs[0]['seed']}](../images/{PICTURE.name})\n"
    yield "## Checks\n"
    yield from check_lines(runs)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=pathlib.Path)
    directory = parser.parse_args().directory.absolute()
    if not re.fullmatch(r"[0-9a-f]{12,}", commit := directory.name):
        parser.error(f"{directory} must be named after a commit, as the folders of build/qualify/bad-week are")
    paths = sorted(directory.rglob("report.json"))
    runs = [json.loads(path.read_text()) for path in paths]
    if {run["script"] for run in runs} != {"bad-week"}:
        parser.error(f"{directory} must have reports of the script bad-week, and no others")
    # Chromium's child processes can still write to the profile while it is removed.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile, Browser(f"{profile}/chromium") as browser:
        browser.call("Page.navigate", url=paths[0].with_suffix(".html").as_uri())
        browser.wait_for("h1", runs[0]["verdict"].capitalize())
        browser.screenshot(PICTURE, width=1400, selector="#plots")
    PAGE.write_text("\n".join(page_lines(runs, commit)) + "\n")
    print(f"The report is {PAGE.relative_to(ROOT)}.")


if __name__ == "__main__":
    main()
