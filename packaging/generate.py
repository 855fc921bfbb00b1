"""Writes the configuration file, the manual pages and the shell completion of an installation.

    generate.py DIRECTORY [EMULATOR] RINGFORT

The subcommands and options come from the program's help, which is printed from its tables, so these files cannot become
out of date. The script fails if the help changes its layout.
"""

import dataclasses
import gzip
import os
import pathlib
import re
import subprocess
import sys
import textwrap
import time

ROOT = pathlib.Path(__file__).resolve().parents[1]
FLAG = r"(?<![\w-])(?:--[a-z][a-z-]*[a-z]|-[a-z])(?![\w-])"
PACKAGE_SETTINGS = {"data-dir": "/var/lib/ringfort"}  # The settings that differ from the program's defaults.
CONFIGURATION_HEADER = """\
# The configuration of one Ringfort node. See ringfort(1) and /usr/share/doc/ringfort/docs/operating/deploy.md.
#
# Each setting is a line `key = value`. A value may be in quotes, and a comment may follow it. If a key appears twice, the
# last value counts. Sizes take the units kb, mb and gb. The db.0.* options exist for each database from 0 to 15.
# The commented settings show the defaults. Changes take effect when the node restarts.
#
# Unchanged, this file runs a cluster of one node on 127.0.0.1:6379. For a cluster of several nodes, set node-name,
# client-listen, peer-listen, initial-members, secret-file and requirepass-file before the first start.
# All users can read this file, so use requirepass-file rather than requirepass.
"""


@dataclasses.dataclass
class Subcommand:
    name: str
    usage: str
    summary: str
    paragraphs: list


@dataclasses.dataclass
class Option:
    key: str
    values: str
    default: str
    description: str

    def choices(self):
        """Return the values of an option that takes one of a few words, or else an empty list."""
        return re.split(r", | or ", self.values) if re.fullmatch(r"([a-z]+, )*[a-z]+ or [a-z]+", self.values) else []


