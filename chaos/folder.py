"""Writes the folder of a run: report.html, report.json and, if the run has failed, its history and logs."""

import base64
import hashlib
import json
import os
import pathlib
import re
import shutil
import string
import tempfile
import time

from chaos.base import CHART_JS
from chaos.facts import Facts, verdict_of
from chaos.finding import Problem
from chaos.records import history_text
from chaos.support.checks import Failed

PAGE = pathlib.Path(__file__).parent / "page"


def check_writable(parent):
    """Create the folder for reports. Raise Failed if that is impossible, so that no run is made in vain."""
    try:
        os.makedirs(parent, exist_ok=True)
        tempfile.TemporaryFile(dir=parent).close()
    except OSError as problem:
        raise Failed(
            f"no report can be written to {parent}: {problem.strerror}; choose a folder with --report"
        ) from None


def new_folder(parent, name):
    """Create the folder PARENT/NAME-TIME, and return its path. A number is appended if that exists."""
    stem = os.path.join(parent, f"{pathlib.Path(name).stem}-{time.strftime('%Y%m%d-%H%M%S')}")
    folder, number = stem, 1
    while True:
        try:
            os.makedirs(folder)
            return folder
        except FileExistsError:
            number += 1
            folder = f"{stem}-{number}"


def page_of(facts):
    """Return a page that contains the facts, its scripts and its styles.

    The facts are untrusted. They are embedded as JSON without any `<`, and the script inserts them only as text. The
    content security policy admits no other script and no request."""
    try:
        library = CHART_JS.read_text(encoding="utf-8")
    except OSError as problem:
        raise Failed(f"the report needs Chart.js, from the package libjs-chart.js: {problem}") from None
    script = library + "\n" + (PAGE / "report.js").read_text(encoding="utf-8")
    return string.Template((PAGE / "report.html").read_text(encoding="utf-8")).substitute(
        style=(PAGE / "report.css").read_text(encoding="utf-8"),
        facts=json.dumps(facts, separators=(",", ":")).replace("<", "\\u003c"),
        script=script,
        digest=base64.b64encode(hashlib.sha256(script.encode()).digest()).decode(),
    )


def keep_evidence(facts, folder):
    """Write the history of the run and copy the logs into `folder`. Return the names of the files."""
    load, cluster = facts.run.load, facts.run.chaos.cluster
    with open(folder / "history.jsonl", "w", encoding="ascii") as file:
        file.writelines(json.dumps(facts.operation(operation)) + "\n" for operation in load.operations())
    (folder / "registers.txt").write_text(history_text(load.registers.histories), encoding="ascii")
    logs = {path.name: path for path in pathlib.Path(cluster.directory).glob("*.log")}
    logs |= {f"{os.path.basename(node.name)}.log": node.log for node in cluster.nodes if os.path.isfile(node.log)}
    for name, path in logs.items():
        shutil.copyfile(path, folder / name)
    return ["history.jsonl", "registers.txt", *sorted(logs)]


def relocate(run, folder, kept):
    """Rewrite the paths in the messages of a run, because the directory of its cluster is about to be removed.

    A file in `kept` gets its path in `folder`. Any other file keeps only its name within the cluster."""

    def moved(match):
        name = match[1] or "(the directory of the cluster)"
        return str(folder / name) if name in kept else name

    pattern = re.compile(re.escape(run.chaos.cluster.directory) + r"(?:/([\w./-]*\w))?")
    if run.failure is not None:
        run.failure = pattern.sub(moved, run.failure)
    for finding in run.audit.findings:
        finding.objections = [Problem(pattern.sub(moved, problem), *problem.times) for problem in finding.objections]


def save(run, folder):
    """Write the files of a run into `folder`, which is created if necessary. Call before the cluster is
    removed, and before the run is printed.

    Return the lines that name the files. The last one names the page. Raise Failed if a file cannot be written."""
    folder = pathlib.Path(folder).absolute()
    source = Facts(run)
    try:
        folder.mkdir(parents=True, exist_ok=True)
        kept = [] if verdict_of(run)[0] == "passed" else keep_evidence(source, folder)
        relocate(run, folder, kept)
        facts = source.all() | {"files": kept}
        (folder / "report.json").write_text(json.dumps(facts, indent=1) + "\n", encoding="ascii")
        (folder / "report.html").write_text(page_of(facts), encoding="utf-8")
    except OSError as problem:
        raise Failed(f"the report cannot be written to {folder}: {problem}") from None
    return [
        *(f"kept: {folder / name}" for name in kept),
        f"facts: {folder / 'report.json'}",
        f"report: {folder / 'report.html'}",
    ]
