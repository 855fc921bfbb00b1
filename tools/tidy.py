"""Check the rules of the source tree that the compiler does not check.

    tidy.py BUILD_DIRECTORY [--root DIRECTORY] [--report] [PREFIX ...]

Prints each violation as `file:line: message` and exits with status 1 if there is one. With prefixes,
only violations in matching paths are shown. --report prints figures on the structure instead.

Calls and purity are read from the symbols of the compiled objects, so that no macro or forward
declaration can hide them. The layers are listed in cmake/layers.txt.
"""

import argparse
import collections
import json
import os
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
TOP_FOLDERS = (
    "base",
    "ring",
    "gossip",
    "storage",
    "quorum",
    "txn",
    "keyspace",
    "config",
    "redis",
    "node",
    "client",
    "cli",
    "chaos",
    "tests",
)

COLUMNS_MAX = 100
FUNCTION_LINES_MAX = 70
CYCLE_FILES_MAX = 6
# No file in these folders may be part of any call cycle.
ACYCLIC_FOLDERS = ("ring/", "storage/", "redis/session/", "redis/pubsub/", "redis/discovery/", "redis/tracking/")

# Libraries, and the only files that may include them.
LIBRARIES = (
    (r"msgpack(\.h|/)", ("base/schema.c", "redis/script/lib_msgpack.c")),
    (r"lua[a-z-]*\.h|lauxlib\.h", ("redis/script/",)),
    (r"rocksdb/", ("storage/rocks.c", "storage/rocks_", "cli/migrate/old_store.c")),
    (r"zstd\.h", ("cli/backup/frame.c",)),
    (r"jansson\.h", ("client/fields.h",)),
    (r"zlib\.h", ("cli/bug_report/archive.c",)),
    (r"xxhash\.h|openssl/", ("base/base64.c", "base/hash.c", "cli/backup/legacy.c", "node/http/", "node/tls/")),
    (r"(uv|ini|hiredis|microhttpd)(\.h|/)", ("node/http/", "node/io/", "client/", "cli/")),
)
BANNED = {
    **dict.fromkeys(("strcpy", "strcat"), "it has no bound; use struct buf or arena_printf"),
    **dict.fromkeys(("sprintf", "vsprintf", "gets"), "it has no bound; use buf_printf or arena_printf"),
    **dict.fromkeys(("atoi", "atol"), "errors look like 0; use bytes_to_i64"),
    "strtok": "it has hidden state",
    "alloca": "it has no bound; use an arena",
    **dict.fromkeys(
        """cnd_timedwait mq_timedreceive mq_timedsend mtx_timedlock pthread_cond_timedwait pthread_mutex_timedlock
        pthread_rwlock_timedrdlock pthread_rwlock_timedwrlock pthread_timedjoin_np sem_timedwait""".split(),
        "its deadline is on the wall clock; use a function that takes CLOCK_MONOTONIC",
    ),
}
WALL_CLOCK = re.compile(
    r"\b(?:(?:UV_)?CLOCK_REALTIME\w*|CLOCK_TAI)\b|(?<![\w.>])(?:time|ftime|timespec_get|(?:uv_)?gettimeofday)(?=\s*\()"
)
# The only files that may read the wall clock, each in one place, and what they need the date for.
WALL_CLOCK_READERS = {
    "cli/bug_report.c": "the name of the archive",
    "cli/bug_report/archive.c": "the dates of the files",
    "cli/check.c": "the expiry of a certificate",
    "client/clock.c": "TTLs, the names of backups and the output of benchmarks",
    "node/io/compactor.c": "the age of files, across restarts",
    "node/io/datadir.c": "the name of a store that is set aside",
    "node/io/departure.c": "the name of a store that is set aside",
    "node/io/log.c": "the time of a line",
    "node/io/loop.c": "TTLs and timestamps",
    "storage/rocks_clock.c": "converting RocksDB's deadlines",
}
ALLOCATORS = {"malloc", "calloc", "realloc", "free", "strdup", "strndup"}
IMPURE = set(
    """accept accept4 bind clock clock_gettime clock_nanosleep close connect epoll_ctl epoll_wait
    fopen fopen64 fprintf fputc fputs fread fwrite getentropy getenv getrandom gettimeofday listen
    localtime localtime_r nanosleep open open64 openat openat64 perror poll pread pread64 printf putchar
    puts pwrite pwrite64 rand rand_r random read recv recvfrom recvmsg secure_getenv select send sendmsg
    sendto sleep socket srand srandom stderr stdin stdout syscall time usleep vfprintf vprintf write""".split()
)
# abort.c prints a last line before it aborts, and base.c counts the heap memory of the process.
ALLOWED_IN_BASE = {"base/abort.c": {"fputs", "stderr", "abort_writer"}, "base/base.c": {"mem_live"}}

