"""Generates the figures in the documents from docs/benchmarks.json, so that none is typed by hand.

The text between `<!-- bench:NAME -->` and `<!-- /bench -->` in a page belongs to this module.
"""

import re

from chaos.support.checks import check
from tests.bench.features import report
from tests.bench.features.report import FEATURES
from tests.bench.suite import plots, results, routine, sizing, stored, tables
from tests.bench.suite.sections import BASELINE, KVROCKS, MOVES, README_SECTIONS, STORED_SIZES, VALKEY

PUBLISHED = results.ROOT / "docs/benchmarks.json"
ROUNDS_MIN = 3
# These sections compare only within themselves, so they may come from another build or machine.
SELF_CONTAINED = ("cache", "interference", "nodes", "zones", MOVES)


def image(name, folder):
    return f"![{plots.TITLES[name]}]({folder}/{plots.file_name(name)})"


def fill(path, blocks):
    """Return the text of a page, with `blocks` ({name: Markdown}) between their markers."""
    text = path.read_text()
    for name, block in blocks.items():
        found = re.search(rf"<!-- bench:{name} -->\n(.*?)<!-- /bench -->", text, re.DOTALL)
        check(found, f"{path} lacks the markers of bench:{name}")
        text = f"{text[:found.start(1)]}{block}\n{text[found.end(1):]}"
    return text


def generated_files(runs):
    """Return {path: text} for every file that shows figures of `runs`. The manual shows no other version."""
    runs = {name: run.without(BASELINE) for name, run in runs.items()}
    files = {results.ROOT / "docs/images" / name: text for name, text in plots.all_plots(runs).items()}
    page, readme = results.ROOT / "docs/benchmarks.md", results.ROOT / "README.md"
    sweep = runs.pop(FEATURES, None)
    if sweep:
        files[results.ROOT / "docs/images" / plots.file_name(FEATURES)] = report.plot(sweep)
    common = tables.common_conditions([run for name, run in runs.items() if name not in SELF_CONTAINED])
    files[page] = fill(
        page,
        {
            name: (image(name, "images") + "\n\n" if name in plots.TITLES else "")
            + tables.for_manual(name, run, has_conditions=not common or name in SELF_CONTAINED)
            for name, run in runs.items()
            if name != MOVES
        }
        | {"origin": common or tables.origin(runs.values())}
        | ({FEATURES: report.for_manual(sweep, f"images/{plots.file_name(FEATURES)}")} if sweep else {}),
    )
    page, blocks = results.ROOT / "docs/operating/sizing.md", {}
    if all(name in runs for name in sizing.SECTIONS):
        blocks["sizing"] = sizing.example(runs)
    if MOVES in runs:
        blocks |= {"moves": routine.moves(runs[MOVES]), "routine": routine.others(runs[MOVES])}
    files[page] = fill(page, blocks)
    if all(name in runs for name in README_SECTIONS):
        files[readme] = fill(readme, {"summary": tables.summary(runs)})
    return files


def publish(runs):
    """Merge `runs` into the published results, and regenerate the documents."""
    for name, run in runs.items():
        check(
            name in (MOVES, FEATURES) or run.conditions["rounds"] >= ROUNDS_MIN,
            f"the section {name} has fewer than {ROUNDS_MIN} rounds",
        )
        check(name != "cache" or run.distinct("x") == list(STORED_SIZES), "the section cache must have all value sizes")
        check(
            name != "zones" or not run.rows[0]["has_real_syncs"], "the section zones must be measured without --volumes"
        )
        check(
            name != "cache" or {KVROCKS, VALKEY} <= set(run.distinct("system")),
            "the README needs Kvrocks and Valkey in the section cache",
        )
        check(name != "cache" or stored.has_compacted(run), "the writes of the section cache must reach a compaction")
    merged = {**results.read(PUBLISHED), **runs}
    check(merged, "there are no results: run ./dev bench --sections first")
    files = generated_files(merged)
    results.write(PUBLISHED, merged)
    for path, text in files.items():
        path.write_text(text)
        print(f"wrote {path.relative_to(results.ROOT)}")


def verify():
    """Fail unless the documents show exactly the published results."""
    for path, text in generated_files(results.read(PUBLISHED)).items():
        check(
            path.exists() and path.read_text() == text,
            f"{path} differs from {PUBLISHED}: run ./dev bench --sections --publish",
        )
