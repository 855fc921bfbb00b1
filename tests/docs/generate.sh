#!/bin/sh
# generate.sh RINGFORT [--check] - write the generated parts of docs/, or check that they are current.
set -eu
ringfort=$(realpath "$1")
check=${2:-}
cd "$(dirname "$0")/../.."

# The page is written by hand up to the line that matches LAST_LINE, if that is given.
generate() { # HELP_TOPIC PAGE [LAST_LINE]
    text=$([ -z "${3:-}" ] || sed "/$3/q" "$2"; "$ringfort" help "$1" --markdown)
    if [ -z "$check" ]; then
        printf '%s\n' "$text" >"$2"
    elif ! printf '%s\n' "$text" | diff -u "$2" -; then
        echo "$2 is out of date: run ./dev docs"
        exit 1
    fi
}

generate commands docs/reference/commands.md
generate config docs/reference/configuration.md
generate info docs/reference/info.md '^<!-- The rest of this page is generated'
generate metrics docs/reference/metrics.md
