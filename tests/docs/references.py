"""Checks that everything the documents refer to exists: links, anchors, files, tests, subcommands and names.

    python3 -m tests.docs.references BUILD [--negative]

BUILD is the build directory, which lists the tests and the programs. File paths in source comments are
checked too. --negative introduces one error of each kind, and succeeds only if every error is reported.
"""

import pathlib
import re
import subprocess
import sys

from chaos.scripts import SCRIPTS
from tools.qualify import excuses
from tools.select_tests import read_tests

ROOT = pathlib.Path(__file__).resolve().parents[2]

FOLDERS = [
    "base",
    "ring",
    "gossip",
    "quorum",
    "txn",
    "keyspace",
    "storage",
    "config",
    "redis",
    "node",
    "cli",
    "chaos",
    "model",
    "tests",
    "tools",
    "cmake",
]
# libexec/ringfort/chaos/ is a directory of the installation.
PATH = rf"(?<![\w-])(?<!libexec/ringfort/)((?:{'|'.join(FOLDERS)}|docs)/[\w/-]*\w(?:\.\w+)?)(?![\w*-])"
TEST = r"`(?:ctest -R )?((?:e2e|test|chaos|gray)_\w+|crash|sessions|expiries)`"
NAME = r"`([a-z][a-z0-9]*(?:[-_][a-z0-9]+)+)`"  # An option, an INFO field or an identifier.
QUALIFICATION = "docs/internals/qualification.md"
EXCUSES = "docs/internals/excuses.md"
README_WORDS_MAX = 1000  # Five minutes of reading.

# Pages whose names belong to other programs, are examples, or are generated from the source.
NAMES_UNCHECKED = {"docs/clients/libraries.md", "docs/internals/style.md", "docs/reference/configuration.md"}
# Scripts that contain invented paths or path prefixes.
SOURCES_UNCHECKED = {"references.py", "tidy.py", "tidy_test.py", "qualify_test.py", "format_test.py"}


def read_pages():
    paths = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("tests/**/*.md"), *ROOT.glob("*/README.md")]
    return {str(path.relative_to(ROOT)): path.read_text() for path in sorted(paths)}


def read_sources():
    paths = [path for folder in FOLDERS for path in (ROOT / folder).rglob("*") if path.suffix in (".c", ".h", ".py")]
    return {str(path.relative_to(ROOT)): path.read_text() for path in paths if path.name not in SOURCES_UNCHECKED}


def prose(text):
    return re.sub(r"^ *```.*?^ *```", "", text, flags=re.MULTILINE | re.DOTALL)


def words_count(text):
    """Count the words and numbers that a reader sees, including those of commands and tables."""
    visible = re.sub(r"<!--.*?-->|!\[.*?\]\(.*?\)|\]\(.*?\)|```\w*", "", text)
    return sum(1 for word in visible.split() if re.search(r"\w", word))


def anchors(text):
    """The fragment identifiers that GitHub derives from the headings."""
    return {
        re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
        for title in re.findall(r"^#+ (.*)$", prose(text), re.MULTILINE)
    }


def links(page, text):
    """Yield (target path, anchor) for each relative link."""
    for link in re.findall(r"\]\((?!https?:)([^) ]+)\)", prose(text)):
        path, _, anchor = link.partition("#")
        yield str(((ROOT / page).parent / path).resolve().relative_to(ROOT)) if path else page, anchor


