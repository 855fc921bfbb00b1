"""Backups to stores that behave as real ones do, and the failures of `--verify` that are no damage."""

import hashlib
import http.server
import os
import shutil
import threading
import urllib.parse

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from tests.e2e.data.backup_chains import flip, is_alerted
from tests.e2e.data.backup_damage import expect, files
from tests.e2e.data.backup_increments import tool, write
from tests.support.cases import arguments, main, run_steps

# If $CUT is in the name of an upload, the store gets only its first bytes. Other calls fail if they match $REFUSE.
WRAPPER = """#!/bin/sh
case "$*" in rcat*${CUT:-none}*) head -c 20 | %(rclone)s "$@"; exit 1;; esac
case "$*" in ${REFUSE:-none}) echo "the store is down" >&2; exit 1;; esac
exec %(rclone)s "$@"
"""


class LockedStore(http.server.BaseHTTPRequestHandler):
    """An S3 server with one bucket, which must be created and has Object Lock."""

    objects = None

    def log_message(self, *_):
        pass

    def answer(self, status, text="", tag=""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.send_header("Last-Modified", self.date_time_string())
        self.send_header("ETag", f'"{tag}"')
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(text.encode("latin-1"))

    def serve(self):
        name = urllib.parse.urlsplit(self.path).path.removeprefix("/bucket").lstrip("/")
        data = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        objects = LockedStore.objects
        if self.command == "PUT" and not name:
            LockedStore.objects = objects or {}
            self.answer(200)
        elif objects is None:
            self.answer(404, "<Error><Code>NoSuchBucket</Code></Error>")
        elif self.command == "PUT" and "Content-MD5" not in self.headers:
            self.answer(400, "<Error><Code>InvalidRequest</Code></Error>")
        elif not name:
            row = "<Contents><Key>%s</Key><Size>%d</Size><LastModified>2020-02-02T00:00:00Z</LastModified></Contents>"
            rows = "".join(row % (key, len(value)) for key, value in sorted(objects.copy().items()))
            self.answer(200, f"<ListBucketResult>{rows}</ListBucketResult>")
        elif self.command == "PUT":
            objects[name] = data
            self.answer(200, tag=hashlib.md5(data).hexdigest())
        elif name in objects:
            first = int(self.headers.get("Range", "=0-").partition("=")[2].partition("-")[0])
            self.answer(200, objects[name][first:].decode("latin-1"), hashlib.md5(objects[name]).hexdigest())
        else:
            self.answer(404, "<Error><Code>NoSuchKey</Code></Error>")

    do_GET = do_HEAD = do_PUT = serve


def with_variables(command, **variables):
    return ["env", *(f"{name}={value}" for name, value in variables.items()), *command]


def a_new_bucket_with_object_lock_takes_a_backup(cluster, _):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), LockedStore) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        command = with_variables(
            tool(cluster, "backup", "s3://bucket"),
            AWS_ENDPOINT_URL=f"http://127.0.0.1:{server.server_port}",
            AWS_ACCESS_KEY_ID="id",
            AWS_SECRET_ACCESS_KEY="secret",
            AWS_EC2_METADATA_DISABLED="true",
        )
        expect(0, command)
        server.shutdown()
    check(any(name.endswith(".snapshot") for name in LockedStore.objects), "the bucket has a manifest")


def a_remote_needs_its_colon(cluster, directory):
    for remote in directory, f"{directory}/a:b", "":
        expect(1, tool(cluster, "backup", f"rclone:{remote}"), "with a colon")
    check(not os.path.exists(directory), "no directory is created")


def preferences_for_rclone_change_nothing(cluster, directory):
    variables = {f"RCLONE_{name}": "true" for name in ("PROGRESS", "QUIET", "DRY_RUN", "IGNORE_EXISTING", "CSV")}
    variables.update(RCLONE_VERBOSE=1, RCLONE_EXCLUDE="*.data", RCLONE_LOG_FILE="/dev/stdout")
    expect(0, with_variables(tool(cluster, "backup", f"rclone::local:{directory}"), **variables))
    expect(0, with_variables(tool(cluster, "backup", "--verify", f"rclone::local:{directory}"), **variables))


def an_interrupted_upload_is_no_damage(cluster, directory):
    for name in ".copy", ".snapshot", "LATEST":
        expect(1, with_variables(tool(cluster, "backup", f"rclone::local:{directory}"), CUT=name), "cannot write")
        expect(0, tool(cluster, "backup", "--verify", directory))
    check("an increment" in run(tool(cluster, "backup", directory), 120), "the chain goes on")
    os.rename(f"{directory}/LATEST", f"{directory}/LATEST.9-1.tmp")  # As in the middle of `rclone moveto`.
    expect(0, tool(cluster, "backup", "--verify", directory))


def a_store_that_fails_is_no_damage(cluster, directory):
    command = tool(cluster, "backup", "--verify", f"rclone::local:{directory}.small")
    run(tool(cluster, "backup", f"{directory}.small"), 120)
    for pattern in "cat*.data", "cat*.snapshot", "cat*.copy":
        expect(1, with_variables(command, REFUSE=pattern), "the verification is incomplete")
    check_equal((is_alerted(cluster), files(f"{directory}.small", "*.damaged")), (False, []), "the alert and the marks")


def another_key_is_no_damage(cluster, directory):
    def with_key(name, *words):
        return tool(cluster, "backup", "--key-file", f"{cluster.root}/{name}", *words, f"{directory}.encrypted")

    for name in "old", "new", "wrong":
        run(["age-keygen", "-o", f"{cluster.root}/{name}"])
    run(with_key("old"), 120)
    run(with_key("new"), 120)
    for name in "old", "new", "wrong":
        expect(1, with_key(name, "--verify"), "does not count as damage")
        check(not is_alerted(cluster), f"the {name} key raises no alert")
    for pattern in "*.snapshot.age", "*.copy.age":
        flip(files(f"{directory}.encrypted", pattern)[-1])
    expect(1, with_key("new", "--verify"), "1 of the 2 snapshots")
    check(is_alerted(cluster), "two damaged files of a manifest raise the alert")


def body():
    with Cluster(arguments().ringfort, 1, {"partitions": 16, "request-timeout-ms": 8000}) as cluster:
        with open(f"{cluster.root}/rclone", "w", encoding="ascii") as file:
            file.write(WRAPPER % {"rclone": shutil.which("rclone")})
        os.chmod(f"{cluster.root}/rclone", 0o755)
        os.environ["PATH"] = f"{cluster.root}:{os.environ['PATH']}"
        write(cluster, (0, "SET", "key", os.urandom(200_000)))  # rclone streams files above 100 KB by default.
        run_steps(
            [
                a_new_bucket_with_object_lock_takes_a_backup,
                a_remote_needs_its_colon,
                preferences_for_rclone_change_nothing,
                an_interrupted_upload_is_no_damage,
                a_store_that_fails_is_no_damage,
                another_key_is_no_damage,
            ],
            cluster,
            f"{cluster.root}/backup",
        )


if __name__ == "__main__":
    main(body)