# Macros that evaluate an argument twice or not at all, and what such an argument must not contain:
# an assignment, or a call that by its name changes a state or reads a changing one.
UNSAFE_MACRO = re.compile(r"\b(MIN|MAX|MAYBE|COVERAGE_MARK|LIST_FOR|LIST_FOR_SAFE|MAP_FOR) ?\(")
SIDE_EFFECT = re.compile(
    r"\+\+|--|(?:<<|>>|[-+*/%&|^]|(?<![=!<>]))=(?!=)|"
    r"\b(?:prng_\w+|reader_(?!left)\w+|uv_hrtime|"
    r"\w+_(?:add|alloc|new|next|pop|push|put|remove|set|take))(?=\()"
)

# Numbers that have a name in base/.
NUMBER_AS_LEVEL = re.compile(r"\b(?:env_log|node_env_log|clients_log)\([^,()]+,\s*\d")
PRIVATE_UNIT = re.compile(r"\b(?:US|MS|MILLI|SECOND|(?:MS|SECOND)_NS|NS_PER_(?:US|MS|SECOND)) = \d")
BARE_UNIT = re.compile(r"[*/%] (?:\(\w+\))?1000000(?:000)?U?L*\b")

# A statement that assigns to a variable, a field or an element, and has a `?`.
CONDITIONAL_ASSIGNMENT = re.compile(r"(?<=[;{}:=])\s*([*(\w][^;{}=?:]*?)\s=(?=\s([^;]*\?[^;]*);)")

COMMENT_OR_LITERAL = re.compile(r'/\*.*?\*/|//[^\n]*|"(?:[^"\\\n]|\\.)*"|\'(?:[^\'\\\n]|\\.)*\'', re.S)
FUNCTION_BODY = re.compile(r"^\{\n.*?^\}", re.S | re.M)


class Layers:
    """The table in layers.txt, with its transitive closure."""

    def __init__(self, path):
        self.below, self.shell = {}, set()
        rows = [line.split(":") for line in path.read_text().splitlines() if line and not line.startswith("#")]
        listed = {name.split()[0] for name, _ in rows}

        def expand(folder):
            if not folder.endswith("/*"):
                return {folder}
            return {os.path.relpath(file.parent, ROOT) for file in ROOT.glob(folder + "/*.c")} - listed

        for name, lower in rows:
            used = [self.below[each] for pattern in lower.split() for each in expand(pattern)]
            for folder in expand(name.split()[0]):
                self.below[folder] = {folder}.union(*used)
                if "(shell)" in name:
                    self.shell.add(folder)

    def allows(self, user, used):
        return os.path.dirname(used) in self.below.get(os.path.dirname(user), ())

    def is_pure(self, path):
        return os.path.dirname(path) not in self.shell


class Source:
    """A C file. `code` is its text with comments and literals blanked, line for line."""

    def __init__(self, path):
        self.path = path
        self.text = pathlib.Path(path).read_text()
        self.code = COMMENT_OR_LITERAL.sub(lambda found: " " + "\n" * found[0].count("\n"), self.text)
        self.has_layer = not path.startswith("tests/")
        self.is_product = not path.startswith(("chaos/", "tests/"))  # The file is part of the program ringfort.

    def line_at(self, offset):
        return self.code.count("\n", 0, offset) + 1

    def line_of(self, word):
        found = re.search(rf"\b{re.escape(word)}\b", self.code)
        return self.line_at(found.start()) if found else 1


