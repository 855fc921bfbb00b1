"""Encrypted backups through rclone, to a store that fails halfway.

The remote is a directory behind rclone, and a wrapper of rclone makes it fail. If SeaweedFS's program `weed` is on the PATH,
the same claims also run on its S3 server, behind a proxy that cuts the connections.
"""

import contextlib
import os
import random
import shutil
import socket
import threading

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, run, spawn
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.e2e.data.backup import check_fails
from tests.support.cases import arguments, main, run_steps

VALUES = [random.Random(i).randbytes(500_000) for i in range(24)]  # They need two files.
WRAPPER = """#!/bin/sh
case "$*" in rcat*.snapshot*) [ -e "$0.fails" ] && echo "the store is down" >&2 && exit 1;; esac
case "$*" in cat*.data*) rm "$0.reads-nothing" 2>/dev/null && exit 0;; esac
case "$*" in lsf*) [ -e "$0.omits" ] && echo >>"$0.lists" && [ "$(wc -l <"$0.lists")" = 3 ] && set -- "--exclude=$(cat "$0.omits")" "$@";; esac
case "$*" in cat*.snapshot*) mv "$0.script" "$0.running" 2>/dev/null && sh "$0.running" >&2;; esac
case "$*" in lsf*) rm "$0.hangs" 2>/dev/null && exec sleep 600;; esac
exec %s "$@"
"""


class Directory:
    """Fails when the manifest is written, after the data."""

    def __init__(self, root):
        self.location, self.remote, self.wrapper = f"rclone::local:{root}/remote", f"{root}/remote", f"{root}/rclone"
        with open(self.wrapper, "w", encoding="ascii") as file:
            file.write(WRAPPER % shutil.which("rclone"))
        os.chmod(self.wrapper, 0o755)
        os.environ["PATH"] = f"{root}:{os.environ['PATH']}"

    def fail(self):
        os.symlink(self.wrapper, self.wrapper + ".fails")

    def recover(self):
        os.remove(self.wrapper + ".fails")


class Seaweed:
    """Fails in the middle of a data file."""

    def __init__(self, root):
        base, self.budget = reserve_ports(), float("inf")
        self.port, listener = base + 3, socket.create_server(("127.0.0.1", 0))
        os.mkdir(f"{root}/weed")
        os.environ.update(
            AWS_ENDPOINT_URL=f"http://127.0.0.1:{listener.getsockname()[1]}",
            AWS_ACCESS_KEY_ID="id",
            AWS_SECRET_ACCESS_KEY="secret",
        )  # The server takes its credentials from these too.
        ports = [
            f"-{name}.port{kind}={base + offset + i}"
            for i, name in enumerate(["master", "volume", "filer", "s3"])
            for kind, offset in (("", 0), (".grpc", 100))
        ]
        self.process = spawn(
            [
                "weed",
                "server",
                "-ip=127.0.0.1",
                f"-dir={root}/weed",
                "-s3",
                "-s3.port.iceberg=0",
                "-volume.max=100",
                "-master.volumeSizeLimitMB=64",
                "-master.telemetry=false",
                *ports,
            ],
            f"{root}/weed.log",
            cwd=f"{root}/weed",
        )
        wait_until(
            lambda: socket.socket().connect_ex(("127.0.0.1", self.port)) == 0, lambda: read_text(f"{root}/weed.log"), 60
        )
        threading.Thread(target=self.serve, args=(listener,), daemon=True).start()
        self.location = "s3://backups/one"
        self.remote = f":s3,provider=Other,env_auth=true,endpoint='http://127.0.0.1:{self.port}':backups/one"

    def pump(self, source, sink):
        with contextlib.suppress(OSError):
            while self.budget > 0 and (data := source.recv(1 << 16)):
                self.budget -= len(data)
                sink.sendall(data)
        for end in source, sink:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def serve(self, listener):
        while True:
            ends = listener.accept()[0], socket.create_connection(("127.0.0.1", self.port))
            for pair in ends, ends[::-1]:
                threading.Thread(target=self.pump, args=pair, daemon=True).start()

    def fail(self):
        self.budget = 6_000_000

    def recover(self):
        self.budget = float("inf")


def tool(cluster, subcommand, store, *words, key="key"):
    return [
        cluster.binary,
        subcommand,
        "-p",
        str(cluster[0].port),
        *(["--key-file", f"{cluster.root}/{key}"] if key else []),
        *words,
        store.location,
    ]


def files_of(store):
    return run(["rclone", "lsf", "-q", store.remote]).split()


def restore_and_read(cluster, connection, store):
    served(connection, "FLUSHALL")
    run(tool(cluster, "restore", store), 120)
    return served(connection, "MGET", "secret", *range(len(VALUES)))


def a_backup_is_encrypted(cluster, connection, store):
    served(connection, "FLUSHALL")
    served(connection, "SET", "secret", VALUES[0][:1000])
    run(tool(cluster, "backup", store), 120)
    check_equal(
        [name for name in files_of(store) if not name.endswith(".age")], ["LATEST"], "the files that are not encrypted"
    )
    check_equal(run(["rclone", "cat", "-q", store.remote]).count("age-encryption.org/v1"), 3, "the files of age")
    check_fails(tool(cluster, "backup", store, "--every", "1s", key=None), "--key-file")
    check_fails(tool(cluster, "restore", store, key="other"), "cannot decrypt")