class Checker:
    def __init__(self, build):
        built = subprocess.run(
            ["ninja", "-C", build, "-t", "targets", "all"], capture_output=True, text=True, check=True
        )
        self.targets = {line.split(":")[0] for line in built.stdout.splitlines()}
        self.sources = read_sources()
        self.words = set(re.findall(r"[a-z][\w-]*", "\n".join(self.sources.values()).replace("\\n", " ")))
        self.tests = set(read_tests(pathlib.Path(build)))  # `ctest -N` would replace the log of the running suite.
        self.dev = (ROOT / "dev").read_text()
        profiles = next(text for name, text in self.sources.items() if re.fullmatch(r"tests/sim/.*profile\.c", name))
        self.profiles = set(re.findall(r'= {"(\w+)"', profiles))
        self.scripts = set(SCRIPTS)
        self.words |= self.scripts | {path.stem for path in (ROOT / "tests/transcripts").glob("*/*.txt")}

    def missing_paths(self, text):
        return [
            f"{path}: no such file"
            for path in sorted(set(re.findall(PATH, text)))
            if not (ROOT / path).exists() and path not in self.targets
        ]

    def missing_subcommands(self, text):
        for name, rest in re.findall(r"\./dev ([a-z-]+)([^`#\n]*)", text):
            script = re.search(r"(?:^|\d) ([a-z][\w-]*)(?: |$)", rest) if name == "chaos" else None
            if (
                not re.search(rf"^  {name} ", self.dev, re.MULTILINE)
                or (script and script[1] not in self.scripts)
                or not set(re.findall(r"--aim (\w+)", rest)) <= self.profiles
            ):
                yield f"./dev {name}{rest}: no such subcommand, script or fault profile"

    def missing_names(self, text):
        for name in sorted(set(re.findall(NAME, text)) - self.tests):
            # Metrics are INFO fields with a prefix, and the source builds numbered fields from a format string.
            if not {name, name.removeprefix("ringfort_"), name.rstrip("0")} & self.words:
                yield f"{name}: not in the source"

    def page_problems(self, page, pages):
        text = pages[page]
        for target, anchor in links(page, text):
            if not (ROOT / target).exists() or (anchor and anchor not in anchors(pages.get(target, ""))):
                yield f"broken link to {target}#{anchor}"
        own = prose(text) if page == QUALIFICATION else text  # That page quotes other programs.
        yield from self.missing_paths(re.sub(r"\]\([^)]*\)", "", own))
        yield from self.missing_subcommands(text)
        yield from (f"{name}: no such test" for name in sorted(set(re.findall(TEST, text)) - self.tests))
        if page not in NAMES_UNCHECKED:
            yield from self.missing_names(text)

    def document_problems(self, pages):
        found = [f"{page}: {problem}" for page in pages for problem in self.page_problems(page, pages)]
        indexed = {target for target, _ in links("docs/README.md", pages["docs/README.md"])} | {"docs/README.md"}
        found += [
            f"{page}: not in docs/README.md" for page in pages if page.startswith("docs/") and page not in indexed
        ]
        if (count := words_count(pages["README.md"])) > README_WORDS_MAX:
            found.append(f"README.md: {count} words, but at most {README_WORDS_MAX} are allowed")
        return found

    def source_problems(self):
        return [f"{name}: {problem}" for name, text in self.sources.items() for problem in self.missing_paths(text)] + [
            f"dev: starts {name}, which is not built"
            for name in re.findall(r"build/(?:demo|release)/([\w/.-]+)", self.dev)
            if name not in self.targets
        ]


def main():
    checker, pages = Checker(pathlib.Path(sys.argv[1])), read_pages()
    pages[EXCUSES] += excuses.page(ROOT)  # The next edition of this page must pass too.
    found = checker.document_problems(pages)
    if "--negative" in sys.argv:
        errors = [
            "[a](nowhere.md)",
            "[a](README.md#nowhere)",
            "`quorum/nowhere.c`",
            "`e2e_nowhere`",
            "`./dev nowhere`",
            "`./dev sim --aim nowhere`",
            "`./dev chaos nowhere`",
            "`no-such-option`",
            "`no_such_field`",
        ]
        missed = [
            error
            for error in errors
            if checker.document_problems({**pages, "CHANGELOG.md": pages["CHANGELOG.md"] + error}) == found
        ]
        if checker.document_problems({**pages, "README.md": pages["README.md"] + "word " * README_WORDS_MAX}) == found:
            missed.append("a README that is too long")
        print("\n".join(f"not reported: {error}" for error in missed) or f"COUNT docs_errors_detected {len(errors)}")
        return 1 if missed else 0
    found += checker.source_problems()
    print("\n".join(found) or f"COUNT docs_pages_checked {len(pages)}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