class Symbols:
    """What the object of one source file defines and uses."""

    def __init__(self):
        self.defined, self.used, self.variables = set(), set(), set()


def read_symbols(build, sources):
    """Return {source path: Symbols} for the production files that have been compiled."""
    objects = {}
    for entry in json.loads((build / "compile_commands.json").read_text()):
        output = re.search(r" -o (\S+)", entry["command"])[1]
        path = os.path.relpath(os.path.realpath(entry["file"]))
        is_production = re.match(r"CMakeFiles/(rf_(?!mutant)\w+|ringfort)\.dir/", output)
        if is_production and path in sources and sources[path].is_product and (build / output).exists():
            objects[str(build / output)] = path
    symbols = {path: Symbols() for path in objects.values()}
    if not objects:
        return symbols
    listing = subprocess.run(["nm", "-A", "-f", "sysv", *objects], check=True, text=True, capture_output=True)
    for line in listing.stdout.splitlines():
        columns = [column.strip() for column in line.split("|")]
        if len(columns) != 7:
            continue
        output, name = columns[0].rsplit(":", 1)
        if name.startswith("$"):
            continue  # It marks code or data on Arm.
        kind, section, own = columns[2], columns[6], symbols[objects[output]]
        if kind in "Uw":
            own.used.add(name.split("@")[0])
        elif kind.isupper():
            own.defined.add(name)
        is_writable = re.match(r"\.data(?!\.rel\.ro)|\.bss|\*COM\*", section)
        if is_writable and not re.match(r"[.]|__odr_asan|_ZL|__asan", name):
            own.variables.add(re.sub(r"\.\d+$", "", name))
    return symbols


def call_graph(symbols):
    """Return {caller path: {callee path: symbols}}."""
    # A definition such as __assert_fail overrides libc; using it is not a call into that file.
    home = {name: path for path, own in symbols.items() for name in own.defined if not name.startswith("__")}
    graph = {path: collections.defaultdict(list) for path in symbols}
    for path, own in symbols.items():
        for name in sorted(own.used & home.keys()):
            graph[path][home[name]].append(name)
    return graph


def cycles(graph):
    """Return the strongly connected components of the graph, largest first."""

    def reachable(start):
        seen, stack = {start}, [start]
        while stack:
            new = graph[stack.pop()].keys() - seen
            seen |= new
            stack.extend(new)
        return seen

    reach = {path: reachable(path) for path in graph}
    components = {tuple(sorted(other for other in reach[path] if path in reach[other])) for path in graph}
    return sorted(components, key=lambda component: (-len(component), component))


def structs(source):
    """Yield (line, name, number of fields). A nested struct or union counts as one field."""
    for found in re.finditer(r"^struct (\w+) \{(.*?)^\}", source.code, re.S | re.M):
        body, nested = found[2], 1
        while nested:
            body, nested = re.subn(r"\{[^{}]*\}|\([^()]*\)", "", body)
        yield source.line_at(found.start()), found[1], body.count(";") + body.count(",")


def check_includes(source, layers):
    for number, line in enumerate(source.text.splitlines(), 1):
        own = re.match(r'\s*#\s*include\s*"(.*?)"', line)
        library = re.match(r"\s*#\s*include\s*<(.*?)>", line)
        if own and "/" not in own[1]:
            yield number, f'include "{own[1]}" does not name its folder'
        elif own and (source.path, own[1]) == ("base/mutant.h", "tests/mutants/list.h"):
            continue  # Only test programs are built with this line.
        elif own and source.has_layer and not layers.allows(source.path, own[1]):
            yield number, f"{os.path.dirname(source.path)}/ must not include {own[1]}"
        elif library and source.is_product:
            for pattern, homes in LIBRARIES:
                if re.match(pattern, library[1]) and not source.path.startswith(homes):
                    yield number, f"<{library[1]}> is allowed only in {', '.join(homes)}"


