"""Opens the reports of a passed, a failed and an aborted chaos test in Chromium, and saves screenshots of them.

    chaos_report.py RINGFORT CHECK_HISTORY DIRECTORY
"""

import json
import pathlib
import tempfile

from chaos.application import Application
from chaos.audit import read_all
from chaos.folder import save
from chaos.lab import enter_user_namespace
from chaos.runner import own_cluster, run_script
from chaos.scripts import SCRIPTS, Script
from chaos.support.checks import check, check_equal
from tests.console.browser import Browser
from tests.support.cases import arguments, main, run_cases

SEED = 20
PHASE_S = 3
HOSTILE = "</script><img src=http://localhost:1/ onerror=alert(1)><b id=injected>"
SLOPPY = {"consistency": "quorum", "sloppy-quorum": "yes", "r": 1, "w": 1}
# The number of plots in which Chart.js has data and has painted something.
PAINTED = """Object.values(Chart.instances).filter((chart) => chart.data.datasets[0].data.some((point) => point.y > 0)
    && chart.ctx.getImageData(0, 0, chart.canvas.width, chart.canvas.height).data.some((byte) => byte > 0)).length"""


def roll_back(chaos):
    """Kill one node, and put old values back behind the clients' backs."""
    chaos.calm()
    with chaos.phase("n2 is down", serves=chaos.others(1)):
        chaos.kill(1)
        for key, history in list(chaos.load.registers.histories.items()):
            values = [operation[1] for operation in history if operation[0] == "set" and operation[5] == "done"]
            read_all(chaos.nodes[0], [("SET", key, value) for value in values[:1]])
        key = next(key for client in chaos.load.clients for key in client.members.present)
        read_all(chaos.nodes[0], [("SET", key, HOSTILE)])
    chaos.calm()


def abort(_):
    """Fail before the first phase."""
    raise OSError(HOSTILE)


def open_report(given, browser, name, script, count, options, command=None):
    """Run a script, open its report after the cluster is gone, and return its facts."""
    folder = pathlib.Path(given.directory, f"chaos-{name}")
    with own_cluster(given.ringfort, count, script.needs, {"partitions": 32, **options}, given.checker) as cluster:
        again = f"./dev chaos --seed {SEED} {script.name}"
        run = run_script(
            script,
            cluster,
            SEED,
            PHASE_S,
            given.checker,
            f"{count} nodes",
            again,
            application=Application(cluster, command),
        )
        lines = save(run, folder)
    print("\n".join([*run.lines(), *lines]), flush=True)
    check(all(pathlib.Path(line.partition(": ")[2]).exists() for line in lines), "every path exists")
    facts = json.loads((folder / "report.json").read_text())
    browser.urls.clear()
    browser.open((folder / "report.html").as_uri())
    browser.wait_for("section:first-of-type #summary", facts["summary"])
    for suffix, width, theme in ("dark", 1360, "dark"), ("narrow", 420, "light"), ("light", 1360, "light"):
        browser.screenshot(folder / f"{suffix}.png", width, theme)
    check_equal(browser.evaluate("facts"), facts, "the facts of the page")
    check_equal(browser.urls, [(folder / "report.html").as_uri()], "the requests of the page")
    check_equal(browser.evaluate("document.querySelectorAll('img, #injected').length"), 0, "the injected elements")
    check_equal(browser.problems, [], "script errors and violations of the content security policy")
    return facts


def a_sloppy_quorum_passes_and_shows_hints_and_stale_reads(given, browser):
    facts = open_report(given, browser, "passed", SCRIPTS["isolate-one"], 5, SLOPPY)
    check("Passed" in browser.text("h1") and not browser.text("#violations"), "the run has passed")
    check("failed requests of the tool's clients" in browser.text("#verdict"), "the tiles say whose requests fail")
    check_equal([phase["name"] for phase in facts["phases"][-2:]], ["healing", "healed"], "the last phases")
    check("GET" in browser.text("#stale"), "a stale read is shown")
    check_equal(browser.evaluate(PAINTED), 10, "the plots")
    for name in "hints_stored", "hints_delivered", "stale_reads", "reads_with_siblings":
        check(sum(phase["total"][name] for phase in facts["phases"]) > 0, f"{name} are counted")


def a_failed_run_shows_its_violations_and_hostile_text(given, browser):
    script = Script("roll-back", roll_back, 3, ("kill", "application"), None, 0)
    cli = 'redis-cli --no-auth-warning -u "$REDIS_URL"'
    command = f"{cli} PING; {cli} EVAL 'return redis.error_reply(ARGV[1])' 0 '{HOSTILE}'; exit 1"
    facts = open_report(given, browser, "failed", script, 3, {}, command)
    check("Failed" in browser.text("h1"), "the run has failed")
    check("through n" in browser.text("#violations") and browser.text("#violations .operations"), "a violation")
    check(HOSTILE in browser.text("#application"), "the application's output is text")
    check_equal(browser.evaluate(PAINTED), 9, "the plots of the nodes and of the application")
    check(facts["phases"][1]["nodes"]["n2"]["silent"], "the killed node is marked")
    check(any(phase["nodes"]["n2"]["restarted"] for phase in facts["phases"]), "its restart is marked")
    check("n2.log" in browser.text("#events"), "the logs are linked")


def an_aborted_run_has_a_report(given, browser):
    open_report(given, browser, "aborted", Script("abort", abort, 3, (), None, 0), 3, {})
    check(HOSTILE in browser.text("#verdict pre"), "the reason is shown as text")


def body():
    given = arguments("checker", "directory")
    enter_user_namespace()
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile, Browser(profile) as browser:
        run_cases(
            [
                a_sloppy_quorum_passes_and_shows_hints_and_stale_reads,
                a_failed_run_shows_its_violations_and_hostile_text,
                an_aborted_run_has_a_report,
            ],
            given,
            browser,
        )
    print(f"The reports and their screenshots are in {given.directory}.")


if __name__ == "__main__":
    main(body)