def output_of(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


class Program:
    """The interface of the program, as its help describes it."""

    def __init__(self, command):
        overview = output_of(*command, "--help")
        self.version = overview.split()[1].rstrip(":")
        self.summary = overview.splitlines()[0].partition(": ")[2]
        self.exit_status = re.search(r"^Exit status: (.*)", overview, re.MULTILINE)[1]
        self.connection_flags = re.findall(r"^  (--\S+(?: [A-Z]+)?) +(RINGFORT_\w+) +(.*)", overview, re.MULTILINE)
        self.subcommands = []
        for usage, summary in re.findall(r"^  ringfort (.*)\n      (.*)", overview, re.MULTILINE):
            name = usage.split()[0]
            text = "" if name == "help" else output_of(*command, "help", name).partition("\nOptions. ")[0]
            self.subcommands.append(Subcommand(name, usage, summary, text.strip().split("\n\n")[1:]))
        entries = re.findall(
            r"^  (\S+) \((.*?)(?:; default: (.*))?\)\n((?:      .*\n)+)",
            output_of(*command, "help", "config"),
            re.MULTILINE,
        )
        self.options = [Option(key, values, default, " ".join(text.split())) for key, values, default, text in entries]
        if not (self.connection_flags and self.subcommands and set(PACKAGE_SETTINGS) <= {o.key for o in self.options}):
            sys.exit("generate.py: the layout of the program's help has changed")

    def summaries(self):
        return {subcommand.name: subcommand.summary for subcommand in reversed(self.subcommands)}

    def flags(self, subcommand):
        """Return the flags of a subcommand. Its help also mentions those of other subcommands, but only in backquotes."""
        text = re.sub(
            r"`[^`]*`|--key value|ringfort\s+--help", "", " ".join([subcommand.usage, *subcommand.paragraphs])
        )
        flags = set(re.findall(FLAG, text))
        if "--KEY VALUE" in subcommand.usage:
            flags |= {f"--{option.key}" for option in self.options}
        if "-h" in flags:
            flags |= {"--host", "--port", *(flag.split()[0] for flag, _, _ in self.connection_flags)}
        return sorted(flags)

    def words_after(self):
        """Return {word: the words that can follow it} for the words with a fixed set of them."""
        return {
            "help": [*sorted(self.summaries()), "commands", "config"],
            **{f"--{option.key}": option.choices() for option in self.options if option.choices()},
        }


def configuration(program):
    parts = [CONFIGURATION_HEADER]
    for option in program.options:
        text = option.description + ("" if option.values == "text" else f" Values: {option.values}.")
        setting = (
            f"{option.key} = {PACKAGE_SETTINGS[option.key]}"
            if option.key in PACKAGE_SETTINGS
            else f"#{option.key} = {option.default}".rstrip()
        )
        parts.append(
            "".join(f"# {line}\n" for line in textwrap.wrap(text, 116, break_on_hyphens=False)) + setting + "\n"
        )
    return "\n".join(parts)


def roff(text):
    """Escape text as one line of a manual page."""
    text = " ".join(text.split()).replace("\\", r"\e").replace("-", r"\-").replace("'", r"\(aq")
    return r"\&" + re.sub(r"`([^`]*)`", r"\\fB\1\\fR", text)


def item(title, *paragraphs):
    return f".TP\n\\fB{roff(title)}\\fR\n" + "\n.IP\n".join(map(roff, paragraphs))


def manual_page(name, summary, version, sections):
    date = time.strftime("%Y-%m-%d", time.gmtime(int(os.environ.get("SOURCE_DATE_EPOCH", time.time()))))
    lines = [f'.TH {name.upper()} 1 {date} "Ringfort {version}"', ".nh", ".ad l", ".SH NAME", f"{name} \\- {summary}"]
    for title, parts in sections.items():
        lines += [f".SH {title}", *parts]
    return "\n".join(lines) + "\n"


def ringfort_page(program):
    return manual_page(
        "ringfort",
        program.summary,
        program.version,
        {
            "SYNOPSIS": [roff("`ringfort` SUBCOMMAND [ARGUMENT ...]")],
            "DESCRIPTION": [
                roff(
                    "Ringfort shards and replicates keys over a cluster of equal nodes. One program runs a node "
                    "and administers the cluster. Applications connect with any Redis client."
                )
            ],
            "SUBCOMMANDS": [
                item(f"ringfort {each.usage}", each.summary, *each.paragraphs) for each in program.subcommands
            ],
            "CONNECTION OPTIONS": [
                roff(
                    "Every subcommand that connects to a node takes these flags. `--host` and `--port` are "
                    "the long forms of `-h` and `-p`. `-h` also takes a list HOST[:PORT],HOST[:PORT]..., "
                    "of which the first node that answers is used."
                ),
                *(
                    item(flag, f"{text} Environment variable: `{variable}`.")
                    for flag, variable, text in program.connection_flags
                ),
            ],
            "CONFIGURATION": [
                roff(
                    "Set an option as `key = value` in the configuration file, or as `--key value`. Sizes take "
                    "the units kb, mb and gb. The db.0.* options exist for each database from 0 to 15."
                ),
                *(
                    item(
                        option.key,
                        f"{option.description} Values: {option.values}."
                        + (f" Default: {option.default}." if option.default else ""),
                    )
                    for option in program.options
                ),
            ],
            "EXIT STATUS": [roff(program.exit_status)],
            "FILES": [
                item("/etc/ringfort/ringfort.conf", "The configuration of the systemd unit ringfort.service."),
                item("/var/lib/ringfort", "The data directory of that unit."),
                item("/var/lib/ringfort-host/member", "The membership-file of that unit."),
                item("/usr/share/ringfort", "Alerting rules for Prometheus, and a dashboard for Grafana."),
                item("/usr/share/doc/ringfort/docs", "The manual. Begin with operating/deploy.md."),
            ],
            "SEE ALSO": [roff("`ringfort-chaos`(1), `redis-cli`(1)")],
        },
    )


def chaos_page(program):
    run = [sys.executable, "-B", "-m", "chaos"]
    usage, description, *groups = output_of(*run, "--help").split("\n\n")
    options = re.findall(r"^  (\S.*?)(?:  +|\n +)(\S.*(?:\n {3,}.*)*)", "\n".join(groups), re.MULTILINE)
    return manual_page(
        "ringfort-chaos",
        "test a Ringfort cluster under faults",
        program.version,
        {
            "SYNOPSIS": [roff(usage.replace("usage: ./dev chaos", "`ringfort-chaos`"))],
            "DESCRIPTION": [roff(description)],
            "OPTIONS": [item(*option) for option in options],
            "SCRIPTS": [item(*line.split(None, 1)) for line in output_of(*run, "--list").splitlines()],
            "SEE ALSO": [roff("`ringfort`(1), /usr/share/doc/ringfort/docs/operating/chaos-testing.md")],
        },
    )


def cases(words):
    """Return the branches of a shell `case` that set `candidates`."""
    return "\n".join(f'        {word}) candidates="{" ".join(after)}" ;;' for word, after in words.items())


def flags_by_subcommand(program):
    return {
        subcommand.name: program.flags(subcommand) for subcommand in program.subcommands if subcommand.name != "help"
    }


def bash_completion(program):
    return f"""\
# Bash completion for ringfort(1). File names are completed where no other word fits.
_ringfort() {{
    local word=${{COMP_WORDS[COMP_CWORD]}} candidates=
    if ((COMP_CWORD == 1)); then
        candidates="{" ".join(sorted(program.summaries()))} --help --version"
    elif [[ $word == -* ]]; then
        case ${{COMP_WORDS[1]}} in
{cases(flags_by_subcommand(program))}
        esac
    else
        case ${{COMP_WORDS[COMP_CWORD - 1]}} in
{cases(program.words_after())}
        esac
    fi
    mapfile -t COMPREPLY < <(compgen -W "$candidates" -- "$word")
}}
complete -o default -F _ringfort ringfort
"""


def zsh_completion(program):
    described = "\n".join(
        "        '{}:{}'".format(name, summary.replace("'", "'\\''"))
        for name, summary in sorted(program.summaries().items())
    )
    return f"""\
#compdef ringfort
local candidates=
if ((CURRENT == 2)); then
    local -a subcommands=(
{described}
    )
    _describe subcommand subcommands
    return
elif [[ $PREFIX == -* ]]; then
    case $words[2] in
{cases(flags_by_subcommand(program))}
    esac
else
    case $words[CURRENT-1] in
{cases(program.words_after())}
    esac
fi
if [[ -n $candidates ]]; then compadd -- ${{=candidates}}; else _files; fi
"""


def main():
    program, directory = Program(sys.argv[2:]), pathlib.Path(sys.argv[1])
    directory.mkdir(parents=True, exist_ok=True)
    files = {
        "ringfort.1.gz": ringfort_page(program),
        "ringfort-chaos.1.gz": chaos_page(program),
        "changelog.gz": (ROOT / "CHANGELOG.md").read_text(encoding="utf-8"),
        "ringfort.bash": bash_completion(program),
        "ringfort.zsh": zsh_completion(program),
        "ringfort.conf": configuration(program),
    }  # The build takes the last file as the sign of success.
    for name, text in files.items():
        (directory / name).write_bytes(gzip.compress(text.encode(), mtime=0) if name.endswith(".gz") else text.encode())


if __name__ == "__main__":
    main()