def check_lines(source):
    for number, (line, code) in enumerate(zip(source.text.splitlines(), source.code.splitlines()), 1):
        if len(line) > COLUMNS_MAX:
            yield number, f"{len(line)} columns, at most {COLUMNS_MAX}"
        if re.search(r"\b(TO[D]O|FIX[M]E|X[X]X|HA[C]K)\b", line):
            yield number, "a note to do something later; do it or leave it out"
        if source.path != "base/time_units.h" and (
            PRIVATE_UNIT.search(code) or source.is_product and BARE_UNIT.search(code)
        ):
            yield number, "a unit of time of its own; use base/time_units.h"
        # Only .c files that contain a mutant are compiled again for the mutant programs.
        if source.path.endswith(".h") and source.path != "base/mutant.h" and re.search(r"\bMUTANT\(", code):
            yield number, "a mutant belongs in a .c file"


def check_macro_arguments(source):
    for macro in UNSAFE_MACRO.finditer(source.code):
        end, depth = macro.end(), 1
        while depth and end < len(source.code):
            depth += {"(": 1, ")": -1}.get(source.code[end], 0)
            end += 1
        effect = SIDE_EFFECT.search(source.code, macro.end(), end)
        if effect:
            yield (
                source.line_at(effect.start()),
                f"`{effect[0]}` in an argument of {macro[1]}, which is not evaluated exactly once",
            )


def results_of(expression):
    """Return the operands that a chain of `?:` can evaluate to, without white space."""
    results, operand, depth = [], "", 0
    for character in "".join(expression.split()):
        depth += (character in "([{") - (character in ")]}")
        if depth == 0 and character in "?:":
            if character == ":":
                results.append(operand)
            operand = ""
        else:
            operand += character
    return [*results, operand]


def check_self_assignments(source):
    """`x = c ? y : x` hides a branch from readers and from line coverage."""
    for found in CONDITIONAL_ASSIGNMENT.finditer(source.code):
        target = "".join(found[1].split())
        if target in results_of(found[2]):
            yield source.line_at(found.start(1)), f"{target} is assigned to itself by `?:`; use if, MIN or MAX"


def check_product(source):
    for call in re.finditer(r"(?<![\w.>])(\w+)\s*\(", source.code):
        if call[1] in BANNED:
            yield source.line_at(call.start()), f"{call[1]} is banned: {BANNED[call[1]]}"
        elif call[1] in ALLOCATORS and not source.path.startswith("base/"):
            yield source.line_at(call.start()), f"{call[1]} is allowed only in base/; use mem_alloc"
    for call in NUMBER_AS_LEVEL.finditer(source.code):
        yield source.line_at(call.start()), "a number as a log level; use enum log_level"
    for body in FUNCTION_BODY.finditer(source.code):
        length = body[0].count("\n") - 1
        if length > FUNCTION_LINES_MAX:
            yield source.line_at(body.start()), f"a function of {length} lines, at most {FUNCTION_LINES_MAX}"


def check_wall_clock(source):
    """A wall clock can be wrong or be set back, so no pause or timeout may depend on it."""
    for found in list(WALL_CLOCK.finditer(source.code))[source.path in WALL_CLOCK_READERS :]:
        yield (
            source.line_at(found.start()),
            f"{found[0]} reads the wall clock; use the monotonic one, or see WALL_CLOCK_READERS if you need a date",
        )


def check_header(source, own, sources):
    """A .c file declares everything that it exports in the header of the same name."""
    exported = sorted(name for name in own.defined - {"main"} if not name.startswith("__"))
    header = sources.get(source.path[:-1] + "h")
    if exported and not header:
        yield 1, "the file has no header of its own"
    elif exported:
        for name in sorted(set(exported) - set(re.findall(r"\w+", header.code))):
            yield source.line_of(name), f"{name} is not declared in {header.path}"


