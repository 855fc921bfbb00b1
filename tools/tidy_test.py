"""Negative test of tidy.py: break each rule in a scratch tree, and expect exactly those reports."""

import json
import os
import pathlib
import subprocess
import sys
import tempfile

TIDY = pathlib.Path(__file__).resolve().parent / "tidy.py"


def module(path, body="return 1;", before=""):
    """Return a .c file that defines one function, named after the file, and its header."""
    name = pathlib.Path(path).stem
    return {f"{path}.c": f"{before}\nint {name}(void)\n{{\n    {body}\n}}\n", f"{path}.h": f"int {name}(void);\n"}


def calls(path, callee):
    return module(path, f"return {callee}();", f"int {callee}(void);")


CLEAN = {
    **module("quorum/vnode/store"),
    **calls("quorum/coordinator/request", "store"),
    **calls("redis/session/session", "request"),
    **module("node/peer/wire"),
    **calls("node/io/loop", "rand"),
    **module("node/io/departure", "return time(0) + CLOCK_MONOTONIC;", "#include <time.h>"),
    "node/io/disk.h": '#include "storage/storage.h"\n#include <uv.h>\n',
    "node/io/log.h": '/* strcpy(a, b) */\nstatic const char text[] = "malloc(1)";\n',
    "base/limits.h": "int f(void) { return MIN(a == b, c <= d ? reader_left(in) : -e) + n++; }\n",
    "base/choices.h": "void f(void) { a = a ? b : c; d = e ? d + 1 : g(e ? d : 0); h = h->i ? j : h->i; }\n",
    **calls("gossip/ping", "pong"),
    **calls("gossip/pong", "ping"),
    "storage/rocks_open.h": "#include <rocksdb/c.h>\n",
}