def a_store_that_fails_damages_no_snapshot(cluster, connection, store):
    for number, value in enumerate(VALUES):
        served(connection, "SET", number, value)
    store.fail()
    check_fails(tool(cluster, "backup", store), "cannot write")
    store.recover()
    check("is intact: 1 keys" in run(tool(cluster, "backup", store, "--verify"), 120), "the earlier snapshot")
    check("an increment" in run(tool(cluster, "backup", store), 120), "the next snapshot")
    check(restore_and_read(cluster, connection, store) == [VALUES[0][:1000], *VALUES], "the restored values")


def expired_files_are_deleted(cluster, connection, store):
    served(connection, "DEL", *range(len(VALUES)))
    earlier = set(files_of(store))
    run(tool(cluster, "backup", store, "--full"), 120)
    run(tool(cluster, "backup", store, "--retain", "1ms"), 120)
    check_equal(earlier & set(files_of(store)), {"LATEST"}, "what remains of the first chain")
    check("is intact: 1 keys" in run(tool(cluster, "backup", store, "--verify"), 120), "the second chain")


def an_empty_read_is_repeated(cluster, _, store):
    os.symlink(store.wrapper, store.wrapper + ".reads-nothing")
    check("is intact" in run(tool(cluster, "backup", store, "--verify"), 120), "the backup verifies")
    check(not os.path.exists(store.wrapper + ".reads-nothing"), "a read was empty")


def an_incomplete_listing_deletes_nothing(cluster, _, store):
    run(tool(cluster, "backup", store, "--full"), 120)
    run(tool(cluster, "backup", store), 120)
    middle = max(name for name in files_of(store) if ".snapshot" in name)
    run(tool(cluster, "backup", store), 120)
    with open(store.wrapper + ".omits", "w", encoding="ascii") as file:  # From the listing that precedes the deletion.
        file.write(middle)
    run(tool(cluster, "backup", store, "--retain", "1ms"), 120)
    check_equal(read_text(store.wrapper + ".lists"), "\n" * 3, "the listings")
    check("is intact" in run(tool(cluster, "backup", store, "--verify"), 120), "the backup verifies")


def a_chain_that_expires_during_verification_is_no_damage(cluster, _, store):
    with open(store.wrapper + ".script", "w", encoding="ascii") as file:
        file.write(
            "\n".join(" ".join(tool(cluster, "backup", store, *words)) for words in (["--full"], ["--retain", "1ms"]))
        )
    check("verifying again" in run(tool(cluster, "backup", store, "--verify"), 120), "the second attempt succeeds")


def a_signal_ends_the_wait_for_a_silent_store(cluster, _, store):
    os.symlink(store.wrapper, store.wrapper + ".hangs")
    process = spawn(tool(cluster, "backup", store), store.wrapper + ".log")
    wait_until(lambda: not os.path.exists(store.wrapper + ".hangs"), "the backup lists the store")
    process.terminate()
    check(
        process.wait(120) == 1 and "does not answer" in read_text(store.wrapper + ".log"),
        read_text(store.wrapper + ".log"),
    )


def a_bundle_of_certificates_is_accepted(cluster):
    environment = {
        **os.environ,
        "AWS_CA_BUNDLE": f"{cluster.root}/ca.pem",
        "AWS_ENDPOINT_URL": "https://127.0.0.1:1",
        "AWS_ACCESS_KEY_ID": "id",
        "AWS_SECRET_ACCESS_KEY": "secret",
        "RCLONE_LOW_LEVEL_RETRIES": "1",
    }
    run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ed25519",
            "-nodes",
            "-subj",
            "/CN=ca",
            "-keyout",
            os.devnull,
            "-out",
            environment["AWS_CA_BUNDLE"],
        ]
    )
    output = run([cluster.binary, "backup", "--list", "s3://backups"], check_status=False, env=environment)
    check("connection refused" in output, f"rclone tries to connect: {output}")


def body():
    with Cluster(arguments().ringfort, 1, {"partitions": 16, "request-timeout-ms": 8000}) as cluster, cluster[
        0
    ].connect(60) as connection:
        for key in "key", "other":
            run(["age-keygen", "-o", f"{cluster.root}/{key}"])
        run_steps([a_bundle_of_certificates_is_accepted], cluster)
        for kind in [Directory] + [Seaweed] * bool(shutil.which("weed")):
            store = kind(cluster.root)
            try:
                run_steps(
                    [a_backup_is_encrypted, a_store_that_fails_damages_no_snapshot, expired_files_are_deleted],
                    cluster,
                    connection,
                    store,
                )
                if kind is Directory:
                    run_steps(
                        [
                            an_empty_read_is_repeated,
                            an_incomplete_listing_deletes_nothing,
                            a_chain_that_expires_during_verification_is_no_damage,
                            a_signal_ends_the_wait_for_a_silent_store,
                        ],
                        cluster,
                        connection,
                        store,
                    )
            finally:
                if kind is Seaweed:
                    store.process.kill()
                    store.process.wait()


if __name__ == "__main__":
    main(body)