def check_purity(source, own):
    allowed = ALLOWED_IN_BASE.get(source.path, set())
    for symbol in sorted(own.used):
        name = re.sub(r"^__|_chk$", "", symbol)
        if name not in allowed and (name in IMPURE or re.match(r"(pthread|uv|rocksdb|storage)_", name)):
            yield source.line_of(name), f"{name} in pure code"
    for name in sorted(own.variables - allowed):
        yield source.line_of(name), f"{name} is a global variable in pure code"


def check_calls(source, callees, layers):
    for callee, names in sorted(callees.items()):
        if not layers.allows(source.path, callee):
            yield (
                source.line_of(names[0]),
                f"{os.path.dirname(source.path)}/ must not call {callee}: {' '.join(names)}",
            )


def violations(sources, symbols, layers):
    """Yield (path, line, message)."""
    graph = call_graph(symbols)
    for path, source in sources.items():
        found = [
            *check_includes(source, layers),
            *check_lines(source),
            *check_macro_arguments(source),
            *check_self_assignments(source),
        ]
        if source.has_layer and os.path.dirname(path) not in layers.below:
            found.append((1, "the folder is not listed in cmake/layers.txt"))
        if source.is_product:
            found += [*check_product(source), *check_wall_clock(source)]
        if source.is_product and path.endswith(".c"):
            if path not in symbols:
                found.append((1, "the file has not been built"))
            else:
                found += check_header(source, symbols[path], sources)
                found += check_calls(source, graph[path], layers)
                found += check_purity(source, symbols[path]) if layers.is_pure(path) else []
        yield from ((path, line, message) for line, message in sorted(found))
    for cycle in cycles(graph):
        if len(cycle) > CYCLE_FILES_MAX:
            yield (
                cycle[0],
                1,
                f"{len(cycle)} files call each other in a cycle, at most {CYCLE_FILES_MAX}: {' '.join(cycle)}",
            )
        elif len(cycle) > 1 and any(path.startswith(ACYCLIC_FOLDERS) for path in cycle):
            yield cycle[0], 1, f"a call cycle in a folder that allows none: {' '.join(cycle)}"


def report(sources, symbols):
    product = [source for source in sources.values() if source.is_product]
    folders = collections.defaultdict(list)
    for source in product:
        folders[os.path.dirname(source.path)].append(source)
    print(f"{'folder':22}{'.c files':>9}{'lines':>8}{'code lines':>12}{'functions':>11}{'asserts each':>14}")
    for folder, members in [*sorted(folders.items()), ("total", product)]:
        code = "".join(source.code for source in members)
        functions = len(FUNCTION_BODY.findall(code))
        asserts = len(re.findall(r"\bASSERT\(", code))
        print(
            f"{folder:22}{sum(source.path.endswith('.c') for source in members):9}{len(code.splitlines()):8}"
            f"{sum(bool(line.strip()) for line in code.splitlines()):12}{functions:11}"
            f"{asserts / max(functions, 1):14.2f}"
        )
    largest = cycles(call_graph(symbols))[0]
    print(f"\nlargest call cycle: {len(largest)} files: {' '.join(largest)}")
    sizes = sorted(((fields, name) for source in product for _, name, fields in structs(source)), reverse=True)
    print("largest structs:", ", ".join(f"{name} {fields}" for fields, name in sizes[:8]))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("prefixes", nargs="*")
    parser.add_argument("--root", type=pathlib.Path, default=ROOT)
    parser.add_argument("--report", action="store_true")
    arguments = parser.parse_intermixed_args()
    build = arguments.build.resolve()
    os.chdir(arguments.root)
    paths = sorted(str(path) for folder in TOP_FOLDERS for path in pathlib.Path(folder).rglob("*.[ch]"))
    sources = {path: Source(path) for path in paths}
    symbols = read_symbols(build, sources)
    if arguments.report:
        report(sources, symbols)
        return 0
    found = [
        f"{path}:{line}: {message}"
        for path, line, message in violations(sources, symbols, Layers(ROOT / "cmake/layers.txt"))
        if path.startswith(tuple(arguments.prefixes) or "")
    ]
    if found:
        print("\n".join(found))
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
