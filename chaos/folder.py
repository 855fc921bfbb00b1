"""Writes the folder of a run: report.html, report.json and, if the run has failed, its history and logs.

The folder can be one in which other users write, such as /tmp, while the tool runs as root. So it is opened one name at
a time, without following their symbolic links, and each file is newly created in the opened folder.
"""

import base64
import contextlib
import errno
import hashlib
import itertools
import json
import os
import pathlib
import re
import stat
import string
import time

from chaos.application import without_password
from chaos.base import CHART_JS
from chaos.facts import Facts, verdict_of
from chaos.finding import Problem
from chaos.records import history_text
from chaos.support.checks import Failed

PAGE = pathlib.Path(__file__).parent / "page"
LINKS_MAX = 40
ONLY_PATH = os.O_PATH | os.O_NOFOLLOW


def open_folder(path):
    """Create a folder and its parents if necessary, and return a descriptor for it. Raise OSError if that fails."""
    trusted = os.geteuid(), os.stat("/").st_uid  # In a user namespace, the id of root is not 0.
    names, links_count = list(pathlib.PurePath(path).parts), 0
    folder = os.open(".", ONLY_PATH)
    try:
        while names:
            name = names.pop(0)
            with contextlib.suppress(FileExistsError):
                os.mkdir(name, dir_fd=folder)
            found = os.open(name, ONLY_PATH, dir_fd=folder)
            status = os.fstat(found)
            if stat.S_ISLNK(status.st_mode):
                names[:0] = pathlib.PurePath(os.readlink("", dir_fd=found)).parts
                os.close(found)
                links_count += 1
                if status.st_uid not in trusted:
                    raise OSError(errno.ELOOP, f"{name} is a symbolic link of another user")
                if links_count > LINKS_MAX:
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
            else:
                os.close(folder)
                folder = found
        return os.dup(folder)
    finally:
        os.close(folder)


@contextlib.contextmanager
def opened(path):
    folder = open_folder(path)
    try:
        yield folder
    finally:
        os.close(folder)


def create(folder, name):
    """Return a new binary file in an opened folder. A link or a file of that name is replaced, and never written to."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(name, dir_fd=folder)
    return open(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o666, dir_fd=folder), "wb")


def write(folder, name, text):
    with create(folder, name) as file:
        file.write(text.encode())


def check_writable(parent):
    """Create the folder for reports. Raise Failed if that is impossible, so that no run is made in vain."""
    try:
        with opened(parent) as folder:
            name = f".probe-{os.getpid()}"
            write(folder, name, "")
            os.unlink(name, dir_fd=folder)
    except OSError as problem:
        raise Failed(
            f"no report can be written to {parent}: {problem.strerror}; choose a folder with --report"
        ) from None


def new_folder(parent, name):
    """Create the folder PARENT/NAME-TIME, and return its path. A number is appended if that exists."""
    stem = f"{pathlib.Path(name).stem}-{time.strftime('%Y%m%d-%H%M%S')}"
    with opened(parent) as folder:
        for number in itertools.count(1):
            name = stem if number == 1 else f"{stem}-{number}"
            with contextlib.suppress(FileExistsError):
                os.mkdir(name, dir_fd=folder)
                return os.path.join(parent, name)


def page_of(facts):
    """Return a page that contains the facts, its scripts and its styles.

    The facts are untrusted. They are embedded as JSON without any `<`, and the script inserts them only as text. The
    content security policy admits no other script and no request."""
    try:
        library = CHART_JS.read_text(encoding="utf-8")
    except OSError as problem:
        raise Failed(f"the report needs Chart.js, which the build puts beside check_history: {problem}") from None
    script = library + "\n" + (PAGE / "report.js").read_text(encoding="utf-8")
    return string.Template((PAGE / "report.html").read_text(encoding="utf-8")).substitute(
        style=(PAGE / "report.css").read_text(encoding="utf-8"),
        facts=json.dumps(facts, separators=(",", ":")).replace("<", "\\u003c"),
        script=script,
        digest=base64.b64encode(hashlib.sha256(script.encode()).digest()).decode(),
    )


def keep_evidence(facts, folder):
    """Write the history of the run and copy the logs into an opened folder. Return the names of the files."""
    load, cluster = facts.run.load, facts.run.chaos.cluster
    with create(folder, "history.jsonl") as file:
        file.writelines(json.dumps(facts.operation(operation)).encode() + b"\n" for operation in load.operations())
    write(folder, "registers.txt", history_text(load.registers.histories))
    logs = sorted(pathlib.Path(cluster.directory).glob("*.log"))
    for path in logs:
        with open(path, "rb") as log, create(folder, path.name) as file:
            file.writelines(without_password(line, cluster.password) for line in log)
    return ["history.jsonl", "registers.txt", *(path.name for path in logs)]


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
        with opened(folder) as descriptor:
            kept = [] if verdict_of(run)[0] == "passed" else keep_evidence(source, descriptor)
            relocate(run, folder, kept)
            facts = source.all() | {"files": kept}
            write(descriptor, "report.json", json.dumps(facts, indent=1) + "\n")
            write(descriptor, "report.html", page_of(facts))
    except OSError as problem:
        raise Failed(f"the report cannot be written to {folder}: {problem}") from None
    return [
        *(f"kept: {folder / name}" for name in kept),
        f"facts: {folder / 'report.json'}",
        f"report: {folder / 'report.html'}",
    ]