# (files added to the clean tree, the start of the expected report)
CASES = [
    ({"base/a.h": '#include "ring/ring.h"'}, "base/a.h:1: base/ must not include ring/ring.h"),
    ({"keyspace/a.h": '#include "storage/storage.h"'}, "keyspace/a.h:1: keyspace/ must not include storage/"),
    ({"quorum/scrub/a.h": '#include "txn/commit/voter.h"'}, "quorum/scrub/a.h:1: quorum/scrub/ must not include txn/"),
    ({"quorum/scrub/b.h": '#include "keyspace/undo/rules.h"'}, "quorum/scrub/b.h:1: quorum/scrub/ must not include"),
    ({"txn/scheduler/a.h": '#include "keyspace/undo/rules.h"'}, "txn/scheduler/a.h:1: txn/scheduler/ must not"),
    ({"quorum/env/a.h": '#include "keyspace/keyspace.h"'}, "quorum/env/a.h:1: quorum/env/ must not include"),
    ({"redis/acl/a.h": '#include "node/peer/wire.h"'}, "redis/acl/a.h:1: redis/acl/ must not include node/peer/"),
    ({"node/a.h": '#include "node/io/disk.h"'}, "node/a.h:1: node/ must not include node/io/"),
    ({"cli/a.h": '#include "tests/lib/unit.h"'}, "cli/a.h:1: cli/ must not include tests/"),
    ({"cli/lin.h": '#include "chaos/checkers/lin.h"'}, "cli/lin.h:1: cli/ must not include chaos/"),
    ({"chaos/checkers/a.h": '#include "tests/lib/unit.h"'}, "chaos/checkers/a.h:1: chaos/checkers/ must not include"),
    ({"ring/a.h": '#include "slot.h"'}, 'ring/a.h:1: include "slot.h" does not name its folder'),
    ({"node/new/a.h": "\n"}, "node/new/a.h:1: the folder is not listed"),
    (calls("quorum/vnode/upward", "request"), "quorum/vnode/upward.c:1: quorum/vnode/ must not call quorum/coord"),
    (calls("node/cluster/across", "session"), "node/cluster/across.c:1: node/cluster/ must not call redis/session"),
    ({"ring/b.h": "#include <msgpack.h>"}, "ring/b.h:1: <msgpack.h> is allowed only in base/schema.c"),
    ({"node/io/b.h": "#include <rocksdb/c.h>"}, "node/io/b.h:1: <rocksdb/c.h> is allowed only"),
    ({"node/b.h": "#include <uv.h>"}, "node/b.h:1: <uv.h> is allowed only"),
    ({"ring/c.h": "#include <xxhash.h>"}, "ring/c.h:1: <xxhash.h> is allowed only"),
    ({"ring/d.h": "void f(void) { strcpy(a, b); }"}, "ring/d.h:1: strcpy is banned"),
    ({"node/io/c.h": "void f(void) { sem_timedwait(a, b); }"}, "node/io/c.h:1: sem_timedwait is banned"),
    ({"cli/b.h": "void f(void) { while (time(NULL) < end) {} }"}, "cli/b.h:1: time reads the wall clock"),
    (
        module("node/io/datadir", "return time(0) +\n CLOCK_REALTIME;", "#include <time.h>"),
        "node/io/datadir.c:5: CLOCK_REALTIME reads the wall clock",
    ),
    ({"ring/e.h": "void f(void) { malloc (1); }"}, "ring/e.h:1: malloc is allowed only in base/"),
    ({"ring/f.h": "bool f(void) { return MUTANT(low_timestamp); }"}, "ring/f.h:1: a mutant belongs in a .c file"),
    ({"ring/i.h": "int f(void) { return MAX(g(a) /\n ++n, b); }"}, "ring/i.h:2: `++` in an argument of MAX"),
    ({"ring/j.h": "void f(void) { MAYBE(a += 1); }"}, "ring/j.h:1: `+=` in an argument of MAYBE"),
    ({"tests/c.h": "int f(void) { return MIN(prng_next(p), 1); }"}, "tests/c.h:1: `prng_next` in an argument of MIN"),
    ({"ring/k.h": "void f(void) { env_log(env, 3, text); }"}, "ring/k.h:1: a number as a log level"),
    ({"ring/l.h": "int f(void) { return ms * 1000000ULL; }"}, "ring/l.h:1: a unit of time of its own"),
    ({"tests/d.h": "enum { MS = 1000000 };"}, "tests/d.h:1: a unit of time of its own"),
    ({"tests/b.h": f"/* {'x' * 95} */"}, "tests/b.h:1: 101 columns"),
    ({"ring/g.h": "/* TO" "DO: later */"}, "ring/g.h:1: a note to do something later"),
    ({"ring/h.h": "int f(void)\n{\n" + "    g();\n" * 71 + "}\n"}, "ring/h.h:2: a function of 71 lines"),
    ({"ring/bare.c": "int bare(void) { return 1; }\n"}, "ring/bare.c:1: the file has no header of its own"),
    (module("ring/hidden", before="int other(void) { return 1; }"), "ring/hidden.c:1: other is not declared in"),
    ({"ring/unbuilt.c": "\n"}, "ring/unbuilt.c:1: the file has not been built"),
    (
        {path: text for i in range(7) for path, text in calls(f"gossip/f{i}", f"f{(i + 1) % 7}").items()},
        "gossip/f0.c:1: 7 files call each other in a cycle",
    ),
    ({**calls("storage/up", "down"), **calls("storage/down", "up")}, "storage/down.c:1: a call cycle in a folder"),
    ({"ring/m.h": "void f(void) { x = c ? y : x; }"}, "ring/m.h:1: x is assigned to itself"),
    ({"ring/n.h": "void f(void) { g();\n a->b[i] = c ? a->b[i]\n : 0; }"}, "ring/n.h:2: a->b[i] is assigned to itself"),
    ({"ring/o.h": "void f(void) { a = b = c ? 0 : b; }\n"}, "ring/o.h:1: b is assigned to itself"),
    ({"ring/p.h": "void f(void) { switch (a) { default: b = c ? 0 : b; } }\n"}, "ring/p.h:1: b is assigned to itself"),
    ({"tests/e.h": "void f(void) { *x = c ? 1 : d ? *x : 2; }"}, "tests/e.h:1: *x is assigned to itself"),
    (calls("keyspace/dice", "rand"), "keyspace/dice.c:1: rand in pure code"),
    (calls("redis/resp/runs", "uv_run"), "redis/resp/runs.c:1: uv_run in pure code"),
    (
        module("base/talks", 'return printf("%d", 1);', "int printf(const char *, ...);"),
        "base/talks.c:1: printf in pure code",
    ),
    (module("ring/counts", "return ++sum;", "static int sum;"), "ring/counts.c:1: sum is a global variable"),
    (module("ring/local", "static int sum = 5; return ++sum;"), "ring/local.c:4: sum is a global variable"),
]


def run_tidy(files):
    """Write and compile a tree; return the exit status of tidy.py and the lines that it printed."""
    with tempfile.TemporaryDirectory() as directory:
        root, commands = pathlib.Path(directory), []
        for path, text in files.items():
            (root / path).parent.mkdir(parents=True, exist_ok=True)
            (root / path).write_text(text)
            if path.endswith(".c") and "unbuilt" not in path:
                output = f"CMakeFiles/rf_test.dir/{path}.o"
                (root / output).parent.mkdir(parents=True, exist_ok=True)
                command = [os.environ.get("CC", "cc"), "-w", "-o", output, "-c", path]
                subprocess.run(command, cwd=root, check=True)
                commands.append({"file": str(root / path), "command": " ".join(command)})
        (root / "compile_commands.json").write_text(json.dumps(commands))
        result = subprocess.run([sys.executable, TIDY, root, "--root", root], text=True, capture_output=True)
        return result.returncode, (result.stdout + result.stderr).splitlines()


def main():
    problems = []
    status, lines = run_tidy(CLEAN)
    if status != 0:
        problems += ["a clean tree was refused:", *lines]
    status, lines = run_tidy({**CLEAN, **{path: text for files, _ in CASES for path, text in files.items()}})
    expected = tuple(start for _, start in CASES)
    problems += [f"not reported: {start}" for start in expected if not any(line.startswith(start) for line in lines)]
    problems += [f"not expected: {line}" for line in lines if not line.startswith(expected)]
    if status != 1:
        problems.append(f"exit status {status} for a tree with violations")
    print("\n".join([*problems, f"COUNT tidy_negative_cases {len(CASES)}"]))
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
